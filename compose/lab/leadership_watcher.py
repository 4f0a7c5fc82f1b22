"""Follows `GET /leadership` of several consensus services at once."""

import http.client
import json
import socket
import threading
import time

from emulated_site import WAIT_SECONDS, TimedOut

#: Seconds until a service that could not be reached is tried again.
RETRY = 0.02
#: Seconds without a line after which a service counts as dead. A heartbeat comes every 5 s.
SILENCE = 12
#: The folder of Docker's volumes on an emulated device.
VOLUMES = "var/lib/docker/volumes"


class UnixConnection(http.client.HTTPConnection):
    """HTTP over a Unix socket."""

    def __init__(self, path, timeout):
        super().__init__("poise", timeout=timeout)
        self.path = path

    def connect(self):
        self.sock = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
        self.sock.settimeout(self.timeout)
        self.sock.connect(self.path)


def socket_on(device, service="consensus"):
    """The path of a service's socket, as seen from this machine."""
    return f"/proc/{device.status()['pid']}/root/{VOLUMES}/poise_{service}-socket/_data/{service}.sock"


class LeadershipWatcher:
    """Records the leaderships that several consensus services report, one thread for each.

    `sockets` has a function for each name, which returns the current path of the socket.
    """

    def __init__(self, sockets):
        self.sockets = sockets
        self.changed = threading.Condition()
        #: {name: [(when, leadership)]}, with None for a service that can't be reached.
        self.history = {name: [] for name in sockets}
        self.over = False
        self.connections = {}
        self.threads = [threading.Thread(target=self.follow, args=(name,), daemon=True) for name in sockets]

    def __enter__(self):
        for thread in self.threads:
            thread.start()
        return self

    def __exit__(self, *_):
        self.over = True
        for connection in list(self.connections.values()):
            if connection.sock:
                try:
                    connection.sock.shutdown(socket.SHUT_RDWR)
                except OSError:
                    pass
        for thread in self.threads:
            thread.join(SILENCE)

    def follow(self, name):
        while not self.over:
            try:
                connection = self.connections[name] = UnixConnection(self.sockets[name](), SILENCE)
                connection.request("GET", "/leadership")
                response = connection.getresponse()
                while response.status == 200 and not self.over:
                    line = response.readline()
                    if not line:
                        break
                    if line.strip():
                        self.note(name, json.loads(line))
                connection.close()
            except (OSError, http.client.HTTPException, ValueError, KeyError, TypeError):
                pass
            if self.history[name] and self.history[name][-1][1] is not None:
                self.note(name, None)
            time.sleep(RETRY)

    def note(self, name, leadership):
        with self.changed:
            self.history[name].append((time.monotonic(), leadership))
            self.changed.notify_all()

    def latest(self):
        """{name: the newest leadership, or None}."""
        return {name: told[-1][1] if told else None for name, told in self.history.items()}

    def wait(self, what, condition, seconds=WAIT_SECONDS):
        """Checks `condition` after each change until it is true, and returns its value; raises TimedOut."""
        deadline = time.monotonic() + seconds
        with self.changed:
            while True:
                value = condition()
                if value:
                    return value
                left = deadline - time.monotonic()
                if left <= 0:
                    raise TimedOut(f"after {seconds} s still not true: {what}\nlast seen: {self.latest()}")
                # A condition may also depend on time.
                self.changed.wait(min(left, 0.5))

    def at(self, name, moment):
        """The leadership that a service had reported at that moment."""
        rows = [leadership for when, leadership in self.history[name] if when <= moment and leadership]
        return rows[-1] if rows else {"term": 0}

    def agreed(self, names, since, not_before=0, but=()):
        """(when, term, leader) of the first leader that all of these acknowledged after `since`, in a term of
        `not_before` or later, leaving out the nodes in `but`; None if there is none."""
        found = None
        seen = [{} for _ in names]
        for told, name in zip(seen, names):
            current = None
            for when, leadership in self.history[name]:
                if when >= since:
                    break
                current = leadership
            rows = [(since, current)] if current else []
            rows += [(when, leadership) for when, leadership in self.history[name] if when >= since and leadership]
            for when, leadership in rows:
                leader = leadership.get("leader")
                if leader and leader not in but and leadership["term"] >= not_before:
                    told.setdefault((leadership["term"], leader), when)
        for key in set.intersection(*(set(told) for told in seen)):
            when = max(told[key] for told in seen)
            if found is None or when < found[0]:
                found = (when, *key)
        return found

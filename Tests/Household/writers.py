"""The household's clients. Each writes to one app all the time, and notes what was confirmed in its ledger."""

import contextlib
import http.client
import itertools
import json
import os
import socket
import threading
import time
import zlib

from checker import Ledger, Write
from emulated_site import CommandFailed, TimedOut, run, wait_until

#: How long a client waits for an answer before it connects anew.
ANSWER_SECONDS = 10
READ_SECONDS = 120
NO_ANSWER = (OSError, http.client.HTTPException, CommandFailed, TimedOut)


class Writer:
    """A subclass has `put`, `status` and `read`, which raise one of NO_ANSWER if the app doesn't work."""

    def __init__(self, size, interval):
        self.size = size
        self.interval = interval
        self.ledger = Ledger()
        self.numbers = itertools.count(1)
        self.may_write = threading.Lock()

    def write(self, size):
        number = next(self.numbers)
        content = os.urandom(size)
        sent = time.monotonic()
        version = self.put(number, content)
        self.ledger.writes.append(Write(number, zlib.crc32(content), sent, time.monotonic(), version))

    def keep_writing(self, is_over):
        while not is_over.wait(self.interval):
            with self.may_write, contextlib.suppress(*NO_ANSWER):
                self.write(self.size)

    def has_written(self, since):
        return bool(self.ledger.writes) and self.ledger.writes[-1].sent > since


class WebWriter(Writer):
    """Uses one store of projects/server.py. Its writes share one connection for as long as that lasts."""

    def __init__(self, address, store, size, interval):
        super().__init__(size, interval)
        self.address = address
        self.store = store
        self.connection = http.client.HTTPConnection(address, timeout=ANSWER_SECONDS)

    def request(self, connection, method, item, content=None):
        try:
            connection.request(method, f"/{self.store}/{item}", content)
            answer = json.load(connection.getresponse())
        except NO_ANSWER:
            connection.close()
            raise
        if "error" in answer:
            raise OSError(answer["error"])
        return answer

    def get(self, item, seconds):
        with contextlib.closing(http.client.HTTPConnection(self.address, timeout=seconds)) as connection:
            return self.request(connection, "GET", item)

    def put(self, number, content):
        return self.request(self.connection, "PUT", number, content)["version"]

    def status(self):
        return self.get("status", ANSWER_SECONDS)

    def read(self):
        return {int(number): checksum for number, checksum in self.get("all", READ_SECONDS)["records"].items()}


class MQTTWriter(Writer):
    """Publishes retained messages with Mosquitto's own clients."""

    def __init__(self, host):
        super().__init__(size=8, interval=1)
        self.publish = ["mosquitto_pub", "-h", host, "-q", "1"]
        self.subscribe = ["mosquitto_sub", "-h", host, "-t", "records/#", "--retained-only", "-v"]

    def put(self, number, content):
        # Mosquitto saves its file after it has acknowledged a message, and syncs the new name only with the next
        # save. So the third acknowledgement on a connection is the one that says that the message is on disk.
        run(*self.publish, "-r", "-t", f"records/{number}", "-m", content.hex(), "--repeat", "3", timeout=ANSWER_SECONDS)

    def status(self):
        run(*self.publish, "-t", "status", "-n", timeout=ANSWER_SECONDS)
        return {}

    def read(self):
        # The subscription ends with the next write.
        messages = map(str.split, run(*self.subscribe, timeout=READ_SECONDS).stdout.splitlines())
        return {int(topic.split("/")[1]): zlib.crc32(bytes.fromhex(text)) for topic, text in messages}


class RedisWriter(Writer):
    """Sets the fields of one hash. Its writes share one connection for as long as that lasts."""

    def __init__(self, host):
        super().__init__(size=8, interval=0.25)
        self.address = (host, 6379)
        self.connection = None

    def connect(self, seconds=ANSWER_SECONDS):
        with socket.create_connection(self.address, seconds) as connection:
            return connection.makefile("rwb")

    @staticmethod
    def ask(connection, command):
        """Returns the first line of the answer."""
        connection.write(f"{command}\r\n".encode())
        connection.flush()
        answer = connection.readline()
        if answer[:1] not in (b"+", b":", b"*"):
            raise OSError(f"Redis has answered {answer}")
        return answer

    def put(self, number, content):
        connection, self.connection = self.connection or self.connect(), None
        self.ask(connection, f"HSET records {number} {content.hex()}")
        self.connection = connection

    def status(self):
        with self.connect() as connection:
            self.ask(connection, "PING")
        return {}

    def read(self):
        with self.connect(READ_SECONDS) as connection:
            # Each value follows a line with its length.
            lines = [connection.readline() for _ in range(2 * int(self.ask(connection, "HGETALL records")[1:]))]
        if lines and not lines[-1].endswith(b"\n"):
            raise OSError("the answer is incomplete")
        return {int(number): zlib.crc32(bytes.fromhex(text.decode())) for number, text in zip(lines[1::4], lines[3::4])}


class JobReader:
    """Runs a job, whose output confirms its own record and lists all earlier ones."""

    def __init__(self, poise, app):
        self.poise = poise
        self.app = app
        self.ledger = Ledger()

    def runs(self):
        return [int(word) for word in self.poise("logs", self.app, "--tail", "1").stdout.partition("runs")[2].split()]

    def read(self):
        sent = time.monotonic()
        began = time.time_ns()
        self.poise("start", self.app)
        # The order does nothing if a scheduled run is just ending. The caller then reads again.
        runs = wait_until(
            "the job has run", lambda: max(runs := self.runs(), default=0) > began and runs, 2 * ANSWER_SECONDS)
        self.ledger.writes.append(Write(max(runs), 0, sent, time.monotonic()))
        return dict.fromkeys(runs, 0)

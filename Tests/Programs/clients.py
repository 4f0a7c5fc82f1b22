"""clients.py CLASS HOST PORT SECONDS: uses a program through one connection, with so many seconds between two steps.

It never connects again by itself, and stops at the first error. It answers each line of its input with a line of JSON:
    connect   makes a new connection, and tries until the program answers
    next      waits for some more answers
    report    waits for nothing
    hold      does something with which the program can't move, until `release`
Each class imports its own library, because an image has only those of its programs.
"""

import copy
import http.client
import json
import queue
import re
import socket
import subprocess
import sys
import threading
import time

#: Seconds. Only a failure takes so long.
TIMEOUT = 90
START_TIMEOUT = 300


class Client:
    """`step` fails if the data is wrong. It may return a number, which must be one more than that of the step before."""

    #: Whether the number goes on in a new connection.
    is_number_kept = True

    def __init__(self, host, port):
        self.host, self.port = host, port

    def connect(self):
        pass


class Web(Client):
    headers = ()

    def connect(self):
        self.connection = http.client.HTTPConnection(self.host, self.port)
        self.connection.connect()
        self.connection.auto_open = 0
        # Tomcat listens long before it answers. A request that was given up would still be counted then.
        self.connection.sock.settimeout(START_TIMEOUT)

    def call(self, path, body=None):
        self.connection.request("GET" if body is None else "POST", path, body, dict(self.headers))
        response = self.connection.getresponse()
        text = response.read().decode()
        assert response.status in (200, 204), f"{path}: {response.status} {text[:80]}"
        return text


class Counter(Web):
    path = "/"

    def step(self):
        return int(self.call(self.path))


class ConnectionCounter(Counter):
    is_number_kept = False


class PHP(Counter):
    path = "/count.php"


class Tomcat(Counter):
    path = "/count.jsp"


class Page(Web):
    def step(self):
        assert self.call("/first").strip() == "OK"


class InfluxDB(Web):
    def connect(self):
        super().connect()
        self.call("/query?q=create+database+test", "")

    def step(self):
        self.call("/write?db=test", f"counts n=1 {time.time_ns()}")
        return json.loads(self.call("/query?db=test&q=select+count(n)+from+counts"))["results"][0]["series"][0]["values"][0][1]


class Prometheus(Web):
    def connect(self):
        super().connect()
        self.samples = 0

    def step(self):
        answer = json.loads(self.call("/api/v1/query?query=count_over_time(up[9h])"))
        before, self.samples = self.samples, int(answer["data"]["result"][0]["value"][1])
        assert self.samples >= before, f"{self.samples} of {before} samples are left"


class Syncthing(Web):
    headers, start = (("X-API-Key", "test"),), None

    def step(self):
        start = json.loads(self.call("/rest/system/status"))["startTime"]
        assert start == (self.start or start), "it was started again"
        self.start = start


class HomeAssistant(Web):
    """Raises a counter through the WebSocket, as the browser does."""

    token = None

    def connect(self):
        import websocket
        if not self.token:
            super().connect()
            address = f"http://{self.host}:{self.port}/"
            user = {"client_id": address, "name": "Ada", "username": "ada", "password": "secret", "language": "en"}
            code = json.loads(self.call("/api/onboarding/users", json.dumps(user)))["auth_code"]
            self.headers = {"Content-Type": "application/x-www-form-urlencoded"}
            self.token = json.loads(self.call("/auth/token", f"grant_type=authorization_code&code={code}&client_id={address}"))["access_token"]
        self.socket, self.id = websocket.create_connection(f"ws://{self.host}:{self.port}/api/websocket", TIMEOUT), 0
        self.socket.recv()
        self.socket.send(json.dumps({"type": "auth", "access_token": self.token}))
        self.socket.recv()

    def order(self, **message):
        self.id += 1
        self.socket.send(json.dumps({"id": self.id, **message}))
        return json.loads(self.socket.recv())["result"]

    def step(self):
        self.order(type="call_service", domain="counter", service="increment", target={"entity_id": "counter.steps"})
        return next(int(state["state"]) for state in self.order(type="get_states") if state["entity_id"] == "counter.steps")


class WebSocket(Client):
    def connect(self):
        import websocket
        self.socket = websocket.create_connection(f"ws://{self.host}:{self.port}", TIMEOUT)

    def step(self):
        self.socket.send("next")
        return int(self.socket.recv())


class Jupyter(Web):
    """Counts in a variable of the kernel."""

    headers = (("Authorization", "token test"),)

    def connect(self):
        import websocket
        super().connect()
        kernel, *_ = json.loads(self.call("/api/kernels")) or [json.loads(self.call("/api/kernels", "{}"))]
        address = f"ws://{self.host}:{self.port}/api/kernels/{kernel['id']}/channels?token=test"
        self.socket = websocket.create_connection(address, TIMEOUT)

    def step(self):
        header = {"msg_id": str(time.time_ns()), "msg_type": "execute_request", "session": "test", "version": "5.3"}
        content = {"code": "count = globals().get('count', 0) + 1", "silent": True, "user_expressions": {"count": "count"}}
        self.socket.send(json.dumps({"channel": "shell", "header": header, "parent_header": {}, "metadata": {}, "content": content}))
        while True:
            message = json.loads(self.socket.recv())
            if message["channel"] == "shell" and message["parent_header"]["msg_id"] == header["msg_id"]:
                return int(message["content"]["user_expressions"]["count"]["data"]["text/plain"])


class Names(Client):
    def step(self):
        import dns.message
        import dns.query
        # A question that comes during a pause is lost, so resolvers repeat it.
        for _ in range(TIMEOUT * 5):
            try:
                answer = dns.query.udp(dns.message.make_query("lamp.test", "A"), self.host, timeout=0.2, port=self.port)
            except dns.exception.Timeout:
                continue
            assert answer.answer[0][0].address == "192.0.2.7"
            return
        raise TimeoutError("no answer")


class Redis(Client):
    def connect(self):
        import redis
        self.server = redis.Redis(self.host, self.port, single_connection_client=True, socket_timeout=TIMEOUT)
        self.id = self.server.client_id()

    def step(self):
        assert self.server.client_id() == self.id, "it is another connection"
        return self.server.incr("count")


class MQTT(Client):
    """A subscriber gets each number that another client publishes, once and in order. The broker retains the newest."""

    def connect(self):
        from paho.mqtt import client as mqtt
        arrived, subscribed = queue.Queue(), queue.Queue()
        self.arrived = arrived
        subscriber, self.publisher = (mqtt.Client(mqtt.CallbackAPIVersion.VERSION2, reconnect_on_failure=False) for _ in range(2))
        subscriber.on_message = lambda _, __, message: arrived.put(int(message.payload))
        subscriber.on_subscribe = lambda *_: subscribed.put(True)
        for client in (subscriber, self.publisher):
            client.connect(self.host, self.port)
            client.loop_start()
        subscriber.subscribe("count", 1)
        subscribed.get(timeout=TIMEOUT)
        # This arrives after the retained number, if there is one.
        self.publisher.publish("count", 0, 1)
        self.number = max(iter(lambda: arrived.get(timeout=TIMEOUT), 0), default=0)

    def step(self):
        self.number += 1
        self.publisher.publish("count", self.number, 1, retain=True).wait_for_publish(TIMEOUT)
        return self.arrived.get(timeout=TIMEOUT)


class Database(Client):
    """One transaction stays open. A second connection commits rows, and must not see those of the first."""

    def begin(self, in_transaction, committing):
        self.open, self.other, self.held = in_transaction.cursor(), committing.cursor(), 0
        for table in ("counts", "held"):
            self.other.execute(f"create table if not exists {table} (n bigint primary key)")

    @staticmethod
    def count(cursor, table):
        cursor.execute(f"select count(*) from {table}")
        return cursor.fetchone()[0]

    def step(self):
        self.held += 1
        self.open.execute("insert into held values (%s)", [time.time_ns()])
        assert self.count(self.open, "held") == self.held, "the open transaction has lost rows"
        assert self.count(self.other, "held") == 0, "rows of the open transaction are visible"
        self.other.execute("insert into counts values (%s)", [time.time_ns()])
        return self.count(self.other, "counts")


class PostgreSQL(Database):
    """With pgbench beside the two connections."""

    load = None

    def connect(self):
        import psycopg2
        first, second = (psycopg2.connect(host=self.host, port=self.port, user="postgres", connect_timeout=5) for _ in range(2))
        second.autocommit = True
        self.begin(first, second)
        pgbench = ["pgbench", "-h", self.host, "-p", str(self.port), "-U", "postgres", "postgres"]
        if self.load:
            self.load.kill()
        else:
            subprocess.run([*pgbench, "-i"], check=True, capture_output=True)
        # Without -n it would wait for the locks of its own earlier connections.
        self.load = subprocess.Popen([*pgbench, "-n", "-c4", "-R40", "-T36000"], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)

    def step(self):
        assert self.load.poll() is None, "pgbench has ended"
        return super().step()


class MariaDB(Database):
    def connect(self):
        import pymysql
        self.begin(*(pymysql.connect(host=self.host, port=self.port, user="ada", password="secret", database="test", autocommit=commits,
                                     read_timeout=TIMEOUT) for commits in (False, True)))


class RabbitMQ(Client):
    """Each confirmed message makes a durable queue longer. Another one goes through a queue that ends with the connection."""

    def connect(self):
        import pika
        self.channel = pika.BlockingConnection(pika.ConnectionParameters(self.host, self.port)).channel()
        self.channel.confirm_delivery()
        self.durable = pika.BasicProperties(delivery_mode=2)
        self.channel.queue_declare("counts", durable=True)
        self.own = self.channel.queue_declare("", exclusive=True).method.queue

    def step(self):
        text = b"%d" % time.time_ns()
        self.channel.basic_publish("", self.own, text)
        assert self.channel.basic_get(self.own, auto_ack=True)[2] == text
        self.channel.basic_publish("", "counts", text, self.durable)
        return self.channel.queue_declare("counts", passive=True).method.message_count


class SSH(Client):
    """Counts in a variable of a shell that has a terminal."""

    is_number_kept = False

    def connect(self):
        options = ["StrictHostKeyChecking=no", "BatchMode=yes", "ServerAliveInterval=30", "LogLevel=error"]
        self.session = subprocess.Popen(["ssh", "-F", "none", "-tt", *(f"-o{option}" for option in options), "-p", str(self.port), f"ada@{self.host}"],
                                        stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True)

    def step(self):
        print("n=$((n + 1)); test -t 0 && echo count=$n", file=self.session.stdin, flush=True)
        for line in self.session.stdout:
            if found := re.search(r"count=(\d+)", line):
                return int(found[1])
        raise ConnectionError("the session has ended")


class SMB(Client):
    """Counts in the name of a folder."""

    def connect(self):
        self.share = self.open_share()
        if not self.numbers():
            self.share.mkdir("0")

    def open_share(self):
        from samba import credentials
        from samba.samba3 import libsmb_samba_internal, param
        settings, guest = param.get_context(), credentials.Credentials()
        settings.load("/dev/null")
        guest.guess(settings)
        guest.set_username("visitor")
        guest.set_password("")
        share = libsmb_samba_internal.Conn(self.host, "share", settings, guest)
        share.settimeout(TIMEOUT * 1000)
        return share

    def numbers(self):
        return [int(entry["name"]) for entry in self.share.list("") if entry["name"].isdigit()]

    def step(self):
        (number,) = self.numbers()
        self.share.rename(str(number), str(number + 1))
        return number + 1

    def hold(self):
        read_and_write, open_or_create = 3, 3
        self.holder = self.open_share()
        self.file = self.holder.create("held", DesiredAccess=read_and_write, ShareAccess=read_and_write, CreateDisposition=open_or_create)

    def release(self):
        self.holder.close(self.file)


class LDAP(Client):
    """Counts in an attribute."""

    ENTRY = "dc=test"

    def connect(self):
        import ldap3
        self.server = ldap3.Connection(ldap3.Server(self.host, self.port), "cn=ada,dc=test", "secret", auto_bind=True)
        self.server.add(self.ENTRY, "domain", {"description": "0"})

    def step(self):
        self.server.search(self.ENTRY, "(objectClass=*)", "BASE", attributes=["description"])
        number = int(self.server.response[0]["raw_attributes"]["description"][0]) + 1
        assert self.server.modify(self.ENTRY, {"description": [("MODIFY_REPLACE", [str(number)])]}), self.server.result
        return number


class XMPP(Client):
    """Sends numbered messages to its own session."""

    is_number_kept = False

    def connect(self):
        self.stream, self.number = socket.create_connection((self.host, self.port)), 0
        header = "<stream:stream to='test' version='1.0' xmlns='jabber:client' xmlns:stream='http://etherx.jabber.org/streams'>"
        self.exchange(header, "</stream:features>")
        self.exchange("<auth xmlns='urn:ietf:params:xml:ns:xmpp-sasl' mechanism='ANONYMOUS'>=</auth>", "<success")
        self.exchange(header, "</stream:features>")
        self.address = self.exchange("<iq type='set' id='1'><bind xmlns='urn:ietf:params:xml:ns:xmpp-bind'/></iq>", "<jid>(.*)</jid>")[1]

    def exchange(self, stanza, pattern):
        self.stream.sendall(stanza.encode())
        text = ""
        while not (found := re.search(pattern, text)):
            more = self.stream.recv(4096)
            assert more, f"the stream has ended: {text[-150:]}"
            text += more.decode()
        return found

    def step(self):
        self.number += 1
        return int(self.exchange(f"<message to='{self.address}'><body>{self.number}</body></message>", r"<body>(\d+)</body>")[1])


class Session:
    """Steps through one connection in a thread of its own, until an error or `is_over`."""

    def __init__(self, client, interval):
        client.connect()
        self.client, self.interval = client, interval
        self.first = self.number = client.step()
        self.answers, self.longest, self.answered = 1, 0, time.monotonic()
        self.error, self.is_over = None, False
        threading.Thread(target=self.work, daemon=True).start()

    def work(self):
        try:
            while not self.is_over:
                number = self.client.step()
                assert number is None or number == self.number + 1, f"{number} follows {self.number}"
                now = time.monotonic()
                self.number, self.longest, self.answered = number, max(self.longest, now - self.answered), now
                self.answers += 1
                time.sleep(self.interval)
        except Exception as error:  # noqa: BLE001 - each library has errors of its own
            self.error = describe(error)

    def wait_for_answers(self):
        wanted = self.answers + 3
        while self.answers < wanted and not self.error:
            if time.monotonic() - self.answered > TIMEOUT:
                self.error = f"no answer for {TIMEOUT} s"
            time.sleep(0.02)

    def report(self):
        """`pause` is the longest time between two answers since the last report."""
        pause, self.longest = self.longest, 0
        numbers = {"first": self.first, "number": self.number} if self.client.is_number_kept and self.first is not None else {}
        return {"answers": self.answers, "pause": round(pause, 2), "error": self.error, **numbers}


def describe(error):
    return " ".join(f"{type(error).__name__}: {error}".split())[:200]


def begin(client, interval):
    deadline = time.monotonic() + START_TIMEOUT
    while True:
        try:
            return Session(client, interval)
        except Exception:
            if time.monotonic() > deadline:
                raise
            time.sleep(0.5)


def main(name, host, port, interval):
    socket.setdefaulttimeout(TIMEOUT)
    client, session = globals()[name](host, int(port)), None
    for line in sys.stdin:
        if line.strip() == "connect":
            if session:
                # The earlier thread may still wait for an answer, so it keeps the earlier object.
                session.is_over, client = True, copy.copy(client)
            try:
                session = begin(client, float(interval))
            except Exception as error:  # noqa: BLE001 - each library has errors of its own
                print(json.dumps({"error": f"can't connect: {describe(error)}"}), flush=True)
                return
        elif line.strip() == "next":
            session.wait_for_answers()
        elif line.strip() in ("hold", "release"):
            getattr(client, line.strip())()
        print(json.dumps(session.report()), flush=True)


if __name__ == "__main__":
    main(*sys.argv[1:])

"""A Redis that syncs each write, and clients that count the writes which Redis or PostgreSQL has confirmed."""

import ctypes
import itertools
import socket
import threading
import time
from dataclasses import dataclass, replace
from io import BufferedRWPair
from typing import Any, Self

from emulated_site import Device, wait_until

CLONE_NEWNET = 0x40000000
#: Seconds after which the client gives up a connection that doesn't answer, and an attempt to connect.
ANSWER_TIMEOUT = 20.0
CONNECT_TIMEOUT = 0.3


def redis(port: int, volume: str, **more: Any) -> dict[str, Any]:
    """A service of a Compose file."""
    options = ["--protected-mode", "no", "--dir", "/data", "--save", "", "--appendonly", "yes", "--appendfsync", "always"]
    return {"image": "poise/demo:dev", "command": ["redis-server", *options], "restart": "always",
            "ports": [f"{port}:6379"], "volumes": [f"{volume}:/data"], **more}


@dataclass(frozen=True)
class Tally:
    confirmed: int = 0
    #: Writes that Redis had confirmed, and no longer had later.
    lost: int = 0
    connections: int = 0
    #: The highest count that Redis has answered, and when it last answered.
    count: int = 0
    answered_at: float = 0.0
    longest_wait: float = 0.0


class CountingClient:
    """Raises a counter all the time, through the published port of a device. Each answer must be higher than the last."""

    #: The name of the counter.
    key = "writes"

    def __init__(self, device: Device, port: int, answer_timeout: float = ANSWER_TIMEOUT, pause: float = 0.005,
                 address: str | None = None, connect_timeout: float = CONNECT_TIMEOUT) -> None:
        """`pause` is the seconds between two writes. `address` takes the place of the device's own."""
        self.device = device
        #: It tries them in turn.
        self.addresses = [address or device.address]
        self.port = port
        self.answer_timeout = answer_timeout
        self.connect_timeout = connect_timeout
        self.pause = pause
        self.tally = Tally()
        self.is_over = threading.Event()
        self.thread = threading.Thread(target=self.keep_counting, daemon=True)

    def __enter__(self) -> Self:
        self.thread.start()
        self.wait_for_writes()
        return self

    def __exit__(self, *_: object) -> None:
        self.is_over.set()

    def keep_counting(self) -> None:
        with open(f"/proc/{self.device.status()['pid']}/ns/net") as network:
            if ctypes.CDLL(None, use_errno=True).setns(network.fileno(), CLONE_NEWNET) != 0:
                raise OSError(ctypes.get_errno(), f"can't enter the network of {self.device.name}")
        addresses = itertools.cycle(self.addresses)
        while not self.is_over.wait(10 * self.pause):
            try:
                with socket.create_connection((next(addresses), self.port), self.connect_timeout) as connection:
                    connection.settimeout(self.answer_timeout)
                    self.tally = replace(self.tally, connections=self.tally.connections + 1)
                    self.count(connection.makefile("rwb"))
            except (OSError, ValueError):
                continue

    def increment(self, connection: BufferedRWPair) -> int:
        connection.write(f"INCR {self.key}\r\n".encode())
        connection.flush()
        return int(connection.readline().removeprefix(b":"))

    def count(self, connection: BufferedRWPair) -> None:
        while not self.is_over.wait(self.pause):
            count = self.increment(connection)
            now = time.monotonic()
            before = self.tally
            self.tally = replace(
                before, confirmed=before.confirmed + 1, lost=before.lost + max(0, before.count + 1 - count), count=count,
                answered_at=now, longest_wait=max(before.longest_wait, now - (before.answered_at or now)))

    def wait_for_writes(self) -> Tally:
        """Until writes that were sent after this call are confirmed."""
        wanted = self.tally.confirmed + 10
        wait_until("the server confirms writes", lambda: self.tally.confirmed >= wanted, every=0.05)
        return self.tally

    def check(self) -> None:
        assert not self.tally.lost, f"{self.tally.lost} of {self.tally.confirmed} confirmed writes are lost"


class PostgreSQLClient(CountingClient):
    """Counts in the table TABLE of a PostgreSQL that trusts the user `postgres`."""

    TABLE = "create table if not exists counts (key text primary key, count bigint)"

    def count(self, connection: BufferedRWPair) -> None:
        self.ask(connection, b"", b"\0\3\0\0user\0postgres\0\0")
        super().count(connection)

    def increment(self, connection: BufferedRWPair) -> int:
        query = (f"insert into counts values ('{self.key}', 1) "
                 "on conflict (key) do update set count = counts.count + 1 returning count\0")
        # A row begins with the number of its columns and the length of the first.
        return int(self.ask(connection, b"Q", query.encode())[6:])

    @staticmethod
    def ask(connection: BufferedRWPair, kind: bytes, body: bytes) -> bytes:
        """Sends a message, and reads until the server is ready for the next. Returns the last row."""
        connection.write(kind + (len(body) + 4).to_bytes(4) + body)
        connection.flush()
        row = b""
        while kind != b"Z":
            kind = connection.read(1)
            body = connection.read(int.from_bytes(connection.read(4)) - 4) if kind else b"the connection has ended"
            if kind in (b"E", b""):
                raise ValueError(body)
            row = body if kind == b"D" else row
        return row

"""Writes the messages of `readings/ROOM` to the database, and then confirms their times on `stored/ROOM`."""

import json
import math
import queue
import re
from typing import NamedTuple

import broker
import database

#: The year 2262, with which InfluxDB's time ends.
LAST_MILLISECOND = 2**63 // 1_000_000


class Reading(NamedTuple):
    room: str
    time: int
    celsius: float
    simulated: bool

    def line(self) -> str:
        """In InfluxDB's line protocol."""
        tags = f"room={self.room},simulated={json.dumps(self.simulated)}"
        return f"temperature,{tags} celsius={self.celsius} {self.time}"


def parse(topic: str, payload: bytes) -> Reading:
    """Refuses what InfluxDB would refuse, because that would fail the write of the other readings, too."""
    room, fields = topic.removeprefix("readings/"), json.loads(payload)
    reading = Reading(room, int(fields["time"]), float(fields["celsius"]), bool(fields.get("simulated")))
    if not re.fullmatch(r"[\w.-]{1,63}", room):
        raise ValueError("a room's name has up to 63 letters, digits, dots and hyphens")
    if not (0 < reading.time < LAST_MILLISECOND and math.isfinite(reading.celsius)):
        raise ValueError("the time or the temperature is out of range")
    return reading


def main() -> None:
    inbox: queue.SimpleQueue[Reading] = queue.SimpleQueue()

    def receive(topic: str, payload: bytes) -> None:
        try:
            inbox.put(parse(topic, payload))
        except (ValueError, KeyError, TypeError, OverflowError) as error:
            print(f"ignored a message on {topic}: {error!r}")

    client = broker.connect("readings/+", receive)
    has_database = False
    while True:
        readings = {inbox.get()}
        while not inbox.empty():
            readings.add(inbox.get())
        try:
            if not has_database:
                database.query(f"CREATE DATABASE {database.NAME}")
            database.write([reading.line() for reading in readings])
            has_database = True
        except database.ERRORS as error:
            print(f"can't store {len(readings)} readings, which their readers will repeat: {error}")
            has_database = False
            continue
        for reading in readings:
            client.publish(f"stored/{reading.room}", reading.time)


if __name__ == "__main__":
    main()

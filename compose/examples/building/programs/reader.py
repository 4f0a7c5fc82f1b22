"""Publishes the temperature at this device, and repeats each reading until the database has confirmed it.

It reads a DS18B20 through the kernel's 1-Wire driver. If there is none at its start, it simulates one.
"""

import json
import math
import os
import queue
import random
import socket
import time
from itertools import islice
from pathlib import Path

import broker

READING_SECONDS = float(os.environ["READING_SECONDS"])
#: The family code of a DS18B20 is 28, and the file has thousandths of a degree.
SENSORS = Path("/sys/bus/w1/devices"), "28-*/temperature"
#: Poise calls the reader on the device attic `reader-attic`.
HOST_PREFIX = "reader-"
KEPT_READINGS = 10_000
SENT_AT_ONCE = 100


def room_name() -> str:
    host = socket.gethostname()
    return host.removeprefix(HOST_PREFIX) if host.startswith(HOST_PREFIX) else "room"


def simulate(room: str) -> float:
    """Each room swings around a temperature of its own, as under a thermostat."""
    habits = random.Random(room)
    mean, swing, period = habits.uniform(17, 24), habits.uniform(0.3, 0.8), habits.uniform(300, 900)
    return round(random.gauss(mean + swing * math.sin(math.tau * time.time() / period), 0.03), 2)


def take_reading(room: str, sensor: Path | None) -> dict:
    celsius = int(sensor.read_text()) / 1000 if sensor else simulate(room)
    return {"time": int(time.time() * 1000), "celsius": celsius, "simulated": sensor is None}


def main() -> None:
    folder, pattern = SENSORS
    room, sensor = room_name(), min(folder.glob(pattern), default=None)
    print(f"{room} has {sensor or 'no sensor, so its readings are simulated'}")
    confirmations: queue.SimpleQueue[bytes] = queue.SimpleQueue()
    client = broker.connect(f"stored/{room}", lambda _, payload: confirmations.put(payload))
    # By their time, the oldest first.
    unconfirmed: dict[bytes, str] = {}
    while True:
        while not confirmations.empty():
            if message := unconfirmed.pop(confirmations.get(), None):
                print("confirmed", message)
        try:
            reading = take_reading(room, sensor)
            unconfirmed[b"%d" % reading["time"]] = json.dumps(reading)
            print("read", json.dumps(reading))
        except (OSError, ValueError) as error:
            print(f"can't read the sensor: {error}")
        if len(unconfirmed) > KEPT_READINGS:
            print("dropped", unconfirmed.pop(next(iter(unconfirmed))))
        for message in islice(unconfirmed.values(), SENT_AT_ONCE):
            client.publish(f"readings/{room}", message)
        time.sleep(READING_SECONDS)


if __name__ == "__main__":
    main()

"""Rests and works in turn. Its work is a forecast for each room, by exponential smoothing with a damped trend.

It searches at random for the parameters that would have predicted the recent readings best. The search exists only in
its memory, so a restart would lose it and a live migration doesn't. It also records its own CPU load for the chart.
"""

import os
import random
import threading
import time

import database

REST_SECONDS = float(os.environ["REST_SECONDS"])
WORK_SECONDS = float(os.environ["WORK_SECONDS"])
LOAD_SECONDS = 5
HISTORY = "SELECT celsius FROM temperature WHERE time > now() - 1h GROUP BY room"
#: The forecast is for the moment after so many more readings.
STEPS_AHEAD = 12


def try_parameters(values: list[float]) -> tuple[float, float]:
    """With random parameters: the squared error of the past forecasts, and the newest forecast."""
    level_weight, trend_weight, damping = random.random(), random.random(), random.random()
    reach = sum(damping**step for step in range(1, STEPS_AHEAD + 1))
    level, trend, forecasts = values[0], 0.0, []
    for value in values:
        surprise = value - level - damping * trend
        level += damping * trend + level_weight * surprise
        trend = damping * trend + level_weight * trend_weight * surprise
        forecasts.append(level + reach * trend)
    return sum((forecast - value) ** 2 for forecast, value in zip(forecasts, values[STEPS_AHEAD:])), forecasts[-1]


def forecast_room(room: str, points: list[list], seconds: float) -> None:
    times, values = [point[0] for point in points], [point[1] for point in points]
    best, deadline = try_parameters(values), time.monotonic() + seconds
    while time.monotonic() < deadline:
        best = min(best, try_parameters(values))
    moment = times[-1] + STEPS_AHEAD * (times[-1] - times[-2])
    database.write([f"forecast,room={room} celsius={best[1]:.2f} {moment}"])


def work() -> None:
    rooms = [series for series in database.query(HISTORY) if len(series["values"]) > STEPS_AHEAD]
    for series in rooms:
        forecast_room(series["tags"]["room"], series["values"], WORK_SECONDS / len(rooms))
    print(f"made {len(rooms)} forecasts")


def record_load() -> None:
    while True:
        began, used = time.monotonic(), time.process_time()
        time.sleep(LOAD_SECONDS)
        cores = (time.process_time() - used) / (time.monotonic() - began)
        # After a live migration the kernel counts the CPU time from zero.
        if cores >= 0:
            try:
                database.write([f"analysis cores={cores:.3f}"])
            except database.ERRORS as error:
                print(f"can't record the load: {error}")


def main() -> None:
    print("started")
    threading.Thread(target=record_load, daemon=True).start()
    while True:
        time.sleep(REST_SECONDS)
        try:
            work()
        except database.ERRORS as error:
            print(f"this round ends early: {error}")


if __name__ == "__main__":
    main()

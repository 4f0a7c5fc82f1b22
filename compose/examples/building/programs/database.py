"""The HTTP API of InfluxDB 1. Times are milliseconds since 1970."""

import json
from http.client import HTTPException
from urllib.parse import urlencode
from urllib.request import urlopen

URL = "http://db:8086"
NAME = "building"
TIMEOUT_SECONDS = 10
#: What a request raises while the database is away.
ERRORS = (OSError, HTTPException)


def query(statement: str) -> list[dict]:
    """The series that the statement returns."""
    form = urlencode({"db": NAME, "epoch": "ms", "q": statement}).encode()
    with urlopen(f"{URL}/query", form, TIMEOUT_SECONDS) as answer:
        return json.load(answer)["results"][0].get("series", [])


def write(lines: list[str]) -> None:
    """Returns when the points are on disk. A point that is written twice is stored once."""
    urlopen(f"{URL}/write?db={NAME}&precision=ms", "\n".join(lines).encode(), TIMEOUT_SECONDS).close()

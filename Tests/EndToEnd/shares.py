"""Which tests a run has: one share of them for `make test-long`, and those that haven't passed yet for `make test-all`.

`make qualify` keeps its results in the same way.
"""

import os
from typing import NamedTuple

from emulated_site import git

SMALLEST_SHARE = 10


def count(tests):
    """How many shares so many tests make."""
    return max(1, tests // SMALLEST_SHARE)


def number(wanted, tests):
    """Shares are counted from 1. With each commit it is the turn of the next one."""
    if wanted == "next":
        return int(git("rev-list", "--count", "HEAD") or 0) % count(tests) + 1
    if not wanted.isdecimal() or not 1 <= int(wanted) <= count(tests):
        raise ValueError(f"there is no share {wanted}: use 1 to {count(tests)}, or next")
    return int(wanted)


def share(tests, number):
    """The tests are dealt out like cards, so that each share has many subjects.

    Those with a time limit of their own are long. They come first, so that none begins just before the time is over.
    """
    def is_long(test):
        return any(mark.name == "timeout" for mark in getattr(test, "pytestmark", []))
    return sorted(tests[number - 1::count(len(tests))], key=is_long, reverse=True)


class Result(NamedTuple):
    """A line of a record, with tabs between its fields. scripts/test writes the same for its steps."""

    name: str
    outcome: str
    commit: str
    seconds: str
    #: Only for `make qualify`: the installers on which it ran, each as NAME=SHA256, and what it has left out.
    installers: str = ""
    note: str = ""


def current_commit():
    return git("describe", "--always", "--dirty", "--exclude=*") or "-"


def record(path, result):
    with open(path, "a") as file:
        print("\t".join(result).rstrip("\t"), file=file)


def results_in(path):
    """The oldest first. The last result of a test counts."""
    if not os.path.exists(path):
        return []
    with open(path) as file:
        rows = [line.rstrip("\n").split("\t") for line in file if line.endswith("\n")]
    return [Result(*row) for row in rows if 4 <= len(row) <= len(Result._fields)]


def passed_in(path):
    outcomes = {result.name: result.outcome for result in results_in(path)}
    return {name for name, outcome in outcomes.items() if outcome == "passed"}

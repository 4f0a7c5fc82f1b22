"""Which tests a run has: one share of them for `make test`, and those that haven't passed yet for `make test-all`."""

import os

from emulated_site import ROOT, run

SMALLEST_SHARE = 10


def git(*arguments):
    """Empty in a folder without a history."""
    return run("git", "-c", "safe.directory=*", "-C", ROOT, *arguments, check=False).stdout.strip()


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


def record(path, name, outcome, seconds):
    """Adds a line, as scripts/test does for its steps: the name, the outcome, the commit and the seconds."""
    with open(path, "a") as file:
        print(name, outcome, git("describe", "--always", "--dirty", "--exclude=*") or "-", round(seconds), sep="\t", file=file)


def passed_in(path):
    """The last line of a test counts."""
    if not os.path.exists(path):
        return set()
    with open(path) as file:
        outcomes = dict(line.split("\t")[:2] for line in file if "\t" in line)
    return {name for name, outcome in outcomes.items() if outcome == "passed"}

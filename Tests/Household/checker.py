"""Judges the household. It does no input or output, and knows only what clients and the operator were told.

1. Each confirmed write is there, unless the operator has given it up or Poise has reported that loss (Ledger).
2. What `poise ps` and `poise doctor` say is what the clients see (contradictions).
"""

from dataclasses import dataclass

#: The problems of `poise doctor` which say that an app doesn't work.
OUTAGES = ("failed", "waiting", "restarting", "out-of-memory", "unhealthy")


class Finding(Exception):
    """Poise has broken a promise."""


@dataclass(frozen=True)
class Write:
    """A record that an app has confirmed. It was stored between `sent` and `confirmed`, by the client's clock."""

    number: int
    checksum: int
    sent: float
    confirmed: float
    version: str | None = None


@dataclass(frozen=True)
class Snapshot:
    """What is known of a state that Poise has saved: the numbers that it must have, and a time after which it has none."""

    numbers: frozenset
    latest: float


class Ledger:
    """The confirmed writes to one app. A client may append to `writes` at any time."""

    def __init__(self):
        self.writes = []
        #: The numbers that may be missing, and those of them that must be.
        self.excused = set()
        self.undone = set()

    def owed(self, at):
        """The writes that a read must return if it begins at this time."""
        return [write for write in self.writes if write.confirmed < at and write.number not in self.excused]

    def snapshot(self, began, ended, of_version=None):
        """A state that was saved between these times. One from before an update has all that `of_version` confirmed."""
        kept = self.owed(began) + [write for write in self.owed(ended) if of_version and write.version == of_version]
        return Snapshot(frozenset(write.number for write in kept), ended)

    def go_back(self, snapshot, began, ended):
        """Between these times the app went back to a snapshot, as the operator has ordered or Poise has reported."""
        self.excused = {write.number for write in self.writes if write.sent < ended} - snapshot.numbers
        self.undone = {write.number for write in self.writes if snapshot.latest < write.sent and write.confirmed < began}

    def judge(self, records, read_at):
        """What is wrong with these {number: checksum}."""
        faults = {
            "are lost": [write for write in self.owed(read_at) if write.number not in records],
            "have another content": [write for write in self.writes if records.get(write.number, write.checksum) != write.checksum],
            "should have been undone": [write for write in self.writes if write.number in self.undone and write.number in records],
        }
        # What a client has read once must stay, even if it had been given up.
        self.excused -= records.keys()
        return [f"{len(writes)} of {len(self.writes)} confirmed writes {what} (numbers {writes[0].number} to {writes[-1].number})"
                for what, writes in faults.items() if writes]


@dataclass(frozen=True)
class View:
    """The site at one moment, from both sides."""

    #: `poise ps --json` by app, and the entries of `poise doctor --json` without the warnings.
    rows: dict
    problems: list
    #: By app: whether its client gets answers, and the devices on which Docker runs it.
    answers: dict
    containers: dict
    #: The devices without power or network, and the apps that the operator has removed.
    away: frozenset = frozenset()
    removed: frozenset = frozenset()


def contradictions(view):
    """Where Poise says something else than the clients see. Each is allowed for as long as news needs to spread."""
    ids = {problem.get("id") for problem in view.problems}
    found = [f"{device} is away, and doctor doesn't say so" for device in view.away if f"silent/{device}" not in ids]
    for app, answers in view.answers.items():
        row = view.rows.get(app, {"state": "not listed"})
        seen = f"{app} {'answers' if answers else 'does not answer'}"
        if answers != (row["state"] in ("running", "moving")):
            found.append(f"{seen}, and ps says {row['state']}")
        elif answers and view.containers.get(app) != [row["node"]]:
            found.append(f"{app} runs on {view.containers.get(app)}, and ps says {row['node']}")
        is_named = any(f"{kind}/{app}" in ids for kind in OUTAGES)
        is_explained = any(device in row.get("reason", "") for device in view.away)
        if answers and is_named:
            found.append(f"{seen}, and doctor says that it doesn't work")
        if not answers and not is_named and not is_explained and app not in view.removed:
            found.append(f"{seen}, and doctor names neither the app nor its device")
    return found

"""What is done with the programs on one site: moves, and copies with a power cut."""

import contextlib
import glob
import os
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field

from emulated_site import wait_until
from running_program import FAILURES, TRANSFER_SECONDS, RunningProgram

#: The value of the label poise.protect.
PROTECT = "15s"
IMAGE_WORKERS = ("dockerd", "containerd", "migrator", "zstd")
#: What these programs stay below on three idle devices.
QUIET_CORES = 0.25
OTHER_USERS = "it has processes of other users than root, and without CAP_SYS_RESOURCE and userns-remap CRIU can't save them"


@dataclass
class Result:
    program: str
    #: "userns" or "plain".
    site: str
    #: "moves" or "copies".
    part: str
    version: str = ""
    #: How many moves were asked for, and the pause of each that has succeeded, in seconds.
    moves: int = 0
    pauses: list = field(default_factory=list)
    #: Whether no other program ran meanwhile.
    alone: bool = False
    failure: str = ""
    skipped: str = ""


def wait_until_quiet():
    """Until no image is saved, compressed or sent, or for 45 s. After a start or a move, the site sends the app's image
    to further devices, and that would lengthen the next pause."""
    def busy_ticks():
        ticks = {}
        for path in glob.glob("/proc/[0-9]*/stat"):
            with contextlib.suppress(OSError), open(path) as file:
                name, _, fields = file.read().partition("(")[2].rpartition(")")
                if name in IMAGE_WORKERS:
                    ticks[path] = sum(map(int, fields.split()[11:13]))
        return ticks
    for _ in range(45):
        before = busy_ticks()
        time.sleep(1)
        used = sum(ticks - before.get(path, 0) for path, ticks in busy_ticks().items())
        if used < QUIET_CORES * os.sysconf("SC_CLK_TCK"):
            return


class Skipped(Exception):
    pass


class Trials:
    def __init__(self, site, kind, jobs, only_root, with_other_users):
        """`with_other_users` has the names of programs that are known to run as other users than root. More are added."""
        self.site, self.kind, self.jobs = site, kind, jobs
        self.only_root, self.with_other_users = only_root, with_other_users

    def each(self, action, items):
        with ThreadPoolExecutor(self.jobs) as pool:
            return list(pool.map(action, items))

    def start(self, app, result, on, **options):
        if not (self.only_root and result.program in self.with_other_users):
            try:
                app.start(on, **options)
            except FAILURES as error:
                raise AssertionError(f"at its start: {error}") from error
            result.version = app.version()
            if app.original["others"]:
                self.with_other_users.add(result.program)
        if self.only_root and result.program in self.with_other_users:
            raise Skipped(OTHER_USERS)

    @staticmethod
    def attempt(app, result, action):
        """Does it unless the trial has ended. A failure or a skip ends the trial."""
        if result.failure or result.skipped:
            return
        try:
            action()
        except Skipped as reason:
            result.skipped = str(reason)
            tell(result)
        except FAILURES as error:
            result.failure = str(error)
            tell(result, app.explain())

    @staticmethod
    def end(app, result):
        if not result.failure and not result.skipped:
            tell(result)
        if app.client or result.failure:
            app.remove()
        return result

    def moves(self, programs, count):
        def trial(program):
            app, result = RunningProgram(self.site, program), Result(program.name, self.kind, "moves", moves=count, alone=self.jobs == 1)
            self.attempt(app, result, lambda: self.start(app, result, "pi1"))
            if program.refusal:
                self.attempt(app, result, lambda: app.check_refused("pi2"))
            for number in range(count):
                if result.alone:
                    wait_until_quiet()
                self.attempt(app, result, lambda target=("pi2", "pi1")[number % 2]: result.pauses.append(app.move(target)))
            return self.end(app, result)
        # One at a time, so that a run that is broken off keeps its results.
        return map(trial, programs) if self.jobs == 1 else self.each(trial, programs)

    def copies(self, programs):
        """All these programs run on pi2 and are copied. Then it loses its power."""
        trials = [(RunningProgram(self.site, program), Result(program.name, self.kind, "copies")) for program in programs]

        def for_all(action):
            self.each(lambda trial: self.attempt(*trial, lambda: action(*trial)), trials)

        def going():
            return [app for app, result in trials if not result.failure and not result.skipped]

        # Few steps leave the processor to the copies.
        for_all(lambda app, result: self.start(app, result, "pi2", protect=PROTECT, interval=0.25))
        self.each(RunningProgram.remove, [app for app, _ in trials if app.client and app not in going()])
        # Each copy that the site can go on from is begun after these answers.
        before = {}
        for_all(lambda app, _: before.update({app: app.ask("next")}))
        arrivals = self.wait_for_copies(going())
        for_all(lambda app, _: check_copied(app, arrivals[app]))
        if going():
            self.site.lab("kill", "pi2")
            for_all(lambda app, _: wait_until("it runs on another device", lambda: has_left(app.row()), every=2))
            self.site.lab("boot", "pi2")
            for_all(lambda app, _: check_went_on(app, before[app]))
            wait_until("pi2 is back", lambda: is_back(self.site))
        return self.each(lambda trial: self.end(*trial), trials)

    def wait_for_copies(self, apps):
        """Waits until two more copies of each app have arrived, so that the second was begun after now. Returns how many have."""
        def ages():
            rows = self.site.apps()
            return {app: min((copy["age"] for copy in rows[app.name]["copies"]), default=float("inf")) for app in apps}
        arrivals, newest, deadline = dict.fromkeys(apps, 0), ages(), time.monotonic() + TRANSFER_SECONDS
        while min(arrivals.values(), default=2) < 2 and time.monotonic() < deadline:
            time.sleep(2)
            earlier, newest = newest, wait_until("pi1 lists the apps", ages)
            for app in apps:
                arrivals[app] += newest[app] < earlier[app]
        return arrivals


def check_copied(app, arrivals):
    row = app.row()
    assert arrivals >= 2, f"{arrivals} copies in {TRANSFER_SECONDS} s: {row['reason']}"
    assert (row["node"], row["phase"]) == ("pi2", "running"), f"after its copies it is {row['phase']} on {row['node']}: {row['reason']}"
    app.ask("next")
    app.check_unharmed(app.site["pi2"])


def has_left(row):
    return row["phase"] == "failed" or row["phase"] == "running" and row["node"] != "pi2"


def check_went_on(app, before):
    row = app.row()
    assert row["phase"] == "running" and "failed over to a snapshot" in row["reason"], f"after the power cut it is {row['phase']}: {row['reason']}"
    after = app.ask("connect")
    if "number" in before:
        assert after["first"] > before["number"], f"it goes on with {after['first']}, but had {before['number']} before its copy"
    app.check_unharmed(app.site[row["node"]])


def is_back(site):
    """It has the site's chain, and has ended the apps that it had before."""
    heights = [head["height"] for head in site.heads().values()]
    return max(heights) - min(heights) <= 1 and not site["pi2"].running_apps()


def tell(result, details=""):
    pauses = f", pauses of {' '.join(f'{pause:.1f}' for pause in result.pauses)} s" if result.pauses else ""
    mark, reason = ("✗", result.failure) if result.failure else ("–", result.skipped) if result.skipped else ("✓", "")
    line = f"{mark} {result.program}: {result.part} {'with' if result.site == 'userns' else 'without'} userns-remap{pauses}"
    # One write, so that the lines of two threads don't run into each other.
    sys.stderr.write("".join(f"{text}\n" for text in [f"{line}: {reason}" if reason else line, details] if text))

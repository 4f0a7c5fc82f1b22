"""Runs generated projects with Docker Compose and on a cluster, and compares what their apps and their user see.

SEEDS chooses other sequences than those of CI, such as SEEDS=100-399, and JOBS how many run at once.
"""

import difflib
import itertools
import os
import shlex
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
from compose_sequences import Sequence, Step, possible
from emulated_site import wait_until

FIRST, _, LAST = os.environ.get("SEEDS", "1-5").partition("-")
SEEDS = range(int(FIRST), int(LAST or FIRST) + 1)
JOBS = int(os.environ.get("JOBS", "5"))
#: Docker Compose never asks, and the last writer wins. --yes gives Poise the same word of the user.
TOOLS = {
    "compose": 'X() { (cd "$SIDE$1"; shift; docker compose --progress quiet "$@"); }',
    "poise": 'X() { (cd "$SIDE$1"; shift; case $1 in up | start | restart) poise "$@" --yes --wait >&2 ;; exec | run) poise "$@" ;; *) poise "$@" >&2 ;; esac); }',
}
RUNS = itertools.count()


class Turns:
    """A drain moves the apps of all sequences, so it waits until no step is under way."""

    def __init__(self):
        self.places, self.drains = threading.Semaphore(JOBS), threading.Lock()

    def step(self, action):
        with self.drains:
            self.places.acquire()
        try:
            return action()
        finally:
            self.places.release()

    def drain(self, action):
        with self.drains:
            for _ in range(JOBS):
                self.places.acquire()
            try:
                action()
            finally:
                self.places.release(JOBS)


class Run:
    """Some steps of a sequence, in folders and under names of their own."""

    def __init__(self, site, turns: Turns, sequence: Sequence):
        self.site, self.turns, self.sequence, self.number = site, turns, sequence, next(RUNS)

    def side(self, tool: str) -> str:
        return f"{tool}{self.number}"

    def port(self, tool: str) -> int:
        return 20_000 + 2 * self.number + (tool == "poise")

    def shell(self, tool: str, line: str) -> tuple[str, str]:
        folder = f"/root/judge/{self.side(tool)}"
        script = f"mkdir -p {folder}; cd {folder}; export SIDE={self.side(tool)} PORT={self.port(tool)}\n{TOOLS[tool]}\n{{ {line}\n}} </dev/null; echo status $?"
        done = self.site["pi1"].exec("bash", "-s", stdin=script, check=False)
        return done.stdout.replace(self.side(tool), "SIDE"), done.stderr

    def look(self, tool: str, state: str) -> str:
        if state != "up":
            return self.sequence.look_outside() if state == "down" else ":"
        lines = []
        for service in self.sequence.services:
            name = self.side(tool) + service.project
            enter = f"poise -p {name} exec -T {service.name}" if tool == "poise" else f"docker exec {name}-{service.name}-1"
            lines.append(f"echo {service.name} of {service.project}; {enter} sh -c {shlex.quote(self.sequence.look_inside(service))}")
            if "ports" in service.settings:
                lines.append(f"curl -s --retry 20 --retry-delay 1 --retry-all-errors -o /dev/null -w '%{{http_code}}\\n' http://127.0.0.1:{self.port(tool)}/m0")
        return "\n".join(lines)

    def disturb(self, step: Step) -> None:
        app = step.line.replace("${SIDE}", self.side("poise"))
        pi1, home = self.site["pi1"], self.site.apps()[app]["node"]
        if step.of_cluster == "move":
            others = [device.name for device in self.site.devices if device.name != home]
            self.turns.step(lambda: pi1.exec("poise", "move", app, others[self.sequence.seed % len(others)], check=False))
            return

        def drain():
            pi1.exec("poise", "drain", home, check=False)
            pi1.exec("poise", "undrain", home)
            wait_until("all moves have ended", lambda: all(row["phase"] != "moving" for row in self.site.apps().values()))
        self.turns.drain(drain)

    def difference(self, steps: list[Step]) -> str | None:
        """The first one."""
        try:
            for tool in TOOLS:
                self.shell(tool, self.sequence.setup())
            for step, state in possible(steps):
                if step.of_cluster:
                    self.disturb(step)
                line = ":" if step.of_cluster else step.line
                (theirs, their_errors), (ours, errors) = (
                    self.turns.step(lambda tool=tool, line=line, state=state: self.shell(tool, f"{line}\necho status $?\n{self.look(tool, state)}"))
                    for tool in TOOLS)
                if ours != theirs:
                    lines = difflib.unified_diff(theirs.splitlines(), ours.splitlines(), "Docker Compose", "Poise", lineterm="", n=1)
                    return "\n".join([f"after: {step.of_cluster or ''} {step.line}", *lines, their_errors[-500:], errors[-2_000:]])
            return None
        except BaseException:
            self.remove()
            raise

    def remove(self) -> None:
        for tool in TOOLS:
            self.turns.step(lambda tool=tool: self.shell(tool, "; ".join(f"X {project} down -v" for project in self.sequence.projects)))


def shrunk(steps: list[Step], difference: str, attempt) -> tuple[list[Step], str]:
    """Leaves out one step after the other, as long as some difference remains."""
    for index in reversed(range(1, len(steps))):
        fewer = steps[:index] + steps[index + 1:]
        if found := attempt(fewer):
            steps, difference = fewer, found
    return [step for step, _ in possible(steps)], difference


@pytest.mark.timeout(1_200 + 60 * len(SEEDS))
def sequences_agree_with_compose(site):
    """Generated projects show their apps and their user the same files as under Docker Compose, whatever moves in between"""
    turns = Turns()

    def judge(seed: int) -> str | None:
        sequence = Sequence(seed)

        def attempt(steps: list[Step]) -> str | None:
            run = Run(site, turns, sequence)
            found = run.difference(steps)
            if found or possible(steps)[-1][1] != "down":
                run.remove()
            return found

        difference = attempt(sequence.steps)
        print(f"seed {seed}: {difference or 'the same'}", flush=True)
        if not difference:
            return None
        steps, difference = (sequence.steps, difference) if "NO_SHRINKING" in os.environ else shrunk(sequence.steps, difference, attempt)
        script = [f"# poise {step.of_cluster}: {step.line}" if step.of_cluster else step.line for step in steps]
        return "\n".join([f"# SEEDS={seed}", sequence.setup(), *script, difference])

    with ThreadPoolExecutor(JOBS) as pool:
        failures = [text for text in pool.map(judge, SEEDS) if text]
    assert not failures, f"{len(failures)} of {len(SEEDS)} sequences differ\n\n" + "\n\n".join(failures)

"""Moves and updates apps at random while services, engines, whole devices, the network, disks and restores fail.

    chaos.py [--moves N] [--seed N]

After each step the site gets time to recover. Then every app must run once, with the memory it had. Only an app whose own device
lost its power or its engine may start anew, or go on from a copy if it is protected.

The last line is JSON with the number of moves and how they ended:

    live          the app runs on the other device, with its memory
    cold          the app runs on the other device and was started anew, as its label says
    rolled_back   the app runs on its old device, with its memory. After a failed restore its processes must be the same
    resumed       the app's device was lost, and the app went on from a copy
    restarted     the app's device was lost, and the app was started anew
    lost          the app doesn't run, or has lost its memory without a reason
    doubled       more than one copy of the app runs
    inconsistent  the app's memory or its file has changed

The exit status is 1 unless the last three are 0. The seed repeats the choices, but not the exact times.
"""

import argparse
import collections
import concurrent.futures
import json
import os
import random
import signal
import sys
import time

import _search_path  # noqa: F401
import fixture
from emulated_site import SERVICES, TimedOut, run, wait_until
from kernel_state import break_restores, mend_restores
from moves import small_disk

# Devices that differ, as on a site that was not bought at once.
os.environ.setdefault("LAB_ENGINE", "26,28")
os.environ.setdefault("LAB_STORE", "overlay2,containerd")

APPS = {
    "counter": fixture.counter(9701),
    "guarded": fixture.counter(9702, labels={"poise.protect": "10s"}),
    "ballast": fixture.ballast(32, 9703),
    "vault": fixture.ballast(16, 9704) | {"labels": {"poise.protect": "20s"}},
    "cold": fixture.counter(9705, labels={"poise.move": "cold"}),
}
PORTS = {name: 9701 + number for number, name in enumerate(APPS)}
FAILURES = ("lost", "doubled", "inconsistent")
OUTCOMES = ("moves", "live", "cold", "rolled_back", "resumed", "restarted", *FAILURES)


class Fault:
    """Something that fails on one device, and is repaired after a while."""

    def __init__(self, site, name, device, disk):
        self.site, self.name, self.device, self.disk = site, name, device, disk

    @property
    def ends_apps(self):
        """Whether the memory of the device's apps is gone."""
        return self.name in ("power", "engine")

    def begin(self):
        if self.name in SERVICES:
            self.device.kill_service(self.name)
        elif self.name == "engine":
            self.device.exec("sh", "-c", "kill -9 $(cat /run/docker.pid)")
        elif self.name == "power":
            self.site.lab("kill", self.device.name)
            self.device.down = True
        elif self.name == "network":
            self.site.lab("cut", self.device.name)
        elif self.name == "restore":
            break_restores(self.device)
        elif self.name == "disk":
            # It ends when the disk is full.
            run("dd", "if=/dev/zero", "bs=1M", f"of={os.path.join(self.disk, 'rest')}", check=False)

    def end(self):
        if self.name == "power":
            self.site.lab("boot", self.device.name)
            self.device.down = False
        elif self.name == "network":
            self.site.lab("heal")
        elif self.name == "restore":
            mend_restores(self.device)
        elif self.name == "disk":
            os.remove(os.path.join(self.disk, "rest"))


class Chaos:
    """The site, and what is known of its apps."""

    def __init__(self, site, seed, disk):
        self.site, self.disk = site, disk
        self.random = random.Random(seed)
        self.counts = collections.Counter()
        site.submit(site.devices[0], fixture.compose(**APPS))
        #: By app: its device, and what it told about itself the last time.
        self.nodes = {app: fixture.where(site, app) for app in APPS}
        self.known = {app: self.question(app) for app in APPS}

    def question(self, app):
        """Has a counter count, and a ballast compute the digests of its memory and its file."""
        port = PORTS[app]
        if "ballast" in APPS[app]["command"]:
            return [fixture.ask(self.site, app, port, path) for path in ("/digest", "/file")]
        fixture.count_to(self.site, app, port, fixture.ask(self.site, app, port)["count"] + 1)
        return [fixture.ask(self.site, app, port)]

    def step(self):
        """Moves or updates an app while something fails. Returns a line about it."""
        app = self.random.choice(list(APPS))
        source = self.nodes[app]
        target = self.random.choice([device.name for device in self.site.devices if device.name != source])
        other = next(device for device in self.site.devices if device.name not in (source, target))
        is_update = self.random.random() < 0.25
        fault, delay, duration = self.choose_fault(source, target), self.random.uniform(0, 5), self.random.uniform(1, 15)
        # Docker starts a service again at once.
        duration = 0 if fault and fault.name in SERVICES else duration
        text = f"{app} is updated" if is_update else f"{app} from {source} to {target}"
        process = self.site[source].pid(f"poise-app-{app}")
        fails_restore = fault and fault.name == "restore"
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            if fails_restore:
                text += f", restores fail on {target}"
                fault.begin()
            work = pool.submit(self.update, other, app) if is_update else pool.submit(self.move, other, app, target)
            if fails_restore:
                work.result()
                fault.end()
            elif fault:
                text += f", {fault.name} of {fault.device.name} fails after {delay:.1f} s"
                text += f" for {duration:.1f} s" if duration else ""
                time.sleep(delay)
                fault.begin()
                time.sleep(duration)
                fault.end()
            has_moved = work.result()
        # The devices that have lost the memory of their apps.
        lost = {fault.device.name} if fault and fault.ends_apps else set()
        held = {name: {self.nodes[name]} for name in APPS}
        if has_moved:
            held[app].add(target)
        with concurrent.futures.ThreadPoolExecutor(len(APPS)) as pool:
            checks = {name: pool.submit(self.check, name, may_restart=name == app == "cold" or bool(held[name] & lost))
                      for name in APPS}
        results = {name: check.result() for name, check in checks.items()}
        if results[app] == "kept" and not is_update:
            results[app] = "live" if self.nodes[app] == target else "rolled_back"
            if fails_restore and self.nodes[app] == source and self.site[source].pid(f"poise-app-{app}") != process:
                results[app] = "lost"
        elif app == "cold" and results[app] == "restarted":
            results[app] = "cold"
        self.counts.update(result for result in results.values() if result != "kept")
        self.counts["moves"] += not is_update
        return f"{text}: " + (", ".join(f"{name} {result}" for name, result in results.items() if result != "kept") or "done")

    def choose_fault(self, source, target):
        """In about one of five cases there is none."""
        name = self.random.choice([*SERVICES, "migrator", "engine", "power", "power", "network", "network", "disk", "restore", "restore"])
        if name == "restore":
            return Fault(self.site, name, self.site[target], self.disk)
        device = self.site.devices[-1] if name == "disk" else self.site[self.random.choice([source, target])]
        return Fault(self.site, name, device, self.disk) if self.random.random() < 0.75 else None

    def move(self, device, app, target):
        """Whether the site says that the app has moved, or may have moved."""
        try:
            return device.poise("move", app, target, check=False).returncode == 0
        except TimedOut:
            return True

    def update(self, device, app):
        """Submits a new version of the app, which begins without its memory."""
        self.known[app] = None
        version = {**APPS[app], "environment": {**APPS[app]["environment"], "VERSION": str(self.random.random())}}
        wait_until(f"{app} is updated", lambda: [self.site.submit(device, fixture.compose(**{app: version}))])

    def check(self, app, may_restart):
        """How the app is after everything was repaired."""
        before = self.known[app]
        try:
            fixture.single_copy(self.site, app)
            self.nodes[app] = fixture.where(self.site, app)
            now = self.known[app] = self.question(app)
        except TimedOut as error:
            print(f"{app}: {error}", file=sys.stderr)
            return "doubled" if len(self.site.copies(app)) > 1 else "lost"
        if before is None:
            return "kept"
        if now[0]["boot"] != before[0]["boot"]:
            return "restarted" if may_restart else "lost"
        if "count" not in now[0]:
            return "kept" if now == before else "inconsistent"
        if now[0]["count"] > before[0]["count"]:
            return "kept"
        # The copy is as old as the last one that was made.
        return "resumed" if "labels" in APPS[app] else "inconsistent"


def main():
    parser = argparse.ArgumentParser(description=__doc__.split("\n", 1)[0])
    parser.add_argument("--moves", type=int, default=20, help="how many moves and updates (20)")
    parser.add_argument("--seed", type=int, default=1, help="chooses the moves and the faults (1)")
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    site = None
    try:
        site = fixture.start()
        with small_disk(site.devices[-1], size_mib=3_000, left_mib=1_500) as disk:
            chaos = Chaos(site, options.seed, disk)
            for number in range(1, options.moves + 1):
                began = time.monotonic()
                text = chaos.step()
                print(f"{number}/{options.moves} {text} ({time.monotonic() - began:.0f} s)", file=sys.stderr, flush=True)
                if any(chaos.counts[failure] for failure in FAILURES):
                    site.print_logs()
                    break
    finally:
        fixture.stop()
    print(json.dumps({outcome: chaos.counts[outcome] for outcome in OUTCOMES}))
    sys.exit(any(chaos.counts[failure] for failure in FAILURES))


if __name__ == "__main__":
    main()

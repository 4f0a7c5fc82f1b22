"""What the operator of a household does, and what that means for the ledgers."""

import itertools
import json
import time

from checker import Finding, Snapshot
from emulated_site import WAIT_SECONDS, CommandFailed, TimedOut, wait_until
from faults import power_cut, pulled_cable
from house import BROKER, CACHE, DATABASE, FILMS, JOB, RECORDER, UNSTEADY_SECONDS, VERSIONED, WEB, project_of
from self_care import is_calm, rebooting
from writers import WebWriter

SERVERS = (*VERSIONED, BROKER, CACHE)
SECOND_DISK = "pi2:/mnt/usb"
#: What an app whose standby is in sync must survive without a loss: a fault, and the devices that it hits.
OUTAGES = {
    f"{fault}-of-{victim}": (fault, victim) for fault in ("power", "cable") for victim in ("source", "standby", "both")}
#: Each method of Operator that is a step, with the apps that it can be about.
OPERATIONS = {
    "rest": SERVERS, "move": SERVERS, "down_up": SERVERS, "edit": (WEB,), "update": VERSIONED, "backup": SERVERS,
    "drain": SERVERS, "restore": SERVERS, "rollback": VERSIONED, "reboot": SERVERS, "failover": (RECORDER,),
    "restore_project": (WEB,), "undo_rollback": VERSIONED, "practise": (FILMS, RECORDER),
    "lose_disk": (FILMS, CACHE), "drain_stopped": (CACHE, RECORDER), "adopt": (WEB,), "grow": (FILMS,),
}
#: Poise doesn't promise that these survive a further fault.
UNDISTURBED = (
    "restore", "restore_project", "rollback", "undo_rollback", "reboot", "failover", "practise", "lose_disk",
    "drain_stopped", "adopt", "grow")
#: It takes 3 MB a second, until the smallest device could not hold it.
GROWN_MEGABYTES = 900
GROWTH = f"import os, time; kept = [time.sleep(0.33) or os.urandom(1 << 20) for _ in range({GROWN_MEGABYTES})]; time.sleep(1e6)"


class Operator:
    """Each step takes an app, its device and another device."""

    def __init__(self, house):
        self.house = house
        self.numbers = map(str, itertools.count(1))
        #: By app: its last backup as (snapshot, time for --at), and its last update as (snapshots, earlier version).
        self.backups = {}
        self.updates = {}
        #: In a step with a fault, an event that is set when the fault is repaired.
        self.repair = None

    def insist(self, command, *arguments):
        """A command must succeed. Only after a fault may it have to be typed again."""
        try:
            command(*arguments)
        except (CommandFailed, TimedOut):
            if not self.repair:
                raise
            self.repair.wait()
            wait_until(f"{' '.join(arguments)} succeeds after the repair", lambda: [command(*arguments)], every=3)

    def poise(self, *arguments):
        self.insist(self.house.poise, *arguments)

    def rest(self, *_):
        pass

    def move(self, app, _, target):
        def attempt(*arguments):
            if self.house.device_of(app) is not target:
                self.house.poise(*arguments)
        self.insist(attempt, "move", app, target.name)
        if (device := self.house.device_of(app)) is not target:
            raise Finding(f"the move of {app} to {target.name} was reported as done, but it runs on {device.name}")

    def grow(self, *_):
        """A further app outgrows the smallest device."""
        def has_grown():
            row = self.house.rows()["index.library"]
            return row.get("memoryLoss") or row.get("memoryBytes", 0) > GROWN_MEGABYTES * 1_000_000
        service = {"image": "household:1", "command": ["python3", "-c", GROWTH], "init": True, "restart": "always"}
        self.house.poise("up", "-", "--on", "pi3", stdin=json.dumps({"name": "library", "services": {"index": service}}))
        if wait_until("the app has grown", has_grown, every=5) is not True:
            raise Finding("the growing app has lost its memory")
        self.poise("down", "-p", "library")

    def down_up(self, app, *_):
        house = self.house
        project = project_of(app)
        apps = {name for name in house.clients if project_of(name) == project}

        def attempt(*arguments):
            if apps & house.rows().keys():
                house.poise(*arguments)
        house.removed = apps
        self.insist(attempt, "down", "-p", project)
        wait_until("the containers have ended", lambda: not any(apps & device.running_apps().keys() for device in house.present()))
        self.deploy(*apps)
        house.removed = set()

    def deploy(self, *changed):
        self.house.allow_restart(*changed)
        for app in changed:
            self.updates.pop(app, None)
        self.insist(self.house.up, project_of(changed[0]))

    def edit(self, app, *_):
        self.house.greeting = next(self.numbers)
        path = "/root/photos/config/greeting"
        self.insist(self.house.devices[0].exec, "sh", "-c", f"echo {self.house.greeting} >{path} && sync {path}")
        # An older backup would bring back the older text.
        self.backups.pop(app, None)
        self.deploy(app)

    def update(self, app, *_):
        earlier = self.house.versions[app]
        self.house.versions[app] = next(self.numbers)
        began = time.monotonic()
        self.deploy(app)
        # After a fault, Poise may have had to update without a snapshot.
        if not self.repair:
            snapshots = {app: self.house.clients[app].ledger.snapshot(began, time.monotonic(), earlier)}
            if app == WEB:
                snapshots[DATABASE] = self.house.clients[DATABASE].ledger.snapshot(began, time.monotonic())
            self.updates[app] = (snapshots, earlier)

    def rollback(self, app, *_):
        if app not in self.updates:
            self.update(app)
        snapshots, self.house.versions[app] = self.updates.pop(app)
        self.go_back(snapshots, "rollback", app, "--deps", "--yes")

    def undo_rollback(self, app, *_):
        """The writes that a rollback has undone come back."""
        self.update(app)
        later = self.house.versions[app]
        earlier, _ = self.updates[app]
        ledgers = {name: self.house.clients[name].ledger for name in earlier}
        wait_until("there is a write to undo", lambda: self.house.writers[app].has_written(earlier[app].latest))
        began = time.monotonic()
        owed = {name: ledger.snapshot(began, began).numbers for name, ledger in ledgers.items()}
        self.rollback(app)
        snapshots = {name: Snapshot(numbers, time.monotonic()) for name, numbers in owed.items()}
        self.house.check()
        self.house.versions[app] = later
        self.go_back(snapshots, "rollback", app, "--deps", "--yes")

    def backup(self, app, *_):
        began = time.monotonic()
        self.poise("backups", "now", app)
        self.backups[app] = (self.house.clients[app].ledger.snapshot(began, time.monotonic() + 1), int(time.time()) + 1)

    def restore(self, app, *_):
        if app not in self.backups:
            self.backup(app)
        snapshot, second = self.backups[app]
        self.go_back({app: snapshot}, "restore", app, "--at", f"@{second}", "--yes")

    def restore_project(self, app, *_):
        began = time.monotonic()
        self.poise("backups", "now", app)
        ended = time.monotonic()
        snapshots = {name: self.house.clients[name].ledger.snapshot(began, ended) for name in (WEB, DATABASE)}
        self.go_back(snapshots, "restore", project_of(app), "--at", f"@{int(time.time())}", "--yes")

    def practise(self, app, *_):
        """A copy beside the original destroys all the data that it sees."""
        self.backup(app)
        self.poise("restore", app, "--as", "twin")
        self.poise("exec", "-T", "twin", "sh", "-ec", "ls /files /data 2>/dev/null | grep -q '^[0-9d]'; rm -rf /files/* /data/*")
        self.poise("down", "--volumes", "twin")

    def lose_disk(self, app, *_):
        """While the first disk for backups is away, Poise says so, and the second place saves and restores the app."""
        house = self.house
        if SECOND_DISK not in house.poise("backups").stdout:
            self.poise("backups", "add", SECOND_DISK)
            self.poise("backups", "now")
        house.site["pi3"].exec("mv", "/mnt/usb/poise-backups", "/mnt/usb/away")
        began = time.monotonic()
        done = house.poise("backups", "now", app, check=False)
        if done.returncode == 0 or house.site["pi3"].exec("ls", "/mnt/usb").stdout.split() != ["away"]:
            raise Finding(f"the disk for backups is away, and Poise has gone on: {done.stdout}")
        if "has failed" not in house.poise("doctor", check=False).stdout:
            raise Finding("the disk for backups is away, and doctor doesn't say so")
        self.go_back({app: house.clients[app].ledger.snapshot(began, time.monotonic())}, "restore", app, "--yes")
        house.site["pi3"].exec("mv", "/mnt/usb/away", "/mnt/usb/poise-backups")
        self.poise("backups", "now")

    def adopt(self, *_):
        """A project of Docker Compose is adopted, moves and is given back, and is written to at each stage."""
        house = self.house
        first = house.devices[0]
        diary = WebWriter(f"{first.address}:8004", "sqlite", size=200, interval=0)

        def write():
            house.fill(diary, len(diary.ledger.writes) + 2)
        first.exec("sh", "-ec", "cd /root/diary; rm -rf data*; install -d -m 777 data; docker compose up -d")
        write()
        first.poise("adopt", "--yes", "diary")
        self.move("app.diary", first, house.devices[1])
        write()
        first.poise("adopt", "--back", "diary")
        write()
        if faults := diary.ledger.judge(diary.read(), time.monotonic()):
            raise Finding(f"after adopt --back: {'; '.join(faults)}")
        first.exec("sh", "-ec", "cd /root/diary; docker compose down")

    def go_back(self, snapshots, *command):
        writers = {self.house.writers[app]: snapshot for app, snapshot in snapshots.items()}
        wait_until("there is a write to undo", lambda: all(each.has_written(writers[each].latest) for each in writers))
        self.house.allow_restart(*snapshots)
        began = time.monotonic()
        self.poise(*command)
        for writer, snapshot in writers.items():
            writer.ledger.go_back(snapshot, began, time.monotonic())

    def drain(self, _, device, __):
        self.poise("drain", device.name)
        wait_until(f"no app runs on {device.name}", lambda: device.running_apps().keys() <= {JOB})
        self.poise("undrain", device.name)

    def drain_stopped(self, app, device, _):
        """The data of a stopped app and of the job leaves, too. So the app starts while the device is off."""
        house = self.house
        house.removed = {app}
        house.allow_restart(app)
        self.poise("stop", app)
        if staying := json.loads(house.poise("drain", device.name, "--json").stdout)["stayingData"]:
            raise Finding(f"the drain of {device.name} has left {staying}")
        with power_cut(house, device) as cut:
            self.poise("start", app)
            wait_until(f"{app} takes writes", lambda: house.writers[app].has_written(cut))
        house.removed = set()
        self.poise("undrain", device.name)

    def reboot(self, _, device, __):
        with rebooting(self.house.site) as restarted:
            # On the device itself the command would end with the restart.
            next(other for other in self.house.devices if other is not device).poise("reboot", device.name)
            wait_until(f"{device.name} has restarted", lambda: restarted == [device.name] and is_calm(self.house.site))

    def failover(self, app, device, _):
        """Only the writes of the period that Poise reports may be missing, and none from before the standby."""
        house = self.house
        writer = house.writers[app]
        house.recorder_has_snapshots = True
        self.deploy(app)
        began = time.monotonic()
        # The first of these snapshots may be older.
        for _ in range(2):
            self.wait_for_snapshot(app)
        with power_cut(house, device) as cut:
            wait_until(f"{app} takes writes on its standby", lambda: writer.has_written(cut))
            house.check_outage()
            # All devices have this machine's clock.
            offset = time.time() - time.monotonic()
            for problem in house.view().problems:
                for loss in (each for each in problem.get("lostWrites", []) if each["app"] == app):
                    start, end = (min(cut, loss[key] / 1000 - offset) for key in ("from", "until"))
                    writer.ledger.go_back(writer.ledger.snapshot(max(began, start), end), end, end)
        wait_until("the loss is accepted", lambda: house.devices[0].poise("volumes", "accept-loss", app))
        house.check()
        house.recorder_has_snapshots = False
        self.deploy(app)

    def outage(self, app, fault, victim):
        """No write is excused. After the loss of one device, each app that was in sync must go on before the repair.

        Any other app may wait for its device.
        """
        house = self.house
        # Clients reach the database only through the web app, which depends on it.
        pair = {WEB, DATABASE}
        needed = pair if app in pair else {app}

        def in_sync():
            found = house.standbys()
            return needed <= found.keys() and found
        standbys = wait_until(f"{app} has a standby in sync", in_sync, UNSTEADY_SECONDS + WAIT_SECONDS)
        source = house.device_of(app)
        devices = {"source": [source], "standby": [standbys[app]], "both": [source, standbys[app]]}[victim]
        awaited = [each for each in SERVERS if each in standbys and (each not in pair or pair <= standbys.keys())]
        with {"power": power_cut, "cable": pulled_cable}[fault](house, *devices) as cut:
            if victim == "both":
                time.sleep(10)
                return f"on {source.name} and {standbys[app].name}"
            for each in awaited:
                wait_until(f"{each} confirms writes again", lambda each=each: house.writers[each].has_written(cut))
        return f"on {devices[0].name}"

    def wait_for_snapshot(self, app):
        began = time.monotonic()

        def is_newer():
            waited = time.monotonic() - began
            return any(copy["age"] / 1000 < waited for copy in self.house.rows()[app]["copies"])
        wait_until(f"the standby of {app} has a new snapshot", is_newer, every=1)

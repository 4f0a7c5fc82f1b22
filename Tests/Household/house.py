"""A site on SD cards with the household's apps and clients: how it is installed, and how it is examined."""

import contextlib
import ctypes
import json
import os
import pathlib
import shutil
import sqlite3
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import fixture
from checker import Finding, View, contradictions
from emulated_site import LAB, ROOT, WAIT_SECONDS, Device, Site, run, wait_until
from memory_gauge import kills
from writers import NO_ANSWER, JobReader, MQTTWriter, RedisWriter, WebWriter

#: Three devices, and a laptop for the clients. With user namespaces CRIU can save PostgreSQL on any machine.
HARDWARE = {
    "LAB_CARD": "ext4:8g,xfs:8g,btrfs:8g,none",
    "LAB_MEMORY": "2g,2g,1g,0",
    "LAB_AES": "no,yes,no,yes",
    "LAB_UPTIME": "0,30,1,0",
    "LAB_STORE": "overlay2+userns",
}
CARD_MB_PER_SECOND = 20
#: Each project, and the device on which it begins.
PROJECTS = {"photos": "pi1", "sensors": "pi2", "media": "pi3"}
WEB = "web.photos"
DATABASE = "db.photos"
RECORDER = "recorder.sensors"
BROKER = "broker.sensors"
CACHE = "cache.sensors"
FILMS = "films.media"
JOB = "report.media"
#: The apps whose version a variable of their Compose file sets.
VERSIONED = (WEB, DATABASE, RECORDER, FILMS)
#: The apps that an outage can be about.
OUTAGE_APPS = (*VERSIONED, CACHE)
#: For so many seconds a standby only follows by snapshots, once it has fallen behind three times.
UNSTEADY_SECONDS = 900
MEGABYTE = 1_000_000
CLONE_NEWNET = 0x40000000


def in_parallel(function, items):
    with ThreadPoolExecutor(len(items)) as pool:
        return dict(zip(items, pool.map(function, items)))


def project_of(app):
    return app.split(".")[1]


def send(device, path, script):
    """Runs a script on a device, with a file as its input."""
    run("sh", "-c", '"$@" <"$0"', path, LAB, "exec", device.name, "sh", "-ec", script)


def pack_projects(folder):
    """Returns the path of an archive with the folders of the projects, as a user would have them."""
    projects = pathlib.Path(shutil.copytree(pathlib.Path(__file__).parent / "projects", f"{folder}/projects"))
    for project in (*PROJECTS, "diary"):
        shutil.copy(projects / "server.py", projects / project)
    # With this the folder is too large for the chain, and travels in an image.
    (projects / "photos/config/logo").write_bytes(os.urandom(100_000))
    (projects / "sensors/data").mkdir()
    with contextlib.closing(sqlite3.connect(projects / "sensors/data/db", isolation_level=None)) as database:
        database.executescript("pragma journal_mode=wal; create table records (number integer primary key, content)")
        # Packed while it is open, so it has a journal, as after a power cut. Without the index it fits into the chain.
        (projects / "sensors/data/db-shm").unlink()
        return shutil.make_archive(projects, "tar", projects)


class House:
    #: For so many seconds Poise may say something else than the clients see.
    grace = 120

    def __init__(self):
        self.site = Site(3)
        self.devices = self.site.devices
        self.address = f"{self.site.network}.100"
        self.writers = {
            WEB: WebWriter(f"{self.address}:8001", "files", size=20_000, interval=1),
            DATABASE: WebWriter(f"{self.address}:8001", "postgresql", size=200, interval=0.25),
            RECORDER: WebWriter(f"{self.address}:8002", "sqlite", size=200, interval=0.25),
            FILMS: WebWriter(f"{self.address}:8003", "files", size=50_000, interval=2),
            BROKER: MQTTWriter(self.address),
            CACHE: RedisWriter(self.address),
        }
        self.clients = {**self.writers, JOB: JobReader(self.poise, JOB)}
        self.is_over = threading.Event()
        #: What the operator has asked for.
        self.versions = dict.fromkeys(VERSIONED, "0")
        self.greeting = "0"
        self.recorder_has_snapshots = False
        self.removed = set()
        #: The names of the devices without power or network.
        self.away = set()
        #: By app: the process that answered last. A step that may restart an app removes its entry.
        self.processes = {}
        #: A crash of a service in this step: the device, its apps, and the time of day.
        self.crash = None
        self.earlier_kills = kills()

    def install(self):
        """The cards are still fast."""
        self.site.hardware = fixture.start(count=3, POISE_DATA="/srv/apps", **HARDWARE).hardware
        first = self.devices[0]
        self.site.lab("boot", "pi4")
        for device in self.devices:
            device.exec("sh", "-c", "mkdir -p /mnt/usb /srv/apps")
        with tempfile.TemporaryDirectory(dir="/var/tmp") as folder:
            send(first, pack_projects(folder), "tar -x -C /root")
        # Only the seed and a shortage of memory move apps.
        first.poise("configure", "--margin-ppm", "1000000")

    def move_in(self, megabytes):
        """Starts the apps, fills the recorder and the media folder, and turns on backups, slow cards and clients."""
        image = run(f"{ROOT}/Tests/Programs/file-system", "household", timeout=3600).stdout.strip()
        send(self.devices[0], image, "docker import -c 'ENV PATH=/usr/sbin:/usr/bin' - household:1")
        self.site[PROJECTS["media"]].exec("install", "-d", "-m", "777", "/srv/apps/films")
        # The image goes to each device, which takes minutes on a busy machine.
        patience = ["--timeout", str(WAIT_SECONDS - 60)]
        in_parallel(lambda project: self.up(project, "--on", PROJECTS[project], *patience), PROJECTS)
        self.enter_laptop()
        wait_until("all apps answer", lambda: None not in self.statuses().values())
        for app, count in ((RECORDER, megabytes), (FILMS, megabytes // 2)):
            self.fill(self.writers[app], count)
        self.poise("backups", "add", "pi3:/mnt/usb")
        self.poise("backups", "now")
        os.sync()
        self.set_speed(CARD_MB_PER_SECOND)
        self.start_writing()

    def enter_laptop(self):
        """From now on this thread and those that it starts are in the laptop's network."""
        with open(f"/proc/{Device(self.site, 4).status()['pid']}/ns/net") as network:
            if ctypes.CDLL(None, use_errno=True).setns(network.fileno(), CLONE_NEWNET) != 0:
                raise OSError(ctypes.get_errno(), "can't enter the laptop's network")

    def start_writing(self):
        for writer in self.writers.values():
            threading.Thread(target=writer.keep_writing, args=(self.is_over,), daemon=True).start()

    @staticmethod
    def fill(writer, megabytes):
        def is_full():
            with contextlib.suppress(*NO_ANSWER):
                writer.write(MEGABYTE)
            return len(writer.ledger.writes) >= megabytes
        wait_until("the app has its data", is_full, every=0.01)

    def set_speed(self, megabytes):
        for device in self.devices:
            self.site.lab("card", device.name, "speed", str(megabytes))

    def present(self):
        return [device for device in self.devices if device.name not in self.away]

    def poise(self, *arguments, **options):
        return self.present()[0].poise(*arguments, **options)

    def up(self, project, *options):
        variables = [f"{app.split('.')[0].upper()}={version}" for app, version in self.versions.items()]
        if self.recorder_has_snapshots and project == project_of(RECORDER):
            options += ("-f", "compose.yaml", "-f", "snapshots.yaml")
        self.devices[0].exec("env", "-C", f"/root/{project}", *variables, "poise", "up", *options)

    def standbys(self):
        """By app: the device of its standby, if that is in sync."""
        rows = self.rows().items()
        return {app: self.site[copy["node"]] for app, row in rows for copy in row["copies"] if copy.get("isCurrent")}

    def rows(self):
        return {row["name"]: row for row in json.loads(self.poise("ps", "--json").stdout)}

    def device_of(self, app):
        return self.site[wait_until(f"{app} has a device", lambda: self.rows()[app]["node"])]

    def allow_restart(self, *apps):
        for app in apps:
            self.processes.pop(app, None)

    def statuses(self):
        """What each app says of itself; None if it doesn't answer."""
        def status(app):
            with contextlib.suppress(*NO_ANSWER):
                return self.writers[app].status()
        return in_parallel(status, self.writers)

    def view(self):
        answers = {app: status is not None for app, status in self.statuses().items()}
        if not answers[WEB]:
            # Clients reach the database only through the web app.
            del answers[DATABASE]
        containers = {}
        for device, apps in in_parallel(Device.running_apps, self.present()).items():
            for app, names in apps.items():
                containers.setdefault(app, []).extend(device.name for _ in names)
        problems = [entry for entry in json.loads(self.poise("doctor", "--json", check=False).stdout) if not entry.get("isWarning")]
        return View(self.rows(), problems, answers, containers, frozenset(self.away), frozenset(self.removed))

    def watch(self, complaints):
        """Until Poise tells the truth, and complaints(view) is empty. No contradiction may outlast the grace period."""
        began = time.monotonic()
        first_seen = {}
        while True:
            view = wait_until("ps and doctor answer", self.view)
            now = time.monotonic()
            first_seen = {text: first_seen.get(text, now) for text in contradictions(view)}
            if lasting := [text for text, since in first_seen.items() if now - since > self.grace]:
                raise Finding(f"for {self.grace} s: {'; '.join(lasting)}")
            if not (left := [*first_seen, *complaints(view)]):
                return
            if now - began > WAIT_SECONDS:
                raise Finding(f"the site has not recovered within {WAIT_SECONDS} s: {'; '.join(left)}")
            time.sleep(1)

    def check_outage(self):
        self.watch(lambda _: [])

    def check(self):
        """With all faults repaired: every app takes writes, doctor has no complaint, and no write is missing."""
        began = time.monotonic()
        self.watch(lambda view: [
            *(f"{app} confirms no write" for app, writer in self.writers.items() if not writer.has_written(began)),
            *(f"doctor: {entry['problem']}" for entry in view.problems)])
        if kills() > self.earlier_kills:
            raise Finding("a process was killed for memory, though the cluster has room")
        self.allow_failover_after_crash()
        faults = in_parallel(self.faults_of, self.clients)
        if found := [f"{app}: {fault}" for app in faults for fault in faults[app]]:
            raise Finding("; ".join(found))

    def allow_failover_after_crash(self):
        """A service may take so long to start again that its device becomes absent."""
        if self.crash:
            (device, apps, moment), self.crash = self.crash, None
            events = self.poise("events", "--since", f"{int(time.time() - moment) + 10}s", "--until", "0s").stdout
            self.allow_restart(*(app for app in apps if f"{app} was on {device.name}, and has started" in events))

    def faults_of(self, app):
        client = self.clients[app]
        began = time.monotonic()
        while True:
            try:
                read_at = time.monotonic()
                faults = client.ledger.judge(client.read(), read_at)
                return faults + (self.faults_of_process(app, client.status()) if app in VERSIONED else [])
            except NO_ANSWER as error:
                if time.monotonic() - began > self.grace:
                    return [f"its data can't be read: {error}"]
                time.sleep(1)

    def faults_of_process(self, app, status):
        expected = {
            "version": self.versions[app],
            "process": self.processes.setdefault(app, status["process"]),
            "greeting": self.greeting if app == WEB else None,
        }
        return [f"its {key} is {status[key]} and not {value}" for key, value in expected.items() if status[key] != value]

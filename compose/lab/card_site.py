"""A site of three devices on SD cards, an app with a large SQLite file, and what benchmarks count and print."""

import json
import re
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any

import fixture
from emulated_site import Device, Site, wait_until

MB = 10**6
#: Megabytes a second, as after `lab up`.
CARD_SPEED = 20
ROW = "{:<52} {:>10} {:>10} {:>6} {:>8}  {:<6} {}"
IMAGE = "poise/demo:dev"
PORT = 9650
DATA_FOLDER = "/srv/apps"
#: They spare work that nothing here measures.
LABELS = {"rollback": "version", "backup.trial": "files"}
#: Changes one row a second. The same transaction updates a sum over all rows, so that any stale block is found.
#: It also counts its writes in a mapped file, whose timestamps seldom change.
RECORDER = """
import mmap, os, random, sqlite3, sys, threading, time, zlib
sys.path.insert(0, "/usr/local/lib/demo")
import app

lock = threading.Lock()
db = sqlite3.connect("/data/history.db", check_same_thread=False, isolation_level=None)
db.create_function("crc", 1, zlib.crc32)
db.executescript('''
    pragma journal_mode = wal; pragma wal_autocheckpoint = 4;
    create table if not exists t as select randomblob(4000) v;
    create table if not exists total as select sum(crc(v)) crcs, 0 writes from t''')
file = os.open("/data/count", os.O_RDWR | os.O_CREAT)
os.ftruncate(file, 8)
mapped = memoryview(mmap.mmap(file, 8)).cast("q")

def value(query):
    return db.execute(query).fetchall()[0][0]

class Recorder(app.App):
    def record(self):
        while True:
            with lock:
                row = random.randint(1, value("select max(rowid) from t"))
                crc = f"(select crc(v) from t where rowid = {row})"
                db.executescript(f'''
                    begin; update total set crcs = crcs - {crc};
                    update t set v = randomblob(4000) where rowid = {row};
                    update total set crcs = crcs + {crc}, writes = writes + 1; commit''')
                self.count += 1
                mapped[0] += 1
            time.sleep(1)

    def post(self, path):
        with lock:
            if path.startswith("/grow/"):
                db.executescript(f'''
                    pragma journal_mode = off;
                    with recursive n(i) as (values(1) union all select i + 1 from n limit {int(path[6:]) // 4096})
                    insert into t select randomblob(4000) from n;
                    update total set crcs = (select sum(crc(v)) from t); pragma journal_mode = wal''')
                return self.get(path)
            db.execute("pragma shrink_memory")
            whole = value(f"select crcs = (select sum(crc(v)) from t) and writes = {self.count} from total")
            whole = whole and mapped[0] == self.count
            return {**self.get(path), "whole": bool(whole), "rows": value("select max(rowid) from t")}

recorder = Recorder()
recorder.count = mapped[0] = value("select writes from total")
threading.Thread(target=recorder.record, daemon=True).start()
recorder.run()
"""


@dataclass
class Figure:
    """A row of a benchmark. The goal is for the value divided by its base, or without a base for the value itself."""

    name: str
    value: float
    unit: str
    goal: float
    base: float | None = None
    note: str = ""
    is_minimum: bool = False

    @staticmethod
    def show_header() -> None:
        print(ROW.format("figure", "value", "base", "ratio", "goal", "", "note"), flush=True)

    def show(self, as_json: bool) -> None:
        ratio = self.value / self.base if self.base else None
        reached = self.value if ratio is None else ratio
        is_met = reached >= self.goal if self.is_minimum else reached <= self.goal
        if as_json:
            print(json.dumps({**asdict(self), "ratio": ratio, "met": is_met}), flush=True)
            return
        if ratio is None:
            comparison = ["", "", f"{self.goal} {self.unit}"]
        else:
            comparison = [f"{self.base:.1f} {self.unit}", f"{ratio:.2f}", str(self.goal)]
        verdict = "met" if is_met else "MISSED"
        print(ROW.format(self.name, f"{self.value:.1f} {self.unit}", *comparison, verdict, self.note), flush=True)


def differences(card: str, memory: str = "0") -> dict[str, Any]:
    """The arguments of `fixture.start`. The cards are fast at first."""
    return {"count": 3, "POISE_DATA": DATA_FOLDER, "LAB_CARD": card, "LAB_MEMORY": memory}


def start(card: str, memory: str = "0") -> Site:
    """Only apps with a label get a standby. LAB_CARD and LAB_MEMORY override the arguments."""
    return settle(fixture.without_standbys(fixture.start(**differences(card, memory))))


def settle(site: Site) -> Site:
    """Afterwards the balancer moves nothing."""
    site["pi3"].poise("configure", "--margin-ppm", "1000000")
    settle_image(site)
    return site


def settle_image(site: Site) -> None:
    """Has the site write its archive of the apps' image now, and not in a measurement.

    The archive of an image that only one device uses is written anew when its app moves. So two devices get idle apps.
    """
    idle = {"image": IMAGE, "command": ["sleep", "infinity"], "restart": "unless-stopped"}
    services = {name: {**idle, "labels": {"poise.pin": name, "poise.backup": "off"}} for name in ("pi2", "pi3")}
    site["pi3"].poise("up", "-", stdin=json.dumps({"name": "idle", "services": services}))
    wait_until("a device has the archive", lambda: any("keeps an archive" in log_of(d) for d in site.devices), every=2)


def wait_until_ready(site: Site) -> None:
    def is_ready() -> bool:
        nodes = site["pi3"].nodes()
        return sum(bool(node["present"] and node["movesRunningApps"]) for node in nodes) == site.count
    wait_until("all devices can move apps", is_ready, every=2)


def set_speed(devices: list[Device], megabytes: int) -> None:
    for device in devices:
        device.site.lab("card", device.name, "speed", str(megabytes))


def path_on(device: Device, path: str) -> Path:
    """Where this machine finds a path of a device."""
    return Path(f"/proc/{device.status()['pid']}/root{path}")


def sync(device: Device) -> None:
    device.exec("sync", "--file-system", "/var/lib/docker")


def written(device: Device) -> int:
    """The bytes that its card has been given since it was switched on, with those that were still in memory."""
    sync(device)
    loop = re.findall(r"loop\d+", device.exec("findmnt", "-no", "SOURCE", "-T", "/var/lib/docker").stdout)[0]
    sectors = Path(f"/sys/block/{loop}/stat").read_text().split()[6]
    return int(sectors) * 512


def received(device: Device) -> int:
    """The bytes that it has got from the network since it was switched on."""
    return int(re.findall(r"\beth0:\s*(\d+)", device.exec("cat", "/proc/net/dev").stdout)[0])


def log_of(device: Device) -> str:
    return device.exec("sh", "-c", "docker logs poise-migrator 2>&1").stdout


def logged(device: Device, pattern: str) -> list[int]:
    """The numbers that the pattern's group finds in the log of its migrator."""
    return [int(number) for number in re.findall(pattern, log_of(device))]


class Recorder:
    """The app of RECORDER. It runs on pi1 or pi2. Commands are typed on pi3, and its clients are there."""

    def __init__(self, site: Site, name: str, in_folder: bool = False) -> None:
        self.site = site
        self.seat = site["pi3"]
        self.name = f"{name}.data"
        self.service = name
        self.mount = f"{DATA_FOLDER}/{name}" if in_folder else name
        self.folder = self.mount if in_folder else f"/var/lib/docker/volumes/data_{name}/_data"

    def up(self, on: str = "pi1", **labels: str) -> None:
        """Starts it, or gives it other labels."""
        service = {
            "image": IMAGE, "command": ["python3", "-c", RECORDER], "restart": "always",
            "ports": [f"{PORT}:8000"], "volumes": [f"{self.mount}:/data"],
            "labels": {f"poise.{key}": value for key, value in (LABELS | labels).items()},
            "deploy": {"placement": {"constraints": [] if on == "pi3" else ["node.hostname != pi3"]}}}
        project = {"name": "data", "services": {self.service: service}, "volumes": {self.service: {}}}
        self.seat.poise("up", "-", "--on", on, "--start-empty", "--timeout", "500", stdin=json.dumps(project))
        wait_until(f"{self.name} answers", self.ask)

    def down(self) -> None:
        self.seat.poise("down", "--volumes", self.name)

    def ask(self, path: str = "/", method: str = "GET") -> dict[str, Any]:
        url = f"http://{self.seat.address}:{PORT}{path}"
        return json.loads(self.seat.exec("curl", "-sf", "--connect-timeout", "5", "-X", method, url).stdout)

    def grow(self, size: int) -> None:
        """Adds so many bytes to its database. They can't be compressed."""
        self.ask(f"/grow/{size}", "POST")

    def check(self) -> dict[str, Any]:
        """Reads all rows. They must fit their sum, and have every write that the app remembers."""
        answer = wait_until(f"{self.name} has read its database", lambda: self.ask("/check", "POST"))
        assert answer["whole"], f"the database of {self.name} is damaged: {answer}"
        return answer

    def status(self) -> dict[str, Any]:
        return self.site.apps(self.seat)[self.name]

    def devices(self) -> tuple[Device, Device]:
        """The device on which it runs, once it does, and the other one."""
        node = wait_until(f"{self.name} runs", lambda: (row := self.status())["phase"] == "running" and row["node"])
        return self.site[node], self.site["pi2" if node == "pi1" else "pi1"]

    def wait_for_standby(self) -> None:
        other = self.devices()[1].name
        wait_until(f"{other} has a standby", lambda: any(copy["node"] == other for copy in self.status()["copies"]),
                   seconds=1800, every=2)

    def move(self, target: Device) -> str:
        """Returns what the command has printed."""
        done = self.seat.poise("move", self.name, target.name, timeout=3600)
        return done.stdout + done.stderr

"""A device on an SD card that is slow keeps its apps, and one whose card has failed loses them."""

import contextlib
import json
import os
import pathlib
import time

import card_site
import fixture
from counting_client import CountingClient, redis
from emulated_site import wait_until

IMAGE = "poise/demo:dev"
MEMORY = "1g"
#: Prints each number that Redis has confirmed.
WRITER = """
import itertools, redis, sys, time
server = redis.Redis(sys.argv[1], socket_timeout=20)
for number in itertools.count():
    try:
        server.sadd("numbers", number)
        print(number, flush=True)
    except redis.RedisError:
        pass
    time.sleep(0.05)
"""
#: Redis answers when a write is on the disk. It would go on from an older standby as soon as its device is absent.
DATABASE = {
    "image": IMAGE, "restart": "always", "ports": ["6379:6379"], "volumes": ["db:/data"],
    "command": "redis-server --dir /data --appendonly yes --appendfsync always --protected-mode no",
    "labels": {"poise.protect": "volumes 20s", "poise.failover": "0s"},
    # It fails during a stall, which is no reason for a restart.
    "healthcheck": {"test": ["CMD", "redis-cli", "ping"], "interval": "5s", "timeout": "2s"},
}
#: It takes writes after a failover, but doesn't pass its health check then.
SLOWLY_RECOVERING = DATABASE | {
    "command": ["sh", "-c", f"test -e /data/appendonlydir || touch /ready; exec {DATABASE['command']}"],
    "healthcheck": DATABASE["healthcheck"] | {"test": "test -e /ready && redis-cli ping", "start_period": "1h"},
}
COUNTER = {"image": IMAGE, "restart": "always", "command": ["counter"], "ports": ["9660:8000"]}


class Trial:
    """Two apps on one device. Commands are typed on another one, and a client there writes all the time."""

    def __init__(self, site, device, address=None, database=DATABASE):
        self.site = site
        self.device = device
        self.seat = next(other for other in site.devices if other is not device)
        self.address = address or self.seat.address
        project = {"name": "home", "services": {"db": database, "web": COUNTER}, "volumes": {"db": {}}}
        self.seat.poise("up", "-", "--on", device.name, "--start-empty", stdin=json.dumps(project))
        self.processes = wait_until("both apps answer", self.ask_processes)
        self.seat.exec("docker", "run", "-d", "--name", "writer", "--network", "host", IMAGE,
                       "python3", "-c", WRITER, self.address)
        wait_until("a write is confirmed", self.confirmed)
        wait_until("db has a standby", lambda: site.apps(self.seat)["db.home"]["copies"], every=2)
        assert self.places() == {device.name}
        card_site.set_speed([device], card_site.CARD_SPEED)

    def end(self):
        self.seat.exec("docker", "rm", "-f", "writer")
        self.seat.poise("down", "--volumes", "db.home", "web.home")

    def redis(self, *command):
        return self.seat.exec("docker", "run", "--rm", "--network", "host", IMAGE, "timeout", "30",
                              "redis-cli", "-h", self.address, *command).stdout.split()

    def ask_processes(self):
        web = self.seat.exec("curl", "-sf", "--max-time", "5", f"http://{self.address}:9660").stdout
        [database] = [word for word in self.redis("info", "server") if word.startswith("run_id")] or [None]
        assert database
        return json.loads(web)["boot"], database

    def confirmed(self):
        return set(self.seat.exec("docker", "logs", "writer").stdout.split())

    def places(self):
        return {row["node"] for name, row in self.site.apps(self.seat).items() if name.endswith(".home")}

    def problems(self):
        return " ".join(problem["text"] for problem in json.loads(self.seat.get("planner", "/problems")))

    def expect_problem(self, text):
        assert text in (problems := self.problems()), f"the problems are: {problems}"
        return True

    def wait_until_shown(self, cause):
        name = self.device.name
        wait_until(f"{name} is shown as slow: {cause}", lambda: cause in self.problems(), seconds=120)
        for command in ("ps", "doctor", "status"):
            told = self.seat.poise(command, check=False).stdout
            assert f"{name} is slow: " in told and "can't reach" not in told, told
        assert [name, "slow"] in [line.split()[:2] for line in told.splitlines()], told

    def check(self):
        """After the fault: the same processes answer, and have all that they have confirmed."""
        wait_until("the device is no longer slow", lambda: f"{self.device.name} is" not in self.problems())
        before = self.confirmed()
        wait_until("a further write is confirmed", lambda: self.confirmed() - before)
        events = self.seat.exec("sh", "-c", "timeout 3 poise events --since 1h", check=False).stdout
        assert self.places() == {self.device.name} and self.ask_processes() == self.processes, events
        assert "was on" not in events, events
        lost = self.confirmed() - set(self.redis("smembers", "numbers"))
        assert not lost, f"{len(lost)} confirmed writes are lost"


@contextlib.contextmanager
def lasting(seconds):
    end = time.monotonic() + seconds
    yield
    time.sleep(max(0, end - time.monotonic()))


def stalling_card(trial):
    trial.site.lab("card", trial.device.name, "stall")
    with lasting(30):
        wait_until("the stall is a problem", lambda: trial.expect_problem("its disk stalls"), seconds=25)
    trial.site.lab("card", trial.device.name, "resume")


def hanging_docker(trial):
    """For longer than an app may be missing from its device's reports, and until the alert is sent."""
    trial.device.exec("sh", "-c", "kill -STOP $(cat /run/docker.pid)")
    with lasting(70):
        trial.wait_until_shown("Docker doesn't answer")
        trial.seat.poise("up", "-", stdin=json.dumps({"name": "new", "services": {"app": {**COUNTER, "ports": []}}}))
        assert trial.site.apps(trial.seat)["app.new"]["node"] != trial.device.name
        wait_until("the alert is sent", lambda: f"{trial.device.name} is slow" in alerts(trial))
    trial.device.exec("sh", "-c", "kill -CONT $(cat /run/docker.pid)")
    trial.seat.poise("down", "app.new")


def alerts(trial):
    return trial.seat.exec("docker", "logs", "receiver").stdout


def unevictable_bytes(device):
    """What the kernel can't take from a device without swap."""
    name = f"{os.environ.get('LAB_NAME', 'poise-lab')}/{device.name}"
    for folder, usage, prefix in (("/memory", "usage_in_bytes", "total_"), ("", "current", "")):
        group = pathlib.Path(f"/sys/fs/cgroup{folder}/{name}")
        if group.exists():
            figures = dict(line.split() for line in (group / "memory.stat").read_text().splitlines())
            cached = sum(int(figures[f"{prefix}{kind}_file"]) for kind in ("active", "inactive"))
            return int((group / f"memory.{usage}").read_text()) - cached
    raise AssertionError(f"{device.name} has no cgroup")


def short_memory(trial):
    """So little is left for the code of programs that they read it from the card again and again."""
    def is_short():
        nonlocal room
        room = max(40 * card_site.MB, room * 0.8)
        trial.site.lab("limit", trial.device.name, "0", str(unevictable_bytes(trial.device) + int(room)))
        return "short of memory" in trial.problems()

    room = 150 * card_site.MB
    wait_until("the shortage is a problem", is_short, seconds=200, every=4)
    with lasting(20):
        trial.wait_until_shown("short of memory")
    # Now each page that gossip lacked would stop it.
    stalling_card(trial)
    trial.site.lab("limit", trial.device.name, "0", MEMORY)


def delayed_packets(trial):
    trial.site.lab("delay", trial.device.name, "3000")
    with lasting(90):
        # At first only its neighbours say so.
        time.sleep(20)
        trial.wait_until_shown("its network delays packets")
    trial.site.lab("heal")


RECEIVER = """
import http.server
class Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        print(self.rfile.read(int(self.headers["Content-Length"])).decode(), flush=True)
        self.send_response(204)
        self.end_headers()
http.server.HTTPServer(("", 9661), Handler).serve_forever()
"""


def leader(site):
    node = wait_until("there is a leader", lambda: site["pi1"].json("consensus", "leader")["leader"])
    return next(site[row["name"]] for row in site["pi1"].nodes() if row["id"] == node)


@fixture.cluster(**card_site.differences("ext4:4g", MEMORY))
def slow_device(site):
    """The leader keeps its apps and their writes with a stalled card, a hung Docker, little memory, late packets"""
    card_site.settle(site)
    trial = Trial(site, leader(site))
    trial.seat.exec("docker", "run", "-d", "--name", "receiver", "--network", "host", IMAGE, "python3", "-c", RECEIVER)
    trial.seat.poise("alerts", "add", f"http://{trial.seat.address}:9661/hook")
    for fault in (stalling_card, hanging_docker, short_memory, delayed_packets):
        fault(trial)
        trial.check()


def busy_card(site, device):
    card_site.set_speed([device], 2)
    device.exec("dd", "if=/dev/zero", "of=/var/tmp/download", "bs=1M", "count=40", "conv=fsync")
    card_site.set_speed([device], card_site.CARD_SPEED)


def busy_cpu(site, device):
    site.lab("limit", device.name, "0.5", "0")
    device.exec("sh", "-c", "for _ in 1 2 3 4; do timeout 20 sha256sum /dev/zero & done; wait")
    site.lab("limit", device.name, "0", "0")


def flapping_link(site, device):
    for _ in range(6):
        site.lab("cut", device.name)
        time.sleep(1.5)
        site.lab("heal")
        time.sleep(3)


@fixture.cluster(**card_site.differences("ext4:4g"))
def unsteady_device_keeps_its_apps(site):
    """A busy card, a busy CPU and a link that comes and goes cause no failover of an app without a label"""
    card_site.settle(site)
    device, seat = site["pi1"], site["pi2"]
    project = {"name": "home", "services": {"db": redis(6379, "db")}, "volumes": {"db": {}}}
    seat.poise("configure", "--margin-ppm", "1000000")
    seat.poise("up", "-", "--on", device.name, stdin=json.dumps(project))
    wait_until("db has a standby in sync", lambda: any(
        copy.get("isCurrent") for copy in site.apps(seat)["db.home"]["copies"]))
    card_site.set_speed(site.devices, card_site.CARD_SPEED)
    incarnation = site.apps(seat)["db.home"]["incarnation"]
    for fault in (busy_card, busy_cpu, flapping_link):
        with CountingClient(seat, 6379, pause=0.05) as client:
            fault(site, device)
            print(f"  {fault.__name__}: the longest wait was {client.wait_for_writes().longest_wait:.1f} s")
            client.check()
        app = site.apps(seat)["db.home"]
        assert (app["node"], app["incarnation"]) == (device.name, incarnation), (fault.__name__, app)


def address_holder(site, address):
    return next((device for device in site.devices if f" {address}/" in device.exec("ip", "address").stdout), None)


@fixture.cluster(**card_site.differences("ext4:4g"))
def failed_card(site):
    """The apps of a device whose card stays dead, or is read-only, go on elsewhere and answer at the site's address"""
    address = card_site.settle(site).virtual_ip
    for fault in ("stall", "read-only"):
        holder = wait_until("a device has the address", lambda: address_holder(site, address))
        trial = Trial(site, holder, address, SLOWLY_RECOVERING)
        holder.wait_for_fence()
        fail_over(trial, fault)
        for command in ("kill", "boot"):
            site.lab(command, trial.device.name)
        card_site.wait_until_ready(site)
        trial.end()


def fail_over(trial, fault):
    name = trial.device.name
    began = time.monotonic()
    trial.site.lab("card", name, fault)
    wait_until("both apps run elsewhere", lambda: not trial.places() & {name, None}, seconds=180, every=2)
    wait_until("new processes answer", lambda: not set(trial.ask_processes()) & set(trial.processes), seconds=60)
    print(f"  {fault}: the apps answered again after {time.monotonic() - began:.0f} s")
    before = trial.confirmed()
    wait_until("a further write is confirmed", lambda: trial.confirmed() - before)
    wait_until("the loss is a problem", lambda: trial.expect_problem("after a failover"))
    assert trial.site.apps(trial.seat)["db.home"]["condition"]["kind"] == "starting"
    told = trial.seat.poise("doctor", check=False).stdout
    assert f"the disk of {name} has stopped answering, or is read-only" in told, told
    assert f"They are on the disk of {name}" in told, told

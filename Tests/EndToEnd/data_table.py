"""Each kind of mount, in each state of an app, through each operation.

One project has an app for each state, and each app has all kinds of mounts. When it is asked, an app describes what it
finds in them, changes all of it, and describes what it leaves. It tells that to a recorder outside of the cluster. A cell
of the table is right if the app finds what it had left: content, owner, mode, time and links.
"""

import json
import time

import _search_path  # noqa: F401
import card_site
import fixture
import pytest
from emulated_site import wait_until

IMAGE = "table:1"
STATES = ("running", "stopped", "crashing", "job")
#: The mounts by their names in /data. The image has a VOLUME at `image`.
KINDS = {
    "named": "{}-named:", "anonymous": "", "small": "./{}/small:", "large": "./{}/large:", "file": "./{}/file:",
    "bound": "/srv/apps/{}/folder:", "bound-file": "/srv/apps/{}/file:", "shared": "{}-shared:",
}
#: Nanoseconds since 1970, in the year 2001.
RECENT = 10**18
#: Seconds for an app that has been started.
PATIENCE = 240
#: The interval of `poise.protect: volumes`.
SNAPSHOT_SECONDS = 30
APP = """
import json, os, random, socket, stat, sys, time, zlib

def describe(path):
    status = os.lstat(path)
    facts = {"owner": [status.st_uid, status.st_gid], "mode": oct(status.st_mode), "time": status.st_mtime_ns}
    if stat.S_ISLNK(status.st_mode):
        return {path: facts | {"link": os.readlink(path)}}
    if stat.S_ISREG(status.st_mode):
        is_linked = os.path.exists(path + ".hard") and os.path.samefile(path, path + ".hard")
        return {path: facts | {"content": zlib.crc32(open(path, "rb").read()), "is linked": is_linked}}
    inner = [describe(f"{path}/{name}") for name in os.listdir(path)]
    # A mount's own folder is made anew on another device.
    own = facts if path.count("/") > 2 else {"owner": facts["owner"], "mode": facts["mode"]}
    return {path: own} | {name: facts for each in inner for name, facts in each.items()}

def write(path):
    with open(path, "ab") as file:
        file.write(os.urandom(5000))
        os.chown(path, random.randrange(1, 999), random.randrange(1, 999))
        os.chmod(path, random.choice([0o600, 0o640, 0o755]))
        file.flush()
        os.fsync(file.fileno())

def change(path):
    if os.path.isfile(path):
        return write(path)
    new = f"{path}/{os.urandom(4).hex()}"
    os.makedirs(f"{new}/empty", 0o750)
    write(f"{new}/file")
    os.link(f"{new}/file", f"{new}/file.hard")
    os.symlink("../log", f"{new}/soft")
    write(f"{path}/log")

def look():
    return {kind: describe(f"/data/{kind}") for kind in os.listdir("/data")}

while True:
    try:
        with socket.create_connection((sys.argv[2], 9770), 30) as connection, connection.makefile("rw") as recorder:
            print(sys.argv[1], file=recorder, flush=True)
            orders = recorder.readline().split()
            if f"ask-{sys.argv[1]}" in orders:
                found = look()
                for kind in found:
                    change(f"/data/{kind}")
                print(json.dumps([found, look()]), file=recorder, flush=True)
                recorder.read()
        if sys.argv[1] == "job" or f"{sys.argv[1]}-{os.environ['VERSION']}" in orders:
            sys.exit(sys.argv[1] != "job")
    except OSError as error:
        print(error, flush=True)
    time.sleep(1)
"""
RECORDER = """
import os, socketserver

class Handler(socketserver.StreamRequestHandler):
    def handle(self):
        app = self.rfile.readline().decode().strip()
        self.wfile.write(" ".join(os.listdir()).encode() + b"\\n")
        if told := self.rfile.readline():
            with open(f"ask-{app}", "wb") as file:
                file.write(told)
            os.rename(f"ask-{app}", f"told-{app}")

socketserver.ThreadingTCPServer(("", 9770), Handler).serve_forever()
"""


class Table:
    """The project `table`. Its folder and the recorder are on pi3."""

    def __init__(self, site, first="pi1", is_protected=False):
        self.site = site
        self.is_protected = is_protected
        self.version = 1
        #: By state: what the app has left.
        self.left = {}
        self.shell("cat >app.py; poise configure --margin-ppm 1000000", stdin=APP)
        self.shell(f"docker commit -c 'VOLUME /data/image' $(docker create poise/demo:dev) {IMAGE}; mkdir /root/recorder")
        site["pi3"].exec("docker", "run", "-d", "--network=host", "-v", "/root/recorder:/recorder", "-w", "/recorder",
                         "poise/demo:dev", "python3", "-c", RECORDER)
        for state in STATES:
            self.shell(f"mkdir -p {state}/small {state}/large; cd {state}; echo shipped | tee file small/log; truncate -s 65M large/holes")
            site[first].exec("sh", "-ec", f"mkdir -p /srv/apps/{state}/folder; echo first >/srv/apps/{state}/file")
        self.write_project()

    def shell(self, script, **options):
        return self.site["pi3"].exec("sh", "-ec", f"mkdir -p /root/table; cd /root/table; {script}", **options)

    def write_project(self):
        services = {}
        for state in STATES:
            labels = {"poise.protect": "volumes" if state == "job" else "always"} if self.is_protected else {}
            common = {"init": True, "restart": "unless-stopped", "labels": labels}
            services[f"{state}-partner"] = common | {
                "image": "poise/demo:dev", "command": "sleep infinity", "volumes": [f"{state}-shared:/shared"]}
            mounts = [f"{source.format(state)}/data/{kind}" for kind, source in KINDS.items()]
            services[state] = common | {
                "image": IMAGE, "command": f"python3 /app.py {state} {self.site['pi3'].address}",
                "environment": {"VERSION": str(self.version)}, "volumes": ["./app.py:/app.py:ro", *mounts]}
        services["job"] |= {"restart": "no", "labels": services["job"]["labels"] | {"poise.schedule": "0 3 29 2 *"}}
        volumes = {f"{state}-{kind}": {} for state in STATES for kind in ("named", "shared")}
        self.shell("cat >compose.yaml", stdin=json.dumps({"services": services, "volumes": volumes}))

    def status(self, state):
        return self.site.apps(self.site["pi3"])[f"{state}.table"]

    def homes(self):
        rows = json.loads(self.shell("poise volumes --json").stdout)["data"]
        return {row["device"] for row in rows if row["state"] != "set aside"}

    def await_job(self):
        wait_until("the job has ended", lambda: self.status("job")["state"] == "scheduled")

    def enter_states(self):
        self.shell(f"touch /root/recorder/crashing-{self.version}; poise stop stopped")
        self.await_job()
        wait_until("the app keeps crashing", lambda: (self.status("crashing").get("condition") or {}).get("count", 0) >= 3)

    def heal(self):
        self.shell("rm -f /root/recorder/crashing-*")

    def check(self, operation, states=STATES, start="poise start --wait"):
        self.heal()
        self.shell("cd /root/recorder; rm -f told-*; touch " + " ".join(f"ask-{state}" for state in states))
        self.shell(f"{start} {' '.join(state for state in states if state in ('stopped', 'job'))}")
        wrong = []
        for state in states:
            told = wait_until(f"{state} answers after: {operation}", lambda state=state: self.shell(f"cat /root/recorder/told-{state}"), PATIENCE)
            found, left = json.loads(told.stdout)
            assert set(found) == {*KINDS, "image"}
            for kind, files in found.items():
                expected = self.left.get(state, found)[kind]
                wrong += [f"{state}: {path} is {files.get(path)}, not {expected.get(path)}"
                          for path in sorted({*files, *expected}) if files.get(path) != expected.get(path)]
                wrong += [f"{state}: {path} is dated 1970" for path in files if files[path].get("time", RECENT) < RECENT]
            self.left[state] = left
        assert not wrong, f"after {operation}:\n" + "\n".join(wrong)
        print(f"{operation}: {len(states) * (len(KINDS) + 1)} cells are right", flush=True)

    def start(self):
        self.shell(f"poise up --on pi1 --timeout {2 * PATIENCE}")
        self.check("the first start")
        return self


def table_of_moves(site):
    """All data follows a move, a drain, `down` and `up`, and an uninstallation."""
    table = Table(site).start()
    table.enter_states()
    # An app that keeps crashing has no memory to move.
    table.shell("poise move running pi2; poise stop crashing")
    for state in STATES[1:]:
        table.shell(f"poise move {state}-partner pi2; poise volumes move {state} pi2")
    table.shell("poise start crashing", check=False)
    assert table.homes() == {"pi2"}
    table.check("move")

    table.enter_states()
    table.shell("poise drain pi3; poise drain pi2")
    assert table.homes() == {"pi1"}
    table.check("drain")

    table.enter_states()
    table.shell("poise undrain pi2; poise down")
    table.heal()
    table.shell("poise up --on pi2")
    table.check("down and up")

    table.enter_states()
    site["pi1"].poise("uninstall", "--yes")
    assert table.homes() == {"pi2"}
    table.check("uninstall")


def table_of_failovers(site):
    """Apps go on from their standby with all data."""
    def await_standbys():
        wait_until("the standbys are in sync", lambda: all(
            any(copy.get("isCurrent") for copy in table.status(app)["copies"]) for app in ("running", "crashing", "stopped-partner")), PATIENCE)

    def has_snapshot(app, since):
        return any(copy["age"] / 1000 < time.monotonic() - since for copy in table.status(app)["copies"])

    table = Table(site, is_protected=True)
    table.shell("poise drain pi3")
    table.start()
    await_standbys()
    table.await_job()
    table.check("the first snapshot")
    written = time.monotonic()
    table.enter_states()
    await_standbys()
    for app in ("job", "stopped"):
        wait_until(f"the resting data of {app} has a standby", lambda app=app: any(copy.get("isOfRest") for copy in table.status(app)["copies"]), PATIENCE)
    # A snapshot that has arrived just after the writes may have been taken before them.
    wait_until("the job's partner has a new snapshot", lambda: has_snapshot("job-partner", written + SNAPSHOT_SECONDS), PATIENCE)
    site["pi1"].exec("sync")
    site["pi1"].go_dark()
    wait_until("the job's partner has failed over", lambda: table.status("job-partner").get("node") == "pi2", PATIENCE)
    table.check("failover")
    site.lab("boot", "pi1")
    wait_until("pi1 is back", lambda: table.status("running")["copies"], PATIENCE)
    table.await_job()
    table.check("the return of the device")


def table_of_promotions(site):
    """The project is down when its device fails. Its next version starts with all data, and the earlier one never runs."""
    table = Table(site, is_protected=True)
    table.shell("poise drain pi3")
    table.start()
    table.enter_states()
    table.shell("poise down")

    def is_replicated():
        rows = [row for row in json.loads(table.shell("poise volumes --json").stdout)["data"] if row["device"] == "pi1"]
        return rows and all(row["copies"] and all(copy.get("isOfRest") for copy in row["copies"]) for row in rows)

    wait_until("all data has a standby", is_replicated, PATIENCE)
    site["pi1"].go_dark()
    wait_until("pi1 is absent", lambda: any(node["absent"] for node in site["pi3"].nodes()))
    table.version += 1
    table.write_project()
    # The cluster can't know that nothing has written since the snapshots.
    done = table.shell(f"poise up --timeout {2 * PATIENCE}", check=False)
    assert done.returncode == 1 and "running.table lacks any writes" in done.stdout + done.stderr, done.stderr
    table.check("failover after down")
    assert table.homes() == {"pi2"}


def table_of_versions(site):
    """All data comes through an update, and goes back in a rollback."""
    table = Table(site).start()

    def update():
        table.version += 1
        table.write_project()
        table.shell("poise up")

    table.enter_states()
    update()
    table.check("update")
    before = dict(table.left)
    table.enter_states()
    update()
    table.check("a second update")
    table.enter_states()
    table.shell(f"rm -f /root/recorder/crashing-2; poise rollback --yes {' '.join(STATES)}")
    table.left = before
    table.check("rollback")


def table_of_backups(site):
    """Both kinds of backup bring all data back as it was."""
    table = Table(site).start()
    replaced = " ".join(f"--replace {state}" for state in STATES)
    for save, restore in (
        ("poise backup /root/all.backup", f"poise restore /root/all.backup --yes {replaced}"),
        ("mkdir -p /mnt/usb; poise backups add pi3:/mnt/usb; poise backups now", "poise restore -p table --yes"),
    ):
        table.enter_states()
        table.shell(save)
        saved = dict(table.left)
        table.check(save)
        table.enter_states()
        table.shell(restore)
        table.left = saved
        table.check(restore)


def table_of_adoption(site):
    """The cluster takes all data over from Docker Compose, and gives it back from other devices."""
    table = Table(site, first="pi3")
    table.shell("docker compose up -d")
    wait_until("the job has ended", lambda: table.shell("docker compose ps -q --status exited job").stdout)
    table.check("docker compose up", start="docker compose start")
    table.shell("docker compose stop stopped; poise adopt --yes table")
    table.check("adopt")
    table.enter_states()
    table.shell("poise drain pi3; poise undrain pi3")
    table.check("drain")
    table.enter_states()
    table.shell("poise adopt --back table")
    wait_until("the job has ended", lambda: table.shell("docker compose ps -q --status exited job").stdout)
    table.check("adopt --back", start="docker compose start")


TESTS = [table_of_moves, table_of_failovers, table_of_promotions, table_of_versions, table_of_backups, table_of_adoption]
for test in TESTS:
    pytest.mark.timeout(1800)(fixture.cluster(**card_site.differences("ext4:8g"))(test))

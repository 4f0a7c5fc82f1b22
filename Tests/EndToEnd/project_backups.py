"""A project is saved and restored as one moment, and its backups know where they belong."""

import json
import re
import time

import fixture
from damaged_files import without_power
from emulated_site import Site, images_archive, wait_until
from restic_backups import chores, fails, inside, wait_until_idle
from site_address import load, set_address, with_outside_host

IMAGE = "poise/demo:dev"
#: Stores a file, and then records it in the database. At any moment it has as many files as entries, or one more.
UPLOADER = """
import itertools, os, redis, time
database = redis.Redis("db")
while not os.path.exists("/tmp/busy"):
    time.sleep(0.1)
for number in itertools.count():
    open(f"/uploads/{number}", "w").close()
    database.sadd("files", number)
    time.sleep(0.005)
"""
#: Copies the number of entries into a file, which is therefore never ahead of the database.
COUNTER = """
while [ ! -e /tmp/busy ]; do sleep 0.1; done
while sleep 0.02; do redis-cli -h db scard files >/log/new && mv /log/new /log/count; done
"""


def up(site, version):
    def service(device, volume, command, **more):
        return {
            "image": IMAGE,
            "restart": "always",
            "stop_signal": "SIGKILL",
            "command": command,
            "volumes": [volume],
            "environment": {"VERSION": version},
            "labels": {"poise.pin": device, **more},
        }

    services = {
        "db": service(
            "pi1", "db:/data", "redis-server --protected-mode no --dir /data --appendonly yes --appendfsync always"
        ),
        "web": service(
            "pi2", "uploads:/uploads", ["python3", "-c", UPLOADER], **{"poise.backup.exclude": "/uploads/films"}
        ),
        "log": service("pi3", "log:/log", ["sh", "-c", COUNTER]),
    }
    project = {"name": "photos", "services": services, "volumes": {"db": {}, "uploads": {}, "log": {}}}
    site["pi1"].poise("up", "-", stdin=json.dumps(project))


def counts(site):
    """Files, entries, and the entries that the third app has seen."""
    scripts = {"web": "ls /uploads | grep -c '^[0-9]'", "db": "redis-cli scard files", "log": "cat /log/count"}
    return [
        int(wait_until(f"{app} answers", lambda a=app, s=script: inside(site, a, s))) for app, script in scripts.items()
    ]


def exchanges(device):
    return json.loads(device.get("planner", "/care"))["exchanges"]


@fixture.cluster(count=3)
def project_is_one_moment(site):
    """A project on three devices comes back from one moment, with its settings, also through a power cut"""
    first = site["pi1"]
    up(site, "1")
    first.exec("mkdir", "-p", "/mnt/usb")
    first.poise("backups", "add", "pi1:/mnt/usb")
    wait_until_idle(site)
    for app in ("web", "log"):
        inside(site, app, "touch /tmp/busy")
    wait_until("the apps work", lambda: counts(site)[2] > 100)
    for _ in range(3):
        told = first.poise("backups", "now", "db").stdout
        print("  paused for", ", ".join(re.findall(r"paused for (\d+)", told)), "ms", flush=True)
        assert told.count("paused for") == 3 and "not at the same moment" not in told, told
    saved_at = f"@{int(time.time())}"
    up(site, "2")
    inside(site, "web", "mkdir /uploads/films; echo precious >/uploads/films/wedding; touch /uploads/99999999")

    told = first.poise("restore", "photos", "--at", saved_at, "--yes").stderr
    assert "/uploads/films of web.photos is in no backup" in told and "warning" not in told, told
    files, entries, seen = restored = counts(site)
    assert files - entries in (0, 1) and 100 < seen <= entries, restored
    assert inside(site, "web", "cat /uploads/films/wedding; echo $VERSION") == "precious\n2"

    inside(site, "db", "redis-cli flushall")
    inside(site, "web", "rm /uploads/1")
    command = f"poise restore -p photos --at {saved_at} --with-version --yes"
    first.exec("sh", "-c", f"setsid -f {command} >/root/restore.log 2>&1 </dev/null")
    wait_until("the order is given", lambda: len(exchanges(first)) == 6, every=0.1)
    with without_power(site, site["pi2"]):
        time.sleep(10)
        if any("number" in exchange for exchange in exchanges(first)):
            assert not first.running_apps(), "an app has started before all data was back"
    wait_until("all apps run", lambda: all(row["state"] == "running" for row in site.apps().values()))
    assert (
        counts(site) == restored
        and inside(site, "web", "cat /uploads/films/wedding; echo $VERSION") == "precious\n1"
    )


@fixture.cluster(count=3)
def lost_data_waits_for_its_backup(site):
    """An app whose device is dismissed waits for its backup, which no empty start displaces"""
    first = site["pi1"]
    notes = {
        "image": IMAGE,
        "stop_signal": "SIGKILL",
        "restart": "always",
        "command": ["sleep", "infinity"],
        "volumes": ["notes:/data"],
    }
    first.poise(
        "up",
        "-",
        "--on",
        "pi3",
        stdin=json.dumps({"name": "home", "services": {"notes": notes}, "volumes": {"notes": {}}}),
    )
    inside(site, "notes", "echo precious >/data/note")
    first.exec("sh", "-c", "mkdir -p /mnt/usb; echo 'LABEL=backup /mnt/usb ext4 nofail 0 2' >>/etc/fstab")
    fails(site, "nothing is mounted at /mnt/usb", "backups", "add", "pi1:/mnt/usb")
    fails(site, "choose another folder", "backups", "add", "pi1:/var/lib/docker")
    first.exec("mount", "-t", "tmpfs", "disk", "/mnt/usb")
    first.poise("backups", "add", "pi1:/mnt/usb")
    wait_until("it has a backup", lambda: chores(site)["backup", "notes.home"]["doneAt"])
    site["pi3"].go_dark()
    site["pi3"].down = True
    assert "has a backup" in first.poise("dismiss", "pi3").stderr
    wait_until("it waits", lambda: "`poise restore notes.home`" in site.apps()["notes.home"]["reason"])
    fails(site, "its data is lost", "backups", "now")
    first.poise("volumes", "start-empty", "notes", "--yes")
    fixture.where(site, "notes.home")
    first.poise("backups", "now")
    assert "after an empty start" in first.poise("backups", "list").stdout
    first.poise("backups", "check")
    assert "after its empty start" in first.poise("restore", "notes", "--yes").stderr
    assert inside(site, "notes", "cat /data/note") == "precious"


@fixture.cluster(count=3)
def drain_takes_resting_data(site):
    """A drain moves the data of a job and of a stopped app, and names what stays"""
    first = site["pi1"]
    app = {
        "image": IMAGE,
        "stop_signal": "SIGKILL",
        "command": ["sh", "-c", "echo run >>/data/log; exec sleep infinity"],
    }
    job = {
        "image": IMAGE,
        "command": ["sh", "-c", "echo run >>/data/log; cat /data/log"],
        "labels": {"poise.schedule": "0 3 1 1 *"},
    }
    services = {"game": app, "pinned": app | {"labels": {"poise.pin": "pi2"}}, "export": job}
    services = {name: service | {"volumes": [f"{name}:/data"]} for name, service in services.items()}
    first.poise(
        "up",
        "-",
        "--on",
        "pi2",
        stdin=json.dumps({"name": "home", "services": services, "volumes": {name: {} for name in services}}),
    )
    first.poise("start", "export")
    wait_until("the job has run", lambda: "completed at" in site.apps()["export.home"]["reason"])
    first.poise("stop", "game", "pinned")
    staying = json.loads(first.poise("drain", "pi2", "--json").stdout)["stayingData"]
    assert [entry["apps"] for entry in staying] == [["pinned.home"]], staying
    with without_power(site, site["pi2"]):
        first.poise("start", "--wait", "game", "export")
        assert inside(site, "game", "cat /data/log") == "run\nrun"
        wait_until(
            "the job has run again",
            lambda: "run\nrun" in first.poise("logs", "--no-log-prefix", "export", check=False).stdout,
        )


def serve_append_only(site, outside):
    """Starts restic's REST server with a private certificate, which pi1 gets as /root/nas.pem. Returns its URL."""
    load(site, "servers", "servers:1", outside.name)
    names = f"-subj /CN=nas -addext subjectAltName=IP:{outside.address}"
    make = f"openssl req -x509 -newkey rsa:2048 -nodes {names} -keyout /root/key -out /root/nas.pem; cat /root/nas.pem"
    site["pi1"].exec("sh", "-c", "cat >/root/nas.pem", stdin=outside.exec("sh", "-ec", make).stdout)
    options = "--no-auth --append-only --tls --tls-cert /tls/nas.pem --tls-key /tls/key --path /tmp --listen :8000"
    server = ["--network", "host", "-v", "/root:/tls", "servers:1", "restic-rest-server", *options.split()]
    outside.exec("docker", "run", "-d", "--name", "nas", *server)
    wait_until("it answers", lambda: outside.exec("curl", "-sk", "https://localhost:8000"))
    return f"rest:https://{outside.address}:8000/home"


def up_with_client(site):
    """A database, and an app with data that knows the database's published port."""
    common = {"image": IMAGE, "restart": "always", "stop_signal": "SIGKILL"}
    database = "redis-server --protected-mode no --dir /data --appendonly yes --appendfsync always"
    services = {
        "db": common | {"command": database, "volumes": ["db:/data"], "ports": ["6379:6379"]},
        "notes": common | {"command": "sleep infinity", "volumes": ["notes:/data"]},
    }
    project = {"name": "home", "services": services, "volumes": {"db": {}, "notes": {}}}
    # On one device they share a backup, and its failure must hold up neither.
    site["pi1"].poise("up", "-", "--on", "pi2", stdin=json.dumps(project))


@with_outside_host
def two_places(site, outside):
    """Backups go to a disk and to an append-only server with a private certificate, and either can fail"""
    first = site["pi1"]
    server = serve_append_only(site, outside)
    up_with_client(site)
    inside(site, "notes", "echo one >/data/note")
    fails(site, "add --cacert", "backups", "add", server)
    first.poise("backups", "add", server, "--cacert", "/root/nas.pem")
    site["pi3"].exec("mkdir", "-p", "/mnt/usb")
    first.poise("backups", "add", "pi3:/mnt/usb")
    for _ in range(2):
        first.poise("backups", "now")
    told = first.poise("backups", "check").stdout
    assert told.count("is whole") == 2 and told.count("append-only") == 1, told

    inside(site, "notes", "echo two >/data/note")
    site["pi3"].exec("mv", "/mnt/usb/poise-backups", "/mnt/usb/away")
    fails(site, "at pi3:/mnt/usb/poise-backups: failed", "backups", "now", "notes")
    restored = first.poise("restore", "notes", "--file", "/data/note")
    assert restored.stdout == "two\n" and "are left out" in restored.stderr, restored
    site["pi3"].exec("mv", "/mnt/usb/away", "/mnt/usb/poise-backups")
    assert first.poise("restore", "notes", "--file", "/data/note", "--from", "pi3").stdout == "one\n"
    first.poise("backups", "remove", server)
    outside.exec("docker", "stop", "nas")
    first.poise("backups", "now")


@with_outside_host
def practice_harms_nothing(site, outside):
    """An app and a whole site that are restored beside their originals reach none of the originals' services"""
    first = site["pi1"]
    server = serve_append_only(site, outside)
    address = set_address(site)
    up_with_client(site)
    inside(site, "notes", "redis-cli -h db set text original; echo one >/data/note")
    line = first.poise("backups", "add", server, "--cacert", "/root/nas.pem").stdout
    first.poise("backups", "now")
    hosts = [address, *(device.address for device in site.devices)]
    spoil = 'for host; do timeout 5 redis-cli -h $host set text spoilt || true; done; cat /data/note'

    first.poise("restore", "notes", "--as", "twin")
    assert first.poise("exec", "-T", "twin", "sh", "-c", spoil, "-", "db.home", *hosts).stdout == "one\n"
    first.poise("down", "--volumes", "twin")
    saved = first.poise("backups", "list", "--json").stdout

    other = Site(4)
    other.devices, other.count = other.devices[3:], 1
    other.lab("load", images_archive(), outside.name)
    other.install()
    other.devices[0].install_command()
    wait_until("it is present", lambda: outside.nodes()[0]["present"])
    told = outside.poise("restore", "--site", "--yes", stdin=line, timeout=900).stderr
    assert "still runs on pi1, pi2, pi3" in told, told
    assert outside.poise("exec", "-T", "notes", "sh", "-c", spoil, "-", "db", *hosts).stdout == "OK\none\n"
    assert inside(site, "db", "redis-cli get text") == "original"
    assert address not in outside.poise("configure").stdout and "no backups" in outside.poise("backups").stdout
    assert first.poise("backups", "list", "--json").stdout == saved


@fixture.cluster(count=3)
def project_on_pinned_devices(site):
    """A project that no single device may run is tested, restored and brought back, and outlasts a dead place"""
    first = site["pi1"]
    common = {"image": IMAGE, "stop_signal": "SIGKILL", "restart": "always", "command": ["sleep", "infinity"]}
    labels = {"poise.pin": "pi2", "poise.backup.exclude": "/data/films"}
    services = {
        "db": common | {"volumes": ["db:/data"], "labels": {"poise.pin": "pi1"}},
        "web": common | {"volumes": ["files:/data"], "labels": labels, "depends_on": ["db"]},
    }
    project = {"name": "shop", "services": services, "volumes": {"db": {}, "files": {}}}
    first.poise("up", "-", stdin=json.dumps(project))
    inside(site, "web", "mkdir /data/films; echo precious >/data/films/wedding; echo one >/data/note")
    for name in ("pi3", "pi1"):
        site[name].exec("mkdir", "-p", "/mnt/usb")
        first.poise("backups", "add", f"{name}:/mnt/usb")
    first.poise("backups", "now")
    assert first.poise("backups", "test", "web").stdout.count("it has started") == 2

    inside(site, "web", "echo two >/data/note")
    fails(site, "is taken", "restore", "db", "--as", "web")
    first.poise("restore", "shop", "--yes")
    for note in ("two", "one", "two"):
        first.poise("volumes", "bring-back", "web", "--yes")
        assert inside(site, "web", "cat /data/note /data/films/wedding") == f"{note}\nprecious"

    wait_until_idle(site)
    with without_power(site, site["pi3"]):
        # Each of the two backups would take three minutes to give up with restic's usual retries.
        told = first.poise("backups", "now", "web", check=False, timeout=240).stdout
        assert "web.shop at pi3:/mnt/usb/poise-backups: failed" in told and "doesn't answer" in told, told
        assert "web.shop at pi1:/mnt/usb/poise-backups: paused" in told, told
        assert first.poise("restore", "web", "--file", "/data/note").stdout == "two\n"


TESTS = [project_is_one_moment, lost_data_waits_for_its_backup, drain_takes_resting_data, project_on_pinned_devices]
TESTS += [two_places, practice_harms_nothing]

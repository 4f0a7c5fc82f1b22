"""The apps' data of the stored sites from format 3 on, on emulated devices. stored_site.py describes the files.

`db` has a volume, and was updated from V=1 to V=two. `notes` has a bind mount, and in format 3 it has moved from pi1 to
pi2. `report` is a job. Format 4 has isolation, and `ledger` with `poise.protect: always` and a single mounted file.
Format 5 adds `hub`, which writes to ./config, and `reader`, which reads that and writes to ./config/inner.
In every stored state, the file /data/f says "precious". The image has one static program for x86-64.
"""

import contextlib
import json
import os
import re
import subprocess
import tempfile
import time
from unittest import mock

import fixture
from emulated_site import LAB, SERVICES, Device, Site, images_archive, run, wait_until
from fixture import where
from process_site import ProcessSite
from volumes import poise, states

STORED = os.path.join(os.path.dirname(os.path.abspath(__file__)), "stored")
#: The stored chain has the devices' addresses.
NETWORK = "10.77.0"
#: The apps that run, by format.
APPS = {3: ["db.home", "notes.home"], 4: ["db.home", "ledger.home", "notes.home"],
        5: ["db.home", "hub.home", "ledger.home", "notes.home", "reader.home"]}
SINGLE_FILE = "root/etc/single.conf"
#: Shifts the wall clock alone. libfaketime also delays the timers of Swift's runtime by the offset.
SHIFTED_CLOCK = """
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>
int clock_gettime(clockid_t clock, struct timespec *now) {
    int result = syscall(SYS_clock_gettime, clock, now);
    if (result == 0 && clock == CLOCK_REALTIME) now->tv_sec += OFFSET;
    return result;
}
"""
PLACE_FILES = """
cd /stored/$(hostname)
for service in gossip consensus planner migrator; do
    docker volume create poise_$service
    cp -a $service/. /var/lib/docker/volumes/poise_$service/_data
done
for volume in root/var/lib/docker/volumes/*; do [ ! -d $volume ] || docker volume create ${volume##*/}; done
tar -C root -c . | tar -C / -x --no-overwrite-dir
"""
LOAD_IMAGE = "docker tag $(docker load -qi $(ls /stored/*/migrator/images/* | head -n 1) | grep -o 'sha256:.*') tiny:1"


def read_record(number):
    with open(f"{STORED}/format-{number}.json") as file:
        return json.load(file)


def stopped_at(record):
    """In seconds since 1970. Block time may be some seconds behind the time of the last backup."""
    return record["blocks"][-1]["time"] // 1000 + 60


def send(device, path, script):
    """Runs a script on the device, with the file as its standard input."""
    with open(path, "rb") as file:
        subprocess.run([LAB, "exec", device.name, "sh", "-ec", script], stdin=file, check=True)


@contextlib.contextmanager
def empty_devices(count, number):
    """Devices without Poise, with the stored files of this format in /stored."""
    archive = subprocess.run(["xz", "-dc", f"{STORED}/format-{number}.tar.xz"], stdout=subprocess.PIPE, check=True).stdout
    with mock.patch.dict(os.environ, LAB_NET=NETWORK):
        site = Site(count)
        try:
            site.lab("down")
            site.lab("up", str(count))
            for device in site.devices:
                unpack = "mkdir /stored && tar -xC /stored"
                subprocess.run([LAB, "exec", device.name, "sh", "-c", unpack], input=archive, check=True)
            yield site
        finally:
            if "POISE_KEEP" not in os.environ:
                fixture.stop()


def path_in(device, app):
    return f"/proc/{device.pid(f'poise-app-{app}')}"


def read(site, app, path="root/data/f"):
    """A file below the running app's folder in /proc. Its image has no shell."""
    device = site[where(site, app)]
    return wait_until(f"{app} has {path}", lambda: device.exec("cat", f"{path_in(device, app)}/{path}").stdout).strip()


def write(site, app, text, path="root/data/f"):
    device = site[where(site, app)]
    device.exec("tee", f"{path_in(device, app)}/{path}", stdin=text)


def version_of_db(site):
    return next(entry for entry in read(site, "db.home", "environ").split("\0") if entry.startswith("V="))


def resume(site, record):
    """Starts the services on the stored files, at the time when they were stopped: a rollback expires after a week."""
    site.lab("load", images_archive())
    access = json.loads(site["pi1"].exec("cat", "/stored/pi1/gossip/access").stdout)
    site.keys = [access["operatorKey"], record["recoveryKey"].split("POISE_OPERATOR_SEED=")[1] + "\n"]
    offset = stopped_at(record) - int(time.time())
    shifted = {"environment": {"LD_PRELOAD": "/clock.so"}, "volumes": ["/clock.so:/clock.so:ro"]}
    with tempfile.TemporaryDirectory() as folder:
        run("cc", "-shared", "-fPIC", f"-DOFFSET={offset}", "-o", f"{folder}/clock.so", "-xc", "-", stdin=SHIFTED_CLOCK)
        for device in site.devices:
            device.exec("sh", "-ec", PLACE_FILES)
            send(device, f"{folder}/clock.so", "cat >/clock.so")
        # migrator compares its clock with those of files and of Docker.
        with open(f"{folder}/clock.yaml", "w") as file:
            json.dump({"services": {name: shifted for name in SERVICES if name != "migrator"}}, file)
        site.install(extra_files=[file.name], POISE_DATA="/srv/apps")


def check_data(site, number):
    assert {app: read(site, app) for app in APPS[number]} == dict.fromkeys(APPS[number], "precious")
    assert version_of_db(site) == "V=two"
    if number >= 4:
        assert read(site, "ledger.home", SINGLE_FILE) == "shipped"
        placement = json.loads(site["pi1"].get("planner", "/placement/latest"))
        assert placement["isolation"] and placement["encryption"], placement


def go_on(site, number):
    """Uses what all formats have stored. Returns the time when it was stored, as `--at` takes it."""
    first, record = site["pi1"], read_record(number)
    resume(site, record)
    check_data(site, number)
    listed = sorted((row["data"]["name"], row["device"], row["state"]) for row in record["volumes"]["data"])
    if number == 4:
        # Its new container has the volume by which single files are replicated.
        listed = sorted([*listed, ("ledger.home", "pi1", "in use")])
    wait_until(f"the site lists {listed}", lambda: states(first) == listed)

    wait_until("the cluster has the newest format", lambda: first.nodes()[0]["siteFormat"] == ProcessSite.FORMAT)
    write(site, "db.home", "newer")
    poise(first, "rollback", "db", "--yes")
    assert (version_of_db(site), read(site, "db.home")) == ("V=1", "precious")

    stored_at = f"@{stopped_at(record)}"
    write(site, "db.home", "newest")
    poise(first, "backups", "now", "db")
    assert first.poise("restore", "db", "--file", "/data/f").stdout == "newest"
    poise(first, "restore", "db", "--at", stored_at, "--yes")
    assert read(site, "db.home") == "precious"
    assert "is whole" in poise(first, "backups", "check")
    return stored_at


def data_of_format_3(_):
    """A site of format 3 goes on with its data, rolls an update back, and restores what it has set aside or saved"""
    with empty_devices(3, 3) as site:
        go_on(site, 3)
        write(site, "notes.home", "newer")
        poise(site["pi1"], "volumes", "bring-back", "notes.home", "--yes")
        assert (where(site, "notes.home"), read(site, "notes.home")) == ("pi1", "precious")


def data_of_format_4(_):
    """A site of format 4 goes on with its data and its synchronous standby, and restores a single mounted file"""
    with empty_devices(3, 4) as site:
        stored_at = go_on(site, 4)
        wait_until("the standby is in sync", lambda: any(
            standby.get("isCurrent") for standby in site.apps()["ledger.home"]["copies"]))
        write(site, "ledger.home", "newer")
        write(site, "ledger.home", "changed", SINGLE_FILE)
        poise(site["pi1"], "restore", "ledger", "--at", stored_at, "--yes")
        assert (read(site, "ledger.home"), read(site, "ledger.home", SINGLE_FILE)) == ("precious", "shipped")


def data_of_format_5(_):
    """A site of format 5 goes on with its data, and keeps a project's folder when its volumes are removed"""
    with empty_devices(3, 5) as site:
        go_on(site, 5)
        assert read(site, "hub.home", "root/data/hub.conf") == "shipped"
        write(site, "hub.home", "newer")
        poise(site["pi1"], "down", "-p", "home", "-v")
        wait_until("only the folders stay", lambda: {name for name, _, _ in states(site["pi1"])} == {
            "/srv/apps/notes", "home.config", "home.config.inner", "ledger.home"})
        assert site["pi1"].exec("cat", "/var/lib/docker/volumes/home.config/_data/f").stdout == "newer"


def split_folder_of_format_5(_):
    """A folder of which format 5 has made two volumes and a copy becomes one, with the files of all, and the volumes stay"""
    with empty_devices(3, 5) as site:
        first = site["pi1"]
        resume(site, read_record(5))
        write(site, "hub.home", "of the hub")
        write(site, "reader.home", "of the reader")
        wait_until("the cluster has the newest format", lambda: first.nodes()[0]["siteFormat"] == ProcessSite.FORMAT)
        app = {"image": "tiny:1", "command": read(site, "hub.home", "cmdline").split("\0")[:-1], "restart": "always"}
        project = fixture.compose(hub=app | {"volumes": ["./config:/data"]},
                                  reader=app | {"volumes": ["./config:/config:ro", "./config/inner:/data"]})
        script = "mkdir -p /root/home/config/inner; cd /root/home; echo shipped >config/hub.conf; cat >compose.yaml; poise up"
        told = first.exec("sh", "-ec", script, stdin=project).stderr
        assert "different copies of /root/home/config/inner" in told, told
        assert read(site, "reader.home", "root/config/f") == "of the hub"
        assert read(site, "hub.home", "root/data/inner/f") == "of the reader"
        assert {"home.config", "home.config.inner"} <= {name for name, _, _ in states(first)}
        found = first.exec("sh", "-ec", "cd /root/home; poise down >&2; cat config/hub.conf config/f config/inner/f").stdout
        assert found == "shipped\nof the hubof the reader", found


def install(device):
    device.run_installer("--data", "/srv/apps")


def restore_repository(number):
    with empty_devices(1, number) as site:
        device = site["pi1"]
        install(device)
        device.exec("cp", "-a", "/stored/pi3/root/srv/usb", "/srv/")
        told = poise(device, "restore", "--site", "--yes", stdin=read_record(number)["recoveryKey"])
        # Later backups say whether the cluster was isolated.
        assert (f"Isolation is {'on' if number >= 4 else 'off'} now" in told) == (number < 5), told
        assert sorted(site.apps()) == [*APPS[number], "report.home"]
        check_data(site, number)
        assert f"{NETWORK}.100" in poise(device, "configure")


def restore_backup_file(number):
    with empty_devices(1, number) as site:
        device = site["pi1"]
        install(device)
        device.exec("sh", "-ec", LOAD_IMAGE)
        send(device, f"{STORED}/format-{number}.backup.gz", "cat >/root/poise.backup.gz")
        poise(device, "restore", "/root/poise.backup.gz", "--yes")
        check_data(site, number)


def repository_of_format_3(_):
    """The restic repository of format 3 and its recovery key bring apps, images and data to an empty device"""
    restore_repository(3)


def repository_of_format_4(_):
    """The restic repository of format 4 also brings back a single mounted file"""
    restore_repository(4)


def repository_of_format_5(_):
    """The restic repository of format 5 also brings back the folders beside the Compose file"""
    restore_repository(5)


def backup_of_format_3(_):
    """A backup file of format 3 founds its site anew, with a volume and a bind mount"""
    restore_backup_file(3)


def backup_of_format_4(_):
    """A backup file of format 4 also brings back isolation and a single mounted file"""
    restore_backup_file(4)


def backup_of_format_5(_):
    """A backup file of format 5 also brings back the folders beside the Compose file"""
    restore_backup_file(5)


@fixture.cluster(count=1, POISE_DATA="/srv/apps")
def settings_come_back(site):
    """A new device that restores the cluster has its isolation, encryption and time zone"""
    old, new = site["pi1"], Device(site, 2)
    old.exec("mkdir", "/srv/usb")
    line = old.poise("backups", "add", "pi1:/srv/usb").stdout
    old.poise("configure", "--address", site.virtual_ip, "--time-zone", "Europe/Berlin")
    old.poise("configure", "--encryption", "off")
    old.poise("backups", "now")
    site.lab("boot", new.name)
    run("sh", "-c", '"$0" exec pi1 tar -cC /srv usb | "$0" exec pi2 tar -xC /srv', LAB)
    site.lab("down", old.name)
    install(new)
    assert "--isolation" not in poise(new, "restore", "--site", "--yes", stdin=line)
    told = poise(new, "configure")
    assert re.search("^isolation +on$", told, re.MULTILINE) and "Europe/Berlin" in told, told
    assert re.search("^encryption +off$", told, re.MULTILINE), told


TESTS = [data_of_format_3, repository_of_format_3, backup_of_format_3,
         data_of_format_4, repository_of_format_4, backup_of_format_4,
         data_of_format_5, split_folder_of_format_5, repository_of_format_5, backup_of_format_5]

"""Follows docs/tutorial.md: the user `pi` types each block on its device, in a terminal, and presses Enter when asked.

The lab stands in for what the page has people do by hand: the SD cards, the USB disk, and the installer, which is
packed from the images of this build. The devices reach no registry, so the three images are built here under the names
of the page. They have Debian's PostgreSQL and Mosquitto, and Home Assistant from PyPI.
With PICTURES=FOLDER the test saves a picture of the dashboard.
"""

import json
import os
import pathlib
import re
import shlex
import tempfile
from unittest import mock

import fixture
import program_site
from emulated_site import LAB, ROOT, Device, Site, images_archive, run, wait_until
from install import write_run_file
from seat import browse, on
from site_address import by_multicast
from volumes import own_devices
from watching import page_link, picture, screen

SETTINGS = {"LAB_NET": "192.168.7", "LAB_ENGINE": "26", "LAB_PACKAGES": "sudo,openssl"}
NAMES = ("attic", "cellar", "roof")
ADDRESS = "192.168.7.100"
HOST = "homeassistant.local"
APPS = ("homeassistant.home", "db.home", "mqtt.home")
PROXY = "proxy.poise"
HOUR = 3600
#: Dockerfiles that start each program as its official image does.
IMAGES = {
    "ghcr.io/home-assistant/home-assistant:stable": """
        COPY --from=programs/hass /opt/hass /opt/hass
        CMD ["/opt/hass/bin/python", "-m", "homeassistant", "--skip-pip", "-c", "/config"]""",
    "postgres:17": r"""
        ENV PGDATA=/var/lib/postgresql/data PATH=/usr/lib/postgresql/17/bin:$PATH
        RUN install -d -o postgres -g postgres -m 700 $PGDATA /run/postgresql
        STOPSIGNAL SIGINT
        CMD ["gosu", "postgres", "bash", "-ec", "[ -e $PGDATA/PG_VERSION ] || { \
            initdb -E UTF8 --pwfile <(echo $POSTGRES_PASSWORD); \
            echo host all all all scram-sha-256 >>$PGDATA/pg_hba.conf; }; exec postgres -h '*'"]""",
    "eclipse-mosquitto:2": """
        RUN mkdir -p /mosquitto/config /mosquitto/data /mosquitto/log && chown -R mosquitto /mosquitto
        VOLUME /mosquitto/data /mosquitto/log""",
}


class Reader:
    """Has the blocks of the page by their headings, and types each of them once."""

    def __init__(self, devices):
        self.devices = devices
        sections = pathlib.Path(ROOT, "docs", "tutorial.md").read_text().split("\n## ")[1:]
        self.blocks = {text.split("\n")[0]: re.findall(r"```\w*\n(.*?)```", text, re.DOTALL) for text in sections}

    def type(self, name, commands):
        terminal = f"script -qec {shlex.quote(f'bash -ec {shlex.quote(commands)}')} /dev/null"
        done = self.devices[name].exec("su", "-l", "pi", "-c", terminal, stdin="\n" * 5, timeout=HOUR)
        return done.stdout.replace("\r", "")

    def follow(self, heading):
        """Returns what the section's commands have printed."""
        printed = ""
        for block in self.blocks.pop(heading):
            name, path = re.match(r"# on (\w+)(?:: (\S+))?\n", block).groups()
            if path:
                self.devices[name].exec("su", "-l", "pi", "-c", f"cat >{path}", stdin=block)
            else:
                printed += self.type(name, block)
        return printed


class Laptop:
    """The reader's PC, with a browser's requests and a sensor's messages."""

    def __init__(self, device, attic, folder):
        self.device = device
        self.authority = pathlib.Path(folder, "poise.crt")
        self.authority.write_text(attic.exec("cat", "/home/pi/home/poise.crt").stdout)
        self.password = re.search("MQTT_PASSWORD=(.*)", attic.exec("cat", "/home/pi/home/.env").stdout)[1]
        self.token = ""

    def request(self, path, *options):
        return run(*on(self.device), "curl", "-fsS", "--noproxy", "*", "-m", "60", "--cacert", str(self.authority),
                   "--resolve", f"{HOST}:443:{ADDRESS}", "-H", f"Authorization: Bearer {self.token}", *options,
                   f"https://{HOST}{path}").stdout

    def create_account(self):
        client = f"https://{HOST}/"
        user = {"client_id": client, "name": "Test", "username": "test", "password": "secret", "language": "en"}
        code = json.loads(self.request("/api/onboarding/users", "--json", json.dumps(user)))["auth_code"]
        grant = f"grant_type=authorization_code&code={code}&client_id={client}"
        self.token = json.loads(self.request("/auth/token", "-d", grant))["access_token"]

    def mqtt(self, program, *options):
        return run(*on(self.device), program, "-h", ADDRESS, "-u", "home", "-P", self.password, "-t", "door", *options)


@own_devices
def tutorial(_):
    """The commands of the tutorial lead from empty devices to Home Assistant, which survives a pulled plug"""
    archive = images_archive()
    with mock.patch.dict(os.environ, SETTINGS), tempfile.TemporaryDirectory(dir="/var/tmp") as folder:
        site = Site(3)
        reader = Reader(dict(zip(NAMES, site.devices, strict=True)))
        try:
            prepare_devices(site, reader, archive, folder)
            install(reader)
            laptop = start_apps(site, reader, folder)
            pull_plug(site, reader, laptop)
            assert not any(reader.blocks.values()), f"blocks that were not run: {reader.blocks}"
        except Exception:
            site.print_logs()
            raise
        finally:
            if "POISE_KEEP" not in os.environ:
                fixture.stop()


def prepare_devices(site, reader, archive, folder):
    site.lab("down")
    site.lab("up", "4")
    for name, device in reader.devices.items():
        device.exec("sh", "-ec", f"""
            hostname {name}; echo 127.0.1.1 {name} >>/etc/hosts
            useradd -m -s /bin/bash pi; echo 'pi ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/pi""")
    reader.devices["cellar"].exec("sh", "-ec", "mkdir -p /mnt/usb; mount -t tmpfs -o size=4g usb /mnt/usb")
    attic = reader.devices["attic"]
    installer = re.search(r"poise-\S+\.run", reader.blocks.pop("Build the installer")[0])[0]
    write_run_file(f"{folder}/{installer}", "dev", archive)
    run("sh", "-c", '"$@" <"$0"', f"{folder}/{installer}", LAB, "exec", attic.name,
        "install", "-o", "pi", "/dev/stdin", f"/home/pi/{installer}")
    for name in ("household", "hass"):
        program_site.add_image(attic, name, program_site.file_system(name))
    for image, steps in IMAGES.items():
        attic.exec("docker", "build", "-t", image, "-", stdin=f"FROM programs/household{steps}")


def install(reader):
    joins = re.findall(r"^\{ curl .*\| sudo sh$", reader.follow("Install Poise"), re.MULTILINE)
    for name, command in zip(NAMES[1:], joins, strict=True):
        reader.type(name, command)
    printed = reader.follow("Check the cluster")
    assert all(re.search(rf"^{name} +\w+ +present", printed, re.MULTILINE) for name in NAMES), printed


def start_apps(site, reader, folder):
    reader.follow("Describe the apps")
    reader.follow("Start the apps")
    assert {apps(site)[app]["node"] for app in APPS} == {"roof"}
    laptop = Laptop(Device(site, 4), reader.devices["attic"], folder)
    wait_until("mDNS knows the name", lambda: by_multicast(laptop.device, HOST) == [ADDRESS])
    wait_until("Home Assistant answers by HTTPS", lambda: "user" in laptop.request("/api/onboarding"), every=2)
    laptop.create_account()
    laptop.request("/api/states/sensor.door", "--json", '{"state": "open"}')
    laptop.mqtt("mosquitto_pub", "-r", "-q", "1", "-m", "open")
    assert "recovery key" in reader.follow("Set up backups")
    return laptop


def apps(site):
    return {row["name"]: row for row in json.loads(site["pi1"].poise("ps", "--json").stdout)}


def rows_of_history(printed):
    return int(re.search(r"count\s+-+\s+(\d+)", printed)[1])


def pull_plug(site, reader, laptop):
    def is_in_sync():
        rows = apps(site)
        return all(any(standby.get("isCurrent") for standby in rows[app]["copies"]) for app in APPS)

    def has_failed_over():
        rows = apps(site)
        return all(rows[app]["node"] != "roof" and rows[app]["state"] == "running" for app in (*APPS, PROXY))

    attic, roof = reader.devices["attic"], reader.devices["roof"]
    wait_until("all standbys are in sync", lambda: is_in_sync() and attic.poise("doctor"), seconds=HOUR, every=5)
    before = rows_of_history(reader.follow("Check the replication"))
    assert before > 0
    wait_until("all standbys are still in sync", is_in_sync)
    roof.go_dark()
    wait_until("the apps run on their standbys", has_failed_over, every=2)
    assert "lacks any writes" not in attic.poise("doctor", check=False).stdout
    wait_until("the account works", lambda: "API running" in laptop.request("/api/"), every=2)
    assert rows_of_history(reader.follow("Pull the plug")) >= before
    history = "/api/history/period?filter_entity_id=sensor.door"
    wait_until("the history has the door", lambda: '"open"' in laptop.request(history), every=2)
    assert laptop.mqtt("mosquitto_sub", "-C", "1", "-W", "60").stdout == "open\n"
    places = {app: apps(site)[app]["node"] for app in APPS}
    site.lab("boot", roof.name)
    wait_until("all is well again", lambda: is_in_sync() and attic.poise("doctor"), seconds=HOUR, every=5)
    assert {app: apps(site)[app]["node"] for app in APPS} == places
    if "PICTURES" in os.environ:
        save_picture(attic, laptop)


def save_picture(attic, laptop):
    is_drawn = "return document.querySelectorAll('#devices time-chart path').length >= 6"
    link = page_link(attic, "--name", "picture")
    plain = {"chromium": ["Emulation.setScrollbarsHidden", {"hidden": True}]}
    browse(laptop.device, screen(1100, 676), plain, {"open": link}, {"until": is_drawn}, picture("healthy"))

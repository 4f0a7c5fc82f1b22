"""Follows docs/tutorial.md: the user `pi` types each block on its device, in a terminal, and presses Enter when asked.

The lab stands in for what the page has people do by hand: the SD cards, the USB disk, and the installer, which is
that of this build or POISE_INSTALLER, for this machine's CPU. The devices reach no registry, so the three images are
built here under the names of the page, from `tutorial-images`. They have Debian's PostgreSQL and Mosquitto, and Home
Assistant's Python package.
Then the test takes the next steps that the manual offers: a live move, and a public name for Home Assistant.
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
import pytest
from emulated_site import LAB, ROOT, Device, Site, images_archive, run, wait_until
from installer_file import release
from seat import browse, on
from site_address import by_multicast
from watching import page_link, picture, screen

SETTINGS = {"LAB_NET": "192.168.7", "LAB_ENGINE": "26", "LAB_MEMORY": "2g,2g,2g,0", "LAB_PACKAGES": "sudo,openssl"}
NAMES = ("attic", "cellar", "roof")
ADDRESS = "192.168.7.100"
HOST = "homeassistant.local"
APPS = ("homeassistant.home", "db.home", "mqtt.home")
PROXY = "proxy.poise"
HOUR = 3600
#: The folders in `tutorial-images`, by the names that the page uses.
IMAGES = {"ghcr.io/home-assistant/home-assistant:stable": "home-assistant", "postgres:17": "postgres",
          "eclipse-mosquitto:2": "mosquitto"}
AUTOMATION = {"alias": "Door", "triggers": [{"trigger": "state", "entity_id": "sensor.door"}],
              "actions": [{"event": "door_moved"}]}
#: Runs in Home Assistant's container, and sends one command as its settings page does.
COMMAND = """
import aiohttp, asyncio, json, sys
async def main(token, command):
    async with aiohttp.ClientSession() as session, session.ws_connect("http://localhost:8123/api/websocket") as socket:
        await socket.receive_json()
        for message in ({"type": "auth", "access_token": token}, {"id": 1, **json.loads(command)}):
            await socket.send_json(message)
            answer = await socket.receive_json()
        assert answer["success"], answer
        print(json.dumps(answer["result"]))
asyncio.run(main(*sys.argv[1:]))
"""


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
        self.token = self.renewal = ""

    def request(self, path, *options):
        return run(*on(self.device), "curl", "-fsS", "--noproxy", "*", "-m", "60", "--cacert", str(self.authority),
                   "--resolve", f"{HOST}:443:{ADDRESS}", "-H", f"Authorization: Bearer {self.token}", *options,
                   f"https://{HOST}{path}").stdout

    def create_account(self):
        client = f"https://{HOST}/"
        user = {"client_id": client, "name": "Test", "username": "test", "password": "secret", "language": "en"}
        code = json.loads(self.request("/api/onboarding/users", "--json", json.dumps(user)))["auth_code"]
        grant = f"grant_type=authorization_code&code={code}&client_id={client}"
        tokens = json.loads(self.request("/auth/token", "-d", grant))
        self.token = tokens["access_token"]
        self.renewal = f"grant_type=refresh_token&refresh_token={tokens['refresh_token']}&client_id={client}"

    def wait_for_start(self):
        """Also renews the token, which lasts half an hour."""
        def has_started():
            self.token = json.loads(self.request("/auth/token", "-d", self.renewal))["access_token"]
            return self.read("config")["state"] == "RUNNING"
        wait_until("Home Assistant has started, and knows the account", has_started, every=2)

    def read(self, path):
        return json.loads(self.request(f"/api/{path}"))

    def mqtt(self, program, *options):
        return run(*on(self.device), program, "-h", ADDRESS, "-u", "home", "-P", self.password, "-t", "door", *options)


@pytest.mark.timeout(3500)
def tutorial(_):
    """The commands of the tutorial lead from empty devices to Home Assistant, which survives a pulled plug"""
    with mock.patch.dict(os.environ, SETTINGS), tempfile.TemporaryDirectory(dir="/var/tmp") as folder:
        site = Site(3)
        reader = Reader(dict(zip(NAMES, site.devices, strict=True)))
        try:
            prepare_devices(site, reader)
            install(reader)
            laptop = start_apps(site, reader, folder)
            pull_plug(site, reader, laptop)
            assert not any(reader.blocks.values()), f"blocks that were not run: {reader.blocks}"
            exit_after_move(site, reader, laptop)
            add_public_name(reader, laptop)
        except Exception:
            site.print_logs()
            raise
        finally:
            if "POISE_KEEP" not in os.environ:
                fixture.stop()


def prepare_devices(site, reader):
    site.lab("down")
    site.lab("up", "4")
    for name, device in reader.devices.items():
        device.exec("sh", "-ec", f"""
            hostname {name}; echo 127.0.1.1 {name} >>/etc/hosts
            useradd -m -s /bin/bash pi; echo 'pi ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/pi""")
    reader.devices["cellar"].exec("sh", "-ec", "mkdir -p /mnt/usb; mount -t tmpfs -o size=4g usb /mnt/usb")
    attic = reader.devices["attic"]
    installer = re.search(r"poise-\S+\.run", reader.blocks.pop("Build the installer")[0])[0]
    assert not release() or installer.startswith(f"poise-{release().version}-"), f"the page names {installer}"
    run("sh", "-c", '"$@" <"$0"', images_archive("installer"), LAB, "exec", attic.name,
        "install", "-o", "pi", "/dev/stdin", f"/home/pi/{installer}")
    build_images(attic)


def build_images(device):
    for name in ("household", "s6", "hass"):
        program_site.add_image(device, name, program_site.file_system(name))
    for image, folder in IMAGES.items():
        context = os.path.join(ROOT, "Tests", "EndToEnd", "tutorial-images", folder)
        run("bash", "-o", "pipefail", "-c", 'tar -cC "$0" . | "$@"', context,
            LAB, "exec", device.name, "docker", "build", "-t", image, "-", timeout=HOUR)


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
    laptop.wait_for_start()
    laptop.request("/api/config/automation/config/door", "--json", json.dumps(AUTOMATION))
    wait_until("the automation is loaded", lambda: laptop.read("states/automation.door")["state"] == "on")
    laptop.request("/api/states/sensor.door", "--json", '{"state": "open"}')
    wait_until("it has run", lambda: laptop.read("states/automation.door")["attributes"]["last_triggered"])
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
    logged = attic.poise("logs", "db.home")
    log = logged.stdout + logged.stderr
    # A check that comes before the server is ready is refused with FATAL in any case.
    assert "FATAL" not in log.split("ready to accept connections", 1)[1], log
    wait_until("all standbys are still in sync", is_in_sync)
    roof.go_dark()
    wait_until("the apps run on their standbys", has_failed_over, every=2)
    assert "lacks any writes" not in attic.poise("doctor", check=False).stdout
    laptop.wait_for_start()
    wait_until("the automation is still there", lambda: laptop.read("states/automation.door")["state"] == "on")
    assert rows_of_history(reader.follow("Pull the plug")) >= before
    history = "/api/history/period?filter_entity_id=sensor.door"
    wait_until("the history has the door", lambda: '"open"' in laptop.request(history), every=2)
    assert laptop.mqtt("mosquitto_sub", "-C", "1", "-W", "60").stdout == "open\n"
    places = {app: apps(site)[app]["node"] for app in APPS}
    site.lab("boot", roof.name)
    wait_until("all is well again", lambda: is_in_sync() and attic.poise("doctor"), seconds=HOUR, every=5)
    assert {app: apps(site)[app]["node"] for app in APPS} == places
    print(reader.follow("Let the cluster balance itself"))
    wait_until("the balancer has given roof an app", lambda: is_in_sync() and any(
        apps(site)[app]["node"] == "roof" and apps(site)[app]["phase"] == "running" for app in APPS))
    # The next steps move an app by hand.
    attic.poise("configure", "--margin-ppm", "1000000")
    if "PICTURES" in os.environ:
        save_picture(attic, laptop)


def exit_after_move(site, reader, laptop):
    """s6 ends the container when Home Assistant exits, so that the restart policy acts."""
    attic, container = reader.devices["attic"], f"poise-app-{APPS[0]}"
    laptop.request("/api/states/sensor.in_memory", "--json", '{"state": "kept"}')
    attic.poise("move", APPS[0], timeout=HOUR)
    assert laptop.read("states/sensor.in_memory")["state"] == "kept"
    device = reader.devices[apps(site)[APPS[0]]["node"]]
    first = device.pid(container)
    assert first != 0
    laptop.request("/api/services/homeassistant/stop", "--json", "{}")
    wait_until("the container has ended, and runs again", lambda: device.pid(container) not in (0, first))
    laptop.wait_for_start()
    assert "sensor.in_memory" not in laptop.request("/api/states")


def add_public_name(reader, laptop):
    """Follows the steps of docs/address.md. Nobody asks for the public name, so the proxy orders no certificate."""
    def command(kind, **fields):
        message = json.dumps({"type": kind, **fields})
        return json.loads(attic.poise("exec", APPS[0], "python3", "-c", COMMAND, laptop.token, message).stdout)

    attic = reader.devices["attic"]
    reader.type("attic", f"sed -i 's/{HOST}:8123/&,home.example.org:8123/' home/compose.yaml")
    assert "change that setting first" in reader.type("attic", "cd home; ! sudo poise up")
    command("http/config/configure", config={"use_x_forwarded_for": True, "trusted_proxies": ["10.99.0.0/16"]})
    wait_until("it tries the new settings", lambda: command("http/config")["active_config_type"] == "pending", every=5)
    laptop.wait_for_start()
    command("http/config/promote")
    label = "      poise.web.forwarded-for: on"
    reader.type("attic", f"cd home; sed -i 's/.*poise.web:.*/&\\n{label}/' compose.yaml; sudo poise up --timeout 1800")
    laptop.wait_for_start()
    clients = [token["last_used_ip"] for token in command("auth/refresh_tokens")]
    assert clients == [laptop.device.address], clients


def save_picture(attic, laptop):
    is_drawn = "return document.querySelectorAll('#devices time-chart path').length >= 6"
    link = page_link(attic, "--name", "picture")
    plain = {"chromium": ["Emulation.setScrollbarsHidden", {"hidden": True}]}
    browse(laptop.device, screen(1100, 716), plain, {"open": link}, {"until": is_drawn}, picture("healthy"))

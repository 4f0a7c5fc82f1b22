#!/usr/bin/env python3
"""Updates a site from an earlier release, device by device, while apps run and clients use them.

    update.py ARCHIVE   the earlier release's images: a file of `docker save`, also compressed with zstd
    update.py COMMIT    builds them first, once, without optimisation if that release can

The site must lose nothing: no memory, no file, no connection. On the way one device goes back to the earlier release and on again,
another loses its power, and apps move between devices with different releases. With POISE_INSTALLER that file updates the devices.
"""

import json
import os
import signal
import sys
import tempfile

import _search_path  # noqa: F401
import fixture
from emulated_site import SERVICES, CommandFailed, Site, TimedOut, earlier_images, images_archive, wait_until
from installer_file import release

#: Each app with its port. The first two are used by a client all the time.
APPS = {
    "counter": fixture.counter(9001, volumes=["counts:/data"]),
    "ballast": fixture.ballast(16, 9002),
    "loader": fixture.loader(9003, 20),
}
PORTS = {"counter": 9001, "ballast": 9002, "loader": 9003}
#: Protected apps with their device, and the only other one that may have their standby.
PROTECTED = {"outward": ("pi2", "pi4"), "inward": ("pi4", "pi2")}
#: Services with a single mounted file.
WRITERS = ("running", "stopped")


def step(what, clients=None):
    """Says what is done. The clients on the device `clients` must still have their connections."""
    for name in ("counter", "ballast") if clients else ():
        container = f"client-{name}"
        if clients.exec("docker", "inspect", "--format", "{{.State.Running}}", container).stdout.strip() != "true":
            raise AssertionError(f"the connection to {name} broke before this: {what}\n{clients.exec('docker', 'logs', container).stdout}")
    print(f"✓ {what}", file=sys.stderr, flush=True)


def install(site, device, archive):
    """Replaces a device's services by those of a release, as its installer does."""
    site.lab("load", archive, device.name)
    device.exec("sh", "-ec", "rm -f /var/lib/poise-install/installed; sed -i '/^POISE_TAG=/s/=.*/=dev/' /etc/poise/.env")
    device.install(site.count, in_turn=True)
    wait_until_back(site, device)


def upgrade(site, device):
    """Brings a device to this release."""
    installer = release()
    if not installer:
        install(site, device, images_archive())
        return
    # An earlier installer would have written these into the device's settings.
    peers = ",".join(other.address for other in site.devices if other is not device)
    told = device.run_installer(variables=[f"POISE_PEERS={peers}", f"POISE_EXPECT={site.count}"])
    images = device.exec("docker", "inspect", "-f", "{{.Config.Image}}", *(f"poise-{name}" for name in SERVICES)).stdout
    assert images.split() == [f"poise/{name}:{installer.version}" for name in SERVICES], told + images
    wait_until_back(site, device)


def wait_until_back(site, device):
    wait_until(f"{device.name} is healthy and has the site's chain", lambda: healthy(device) and site.common_head())


def healthy(device):
    return all(json.loads(device.get(service, "/health"))["status"] != "fail" for service in ("gossip", "consensus", "planner", "migrator"))


def in_counter(site, command):
    """What a command prints in the container of the app `counter`."""
    return site[fixture.where(site, "counter")].exec("docker", "exec", "poise-app-counter", "sh", "-c", command).stdout


def states(site):
    """What the apps would lose: the IDs that they chose at their start, a count, and the digests of memory, a file and a volume."""
    counter = fixture.ask(site, "counter", PORTS["counter"])
    return {"count": (counter["boot"], counter["count"]), "volume": in_counter(site, "sha256sum /data/random"),
            "loader": fixture.ask(site, "loader", PORTS["loader"])["boot"],
            **{path: fixture.ask(site, "ballast", PORTS["ballast"], path) for path in ("/digest", "/file")}}


def start_clients(site, device):
    for name in ("counter", "ballast"):
        device.exec("docker", "run", "--detach", "--name", f"client-{name}", "--network", "host", "poise/demo:dev",
                    "client", "127.0.0.1", str(PORTS[name]))


def check_clients(device):
    for name in ("counter", "ballast"):
        device.exec("docker", "stop", "--time", "60", f"client-{name}")
        seen = json.loads(device.exec("docker", "logs", f"client-{name}").stdout)
        assert not seen["broken"], f"the connection to {name} broke: {seen}"
        assert seen["answers"] > 0, seen


def move(site, app, source, target):
    """Moves an app from a device with one release to a device with the other. pi2 has this release, and its command."""
    for device in (source, target):
        if fixture.where(site, app) != device:
            def answer():
                done = site["pi2"].poise("move", app, device, timeout=None, check=False)
                # After its update a device refuses running apps until its self-test has passed.
                return "running apps" not in done.stderr and done
            done = wait_until(f"the devices can move {app}", answer)
            assert done.returncode == 0, done.stderr
            fixture.single_copy(site, app)


def submit_protected(site):
    placement = {"placement": {"constraints": ["node.hostname!=pi1", "node.hostname!=pi3"]}}
    for port, (name, (device, _)) in enumerate(PROTECTED.items(), start=9005):
        app = fixture.counter(port, volumes=[f"{name}:/data"], labels={"poise.protect": "10s"}, deploy=placement)
        site.submit(site.devices[0], json.dumps({"services": {name: app}, "volumes": {name: {}}}), on=device)


def check_standbys(site):
    """A new file and then a change in it must reach the standby of each protected app."""
    for change in ("head -c 3000000 /dev/urandom >new; mv new file", "date +%N >>file"):
        for name, devices in PROTECTED.items():
            own = fixture.where(site, name)
            other = site[next(device for device in devices if device != own)]
            script = f"cd /var/lib/docker/volumes/{name}/_data && {change} && sha256sum <file"
            wanted = site[own].exec("sh", "-c", script).stdout
            script = f"cat /var/lib/docker/poise-copies/{name}/volume-*/file | sha256sum"
            wait_until(f"the standby of {name} has its file", lambda: other.exec("sh", "-c", script).stdout == wanted)


def formats(site):
    """The formats that the devices read and the site has, as the first device knows them."""
    nodes = json.loads(site.devices[0].service("planner", "nodes", "--json").stdout)
    return {node["name"]: node["format"] for node in nodes}, nodes[0]["siteFormat"]


def submit_new_settings(site):
    """Submits an app with settings that the earlier release doesn't know."""
    app = {**fixture.counter(9004, labels={"poise.move": "never"}), "tmpfs": ["/scratch:exec,size=1m"]}
    site.submit(site.devices[0], json.dumps({"services": {"newer": app}}))


def change_single_files(site, device):
    """A running and a stopped app change a single mounted file on this device."""
    app = {"image": "poise/demo:dev", "init": True, "command": "sleep infinity", "volumes": ["./file:/etc/file"],
           "labels": {"poise.move": "never"}}
    script = f"mkdir /root/notes; cd /root/notes; echo shipped >file; cat >compose.yaml; poise up --on {device.name}"
    site.devices[0].exec("sh", "-ec", script, stdin=json.dumps({"services": dict.fromkeys(WRITERS, app)}))
    for name in WRITERS:
        device.exec("docker", "exec", f"poise-app-{name}.notes", "sh", "-c", f"echo {name} >/etc/file")
    site.devices[0].poise("stop", "stopped.notes")


def check_single_files(site):
    """The files have become data, which moves without its container."""
    first = site.devices[0]
    for name in WRITERS:
        app = f"{name}.notes"
        wait_until(f"the file of {app} has a record", lambda: app in first.get("planner", "/data"))
        first.exec("sh", "-ec", f"poise stop {app}; poise volumes move {app} {first.name}; poise start {app}")
        assert first.exec("docker", "exec", f"poise-app-{app}", "cat", "/etc/file").stdout.strip() == name


def cut_power(site, device):
    # An app that runs there would lose its memory. The site may have moved one there to balance its load.
    for app in ("counter", "ballast", "loader"):
        if fixture.where(site, app) == device.name:
            # After its update the device first has to try whether it can save running apps.
            wait_until(f"{app} can move", lambda: device.poise("move", app, site.devices[0].name, timeout=None))
            fixture.single_copy(site, app)
    site.lab("kill", device.name)
    device.down = True
    site.lab("boot", device.name)
    device.down = False
    wait_until_back(site, device)


def update(earlier):
    site = fixture.start_by_hand(earlier)
    step("four devices with the earlier release have founded a site")
    first, second, third, last = site.devices
    # The device has this release's `poise`, which needs this release's planner.
    first.operator("submit", "-", "--no-wait", "--on", "pi1", stdin=json.dumps({"services": APPS, "volumes": {"counts": {}}}))
    fixture.count_to(site, "counter", PORTS["counter"], 7)
    in_counter(site, "head -c 3000000 /dev/urandom >/data/random")
    before = states(site)
    start_clients(site, last)
    upgrade(site, second)
    step("pi2 has this release", last)
    move(site, "ballast", "pi1", "pi2")
    step("an app has moved from the earlier release to this one", last)
    install(site, second, earlier)
    step("pi2 has gone back to the earlier release", last)
    upgrade(site, second)
    upgrade(site, first)
    move(site, "ballast", "pi2", "pi4")
    step("an app has moved from this release to the earlier one", last)
    submit_protected(site)
    check_standbys(site)
    step("both releases update a standby on the other", last)
    upgrade(site, third)
    cut_power(site, third)
    step("pi3 has this release, and has come back after a power cut", last)
    known, site_format = formats(site)
    newest = known["pi1"]
    assert known == {"pi1": newest, "pi2": newest, "pi3": newest, "pi4": site_format}, formats(site)
    assert site_format <= newest, formats(site)
    # These settings came with format 2.
    if site_format < 2:
        try:
            submit_new_settings(site)
            raise AssertionError("an app with new settings was accepted before all devices know them")
        except CommandFailed as error:
            assert "pi4" in str(error), error
    step(f"the site keeps format {site_format} for pi4, and this release reads up to {newest}", last)
    # `poise stop` came with format 3.
    if site_format >= 3:
        change_single_files(site, last)
    upgrade(site, last)
    wait_until("the site has the new format", lambda: formats(site)[1] == newest)
    submit_new_settings(site)
    device = site[fixture.where(site, "newer")]
    mounts = device.exec("docker", "exec", "poise-app-newer", "cat", "/proc/mounts").stdout
    assert any(" /scratch " in line and "noexec" not in line and "size=1024k" in line for line in mounts.splitlines()), mounts
    step("all devices have this release, and an app uses the new settings", last)
    check_standbys(site)
    if site_format >= 3:
        check_single_files(site)
        step("single files from containers of the earlier release have moved", last)
    check_clients(last)
    after = states(site)
    assert after == before, f"apps have lost something:\nbefore {before}\nafter  {after}"
    step("all devices have this release; no app has lost its memory, its files or a connection")


def main():
    if len(sys.argv) != 2 or sys.argv[1].startswith("-"):
        print(__doc__)
        return 0 if sys.argv[1:] in (["-h"], ["--help"]) else 2
    os.environ.setdefault("POISE_OPTIMIZE", "none")
    # Like Ctrl-C, because the devices would outlive this process.
    for number in (signal.SIGHUP, signal.SIGTERM):
        signal.signal(number, signal.default_int_handler)
    with tempfile.TemporaryDirectory(dir="/var/tmp") as folder:
        earlier = earlier_images(sys.argv[1], folder)
        try:
            update(earlier)
        except (AssertionError, CommandFailed, TimedOut) as error:
            print(f"✗ {error}\nThe logs are in {Site(fixture.DEVICES).save_logs()}", file=sys.stderr)
            return 1
        finally:
            if "POISE_KEEP" not in os.environ:
                fixture.stop()
    return 0


if __name__ == "__main__":
    sys.exit(main())

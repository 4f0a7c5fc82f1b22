#!/usr/bin/env python3
"""Updates a site from an earlier release, device by device, while apps run and clients use them.

    update.py ARCHIVE   the earlier release's images: a file of `docker save`, also compressed with zstd
    update.py COMMIT    builds them first, once, without optimisation if that release can

The site must lose nothing: no memory, no file, no connection. This build's installer, or POISE_INSTALLER, updates the devices, and
one of them loses its power afterwards. The rest depends on the format of the earlier release:

- From format 5 on, apps move and have standbys between devices with different releases, and one device goes back and on again.
- Below that, commands change nothing until the last device has followed.

In the end the apps that the earlier release has started move live, keep their volumes and single files, and have standbys.
"""

import json
import os
import signal
import sys
import tempfile

import _search_path  # noqa: F401
import fixture
from emulated_site import SERVICES, CommandFailed, Device, Site, TimedOut, earlier_images, images_archive, wait_until
from installer_file import installed_version
from process_site import ProcessSite

#: The oldest format from which a cluster works in full during its upgrade.
ROLLING_FORMAT = 5
#: pi3 loses its power, so the balancer must not move an app there whose memory is checked.
NOT_ON_PI3 = {"placement": {"constraints": ["node.hostname!=pi3"]}}
#: The first two are used by a client all the time.
APPS = {
    "counter": fixture.counter(9001, volumes=["counts:/data"], deploy=NOT_ON_PI3),
    "ballast": fixture.ballast(16, 9002) | {"deploy": NOT_ON_PI3},
    "loader": fixture.loader(9003, 20, deploy=NOT_ON_PI3),
}
#: It stays on pi3, and must keep its files.
KEEPER = fixture.counter(9007, volumes=["kept:/data"], restart="always", labels={"poise.move": "never"})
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


def earlier_planner(device: Device, *arguments: str, stdin: str | None = None) -> None:
    """Runs a command of the earlier release's planner, which sees the operator's key and the folder /root/notes."""
    mounts = ["poise_planner-socket:/run/poise/planner", "poise_migrator-socket:/run/poise/migrator",
              "/etc/poise/operator:/etc/poise/operator:ro", "/root/notes:/notes:ro"]
    device.exec("docker", "run", "--rm", "-i", "--network", "none", "--userns", "host", "--workdir", "/notes",
                *(f"--volume={mount}" for mount in mounts), "poise/planner:dev", *arguments, stdin=stdin)


def go_back(site, device, archive):
    """Replaces a device's services by those of the earlier release, as its installer does."""
    site.lab("load", archive, device.name)
    device.exec("sh", "-ec", "cd /var/lib/poise-install; rm -f installed images; sed -i '/^POISE_TAG=/s/=.*/=dev/' /etc/poise/.env")
    device.install(site.count, in_turn=True)
    wait_until_back(site, device)


def upgrade(site, device):
    """Runs the installer of this release."""
    # An earlier installer would have written these into the device's settings, and another version than this build's.
    peers = ",".join(other.address for other in site.devices if other is not device)
    device.exec("sed", "-i", "/^POISE_TAG=/s/=.*/=earlier/", "/etc/poise/.env")
    told = device.run_installer(variables=[f"POISE_PEERS={peers}", f"POISE_EXPECT={site.count}"])
    assert f"Replace Poise earlier by {installed_version()}" in told, told
    wait_until_back(site, device)
    wait_until(f"the cluster knows that {device.name} reads the newest format",
               lambda: formats(device)[0][device.name] == ProcessSite.FORMAT)


def wait_until_back(site, device):
    wait_until(f"{device.name} is healthy and has the site's chain", lambda: healthy(device) and site.common_head())


def healthy(device):
    return all(json.loads(device.get(service, "/health"))["status"] != "fail" for service in ("gossip", "consensus", "planner", "migrator"))


def inside(site, app, command):
    """What a command prints in the container of an app."""
    return site[fixture.where(site, app)].exec("docker", "exec", f"poise-app-{app}", "sh", "-c", command).stdout


def states(site):
    """What the apps would lose: the IDs that they chose at their start, a count, and the digests of memory, a file and volumes."""
    counter = fixture.ask(site, "counter", PORTS["counter"])
    return {"count": (counter["boot"], counter["count"]),
            "volumes": [wait_until(f"{app} has its file", lambda app=app: inside(site, app, "sha256sum /data/random"))
                        for app in ("counter", "keeper")],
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
    """Moves an app from one device to another. pi2 has this release, and its command."""
    for device in (source, target):
        if fixture.where(site, app) != device:
            def answer():
                done = site["pi2"].poise("move", app, device, timeout=None, check=False)
                # After its update a device refuses running apps until its self-test has passed.
                return "running apps" not in done.stderr and done
            done = wait_until(f"the devices can move {app}", answer)
            assert done.returncode == 0, done.stderr
            fixture.single_copy(site, app)


def start_apps(site):
    """The earlier release starts all of them. The writers on pi4 change a single mounted file."""
    first, last = site["pi1"], site["pi4"]
    writer = {"image": "poise/demo:dev", "init": True, "command": "sleep infinity", "volumes": ["./file:/etc/file"],
              "labels": {"poise.move": "never"}}
    first.exec("sh", "-ec", "mkdir /root/notes; cd /root/notes; echo shipped >file; cat >compose.yaml",
               stdin=json.dumps({"name": "notes", "services": dict.fromkeys(WRITERS, writer)}))
    earlier_planner(first, "submit", "compose.yaml", "--no-wait", "--on", last.name)

    def submit(device: str, services: dict, *volumes: str) -> None:
        project = {"services": services, "volumes": {name: {} for name in volumes}}
        earlier_planner(first, "submit", "-", "--no-wait", "--on", device, stdin=json.dumps(project))

    submit("pi1", APPS, "counts")
    submit("pi3", {"keeper": KEEPER}, "kept")
    placement = {"placement": {"constraints": ["node.hostname!=pi1", "node.hostname!=pi3"]}}
    for port, (name, (device, _)) in enumerate(PROTECTED.items(), start=9005):
        app = fixture.counter(port, volumes=[f"{name}:/data"], labels={"poise.protect": "10s"}, deploy=placement)
        submit(device, {name: app}, name)
        fixture.where(site, name)
    fixture.count_to(site, "counter", PORTS["counter"], 7)
    for app in ("counter", "keeper"):
        inside(site, app, "head -c 3000000 /dev/urandom >/data/random; sync /data/random")
    for name in WRITERS:
        inside(site, f"{name}.notes", f"echo {name} >/etc/file")
    # The command came with format 3.
    if formats(first)[1] >= 3:
        earlier_planner(first, "stop", "stopped.notes")
    start_clients(site, last)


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


def formats(device):
    """The formats that the devices read and the site has, as this device knows them. The first release tells none."""
    nodes = device.nodes()
    return {node["name"]: node.get("format", 1) for node in nodes}, nodes[0].get("siteFormat", 1)


def is_founded(device: Device) -> bool:
    """Whether the earlier release has raised the format as far as it can. A device tells its own after its self-test."""
    known, site_format = formats(device)
    is_tested = all(node["present"] and node.get("movesRunningApps", True) for node in device.nodes())
    return is_tested and set(known.values()) == {site_format}


def publishes_at_one_address(site: Site) -> bool:
    """Submits an app with a setting of the newest format. Until the cluster has that, the command leaves it out."""
    app = fixture.counter(9004, labels={"poise.pin": "pi1"}) | {"ports": ["127.0.0.1:9004:8000"]}
    told = site["pi1"].poise("up", "-", stdin=fixture.compose(newer=app)).stderr
    return "are not published" not in told and bool(fixture.ask(site, "newer", 9004))


def check_single_files(site):
    """The files have become data, which moves without its container."""
    first = site.devices[0]
    for name in WRITERS:
        app = f"{name}.notes"
        wait_until(f"the file of {app} has a record", lambda: app in first.get("planner", "/data"))
        first.exec("sh", "-ec", f"poise stop {app}; poise volumes move {app} {first.name}; poise start {app}")
        assert first.exec("docker", "exec", f"poise-app-{app}", "cat", "/etc/file").stdout.strip() == name


def cut_power(site, device):
    site.lab("kill", device.name)
    device.down = True
    site.lab("boot", device.name)
    device.down = False
    wait_until_back(site, device)


def check_refusals(device: Device, old: str) -> None:
    """Commands that would change something name the devices with the earlier release. The others work."""
    def orders() -> dict:
        return {name: row.get("isStopped") for name, row in device.site.apps(device).items()}

    before = orders()
    for line in ("up -", "move counter", "stop counter", "down --volumes counter", "backup /root/site.backup"):
        done = device.poise(*line.split(), stdin=fixture.compose(newer=fixture.counter(9004)), check=False)
        wanted = ("nothing was changed", f"missing on {old}:", "run the installer there")
        assert done.returncode == 1 and all(words in done.stderr for words in wanted), done
    assert orders() == before
    device.exec("test", "!", "-e", "/root/site.backup")
    assert "counter" in device.poise("ps").stdout and f"{old}: an older version" in device.poise("nodes").stdout


def upgrade_in_turn(site: Site) -> None:
    """All devices but the last, from below ROLLING_FORMAT."""
    first, second, third, last = site.devices
    upgrade(site, second)
    check_refusals(second, "pi1, pi3, pi4")
    step("pi2 has this release, and refuses changes", last)
    upgrade(site, first)
    upgrade(site, third)
    cut_power(site, third)
    step("pi1 and pi3 have this release, and pi3 has come back after a power cut", last)
    wait_until("the app of pi3 runs again", lambda: inside(site, "keeper", "ls /data"))
    check_refusals(first, "pi4")
    logs = first.poise("logs", "keeper", check=False)
    assert "boot" in logs.stdout and "pi4" in logs.stderr, logs
    step("the site still refuses changes because of pi4", last)


def upgrade_rolling(site: Site, earlier: str) -> None:
    """All devices but the last, from ROLLING_FORMAT or later."""
    first, second, third, last = site.devices
    upgrade(site, second)
    step("pi2 has this release", last)
    move(site, "ballast", "pi1", "pi2")
    step("an app has moved from the earlier release to this one", last)
    go_back(site, second, earlier)
    step("pi2 has gone back to the earlier release", last)
    upgrade(site, second)
    upgrade(site, first)
    move(site, "ballast", "pi2", "pi4")
    step("an app has moved from this release to the earlier one", last)
    check_standbys(site)
    step("both releases update a standby on the other", last)
    upgrade(site, third)
    cut_power(site, third)
    step("pi3 has this release, and has come back after a power cut", last)
    assert publishes_at_one_address(site) == (formats(first)[1] == ProcessSite.FORMAT)


def update(earlier):
    # Before devices run, because it may take minutes.
    images_archive("installer")
    site = fixture.start_by_hand(earlier)
    first, last = site["pi1"], site["pi4"]
    wait_until("the site has the format of its release", lambda: is_founded(first))
    old_format = formats(first)[1]
    start_apps(site)
    before = states(site)
    step(f"four devices with the earlier release run apps in format {old_format}", last)
    if old_format >= ROLLING_FORMAT:
        upgrade_rolling(site, earlier)
    else:
        upgrade_in_turn(site)
    assert formats(first)[1] == old_format, formats(first)
    upgrade(site, last)
    wait_until("the site has the new format", lambda: all(formats(each)[1] == ProcessSite.FORMAT for each in site.devices))
    assert publishes_at_one_address(site)
    step("all devices have this release, and an app uses a new setting", last)
    for app in PORTS:
        move(site, app, "pi1", "pi2")
    step("apps that the earlier release has started have moved", last)
    check_standbys(site)
    step("its protected apps have standbys", last)
    check_single_files(site)
    step("single files from containers of the earlier release have moved", last)
    check_clients(last)
    after = states(site)
    assert after == before, f"apps have lost something:\nbefore {before}\nafter  {after}"
    step("no app has lost its memory, its files or a connection")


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

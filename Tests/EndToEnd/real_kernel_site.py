"""A cluster of two quick devices and an emulated computer with Debian's own kernel, and the steps that its tests share.

Commands are typed on pi1, which also takes the apps that leave the machine. Clients are on pi2.
"""

import contextlib
import copy
import json
import shutil

import fixture
from counting_client import CountingClient
from emulated_site import images_archive, wait_until
from machine_device import plugged_in
from site_address import ASK, ECHO

#: The machine's CPU is some thirty times slower than a real one. Its services would use all of it, partly to check what
#: the other devices send.
FEWER_MESSAGES = """
cd /etc/poise
printf 'POISE_%s\\n' HEARTBEAT_MS=4000 ELECTION_TIMEOUT_MS=10000 REPORT_INTERVAL_MS=5000 >>settings.env
docker compose -f device.yaml up -d --no-deps gossip consensus
"""
#: The balancer would take each app away from the machine, and after a boot it couldn't catch up with the usual blocks.
SLOW_CLUSTER = ["--margin-ppm", "1000000", "--absent-after-ms", "60000", "--move-deadline-ms", "900000",
                "--block-interval-ms", "4000", "--idle-interval-ms", "10000"]
#: With the longest election timeout, the machine doesn't become the leader.
SLOW_SERVICES = """
mkdir -p /etc/poise
cd /etc/poise
echo POISE_CHECK_INTERVAL=30m >.env
printf 'POISE_%s\\n' SAMPLE_INTERVAL_MS=10000 REPORT_INTERVAL_MS=5000 ELECTION_TIMEOUT_MS=20000 >settings.env
"""
#: Seconds for what takes minutes on the machine, such as a boot with apps.
PATIENCE = 1800
PORT = 9850
LOGS = "exec 2>&1; uptime; dmesg | tail -n 10; docker ps -a; docker logs --tail 60 poise-migrator"


def slow_down(site):
    site["pi1"].poise("configure", *SLOW_CLUSTER)
    site["pi1"].wait_for_blocks("the settings hold", 10)
    for device in site.devices:
        device.exec("sh", "-ec", FEWER_MESSAGES)


@contextlib.contextmanager
def cluster_with_machine():
    """Gives the machine, once it has joined by the line of `poise invite`."""
    # The machine is too slow to keep a standby of each app in sync.
    site = fixture.without_standbys(fixture.start(count=2))
    try:
        slow_down(site)
        with plugged_in(site, 3) as machine:
            machine.exec("sh", "-ec", SLOW_SERVICES)
            site.join(machine)
            site.devices.append(machine)
            site.count += 1
            shutil.copy(images_archive("demo"), f"{machine.machine.share}/demo.tar")
            machine.poise("load", "/share/demo.tar")
            yield machine
    finally:
        fixture.stop()


def print_logs(machine):
    """pytest shows them after a failure."""
    print(machine.exec("sh", "-c", LOGS, check=False).stdout, machine.site["pi1"].poise("ps", check=False).stdout)


def make_ready(machine):
    site = machine.site
    if not machine.machine.is_on():
        machine.boot()
    for app in site.apps():
        site["pi1"].poise("down", "--volumes", app)
    wait_until_ready(machine)
    wait_until("no app runs", lambda: not any(device.running_apps() for device in site.devices), PATIENCE, every=3)


def wait_until_ready(machine):
    def is_ready():
        nodes = machine.site["pi1"].nodes()
        return [node["present"] and node["movesRunningApps"] for node in nodes] == [True] * machine.site.count
    wait_until("all devices can move apps", is_ready, PATIENCE, every=3)


def start(machine, volumes=(), **services):
    """Starts the project `home`. Apps that are not pinned begin on the machine."""
    project = {"name": "home", "services": services, "volumes": {name: {} for name in volumes}}
    are_pinned = all("poise.pin" in service.get("labels", {}) for service in services.values())
    options = ["--start-empty", "--timeout", str(PATIENCE), *([] if are_pinned else ["--on", machine.name])]
    machine.site["pi1"].poise("up", "-", *options, stdin=json.dumps(project), timeout=PATIENCE + 60)


def pinned(service, device):
    return service | {"labels": {"poise.pin": device.name}}


def echo(port):
    return ECHO | {"ports": [f"{port}:7", f"{port}:7/udp"]}


def move(site, app, target):
    site["pi1"].poise("move", app, target.name, timeout=PATIENCE)
    assert fixture.where(site, app) == target.name


def client_of(site, address, **options):
    """It calls this address from the network of pi2. At its usual rate it would take most of the machine's CPU."""
    place = copy.copy(site["pi2"])
    place.address = address
    return CountingClient(place, PORT, pause=0.3, **options)


def patient_client(site):
    """It keeps its connection to the virtual IP however long an answer takes."""
    return client_of(site, site.virtual_ip, answer_timeout=PATIENCE)


def get(site, port=PORT, path="/"):
    url = f"http://{site.virtual_ip}:{port}{path}"
    return wait_until("the app answers", lambda: json.loads(site["pi2"].exec("curl", "-sf", "-m", "120", url).stdout))


def cgroup_of(machine, app):
    """Where systemd keeps the app's container. Its first process must be there."""
    told = machine.exec("docker", "inspect", "-f", "{{.Id}} {{.State.Pid}}", f"poise-app-{app}").stdout
    identifier, pid = told.split()
    group = f"/system.slice/docker-{identifier}.scope"
    assert machine.exec("cat", f"/proc/{pid}/cgroup").stdout == f"0::{group}\n"
    return f"/sys/fs/cgroup{group}"


def state_of(device, app):
    """The state and the device that `poise ps` shows."""
    row = next(row for row in json.loads(device.poise("ps", "--json").stdout) if row["name"] == app)
    return row["state"], row.get("node")


def wireguard_figure(machine, kind, peer):
    """The first number that `wg show` has of this kind for the peer."""
    def by_key(kind):
        return dict(line.split()[:2] for line in machine.exec("wg", "show", "wg-poise", kind).stdout.splitlines())
    key = next(key for key, endpoint in by_key("endpoints").items() if endpoint.startswith(f"{peer.address}:"))
    return int(by_key(kind)[key])


def ask_from(device, app, kind, host, port, line):
    """What an echo answers to this app."""
    words = ["python3", "-S", "-c", ASK, kind, host, str(port), line, "1"]
    return device.exec("docker", "exec", f"poise-app-{app}", *words).stdout.split()[0]

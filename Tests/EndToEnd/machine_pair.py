"""A release on two whole emulated machines, which `make qualify` gives the CPU of a Raspberry Pi 4.

POISE_MACHINE_INSTALLER names their installer, and so their CPU. An app and its standby need the same one, so there are
two. Three quick devices with POISE_INSTALLER are the majority: commands are typed on pi1, and the client is on pi2.
"""

import contextlib
import json
import os
import shutil
from concurrent.futures import ThreadPoolExecutor

import fixture
import program_site
import pytest
from always import ALWAYS
from counting_client import redis
from emulated_site import FIND_CRIU, LAB, run, wait_until
from encryption import captured, problems
from machine_device import plugged_in
from real_kernel_site import (
    PATIENCE,
    PORT,
    SLOW_SERVICES,
    client_of,
    make_ready,
    move,
    print_logs,
    slow_down,
    start,
    state_of,
    wait_until_ready,
    wireguard_figure,
)

pytestmark = pytest.mark.timeout(6 * PATIENCE)

INSTALLER = os.environ.get("POISE_MACHINE_INSTALLER", "")
ARCHITECTURE = INSTALLER.removesuffix(".run").rpartition("-")[2]
CPUS = {"amd64": "x86_64", "arm64": "aarch64"}
QUICK_DEVICES = 3
APP = "db.home"
IMAGE = "redis:machines"
#: Asks Redis at the device's own port.
PING = f"exec 3<>/dev/tcp/127.0.0.1/{PORT} && echo ECHO a-private-word >&3 && head -n 2 <&3"


def join(machine, line, image):
    shutil.copy(INSTALLER, f"{machine.machine.share}/poise.run")
    shutil.copy(image, f"{machine.machine.share}/redis.tar")
    # To send the image would take longer.
    machine.exec("docker", "import", "/share/redis.tar", IMAGE)
    machine.exec("sh", "-ec", SLOW_SERVICES)
    machine.join(line, installer="/share/poise.run", timeout=2 * PATIENCE)


@pytest.fixture(scope="module")
def joined_pair():
    """To join takes longest, so the tests share the cluster."""
    assert ARCHITECTURE in CPUS, f"{INSTALLER} ends with neither -amd64.run nor -arm64.run"
    image = program_site.file_system(f"redis-{ARCHITECTURE}")
    with contextlib.ExitStack() as cleanup:
        cleanup.callback(fixture.stop)
        site = fixture.start(count=QUICK_DEVICES)
        slow_down(site)
        # Both machines share the host's CPUs.
        site["pi1"].poise("configure", "--absent-after-ms", "120000")
        run("sh", "-c", '"$@" <"$0"', image, LAB, "exec", "pi1", "docker", "import", "-", IMAGE)
        machines = [cleanup.enter_context(plugged_in(site, QUICK_DEVICES + number, ARCHITECTURE)) for number in (1, 2)]
        lines = [site.invite(machine) for machine in machines]
        # No `with`: an interruption must not wait for the other machine.
        list(ThreadPoolExecutor().map(join, machines, lines, [image] * 2))
        site.devices += machines
        site.count += len(machines)
        yield machines


@pytest.fixture
def pair(joined_pair, request):
    """The machines are on and can move apps, and the cluster has no app of an earlier test."""
    for machine in joined_pair:
        if not machine.machine.is_on():
            machine.boot()
    make_ready(joined_pair[0])
    failures = request.session.testsfailed
    yield joined_pair
    for machine in joined_pair if request.session.testsfailed > failures else ():
        print_logs(machine)


def start_redis(machine):
    """It has poise.protect: always, and only the machines may have it or its standby."""
    places = [f"node.hostname != {device.name}" for device in machine.site.devices[:QUICK_DEVICES]]
    start(machine, ["data"], db=redis(PORT, "data", image=IMAGE, labels=ALWAYS, deploy={"placement": {"constraints": places}}))
    wait_until("Redis answers", lambda: ping(machine.site["pi2"]), PATIENCE, every=3)


def ping(device):
    return "a-private-word" in device.exec("timeout", "60", "bash", "-c", PING).stdout


def client_on_pi2(site, **options):
    """It calls the port of its own device, so all that leaves this device must take the tunnel."""
    return client_of(site, site["pi2"].address, connect_timeout=10, **options)


def wait_until_in_sync(standby):
    def is_in_sync():
        return any(each["node"] == standby.name and each.get("isCurrent") for each in standby.site.apps()[APP]["copies"])
    wait_until(f"the standby on {standby.name} is in sync", is_in_sync, PATIENCE, every=1)


def pair_joins(pair):
    """Both machines join with the installer for their CPU, and pass their self-tests with the CRIU that it brings"""
    for machine in pair:
        assert machine.exec("uname", "-m").stdout == f"{CPUS[ARCHITECTURE]}\n"
        assert machine.exec("sh", "-c", FIND_CRIU).stdout.startswith("/usr/local/lib/poise/criu/")
        checks = json.loads(machine.poise("preflight", "--no-checkpoint", "--json").stdout)
        assert checks and all(check["ok"] for check in checks), checks
    wait_until_ready(pair[0])
    wait_until("all devices hold the same chain", pair[0].site.common_head, PATIENCE, every=3)


def pair_encrypts_and_moves(pair):
    """The kernel's WireGuard hides what Redis is sent, and Redis moves live to its standby with its connection"""
    source, standby = pair
    site = source.site
    for machine in pair:
        assert "wireguard" in machine.exec("ip", "-details", "link", "show", "wg-poise").stdout
    start_redis(source)
    wait_until_in_sync(standby)
    with client_on_pi2(site, answer_timeout=PATIENCE) as client:
        callers = (site["pi2"], standby)
        before = [wireguard_figure(source, "transfer", caller) for caller in callers]
        with captured(site) as frames:
            client.wait_for_writes()
            wait_until("Redis answers the other machine", lambda: ping(standby), every=3)
        assert len(frames[0]) > 2000 and b"writes" not in frames[0] and b"a-private-word" not in frames[0]
        assert all(wireguard_figure(source, "transfer", caller) > received for caller, received in zip(callers, before))
        connections = client.tally.connections
        move(site, APP, standby)
        assert client.wait_for_writes().connections == connections, "the move has broken the client's connection"
        client.check()


def pair_loses_no_write(pair):
    """With poise.protect: always, the other machine has each write that was confirmed before a power cut"""
    source, standby = pair
    site = source.site
    start_redis(source)
    # The client must give up its connection to the first machine.
    with client_on_pi2(site) as client:
        wait_until_in_sync(standby)
        client.wait_for_writes()
        wait_until_in_sync(standby)
        source.go_dark()
        before = client.tally
        wait_until("the app has failed over", lambda: state_of(site["pi1"], APP) == ("running", standby.name), PATIENCE,
                   every=3)
        assert client.wait_for_writes().count > before.count
        client.check()
    assert f"lost-writes/{APP}" not in problems(site)
    assert APP in standby.running_apps()

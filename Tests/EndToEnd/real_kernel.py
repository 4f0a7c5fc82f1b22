"""What only a kernel of its own can show (docs/internals/real-kernel.md)."""

import contextlib
import itertools
import json
import os
import re
import subprocess
import time
from datetime import datetime

import fixture
import pytest
from always import ALWAYS
from card_site import log_of
from copies import copies_made, store
from counting_client import CountingClient, Tally, redis
from emulated_site import LAB, SERVICES, WAIT_SECONDS, wait_until
from encryption import WORD, captured, problems
from isolation import server, survey
from real_kernel_site import (
    PATIENCE,
    PORT,
    ask_from,
    cgroup_of,
    client_of,
    cluster_with_machine,
    echo,
    get,
    make_ready,
    move,
    patient_client,
    pinned,
    print_logs,
    start,
    state_of,
    wait_until_ready,
    wireguard_figure,
)
from site_address import IMAGE, up

pytestmark = pytest.mark.timeout(3500)

NOT_WITH_CLIENTS = {"placement": {"constraints": ["node.hostname != pi2"]}}
#: The machine's CPU has no AVX, and the host's probably has (docs/reference/migration.md).
BIND_NOW = {"LD_BIND_NOW": "1"}
#: Takes memory until it is killed. Its pages shrink to a quarter in zram.
GROWER = """
import os
kept = []
while True:
    kept.append((os.urandom(1024) + bytes(3072)) * 2560)
"""
ZRAM = "modprobe zram; echo 512M >/sys/block/zram0/disksize; mkswap /dev/zram0; swapon /dev/zram0"
#: Writes to Redis at the machine's own port, and prints each answer.
LOCAL_CLIENT = f"""
until [ -e /run/enough ]; do
    timeout 10 bash -c 'exec 3<>/dev/tcp/127.0.0.1/{PORT} && echo INCR writes >&3 && head -n 1 <&3' 2>/dev/null
    sleep 3
done
"""


@pytest.fixture(scope="module")
def joined_machine():
    """To join takes minutes, so the tests share the cluster."""
    with cluster_with_machine() as machine:
        yield machine


@pytest.fixture
def machine(joined_machine, request):
    """The machine is on and can move apps, and the cluster has no app of an earlier test."""
    make_ready(joined_machine)
    failures = request.session.testsfailed
    yield joined_machine
    if request.session.testsfailed > failures:
        print_logs(joined_machine)


def machine_joins(machine):
    """A PC with Debian's kernel, systemd and cgroups v2 joins by the printed line, and passes all checks"""
    assert machine.exec("uname", "-r").stdout.strip() != os.uname().release
    assert machine.exec("docker", "info", "-f", "{{.CgroupDriver}} {{.CgroupVersion}}").stdout == "systemd 2\n"
    assert machine.exec("systemctl", "is-active", "poise-shutdown").stdout == "active\n"
    checks = json.loads(machine.poise("preflight", "--no-checkpoint", "--json").stdout)
    assert checks and all(check["ok"] for check in checks), checks
    wait_until("all devices hold the same chain", machine.site.common_head)
    wait_until("the cluster has no problem", lambda: not problems(machine.site), every=3)


def kernel_wireguard_encrypts(machine):
    """Apps reach each other through the kernel's WireGuard, and the switch sees nothing of what they send"""
    site, long_line = machine.site, WORD * 700
    assert "wireguard" in machine.exec("ip", "-details", "link", "show", "wg-poise").stdout
    start(machine, near=pinned(echo(PORT + 1), site["pi1"]), far=pinned(echo(PORT), machine))
    wait_until("the apps reach each other", lambda: ask_from(site["pi1"], "near.home", "tcp", "far", 7, "hello"))
    received = wireguard_figure(machine, "transfer", site["pi1"])
    with captured(site) as frames:
        for *caller, name, port in ((site["pi1"], "near.home", "far", PORT), (machine, "far.home", "near", PORT + 1)):
            for kind in ("tcp", "udp"):
                assert ask_from(*caller, kind, name, 7, long_line) == long_line
                for host in (site.virtual_ip, *(device.address for device in site.devices)):
                    assert ask_from(*caller, kind, host, port, WORD) == WORD
    assert len(frames[0]) > 8 * len(long_line) and WORD.encode() not in frames[0]
    assert wireguard_figure(machine, "transfer", site["pi1"]) - received > 4 * len(long_line)


def kernel_wireguard_sessions(machine):
    """The tunnel answers within seconds after it has lost its sessions, and then keeps the new one for two minutes"""
    near = machine.site["pi1"]
    up(machine.site, "home", near=pinned(echo(PORT), near))
    # An app's packets to another device take the tunnel, and the kernel answers them however busy the machine is.
    command = [LAB, "exec", near.name, "nsenter", "-n", "-t", str(near.pid("poise-app-near.home")),
               "ping", "-D", "-i", "0.2", "-w", str(WAIT_SECONDS), machine.address]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as ping:
        try:
            answers = (float(line[1:line.index("]")]) for line in ping.stdout if "bytes from" in line)
            times = [next(answers)]
            # This replaces all peers. It stands for a reboot that is quicker than an emulated one can be.
            machine.exec("bash", "-ec", 'peers=$(wg showconf wg-poise); wg setconf wg-poise <(echo "$peers")')
            forgotten = time.time()
            while times[-1] < forgotten:
                times.append(next(answers))
            silence = max(later - earlier for earlier, later in itertools.pairwise(times))
            # A peer that isn't told waits for 15 s.
            assert silence < 10, f"the tunnel was silent for {silence:.1f} s"
            first = wireguard_figure(machine, "latest-handshakes", near)
            second = wait_until("the session is renewed", lambda: (
                latest := wireguard_figure(machine, "latest-handshakes", near)) != first and latest, every=5)
            assert second - first >= 115, f"a session has lasted only {second - first} s"
        finally:
            ping.terminate()


def isolation_on_real_kernel(machine):
    """Apps on the machine and beside it reach and resolve only the apps of their own project"""
    site, places = machine.site, {"near": machine.site["pi1"], "far": machine}
    projects = ("blog", "shop")
    for project in projects:
        services = {name: pinned(server(f"{name}.{project}"), device) for name, device in places.items()}
        up(site, project, "--timeout", str(WAIT_SECONDS - 30), **services)
    apps = site.apps()
    containers = {app: (site[row["node"]], f"poise-app-{app}") for app, row in apps.items()}
    assert len(containers) == 4, containers
    surveys = []

    def all_reach_their_own():
        surveys.append(survey(containers, list(apps), [row["address"] for row in apps.values()]))
        return all(surveys[-1][app]["names"][other] == other and other in surveys[-1][app]["reached"]
                   for app in apps for other in apps if is_same_project(app, other))

    def is_same_project(app, other):
        return app.split(".")[1] == other.split(".")[1]

    wait_until("the apps of each project reach each other", all_reach_their_own)
    for app, found in surveys[-1].items():
        assert found == {"names": {other: other if is_same_project(app, other) else "unknown" for other in apps},
                         "reached": sorted(other for other in apps if is_same_project(app, other))}, (app, found)
    ever_reached = {(app, other) for each in surveys for app in each for other in each[app]["reached"]}
    assert all(is_same_project(*pair) for pair in ever_reached), ever_reached


def protections(device, app):
    """What Docker has masked or made read-only in the app's /proc and /sys, but the app can read or write."""
    script = """
        for path in $0; do [ ! -e $path ] || grep -qE " $path .* - (dev)?tmpfs " /proc/1/mountinfo || echo $path; done
        for path in $1; do [ ! -e $path ] || grep -q " $path ro," /proc/1/mountinfo || echo $path; done"""
    config = json.loads(device.exec("docker", "inspect", "-f", "{{json .HostConfig}}", f"poise-app-{app}").stdout)
    paths = [" ".join(config[key]) for key in ("MaskedPaths", "ReadonlyPaths")]
    assert all(paths), config
    return device.exec("docker", "exec", f"poise-app-{app}", "sh", "-c", script, *paths).stdout.split()


def container_without_host_limits(site, app):
    """A restore lowers these limits to those of the quick device's host, if root can't raise them there."""
    return re.sub(r"Max (processes|open files) .*\n", "", fixture.container(site, app))


def move_between_kernels(machine):
    """An app moves live from the machine and back with its connection, and its container is as Docker makes it"""
    site, app, limits = machine.site, "db.home", {"mem_limit": "200m", "cpus": 0.5}
    # An app needs all features of the CPU on which it has started, and the machine has the fewest.
    start(machine, ["data"], db=redis(PORT, "data", environment=BIND_NOW, **limits))
    made = container_without_host_limits(site, app)
    with patient_client(site) as client:
        connections = client.tally.connections
        for target in (site["pi1"], machine):
            move(site, app, target)
            assert client.wait_for_writes().connections == connections, "the move has broken the client's connection"
            assert not protections(target, app)
        client.check()
    fixture.assert_same_container(made, container_without_host_limits(site, app))
    group = cgroup_of(machine, app)
    limits = machine.exec("cat", *(f"{group}/{name}" for name in ("memory.max", "cpu.max"))).stdout
    assert limits.splitlines() == [str(200 << 20), "50000 100000"], limits


def bytes_written(device):
    """Bytes that the device's migrator has written.

    `write_bytes` would count a whole large folio for each changed block, though only that block goes to the disk.
    """
    return int(re.search(r"^wchar: (\d+)", device.exec("cat", f"/proc/{device.pid('poise-migrator')}/io").stdout, re.MULTILINE)[1])


def bytes_read(device):
    """By the device's migrator, also from the page cache."""
    counters = device.exec("cat", f"/proc/{device.pid('poise-migrator')}/io").stdout
    return int(re.search(r"^rchar: (\d+)", counters, re.MULTILINE)[1])


def changed_blocks_on_real_kernel(machine):
    """Snapshots read only the blocks that Debian's kernel reports as changed, and the standby has the right bytes"""
    site, standby, app = machine.site, machine.site["pi1"], "table"
    project = json.loads(store(PORT, "table"))
    table = project["services"][app]
    del table["healthcheck"]
    table["environment"] = table.get("environment", {}) | BIND_NOW
    # Without the app's memory, all that a snapshot reads is of the volume.
    table |= {"labels": {"poise.protect": "volumes 10s"}, "deploy": NOT_WITH_CLIENTS}
    site.submit(standby, json.dumps(project), on=machine.name)
    first = get(site)

    def wait_for_snapshots(count):
        wanted = copies_made(machine) + count
        wait_until(f"{count} more snapshots are made", lambda: copies_made(machine) >= wanted, PATIENCE, every=5)

    # The first may have begun before the file was whole, and the second then reads all of it.
    wait_for_snapshots(3)
    read_before, written_before = bytes_read(machine), bytes_written(standby)
    wait_for_snapshots(3)
    assert (read := bytes_read(machine) - read_before) < 32 << 20, f"three snapshots have read {read} bytes"
    assert (wrote := bytes_written(standby) - written_before) < 32 << 20, f"three snapshots have written {wrote} bytes"
    assert "read whole" not in log_of(machine)
    move(site, app, standby)
    after = get(site)
    assert after["life"] == first["life"] and after["count"] > first["count"] and after["equal"], (first, after)


def always_through_power_cut(machine):
    """No confirmed write is lost with the machine's power, and after its boot it confirms none and poise ps is right"""
    site, standby, app = machine.site, machine.site["pi1"], "db.home"
    start(machine, ["data"], db=redis(PORT, "data", labels=ALWAYS, deploy=NOT_WITH_CLIENTS),
          fixed=pinned(echo(PORT + 1), machine))
    # The client must give up its connection to the machine.
    with CountingClient(site["pi2"], PORT) as client:
        wait_until("the standby is in sync", lambda: any(
            each.get("isCurrent") for each in site.apps()[app]["copies"]), PATIENCE)
        client.wait_for_writes()
        machine.go_dark()
        wait_until("the app has failed over", lambda: state_of(standby, app) == ("running", standby.name))
        client.wait_for_writes()
        client.check()
        assert f"lost-writes/{app}" not in problems(site)
        assert state_of(standby, "fixed.home")[0] != "running"
        boot_after_failover(machine, client.wait_for_writes().count)
        client.wait_for_writes()
        client.check()
    fixture.single_copy(site, app)
    assert state_of(machine, app) == ("running", standby.name)


def boot_after_failover(machine, count):
    """Clients call the machine while it boots. Its old Redis would answer with less than `count`."""
    site = machine.site
    remote = client_of(site, machine.address)
    remote.tally = Tally(count=count)
    with contextlib.ExitStack() as clients:
        clients.callback(remote.is_over.set)
        remote.thread.start()
        machine.boot()
        machine.exec("bash", "-c", f"({LOCAL_CLIENT}) </dev/null >/run/answers 2>&1 &")
        clients.callback(machine.exec, "touch", "/run/enough", check=False)
        wait_until("the pinned app runs", lambda: state_of(site["pi1"], "fixed.home")[0] == "running", PATIENCE,
                   every=3)
        shown = time.time()
        state = json.loads(machine.exec("docker", "inspect", "-f", "{{json .State}}", "poise-app-fixed.home").stdout)
        # The machine has read the time from its hardware clock, in whole seconds.
        early = datetime.fromisoformat(state["StartedAt"]).timestamp() - shown
        assert state["Running"] and early < 2, f"poise ps has shown an app as running {early:.0f} s before {state}"
        remote.wait_for_writes()
        remote.check()
        counts = wait_until("the machine's own client gets an answer", lambda: re.findall(
            r"^:(\d+)", machine.exec("cat", "/run/answers").stdout, re.MULTILINE), every=3)
        assert min(map(int, counts)) > count, f"the old Redis has confirmed a write: {counts} after {count}"


def throttling_with_cgroups_v2(machine):
    """An app that rewrites its memory is slowed down for a move, and gets its CPU time back also if migrator dies"""
    site, app = machine.site, "rewriter.home"
    rewriter = fixture.ballast(32, PORT, load=30)
    rewriter["environment"] |= {"REWRITE": "1", **BIND_NOW}
    start(machine, rewriter=rewriter | {"cpus": 0.9, "labels": {"poise.pause": "1ms"}})
    boot, group = get(site)["boot"], cgroup_of(machine, app)

    def quota():
        return int(machine.exec("cat", f"{group}/cpu.max").stdout.split()[0])

    assert quota() == 90_000
    migrator = machine.pid("poise-migrator")
    # The app must write faster than the network sends.
    machine.limit_network("5mbit")
    try:
        site["pi1"].exec("sh", "-c", f"poise move {app} pi1 >/dev/null 2>&1 &")
        wait_until("the app is slowed down", lambda: quota() < 90_000, PATIENCE)
        machine.exec("kill", "-9", str(migrator))
    finally:
        machine.limit_network(None)
    wait_until("it has its own quota again", lambda: quota() == 90_000, every=3)
    assert get(site)["boot"] == boot


def real_reboot(machine):
    """After `systemctl reboot` the machine is back by itself, and its app has its data and answers at all addresses"""
    site = machine.site
    start(machine, ["data"], db=pinned(redis(PORT, "data"), machine))
    boot = machine.exec("cat", "/proc/sys/kernel/random/boot_id").stdout
    with client_of(site, site.virtual_ip) as client:
        machine.exec("systemctl", "reboot", check=False)
        wait_until("the machine has shut down", lambda: not machine.machine.is_on(), PATIENCE)
        confirmed = client.tally.confirmed
        machine.boot()
        wait_until("the app answers again", lambda: client.tally.confirmed > confirmed, PATIENCE)
        client.check()
    for device in site.devices:
        with client_of(site, device.address) as other:
            assert other.tally.count > client.tally.count
    assert machine.exec("cat", "/proc/sys/kernel/random/boot_id").stdout != boot
    assert machine.exec("cat", "/var/lib/poise-install/shutdown.log").stdout
    assert not machine.exec("systemctl", "--failed", "--no-legend").stdout
    wait_until_ready(machine)
    assert wireguard_figure(machine, "transfer", site["pi2"]) > 0


def starts(machine):
    """When the services and `db.home` have started."""
    names = [*(f"poise-{service}" for service in SERVICES), "poise-app-db.home"]
    return machine.exec("docker", "inspect", "-f", "{{.Name}} {{.State.StartedAt}}", *names).stdout


def outlast_growing_app(machine, name, **limit):
    """The kernel must kill that app, and neither a service nor `db.home`, whose client keeps its connection."""
    site, before = machine.site, starts(machine)
    grower = {"image": IMAGE, "command": ["python3", "-S", "-c", GROWER], "restart": "always", "stop_signal": "SIGKILL"}
    with patient_client(site) as client:
        connections = client.tally.connections
        # The command fails if the next block takes over ten seconds, and a later block has its order.
        up(site, name, "--no-wait", check=False, grower=pinned(grower | limit, machine))
        wait_until("the cluster has it", lambda: f"grower.{name}" in site.apps())
        wait_until("poise ps says that it is out of memory",
                   lambda: state_of(site["pi1"], f"grower.{name}")[0] == "out of memory", PATIENCE, every=3)
        fixture.remove(site, f"grower.{name}")
        assert client.wait_for_writes().connections == connections, "the other app has lost its connection"
        client.check()
    assert starts(machine) == before
    assert state_of(site["pi1"], "db.home") == ("running", machine.name)


def shortage_of_memory(machine):
    """An app that outgrows its limit or the machine's memory is killed alone, and poise ps says why"""
    start(machine, ["data"], db=redis(PORT, "data"))
    outlast_growing_app(machine, "limited", mem_limit="100m")
    outlast_growing_app(machine, "endless")
    assert "global_oom" in machine.exec("dmesg").stdout


def measured_memory(machine, app):
    """Bytes, by a sample that monitor takes from now on."""
    def sample():
        load = json.loads(machine.poise("sample", "--direct", "--json").stdout)
        return next((row["score"].get("ram") for row in load["apps"] if row["app"] == app), None)

    total = int(machine.exec("docker", "info", "-f", "{{.MemTotal}}").stdout)
    return wait_until("monitor measures the app", sample, PATIENCE) * total // 1_000_000


def shortage_with_zram(machine):
    """With zram too only the growing app is killed. An app's memory in swap counts as its own, and moves live with it"""
    site = machine.site
    machine.exec("sh", "-ec", ZRAM)
    try:
        sleeper = fixture.ballast(32, PORT + 1)
        sleeper["environment"] |= BIND_NOW
        start(machine, ["data"], db=redis(PORT, "data"), sleeper=sleeper)
        before = get(site, PORT + 1, "/digest")
        outlast_growing_app(machine, "endless")
        group = cgroup_of(machine, "sleeper.home")
        # The kernel may have chosen other pages. It refuses if it can't free as much as this.
        machine.exec("sh", "-c", f"echo 1G >{group}/memory.reclaim", check=False)
        assert int(machine.exec("cat", f"{group}/memory.swap.current").stdout) > 16 << 20
        assert int(machine.exec("cat", f"{group}/memory.current").stdout) < 24 << 20
        assert measured_memory(machine, "sleeper.home") > 32 << 20
        move(site, "sleeper.home", site["pi1"])
        assert get(site, PORT + 1, "/digest") == before
    finally:
        machine.exec("sh", "-ec", "swapoff /dev/zram0; echo 1 >/sys/block/zram0/reset")

"""Moves of running apps: what arrives, and what happens when something fails on the way."""

import contextlib
import json
import os
import re
import select
import shutil
import subprocess
import sys
import time

from emulated_site import FIND_CRIU, lab_folder, run, wait_until
from fixture import (ask, assert_same_container, balance_small_loads, ballast, compose, container, count_to, counter, loader,
                     move_and_compare, move_of, outcome, remove, single_copy, where)


def move_keeps_state(site):
    """A moved app keeps its memory, the files it has written, and its container's settings"""
    for device in site.devices:
        size = int(device.exec("df", "--output=size", "-m", "/run").stdout.split()[1])
        assert size > 400, f"after its boot, {device.name} has only {size} MiB for checkpoints"
    heavy = ballast(48, 9011, load=30) | {"sysctls": {"net.core.somaxconn": "1234", "net.ipv4.tcp_keepalive_time": "600"},
                                              "volumes": ["/etc/timezone:/etc/timezone:ro", "/etc/localtime:/etc/localtime:ro"]}
    site.submit(site.devices[0], compose(heavy=heavy, light=loader(9012, 15, labels={"poise.move": "never"})), on="pi2")
    for app in ("heavy", "light"):
        where(site, app)
    before = ask(site, "heavy", 9011, "/digest"), ask(site, "heavy", 9011, "/file")
    made = container(site, "heavy")
    assert "somaxconn:1234" in made and "\nEtc/UTC\n" in made, made
    balance_small_loads(site)
    move = move_of(site, ("heavy",))
    single_copy(site, "heavy")
    after = ask(site, "heavy", 9011, "/digest"), ask(site, "heavy", 9011, "/file")
    assert after == before, f"{before} became {after}"
    assert move["from"] == "pi2" and where(site, "heavy") != "pi2"
    site["pi2"].service("migrator", "logs", "heavy")  # from the device that it has left
    assert_same_container(made, container(site, "heavy"))
    nodes = {node["name"]: node for node in site.devices[0].nodes()}
    measured = nodes[where(site, "heavy")].get("bandwidth")
    assert measured and measured > 100_000, f"the move has shown no bandwidth: {nodes}"
    remove(site, "heavy", "light")


def cold_move(site, targets=("pi2",)):
    """An app with `poise.move: cold` moves by a restart, and keeps the files that it has written"""
    command = "test -e /srv/id || head -c 8 /dev/urandom | od -An -tx1 >/srv/id; exec counter"
    app = counter(9021, labels={"poise.move": "cold"}) | {"command": ["sh", "-c", command]}
    site.submit(site.devices[0], compose(registry=app), on="pi1")
    before = ask(site, "registry", 9021)["boot"]

    def identity():
        return site[where(site, "registry")].exec("docker", "exec", "poise-app-registry", "cat", "/srv/id").stdout
    written = identity()
    for target in targets:
        move_and_compare(site, "registry", target)
        single_copy(site, "registry")
        assert where(site, "registry") == target and identity() == written
    assert ask(site, "registry", 9021)["boot"] != before, "the process is the same: this was no restart"
    remove(site, "registry")


def large_volume(site):
    """An app moves with a volume that takes longer to copy than a move may take"""
    # Each extension needs a block within three tenths of this time.
    site.devices[0].poise("configure", "--move-deadline-ms", "60000")
    site.submit(site.devices[0], compose(archive=counter(9031, volumes=["/large"])), on="pi1")
    count_to(site, "archive", 9031, 3)
    # The device writes it, because the site would move an app that is busy.
    folder = site["pi1"].exec("docker", "inspect", "-f", "{{(index .Mounts 0).Source}}", "poise-app-archive").stdout.strip()
    site["pi1"].exec("sh", "-c", f"head -c 160M /dev/urandom >{folder}/file")
    before = ask(site, "archive", 9031)["boot"]
    site["pi1"].limit_network("10mbit")
    began = time.monotonic()
    progress = site.devices[0].poise("move", "archive", "pi2").stderr
    duration = time.monotonic() - began
    site["pi1"].limit_network(None)
    assert duration > 120, f"160 MB arrived in {duration:.0f} s over a network of 10 Mbit/s"
    single_copy(site, "archive")
    assert where(site, "archive") == "pi2" and ask(site, "archive", 9031)["boot"] == before
    done = re.findall(r"^  archive: (\d+) MB of 1\d\d MB, \d+ [kM]B/s, \d+ (?:s|min) left$", progress, re.MULTILINE)
    assert len(set(done)) >= 3 and "\x1b" not in progress, progress
    site.devices[0].poise("configure", "--move-budget-mb", "100")
    refusal = r"would write 1[67]\d MB, more than the balancer's daily budget of 100 MB"
    wait_until("the budget holds", lambda: re.search(refusal, site["pi3"].poise("explain", "archive").stdout))
    site.devices[0].poise("configure", "--move-budget-mb", "2000")
    remove(site, "archive")


def failed_restore(site):
    """If the target lacks a file of the app, the app goes on at the source with its memory"""
    site.install(POISE_PATHS="/srv/only-here")
    for name in ("pi1", "pi2", "pi4"):
        # Only pi3 has a file that the app needs, so a restore fails on the others.
        site[name].exec("rm", "-rf", "/srv/only-here")
    site["pi3"].exec("sh", "-c", "mkdir -p /srv/only-here && echo here > /srv/only-here/file")
    app = counter(9301, load=30, volumes=["/srv/only-here:/only-here:ro"])
    site.submit(site.devices[0], compose(rooted=app), on="pi3")
    count_to(site, "rooted", 9301, 3)
    before = ask(site, "rooted", 9301)
    site.submit(site.devices[0], compose(ballast=loader(9302, 20, labels={"poise.move": "never"})), on="pi3")
    where(site, "ballast")
    balance_small_loads(site)
    refused = wait_until("a move of the app is refused", lambda: outcome(site, "rooted", "refused"))
    assert refused["reason"], "a refusal says why"
    single_copy(site, "rooted")
    assert where(site, "rooted") == "pi3"
    after = ask(site, "rooted", 9301)
    assert after == before, f"{before} became {after}"
    remove(site, "rooted", "ballast")


#: Listens as servers built with Go 1.24 or newer do: with Multipath TCP, if it can.
LISTENER = """
import os, socket
try:
    server = socket.socket(proto=262)
except OSError:
    server = socket.socket()
server.listen()
server.set_inheritable(True)
os.execvp("counter", ["counter"])
"""


def multipath_server(site):
    """A server moves that would use Multipath TCP, as those built with Go do"""
    app = counter(9081) | {"command": ["python3", "-c", LISTENER]}
    site.submit(site.devices[0], compose(proxy=app), on="pi4")
    before = ask(site, "proxy", 9081)
    move_and_compare(site, "proxy", "pi1")
    assert ask(site, "proxy", 9081) == before
    remove(site, "proxy")


#: What apps with NET_ADMIN do, and what undoes it.
OWN_NETWORKS = {
    "ip link add vpn0 up type veth peer name vpn1": "ip link delete vpn0",
    "iptables -A OUTPUT -d 192.0.2.1 -j DROP": "iptables -F OUTPUT",
    "iptables -P FORWARD DROP": "iptables -P FORWARD ACCEPT",
    "ip6tables -A OUTPUT -j DROP": "ip6tables -F OUTPUT",
    "nft add table inet vpn": "nft delete table inet vpn",
}


def own_network(site):
    """An app that has made interfaces or firewall rules is not moved while it runs, because they would be lost"""
    device = site["pi1"]
    for each in site.devices[:2]:
        each.install(site.count, POISE_PATHS="/")
    # Without the label it would move by a restart.
    app = counter(9091, cap_add=["NET_ADMIN"], labels={"poise.move": "live"})
    wait_until("pi1 allows the app", lambda: site.submit(device, compose(tunnel=app), on="pi1"))
    before = ask(site, "tunnel", 9091)
    wait_until("pi2 allows the app", lambda: not re.search("pi2.*(POISE_PATHS|can't restore)", device.poise("explain", "tunnel").stdout))
    for change, undo in OWN_NETWORKS.items():
        device.exec("docker", "exec", "poise-app-tunnel", *change.split())
        done = device.poise("move", "tunnel", "pi2", check=False)
        assert "interfaces or firewall rules" in done.stderr, f"after {change}: {done}"
        assert where(site, "tunnel") == "pi1"
        device.exec("docker", "exec", "poise-app-tunnel", *undo.split())
    move_and_compare(site, "tunnel", "pi2")
    assert ask(site, "tunnel", 9091) == before
    remove(site, "tunnel")


SLOW_RUNC = """#!/bin/sh
case " $* " in *" restore "*) sleep 5; for id; do :; done; stat -c %F /run/poise-runtime/$id/restore >>/root/seen ;; esac
case " $* " in *" create "*) [ ! -e /root/hold ] || date +%s >/root/began; while [ -e /root/hold ]; do sleep 0.5; done ;; esac
exec /usr/sbin/runc "$@"
"""


def start_outlasts_lease(site, device):
    """migrator cancels and repeats such a start, while Docker completes it."""
    def log():
        return device.exec("sh", "-c", "docker logs poise-migrator 2>&1").stdout

    project = {"services": {"late": counter(9098, configs=["note"])}, "configs": {"note": {"content": "whole"}}}
    device.exec("touch", "/root/hold")
    site.submit(site.devices[0], json.dumps(project), on=device.name)
    began = int(wait_until("runc has begun", lambda: device.exec("cat", "/root/began").stdout))
    # Without a quorum the lease ends.
    voters = [other for other in site.devices if other is not device][:2]
    for voter in voters:
        voter.exec("docker", "pause", "poise-planner")
    wait_until("the start is cancelled", lambda: re.search(r"start late/\d+: .*cancelled", log()))
    for voter in voters:
        voter.exec("docker", "unpause", "poise-planner")
    wait_until("the start is repeated", lambda: re.search(r"fetch-image late/\d+: done", log()))
    device.wait_for_blocks("the device has a new lease", 2)
    device.exec("rm", "/root/hold")
    ask(site, "late", 9098)
    text, written = device.exec("docker", "exec", "poise-app-late", "sh", "-c", "cat /note; stat -c ' %Z' /note").stdout.split()
    assert text == "whole" and int(written) <= began, "the file was written again after the start"
    remove(site, "late")


def slow_runc(site):
    """A slow device writes an app's files neither while runc works among them, nor after the app has started"""
    device = site["pi3"]
    site.submit(site.devices[0], compose(patient=counter(9097, init=True)), on="pi1")
    device.exec("sh", "-c", "cat >/usr/local/sbin/runc; chmod 755 /usr/local/sbin/runc", stdin=SLOW_RUNC)
    try:
        start_outlasts_lease(site, device)
        move_and_compare(site, "patient", "pi3")
    finally:
        device.exec("rm", "/usr/local/sbin/runc")
    # The request is a pipe until the checkpoint has arrived.
    assert device.exec("cat", "/root/seen").stdout == "fifo\n"
    remove(site, "patient")


def changed_criu(site):
    """No app is harmed when a device loses CRIU. The device tries a checkpoint again, and the site learns the result"""
    device = site["pi3"]
    program = device.exec("sh", "-c", FIND_CRIU).stdout.strip()

    def moves_running_apps():
        return next(node["movesRunningApps"] for node in site["pi1"].nodes() if node["name"] == device.name)

    # On a busy machine the site would move the apps by itself.
    margin = set_margin(site, 1_000_000)
    site.submit(site.devices[0], compose(stayer=counter(9095)), on="pi3")
    site.submit(site.devices[0], compose(comer=counter(9096)), on="pi1")
    before = ask(site, "stayer", 9095), ask(site, "comer", 9096), site["pi1"].pid("poise-app-comer")
    wait_until("the device has made a checkpoint", moves_running_apps)
    # migrator doesn't see this mount, so the site still orders moves.
    device.exec("mount", "--bind", "/etc/passwd", program)
    try:
        for app, target in (("stayer", "pi1"), ("comer", "pi3")):
            done = site["pi1"].poise("move", app, target, check=False)
            assert "CRIU is missing" in done.stderr and "unknown" not in done.stderr, done
    finally:
        device.exec("umount", program)
    device.exec("mv", program, f"{program}.off")
    try:
        wait_until("migrator says what helps", lambda: "run the installer again" in device.service("migrator", "health", check=False).stdout)
        wait_until("the site knows it", lambda: not moves_running_apps())
        cold_move(site, targets=("pi3", "pi2"))
    finally:
        device.exec("mv", f"{program}.off", program)
    wait_until("the device has made a checkpoint again", moves_running_apps)
    # With the same process ID the app was never saved.
    assert (ask(site, "stayer", 9095), ask(site, "comer", 9096), site["pi1"].pid("poise-app-comer")) == before
    move_and_compare(site, "stayer", "pi1")
    remove(site, "stayer", "comer")
    set_margin(site, margin)


def set_margin(site, ppm):
    """Sets how much a move must help the balance. Returns the earlier value."""
    def margin():
        return site.heads()["pi1"]["parameters"]["margin"]

    earlier = margin()
    site["pi1"].poise("configure", "--margin-ppm", str(ppm))
    wait_until("the margin holds", lambda: margin() == ppm)
    return earlier


def damaged_checkpoint(site):
    """What is damaged in transit is sent again"""
    with damaged_transfer(site["pi1"]) as wire:
        site.submit(site.devices[0], compose(parcel=counter(9701, load=30)), on="pi1")
        count_to(site, "parcel", 9701, 4)
        before = ask(site, "parcel", 9701)
        site.submit(site.devices[0], compose(weight=loader(9702, 20, labels={"poise.move": "never"})), on="pi1")
        balance_small_loads(site)
        move_of(site, ("parcel",))
        told = select.select([wire.stdout], [], [], 0)[0] and wire.stdout.readline()
        assert told == "damaged\n", "the wire had nothing to damage, so this shows nothing"
    single_copy(site, "parcel")
    after = ask(site, "parcel", 9701)
    assert after == before, f"{before} became {after}"
    remove(site, "parcel", "weight")


@contextlib.contextmanager
def damaged_transfer(device, port=17701, mark=0x901):
    """Damages the first large upload of the device while the context lasts."""
    network = f"--net=/proc/{device.status()['pid']}/ns/net"
    program = os.path.join(os.path.dirname(os.path.abspath(__file__)), "damaging_proxy.py")
    wire = subprocess.Popen(["nsenter", network, sys.executable, program, str(port), str(mark)],
                            stdout=subprocess.PIPE, text=True)
    rule = ["OUTPUT", "-t", "nat", "-p", "tcp", "-d", f"{device.site.network}.0/24", "--dport", "7701",
            "-m", "mark", "!", "--mark", str(mark), "-j", "REDIRECT", "--to-ports", str(port)]
    try:
        assert wire.stdout.readline() == "ready\n"
        device.exec("iptables", "-A", *rule)
        # The rule is only for new connections.
        device.exec("docker", "restart", "poise-migrator")
        wait_until("migrator is back", lambda: device.get("migrator", "/network"))
        yield wire
    finally:
        device.exec("iptables", "-D", *rule, check=False)
        wire.kill()
        wire.wait()


def full_disk(site):
    """A device with a nearly full disk refuses a move, and the app goes on at the source. If it is full, the services say so"""
    with small_disk(site["pi4"]) as data:
        site.submit(site.devices[0], compose(settled=counter(9801)), on="pi1")
        count_to(site, "settled", 9801, 3)
        before = ask(site, "settled", 9801)
        # By hand, because the balancer may prefer another device.
        told = site["pi1"].poise("move", "settled", "pi4", check=False)
        assert told.returncode != 0 and "disk is full" in told.stderr, told
        refused = wait_until("the move is refused", lambda: outcome(site, "settled", "refused"))
        assert refused["to"] == "pi4" and "disk is full" in refused["reason"], refused
        assert 'poise_http_problems_total{problem="disk-full"}' in site["pi4"].get("migrator", "/metrics")
        single_copy(site, "settled")
        assert ask(site, "settled", 9801) == before
        remove(site, "settled")

        def fill_and_ask_health():
            # Again and again, because Docker may still free space of the removed apps.
            with open(os.path.join(data, "rest"), "ab", buffering=0) as rest, contextlib.suppress(OSError):
                while True:
                    rest.write(bytes(1 << 20))
            return "".join(site["pi4"].service(name, "health", check=False).stdout for name in ("gossip", "planner"))

        def is_out_of_space():
            # planner goes on while blocks fit into the files that it has. These blocks are large, and no device may run the app, so they come quickly.
            large = counter(9805, environment={name: os.urandom(2_000).hex() for name in "ABCDEFGH"},
                            deploy={"placement": {"constraints": ["node.labels.nowhere==1"]}})
            site.submit(site.devices[0], compose(large=large))
            return "the disk is full" in fill_and_ask_health()

        wait_until("planner warns", lambda: re.search("only 0 MiB are free|the disk is full", fill_and_ask_health()))
        wait_until("a service says that it waits for space", is_out_of_space)
        assert site["pi4"].pid("poise-planner"), "planner has ended, and Docker can't start it on a full disk"
        remove(site, "large")
        height = json.loads(site["pi1"].get("planner", "/chain/head"))["height"]
        os.remove(os.path.join(data, "rest"))
        wait_until("the device has all blocks again", lambda: site.common_head()[0] >= height)


@contextlib.contextmanager
def small_disk(device, size_mib=1_000, left_mib=100):
    """Puts the device's Docker data on a nearly full disk while the context lasts."""
    data = os.path.join(lab_folder(), device.name, "docker")
    aside = f"{data}.aside"
    device.restart(lambda: (os.rename(data, aside), os.mkdir(data),
                            run("mount", "-t", "tmpfs", "-o", f"size={size_mib}m", "small-disk", data),
                            run("cp", "-a", f"{aside}/.", data)))
    free = shutil.disk_usage(data).free >> 20
    run("fallocate", "-l", f"{free - left_mib}m", os.path.join(data, "filler"))
    try:
        yield data
    finally:
        os.remove(os.path.join(data, "filler"))
        # Keep what was written meanwhile: gossip must never forget what it has signed.
        device.restart(lambda: (shutil.rmtree(aside), os.mkdir(aside), run("cp", "-a", f"{data}/.", aside),
                                run("umount", data), os.rmdir(data), os.rename(aside, data)))

"""A service of Poise is replaced by a program that shares no code with it."""

import json
import sys

from emulated_site import LAB, ROOT, run, wait_until
from fixture import balance_small_loads, compose, count_to, counter, move_of, remove, single_copy, where

EXAMPLE = "compose/example-monitor"
SETTINGS = {"POISE_LABELS": "floor=2,camera=", "POISE_DATA": "/srv/apps"}
BUSY = {f"busy{number}": 9410 + number for number in range(3)}
PERCENT_OF_CORE = 25


def sample(device):
    return json.loads(device.get("monitor", "/load/latest"))


def build_example(device):
    """With the demo's image as its base, which has Python."""
    pack = f'tar -C "$0" -c {EXAMPLE} Sources/monitor/openapi.yaml | "$@"'
    run("bash", "-o", "pipefail", "-c", pack, ROOT, LAB, "exec", device.name, "docker", "build",
        "--build-arg", "BASE=poise/demo:dev", "-t", "poise/monitor:example", "-f", f"{EXAMPLE}/Dockerfile", "-")


def monitor_in_python(site):
    """A monitor in Python takes the place of Poise's own on one device, and the site balances by its figures"""
    first, device = site["pi1"], site["pi2"]
    device.install(site.count, **SETTINGS)
    ours = wait_until("Poise's monitor has a sample", lambda: sample(device))
    build_example(device)
    device.install(site.count, tags={"monitor": "example"}, **SETTINGS)
    try:
        theirs = wait_until("the example has a sample", lambda: sample(device))
        assert json.loads(device.get("monitor", "/health"))["version"] == "example"
        assert theirs["capacity"] == ours["capacity"]
        assert set(theirs["facts"].pop("features")) >= set(ours["facts"].pop("features"))
        # The contract lets a monitor leave out what is plugged in.
        del ours["facts"]["attachments"]
        assert theirs["facts"] == ours["facts"], (theirs["facts"], ours["facts"])
        socket = f"/proc/{device.status()['pid']}/root/var/lib/docker/volumes/poise_monitor-socket/_data/monitor.sock"
        run(sys.executable, f"{ROOT}/scripts/test-api", "--socket", socket, "monitor", timeout=1800)
        check_balance(site, first, device)
        wait_until("doctor finds nothing wrong", lambda: device.poise("doctor"))
    finally:
        device.install(site.count)
    assert json.loads(wait_until("ours is back", lambda: device.get("monitor", "/health")))["version"] != "example"


def check_balance(site, first, device):
    """Only the example measures the apps, which declare no load. Without its figures nothing would move."""
    def is_measured():
        load = site.apps()["busy0"].get("cpuMillicores", 0)
        return PERCENT_OF_CORE * 6 < load < PERCENT_OF_CORE * 14

    first.poise("configure", "--margin-ppm", "1000000")
    site.submit(first, compose(**{app: counter(port, load=PERCENT_OF_CORE) for app, port in BUSY.items()}), device.name)
    counts = {app: count_to(site, app, port, 3) for app, port in BUSY.items()}
    assert {where(site, app) for app in BUSY} == {device.name}
    wait_until("the chain has the example's figure", is_measured)
    balance_small_loads(site)
    move = move_of(site, BUSY)
    assert (move["from"], move["cause"]) == (device.name, "balance"), move
    single_copy(site, move["app"])
    assert count_to(site, move["app"], BUSY[move["app"]], 0) == counts[move["app"]]
    remove(site, *BUSY)

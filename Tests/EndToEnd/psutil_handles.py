"""psutil knows a process by its start time, which each restore changes."""

import json
import pathlib
import signal
import subprocess
import sys
import tempfile
import time

import fixture
from damaged_files import without_power
from emulated_site import LAB, WAIT_SECONDS, wait_until
from process_site import CACHE

PROGRAM = pathlib.Path(__file__).parent / "clients" / "process_watcher.py"
#: The port of each app, by its version of psutil. Version 7.1 began to count from the boot, and not from 1970.
PORTS = {"7.0.0": 9046, "7.2.2": 9047}


def install_psutil(site):
    """Puts the versions into /opt/psutil on pi1, from their wheels."""
    folder = pathlib.Path(CACHE) / "-".join(["psutil", *PORTS])
    if not folder.exists():
        with tempfile.TemporaryDirectory(dir=CACHE) as work:
            subprocess.run([sys.executable, "-m", "venv", f"{work}/venv"], check=True)
            for version in PORTS:
                subprocess.run([f"{work}/venv/bin/pip", "install", "-q", "--only-binary=:all:", "--target",
                                f"{work}/files/psutil/{version}", f"psutil=={version}"], check=True)
            pathlib.Path(work, "files").rename(folder)
    archive = subprocess.run(["tar", "-C", folder, "-c", "psutil"], stdout=subprocess.PIPE, check=True).stdout
    subprocess.run([LAB, "exec", "pi1", "tar", "-xC", "/opt"], input=archive, check=True, timeout=WAIT_SECONDS)


def ask(site, port, path=""):
    answer = site["pi3"].exec("curl", "-sf", "-m", "20", f"http://127.0.0.1:{port}/{path}", check=False).stdout
    return json.loads(answer or "null")


def has_snapshots_since(site, moment):
    """A move leaves a standby behind that is young, but has no memory."""
    passed = 1_000 * (time.monotonic() - moment)
    return all(any(copy["age"] < passed for copy in site.apps()[f"v{port}.psutil"]["copies"]) for port in PORTS.values())


@fixture.cluster(count=3, LAB_UPTIME="0,30,1")
def psutil_handles_survive(site):
    """psutil still knows its own process and a child after moves and a failover"""
    install_psutil(site)
    services = {
        f"v{port}": {"image": "poise/demo:dev", "command": ["python3", "-c", PROGRAM.read_text(), version],
                     "ports": [f"{port}:8000"], "init": True, "volumes": ["./psutil:/opt/psutil:ro"],
                     "labels": {"poise.protect": "10s", "poise.failover": "0s"}}
        for version, port in PORTS.items()}
    site["pi1"].exec("sh", "-c", "cd /opt && cat >compose.yaml && poise up --on pi1",
                     stdin=json.dumps({"name": "psutil", "services": services}))
    before = {port: wait_until("it answers", lambda port=port: ask(site, port)) for port in PORTS.values()}
    assert all(report["running"] == ["self", "child"] and report["finds_child"] for report in before.values()), before

    for target in ("pi2", "pi1"):
        for port in PORTS.values():
            site["pi1"].poise("move", f"v{port}.psutil", target)
        assert {port: ask(site, port) for port in before} == before

    moved_at = time.monotonic()
    wait_until("the standbys get snapshots", lambda: has_snapshots_since(site, moved_at))
    with without_power(site, site["pi1"]):
        for port, report in before.items():
            assert wait_until("it answers again", lambda port=port: ask(site, port)) == report
            assert ask(site, port, "terminate") == -signal.SIGTERM

"""Programs that a checkpoint would harm: they are mended, waited for, or restarted, and never harmed in silence."""

import contextlib
import json
import pathlib
import time

import fixture
from damaged_files import without_power
from emulated_site import wait_until

PROGRAM = pathlib.Path(__file__).parent / "clients" / "fragile.py"
#: Each file system has the names of a folder in another order.
HARDWARE = {"LAB_CARD": "ext4:4g,xfs:4g,btrfs:4g"}
APP = "app.fragile"
#: Seconds. A wait that begins anew after a checkpoint is late by all the time before it.
LIMIT = 60
BEFORE_CHECKPOINT = 20


def up(site, program=PROGRAM, **labels):
    service = {"image": "poise/demo:dev", "command": ["python3", "-c", program.read_text()], "ports": ["9045:8000"],
               "init": True, "volumes": ["data:/data"], "labels": labels}
    project = {"name": "fragile", "services": {"app": service}, "volumes": {"data": {}}}
    site["pi1"].poise("up", "-", "--on", "pi1", stdin=json.dumps(project))
    return wait_until("it answers", lambda: ask(site, "started"))


def ask(site, path):
    return site["pi3"].exec("curl", "-sf", "-m", "120", f"http://127.0.0.1:9045/{path}").stdout


def refusal(site, target):
    done = site["pi1"].poise("move", APP, target, check=False)
    assert done.returncode != 0, done
    return done.stdout + done.stderr


def has_new_snapshot(site):
    return any(copy["age"] < 6_000 for copy in site.apps()[APP]["copies"])


@contextlib.contextmanager
def waits_keep_their_time(site):
    ask(site, f"begin_waits/{LIMIT}")
    time.sleep(BEFORE_CHECKPOINT)
    yield
    waited = json.loads(wait_until("all waits end", lambda: ask(site, "end_waits")))
    assert all(LIMIT <= seconds < LIMIT + BEFORE_CHECKPOINT for seconds in waited.values()), waited


def waits_and_folders_survive(site):
    started = up(site)
    assert ask(site, "protection_key") == "-1"
    ask(site, "follow")
    with waits_keep_their_time(site):
        for target in ("pi2", "pi1"):
            site["pi1"].poise("move", APP, target)

    ask(site, "spawn")
    for target in ("pi2", "pi3", "pi1", "pi3", "pi2", "pi1"):
        ask(site, "begin_scan/100")
        site["pi1"].poise("move", APP, target)
        assert [ask(site, path) for path in ("end_scan", "echo", "started")] == ["100 of 100", "line", started]

    ask(site, "begin_scan/3000")
    told = refusal(site, "pi2")
    assert "reading a folder" in told and "can't move live" not in told, told
    assert ask(site, "end_scan") == "3000 of 3000"
    site["pi1"].poise("move", APP, "pi2")


def marked_program_restarts(site):
    ask(site, "lock")
    assert "Lucene would refuse all writes" in refusal(site, "pi1")
    assert "Lucene" in site["pi1"].poise("explain", APP).stdout
    started = up(site, **{"poise.move": "live"})
    site["pi1"].poise("move", APP, "pi3")
    assert up(site) == started
    assert "Lucene would refuse all writes" in refusal(site, "pi1")
    site["pi1"].poise("move", APP, "pi1", "--restart")

    started = up(site, **{"poise.protect": "10s", "poise.failover": "0s"})
    ask(site, "lock")
    ask(site, "follow")
    with waits_keep_their_time(site):
        for is_new in (False, True) * 2:
            wait_until("the standby gets a snapshot", lambda new=is_new: has_new_snapshot(site) == new)
    assert ask(site, "echo") == "line"
    with without_power(site, site["pi1"]):
        assert wait_until("it answers again", lambda: ask(site, "started")) != started
        wait_until("the reason is told", lambda: "Lucene" in site["pi3"].poise("ps").stdout)


@fixture.cluster(count=3, **HARDWARE)
def fragile_programs(site):
    """Waits, vfork and an open folder survive checkpoints, and a program that remembers a file's identity restarts"""
    waits_and_folders_survive(site)
    marked_program_restarts(site)


@fixture.cluster(count=3, **HARDWARE)
def clock_of_another_kernel(site):
    """A program whose threads keep reading the clock survives moves and a failover between different kernels"""
    started = up(site, PROGRAM.with_name("clock_reader.py"), **{"poise.protect": "10s", "poise.failover": "0s"})
    for target in ("pi2", "pi3", "pi2", "pi1"):
        site["pi1"].poise("move", APP, target)
        assert ask(site, "started") == started
    for is_new in (False, True) * 2:
        wait_until("the standby gets a snapshot", lambda new=is_new: has_new_snapshot(site) == new)
    with without_power(site, site["pi1"]):
        assert wait_until("it answers again", lambda: ask(site, "started")) == started

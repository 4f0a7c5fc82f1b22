"""What a move does to an app, and what the site learns from it."""

import json

import fixture
from emulated_site import wait_until

#: Fails when its file has another inode than at its start, as it has after each live move.
BRITTLE = """
import os, pathlib, sys, time
file = pathlib.Path("/data/starts")
with file.open("a") as starts:
    starts.write("x")
inode = file.stat().st_ino
pathlib.Path("/tmp/healthy").touch()
while file.stat().st_ino == inode:
    time.sleep(0.2)
time.sleep(5)
os.remove("/tmp/healthy")
time.sleep(3600) if sys.argv[1] == "hangs" else sys.exit(7)
"""
CHECK = {"test": ["CMD", "test", "-e", "/tmp/healthy"], "interval": "2s", "retries": 2}
#: The settings of each app, and what the site must say of it.
BRITTLE_APPS = {
    "crashes": ({"restart": "always"}, "it crashed (exit code 7)"),
    "ends": ({}, "it crashed (exit code 7)"),
    "hangs": ({"healthcheck": CHECK}, "it turned unhealthy"),
}
#: The CPU quota of an app's cgroup, in version 1 or 2.
QUOTA = """
id=$(docker inspect -f '{{.Id}}' "poise-app-$1")
cat "/sys/fs/cgroup/cpu/docker/$id/cpu.cfs_quota_us" 2>/dev/null || cut -d' ' -f1 "/sys/fs/cgroup/docker/$id/cpu.max"
"""


def harmed_by_a_move(site):
    """An app that crashes or turns unhealthy after a move is started anew with its files, and moves live no more"""
    seat = site["pi1"]
    services = {
        name: {"image": "poise/demo:dev", "command": ["python3", "-c", BRITTLE, name], "init": True,
               "volumes": [f"{name}:/data"], **settings}
        for name, (settings, _) in BRITTLE_APPS.items()}
    project = {"name": "brittle", "services": services, "volumes": {name: {} for name in services}}
    seat.poise("up", "-", "--on", "pi1", stdin=json.dumps(project))
    for name, (_, symptom) in BRITTLE_APPS.items():
        app = f"{name}.brittle"
        seat.poise("move", app, "pi2")
        wait_until(f"{app} has started again with its file", lambda app=app: site["pi2"].exec(
            "docker", "exec", f"poise-app-{app}", "cat", "/data/starts").stdout == "xx")
        wait_until(f"{app} works", lambda app=app: site.apps()[app]["state"] == "running")
        assert symptom in seat.poise("explain", app).stdout
        assert f"this version of {app} no longer moves live" in seat.poise("doctor", check=False).stdout
        refused = seat.poise("move", app, "pi3", check=False)
        assert refused.returncode != 0 and "--restart" in refused.stderr, refused
        seat.poise("move", app, "pi3", "--restart")
    seat.poise("down", "-p", "brittle", "--volumes")


def rewriting_app_is_slowed(site):
    """An app that rewrites its memory is slowed down for a move, and gets its CPU time back also if migrator dies"""
    source = site["pi3"]
    app = fixture.ballast(64, 9047, load=30)
    app |= {"environment": {**app["environment"], "REWRITE": "1"}, "cpus": 0.9, "labels": {"poise.pause": "1ms"}}
    site.submit(site["pi1"], fixture.compose(rewriter=app), on=source.name)
    boot = fixture.ask(site, "rewriter", 9047)["boot"]
    assert "(poise.pause)" in site["pi1"].poise("explain", "rewriter").stdout

    def quota(device):
        return int(device.exec("sh", "-c", QUOTA, "sh", "rewriter").stdout)

    source.limit_network("100mbit")
    site["pi1"].exec("sh", "-c", "poise move rewriter pi4 >/dev/null 2>&1 &")
    wait_until("the app is slowed down", lambda: quota(source) <= 10_000)
    source.kill_service("migrator")
    wait_until("it has its own quota again", lambda: quota(site[site.apps()["rewriter"]["node"]]) == 90_000, 60)
    source.limit_network(None)
    if fixture.where(site, "rewriter") == source.name:
        site["pi1"].poise("move", "rewriter", "pi4")
    assert (quota(site["pi4"]), fixture.ask(site, "rewriter", 9047)["boot"]) == (90_000, boot)
    fixture.remove(site, "rewriter")

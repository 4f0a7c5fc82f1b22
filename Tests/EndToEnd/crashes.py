"""Crashes and power cuts: of the Docker engine and of a whole device. Tests/Household has those during a move."""

import json
import time

from emulated_site import wait_until
from fixture import ask, compose, count_to, counter, move_and_compare, remove, single_copy, where


def engine_restart(site):
    """With Docker's setting live-restore, an app keeps its memory when its engine restarts, for example for an update, or crashes"""
    # They have different versions of Docker.
    for device in site.devices[:2]:
        restart_engine_of(site, device)


def restart_engine_of(site, device):
    file = "/etc/docker/daemon.json"
    settings = json.loads(device.exec("cat", file).stdout) | {"live-restore": True}
    device.exec("sh", "-c", f"cat >{file} && kill -HUP $(cat /run/docker.pid)", stdin=json.dumps(settings))
    wait_until("Docker has the setting", lambda: "true" in device.exec("docker", "info", "-f", "{{.LiveRestoreEnabled}}").stdout)
    site.submit(device, compose(steady=counter(9831)), on=device.name)
    count_to(site, "steady", 9831, 4)
    before = ask(site, "steady", 9831)
    for signal in ("TERM", "KILL"):
        services = [device.pid(f"poise-{service}") for service in ("monitor", "migrator")]
        device.exec("sh", "-c", f"kill -{signal} $(cat /run/docker.pid)")
        # They need Docker's new socket.
        wait_until("monitor and migrator have started again", lambda: all(
            device.pid(f"poise-{service}") not in (0, old) for service, old in zip(("monitor", "migrator"), services)))
        wait_until("all devices hold the same chain", site.common_head)
        single_copy(site, "steady")
        after = ask(site, "steady", 9831)
        assert after == before, f"{before} became {after}"
    move_and_compare(site, "steady", "pi3")
    assert ask(site, "steady", 9831) == before, "it has lost its memory in the move"
    remove(site, "steady")


def protected_app(site):
    """A protected app goes on with its memory and its volume when its device loses its power"""
    rest, lost = site["pi1"], site["pi4"]
    guarded = counter(9611, labels={"poise.protect": "10s"}, volumes=["guarded:/data"])
    # Of this one only the volume is copied. It must not move to balance the load before its device is lost.
    labels = {"poise.protect": "volumes 10s", "poise.move": "cold"}
    store = counter(9612, labels=labels, volumes=["store:/data"])
    site.submit(rest, json.dumps({"services": {"guarded": guarded}, "volumes": {"guarded": {}}}), on="pi3")
    site.submit(rest, json.dumps({"services": {"store": store}, "volumes": {"store": {}}}), on="pi4")
    count_to(site, "store", 9612, 3)
    lost.exec("docker", "exec", "poise-app-store", "sh", "-c", "echo 3 >/data/count")
    copied_since(site, "store", time.monotonic())
    copied_since(site, "guarded", 0)
    # Now it stays there for a minute: an app that has just moved isn't moved again to balance the load.
    rest.poise("move", "guarded", "pi4")
    # The next copies have only what has changed.
    for count in (5, 9):
        count_to(site, "guarded", 9611, count)
        lost.exec("docker", "exec", "poise-app-guarded", "sh", "-c", f"echo {count} >/data/count")
        copied_since(site, "guarded", time.monotonic())
    before = ask(site, "guarded", 9611)
    site.lab("kill", "pi4")
    lost.down = True
    for app, count in (("guarded", "9\n"), ("store", "3\n")):
        wait_until(f"{app} runs elsewhere",
                   lambda: (lambda row: row["phase"] == "running" and row["node"] != "pi4")(site.apps(rest)[app]))
        row = site.apps(rest)[app]
        assert "failed over to a snapshot" in row["reason"], row
        found = site[row["node"]].exec("docker", "exec", f"poise-app-{app}", "cat", "/data/count").stdout
        assert found == count, f"the volume of {app} has {found}"
        rest.poise("volumes", "accept-loss", app)
    assert ask(site, "guarded", 9611) == before, "it has lost its memory"
    assert ask(site, "store", 9612)["count"] == 0, "it was not started anew"
    site.lab("boot", "pi4")
    lost.down = False
    wait_until("all four hold the same chain again", site.common_head)
    single_copy(site, "guarded")
    assert ask(site, "guarded", 9611) == before and where(site, "guarded") != "pi4"
    # The restored app can be saved and restored again.
    wait_until("pi4 takes apps again", lambda: all(node["present"] and node["movesRunningApps"] for node in rest.json("planner", "nodes")))
    rest.poise("move", "guarded", "pi4")
    assert ask(site, "guarded", 9611) == before and where(site, "guarded") == "pi4"
    # A move to the standby exchanges the roles of the two devices.
    copied_since(site, "guarded", time.monotonic())
    rest.poise("move", "guarded", site.apps(rest)["guarded"]["copies"][0]["node"])
    standbys = wait_until("it has a standby again", lambda: site.apps(rest)["guarded"]["copies"], seconds=30)
    assert [copy["node"] for copy in standbys] == ["pi4"] and ask(site, "guarded", 9611) == before, standbys
    remove(site, "guarded", "store")


def copied_since(site, app, start):
    """Waits for a copy that was begun after `start`."""
    def copied():
        copy = site.apps(site["pi1"])[app]["copies"]
        # A copy takes a few seconds.
        return copy and time.monotonic() - copy[0]["age"] / 1000 > start + 5
    wait_until(f"{app} is copied to another device", copied)


def power_cut(site):
    """Apps of a device that loses its power run elsewhere, and only there once it is back"""
    site.submit(site.devices[0], compose(orphan=counter(9601)), on="pi4")
    where(site, "orphan")
    site.lab("kill", "pi4")
    site["pi4"].down = True
    rest = site["pi1"]
    wait_until("the app runs elsewhere",
               lambda: (lambda row: row["phase"] == "running" and row["node"] != "pi4")(site.apps(rest)["orphan"]))
    site.lab("boot", "pi4")
    site["pi4"].down = False
    wait_until("all four hold the same chain again", site.common_head)
    single_copy(site, "orphan")
    remove(site, "orphan")

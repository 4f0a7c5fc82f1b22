"""Devices that are cut off from the others, and come back."""

import json

from crashes import copied_since
from emulated_site import wait_until
from fixture import ask, compose, count_to, counter, quorum_warning, remove, single_copy, where


def partition_and_heal(site):
    """A device that was cut off rejoins: one chain, and one copy of each app"""
    site.submit(site.devices[0], compose(lonely=counter(9201)), on="pi4")
    where(site, "lonely")
    site.lab("cut", "pi4")
    rest = site["pi1"]
    wait_until("the lost device's app runs elsewhere", lambda: moved_away(site, rest))
    rest.wait_for_blocks("the other three go on committing blocks", 2)
    site.lab("heal")
    wait_until("all four hold the same chain again", site.common_head)
    single_copy(site, "lonely")
    remove(site, "lonely")


def isolation_policies(site):
    """poise.isolated: on a device that is cut off, an app with `freeze` is paused and one with `run` goes on. All keep their memory"""
    lost, rest = site["pi4"], site["pi1"]
    # None may be moving when the network is cut.
    frozen = counter(9211, labels={"poise.isolated": "freeze", "poise.move": "never"})
    eager = counter(9212, labels={"poise.isolated": "run", "poise.move": "never"})
    patient = {"poise.protect": "volumes 10s", "poise.failover": "1h", "poise.move": "never"}
    copied = counter(9213, labels=patient, volumes=["copied:/data"])
    site.submit(rest, json.dumps({"services": {"careful": frozen, "eager": eager, "copied": copied},
                                  "volumes": {"copied": {}}}), on="pi4")
    copied_since(site, "copied", 0)
    before = {}
    for app, port in (("careful", 9211), ("eager", 9212), ("copied", 9213)):
        count_to(site, app, port, 5)
        before[app] = ask(site, app, port)
    lost.exec("docker", "exec", "poise-app-copied", "sh", "-c", "echo newer >/data/file")
    site.lab("cut", "pi4")
    wait_until("careful runs elsewhere", lambda: moved_away(site, rest, "careful"), every=0.1)
    assert container_state(lost, "careful") == "paused", "it runs twice"
    wait_until("eager runs elsewhere", lambda: moved_away(site, rest, "eager"))
    assert "which has its newest writes" in site.apps(rest)["copied"]["reason"]
    assert container_state(lost, "eager") == "running", "the run app goes on until its device is back"
    health = wait_until("its planner's health names who is missing", lambda: quorum_warning(lost))
    assert "pi1" in health and "apps stay where they are" in health, health
    reachable = {node["name"]: node["reachable"] for node in lost.nodes()}
    assert reachable["pi4"] and not reachable["pi1"], reachable
    site.lab("heal")
    wait_until("all four hold the same chain again", site.common_head)
    for app, port in (("careful", 9211), ("eager", 9212), ("copied", 9213)):
        wait_until(f"{app} is back where its memory is", lambda: where(site, app) == "pi4")
        single_copy(site, app)
        assert ask(site, app, port) == before[app], f"{app} has lost its memory"
    assert lost.exec("docker", "exec", "poise-app-copied", "cat", "/data/file").stdout == "newer\n"
    remove(site, *before)


def one_history(site):
    """After a failover an app keeps its new writes, and those that it lacks are named and kept"""
    rest = site["pi1"]
    labels = {"poise.protect": "volumes 1h", "poise.failover": "10s", "poise.move": "cold"}
    app = counter(9214, labels=labels, volumes=["diary:/data"])
    site.submit(rest, json.dumps({"services": {"diary": app}, "volumes": {"diary": {}}}), on="pi4")

    def inside(*command):
        # Docker refuses while a snapshot pauses the app.
        line = ("docker", "exec", "poise-app-diary", *command)
        return wait_until("diary runs a command", lambda: site[where(site, "diary")].exec(*line)).stdout.split()

    def is_told():
        return ["They are on the disk of pi4" in rest.poise(command, check=False).stdout for command in ("ps", "doctor")]

    def set_aside():
        rows = json.loads(rest.poise("volumes", "--json").stdout)["data"]
        return [(row["device"], row["id"].split("-")[0]) for row in rows if row["apps"] == ["diary"] and "id" in row]

    copied_since(site, "diary", 0)
    inside("touch", "/data/before")
    site.lab("cut", "pi4")
    wait_until("diary runs elsewhere", lambda: moved_away(site, rest, "diary"))
    inside("touch", "/data/after")
    site.lab("heal")
    wait_until("all four hold the same chain again", site.common_head)
    single_copy(site, "diary")
    wait_until("it moves back by hand", lambda: rest.poise("move", "diary", "pi4"))
    assert inside("ls", "/data") == ["after"] and all(is_told())
    wait_until("the lost writes are kept", lambda: set_aside() == [("pi4", "exchanged")])
    rest.poise("volumes", "bring-back", "diary", "--on", "pi4", "--yes")
    assert inside("ls", "/data") == ["before"] and not any(is_told())
    # pi4 still has the app's earlier container, which must not keep the files in their place.
    wait_until("it moves on", lambda: rest.poise("move", "diary", "pi2"))
    wait_until("pi4 keeps only the state of the other history", lambda: set_aside() == [("pi4", "exchanged")])
    rest.poise("move", "diary", "pi4")
    assert inside("ls", "/data") == ["before"]
    remove(site, "diary")


def container_state(device, app):
    return device.exec("docker", "inspect", "-f", "{{.State.Status}}", f"poise-app-{app}", check=False).stdout.strip()


def moved_away(site, device, app="lonely"):
    row = site.apps(device).get(app)
    return row and row["phase"] == "running" and row.get("node") not in (None, "pi4")

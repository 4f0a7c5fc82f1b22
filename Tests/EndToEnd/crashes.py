"""Crashes and power cuts: of the Docker engine and of a whole device. Tests/Household has those during a move."""

import base64
import json
import time

from card_site import log_of, path_on
from emulated_site import SERVICES, run, wait_until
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


def orphaned_containers(site):
    """Containers that Docker takes for ended while they still run are killed, and then run once"""
    device = site["pi1"]
    apps = {"kept": counter(9841, restart="always"), "once": counter(9842, restart="no")}
    site.submit(device, compose(**apps), on=device.name)
    for app in apps:
        where(site, app)
    for name in ("poise-app-kept", *(f"poise-{service}" for service in SERVICES)):
        orphan = report_false_exit(device, name)
        wait_until(f"the orphan of {name} has ended", lambda: orphan not in processes(device, name), seconds=180)
        wait_until(f"{name} runs, and only once", lambda: runs_steadily(device, name), seconds=300)
    assert ask(site, "kept", 9841)["count"] == 0
    # Docker never starts this one again, so only migrator can end it.
    report_false_exit(device, "poise-app-once")
    wait_until("the app that Docker lists as exited has ended", lambda: not processes(device, "poise-app-once"))
    remove(site, *apps)


def stale_endpoint(site):
    """An app and a service start again although Docker could not delete their network endpoints, as on a full disk"""
    # They have different versions of Docker.
    for device in site.devices[:2]:
        site.submit(device, compose(stale=counter(9843, restart="always")), on=device.name)
        where(site, "stale")
        containers = {name: inspect(device, name, "{{.Id}}") for name in ("poise-app-stale", "poise-consensus")}
        database = path_on(device, device.exec("docker", "info", "-f", "{{.DockerRootDir}}").stdout.strip()) / "network/files/local-kv.db"
        run("chattr", "+i", str(database))
        try:
            for name in containers:
                device.exec("sh", "-c", f"kill -KILL {device.pid(name)}")
            # With Docker 26 it fails half way through the removal of the endpoint.
            wait_until("a first restart has failed", lambda: "restart stale/" in log_of(device))
            wait_until("Docker has given up on the service", lambda: inspect(device, containers["poise-consensus"], "{{.State.Error}}"))
        finally:
            run("chattr", "-i", str(database))
        for name, container in containers.items():
            wait_until(f"{name} runs again", lambda: inspect(device, container, "{{.Name}} {{.State.Status}}") == f"/{name} running")
        assert ask(site, "stale", 9843)["count"] == 0
        remove(site, "stale")


def report_false_exit(device, name):
    """Has containerd tell Docker that a running container has exited, as a late event does. Returns its process ID."""
    container, pid = inspect(device, name, "{{.Id}}"), device.pid(name)
    event = protobuf(container.encode(), container.encode())
    message = base64.b64encode(protobuf(b"containerd.events.TaskExit", event)).decode()
    publish = ("base64 -d | containerd --address /run/docker/containerd/containerd.sock publish --topic /tasks/exit "
               "--namespace $(ls /run/docker/runtime-runc)")
    ended = inspect(device, name, "{{.State.FinishedAt}}")
    device.exec("sh", "-c", publish, stdin=message)
    wait_until("Docker believes the event", lambda: inspect(device, name, "{{.State.FinishedAt}}") != ended)
    return pid


def protobuf(*fields):
    """A message of Protocol Buffers whose first fields are these strings, each of less than 16 KiB."""
    return b"".join(bytes([number << 3 | 2, len(field) & 0x7F | 0x80, len(field) >> 7]) + field
                    for number, field in enumerate(fields, 1))


def inspect(device, name, fields):
    return device.exec("docker", "inspect", "-f", fields, name).stdout.strip()


def processes(device, name):
    """Those in the container's cgroup, whatever Docker says."""
    search = f"grep -ls {inspect(device, name, '{{.Id}}')} /proc/[0-9]*/cgroup"
    return [int(path.split("/")[2]) for path in device.exec("sh", "-c", search, check=False).stdout.split()]


def runs_steadily(device, name):
    """In a restart loop, a container is listed as running only until Docker has handled the previous exit."""
    pid = device.pid(name)
    time.sleep(10)
    return inspect(device, name, "{{.State.Status}} {{.State.Pid}}") == f"running {pid}"


def protected_app(site):
    """A protected app goes on with its memory and its volume when its device loses its power"""
    def inside(device, app, script):
        # Docker refuses that while a snapshot pauses the app.
        return wait_until(f"{app} runs a command", lambda: device.exec("docker", "exec", f"poise-app-{app}", "sh", "-c", script))

    rest, lost = site["pi1"], site["pi4"]
    guarded = counter(9611, labels={"poise.protect": "10s"}, volumes=["guarded:/data"])
    # Of this one only the volume is copied. It must not move to balance the load before its device is lost.
    labels = {"poise.protect": "volumes 10s", "poise.move": "cold"}
    store = counter(9612, labels=labels, volumes=["store:/data"])
    site.submit(rest, json.dumps({"services": {"guarded": guarded}, "volumes": {"guarded": {}}}), on="pi3")
    site.submit(rest, json.dumps({"services": {"store": store}, "volumes": {"store": {}}}), on="pi4")
    count_to(site, "store", 9612, 3)
    inside(lost, "store", "echo 3 >/data/count")
    copied_since(site, "store", time.monotonic())
    copied_since(site, "guarded", 0)
    # Now it stays there for a minute: an app that has just moved isn't moved again to balance the load.
    rest.poise("move", "guarded", "pi4")
    # The next copies have only what has changed.
    for count in (5, 9):
        count_to(site, "guarded", 9611, count)
        inside(lost, "guarded", f"echo {count} >/data/count")
        copied_since(site, "guarded", time.monotonic())
    before = ask(site, "guarded", 9611)
    site.lab("kill", "pi4")
    lost.down = True
    for app, count in (("guarded", "9\n"), ("store", "3\n")):
        wait_until(f"{app} runs elsewhere",
                   lambda: (lambda row: row["phase"] == "running" and row["node"] != "pi4")(site.apps(rest)[app]))
        row = site.apps(rest)[app]
        assert "failed over to a snapshot" in row["reason"], row
        found = inside(site[row["node"]], app, "cat /data/count").stdout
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
    wait_until("pi4 takes apps again", lambda: all(node["present"] and node["movesRunningApps"] for node in rest.nodes()))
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

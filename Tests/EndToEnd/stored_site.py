#!/usr/bin/env python3
"""stored_site.py [FORMAT...]: opens what sites of the earlier formats have stored. Every later release must read it whole.

`stored/format-N.tar.xz` has the data of some devices, stopped while they ran apps that had been moved and copied. `stored/format-N.json`
has what the commands of that release printed just before. The services run as processes of this machine, without Docker.

From format 3 on, each device also has a folder `root` with the apps' data and the restic repository, and the JSON file
has the recovery key. stored_data.py uses them. All keys were made for these tests.
`stored/format-N.backup.gz` are files of `poise backup`, which stored_data.py and volumes.py restore. The volumes of formats 1
and 2 are not stored: update.py has those releases make them.

`5-snapshot` is the site of format 5 after version 0.4.0 has gone on with it, without Docker, until it had stored a snapshot.
"""

import argparse
import json
import os
import socket
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import _search_path  # noqa: F401
from emulated_site import wait_until
from process_site import ProcessSite, free_ports, program

HERE = os.path.dirname(os.path.abspath(__file__))

FORMATS = ("1", "2", "3", "4", "5", "5-snapshot")
#: They depend on the loads, connections and clocks of the moment.
OF_THE_MOMENT = {"age", "bandwidth", "cpuMillicores", "loadMillicores", "memory", "present", "reachable", "saved", "score", "stuck"}


class StoredSite(ProcessSite):
    """Processes that go on with the stored data."""

    def __init__(self, disk, stored, devices):
        self.devices = devices
        super().__init__(disk, len(devices))
        subprocess.run(["tar", "-xJf", f"{stored}.tar.xz", "-C", self.disk], check=True)

    def state(self, member, service):
        return os.path.join(self.disk, self.devices[member], service)

    def settings_of(self, member):
        with open(os.path.join(self.state(member, "gossip"), "access")) as file:
            operator = json.load(file)["operatorKey"]
        return {"POISE_NAME": self.devices[member], "POISE_OPERATOR": operator}

    def show(self, member, *arguments):
        """What `poise` prints as JSON."""
        done = subprocess.run(self.poise(member, *arguments, "--json"), capture_output=True, text=True, check=False)
        assert done.returncode == 0, done.stderr
        return json.loads(done.stdout)

    def show_moves(self, member):
        """What migrator has stored. It runs without planner, so that it changes nothing on this machine, and doesn't know the names of devices."""
        run = os.path.join(self.directory, f"alone{member}")
        os.makedirs(run)
        docker = os.path.join(run, "docker.sock")
        # It exists, but nobody listens.
        with socket.socket(socket.AF_UNIX) as one:
            one.bind(docker)
        environment = {"PATH": os.environ["PATH"], "POISE_RUN": run, "POISE_STATE": self.state(member, "migrator"),
                       "POISE_DOCKER_SOCKET": docker, "POISE_MIGRATOR_PORT": str(free_ports(1)[0])}
        log = Path(run, "migrator.log")
        with log.open("w") as output:
            process = subprocess.Popen([*program("migrator"), "run"], env=environment, stdin=subprocess.DEVNULL, stdout=output, stderr=output)
        try:
            # Its socket exists a moment before it listens.
            wait_until("migrator listens", lambda: f"listening on {run}" in log.read_text() or process.poll() is not None, every=0.05)
            done = subprocess.run([*program("migrator"), "moves", "--json"], env=environment, capture_output=True, text=True, check=False)
            assert done.returncode == 0, done.stderr + log.read_text()
            return json.loads(done.stdout)
        finally:
            process.kill()
            process.wait()


def lasting(value, but=OF_THE_MOMENT):
    if isinstance(value, list):
        return [lasting(each, but) for each in value]
    if isinstance(value, dict):
        return {key: lasting(each, but) for key, each in value.items() if key not in but}
    return value


def before_report(app):
    """Without Docker, the device soon reports that its containers are missing. That is not part of what it stored."""
    if app["state"] != "missing":
        return app
    reason = app["reason"].removesuffix(f"{app['node']} reports no running container of it").removesuffix("; ")
    return app | {"state": "running", "reason": reason}


def known(value, model):
    """A value without the fields that the earlier release didn't have."""
    if isinstance(value, list) and isinstance(model, list):
        return [known(each, like) for each, like in zip(value, model)] + value[len(model):]
    if isinstance(value, dict) and isinstance(model, dict):
        return {key: known(each, model[key]) for key, each in value.items() if key in model}
    return value


def compare(what, found, expected):
    found = known(found, expected)
    assert found == expected, f"{what} differ:\nfound    {json.dumps(found)}\nexpected {json.dumps(expected)}"


def go_on(site: StoredSite, told: dict) -> None:
    """All devices raise the format together. What each has stored then is valid, and opens again."""
    members, height = range(site.count), site.height(0)
    for member in members[1:]:
        site.launch(member)
    for member in members:
        site.play_migrator(member)

    def is_raised(member: int) -> bool:
        head = site.ask(member, "planner", "/chain/head")
        return head["height"] > height + 2 and head["format"] == site.FORMAT

    wait_until("the site goes on with its chain, in the newest format", lambda: all(map(is_raised, members)))
    for member in members:
        site.kill(member)
    for member in members:
        assert site.show(member, "chain", "verify", "--from", site.state(member, "planner"))["height"] > height
    site.launch(0)
    wait_until("the first device has read its chain again", lambda: is_raised(0))
    assert [app["name"] for app in site.show(0, "ps")] == [app["name"] for app in told["apps"]]


def check(stored):
    with open(f"{stored}.json") as file:
        told = json.load(file)
    devices = sorted(told["moves"])
    with tempfile.TemporaryDirectory(prefix="poise-stored.") as disk:
        site = StoredSite(disk, stored, devices)
        try:
            # One device alone has no quorum, so nothing changes while it is read.
            site.launch(0)
            wait_until("the first device has read its chain", lambda: site.height(0) >= told["blocks"][-1]["height"])
            apps = [before_report(app) for app in site.show(0, "ps")]
            compare("the apps", lasting(apps), lasting(told["apps"]))
            compare("the nodes", lasting(site.show(0, "nodes")), lasting(told["nodes"]))
            if "viewers" in told:
                compare("the viewers", site.show(0, "web", "--list"), told["viewers"])
            for block in told["blocks"]:
                compare(f"the fields of block {block['height']}",
                        site.show(0, "chain", "show", "--height", str(block["height"])), [block])
            for member, name in enumerate(devices):
                compare(f"the moves of {name}", lasting(site.show_moves(member), {"from", "to"}), lasting(told["moves"][name], {"from", "to"}))
            go_on(site, told)
        finally:
            site.remove()


def leave_network(formats):
    """The stored sites know addresses of devices and of a receiver of alerts. Only loopback is left, if this user may make a namespace."""
    alone = ["unshare", "--net", *([] if os.geteuid() == 0 else ["--map-root-user"]), "sh", "-c", 'ip link set lo up && exec "$@"', "sh"]
    if subprocess.run([*alone, "true"], capture_output=True, check=False).returncode == 0:
        os.execvp("unshare", [*alone, sys.executable, os.path.abspath(__file__), "--alone", *formats])


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("formats", nargs="*", default=FORMATS, metavar="FORMAT")
    parser.add_argument("--alone", action="store_true", help=argparse.SUPPRESS)
    options = parser.parse_args()
    if not options.alone:
        leave_network(options.formats)
    # Each site mostly waits for its next blocks.
    with ThreadPoolExecutor(2) as pool:
        checks = [pool.submit(check, os.path.join(HERE, "stored", f"format-{name}")) for name in options.formats]
        for name, done in zip(options.formats, checks):
            done.result()
            print(f"the stored site of format {name} opens whole, and goes on in the newest format")


if __name__ == "__main__":
    main()

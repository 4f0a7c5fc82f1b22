"""Apps with a USB stick. Device nodes with the numbers of /dev/zero and /dev/urandom stand for it."""

import json
import sys
import time

import fixture
from always import ALWAYS, places
from counting_client import CountingClient, redis
from emulated_site import wait_until

STICK = "/dev/serial/by-id/usb-Example_Zigbee_0001-if00-port0"
CLUSTER = {"POISE_PATHS": f"{STICK},/dev/ttyUSB0"}
APP = "hub.home"
PORT = 9760
#: After this time the cluster takes two sticks with one ID for two.
TWIN_MILLISECONDS = 10_000
#: The minor numbers of ttyUSB0 and ttyUSB1.
MINORS = (5, 9)
PLUG = f"mknod /dev/ttyUSB$0 c 1 $1; mkdir -p /dev/serial/by-id; ln -s ../../ttyUSB$0 {STICK}"
PULL = "rm -rf /dev/ttyUSB? /dev/serial"


def plug(device, number=0):
    device.exec("sh", "-ec", PLUG, str(number), str(MINORS[number]))


def pull(device):
    device.exec("sh", "-c", PULL)


def pull_and_crash(device):
    """Most programs end when their stick is gone."""
    pull(device)
    device.exec("docker", "exec", f"poise-app-{APP}", "redis-cli", "shutdown", check=False)


def up(site, path=STICK, **more):
    """The client's device never has the app or its standby."""
    hub = redis(PORT, "pairings", devices=[f"{path}:/dev/ttyACM0"], deploy={"placement": {"constraints": ["node.hostname != pi4"]}}, **more)
    site["pi4"].poise("up", "-", stdin=json.dumps({"name": "home", "services": {"hub": hub}, "volumes": {"pairings": {}}}))


def row(site):
    return site.apps(site["pi4"])[APP]


def hardware_of(device, asked):
    return json.loads(asked.get("planner", "/nodes/facts"))[device.name]["attachments"]["hardware"]


def block_time(device):
    return json.loads(device.get("planner", "/chain/head"))["now"]


def has_stick(device, number=0):
    found = device.exec("docker", "exec", f"poise-app-{APP}", "stat", "-c", "%T", "/dev/ttyACM0", check=False)
    return found.stdout.strip() == str(MINORS[number])


def problems(site):
    entries = json.loads(site["pi4"].poise("doctor", "--json", check=False).stdout)
    return {entry["id"]: json.dumps(entry) for entry in entries if entry.get("id")}


def doctor_says(site, *words):
    wait_until(f"doctor says {words}", lambda: all(word in problems(site).get(f"hardware/{APP}", "") for word in words))


def answers_after_plugging(what, device, client, number=0):
    """Prints the time from plugging the stick in to the first write that the app confirms with it."""
    began = time.monotonic()
    plug(device, number)
    wait_until(f"the app has the stick of {device.name}", lambda: has_stick(device, number), every=0.2)
    client.wait_for_writes()
    print(f"{what}: the app has answered after {time.monotonic() - began:.1f} s", file=sys.stderr, flush=True)
    client.check()


@fixture.cluster(**CLUSTER)
def app_follows_its_stick(site):
    """An app goes with its data to the device that has its stick, if it runs or has crashed, and not after a loose contact"""
    pi1, pi2, pi3, outside = site.devices
    plug(pi2)
    up(site)
    with CountingClient(outside, PORT, answer_timeout=1) as client:
        pull(pi2)
        doctor_says(site, f"pi2 has no {STICK}", "pi1, pi2, pi3")
        assert STICK in row(site)["reason"]
        client.wait_for_writes()
        answers_after_plugging("the same device, with another number", pi2, client, 1)

        pull(pi2)
        incarnation = row(site)["incarnation"]
        pi3.exec("sh", "-c", f"for _ in $(seq 12); do {PLUG}; sleep 0.9; {PULL}; sleep 0.1; done", "0", "5")
        assert (row(site)["node"], row(site)["incarnation"]) == ("pi2", incarnation)
        answers_after_plugging("a running app without a standby", pi3, client)
        wait_until("the move is known", lambda: "its hardware is here" in row(site)["reason"])

        pull_and_crash(pi3)
        answers_after_plugging("an app that has just crashed", pi2, client)
        wait_until("the move is known", lambda: row(site)["phase"] == "running")
        pull_and_crash(pi2)
        wait_until("the app can't start", lambda: row(site)["phase"] == "pending")
        answers_after_plugging("a pending app without a standby", pi1, client)
    fixture.single_copy(site, APP)
    assert f"hardware/{APP}" not in problems(site)


@fixture.cluster(**CLUSTER)
def stick_outlives_its_device(site):
    """The stick of a dead device brings the app and all confirmed writes to its standby, or to a third device"""
    able = site.devices[:3]
    plug(able[1])
    up(site, labels=ALWAYS)
    with CountingClient(site["pi4"], PORT, answer_timeout=1) as client:
        source, standby = places(site, APP)
        pull(source)
        answers_after_plugging("a running app, to its standby", standby, client)
        for to_standby in (True, False):
            source, standby = places(site, APP)
            client.wait_for_writes()
            source.go_dark()
            doctor_says(site, f"{STICK} is on {source.name}, which is silent")
            target = standby if to_standby else next(device for device in able if device not in (source, standby))
            answers_after_plugging(f"a dead device, to {'its standby' if to_standby else 'a third one'}", target, client)
            site.lab("boot", source.name)
            pull(source)
            wait_until("all devices hold the same chain again", site.common_head)
            fixture.single_copy(site, APP)
            client.wait_for_writes()
            client.check()
            assert row(site)["node"] == target.name and f"lost-writes/{APP}" not in problems(site)


@fixture.cluster(**CLUSTER)
def hardware_is_not_guessed(site):
    """An app stays if another device has the same ttyUSB0 or a second stick with its ID, and doctor names the command"""
    pi1, pi2, pi3, outside = site.devices
    plug(pi2)
    up(site, "/dev/ttyUSB0")
    with CountingClient(outside, PORT, answer_timeout=1) as client:
        pull(pi2)
        plug(pi3)
        doctor_says(site, f"sudo poise move {APP} pi3", STICK)
        assert row(site)["node"] == "pi2"
        outside.poise("move", APP, "pi3")
        assert has_stick(pi3)

        up(site)
        plug(pi1)
        wait_until("pi1 has reported its stick", lambda: STICK in hardware_of(pi1, outside))
        together = block_time(outside) + TWIN_MILLISECONDS
        wait_until("the sticks have been there together", lambda: block_time(outside) > together)
        # Without news, its next report would take up to a minute.
        pi3.exec("ln", "-s", "../../null", "/dev/serial/by-id/another")
        wait_until("pi3 has reported again", lambda: "/dev/serial/by-id/another" in hardware_of(pi3, outside))
        pull(pi3)
        doctor_says(site, "more than one piece has this ID", f"sudo poise move {APP} pi1")
        assert row(site)["node"] == "pi3"
        answers_after_plugging("beside a second stick", pi2, client)


TESTS = [app_follows_its_stick, stick_outlives_its_device, hardware_is_not_guessed]

"""A site of four emulated devices for the tests, and the steps that several tests share."""

import difflib
import json
import os
import sys

import cluster as clusters
from emulated_site import LAB, CommandFailed, TimedOut, run, wait_until

DEVICES = 4
#: From this format on, data gets a standby without a label.
DEFAULT_PROTECTION_FORMAT = 6
CONTAINER_SCRIPT = os.path.join(os.path.dirname(os.path.abspath(__file__)), "container.sh")


def start(count=DEVICES, **differences):
    """The usual cluster, or one with other variables of `lab` and settings of Poise, such as LAB_CARD and POISE_DATA."""
    site = clusters.describe(count, differences)
    clusters.start(site)
    return site


def cluster(**differences):
    """Says how the cluster of a test differs from the usual one, with the arguments of `start`."""
    def decorate(test):
        test.differences = getattr(test, "differences", {}) | differences
        return test
    return decorate


def without_standbys(site):
    """From now on `poise up` gives `poise.protect: off` to each app without that label, on all devices of the site."""
    # Earlier releases refuse this value, and need none.
    if site.devices[0].nodes()[0].get("format", 1) >= DEFAULT_PROTECTION_FORMAT:
        for device in site.devices:
            device.exec("sh", "-c", "echo POISE_PROTECT=off >>/etc/poise/.env")
    return site


def start_by_hand(archive, count=DEVICES, **differences):
    """A cluster without the installer, by `docker compose up` with the images of an archive, such as an earlier release's."""
    site = clusters.describe(count, differences)
    site.lab("down")
    site.lab("up", str(count))
    site.lab("load", archive)
    site.install()
    wait_until("every device has committed a block",
               lambda: all(head["height"] >= 1 for head in site.heads().values()))
    return site


def stop():
    """Removes the devices. If that fails no test fails: the next start removes them first."""
    try:
        done = run(LAB, "down", check=False)
        if done.returncode != 0:
            print(f"the lab did not go down:\n{done.stdout}{done.stderr}", file=sys.stderr)
    except TimedOut as error:
        print(error, file=sys.stderr)


def compose(**services):
    """A Compose file of these services; JSON is YAML."""
    return json.dumps({"services": services})


def demo_app(command, port, load, **more):
    return {"image": "poise/demo:dev", "command": command, "environment": {"LOAD": str(load)},
            "ports": [f"{port}:8000"], **more}


def ballast(megabytes, port, load=0):
    """An app that holds incompressible memory and a file it has written, and tells both their digests."""
    return demo_app(["ballast", str(megabytes)], port, load)


def counter(port, load=0, **more):
    """An app whose count is in memory alone."""
    return demo_app(["counter"], port, load, **more)


def loader(port, load, **more):
    """An app that burns `load` percent of a core."""
    return demo_app(["burner"], port, load, **more)


def where(site, app):
    """The name of the device on which the app runs, as the chain says, once it says so."""
    def placed():
        row = site.apps(alive(site)).get(app)
        return row["node"] if row and row["phase"] == "running" else None
    return wait_until(f"{app} runs somewhere", placed)


def alive(site):
    return next(d for d in site.devices if not getattr(d, "down", False))


def ask(site, app, port, path="/", method="GET"):
    """The app's answer to an HTTP request on the device that runs it."""
    def answer():
        device = site[where(site, app)]
        return json.loads(device.exec("curl", "-sf", "--max-time", "10", "-X", method,
                                      f"http://127.0.0.1:{port}{path}").stdout)
    # A POST is not repeated: it would count twice.
    return answer() if method == "POST" else wait_until(f"{app} answers", answer)


def balance_small_loads(site):
    """The loads of tests are too small to be worth a move with the usual margin."""
    alive(site).poise("configure", "--margin-ppm", "30000")


def move_of(site, apps):
    """Waits for a finished move of one of the apps."""
    return wait_until(f"a move of {' or '.join(apps)}",
                      lambda: next((m for m in site.moves() if m["app"] in apps and m["outcome"] == "done"), None))


def container(site, app):
    """What the app sees of its container."""
    with open(CONTAINER_SCRIPT) as file:
        script = file.read()
    # The site may be moving it.
    return wait_until(f"{app} shows its container", lambda: site[where(site, app)].exec("sh", "-c", script, "sh", f"poise-app-{app}").stdout)


def assert_same_container(made, moved):
    assert moved == made, "".join(difflib.unified_diff(made.splitlines(True), moved.splitlines(True), "made", "moved"))


def move_and_compare(site, app, target):
    """Moves an app by hand. Its container must still be the one that Docker has made."""
    made = container(site, app)
    alive(site).poise("move", app, target)
    assert_same_container(made, container(site, app))


def single_copy(site, app):
    """Waits until exactly one copy of the app runs, on the device that the chain names."""
    def one():
        copies = site.copies(app)
        row = site.apps(alive(site))[app]
        return len(copies) == 1 and copies[0][0] == row["node"] and row["phase"] == "running"
    wait_until(f"one running copy of {app}, where the chain says", one)


def remove(site, *apps):
    for app in apps:
        alive(site).poise("down", app)
    wait_until("removed apps run nowhere", lambda: not any(site.copies(app) for app in apps))


def count_to(site, app, port, count):
    """Raises a counter, whose count is in memory only, to at least `count`."""
    told = ask(site, app, port)["count"]
    while told < count:
        try:
            told = ask(site, app, port, "/", "POST")["count"]
        except CommandFailed:
            # It may have moved away meanwhile, before or after it has counted.
            told = ask(site, app, port)["count"]
    return told


def outcome(site, app, wanted):
    return next((m for m in site.moves() if m["app"] == app and m["outcome"] == wanted), None)


def quorum_warning(device):
    check = json.loads(device.get("planner", "/health"))["checks"].get("quorum", {"status": "pass"})
    return check["output"] if check["status"] == "warn" else None

"""Sites that are too large for all devices to vote and to be neighbours."""

import json
import os
import shutil
import subprocess
import sys
import tempfile

import _search_path  # noqa: F401
import fixture
import neighbours
import power
from emulated_site import ROOT, run, wait_until
from process_site import ProcessSite, free_ports, program


def voters(device):
    return {node["name"] for node in device.nodes() if node.get("voter", True)}


@fixture.cluster(count=10)
def ten_devices(site):
    """Among ten devices an app moves between two that don't vote, an older disk of one is noticed, and a lost voter is replaced"""
    first = site["pi1"]
    committee = voters(first)
    assert len(committee) == 7, committee
    source, target = [device.name for device in site.devices[1:] if device.name not in committee][:2]
    wait_until("all devices can move apps", lambda: all(node["movesRunningApps"] for node in first.nodes()))
    site.submit(first, fixture.compose(tally=fixture.counter(8441)), on=source)
    count = fixture.count_to(site, "tally", 8441, 3)
    first.poise("move", "tally", target)
    assert fixture.where(site, "tally") == target and fixture.ask(site, "tally", 8441)["count"] == count
    power.restored_card(site, source)
    assert voters(first) == committee, "a voter that nothing has disturbed has lost its seat"

    lost = max(voters(first) - {"pi1"})
    first.poise("move", "tally", lost)
    site.lab("kill", lost)
    site[lost].down = True
    wait_until("the app runs on another device", lambda: fixture.where(site, "tally") != lost)
    wait_until("another device has its seat", lambda: lost not in voters(first), 300)
    assert len(voters(first)) == 7
    site[source].wait_for_blocks("the new committee decides", 2)


class StoredLargeSite(ProcessSite):
    """One device of the site that the unit test LargeSiteTests has stored. The others don't answer."""

    def __init__(self, folder):
        self.key, (self.port,) = os.path.join(folder, "operator"), free_ports(1)
        with open(os.open(self.key, os.O_WRONLY | os.O_CREAT, 0o600), "w") as file:
            file.write("c8" * 32)
        public = run(*program("planner"), "operator", "show", "--operator-key", self.key).stdout.split()[-1]
        super().__init__(folder, 1, {"POISE_SITE": "lab", "POISE_NAME": "pi1", "POISE_OPERATOR": public, "POISE_WEB_PORT": self.port})
        # gossip makes its records at its first start.
        self.launch(0)
        self.ask(0, "gossip", "/node")
        self.kill(0)
        stored = self.state(0, "planner")
        shutil.rmtree(stored)
        options = run(os.path.join(ROOT, "scripts", "build"), "--options").stdout.split()
        subprocess.run(["swift", "test", "--skip-build", *options, "--disable-xctest", "--filter", "LargeSiteTests"], cwd=ROOT,
                       env={**os.environ, "POISE_LARGE_SITE": stored}, stdout=subprocess.DEVNULL, check=True)
        os.replace(os.path.join(stored, "identity"), os.path.join(self.state(0, "gossip"), "identity"))
        self.launch(0)

    def type(self, *arguments, check=True):
        return run(*self.poise(0, *arguments), check=check)


def two_hundred_devices(_):
    """With 200 devices and 2,000 apps, `poise` lists them, the page shows them, and no further device is invited"""
    # A unit test writes the stored site.
    run(os.path.join(ROOT, "scripts", "build"), "--tests", timeout=1_200)
    # The stored site has addresses of other devices. So it runs where there is only loopback.
    run("unshare", "--net", "sh", "-c", 'ip link set lo up && exec "$@"', "sh", sys.executable, os.path.abspath(__file__), "--alone", timeout=1_200)


def show_stored_site():
    with tempfile.TemporaryDirectory(prefix="poise-large.") as folder:
        site = StoredLargeSite(folder)
        try:
            wait_until("planner has read its chain", lambda: site.height(0) > 10)
            assert len(json.loads(site.type("ps", "--json").stdout)) == 2_000
            assert sum(line.startswith("p9-") for line in site.type("ps").stdout.splitlines()) == 200
            assert "these vote" in site.type("nodes").stdout
            refused = site.type("invite", "attic", "--operator-key", site.key, check=False)
            assert refused.returncode != 0 and "a cluster can have 200" in refused.stderr, refused.stderr
            link = json.loads(site.type("web", "--address", "127.0.0.1", "--json").stdout)["url"]
            seen = neighbours.browse(
                {"open": link}, {"until": "return document.querySelectorAll('[data-app]').length"},
                {"until": "return document.querySelectorAll('#devices time-chart').length"}, {"click": "p9-199"},
                {"until": "return document.querySelector('#details time-chart') !== null"})
            assert seen[1:] == [2_000, 200, None, True], str(seen)[:2_000]
        finally:
            site.remove()

if __name__ == "__main__" and sys.argv[1:] == ["--alone"]:
    show_stored_site()

"""Apps with `poise.protect: always`, judged by what a client of Redis was told. The household has the many outages."""

import json
import time

import _search_path  # noqa: F401
import fixture
from counting_client import CountingClient, redis
from emulated_site import wait_until

PORT = 9750
ALWAYS = {"poise.protect": "always"}
#: The client's device never has an app or its standby.
ELSEWHERE = {"placement": {"constraints": ["node.hostname != pi4"]}}


def up(site, services, *options, check=True):
    project = {"name": "bank", "services": services, "volumes": {"accounts": {}, "journal": {}}}
    return site["pi4"].poise("up", "-", *options, stdin=json.dumps(project), check=check)


def places(site, app):
    """The devices of the app and of its standby, once that is in sync."""
    def both():
        row = site.apps(site["pi4"])[app]
        standby = next((copy["node"] for copy in row["copies"] if copy.get("isCurrent")), None)
        return row["phase"] == "running" and standby and (site[row["node"]], site[standby])
    return wait_until(f"{app} has a standby in sync", both)


def problems(site):
    return [entry.get("id") for entry in json.loads(site["pi4"].poise("doctor", "--json", check=False).stdout)]


def fail_over(site, app, client):
    """Cuts the power of the app's device, at once when its standby is in sync."""
    source, _ = places(site, app)
    client.wait_for_writes()
    source.go_dark()
    client.wait_for_writes()
    client.check()
    assert f"lost-writes/{app}" not in problems(site)
    site.lab("boot", source.name)
    wait_until("all devices hold the same chain again", site.common_head)


@fixture.cluster(POISE_PATHS="/srv/only-here,/srv/only-here/disk,/srv/only-here/wiki")
def always_refuses(site):
    """poise up refuses the label where it can't keep the promise."""
    database = redis(PORT, "accounts", deploy=ELSEWHERE)
    protected = database | {"labels": ALWAYS}
    reader = {"image": "poise/demo:dev", "command": ["sleep", "infinity"], "volumes": ["accounts:/data:ro"]}
    for services, reason in [
        ({"db": protected | {"network_mode": "host", "ports": []}}, "can't hold back the packets"),
        ({"db": database | {"labels": ALWAYS | {"poise.pin": "pi1"}}}, "pinned to one device"),
        ({"db": protected | {"volumes": ["/srv/only-here:/data"]}}, "which stays on its device"),
        ({"db": protected, "report": reader}, "shares the volume bank_accounts"),
    ]:
        done = up(site, services, check=False)
        assert done.returncode != 0 and reason in done.stderr, done.stdout + done.stderr
    # The root of an emulated device is an overlay.
    in_folder = {"db": protected | {"volumes": ["/srv/apps/bank:/data"]}}
    for device in site.devices[:3]:
        device.install(site.count, POISE_DATA="/srv/apps")
        wait_until(f"{device.name} has told its file systems", lambda name=device.name: (
            "it keeps /srv/apps/bank on overlay" in up(site, in_folder, "--on", name, check=False).stderr))
    done = up(site, in_folder, check=False)
    assert done.returncode != 0 and "need two such devices" in done.stderr, done.stderr
    for device in site.devices[:3]:
        device.install(site.count)


def always_through_changes(site):
    """No confirmed write is lost with a device after a move, an update, or a restart of migrator."""
    app = "db.bank"
    check = {"test": "redis-cli ping", "interval": "1s", "retries": 1}
    database = redis(PORT, "accounts", labels=ALWAYS, deploy=ELSEWHERE, healthcheck=check)
    up(site, {"db": database}, "--on", "pi1")
    with CountingClient(site["pi4"], PORT) as client:
        for to_standby in (True, False):
            source, standby = places(site, app)
            third = next(device for device in site.devices[:3] if device not in (source, standby))
            connections = client.wait_for_writes().connections
            site["pi4"].poise("move", app, (standby if to_standby else third).name)
            assert client.wait_for_writes().connections == connections, "the move has broken the client's connection"
        fail_over(site, app, client)
        standby = places(site, app)[1]
        up(site, {"db": database | {"environment": {"VERSION": "2"}}})
        assert any(copy.get("isCurrent") for copy in site.apps(site["pi4"])[app]["copies"]), "the update has ended the sync"
        for device in places(site, app):
            device.kill_service("migrator")
            client.wait_for_writes()
            places(site, app)
        # By now the standby has heard from the app's device again.
        time.sleep(6)
        fail_over(site, app, client)
        assert site.apps(site["pi4"])[app]["node"] == standby.name
    site["pi4"].poise("down", "-p", "bank", "--volumes")


def always_through_exec(site):
    """What `poise exec` has confirmed is on the standby, even if the app's device loses its power at once."""
    app = "db.bank"
    up(site, {"db": redis(PORT, "accounts", labels=ALWAYS, deploy=ELSEWHERE)}, "--on", "pi1")
    source, standby = places(site, app)
    # Without the wait, the command would end long before the standby has the write.
    site.lab("delay", standby.name, "300")
    site["pi4"].poise("exec", app, "sh", "-c", "echo confirmed >/data/note; sync /data/note /data")
    source.go_dark()
    site.lab("heal")
    wait_until("the app has failed over", lambda: site.apps(site["pi4"])[app]["node"] == standby.name)
    assert wait_until("it runs", lambda: site["pi4"].poise("exec", app, "ls", "/data").stdout).count("note") == 1
    assert site["pi4"].poise("exec", app, "cat", "/data/note").stdout == "confirmed\n"


def always_without_standby(site):
    """Without its standby an app goes on, doctor says so, and it then waits for its own device instead of losing writes."""
    app = "db.bank"
    only_two = {"placement": {"constraints": ["node.hostname != pi3", "node.hostname != pi4"]}}
    up(site, {"db": redis(PORT, "accounts", labels=ALWAYS, deploy=only_two)}, "--on", "pi1")
    with CountingClient(site["pi4"], PORT) as client:
        places(site, app)
        site.lab("cut", "pi1", "pi2")
        client.wait_for_writes()
        wait_until("doctor says that it has no standby", lambda: f"copy/{app}" in problems(site))
        site["pi1"].go_dark()
        wait_until("it waits", lambda: "writes that no standby has" in site.apps(site["pi4"])[app]["reason"])
        site.lab("boot", "pi1")
        client.wait_for_writes()
        client.check()
        assert [device.name for device in places(site, app)] == ["pi1", "pi2"]
        wait_until("the problem has ended", lambda: f"copy/{app}" not in problems(site))
    site["pi4"].poise("down", "-p", "bank", "--volumes")


def always_in_a_group(site):
    """A write that another app of the group confirms is not lost either."""
    socket = "/shared/redis.sock"
    relay = (
        "import socket, socketserver\n"
        "class Relay(socketserver.StreamRequestHandler):\n"
        "    def handle(self):\n"
        f"        redis = socket.socket(socket.AF_UNIX); redis.connect('{socket}')\n"
        "        for line in self.rfile:\n"
        "            redis.sendall(line); self.wfile.write(redis.recv(4096))\n"
        "socketserver.ThreadingTCPServer(('', 6379), Relay).serve_forever()\n")
    database = redis(PORT, "accounts", labels=ALWAYS, deploy=ELSEWHERE)
    database |= {"ports": [], "command": [*database["command"], "--unixsocket", socket]}
    database["volumes"].append("journal:/shared")
    front = {"image": "poise/demo:dev", "command": ["python3", "-c", relay], "restart": "always", "labels": ALWAYS,
             "ports": [f"{PORT}:6379"], "volumes": ["journal:/shared"], "deploy": ELSEWHERE}
    up(site, {"db": database, "front": front}, "--on", "pi1")
    with CountingClient(site["pi4"], PORT) as client:
        for _ in range(2):
            assert places(site, "front.bank") == places(site, "db.bank")
            fail_over(site, "db.bank", client)
    fixture.single_copy(site, "front.bank")
    site["pi4"].poise("down", "-p", "bank", "--volumes")


TESTS = [always_refuses, always_through_changes, always_without_standby, always_in_a_group]

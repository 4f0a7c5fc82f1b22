"""A device that comes back slowly: what its old containers can do, and what the cluster says of them meanwhile."""

import json

import _search_path  # noqa: F401
from always import ALWAYS, ELSEWHERE, PORT, places, up
from counting_client import redis
from emulated_site import wait_until
from fixture import compose, counter, single_copy

APP = "db.bank"
DASHBOARD_PORT = 7703
OVERLOAD = "/etc/overloaded"
#: migrator starts nft, ip and iptables through this program.
TIMEOUT = f"""#!/bin/sh
[ ! -e /host{OVERLOAD} ] || exit 124
shift
exec "$@"
"""


def prepare_overload(device, folder):
    """From now on, all programs of its migrator run out of time while the file OVERLOAD exists."""
    device.exec("install", "/dev/stdin", "/root/timeout", stdin=TIMEOUT)
    file = folder / "overload.yaml"
    file.write_text(json.dumps({"services": {"migrator": {"volumes": ["/root/timeout:/usr/bin/timeout:ro"]}}}))
    device.install(device.site.count, extra_files=[file])


def filter_members(site, device, action):
    """Adds or deletes the rules that keep a device from the other members. Clients still reach it."""
    for other in site.devices:
        for transport in ("tcp", "udp") if other is not device else ():
            other.exec("iptables", "-t", "raw", action, "PREROUTING", "-s", device.address, "-p", transport,
                       "-m", "multiport", "--ports", "7700:7701", "-j", "DROP")


def connects(host, inside, address, port):
    command = ["timeout", "5", "bash", "-c", f": </dev/tcp/{address}/{port}"]
    return host.exec(*inside, *command, check=False).returncode == 0


def open_ways(site, address):
    """The ways on which a packet of the app on pi1 arrives. To open a TCP connection takes one."""
    device, client = site["pi1"], site["pi4"]
    ways = {
        "its published port": (client, [], device.address, PORT),
        "that port on its device": (device, [], "127.0.0.1", PORT),
        "its address on its device": (device, [], address, 6379),
        "its address in another app": (device, ["docker", "exec", "poise-app-neighbour.bank"], address, 6379),
        "a connection to its device": (device, ["docker", "exec", f"poise-app-{APP}"], device.address, DASHBOARD_PORT),
        "a connection to a host": (device, ["docker", "exec", f"poise-app-{APP}"], client.address, DASHBOARD_PORT),
    }
    return {name: connects(*way) for name, way in ways.items()}


def replaced_app_confirms_nothing(site, tmp_path):
    """An app with `always` that has failed over reaches no client from its old device, however slowly that boots"""
    old = site["pi1"]
    prepare_overload(old, tmp_path)
    neighbour = {"image": "poise/demo:dev", "command": ["sleep", "infinity"], "restart": "always"}
    up(site, {"db": redis(PORT, "accounts", labels=ALWAYS, deploy=ELSEWHERE), "neighbour": neighbour}, "--on", "pi1")
    places(site, APP)
    address = site.apps()[APP]["address"]
    wait_until("all ways are open", lambda: all(open_ways(site, address).values()))
    old.exec("touch", OVERLOAD)
    assert places(site, APP)[0] is old
    old.go_dark()
    wait_until("it has failed over", lambda: site.apps(site["pi4"])[APP]["node"] not in (None, "pi1"))

    # The old device knows only the placement from before its power cut.
    filter_members(site, old, "-I")
    site.lab("boot", old.name)
    wait_until("it starts the other app", lambda: "neighbour.bank" in old.running_apps())
    wait_until("it has tried to start this one", lambda: f"restart {APP}" in old.exec(
        "sh", "-c", "docker logs poise-migrator 2>&1").stdout)
    assert APP not in old.running_apps(), "it runs before its packets are held"

    old.exec("rm", OVERLOAD)
    wait_until("the old container takes writes", lambda: old.exec(
        "docker", "exec", f"poise-app-{APP}", "redis-cli", "set", "key", "value").stdout == "OK\n")
    wait_until("its port is published", lambda: str(PORT) in old.exec(
        "docker", "exec", "poise-migrator", "nft", "list", "table", "ip", "poise").stdout)
    ways = open_ways(site, address)
    assert not any(ways.values()), ways
    assert APP in old.running_apps()

    filter_members(site, old, "-D")
    single_copy(site, APP)


def exited_app_is_missing(site):
    """`poise ps` doesn't call an app running whose container has exited while migrator can't tell the cluster"""
    device = site["pi2"]
    site["pi1"].poise("up", "-", "--on", device.name, stdin=compose(lost=counter(9751, restart="always")))
    device.exec("docker", "pause", "poise-migrator")
    device.exec("docker", "kill", "poise-app-lost")
    wait_until("it is missing", lambda: site.apps()["lost"]["state"] == "missing")
    assert "pi2 reports no running container of it" in site["pi1"].poise("ps").stdout
    device.exec("docker", "unpause", "poise-migrator")
    wait_until("it runs again", lambda: site.apps()["lost"]["state"] == "running")
    single_copy(site, "lost")

"""Networks of Compose files keep apps apart. Docker Compose itself says who must reach whom."""

import contextlib
import json
import os
import random
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

from emulated_site import images_archive, run, wait_until
from fixture import where
from site_address import ECHO, IMAGE, ask, connected, python, set_address, up, with_outside_host
from web_names import status, web

#: Tells its name to each client, and prints the datagrams that it gets.
SERVER = """
import os, socket, threading
def listen():
    datagrams = socket.socket(type=socket.SOCK_DGRAM)
    datagrams.bind(("", 7007))
    while True:
        print(datagrams.recv(100).decode(), flush=True)
threading.Thread(target=listen, daemon=True).start()
server = socket.create_server(("", 7007), backlog=64)
while True:
    with server.accept()[0] as client:
        client.send(os.environ.get("NAME", "outside").encode())
"""
#: For each host: who answers there, "silent", or "unknown" if the name has no address.
PROBE = """
import concurrent.futures, json, socket, sys
def probe(host):
    try:
        address = socket.gethostbyname(host)
    except OSError:
        return "unknown"
    try:
        return socket.create_connection((address, 7007), 5).recv(100).decode()
    except OSError:
        return "silent"
with concurrent.futures.ThreadPoolExecutor(len(sys.argv)) as pool:
    print(json.dumps(dict(zip(sys.argv[1:], pool.map(probe, sys.argv[1:])))))
"""
#: Sends one datagram in a frame of its own making. A hardware address is that of the IP address given for it.
FRAME = """
import socket, struct, sys
text, source, target, *hardware = sys.argv[1:]
to, sender = (b"\\2\\x50" + socket.inet_aton(address) for address in hardware)
body = struct.pack("!4H", 7007, 7007, 8 + len(text), 0) + text.encode()
head = struct.pack("!BBHHHBBH", 0x45, 0, 20 + len(body), 1, 0, 64, 17, 0) + socket.inet_aton(source) + socket.inet_aton(target)
checksum = 0xFFFF - sum(struct.unpack("!10H", head)) % 0xFFFF
frames = socket.socket(socket.AF_PACKET, socket.SOCK_RAW)
frames.sendto(to + sender + b"\\x08\\0" + head[:10] + struct.pack("!H", checksum) + head[12:] + body, ("eth0", 0))
"""
GATEWAY = "10.99.0.1"


def server(name, **more):
    return {"image": IMAGE, "command": ["python3", "-c", SERVER], "environment": {"NAME": name},
            "stop_signal": "SIGKILL", **more}


def generated_projects(seed):
    """Each has a `db` in a network of its own. The first one owns the network that the others use as external."""
    chance, projects = random.Random(seed), []
    for project in ("blog", "vault", "wiki"):
        shared = {"name": "proxy"} if project == "blog" else {"name": "proxy", "external": True}
        networks = {"front": {}, "back": {"internal": True}, "shared": shared}
        services = {"db": server(f"db.{project}", networks={"back": {"aliases": [f"{project}-store"]}})}
        for number in range(3):
            name = f"{project}{number}"
            keys = chance.sample(["default", "front", "back", "shared"], chance.randint(0, 3))
            keys += ["shared"] if number == 0 and "shared" not in keys else []
            joined = {key: {"aliases": [f"{name}-{key}"]} if chance.random() < 0.5 else {} for key in keys}
            services[name] = server(f"{name}.{project}", **({"networks": joined} if joined else {}))
        projects.append({"name": project, "services": services, "networks": networks})
    return projects


def names_in(projects):
    services = [(name, service) for project in projects for name, service in project["services"].items()]
    aliases = [alias for _, service in services for settings in service.get("networks", {}).values()
               for alias in settings.get("aliases", [])]
    return sorted({name for name, _ in services} | set(aliases))


def survey(containers, names, addresses):
    """For each app: who answers for each name, and all who answer at any of the addresses."""
    def look(app):
        device, container = containers[app]
        found = json.loads(device.exec("docker", "exec", container, "python3", "-c", PROBE, *names, *addresses).stdout)
        return {"names": {name: found[name] for name in names},
                "reached": sorted({found[address] for address in addresses} - {"silent"})}
    with ThreadPoolExecutor(3) as pool:
        return dict(zip(containers, pool.map(look, containers)))


@contextlib.contextmanager
def listening(host):
    with subprocess.Popen([*python(host), SERVER]) as process:
        try:
            yield host.address
        finally:
            process.kill()


def with_compose(site, host, projects):
    site.lab("load", images_archive("demo"), host.name)
    containers, addresses = {}, []
    for project in projects:
        host.exec("docker", "compose", "-f", "-", "up", "-d", stdin=json.dumps(project))
        containers |= {f"{name}.{project['name']}": (host, f"{project['name']}-{name}-1") for name in project["services"]}
    for _, container in containers.values():
        listed = "{{range .NetworkSettings.Networks}}{{.IPAddress}} {{end}}"
        addresses += host.exec("docker", "inspect", "-f", listed, container).stdout.split()
    with listening(site["pi1"]) as outside:
        return survey(containers, names_in(projects), [*addresses, outside])


def assert_same(site, outside, projects, expected):
    def same():
        apps = {name: row for name, row in site.apps().items() if name in expected}
        containers = {name: (site[row["node"]], f"poise-app-{name}") for name, row in apps.items()}
        found = survey(containers, names_in(projects), [*(row["address"] for row in apps.values()), outside.address])
        differences = {app: (found[app], expected[app]) for app in expected if found[app] != expected[app]}
        assert not differences, f"Poise, and Docker Compose: {differences}"
        return True
    with listening(outside):
        wait_until("all is as with Docker Compose", same, seconds=120)


def forged_frames_do_not_arrive(site):
    """The sender runs beside the app whose address it uses, and first also beside the receiver."""
    pin = {"poise.pin": "pi1"}
    up(site, "bank", "--on", "pi1", db=server("db"), web=server("web", labels=pin))
    up(site, "hacked", web=server("hacked", labels=pin))
    db, friend, own = (site.apps()[name]["address"] for name in ("db.bank", "web.bank", "web.hacked"))
    for device in ("pi1", "pi2"):
        if where(site, "db.bank") != device:
            site["pi1"].poise("move", "db.bank", device)
        for source in (own, friend, site["pi3"].address):
            for to in (GATEWAY, db):
                for sender in (own, friend):
                    run(*python((site["pi1"], "web.hacked")), FRAME, "forged", source, db, to, sender)
        run(*python((site["pi1"], "web.bank")), FRAME, f"honest-{device}", friend, db, GATEWAY, friend)
        wait_until("the honest frame arrives", lambda device=device: f"honest-{device}" in site["pi1"].poise("logs", "db.bank").stdout)
        assert "forged" not in site["pi1"].poise("logs", "db.bank").stdout


def probe(site, app, host):
    return json.loads(run(*python((site[where(site, app)], app)), PROBE, host).stdout)[host]


def proxy_reaches_only_its_port(site, outside, address):
    app = web({"poise.web": "8080"})
    app["command"] = ["sh", "-c", 'python3 -c "$$0" & exec python3 -c "$$1"', SERVER, app["command"][-1]]
    up(site, "home", notes=app)
    wait_until("the proxy serves it", lambda: status(outside, outside.address, address, "notes-poise.local") == "200")
    device, target = site[where(site, "proxy.poise")], site.apps()["notes.home"]["address"]
    inside = ["nsenter", f"--net=/proc/{device.status()['pid']}/root/proc/{device.pid('poise-app-proxy.poise')}/ns/net"]
    assert probe(site, "notes.home", target) == "outside"
    assert json.loads(run(*inside, sys.executable, "-c", PROBE, target).stdout) == {target: "silent"}


def switch_on(site, address):
    """Only the client that has the server's name in its file keeps its connection."""
    first = site["pi1"]
    first.poise("configure", "--isolation", "off")
    up(site, "old", "--on", "pi1", broker={**ECHO, "ports": ["9007:7"]})
    up(site, "named", "--on", "pi2", lamp={**ECHO, "environment": {"BROKER": "tcp://broker.old:7"}}, clock=ECHO)
    assert "--isolation on" in first.poise("doctor", check=False).stdout
    lamp, clock = ((site["pi2"], f"{name}.named") for name in ("lamp", "clock"))
    with connected("the switch", lamp, "broker.old", 7), connected("a published port", clock, address, 9007):
        assert ask(clock, "tcp", "broker.old", 7)[0] == "hello"
        refusal = first.poise("configure", "--isolation", "on", check=False)
        rows = [line.split() for line in refusal.stderr.splitlines() if line.endswith("/tcp")]
        assert refusal.returncode != 0 and rows == [["clock.named", "broker.old", "7/tcp"]], refusal
        first.poise("configure", "--isolation", "on", "--yes")
        wait_until("the name is gone", lambda: probe(site, "clock.named", "broker.old") == "unknown")
    for target in ("pi3", "pi2", "pi1"):
        with connected("a move", lamp, "broker.old", 7), connected("a published port", clock, address, 9007):
            first.poise("move", "broker.old", target)
    up(site, "named", lamp={**ECHO, "environment": {"BROKER": "tcp://broker.old:7"}},
       clock={**ECHO, "external_links": ["broker.old"]})
    wait_until("the link works", lambda: ask(clock, "udp", "broker.old", 7)[0] == "hello")
    for project in ("old", "named"):
        first.poise("down", "-p", project)


@with_outside_host
def networks_as_with_compose(site, outside):
    """Apps on three devices reach and resolve whom they do with Docker Compose, also after moves and with forged frames"""
    first, seed = site["pi1"], int(os.environ.get("SEED", "1"))
    first.poise("configure", "--margin-ppm", "1000000")
    address = set_address(site)
    switch_on(site, address)
    assert "is not declared" in up(site, "typo", web=server("web", networks=["frnt"]), check=False)
    projects = generated_projects(seed)
    expected = with_compose(site, outside, projects)
    assert len({str(found) for found in expected.values()}) > len(projects), expected
    for project in projects:
        first.poise("up", "-", stdin=json.dumps(project))
    assert len({row["node"] for row in site.apps().values()}) > 1
    assert_same(site, outside, projects, expected)
    for app in random.Random(seed).sample(sorted(expected), 4):
        first.poise("move", app)
    assert_same(site, outside, projects, expected)
    for project in projects:
        first.poise("down", "-p", project["name"])
    forged_frames_do_not_arrive(site)
    proxy_reaches_only_its_port(site, outside, address)

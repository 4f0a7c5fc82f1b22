"""Ports that are published for one address, and ports that a program of the device has at another one."""

import json
import subprocess

from emulated_site import run, wait_until
from site_address import ECHO, ask, python, up, with_outside_host

VPN = "100.64.0.7"
#: Prints those of its arguments, each PROTOCOL:HOST:PORT, at which the app answers.
SURVEY = """
import concurrent.futures, socket, sys
def answers(way):
    kind, host, port = way.split(":")
    with socket.socket(type=socket.SOCK_STREAM if kind == "tcp" else socket.SOCK_DGRAM) as client:
        client.settimeout(4)
        try:
            client.connect((host, int(port)))
            client.send(b"hello\\n")
            return client.recv(99).startswith(b"hello")
        except OSError:
            return False
with concurrent.futures.ThreadPoolExecutor(len(sys.argv)) as pool:
    print(*(way for way, is_open in zip(sys.argv[1:], pool.map(answers, sys.argv[1:])) if is_open))
"""
#: Has port 53 as systemd-resolved does, and port 80 at all addresses, until its input ends.
STUB = """
import socket, sys
stream, datagrams = socket.create_server(("127.0.0.53", 53)), socket.socket(type=socket.SOCK_DGRAM)
datagrams.bind(("127.0.0.53", 53))
web = socket.create_server(("", 80))
print(flush=True)
sys.stdin.read()
"""


def expect_open(place, hosts, expected):
    """Of the ports 9001 to 9004 and 7, exactly these ways answer."""
    ways = [f"{kind}:{host}:{port}" for kind in ("tcp", "udp") for host in hosts for port in (7, 9001, 9002, 9003, 9004)]

    def is_right():
        found = set(run(*python(place), SURVEY, *ways).stdout.split())
        assert found == set(expected), found
        return True

    wait_until("only the published addresses answer", is_right, 60)


@with_outside_host
def ports_for_one_address(site, outside):
    """A port for one address answers only there, wherever its app runs. A resolver on loopback doesn't close port 53"""
    first, second, virtual = site["pi1"], site["pi2"], site.virtual_ip
    ports = ["127.0.0.1:9001:7", f"{VPN}:9002:7", f"{virtual}:9003:7", "[::]:9004:7",
             {"host_ip": second.address, "published": "9004", "target": 7, "protocol": "udp"}]
    up(site, "home", "--on", "pi1", echo={**ECHO, "ports": ports},
       other={**ECHO, "ports": ["127.0.0.2:9001:7", f"{VPN}:1-300:1-300/udp"]})
    assert first.poise("port", "echo.home", "7").stdout == "127.0.0.1:9001\n"
    local = ["tcp:127.0.0.1:9001", "tcp:127.0.0.2:9001"]
    public = [f"tcp:{virtual}:9003", f"udp:{second.address}:9004"]
    hosts = [virtual, *(device.address for device in site.devices)]
    first.exec("ip", "address", "add", f"{VPN}/32", "dev", "lo")
    for target in ("pi3", None):
        expect_open(outside, hosts, public)
        expect_open(first, [*hosts, VPN, "127.0.0.1", "127.0.0.2"], [*public, *local, f"tcp:{VPN}:9002", f"udp:{VPN}:7"])
        expect_open(second, ["127.0.0.1", "127.0.0.2", "127.0.1.1"], local)
        if target:
            first.poise("move", "echo.home", target)
    assert "which echo.home publishes" in up(site, "more", check=False, web={**ECHO, "ports": ["9001:7"]})

    with subprocess.Popen([*python(second), STUB], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as stub:
        stub.stdout.readline()
        up(site, "names", dns={**ECHO, "ports": ["53:7", "80:7"]})
        wait_until("port 53 leads to the app", lambda: ask(outside, "tcp", second.address, 53)[0] == "hello")
        apps = json.loads(second.get("migrator", "/network"))["apps"]
        assert [port["published"] for app in apps for port in app["ports"] if not port["isOpenHere"]] == [80], apps
    rules = first.exec("ip", "-details", "rule", "show").stdout
    assert "lookup 7703 proto kernel" in rules, f"systemd-networkd would delete it: {rules}"

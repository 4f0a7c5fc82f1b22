"""WireGuard between the devices, and VPNs that lead into the site."""

import contextlib
import json
import pathlib
import subprocess
import tempfile

import fixture
import pytest
import wireguard
from emulated_site import Device, run, wait_until
from fixture import where
from site_address import (
    CALLER,
    ECHO,
    TWICE,
    all_reach_it,
    ask,
    connected,
    holder,
    python,
    set_address,
    talking,
    up,
    with_outside_host,
)
from wireguard import join_vpn, key_pair

WORD = "a-private-word"
#: Sends and gets more than fits into a packet for each line of input, on one connection.
BULK = """
import socket, sys
client = socket.create_connection((sys.argv[1], int(sys.argv[2])), 30).makefile("rwb")
for _ in sys.stdin:
    client.write(sys.argv[3].encode() * 20000 + b"\\n")
    client.flush()
    print(len(client.readline().split()[0]) // len(sys.argv[3]), flush=True)
"""


@contextlib.contextmanager
def captured(site):
    """Gives a list that has the frames of the lab's switch afterwards, as one entry."""
    switch = f"--net=/proc/{site.switch_pid()}/ns/net"
    frames = []
    with tempfile.NamedTemporaryFile() as file:
        command = ["nsenter", switch, "tcpdump", "-i", "br0", "--immediate-mode", "-U", "-Z", "root", "-w", file.name]
        with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as capture:
            while "listening" not in capture.stderr.readline():
                assert capture.poll() is None, "tcpdump has ended"
            try:
                yield frames
            finally:
                capture.terminate()
        frames.append(pathlib.Path(file.name).read_bytes())


def problems(site):
    return {problem["id"] for problem in json.loads(site["pi1"].get("planner", "/problems"))}


def talk(site, address):
    """In all ways in which one app reaches another."""
    caller = (site[where(site, "caller.home")], "caller.home")
    for host, port in (("echo", 7), (address, 9007), *((device.address, 9007) for device in site.devices)):
        for kind in ("tcp", "udp"):
            assert ask(caller, kind, host, port, WORD)[0] == WORD
    assert ask(caller, "udp", "echo", 7, WORD * 2000)[0] == WORD * 2000


@with_outside_host
def traffic_is_encrypted(site, outside):
    """A capture on the switch shows nothing that apps send each other. Connections outlast the switch to WireGuard, and moves"""
    first, caller = site["pi1"], (site["pi1"], "caller.home")
    assert json.loads(first.poise("configure", "--json").stdout)["encryption"]
    first.poise("configure", "--encryption", "off", "--margin-ppm", "1000000")
    assert "--encryption on" in first.poise("doctor", check=False).stdout
    for device in site.devices:
        wireguard.add_interface(device)
    address = set_address(site)
    first.poise("drain", "pi1")
    holder(site, besides=first)
    first.poise("undrain", "pi1")
    up(site, "home", "--on", "pi1", caller=CALLER, echo=TWICE)
    first.poise("move", "echo.home", "pi2")
    with captured(site) as frames:
        talk(site, address)
    assert WORD.encode() in frames[0]
    wait_until("all have WireGuard", lambda: all(
        node.get("tunnelKey") for node in json.loads(first.get("planner", "/placement/latest"))["nodes"]))
    with talking(caller, BULK, "echo", 7, WORD) as bulk, connected("outside", outside, address, 9007):
        with connected("the switch", caller, "echo", 7):
            assert bulk() == "20000\n"
            first.poise("configure", "--encryption", "on")
            wait_until("all routes lead into the tunnel", lambda: all(
                "vx-poise" in device.exec("ip", "route", "show", "proto", "99").stdout for device in site.devices))
        with captured(site) as frames, connected("moves", caller, "echo", 7):
            for target in ("pi3", "pi1", "pi2"):
                first.poise("move", "echo.home", target)
                assert bulk() == "20000\n"
                talk(site, address)
        assert len(frames[0]) > 20000 * len(WORD) and WORD.encode() not in frames[0]
    all_reach_it(site, outside, address)
    other = next(device for device in site.devices if device is not holder(site) and device.name != where(site, "echo.home"))
    first.poise("move", "echo.home", other.name)
    with talking(outside, BULK, address, 9007, "x") as bulk:
        assert bulk() == "20000\n"
    stranger_is_not_heard(site, outside)


def stranger_is_not_heard(site, outside):
    """It sends from an app's address, straight to the device of another app."""
    apps = site.apps()
    outside.exec("ip", "address", "add", f"{apps['caller.home']['address']}/32", "dev", "lo")
    device = site[apps["echo.home"]["node"]]
    outside.exec("ip", "route", "add", apps["echo.home"]["address"], "via", device.address)
    send = "import socket, sys; s = socket.socket(type=2); s.bind((sys.argv[1], 4444)); s.sendto(b'x', (sys.argv[2], 7))"
    run(*python(outside), send, apps["caller.home"]["address"], apps["echo.home"]["address"])
    assert "sport=4444" not in device.exec("docker", "exec", "poise-migrator", "conntrack", "--dump").stdout


@fixture.cluster(count=3)
def device_without_wireguard(site):
    """A device that loses WireGuard is cut off and named, gets no new apps, and nothing goes in clear text"""
    first, device, address = site["pi1"], site["pi3"], site.virtual_ip
    if "wireguard" in device.exec("ip", "-details", "link", "show", "wg-poise").stdout:
        pytest.skip("the kernel's WireGuard can't be taken from one device")
    pinned = {**TWICE, "labels": {"poise.pin": device.name}}
    up(site, "home", caller={**CALLER, "labels": {**CALLER["labels"], "poise.pin": first.name}}, echo=pinned)
    wait_until("apps reach each other", lambda: talk(site, address) or True)
    # wireguard-go ends with its interface.
    device.exec("ip", "link", "delete", "wg-poise")
    wait_until("the site names the device", lambda: "unencrypted/pi3" in problems(site))
    told = first.poise("doctor", check=False).stdout
    assert "pi3 has no WireGuard" in told and "--encryption off" in told, told
    send = "import socket, sys; socket.socket(type=2).sendto(sys.argv[3].encode(), (sys.argv[1], int(sys.argv[2])))"
    ways = [((first, "caller.home"), "echo", 7), ((first, "caller.home"), device.address, 9007),
            ((device, "echo.home"), "caller", 7), ((device, "echo.home"), first.address, 9009)]
    with captured(site) as frames:
        for place, host, port in ways:
            run(*python(place), send, host, str(port), WORD)
        first.exec("ping", "-c", "1", device.address)
    assert len(frames[0]) > 100 and WORD.encode() not in frames[0]
    assert wait_until("its own port answers", lambda: ask(device, "tcp", device.address, 9007))[0] == "hello"
    holder(site, besides=device)
    up(site, "new", echo=ECHO)
    assert where(site, "echo.new") != device.name
    assert "no WireGuard" in first.poise("move", "echo.new", device.name, check=False).stderr
    wireguard.add_interface(device)
    wait_until("the problem is over", lambda: "unencrypted/pi3" not in problems(site))
    wait_until("apps reach each other", lambda: talk(site, address) or True)


def through_subnet_router(site, router, phone, address):
    """The phone's way to the site's address leads through the VPN."""
    (router_secret, router_key), (phone_secret, phone_key) = key_pair(), key_pair()
    join_vpn(router, "wg0", router_secret, phone_key, "100.64.0.2/32", "100.64.0.1")
    join_vpn(phone, "wg0", phone_secret, router_key, f"{address}/32", "100.64.0.2", f"{router.address}:51820")
    phone.exec("ip", "route", "add", address, "dev", "wg0")
    router.exec("sh", "-ec", "sysctl -w net.ipv4.ip_forward=1; iptables -I FORWARD -i wg0 -j ACCEPT; "
                "iptables -I FORWARD -o wg0 -m conntrack --ctstate ESTABLISHED,RELATED -j ACCEPT; "
                "iptables -t nat -A POSTROUTING -s 100.64.0.0/24 -j MASQUERADE")
    up(site, "home", "--on", "pi1", echo={**ECHO, "ports": ["9007:7"]})
    assert wait_until("the phone reaches the app", lambda: ask(phone, "tcp", address, 9007)) == ["hello", router.address]
    with connected("through a subnet router", phone, address, 9007):
        site["pi1"].poise("move", "echo.home", "pi2")


def through_sidecar(site, phone):
    """The sidecar calls the phone, so no port is published."""
    (own_secret, own_key), (phone_secret, phone_key) = key_pair(), key_pair()
    phone.exec("ip", "link", "delete", "wg0")
    join_vpn(phone, "direct", phone_secret, own_key, "100.64.1.1/32", "100.64.1.2")
    first = site["pi1"]
    for device in site.devices:
        device.exec("sh", "-c", "[ -e /dev/net/tun ] || { mkdir -p /dev/net && mknod /dev/net/tun c 10 200; }")
    wireguard.copy_program(first, "wireguard-go", "/root/vpn")
    first.exec("sh", "-c", "cd /root/vpn && cat >Dockerfile && docker build -t vpn .",
               stdin="FROM poise/proxy:dev\nCOPY wireguard-go /usr/local/bin/\n")
    script = (f"rm -rf /run/wireguard; wireguard-go vpn; echo $$KEY | wg set vpn private-key /dev/stdin peer {phone_key} allowed-ips 100.64.1.2/32 "
              f"endpoint {phone.address}:51820 persistent-keepalive 5; ip address add 100.64.1.1/24 dev vpn; "
              "ip link set vpn up; exec sleep infinity")
    sidecar = {"image": "vpn", "entrypoint": ["sh", "-ec", script], "environment": {"KEY": own_secret},
               "devices": ["/dev/net/tun"], "cap_add": ["NET_ADMIN"], "stop_signal": "SIGKILL", "restart": "always"}
    up(site, "remote", "--on", "pi1", vpn=sidecar, echo={**ECHO, "network_mode": "service:vpn"})
    for target in ("pi2", None):
        assert wait_until("the phone reaches the app", lambda: ask(phone, "tcp", "100.64.1.1", 7)) == ["hello", "100.64.1.2"]
        if target:
            first.poise("move", "vpn.remote", target, "--restart")
    assert where(site, "echo.remote") == "pi2"


@with_outside_host
def access_from_outside(site, router):
    """A phone reaches apps through a subnet router in front of the site's address, and through a VPN sidecar"""
    site.lab("boot", "pi5")
    phone = Device(site, 5)
    for device in site.devices:
        device.install(len(site.devices), POISE_PATHS="/")
    wait_until("the site is isolated", lambda: site["pi1"].poise("configure", "--isolation", "on", "--yes", "--margin-ppm", "1000000"))
    through_subnet_router(site, router, phone, set_address(site))
    through_sidecar(site, phone)

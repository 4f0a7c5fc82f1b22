"""Apps see the addresses of clients that come through a device's own port, and such connections survive moves."""

import contextlib
import json

from emulated_site import wait_until
from site_address import (
    ECHO,
    LISTENER,
    ask,
    connected,
    remove_address,
    talking,
    up,
    with_outside_host,
)

#: A client in the internet, whose router is the outside host.
PUBLIC = "203.0.113.5"
#: Asks two devices from one socket, as a resolver with two name servers does. Prints who has answered.
TWO_SERVERS = """
import socket, sys
client = socket.socket(type=socket.SOCK_DGRAM)
client.settimeout(10)
for _ in sys.stdin:
    for host in sys.argv[1:] * 2:
        client.sendto(b"hello", (host, 9007))
        print(client.recvfrom(100)[1][0], end=" ")
    print(flush=True)
"""
FROM_PUBLIC = f"""
import socket, sys
for _ in sys.stdin:
    for host in sys.argv[1:]:
        client = socket.create_connection((host, 9007), 10, ("{PUBLIC}", 0))
        client.send(b"hello\\n")
        print(client.recv(100).split()[1].decode(), end=" ")
    print(flush=True)
"""
KNOCK = """
import socket, sys
for _ in sys.stdin:
    client = socket.socket()
    client.settimeout(2)
    client.setsockopt(socket.IPPROTO_IP, socket.IP_TTL, int(sys.argv[3]))
    print("open" if client.connect_ex((sys.argv[1], int(sys.argv[2]))) == 0 else "closed", flush=True)
"""


def check_addresses(site, outside):
    addresses = [device.address for device in site.devices]
    for address in addresses:
        for kind in "tcp", "udp":
            assert ask(outside, kind, address, 9007) == ["hello", outside.address], (address, kind)
        assert len(ask(outside, "tcp", address, 9007, "large")[0]) == 50000, address
    with talking(outside, FROM_PUBLIC, *addresses) as next_line:
        assert next_line().split() == [PUBLIC] * len(addresses)
    with talking(outside, TWO_SERVERS, *addresses) as next_line:
        assert next_line().split() == addresses * 2


def check_moves(site, outside, hosts):
    """The listeners send nothing, so the app is the first to send on each device."""
    with contextlib.ExitStack() as stack:
        for host in hosts:
            for kind in "tcp", "udp", "idle":
                stack.enter_context(connected(f"through {host}", outside, host, 9007, kind))
        listeners = [stack.enter_context(talking(outside, LISTENER, host, 9007)) for host in hosts]
        for target in None, "pi2", "pi3", "pi1":
            if target:
                site["pi1"].poise("move", "door.house", target)
            assert [heard() for heard in listeners] == ["heard\n"] * len(hosts), target


@with_outside_host
def clients_keep_their_address(site, outside):
    """An app sees a client's own address by whichever device it comes, and the connection survives each move"""
    outside.exec("ip", "address", "add", f"{PUBLIC}/32", "dev", "lo")
    for device in site.devices:
        device.exec("ip", "route", "replace", PUBLIC, "via", outside.address)
    up(site, "house", "--on", "pi1", door=ECHO | {"ports": ["9007:7", "9007:7/udp"]},
       cellar=ECHO | {"labels": {"poise.pin": "pi1"}})
    devices = [device.address for device in site.devices]
    check_addresses(site, outside)
    check_moves(site, outside, [*devices, site.virtual_ip])
    remove_address(site)
    check_moves(site, outside, devices)
    check_addresses(site, outside)

    site["pi1"].poise("configure", "--encryption", "off")
    wait_until("no device encrypts", lambda: not any("vx-poise" in device.exec("ip", "link").stdout for device in site.devices))
    wait_until("all devices lead to the app", lambda: all(ask(outside, "tcp", address, 9007) for address in devices))
    check_addresses(site, outside)
    check_moves(site, outside, devices)

    # A host that imitates a device's TTL gets no further than to the published ports.
    apps = {app["app"]: app["address"] for app in json.loads(site["pi1"].get("migrator", "/network"))["apps"]}
    outside.exec("ip", "route", "replace", apps["cellar.house"], "via", site["pi1"].address)
    for tag in range(65, 70):
        with talking(outside, KNOCK, apps["cellar.house"], 7, tag) as knock:
            assert knock() == "closed\n", tag


TESTS = [clients_keep_their_address]

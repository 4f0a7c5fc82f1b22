"""Apps among sensors: IPv6 from radvd, a second network, and a name server for the whole building."""

import contextlib
import json
import subprocess
import tempfile
from pathlib import Path

from emulated_site import Device, run, wait_until
from fixture import where
from seat import on
from site_address import ECHO, IMAGE, SERVER, ask, connected, cut_power, load, python, set_address, switch_on, talking, up, with_outside_host

#: The router announces the prefix of the LAN, and a route to a Thread network as a border router does.
RADVD = """interface eth0 {
    AdvSendAdvert on; MinRtrAdvInterval 3; MaxRtrAdvInterval 4; AdvDefaultLifetime 1800;
    prefix fd00:1::/64 {};
    route fd00:2::/64 { AdvRouteLifetime 1800; };
};"""
THREAD_DEVICE = "fd00:2::9"
HUB = "fd00:1::42:ff:fe00:53"
LINK_LOCAL = "fe80::42:ff:fe00:53%eth0"
SERVER_OF_IPV6 = SERVER.replace("socket.socket(type", "socket.socket(socket.AF_INET6, type").replace(
    "backlog=64", "backlog=64, family=socket.AF_INET6, dualstack_ipv6=True")
AVAHI = """printf '[server]\\nhost-name=hub\\nenable-dbus=no\\nallow-interfaces=lan0\\n' >/etc/avahi/avahi-daemon.conf
avahi-daemon --no-drop-root --no-chroot --no-rlimits & exec python3 -c "$$SERVER" """
#: Keeps one connection. For each line of input it prints the address that the server sees.
CALLER = """
import socket, sys
lines = socket.create_connection((sys.argv[1], int(sys.argv[2])), timeout=30).makefile("rw")
for _ in sys.stdin:
    print("hello", file=lines, flush=True)
    print(lines.readline().split()[1], flush=True)
"""
#: Waits for the app's call to the Thread device. Then it does the same as CALLER.
CALLED = f"""
import socket, sys
server = socket.create_server(("{THREAD_DEVICE}", 7007), family=socket.AF_INET6)
client = socket.create_connection((sys.argv[1], 7), source_address=("{THREAD_DEVICE}", 0))
client.send(b"call\\n")
connection, caller = server.accept()
for _ in sys.stdin:
    connection.send(b"again\\n")
    print(connection.recv(100).split()[0].decode(), caller[0], flush=True)
"""
#: Fails unless multicast of IPv6 finds the hub's address.
MULTICAST = f"""
import socket, zeroconf
question = zeroconf.DNSOutgoing(0)
question.add_question(zeroconf.DNSQuestion("hub.local.", 28, 1))
client = socket.socket(socket.AF_INET6, socket.SOCK_DGRAM)
client.settimeout(2)
client.sendto(question.packets()[0], ("ff02::fb", 5353, 0, socket.if_nametoindex("eth0")))
assert socket.inet_pton(socket.AF_INET6, "{HUB}") in client.recv(9000)
"""


def macvlan(parent, subnet, **pool):
    return {"driver": "macvlan", "driver_opts": {"parent": parent}, "ipam": {"config": [{"subnet": subnet, **pool}]}}


def inside(site, app, *command):
    return site[where(site, app)].exec("docker", "exec", f"poise-app-{app}", *command, check=False).stdout


@contextlib.contextmanager
def advertising(router):
    """radvd is killed, so it doesn't withdraw what it has announced."""
    with tempfile.TemporaryDirectory() as folder:
        Path(folder, "radvd.conf").write_text(RADVD)
        with subprocess.Popen([*on(router), "radvd", "-n", "-m", "stderr", "-C", f"{folder}/radvd.conf", "-p", f"{folder}/pid"]) as radvd:
            try:
                yield
            finally:
                radvd.kill()


@with_outside_host
def ipv6_in_the_lan(site, router):
    """Avahi on macvlan gets radvd's address and routes, and keeps them and its connections in moves, also without the router"""
    router.exec("sh", "-ec", f"""sysctl -qw net.ipv6.conf.all.forwarding=1
        ip address add fd00:1::4/64 dev eth0 nodad; ip address add {THREAD_DEVICE}/128 dev lo""")
    load(site, "lan", "hub:1")
    networks = {"lan": macvlan("eth0", f"{site.network}.0/24", gateway=router.address) | {"enable_ipv6": True}}
    hub = {"image": "hub:1", "command": ["sh", "-c", AVAHI], "environment": {"SERVER": SERVER_OF_IPV6}, "init": True,
           "stop_signal": "SIGKILL", "networks": {"lan": {"ipv4_address": f"{site.network}.53"}}, "mac_address": "02:42:00:00:00:53"}

    def is_found():
        wait_until("mDNS finds it", lambda: run(*python(router), MULTICAST, check=False).returncode == 0)

    def thread_routes():
        return inside(site, "hub.home", "cat", "/proc/net/ipv6_route").count("fd000002" + "0" * 24 + " 40")

    with contextlib.ExitStack() as clients:
        def move(target):
            site["pi1"].poise("move", "hub", target)
            assert [client() for client in talks] == ["fd00:1::4\n", f"again {HUB}\n"]
            is_found()
            router.exec("ping", "-c", "1", "-w", "30", LINK_LOCAL)

        with advertising(router):
            assert "warning" not in up(site, "home", "--on", "pi1", networks=networks, hub=hub)
            is_found()
            talks = [clients.enter_context(talking(router, *words)) for words in ((CALLER, HUB, 7), (CALLED, HUB))]
            assert [client() for client in talks] == ["fd00:1::4\n", f"again {HUB}\n"]
            move("pi2")
            wait_until("the app learns the route anew, beside the restored one", lambda: thread_routes() == 2)
            up(site, "quiet", networks={"lan": networks["lan"] | {"enable_ipv6": False}},
               echo=ECHO | {"networks": {"lan": {"ipv4_address": f"{site.network}.54"}}})
            move("pi3")
            assert "fd000001" not in inside(site, "echo.quiet", "cat", "/proc/net/if_inet6")
        move("pi1")
        move("pi2")
        assert thread_routes() == 1
        with talking(router, CALLER, LINK_LOCAL, 7) as from_link:
            assert from_link().startswith("fe80:")
            done = site["pi1"].poise("move", "hub", "pi3", check=False)
            assert not done.returncode or "link-local IPv6 address" in done.stdout + done.stderr, done
            assert from_link().startswith("fe80:")

    # A client that tries IPv6 first must not wait for a firewall.
    device = site["pi3"]
    device.exec("sh", "-ec", """ip address add fd00:1::3/64 dev eth0 nodad
        ip6tables -A INPUT -p ipv6-icmp -j ACCEPT; ip6tables -P INPUT DROP""")
    up(site, "web", web={"image": IMAGE, "command": ["counter"], "ports": ["9080:8000"]})
    wait_until("the port refuses IPv6", lambda: router.exec("curl", "-s", "-m", "5", "http://[fd00:1::3]:9080", check=False).returncode == 7)
    router.exec("curl", "-sf", "-m", "20", "--resolve", f"both:9080:[fd00:1::3],{device.address}", "http://both:9080")


def connect(site, device, address=None):
    """Gives a device the interface eth1 at a second switch."""
    switch = ["nsenter", f"--net=/proc/{site.switch_pid()}/ns/net", "sh", "-ec"]
    run(*switch, f"""ip link show br1 >/dev/null 2>&1 || ip link add br1 up type bridge
        ip link add {device.name}-iot type veth peer name eth1 netns {device.status()['pid']}
        ip link set {device.name}-iot master br1 up""")
    device.exec("sh", "-ec", "ip link set eth1 up" + (f"; ip address add {address}/24 dev eth1" if address else ""))


@with_outside_host
def sensors_in_a_second_network(site, laptop):
    """An app has addresses in the LAN and among sensors, keeps both in moves, and runs only on devices with both networks"""
    site.lab("boot", "pi5")
    sensor, (pi1, pi2, pi3) = Device(site, 5), site.devices
    in_lan, among_sensors = f"{site.network}.53", "10.78.20.53"
    networks = {"lan": macvlan("eth0", f"{site.network}.0/24", gateway=laptop.address), "iot": macvlan("eth1", "10.78.20.0/24")}
    hub = ECHO | {"networks": {"iot": {"ipv4_address": among_sensors}, "lan": {"ipv4_address": in_lan}}}
    assert "no device may run hub.home with its address in 10.78.20.0/24" in up(site, "home", networks=networks, check=False, hub=hub)

    connect(site, sensor, "10.78.20.5")
    sensor.exec("sh", "-ec", "ip link set eth0 down; ip address flush eth0")
    connect(site, pi1, "10.78.20.11")
    # As with a VLAN that only apps use, this device has no address there.
    connect(site, pi2)
    wait_until("both have told their network", lambda: all(
        word in pi3.get("planner", "/nodes/facts").replace("\\", "") for word in ("10.78.20.0/24", '"eth1"')))
    taken = hub | {"networks": {"iot": {"ipv4_address": "10.78.20.5"}}}
    assert "has 10.78.20.5" in up(site, "home", networks=networks, check=False, hub=taken)
    assert "warning" not in up(site, "home", "--on", "pi1", networks=networks, hub=hub)
    with connected("a sensor", sensor, among_sensors, 7), connected("a laptop", laptop, in_lan, 7):
        for target in ("pi2", "pi1", "pi2"):
            pi1.poise("move", "hub", target)
            assert ask(sensor, "udp", among_sensors, 7) == ["hello", "10.78.20.5"]
            assert ask(laptop, "tcp", in_lan, 7) == ["hello", laptop.address]
            assert all(ask(device, "tcp", among_sensors, 7)[0] == "hello" for device in site.devices)
    done = pi1.poise("move", "hub", "pi3", check=False)
    assert done.returncode and "no Ethernet interface with an address in 10.78.20.0/24" in done.stderr, done
    assert "lan0\t00000000" in inside(site, "hub.home", "cat", "/proc/net/route")

    up(site, "alone", networks=networks, meter=ECHO | {"networks": {"iot": {"ipv4_address": "10.78.20.54"}}})
    with connected("only among sensors", sensor, "10.78.20.54", 7):
        pi1.poise("move", "meter", {"pi1": "pi2", "pi2": "pi1"}[where(site, "meter.alone")])
    pi2.exec("ip", "link", "set", "eth1", "down")
    wait_until("doctor tells", lambda: "hub.home lacks its hardware" in pi1.poise("doctor", check=False).stdout)
    cut_power(site, pi2)
    wait_until("the hub has started on the other device with both networks", lambda: site.apps(pi1)["hub.home"]["node"] == "pi1")
    wait_until("it answers", lambda: sensor.exec("ping", "-c", "1", "-W", "1", among_sensors, check=False).returncode == 0)


#: Answers a query for who.example with the client's address.
NAME_SERVER = r"""
import socket
server = socket.socket(type=socket.SOCK_DGRAM)
server.bind(("", 53))
while True:
    query, client = server.recvfrom(1500)
    question = query[12:query.index(0, 12) + 5]
    is_known = question == b"\3who\7example\0\0\1\0\1"
    record = b"\xc0\x0c\0\1\0\1\0\0\0\0\0\4" + socket.inet_aton(client[0]) if is_known else b""
    server.sendto(query[:2] + bytes([0x81, 0x80, 0, 1, 0, is_known, 0, 0, 0, 0]) + question + record, client)
"""


@with_outside_host
def own_name_server(site, laptop):
    """A name server at the virtual IP serves a laptop, the devices and the apps, also after a move and a blackout"""
    address = set_address(site)
    lookup = ("getent", "ahostsv4", "who.example")
    sleeper = {"image": IMAGE, "command": ["sleep", "infinity"], "stop_signal": "SIGKILL", "restart": "always"}
    clients = {
        "near": sleeper | {"labels": {"poise.pin": "pi2"}}, "far": sleeper | {"labels": {"poise.pin": "pi1"}},
        "told": sleeper | {"dns": address}, "direct": sleeper | {"dns": site["pi2"].address},
    }

    def use_it():
        for host in (*site.devices, laptop):
            host.exec("sh", "-c", f"printf 'nameserver {address}\\noptions timeout:2 attempts:1\\n' >/etc/resolv.conf")

    def everybody_resolves():
        wait_until("the server sees the laptop", lambda: laptop.exec(*lookup, check=False).stdout.split()[:1] == [laptop.address])
        for device in site.devices:
            wait_until(f"{device.name} resolves", lambda device=device: device.exec(*lookup, check=False).stdout)
        for name in clients:
            wait_until(f"{name} resolves", lambda name=name: inside(site, f"{name}.house", *lookup))

    use_it()
    server = sleeper | {"command": ["python3", "-c", NAME_SERVER], "ports": ["53:53/udp", "53:53/tcp"], "volumes": ["/lists"]}
    up(site, "dns", "--on", "pi2", hole=server)
    up(site, "house", **clients)
    assert json.loads(site["pi1"].get("planner", "/chain/head"))["parameters"]["isolation"]
    everybody_resolves()
    site["pi1"].poise("move", "hole", "pi1")
    everybody_resolves()
    for device in site.devices:
        cut_power(site, device)
    switch_on(site, *site.devices)
    use_it()
    everybody_resolves()


TESTS = [ipv6_in_the_lan, sensors_in_a_second_network, own_name_server]

"""The site's own address, replicas that share their clients, and an app with an address in the local network."""

import contextlib
import functools
import json
import pathlib
import re
import subprocess
import sys

import fixture
from emulated_site import LAB, ROOT, Device, run, wait_until
from fixture import where
from network import CLIENT, UFW
from program_site import add_image, file_system
from seat import on

IMAGE = "poise/demo:dev"
#: Repeats each line and datagram with the client's address. `name` gets the host name, and `large` much more than fits into a packet.
SERVER = """
import socket, threading, time
def reply(line, client):
    if line.strip() == b"call":
        threading.Thread(target=answer, args=(socket.create_connection((client[0], 7007)), client), daemon=True).start()
    special = {b"name": socket.gethostname().encode(), b"large": b"x" * 50000}
    return special.get(line.strip(), line.strip()) + b" " + client[0].encode() + b"\\n"
def answer(connection, client):
    with connection, connection.makefile("rb") as lines:
        for line in lines:
            while line == b"tick\\n":
                time.sleep(0.1)
                connection.sendall(b".")
            connection.sendall(reply(line, client))
def answer_datagrams(server):
    while True:
        data, client = server.recvfrom(65535)
        server.sendto(reply(data, client), client)
datagrams = socket.socket(type=socket.SOCK_DGRAM)
datagrams.bind(("", 7))
threading.Thread(target=answer_datagrams, args=(datagrams,), daemon=True).start()
server = socket.create_server(("", 7), backlog=64)
while True:
    threading.Thread(target=answer, args=server.accept(), daemon=True).start()
"""
ECHO = {"image": IMAGE, "command": ["python3", "-c", SERVER], "stop_signal": "SIGKILL", "restart": "always"}
#: One port of it is published twice. The other app publishes its port only on its own device.
TWICE = {**ECHO, "ports": ["9007:7", "9007:7/udp", "9008:7", "9008:7/udp"]}
CALLER = {**ECHO, "ports": ["9009:7", "9009:7/udp"], "labels": {"poise.move": "never", "poise.ports": "host"}}
#: Only listens, so the app is the first to send after a move. For each line of input it says whether more arrives.
LISTENER = """
import socket, sys
client = socket.create_connection((sys.argv[1], int(sys.argv[2])), timeout=30)
client.send(b"tick\\n")
for _ in sys.stdin:
    print("heard" if client.recv(9999) and client.recv(9999) else "closed", flush=True)
"""
#: Sends a line on each of several new sockets, and prints the answers.
ASK = """
import socket, sys
kind, host, port, line, count = sys.argv[1:]
for _ in range(int(count)):
    with socket.socket(type=socket.SOCK_STREAM if kind == "tcp" else socket.SOCK_DGRAM) as client:
        client.settimeout(10)
        client.connect((host, int(port)))
        client.send(line.encode() + b"\\n")
        print(client.makefile("rb", 65535).readline().decode(), end="")
"""
#: Opens 30 connections. For each line of input it prints which replica answers on each, or - for one that is broken.
CROWD = """
import socket, sys
def name(client):
    try:
        client.send(b"name\\n")
        return client.recv(100).split()[0].decode()
    except (OSError, IndexError):
        client.close()
        return "-"
clients = [socket.create_connection((sys.argv[1], int(sys.argv[2])), timeout=5) for _ in range(30)]
for _ in sys.stdin:
    print(*map(name, clients), flush=True)
"""


#: Three devices whose apps may have addresses in the LAN.
CLUSTER = {"count": 3, "POISE_HOST_NETWORK": "yes", "POISE_DATA": "/srv/apps"}


def with_outside_host(test, store=None, packages=None):
    """The test gets a site of three devices, and a host in their network that has no Poise. All have these further Debian packages."""
    hardware = ({"LAB_STORE": store} if store else {}) | ({"LAB_PACKAGES": packages, "LAB_ENGINE": "26"} if packages else {})

    @fixture.cluster(**CLUSTER, **hardware)
    @functools.wraps(test)
    def whole(site):
        site.lab("boot", "pi4")
        test(site, Device(site, 4))

    return whole


def set_address(site):
    site["pi1"].poise("configure", "--address", f"{site.network}.100")
    wait_until("all devices know the address", lambda: all(json.loads(device.get("migrator", "/network")).get("address") for device in site.devices))
    return f"{site.network}.100"


def remove_address(site):
    site["pi1"].poise("configure", "--address", "none")
    wait_until("no device knows an address", lambda: not any(
        json.loads(device.get("migrator", "/network")).get("address") for device in site.devices))


def holders(site):
    return [device for device in site.devices
            if not getattr(device, "down", False) and f"{site.network}.100/32" in device.exec("ip", "-4", "-o", "address").stdout]


def holder(site, besides=None):
    return wait_until("one device has the address", lambda: len(found := holders(site)) == 1 and found[0] is not besides and found[0], every=0.1)


def up(site, project, *options, check=True, networks=None, **services):
    text = json.dumps({"name": project, "services": services, "networks": networks or {}})
    done = fixture.alive(site).poise("up", "-", *options, stdin=text, check=check)
    return done.stdout + done.stderr


def refused(device, words, *command):
    done = device.poise(*command, check=False)
    assert done.returncode != 0 and words in done.stderr and len(done.stderr.strip().splitlines()) == 1, done


def python(place):
    """Words that run Python in the network of a host, or in an app, which is given as its device and its name."""
    if isinstance(place, Device):
        return [*on(place), "/usr/bin/python3", "-u", "-c"]
    return [LAB, "exec", place[0].name, "docker", "exec", "-i", f"poise-app-{place[1]}", "python3", "-u", "-c"]


def ask(place, kind, host, port, line="hello", count=1):
    return run(*python(place), ASK, kind, host, str(port), line, str(count)).stdout.split()


@contextlib.contextmanager
def talking(place, script, *arguments):
    """Gives a function that sends the script a line, and returns its next one."""
    with subprocess.Popen([*python(place), script, *map(str, arguments)], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        def next_line(line="\n"):
            process.stdin.write(line)
            process.stdin.flush()
            return process.stdout.readline()
        try:
            yield next_line
        finally:
            process.kill()


@contextlib.contextmanager
def connected(what, place, host, port, kind="tcp"):
    """A client whose connection must last. The longest time without an answer is printed."""
    with talking(place, CLIENT, kind, host, port) as next_line:
        assert next_line("") == "connected\n"
        yield
        result = next_line()
    assert result, f"the connection has not lasted: {what}"
    print(f"{what}, {kind}: the client has waited {json.loads(result)['longest']:.2f} s", file=sys.stderr, flush=True)


def cut_power(site, device):
    device.go_dark()
    device.down = True


def switch_on(site, *devices):
    for device in devices:
        site.lab("boot", device.name)
        device.down = False
    wait_until("all devices are back", lambda: all(
        all(node["present"] for node in device.nodes()) and device.get("migrator", "/network") for device in site.devices))


def move_away(site, app, besides):
    """Returns the app's device afterwards."""
    target = next(device for device in site.devices if device not in besides)
    wait_until(f"{app} is on {target.name}", lambda: where(site, app) == target.name or not site["pi1"].poise("move", app, target.name))
    return target


def all_reach_it(site, outside, address, has_page=True):
    caller = (site[where(site, "caller.home")], "caller.home")
    for place, seen in [(outside, outside.address), *((device, device.address) for device in site.devices),
                        (caller, site.apps()["caller.home"]["address"])]:
        for kind in ("tcp", "udp"):
            for port in (9007, 9008, 9009):
                assert ask(place, kind, address, port) == ["hello", seen] or place == caller and port == 9009, (place, kind, port)
    assert ask((site[where(site, "echo.home")], "echo.home"), "tcp", address, 9007)[0] == "hello"
    assert ask(outside, "udp", address, 9007, "y" * 30000) == ["y" * 30000, outside.address]
    assert ask(outside, "tcp", site["pi3"].address, 9007) == ["hello", outside.address]
    assert outside.exec("curl", "-skf", f"https://{address}:7703/", check=False).returncode == (0 if has_page else 7)
    for port in (7, 7700, 7701):
        assert outside.exec("curl", "-s", "-m", "10", f"http://{address}:{port}", check=False).returncode == 7, port


def behind_a_router(site, outside, address):
    """The way to this client takes only small packets, and only its router knows that."""
    outside.exec("sh", "-ec", "ip netns add far; ip link add near mtu 900 type veth peer name eth0 netns far; ip address add 10.55.0.1/24 dev near; "
                 "ip link set near up; ip -n far link set eth0 mtu 1500 up; ip -n far address add 10.55.0.2/24 dev eth0; "
                 "ip -n far route add default via 10.55.0.1; iptables -P FORWARD ACCEPT; echo 1 >/proc/sys/net/ipv4/ip_forward; "
                 "iptables -t nat -A POSTROUTING -s 10.55.0.0/24 -j MASQUERADE")
    far = ["nsenter", f"--net=/proc/{outside.status()['pid']}/root/run/netns/far", sys.executable, "-c", ASK]
    assert run(*far, "tcp", address, "9007", "large", "1").stdout.split()[0] == "x" * 50000


@with_outside_host
def one_address(site, outside):
    """All ports answer at the site's address. Connections stay through moves, a drain, and power cuts also without a quorum"""
    first = site["pi1"]
    for text, words in {outside.address: "hardware address", site["pi2"].address: "a device of the cluster", "192.0.2.7": "no address for a host",
                        f"{site.network}.255": "no address for a host", "attic": "is no address"}.items():
        refused(first, words, "configure", "--address", text)
    address = set_address(site)
    up(site, "home", "--on", "pi2", echo=TWICE, caller=CALLER)
    all_reach_it(site, outside, address)
    with connected("moves", outside, address, 9007), connected("moves", outside, address, 9007, "udp"), \
            connected("moves, on a second port", outside, address, 9008), talking(outside, LISTENER, address, 9008) as ticks:
        for _ in range(2):
            assert ticks() == "heard\n"
            move_away(site, "echo.home", [site[where(site, "echo.home")]])
        assert ticks() == "heard\n"
        home = move_away(site, "echo.home", [holder(site)])
    behind_a_router(site, outside, address)

    drained = holder(site)
    with connected("a drain of the holder", outside, address, 9007):
        first.poise("drain", drained.name, check=False)
        next_one = holder(site, besides=drained)
    first.poise("undrain", drained.name)
    with connected("a restart of its migrator", outside, address, 9007):
        next_one.exec("docker", "restart", "poise-migrator")
        holder(site, besides=next_one)
    wait_until("all devices can move apps", lambda: all(node["present"] and node["movesRunningApps"] for node in first.nodes()))

    lost = holder(site)
    home = move_away(site, "echo.home", [lost])
    with connected("a power cut", outside, address, 9007), connected("a power cut, on a second port", outside, address, 9008):
        cut_power(site, lost)
        holder(site)
    others = [device for device in site.devices if device is not home]
    # The last device would silence its app if it lost both others at once.
    wait_until("the two devices need no fence", lambda: not home.fence_session())
    if holder(site) is home:
        home.exec("docker", "restart", "poise-migrator")
        wait_until("its migrator is back", lambda: home.get("migrator", "/network"))
    with connected("a site without a quorum", outside, address, 9007):
        cut_power(site, holder(site, besides=home))
        assert holder(site) is home
    switch_on(site, *others)
    assert holders(site) == [home]

    home.wait_for_fence()
    for other in others:
        site.lab("cut", home.name, other.name)
    wait_until("each part has the address", lambda: len(holders(site)) == 2)
    site.lab("heal")
    assert holder(site) is not home
    outside.exec("ip", "address", "add", f"{address}/32", "dev", "eth0")
    wait_until("doctor names the other host", lambda: "another host has the virtual IP" in first.poise("doctor", check=False).stdout)
    outside.exec("ip", "address", "delete", f"{address}/32", "dev", "eth0")
    first.poise("configure", "--address", "none")
    wait_until("no device has it", lambda: not holders(site))
    assert all(f"{device.address}/24" in device.exec("ip", "address").stdout for device in site.devices)


@with_outside_host
def closed_devices(site, outside):
    """The site's address works on devices with a closed firewall and a second interface in the same network, and leaves no rules behind"""
    for number, device in enumerate(site.devices, start=11):
        device.exec("iptables-restore", "--noflush", stdin=UFW)
        device.exec("iptables", "-A", "ufw-user-input", "-p", "tcp", "-m", "multiport", "--dports", "7700,7701", "-j", "ACCEPT")
        device.exec("sh", "-ec", f"ip link add link eth0 name wlan0 type macvlan; ip link set wlan0 up; ip address add {site.network}.{number}/24 dev wlan0 metric 600")
    address = set_address(site)
    up(site, "home", "--on", "pi2", echo={**TWICE, "labels": {"poise.web": "7"}}, caller=CALLER)
    all_reach_it(site, outside, address)
    wait_until("mDNS finds the name", lambda: by_multicast(outside, "echo-poise.local") == [address])
    assert run(*on(outside), "dig", "+short", f"@{address}", "echo-poise.local").stdout.split()[-1] == address
    answers = run(*on(outside), "busybox", "arping", "-b", "-c", "3", "-I", "eth0", address).stdout
    assert len(set(re.findall(r"\[(.*)\]", answers))) == 1, answers
    assert f"https://{address}:7703/#" in holder(site).poise("web").stdout
    assert "another host" not in site["pi1"].poise("doctor", check=False).stdout

    device = holder(site)
    migrator = ["docker", "run", "--rm", "--network", "host", "--userns", "host", "--cap-add", "NET_ADMIN", "-v", "/proc/sys/net/ipv4:/host/ipv4"]
    device.exec("docker", "kill", "poise-migrator")
    device.exec(*migrator, "poise/migrator:dev", "network", "remove")
    left = device.exec(*migrator, "--entrypoint", "sh", "poise/migrator:dev", "-c", "nft list ruleset; ip address").stdout
    assert "poise" not in left.lower() and address not in left and f"{device.address}/24" in left, left


def open_firewalld(device):
    """Runs the part of the installer that does this."""
    parts = [pathlib.Path(ROOT, "compose", "install", "parts", name).read_text() for name in ("common.sh", "changes.sh")]
    device.exec("bash", "-ec", ". /dev/stdin; remember() { :; }; STATE=/run; open_firewalld", stdin="".join(parts))


# CRIU comes from sid with its library for nftables, and firewalld's binding must have the same version.
@functools.partial(with_outside_host, store="overlay2", packages="firewalld,dbus,python3-nftables/sid")
def with_firewalld(site, outside):
    """The site's address and its names work on devices with firewalld, also after a move"""
    for device in site.devices:
        device.exec("sh", "-ec", "mkdir -p /run/dbus; dbus-daemon --system; firewalld; until firewall-cmd -q --state; do sleep 0.2; done")
        open_firewalld(device)
    address = set_address(site)
    up(site, "home", "--on", "pi2", echo={**TWICE, "labels": {"poise.web": "7"}}, caller=CALLER)
    assert outside.exec("curl", "-sk", "-m", "10", f"https://{site['pi1'].address}:7703/", check=False).returncode == 7
    with connected("moves behind firewalld", outside, address, 9007):
        # At the end it is back on a device that remembers the connection.
        for target in (site["pi1"], site["pi3"], site["pi2"]):
            move_away(site, "echo.home", [device for device in site.devices if device is not target])
            all_reach_it(site, outside, address, has_page=False)
    wait_until("mDNS finds the name", lambda: by_multicast(outside, "echo-poise.local") == [address])
    assert run(*on(outside), "dig", "+short", f"@{address}", "echo-poise.local").stdout.split()[-1] == address

    def doctor_warns():
        return "firewalld must forward" in " ".join(site["pi2"].exec("poise", "doctor", check=False).stdout.split())

    assert not doctor_warns()
    site["pi2"].exec("sh", "-c", "firewall-cmd --permanent --remove-forward && firewall-cmd --reload")
    wait_until("doctor says what is missing", doctor_warns)
    open_firewalld(site["pi2"])
    wait_until("the installer has mended it", lambda: not doctor_warns())


@with_outside_host
def replicas_share_clients(site, outside):
    """Replicas share the clients of a port and of their name. One that is unhealthy or lost gets none, and those of the others stay connected"""
    address, everyone = set_address(site), {"web", "web-2", "web-3"}
    check = {"test": "test ! -e /tmp/ill", "interval": "1s", "retries": 1}
    web = {**ECHO, "ports": ["9007:7", "9007:7/udp"], "deploy": {"replicas": 3}, "healthcheck": check, "labels": {"poise.unhealthy": "keep"}}
    up(site, "shop", web=web, caller={**ECHO, "labels": {"poise.pin": "pi1"}})
    ways = [(outside, "tcp", address, 9007), (outside, "udp", address, 9007), (outside, "tcp", site["pi1"].address, 9007),
            (site["pi1"], "tcp", address, 9007), ((site["pi1"], "caller.shop"), "tcp", "web", 7), ((site["pi1"], "caller.shop"), "tcp", "web.shop", 7)]

    def reach(wanted):
        for way in ways:
            wait_until(f"{way[1:]} leads to {wanted}", lambda way=way: set(ask(*way, "name", 60)[::2]) == wanted)

    def inside(replica, *command):
        site[where(site, f"{replica}.shop")].exec("docker", "exec", f"poise-app-{replica}.shop", *command)

    reach(everyone)
    inside("web-2", "touch", "/tmp/ill")
    reach(everyone - {"web-2"})
    with talking(outside, CROWD, address, 9007) as names:
        before = names()
        inside("web-2", "rm", "/tmp/ill")
        reach(everyone)
        assert names() == before
    lost = next(site[name] for name in ("pi2", "pi3") if any(where(site, f"{replica}.shop") == name for replica in everyone))
    with talking(outside, CROWD, address, 9007) as names:
        before = names().split()
        gone = {replica for replica in everyone if where(site, f"{replica}.shop") == lost.name}
        cut_power(site, lost)
        wait_until("its replicas run elsewhere", lambda: all(where(site, f"{replica}.shop") != lost.name for replica in gone))
        reach(everyone)
        assert names().split() == ["-" if name in gone else name for name in before]


#: Prints the addresses that python-zeroconf finds for a name.
MULTICAST = """
import socket, sys, time, zeroconf
network = zeroconf.Zeroconf(interfaces=[sys.argv[2]])
question = zeroconf.DNSOutgoing(0)
question.add_question(zeroconf.DNSQuestion(sys.argv[1] + ".", 1, 1))
network.send(question)
time.sleep(1.5)
print(*(socket.inet_ntoa(record.address) for record in network.cache.get_all_by_details(sys.argv[1] + ".", 1, 1)))
"""


def by_multicast(outside, name):
    return run(*python(outside), MULTICAST, name, outside.address).stdout.split()


def load(site, name, image, device="pi1"):
    """Gives a device one of the file systems of Tests/Programs as an image."""
    add_image(Device(site, device.removeprefix("pi")), name, file_system(name), image)


#: Sends 50 datagrams a second, until it gets a line. Then it prints how many there were, how many got no answer, and the longest silence.
STREAM = """
import select, socket, sys, time
client, sent, times = socket.socket(type=socket.SOCK_DGRAM), 0, []
print(flush=True)
while not select.select([sys.stdin], [], [], 0.02)[0]:
    sent += client.sendto(b"x", (sys.argv[1], 7))
    while select.select([client], [], [], 0)[0]:
        times.append(client.recv(100) and time.monotonic())
while len(times) < sent and select.select([client], [], [], 5)[0]:
    times.append(client.recv(100) and time.monotonic())
print(sent, sent - len(times), max(later - before for before, later in zip(times, times[1:])))
"""
#: Waits until the app calls. For each line of input it uses this connection, and prints the answer and the caller.
CALLED = """
import socket, sys
server = socket.create_server(("", 7007))
print("listening")
connection, caller = server.accept()
for _ in sys.stdin:
    connection.send(b"again\\n")
    print(connection.recv(100).split()[0].decode(), caller[0])
"""
SERVERS = """
mkdir -p /media; printf 'media_dir=/media\\nnetwork_interface=lan0\\n' >/etc/minidlna.conf
printf '[server]\\nhost-name=media\\nenable-dbus=no\\nallow-interfaces=lan0\\n' >/etc/avahi/avahi-daemon.conf
avahi-daemon --no-drop-root --no-chroot --no-rlimits & minidlnad -S &
dnsmasq -k --user=root --group=root --interface=lan0 --no-ping --dhcp-broadcast --dhcp-range=$$NET.200,$$NET.210 --dhcp-leasefile=/tmp/leases &
exec python3 -c "$$SERVER"
"""


@with_outside_host
def own_address(site, outside):
    """Avahi, MiniDLNA and dnsmasq with an address in the local network are found by mDNS, SSDP and DHCP, and keep their connections in a move"""
    own, first = f"{site.network}.53", site["pi1"]
    networks = {"lan": {"driver": "macvlan", "driver_opts": {"parent": "eth0"}, "ipam": {"config": [{"subnet": f"{site.network}.0/24", "gateway": outside.address}]}}}
    load(site, "lan", "media:1")

    def media(address):
        return {"image": "media:1", "command": ["sh", "-c", SERVERS], "environment": {"SERVER": SERVER, "NET": site.network},
                "stop_signal": "SIGKILL", "init": True, "networks": {"lan": {"ipv4_address": address}}, "mac_address": "02:42:00:00:00:53"}

    def is_found():
        wait_until("mDNS finds it", lambda: by_multicast(outside, "media.local") == [own])
        wait_until("SSDP finds it", lambda: f"http://{own}:8200" in run(*on(outside), "upnpc", "-m", "eth0", "-P", check=False).stdout)
        assert f"obtained from {own}" in run(*on(outside), "busybox", "udhcpc", "-i", "eth0", "-nqfB", "-s", "/bin/true").stderr
        assert re.search(r"from fe80::42:ff:fe00:53", wait_until("IPv6 finds it", lambda: outside.exec("ping", "-c", "2", "-i", "0.3", "ff02::1%eth0").stdout))
        assert ask(outside, "tcp", own, 7) == ["hello", outside.address]
        for device in site.devices:
            assert ask(device, "tcp", own, 7)[0] == "hello"
            assert ask((site[where(site, "media.home")], "media.home"), "tcp", device.address, 9007)[0] == "hello"

    assert "has " + site["pi2"].address in up(site, "home", networks=networks, check=False, media=media(site["pi2"].address))
    assert "warning" not in up(site, "home", "--on", "pi1", networks=networks, media=media(own))
    up(site, "other", echo={**ECHO, "ports": ["9007:7"], "labels": {"poise.pin": "pi1"}})
    is_found()
    with connected("moves with an own address", outside, own, 7), connected("the same from a device", site["pi3"], own, 7), \
            talking(outside, CALLED) as answer:
        assert answer("") == "listening\n"
        assert ask(outside, "tcp", own, 7, "call") == ["call", outside.address]
        for target in ("pi2", "pi3", "pi1"):
            first.poise("move", "media", target)
            is_found()
            assert answer() == f"again {own}\n"
    with talking(outside, STREAM, own) as next_line:
        next_line("")
        first.poise("move", "media", "pi2")
        sent, lost, pause = map(float, next_line().split())
    print(f"{lost:.0f} of {sent:.0f} datagrams were lost in a move with a pause of {pause:.2f} s", file=sys.stderr, flush=True)
    # The app may not have read the last one when it stops.
    assert lost <= 1, (lost, pause)
    first.poise("down", "-p", "home")
    wait_until("nothing is left of it", lambda: not any(
        re.search(rf"{own}\b", device.exec("sh", "-c", "ip route; docker exec poise-migrator nft list ruleset").stdout) for device in site.devices))


TESTS = [one_address, closed_devices, with_firewalld, replicas_share_clients, own_address]

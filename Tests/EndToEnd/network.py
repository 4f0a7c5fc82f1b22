"""The site network: apps keep their addresses and their connections when they move."""

import contextlib
import json
import re
import subprocess

import wireguard
from emulated_site import LAB, Device, images_archive, wait_until
from fixture import compose, count_to, counter, move_and_compare, remove, single_copy, where

#: Repeats what it receives and names the address of the client, over TCP and UDP.
SERVER = """
import socket, threading
def answer(connection, client):
    with connection, connection.makefile("rb") as lines:
        for line in lines:
            connection.sendall(line.strip() + b" " + client[0].encode() + b"\\n")
def answer_datagrams(server):
    while True:
        data, client = server.recvfrom(100)
        server.sendto(data.strip() + b" " + client[0].encode(), client)
datagrams = socket.socket(type=socket.SOCK_DGRAM)
datagrams.bind(("", 7))
threading.Thread(target=answer_datagrams, args=(datagrams,), daemon=True).start()
server = socket.create_server(("", 7), backlog=64)
while True:
    threading.Thread(target=answer, args=server.accept(), daemon=True).start()
"""

#: Sends a number ten times a second over one socket, and checks each reply. When it gets a line of input, it waits for five more
#: replies. Then it prints the longest time without a reply in seconds, and its addresses as the server sees them. An `idle` one uses TCP,
#: and sends nothing before that line.
CLIENT = """
import json, select, socket, sys, time
kind, host, port = sys.argv[1], sys.argv[2], int(sys.argv[3])
client = socket.socket(type=socket.SOCK_DGRAM if kind == "udp" else socket.SOCK_STREAM)
client.settimeout(0.5 if kind == "udp" else 30)
client.connect((host, port))
count, longest, seen, last = 0, 0, set(), time.monotonic()
print("connected", flush=True)
end = None
while end is None or count < end:
    if select.select([] if end else [sys.stdin], [], [], None if kind == "idle" and not end else 0.1)[0]:
        end = count + 5
    try:
        client.send(b"%d\\n" % count)
        number, address = client.recv(100).split()
    except (TimeoutError, ConnectionRefusedError):
        assert kind == "udp"
        continue
    assert kind == "udp" or int(number) == count, f"{number} is not {count}"
    now = time.monotonic()
    count, longest, last = count + 1, max(longest, now - last), now
    seen.add(address.decode())
print(json.dumps({"longest": longest, "seen": sorted(seen)}), flush=True)
"""


class Client:
    """A client that runs in a container on a device, in the app's own or in a new one with the device's network."""

    def __init__(self, device, kind, host, port, app=None):
        self.name = f"{kind} from {app or device.name} to {host}:{port}"
        container = ["exec", "-i", f"poise-app-{app}"] if app else ["run", "-i", "--rm", "--network", "host", "poise/demo:dev"]
        self.process = subprocess.Popen(
            [LAB, "exec", device.name, "docker", *container, "python3", "-u", "-c", CLIENT, kind, host, str(port)],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)

    def wait_connected(self):
        assert self.process.stdout.readline() == "connected\n", f"{self.name}: {self.process.stderr.read()}"

    def finish(self):
        output, errors = self.process.communicate("\n", timeout=60)
        assert self.process.returncode == 0, f"{self.name}: {errors}"
        return json.loads(output)


@contextlib.contextmanager
def clients(*arguments):
    """Clients that are connected, and are ended whatever happens."""
    started = [Client(*each) for each in arguments]
    try:
        for client in started:
            client.wait_connected()
        yield started
    finally:
        for client in started:
            client.process.kill()
            client.process.wait()


def connections_survive(site):
    """Connections to an app survive its move: from apps and devices, by address, name, published port, localhost and virtual IP"""
    echo = {"image": "poise/demo:dev", "command": ["python3", "-c", SERVER], "ports": ["9007:7", "9007:7/udp"]}
    caller = {"image": "poise/demo:dev", "command": ["sleep", "infinity"], "labels": {"poise.move": "never"}}
    site.submit(site.devices[0], compose(echo=echo), on="pi1")
    site.submit(site.devices[0], compose(caller=caller), on="pi2")
    assert where(site, "echo") == "pi1" and where(site, "caller") == "pi2"
    address = next(app["address"] for app in network(site["pi3"])["apps"] if app["app"] == "echo")
    wanted = [(site["pi2"], "tcp", "echo", 7, "caller"), (site["pi2"], "udp", address, 7, "caller")]
    for device in site.devices:
        wanted += [(device, "tcp", address, 7), (device, "tcp", "localhost", 9007), (device, "udp", "127.0.0.1", 9007)]
    wanted.append((site["pi4"], "tcp", site["pi3"].address, 9007))
    site.lab("boot", "pi5")
    laptop = Device(site, 5)
    site.lab("load", images_archive("demo"), laptop.name)
    wanted += [(laptop, kind, site.virtual_ip, 9007) for kind in ("tcp", "udp", "idle")] + [(site["pi2"], "tcp", site.virtual_ip, 9007, "caller")]
    # The original closes its connections when it is ended. Only a client that has been idle since the move would believe that.
    wanted += [(site["pi1"], "idle", "localhost", 9007), (site["pi4"], "idle", site["pi1"].address, 9007), (site["pi2"], "idle", "echo", 7, "caller")]
    with clients(*wanted) as connected:
        move_and_compare(site, "echo", "pi3")
        single_copy(site, "echo")
        wait_until("the original is gone", lambda: not site["pi1"].exec("docker", "ps", "-aqf", "name=^poise-app-echo$").stdout)
        results = {client.name: client.finish() for client in connected}
    for name, result in results.items():
        assert len(result["seen"]) == 1, f"{name}: {result}"
    for device in site.devices:
        wait_until(f"{device.name} sends the app's packets to its new device",
                   lambda: {app["app"]: app["device"] for app in network(device)["apps"]}["echo"] == where(site, "echo"))
    remove(site, "echo", "caller")


#: Takes the place of runc. It waits longer than migrator does until it sets up the whole network again, and notes what the kernel
#: forgets meanwhile.
SLOW_RESTORE = """#!/bin/sh
case " $* " in *" restore "*) timeout 35 ip monitor neigh dev poise0 >/tmp/neighbors ;; esac
exec "$(PATH=/usr/sbin:/usr/bin; command -v runc)" "$@"
"""


def slow_restore(site):
    """The target keeps the packets for an app all the time, also if the restore takes long"""
    target, program = site["pi3"], "/usr/local/sbin/runc"
    site.submit(site.devices[0], compose(patient=counter(9071)), on="pi1")
    count_to(site, "patient", 9071, 1)
    address = next(app["address"] for app in network(target)["apps"] if app["app"] == "patient")
    target.exec("sh", "-c", f"cat >{program}.new && chmod 755 {program}.new && mv {program}.new {program}", stdin=SLOW_RESTORE)
    try:
        move_and_compare(site, "patient", target.name)
    finally:
        target.exec("rm", program)
    changes = target.exec("cat", "/tmp/neighbors").stdout
    assert f"Deleted {address} " not in changes, changes
    remove(site, "patient")


def late_port(site):
    """A UDP sender that was sending before an app published its port reaches the app"""
    echo = {"image": "poise/demo:dev", "command": ["python3", "-c", SERVER], "ports": ["9008:7/udp"]}
    with clients((site["pi4"], "udp", site["pi3"].address, 9008)) as connected:
        site.submit(site.devices[0], compose(late=echo), on="pi1")
        where(site, "late")
        connected[0].finish()
    remove(site, "late")


def new_address(site):
    """A device that gets another address, as from a router, stays in the site, and others reach its apps"""
    device = site["pi4"]
    old, new = device.address, f"{site.network}.44"
    site.submit(site.devices[0], compose(roaming=counter(9061)), on="pi4")
    where(site, "roaming")
    count = count_to(site, "roaming", 9061, 3)
    address = next(app["address"] for app in network(device)["apps"] if app["app"] == "roaming")

    def change(before, after):
        device.exec("sh", "-ec", f"ip address delete {before}/24 dev eth0; ip address add {after}/24 dev eth0")
        # If the device is silent for five seconds, a new copy of the app answers until the original has returned.
        wait_until("another device reaches the app, which has its memory", lambda: json.loads(site["pi2"].exec(
            "curl", "-sf", "-m", "3", f"http://{address}:8000").stdout)["count"] >= count)
        wait_until("the device has the site's chain", site.common_head)

    change(old, new)
    single_copy(site, "roaming")
    move_and_compare(site, "roaming", "pi3")
    single_copy(site, "roaming")
    change(new, old)
    remove(site, "roaming")


def new_router(site):
    """Devices that all get addresses of another network find each other, and doctor names the site's old address"""
    first = site["pi1"]
    site.submit(first, compose(settled=counter(9062)), on="pi2")
    where(site, "settled")
    for number, device in enumerate(site.devices, 1):
        device.exec("ip", "-4", "address", "flush", "dev", "eth0", "scope", "global")
        device.exec("ip", "address", "add", f"10.78.5.{number}/24", "dev", "eth0")
        # The first device has no default route, so no route tells it its address.
        if device is not first:
            device.exec("ip", "route", "replace", "default", "via", "10.78.5.254")
    for device in site.devices:
        wait_until(f"{device.name} reaches the app", lambda: device.exec("curl", "-sf", "-m", "3", "127.0.0.1:9062"))
    wait_until("all devices are present", lambda: all(node["present"] for node in first.nodes()))
    wait_until("doctor names the address", lambda: f"{site.network}.100" in first.poise("doctor", check=False).stdout)
    first.poise("configure", "--address", "10.78.5.100")
    wait_until("the new address answers", lambda: first.exec("curl", "-sf", "-m", "3", "http://10.78.5.100:9062"))


def second_interface(site):
    """A host behind another interface of a device reaches published ports only"""
    echo = {"image": "poise/demo:dev", "command": ["python3", "-c", SERVER], "ports": ["9009:7"]}
    device = site["pi1"]
    site.submit(site.devices[0], compose(guarded=echo), on="pi1")
    where(site, "guarded")
    address = next(app["address"] for app in network(device)["apps"] if app["app"] == "guarded")
    device.exec("sh", "-ec", """
        ip netns add guest
        ip link add wifi0 type veth peer name eth0 netns guest
        ip address add 192.168.50.1/24 dev wifi0
        ip link set wifi0 up
        ip -n guest address add 192.168.50.2/24 dev eth0
        ip -n guest link set eth0 up
        ip -n guest route add default via 192.168.50.1""")

    def reaches(host, port):
        """Whether the host behind the interface gets an answer."""
        script = f"exec 3<>/dev/tcp/{host}/{port} && echo 1 >&3 && read -r answer <&3"
        command = ("ip", "netns", "exec", "guest", "timeout", "5", "bash", "-c", script)
        return not device.exec(*command, check=False).returncode

    try:
        wait_until("the published port answers", lambda: reaches("192.168.50.1", 9009))
        assert not reaches(address, 7), "a port that is not published can be reached"
    finally:
        device.exec("ip", "netns", "delete", "guest")
    remove(site, "guarded")


#: At 127.0.0.3 it answers every question for an address with 192.0.2.77. At 127.0.0.2 it reports a failure.
NAME_SERVER = """
import socket, threading
broken, server = socket.socket(type=socket.SOCK_DGRAM), socket.socket(type=socket.SOCK_DGRAM)
broken.bind(("127.0.0.2", 53))
server.bind(("127.0.0.3", 53))
def fail():
    while True:
        question, client = broken.recvfrom(512)
        broken.sendto(question[:2] + bytes([129, 130]) + question[4:], client)
threading.Thread(target=fail).start()
while True:
    question, client = server.recvfrom(512)
    end = question.index(0, 12) + 5
    server.sendto(question[:2] + bytes([129, 128, 0, 1, 0, 1, 0, 0, 0, 0]) + question[12:end] +
                  bytes([192, 12, 0, 1, 0, 1, 0, 0, 0, 5, 0, 4, 192, 0, 2, 77]), client)
"""

#: Asks as nginx does with `resolver 127.0.0.11`, without /etc/hosts. Over UDP and TCP.
LOOKUP = """
import socket, sys
for name in sys.argv[1:]:
    labels = b"".join(bytes([len(label)]) + label.encode() for label in name.split("."))
    question = bytes([7, 7, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0]) + labels + bytes([0, 0, 1, 0, 1])
    datagrams = socket.socket(type=socket.SOCK_DGRAM)
    datagrams.settimeout(5)
    datagrams.connect(("127.0.0.11", 53))
    datagrams.send(question)
    print(socket.inet_ntoa(datagrams.recv(512)[-4:]))
connection = socket.create_connection(("127.0.0.11", 53), 5)
connection.sendall(bytes([0, len(question)]) + question)
print(socket.inet_ntoa(connection.recv(512)[-4:]))
"""


def names(site):
    """Apps have a name server at 127.0.0.11, which knows the site's apps and asks those of the device for other names"""
    device = site["pi1"]
    before = device.exec("cat", "/etc/resolv.conf", check=False).stdout
    device.exec("docker", "run", "--detach", "--rm", "--name", "dns", "--network", "host", "--userns", "host", "poise/demo:dev",
                "python3", "-c", NAME_SERVER)
    try:
        # As when the router comes up after the device. migrator is not restarted.
        device.exec("sh", "-c", "cat >/run/resolv.conf && ln -sf /run/resolv.conf /etc/resolv.conf",
                    stdin="nameserver 127.0.0.2\nnameserver 127.0.0.3\n")
        site.submit(site.devices[0], compose(server=counter(9041), asker=counter(9042)), on="pi1")
        where(site, "asker")
        address = next(app["address"] for app in network(device)["apps"] if app["app"] == "server")
        ask = ("docker", "exec", "poise-app-asker", "python3", "-c")
        found = device.exec(*ask, LOOKUP, "nas.home", "Server").stdout.split()
        assert found == ["192.0.2.77", address, address], found
        resolved = device.exec(*ask, "import socket; print(socket.gethostbyname('nas.home'))").stdout.strip()
        assert resolved == "192.0.2.77", resolved
        # A firewall that is switched on removes all other rules of its chain.
        device.exec("iptables", "-F", "INPUT")
        device.exec("iptables-restore", "--noflush", stdin=UFW.replace("--dport 22", "--dport 7700:7703").replace(":FORWARD DROP\n", ""))
        wait_until("names are found behind a firewall", lambda: device.exec(*ask, LOOKUP, "nas.home", "Server").stdout.split() == found, 120)
        key = device.exec("docker", "exec", "poise-migrator", "ls", "/host/etc/poise").stdout
        assert key == "", f"migrator sees the device's settings: {key}"
    finally:
        remove_firewall(device)
        device.exec("docker", "rm", "-f", "dns")
        device.exec("sh", "-c", "rm /etc/resolv.conf; cat >/etc/resolv.conf", stdin=before)
    remove(site, "server", "asker")


def restart_with_lost_client(site):
    """An app that ends is started again at once, though the last data for a client that is gone is still in the kernel"""
    echo = {"image": "poise/demo:dev", "command": ["python3", "-c", SERVER], "restart": "always"}
    site.submit(site.devices[0], compose(restarted=echo), on="pi1")
    where(site, "restarted")
    address = network(site["pi1"])["apps"][0]["address"]
    before = site["pi1"].pid("poise-app-restarted")
    with clients((site["pi4"], "tcp", address, 7)):
        site.lab("cut", "pi4")
        site["pi1"].exec("kill", "-9", str(before))
        wait_until("the app runs again", lambda: site["pi1"].pid("poise-app-restarted") not in (0, before), 120)
    site.lab("heal")
    with clients((site["pi2"], "tcp", address, 7)) as connected:
        connected[0].finish()
    remove(site, "restarted")


def removal(site):
    """`migrator network remove` leaves nothing of the site network on a device, and a start of migrator sets it up again"""
    device = site["pi4"]
    programs = "ip route show table all proto 99; ip link show poise0; iptables-nft-save | grep POISE; nft list tables | grep poise"
    image = ["docker", "run", "--rm", "--network", "host", "--cap-add", "NET_ADMIN", "-v", "/proc/sys/net/ipv4:/host/ipv4"]

    def traces():
        script = programs + "; grep -l 1 /host/ipv4/conf/*/route_localnet"
        return device.exec(*image, "--entrypoint", "sh", "poise/migrator:dev", "-c", script, check=False).stdout

    wait_until("the site network is set up", lambda: all(
        word in traces() for word in ("unreachable", "poise0", "POISE", "table ip poise\n", "eth0")))
    device.exec("docker", "stop", "poise-migrator")
    device.exec(*image, "poise/migrator:dev", "network", "remove")
    assert traces() == "", traces()
    # wireguard-go has ended with its interface.
    wireguard.add_interface(device)
    device.exec("docker", "start", "poise-migrator")
    wait_until("the site network is set up again", lambda: "table ip poise\n" in traces())


#: The rules of ufw that matter here. It lets in ssh only.
UFW = """*filter
:INPUT DROP
:FORWARD DROP
:ufw-before-input -
:ufw-user-input -
-A INPUT -j ufw-before-input
-A ufw-before-input -i lo -j ACCEPT
-A ufw-before-input -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT
-A ufw-before-input -m conntrack --ctstate INVALID -j DROP
-A ufw-before-input -j ufw-user-input
-A ufw-user-input -p tcp -m tcp --dport 22 -j ACCEPT
COMMIT
"""


def firewall(site):
    """Connections survive also with a firewall on each device, when the ports are open that `migrator preflight` names"""
    def check(device):
        checks = device.service("migrator", "preflight", "--no-checkpoint", "--json", check=False).stdout
        return next(check for check in json.loads(checks) if check["name"] == "firewall")

    try:
        for device in site.devices:
            assert check(device)["ok"], check(device)
            device.exec("iptables-restore", "--noflush", stdin=UFW)
            ports = re.search(r"ufw allow (\S+)/tcp", check(device)["advice"]).group(1)
            device.exec("iptables", "-A", "ufw-user-input", "-p", "tcp", "-m", "multiport", "--dports", ports, "-j", "ACCEPT")
            assert check(device)["ok"], check(device)
        connections_survive(site)
    finally:
        for device in site.devices:
            remove_firewall(device)


def remove_firewall(device):
    device.exec("sh", "-c", "iptables -P INPUT ACCEPT; iptables -D INPUT -j ufw-before-input; for chain in ufw-before-input ufw-user-input; "
                "do iptables -F $chain; done; iptables -X ufw-before-input; iptables -X ufw-user-input", check=False)


def without_docker_chain(site):
    """Apps are reached on a device whose Docker has no chain of iptables, though a firewall drops what is forwarded"""
    device = site["pi1"]
    site.submit(site.devices[0], compose(hidden=counter(9051)), on="pi1")
    where(site, "hidden")
    address = next(app["address"] for app in network(device)["apps"] if app["app"] == "hidden")
    device.exec("sh", "-ec", "iptables -D FORWARD -j DOCKER-USER; iptables -F DOCKER-USER; iptables -X DOCKER-USER; iptables -P FORWARD DROP")
    try:
        # Not the next check of all rules, but a changed list of apps.
        site.submit(site.devices[0], compose(other=counter(9052)), on="pi2")
        where(site, "other")
        wait_until("the app is reached", lambda: site["pi2"].exec("curl", "-sf", "-m", "3", f"http://{address}:8000", check=False).stdout)
        assert "pass" in device.service("migrator", "health").stdout.split("network", 1)[1].splitlines()[0]
    finally:
        device.exec("sh", "-ec", "iptables -N DOCKER-USER; iptables -I FORWARD -j DOCKER-USER")
    remove(site, "hidden", "other")


def network(device):
    return device.json("migrator", "network")

"""From the installer's file to `poise uninstall`, on two machines whose kernels lack what that of Raspberry Pi OS lacks.

attic has AppArmor. cellar has none, but firewalld, and a second address with a label.
"""

import concurrent.futures
import json
import re
import shutil
import socket

from emulated_site import wait_until
from fixture import CONTAINER_SCRIPT, assert_same_container
from machine import address_script, step

#: An emulated processor is some thirty times slower than a real one, and the services would use all of it.
SLOW_SERVICES = """
    mkdir -p /etc/poise
    echo POISE_CHECK_INTERVAL=30m >/etc/poise/.env
    printf 'POISE_%s\\n' SAMPLE_INTERVAL_MS=10000 REPORT_INTERVAL_MS=10000 HEARTBEAT_MS=10000 ELECTION_TIMEOUT_MS=60000 \\
        BLOCK_INTERVAL_MS=10000 IDLE_INTERVAL_MS=20000 ABSENT_AFTER_MS=180000 MOVE_DEADLINE_MS=1800000 >/etc/poise/settings.env"""

APP = {
    "image": "counter",
    "command": ["sh", "-c", "prometheus-node-exporter --collector.disable-defaults & exec counter"],
    # What programs written for Go 1.25 do by themselves: they keep cpu.max open, and listen with Multipath TCP.
    "environment": {"GODEBUG": "containermaxprocs=1,updatemaxprocs=1,multipathtcp=2"},
    "ports": ["9001:8000", "9100:9100"],
    "sysctls": {"net.core.somaxconn": "1234"},
    "volumes": ["/etc/timezone:/etc/timezone:ro"],
    "tmpfs": ["/run:exec"],
    "mem_limit": "200m",
}

#: Opens one connection to each server of the app. For each line in one pipe it asks both, and writes the count into another pipe.
CLIENT = """
import http.client
counter, exporter = (http.client.HTTPConnection("127.0.0.1", port, timeout=600) for port in (9001, 9100))
for connection in (counter, exporter):
    connection.connect()
    connection.auto_open = False
while open("/run/question").read():
    with open("/run/answer", "wb") as answer:
        exporter.request("GET", "/metrics")
        assert b"go_info" in exporter.getresponse().read()
        counter.request("POST", "/")
        answer.write(counter.getresponse().read())
"""


class Installation:
    def __init__(self, attic, cellar):
        self.attic, self.cellar = attic, cellar
        #: What the app saw of its first container, and its last answer.
        self.container = self.answer = None

    def run(self, architecture, disk, installer):
        for source, name in ((installer, "poise.run"), (f"{disk}/app.tar", "app.tar"), (CONTAINER_SCRIPT, "container.sh")):
            shutil.copy(source, f"{self.attic.share}/{name}")
        one, other = socket.socketpair()
        self.attic.switch_on(architecture, disk, cable=one.fileno())
        self.cellar.switch_on(architecture, disk, "apparmor=0", cable=other.fileno())
        for group in ([self.found_site, self.prepare_cellar], [self.invite], [self.join, self.start_app], [self.move], [self.uninstall],
                      [self.lose_modules]):
            side_by_side(group)

    def found_site(self):
        """The installer builds the kernel's modules, and founds a site"""
        prepare(self.attic, "10.50.0.1")
        told = self.attic.sh("sh /share/poise.run --yes")
        assert "runs on attic" in told, told
        assert "/dkms/" in self.attic.sh("modinfo -F filename unix_diag")

    def prepare_cellar(self):
        """Without Docker, the installer finds its package on a German system"""
        prepare(self.cellar, "10.50.0.2")
        told = self.cellar.sh("""
            apt-cache policy docker.io
            mv /usr/bin/docker .
            sh /share/poise.run --check
            mv docker /usr/bin/""")
        assert "Installiert" in told and "Install Docker 26" in told, told
        # To send an image would take longest.
        self.cellar.sh("""
            docker import /share/app.tar counter
            docker save counter >/share/image.tar
            ip address add 10.50.0.22/24 dev eth0 label eth0:1
            systemctl start firewalld""")

    def invite(self):
        """The second device is invited"""
        self.attic.sh("poise invite cellar | tail -n 1 >/share/line")

    def join(self):
        """It joins by the printed line, without curl and behind firewalld"""
        told = self.cellar.sh("bash -c \"$(cat /share/line) -s -- --yes\"")
        assert "in firewalld" in told and "cellar is a member" in told, told

    def start_app(self):
        """An app starts, and a client connects"""
        self.attic.sh(f"""
            poise load /share/image.tar
            echo '{json.dumps({"name": "test", "services": {"counter": APP}})}' >counter.yaml
            poise up counter.yaml --on attic --timeout 1800""")
        until("both servers answer", lambda: self.attic.sh("wget -qO- -t 1 127.0.0.1:9001 127.0.0.1:9100"))
        self.attic.sh(f"mkfifo /run/question /run/answer; python3 -c '{CLIENT}' >client.log 2>&1 &")
        self.container, self.answer = container(self.attic), self.ask()
        for text in ("0::/\n", "somaxconn:1234", "Europe/Berlin", "/run rw,nosuid,nodev,relatime tmpfs"):
            assert text in self.container, f"{text} is not in:\n{self.container}"
        assert "cpu.max" in self.attic.sh("ls -l /proc/$(pidof prometheus-node-exporter)/fd")

    def move(self):
        """The app moves to the device without AppArmor, with its connections"""
        until("both devices have made a checkpoint", lambda: self.who_moves_running_apps() == [True, True])
        until("cellar reaches the app", lambda: self.cellar.sh("wget -qO- -t 1 -T 60 127.0.0.1:9001"))
        # The site may have moved it already, to balance the load.
        self.attic.sh("poise move counter cellar || poise ps | grep -E 'running +cellar'")
        self.check_app(self.cellar)
        checks = json.loads(self.cellar.sh("poise preflight --no-checkpoint --json"))
        assert all(check["ok"] for check in checks), checks

    def uninstall(self):
        """The second device is removed: the app moves back, and modules and firewall are as before"""
        self.cellar.sh("poise uninstall --yes")
        self.check_app(self.attic)
        left = self.cellar.sh("""
            dkms status
            find /lib/modules/ /usr/src /usr/local /etc -maxdepth 4 -name '*poise*' ! -name '*.old' -o -name 'unix_diag.ko*'
            firewall-cmd --list-ports
            docker ps -aq""")
        assert not left.strip(), left

    def lose_modules(self):
        """Without the modules a device finds out that it can't make checkpoints, and doctor's advice helps"""
        self.attic.sh("""
            modprobe -r unix_diag udp_diag af_packet_diag netlink_diag
            dkms uninstall poise-sockets/1""")
        advice = until("doctor names the modules", lambda: re.search("unix_diag.*\n.*: (sudo .*)", self.attic.sh("poise doctor || true")))
        until("the site knows it", lambda: self.who_moves_running_apps() == [False])
        self.attic.sh(f"{advice[1]} --yes")
        until("the device has made a checkpoint again", lambda: self.who_moves_running_apps() == [True])
        self.check_app(self.attic)

    def who_moves_running_apps(self):
        return [node["movesRunningApps"] for node in json.loads(self.attic.sh("poise nodes --json"))]

    def ask(self):
        return json.loads(self.attic.sh("echo >/run/question; grep . /run/answer || { sleep 5; cat client.log; exit 1; }", seconds=1800))

    def check_app(self, machine):
        """It must be the same process, with the same connections, in a container as Docker makes it."""
        assert_same_container(self.container, container(machine))
        before, self.answer = self.answer, self.ask()
        assert self.answer == before | {"count": before["count"] + 1}, f"{before} became {self.answer}"


def prepare(machine, address):
    machine.sh(f"""
        test -e /sys/fs/cgroup/cgroup.controllers
        if command -v curl || modinfo unix_diag || test -e /etc/timezone; then exit 1; fi
        {address_script(address)}
        systemctl start docker
        {SLOW_SERVICES}""")


def container(machine):
    return machine.sh("sh /share/container.sh poise-app-counter.test")


def until(what, condition):
    return wait_until(what, condition, seconds=1800, every=10)


def side_by_side(parts):
    """Each machine has a processor of its own. The first error doesn't wait for the other part."""
    pool = concurrent.futures.ThreadPoolExecutor(len(parts))
    for done in concurrent.futures.as_completed([pool.submit(step(part.__doc__)(part)) for part in parts]):
        done.result()

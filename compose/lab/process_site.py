"""A site of processes on this machine's loopback, for benchmarks: gossip, consensus and planner for each member.
This program plays monitor, and says what migrator would say of itself; no app can run."""

import base64
import contextlib
import hashlib
import itertools
import json
import os
import random
import re
import selectors
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
from pathlib import Path

from emulated_site import ROOT, run, wait_until
from installer_file import ARCHITECTURE, release
from leadership_watcher import UnixConnection

BUILD = run(os.path.join(ROOT, "scripts", "build"), "--folder").stdout.strip()
CACHE = os.environ.get("LAB_CACHE", "/var/cache/poise-lab" if os.geteuid() == 0 else os.path.expanduser("~/.cache/poise"))
FORMATS = Path(ROOT, "Sources/Shared/Contracts/Encoding/SiteFormat.swift")
SERVICES = ("gossip", "consensus", "planner")
#: Seconds to wait for a condition.
WAIT_SECONDS = 30


def program(name):
    """The command that starts a program of the build, or one of POISE_INSTALLER.

    What Debian's toolchain has built also needs that toolchain's libraries.
    """
    if name in (*SERVICES, "monitor", "migrator", "poise") and (installer := release()):
        return installer.program(name)
    toolchain = [] if "POISE_BUILD" in os.environ or shutil.which("swift") else [os.path.join(ROOT, "scripts", "toolchain"), "--for", ARCHITECTURE]
    return [*toolchain, os.path.join(BUILD, name)]


def poise(*words: str, sockets: str = os.devnull) -> list[str]:
    """The command line of `poise` on this machine, which is no device. With POISE_RUN it runs here all the same."""
    return ["env", f"POISE_RUN={sockets}", *program("poise"), *words]


def install(command, package, *others):
    """Installs a program of PyPI in a folder of its own, if it isn't there, and returns the path of its command."""
    folder = os.path.join(CACHE, package.replace("==", "-"))
    path = os.path.join(folder, "bin", command)
    if not os.path.exists(path):
        shutil.rmtree(folder, ignore_errors=True)
        subprocess.run([sys.executable, "-m", "venv", folder], check=True)
        subprocess.run([os.path.join(folder, "bin", "pip"), "install", "-q", package, *others], check=True)
    return path


#: Below the ports that Linux gives to outgoing connections, one of which could take a port before its server has it.
UNASSIGNED_PORTS = iter(random.sample(range(10_000, 32_000), 22_000))


def free_ports(count):
    """Each is handed out once, also to sites that start at the same time."""
    def is_free(port):
        with socket.socket() as one, contextlib.suppress(OSError):
            one.bind(("", port))
            return True
        return False

    return list(itertools.islice(filter(is_free, UNASSIGNED_PORTS), count))


class Monitor:
    """Reports a fixed load twice a second, as monitor does."""

    SCORE = {"cpu": 20_000, "ram": 300_000, "disk": 3_000, "network": 2_000}

    def __init__(self, path):
        self.socket = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
        self.socket.bind(path)
        self.socket.listen()
        self.over = False
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        while not self.over:
            try:
                connection, _ = self.socket.accept()
            except OSError:
                return
            threading.Thread(target=self.serve, args=(connection,), daemon=True).start()

    def serve(self, connection):
        try:
            connection.recv(65536)
            connection.sendall(b"HTTP/1.1 200 OK\r\nContent-Type: application/x-ndjson\r\nTransfer-Encoding: chunked\r\n\r\n")
            while not self.over:
                line = json.dumps(self.sample()).encode() + b"\n"
                connection.sendall(b"%x\r\n%s\r\n" % (len(line), line))
                time.sleep(0.5)
        except OSError:
            pass
        finally:
            connection.close()

    def sample(self):
        services = [{"app": name, "incarnation": 0, "score": self.SCORE} for name in
                    ("consensus", "gossip", "migrator", "monitor", "planner")]
        return {"timestamp": int(time.time() * 1_000), "device": self.SCORE, "apps": [], "services": services,
                "capacity": {"cpuMillicores": 4_000, "ramBytes": 4 << 30, "diskBytesPerSecond": 40 << 20,
                             "networkBytesPerSecond": 100 << 20},
                "facts": {"architecture": "aarch64", "kernel": "6.12.47+rpt-rpi-v8", "engineVersion": "28.5.1",
                          "storageDriver": "overlay2", "checkpoints": True, "pageSize": 4_096, "labels": {"poise.format": str(ProcessSite.FORMAT)}, "paths": [],
                          "hostNetwork": False, "features": []}}

    def close(self):
        self.over = True
        self.socket.close()


class ProcessorLimit:
    """Lets processes have so many processors together, with control groups of either version."""

    ROOT = "/sys/fs/cgroup"

    def __init__(self, processors):
        is_v2 = os.path.exists(f"{self.ROOT}/cgroup.controllers")
        self.group = f"{self.ROOT}/{'' if is_v2 else 'cpu/'}poise-site-{os.getpid()}"
        os.mkdir(self.group)
        if is_v2:
            self.write(f"{self.ROOT}/cgroup.subtree_control", "+cpu")
            self.write(f"{self.group}/cpu.max", f"{int(processors * 100_000)} 100000")
        else:
            self.write(f"{self.group}/cpu.cfs_quota_us", int(processors * 100_000))

    @staticmethod
    def write(path, value):
        with open(path, "w") as file:
            file.write(str(value))

    def add(self, process):
        self.write(f"{self.group}/cgroup.procs", process.pid)

    def remove(self):
        os.rmdir(self.group)


class ProcessSite:
    """`settings` are added to each member's environment; `disk` is a directory whose disk the states lie on. With `processors`, all members
    together get no more than so many."""

    #: The newest format that this version reads. With an older one, the members would wait a minute for their update.
    FORMAT = int(re.search(r"let newest: UInt32 = (\d+)", FORMATS.read_text())[1])

    def __init__(self, disk, members=4, settings=None, processors=None):
        self.settings = {key: str(value) for key, value in (settings or {}).items()}
        self.count = members
        # A socket's path must be short.
        self.directory = tempfile.mkdtemp(prefix="poise-bench.", dir="/tmp")
        self.disk = tempfile.mkdtemp(prefix="poise-bench.", dir=disk)
        self.ports = free_ports(members)
        self.processes = {}
        self.monitors = []
        self.limit = ProcessorLimit(processors) if processors else None

    def start(self, seconds=2 * WAIT_SECONDS):
        for member in range(self.count):
            self.launch(member)
        self.ids = [self.ask(member, "gossip", "/node", seconds)["id"] for member in range(self.count)]
        for member in range(self.count):
            self.play_migrator(member, seconds)
        wait_until("the site is founded and has its first blocks",
                   lambda: all(self.height(member) >= 2 for member in range(self.count)), seconds, every=0.2)

    def play_migrator(self, member: int, seconds: int = WAIT_SECONDS) -> None:
        """Tells gossip what migrator says of itself when it starts."""
        self.answer(member, "gossip", "/migrator", seconds, {"key": "0" * 64, "newestFormat": self.FORMAT, "hasRestored": False})

    def start_without_docker(self, service):
        """Starts monitor or migrator beside the site, and returns its socket. It doesn't see the site, so that it changes nothing on this machine."""
        run, state = os.path.join(self.directory, service), os.path.join(self.disk, service)
        os.makedirs(run)
        os.makedirs(state)
        docker = os.path.join(run, "docker.sock")
        # It exists, but nobody listens.
        with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as one:
            one.bind(docker)
        environment = {"PATH": os.environ["PATH"], "POISE_RUN": run, "POISE_STATE": state, "POISE_NAME": "m0", "POISE_DOCKER_SOCKET": docker,
                       "POISE_DOCKER_ROOT": state, "POISE_MIGRATOR_PORT": str(free_ports(1)[0])}
        with open(os.path.join(self.directory, f"{service}.log"), "w") as log:
            self.processes[service] = {service: subprocess.Popen([*program(service), "run"], env=environment, stdin=subprocess.DEVNULL,
                                                                 stdout=log, stderr=log)}
        path = os.path.join(run, service, f"{service}.sock")
        wait_until(f"{service} listens", lambda: os.path.exists(path), WAIT_SECONDS, every=0.05)
        return path

    def run(self, member):
        return os.path.join(self.directory, f"run{member}")

    def state(self, member, service):
        return os.path.join(self.disk, f"{service}{member}")

    def settings_of(self, member):
        """Settings of one member alone."""
        return {}

    def command(self, member, service):
        return [*program(service), "run"]

    def poise(self, member: int, *words: str) -> list[str]:
        """The command line of `poise` for this member's services."""
        return poise(*words, sockets=self.run(member))

    def launch(self, member):
        # Nobody gives orders: any key will do.
        owner = hashlib.blake2b(b"nobody's", digest_size=32).hexdigest()
        environment = {
            "PATH": os.environ["PATH"], "POISE_RUN": self.run(member), "POISE_NAME": f"m{member}",
            "POISE_LOG_LEVEL": "warning", "POISE_OPERATOR": owner, "POISE_EXPECT": str(self.count),
            "POISE_GOSSIP_PORT": str(self.ports[member]), "POISE_ADVERTISE": f"127.0.0.1:{self.ports[member]}",
            "POISE_PEERS": ",".join(f"127.0.0.1:{port}" for port in self.ports if port != self.ports[member]),
            # Its users count blocks.
            "POISE_QUIET_INTERVAL_MS": "0", "POISE_VOTERS": "0",
            **self.settings, **self.settings_of(member)}
        if not os.path.exists(self.socket(member, "monitor")):
            os.makedirs(os.path.dirname(self.socket(member, "monitor")))
            self.monitors.append(Monitor(self.socket(member, "monitor")))
        self.processes[member] = {}
        for service in SERVICES:
            os.makedirs(self.state(member, service), exist_ok=True)
            with open(os.path.join(self.directory, f"{service}{member}.log"), "a") as log:
                self.processes[member][service] = subprocess.Popen(
                    self.command(member, service),
                    env={**environment, "POISE_STATE": self.state(member, service)},
                    stdin=subprocess.DEVNULL, stdout=log, stderr=log)
            if self.limit:
                self.limit.add(self.processes[member][service])

    def socket(self, member, service):
        return os.path.join(self.run(member), service, f"{service}.sock")

    def text(self, member, service, path, put=None):
        """The answer to a GET, or to a PUT of a document."""
        connection = UnixConnection(self.socket(member, service), 5)
        try:
            connection.request("PUT" if put else "GET", path, json.dumps(put) if put else None, {"Content-Type": "application/json"} if put else {})
            response = connection.getresponse()
            told = response.read().decode()
            assert response.status in (200, 204), told
            return told
        except OSError as error:
            raise AssertionError(f"{service} of member {member}: {error}") from error
        finally:
            connection.close()

    def answer(self, member, service, path, seconds, put=None):
        """Waits for a service that is starting or busy."""
        return wait_until(f"{service} of member {member} answers", lambda: [self.text(member, service, path, put)], seconds, every=0.05)[0]

    def ask(self, member, service, path, seconds=WAIT_SECONDS):
        return json.loads(self.answer(member, service, path, seconds))

    def height(self, member):
        try:
            return json.loads(self.text(member, "planner", "/chain/head"))["height"]
        except AssertionError:
            return 0

    def leader(self):
        """The number of the member that leads."""
        return wait_until("somebody leads", lambda: [self.ids.index(self.ask(0, "consensus", "/leadership/latest")["leader"])],
                          WAIT_SECONDS)[0]

    def kill(self, member):
        for process in self.processes[member].values():
            process.send_signal(signal.SIGKILL)
        for process in self.processes[member].values():
            process.wait()

    def remove(self):
        for member in self.processes.values():
            for process in member.values():
                if process.poll() is None:
                    process.kill()
                    process.wait()
        if self.limit:
            self.limit.remove()
        for monitor in self.monitors:
            monitor.close()
        shutil.rmtree(self.directory, ignore_errors=True)
        shutil.rmtree(self.disk, ignore_errors=True)


class Feed:
    """One feed of a service, read line by line without blocking."""

    def __init__(self, path, request):
        self.socket = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
        self.socket.connect(path)
        self.socket.sendall(f"GET {request} HTTP/1.1\r\nHost: poise\r\n\r\n".encode())
        self.bytes = b""
        self.line = b""
        self.begun = False

    def fileno(self):
        return self.socket.fileno()

    def read(self):
        """The lines that are complete."""
        more = self.socket.recv(1 << 20)
        if not more:
            raise EOFError("a feed has ended")
        self.bytes += more
        if not self.begun:
            head, found, rest = self.bytes.partition(b"\r\n\r\n")
            if not found:
                return []
            assert b" 200 " in head.split(b"\r\n", 1)[0], head
            self.begun, self.bytes = True, rest
        while True:
            size, found, rest = self.bytes.partition(b"\r\n")
            if not found or len(rest) < int(size, 16) + 2:
                break
            self.line += rest[:int(size, 16)]
            self.bytes = rest[int(size, 16) + 2:]
        *lines, self.line = self.line.split(b"\n")
        return [json.loads(line) for line in lines if line.strip()]

    def close(self):
        self.socket.close()


class Blocks:
    """Records when each block was proposed, and when each member committed it, by this program's clock."""

    #: Behind the length of `poise/proposal/1` and that itself, and the genesis.
    HEIGHT = 4 + 16 + 32

    def __init__(self, site, members=None, proposals=True):
        self.selector = selectors.DefaultSelector()
        self.proposed = {}
        self.committed = {}
        self.rounds = {}
        for member in range(site.count) if members is None else members:
            self.follow(member, Feed(site.socket(member, "planner"), "/commits"))
            if proposals:
                self.follow(None, Feed(site.socket(member, "gossip"), "/messages?kinds=proposal"))
        # Blocks from before this moment don't count.
        self.watch(1)
        self.first = max(self.committed, default=0) + 1

    def follow(self, member, feed):
        self.selector.register(feed, selectors.EVENT_READ, member)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        for key in list(self.selector.get_map().values()):
            key.fileobj.close()
        self.selector.close()

    def watch(self, seconds, until=lambda: False):
        """Records events for some seconds or until a condition is true; returns whether it is."""
        end = time.monotonic() + seconds
        while not until():
            ready = self.selector.select(max(0, end - time.monotonic()))
            now = time.monotonic()
            if not ready and now >= end:
                return until()
            for key, _ in ready:
                for line in key.fileobj.read():
                    self.note(key.data, line, now)
        return True

    def note(self, member, line, now):
        if member is not None:
            self.committed.setdefault(line["height"], {}).setdefault(member, now)
            return
        payload = base64.b64decode(line["message"]["payload"])
        height = int.from_bytes(payload[self.HEIGHT:self.HEIGHT + 8], "big")
        self.proposed.setdefault(height, now)
        self.rounds[height] = int.from_bytes(payload[self.HEIGHT + 8:self.HEIGHT + 12], "big")

    def taken(self, height, members):
        """Milliseconds from the first proposal until this many members had committed; None if not seen."""
        times = sorted(self.committed.get(height, {}).values())
        if height not in self.proposed or len(times) < members:
            return None
        return 1_000 * (times[members - 1] - self.proposed[height])

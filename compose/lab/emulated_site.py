"""Controls a Poise site on emulated devices. The demo, the end-to-end tests and the benchmarks use it.

It runs the same commands as a user, with `lab exec`, and uses the APIs that services offer on their sockets.
"""

import argparse
import base64
import functools
import http.client
import json
import os
import socket
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor

from installer_file import release

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
LAB = os.path.join(ROOT, "compose", "lab", "lab")
IMAGES = os.path.join(ROOT, "compose", "images")
#: Additional Compose file for elections through etcd.
ETCD = os.path.join(ROOT, "compose", "etcd.yaml")
SERVICES = ["monitor", "gossip", "consensus", "planner", "migrator"]
#: How long to wait for a command or a condition. Only a failure takes that long, so it is enough for a slow machine.
WAIT_SECONDS = 600
#: No snapshot pauses an app for so long.
PAUSE_SECONDS = 20
#: A device confirms its fence within seconds, unless a test has taken away its migrator or the quorum.
FENCE_SECONDS = 60
#: Of Docker and of runc.
REFUSALS_WHILE_PAUSED = ("unpause the container before exec", "cannot exec in a paused")
#: A shell script that prints the file of a device's CRIU. That of a release is elsewhere than that of the lab.
FIND_CRIU = 'readlink -f "$(command -v criu)"'


class CommandFailed(Exception):
    def __init__(self, command, status, output):
        super().__init__(f"{' '.join(command)} ended with status {status}:\n{output.strip()[-4000:]}")
        self.status = status
        self.output = output


class TimedOut(Exception):
    pass


def lab_folder():
    return os.environ.get("LAB_DIR", "/var/lib/poise-lab")


def read_options(description, *options):
    """The script's options, which have no values. --help prints the description. Unknown options are refused."""
    parser = argparse.ArgumentParser(
        description=description, formatter_class=argparse.RawDescriptionHelpFormatter, allow_abbrev=False)
    for option in options:
        parser.add_argument(option, action="store_true")
    return parser.parse_args()


def run(*command, check=True, timeout=WAIT_SECONDS, stdin=None):
    """Runs a command and returns the result with its output as text. Raises CommandFailed with the output if it fails."""
    feed = {"stdin": subprocess.DEVNULL} if stdin is None else {"input": stdin}
    try:
        done = subprocess.run(
            list(command), stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True, timeout=timeout, **feed)
    except subprocess.TimeoutExpired as expired:
        raise TimedOut(f"{' '.join(command)} took longer than {timeout} s") from expired
    if check and done.returncode != 0:
        raise CommandFailed(list(command), done.returncode, done.stdout + done.stderr)
    return done


def wait_until(what, condition, seconds=WAIT_SECONDS, every=0.5):
    """Polls until condition() is true, and returns its value. Raises TimedOut with the last value or error."""
    deadline = time.monotonic() + seconds
    while True:
        began = time.monotonic()
        try:
            last = condition()
            if last:
                return last
        except (CommandFailed, TimedOut, AssertionError, KeyError, json.JSONDecodeError) as error:
            last = error
        if time.monotonic() > deadline:
            raise TimedOut(f"not true within {seconds} s: {what}\nlast value: {last}")
        # A check that runs commands would otherwise take the CPUs from what it waits for.
        time.sleep(min(max(every, time.monotonic() - began), 4 * every))


@functools.cache
def images_archive(*arguments):
    """Path of the archive that `compose/images` makes. The first time it also makes file systems, which takes minutes.

    POISE_IMAGES names an archive to use instead, such as that of an earlier release. With POISE_INSTALLER, all but the
    demo's apps is from that file.
    """
    if not arguments and "POISE_IMAGES" in os.environ:
        return os.environ["POISE_IMAGES"]
    if installer := release():
        match arguments:
            case ():
                return str(installer.images_with(images_archive("demo")))
            case ("installer",):
                return str(installer.path)
            case ("command",):
                return str(installer.files / "command.tar.gz")
    return run(IMAGES, *arguments, timeout=3600).stdout.strip().splitlines()[-1]


def device_file():
    """The path of device.yaml, which defines the services."""
    installer = release()
    return os.path.join(installer.files if installer else os.path.join(ROOT, "compose"), "device.yaml")


def git(*arguments):
    """What it prints for this checkout; empty in a folder without a history."""
    return run("git", "-c", "safe.directory=*", "-C", ROOT, *arguments, check=False).stdout.strip()


def find_commit(name):
    """Its full hash; empty if this checkout doesn't have it."""
    return git("rev-parse", "--verify", "--quiet", f"{name}^{{commit}}")


def built_images(name):
    """The path of a compressed archive with the images of this commit. Each is built only once."""
    commit = find_commit(name)
    if not commit:
        raise SystemExit(f"{name} is neither a file nor a commit (try: git fetch --unshallow)")
    # In the usual cache, its scripts would replace the file systems of this version's devices.
    cache = os.path.join(os.environ.get("LAB_CACHE", "/var/cache/poise-lab"), "earlier")
    kept, tree = os.path.join(cache, f"images-{commit}.tar.zst"), os.path.join(ROOT, ".build-update", commit)
    if not os.path.exists(kept):
        if not os.path.exists(tree):
            run("git", "-c", "safe.directory=*", "-C", ROOT, "worktree", "add", "--force", "--detach", tree, commit)
        environment = {key: value for key, value in os.environ.items() if key not in ("POISE_BUILD", "POISE_INSTALLER")}
        environment |= {"LAB_CACHE": cache, "LAB_ENGINE": "26"}
        subprocess.run(["make", "-C", tree, "images"], stdout=sys.stderr, check=True, env=environment)
        run("zstd", "-qf", os.path.join(tree, ".build-images", "poise-dev.tar"), "-o", f"{kept}.partial")
        os.replace(f"{kept}.partial", kept)
    return kept


def earlier_images(source, folder):
    """The path of an archive with the images of the earlier release, which is given as a file or as a commit."""
    if not os.path.exists(source):
        source = built_images(source)
    if source.endswith(".zst"):
        path = os.path.join(folder, "earlier.tar")
        subprocess.run(["zstd", "-dqf", source, "-o", path], check=True)
        return path
    return source


class Device:
    """One emulated device."""

    def __init__(self, site, number):
        self.site = site
        self.name = f"pi{number}"
        self.address = f"{site.network}.{number}"

    def go_dark(self):
        """Cuts its power, and its cable first: while Linux takes the network of a killed device apart, it would answer clients with a reset."""
        self.wait_for_fence()
        for command in (["cut", self.name], ["down", "--keep", self.name], ["heal"]):
            self.site.lab(*command)

    def fence_session(self) -> int | None:
        """That of the fence which the cluster asks of it. There is none unless the cluster can lose a device."""
        placement = self.read_socket(self.socket_of("planner"), "/placement/latest", 5)
        return json.loads(placement).get("fenceSession") or None

    def owes_fence(self) -> bool:
        """Whether the cluster asks it for a fence, and no block has its confirmation yet."""
        if not (session := self.fence_session()):
            return False
        labels = json.loads(self.get("planner", "/nodes/facts")).get(self.name, {}).get("labels", {})
        return not labels.get("poise.holding", "").startswith(f"{session}/")

    def wait_for_fence(self) -> None:
        """Call it before the device is lost: while it owes its fence, its apps without labels start nowhere else.

        It doesn't wait for a device whose planner doesn't answer.
        """
        def is_settled() -> bool:
            try:
                return not self.owes_fence()
            except CommandFailed:
                return True
        try:
            wait_until(f"{self.name} has confirmed its fence", is_settled, FENCE_SECONDS, every=0.2)
        except TimedOut as error:
            print(error, file=sys.stderr, flush=True)

    def exec(self, *command, **options):
        if command[:2] == ("docker", "exec"):
            return self.exec_unpaused(*command, **options)
        return run(LAB, "exec", self.name, *command, **options)

    def exec_unpaused(self, *command, check=True, **options):
        """Docker refuses `docker exec` while a snapshot pauses the app, and any app with data may get a snapshot."""
        deadline = time.monotonic() + PAUSE_SECONDS
        while True:
            done = run(LAB, "exec", self.name, *command, check=False, **options)
            output = done.stdout + done.stderr
            is_refused = done.returncode != 0 and any(words in output for words in REFUSALS_WHILE_PAUSED)
            if not is_refused or time.monotonic() > deadline:
                break
            time.sleep(0.2)
        if check and done.returncode != 0:
            raise CommandFailed(done.args, done.returncode, output)
        return done

    def poise(self, *arguments, **options):
        """Types the command `poise`."""
        return self.exec("poise", *arguments, **options)

    def service(self, name, *arguments, **options):
        """Runs a command of a service in its container."""
        return self.exec("docker", "exec", "-i", f"poise-{name}", name, *arguments, **options)

    def json(self, service, *arguments, **options):
        return json.loads(self.service(service, *arguments, "--json", **options).stdout)

    def pid(self, container):
        """Process ID of a container's first process on the device; 0 if the container doesn't run."""
        try:
            return json.loads(self.read_socket("/run/docker.sock", f"/containers/{container}/json", WAIT_SECONDS))["State"]["Pid"]
        except CommandFailed:
            return 0

    def read_socket(self, path, route, seconds):
        """Body of a GET request to a Unix socket of the device. Tests poll with this, so it starts no process."""
        try:
            with open(os.path.join(lab_folder(), self.name, "pid")) as file, socket.socket(socket.AF_UNIX) as link:
                link.settimeout(seconds)
                link.connect(f"/proc/{file.read().split()[0]}/root{path}")
                connection = http.client.HTTPConnection("poise")
                connection.sock = link
                connection.request("GET", route)
                answer = connection.getresponse()
                body = answer.read().decode()
        except (OSError, http.client.HTTPException) as error:
            raise CommandFailed([self.name, path, route], 1, repr(error)) from error
        if answer.status >= http.HTTPStatus.BAD_REQUEST:
            raise CommandFailed([self.name, path, route], answer.status, body)
        return body

    def get(self, service, path):
        """Body of a GET request to a service's socket, which is in a volume that only the services have mounted."""
        return self.read_socket(self.socket_of(service), path, 30)

    def socket_of(self, service):
        return f"/proc/{self.pid('poise-' + service)}/root/run/poise/{service}/{service}.sock"

    def height(self):
        return json.loads(self.get("planner", "/chain/head"))["height"]

    def nodes(self) -> list[dict]:
        """The rows of `poise nodes --json`."""
        return json.loads(self.get("planner", "/nodes"))

    def ask_for_block(self):
        """A site at rest commits one block a minute. With this the device calls itself, which brings two."""
        call = b"\0\0\0\x0epoise/format/3\x0c" + bytes.fromhex(json.loads(self.get("gossip", "/node"))["id"]) + b"\x01"
        self.exec("curl", "-sf", "--max-time", "10", "--unix-socket", self.socket_of("gossip"), "http://poise/messages", "--json", "@-",
                  stdin=json.dumps({"kind": "transaction", "payload": base64.b64encode(call).decode()}))

    def wait_for_blocks(self, what, count):
        """Until it has committed so many more."""
        last = self.height() + count
        wait_until(what, lambda: self.height() >= last or self.ask_for_block(), every=1)

    def kill_service(self, name):
        """Kills a service's process, as in a crash. After `docker kill`, Docker would not restart the container."""
        pid = self.pid(f"poise-{name}")
        if pid:
            self.exec("kill", "-9", str(pid))
        return pid

    def join(self, line, *variables, installer=None, timeout=3 * WAIT_SECONDS):
        """Types the join command of `poise invite`. `variables` are settings for the installer, as NAME=VALUE.

        `installer` is a file on the device, which takes the place of the inviting device's.
        """
        options = f"--installer {installer} --yes" if installer else "--yes"
        self.exec("env", *variables, "sh", "-c", line.replace("| sudo sh", f"| sh -s -- {options}"), timeout=timeout)

    def run_installer(self, *options, variables=()):
        """Copies the installer to the device, and runs it. `variables` are its settings, as NAME=VALUE."""
        run("sh", "-c", '"$@" <"$0"', images_archive("installer"), LAB, "exec", self.name, "sh", "-c", "cat >/root/poise.run")
        told = self.exec("env", *variables, "sh", "/root/poise.run", "--yes", *options).stdout
        self.exec("rm", "/root/poise.run")
        return told

    def has_installer(self):
        return self.exec("test", "-e", "/var/lib/poise-install/installed", check=False).returncode == 0

    def install(self, expect, tags=None, extra_files=(), in_turn=False, **settings):
        """Runs `docker compose up -d` with these settings, which last until the next call.

        A device without Poise gets it by hand, as the first lines of device.yaml say, and the command `poise`.
        `expect` is the number of devices, `tags` maps services to image tags, `extra_files` lists additional Compose files.
        With `in_turn`, a device that has Poise by hand replaces one service after the other, as the installer does.
        """
        settings |= {f"POISE_{service.upper()}_TAG": tag for service, tag in (tags or {}).items()}
        if self.has_installer():
            files = ["-f", "/etc/poise/device.yaml", *self.copy_compose_files(extra_files)]
            self.exec("env", *(f"{key}={value}" for key, value in settings.items()), "docker", "compose", *files, "up", "-d")
            if "POISE_INVITATION" not in settings:
                wait_until(f"the cluster knows the settings of {self.name}", self.has_reported_settings)
            return
        peers = ",".join(d.address for d in self.site.devices if d is not self)
        operator, secret = self.site.operator()
        environment = {"POISE_NAME": self.name, "POISE_PEERS": peers, "POISE_EXPECT": str(expect),
                       "POISE_OPERATOR": operator, **self.site.settings, **settings}
        self.exec("sh", "-c", "mkdir -p /etc/poise/operator && cat > /etc/poise/operator/key && "
                  "chmod 600 /etc/poise/operator/key && chown -R 7700:7700 /etc/poise/operator", stdin=secret)
        files = self.copy_compose_files([device_file(), *extra_files])
        self.install_criu()
        assignments = [f"{key}={value}" for key, value in environment.items()]
        self.exec("docker", "run", "--rm", "--privileged", "--pid", "host", "--userns", "host", "-v", "/:/host",
                  "poise/migrator:dev", "runtime", "install")
        for service in SERVICES if in_turn else ():
            self.exec("env", *assignments, "docker", "compose", *files, "up", "-d", "--no-deps", "--wait", service)
        self.exec("env", *assignments, "docker", "compose", *files, "up", "-d")
        if self.exec("test", "-e", "/usr/local/bin/poise", check=False).returncode != 0:
            self.install_command()

    def has_reported_settings(self):
        """Whether all devices plan with what its monitor says. That takes a block."""
        def settings(facts):
            labels = {name: value for name, value in facts["labels"].items() if not name.startswith("poise.")}
            return labels, facts["paths"], facts["hostNetwork"], facts.get("dataFolders")
        own = settings(json.loads(self.get("monitor", "/load/latest"))["facts"])
        return all(settings(json.loads(device.get("planner", "/nodes/facts"))[self.name]) == own for device in self.site.devices)

    def copy_compose_files(self, paths):
        """Returns the options that name them on the device."""
        options = []
        for path in paths:
            there = f"/opt/poise/{os.path.basename(path)}"
            with open(path) as file:
                self.exec("sh", "-c", f"mkdir -p /opt/poise && cat > {there}", stdin=file.read())
            options += ["-f", there]
        return options

    def install_criu(self):
        """Installs that of POISE_INSTALLER, as the installer does. Without it the device has a CRIU of its own."""
        if installer := release():
            script = ("mkdir -p $0 && tar -xC $0 --skip-old-files && ln -sf $0/criu/criu /usr/local/sbin/", "/usr/local/lib/poise")
            run("bash", "-o", "pipefail", "-c", 'tar -cC "$0" criu | "$@"', str(installer.files), LAB, "exec", self.name, "sh", "-c", *script)

    def install_command(self):
        """Installs the command `poise`, as the installer does."""
        operator, _ = self.site.operator()
        settings = {"POISE_NAME": self.name, "POISE_SITE": "poise", "POISE_OPERATOR": operator, "POISE_TAG": "dev"}
        self.exec("sh", "-c", "cat >/etc/poise/.env", stdin="".join(f"{key}={value}\n" for key, value in settings.items()))
        script = """
            mkdir -p $0-dev; tar -xz -C $0-dev; echo dev >$0-dev/VERSION; ln -sfn $0-dev $0
            ln -sf $0/poise /usr/local/bin/poise; cp /opt/poise/device.yaml /etc/poise/"""
        with open(images_archive("command"), "rb") as archive:
            subprocess.run([LAB, "exec", self.name, "sh", "-ec", script, "/usr/local/lib/poise/command"],
                           stdin=archive, stdout=subprocess.DEVNULL, check=True)

    def limit_network(self, rate):
        """From now on the device sends with this rate at most, for example 100mbit; with None again as fast as it can."""
        self.exec("tc", "qdisc", "del", "dev", "eth0", "root", check=False)
        if rate:
            self.exec("tc", "qdisc", "add", "dev", "eth0", "root", "tbf", "rate", rate, "burst", "128kb", "latency", "50ms")

    def status(self):
        """The device's entry in `lab status`: `state`, `address`, `pid` of its first process, …"""
        return next(d for d in json.loads(self.site.lab("status", "--json").stdout)["devices"] if d["name"] == self.name)

    def restart(self, meanwhile):
        """Shuts the device down, calls meanwhile(), and starts it again."""
        self.site.lab("halt", self.name)
        self.down = True
        meanwhile()
        self.site.lab("boot", self.name)
        self.down = False
        wait_until(f"{self.name} holds the site's chain", self.site.common_head)

    def running_apps(self):
        """The running app containers, without paused ones: {app: [container]}."""
        apps = {}
        for container in json.loads(self.read_socket("/run/docker.sock", "/containers/json", WAIT_SECONDS)):
            if container["State"] == "running" and "poise.app" in container["Labels"]:
                apps.setdefault(container["Labels"]["poise.app"], []).append(container["Names"][0].removeprefix("/"))
        return apps


class Site:
    """Several emulated devices."""

    def __init__(self, count):
        self.count = count
        #: Settings of all devices.
        self.settings = {}
        #: Variables of `lab`, such as LAB_CARD.
        self.hardware = {}
        self.network = os.environ.get("LAB_NET", "10.77.0")
        self.virtual_ip = f"{self.network}.100"
        self.devices = [Device(self, n) for n in range(1, count + 1)]
        self.keys = None

    def operator(self):
        """The operator's public key, and the content of the file with the private key. Creates them at the first call."""
        if not self.keys:
            create = "planner operator create --operator-key /tmp/key && cat /tmp/key"
            told = self.devices[0].exec("docker", "run", "--rm", "--network", "none", "--entrypoint", "sh", "poise/planner:dev", "-c", create)
            self.keys = told.stdout.split("\n", 1)
        return self.keys

    def __getitem__(self, name):
        return next(d for d in self.devices if d.name == name)

    def lab(self, *arguments, **options):
        return run("env", *(f"{key}={value}" for key, value in self.hardware.items()), LAB, *arguments, **options)

    def invite(self, device):
        """The join command for a device."""
        return self.devices[0].poise("invite", device.name).stdout.strip().splitlines()[-1]

    def join(self, device):
        device.join(self.invite(device))

    def switch_pid(self) -> int:
        """The process whose network has the bridge `br0`, to which all devices are connected."""
        with open(os.path.join(lab_folder(), "switch")) as file:
            return int(file.read().split()[0])

    def install(self, **settings):
        if not self.devices[0].has_installer():
            self.operator()
        with ThreadPoolExecutor(4) as pool:
            list(pool.map(lambda device: device.install(self.count, **settings), self.devices))

    def heads(self):
        """{device: its planner's last block}."""
        return {d.name: json.loads(d.get("planner", "/chain/head")) for d in self.devices}

    def common_head(self):
        """The highest block that all devices have, as (height, block ID). Raises AssertionError if the IDs differ."""
        lowest = min(head["height"] for head in self.heads().values())
        ids = {}
        for device in self.devices:
            blocks = json.loads(device.get("planner", f"/chain/blocks?from={lowest}&limit=1"))
            ids[device.name] = blocks[0]["id"]
        if len(set(ids.values())) != 1:
            raise AssertionError(f"the chains differ at height {lowest}: {ids}")
        return lowest, next(iter(ids.values()))

    def submit(self, device, compose, on=None):
        return device.poise("up", "-", "--no-wait", *(["--on", on] if on else []), stdin=compose)

    def apps(self, device=None):
        """{name: row of `poise ps --json`}."""
        rows = json.loads((device or self.devices[0]).get("planner", "/apps"))
        return {row["name"]: {"node": None, "target": None, **row} for row in rows}

    def moves(self):
        """All moves of the site, as reported by the devices that the apps left."""
        return [row for d in self.devices for row in json.loads(d.get("migrator", "/moves")) if row["direction"] == "outgoing"]

    def print_logs(self):
        """Prints the newest log lines of all services, to explain a failure."""
        for device in self.devices:
            for service in SERVICES:
                try:
                    logs = device.exec("sh", "-c", f"docker logs --tail 25 poise-{service} 2>&1", check=False, timeout=30).stdout
                except TimedOut as error:
                    logs = error
                print(f"--- {device.name} {service}\n{logs}", file=sys.stderr)

    def save_logs(self) -> str:
        """Writes what explains a failure into a new folder, which outlives the devices, and returns its path."""
        folder = tempfile.mkdtemp(prefix="poise-logs-", dir="/var/tmp")
        scripts = {service: f"docker logs poise-{service}" for service in SERVICES}
        scripts["docker"] = "cat /var/log/dockerd.log; docker ps -a"
        scripts["apps"] = "for id in $(docker ps -aq -f label=poise.app); do docker logs -t --tail 50 $id; done"
        scripts["site"] = "poise ps; poise nodes; timeout 2 poise events --since 24h"
        for device in self.devices:
            for name, script in scripts.items():
                with open(f"{folder}/{device.name}-{name}.log", "w") as file:
                    command = ["timeout", "-s", "KILL", "30", LAB, "exec", device.name, "sh", "-c", script]
                    subprocess.run(command, stdin=subprocess.DEVNULL, stdout=file, stderr=file)
        return folder

    def copies(self, app):
        """All running copies of an app: [(device, container)]."""
        return [(d.name, c) for d in self.devices for c in d.running_apps().get(app, [])]


def save_logs_of_lab():
    """Saves the logs of all devices that run, and says where they are and what the services have complained of last."""
    site = Site(0)
    rows = json.loads(site.lab("status", "--json").stdout)["devices"]
    site.devices = [Device(site, row["name"].removeprefix("pi")) for row in rows if row["state"] == "up"]
    if not site.devices:
        return "No device runs."
    folder = site.save_logs()
    complaints = run("sh", "-c", """cd "$0"; for log in *.log; do grep -HE '^\\S+ (error|warning|critical) ' $log | tail -n 2; done""", folder)
    return "".join(f"{line[:300]}\n" for line in complaints.stdout.splitlines()) + f"All logs are in {folder}"

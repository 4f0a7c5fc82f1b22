"""One program as an app of a site, with its client. The first device has the operator's key, and the last one runs the client."""

import contextlib
import json
import os
import re
import subprocess

from emulated_site import LAB, WAIT_SECONDS, CommandFailed, TimedOut, wait_until

HERE = os.path.dirname(os.path.abspath(__file__))
#: This folder on the devices.
THERE = "/srv/programs"
FAILURES = (AssertionError, CommandFailed, TimedOut)
#: A start, and the first move or copy, may have to bring an image of more than 1 GB along.
TRANSFER_SECONDS = 3 * WAIT_SECONDS

#: What the kernel holds for a container, counted without the help of Poise.
KERNEL_STATE = r"""
set -e
pid=$(docker inspect -f '{{.State.Pid}}' "$1")
processes=$(docker top "$1" -o pid,uid | tail -n +2)
files=$(echo "$processes" | while read -r each _; do cat /proc/$each/fdinfo/* 2>/dev/null || true; done)
echo watches $(echo "$files" | grep -c '^inotify wd')
# SQLite locks the bytes 120 to 127 only during a transaction.
echo locks $(echo "$files" | grep '^lock:' | grep -vcE ' 12[0-7] 12[0-7]$')
# Every interface is in the group 224.0.0.1.
echo groups $(grep -E '^\s+[0-9A-F]{8}' /proc/$pid/net/igmp | grep -vc 010000E0)
echo ipc $(nsenter -t $pid -i ipcs | grep -c ^0x)
# The kernel chooses this address at random when a program starts.
echo stack $(sed 's/.*) //' /proc/$pid/stat | cut -d' ' -f26)
read -r _ root _ </proc/$pid/uid_map
echo others $(echo "$processes" | awk -v root=$root '$2 != root' | wc -l)
"""
COUNTED = {"watches": "watches of files", "locks": "locks", "groups": "multicast groups", "ipc": "IPC objects"}

#: The newest errors of CRIU and migrator. The runtime's folder of a failed container may be gone.
ERRORS = r"""
for id in $(docker ps -aq --no-trunc --filter "label=poise.app=$1"); do grep -shE 'Error' /run/poise-runtime/$id/*.log | grep -v RLIMIT_NOFILE | head -n 12; done
docker logs --tail 2000 poise-migrator 2>&1 | grep -E " $1[/ :]" | tail -n 6 | cut -c1-1200
"""


def copy_files(site):
    archive = subprocess.run(["tar", "-C", HERE, "--exclude=__pycache__", "-c", "."], stdout=subprocess.PIPE, check=True).stdout
    for device in (site.devices[0], site.devices[-1]):
        subprocess.run([LAB, "exec", device.name, "sh", "-c", f"rm -rf {THERE} && mkdir -p {THERE} && tar -x -C {THERE}"], input=archive, check=True)


def use_demo_image(site):
    """Prepares a site for mosquitto-root, sqlite and checked. The small image of the demo has all that they and their clients need."""
    copy_files(site)
    for device in (site.devices[0], site.devices[-1]):
        device.exec("docker", "tag", "poise/demo:dev", "programs/base")


def read(*path):
    """The text of a file in this folder; empty if there is none."""
    with contextlib.suppress(FileNotFoundError), open(os.path.join(HERE, *path)) as file:
        return file.read()
    return ""


class RunningProgram:
    """Its methods raise one of FAILURES if something is wrong with the app."""

    def __init__(self, site, program):
        self.site, self.program = site, program
        self.name = f"app.{program.name}"
        self.container = f"poise-app-{self.name}"
        self.client = None
        #: The kernel's state for the app before anything has happened to it.
        self.original = {}

    def poise(self, *arguments, **options):
        return self.site.devices[0].exec("poise", *arguments, **options)

    def row(self):
        return self.site.apps()[self.name]

    def device(self):
        return self.site[self.row()["node"]]

    def start(self, on, protect=None, interval=0.05):
        """Runs the app, connects its client, and checks that it works. With `protect` it also gets a health check, if it has none."""
        program, first = self.program, self.site.devices[0]
        variables = [f"{key}={value}" for key, value in {"PORT": program.port, **program.variables}.items()]
        project = ["-p", program.name, "-f", f"{THERE}/{program.folder}/compose.yaml"]
        if protect:
            more = {"labels": {"poise.protect": protect, "poise.failover": "0s"}}
            if not re.search("healthcheck:|HEALTHCHECK", read(program.folder, "compose.yaml") + read(program.folder, "Dockerfile")):
                more["healthcheck"] = {"test": ["CMD", "true"], "interval": "10s"}
            project += ["-f", f"{THERE}/{program.name}.json"]
            first.exec("tee", project[-1], stdin=json.dumps({"services": {"app": more}}))
        if read(program.folder, "Dockerfile"):
            first.exec("env", *variables, "docker", "compose", *project, "build")
        first.exec("env", *variables, "poise", "up", "--on", on, "--timeout", str(TRANSFER_SECONDS), *project,
                   timeout=TRANSFER_SECONDS + WAIT_SECONDS)
        last = self.site.devices[-1]
        # Docker allows the device's network only without a user namespace.
        self.client = subprocess.Popen(
            [LAB, "exec", last.name, "docker", "run", "--rm", "-i", "--network", "host", "--userns", "host", "-v", f"{THERE}:/test:ro",
             f"programs/{program.file_systems[0]}", "python3", "-B", "/test/clients.py", program.client, last.address, str(program.port), str(interval)],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        self.ask("connect")
        self.check_inside(self.device())
        self.original = wait_until("its state can be read", self.steady_state)

    def steady_state(self):
        """None if the site has moved the app meanwhile: a process that ends has no stack. What is held only for a moment doesn't count."""
        device = self.device()
        first, second = (self.kernel_state(device) for _ in range(2))
        is_steady = first["stack"] == second["stack"] != 0 and self.device() is device
        return {key: min(first[key], second[key]) for key in first} if is_steady else None

    def ask(self, question):
        """The client's answer: see clients.py."""
        with contextlib.suppress(BrokenPipeError):
            os.write(self.client.stdin.fileno(), f"{question}\n".encode())
        answer = json.loads(self.client.stdout.readline() or '{"error": "it has ended"}')
        assert not answer["error"], f"the client: {answer['error']}"
        return answer

    def exec(self, device, *command):
        """Runs a command in the app, as soon as no copy pauses it."""
        def attempt():
            done = device.exec("docker", "exec", self.container, *command, check=False)
            return "paused" not in done.stdout + done.stderr and done
        return wait_until(f"{self.name} is not paused", attempt)

    def version(self):
        source = self.program.version
        command = source.split() if " " in source else ["dpkg-query", "-W", "-f", "${source:Upstream-Version}", source]
        done = self.exec(self.device(), *command)
        found = re.search(r"\d+(\.\d+)+", done.stdout)
        assert found, f"it tells no version: {done.stdout}{done.stderr}"
        return found[0]

    def kernel_state(self, device):
        lines = device.exec("sh", "-c", KERNEL_STATE, "sh", self.container).stdout.splitlines()
        return {key: int(value) for key, value in map(str.split, lines)}

    def check_inside(self, device):
        if script := read(self.program.folder, "inside.sh"):
            done = self.exec(device, "sh", "-ec", read("inside.sh") + script)
            assert done.returncode == 0, f"inside the app: {(done.stdout + done.stderr).strip()[-300:] or f'status {done.returncode}'}"

    def check_unharmed(self, device):
        """The processes are the original ones, the kernel holds as much for them as before, and the app works."""
        def lost():
            state = self.kernel_state(device)
            assert state["stack"] == self.original["stack"], "it was started anew, without its memory"
            return [f"{state[key]} of {self.original[key]} {what}" for key, what in COUNTED.items() if state[key] < self.original[key]]
        # A program may give up a lock for a moment.
        assert not (lost() and lost() and (left := lost())), f"it has only {', '.join(left)}"
        self.check_inside(device)
        self.ask("next")

    def move(self, target):
        """Moves the app and checks it. Returns the longest time in seconds that the client had no answer."""
        self.ask("report")
        done = self.poise("move", self.name, target, check=False, timeout=TRANSFER_SECONDS)
        assert done.returncode == 0, " ".join((done.stdout + done.stderr).split())
        row = self.row()
        assert row["node"] == target, f"it runs on {row['node']}: {row['reason']}"
        pause = self.ask("next")["pause"]
        self.check_unharmed(self.site[target])
        return pause

    def check_refused(self, target):
        """Poise says why the app can't move while its client holds something, and the app stays unharmed."""
        self.ask("hold")
        done = self.poise("move", self.name, target, check=False)
        assert done.returncode != 0 and self.program.refusal in done.stderr, f"the move was not refused: {done.stdout}{done.stderr}"
        self.ask("release")
        self.check_unharmed(self.device())

    def explain(self):
        """What helps to understand a failure."""
        parts = {"poise explain": self.poise("explain", self.name, check=False), "its output": self.poise("logs", self.name, "--tail", "40", check=False)}
        parts |= {device.name: device.exec("sh", "-c", ERRORS, "sh", self.name, check=False) for device in self.site.devices}
        return "\n".join(f"    {title}: {line}" for title, done in parts.items() for line in done.stdout.splitlines() if line)

    def stop_client(self):
        if self.client:
            self.client.communicate()
            self.client = None

    def remove(self):
        self.stop_client()
        self.poise("down", "-p", self.program.name, "--volumes", check=False)

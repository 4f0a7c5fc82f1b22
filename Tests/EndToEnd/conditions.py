"""Apps that crash, are unhealthy, are stopped, or whose containers somebody else changes."""

import json
import subprocess
import sys
import tempfile
import time

from emulated_site import wait_until
from seat import RECEIVER, on

IMAGE = "poise/demo:dev"
#: Does what Watchtower does: makes the container anew, with its settings and the newest image of its name.
REPLACE = r"""
import json, socket, sys

def ask(method, path, body=None):
    body = json.dumps(body).encode() if body else b""
    docker = socket.socket(socket.AF_UNIX)
    docker.connect("/var/run/docker.sock")
    docker.sendall(f"{method} {path} HTTP/1.0\r\nContent-Type: application/json\r\nContent-Length: {len(body)}\r\n\r\n".encode() + body)
    return json.loads(docker.makefile("rb").read().split(b"\r\n\r\n", 1)[1] or "{}")

name = sys.argv[1]
old = ask("GET", f"/containers/{name}/json")
ask("DELETE", f"/containers/{name}?force=1")
ask("POST", f"/containers/create?name={name}", {**old["Config"], "HostConfig": old["HostConfig"]})
ask("POST", f"/containers/{name}/start")
"""


def service(script="exec sleep 9999", **more):
    return {"image": IMAGE, "init": True, "command": ["sh", "-c", f"echo begun; {script}"], **more}


def check(test, **more):
    return {"test": test, "interval": "1s", "retries": 2, **more}


def write(device, project, **services):
    text = json.dumps({"services": services, "volumes": {"data": {}}})
    device.exec("sh", "-c", f"mkdir -p /root/{project} && cat >/root/{project}/compose.yaml", stdin=text)


def typed(device, project, line, check=True):
    return device.exec("sh", "-c", f"cd /root/{project} && {line} 2>&1", check=check, timeout=300)


def states(device, project):
    return {row["name"].split(".")[0]: row for row in json.loads(device.exec("poise", "ps", "--json", "-p", project).stdout)}


def starts(device, container):
    return device.exec("docker", "logs", container).stdout.count("begun")


def crash_is_told(site):
    """Apps that crash stay on their device, and `poise up`, `ps`, doctor and an alert name them"""
    device, home, receiver = site["pi1"], site["pi2"], site.devices[-1]
    address = f"http://{receiver.address}:9018/hook"
    write(device, "crashes", broken=service("echo password=hunter2 is wrong; exit 7", restart="unless-stopped"),
          hungry=service("sleep 2; exec python3 -c 'a = b\"x\" * (96 << 20)'", restart="always", mem_limit="32m"),
          once=service("echo no database; exit 1"))
    with tempfile.TemporaryFile("w+") as output:
        server = subprocess.Popen([*on(receiver), sys.executable, "-c", RECEIVER], stdout=output)

        def messages():
            output.seek(0)
            return output.read()

        try:
            device.exec("poise", "alerts", "add", address)
            began = int(time.time())
            up = typed(device, "crashes", "poise up --on pi2", check=False)
            wait_until("the operator is told", lambda: "broken.crashes keeps crashing" in messages(), every=0.2)
            told_at = time.time()
            wait_until("the operator is told of the memory", lambda: "hungry.crashes is out of memory" in messages())
            assert "hunter2" not in messages()
        finally:
            server.terminate()
            server.wait()
            device.exec("poise", "alerts", "remove", address)
    ends = home.exec("docker", "events", "--since", str(began), "--until", str(int(told_at)), "--format", "{{.TimeNano}}",
                     "--filter", "event=die", "--filter", "container=poise-app-broken.crashes").stdout.split()
    print(f"from the third crash to the alert: {told_at - int(ends[2]) / 1e9:.0f} s", file=sys.stderr, flush=True)
    assert up.returncode == 1 and "exit code 7" in up.stdout and "| no database" in up.stdout, up.stdout
    found = states(device, "crashes")
    assert {name: (row["state"], row["node"], row["condition"]["exitCode"]) for name, row in found.items()} == {
        "broken": ("restarting", "pi2", 7), "hungry": ("out of memory", "pi2", 137), "once": ("failed", "pi2", 1)}, found
    assert "| password=hunter2 is wrong" in device.exec("poise", "ps").stdout
    assert "hungry.crashes is out of memory" in device.exec("poise", "doctor", check=False).stdout
    # The site takes an app for lost when no report has had it for a minute.
    wait_until("it has crashed for more than a minute", lambda: starts(home, "poise-app-broken.crashes") >= 8)
    assert all(row["incarnation"] == found[name]["incarnation"] for name, row in states(device, "crashes").items())
    assert starts(home, "poise-app-once.crashes") == 1
    typed(device, "crashes", "poise down")


def facts(device, label, name):
    """What has become of each container of a project: its state, exit code, health, and how often it was started."""
    found = {}
    for container in device.exec("docker", "ps", "-a", "--filter", f"label={label}", "--format", "{{.Names}}").stdout.split():
        state = json.loads(device.exec("docker", "inspect", "-f", "{{json .State}}", container).stdout)
        if state["Status"] != "created":
            health = state["Running"] and (state.get("Health") or {}).get("Status")
            found[name(container)] = (state["Status"], state["ExitCode"], health, starts(device, container))
    return found


def same_as_compose(site):
    """Health checks, depends_on, restart policies, restart, stop and start do what they do with Docker Compose"""
    device = site["pi1"]
    device.exec("sh", "-c", f"docker create --name unwell {IMAGE} && docker commit -c 'HEALTHCHECK --interval=1h CMD false' unwell unwell:1"
                " && docker rm unwell")
    healthy = {"condition": "service_healthy"}
    services = {
        # It gets healthy only when an app has started that depends on it, and only if start_interval counts.
        "db": service("test -e /seen && exit 0; trap 'sleep 12; exit 5' TERM; sleep 9999 & wait", stop_grace_period="30s",
                      healthcheck=check("bash -c ': </dev/tcp/early/8000'", interval="1h", start_period="10m", start_interval="1s")),
        "early": service("exec counter", depends_on=["db"]),
        "late": service(depends_on={"db": {**healthy, "restart": True}}),
        "job": service("exit 0", restart="on-failure"),
        "after": service(depends_on={"job": {"condition": "service_completed_successfully"}}),
        "twice": service("exit 3", restart="on-failure:2"),
        "sick": service(restart="always", healthcheck=check("false")),
        "tolerant": service(depends_on={"sick": {**healthy, "required": False}}),
        "inherits": service(image="unwell:1", healthcheck={"interval": "1s", "retries": 1}),
        "unchecked": service(image="unwell:1", healthcheck={"disable": True})}

    def compare(step, line, is_done, more=""):
        typed(device, "judge", f"docker compose {line.replace('up', 'up -d')}", check=False)
        ours = typed(device, "judged", f"poise {line}{more}", check=False)

        def right():
            return facts(device, "com.docker.compose.project=judge", lambda name: name.split("-")[1])

        wanted = wait_until(f"Docker Compose is done with {step}", lambda: (found := right()) and is_done(found) and found)

        def is_same():
            found = facts(device, "com.docker.compose.project=judged", lambda name: name.split("-")[2].split(".")[0])
            different = {name: (found.get(name), wanted.get(name)) for name in {*found, *wanted} if found.get(name) != wanted.get(name)}
            assert not different, f"ours and Docker's: {different}\n{ours.stdout}"
            return True

        wait_until(f"the same after {step}", is_same, every=2)
        return ours

    def write_both():
        for project in ("judge", "judged"):
            write(device, project, **{name: {**each, "labels": {"poise.pin": "pi1"}} for name, each in services.items()})

    write_both()
    compare("the start", "up", lambda found: len(found) == 10 and found["twice"] == ("exited", 3, False, 3)
            and found["inherits"][2] == "unhealthy", more=" --no-wait")
    assert states(device, "judged")["sick"]["state"] == "unhealthy"
    # Its exit code tells that it had its time to stop.
    ours = compare("a restart", "restart db", lambda found: found["db"][2:] == ("healthy", 2) and found["late"][3] == 2)
    assert ours.returncode == 0, ours.stdout
    for container in ("judge-db-1", "poise-app-db.judged"):
        device.exec("docker", "exec", container, "touch", "/seen")
    ours = compare("a stop", "stop db", lambda found: found["db"][:2] == ("exited", 5))
    assert ours.returncode == 0 and states(device, "judged")["db"]["state"] == "stopped", ours.stdout
    assert "db.judged" not in device.exec("poise", "ps", "-q").stdout and "db.judged" in device.exec("poise", "ps", "-aq").stdout
    # It ends at once if it still has its file.
    compare("a start", "start db", lambda found: found["db"] == ("exited", 0, False, 3))
    services["strict"] = service(depends_on={"sick": healthy})
    write_both()
    judge = typed(device, "judge", "docker compose up -d strict", check=False)
    ours = typed(device, "judged", "poise up --timeout 30", check=False)
    assert judge.returncode == ours.returncode == 1 and "waits for sick.judged, which is unhealthy" in ours.stdout, ours.stdout
    for unchecked in ("early", "unchecked"):
        services["strict"] = service(depends_on={unchecked: healthy})
        write_both()
        judge = typed(device, "judge", "docker compose up -d strict", check=False)
        ours = typed(device, "judged", "poise up", check=False)
        assert judge.returncode == ours.returncode == 1 and f"`{unchecked}` is healthy, but that has no health check" in ours.stdout, ours.stdout
    typed(device, "judge", "docker compose down -t 0")
    typed(device, "judged", "poise down")


def boot_as_with_docker(site):
    """After a power cut the same apps run as with Docker Compose, and also a server that has no restart policy"""
    device, operator = site["pi2"], site["pi1"]
    services = {"once": service(restart="no"), "always": service(restart="always"), "kept": service(restart="unless-stopped")}
    write(device, "judge", **services)
    pin = {"poise.pin": "pi2"}
    write(operator, "boot", **services, plain=service(labels=pin), server=service("exec counter", ports=["9019:8000"], labels=pin))
    for line in ("up -d", "stop always kept"):
        typed(device, "judge", f"docker compose {line}")
        typed(operator, "boot", f"poise {line}".replace("-d", "--on pi2"))
    device.restart(lambda: wait_until("it waits", lambda: "restart policy is no" in states(operator, "boot")["once"]["reason"]))

    def running(label, name):
        return {app for app, (state, *_) in facts(device, f"com.docker.compose.project={label}", name).items() if state == "running"}

    wait_until("Docker has started its own", lambda: running("judge", lambda name: name.split("-")[1]) == {"always"})
    wait_until("the site has decided", lambda: {name: row["state"] for name, row in states(operator, "boot").items()}
               == {"once": "failed", "always": "running", "kept": "stopped", "plain": "failed", "server": "running"})
    assert running("boot", lambda name: name.split("-")[2].split(".")[0]) == {"always", "server"}
    assert "its device was restarted" in states(operator, "boot")["once"]["reason"]
    assert starts(device, "poise-app-once.boot") == starts(device, "poise-app-plain.boot") == 1
    typed(device, "judge", "docker compose down -t 0")
    typed(operator, "boot", "poise down")


def unhealthy_apps(site):
    """Only an app that was healthy is restarted, and a new version may take long to convert its data"""
    device, home = site["pi1"], site["pi3"]
    slow = "test -e /data/$$V || { sleep 15; touch /data/$$V; }; exec sleep 9999"

    def write_version(version):
        hangs = {"restart": "always", "healthcheck": check("test ! -e /tmp/hangs")}
        write(device, "health", hangs=service("rm -f /tmp/hangs; exec sleep 9999", **hangs),
              kept=service(**hangs, labels={"poise.unhealthy": "keep"}),
              slow=service(slow, restart="always", environment={"V": version}, healthcheck=check("test -e /data/$$V"),
                           volumes=["data:/data"]))

    for version in ("one", "two"):
        write_version(version)
        assert "slow.health: unhealthy" in typed(device, "health", "poise up --on pi3").stdout
        assert starts(home, "poise-app-slow.health") == 1
    for name in ("kept", "hangs"):
        home.exec("docker", "exec", f"poise-app-{name}.health", "touch", "/tmp/hangs")
    wait_until("one is restarted", lambda: starts(home, "poise-app-hangs.health") == 2)
    wait_until("the other is named", lambda: [states(device, "health")[name]["state"] for name in ("hangs", "kept")] == ["running", "unhealthy"])
    assert starts(home, "poise-app-kept.health") == 1
    typed(device, "health", "poise down --volumes")


def disturbed_container(site):
    """A container that somebody else has stopped, removed or replaced is named, and comes back as it was submitted"""
    device, container = site["pi1"], "poise-app-web.disturbed"

    def build(version):
        device.exec("sh", "-c", f"docker run --name base {IMAGE} sh -c 'echo {version} >/version' && docker commit base disturbed:1"
                    " && docker rm base")

    def is_named(deed):
        wait_until(f"it is named as {deed}", lambda: f"somebody else has {deed} its container" in device.exec("poise", "ps").stdout)
        wait_until("that is undone", lambda: "Poise has" in states(device, "disturbed")["web"]["reason"])
        files = wait_until("it runs", lambda: device.exec("docker", "exec", container, "cat", "/version", "/data/table").stdout)
        assert files.split() == ["1", "precious"]

    build(1)
    write(device, "disturbed", web=service(image="disturbed:1", restart="unless-stopped", volumes=["data:/data"]))
    typed(device, "disturbed", "poise up --on pi1")
    device.exec("docker", "exec", container, "sh", "-c", "echo precious >/data/table")
    device.exec("docker", "stop", container)
    is_named("stopped")
    device.exec("docker", "rm", "-f", container)
    is_named("removed")
    build(2)
    device.exec("docker", "run", "--rm", "-i", "--userns", "host", "-v", "/var/run/docker.sock:/var/run/docker.sock", IMAGE,
                "python3", "-", container, stdin=REPLACE)
    is_named("replaced")
    typed(device, "disturbed", "poise down --volumes")

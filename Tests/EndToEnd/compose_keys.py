"""Keys of Compose files that need a running site, and images that survive a prune."""

import json
import time

from emulated_site import WAIT_SECONDS, wait_until
from fixture import where
from membership import join_again

IMAGE = "poise/demo:dev"


def poise(site, *arguments, **options):
    return site["pi1"].exec("poise", *arguments, **options)


def up(site, project, services, *arguments, **options):
    """Runs `poise up` in a folder with this name. Returns all that it prints."""
    device, text = site["pi1"], json.dumps({"services": services, "volumes": {"data": None}})
    device.exec("sh", "-c", f"mkdir -p /root/{project} && cat >/root/{project}/compose.yaml", stdin=text)
    done = device.exec("sh", "-c", f'cd /root/{project} && poise up "$@"', "sh", *arguments, **options)
    return done.stdout + done.stderr


def shell(script, **more):
    return {"image": IMAGE, "command": ["sh", "-c", script.replace("$", "$$")], "stop_signal": "SIGKILL", **more}


def inside(site, app, script):
    return site[where(site, app)].exec("docker", "exec", f"poise-app-{app}", "sh", "-c", script).stdout.strip()


def move_away(site, app, name=None):
    source = where(site, app)
    wait_until("all devices can move apps", lambda: all(node["movesRunningApps"] for node in site["pi1"].nodes()))
    poise(site, "move", name or app, "pi3" if source == "pi2" else "pi2")


def logging_and_restarts(site):
    """`logging` holds also after a move, and an app is started again only as often as its file says"""
    talk = "while :; do echo still here; sleep 1; done"
    drivers = {"small": {"driver": "json-file", "options": {"max-size": "1m"}},
               "remote": {"driver": "syslog", "options": {"syslog-address": "udp://127.0.0.1:5514"}}}
    up(site, "logs", {name: shell(talk, logging=logging) for name, logging in drivers.items()})
    for name, logging in drivers.items():
        app = f"{name}.logs"
        move_away(site, app)
        told = site[where(site, app)].exec("docker", "inspect", "-f", "{{json .HostConfig.LogConfig}}", f"poise-app-{app}")
        found = json.loads(told.stdout)
        assert found["Type"] == logging["driver"] and logging["options"].items() <= found["Config"].items(), found
        wait_until(f"poise logs shows {app}", lambda name=name: "still here" in poise(site, "logs", name).stdout)
    poise(site, "down", "-p", "logs")

    crash = "echo start >>/data/starts; sleep 2; exit 3"
    services = {"twice": shell(crash, restart="on-failure:2", volumes=["data:/data"]),
                "typo": {"image": IMAGE, "command": ["no-such-program"], "restart": "always"}}
    up(site, "tries", services, "--no-wait")
    wait_until("both have failed", lambda: all(site.apps()[f"{name}.tries"]["phase"] == "failed" for name in services))
    row = site.apps()["twice.tries"]
    assert "allows only 2 restarts" in row["reason"], row
    starts = site[row["node"]].exec("cat", "/var/lib/docker/volumes/tries_data/_data/starts").stdout
    assert starts.split() == ["start"] * 3, starts
    poise(site, "down", "-p", "tries")


def long_names(site):
    """Names that are too long for an app work in commands and between apps, as does a host name with an underscore"""
    project, service = "a-project-with-a-name-that-is-long-enough-alone", "a-service-with-a-rather-long-name-and-then-some-more-words"
    up(site, project, {service: shell("echo hello; sleep 9999", hostname="my_host"), "client": shell("sleep 9999")})
    up(site, "other", {"stranger": shell("sleep 9999", environment={"PEER": f"{service}.{project}"})})
    row = next(row for row in site.apps().values() if row.get("fullName") == f"{service}.{project}")
    assert inside(site, row["name"], "cat /proc/sys/kernel/hostname") == "my_host"
    for app, name in ((f"client.{project}", service), ("stranger.other", f"{service}.{project}")):
        wait_until(f"{app} finds it", lambda app=app, name=name: inside(site, app, f"getent hosts {name}").split()[0] == row["address"])
    assert "hello" in poise(site, "logs", service).stdout
    move_away(site, row["name"], f"{service}.{project}")
    for name in (project, "other"):
        poise(site, "down", "-p", name)
    assert row["name"] not in site.apps()


def global_service(site):
    """A global service runs once on each device, also on one that joins later, and ends with its device"""
    last = site.devices[-1]

    def running():
        return {name: row.get("node") for name, row in site.apps().items() if row.get("project") == "watch" and row["phase"] == "running"}

    agent = shell("sleep 9999", deploy={"mode": "global"}, environment={"TOKEN": "s3cret"}, volumes=["data:/data"])
    up(site, "watch", {"agent": agent})
    everywhere = {f"agent-{device.name}.watch": device.name for device in site.devices}
    assert running() == everywhere, running()
    before = site.apps()["agent-pi1.watch"]["incarnation"]
    last.poise("leave")
    wait_until("its app has gone with it", lambda: f"agent-{last.name}.watch" not in site.apps())
    join_again(site, last, site["pi1"])
    wait_until("the new device has its app", lambda: running() == everywhere)
    assert inside(site, f"agent-{last.name}.watch", "echo $TOKEN") == "s3cret"
    up(site, "watch", {"agent": agent})
    assert site.apps()["agent-pi1.watch"]["incarnation"] == before
    poise(site, "down", "-p", "watch")
    assert not running()


def slow_stop(site):
    """An app that needs more than two minutes to stop gets one signal and its stop_grace_period, before the next version starts"""
    script = ("trap 'echo stopping $V >>/data/log; sleep $NEEDS; echo stopped $V >>/data/log; exit 0' TERM; "
              "echo started $V >>/data/log; while :; do sleep 1; done")

    def version(number, needs):
        return {"db": shell(script, stop_signal="SIGTERM", stop_grace_period="4m", volumes=["data:/data"],
                            environment={"V": number, "NEEDS": needs}, labels={"poise.move": "never"})}

    up(site, "slow", version(1, 130))
    up(site, "slow", version(2, 0), "--timeout", "300", timeout=330)
    log = inside(site, "db.slow", "cat /data/log").splitlines()
    assert log == ["started 1", "stopping 1", "stopped 1", "started 2"], log
    poise(site, "down", "-p", "slow")


def prune_on_all_devices(site):
    """After `docker system prune -a` on all devices, apps whose images no registry has still start, and survive their device"""
    first = site["pi1"]
    for device in site.devices:
        device.exec("sh", "-c", "echo 127.0.0.1 registry-1.docker.io >>/etc/hosts")
    first.exec("sh", "-ec", "mkdir -p /root/home/site; head -c 200000 /dev/urandom >/root/home/site/logo")
    logo = first.exec("sh", "-c", "sha256sum </root/home/site/logo").stdout.strip()
    for name in ("web", "job", "kept"):
        first.exec("sh", "-ec", f"docker create --name draft {IMAGE}; echo {name} >/root/text; docker cp /root/text draft:/text; "
                                f"docker commit draft own/{name}; docker rm draft")
    files = "./site:/site:ro"
    services = {"web": shell("sleep 9999", image="own/web", volumes=[files], restart="unless-stopped"),
                "job": shell("cat /text", image="own/job"),
                "kept": shell("sleep 9999", image="own/kept", volumes=[files, "data:/data"], labels={"poise.protect": "volumes 10s"})}
    patience = ["--timeout", str(WAIT_SECONDS - 60)]
    up(site, "home", services, "--on", "pi2", *patience)

    def archives():
        others = [device for device in site.devices if device.name != "pi2"]
        folder = "/var/lib/docker/volumes/poise_migrator/_data/images"
        return {name for device in others for name in device.exec("ls", folder, check=False).stdout.split() if "." not in name}

    def prune():
        for device in site.devices:
            device.exec("docker", "system", "prune", "--all", "--force", "--volumes")

    def has(device, image):
        return device.exec("docker", "image", "inspect", image, check=False).returncode == 0

    wait_until("three images and the files are on other devices", lambda: len(archives()) >= 4, 300)
    wait_until("the job has ended", lambda: site.apps()["job.home"]["phase"] == "completed")
    prune()
    wait_until("the image is on a second device again", lambda: sum(has(device, "own/web") for device in site.devices) >= 2)
    prune()
    # The job's image was in no Docker.
    up(site, "home", services, *patience)
    assert any(device.exec("docker", "ps", "-q", "--all", "--filter", "label=poise.app=job.home").stdout for device in site.devices)
    wait_until("the job has ended again", lambda: site.apps()["job.home"]["phase"] == "completed")

    inside(site, "kept.home", "echo precious >/data/table")
    wait_until("a copy has the new file", lambda: any(
        device.exec("sh", "-c", "find /var/lib/docker -name table -size -2 | xargs -r cat", check=False).stdout == "precious\n"
        for device in site.devices if device.name != "pi2"), 240, every=3)
    written = time.monotonic()
    wait_until("that copy is complete", lambda: any(
        copy["age"] < (time.monotonic() - written) * 1000 for copy in site.apps()["kept.home"]["copies"]), 240)
    prune()
    site.lab("down", "--keep", "pi2")
    for name in ("web", "kept"):
        wait_until(f"{name} runs elsewhere", lambda name=name: where(site, f"{name}.home") != "pi2", 300)
        assert inside(site, f"{name}.home", "cat /text; sha256sum </site/logo").splitlines() == [name, logo]
    assert inside(site, "kept.home", "cat /data/table") == "precious"



"""Apps that share a volume or a network move together: all of them or none, and in one pause."""

import concurrent.futures
import contextlib
import json
import os
import sys

from connections import HOST, stop_client
from emulated_site import wait_until
from fixture import ask, count_to, counter, single_copy, where
from kernel_state import RESTORER, mend_restores

SHARER = os.path.join(os.path.dirname(os.path.abspath(__file__)), "clients", "sharer.py")
IMAGE = "poise/demo:dev"


def poise(site, *arguments, **options):
    return site["pi1"].exec("poise", *arguments, **options)


def up(site, project, services):
    site["pi1"].install_command()
    file = json.dumps({"services": services, "volumes": {"data": {}}})
    poise(site, "up", "-", "-p", project, "--on", "pi1", stdin=file)


def program():
    with open(SHARER) as file:
        return ["python3", "-c", file.read()]


@contextlib.contextmanager
def pair(site, project, port):
    """Runs the writer and the reader of clients/sharer.py on pi1, and yields their names."""
    def service(role, ports, **more):
        return {"image": IMAGE, "command": [*program(), role], "ports": [ports], "volumes": ["data:/data"], **more}

    up(site, project, {"writer": service("writer", f"{port}:8000"),
                       "reader": service("reader", f"{port + 1}:8001", depends_on=["writer"])})
    yield [f"reader.{project}", f"writer.{project}"]
    poise(site, "down", "-p", project, "--volumes")


@contextlib.contextmanager
def client(site, port, title):
    """A client on pi3 asks both apps all the time. It must get every answer, over its first two connections."""
    device, name = site["pi3"], f"client-{port}"

    def count(port):
        line = f"exec 3<>/dev/tcp/127.0.0.1/{port} && echo tell >&3 && head -n 1 <&3"
        return int(device.exec("timeout", "20", "bash", "-c", line).stdout)

    def goes_on():
        before = count(port)
        wait_until("the client asks", lambda: count(port) > before + 10, seconds=30)

    wait_until("both apps answer", lambda: count(port + 1) == count(port))
    device.exec("docker", "run", "--detach", "--name", name, *HOST, IMAGE, *program(), "client", str(port), str(port + 1))
    try:
        goes_on()
        yield
        goes_on()
    finally:
        seen = json.loads(stop_client(device, name))
        print(f"  {title}: the longest waits of the client were {seen['waits']} ms", file=sys.stderr)
        assert seen["problem"] is None, seen


def assert_on(site, apps, device):
    for app in apps:
        assert where(site, app) == device, site.apps()
        single_copy(site, app)


def sharers_move_together(site):
    """A writer and a reader of one volume move and are drained in one pause, with their files, locks and connections"""
    with pair(site, "pair", 9060) as apps:
        for app, other, target in ((*apps, "pi2"), (*reversed(apps), "pi1")):
            with client(site, 9060, f"move to {target}"):
                moved = poise(site, "move", app, target)
                assert f"together with {other}" in moved.stderr and f"{other} has moved with it" in moved.stdout, moved
                assert_on(site, apps, target)
        wait_until("pi2 has removed its copy of the volume",
                   lambda: "pair_data" not in site["pi2"].exec("docker", "volume", "ls").stdout)
        sent = [move for move in site.moves() if move["app"] in apps]
        assert len(sent) == 4 and all(move["outcome"] == "done" for move in sent), sent
        with client(site, 9060, "drain"):
            drained = poise(site, "drain", "pi1")
            assert f"{apps[0]} with {apps[1]}" in drained.stderr and "lost" not in drained.stdout, drained
            assert where(site, apps[0]) != "pi1"
            assert_on(site, apps, where(site, apps[0]))
        poise(site, "undrain", "pi1")


def failed_group_move_is_a_pause(site):
    """If one app of a group can't be restored, none runs at the target, and all go on with their memory and clients"""
    source, target = site["pi1"], site["pi2"]
    # It fails only when the other app is restored and waits.
    script = f"""#!/bin/sh
        grep -q '"reader"' "$config" || exec {RESTORER}.good "$@"
        until ls /run/poise-runtime/*/ready >/dev/null 2>&1 && [ ! -e /run/wait ]; do sleep 0.1; done
        exit 1"""
    with pair(site, "stays", 9062) as apps, client(site, 9062, "failed moves"):
        processes = [source.pid(f"poise-app-{app}") for app in apps]

        def assert_unchanged(refused):
            assert refused.returncode == 1, refused
            assert_on(site, apps, "pi1")
            assert [source.pid(f"poise-app-{app}") for app in apps] == processes
            wait_until("nothing is left at the target", lambda: "stays" not in target.exec(
                "sh", "-c", "docker ps --all --format '{{.Names}}'; docker volume ls").stdout)

        target.exec("sh", "-c", f"mv {RESTORER} {RESTORER}.good && cat >{RESTORER} && chmod 755 {RESTORER}", stdin=script)
        try:
            refused = poise(site, "move", apps[1], "pi2", check=False)
            assert "the restore failed" in refused.stderr, refused
            assert_unchanged(refused)

            target.exec("touch", "/run/wait")
            with concurrent.futures.ThreadPoolExecutor(1) as pool:
                moving = pool.submit(poise, site, "move", apps[1], "pi2", check=False)
                try:
                    wait_until("one app waits", lambda: target.exec("sh", "-c", "ls /run/poise-runtime/*/ready"))
                    target.kill_service("migrator")
                finally:
                    target.exec("rm", "/run/wait")
            assert_unchanged(moving.result())
        finally:
            mend_restores(target)
        poise(site, "move", apps[1], "pi2")
        assert_on(site, apps, "pi2")


def network_moves_with_its_users(site):
    """An app moves live while the app that uses its network, and a cold one with its volume, are started anew with it"""
    def restarted(command, **more):
        return {"image": IMAGE, "command": ["sh", "-c", command], "stop_signal": "SIGKILL", **more}

    up(site, "net", {
        "owner": counter(9064, volumes=["data:/data"]),
        "user": restarted("exec sleep infinity", network_mode="service:owner"),
        "cold": restarted("echo start >>/shared/starts; exec sleep infinity", volumes=["data:/shared"], labels={"poise.move": "cold"})})
    apps = ["cold.net", "owner.net", "user.net"]
    assert_on(site, apps, "pi1")
    count = count_to(site, "owner.net", 9064, 3)
    for starts, target in ((2, "pi2"), (3, "pi1")):
        moved = json.loads(poise(site, "move", "owner.net", target, "--json").stdout)
        assert moved["together"] == ["cold.net", "user.net"], moved
        assert sorted((loss["app"], loss["isPlanned"]) for loss in moved["memoryLosses"]) == [("cold.net", True), ("user.net", True)], moved
        assert_on(site, apps, target)
        assert ask(site, "owner.net", 9064)["count"] == count
        inside = site[target].exec("docker", "exec", "poise-app-user.net", "python3", "-c",
                                   "import urllib.request as web; print(web.urlopen('http://127.0.0.1:8000').read().decode())")
        assert json.loads(inside.stdout)["count"] == count
        assert len(site[target].exec("docker", "exec", "poise-app-owner.net", "cat", "/data/starts").stdout.split()) == starts
    poise(site, "down", "-p", "net", "--volumes")


TESTS = [sharers_move_together, failed_group_move_is_a_pause, network_moves_with_its_users]

"""Apps that share a volume or a network move together: all of them or none, and in one pause."""

import concurrent.futures
import contextlib
import json
import os
import sys
import time

import fixture
from connections import HOST, stop_client
from crashes import copied_since
from emulated_site import wait_until
from fixture import ask, count_to, counter, single_copy, where
from kernel_state import RESTORER, mend_restores

SHARER = os.path.join(os.path.dirname(os.path.abspath(__file__)), "clients", "sharer.py")
IMAGE = "poise/demo:dev"


def poise(site, *arguments, **options):
    return site["pi1"].exec("poise", *arguments, **options)


def up(site, project, services, on="pi1"):
    file = json.dumps({"services": services, "volumes": {"data": {}}})
    poise(site, "up", "-", "-p", project, "--on", on, stdin=file)


def program():
    with open(SHARER) as file:
        return ["python3", "-c", file.read()]


@contextlib.contextmanager
def pair(site, project, port, shares_network=False):
    """Runs the writer and the reader of clients/sharer.py on pi1, and yields their names."""
    def service(*arguments, **more):
        return {"image": IMAGE, "command": [*program(), *arguments], "volumes": ["data:/data"], **more}

    ports = [f"{port}:8000", f"{port + 1}:8001"]
    if shares_network:
        writer, reader = service("writer", ports=ports), service("reader", "127.0.0.1", network_mode="service:writer")
    else:
        writer, reader = service("writer", ports=ports[:1]), service("reader", "writer", ports=ports[1:], depends_on=["writer"])
    up(site, project, {"writer": writer, "reader": reader})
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


@contextlib.contextmanager
def changed_restores(device, condition, instead):
    """Has the device run other shell code in place of CRIU for some containers. $config has Docker's settings for one."""
    script = f'#!/bin/sh\n{condition} || exec {RESTORER}.good "$@"\n[ ! -p $requests/restore ] || exit 1\n{instead}\n'
    device.exec("sh", "-c", f"mv {RESTORER} {RESTORER}.good && cat >{RESTORER} && chmod 755 {RESTORER}", stdin=script)
    try:
        yield
    finally:
        mend_restores(device)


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
    fail = "until ls /run/poise-runtime/*/ready >/dev/null 2>&1 && [ ! -e /run/wait ]; do sleep 0.1; done; exit 1"
    with pair(site, "stays", 9062) as apps, client(site, 9062, "failed moves"):
        processes = [source.pid(f"poise-app-{app}") for app in apps]

        def assert_unchanged(refused):
            assert refused.returncode == 1, refused
            assert_on(site, apps, "pi1")
            assert [source.pid(f"poise-app-{app}") for app in apps] == processes
            wait_until("nothing is left at the target", lambda: "stays" not in target.exec(
                "sh", "-c", "docker ps --all --format '{{.Names}}'; docker volume ls").stdout)

        with changed_restores(target, """grep -q '"reader","writer"]' "$config" """, fail):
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
        poise(site, "move", apps[1], "pi2")
        assert_on(site, apps, "pi2")


def removal_waits_for_the_group(site):
    """An app that is removed while its group moves goes after the move, and the other one runs at the target alone"""
    source, target = site["pi1"], site["pi2"]
    slow = f'while [ -e /run/wait ]; do sleep 0.1; done; exec {RESTORER}.good "$@"'
    with pair(site, "less", 9068) as (reader, writer), changed_restores(target, "true", slow):
        target.exec("touch", "/run/wait")
        with concurrent.futures.ThreadPoolExecutor(2) as pool:
            moving = pool.submit(poise, site, "move", writer, "pi2")
            try:
                wait_until("they move", lambda: site.apps()[reader]["phase"] == "moving")
                removal = pool.submit(source.exec, "sh", "-c", f"poise remove {reader} 2>/run/removal")
                wait_until("the removal waits", lambda: "being moved with other apps" in source.exec("cat", "/run/removal").stdout)
            finally:
                target.exec("rm", "/run/wait")
        moving.result()
        removal.result()
        assert reader not in site.apps()
        assert_on(site, [writer], "pi2")
        wait_until("its containers are gone", lambda: not site.copies(reader))


def network_moves_with_its_users(site):
    """An app that uses another's network moves live with it, with their connections to each other"""
    with pair(site, "net", 9064, shares_network=True) as apps:
        for target in ("pi2", "pi1"):
            with client(site, 9064, f"move of a network to {target}"):
                moved = json.loads(poise(site, "move", apps[1], target, "--json").stdout)
                assert moved["together"] == apps[:1] and not moved["memoryLosses"], moved
                assert_on(site, apps, target)


def restarted_with_the_group(site):
    """A cold app, and a user of the network that can't be restored, are started anew while their group moves live"""
    def restarted(command, **more):
        return {"image": IMAGE, "command": ["sh", "-c", command], "stop_signal": "SIGKILL", **more}

    up(site, "mixed", {
        "owner": counter(9066, volumes=["data:/data"]),
        "user": restarted("exec sleep infinity", network_mode="service:owner"),
        "cold": restarted("echo start >>/shared/starts; exec sleep infinity", volumes=["data:/shared"], labels={"poise.move": "cold"})})
    apps = ["cold.mixed", "owner.mixed", "user.mixed"]
    assert_on(site, apps, "pi1")
    count = count_to(site, apps[1], 9066, 3)
    with changed_restores(site["pi2"], """grep -q '"org.poise.follower"' "$config" """, "exit 1"):
        moved = json.loads(poise(site, "move", apps[1], "pi2", "--json").stdout)
    assert moved["together"] == [apps[0], apps[2]], moved
    assert sorted((loss["app"], loss["isPlanned"]) for loss in moved["memoryLosses"]) == [(apps[0], True), (apps[2], True)], moved
    assert_on(site, apps, "pi2")
    assert ask(site, apps[1], 9066)["count"] == count
    inside = site["pi2"].exec("docker", "exec", "poise-app-user.mixed", "python3", "-c",
                              "import urllib.request as web; print(web.urlopen('http://127.0.0.1:8000').read().decode())")
    assert json.loads(inside.stdout)["count"] == count
    assert site["pi2"].exec("docker", "exec", "poise-app-owner.mixed", "cat", "/data/starts").stdout == "start\n" * 2
    poise(site, "down", "-p", "mixed", "--volumes")


@fixture.cluster(LAB_STORE="overlay2+userns")
def restarted_with_user_namespaces(site):
    """With userns-remap a user of the network is started anew, and the others move live"""
    restarted_with_the_group(site)


def copy_of_shared_files(site):
    """The copy of a protected app has its files of one moment, though another app writes them"""
    # It adds a line to each of many files in turn. So at any moment the earlier ones are ahead, by one line at most.
    write = "n=0; while :; do n=$$((n+1)); for file in $$(seq 100 400); do echo $$n >>/data/$$file; done; sleep 0.01; done"
    up(site, "copied", {
        "guarded": counter(9067, volumes=["data:/data"], labels={"poise.protect": "10s"}),
        "writer": {"image": IMAGE, "command": ["sh", "-c", f"[ ! -e /data/100 ] || exec sleep infinity; {write}"],
                   "volumes": ["data:/data"], "stop_signal": "SIGKILL", "restart": "unless-stopped"}}, on="pi4")
    apps, lost = ["guarded.copied", "writer.copied"], site["pi4"]
    assert_on(site, apps, "pi4")
    count = count_to(site, apps[0], 9067, 3)
    copied_since(site, apps[0], time.monotonic())
    site.lab("kill", "pi4")
    lost.down = True
    wait_until("both run elsewhere", lambda: all(where(site, app) != "pi4" for app in apps))
    assert where(site, apps[0]) == where(site, apps[1])
    assert ask(site, apps[0], 9067)["count"] == count
    last = site[where(site, apps[0])].exec("docker", "exec", "poise-app-writer.copied", "sh", "-c", "tail -qn 1 /data/*").stdout
    numbers = [int(number) for number in last.split()]
    assert len(numbers) == 301 and numbers == sorted(numbers, reverse=True) and numbers[0] - numbers[-1] <= 1, numbers
    site.lab("boot", "pi4")
    lost.down = False
    wait_until("all four hold the same chain again", site.common_head)
    poise(site, "down", "-p", "copied", "--volumes")


TESTS = [sharers_move_together, failed_group_move_is_a_pause, removal_waits_for_the_group, network_moves_with_its_users,
         restarted_with_the_group, copy_of_shared_files]

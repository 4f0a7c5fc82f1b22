"""What the kernel holds for an app: a move brings all of it, and a move that fails leaves all of it as it is."""

import concurrent.futures
import contextlib
import json
import os
import subprocess

import fixture
from emulated_site import LAB, wait_until
from fixture import count_to, counter

HOLDER = os.path.join(os.path.dirname(os.path.abspath(__file__)), "clients", "holder.py")
#: runc starts this program to restore a container.
RESTORER = "/usr/local/lib/poise/restore/criu"
#: A restore that was made to fail does so only when this file is gone.
DELAY = "/run/delay-restores"
#: Connects its input and output with a port, as soon as the app answers there.
CLIENT = r"""
until exec 3<>/dev/tcp/127.0.0.1/$1; do sleep 0.2; done 2>/dev/null
while read -r line; do echo "$line" >&3 && read -r -t 300 answer <&3 && echo "$answer" || exit; done
"""


def break_restores(device):
    # Until the checkpoint has arrived, the request is a pipe. A device that hangs then is never sent the app.
    script = f"#!/bin/sh\nwhile [ -e {DELAY} ] && [ ! -p $requests/restore ]; do sleep 0.1; done\nexit 1\n"
    device.exec("sh", "-c", f"mv {RESTORER} {RESTORER}.good && cat >{RESTORER} && chmod 755 {RESTORER}", stdin=script)


def mend_restores(device):
    device.exec("sh", "-c", f"rm -f {DELAY} && mv {RESTORER}.good {RESTORER}")


@contextlib.contextmanager
def holder(site, project, port):
    """Runs clients/holder.py on pi1, with one volume inside another. Yields a function that checks it through one connection from pi3."""
    first = site["pi1"]
    service = {"image": "poise/demo:dev", "command": ["python3", "/holder.py"], "ports": [f"{port}:8000"],
               "volumes": ["./holder.py:/holder.py:ro", "outer:/data", "inner:/data/inner"]}
    with open(HOLDER) as program:
        first.exec("sh", "-c", f"mkdir -p /srv/{project} && cat >/srv/{project}/holder.py", stdin=program.read())
    first.exec("tee", f"/srv/{project}/compose.yaml", stdin=json.dumps({"services": {"app": service}, "volumes": {"outer": {}, "inner": {}}}))
    first.exec("poise", "up", "--on", "pi1", f"/srv/{project}/compose.yaml")
    with subprocess.Popen([LAB, "exec", "pi3", "bash", "-c", CLIENT, "bash", str(port)], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as client:
        answers = []

        def check(line="check"):
            print(line, file=client.stdin, flush=True)
            answers.append(json.loads(client.stdout.readline() or '"the connection is lost"'))
            assert answers[-1] == {"count": len(answers), "broken": []}, answers[-1]
        check()
        yield check
    first.exec("poise", "down", "-p", project, "--volumes")


def kernel_state_moves(site):
    """Locks, multicast groups, options and files of sockets, full buffers, timers, named pipes, watches and shared memory are there after each move"""
    with holder(site, "held", 9041) as check:
        for target in ("pi2", "pi1", "pi2"):
            site["pi1"].exec("poise", "move", "app.held", target)
            check()


@fixture.cluster(count=2, LAB_STORE="overlay2+userns")
def output_keeps_its_owner(site):
    """After a move, an app of another user than root can open its output and its own pipes again"""
    first = site["pi1"]
    script = """mkdir /tmp/app; while sleep 0.2; do echo piped; done | while read line; do
        if rm /tmp/app/asked 2>/dev/null; then head -n 1 /dev/stdin >/dev/stdout; echo end >/dev/stderr; fi; done"""
    site.submit(first, fixture.compose(app={"image": "poise/demo:dev", "user": "1000", "command": ["sh", "-c", script]}), on="pi1")
    fixture.where(site, "app")
    wait_until("the app has its folder", lambda: first.exec("docker", "exec", "poise-app-app", "ls", "/tmp/app", check=False).returncode == 0)
    for target in site["pi2"], first:
        first.poise("move", "app", target.name)
        target.exec("docker", "exec", "poise-app-app", "touch", "/tmp/app/asked")

        def output(target=target):
            return target.exec("sh", "-c", "docker logs poise-app-app 2>&1 | sort").stdout
        wait_until("the app has answered", lambda: output().count("\n") >= 2)
        assert output() == "end\npiped\n", output()


def changing_memory(site):
    """An app that changes, maps and frees memory all the time has every page after each move, and `poise moves` says where the pause has gone"""
    first = site["pi1"]
    with open(os.path.join(os.path.dirname(HOLDER), "churn.py")) as program:
        service = {"image": "poise/demo:dev", "command": ["python3", "-c", program.read()], "ports": ["9043:8000"], "init": True}
    first.poise("up", "-", "--on", "pi1", stdin=json.dumps({"name": "churn", "services": {"app": service}}))
    with subprocess.Popen([LAB, "exec", "pi3", "bash", "-c", CLIENT, "bash", "9043"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as client:
        for target in (None, "pi2", "pi1", "pi2"):
            if target:
                first.poise("move", "app.churn", target)
            print("check", file=client.stdin, flush=True)
            assert int(client.stdout.readline() or 0) > 5_000, first.poise("logs", "app.churn").stdout
    move = next(move for move in json.loads(first.get("migrator", "/moves")) if move["app"] == "app.churn")
    assert move["checkpointBytes"] < 25 << 20 and "CRIU restores the app" in first.poise("moves", "--verbose").stdout, move
    first.poise("down", "-p", "churn")


def failed_move_is_a_pause(site):
    """After a restore that fails, early or at its last step, the app goes on with the same processes, locks and connections"""
    source, target, app = site["pi1"], site["pi2"], "app.paused"
    container = f"poise-app-{app}"

    def state():
        return source.exec("docker", "ps", "--filter", f"name={container}", "--format", "{{.State}}").stdout.strip()

    def move():
        done = source.exec("poise", "move", app, target.name, check=False)
        assert done.returncode != 0, done
        return done.stdout + done.stderr

    with holder(site, "paused", 9042) as check:
        process = source.pid(container)
        target.exec("touch", DELAY)
        break_restores(target)
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            moving = pool.submit(move)
            try:
                wait_until("the app is frozen for its move", lambda: state() == "paused")
                refused = source.exec("docker", "unpause", container, check=False)
                assert "is moving to another device" in refused.stderr and state() == "paused", refused
            finally:
                target.exec("rm", DELAY)
                concurrent.futures.wait([moving])
                mend_restores(target)
        assert "the restore failed" in moving.result(), moving.result()
        check()
        assert source.pid(container) == process

        # Now the target has restored the connection when it finds that something is missing.
        check("semaphore")
        told = move()
        assert "would lose something that the kernel holds" in told and "eventfd-semaphore" in told, told
        check()
        assert source.pid(container) == process

        check("semaphore")
        source.exec("poise", "move", app, target.name)
        check()


def undone_move(site):
    """A target answers no client before its move is confirmed, so no confirmed write is lost if it dies then"""
    source, target, app, port = site["pi1"], site["pi2"], "tally", 9043
    project = {"services": {app: counter(port, volumes=["tally:/data"])}, "volumes": {"tally": {}}}
    site.submit(source, json.dumps(project), on=source.name)
    count_to(site, app, port, 3)

    def count():
        return json.loads(source.exec("curl", "-sf", "-m", "60", f"127.0.0.1:{port}").stdout)["count"]

    def moves():
        return json.loads(target.get("migrator", "/moves"))

    planner = target.pid("poise-planner")
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        moving = pool.submit(source.poise, "move", app, target.name, check=False, timeout=600)
        wait_until("the target has accepted the move", moves, every=0.05)
        # So it passes no receipt on.
        target.exec("sh", "-c", f"kill -STOP {planner}")
        wait_until("the app runs on the target", lambda: moves()[0]["phase"] == "restored")
        # Only the source may answer, if the cluster has given the move up by now.
        answer = source.exec("curl", "-sf", "-m", "3", "-X", "POST", f"127.0.0.1:{port}", check=False).stdout
        confirmed = json.loads(answer)["count"] if answer else 3
        target.go_dark()
        target.down = True
        assert moving.result().returncode != 0
    assert wait_until("the app answers on the source", count) >= confirmed
    assert "lacks any writes" not in source.poise("doctor", check=False).stdout

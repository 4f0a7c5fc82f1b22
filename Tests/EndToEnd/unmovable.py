"""What the command `poise` does and says if an app can't move live, loses its memory, or can't be copied."""

import concurrent.futures
import json
import os
import pty
import re
import subprocess

from emulated_site import LAB, WAIT_SECONDS, wait_until
from fixture import ask, compose, counter, remove, single_copy, where
from seat import page_get

APP = "ring"
#: Holds an io_uring, which no checkpoint can save. Each start adds a line to a file of its volume.
RING = {
    "image": "poise/demo:dev",
    "command": ["perl", "-e", ('my $$options = "\\0" x 120; syscall(425, 4, $$options) >= 0 or die "no io_uring: $$!"; '
                               'open my $$file, ">>", "/data/starts"; print $$file "start\\n"; close $$file; sleep')],
    "volumes": ["data:/data"],
    "stop_signal": "SIGKILL",
    # Docker's own profile forbids the system call. Without the label such an app would always move by a restart.
    "security_opt": ["seccomp=unconfined"],
    "labels": {"poise.move": "live"},
}


def poise(site, *arguments, **options):
    return site["pi1"].exec("poise", *arguments, **options)


def on_terminal(site, answer, *arguments):
    """Exit status and output of `poise` on a terminal, where somebody answers its question."""
    terminal, other_end = pty.openpty()
    command = subprocess.Popen([LAB, "exec", "pi1", "poise", *arguments], stdin=other_end, stdout=other_end, stderr=other_end)
    os.close(other_end)
    output = b""
    try:
        while piece := os.read(terminal, 4096):
            if b"[yes/no]" not in output and b"[yes/no]" in output + piece:
                os.write(terminal, answer.encode() + b"\n")
            output += piece
    except OSError:
        # This is how a terminal ends.
        pass
    os.close(terminal)
    return command.wait(WAIT_SECONDS), output.decode()


def history(site, app):
    """Returns a function that gives the app's events, as the page shows them."""
    token = site["pi1"].poise("web", "--token").stdout.strip()
    return lambda: [event["text"] for event in json.loads(page_get(site, site["pi1"], "/history?span=hour", token)[1])["events"]
                    if event["subject"] == app]


def known_after_one_attempt(site):
    """An app that can't move live is known after one attempt. A drain restarts it only if asked, with its files, and says so"""
    for each in site.devices[:2]:
        each.install(site.count, POISE_PATHS="/")
    app, events = APP, wait_until("planner answers", lambda: history(site, APP))
    file = json.dumps({"services": {app: RING}, "volumes": {"data": {}}})
    wait_until("pi2 allows the app", lambda: poise(site, "up", "-", "--on", "pi2", stdin=file))
    wait_until("pi1 allows the app", lambda: not re.search("pi1.*(POISE_PATHS|can't restore)", poise(site, "explain", app).stdout))

    def expect_starts(device, count):
        assert where(site, app) == device
        wait_until(f"{app} was started {count} times", lambda: len(poise_file(device).split()) == count, seconds=60)
        single_copy(site, app)

    def poise_file(device):
        return site[device].exec("docker", "exec", f"poise-app-{app}", "cat", "/data/starts").stdout

    expect_starts("pi2", 1)
    for _ in range(2):
        refused = poise(site, "drain", "pi2", check=False)
        assert refused.returncode == 1 and "can't move live" in refused.stdout, refused
        assert "poise drain pi2 --restart" in refused.stdout and "lost" not in refused.stdout, refused
    status, output = on_terminal(site, "no", "drain", "pi2")
    assert status == 1 and "[yes/no]" in output, output
    expect_starts("pi2", 1)
    assert len([move for move in site.moves() if move["app"] == app]) == 1, site.moves()
    reason = site.apps()[app]["liveMoveRefusal"]
    assert "io_uring" in reason and reason in refused.stdout
    listed, explained = poise(site, "ps").stdout, poise(site, "explain", app).stdout
    assert f"{app} can't move live: {reason}" in listed and listed.count(reason) == 1, listed
    assert f"not live: {reason}" in explained and explained.count(reason) == 1, explained
    assert "memoryLoss" not in site.apps()[app]

    drained = poise(site, "drain", "pi2", "--restart").stdout
    assert f"{app} has lost its memory: " in drained and "pi2 is drained" in drained, drained
    expect_starts("pi1", 2)
    assert f"{app} has lost its memory at " in poise(site, "ps").stdout
    wait_until("the history has the loss", lambda: any("has lost its memory" in text for text in events()))
    assert sum("can't move live" in text for text in events()) == 1, events()
    poise(site, "undrain", "pi2")

    refused = poise(site, "move", app, "pi2", check=False)
    assert refused.returncode == 1 and f"poise move {app} --restart" in refused.stderr, refused
    moved = json.loads(poise(site, "move", app, "pi2", "--restart", "--json").stdout)
    assert moved["moved"] and [(loss["app"], loss["isPlanned"]) for loss in moved["memoryLosses"]] == [(app, True)], moved
    expect_starts("pi2", 3)
    status, output = on_terminal(site, "yes", "drain", "pi2")
    assert status == 0 and f"{app} has lost its memory: " in output, output
    expect_starts("pi1", 4)

    poise(site, "undrain", "pi2")
    remove(site, app)


def wider_registers(site):
    """A move to a CPU on which glibc could crash is refused, and works after the advice is followed"""
    for name, flags in (("pi1", "xsave"), ("pi2", "xsave avx")):
        site[name].exec("sh", "-ec", f"echo 'flags : {flags}' >/dev/.cpuinfo; mount --bind /dev/.cpuinfo /proc/cpuinfo")
    apps = {"lazy": counter(9104), "eager": counter(9105, environment={"LOAD": "0", "LD_BIND_NOW": "1"})}
    poise(site, "up", "-", "--on", "pi1", stdin=compose(**apps))
    before = [ask(site, "lazy", 9104), ask(site, "eager", 9105)]
    refused = poise(site, "move", "lazy", "pi2", check=False)
    assert refused.returncode == 1 and "LD_BIND_NOW=1" in refused.stdout + refused.stderr, refused
    poise(site, "move", "eager", "pi2")
    assert [where(site, app) for app in apps] == ["pi1", "pi2"]
    assert [ask(site, "lazy", 9104), ask(site, "eager", 9105)] == before


def no_device_for_a_copy(site):
    """`poise ps` and `poise alerts` say that a protected app is not copied, and why"""
    app = counter(9102, labels={"poise.protect": "10s"}, deploy={"placement": {"constraints": ["node.hostname==pi3"]}})
    poise(site, "up", "-", stdin=compose(lonely=app))
    said = "lonely is not replicated every 10 s .*no device can be its standby"
    wait_until("the list says it", lambda: re.search(said, poise(site, "ps").stdout))
    assert re.search(said, poise(site, "alerts", check=False).stdout)
    remove(site, "lonely")


def first_submissions_at_once(site):
    """Several `poise up` at the same time all succeed, though the device doesn't have the site's secret yet"""
    device = site["pi1"]
    secret = "$(docker volume inspect -f '{{.Mountpoint}}' poise_migrator)/site-secret"
    device.exec("sh", "-c", f"docker stop poise-migrator && rm -f {secret} && docker start poise-migrator")
    wait_until("migrator answers", lambda: device.json("migrator", "moves") is not None)
    apps = {f"twin{number}": 9103 + number for number in range(4)}
    with concurrent.futures.ThreadPoolExecutor(len(apps)) as pool:
        list(pool.map(lambda app: poise(site, "up", "-", "--on", "pi2", stdin=compose(**{app: counter(apps[app])})), apps))
    # Their environment is encrypted, so they run only with the right secret.
    for app, port in apps.items():
        assert ask(site, app, port)["count"] == 0
    assert len({each.exec("sh", "-c", f"sha256sum <{secret}").stdout for each in site.devices[:2]}) == 1
    remove(site, *apps)

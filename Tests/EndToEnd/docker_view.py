"""What start pages and log viewers find in the view of Docker's socket. Docker's own client asks, and judges."""

import json

import fixture
from compose_keys import shell, up
from emulated_site import wait_until
from verbs import IDLE, out, sh, wait_for_moves

DOCKER = "docker --host unix:///run/poise-runtime/docker-view/docker.sock"
COUNT = "echo oops >&2; i=0; while :; do i=$((i+1)); echo $i; sleep 0.2; done"


@fixture.cluster(count=3)
def dashboards_see_the_cluster(site):
    """The view has container names, stopped apps, and the logs and statistics of other devices, and changes nothing"""
    def docker(line):
        return out(site, "portal", f"{DOCKER} {line}")

    def states(options=""):
        return dict(line.split(" ", 1) for line in docker(f"ps {options} --format '{{{{.Names}}}} {{{{.Status}}}}'").splitlines())

    services = {"music": shell(COUNT, container_name="jukebox", mem_limit="64m", environment={"WORD": "hidden"}),
                "recipes": shell(IDLE, container_name="recipes", labels={"widget": "cookbook"}), "plain": shell(IDLE)}
    up(site, "portal", services, "--on", "pi2")
    out(site, "portal", f"({DOCKER} events --format '{{{{.Action}}}} {{{{.Actor.Attributes.name}}}}' >/tmp/events & "
                        f"{DOCKER} logs -f jukebox >/tmp/followed & ) 2>/dev/null </dev/null")
    wait_until("the log is followed", lambda: out(site, "portal", "cat /tmp/followed"))
    out(site, "portal", "poise stop recipes")
    wait_until("it has Docker's words", lambda: states("--all")["recipes"].startswith("Exited (137)"))
    assert sorted(states()) == ["jukebox", "plain.portal"] and states()["jukebox"].startswith("Up "), states()
    stopped, running, _ = json.loads(docker("inspect --type container recipes jukebox portal-plain-1"))
    assert (stopped["State"]["Running"], stopped["State"]["ExitCode"], stopped["Config"]["Labels"]["widget"]) == (False, 137, "cookbook")
    assert running["Name"] == "/jukebox" and "hidden" not in json.dumps(running), running

    wait_for_moves(site)
    out(site, "portal", "poise move music pi3")
    log = sh(site, "portal", f"{DOCKER} logs jukebox", check=True)
    lines = log.stdout.split()
    assert lines == [str(number + 1) for number in range(len(lines))] and log.stderr == "oops\n", log
    assert [len(line.split()) for line in docker("logs --timestamps --tail 2 jukebox").splitlines()] == [2, 2]
    wait_until("the follower has gone on after the move", lambda: len(out(site, "portal", "cat /tmp/followed").split()) > len(lines))
    assert out(site, "portal", "cat /tmp/followed").split()[:len(lines)] == lines

    usage = json.loads(docker("stats --no-stream --format json jukebox"))
    assert usage["Name"] == "jukebox" and usage["MemUsage"].endswith("/ 64MiB") and int(usage["PIDs"]) > 0, usage
    assert "jukebox" in sh(site, "portal", f"timeout 8 {DOCKER} stats jukebox").stdout
    for line in ("stop jukebox", "start recipes", "rm recipes", "exec jukebox true"):
        assert "only shows" in sh(site, "portal", f"{DOCKER} {line}").stderr, line
    out(site, "portal", "poise down")
    told = {"die recipes", "start jukebox", "die jukebox", "destroy recipes"}
    wait_until("the events are told", lambda: told <= set(out(site, "portal", "cat /tmp/events").splitlines()))


TESTS = [dashboards_see_the_cluster]

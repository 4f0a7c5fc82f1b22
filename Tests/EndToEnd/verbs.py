"""The commands that people know from Docker Compose. Where it can, Docker Compose runs the same project, and judges."""

import json
import os
import re
import sys

from compose_keys import IMAGE, shell, up
from emulated_site import LAB, run, wait_until
from fixture import where

CLIENTS = os.path.join(os.path.dirname(os.path.abspath(__file__)), "clients")
IDLE = "while :; do sleep 1; done"


def sh(site, project, line, device="pi1", **options):
    """Runs a line in the project's folder."""
    return site[device].exec("sh", "-c", f"cd /root/{project} 2>/dev/null; {line}", **{"check": False, **options})


def out(site, project, line, **options):
    return sh(site, project, line, check=True, **options).stdout


def refused(site, project, line, words, **options):
    done = sh(site, project, line, **options)
    assert done.returncode != 0 and words in done.stderr and len(done.stderr.strip().splitlines()) == 1, (line, done)


def judged(site, project, *lines):
    """Each line must print the same, and end with the same status, whether X is `poise` or `docker compose`."""
    for line in lines:
        ours, theirs = (sh(site, project, line.replace("X ", command)) for command in ("poise ", f"docker compose -p judge-{project} "))
        assert (ours.stdout, ours.returncode) == (theirs.stdout, theirs.returncode), (line, ours, theirs)


def with_judge(site, project, services):
    """Runs the project on pi2, and by Docker Compose on pi1."""
    up(site, project, services, "--on", "pi2")
    out(site, project, f"docker compose -p judge-{project} up -d")


def end(site, project):
    sh(site, project, f"docker compose -p judge-{project} down -v -t 0")
    out(site, project, "poise down --volumes")


def wait_for_moves(site):
    wait_until("all devices can move apps", lambda: all(node["movesRunningApps"] for node in site["pi1"].nodes()), 300)


def logs_outlive_containers(site):
    """`poise logs` shows each line once and in order: over moves, an update and a failure, and names a device that doesn't answer"""
    def count(version):
        return shell(f"i=0; while :; do i=$((i+1)); echo {version} $i; sleep 0.2; done")

    def logs(options):
        return out(site, "diary", f"poise logs {options}").splitlines()

    def check(lines):
        for version in ("one", "two"):
            numbers = [int(line.split()[1]) for line in lines if line.startswith(version)]
            assert numbers and numbers == list(range(1, len(numbers) + 1)), (version, lines)
        assert lines[0] == "one 1" and lines[-1].startswith("two"), lines

    def devices():
        return list(dict.fromkeys(json.loads(line)["device"] for line in logs("--json count")))

    broken = shell("echo last words >&2; exit 1", tty=True)
    up(site, "diary", {"count": count("one"), "broken": broken}, "--on", "pi2", check=False)
    out(site, "diary", "poise logs -f count >/tmp/followed 2>/tmp/follow-errors </dev/null & ")
    wait_for_moves(site)
    for target in ("pi3", "pi1"):
        # The site may have moved it there to balance the load.
        sh(site, "diary", f"poise move count {target}")
        wait_until(f"it has written on {target}", lambda target=target: target in devices())
    up(site, "diary", {"count": count("two"), "broken": broken}, check=False)
    out(site, "diary", "poise stop count")
    lines = logs("count")
    check(lines)
    assert devices()[0] == "pi2"
    wait_until("--follow has ended with the app", lambda: sh(site, "diary", "pgrep -f '[p]oise logs'").returncode)
    followed = out(site, "diary", "cat /tmp/followed /tmp/follow-errors").splitlines()
    # While both versions run, --follow stays with the earlier one.
    assert followed == sorted(lines, key=lambda line: line.startswith("two")), followed

    for tail in (0, 2, len(lines) - 3, len(lines) + 3):
        assert logs(f"--tail {tail} count") == lines[max(0, len(lines) - tail):], tail
    times = [line.split()[0] for line in logs("-t count")]
    assert times == sorted(times)
    assert logs(f"--since {times[2]} --until {times[-3]} count") == lines[2:-2]
    assert logs("--since 1h count") == lines and logs("--until 1h count") == []
    both = logs("--tail 1")
    assert [line.split() for line in both if "broken" in line] == [["broken.diary", "|", "last", "words"]] and len(both) == 2, both
    refused(site, "diary", "poise logs nothing", "there is no app")

    out(site, "diary", "docker stop poise-migrator", device="pi3")
    try:
        refused(site, "diary", "poise logs count", "pi3 doesn't answer")
    finally:
        out(site, "diary", "docker start poise-migrator", device="pi3")
    wait_until("the kept log is still there", lambda: sh(site, "diary", "poise logs count").stdout.splitlines() == lines)
    end(site, "diary")


def exec_without_ssh(site):
    """`poise exec` on another device does what `docker compose exec` does: streams, status, options and a terminal"""
    with_judge(site, "inside", {"box": shell("echo one; echo two >&2; " + IDLE, environment={"A": "a"}, labels={"poise.move": "never"})})
    out(site, "inside", "head -c 30000000 /dev/urandom >/tmp/random")
    judged(site, "inside",
           "X exec box sh -c 'echo out; echo error >&2; exit 3' 2>/dev/null", "X exec -T box sh -c 'echo out; echo error >&2' 2>&1 >/dev/null",
           "X exec -T box cat </tmp/random | sha256sum", "X exec -T box head -c 3 </tmp/random | od", "X exec -T box wc -c </dev/null",
           "X exec -e B=b -e A=c -u nobody -w /tmp box sh -c 'echo $A $B; id -un; pwd'", "X exec box ls -d --help | head -n 1",
           "X exec box echo -h -T '' 'a  b'", "X exec -d box touch /tmp/detached",
           "X logs --no-log-prefix box | sed 's/.*2K//' | sort")
    # Which of the two depends on the version of Docker.
    assert sh(site, "inside", "poise exec box no-such-program").returncode in (126, 127)
    shown = run(sys.executable, f"{CLIENTS}/terminal.py", LAB, "exec", "pi1", "poise", "exec", "box.inside", "sh", check=False)
    assert shown.returncode == 7 and "resized" in shown.stdout, shown
    # Without the key: on the app's own device only.
    without_key = "mv /etc/poise/operator/key /root/key; trap 'mv /root/key /etc/poise/operator/' EXIT; poise exec"
    assert out(site, "inside", f"{without_key} -e B=b box sh -c 'echo $A$B'", device="pi2") == "ab\n"
    refused(site, "inside", f"{without_key} -T box true", "operator's key", device="pi3")
    unsigned = out(site, "inside", """curl -s --unix-socket "$(docker volume inspect -f '{{.Mountpoint}}' poise_migrator-socket)/migrator.sock" """
                   """-d '{"action":"exec","app":"box.inside","command":["true"]}' 'http://localhost/sessions?node=pi2'""", device="pi3")
    assert "not-the-operator" in unsigned, unsigned
    refused(site, "inside", "poise exec box", "no command")
    out(site, "inside", "poise stop box")
    refused(site, "inside", "poise exec box true", "is stopped")
    end(site, "inside")


def copies_files(site):
    """`poise cp` to and from another device leaves the same files as `docker compose cp`"""
    with_judge(site, "files", {"box": shell(IDLE, labels={"poise.move": "never"})})
    tree = "mkdir -p $T/d/sub $T/to && echo a >$T/d/a && chmod 750 $T/d/a && echo b >$T/d/sub/'b &,b' && ln -s a $T/d/link && " \
           "echo old >$T/file && ln -s $T/to $T/way"
    listing = "cd $T && find . -printf '%p %y %m %l\\n' | sort && find . -type f | sort | xargs -d '\\n' cat"
    fresh = f"export T=/tmp/t; rm -rf $T; {tree}"
    cases = ["d/a to", "d/a new", "d/a file", "d/a new/", "d to", "d new", "d/. to", "d file", "d/link new", "-L d/link to", "d/a way",
             "d/a 'x&,y'", "missing to", "d/a no/where"]
    for case in cases:
        *flags, source, target = case.split(" ")
        copy = f"X cp {' '.join(flags)} {{}}$T/{source} {{}}$T/{target} 2>/dev/null; echo $?"
        steps = [fresh, f"X exec -T box sh <<'END'\n{fresh}\nEND", copy.format("box:", ""), f"({listing})",
                 fresh, copy.format("", "box:"), f"X exec -T box sh <<'END'\nT=/tmp/t; {listing}\nEND"]
        judged(site, "files", "\n".join(steps))
    judged(site, "files", "tar -cf - compose.yaml | X cp - box:/srv 2>/dev/null; X cp box:/srv/compose.yaml - 2>/dev/null | tar -xO")
    out(site, "files", "head -c 100000000 /dev/urandom >large && poise cp large box:/large && poise stop box && poise cp box:/large back && "
        "cmp large back && rm large back", timeout=300)
    refused(site, "files", "poise cp a b", "APP:PATH")
    end(site, "files")


def runs_where_the_data_is(site):
    """`poise run` has the app's settings and data, also while the app is stopped, and the data doesn't move meanwhile"""
    notes = shell("echo mine >>/data/note; " + IDLE, volumes=["data:/data"], environment={"A": "a"})
    with_judge(site, "once", {"notes": notes, "web": {"image": IMAGE, "command": ["counter"]}})
    ask = "python3 -c 'import urllib.request as r; print(r.urlopen(\"http://web:8000\").status)'"
    judged(site, "once", "X run --rm notes cat /data/note", "echo in | X run --rm -T -e B=b -w /tmp notes sh -c 'cat; echo $A$B; pwd; exit 4'",
           "X run --rm --entrypoint 'echo from' notes here", f"X run --rm notes {ask}")
    wait_for_moves(site)
    home = where(site, "notes.once")
    other = "pi3" if home != "pi3" else "pi2"
    out(site, "once", "poise run notes sh -c 'until [ -e /data/go ]; do sleep 0.2; done; echo late >>/data/note' >/dev/null 2>&1 </dev/null &")
    wait_until("the command runs", lambda: out(site, "once", "docker ps -qf label=poise.run", device=home))
    stayed = sh(site, "once", f"poise move notes {other}")
    assert stayed.returncode and "poise run" in stayed.stderr, stayed
    out(site, "once", "poise exec notes touch /data/go")
    wait_until("its container is gone", lambda: not out(site, "once", "docker ps -aqf label=poise.run", device=home))
    out(site, "once", f"poise move notes {other} && poise stop notes")
    assert out(site, "once", "poise run notes cat /data/note") == "mine\nlate\n"
    out(site, "once", "docker rm poise-app-notes.once && docker volume rm once_data", device=other)
    refused(site, "once", "poise run notes true", "is missing")
    end(site, "once")

    out(site, "", "mkdir -p /root/single; echo shipped >/root/single/app.db")
    up(site, "single", {"db": shell("echo app >>/app.db; " + IDLE, volumes=["./app.db:/app.db"])}, "--on", "pi1")
    assert out(site, "single", "poise run db cat /app.db") == "shipped\napp\n"
    out(site, "single", "poise run db sh -c 'echo run >>/app.db'")
    refused(site, "single", "poise run db sh -c 'echo rows >/app.db-wal'", "has changed /app.db")
    kept = "cat $(docker info -f '{{.DockerRootDir}}')/poise-replaced-files/db.single/app.db-wal"
    assert out(site, "single", kept, device=where(site, "db.single")) == "rows\n"
    assert out(site, "single", "poise exec db cat /app.db") == "shipped\napp\nrun\n"

    # No app has the new image yet, and the data is on another device than the one that builds.
    out(site, "", f"mkdir /root/fresh; cd /root/fresh; printf 'FROM {IMAGE}\\nCOPY word /\\n' >Dockerfile; echo 1 >word")
    service = {key: value for key, value in notes.items() if key != "image"} | {"build": "."}
    up(site, "fresh", {"notes": service | {"volumes": ["./data:/data"], "labels": {"poise.pin": "pi2"}}})
    assert out(site, "fresh", "echo 2 >word; poise run --build notes cat /word /data/note") == "2\nmine\n"


def stops_and_starts(site):
    """`stop`, `start` and `restart` keep the container and the order of depends_on; `events`, `stats` and `images` tell of the apps"""
    script = "trap 'echo stopped; exit' TERM; echo x >>/starts; echo started; while :; do sleep 0.1; done"
    service = {**shell(script, labels={"poise.move": "never"}, mem_limit="64m"), "stop_signal": "SIGTERM"}
    with_judge(site, "pair", {"db": service, "web": {**service, "depends_on": ["db"]}})
    starts = "X exec db cat /starts; X exec web cat /starts"
    judged(site, "pair", *(f"X {verb} >/dev/null; echo $?; {starts}" for verb in ("restart db", "stop web", "stop", "start", "start", "restart")))
    out(site, "pair", "poise stop && poise start web")
    last = [line.split()[::2] for line in out(site, "pair", "poise logs --tail 2").splitlines()]
    assert last == [["web.pair", "stopped"], ["db.pair", "stopped"], ["db.pair", "started"], ["web.pair", "started"]], last

    events = [json.loads(line) for line in out(site, "pair", "poise events --since 1h --until 0s --json db").splitlines()]
    assert {event["subject"] for event in events} == {"db.pair"} and any("stop" in event["text"] for event in events), events
    usage = {row["usage"]["app"]: row["usage"] for row in json.loads(out(site, "pair", "poise stats --json"))}
    assert sorted(usage) == ["db.pair", "web.pair"] and 0 < usage["db.pair"]["memoryBytes"] < usage["db.pair"]["memoryLimit"] == 64 << 20, usage
    assert re.search(r"db.pair +pi2 +[\d.]+ % ", out(site, "pair", "poise stats --no-stream"))
    image = out(site, "pair", "docker inspect -f '{{.Image}}' poise-app-db.pair", device="pi2")
    assert "sha256:" + out(site, "pair", "poise images -q") == image
    refused(site, "pair", "poise restart dbb", "did you mean")
    end(site, "pair")

    check = {"test": "test -e /well", "interval": "1s", "retries": 1000}
    up(site, "ill", {"ill": shell(f"test -e /ran || touch /ran /well; {IDLE}", healthcheck=check)})
    out(site, "ill", "poise exec ill rm /well; poise restart", timeout=60)
    assert "did not start within" in sh(site, "ill", "poise restart --wait --wait-timeout 5").stderr
    out(site, "ill", "poise down")


def flags_of_compose(site):
    """`stop -t` and `restart -t` don't wait for stop_grace_period, and the flags that people type for `up`, `ps` and `down` work"""
    deaf = {**shell("trap '' TERM; echo x >>/starts; " + IDLE), "stop_signal": "SIGTERM", "stop_grace_period": "1h"}
    with_judge(site, "flags", {"deaf": deaf, "other": shell(IDLE)})
    judged(site, "flags", "X up -d >/dev/null; echo $?", "X restart -t 1 deaf >/dev/null; echo $?; X exec deaf cat /starts", "X ps -q deaf | wc -l",
           "X stop -t 0 deaf >/dev/null; echo $?; X ps -q deaf | wc -l; X ps -aq deaf | wc -l")
    for verb in ("ps", "images", "stats"):
        assert len(json.loads(out(site, "flags", f"poise {verb} --format json other"))) == 1
    refused(site, "flags", "poise stop -t 4000", "at most 3600")
    judged(site, "flags", "X down --remove-orphans >/dev/null; echo $?")


def deploy_script(site):
    """The lines of a deploy script make the same containers anew as with Docker Compose, and leave its input alone"""
    def script(command, lines):
        text = "\n".join(f"{line.replace('X ', command)} >/dev/null; echo $?" for line in lines)
        return site["pi1"].exec("setsid", "-w", "bash", "-s", stdin=f"cd /root/deploy\n{text}\n").stdout

    def state(command):
        """For each service that runs, the version of its image and a word that is new in each container."""
        read = "exec -T {} sh -c 'cat /version /own' </dev/null"
        found = {name: sh(site, "deploy", command + read.format(name)).stdout.split() for name in services}
        return {name: words for name, words in found.items() if words}

    def changes(command, lines):
        before = state(command)
        statuses = script(command, lines)
        return statuses, {name: words[0] for name, words in state(command).items() if words != before.get(name)}

    base = shell("test -e /own || cat /proc/sys/kernel/random/uuid >/own; test -e /version || echo 0 >/version; " + IDLE)
    built = {key: value for key, value in base.items() if key != "image"} | {"build": "."}
    services = {"db": base, "web": built | {"depends_on": ["db"]}, "other": base, "tool": base | {"profiles": ["tools"]}}
    site["pi1"].exec("sh", "-c", "mkdir -p /root/deploy; cat >/root/deploy/compose.yaml", stdin=json.dumps({"services": services}))
    out(site, "deploy", f"printf 'FROM {IMAGE}\\nCOPY version /\\n' >Dockerfile")
    steps = [
        (["echo 1 >version; X config -q", "X up -d --wait --wait-timeout 100 web", "X ps", "X logs"], {"db", "web"}),
        (["echo 2 >version; X build -q web", "X up -d --no-deps --remove-orphans web"], {"web"}),
        (["echo 1 >version; X up -d --build --pull missing", "X up -d"], {"web", "other"}),
        (["X up -d --force-recreate web", "X up -d --remove-orphans tool", "X restart other"], {"web", "tool"}),
        (["X --profile tools up -d"], set()),
        (["X --profile tools down", "X down"], set()),
    ]
    for lines, renewed in steps:
        ours, theirs = (changes(command, lines) for command in ("poise ", "docker compose -p judge-deploy "))
        assert ours == theirs and set(ours[1]) == renewed and ours[0] == "0\n" * len(lines), (lines, ours, theirs)
    refused(site, "deploy", "poise up -d webb", "did you mean web")


def pull_then_up(site):
    """After `poise pull` the app goes on as it is, and the next `poise up` updates it"""
    name = "127.0.0.1:5000/tiny:latest"

    def publish(version):
        out(site, "", f"mkdir -p /tmp/image && tar -ch /bin/sleep $(ldd /bin/sleep | grep -o '/[^ ]*') | docker import -c 'ENV V={version}' - tiny && "
            "docker save tiny | tar -xC /tmp/image && chmod -R a+rX /tmp/image && docker rmi tiny")

    def version():
        return out(site, "", "docker inspect -f '{{.Config.Env}}' poise-app-tiny.fresh", device=where(site, "tiny.fresh"))

    publish(1)
    with open(f"{CLIENTS}/registry.py") as file:
        site["pi1"].exec("docker", "run", "-d", "--name", "registry", "--network", "host", "--userns", "host", "-v", "/tmp/image:/image", IMAGE,
                         "python3", "-c", file.read())
    wait_until("the registry answers", lambda: out(site, "", "curl -sf http://127.0.0.1:5000/v2/"))
    services = {"tiny": {"image": name, "command": ["/bin/sleep", "1d"], "stop_signal": "SIGKILL"}}
    up(site, "fresh", services, "--on", "pi1")
    assert "up to date" in out(site, "fresh", "poise pull")
    publish(2)
    up(site, "fresh", services)
    assert "updates tiny.fresh" in out(site, "fresh", "poise pull") and "V=1" in version()
    up(site, "fresh", services)
    assert "V=2" in version()
    out(site, "fresh", "docker rm -f registry")
    refused(site, "fresh", "poise pull -q", "can't be pulled")
    end(site, "fresh")


TESTS = [logs_outlive_containers, exec_without_ssh, copies_files, runs_where_the_data_is, stops_and_starts, flags_of_compose, pull_then_up,
         deploy_script]

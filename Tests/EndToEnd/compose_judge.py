"""Docker Compose judges the command `poise`: its commands and flags, its names, and seeded sequences of edits.

In a line, X stands for each of the two in turn. Both run the same file, under different names of the project.
The variable SEED chooses another sequence of edits.
"""

import json
import os
import random
import re

import pytest
from compose_keys import IMAGE, move_away, shell
from verbs import IDLE, out, refused, sh

#: Gives each new container a word of its own.
MARK = "test -e /own || cat /proc/sys/kernel/random/uuid >/own; "
DOCKERFILE = f"FROM {IMAGE}\nARG WORD=none\nENV WORD=$WORD\nCOPY version /\n"
#: Shell functions for the lines. `renews` prints the services that a command has given a new container.
HELPERS = """
marks() { for name in $(X ps --services --status running | sort); do echo $name $(X exec -T $name cat /own </dev/null); done; }
renews() { before=$(marks); "$@" >/dev/null; echo status $?; marks | grep -vxF "${before:-none}" | cut -d' ' -f1; }
quietly() { "$@" >/dev/null; echo status $?; }
"""


def write(site, project, services, **top):
    site["pi1"].exec("sh", "-c", f"mkdir -p /root/{project}; cat >/root/{project}/compose.yaml",
                     stdin=json.dumps({"services": services, **top}))


def both(site, project, line):
    """What the line prints with `poise` and with Docker Compose. A shell reads it from its standard input."""
    for port, command in enumerate(("poise", f"docker compose -p judge-{project}"), 9901):
        script = f'cd /root/{project}; export PORT={port}; X() {{ {command} "$@"; }}\n{HELPERS}\n{line}\necho end $?\n'
        yield site["pi1"].exec("setsid", "-w", "timeout", "240", "bash", "-s", stdin=script, check=False)


def disagreement(site, project, line):
    ours, theirs = both(site, project, line)
    has_ended = re.search(r"end \d+\n$", ours.stdout)
    return None if has_ended and ours.stdout == theirs.stdout else (
        f"{line}\n  poise: {ours.stdout!r} {ours.stderr[-600:]}\n  Compose: {theirs.stdout!r} {theirs.stderr[-300:]}")


def judge(site, project, lines):
    found = [text for line in lines if (text := disagreement(site, project, line))]
    assert not found, "\n".join(found)


def built(script, **more):
    return {key: value for key, value in shell(script, **more).items() if key != "image"} | {"build": "."}


def words_in_help(site):
    """Each command of Docker Compose, and each flag with its command, as the set of its spellings."""
    def flags(command, text):
        found = re.findall(r"^ {2,6}(?:(-\w), )?(--[\w-]+)", text.partition("\nOptions:")[2], re.MULTILINE)
        return [{f"{command} {name}".strip() for name in names if name} for names in found]

    overview = out(site, "", "docker compose --help")
    commands = re.findall(r"^  ([a-z]+)  ", overview.partition("\nCommands:")[2], re.MULTILINE)
    own = [flags(command, out(site, "", f"docker compose {command} --help")) for command in commands]
    return [{command} for command in commands] + flags("", overview) + [names for each in own for names in each]


def words_in(lines):
    found = set()
    for call in re.findall(r"\bX ([^;|&<>()\n]*)", "\n".join(lines)):
        words = [word.partition("=")[0] for word in call.split()]
        start = 0
        while words[start].startswith("-"):
            found.add(words[start])
            start += 1 if words[start] == "--dry-run" else 2
        found |= {words[start]} | {f"{words[start]} {word}" for word in words[start:] if word.startswith("-")}
    return found


LINES = [
    "X version --short | wc -l; X version -f json | head -c 1",
    "X config -q; X config --services | sort; X --profile tools config --profiles | sort; X config --volumes",
    "X config --images | wc -l; X config --variables | grep -c PORT; X config --hash db | wc -w",
    "X config --format yaml -o out.yaml; grep -c '^services:' out.yaml",
    "X config --no-interpolate --no-normalize --no-consistency --no-path-resolution | grep -c '{PORT'",
    "X config --resolve-image-digests none 2>&1 | grep -c 'no such service'",
    "X --ansi never --progress plain --parallel 1 -f compose.yaml --env-file /dev/null --project-directory . config -q",
    "X -p other config --format yaml | grep -c '^services'",
    "quietly X pull -q --policy missing; quietly X rm -f",
    "quietly X --dry-run build; quietly X build --dry-run; quietly X build -q --no-cache --with-dependencies -m 500m --build-arg WORD=built web",
    "quietly X build --pull --push --ssh none=/none --builder none none",
    "quietly X push -q --ignore-push-failures --include-deps none; quietly X push --dry-run none",
    "quietly X up -d --dry-run db; X ps -q --status running | wc -l",
    "renews X up -d --no-build --wait --wait-timeout 200 --pull missing --quiet-pull --remove-orphans",
    "renews X up -d --no-color --no-log-prefix --timestamps --no-attach db",
    "renews X up -d --pull never; quietly X --profile absent up -d --pull=never absent",
    "X ls -q --filter name=words | grep -cx $(X exec -T db printenv P </dev/null); X ls -a --format json | head -c 1",
    "X ps --services | sort; X ps -a -q --filter status=running | wc -l; quietly X ps --no-trunc --orphans --format json",
    "X port web 8000 | sed s/$PORT/PORT/; X port --index 1 --protocol tcp web 8000 | wc -l; quietly X port web 1",
    "X images -q web | wc -l; X images --format json | head -c 1; quietly X stats -a --no-stream --no-trunc --format json",
    ("quietly X top --help; X events --json many >$PORT 2>/dev/null </dev/null & "
     "until [ -s $PORT ]; do X restart -t 0 many >/dev/null; done; head -c 1 $PORT"),
    "echo in | X exec -T -e A=a -u nobody -w /tmp web sh -c 'cat; echo $A $WORD; id -un; pwd; exit 4'",
    "export SET=here; X exec -T -e SET -e UNSET web sh -c 'echo $SET ${UNSET-none}' </dev/null",
    "X exec -d db touch /late </dev/null; until X exec -T db test -e /late </dev/null; do :; done",
    "quietly X scale --no-deps many=2; X ps -q many | wc -l; quietly X scale --dry-run many=3; X ps -q many | wc -l",
    ("X cp -a -L --index 2 version many:/second >/dev/null; X exec -T --index 2 many cat /second </dev/null; "
     "X exec -T --index 1 many ls /second </dev/null"),
    "X logs --index 2 --no-log-prefix --no-color -n 1 --since 1h --until 0s many | grep -c started; X logs -t many | grep -qE '[0-9]T[0-9]'",
    "renews X up -d --no-recreate --scale many=1; X ps -q many | wc -l",
    "renews X up -d --force-recreate --no-deps web",
    "quietly X kill -s HUP many; until X exec -T many cat /hung-up </dev/null; do :; done; quietly X kill -s NONE many",
    "quietly X up -d -V --force-recreate many; quietly X rm -f -s -v many; renews X up -d many",
    "renews X up -d --always-recreate-deps web | grep db",
    ("X exec -T web cat /starts </dev/null >starts; quietly X restart -t 0 --no-deps db; "
     "X exec -T web cat /starts </dev/null | diff - starts"),
    ("P=$(X exec -T db printenv P </dev/null); "
     "X run --rm -T -i --quiet-pull -e A=a -l a=b -u root -w /tmp --cap-drop ALL --cap-add CHOWN -v ${P}_data:/other "
     "--entrypoint sh db -c 'echo $A; pwd; cat /other/note; grep CapBnd /proc/self/status' </dev/null"),
    "quietly X stop -t 0 db; X run --rm -T tool </dev/null | tail -n 1; X ps --services --status running | grep -c db",
    "echo 0 >version; quietly X up -d --build db; docker run --rm --entrypoint cat $(X config --images | grep -- -web) /version",
    "echo $RANDOM >version; X run --rm -T --build --no-deps web cat /version </dev/null | tail -n 1 | diff - version",
    "renews X up -d --build web",
    "(echo hello; until X logs echo | grep -q 'got hello'; do sleep 1; done; echo bye) | X attach --index 1 --detach-keys ctrl-x echo | head -n 1",
    "until X ps --services --status exited | grep -x echo; do sleep 1; done",
    "quietly X start echo; (sleep 5; X exec -T echo sh -c 'echo bye >/proc/1/fd/0' </dev/null) & quietly X attach --no-stdin echo; wait",
    "quietly X kill -s SIGKILL --remove-orphans many; X ps --services --status exited | sort; quietly X logs -f many",
    "quietly X rm -f; X ps -a --services | sort; quietly X rm -f -s web; X ps -a --services | sort",
    "quietly X pull --ignore-buildable --ignore-pull-failures --include-deps --policy missing db",
    "quietly X up -d echo; (sleep 5; X exec -T echo sh -c 'echo bye >/proc/1/fd/0' </dev/null) & quietly X wait --down-project echo; wait",
    "X ps -aq --status running | wc -l; quietly X up -d db; quietly X down -v -t 0 --remove-orphans; X ps -aq --status running | wc -l",
]


@pytest.mark.timeout(1800)
def words_of_compose(site):
    """Each command and flag in Docker Compose's help does what it does there, or is refused with the reason"""
    tables = json.loads(out(site, "", "poise tables"))
    refusals = {words for entry in tables["differences"]["refused"] for words in entry["words"]}
    tried = words_in(LINES)
    missing = [names for names in words_in_help(site)
               if not names & (tried | refusals) and min(names).split()[0] not in refusals]
    assert not missing, missing

    keeps = {"labels": {"poise.move": "never"}}
    listens = 'while read line; do [ "$line" != bye ] || exit 3; echo got $line; done'
    services = {
        "db": shell(f"{MARK}echo note >/data/note; {IDLE}", volumes=["data:/data"], environment={"P": "${COMPOSE_PROJECT_NAME}"}),
        "web": built(f"{MARK}echo start >>/starts; exec counter", ports=["${PORT:-9900}:8000"],
                     depends_on={"db": {"condition": "service_started", "restart": True}}),
        "many": shell(f"{MARK}trap 'echo HUP >/hung-up' HUP; echo started; while :; do sleep 1; done"),
        "absent": {"image": "absent.invalid/absent", "profiles": ["absent"]},
        "echo": shell(MARK + listens, stdin_open=True),
        "tool": built("getent hosts db | wc -l", profiles=["tools"], depends_on=["db"]),
    }
    write(site, "words", {name: service | keeps for name, service in services.items()}, volumes={"data": None})
    site["pi1"].exec("sh", "-c", "cd /root/words; echo 1 >version; cat >Dockerfile", stdin=DOCKERFILE)
    for words in sorted(refusals):
        refused(site, "words", f"poise {words} db", "is not possible")
    judge(site, "words", LINES)


def names_of_compose(site):
    """Docker's names lead to the same services as with Docker Compose, also after a move"""
    ask = ("import os, urllib.request as r\nfor name in os.environ['NAMES'].split():\n"
           "    print(r.urlopen(f'http://{name}', timeout=20).status)")
    names = ["web", "${COMPOSE_PROJECT_NAME}-web-1", "web.${COMPOSE_PROJECT_NAME}_default", "second", "elder"]
    client = shell(IDLE, depends_on=["web"], external_links=["${COMPOSE_PROJECT_NAME}-web-1:elder"],
                   extra_hosts=["host.docker.internal:host-gateway"],
                   environment={"ASK": ask, "NAMES": " ".join(f"{name}:8000" for name in names) + " host.docker.internal:${PORT:-9900}"})
    web = {"image": IMAGE, "command": ["counter"], "ports": ["${PORT:-9900}:8000"], "networks": {"default": {"aliases": ["second"]}}}
    write(site, "names", {"web": web, "client": client})
    asks = "X exec -T client sh -c 'python3 -c \"$ASK\"' </dev/null"
    judge(site, "names", ["quietly X up -d --wait", f"until {asks} >/dev/null; do :; done"])
    for app in ("web.names", "client.names"):
        move_away(site, app)
        assert [done.stdout for done in both(site, "names", asks)] == ["200\n" * (len(names) + 1) + "end 0\n"] * 2

    fixed = {"networks": {"default": {"ipv4_address": "172.30.9.254"}}}
    write(site, "fixed", {"unbound": shell(IDLE) | fixed, "pihole": shell(IDLE, environment={"UPSTREAM": "172.30.9.254#5335"})},
          networks={"default": {"ipam": {"config": [{"subnet": "172.30.9.0/24"}]}}})
    done = sh(site, "fixed", "poise up")
    assert done.returncode and "write the name `unbound` there" in done.stderr, done


def steps(seed, count):
    """Pairs of the services in the file, and a line."""
    choose = random.Random(seed)
    script = f"{MARK}test -e /version || echo 0 >/version; {IDLE}"
    services = {"db": shell(script), "web": built(script), "other": shell(script)}
    yield services, "renews X up -d"
    for number in range(2, count):
        name = choose.choice(sorted(services))
        edit = choose.choice(["variable", "variable", "source", "service"])
        if edit == "variable":
            services = services | {name: services[name] | {"environment": {"STEP": number}}}
        elif edit == "service":
            services = {key: services.get(key) or shell(script) for key in {*services} ^ {"other"}}
            name = choose.choice(sorted(services))
        before = f"echo {number} >version; " if edit == "source" else ""
        some = choose.choice(["", name])
        command = choose.choice([
            "up -d", f"up -d {some}", f"up -d --build {some}", f"up -d --force-recreate {some}", f"up -d --no-recreate {some}",
            "up -d --remove-orphans", "build -q", "stop -t 0 db", "restart -t 0 web", "up -d none"])
        yield services, f"{before}renews X {command}"


@pytest.mark.timeout(1800)
def edits_and_commands(site):
    """After seeded edits, the same commands build the same images, renew the same containers and end alike"""
    seed = int(os.environ.get("SEED", "1"))
    images = "docker run --rm --entrypoint cat $(X config --images | grep -- -web) /version; X exec -T web cat /version </dev/null"
    site["pi1"].exec("sh", "-c", "mkdir -p /root/edits; cd /root/edits; echo 1 >version; cat >Dockerfile", stdin=DOCKERFILE)
    for number, (services, line) in enumerate(steps(seed, 20)):
        write(site, "edits", services)
        ours, theirs = both(site, "edits", f"{line}; {images}")
        assert ours.stdout == theirs.stdout, (seed, number, line, ours, theirs)
        assert number > 0 or ours.stdout == "status 0\ndb\nother\nweb\n1\n1\nend 0\n", ours


def mistakes_in_files(site):
    """Where Docker Compose only says that a file is no YAML, `poise` names the cause and the line"""
    lines = ["services:", "  web:", f"    image: {IMAGE}"]
    files = {
        "compose.yaml:3: this line is indented with a tab": [*lines[:2], f"\timage: {IMAGE}"],
        "compose.yaml:2: this line has a no-break space": [lines[0], "\u00a0\u00a0web:", lines[2]],
        "compose.yaml:1: this line is a fence": ["```yaml", *lines, "```"],
    }
    for told, text in files.items():
        site["pi1"].exec("sh", "-c", "mkdir -p /root/wrong; cat >/root/wrong/compose.yaml", stdin="\n".join(text) + "\n")
        for command in ("up -d", "down", "config --images"):
            done = sh(site, "wrong", f"poise {command}")
            assert done.returncode and told in done.stderr.splitlines()[-1], (command, done)
    refused(site, "", "poise run --entrypiont sh web", "did you mean --entrypoint")


def nothing_half_done(site):
    """Ctrl-C doesn't part the orders of `down`, and a question takes an answer from a pipe but never a script"""
    write(site, "whole", {f"app{number}": shell(IDLE, volumes=[f"/data{number}"]) for number in range(4)})
    out(site, "whole", "poise up")
    # With -t the apps are stopped by one order, and then removed by one each.
    told = out(site, "whole", """env --default-signal=INT poise down -t 1 >told 2>&1 &
        until grep -q stop told; do sleep 0.05; done; kill -INT $!; wait $!; echo status $?; cat told""")
    assert "status 130" in told and "finishing the change" in told and told.count("removed app") == 4, told
    assert not site.apps()

    write(site, "slow", {"app": shell(f"trap '' TERM; {IDLE}", stop_signal="SIGTERM", stop_grace_period="8s")})
    out(site, "slow", "poise up; poise down")
    assert not site.copies("app.slow")

    def script(text):
        return site["pi1"].exec("setsid", "-w", "bash", "-s", stdin=text, check=False).stdout

    assert script("poise volumes remove app0.whole >/dev/null\necho status $?\n") == "status 1\n"
    assert script("mkfifo /tmp/idle; poise volumes remove app0.whole <>/tmp/idle >/dev/null; echo status $?\n") == "status 1\n"
    assert "removed whole.app0.data0" in script("echo yes | poise volumes remove app0.whole\n")
    assert "removed whole.app1.data1" in script("poise volumes remove app1.whole <<<yes\n")


def anonymous_volumes(site):
    """`up -V` and `rm -v` end the anonymous volumes of a file and of an image, and keep named ones"""
    service = built(IDLE, volumes=["/of-file", "named:/named"])
    write(site, "renewed", {"app": service}, volumes={"named": None})
    site["pi1"].exec("sh", "-c", "cat >/root/renewed/Dockerfile", stdin=f"FROM {IMAGE}\nRUN mkdir /of-image; touch /of-image/new\nVOLUME /of-image\n")
    fill = "X exec -T app touch /of-file/old /of-image/old /named/old </dev/null"
    files = "X exec -T app ls /of-file /of-image /named </dev/null"
    judge(site, "renewed", [
        f"quietly X up -d; {fill}; quietly X up -d --force-recreate; {files}",
        f"quietly X up -d -V --force-recreate; {files}",
        f"{fill}; quietly X rm -f -s -v; quietly X up -d; {files}"])
    assert "set aside" in out(site, "", "poise volumes")
    judge(site, "renewed", ["echo y | quietly X rm -s; X ps -aq | wc -l"])


TESTS = [words_of_compose, names_of_compose, edits_and_commands, mistakes_in_files, nothing_half_done,
         anonymous_volumes]

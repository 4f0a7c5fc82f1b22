"""The command `poise` itself: help, mistakes, names, doctor, and `--host`."""

import json
import os
import re
import subprocess
import tempfile

import fixture
from emulated_site import LAB, ROOT, WAIT_SECONDS, wait_until
from process_site import CACHE

PARTS = os.path.join(ROOT, "compose", "install", "parts")
#: All words that version 0.2 has accepted.
RELEASED = ["up", "submit", "diff", "config", "down", "remove", "adopt", "ps", "apps", "logs", "exec", "explain", "move", "load", "nodes", "invite", "drain", "undrain", "dismiss", "recover", "configure", "rotate", "top", "moves", "web", "alerts", "programs", "doctor", "health", "backup", "restore", "uninstall", "version", "--version", "operator", "chain", "leave", "simulate", "network", "preflight", "runtime", "sample", "peers", "scores", "share", "leader"]
SLEEPER = {"image": "poise/demo:dev", "command": ["sleep", "infinity"], "stop_grace_period": "1s"}


def table():
    """The names of all commands."""
    with open(os.path.join(PARTS, "help.txt")) as file:
        return re.findall(r"^== (?!poise)([a-z][a-z-]*)$", file.read(), re.MULTILINE)


def sh(device, script, status=0, **options):
    """All that the line prints. With status None, it must fail."""
    done = device.exec("bash", "-c", f"exec 2>&1; {script}", check=False, **options)
    assert done.returncode != 0 if status is None else done.returncode == status, f"{script}: {done.returncode}\n{done.stdout}"
    return done.stdout


def refused(device, script, *words):
    told = sh(device, script, None)
    assert told.count("\n") == 1 and all(word in told for word in words), f"{script}: {told}"


def write_project(device, name, **services):
    sh(device, f"mkdir -p /srv/{name} && cat >/srv/{name}/compose.yaml", stdin=fixture.compose(**services))


def completed(device, line):
    words = line.split(" ")
    script = f'. /dev/stdin; COMP_WORDS=("$@") COMP_CWORD={len(words) - 1}; _poise; echo "${{COMPREPLY[@]}}"'
    with open(os.path.join(PARTS, "..", "completion.bash")) as file:
        return device.exec("bash", "-c", script, "-", *words, stdin=file.read()).stdout.split()


def every_command(site):
    """Each command has help and completion, and refuses an option that it doesn't have; a mistyped one is named"""
    device = site["pi1"]
    assert len(sh(device, "poise help").splitlines()) <= 23
    overview = sh(device, "poise help --all")
    for name in table():
        assert re.search(rf"[ ,]{name}\b", overview), name
        told = sh(device, f"poise help {name}")
        assert told.startswith(f"Usage: poise {name}") and told.count("\n") > 2 and "`planner " not in told, told
        assert sh(device, f"poise {name} --help") == told
        told = sh(device, f"cd /tmp && poise {name} --no-such-option", None)
        assert told.strip() and not re.search(r"(Usage:|See) '?(planner|migrator|gossip|monitor|consensus)|line \d+:", told), f"{name}: {told}"
    for name in RELEASED:
        assert sh(device, f"poise help {name}").startswith("Usage: poise "), name
    assert sh(device, "poise volumes remove -h") == sh(device, "poise help volumes remove") != sh(device, "poise help volumes")
    for typed, meant in {"dcotor": "doctor", "pss": "ps", "volume": "volumes", "delete": "down", "UP": "up", "help bakup": "backup"}.items():
        refused(device, f"poise {typed}", "there is no command", f"did you mean {meant}")
    refused(device, "poise xyzzy", "there is no command xyzzy: poise help lists them")
    assert set(table()) < set(completed(device, "poise "))
    assert completed(device, "poise --host pi2 undr") == completed(device, "poise help undr") == ["undrain"]
    assert completed(device, "poise move --re") == ["--restart"]
    assert completed(device, "poise volumes br") == ["bring-back"]
    assert completed(device, "poise volumes remove --set") == ["--set-aside"]


def names_of_apps(site):
    """All commands find an app by the same names, and say in one sentence what to do if there is none or several"""
    device = site["pi1"]
    for project in "north", "south":
        write_project(device, project, db=SLEEPER, **{f"only-{project}": SLEEPER})
        sh(device, f"poise up /srv/{project}/compose.yaml --on pi1")
    with open(os.path.join(PARTS, "help.txt")) as file:
        about_apps = re.findall(r"^Usage: poise ([a-z-]+) .*\bAPP\b(.*)", file.read(), re.MULTILINE)
    assert {"down", "remove", "logs", "exec", "explain", "move"} <= {name for name, _ in about_apps}, about_apps
    # A restore also takes apps that are gone, and the other three have subcommands or paths.
    for name, rest in about_apps:
        if name in table() and name not in ("restore", "volumes", "backups", "cp"):
            more = "true" if "COMMAND" in rest else "80" if "PORT" in rest else ""
            refused(device, f"cd /tmp && poise {name} nobody {more}", "there is no app `nobody`", "poise ps")
            refused(device, f"cd /tmp && poise {name} db {more}", "db.north, db.south")
    refused(device, "poise explain only-nroth", "did you mean only-north.north?")
    refused(device, "poise move only-north garage", "garage", "pi1, pi2")
    for line in "poise explain DB.south", "cd /srv/south && poise explain db", "poise -p south explain db", "poise -f /srv/south/compose.yaml explain db":
        assert sh(device, line).startswith("db.south is running"), line
    assert sh(device, "cd /srv/south && poise explain only-north").startswith("only-north.north is running")
    assert sh(device, "poise exec only-north echo -h --help") == "-h --help\n"
    # No app is removed if one name is wrong.
    refused(device, "poise down only-north nobody", "there is no app `nobody`")
    assert sh(device, "cd /srv/north && poise down db only-north") == "removed db.north\nremoved only-north.north\n"
    assert sh(device, "cd /srv/south && poise down") == "removed db.south\nremoved only-south.south\n"


def doctor_and_status(site):
    """doctor and `poise` alone show each problem of the site, and help when planner or Docker is dead"""
    device = site["pi1"]
    write_project(device, "broken", job={"image": "poise/demo:dev", "command": ["sh", "-c", "exit 3"], "restart": "no"})
    sh(device, "cd /srv/broken && poise up --no-wait")
    problem = wait_until("the site has a problem", lambda: next(
        (one for one in json.loads(device.get("planner", "/problems")) if one["id"] == "failed/job.broken"), None))
    told = sh(device, "poise doctor", 1)
    assert problem["text"] in told and problem["remedy"] in told and "All is well" not in told, told
    assert problem["id"] in [one.get("id") for one in json.loads(device.poise("doctor", "--json", check=False).stdout)]
    screen = sh(device, "poise").splitlines()
    assert len(screen) < 24 and max(map(len, screen)) <= 80 and "job.broken" in screen[1], screen
    assert all(any(line.startswith(other.name) for line in screen) for other in site.devices), screen
    sh(device, "cd /srv/broken && poise down")
    wait_until("the problem is over", lambda: "job.broken" not in device.poise("doctor", check=False).stdout)

    sh(device, "docker stop poise-planner")
    for line in "poise doctor", "poise":
        told = sh(device, line, 1)
        assert told.count("the service planner doesn't") == 1 and "docker compose" in told, told
    for line in "poise ps", "poise drain pi2":
        refused(device, line, "the service planner doesn't", "poise doctor")
    sh(device, "docker start poise-planner")
    wait_until("planner is back", lambda: "the service planner" not in device.poise("doctor", check=False).stdout)

    without_docker = "export DOCKER_HOST=unix:///tmp/no-docker.sock; poise"
    assert "Docker doesn't answer" in sh(device, f"{without_docker} doctor", 1)
    assert json.loads(sh(device, f"{without_docker} doctor --json", 1))[0]["problem"] == "Docker doesn't answer"
    assert sh(device, f"{without_docker} help move") == sh(device, "poise help move")


def install_ssh(*devices):
    """Gives the devices Dropbear, from Debian's packages, which are only unpacked."""
    folder = os.path.join(CACHE, "dropbear")
    if not os.path.exists(folder):
        with tempfile.TemporaryDirectory(dir=CACHE) as work:
            subprocess.run("apt-get download -qq dropbear-bin libtomcrypt1 libtommath1 && for f in *.deb; do dpkg -x $f files; done",
                           shell=True, cwd=work, check=True)
            os.rename(os.path.join(work, "files"), folder)
    archive = subprocess.run(["tar", "-C", folder, "-c", "usr/bin", "usr/sbin", "usr/lib"], stdout=subprocess.PIPE, check=True).stdout
    for device in devices:
        subprocess.run([LAB, "exec", device.name, "sh", "-c", "tar -xC / --keep-directory-symlink && ldconfig"], input=archive, check=True,
                       timeout=WAIT_SECONDS)


def from_another_computer(site):
    """The portable client alone manages a site through SSH: projects with their files and variables, odd words, and the exit status"""
    there, laptop = site["pi1"], site["pi4"]
    install_ssh(there, laptop)
    key = sh(laptop, """mkdir -p ~/.ssh /tmp/laptop; cp /usr/local/lib/poise/command/portable/poise /tmp/laptop/
        printf '#!/bin/sh\\nexec dbclient -y -y "$@"\\n' >/tmp/laptop/ssh; chmod +x /tmp/laptop/ssh
        dropbearkey -t ed25519 -f ~/.ssh/id_dropbear 2>/dev/null | grep ^ssh-""")
    sh(there, "mkdir -p ~/.ssh /etc/dropbear && cat >~/.ssh/authorized_keys && dropbear -R -s -P /run/dropbear.pid >/dev/null 2>&1", stdin=key)

    def remote(line, status=0):
        done = laptop.exec("bash", "-c", f"PATH=/tmp/laptop:$PATH; cd /srv/far; WORD='a \"b\" $c' poise --host root@pi1 {line}", check=False)
        assert done.returncode == status, f"{line}: {done}"
        return done.stdout if status == 0 else done.stderr

    try:
        project = {"services": {"shelf": {**SLEEPER, "volumes": ["./note:/note:ro"], "secrets": ["word"]}}, "secrets": {"word": {"environment": "WORD"}}}
        sh(laptop, "mkdir -p /srv/far && cd /srv/far && echo from afar >note && cat >compose.yaml", stdin=json.dumps(project))
        wait_until("SSH answers", lambda: remote("version"))
        remote("up --on pi1")
        assert remote("exec shelf cat /note /run/secrets/word") == 'from afar\na "b" $c'
        assert remote("exec shelf printf '%s|' 'two words' '$HOME' '' '*'") == "two words|$HOME||*|"
        remote("exec shelf sh -c 'exit 7'", 7)
        assert "changed" not in remote("diff").replace("unchanged", "")
        assert "shelf.far" in remote("") and "shelf.far" in remote("-p far ps")
        assert remote("help move") == sh(there, "poise help move")
        assert "did you mean nodes?" in remote("ndoes", 1)
        assert remote("down") == "removed shelf.far\n"
        refused(laptop, "/tmp/laptop/poise ps", "not installed here", "--host")
        refused(laptop, "/tmp/laptop/poise --host", "--host needs a device")
    finally:
        sh(there, "kill $(cat /run/dropbear.pid); rm ~/.ssh/authorized_keys")
        sh(laptop, "rm -r /tmp/laptop ~/.ssh/id_dropbear*")


TESTS = [every_command, names_of_apps, doctor_and_status, from_another_computer]

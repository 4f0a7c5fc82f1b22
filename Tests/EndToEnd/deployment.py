"""The steps of docs/deploy.md with OpenSSH, sudo and Git, and the client that users have copied from version 0.3."""

import gzip
import json
import re
from pathlib import Path

import fixture
from commands import SLEEPER, sh
from compose_keys import IMAGE
from emulated_site import ROOT, wait_until
from installer_file import kept_installer

RELEASED_CLIENT = Path(__file__).parent / "stored" / "format-4.client.gz"
PROJECT = {"services": {
    "web": {key: value for key, value in SLEEPER.items() if key != "image"} | {"build": "web"},
    "db": SLEEPER | {"volumes": ["./settings:/settings:ro"]},
}}
FILES = f"""
mkdir -p web/empty settings/empty settings/closed
printf 'FROM {IMAGE}\\nCOPY . /built\\n' >web/Dockerfile
for folder in web settings; do echo 1 >"$folder/it's one"; ln -s "it's one" $folder/link; done
chmod 555 settings/closed
"""
NEW_KEY = """mkdir -p ~/.ssh; printf 'StrictHostKeyChecking accept-new\\nLogLevel ERROR\\n' >~/.ssh/config
    ssh-keygen -qN '' -t ed25519 -f ~/.ssh/id_ed25519; cat ~/.ssh/id_ed25519.pub"""
LISTING = "find . -printf '%p %y %m %l\\n' | sort"


def steps_of_page():
    """The blocks of commands, in the order of the page."""
    page = Path(ROOT, "docs", "deploy.md").read_text().replace("@attic", "@pi1")
    return re.findall(r"^```sh\n(.*?)^```", page, re.MULTILINE | re.DOTALL)


def let_in(device, key):
    sh(device, """set -e; useradd -m -s /bin/bash pi; mkdir -p /home/pi/.ssh /run/sshd
        cat >/home/pi/.ssh/authorized_keys; ssh-keygen -A; /usr/sbin/sshd >/dev/null 2>&1""", stdin=key)


def connect(device, laptop):
    let_in(device, sh(laptop, NEW_KEY))
    sh(laptop, """set -e
        git config --global user.name Tester; git config --global user.email tester@example.org
        git init -q --initial-branch main /srv/shop""")


def commits(device):
    """Of each app, from the present version to the oldest."""
    found = {}
    for row in json.loads(device.poise("history", "--json").stdout):
        found.setdefault(row["app"], []).append(row.get("commit"))
    return found


@fixture.cluster(count=2, LAB_PACKAGES="git,openssh-client,openssh-server,sudo")
def deploys_from_elsewhere(site):
    """A job and a push build and update a project through SSH, and the history has their commits"""
    device, laptop = site.devices
    _, _, from_mac, allow_sudo, make_repository, push = steps_of_page()

    def job(script, status=0):
        return sh(laptop, "cd /srv/shop && setsid -w bash -e", status, stdin=script)

    def commit(change):
        return job(f"{change}\ngit add -A; git commit -qm change; git rev-parse --short=12 HEAD").strip()

    def inside(app, line):
        return device.poise("exec", f"{app}.shop", "sh", "-c", line).stdout

    connect(device, laptop)
    told = sh(device, "mv /usr/bin/sudo /root; su - pi -c 'poise ps' 2>&1; mv /root/sudo /usr/bin")
    assert "the device has no sudo" in told, told
    sh(device, allow_sudo)
    first = commit(f"{FILES}echo '{json.dumps(PROJECT)}' >compose.yaml; echo /poise >.gitignore")
    job(from_mac)
    assert inside("web", f"cd /built; {LISTING}") == job(f"cd web; {LISTING}")
    # In a small mounted folder, links become copies.
    assert inside("db", "cd /settings; find . | sort; cat link") == job("cd settings; find . | sort; cat link")
    assert commits(device) == {"db.shop": [first], "web.shop": [first]}
    assert sh(device, "find /tmp -user pi") == ""
    assert job("HERE=\"it's\" ./poise --host pi@pi1 exec -u root -e HERE db.shop printenv HERE </dev/null") == "it's\n"

    job("echo 2 >web/link; ./poise --host pi@pi1 build")
    job("./poise --host pi@pi1 up")
    assert inside("web", "cat /built/link") == "2\n"
    assert commits(device) == {"db.shop": [first], "web.shop": [f"{first}-dirty", first]}
    told = job("""mkdir ../other; echo 'services: {a: {build: ../other}}' >outside.yaml
        ./poise --host pi@pi1 up -f outside.yaml""", 1)
    assert "/srv/other, which is outside of the project's folder" in told, told

    # Git keeps neither empty folders nor their modes.
    job("rm outside.yaml; rmdir settings/empty settings/closed; ./poise --host pi@pi1 up")
    sh(device, "su - pi -c 'bash -e'", stdin=make_repository)
    second = commit("echo 3 >web/link")
    assert "web.shop" in job(push)
    assert inside("web", "cat /built/link") == "3\n" and commits(device)["web.shop"][0] == second
    before = {name: app["incarnation"] for name, app in site.apps().items()}
    commit("echo notes >README")
    assert "web.shop" in job(push)
    assert {name: app["incarnation"] for name, app in site.apps().items()} == before
    assert second in device.poise("history", "web.shop").stdout
    device.poise("rollback", "web.shop", "--yes")
    assert inside("web", "cat /built/link") == "2\n" and commits(device)["web.shop"][0] == f"{first}-dirty"

    use_released_client(laptop)
    meet_older_device(device, lambda line: job(f"./poise --host pi@pi1 {line}", 1))


def use_released_client(laptop):
    def typed(line, status=0):
        return sh(laptop, f"cd /srv/older; setsid -w bash /root/older --host pi@pi1 {line}", status)

    sh(laptop, "cat >/root/older", stdin=gzip.decompress(RELEASED_CLIENT.read_bytes()).decode())
    sh(laptop, "mkdir /srv/older; cd /srv/older; echo hello >note; cat >compose.yaml",
       stdin=fixture.compose(shelf=SLEEPER | {"volumes": ["./note:/note:ro"]}))
    for line in "config", "up", "diff --json":
        told = typed(line, 1)
        assert told.count("\n") == 1 and "your copy of poise is older" in told and "portable/poise" in told, told
    assert "shelf.older" not in typed("ps")


def meet_older_device(device, client):
    """The device's command is one that knows no handover, as that of version 0.4."""
    older = '#!/bin/sh\necho "$*" >>/tmp/asked\necho "poise: there is no command $1" >&2; exit 1\n'
    sh(device, "cd /usr/local/bin; mv poise poise.kept; cat >poise; chmod 755 poise", stdin=older)
    try:
        for line in "up", "down":
            told = client(line)
            assert told.count("\n") == 1 and "one before version 0.5: upgrade the cluster" in told, told
        assert set(sh(device, "cat /tmp/asked").splitlines()) == {"--handover {} help"}
    finally:
        sh(device, "cd /usr/local/bin; mv poise.kept poise; rm -f /tmp/asked")


@fixture.cluster(count=3, LAB_PACKAGES="git,openssh-client,openssh-server,sudo")
def laptop_remembers_a_cluster(site):
    """The native client builds on either side, sends only new layers, and deploys while its first device is off"""
    first, second, laptop = site.devices
    from_laptop, build_here, _, allow_sudo, *_ = steps_of_page()

    def typed(script, status=0):
        """As a user without sudo and without a terminal, in a folder whose name needs quotes."""
        prelude = 'umask 022; PATH=~/.local/bin:$PATH; mkdir -p "it\'s a/shop"; cd "it\'s a/shop"'
        return sh(laptop, "setsid -w su - dev -c 'bash -e'", status, stdin=f"{prelude}\n{script}")

    def kilobytes_sent(told):
        number, unit = re.search(r"Sending (\d+) ([kM])B", told).groups()
        return int(number) * (1000 if unit == "M" else 1)

    sh(laptop, "useradd -m -s /bin/bash -G $(stat -c %g /var/run/docker.sock) dev")
    key = typed(NEW_KEY)
    for device in first, second:
        let_in(device, key)
        sh(device, allow_sudo)
    typed(f"{FILES}echo '{json.dumps(PROJECT)}' >compose.yaml; ln -s {kept_installer()} .")
    assert "pi3 can't be reached" in typed(from_laptop)
    assert typed(f'poise exec web sh -c "cd /built; {LISTING}"') == typed(f"cd web; {LISTING}")
    assert typed("poise exec db printf '%s|' \"it's\" '$HOME' '' '*'; poise ps >/dev/null; echo end") == "it's|$HOME||*|end\n"
    assert "--host pi@pi1 uninstall" in typed("poise uninstall --yes", 1)

    # Random bytes can't be compressed. The second build finds their layer on the device.
    typed(f"head -c 5M /dev/urandom >web/large; printf 'FROM {IMAGE}\\nCOPY large /\\nCOPY small /\\n' >web/Dockerfile")
    assert 5000 < kilobytes_sent(typed(f"echo 1 >web/small; {build_here}")) < 6000
    assert kilobytes_sent(typed(f"echo 2 >web/small; {build_here}")) < 100
    assert typed("poise exec web cat /small") == "2\n"
    assert typed("poise exec web cksum /large | cut -d' ' -f1") == typed("cksum web/large | cut -d' ' -f1")
    typed("echo 3 >web/small; poise build --build-here; poise up")
    assert typed("poise exec web cat /small") == "3\n"

    # No emulated device has another CPU, so its Docker only says that it has.
    other = "arm64" if sh(first, "dpkg --print-architecture").strip() == "amd64" else "amd64"
    sh(first, "cat >/usr/local/sbin/docker; chmod +x /usr/local/sbin/docker",
       stdin=f'#!/bin/sh\ncase $* in *Server.Arch*) echo linux/{other} ;; *) exec {sh(first, "command -v docker").strip()} "$@" ;; esac\n')
    typed("""mkdir ../cross; cd ../cross; printf 'FROM scratch\\nCOPY Dockerfile /\\n' >Dockerfile
        echo 'services: {app: {build: .}}' >compose.yaml; poise build --build-here""")
    assert sh(first, "rm /usr/local/sbin/docker; docker image inspect -f '{{.Architecture}}' cross-app") == f"{other}\n"

    assert "Did you mean '--build'?" in typed("poise up --biuld", 64)
    meet_older_device(first, lambda line: typed(f"poise --host pi@pi1 {line}", 1))
    assert "there is no app `wbe`" in typed("poise down db wbe", 1)
    assert typed("poise exec --interactive=false db true\necho next") == "next\n"
    assert typed("timeout -s INT 20 poise run db sleep 9999 </dev/null", 124) == ""
    wait_until("the interrupted command has ended",
               lambda: not any(sh(device, "docker ps -qf label=poise.run") for device in site.devices))

    # An archive that arrives only in part starts nothing.
    before = {name: app["incarnation"] for name, app in site.apps().items()}
    typed("""mkdir ~/cut; printf '#!/bin/sh\\nhead -c 300 | /usr/bin/ssh "$@"\\n' >~/cut/ssh; chmod +x ~/cut/ssh
        echo new >settings/new; PATH=~/cut:$PATH poise up""", None)
    assert {name: app["incarnation"] for name, app in site.apps().items()} == before
    assert sh(first, "find /tmp /var/tmp -user pi") + sh(laptop, "find /tmp /var/tmp -user dev") == ""

    typed("poise operator add pi2; poise down web db")
    wait_until("pi2 has the key", lambda: second.exec("test", "-e", "/etc/poise/operator/key", check=False).returncode == 0)
    first.go_dark()
    wait_until("pi1 is absent", lambda: any(node["absent"] for node in json.loads(second.poise("nodes", "--json").stdout)))
    assert "pi1 can't be reached" in typed("poise up db")
    assert typed("poise exec db cat /settings/new 2>/dev/null") == "new\n"
    assert "remembers no cluster" in typed("poise connect --forget >/dev/null; poise ps", 1)

"""The cluster keeps the files of each project, and gives them back on any device or laptop."""

import json

import fixture
from commands import sh
from compose_keys import IMAGE
from deployment import connect
from emulated_site import wait_until

PROJECT = f"""# This comment and the anchor are in no container's settings.
x-usual: &usual {{init: true, restart: unless-stopped, command: [sleep, infinity]}}
include: [parts/extra.yaml]
services:
  web:
    <<: *usual
    build: code
    env_file: [settings/$STAGE.env]
    environment: {{GREETING: "${{GREETING}}"}}
    secrets: [token]
    volumes: [./web.conf:/etc/web.conf:ro, ./icons:/icons:ro, ./films:/films:ro]
  db:
    <<: *usual
    image: {IMAGE}
    volumes: [./data:/data, rows:/rows, /anonymous]
volumes: {{rows: {{}}}}
secrets:
  token: {{file: ./token.txt}}
"""
FILES = f"""set -e; umask 022; mkdir -p /root/shop; cd /root/shop; cat >compose.yaml
mkdir code parts settings icons films data
printf '# Changed in spring.\\r\\nGREETING="good day \\xe2\\x98\\x80"\\nSTAGE=home\\nUNUSED=kept' >.env; chmod 600 .env
echo 'services: {{db: {{environment: {{OVERRIDDEN: "yes"}}}}}}' >compose.override.yaml
echo 'services: {{extra: {{image: {IMAGE}, init: true, command: sleep infinity, env_file: extra.env}}}}' >parts/extra.yaml
echo PART=extra >parts/extra.env; echo PLACE=home >settings/home.env; echo hush >token.txt; echo conf >web.conf
head -c 100K /dev/urandom >icons/large; truncate -s 70M films/film; echo first >data/start
printf 'FROM {IMAGE}\\nRUN touch /built\\n' >code/Dockerfile; echo private >diary
"""
KEPT = "compose.yaml compose.override.yaml .env parts/* settings/* token.txt web.conf icons/* data/start"
DESCRIBE = f"sha256sum {KEPT}; stat -c '%a %n' {KEPT}"


def incarnations(site, device):
    return {name: app["incarnation"] for name, app in site.apps(device).items()}


@fixture.cluster(count=3, LAB_PACKAGES="git,openssh-client,openssh-server,sudo")
def project_outlives_its_device(site):
    """`checkout` gives a project's files back after their device has died, and `up` and `adopt --back` work there"""
    first, second, third = site.devices
    sh(first, FILES, stdin=PROJECT)
    sh(first, "cd /root/shop; poise up --on pi3")
    second.poise("exec", "db.shop", "sh", "-c", "for folder in /data /rows /anonymous; do echo written >$folder/row; done")
    before = incarnations(site, second)
    sh(first, "cd /root/shop; echo '# Only a comment.' >>compose.yaml; poise up")
    assert incarnations(site, second) == before
    original = sh(first, f"cd /root/shop; {DESCRIBE}")
    assert "good day" not in sh(second, "poise backup --no-volumes /root/backup >/dev/null 2>&1; tar -xOf /root/backup apps.json | tee /root/apps.json")
    assert any(app["specification"].get("source") for app in json.loads(sh(second, "cat /root/apps.json"))["apps"])
    first.go_dark()
    wait_until("pi1 is absent", lambda: any(node["absent"] for node in second.nodes()))

    told = sh(second, "poise checkout shop /root/again/shop")
    assert sh(second, f"cd /root/again/shop; {DESCRIBE}; test ! -e diary") == original
    assert "films is left out" in told, told
    assert "is not empty" in sh(second, "poise checkout shop /root/again/shop", 1)
    assert "has no project shpo" in sh(second, "poise checkout shpo /root/typo", 1)
    sh(second, "cd /root/again/shop; poise up")
    assert incarnations(site, second) == before
    sh(second, "cd /root/again/shop; sed -i 's/good day/good night/' .env; poise up")
    seen = second.poise("exec", "web.shop", "sh", "-c", "echo $GREETING $PLACE; ls /built /films/film").stdout
    assert seen == "good night ☀ home\n/built\n/films/film\n", seen

    # Both clients, into folders whose names are not the project's.
    connect(second, third)
    sh(second, "echo 'pi ALL=NOPASSWD: /usr/local/bin/poise' >/etc/sudoers.d/poise")
    before = incarnations(site, second)
    for client, folder in ("poise", "/root/native"), ("/usr/local/lib/poise/command/portable/poise", "/root/portable"):
        sh(third, f"setsid -w {client} --host pi@pi2 checkout shop {folder}")
        assert "good night" in sh(third, f"cat {folder}/.env")
        assert "unchanged" in sh(third, f"cd {folder}; setsid -w {client} --host pi@pi2 diff")
    sh(third, "cd /root/native; echo '# From the laptop.' >>parts/extra.env; setsid -w poise --host pi@pi2 up")
    assert incarnations(site, second).keys() == before.keys()
    assert "From the laptop" in sh(second, "poise checkout shop /root/later/shop >/dev/null; cat /root/later/shop/parts/extra.env")

    assert "poise checkout shop" in sh(second, "cd /; poise adopt --back shop --yes", 1)
    assert site.apps(second)["db.shop"]["node"] == "pi3"
    sh(second, "cd /root/again/shop; poise cp web.shop:/films films; poise adopt --back shop --yes")
    assert sh(second, "cd /root/again/shop; docker compose exec -T db cat /data/row /rows/row /anonymous/row </dev/null") == "written\n" * 3
    assert site.apps(second) == {}


TESTS = [project_outlives_its_device]

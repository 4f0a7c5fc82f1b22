"""Backups, restores and adoptions outlast their command and a power cut. The operator is on pi3."""

import json

import _search_path  # noqa: F401
from emulated_site import wait_until
from transfers import IMAGE, on_cards, shell, status, up

FILL = "head -c 40m /dev/urandom >/data/rows; sync"
#: A copy takes a quarter of a minute.
SLOW = "20mbit"
PATIENCE = 400


def begin(site, command, until):
    """Types the command, and kills it when it has printed these words."""
    shell(site, f"{command} >/root/said 2>&1 & echo $! >/root/pid")
    wait_until(f"{command} says: {until}", lambda: until in shell(site, "cat /root/said").stdout, every=0.2)
    shell(site, "kill -9 $(cat /root/pid)")


def cut_power(site, name):
    site[name].go_dark()
    site.lab("boot", name)


def await_end(site):
    wait_until("the operation has ended", lambda: not shell(site, "docker ps -aqf name=poise-operation").stdout, PATIENCE)
    return shell(site, "cd /var/lib/poise-install/operations; cat $(ls -t */err | head -1)").stdout


def digest(site):
    return wait_until("the app answers", lambda: shell(site, "poise exec db md5sum /data/rows").stdout)


@on_cards
def backup_file_resumes(site):
    """A backup file is finished after a power cut. So is its restore, which never replaces the data a second time."""
    # It takes a while to stop, so that the power fails after the order of the exchange.
    up(site, db={"volumes": ["db:/data"], "init": False, "restart": "unless-stopped"})
    shell(site, f"poise exec db sh -c '{FILL}'")
    saved = digest(site)
    site["pi1"].limit_network(SLOW)
    begin(site, "poise backup /root/cancelled", until="saving")
    assert "Cancelled" in shell(site, "timeout -s INT 2 poise backup /root/cancelled", check=False).stderr
    begin(site, "poise backup /root/all", until="saving")
    cut_power(site, "pi3")
    assert "Resuming" in shell(site, "poise backup /root/all").stderr
    assert shell(site, "cd /root; ls -d all* cancelled*", check=False).stdout.split() == ["all"]

    restore = "poise restore /root/all --replace db --yes"
    shell(site, f"poise exec db sh -c '{FILL}'")
    site["pi3"].limit_network(SLOW)
    begin(site, restore, until="s left")
    cut_power(site, "pi1")
    said = await_end(site)
    assert "to begin again" in said and digest(site) == saved, said

    shell(site, "poise exec db rm /data/rows")
    begin(site, restore, until="That goes on")
    site["pi3"].go_dark()
    later = wait_until("the app has its data", lambda: site["pi1"].exec(
        "docker", "exec", "poise-app-db.shop", "sh", "-ec", f"test -e /data/rows; {FILL}; md5sum /data/rows").stdout)
    site.lab("boot", "pi3")
    said = await_end(site)
    assert "Resuming" in said and digest(site) == later, said
    assert "has failed" not in shell(site, "poise doctor", check=False).stdout


@on_cards
def restore_from_restic_resumes(site):
    """A restore from restic is finished after a power cut. One that fails while nobody watches is named by doctor."""
    up(site, db={"volumes": ["db:/data"]})
    shell(site, f"poise exec db sh -c '{FILL}'; poise backups add pi2:/mnt; poise backups now db")
    saved = digest(site)
    shell(site, f"poise exec db sh -c '{FILL}'")
    site["pi2"].limit_network(SLOW)
    begin(site, "poise restore db --yes", until="restoring")
    site["pi3"].go_dark()
    site["pi1"].poise("backups", "now", "db.shop")
    site.lab("boot", "pi3")
    said = await_end(site)
    assert digest(site) == saved, said

    begin(site, "poise restore db --yes", until="restoring")
    # It is killed in what has become its last attempt.
    shell(site, """cd /var/lib/poise-install/operations/*/data; touch done-attempt-2 done-attempt-3 done-attempt-4 done-attempt-5
        kill -9 $(docker inspect -f '{{.State.Pid}}' $(docker ps -qf label=poise.service=operation))""")
    await_end(site)
    assert "restore db` has failed" in shell(site, "poise doctor", check=False).stdout


@on_cards
def adoption_resumes(site):
    """An adoption and its way back are finished after a power cut, so the project doesn't stay down."""
    service = {"image": IMAGE, "init": True, "restart": "always", "command": "sleep infinity", "volumes": ["./data:/data"]}
    # It would fail over in the power cuts.
    service["labels"] = {"poise.protect": "off"}
    shell(site, "cat >compose.yaml; docker compose up -d; truncate -s 70M data/large", stdin=json.dumps({"services": {"db": service}}))
    saved = shell(site, f"docker exec shop-db-1 sh -c '{FILL}; md5sum /data/rows'").stdout
    begin(site, "poise adopt shop --yes", until="copying")
    cut_power(site, "pi3")
    said = await_end(site)
    assert "Resuming" in said and status(site, "db")["phase"] == "running" and digest(site) == saved, said

    shell(site, f"poise exec db sh -c '{FILL}'")
    later = digest(site)
    begin(site, "poise adopt --back shop", until="Copying the newest state")
    cut_power(site, "pi3")
    said = await_end(site)
    assert "Resuming" in said and shell(site, "docker exec shop-db-1 md5sum /data/rows").stdout == later, said
    assert not site.apps(site["pi3"])


TESTS = [backup_file_resumes, restore_from_restic_resumes, adoption_resumes]

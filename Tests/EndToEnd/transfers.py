"""Data that no running app takes along is moved by the cluster, whatever happens to the command and the devices."""

import json

import _search_path  # noqa: F401
import card_site
import fixture
from emulated_site import wait_until

IMAGE = "poise/demo:dev"
MEGABYTES = 120

on_cards = fixture.cluster(**card_site.differences("ext4:8g"))


def shell(site, script, **options):
    return site["pi3"].exec("sh", "-ec", f"mkdir -p /root/shop; cd /root/shop; {script}", **options)


def up(site, **services):
    services = {name: {"image": IMAGE, "init": True, "command": "sleep infinity"} | own for name, own in services.items()}
    project = {"services": services, "volumes": {name: {} for name in services}}
    return shell(site, "cat >compose.yaml; poise configure --margin-ppm 1000000 || true; poise up --on pi1", stdin=json.dumps(project))


def homes(site):
    return {record["name"]["name"]: record["node"] for record in json.loads(site["pi3"].get("planner", "/data"))}


def status(site, name):
    return site.apps(site["pi3"])[f"{name}.shop"]


@on_cards
def transfer_resumes(site):
    """A transfer outlasts its command and a power cut of each device. An app that is started meanwhile waits for it."""
    def arrived():
        return int(site["pi2"].exec("sh", "-c", "du -sm /var/lib/docker/poise-copies || echo 0").stdout.split()[0])

    up(site, db={"volumes": ["db:/data"]})
    digest = shell(site, f"poise exec db sh -c 'head -c {MEGABYTES}m /dev/urandom >/data/rows; sync; md5sum /data/rows'").stdout
    shell(site, "poise stop db")
    site["pi1"].limit_network("20mbit")
    shell(site, "poise volumes move db pi2 >/dev/null 2>&1 & echo $! >/tmp/command")
    wait_until("the copy has begun", lambda: arrived() > MEGABYTES // 4)
    shell(site, "kill -9 $(cat /tmp/command)")
    site["pi2"].exec("sync")
    site["pi2"].go_dark()
    site.lab("boot", "pi2")
    assert arrived() > MEGABYTES // 4
    wait_until("the copy goes on", lambda: arrived() > MEGABYTES // 2)
    site["pi1"].go_dark()
    assert homes(site) == {"shop_db": "pi1"}
    site.lab("boot", "pi1")
    wait_until("the copy goes on", lambda: arrived() > MEGABYTES * 3 // 4 or homes(site) == {"shop_db": "pi2"})
    shell(site, "poise start db")
    assert status(site, "db")["node"] == "pi2"
    assert shell(site, "poise exec db md5sum /data/rows").stdout == digest


@on_cards
def device_waits_for_its_data(site):
    """A device doesn't leave with data that can't move, and the data of a removed app leaves with the rest."""
    up(site, db={"volumes": ["db:/data"], "labels": {"poise.move": "never"}}, old={"volumes": ["old:/data"]})
    shell(site, "poise exec db touch /data/row; poise exec old touch /data/row; poise remove old.shop")
    refused = site["pi1"].poise("uninstall", "--yes", check=False)
    assert refused.returncode and "shop_db of db.shop" in refused.stderr and "poise dismiss pi1" in refused.stderr, refused
    assert homes(site)["shop_old"] != "pi1" == homes(site)["shop_db"]
    shell(site, "poise undrain pi1; poise stop db")

    for name in ("pi2", "pi3"):
        site[name].exec("docker", "run", "--rm", "-v", "shop_db:/data", IMAGE, "touch", "/data/foreign")
    failed = shell(site, "poise drain pi1", check=False)
    assert failed.returncode and "shop_db exists on the target" in failed.stdout, failed
    site["pi2"].exec("docker", "volume", "rm", "shop_db")
    site["pi1"].poise("uninstall", "--yes")
    assert shell(site, "poise start db >&2; poise exec db ls /data").stdout.split() == ["row"]


@on_cards
def writable_file_is_data(site):
    """An app with `:ro` for its single file restarts elsewhere. Those that may write to theirs share it, and wait for their device."""
    def content(app):
        return shell(site, f"poise exec {app} cat /etc/file").stdout.strip()

    shell(site, "echo shipped | tee file >fixed")
    services = {"reader": {"volumes": ["./fixed:/etc/file:ro"]}, "writer": {"volumes": ["./file:/etc/file"]}, "other": {"volumes": ["./file:/etc/file"]}}
    services = {name: service | {"restart": "unless-stopped"} for name, service in services.items()}
    up(site, **services)
    services["writer"]["command"] = "sh -c 'echo converted >/etc/file; exec sleep infinity'"
    up(site, **services)
    shell(site, "poise exec writer sh -c 'echo later >/etc/file; sync'")
    assert content("other") == shell(site, "poise run writer cat /etc/file").stdout.strip() == "later"
    shell(site, "poise rollback --yes writer")
    assert content("writer") == content("other") == "shipped"
    site["pi1"].exec("sync")
    site["pi1"].go_dark()
    wait_until("the reader runs elsewhere", lambda: status(site, "reader").get("node") not in (None, "pi1"))
    assert "waits for pi1" in status(site, "writer")["reason"]
    site.lab("boot", "pi1")
    assert wait_until("the writer runs", lambda: content("writer")) == "shipped"


@on_cards
def adoption_keeps_journals(site):
    """A single mounted database with writes in its journal stays with Docker Compose until they are in the file."""
    def python(statement):
        return f"python3 -c \"import os, sqlite3; db = sqlite3.connect('/opt/app.db'); {statement}\""

    sources = {"db": "./app.db", "bound": "/srv/apps/app.db"}
    services = {name: {"image": IMAGE, "init": True, "command": "sleep infinity", "volumes": [f"{source}:/opt/app.db"]}
                for name, source in sources.items()}
    shell(site, f"mkdir -p /srv/apps; touch {' '.join(sources.values())}; cat >compose.yaml; docker compose up -d",
          stdin=json.dumps({"services": services}))
    write = python("db.executescript('pragma journal_mode=wal; create table t as select 7'); os._exit(0)")
    read = python("print(*db.execute('select * from t').fetchone()); db.close()")
    for name in services:
        shell(site, f"docker exec shop-{name}-1 {write}")
    refused = shell(site, "poise adopt --yes shop", check=False)
    assert refused.returncode and "/opt/app.db-wal" in refused.stderr, refused
    for name in services:
        assert shell(site, f"docker exec shop-{name}-1 {read}").stdout.strip() == "7"
    shell(site, "poise adopt --yes shop")
    for name in services:
        shell(site, f"poise exec {name} " + python("db.executescript('update t set [7] = 8'); os._exit(0)"))
    shell(site, "poise adopt --back shop")
    for name in services:
        assert shell(site, f"docker exec shop-{name}-1 {read}").stdout.strip() == "8"


@on_cards
def bound_file_keeps_its_journal(site):
    """A database that is a single file below POISE_DATA keeps the rows in its journal, unless somebody replaces it."""
    def count():
        """Adds a row, and ends without a checkpoint."""
        program = ("import os, sqlite3; db = sqlite3.connect('/opt/app.db', isolation_level=None); "
                   "db.executescript('pragma journal_mode=wal; create table if not exists t (v)'); "
                   "print(db.execute('insert into t values (1)').lastrowid, flush=True); os._exit(0)")
        return int(site["pi3"].poise("exec", "db.shop", "python3", "-c", program).stdout)

    site["pi1"].exec("sh", "-c", "mkdir -p /srv/apps; touch /srv/apps/app.db")
    service = {"volumes": ["/srv/apps/app.db:/opt/app.db"], "labels": {"poise.protect": "volumes", "poise.failover": "0s"}}
    up(site, db=service)
    assert count() == 1
    up(site, db=service | {"environment": {"VERSION": "2"}})
    assert count() == 2
    shell(site, "poise rollback --yes db")
    assert count() == 2
    for save, restore in (("poise backup /root/all", "poise restore /root/all --yes --replace db"),
                          ("poise backups add pi3:/mnt; poise backups now db", "poise restore db --yes")):
        shell(site, save)
        expected = count()
        shell(site, restore)
        assert count() == expected
    # The standby is made where no container of the app has ever been.
    shell(site, "poise stop db; poise volumes move db pi2")
    wait_until("the data has a standby", lambda: any(copy.get("isOfRest") for copy in status(site, "db")["copies"]))
    site["pi2"].go_dark()
    wait_until("pi2 is absent", lambda: any(node["absent"] for node in site["pi3"].nodes()))
    shell(site, "poise start --wait db")
    assert count() == expected + 1
    home = site[status(site, "db")["node"]]
    shell(site, "poise stop db")
    home.exec("docker", "run", "--rm", "-v", "/srv/apps:/srv", IMAGE, "python3", "-c",
              "import sqlite3; sqlite3.connect('/srv/app.db').executescript('create table t as select 1 union select 2')")
    shell(site, "poise down; poise up")
    assert count() == 3
    assert "starts without the journal /opt/app.db-wal" in home.poise("doctor", check=False).stdout


@on_cards
def rollback_after_a_failover(site):
    """A new version whose first start is a failover can be rolled back with its data."""
    def append(word):
        script = f"echo {word} | tee -a /data/log >>/opt/log; cat /data/log /opt/log; echo $VERSION"
        return site["pi3"].poise("exec", "db.shop", "sh", "-c", script).stdout.split()

    def version(number):
        labels = {"poise.protect": "volumes", "poise.failover": "0s", "poise.schedule": "0 3 29 2 *"}
        return {"volumes": ["db:/data", "./log:/opt/log"], "labels": labels, "environment": {"VERSION": number},
                "command": ["sh", "-c", "until rm /tmp/end 2>/dev/null; do sleep 1; done"]}

    def run(word):
        shell(site, "poise start db")
        wait_until("the job runs", lambda: status(site, "db")["state"] == "running")
        found = append(word)
        shell(site, "poise exec db touch /tmp/end", check=False)
        wait_until("the job has ended", lambda: status(site, "db")["state"] == "scheduled")
        return found

    shell(site, "touch log")
    up(site, db=version("1"))
    assert run("a") == ["a", "a", "1"]
    shell(site, "poise volumes move db pi1", check=False)
    up(site, db=version("2"))
    wait_until("the data has a standby", lambda: any(copy.get("isOfRest") for copy in status(site, "db")["copies"]))
    site["pi1"].go_dark()
    wait_until("pi1 is absent", lambda: any(node["absent"] for node in site["pi3"].nodes()))
    assert run("b") == ["a", "b", "a", "b", "2"]
    shell(site, "poise rollback --yes db")
    assert run("c") == ["a", "c", "a", "c", "1"]


TESTS = [transfer_resumes, device_waits_for_its_data, writable_file_is_data, adoption_keeps_journals,
         bound_file_keeps_its_journal, rollback_after_a_failover]

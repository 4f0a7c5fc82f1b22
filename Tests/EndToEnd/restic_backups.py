"""Backups by restic: of PostgreSQL under load and of SQLite, to each kind of place, on bad days, and after the loss of all devices."""

import base64
import functools
import hashlib
import json
import os
import re
import subprocess
import sys
import tempfile
import time

import fixture
from emulated_site import LAB, images_archive, wait_until
from fixture import where
from install import write_run_file
from site_address import IMAGE, cut_power, load, move_away, switch_on, with_outside_host

#: Writes each number to two databases in turn. At any one moment the second has the same number, or one less.
WRITER = """
import sqlite3, time
first, second = (sqlite3.connect(path, isolation_level=None) for path in ("/first/db", "/second/db"))
first.execute("pragma journal_mode=wal")
for base in first, second:
    base.execute("create table if not exists t (n integer primary key, filler)")
counts = [base.execute("select count(*) from t").fetchone()[0] for base in (first, second)]
assert counts[0] - counts[1] in (0, 1), counts
assert all(base.execute("pragma integrity_check").fetchone() == ("ok",) for base in (first, second))
open("/tmp/began", "w").write(str(counts[1]))
for n in range(counts[1], 10**9):
    for base in first, second:
        base.execute("insert or ignore into t values (?, randomblob(200))", (n,))
    time.sleep(0.01)
"""
PROGRAMS = "/usr/lib/postgresql/17/bin"
POSTGRES = {
    "image": "database:1", "restart": "always", "stop_signal": "SIGINT", "volumes": ["pg:/pg"], "ports": ["5432:5432"],
    "environment": {"PGDATA": "/pg", "PGUSER": "postgres", "PATH": f"/usr/sbin:/usr/bin:{PROGRAMS}"},
    "command": ["sh", "-ec", ("test -e /pg/PG_VERSION || { chown postgres /pg; gosu postgres initdb --data-checksums --no-sync; "
                "echo host all all all trust >>/pg/pg_hba.conf; }; install -d -o postgres /run/postgresql; exec gosu postgres postgres -h '*'")],
    "healthcheck": {"test": "pg_isready", "interval": "2s", "start_period": "60s"}}
SQLITE = {"image": IMAGE, "init": True, "restart": "always", "command": ["python3", "-c", WRITER], "environment": {"SECRET": "hunter2"},
          "volumes": ["first:/first", "/srv/apps/my notes:/second", "cache:/cache"], "labels": {"poise.backup.exclude": "/cache, /first/tmp"},
          "healthcheck": {"test": "test -e /tmp/began", "interval": "1s", "start_period": "30s"}}


def up(site, *options, **services):
    names = [volume.split(":")[0] for service in services.values() for volume in service.get("volumes", [])]
    text = json.dumps({"name": "home", "services": services, "volumes": {name: {} for name in names if "/" not in name}})
    return site["pi1"].poise("up", "-", "--timeout", "400", *options, stdin=text)


def inside(site, app, script, **options):
    return site["pi1"].poise("exec", "-T", app, "sh", "-ec", script, **options).stdout.strip()


def fails(site, words, *command, **options):
    done = site["pi1"].poise(*command, check=False, **options)
    assert done.returncode != 0 and words in done.stdout + done.stderr, done


def chores(site):
    return {(chore["kind"], chore["subject"]): chore for chore in json.loads(site["pi1"].poise("backups", "--json").stdout)["chores"]}


def wait_until_idle(site):
    wait_until("no chore is due", lambda: all("number" not in chore for chore in chores(site).values()))


def start_databases(site):
    load(site, "database", "database:1")
    up(site, "--on", "pi1", db=POSTGRES, notes=SQLITE)
    inside(site, "db", "pgbench -qi -s 2 postgres")
    inside(site, "notes", "mkdir /first/tmp; echo early >/first/note; touch /first/tmp/file /cache/file")
    site["pi1"].exec("docker", "exec", "-d", "poise-app-db.home", "pgbench", "-R", "30", "-c", "2", "-T", "900", "postgres")
    wait_until("it is under load", lambda: int(inside(site, "db", "psql -qtAc 'select count(*) from pgbench_history'")) > 100)


def start_with_single_file(site):
    service = {"image": IMAGE, "init": True, "command": ["sh", "-c", "cp /etc/file /tmp/first; sleep 9999"], "volumes": ["./file:/etc/file", "more:/more"]}
    site["pi1"].exec("sh", "-ec", "mkdir /root/own; cd /root/own; echo given >file; cat >compose.yaml; poise up",
                     stdin=json.dumps({"services": {"single": service}, "volumes": {"more": {}}}))
    inside(site, "single", "echo changed >/etc/file")


def check_postgres(site, app):
    sums = "(select sum(abalance) from pgbench_accounts) = (select sum(delta) from pgbench_history)"
    assert inside(site, app, f"psql -qtAc 'select {sums}'; pg_amcheck --install-missing --heapallindexed -t 'pgbench_*' postgres") == "t"


def plain_restic(device, line, script, *options):
    """Runs a script with Debian's restic and the line, without anything of Poise."""
    return device.exec("docker", "run", "--rm", "-i", "--network", "host", *options, "servers:1", "sh", "-e", stdin=f"export {line}\n{script}\n").stdout


@with_outside_host
def backups_and_restores(site, _):
    """Databases under load are saved to a disk of a device, tried, and restored: in place, beside the original, and as single files"""
    first, keeper = site["pi1"], site["pi3"]
    start_databases(site)
    fails(site, "no backups", "backups", "now")
    fails(site, "no place for backups", "backups", "add", "ftp://nas/backups")
    fails(site, "has no folder /mnt/usb", "backups", "add", "pi3:/mnt/usb")
    keeper.exec("mkdir", "-p", "/mnt/usb")
    line = first.poise("backups", "add", "pi3:/mnt/usb").stdout.strip()
    assert line == first.poise("backups", "line").stdout.strip() and line.startswith("RESTIC_REPOSITORY=/mnt/usb/poise-backups "), line
    wait_until("each app has a backup", lambda: all(chores(site)["backup", app]["doneAt"] for app in ("db.home", "notes.home", "(site)")))
    for _ in range(2):
        print(first.poise("backups", "now").stdout, file=sys.stderr)
    early = time.time()
    assert first.poise("backups", "test").stdout.count("has passed its health check") == 2
    assert re.search(r"db.home +\d+ \w+ ago .* \d+ \w+ ago", first.poise("backups").stdout)

    first.exec("docker", "exec", "poise-app-db.home", "psql", "-c", "select pg_terminate_backend(pid) from pg_stat_activity where application_name = 'pgbench'")
    wait_until("a second has passed", lambda: time.time() > early + 3)
    inside(site, "notes", "echo late >/first/note; head -c 20M /dev/urandom >/first/large")
    first.poise("backups", "now", "notes")
    move_away(site, "notes.home", [site[where(site, "notes.home")], keeper])
    assert int(re.search(r"(\d+) kB sent", first.poise("backups", "now", "notes").stdout)[1]) < 10_000
    at = f"@{int(early) + 1 | 1}"
    assert [first.poise("restore", "notes", "--file", "/first/note", *when).stdout for when in ([], ["--at", at])] == ["late\n", "early\n"]
    fails(site, "no such file", "restore", "notes", "--file", "/first/tmp/file")
    fails(site, "the oldest backup is from", "restore", "notes", "--at", "yesterday 18:00")
    fails(site, "nothing was changed", "restore", "notes", stdin="")

    first.poise("restore", "notes", "--as", "twin", "--at", at)
    assert inside(site, "twin", "cat /first/note; echo $SECRET; echo twin >/first/note") == "early\nhunter2"
    assert inside(site, "notes", "cat /first/note") == "late"
    first.poise("restore", "notes", "--at", at, "--yes")
    assert inside(site, "notes", "cat /first/note /cache/file /first/tmp/file; test -s /tmp/began") == "early"
    assert "set aside (exchanged" in first.poise("volumes").stdout
    first.poise("restore", "db", "--at", at, "--yes")
    wait_until("PostgreSQL is ready", lambda: site.apps()["db.home"]["state"] == "running")
    check_postgres(site, "db")

    start_with_single_file(site)
    first.poise("backups", "now", "single")
    assert first.poise("restore", "single", "--file", "/etc/file").stdout == "changed\n"
    inside(site, "single", "echo later >/etc/file")
    first.poise("restore", "single", "--as", "double")
    first.poise("restore", "single", "--yes")
    assert inside(site, "single", "cat /etc/file; echo last >/etc/file") == inside(site, "double", "cat /etc/file") == "changed"
    assert site[where(site, "single.own")].exec("sh", "-c", "cat /var/lib/poise-folders/.poise/single.own-*-exchanged/file-*").stdout == "later\n"
    first.poise("restart", "single")
    assert inside(site, "single", "cat /etc/file") == "last"

    job = {"image": IMAGE, "volumes": ["runs:/runs"], "command": ["sh", "-c", "grep -q ran /runs/log || { echo ran >/runs/log; exit 3; }"],
           "labels": {"poise.schedule": "0 3 1 1 *"}}
    first.poise("up", "-", stdin=json.dumps({"name": "jobs", "services": {"report": job}, "volumes": {"runs": {}}}))
    first.poise("start", "report", check=False)
    wait_until("the job has run", lambda: "report.jobs has failed" in first.poise("doctor", check=False).stdout)
    first.poise("backups", "now", "report")
    assert "it has started, and has ended well" in first.poise("backups", "test", "report").stdout

    assert "is whole" in first.poise("backups", "check").stdout
    load(site, "servers", "servers:1", keeper.name)
    script = "restic -q restore latest --tag app:notes.home --target /out >&2; cd /out/volumes/home_first/*; cat note; sqlite3 db 'pragma integrity_check'"
    assert plain_restic(keeper, line, script, "-v", "/mnt/usb:/mnt/usb") == "late\nok\n"


@with_outside_host
def backups_on_bad_days(site, _):
    """An absent, full, locked or damaged repository, and a power cut in a backup or a restore, lose nothing and are named"""
    first, home, keeper = site.devices
    app = {"image": IMAGE, "init": True, "restart": "always", "command": ["sleep", "9999"], "volumes": ["files:/files"], "labels": {"poise.pin": "pi2"}}
    up(site, files=app)
    keeper.exec("sh", "-ec", "mkdir -p /mnt/usb /var/lib/docker/usb; mount --bind /var/lib/docker/usb /mnt/usb")
    first.poise("backups", "add", "pi3:/mnt/usb")
    wait_until("it has a backup", lambda: chores(site)["backup", "files.home"]["doneAt"])
    keeper.exec("umount", "/mnt/usb")
    fails(site, "if they are on a disk, mount it", "backups", "now")
    assert not keeper.exec("ls", "/mnt/usb").stdout
    keeper.exec("sh", "-ec", "mount -t tmpfs -o size=$(($(du -sm /var/lib/docker/usb | cut -f1) + 20))m usb /mnt/usb; cp -a /var/lib/docker/usb/. /mnt/usb")
    digest = inside(site, "files", "head -c 200M /dev/urandom | tee /files/large | sha256sum")
    fails(site, "no room left", "backups", "now", "files")
    wait_until_idle(site)
    keeper.exec("sh", "-ec", "umount -l /mnt/usb; mount --bind /var/lib/docker/usb /mnt/usb")

    def cut_during(*command):
        typed = subprocess.Popen([LAB, "exec", "pi1", "poise", *command], stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL)
        wait_until("restic works", lambda: home.exec("pgrep", "-f", "restic .* (backup|restore) ", check=False).stdout, every=0.05)
        time.sleep(1)
        cut_power(site, home)
        wait_until("the command has ended", lambda: typed.poll() is not None)
        switch_on(site, home)
        wait_until("the app has its data", lambda: inside(site, "files", "sha256sum </files/large") == digest)

    home.exec("sync")
    cut_during("backups", "now", "files")
    first.poise("backups", "now", "files")
    cut_during("restore", "files", "--yes")
    first.poise("restore", "files", "--yes")
    assert inside(site, "files", "sha256sum </files/large") == digest

    # The lock that the power cut has left would hold up the check for half an hour.
    wait_until_idle(site)
    keeper.exec("sh", "-c", "rm -f /mnt/usb/*/locks/*")
    keeper.exec("sh", "-c", "rm $(ls -S /mnt/usb/poise-backups/data/*/* | head -n 20)")
    fails(site, "are damaged", "backups", "check")
    assert "the check of the backups has failed" in first.poise("doctor", check=False).stdout
    fails(site, "failed on", "backups", "test")
    fails(site, "are damaged", "restore", "files", "--yes")
    assert inside(site, "files", "sha256sum </files/large") == digest


REPOSITORY = "/mnt/usb/poise-backups"
FILLER = "/var/lib/docker/filler"
MIRRORS = "/var/lib/docker/poise-mirrors"


def with_saved_app(test):
    """The test gets a site in which pi2 runs the app `files` and pi1 has its backups, and a way to run restic there."""
    @fixture.cluster(count=2)
    @functools.wraps(test)
    def whole(site):
        keeper, home = site.devices
        for device in site.devices:
            device.exec("hostname", "raspberrypi")
            # A container in the device's network takes its host name when it is made.
            device.exec("docker", "compose", "-f", "/etc/poise/device.yaml", "up", "-d", "--force-recreate", "--wait", "migrator")
        # There is no room for a mirror, so restic reads the volume itself.
        home.exec("sh", "-ec", f"mkdir -p {MIRRORS}; mount -t tmpfs -o size=1m small {MIRRORS}")
        up(site, files={"image": IMAGE, "init": True, "command": ["sleep", "9999"], "volumes": ["files:/files"],
                        "labels": {"poise.pin": "pi2"}})
        inside(site, "files", "echo good >/files/note")
        keeper.exec("mkdir", "-p", "/mnt/usb")
        line = keeper.poise("backups", "add", "pi1:/mnt/usb").stdout.strip()
        wait_until("it has a backup", lambda: chores(site)["backup", "files.home"]["doneAt"])
        wait_until_idle(site)

        def restic(command, lock=False):
            script = f"export {line} TMPDIR=/var/lib/docker/poise-backups; restic -q --no-cache {'' if lock else '--no-lock'} -r /host/root{REPOSITORY} {command}"
            return keeper.exec("docker", "exec", "-i", "poise-migrator", "sh", stdin=script).stdout

        test(site, restic)

    return whole


def in_background(*command):
    return subprocess.Popen([LAB, "exec", "pi1", "poise", *command], stdin=subprocess.DEVNULL, stdout=sys.stderr)


def signal_restic(device, signal, command, condition="true"):
    """Waits until restic runs this command and the shell's condition holds. Returns the process ID."""
    found = f"pid=$(pgrep -f '^restic .* {command} ') && {condition}"
    script = f"until {found}; do sleep 0.02; done; kill -{signal} $pid; echo $pid"
    return device.exec("timeout", "200", "sh", "-ec", script).stdout.strip()


def stored(site, kind, *conditions):
    return set(site["pi1"].exec("find", f"{REPOSITORY}/{kind}", "-type", "f", "!", "-name", "*tmp*", *conditions).stdout.split())


def add_lock(site, restic, **lock):
    """Encrypts a lock as restic does, whose clock can't be faked. Returns its path."""
    def openssl(*arguments, data):
        return subprocess.run(["openssl", *arguments], input=data, capture_output=True, check=True).stdout

    keys = json.loads(restic("cat masterkey"))
    key, mac_k, mac_r = (base64.b64decode(text).hex() for text in (keys["encrypt"], keys["mac"]["k"], keys["mac"]["r"]))
    nonce = os.urandom(16)
    body = openssl("enc", "-aes-256-ctr", "-K", key, "-iv", nonce.hex(), data=json.dumps(lock).encode())
    mask = openssl("enc", "-aes-128-ecb", "-nopad", "-K", mac_k, data=nonce).hex()
    content = nonce + body + openssl("mac", "-binary", "-macopt", f"hexkey:{mac_r}{mask}", "poly1305", data=body)
    name = hashlib.sha256(content).hexdigest()
    site["pi1"].exec("sh", "-c", f"base64 -d >{REPOSITORY}/locks/{name}", stdin=base64.b64encode(content).decode())
    assert json.loads(restic(f"cat lock {name}"))["time"] == lock["time"]
    return f"{REPOSITORY}/locks/{name}"


@with_saved_app
def prune_waits_for_backups(site, restic):
    """A running backup keeps its lock, also with the checking device's host name or with a wrong clock"""
    keeper, home = site.devices
    digest = inside(site, "files", "head -c 80M /dev/urandom | tee /files/large | sha256sum")
    packs = stored(site, "data")
    home.limit_network("50mbit")
    backup = in_background("backups", "now", "files")
    # Small packs are of the cluster's settings, which may be saved before the app's backup has its lock.
    wait_until("a part is uploaded", lambda: stored(site, "data", "-size", "+1M") - packs, every=0.1)
    process = signal_restic(home, "STOP", "backup")
    home.limit_network(None)
    late = add_lock(site, restic, time="2020-01-01T00:00:00Z", hostname="late", pid=7)
    locks = stored(site, "locks")
    check = in_background("backups", "check")
    signal_restic(keeper, "0", "check")
    assert len(locks) == 2 and locks <= stored(site, "locks"), f"removed: {locks - stored(site, 'locks')}"
    keeper.exec("rm", late)
    home.exec("kill", "-CONT", process)
    assert backup.wait(400) == 0 and check.wait(400) == 0
    restic("check --read-data")
    assert keeper.exec("sh", "-c", "poise restore files --file /files/large | sha256sum").stdout.strip() == digest

    # A device knows at once that a lock of its own is abandoned.
    check = in_background("backups", "check")
    signal_restic(keeper, "KILL", "check", f"ls {REPOSITORY}/locks | grep -qv tmp")
    assert check.wait(400) != 0 and stored(site, "locks")
    assert "is whole" in keeper.poise("backups", "check").stdout


@with_saved_app
def failed_backups_do_not_count(site, restic):
    """A backup that has failed, or lost its power before the verdict, isn't restored and displaces no good one"""
    keeper, home = site.devices

    def backups():
        return json.loads(keeper.poise("backups", "list", "files", "--json").stdout)

    def check_that_good_ones_count():
        assert keeper.poise("restore", "files", "--file", "/files/note").stdout == "good\n"
        assert restic("dump --tag app:files.home latest /volumes/home_files/_data/note") == "good\n"
        assert backups() == good

    keeper.poise("backups", "now", "files")
    good = backups()
    # Each of its four attempts leaves a draft.
    writer = "touch /tmp/busy; while test -e /tmp/busy; do echo torn >>/files/note; sleep 0.05; done"
    home.exec("docker", "exec", "-d", "poise-app-files.home", "sh", "-c", writer)
    fails(site, "has changed while it was saved", "backups", "now", "files")
    inside(site, "files", "rm /tmp/busy")
    keeper.poise("backups", "check")
    check_that_good_ones_count()
    assert len(json.loads(restic("snapshots --json --tag app:files.home"))) == len(good) + 1

    snapshots = stored(site, "snapshots")
    backup = in_background("backups", "now", "files")
    signal_restic(home, "STOP", "rewrite")
    cut_power(site, home)
    backup.kill()
    assert stored(site, "snapshots") > snapshots
    check_that_good_ones_count()


@with_saved_app
def restore_outlasts_a_prune(site, restic):
    """A restore reads again if a prune has rewritten the files of its backup meanwhile, also in the middle of a single file"""
    keeper, home = site["pi1"], site["pi2"]
    inside(site, "files", "head -c 100M /dev/urandom >/files/large")
    keeper.poise("backups", "now", "files")
    change = "for at in $(seq $first 6 99); do echo $$ | dd of=/files/large bs=1M seek=$at conv=notrunc 2>/dev/null; done"
    typed = {"restore": "poise restore files --yes >&2 && poise exec -T files cat /files/large", "dump": "poise restore files --file /files/large"}
    for first, (command, line) in zip((1, 4), typed.items()):
        # So each pack has blobs that only the earlier backup needs.
        digest = inside(site, "files", f"first={first}; {change}; sha256sum </files/large")
        keeper.poise("backups", "now", "files")
        inside(site, "files", "echo later >>/files/large")
        keeper.limit_network("50mbit")
        reader = subprocess.Popen([LAB, "exec", "pi2", "sh", "-c", f"({line}) | sha256sum"], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True)
        process = signal_restic(home, "STOP", command, "awk '/wchar/ { exit $2 < 5e6 }' /proc/$pid/io")
        keeper.limit_network(None)
        packs = stored(site, "data", "-size", "+8M")
        restic("forget --keep-last 1 --group-by host --prune --max-unused 0", lock=True)
        assert len(packs - stored(site, "data")) > 3
        home.exec("kill", "-CONT", process)
        assert reader.communicate()[0].strip() == digest


@with_saved_app
def restore_test_outlasts_docker(site, _):
    """A Docker that doesn't answer for a while is no reason for a restore test to fail"""
    test = in_background("backups", "test", "files")
    running = ("docker", "ps", "-q", "--filter", "label=poise.backup-trial=files.home")
    device, = wait_until("its copy runs", lambda: [each for each in site.devices if each.exec(*running).stdout])
    # For longer than a request to Docker may take.
    device.exec("sh", "-ec", "pid=$(cat /run/docker.pid); kill -STOP $pid; sleep 40; kill -CONT $pid")
    assert test.wait() == 0
    log = device.exec("sh", "-c", "docker logs poise-migrator 2>&1").stdout
    assert "starting the restore test of files.home again" in log, log
    wait_until("no container is left", lambda: not device.exec(*running, "--all").stdout)


@with_saved_app
def restore_test_loses_its_disk(site, _):
    """A disk that goes away in a restore test is not called damaged, and the alert ends when it is back"""
    keeper = site["pi1"]
    inside(site, "files", "head -c 150M /dev/urandom >/files/large")
    keeper.poise("backups", "now", "files")
    keeper.limit_network("50mbit")
    test = in_background("backups", "test", "files")
    has_begun = "awk '/wchar/ { exit $2 < 1e6 }' /proc/$pid/io"
    stop = ("sh", "-c", f"pid=$(pgrep -f '^restic .* restore ') && {has_begun} && kill -STOP $pid && echo $pid")

    def stopped():
        return [(device, pid) for device in site.devices for pid in device.exec(*stop, check=False).stdout.split()]
    (tester, process), = wait_until("a device restores the files", stopped, every=0.02)
    keeper.exec("mv", REPOSITORY, "/mnt/usb/away")
    tester.exec("kill", "-CONT", process)
    keeper.limit_network(None)
    assert test.wait() != 0
    assert "mount it" in chores(site)["trial", "files.home"]["failure"], chores(site)
    wait_until("the backup of the cluster has failed", lambda: chores(site)["backup", "(site)"].get("failure"))
    keeper.exec("mv", "/mnt/usb/away", REPOSITORY)
    keeper.poise("backups", "now")
    wait_until("the test has passed", lambda: not chores(site)["trial", "files.home"].get("failure"))


@fixture.cluster(count=2, LAB_CARD="ext4:4g")
def restore_test_finds_room(site):
    """A restore test that meets a full disk passes when there is room again, and fails if there is none"""
    keeper = site["pi1"]
    up(site, files={"image": IMAGE, "init": True, "command": ["sleep", "9999"], "volumes": ["files:/files"]})
    inside(site, "files", "echo good >/files/note")
    keeper.exec("sh", "-ec", "mkdir -p /mnt/usb; mount -t tmpfs usb /mnt/usb")
    keeper.poise("backups", "add", "pi1:/mnt/usb")
    wait_until("its first test has passed", lambda: chores(site)["trial", "files.home"]["doneAt"])

    def fill(device):
        """It leaves the services some room."""
        device.exec("sh", "-c", f"fallocate -l $(($(df -m --output=avail /var/lib/docker | tail -n 1) - 150))M {FILLER}")

    def waits(device):
        return device.exec("sh", "-c", "docker logs poise-migrator 2>&1").stdout.count("a restore test waits for room")

    for device in site.devices:
        fill(device)
    fails(site, "has no room", "backups", "test", "files")
    for is_on_tester in True, False:
        before = {device: waits(device) for device in site.devices}
        test = in_background("backups", "test", "files")
        tester, *_ = wait_until("it waits", lambda before=before: [each for each in before if waits(each) > before[each]])
        roomy, = (device for device in site.devices if (device is tester) == is_on_tester)
        roomy.exec("rm", FILLER)
        assert test.wait() == 0
        assert not chores(site)["trial", "files.home"].get("failure")
        fill(roomy)


def start_servers(site, outside):
    load(site, "servers", "servers:1", outside.name)
    load(site, "minio", "minio:1", outside.name)
    script = ("mkdir -p /rest /run/sshd; htpasswd -Bbc /rest/.htpasswd ann \"it's secret\"; useradd -m ann; echo ann:sesame-of-ssh | chpasswd; "
              "/usr/sbin/sshd -p 2222; exec restic-rest-server --path /rest --listen :8000")
    outside.exec("docker", "run", "-d", "--name", "servers", "--network", "host", "servers:1", "sh", "-ec", script)
    outside.exec("docker", "run", "-d", "--network", "host", "-e", "MINIO_ROOT_USER=ann", "-e", "MINIO_ROOT_PASSWORD=sesame-of-s3", "-e", "MINIO_UPDATE=off",
                 "-v", "/lib:/lib:ro", "-v", "/lib64:/lib64:ro", "-v", "/s3", "minio:1", "/opt/minio/bin/minio", "server", "/s3")
    for port in (8000, 9000):
        wait_until("the servers answer", lambda port=port: outside.exec("curl", "-s", f"http://localhost:{port}"))


@with_outside_host
def site_from_one_line(site, outside):
    """Backups go to SFTP, S3 and a REST server. After the loss of all devices, the installer and one line bring the apps back"""
    first, host = site["pi1"], outside.address
    start_servers(site, outside)
    sftp, rest = f"sftp://ann@{host}:2222//home/ann/backups", f"rest:http://ann@{host}:8000/home"
    places = {sftp: "sesame-of-ssh\n", f"s3:http://{host}:9000/backups": "ann\nsesame-of-s3\n", rest: "it's secret\n"}
    fails(site, "can't be used", "backups", "add", f"rest:http://{host}:8001/home")
    fails(site, "the command asks for it", "backups", "add", f"rest:http://ann:secret@{host}:8000/home")
    for place, answers in places.items():
        fails(site, "refuses the user or the password", "backups", "add", place, stdin="ann\nwrong-password\n")
        first.poise("backups", "add", place, stdin=answers)
        first.poise("backups", "now")
        first.poise("backups", "remove")
    refusal = first.poise("backups", "add", sftp, stdin="", check=False).stderr
    assert "authorized_keys" in refusal, refusal
    key = re.search(r"restrict ssh-ed25519 .*", refusal)[0]
    outside.exec("docker", "exec", "servers", "sh", "-ec", f"mkdir /home/ann/.ssh; echo '{key}' >/home/ann/.ssh/authorized_keys")
    first.poise("backups", "add", sftp, stdin="")
    first.poise("backups", "remove")
    plain_restic(outside, f"RESTIC_PASSWORD=other RESTIC_REPOSITORY='rest:http://ann:it%27s%20secret@{host}:8000/other'", "restic init")
    fails(site, "another cluster or program", "backups", "add", f"rest:http://ann@{host}:8000/other", stdin=places[rest])

    line = first.poise("backups", "add", rest, stdin=places[rest]).stdout.strip()
    start_databases(site)
    start_with_single_file(site)
    first.poise("configure", "--address", f"{site.network}.100", "--time-zone", "Europe/Berlin")
    seen = ""
    with subprocess.Popen([LAB, "exec", "pi1", "poise", "backups", "now"], stdin=subprocess.DEVNULL) as command:
        while command.poll() is None:
            seen += first.exec("ps", "-eww", "-o", "args").stdout
    assert command.returncode == 0 and "restic" in seen
    seen += "".join(device.exec("sh", "-c", "docker logs poise-migrator 2>&1; docker logs poise-planner 2>&1").stdout for device in site.devices)
    seen += first.poise("backups", "--json").stdout + first.get("planner", "/care") + first.poise("events", "--until", "0s", check=False).stdout
    assert not re.search("|".join(["sesame", "s secret", *re.findall("[0-9a-f]{64}", line)]), seen)
    assert "app:db.home" in plain_restic(outside, line, "restic snapshots")

    site.lab("down", "pi1", "pi2", "pi3")
    site.lab("boot", "pi1")
    site.devices = site.devices[:1]
    began = time.monotonic()
    with tempfile.TemporaryDirectory(dir="/var/tmp") as folder:
        write_run_file(os.path.join(folder, "poise.run"), "dev", images_archive())
        with open(os.path.join(folder, "poise.run"), "rb") as file:
            subprocess.run([LAB, "exec", "pi1", "sh", "-c", "cat >/root/poise.run && sh /root/poise.run --yes --name new </dev/null"], stdin=file, check=True)
    fails(site, "a character of it is wrong", "restore", "--site", "--yes", stdin=line[:-8] + "0" * 8)
    first.poise("restore", "--site", "--yes", stdin=line, timeout=900)
    print(f"from an empty device to running apps: {time.monotonic() - began:.0f} s", file=sys.stderr, flush=True)
    check_postgres(site, "db")
    assert inside(site, "notes", "cat /first/note; echo $SECRET; test $(cat /tmp/began) -gt 0; ls /cache") == "early\nhunter2"
    assert inside(site, "single", "cat /tmp/first") == "changed"
    told = first.poise("configure").stdout
    assert "Europe/Berlin" in told and f"{site.network}.100" in told, told
    first.poise("restore", "--site", "--yes", stdin=line)
    first.poise("backups", "now")


TESTS = [backups_and_restores, backups_on_bad_days, prune_waits_for_backups, failed_backups_do_not_count,
         restore_outlasts_a_prune, restore_test_outlasts_docker, restore_test_loses_its_disk, restore_test_finds_room, site_from_one_line]

"""What the cluster does for apps without labels when devices fail, judged by what their clients were told."""

import itertools
import json
import os
import signal
import time
from concurrent.futures import ThreadPoolExecutor

import _search_path  # noqa: F401
import fixture
from counting_client import CountingClient
from emulated_site import wait_until
from site_address import IMAGE, ask, cut_power, switch_on, talking, with_outside_host

PORT = 9780
APP = "ledger.shop"
OFF = {"poise.protect": "off"}
#: A shorter one is no event.
OUTAGE_SECONDS = 70
#: By so many seconds the time of an event may be wrong.
TOLERANCE = 5
#: The mailer is silent if none of its datagrams arrives for longer.
SILENCE_SECONDS = 3

#: Commits a row for each line but `count`, and answers with the number of rows, as Redis answers INCR.
#: The answer to `place` also has the inode of the database, which a move changes.
LEDGER = r"""
import os, socketserver, sqlite3, sys, threading
lock = threading.Lock()
db = sqlite3.connect(sys.argv[1], isolation_level=None, check_same_thread=False)
db.executescript("pragma journal_mode=wal; pragma synchronous=full; create table if not exists t (v)")
class Handler(socketserver.StreamRequestHandler):
    def handle(self):
        for line in self.rfile:
            with lock:
                if line != b"count\n":
                    db.execute("insert into t values (randomblob(100))")
                rows = db.execute("select count(*) from t").fetchone()[0]
            place = b" %d" % os.stat(sys.argv[1]).st_ino if line == b"place\n" else b""
            self.wfile.write(b":%d%s\r\n" % (rows, place))
socketserver.ThreadingTCPServer(("", 6379), Handler).serve_forever()
"""
#: Adds rows until another device answers, and then prints how many are confirmed.
UNTIL_MOVED = """
import socket, sys, time
link = socket.create_connection((sys.argv[1], int(sys.argv[2])), 300).makefile("rw")
def add():
    print("place", file=link, flush=True)
    return link.readline().split()
first = add()[1]
print("connected")
while (answer := add())[1] == first:
    time.sleep(0.02)
print(answer[0][1:])
"""
#: Sends five numbered datagrams a second, each with the ID of this instance.
MAILER = """
import contextlib, itertools, os, socket, sys, time
instance, link = os.urandom(4).hex(), socket.socket(type=socket.SOCK_DGRAM)
for number in itertools.count():
    with contextlib.suppress(OSError):
        link.sendto(f"{instance} {number}".encode(), (sys.argv[1], int(sys.argv[2])))
    time.sleep(0.2)
"""
#: For each line of input it prints all datagrams so far.
MAILBOX = """
import json, select, socket, sys, time
server, mails = socket.socket(type=socket.SOCK_DGRAM), []
server.bind(("", int(sys.argv[1])))
while True:
    if server in select.select([server, sys.stdin], [], [])[0]:
        instance, number = server.recv(99).decode().split()
        mails.append({"instance": instance, "number": int(number), "time": time.time()})
    elif sys.stdin.readline():
        print(json.dumps(mails))
    else:
        break
"""


def service(*command, **more):
    return {"image": IMAGE, "command": command, "stop_signal": "SIGKILL", **more}


def ledger(path="/data/ledger.db", volumes=("data:/data",), **more):
    return service("python3", "-c", LEDGER, path, restart="unless-stopped", ports=[f"{PORT}:6379"], volumes=volumes,
                   **more)


def up(site, on, **services):
    """The balancer moves nothing afterwards."""
    site["pi1"].poise("configure", "--margin-ppm", "1000000")
    project = {"name": "shop", "services": services, "volumes": {"data": {}}}
    site["pi1"].poise("up", "-", "--on", on, stdin=json.dumps(project))


def status(site, app=APP):
    return site.apps(fixture.alive(site))[app]


def wait_for_sync(site):
    """Returns the device of the standby."""
    return site[wait_until("the ledger has a standby in sync", lambda: next(
        (copy["node"] for copy in status(site)["copies"] if copy.get("isCurrent")), None))]


def rows(client, device, line="count"):
    """What the ledger answers at this device's port, once it does."""
    answer = wait_until("the ledger answers", lambda: ask(client, "tcp", device.address, PORT, line))
    return int(answer[0].removeprefix(":"))


def findings(device):
    """Those of doctor, by their IDs."""
    return {entry.get("id"): entry for entry in json.loads(device.poise("doctor", "--json", check=False).stdout)}


@with_outside_host
def data_fails_over_by_default(site, outside):
    """SQLite without a label fails over with each confirmed row, and then goes on alone on the last of three devices"""
    up(site, "pi1", ledger=ledger())
    source, standby = site["pi1"], wait_for_sync(site)
    third = next(device for device in site.devices if device not in (source, standby))
    assert f"{standby.name}, in sync" in source.poise("ps").stdout
    with CountingClient(outside, PORT, answer_timeout=2, pause=0.05, address=standby.address) as client:
        assert wait_for_sync(site) is standby
        cut_power(site, source)
        client.wait_for_writes()
        client.check()
        assert fixture.where(site, APP) == standby.name and f"lost-writes/{APP}" not in findings(standby)

        wait_until("the third device follows by snapshots", lambda: [(third.name, False)] == [
            (copy["node"], bool(copy.get("isCurrent"))) for copy in status(site)["copies"]])
        cut_power(site, third)
        wait_until("the cluster has no quorum", lambda: fixture.quorum_warning(standby))
        client.wait_for_writes()

        switch_on(site, source, third)
        wait_for_sync(site)
        client.wait_for_writes()
        client.check()
    fixture.single_copy(site, APP)


@with_outside_host
def move_loses_no_write(site, outside):
    """The target of a move loses its power right after its first answer. An app without a standby has that row, too"""
    source, target = site["pi1"], site["pi2"]
    up(site, source.name, ledger=ledger(labels=OFF))
    rows(outside, source)
    power = int(target.status()["pid"])
    with talking(outside, UNTIL_MOVED, source.address, PORT) as next_line, ThreadPoolExecutor(1) as pool:
        assert next_line("") == "connected\n"
        pool.submit(source.poise, "move", APP, target.name, check=False)
        confirmed = int(next_line(""))
        # The command `lab` would take too long.
        os.kill(power, signal.SIGKILL)
        site.lab("down", "--keep", target.name)
        switch_on(site, target)
    assert rows(outside, source) >= confirmed
    assert f"lost-writes/{APP}" not in findings(source)
    fixture.single_copy(site, APP)


@with_outside_host
def moving_app_fails_over(site, outside):
    """The source of a move loses its power. The app goes on from its standby without waiting for the move's deadline"""
    up(site, "pi1", ledger=ledger())
    source, standby = site["pi1"], wait_for_sync(site)
    target = next(device for device in site.devices if device not in (source, standby))
    standby.poise("configure", "--move-deadline-ms", "600000")
    with CountingClient(outside, PORT, answer_timeout=2, pause=0.05, address=standby.address) as client:
        assert wait_for_sync(site) is standby
        # So the move can't end before the power cut.
        target.exec("docker", "pause", "poise-migrator")
        with ThreadPoolExecutor(1) as pool:
            pool.submit(standby.poise, "move", APP, target.name, check=False)
            wait_until("the move is ordered", lambda: status(site)["phase"] == "moving", every=0.1)
            cut_power(site, source)
            client.wait_for_writes()
            target.exec("docker", "unpause", "poise-migrator")
        client.check()
    assert fixture.where(site, APP) == standby.name and f"lost-writes/{APP}" not in findings(standby)


@with_outside_host
def old_instance_spares_the_standby(site, outside):
    """After a partition, the replaced instance ends without a write into the files that its device uses again"""
    old = site["pi1"]
    script = 'trap "touch /data/farewell; exit" TERM; python3 -c "$$0" /data/ledger.db & wait'
    up(site, old.name, ledger=ledger() | {"command": ["sh", "-c", script, LEDGER], "stop_signal": "SIGTERM"})
    standby = wait_for_sync(site)
    instance = old.exec("docker", "inspect", "--format", "{{.Id}}", f"poise-app-{APP}").stdout.strip()
    confirmed = rows(outside, standby, "add")
    for other in site.devices[1:]:
        site.lab("cut", old.name, other.name)
    wait_until("the standby has taken over", lambda: APP in standby.running_apps())
    assert rows(outside, standby, "add") > confirmed
    wait_until("the old device doubts its own list", lambda: "may be out of date" in old.poise("ps").stderr)
    assert "may be out of date" not in standby.poise("ps").stderr
    site.lab("heal")
    wait_until("the old files are set aside", lambda: old.exec(
        "sh", "-c", "find /var/lib/docker/poise-* -name ledger.db", check=False).stdout)
    assert instance not in old.exec("docker", "ps", "--quiet", "--no-trunc").stdout

    wait_for_sync(site)
    standby.poise("move", APP, old.name)
    assert rows(outside, old) > confirmed
    assert "farewell" not in old.poise("exec", APP, "ls", "/data").stdout


@with_outside_host
def only_servers_start_elsewhere(site, outside):
    """Without a restart policy a server fails over, and a job doesn't. A database in a container waits for its rows"""
    seat, lost = site["pi1"], site["pi2"]

    def has_noticed():
        """migrator tells the cluster within seconds which app listens, and which has a database."""
        awaited = {app["specification"]["name"]: app.get("awaitedFindings", [])
                   for app in json.loads(lost.get("planner", "/placement/latest"))["apps"]}
        return "listening" not in awaited["server.shop"] and "layer-database" not in awaited[APP]

    def waits(app, words):
        wait_until(f"{app} waits", lambda: f"waits for {lost.name}, {words}" in status(site, app)["reason"])

    up(site, lost.name, job=service("sh", "-c", "echo begun; exec sleep infinity"), server=service("counter"),
       ledger=ledger("/opt/ledger.db", volumes=()))
    confirmed = rows(outside, seat, "add")
    wait_until("the cluster knows what the apps do", has_noticed)
    cut_power(site, lost)
    wait_until("the server runs elsewhere", lambda: fixture.where(site, "server.shop") != lost.name)
    waits("job.shop", "because its restart policy is no")
    waits(APP, "which has its database /opt/ledger.db in the container")

    switch_on(site, lost)
    assert rows(outside, seat) >= confirmed and fixture.where(site, APP) == lost.name
    wait_until("the job has ended with its device", lambda: status(site, "job.shop")["state"] == "failed")
    assert not site.copies("job.shop") and seat.poise("logs", "job.shop").stdout.count("begun") == 1


@with_outside_host
def outside_hears_one_instance(site, outside):
    """A mailer is heard through restarts of Poise, never twice in a partition, and alone only after `unfence`"""
    app, home = "mailer.shop", site["pi1"]

    def mails(since=0):
        return [mail for mail in json.loads(next_line()) if mail["time"] > since]

    def senders(since=0):
        """The instances in the order in which they were heard. One that was interrupted is there again."""
        return [instance for instance, _ in itertools.groupby(mail["instance"] for mail in mails(since))]

    def wait_for_mails(count=25):
        began = time.time()
        wait_until(f"{count} more datagrams arrive", lambda: len(mails(began)) >= count)

    def wait_for_fences():
        wait_until("all devices have confirmed their fences", lambda: all(
            device.fence_session() and not device.owes_fence() for device in site.devices))

    with talking(outside, MAILBOX, PORT) as next_line:
        mailer = service("python3", "-c", MAILER, outside.address, str(PORT), restart="unless-stopped")
        up(site, home.name, mailer=mailer)
        wait_for_mails(5)
        [old] = senders()

        began = mails()[-1]["time"]
        for name in ("gossip", "planner", "migrator"):
            home.exec("docker", "restart", f"poise-{name}")
            wait_until(f"{name} is back", lambda name=name: home.get(name, "/health") and home.height())
            home.wait_for_blocks("its device takes part again", 2)
            wait_for_fences()
        wait_for_mails()
        times = [began, *(mail["time"] for mail in mails(began))]
        gap = max(later - earlier for earlier, later in itertools.pairwise(times))
        assert senders() == [old] and gap <= SILENCE_SECONDS, (senders(), gap)

        for other in site.devices[1:]:
            site.lab("cut", home.name, other.name)
        new = wait_until("another instance is heard", lambda: next((each for each in senders() if each != old), None))
        wait_for_mails()
        assert senders() == [old, new] and app in home.running_apps(), senders()
        site.lab("heal")
        wait_until("all devices are back", lambda: all(
            node["present"] for device in site.devices for node in device.nodes()))
        wait_for_fences()
        fixture.single_copy(site, app)
        wait_for_mails()
        # The app may return to the instance that has its memory.
        history = senders()
        assert history in ([old, new], [old, new, old]), history

        last = site[fixture.where(site, app)]
        others = [device for device in site.devices if device is not last]
        for power in [int(device.status()["pid"]) for device in others]:
            os.kill(power, signal.SIGKILL)
        site.lab("down", "--keep", *(device.name for device in others))
        wait_until("the mailer is silent", lambda: not mails(time.time() - SILENCE_SECONDS))
        silent = time.time()
        wait_until("doctor names the way out", lambda: "poise unfence" in " ".join(
            last.poise("doctor", check=False).stdout.split()), every=2)
        assert not mails(silent) and app in last.running_apps(), mails(silent)
        last.poise("unfence")
        wait_for_mails(5)
        assert senders() == history, (history, senders())


@fixture.cluster(count=3)
def risks_and_outages_are_told(site):
    """Doctor warns of data without a standby or a backup. The events have an outage, and the right times after it"""
    seat = site["pi1"]

    def events(since, words):
        lines = seat.poise("events", "--since", "1h", "--until", "0s", "--json").stdout.splitlines()
        return [event for event in map(json.loads, lines) if event["time"] / 1000 > since and words in event["text"]]

    up(site, seat.name, ledger=ledger(labels=OFF))
    assert wait_until("doctor warns", lambda: findings(seat)["unprotected/site"], every=3)["isWarning"]
    told = " ".join(seat.poise("doctor").stdout.split())
    assert f"the data of {APP} has neither a standby nor a backup" in told and "All is well" not in told, told

    site.lab("down", "--keep", *(device.name for device in site.devices))
    cut = time.time()
    time.sleep(OUTAGE_SECONDS)
    switch_on(site, *site.devices)
    wait_until("the outage is an event", lambda: events(cut, "the cluster was down for"))
    fixture.single_copy(site, APP)
    loss = wait_until("the loss of its memory is noted", lambda: status(site).get("memoryLoss"))
    assert cut + OUTAGE_SECONDS <= loss["time"] / 1000 <= time.time() + TOLERANCE, (cut, loss)

    began = time.time()
    seat.poise("stop", APP)
    ended = time.time()
    stop, *_ = wait_until("the stop is an event", lambda: events(cut, f"stop {APP}"))
    since = json.loads(seat.poise("explain", APP, "--json").stdout)["since"]
    for told in (stop["time"], since):
        assert began - TOLERANCE <= told / 1000 <= ended + TOLERANCE, (began, stop, since, ended)


TESTS = [data_fails_over_by_default, move_loses_no_write, moving_app_fails_over, old_instance_spares_the_standby,
         only_servers_start_elsewhere, outside_hears_one_instance, risks_and_outages_are_told]

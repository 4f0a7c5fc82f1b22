"""`poise.protect: always` beyond a lone app with a volume, judged by what its clients were told.

The apps run on pi1 and have their standby on pi2. The operator and the clients are on pi3.
"""

import contextlib
import json
import time

import _search_path  # noqa: F401
import card_site
import fixture
from counting_client import CountingClient
from emulated_site import wait_until

IMAGE = "poise/demo:dev"
PORT = 9760
MIGRATOR_PORT = 7701
BALLAST = 200 * 2**20
#: A line of /proc/PID/io.
FROM_DISK = "read_bytes"
STICK = "/dev/ttyUSB0"
#: An emulated device has no nft of its own.
NFT = "docker exec poise-migrator nft"
#: Answers each line as Redis answers INCR. It keeps the count in a file, or asks the socket of another counter.
COUNTER = """
import os, socket, socketserver, sqlite3, sys, threading
way, path, *sockets = sys.argv[1:]
lock = threading.Lock()
if way in ("wal", "delete"):
    db = sqlite3.connect(path, isolation_level=None, check_same_thread=False)
    db.executescript(f"pragma journal_mode={way}; pragma synchronous=extra; create table if not exists t (v)")

def count():
    if way == "relay":
        with socket.socket(socket.AF_UNIX) as other:
            other.connect(path)
            other.sendall(b"\\n")
            return int(other.recv(99)[1:])
    return db.execute("insert into t values (randomblob(100))").lastrowid

class Handler(socketserver.StreamRequestHandler):
    def handle(self):
        for _ in self.rfile:
            with lock:
                self.wfile.write(b":%d\\r\\n" % count())

for name in sockets:
    if os.path.exists(name):
        os.unlink(name)
    threading.Thread(target=socketserver.ThreadingUnixStreamServer(name, Handler).serve_forever).start()
socketserver.ThreadingTCPServer(("", 6379), Handler).serve_forever()
"""

on_cards = fixture.cluster(**card_site.differences("ext4:8g"), POISE_PATHS=f"{STICK},/run/db")


def service(command, *volumes, **more):
    return {"image": IMAGE, "command": command, "restart": "always", "stop_grace_period": "1s", "volumes": list(volumes),
            "labels": {"poise.protect": "always"}, "deploy": {"placement": {"constraints": ["node.hostname != pi3"]}}} | more


def counter(arguments, *volumes, port=PORT, **more):
    return service(f"python3 /counter.py {arguments}", "./counter.py:/counter.py:ro", *volumes, ports=[f"{port}:6379"], **more)


def shell(device, script, **options):
    return device.exec("sh", "-ec", f"mkdir -p /root/bank; cd /root/bank; {script}", **options)


def up(device, **services):
    shell(device, "cat >counter.py; poise configure --margin-ppm 1000000 || true", stdin=COUNTER)
    project = {"services": services, "volumes": {"accounts": {}, "savings": {}}}
    return shell(device, "cat >compose.yaml; poise up --on pi1", stdin=json.dumps(project))


def status(site, name):
    return site.apps(site["pi3"])[f"{name}.bank"]


def standby(site, name):
    """The device that has all confirmed writes, by `poise ps`."""
    return next((copy["node"] for copy in status(site, name)["copies"] if copy.get("isCurrent")), None)


def wait_for_sync(site, *names, on="pi2"):
    wait_until(f"{on} is in sync", lambda: all(standby(site, name) == on for name in names))


@contextlib.contextmanager
def counting(device, apps=1):
    """A client for each app. At the end the apps must answer again, and have all that they have confirmed."""
    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(CountingClient(device, PORT + index, pause=0.05)) for index in range(apps)]
        yield clients
        for client in clients:
            client.wait_for_writes()
            client.check()


def lose(site, name, clients):
    for client in clients:
        client.wait_for_writes()
    site[name].go_dark()


def bytes_read(device, figure="rchar"):
    return int(shell(device, f"grep {figure} /proc/{device.pid('poise-migrator')}/io").stdout.split()[1])


def assert_silent(*clients):
    """An answer may still be on its way. A client that isn't held back gets ten in this time."""
    before = [client.tally.confirmed for client in clients]
    time.sleep(2)
    answers = [client.tally.confirmed - count for client, count in zip(clients, before, strict=True)]
    assert max(answers) <= 1, f"{answers} writes were confirmed without the standby"


@contextlib.contextmanager
def stalled_migrator(device):
    pid = str(device.pid("poise-migrator"))
    device.exec("kill", "-STOP", pid)
    yield
    device.exec("kill", "-CONT", pid)


@on_cards
def always_with_single_files(site):
    """Single mounted files and their journals come through a move, an update and a failover."""
    shell(site["pi3"], "touch plain.db wal.db; chown 70:71 wal.db; chmod 640 wal.db")
    shell(site["pi1"], "mkdir -p /srv/apps; touch /srv/apps/wal.db")
    services = {
        "plain": counter("delete /opt/app.db", "./plain.db:/opt/app.db"),
        # /lib is a symbolic link in the image.
        "logged": counter("wal /lib/app.db", "./wal.db:/lib/app.db", port=PORT + 1),
        "bound": counter("wal /opt/app.db", "/srv/apps/wal.db:/opt/app.db", port=PORT + 2),
    }
    up(site["pi3"], **services)
    with counting(site["pi3"], len(services)) as clients:
        for source, target in (("pi1", "pi2"), ("pi2", "pi1")):
            wait_for_sync(site, "logged", on=target)
            site["pi3"].poise("move", "logged.bank", target)
            wait_for_sync(site, "logged", on=source)
        services["plain"]["environment"] = {"VERSION": "2"}
        up(site["pi3"], **services)
        wait_for_sync(site, *services)
        lose(site, "pi1", clients)
    assert site["pi3"].poise("exec", "logged.bank", "stat", "-c", "%u:%g %a", "/lib/app.db").stdout.strip() == "70:71 640"
    # pi1 still has the containers with the older files.
    with counting(site["pi3"], len(services)) as clients:
        site.lab("boot", "pi1")
        wait_for_sync(site, *services, on="pi1")
        lose(site, "pi2", clients)


@on_cards
def always_beside_failing_apps(site):
    """Another user of the volume can't start, before the failover or in it. The database has all its writes."""
    shell(site["pi1"], f"mknod {STICK} c 1 3")
    up(site["pi3"],
       db=counter("wal /data/app.db", "accounts:/data"),
       collector=service("sleep infinity", "accounts:/data", devices=[STICK]),
       vault=counter("wal /data/app.db", "savings:/data", port=PORT + 1),
       meter=service("sleep infinity", "savings:/data", devices=[STICK]))
    with counting(site["pi3"], 2) as clients:
        wait_for_sync(site, "db", "collector", "vault", "meter")
        shell(site["pi1"], f"rm {STICK}; kill -9 {site['pi1'].pid('poise-app-collector.bank')}")
        wait_until("the collector has lost its device", lambda: status(site, "collector")["phase"] == "pending")
        assert not standby(site, "collector")
        wait_for_sync(site, "db", "vault", "meter")
        lose(site, "pi1", clients)


@on_cards
def always_after_a_stop(site):
    """Two users of a volume are stopped, and their device is lost for good. They start from their standby."""
    up(site["pi3"], db=counter("wal /data/app.db", "accounts:/data"), worker=service("sleep infinity", "accounts:/data"))
    wait_for_sync(site, "db", "worker")
    with counting(site["pi3"]) as (client,):
        pass
    client.thread.join()
    shell(site["pi3"], "poise stop")
    site["pi1"].go_dark()
    shell(site["pi3"], "poise dismiss pi1 --yes; poise start")
    answer = wait_until("it answers", lambda: site["pi3"].poise("exec", "db.bank", "python3", "-c", (
        "import sqlite3; print(*sqlite3.connect('/data/app.db').execute('select count(*) from t').fetchone())")).stdout)
    assert int(answer) >= client.tally.count


@on_cards
def always_after_down(site):
    """The data keeps its standby without any app. Its device fails, and a service with a new name has all writes."""
    database = counter("wal /data/app.db", "accounts:/data")
    up(site["pi3"], db=database, worker=service("sleep infinity", "accounts:/data"))
    wait_for_sync(site, "db", "worker")
    with counting(site["pi3"]) as (client,):
        pass
    client.thread.join()
    shell(site["pi3"], "poise down")
    wait_until("pi2 has the data at rest", lambda: [True, True] == [
        copy.get("isOfRest") for row in json.loads(shell(site["pi3"], "poise volumes --json").stdout)["data"]
        for copy in row["copies"]])
    site["pi1"].go_dark()
    wait_until("pi1 is absent", lambda: any(node["absent"] for node in site["pi3"].nodes()))
    project = {"services": {"ledger": database}, "volumes": {"accounts": {}}}
    shell(site["pi3"], "cat >compose.yaml; poise up --detach", stdin=json.dumps(project))
    answer = wait_until("the new service answers", lambda: site["pi3"].poise("exec", "ledger.bank", "python3", "-c", (
        "import sqlite3; print(*sqlite3.connect('/data/app.db').execute('select count(*) from t').fetchone())")).stdout, 300)
    assert int(answer) >= client.tally.count
    assert "ledger.bank lacks any writes" in shell(site["pi3"], "poise ps 2>&1").stdout
    shell(site["pi3"], "poise down --volumes")
    wait_until("no standby is left", lambda: not shell(site["pi2"], "ls /var/lib/docker/poise-copies").stdout)


@on_cards
def always_through_firewall_reloads(site):
    """No answer leaves while a reload of the firewall has removed Poise's rules, and the rules come back."""
    pi1 = site["pi1"]
    database = counter("wal /data/app.db", "accounts:/data")
    up(site["pi3"], db=database)
    wait_for_sync(site, "db")
    # These connections need no address translation, so they would outlast the rules.
    address = status(site, "db")["address"]
    local, remote = (CountingClient(device, 6379, pause=0.05, address=address) for device in (pi1, site["pi3"]))
    with local, remote:
        for reload in ("printf '*raw\\nCOMMIT\\n' | iptables-restore", f"{NFT} flush ruleset"):
            with stalled_migrator(pi1):
                shell(pi1, reload)
                assert_silent(local, remote)
            local.wait_for_writes()
            remote.wait_for_writes()
        # A table that is made anew gets another handle, and the kernel drops all held packets then.
        tables = f"{NFT} --handle list ruleset | grep '^table .* poise'"
        before = shell(pi1, tables).stdout
        shell(pi1, f"{NFT} flush chain ip poise published; iptables -t raw -F")
        wait_until("all rules are back", lambda: "dnat" in shell(pi1, f"{NFT} list chain ip poise published").stdout)
        assert shell(pi1, tables).stdout == before
        up(site["pi3"], db=database | {"labels": {"poise.protect": "off"}})
        local.wait_for_writes()
        remote.wait_for_writes()
    assert not shell(pi1, "ip xfrm policy").stdout


@on_cards
def always_through_a_socket(site):
    """An app without the label passes on what it hears through a Unix socket, so its packets wait as well."""
    for device in site.devices:
        shell(device, "mkdir -p /run/db")
    done = up(site["pi3"],
              db=counter("wal /data/app.db /run/db/socket", "accounts:/data", "/run/db:/run/db", port=PORT + 1),
              web=counter("relay /run/db/socket", "/run/db:/run/db", labels={}))
    assert "can't hold back what db.bank tells programs of the host or hardware through /run/db" in done.stderr
    with counting(site["pi3"]) as clients:
        wait_for_sync(site, "db")
        with stalled_migrator(site["pi2"]):
            assert_silent(*clients)
        wait_for_sync(site, "db")
        lose(site, "pi1", clients)


@on_cards
def always_names_a_socket_of_the_host(site):
    """An app that programs of the host can reach by a Unix socket waits for its device, unless a label allows a loss.

    One of the two gives its socket a relative path.
    """
    sockets = {"db": "/srv/apps/db/socket", "vault": "/srv/apps/vault/socket"}
    allowed = {"poise.protect": "always", "poise.failover": "10s"}
    up(site["pi3"], db=counter("wal /data/app.db /data/socket", "/srv/apps/db:/data"),
       vault=counter("wal app.db socket", "/srv/apps/vault:/data", working_dir="/data", port=PORT + 1, labels=allowed))
    with counting(site["pi3"], 2) as clients:
        for path in sockets.values():
            wait_until(f"ps names {path}", lambda p=path: f"in sync except for clients of {p}" in site["pi3"].poise("ps").stdout)
        assert f"confirmed through {sockets['db']}" in site["pi3"].poise("doctor", check=False).stdout
        lose(site, "pi1", clients)
        wait_until("vault has failed over",
                   lambda: f"may lack writes that it confirmed through {sockets['vault']}" in status(site, "vault")["reason"])
        assert "volumes bring-back vault.bank --on pi1" in site["pi3"].poise("doctor", check=False).stdout
        assert "waits for pi1, because its standby may lack writes" in status(site, "db")["reason"]
        site.lab("boot", "pi1")
    assert status(site, "db")["node"] == "pi1"


@on_cards
def always_on_a_full_standby(site):
    """A standby on a nearly full card moves to a device with room. If it can't, it keeps what it has confirmed."""
    def leave_free(megabytes):
        shell(site["pi2"], "cd /var/lib/docker; rm -f filler; "
                           f"fallocate -l $(($(df -m --output=avail . | tail -1) - {megabytes}))M filler")

    services = {"db": counter("wal /data/app.db", "accounts:/data"),
                "vault": counter("wal /data/app.db", "savings:/data", port=PORT + 1)}
    up(site["pi3"], **services)
    wait_for_sync(site, *services)
    del services["vault"]["deploy"]
    up(site["pi3"], **services)
    with counting(site["pi3"], 2) as clients:
        leave_free(550)
        wait_until("the full standby is not in sync", lambda: not standby(site, "db"))
        wait_for_sync(site, "vault", on="pi3")
        shell(site["pi2"], "rm /var/lib/docker/filler")
        wait_for_sync(site, "db")
        clients[0].wait_for_writes()
        leave_free(680)
        lose(site, "pi1", clients)


@on_cards
def always_with_new_images(site):
    """An app fails over right after an update to an image that only its device had, and with a volume of its image."""
    pi1 = site["pi1"]
    build = "mkdir -p ../image; cd ../image; head -c 60M /dev/urandom >new; cat >Dockerfile; docker build -q -t {} ."
    shell(site["pi3"], build.format("with-volume"), stdin=f"FROM {IMAGE}\nVOLUME /data\n")
    shell(pi1, build.format("larger"), stdin=f"FROM {IMAGE}\nCOPY new /\n")
    services = {"db": counter("wal /data/app.db", "accounts:/data"),
                "vault": counter("wal /data/app.db", port=PORT + 1, image="with-volume")}
    up(site["pi3"], **services)
    with counting(site["pi3"], 2) as clients:
        wait_for_sync(site, *services)
        pi1.limit_network("40mbit")
        services["db"]["image"] = "larger"
        up(pi1, **services)
        wait_for_sync(site, *services)
        lose(site, "pi1", clients)


@on_cards
def always_after_migrator_restarts(site):
    """A standby is in sync again without reading large files that rest, and gets one that changed unwatched."""
    pi1, megabytes = site["pi1"], 200
    in_app = "docker exec -w /data poise-app-db.bank sh -ec"
    up(site["pi3"], db=counter("wal /data/app.db", "accounts:/data"))
    shell(pi1, f"{in_app} 'head -c {megabytes}m /dev/urandom >film; head -c 5m /dev/urandom >photo; sync'")
    with counting(site["pi3"]) as clients:
        wait_for_sync(site, "db")
        wait_until("the files rest", lambda: shell(pi1, f"{in_app} 'find photo -mmin +1'").stdout, 300)
        shell(pi1, f"docker stop poise-migrator; {in_app} 'cp -p photo /tmp; echo edit 1<>photo; touch -r /tmp/photo photo'")
        digests = shell(pi1, f"docker start poise-migrator >&2; {in_app} 'md5sum film photo'").stdout
        clients[0].wait_for_writes()
        wait_for_sync(site, "db")
        assert bytes_read(site["pi1"]) < megabytes * 2**20 // 2
        lose(site, "pi1", clients)
    assert shell(site["pi2"], f"{in_app} 'md5sum film photo'").stdout == digests


@contextlib.contextmanager
def busy_database(site, *others, **more):
    """A large file on pi1 that is written all the time. The other apps write to the same volume."""
    def query(sql):
        connection = "sqlite3.connect('/data/db', 600, isolation_level=None)"
        program = f"import sqlite3; print({connection}.execute('{sql}').fetchall())"
        return site["pi3"].poise("exec", "db.bank", "python3", "-c", program).stdout

    names = ["db", *others]
    up(site["pi3"], **{name: counter(f"delete /data/{name}", "accounts:/data", port=PORT + index, **more)
                       for index, name in enumerate(names)})
    query(f"create table ballast as select randomblob({BALLAST})")
    with counting(site["pi3"], len(names)) as clients:
        for client in clients:
            client.wait_for_writes()
        wait_until("the standby has the file", lambda: all(standby(site, name) for name in names))
        yield clients
    assert "'ok'" in query("pragma integrity_check")


@contextlib.contextmanager
def staying_in_sync(site, clients, slow):
    """A comparison of the database would take 20 s on the device `slow`. A lost standby is given up much sooner."""
    def lapses():
        return site["pi3"].poise("events", "--since", "24h", "--until", "0s").stdout.count("without a standby")

    drop_from_cache(site[slow])
    site.lab("card", slow, "speed", "10")
    before = lapses()
    yield
    for client in clients:
        client.wait_for_writes()
    assert lapses() == before
    site.lab("card", slow, "speed", "0")


def drop_from_cache(device):
    """Rounds read whole folios from the cache again and again, so only the disk's figure shows a comparison."""
    drop = "-exec sync {} ';' -exec dd if={} iflag=nocache count=0 ';'"
    shell(device, f"find /var/lib/docker/volumes /var/lib/docker/poise-copies -name db {drop} || true")


@on_cards
def always_moves_a_busy_file(site):
    """A large database that is written all the time moves to its standby and to a third device, and stays in sync."""
    with busy_database(site, deploy={}) as clients:
        first = standby(site, "db")
        third = "pi3" if first == "pi2" else "pi2"
        for target in (first, third):
            before = bytes_read(site["pi1"], FROM_DISK)
            with staying_in_sync(site, clients, slow="pi1"):
                site["pi3"].poise("move", "db.bank", target)
            assert standby(site, "db") == "pi1"
            assert bytes_read(site["pi1"], FROM_DISK) - before < BALLAST // 2
        if third == "pi3":
            site["pi3"].poise("move", "db.bank", "pi2")
        lose(site, "pi2", clients)


@on_cards
def always_stays_in_sync_through_a_drain(site):
    """A drain takes two apps with one large volume to a third device, so that both keep their standby."""
    with busy_database(site, "worker", deploy={}) as clients:
        first = standby(site, "db")
        with staying_in_sync(site, clients, slow=first):
            site["pi3"].poise("drain", "pi1")
        assert {standby(site, "db"), standby(site, "worker")} == {first}
        assert status(site, "db")["node"] not in ("pi1", first)


@on_cards
def always_restarts_beside_a_busy_file(site):
    """A restart of migrator on either device compares no large file. After a crash, clients wait for the comparison."""
    with busy_database(site) as clients:
        drop_from_cache(site["pi1"])
        with staying_in_sync(site, clients, slow="pi2"):
            shell(site["pi1"], "docker restart poise-migrator")
        shell(site["pi2"], "docker restart poise-migrator")
        clients[0].wait_for_writes()
        wait_for_sync(site, "db")
        for name in ("pi1", "pi2"):
            assert bytes_read(site[name], FROM_DISK) < BALLAST // 2, name
        with staying_in_sync(site, clients, slow="pi2"):
            site["pi1"].kill_service("migrator")
        lose(site, "pi1", clients)


@on_cards
def always_replaces_its_standby(site):
    """A standby that gets no more writes is replaced, although its device answers. A database in the layer is named."""
    services = {"db": counter("wal /data/app.db", "accounts:/data"),
                "vault": counter("wal /opt/app.db", "savings:/data", port=PORT + 1)}
    up(site["pi3"], **services)
    wait_for_sync(site, *services)
    del services["db"]["deploy"]
    warnings = up(site["pi3"], **services).stderr
    assert "vault.bank has a database in its container's own layer: /opt/app.db" in warnings, warnings
    assert "db.bank has a database" not in warnings
    wait_for_sync(site, "db")
    with counting(site["pi3"]) as clients:
        shell(site["pi2"], f"{NFT} 'table ip cut {{ chain input {{ type filter hook input priority -10; "
                           f"ip saddr {site['pi1'].address} tcp dport {MIGRATOR_PORT} reject with tcp reset; }}; }}'")
        wait_until("pi3 is in sync", lambda: standby(site, "db") == "pi3", 400)
        lose(site, "pi1", clients)


TESTS = [always_with_single_files, always_beside_failing_apps, always_after_a_stop, always_through_firewall_reloads,
         always_through_a_socket, always_on_a_full_standby, always_with_new_images, always_after_migrator_restarts,
         always_replaces_its_standby, always_names_a_socket_of_the_host, always_moves_a_busy_file,
         always_restarts_beside_a_busy_file, always_after_down, always_stays_in_sync_through_a_drain]

"""Updates go back with the data of their dependencies; and the ways into a site and out of it."""

import json
import time

from damaged_files import without_power
from emulated_site import wait_until
from fixture import cluster, where
from project_backups import exchanges
from restic_backups import fails, inside
from self_care import close_window
from site_address import ECHO, IMAGE, SERVER, ask, load, set_address, with_outside_host

#: Converts the database and its own files. Version 9 fails between the two.
WEB = """
until redis-cli -h db ping; do sleep 0.2; done
redis-cli -h db set schema $$VERSION
[ $$VERSION != 9 ] && echo $$VERSION >/uploads/format && exec sleep infinity
"""


def shell(device, script, **options):
    return device.exec("sh", "-ec", script, **options)


def deploy(site, version, database="1", log="info", **options):
    """The image has the version, as a real one has."""
    first = site["pi1"]
    image = f"web:{version}"
    make = f"docker commit -c 'ENV VERSION={version}' $(docker create {IMAGE}) {image}"
    shell(first, f"docker image inspect {image} || {make}")
    common = {"restart": "always", "stop_signal": "SIGKILL"}
    services = {
        "db": {
            "image": IMAGE,
            "command": "redis-server --protected-mode no --dir /data --appendonly yes --appendfsync always",
            "environment": {"VERSION": database},
            "volumes": ["db:/data"],
            "labels": {"poise.protect": "always"},
        },
        "web": {
            "image": image,
            "command": ["sh", "-c", WEB],
            "environment": {"LOG": log},
            "depends_on": ["db"],
            "volumes": ["uploads:/uploads"],
            "labels": {"poise.pin": "pi2"},
        },
    }
    project = {
        "name": "photos",
        "services": {name: common | service for name, service in services.items()},
        "volumes": {"db": {}, "uploads": {}},
    }
    return first.poise("up", "-", stdin=json.dumps(project), **options)


def state(site):
    """The image's version, the level of its log, the format of its files, the database's version, and its notes."""
    wait_until("all apps run", lambda: all(row["state"] == "running" for row in site.apps().values()))
    web = inside(site, "web", "echo $VERSION $LOG $(cat /uploads/format)")
    return f"{web} {inside(site, 'db', 'echo $VERSION $(redis-cli get notes)')}"


def note(site, text):
    inside(site, "db", f"redis-cli append notes {text}")


@cluster(count=3)
def update_goes_back_with_its_database(site):
    """A rollback takes the database along, past a changed variable, for a whole project, and through a power cut"""
    first = site["pi1"]
    deploy(site, 1)
    note(site, "a")
    deploy(site, 2)
    note(site, "b")
    for level in ("debug", "trace", "all"):
        deploy(site, 2, log=level)
    versions = json.loads(first.poise("history", "web", "--json").stdout)
    assert [row["image"] for row in versions] == ["web:2", "web:2", "web:2", "web:1"], versions
    assert versions[1]["changedSettings"] == ["environment"], versions
    fails(site, "db.photos goes back to its data", "rollback", "web", "--deps", stdin="")
    first.poise("rollback", "web", "--deps", "--yes")
    assert state(site) == "1 info 1 1 a"
    first.poise("rollback", "web", "--deps", "--yes")
    assert state(site) == "2 all 2 1 ab"
    note(site, "c")
    told = first.poise("rollback", "web", "--to", str(versions[1]["version"]), "--yes")
    assert "The data of db.photos stays" in told.stderr, told
    fails(site, "would undo the last rollback", "rollback", "web", "--deps", "--yes")
    assert state(site) == "2 trace 2 1 abc"

    told = deploy(site, 9, check=False)
    assert told.returncode != 0 and "may have changed the data of db.photos" in told.stdout + told.stderr, told
    note(site, "d")
    failed = json.loads(first.poise("history", "web", "--json").stdout)[1]
    assert failed["isDefault"], failed
    fails(site, "add --deps", "rollback", "web", "--yes")
    first.poise("rollback", "web", "--deps", "--yes")
    assert state(site) == "2 trace 2 1 abc"

    deploy(site, 3, database="2")
    note(site, "e")
    known = len(exchanges(first))
    shell(first, "setsid -f poise rollback photos --yes >/root/rollback.log 2>&1 </dev/null")
    wait_until("the order is given", lambda: len(exchanges(first)) > known, every=0.1)
    with without_power(site, site["pi2"]):
        time.sleep(5)
    assert state(site) == "2 trace 2 1 abc"

    # A project's rollback undoes its last `poise up`, and neither the one just before nor the rollback above.
    deploy(site, 2, database="2", log="debug")
    note(site, "f")
    deploy(site, 2, database="2", log="trace")
    note(site, "g")
    assert "db.photos" in first.poise("history", "photos").stdout
    first.poise("rollback", "photos", "--deps", "--yes")
    assert state(site) == "2 debug 2 2 abcf"


#: Confirms so many orders, and crashes. It refuses a bad setting before it writes.
SHOP = """
grep -q good /config/setting || exit 2
for i in $$(seq $$ORDERS); do n=$$(date +%s%N); echo $$n >>/data/orders; sync; echo confirmed $$n; sleep 0.2; done
exit 1
"""


@cluster(count=3)
def failed_update_keeps_writes(site):
    """A new version that has confirmed writes stays when it crashes, and one that has written nothing is undone"""
    first = site["pi1"]

    def up(orders, restart, setting="good"):
        shop = {"image": IMAGE, "init": True, "restart": restart, "command": ["sh", "-c", SHOP],
                "environment": {"ORDERS": orders}, "volumes": ["data:/data", "./config:/config:ro"]}
        script = f"mkdir -p /root/shop/config; cd /root/shop; echo {setting} >config/setting; cat >compose.yaml; poise up"
        done = shell(first, script, stdin=json.dumps({"services": {"shop": shop}, "volumes": {"data": {}}}), check=False)
        return done.returncode, done.stdout + done.stderr

    def confirmed():
        return {line.split()[-1] for line in first.poise("logs", "shop").stdout.splitlines() if "confirmed" in line}

    def runs_with(orders):
        wait_until("the earlier version runs", lambda: inside(site, "shop", "echo $ORDERS $(cat /config/setting)") == "9999 good")
        assert orders and orders <= set(inside(site, "shop", "cat /data/orders").split())

    for restart in ("always", "no"):
        assert up(9999, restart)[0] == 0
        status, told = up(3, restart)
        assert status == 1 and "poise rollback shop.shop" in told and "--keep-data" in told, told
        orders = confirmed()
        first.poise("rollback", "shop", "--keep-data")
        runs_with(orders)

    orders = confirmed()
    status, told = up(9999, "no", setting="bad")
    assert status == 1 and "the earlier version is back" in told, told
    runs_with(orders)

    orders = confirmed()
    assert up(3, "no")[0] == 1
    first.poise("rollback", "shop", "--yes")
    runs_with(orders)


@cluster(count=2)
def small_folders_come_and_go(site):
    """An adopted small folder keeps its times and links, and a stopped app's changed file leaves its device with it"""
    first = site["pi1"]
    mounts = ["./data:/data", "./settings.ini:/settings.ini"]
    album = {"image": IMAGE, "init": True, "command": ["sleep", "infinity"], "volumes": mounts}
    prepare = """
        mkdir -p /root/home/data; cd /root/home; cat >compose.yaml; echo given | tee settings.ini >data/note
        echo photo >data/photo; touch -d @1588334400 data/photo; ln data/photo data/same; ln -s photo data/link
        docker compose up -d; poise adopt home --yes
    """
    shell(first, prepare, stdin=json.dumps({"services": {"album": album}}))
    look, expected = "stat -c '%Y %h' photo; readlink link", "1588334400 2\nphoto"
    assert inside(site, "album", f"cd /data; {look}") == expected
    shell(first, "cd /root/home; echo edited >data/note; poise up")
    assert inside(site, "album", "cat /data/note") == "edited"
    first.poise("move", "album", "pi2")
    inside(site, "album", "echo june | tee /settings.ini >/data/note")
    first.poise("stop", "album")
    first.poise("drain", "pi2")
    first.poise("start", "--wait", "album")
    assert where(site, "album.home") == "pi1" and inside(site, "album", "cat /settings.ini") == "june"
    first.poise("undrain", "pi2")
    first.poise("move", "album", "pi2")
    inside(site, "album", "echo july >/settings.ini")
    first.poise("stop", "album")
    shell(first, "poise adopt --back home")
    told = shell(first, f"cd /root/home/data; {look}; cat note ../settings.ini").stdout
    assert told == f"{expected}\njune\njuly\n", told
    shell(first, "echo august >/root/home/settings.ini; poise adopt home --yes")
    assert inside(site, "album", "cat /settings.ini") == "august"


@cluster(count=2)
def folders_come_and_go(site):
    """A large folder is adopted, moves, and comes back with its newest data, also when Poise is removed"""
    first = site["pi1"]
    mounts = ["./data:/data", "./films:/films:ro", "./settings.ini:/settings.ini"]
    vault = {"image": IMAGE, "init": True, "command": ["sleep", "infinity"], "volumes": mounts}
    prepare = """
        mkdir -p /root/safe/data /root/safe/films; cd /root/safe; cat >compose.yaml; echo given >settings.ini
        head -c 70M /dev/urandom | tee films/one >data/db; ln -s db data/link; chown 70:70 data data/db
        docker compose up -d; poise adopt safe --yes
    """
    shell(first, prepare, stdin=json.dumps({"services": {"vault": vault}}))
    change = "cmp /data/link /films/one; stat -c %u /data /data/db; echo june | tee /settings.ini >/data/note"
    assert inside(site, "vault", change).split() == ["70", "70"]
    told = shell(first, "cd /root/safe; echo new | tee films/two >data/added; poise up").stderr
    assert "without a restart" in told and inside(site, "vault", "cat /films/two /data/added /data/note") == "new\nnew\njune"
    first.poise("move", "vault", "pi2")
    first.poise("stop", "vault")
    first.poise("start", "--wait", "vault")
    shell(first, "poise adopt --back safe")
    back = "cd /root/safe; cmp data/db films/one; docker compose exec -T vault cat /data/note /settings.ini"
    assert shell(first, back).stdout == "june\njune\n"

    shell(first, "echo july >/root/safe/data/note; poise adopt safe --yes")
    assert inside(site, "vault", "cat /data/note; echo august >/data/note") == "july"
    site["pi2"].poise("leave")
    shell(first, "mkdir -p /var/lib/poise-install; poise uninstall --yes")
    assert shell(first, "cat /root/safe/data/note").stdout == "august\n"


@with_outside_host
def range_of_ports(site, outside):
    """Ten thousand ports are one entry, and answer at each device and at the site's address, also after a move"""
    first = site["pi1"]
    load(site, "servers", "servers:1", outside.name)
    address = set_address(site)
    service = ECHO | {
        "command": ["python3", "-c", SERVER.replace('("", 7)', '("", 15000)')],
        "ports": ["10000-20000:10000-20000", "10000-20000:10000-20000/udp", "8080:80"],
    }
    site["pi3"].exec("docker", "run", "-d", "--network", "host", IMAGE, "python3", "-m", "http.server", "12000")
    wait_until("it listens", lambda: site["pi3"].exec("curl", "-s", "localhost:12000"))
    script = "mkdir /root/calls; cd /root/calls; cat >compose.yaml; poise up --on pi1"
    shell(first, script, stdin=json.dumps({"services": {"turn": service}}))
    assert "10000-20000, 10000-20000/udp, 8080:80" in first.poise("ps").stdout
    for device in ("pi2", "pi3"):
        for host in (address, *(each.address for each in site.devices)):
            for kind in ("tcp", "udp"):
                assert ask(outside, kind, host, 15000)[0] == "hello"
        first.poise("move", "turn", device)
    assert "Directory listing" in outside.exec("curl", "-s", f"{site['pi3'].address}:12000").stdout
    other = {"name": "other", "services": {"echo": ECHO | {"ports": ["15001:7/udp"]}}}
    fails(site, "which turn.calls publishes", "up", "-", stdin=json.dumps(other))


@with_outside_host
def private_registry(site, outside):
    """The user's `docker login` serves for the first start and for nightly updates, and stays secret"""
    first, registry = site["pi1"], f"{outside.address}:5000"
    load(site, "servers", "servers:1", outside.name)
    settings = {
        "version": "0.1",
        "storage": {"filesystem": {"rootdirectory": "/images"}},
        "http": {"addr": ":5000"},
        "auth": {"htpasswd": {"realm": "home", "path": "/users"}},
    }
    serve = "htpasswd -Bbc /users ann open-sesame; echo \"$0\" >/settings; exec docker-registry serve /settings"
    outside.exec("docker", "run", "-d", "--network", "host", "servers:1", "sh", "-ec", serve, json.dumps(settings))
    for device in site.devices:
        allow = f"""sed -i '0,/{{/s//{{"insecure-registries": ["{registry}"],/' /etc/docker/daemon.json"""
        shell(device, f"{allow}; kill -HUP $(cat /run/docker.pid)")
    login = "echo open-sesame | docker login -u ann --password-stdin "
    wait_until("the registry answers", lambda: shell(outside, login + "localhost:5000"))

    def publish(version):
        name = "localhost:5000/shop"
        commit = f"docker commit -c 'ENV VERSION={version}' $(docker create servers:1 true) {name}"
        shell(outside, f"{commit}; docker push {name}")

    close_window(site)
    publish(1)
    service = {
        "image": f"{registry}/shop",
        "command": ["sleep", "infinity"],
        "stop_signal": "SIGKILL",
        "labels": {"poise.update": "nightly", "poise.pin": "pi2"},
    }
    project = json.dumps({"services": {"shop": service}})
    told = shell(first, "mkdir /root/home; cd /root/home; cat >compose.yaml; poise up", stdin=project, check=False)
    assert told.returncode != 0 and f"docker login {registry}" in told.stderr, told
    shell(first, f"{login}{registry}; cd /root/home; poise up --timeout 400; docker logout {registry}")
    publish(2)
    first.poise("configure", "--image-age", "0")
    first.poise("update")
    wait_until("it is updated", lambda: inside(site, "shop", "echo $VERSION") == "2" and where(site, "shop.home"))
    for device in site.devices:
        search = "grep -rlF -e open-sesame -e YW5uOm9wZW4tc2VzYW1l /var/lib/docker/volumes /var/lib/docker/containers"
        assert not device.exec("sh", "-c", search, check=False).stdout
    assert registry not in first.poise("configure", "--logout", registry).stdout


TESTS = [update_goes_back_with_its_database, failed_update_keeps_writes]
TESTS += [small_folders_come_and_go, folders_come_and_go]
TESTS += [range_of_ports, private_registry]

"""A Compose project as people have it: with files beside it, variables, dependencies and updates."""

import json

from emulated_site import CommandFailed, wait_until

FILE = {
    "services": {
        "db": {
            "image": "poise/demo:dev", "command": "redis-server --save '' --protected-mode no",
            "healthcheck": {"test": ["CMD", "redis-cli", "ping"], "interval": "1s", "timeout": "2s", "retries": 3}},
        "web": {
            "image": "poise/demo:dev", "command": ["python3", "/srv/server.py"], "environment": ["GREETING"],
            "depends_on": {"db": {"condition": "service_healthy"}}, "ports": ["9700:8000"], "restart": "always",
            "volumes": ["./server.py:/srv/server.py:ro", "./data:/data"]}}}

SERVER = r"""
import os, socket
server = socket.create_server(("", 8000))
while True:
    client, _ = server.accept()
    client.recv(4096)
    with socket.create_connection(("db", 6379), 5) as db:
        db.sendall(b"PING\r\n")
        answer = db.recv(7).decode().strip()
    text = " ".join([os.environ["GREETING"], open("/data/note").read().strip(), answer])
    client.sendall(f"HTTP/1.0 200 OK\r\nContent-Length: {len(text)}\r\n\r\n{text}".encode())
    client.close()
"""


def project(site):
    """A project finds its services and files, is updated in place, and goes back to a version that runs"""
    device, other = site["pi1"], site["pi2"]
    write(device, "compose.yaml", json.dumps(FILE))
    write(device, "server.py", SERVER)
    write(device, "data/note", "first")
    write(device, ".env", "GREETING=salve")
    up(device)
    wait_until("the project works", lambda: answer(other) == "salve first +PONG")
    before = site.apps()
    assert before["web.shop"]["project"] == "shop", before
    # Neither the environment nor the files are in the chain in clear text.
    for secret in ("salve", "db.sendall"):
        assert device.exec("grep", "-rq", secret, "/var/lib/docker/volumes/poise_planner/_data", check=False).returncode == 1

    # The app's own changes stay, and the database is left alone.
    holder = site[before["web.shop"]["node"]]
    holder.exec("docker", "exec", "poise-app-web.shop", "sh", "-c", "echo own >/data/note")
    write(device, ".env", "GREETING=hi")
    assert "environment" in device.poise("diff", "/srv/shop/compose.yaml").stdout
    up(device)
    wait_until("the new version works", lambda: answer(other) == "hi own +PONG")
    after = site.apps()
    assert after["db.shop"]["incarnation"] == before["db.shop"]["incarnation"], after
    assert after["web.shop"]["node"] == holder.name and after["web.shop"]["address"] == before["web.shop"]["address"]

    write(device, "data/note", "second")
    assert "--replace-files" in device.poise("up", "/srv/shop/compose.yaml", check=False).stderr
    device.poise("up", "/srv/shop/compose.yaml", "--replace-files")
    wait_until("the changed file has arrived", lambda: answer(other) == "hi second +PONG")

    # Its files move with it.
    device.poise("move", "web.shop")
    holder = site[site.apps()["web.shop"]["node"]]
    wait_until("the moved app works", lambda: answer(other) == "hi second +PONG")

    broken = json.loads(json.dumps(FILE))
    broken["services"]["web"]["command"] = ["false"]
    write(device, "compose.yaml", json.dumps(broken))
    try:
        up(device)
    except CommandFailed as error:
        assert "the update failed" in error.output, error.output
    else:
        raise AssertionError("a broken version was accepted")
    wait_until("the earlier version goes on", lambda: answer(other) == "hi second +PONG")

    # A backup has the specifications, and with them the files.
    write(device, "apps.json", device.get("planner", "/placement/latest"))
    device.poise("down", "--project", "shop", "--volumes")
    device.poise("up", "--specifications", "/srv/shop/apps.json")
    wait_until("the project runs again", lambda: answer(other) == "hi second +PONG")
    holder = site[site.apps()["web.shop"]["node"]]
    device.poise("down", "--project", "shop", "--volumes")
    device.poise("volumes", "remove", "--yes", "pi1:/srv/shop/data")
    wait_until("the folder is gone", lambda: not holder.exec("find", "/var/lib/poise-folders", "-path", "*/shop/data").stdout)


def by_compose(site):
    """`poise up` runs a project as Docker Compose reads it: with an override, a variable, an image to build, a large file, and one network for two apps"""
    device = site["pi1"]
    folder = "/srv/home"
    for name, text in {
        "compose.yaml": """
            services:
              vpn: {image: poise/demo:dev, command: counter, init: true, restart: always, ports: ["9710:8000"]}
              loader: {image: poise/demo:dev, command: sleep infinity, restart: always, network_mode: "service:vpn"}
              shelf: {build: ., command: sleep infinity, volumes: ["./books:/books:ro"], secrets: [word]}
            secrets: {word: {environment: WORD}}""",
        "compose.override.yaml": "services: {shelf: {environment: {HOUSE: '${HOUSE}'}}}",
        "Dockerfile": "FROM poise/demo:dev\nRUN echo built >/note",
    }.items():
        device.exec("sh", "-c", f"mkdir -p {folder}/books && cat >{folder}/{name}", stdin=text)
    device.exec("sh", "-c", f"head -c 3000000 /dev/urandom >{folder}/books/large")

    def poise(*arguments):
        return device.exec("sh", "-c", 'cd /srv/home && HOUSE=north WORD=x\\$y exec poise "$@"', "-", *arguments).stdout

    def run(app, command):
        holder = site[site.apps()[f"{app}.home"]["node"]]
        return holder.exec("docker", "exec", f"poise-app-{app}.home", "sh", "-c", command).stdout.strip()

    poise("up")
    network = "readlink /proc/self/ns/net"
    first = run("vpn", network)
    assert run("loader", network) == first
    # The VPN crashes. The app behind it must not go on without a network.
    site[site.apps()["vpn.home"]["node"]].exec("docker", "kill", "poise-app-vpn.home")
    wait_until("the app has the new network", lambda: run("loader", network) == run("vpn", network) != first)
    assert "init" in run("vpn", "cat /proc/1/comm")
    # Both move: the app behind the VPN follows it.
    target = next(name for name in ("pi2", "pi3") if site.apps()["vpn.home"]["node"] != name)
    poise("move", "vpn.home", target)
    assert site.apps()["loader.home"]["node"] == target
    assert run("loader", network) == run("vpn", network)
    wanted = device.exec("sh", "-c", f"md5sum <{folder}/books/large").stdout.strip()
    look = "md5sum </books/large; cat /note; printenv HOUSE; cat /run/secrets/word"
    assert run("shelf", look).split("\n") == [wanted, "built", "north", "x$y"]
    assert "changed" not in poise("diff").replace("unchanged", ""), poise("diff")
    poise("move", "shelf.home", "pi2" if site.apps()["shelf.home"]["node"] != "pi2" else "pi3")
    assert run("shelf", look).split("\n")[0] == wanted
    assert '"network_mode" : "service:vpn"' in poise("config")
    # A folder on a NAS that can't be mounted is named before anything is changed.
    device.exec("sh", "-c", f"cat >{folder}/nas.yaml", stdin="""
        services: {shelf: {volumes: ['films:/films']}}
        volumes: {films: {driver_opts: {type: nfs, o: 'addr=127.0.0.1', device: ':/films'}}}""")
    told = device.exec("sh", "-c", f"cd {folder} && ! WORD=x poise up -f compose.yaml -f nas.yaml 2>&1").stdout
    assert "the folder 127.0.0.1:/films can't be mounted" in told, told
    assert "changed" not in poise("diff").replace("unchanged", "")
    poise("down", "--volumes")
    wait_until("the project is gone", lambda: not any(name.endswith(".home") for name in site.apps()))


def adopted(site):
    """`poise adopt` takes over a project that Docker Compose runs, with its volume, moves it, and gives it back"""
    device = site["pi1"]
    text = """
        services:
          notes: {image: poise/demo:dev, command: counter, restart: always, ports: ["9720:8000"], volumes: ["data:/data"]}
        volumes: {data: {}}"""
    device.exec("sh", "-c", "mkdir -p /srv/diary && cat >/srv/diary/compose.yaml", stdin=text)
    device.exec("sh", "-c", "cd /srv/diary && docker compose up -d && docker exec diary-notes-1 sh -c 'echo first >/data/page'")

    def page(holder, container):
        return holder.exec("docker", "exec", container, "cat", "/data/page").stdout.strip()

    device.exec("poise", "adopt", "diary", "--yes")
    assert page(device, "poise-app-notes.diary") == "first" and site.apps()["notes.diary"]["node"] == "pi1"
    device.exec("poise", "move", "notes.diary", "pi2")
    site["pi2"].exec("docker", "exec", "poise-app-notes.diary", "sh", "-c", "echo second >/data/page")
    device.exec("poise", "adopt", "--back", "diary")
    assert page(device, "diary-notes-1") == "second" and "notes.diary" not in site.apps()
    assert device.exec("docker", "inspect", "-f", "{{.HostConfig.RestartPolicy.Name}}", "diary-notes-1").stdout.strip() == "always"
    device.exec("sh", "-c", "cd /srv/diary && docker compose down")
    listed = json.loads(device.poise("volumes", "--json").stdout)["data"]
    assert not [row for row in listed if "diary_data" in str(row["data"]) and row["state"] != "set aside"], listed
    device.poise("volumes", "remove", "--yes", "diary_data", check=False)
    device.exec("sh", "-c", "cd /srv/diary && docker compose up -d")
    assert page(device, "diary-notes-1") == "second"
    device.exec("poise", "adopt", "diary", "--yes")
    assert page(device, "poise-app-notes.diary") == "second"
    device.exec("poise", "adopt", "--back", "diary")
    device.exec("sh", "-c", "cd /srv/diary && docker compose down --volumes")


def write(device, name, text):
    device.exec("sh", "-c", f"mkdir -p /srv/shop/data && cat >/srv/shop/{name}", stdin=text)


def up(device):
    device.poise("up", "/srv/shop/compose.yaml")


def answer(device):
    return device.exec("curl", "-s", "--max-time", "5", "http://127.0.0.1:9700", check=False).stdout


#: Answers with its version, and with the number that the database gives to the connection which the app has opened at its start.
VERSION = r"""
import os, socket, threading
db = socket.create_connection(("db", 6379), 5)
lock = threading.Lock()
def serve(client):
    while client.recv(4096):
        with lock:
            db.sendall(b"CLIENT ID\r\n")
            connection = db.recv(64).decode().strip()
        client.sendall(f"{os.environ['VERSION']} {connection}\n".encode())
server = socket.create_server(("", 8000))
while True:
    threading.Thread(target=serve, args=server.accept()[:1], daemon=True).start()
"""

#: Asks through a new connection each time, and through one that it keeps. Prints each error and each change of an answer.
CLIENT = r"""
import socket, time
def connect():
    return socket.create_connection(("127.0.0.1", 9701), 5)
def ask(connection):
    connection.settimeout(5)
    connection.sendall(b"?")
    return connection.recv(64).decode().split()[0]
kept, last = connect(), None
while True:
    try:
        with connect() as connection:
            new = ask(connection)
    except (OSError, IndexError) as error:
        new = "error:" + repr(error).replace(" ", "_")
    try:
        old = ask(kept) if kept else "closed"
    except (OSError, IndexError):
        kept, old = None, "closed"
    if (new, old) != last or "error" in new:
        last = new, old
        print(new, old, flush=True)
    time.sleep(0.01)
"""


def update_without_gap(site):
    """Clients reach the earlier version of an app until the new one works, and the new one can move with its connections"""
    def file(version, replicas=1, **more):
        web = {"image": "poise/demo:dev", "command": ["python3", "-c", VERSION.replace("$", "$$")],
               "environment": {"VERSION": version}, "ports": ["9701:8000"], "restart": "always",
               "stop_grace_period": "3s", "depends_on": ["base"], "labels": {"poise.pin": "pi1"},
               "deploy": {"replicas": replicas, "update_config": {"order": "start-first"}}, **more}
        base = {"image": "poise/demo:dev", "command": "redis-server --save '' --protected-mode no", "networks": {"default": {"aliases": ["db"]}},
                "labels": {"poise.pin": "pi3"}}
        return json.dumps({"name": "rolling", "services": {"base": base, "web": web}})

    device, client, app = site["pi1"], site["pi2"], "poise-app-web.rolling"

    def submit(text):
        device.poise("up", "-", stdin=text)

    # Two replicas on one device are updated by one command.
    submit(file("first", replicas=2))
    client.exec("docker", "run", "--detach", "--name", "asking", "--network", "host", "--userns", "host", "poise/demo:dev",
                "python3", "-c", CLIENT)

    def answers():
        return client.exec("docker", "logs", "asking").stdout.splitlines()
    wait_until("the client gets answers", lambda: answers()[-1:] == ["first first"])

    submit(file("second", replicas=2))
    wait_until("the client gets answers of the new version", lambda: answers()[-1:] == ["second closed"])
    # The earlier version answered its client until it stopped. The replicas share new connections, so both versions answer for a while.
    assert set(answers()) - {"first closed"} == {"first first", "second first", "second closed"}, set(answers())
    device.poise("up", "-", stdin=file("second"))
    wait_until("one replica is left", lambda: "web-2.rolling" not in site.apps() and not site.copies("web-2.rolling"))

    def errors():
        return [line for line in answers() if "error" in line]
    assert not errors(), errors()

    # The new version's connection was opened while the earlier one ran. It survives a move, too.
    connection = ask(client)
    # A fence would silence the app if migrator took some seconds to start again.
    unpinned = {"poise.isolated": "run"}
    submit(file("second", labels=unpinned))
    moved = ask(client)
    assert moved != connection, "the app was not updated"
    assert not errors(), errors()
    move_away(site, "web.rolling")
    assert ask(client) == moved
    # A move loses a connection that the app has not accepted yet (docs/reference/migration.md). An update must not.
    lost_in_move = errors()
    assert len(lost_in_move) <= 1, lost_in_move

    # migrator dies while the new version is on trial, and again while the earlier one is stopping.
    holder = site[site.apps()["web.rolling"]["node"]]
    site.submit(device, file("third", labels=unpinned))
    wait_until("the new version is on trial", lambda: holder.pid("poise-trial-web.rolling"))
    holder.kill_service("migrator")
    wait_until("new connections reach the new version", lambda: answers()[-1].startswith("third"))
    holder.kill_service("migrator")
    wait_until("the new version has its place", lambda: holder.exec("docker", "exec", app, "printenv", "VERSION", check=False).stdout == "third\n"
               and site.apps()["web.rolling"]["phase"] == "running")
    assert errors() == lost_in_move, answers()[-10:]
    assert len(site.copies("web.rolling")) == 1, site.copies("web.rolling")

    # A version that doesn't work never replaces the one that does.
    before = holder.pid(app)
    try:
        submit(file("fourth", labels=unpinned, command=["sh", "-c", "sleep 1; false"]))
    except CommandFailed as error:
        assert "the update failed" in error.output, error.output
    else:
        raise AssertionError("a broken version was accepted")
    assert holder.pid(app) == before and before, "the earlier version was stopped"
    client.exec("docker", "rm", "--force", "asking")
    device.poise("down", "--project", "rolling")


def move_away(site, app):
    target = next(name for name in ("pi2", "pi4") if name != site.apps()[app]["node"])
    site.devices[0].poise("move", app, target)


def ask(device):
    """The app's version, and the number of its connection to the database."""
    def answer():
        return device.exec(
            "timeout", "5", "bash", "-c", "exec 3<>/dev/tcp/127.0.0.1/9701; echo >&3; head -1 <&3", check=False).stdout.strip()
    return wait_until("the app answers", answer)

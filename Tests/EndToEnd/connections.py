"""Apps that people run, moved there and back three times while their clients stay connected through a third device."""

import json
import os

import fixture
from emulated_site import ROOT, CommandFailed, wait_until
from fixture import compose, move_and_compare, remove, where
from program_site import add_image, file_system

IMAGE = "poise/demo:dev"
#: The clients' device. No app of these tests runs there.
CLIENTS = "pi3"
ROUNDS = 3
#: A broker for everybody.
BROKER = r"printf 'listener 1883 0.0.0.0\nallow_anonymous true\nuser root\n' >/tmp/m.conf; exec mosquitto -c /tmp/m.conf"
#: Clients use the device's own network. Docker allows this only without a user namespace.
HOST = ["--network", "host", "--userns", "host"]


def load(site, name, *devices):
    """Gives the devices a file system of Tests/Programs, and returns the name of its image."""
    for device in devices:
        add_image(site[device], name, file_system(name))
    return f"programs/{name}"


def start(site, name, command, port, **more):
    # In a Compose file $$ is a dollar sign.
    service = {"image": IMAGE, "command": ["sh", "-c", command.replace("$", "$$")], "ports": [f"{port}:{port}"], **more}
    site.submit(site.devices[0], compose(**{name: service}), on="pi1")
    where(site, name)


def start_client(site, name, *command, image=IMAGE):
    """Runs a client on the third device."""
    device = site[CLIENTS]
    device.exec("docker", "run", "--detach", "--name", name, *HOST, image, *command)
    return device


def stop_client(device, name):
    device.exec("docker", "stop", "--time", "20", name)
    output = device.exec("sh", "-c", f"docker logs {name} 2>&1").stdout
    device.exec("docker", "rm", name)
    return output


def move_around(site, name):
    """Moves the app to the other device and back, three times."""
    for _ in range(ROUNDS):
        for target in ("pi2", "pi1"):
            move_and_compare(site, name, target)


def accepts(site, port):
    wait_until(f"port {port} answers", lambda: site[CLIENTS].exec(
        "docker", "run", "--rm", *HOST, IMAGE, "python3", "-c",
        f"import socket; socket.create_connection(('127.0.0.1', {port}), 5)", check=False).returncode == 0)


def counts(name, what, command, port):
    """Makes the test of a server that answers each line with the next number."""
    def test(site):
        start(site, name, command, port)
        accepts(site, port)
        with open(os.path.join(ROOT, "Tests", "EndToEnd", "clients", "count.py")) as script:
            device = start_client(site, f"client-{name}", "python3", "-c", script.read(), "127.0.0.1", str(port), "next")
        move_around(site, name)
        seen = json.loads(stop_client(device, f"client-{name}"))
        assert seen["problem"] is None and seen["answers"] > 100, seen
        remove(site, name)
    test.__name__ = f"{name}_keeps_connections"
    test.__doc__ = f"{what} keeps its clients and its state through six moves"
    return test


PYTHON = """exec python3 -c '
import itertools, socket, threading, time
numbers = itertools.count(1)
def work():
    while True:
        sum(range(10000)); time.sleep(0.01)
for _ in range(30):
    threading.Thread(target=work, daemon=True).start()
def serve(client):
    for line in client.makefile("rb"):
        client.sendall(b"%d\\n" % next(numbers))
server = socket.create_server(("", 9404))
while True:
    threading.Thread(target=serve, args=(server.accept()[0],), daemon=True).start()'"""

python = counts("threads", "A Python program with 30 threads", PYTHON, 9404)


def web_server(site):
    """nginx with two workers moves during a long download through a third device, and no byte is lost"""
    command = ("mkdir -p /var/log/nginx; head -c 300000000 /dev/urandom >/srv/file; printf 'worker_processes 2; events {} "
               "http { server { listen 9421; root /srv; } }' >/tmp/n.conf; exec nginx -c /tmp/n.conf -g 'daemon off; user root;'")
    start(site, "web", command, 9421, image=load(site, "nginx", "pi1", "pi2"))
    accepts(site, 9421)
    digest = site[where(site, "web")].exec("docker", "exec", "poise-app-web", "sha256sum", "/srv/file").stdout.split()[0]
    # nginx closes the connection once the kernel has all data, so the download is slower than the test may be.
    fetch = """import hashlib, os, socket, time
connection = socket.create_connection(("127.0.0.1", 9421), 60)
connection.sendall(b"GET /file HTTP/1.0\\r\\n\\r\\n")
answer = connection.makefile("rb")
while answer.readline().strip():
    pass
digest = hashlib.sha256()
while chunk := answer.read(200_000):
    digest.update(chunk)
    time.sleep(0 if os.path.exists("/tmp/moved") else 1)
print(digest.hexdigest())"""
    device = start_client(site, "download", "python3", "-c", fetch)
    move_around(site, "web")
    assert device.pid("download"), f"the download has ended before the moves: {stop_client(device, 'download')}"
    device.exec("docker", "exec", "download", "touch", "/tmp/moved")
    device.exec("docker", "wait", "download")
    output = stop_client(device, "download").strip()
    assert output == digest, f"the download has ended early or is damaged: {output}"
    remove(site, "web")


def closed_connection(site):
    """A slow client receives all that an app has sent before it closed the connection, though the app moves meanwhile"""
    size = 130_000
    serve = f"""import socket
server = socket.create_server(("", 9441))
while True:
    connection, _ = server.accept()
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 400_000)
    connection.sendall(bytes({size}))
    connection.close()"""
    start(site, "sender", f"exec python3 -c '{serve}'", 9441)
    accepts(site, 9441)
    # The client needs more than four seconds. A move begins sooner, and would wait for five.
    receive = """import socket, time
connection = socket.socket()
connection.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
connection.connect(("127.0.0.1", 9441))
size = 0
while chunk := connection.recv(3000):
    size += len(chunk)
    time.sleep(0.1)
print(size)"""
    device = start_client(site, "receiver", "python3", "-c", receive)
    site.devices[0].poise("move", "sender", "pi2")
    device.exec("docker", "wait", "receiver")
    output = stop_client(device, "receiver").strip()
    assert output == f"{size}", f"the client has received {output}"
    remove(site, "sender")


@fixture.cluster(LAB_STORE="overlay2+userns,overlay2+userns,overlay2+userns,overlay2")
def database(site):
    """PostgreSQL, which runs as its own user, moves in the middle of a transaction if Docker has user namespaces"""
    command = ("set -e; d=/var/lib/postgresql/data; mkdir -p $d; chown postgres $d; b=$(ls -d /usr/lib/postgresql/*/bin); "
               "su postgres -c \"$b/initdb -A trust -D $d\" >/dev/null; echo 'host all all all trust' >>$d/pg_hba.conf; "
               "exec setpriv --reuid postgres --regid postgres --clear-groups "
               "$b/postgres -D $d -p 9431 -c listen_addresses='*' -c unix_socket_directories=/tmp")
    image = load(site, "database", "pi1", "pi2", CLIENTS)
    start(site, "postgres", command, 9431, image=image)
    query = "psql -h 127.0.0.1 -p 9431 -U postgres -qtA"
    wait_until("PostgreSQL answers", lambda: site[CLIENTS].exec(
        "docker", "run", "--rm", *HOST, image, "sh", "-c", f"{query} -c 'create table t (n int)'",
        check=False).returncode == 0)
    statements = ("{ echo 'begin;'; n=0; while [ ! -e /tmp/end ]; do n=$((n+1)); echo \"insert into t values ($n);\"; "
                  "sleep 0.05; done; echo \"commit; select 'rows', count(*) = $n from t;\"; }")
    device = start_client(site, "session", "sh", "-c", f"{statements} | {query} -v ON_ERROR_STOP=1", image=image)
    move_around(site, "postgres")
    try:
        # Without user namespaces, the app's users have other numbers there.
        site.devices[0].poise("move", "postgres", "pi4")
    except CommandFailed as error:
        assert "userns-remap differs" in error.output, error.output
    else:
        raise AssertionError("a device without user namespaces has taken the app")
    device.exec("docker", "exec", "session", "touch", "/tmp/end")
    status = device.exec("docker", "wait", "session").stdout.strip()
    output = stop_client(device, "session")
    assert status == "0" and "rows|t" in output, f"the session ended with status {status}: {output}"
    remove(site, "postgres")


#: On some machines root doesn't have all capabilities. There CRIU can save processes of other users only in user namespaces.

TESTS = [python, web_server, closed_connection]

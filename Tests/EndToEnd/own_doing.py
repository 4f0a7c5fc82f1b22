"""What the cluster does by itself harms nothing: updates, the balancer, and what old versions leave on a card."""

import json
import subprocess

import fixture
from commands import sh
from compose_keys import IMAGE
from emulated_site import LAB, wait_until
from fixture import loader, where
from site_address import holder, remove_address, talking, up, with_outside_host

#: Holds a lock at the outside host for its whole life, begins to listen late, and needs a moment for each request.
#: A version whose name begins with `deaf` ignores SIGTERM, as the first process of a container does without a handler.
SHOP = """
import http.server, os, signal, socket, time
version = os.environ["VERSION"]
if not version.startswith("deaf"):
    signal.signal(signal.SIGTERM, lambda *_: os._exit(0))
lock = socket.create_connection((os.environ["GUARD"], 7070))
time.sleep(2)
class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    def do_POST(self):
        self.rfile.read(int(self.headers["Content-Length"]))
        time.sleep(0.1)
        self.send_response(200)
        self.send_header("Content-Length", len(version))
        self.end_headers()
        self.wfile.write(version.encode())
    def log_message(self, *_):
        pass
http.server.ThreadingHTTPServer.request_queue_size = 64
http.server.ThreadingHTTPServer(("", 8000), Handler).serve_forever()
"""
#: For each line of input it prints how many connections it has had at once, at most.
GUARD = """
import socket, sys, threading
now, most = set(), 0
def keep(connection):
    global most
    now.add(connection)
    most = max(most, len(now))
    try:
        connection.recv(1)
    finally:
        now.discard(connection)
def serve(server):
    while True:
        threading.Thread(target=keep, args=server.accept()[:1], daemon=True).start()
threading.Thread(target=serve, args=[socket.create_server(("", 7070))], daemon=True).start()
for _ in sys.stdin:
    print(most, flush=True)
"""
#: Posts to each HOST:PORT without a pause, to port 443 through one kept connection. For each line of input it prints
#: the last answers and all errors.
BUYERS = """
import http.client, json, socket, ssl, sys, threading, time
last, errors = {}, []
def buy(target):
    host, port = target.split(":")
    link = http.client.HTTPConnection("shop.local")
    while True:
        try:
            if not link.sock:
                link.sock = socket.create_connection((host, int(port)), 60)
                if port == "443":
                    link.sock = ssl._create_unverified_context().wrap_socket(link.sock, server_hostname="shop.local")
            link.request("POST", "/", b"order")
            answer = link.getresponse()
            last[target] = answer.read().decode()
            assert answer.status == 200, answer.status
        except (OSError, http.client.HTTPException, AssertionError) as error:
            errors.append(f"{target}: {error!r}")
            link.close()
        if port != "443":
            link.close()
        time.sleep(0.05)
for target in sys.argv[1:]:
    threading.Thread(target=buy, args=[target], daemon=True).start()
for _ in sys.stdin:
    print(json.dumps({"last": [last.get(target) for target in sys.argv[1:]], "errors": errors}), flush=True)
"""


@with_outside_host
def update_runs_one_version(site, outside):
    """An update never runs two versions of a single app, and no new client fails, also behind the proxy and with replicas"""
    def deploy(version, **more):
        service = {"image": IMAGE, "command": ["python3", "-c", SHOP], "ports": ["9080:8000"], "stop_grace_period": "7s",
                   "environment": {"VERSION": version, "GUARD": outside.address}, "labels": {"poise.web": "shop.local:8000"},
                   "healthcheck": {"test": ["CMD", "bash", "-c", ": </dev/tcp/127.0.0.1/8000"], "interval": "1s", "start_period": "60s"}}
        up(site, "shop", till=service | more)

    def expect(buyers, version):
        seen = wait_until(f"all clients have {version}", lambda: set((found := json.loads(buyers()))["last"]) == {version} and found)
        assert seen["errors"] == [], seen

    holder(site)
    targets = [f"{device.address}:9080" for device in site.devices] + [f"{site.virtual_ip}:{port}" for port in (9080, 443)]
    with talking(outside, GUARD) as guard:
        guard()
        deploy("one")
        post = ["curl", "-skf", "-d", "order", "--resolve", f"shop.local:443:{site.virtual_ip}", "https://shop.local/"]
        wait_until("the proxy answers", lambda: outside.exec(*post, check=False).stdout == "one")
        with talking(outside, BUYERS, *targets) as buyers:
            expect(buyers, "one")
            for version in "deaf-two", "deaf-three":
                deploy(version)
                expect(buyers, version)
            assert guard() == "1\n"
        deploy("deaf-three", deploy={"replicas": 2})
        with talking(outside, BUYERS, *targets) as buyers:
            deploy("four", deploy={"replicas": 2})
            expect(buyers, "four")


@with_outside_host
def balancer_disturbs_nobody(site, outside):
    """The balancer leaves an app with a command of `exec` or a connection that can't move, and moves it afterwards"""
    first = site["pi1"]
    remove_address(site)
    first.poise("configure", "--margin-ppm", "500000")
    up(site, "busy", "--on", "pi1", shell=loader(9081, 25), cloud=loader(9082, 25), fixed=loader(9083, 25, labels={"poise.move": "never"}))
    assert {where(site, f"{name}.busy") for name in ("shell", "cloud", "fixed")} == {"pi1"}
    stay = "a move would end a command or reset a connection"
    with talking(outside, GUARD) as guard:
        guard()
        first.exec("docker", "exec", "-d", "poise-app-cloud.busy", "bash", "-c", f"cat </dev/tcp/{outside.address}/7070")
        with subprocess.Popen([LAB, "exec", "pi2", "poise", "exec", "shell.busy", "cat"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as command:
            for app in "shell.busy", "cloud.busy":
                wait_until(f"the cluster knows that {app} is engaged", lambda app=app: stay in first.poise("explain", app).stdout)
            fixture.balance_small_loads(site)
            # An app that nothing holds shows that the balancer has had its reason and its time.
            up(site, "free", "--on", "pi1", free=loader(9084, 25))
            wait_until("the free app is elsewhere", lambda: where(site, "free.free") != "pi1")
            assert command.communicate("still here\n")[0] == "still here\n" and command.returncode == 0
        assert [move["app"] for move in site.moves() if move["app"] != "free.free"] in ([], ["shell.busy"])
        fixture.move_of(site, ["shell.busy"])
        assert where(site, "cloud.busy") == "pi1" and stay in first.poise("explain", "cloud.busy").stdout


@fixture.cluster(count=1, LAB_CARD="ext4:4g")
def old_builds_give_way(site):
    """More releases than the card has room for all start, the last one can be undone, and the owner's own image stays"""
    device, room = site["pi1"], 1000

    def free():
        return int(sh(device, "df -m --output=avail /var/lib/docker | tail -n 1"))

    own = sh(device, f"docker run --name own {IMAGE} touch /own >/dev/null; docker commit own; docker rm own >/dev/null").strip()
    sh(device, f"fallocate -l {free() - room}M /root/other-files; mkdir /root/blog")
    sh(device, "cat >/root/blog/Dockerfile", stdin=f"FROM {IMAGE}\nARG RELEASE\nRUN head -c 150M /dev/zero | tr '\\0' $RELEASE >/bundle\n")
    sh(device, "cat >/root/blog/compose.yaml",
       stdin=fixture.compose(site={"build": {"context": ".", "args": ["RELEASE"]}, "init": True, "command": "sleep infinity"}))
    for number in range(1, 10):
        sh(device, f"cd /root/blog; RELEASE={number} poise up --build")
        assert sh(device, "poise exec site.blog head -c 1 /bundle") == str(number)
    assert free() > 150
    sh(device, f"docker image inspect {own}")
    device.poise("rollback", "site.blog", "--yes")
    assert sh(device, "poise exec site.blog head -c 1 /bundle") == "8"


TESTS = [update_runs_one_version, balancer_disturbs_nobody, old_builds_give_way]

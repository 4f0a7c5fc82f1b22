"""A site of processes with the real programs that talk to it: Mosquitto, OpenSSL, Node.js and Chromium. scripts/test-integrations runs these tests."""

import base64
import contextlib
import http.server
import json
import os
import re
import shutil
import ssl
import subprocess
import sys
import threading

from emulated_site import run, wait_until
from process_site import ProcessSite, free_ports, program

HERE = os.path.dirname(os.path.abspath(__file__))
NODE = 64 * "0"
#: Apps as a backup has them. No device has this one's image, so it waits.
LISTS = ("volumes", "ports", "constraints", "devices", "aliases", "files", "dependencies")
OPTIONS = {**{key: [] for key in ("addedCapabilities", "droppedCapabilities", "security", "groups", "nameServers")},
           **{key: {} for key in ("kernelSettings", "limits", "hosts")}, **dict.fromkeys(("privileged", "readOnly", "terminal", "openInput"), False),
           "sharedMemory": 0, "stopSignal": "", "stopTime": 0}
LAMP = {"name": "lamp", "image": "lamp:1", "imageDigests": {"content": NODE}, "environment": {}, "labels": {}, "publishing": "site", "network": "site",
        "restart": "no", "move": "live", "isolated": "run", "recovery": "wait", "options": OPTIONS, **{key: [] for key in LISTS}}
BACKUP = {"height": 0, "here": NODE, "network": "10.99.0.0/16", "nodes": [], "discardedVolumes": [], "apps": [{
    "specification": LAMP, "address": "10.99.0.1", "node": NODE, "incarnation": 0, "running": True, "copyTargets": [], "copyNodes": []}]}
NEW_KEY = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"]
#: Ends what a test has started.
STARTED = contextlib.ExitStack()


def start(output, *command, **options):
    with open(output, "w") as log:
        process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, **options)
    STARTED.callback(process.wait)
    STARTED.callback(process.kill)
    return process


def text_of(path):
    with open(path) as file:
        return file.read()


class Site(ProcessSite):
    """A running site with the app `lamp`, and with an operator whose key this program has. `mounts` are files that only planner sees, by their places."""

    def __init__(self, folder, members=1, mounts=None, **settings):
        self.key, self.mounts = os.path.join(folder, "operator"), mounts or {}
        public = run(*program("planner"), "operator", "create", "--operator-key", self.key).stdout
        super().__init__(folder, members=members, settings={"POISE_OPERATOR": public.split()[-1], **settings})
        STARTED.callback(self.remove)
        self.port, = free_ports(1)
        self.url = f"https://127.0.0.1:{self.port}"
        self.start(120)
        # It keeps the key of the receivers' addresses.
        os.symlink(os.path.dirname(self.start_without_docker("migrator")), os.path.join(self.run(0), "migrator"))
        with open(f"{folder}/apps.json", "w") as file:
            json.dump(BACKUP, file)
        self.order("up", "--specifications", f"{folder}/apps.json", "--no-wait")

    def settings_of(self, member):
        return {"POISE_WEB_PORT": str(self.port)} if member == 0 else {}

    def command(self, member, service):
        if service != "planner" or not self.mounts:
            return super().command(member, service)
        script = "".join(f"mount --bind {source} {place} && " for place, source in self.mounts.items()) + 'exec "$@"'
        return ["unshare", "-m", "sh", "-c", script, "sh", *super().command(member, service)]

    def type(self, *arguments, check=True):
        """Types the command `poise`, and returns all that it prints."""
        done = run(*self.poise(0, *arguments), check=check)
        return done.stdout + done.stderr

    def order(self, *arguments):
        return self.type(*arguments, "--operator-key", self.key)

    def restart(self):
        self.kill(0)
        self.launch(0)
        wait_until("planner answers", lambda: self.height(0))

    def token(self, name):
        return json.loads(self.type("web", "--token", "--name", name, "--json"))["secret"]

    def page(self, path, token=""):
        """Status and body of a request to the page's port."""
        body, status = run("curl", "-sk", "-m", "20", "-w", "\n%{http_code}", "-H", f"Authorization: Bearer {token}", self.url + path).stdout.rsplit("\n", 1)
        return int(status), body

    def log(self):
        return text_of(f"{self.directory}/planner0.log")


class Broker:
    """Mosquitto, at 127.0.0.1 alone."""

    def __init__(self, folder, has_tls=False):
        self.folder = folder
        self.port, self.tls_port = free_ports(2)
        settings = f"user root\nallow_anonymous true\nlistener {self.port} 127.0.0.1\n"
        if has_tls:
            os.mkdir(f"{folder}/trusted")
            run("openssl", "req", "-x509", *NEW_KEY, "-subj", "/CN=localhost", "-addext", "subjectAltName=DNS:localhost", "-keyout", f"{folder}/key",
                "-out", f"{folder}/trusted/broker.pem")
            run("openssl", "rehash", f"{folder}/trusted")
            settings += f"listener {self.tls_port} 127.0.0.1\ncertfile {folder}/trusted/broker.pem\nkeyfile {folder}/key\n"
        with open(f"{folder}/mosquitto.conf", "w") as file:
            file.write(settings)

    def start(self):
        self.process = start(f"{self.folder}/mosquitto.output", shutil.which("mosquitto") or "/usr/sbin/mosquitto", "-c", f"{self.folder}/mosquitto.conf")
        wait_until("Mosquitto listens", lambda: self.publish("other/program", "its own", "-r"))

    def publish(self, topic, text, *options):
        return run("mosquitto_pub", "-h", "127.0.0.1", "-p", str(self.port), "-t", topic, "-m", text, *options)

    def topics(self):
        """What it keeps, by topic."""
        found = run("mosquitto_sub", "-h", "127.0.0.1", "-p", str(self.port), "-t", "#", "-F", "%r %t %p", "-W", "1", check=False).stdout
        return dict(line.split(" ", 2)[1:] for line in found.splitlines() if line.startswith("1 "))

    def entities(self):
        found = [json.loads(text) for topic, text in self.topics().items() if topic.endswith("/config")]
        return {f"{each['device']['name']} {each['name']}": each for each in found}


def broker_returns(folder):
    """A device reaches Mosquitto over TLS at the second address of its name, and again after each crash"""
    broker = Broker(folder, has_tls=True)
    with open(f"{folder}/hosts", "w") as file:
        file.write("::1 localhost\n127.0.0.1 localhost\n")
    Site(folder, mounts={"/etc/hosts": f"{folder}/hosts", "/etc/ssl/certs": f"{folder}/trusted"}, POISE_MQTT=f"mqtts://localhost:{broker.tls_port}")
    for _ in range(3):
        broker.start()
        wait_until("the broker has the app", lambda: "lamp State" in broker.entities())
        broker.process.kill()
        broker.process.wait()


def broker_forgets(folder):
    """Mosquitto keeps nothing that is gone from the site, and an order that it has retained runs once"""
    broker = Broker(folder)
    broker.start()
    site = Site(folder, members=2, POISE_MQTT=f"mqtt://127.0.0.1:{broker.port}")
    site.order("programs", "drain")
    switch = wait_until("there is a switch", lambda: broker.entities()["m0 Without apps"])

    def is_drained():
        return next(node["drained"] for node in site.ask(0, "planner", "/nodes") if node["name"] == "m0")

    broker.publish(switch["command_topic"], switch["payload_on"], "-r")
    wait_until("the device is drained", is_drained)
    site.order("undrain", "m0")
    site.restart()
    # Orders are carried out one after the other.
    wait_until("a later order has arrived", lambda: broker.publish(switch["command_topic"], "drain attic") and "names nothing" in site.log())
    assert not is_drained()

    # A device that starts anew doesn't know what it has published before.
    before = broker.topics()
    site.order("programs", "none")
    site.order("remove", "lamp")
    site.restart()
    wait_until("the app and the switches are gone", lambda: not any("lamp" in name or "Without" in name for name in broker.entities()))
    for topic, text in before.items():
        if "lamp" in topic + text and topic != "poise/poise":
            broker.publish(topic, text, "-r")
    run(*site.poise(1, "leave"))
    wait_until("only this device and the site are left", lambda: {name.split()[0] for name in broker.entities()} == {"m0", "poise"})
    wait_until("their values are gone, too", lambda: {topic for topic in broker.topics() if not topic.endswith(("/config", "/order"))} == {
        "poise/poise", "poise/poise/m0", "poise/poise/m0/status", "other/program"})


class Receiver(http.server.BaseHTTPRequestHandler):
    """Refuses the first message that says that the site has stopped."""

    def do_POST(self):
        text = self.rfile.read(int(self.headers["Content-Length"])).decode()
        is_first = "can't start or move" in text and not any("can't start or move" in old for _, _, old in self.server.seen)
        self.server.seen.append((self.path, self.headers, text))
        self.send_response(503 if is_first else 204)
        self.end_headers()

    def log_message(self, *_):
        pass


def stopped_site(folder):
    """A site that has stopped says so on its page, at the broker and in its metrics, and tells it until a receiver takes it"""
    server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Receiver)
    server.seen = []
    threading.Thread(target=server.serve_forever, daemon=True).start()
    STARTED.callback(server.shutdown)
    broker = Broker(folder)
    broker.start()
    site = Site(folder, members=2, POISE_MQTT=f"mqtt://127.0.0.1:{broker.port}")
    token = site.token("reader")
    site.order("alerts", "add", f"gotify+http://ada:secret@127.0.0.1:{server.server_port}/push/AbC")
    site.type("alerts", "test")
    path, headers, _ = server.seen[-1]
    assert (path, headers["X-Gotify-Key"], base64.b64decode(headers["Authorization"].split()[1])) == ("/push/message", "AbC", b"ada:secret"), headers
    site.kill(1)
    wait_until("it is told a second time", lambda: sum("can't start or move" in text for _, _, text in server.seen) == 2, 300)
    assert json.loads(site.page("/site", token)[1])["problems"][0]["id"] == "stopped/site"
    assert 'poise_problem{kind="stopped",subject="site"} 1' in site.page("/metrics", token)[1]
    assert "can't start or move" in json.loads(broker.topics()["poise/poise"])["text"]
    site.launch(1)
    wait_until("its end is told", lambda: any("could not start or move" in text for _, _, text in server.seen))


def certificate(folder):
    """The page's certificate is as Apple demands it, is renewed in time, and its authority can vouch for no other computer"""
    site = Site(folder)
    authority = wait_until("the page answers", lambda: site.page("/certificate.crt")[1])
    assert "PRIVATE" not in authority
    with open(f"{folder}/authority", "w") as file:
        file.write(authority)

    def verify(pem, *options):
        options += ("-untrusted", f"{site.state(0, 'planner')}/web-authority-m0.pem")
        return run("openssl", "verify", "-x509_strict", "-purpose", "sslserver", "-CAfile", f"{folder}/authority", *options, stdin=pem, check=False)

    def served():
        wait_until("the page answers", lambda: site.page("/"))
        return ssl.get_server_certificate(("127.0.0.1", site.port))

    def lasts(pem, days):
        return run("openssl", "x509", "-noout", "-checkend", str(days * 86_400), stdin=pem, check=False).returncode == 0

    first = served()
    assert ssl.get_server_certificate(("127.0.0.1", site.port), ca_certs=f"{folder}/authority") == first
    assert verify(first, "-verify_ip", "127.0.0.1").returncode == verify(first, "-verify_hostname", "m0.local").returncode == 0, verify(first)
    assert "TLS Web Server Authentication" in run("openssl", "x509", "-noout", "-text", stdin=first).stdout and not lasts(first, 825)
    assert run("openssl", "x509", "-noout", "-fingerprint", "-sha256", stdin=first).stdout.split("=")[1].strip() in site.type("web")
    site.restart()
    assert served() == first
    state = site.state(0, "planner")
    sign = ["openssl", "req", "-x509", *NEW_KEY, "-keyout", "-", "-subj", "/CN=a test", "-days", "20", "-CA", f"{state}/web-authority-m0.pem", "-addext"]
    # Some clients ignore the constraints of what is installed. So the device must not have the key of that.
    own = f"{state}/web-authority-m0.pem"
    assert run("openssl", "pkey", "-pubout", "-in", own).stdout not in run("openssl", "x509", "-pubkey", stdin=authority).stdout
    assert "DNS:m0.local" in run("openssl", "x509", "-noout", "-ext", "nameConstraints", "-in", own).stdout
    for name in ("DNS:example.org", "IP:203.0.113.7"):
        assert "permitted subtree violation" in verify(run(*sign, f"subjectAltName={name}").stdout).stderr
    with open(f"{state}/web.pem", "w") as file:
        file.write(run(*sign, run("openssl", "x509", "-noout", "-ext", "subjectAltName", stdin=first).stdout.split("\n")[1].strip()
                       .replace(" Address", "").replace("DNS", "subjectAltName=DNS", 1)).stdout)
        file.write(run("openssl", "x509", "-in", own).stdout)
    site.restart()
    assert lasts(served(), 800) and verify(served()).returncode == 0


#: As node-wot subscribes: with the library `eventsource`, without a header, and only to events without a name.
LISTENER = """
const source = new (require("eventsource"))(process.argv[1]);
source.onopen = () => console.log("open");
source.onmessage = event => console.log(JSON.parse(event.data).text);
source.onerror = event => { if (event.status) { console.log("refused: " + event.status); source.close(); } };
"""


def events(folder):
    """A client that sends no token hears the events of a thing, also after a restart. All streams end with their token"""
    site = Site(folder)
    token = site.token("things")
    things = {thing["title"]: thing for thing in wait_until("the page answers", lambda: json.loads(site.page("/things", token)[1]))}
    plain, named = things["m0"]["events"]["happened"]["forms"]
    assert plain["contentType"] == "application/json" and token not in json.dumps(things), plain
    ticket = plain["href"].split("?")[1]
    for path in (things["lamp"]["events"]["happened"]["forms"][1]["href"].removeprefix(site.url), "/things"):
        assert site.page(f"{path}?{ticket}")[0] == 401
    with open(f"{folder}/authority", "w") as file:
        file.write(site.page("/certificate.crt")[1])
    start(f"{folder}/heard", "node", "-e", LISTENER, plain["href"],
          env={**os.environ, "NODE_PATH": "/usr/share/nodejs", "NODE_EXTRA_CA_CERTS": f"{folder}/authority"})
    wait_until("it listens", lambda: "open" in text_of(f"{folder}/heard"))
    site.restart()
    wait_until("it listens again", lambda: text_of(f"{folder}/heard").count("open") == 2)
    curl = start(f"{folder}/named", "curl", "-skN", "-H", f"Authorization: Bearer {token}", named["href"])
    wait_until("curl listens", lambda: text_of(f"{folder}/named"))
    # The command waits for lamp, which can't move.
    start(f"{folder}/drain", *site.poise(0, "drain", "m0", "--operator-key", site.key))
    wait_until("both hear it", lambda: "drain m0" in text_of(f"{folder}/heard") and "event: happened\ndata: " in text_of(f"{folder}/named"))
    site.order("web", "--revoke", "things")
    wait_until("both are shut out", lambda: "refused: 401" in text_of(f"{folder}/heard") and curl.poll() is not None)


def browse(*steps):
    return json.loads(run(sys.executable, os.path.join(HERE, "browser.py"), stdin=json.dumps(steps), timeout=600).stdout)


#: As in Chrome before version 137.
WITHOUT_ED25519 = 'SubtleCrypto.prototype.generateKey = () => Promise.reject(new DOMException("Unrecognized name", "NotSupportedError"))'


def browser_rights(folder):
    """Only a browser that may update makes a device pull, it can name no other image, and one that can't sign is told so"""
    site = Site(folder)
    token = site.token("phone")

    def link(name):
        words = ["web", "--act", "all", "--name", name, "--address", "127.0.0.1", "--operator-key", site.key]
        command = start(f"{folder}/{name}", *site.poise(0, *words))
        return command, wait_until("the link is printed", lambda: re.search(r"https://\S+", text_of(f"{folder}/{name}")))[0]

    command, address = link("old")
    browse({"chromium": ["Page.addScriptToEvaluateOnNewDocument", {"source": WITHOUT_ED25519}]}, {"open": address},
           {"until": "return document.querySelector('[data-app=lamp]') !== null"})
    assert command.wait(60) != 0 and "can't sign" in text_of(f"{folder}/old"), text_of(f"{folder}/old")
    command, address = link("phone")
    seen = browse({"open": address}, {"click": "lamp"}, {"click": "Update"}, {"until": "return document.querySelector('#details [role=alert]')?.innerText"},
                  {"until": f"""return import("/page.js").then(page => page.order("update", {{app: "lamp", image: {{content: "{64 * "1"}"}}}}))
                      .then(() => "taken", error => error.message)"""})
    assert command.wait(60) == 0
    # The request has reached migrator, which has no Docker here.
    assert "docker" in seen[-2].lower(), seen
    assert "is not the newest image" in seen[-1], seen
    assert site.page("/apps/lamp/newest-image", token)[0] == 403


TESTS = [broker_returns, broker_forgets, stopped_site, certificate, events, browser_rights]

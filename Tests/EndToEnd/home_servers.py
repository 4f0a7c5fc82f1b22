"""Servers outside the site, as they are at home: a mail relay, name servers and a registry."""

import contextlib
import email.header
import json
import subprocess
import tempfile

from emulated_site import run, wait_until
from fixture import compose, counter, remove, where


@contextlib.contextmanager
def serving(device, *command, **options):
    """Runs a program of this computer in a device's network."""
    server = subprocess.Popen(["nsenter", f"--net=/proc/{device.status()['pid']}/ns/net", *command], **options)
    try:
        yield
    finally:
        server.terminate()
        server.wait()


def self_signed():
    """A key and its certificate."""
    return run("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=home", "-keyout", "-").stdout


def listens(device, port):
    return device.exec("ss", "-Hltn", f"sport = {port}").stdout


def alert_problem(device, address):
    """Why a test doesn't reach the address; None if it does."""
    device.poise("alerts", "add", address)
    try:
        return json.loads(device.poise("alerts", "test", "--json", check=False).stdout)[0].get("problem")
    finally:
        device.poise("alerts", "remove", address)


def mail_relay(site):
    """An alert arrives as a whole e-mail, also through a relay with a self-signed certificate"""
    device = site["pi1"]
    with tempfile.TemporaryDirectory() as folder, tempfile.TemporaryFile("w+") as output:
        pem = f"{folder}/relay.pem"
        with open(pem, "w") as file:
            file.write(self_signed())
        relay = ("env", "PYTHONUNBUFFERED=1", "aiosmtpd", "-n", "-l")
        with (serving(device, *relay, "127.0.0.1:2525", "--tlscert", pem, "--tlskey", pem, stdout=output, stderr=subprocess.DEVNULL),
              serving(device, *relay, "127.0.0.1:4650", "--smtpscert", pem, "--smtpskey", pem, stdout=subprocess.DEVNULL)):
            wait_until("the relays listen", lambda: listens(device, 2525) and listens(device, 4650))
            assert (problem := alert_problem(device, "smtp://localhost:2525/me@example.org?from=attic@example.org")) is None, problem
            # A password goes only to a server that is known.
            for address in ("smtp://me:secret@localhost:2525/me@example.org", "smtps://localhost:4650/me@example.org"):
                assert "self-signed" in (problem := alert_problem(device, address) or ""), f"{address}: {problem}"
            assert (problem := alert_problem(device, "smtps://localhost:4650/me@example.org?verify=no")) is None, problem
        output.seek(0)
        printed = [text.split("------------ END MESSAGE")[0] for text in output.read().split("MESSAGE FOLLOWS ----------\n")[1:]]
    mails = [email.message_from_string(text.split("mail options:")[-1].lstrip()) for text in printed]
    # The lab starts from saved disks, which may be told as an outage.
    mail = next(mail for mail in mails if "the cluster was down" not in mail.get_payload(decode=True).decode().lower())
    assert mail["To"] == "<me@example.org>" and "attic@example.org" in mail["From"], mail
    assert "poise" in str(email.header.make_header(email.header.decode_header(mail["Subject"]))).lower(), mail["Subject"]
    assert "test" in mail.get_payload(decode=True).decode().lower(), mail
    assert mail["Message-ID"].endswith("@example.org>"), mail


#: At 127.0.0.2 a name server that is silent. At 127.0.0.3 one for which each name is 127.0.0.4. There a webhook.
HOME = """
import http.server, socket, threading
silent, names = socket.socket(type=socket.SOCK_DGRAM), socket.socket(type=socket.SOCK_DGRAM)
silent.bind(("127.0.0.2", 53))
names.bind(("127.0.0.3", 53))
class Hook(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        self.rfile.read(int(self.headers["Content-Length"]))
        self.send_response(204)
        self.end_headers()
threading.Thread(target=http.server.HTTPServer(("127.0.0.4", 8099), Hook).serve_forever).start()
while True:
    question, client = names.recvfrom(512)
    end = question.index(0, 12) + 5
    found = int(question[end - 3] == 1)
    names.sendto(question[:2] + bytes([129, 128, 0, 1, 0, found, 0, 0, 0, 0]) + question[12:end] +
                 found * bytes([192, 12, 0, 1, 0, 1, 0, 0, 0, 5, 0, 4, 127, 0, 0, 4]), client)
"""


def late_name_servers(site):
    """An alert arrives if the device got its name servers after Poise had started, and the first one is silent"""
    device = site["pi1"]
    before = device.exec("cat", "/etc/resolv.conf").stdout
    with serving(device, "python3", "-c", HOME, stderr=subprocess.DEVNULL):
        try:
            device.exec("sh", "-c", "cat >/etc/resolv.new && mv /etc/resolv.new /etc/resolv.conf",
                        stdin="nameserver 127.0.0.2\nnameserver 127.0.0.3\n")
            wait_until("planner knows them", lambda: "127.0.0.3" in device.exec("docker", "exec", "poise-planner", "cat", "/etc/resolv.conf").stdout, 90)
            wait_until("the webhook listens", lambda: listens(device, 8099))
            assert (problem := alert_problem(device, "http://hook.home:8099/")) is None, problem
        finally:
            device.exec("sh", "-c", "cat >/etc/resolv.conf", stdin=before)


#: Serves the one image in the archive /image.tar as a registry does.
REGISTRY = """
import http.server, json, ssl, tarfile
def read(name):
    with tarfile.open("/image.tar") as archive:
        return archive.extractfile(name).read()
top = json.loads(read("index.json"))["manifests"][0]
class Registry(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        digest = self.path.split("/")[-1] if "sha256:" in self.path else top["digest"]
        body = read("blobs/" + digest.replace(":", "/"))
        self.send_response(200)
        self.send_header("Content-Type", json.loads(body)["mediaType"] if "/manifests/" in self.path else "application/octet-stream")
        self.send_header("Content-Length", len(body))
        self.send_header("Docker-Content-Digest", digest)
        self.end_headers()
        if self.command == "GET":
            self.wfile.write(body)
    do_HEAD = do_GET
server, tls = http.server.ThreadingHTTPServer(("127.0.0.1", 5000), Registry), ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
tls.load_cert_chain("/registry.pem")
server.socket = tls.wrap_socket(server.socket, server_side=True)
server.serve_forever()
"""


def lost_registry(site):
    """Without its registry an image is not called the newest. One that was built on the device needs none"""
    device, name = site["pi1"], "127.0.0.1:5000/counter:1"
    device.exec("sh", "-c", "docker create --name draft poise/demo:dev && docker commit -c 'ENV SERVED=1' draft served && "
                            "docker commit -c 'ENV BUILT=1' draft 127.0.0.1:5000/built:1 && docker rm draft && "
                            "docker save -o /root/image.tar served && docker rmi served")
    device.exec("sh", "-c", "cat >/root/registry.pem", stdin=self_signed())
    device.exec("docker", "run", "-d", "--rm", "--name", "registry", "--network", "host", "--userns", "host", "-v", "/root/image.tar:/image.tar:ro",
                "-v", "/root/registry.pem:/registry.pem:ro", "poise/demo:dev", "python3", "-c", REGISTRY)

    def up(app, image, **options):
        device.exec("sh", "-c", f"mkdir -p /root/{app} && cat >/root/{app}/compose.yaml", stdin=compose(**{app: {**counter(9961 + len(app)), "image": image}}))
        return device.exec("sh", "-c", f"cd /root/{app} && poise up --pull --on pi1", **options)

    try:
        wait_until("the registry listens", lambda: listens(device, 5000))
        up("pulled", name)
    finally:
        device.exec("docker", "rm", "-f", "registry")
    done = up("pulled", name, check=False)
    assert done.returncode != 0 and "whether there is a newer image" in done.stderr, done
    up("own", "127.0.0.1:5000/built:1")
    where(site, "own.own")
    # Debian gives the device's own name the address 127.0.1.1.
    wait_until("the app is reached by the device's own name", lambda: device.exec("curl", "-sf", "-m", "5", "http://pi1:9964/"), 60)
    remove(site, "pulled.pulled", "own.own")

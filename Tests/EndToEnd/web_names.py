"""Apps by name and HTTPS: through the site's own proxy, and through one that the user brings."""

import contextlib
import json
import os
import re
import subprocess
import tempfile

from emulated_site import run, wait_until
from fixture import where
from seat import on
from site_address import IMAGE, by_multicast, cut_power, holder, load, move_away, python, refused, remove_address, set_address, talking, up, with_outside_host

#: Tells its host name and its client, counts the bytes of an upload, and repeats the messages of a WebSocket.
WEB = """
import base64, hashlib, http.server, socket
class Page(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    def tell(self, text):
        self.send_response(200)
        self.send_header("Content-Length", len(text))
        self.end_headers()
        self.wfile.write(text.encode())
    def do_PUT(self):
        self.tell(hashlib.sha256(self.rfile.read(int(self.headers["Content-Length"]))).hexdigest())
    def do_GET(self):
        key = self.headers["Sec-WebSocket-Key"]
        if self.path == "/client":
            return self.tell(" ".join(str(self.headers[name]) for name in ("X-Real-IP", "Forwarded", "True-Client-IP")))
        if not key:
            return self.tell(f"{socket.gethostname()} {self.headers['X-Forwarded-For']}")
        accept = base64.b64encode(hashlib.sha1(key.encode() + b"258EAFA5-E914-47DA-95CA-C5AB0DC85B11").digest())
        self.wfile.write(b"HTTP/1.1 101 OK\\r\\nUpgrade: websocket\\r\\nConnection: Upgrade\\r\\nSec-WebSocket-Accept: " + accept + b"\\r\\n\\r\\n")
        while head := self.rfile.read(6):
            text = bytes(byte ^ head[2 + index % 4] for index, byte in enumerate(self.rfile.read(head[1] & 127)))
            self.wfile.write(bytes([head[0], len(text)]) + text)
http.server.ThreadingHTTPServer(("", 8080), Page).serve_forever()
"""
#: Sends each line of its input through one WebSocket, and prints the answer.
SOCKET = """
import socket, sys, websocket
name, address, authority = sys.argv[1:]
find = socket.getaddrinfo
socket.getaddrinfo = lambda _, *rest: find(address, *rest)
client = websocket.create_connection(f"wss://{name}/", sslopt={"ca_certs": authority}, http_no_proxy=[name], timeout=60)
for line in sys.stdin:
    client.send(line)
    print(client.recv(), end="", flush=True)
"""
#: Sends one request to Docker's socket, and prints the response.
DOCKER = """
import socket, sys
client = socket.socket(socket.AF_UNIX)
client.connect("/var/run/docker.sock")
client.send(sys.argv[1].encode() + b" HTTP/1.0\\r\\n\\r\\n")
print(client.makefile(errors="replace").read())
"""
#: An address that is not private. The host outside the site gets it as a second one.
STRANGER = "203.0.113.9"


def ask_docker(device, app, request):
    return run(*python((device, app)), DOCKER, request).stdout


def web(labels, **more):
    return {"image": IMAGE, "command": ["python3", "-c", WEB], "stop_signal": "SIGKILL", "restart": "always", "labels": labels, **more}


def get(outside, address, name, authority, *options, check=True):
    return run(*on(outside), "curl", "-fsSL", "--noproxy", "*", "-m", "120", "--cacert", authority, "--connect-to", f"::{address}:", *options,
               f"http://{name}/", check=check)


def dig(outside, server, name, *options):
    return run(*on(outside), "dig", f"@{server}", name, "+noall", "+answer", "+comments", *options).stdout


def names_of(authority):
    return set(re.findall(r"DNS:(\S+)", run("openssl", "x509", "-noout", "-ext", "nameConstraints", stdin=authority).stdout))


@contextlib.contextmanager
def running_pebble(site, outside, name_server, folder):
    """Gives the path of the certificate of Pebble's authority."""
    run("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=pebble", "-addext", f"subjectAltName=IP:{outside.address}",
        "-keyout", f"{folder}/key", "-out", f"{folder}/pebble.crt")
    with open(f"{folder}/pebble.json", "w") as file, open(f"{folder}/pebble.crt") as root:
        json.dump({"pebble": {"listenAddress": f"{outside.address}:14000", "managementListenAddress": f"{outside.address}:15000", "httpPort": 80,
                              "tlsPort": 443, "certificate": f"{folder}/pebble.crt", "privateKey": f"{folder}/key"}}, file)
        site["pi1"].exec("sh", "-c", f"cat >/root/pebble.crt; printf 'POISE_ACME=https://{outside.address}:14000/dir\\nPOISE_ACME_ROOT=/root/pebble.crt\\n' "
                         ">>/etc/poise/.env", stdin=root.read())
    with subprocess.Popen([*on(outside), "pebble", "-config", f"{folder}/pebble.json", "-dnsserver", f"{name_server}:53"], stdout=subprocess.DEVNULL,
                          env={"PATH": os.environ["PATH"], "PEBBLE_VA_NOSLEEP": "1", "PEBBLE_WFE_NONCEREJECT": "0"}) as pebble:
        try:
            wait_until("Pebble answers", lambda: run(
                *on(outside), "curl", "-skf", "--noproxy", "*", "-o", f"{folder}/public.crt", f"https://{outside.address}:15000/roots/0"))
            yield f"{folder}/public.crt"
        finally:
            pebble.kill()


def public_name(site, outside, address, folder):
    """Pebble asks the site's address for the name, as a public authority would."""
    with running_pebble(site, outside, address, folder) as root:
        up(site, "public", blog=web({"poise.web": "blog.example.org:8080"}))
        wait_until("it has a public certificate", lambda: get(outside, address, "blog.example.org", root).stdout.startswith("blog "))


def status(outside, client, server, name, host=None):
    return run(*on(outside), "curl", "-sk", "--noproxy", "*", "-m", "20", "--interface", client, "-o", "/dev/null",
               "-w", "%{http_code}", "--connect-to", f"::{server}:", "-H", f"Host: {host or name}",
               "-H", "X-Forwarded-For: 192.168.7.5", f"https://{name}/", check=False).stdout


def client_as_told(outside, server, name):
    """What the app learns of a client that claims another address."""
    claims = ["X-Real-IP: 192.168.7.5", "Forwarded: for=192.168.7.5", "True-Client-IP: 192.168.7.5"]
    return run(*on(outside), "curl", "-sk", "--noproxy", "*", "-m", "20", "--connect-to", f"::{server}:",
               *(f"-H{claim}" for claim in claims), f"https://{name}/client").stdout


def from_the_internet(site, outside, address, name):
    """A router may forward port 443 to the site's address or to any device."""
    public = "blog.example.org"
    assert client_as_told(outside, address, name) == f"{outside.address} None None"
    outside.exec("ip", "address", "replace", f"{STRANGER}/32", "dev", "lo")
    for device in site.devices:
        device.exec("ip", "route", "replace", STRANGER, "via", outside.address)
    for server in (address, *(device.address for device in site.devices)):
        wait_until("the public name works", lambda server=server: status(outside, STRANGER, server, public) == "200")
        assert status(outside, outside.address, server, name) == "200", server
        assert status(outside, outside.address, server, public, name) == "403", server
        for host in (name, name.upper(), f"{name}:443", f"{name}.", "wiki.home.arpa"):
            for sni in (name, public):
                assert status(outside, STRANGER, server, sni, host) == "403", (server, sni, host)


def home_assistant_gets_no_client(site, outside, address, authority):
    site["pi1"].exec("docker", "tag", IMAGE, "home-assistant:1")
    up(site, "house", house=web({"poise.web": "house.lan:8080"}, image="home-assistant:1"))
    wait_until("it answers", lambda: get(outside, address, "house.lan", authority).stdout == "house None")
    assert client_as_told(outside, address, "house.lan") == "None None None"


def new_authority(site, outside, address, name, authority):
    """The proxy's volume stays, with the certificates of the earlier authority. This proxy has more private clients."""
    first = site["pi1"]
    first.poise("down", "proxy.poise")
    first.exec("sh", "-c", f"echo POISE_WEB_CLIENTS={STRANGER}/32 >>/etc/poise/.env")
    up(site, "more", wiki=web({"poise.web": "wiki.home.arpa:8080"}))
    wait_until("the further network has access", lambda: status(outside, STRANGER, address, name) == "200")
    assert get(outside, address, name, authority, check=False).returncode != 0
    with open(authority, "w") as file:
        file.write(first.poise("trust").stdout)
    assert get(outside, address, name, authority).stdout.startswith("notes")


@with_outside_host
def names_and_https(site, outside):
    """With `poise.web` an app has a name by mDNS and DNS, and HTTPS from the site's authority or by ACME. WebSockets last while the proxy moves"""
    first, notes = site["pi1"], web({"poise.web": "8080"}, deploy={"replicas": 2})
    remove_address(site)
    assert "poise configure --address" in up(site, "home", notes=notes, check=False)
    refused(first, "no CA yet", "trust")
    address, name = set_address(site), "notes-poise.local"
    assert "write the app's port" in up(site, "home", notes=web({"poise.web": 'a"}.local:80'}), check=False)
    assert f"notes.home is at https://{name}" in up(site, "home", notes=notes)
    assert f"would both be {name}" in up(site, "other", notes=notes, check=False)
    wait_until("mDNS finds it", lambda: by_multicast(outside, name) == [address])
    assert address in dig(outside, address, name) and address in dig(outside, address, name, "+tcp")
    assert "REFUSED" in dig(outside, address, "example.org") and "REFUSED" in dig(outside, address, "notes.home")
    with tempfile.TemporaryDirectory() as folder:
        authority = f"{folder}/poise.crt"
        with open(authority, "w") as file:
            file.write(text := site["pi2"].poise("trust").stdout)
        assert "PRIVATE" not in text
        wait_until("both replicas answer", lambda: {get(outside, address, name, authority).stdout for _ in range(12)} == {
            f"notes {outside.address}", f"notes-2 {outside.address}"})
        assert get(outside, address, "nobody.local", authority, check=False).returncode == 35
        with open(f"{folder}/large", "wb") as file:
            file.write(os.urandom(200 << 20))
        assert get(outside, address, name, authority, "-T", f"{folder}/large").stdout == run("sha256sum", f"{folder}/large").stdout.split()[0]
        page = [*on(outside), "curl", "-fsS", "--noproxy", "*", "--cacert", authority]
        for host in (address, *(device.address for device in site.devices)):
            wait_until("the authority signs the page", lambda host=host: names_of(run(*page, f"https://{host}:7703/certificate.crt").stdout) == names_of(text))
        assert names_of(text) == {name, "pi1.local", "pi2.local", "pi3.local", "localhost", "poise"}

        with talking(outside, SOCKET, name, address, authority) as repeat:
            assert repeat("one\n") == "one\n"
            with open(f"{folder}/later.crt", "w") as file:
                file.write(first.poise("trust", "--later-names").stdout)
            assert "wiki.home.arpa is a new name" in up(site, "more", wiki=web({"poise.web": "wiki.home.arpa:8080"}))
            wait_until("a second name works", lambda: get(outside, address, "wiki.home.arpa", f"{folder}/later.crt").stdout.startswith("wiki "))
            assert "permitted subtree violation" in get(outside, address, "wiki.home.arpa", authority, check=False).stderr
            assert "wiki.home.arpa" in names_of(first.poise("trust").stdout)
            move_away(site, "proxy.poise", [site[where(site, "proxy.poise")]])
            assert repeat("two\n") == "two\n"
        public_name(site, outside, address, folder)
        from_the_internet(site, outside, address, name)
        home_assistant_gets_no_client(site, outside, address, f"{folder}/later.crt")
        new_authority(site, outside, address, name, authority)

        wait_until("the proxy has a copy", lambda: site.apps()["proxy.poise"]["copies"])
        cut_power(site, site[where(site, "proxy.poise")])
        wait_until("the name works again", lambda: holder(site) and get(outside, address, name, authority, "-m", "5").stdout.startswith("notes"))
        assert by_multicast(outside, name) == [address]


def finds_its_own_network(device, app):
    """These are the steps of caddy-docker-proxy."""
    mounts = run(*python((device, app)), "print(open('/proc/self/mountinfo').read())").stdout
    container = re.search(r"containers/(\w{64})/", mounts)[1]
    assert '"NetworkID":"poise"' in ask_docker(device, app, f"GET /v1.44/containers/{container}/json")
    assert '"Id":"poise"' in ask_docker(device, app, "GET /v1.44/networks/poise")


def real_socket_where_allowed(site):
    """The same line with `:ro` gives Docker's own socket only where POISE_PATHS has it."""
    allowing = site["pi2"]

    def reader(device):
        return web({"poise.pin": device}, volumes=["/var/run/docker.sock:/var/run/docker.sock:ro"])

    def statuses(device, app):
        paths = ("top", "changes")
        return {ask_docker(device, app, f"GET /containers/poise-app-{app}/{path}").split()[1] for path in paths}

    assert "POISE_PATHS" in up(site, "watch", early=reader("pi2"))
    allowing.install(site.count, POISE_PATHS="/var/run/docker.sock")
    wait_until("the site knows the setting", lambda: "docker.sock" in site["pi1"].get("planner", "/nodes/facts"))
    said = up(site, "watch", early=reader("pi2"), logs=reader("pi2"), other=reader("pi3"))
    assert "`logs` gets Docker's own socket" in said, said
    assert statuses(allowing, "logs.watch") == {"200"}
    assert statuses(allowing, "early.watch") == statuses(site["pi3"], "other.watch") == {"403"}


@with_outside_host
def own_proxy(site, outside):
    """Traefik finds the apps of all devices by their labels, also after its migrator has restarted, and can change nothing"""
    first, address = site["pi1"], set_address(site)
    load(site, "traefik", "files:1")
    first.exec("sh", "-ec", f"printf 'FROM {IMAGE}\\nCOPY --from=files:1 /opt/traefik/bin/traefik /usr/bin/\\n' | docker build -q -t traefik:3 -; "
                            f"printf 'FROM {IMAGE}\\nEXPOSE 8080\\nENV PORT=8080\\n' | docker build -q -t site:1 -")
    proxy = {"image": "traefik:3", "ports": ["80:80"], "volumes": ["/var/run/docker.sock:/var/run/docker.sock"], "read_only": True, "labels": {"poise.pin": "pi1"},
             "command": ["traefik", "--global.checknewversion=false", "--entrypoints.web.address=:80", "--providers.docker.exposedbydefault=false"]}

    def routed(name, **more):
        return web({"traefik.enable": "true", f"traefik.http.routers.{name}.rule": f"Host(`{name}.example`)"}, image="site:1", environment={"WORD": "secret"}, **more)

    def answers(name):
        return {outside.exec("curl", "-s", "-m", "10", "-H", f"Host: {name}.example", f"http://{address}/").stdout.split(" ")[0] for _ in range(6)}

    assert "warning" not in up(site, "edge", proxy=proxy)
    # As with Docker, the proxy reaches only the apps in its network.
    edge = {"default": {"name": "edge_default", "external": True}}
    up(site, "shop", "--on", "pi2", networks=edge, shop=routed("shop", deploy={"replicas": 2}))
    wait_until("both replicas answer", lambda: answers("shop") == {"shop", "shop-2"})
    first.exec("docker", "restart", "poise-migrator")
    wait_until("a new app is submitted", lambda: up(site, "blog", "--on", "pi3", networks=edge, blog=routed("blog")))
    wait_until("it answers", lambda: answers("blog") == {"blog"})
    first.poise("down", "-p", "shop")
    wait_until("the first is gone", lambda: answers("shop") == {"404"})
    shown = ask_docker(first, "proxy.edge", "GET /containers/blog.blog/json")
    denied = ask_docker(first, "proxy.edge", "POST /containers/blog.blog/stop")
    assert "traefik.enable" in shown and "WORD" not in shown and " 403 " in denied, (shown, denied)
    finds_its_own_network(first, "proxy.edge")
    real_socket_where_allowed(site)


TESTS = [names_and_https, own_proxy]

"""Certificates for the user's own domain by DNS-01, from Pebble and with BIND as the domain's name server."""

import base64
import contextlib
import json
import os
import shutil
import subprocess
import tempfile

from emulated_site import run, wait_until
from fixture import where
from seat import on
from site_address import set_address, up, with_outside_host
from web_names import STRANGER, get, running_pebble, status, web

TOKEN = base64.b64encode(b"the token of the provider of DNS").decode()


@contextlib.contextmanager
def running_bind(host, folder):
    """It serves example.org, and takes updates that are signed with the token."""
    assert shutil.which("named"), "this test needs BIND: apt-get install bind9"
    with open(f"{folder}/zone", "w") as zone, open(f"{folder}/named.conf", "w") as settings:
        zone.write(f"$TTL 5\n@ SOA ns admin 1 60 60 60 5\n@ NS ns\nns A {host.address}\n")
        settings.write(f"""
            options {{ directory "{folder}"; pid-file none; session-keyfile none; listen-on {{ {host.address}; }}; recursion no; }};
            controls {{ }};
            key acme {{ algorithm hmac-sha256; secret "{TOKEN}"; }};
            zone "example.org" {{ type primary; file "zone"; allow-update {{ key acme; }}; }};
            """)
    with subprocess.Popen([*on(host), "named", "-f", "-c", f"{folder}/named.conf"], env={"PATH": os.environ["PATH"]}) as named:
        try:
            wait_until("BIND answers", lambda: run(*on(host), "dig", "+short", f"@{host.address}", "ns.example.org").stdout)
            yield
        finally:
            named.kill()


def add_domain(site, host, token, provider="rfc2136", **options):
    variables = (f"RFC2136_NAMESERVER={host.address}\nRFC2136_TSIG_KEY=acme\nRFC2136_TSIG_ALGORITHM=hmac-sha256.\n"
                 f"RFC2136_TSIG_SECRET={token}\nRFC2136_SEQUENCE_INTERVAL=1\n")
    return site["pi1"].poise("domain", "add", "example.org", "--provider", provider, "--email", "me@example.org",
                             stdin=variables, **options)


def domains(site):
    return json.loads(site["pi2"].poise("domain", "list", "--json").stdout)


@with_outside_host
def own_domain(site, outside):
    """`poise domain add` gets a wildcard certificate by DNS-01. Its names are private unless a label says otherwise"""
    first, address = site["pi1"], set_address(site)
    outside.exec("ip", "address", "replace", f"{STRANGER}/32", "dev", "lo")
    for device in site.devices:
        device.exec("sh", "-c", f"echo nameserver {outside.address} >/etc/resolv.conf")
        device.exec("ip", "route", "replace", STRANGER, "via", outside.address)
    with tempfile.TemporaryDirectory() as folder, running_bind(outside, folder), running_pebble(site, outside, outside.address, folder) as root:
        refusal = add_domain(site, outside, base64.b64encode(b"wrong").decode(), check=False)
        assert refusal.returncode != 0 and "there is no certificate" in refusal.stderr and "rfc2136" in refusal.stderr, refusal
        for provider, reason in (("hetzner", "was shut down"), ("cloudflare", "Debian's build of lego lacks some")):
            assert reason in add_domain(site, outside, TOKEN, provider, check=False).stderr
        assert domains(site) == []
        assert "add example.org to the exceptions" in add_domain(site, outside, TOKEN).stderr
        assert domains(site) == ["example.org"]
        up(site, "home", vault=web({"poise.web": "vault.example.org:8080, example.org:8080, vault.lan:8080"}),
           blog=web({"poise.web": "blog.example.org:8080", "poise.web.public": "true"}))
        for name, app in (("vault.example.org", "vault"), ("example.org", "vault"), ("blog.example.org", "blog")):
            wait_until(f"{name} has the certificate", lambda name=name, app=app: get(outside, address, name, root).stdout.startswith(app))
        assert status(outside, outside.address, address, "vault.lan") == "200"
        for server in (address, first.address):
            assert status(outside, STRANGER, server, "blog.example.org") == "200"
            for name in ("vault.example.org", "example.org", "vault.lan"):
                assert status(outside, STRANGER, server, name) == "403", (server, name)
            for client in (STRANGER, outside.address):
                assert status(outside, client, server, "blog.example.org", "vault.example.org") == "421"
        assert add_domain(site, outside, base64.b64encode(b"wrong").decode(), check=False).returncode != 0
        wait_until("the earlier token is back", lambda: where(site, "proxy.poise") and get(outside, address, "example.org", root))
        first.poise("move", "proxy.poise")
        assert get(outside, address, "vault.example.org", root).stdout.startswith("vault")
    assert "would become public" in first.poise("domain", "remove", "example.org", check=False).stderr
    assert TOKEN not in first.get("planner", "/placement/latest")

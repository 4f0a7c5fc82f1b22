"""Connections that apps open to hosts outside the site, such as a broker or a camera."""

import contextlib
import errno
import json
import pathlib
import subprocess
import sys

from emulated_site import wait_until
from site_address import IMAGE, holder, remove_address, set_address, with_outside_host

CALLER = (pathlib.Path(__file__).parent / "clients" / "caller.py").read_text()
#: Greets each client with its address. A line of input goes to all clients, and a client's line gets its length.
BROKER = """
import contextlib, socket, sys, threading
clients = {}
def serve(client, address):
    with contextlib.suppress(OSError):
        client.sendall(f"{address} hello\\n".encode())
        clients[client] = address
        for line in client.makefile():
            client.sendall(f"{address} {len(line)}\\n".encode())
    clients.pop(client, None)
    client.close()
def accept(server):
    while True:
        client, (address, _) = server.accept()
        threading.Thread(target=serve, args=(client, address), daemon=True).start()
threading.Thread(target=accept, args=(socket.create_server(("", 1883)),), daemon=True).start()
for line in sys.stdin:
    for client, address in list(clients.items()):
        with contextlib.suppress(OSError):
            client.sendall(f"{address} {line}".encode())
"""
PORT = 9046


@contextlib.contextmanager
def broker_on(host):
    """Yields a function that sends a word to all clients."""
    command = ["nsenter", "-t", str(host.status()["pid"]), "-n", sys.executable, "-c", BROKER]
    with subprocess.Popen(command, stdin=subprocess.PIPE, text=True) as broker:
        yield lambda word: print(word, file=broker.stdin, flush=True)


def ask(site, path):
    return json.loads(site["pi1"].exec("curl", "-sf", "-m", "60", f"http://127.0.0.1:{PORT}/{path}").stdout)


def expect(site, line):
    wait_until(f"the app hears `{line}`", lambda: set(ask(site, "state")) == {line}, 60)


def start_caller(site, host, **labels):
    service = {"image": IMAGE, "command": ["python3", "-c", CALLER, host.address, "1883"], "init": True,
               "ports": [f"{PORT}:8000"], "labels": labels}
    site["pi1"].poise("up", "-", "--on", "pi1", stdin=json.dumps({"name": "home", "services": {"caller": service}}))
    wait_until("the app answers", lambda: ask(site, "state") == [])
    ask(site, "call/4")


def move(site, target):
    site["pi1"].poise("move", "caller.home", target)


def errors_arrive(site, address):
    """An absent host is noticed in seconds, also on a device that doesn't have the address."""
    assert ask(site, f"reach/{site.network}.99") == errno.EHOSTUNREACH
    ask(site, "upload")
    wait_until("the upload is answered", lambda: ask(site, "state")[0] == f"{address} 100001", 60)


def connections_survive(site, host, publish, address):
    start_caller(site, host, **{"poise.outbound": "site"})
    expect(site, f"{address} hello")
    for target in ("pi3", "pi1", "pi2", "pi3"):
        move(site, target)
        publish(target)
        expect(site, f"{address} {target}")
        errors_arrive(site, address)
    first = holder(site)
    site["pi1"].poise("drain", first.name)
    holder(site, besides=first)
    publish("drained")
    expect(site, f"{address} drained")
    site["pi1"].poise("undrain", first.name)
    # More than the app has ports.
    assert ask(site, "burst/1000") == sorted([address, site[site.apps()["caller.home"]["node"]].address])


@with_outside_host
def outside_connections(site, host):
    """An app's connections to other hosts survive moves if the site has an address, and otherwise end at once"""
    site["pi1"].poise("configure", "--margin-ppm", "1000000")
    remove_address(site)
    with broker_on(host) as publish:
        start_caller(site, host)
        expect(site, f"{site['pi1'].address} hello")
        move(site, "pi2")
        expect(site, "closed")

        address = set_address(site)
        connections_survive(site, host, publish, address)

        start_caller(site, host, **{"poise.outbound": "device"})
        expect(site, f"{site[site.apps()['caller.home']['node']].address} hello")

"""caller.py HOST PORT: an app that connects to a host outside the site, and then only listens.

GET /call/N opens N more connections. GET /state has the last line that each has heard, or `closed`. GET /upload sends
much through the first one. GET /burst/N makes N short ones. GET /reach/HOST has the error of a connection to that host.
"""

import contextlib
import http.server
import json
import socket
import sys
import threading

connections = []
heard = []


def listen(number):
    with contextlib.suppress(OSError):
        for line in connections[number].makefile():
            heard[number] = line.strip()
    heard[number] = "closed"


def call(count):
    for _ in range(int(count)):
        # Java would use such a socket, too.
        family, prefix = (socket.AF_INET6, "::ffff:") if len(connections) % 2 else (socket.AF_INET, "")
        connections.append(socket.socket(family))
        connections[-1].connect((prefix + sys.argv[1], int(sys.argv[2])))
        heard.append("")
        threading.Thread(target=listen, args=(len(heard) - 1,), daemon=True).start()


def upload():
    connections[0].sendall(b"x" * 100_000 + b"\n")


def burst(count):
    """The addresses from which so many short connections come."""
    addresses = set()
    for _ in range(int(count)):
        with socket.create_connection((sys.argv[1], int(sys.argv[2])), timeout=5) as connection:
            addresses.add(connection.makefile().readline().split()[0])
    return sorted(addresses)


def reach(host):
    with socket.socket() as connection:
        connection.settimeout(30)
        return connection.connect_ex((host, 7))


class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        name, *arguments = self.path.split("/")[1:]
        actions = {"call": call, "upload": upload, "burst": burst, "reach": reach, "state": lambda: heard}
        self.wfile.write(b"HTTP/1.0 200 OK\r\n\r\n" + json.dumps(actions[name](*arguments)).encode())


http.server.ThreadingHTTPServer(("", 8000), Handler).serve_forever()

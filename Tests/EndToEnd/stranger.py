"""Attacks a device from another host in its network, and prints what it got as JSON.

    stranger.py ADDRESS HOST CERTIFICATE KEY

ADDRESS is its own, which no member has. `answers` has the response to each request with a self-made certificate. `plain` is what
HTTP without TLS got. `open` is how many of 3000 connections were still open after a while.
"""

import json
import socket
import ssl
import sys
import time

CONNECTIONS = 3000
REQUESTS = [
    (7700, "GET", "/node"), (7700, "GET", "/peers"), (7700, "GET", "/shared"), (7700, "POST", "/link"),
    (7700, "PUT", "/shared/" + 64 * "0"), (7700, "GET", "/openapi.yaml"), (7700, "GET", "/metrics"),
    (7701, "GET", "/images?name=poise/demo:dev"), (7701, "POST", "/handoffs"),
    (7701, "PUT", "/handoffs/a/1/parts?name=layer"), (7701, "POST", "/copies/a/1"),
    (7701, "POST", "/replicas/a/1/listing?name=layer"), (7701, "GET", "/moves"),
]


def connect(own, host, port):
    return socket.create_connection((host, port), 10, source_address=(own, 0))


def ask(own, host, port, method, path, context):
    with context.wrap_socket(connect(own, host, port)) as connection:
        head = f"{method} {path} HTTP/1.1\r\nHost: x\r\nConnection: close\r\nContent-Length: 2\r\n\r\n"
        connection.sendall(head.encode() + b"{}")
        reply = b""
        try:
            while piece := connection.recv(65536):
                reply += piece
        except (ssl.SSLError, OSError):
            pass
    return reply.decode(errors="replace")


def plain(own, host):
    with connect(own, host, 7700) as connection:
        connection.sendall(b"GET /node HTTP/1.1\r\nHost: x\r\n\r\n")
        try:
            return connection.recv(65536).decode(errors="replace")
        except OSError:
            return ""


def flood(own, host):
    """How many connections that say nothing are open after a moment."""
    sockets = [connect(own, host, 7700 + number % 2) for number in range(CONNECTIONS)]
    time.sleep(2)
    still = 0
    for one in sockets:
        one.setblocking(False)
        try:
            one.recv(1)
        except BlockingIOError:
            still += 1
        except OSError:
            pass
    return still


def main():
    own, host, certificate, key = sys.argv[1:]
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    context.load_cert_chain(certificate, key)
    answers = {f"{port} {method} {path}": ask(own, host, port, method, path, context)
               for port, method, path in REQUESTS}
    print(json.dumps({"answers": answers, "plain": plain(own, host), "open": flood(own, host)}))


if __name__ == "__main__":
    main()

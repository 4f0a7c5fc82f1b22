"""Uses one connection until it is ended. Fails if the connection breaks or another process answers."""

import signal
import socket
import sys


def stop(*_):
    raise SystemExit


signal.signal(signal.SIGTERM, stop)
while True:
    try:
        connection = socket.create_connection((sys.argv[1], 8000), 5)
        break
    except OSError:
        pass
connection.settimeout(120)
stream, number, first = connection.makefile("rb"), 0, None
try:
    while True:
        number += 1
        connection.sendall(b"%d\n" % number)
        answer, identity = stream.readline().split()
        first = first or identity
        if int(answer) != number or identity != first:
            sys.exit(f"{answer} {identity} is not {number} {first}")
        if number == 1:
            print("connected", flush=True)
except SystemExit as end:
    if end.code:
        raise
    print(f"the same process has answered {number - 1} requests on the same connection")

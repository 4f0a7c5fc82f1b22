"""Counts in memory, prints the count, and tells each client its number again with a random ID of the process."""

import os
import socket
import threading
import time

identity = os.urandom(4).hex()


def serve(client):
    for line in client.makefile("rb"):
        client.sendall(line.strip() + b" " + identity.encode() + b"\n")


def listen():
    server = socket.create_server(("", 8000))
    while True:
        threading.Thread(target=serve, args=(server.accept()[0],), daemon=True).start()


threading.Thread(target=listen, daemon=True).start()
count = 0
while True:
    count += 1
    print(count)
    # The C library reads the clock and random numbers with code of the kernel, which differs between its versions.
    os.urandom(4)
    time.sleep(0.2)

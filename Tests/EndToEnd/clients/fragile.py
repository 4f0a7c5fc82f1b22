"""Does what CRIU saves without complaint and restores wrongly. Each path of a request is one such thing."""

import ctypes
import fcntl
import itertools
import os
import subprocess
import threading
import time
from http.server import BaseHTTPRequestHandler, HTTPServer

STARTED = time.time()
state = {}


def spawn():
    """Python starts programs with vfork."""
    def forever():
        while True:
            subprocess.run(["true"], check=True)
    threading.Thread(target=forever, daemon=True).start()


def follow():
    open("/data/in", "w").close()
    state["tail"] = subprocess.Popen(["tail", "-F", "/data/in"], stdout=subprocess.PIPE, text=True)


def echo():
    with open("/data/in", "a") as file:
        print("line", file=file)
    return state["tail"].stdout.readline().strip()


def begin_scan(count):
    """The C library reads a hundred names at once, but not 3,000."""
    os.makedirs(f"/data/{count}", exist_ok=True)
    for number in range(int(count)):
        open(f"/data/{count}/photo-{number:05}.jpg", "w").close()
    state["scan"] = os.scandir(f"/data/{count}")
    state["names"] = [entry.name for entry in itertools.islice(state["scan"], 10)]


def end_scan():
    names = state["names"] + [entry.name for entry in state["scan"]]
    return f"{len(set(names))} of {len(names)}"


def lock():
    state["lock"] = os.open("/data/write.lock", os.O_WRONLY | os.O_CREAT)
    fcntl.lockf(state["lock"], fcntl.LOCK_EX)


def protection_key():
    return ctypes.CDLL(None).pkey_alloc(0, 0)


def started():
    return STARTED


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        name, *arguments = self.path.split("/")[1:]
        text = str(globals()[name](*arguments))
        self.wfile.write(f"HTTP/1.0 200 OK\r\n\r\n{text}".encode())


HTTPServer(("", 8000), Handler).serve_forever()

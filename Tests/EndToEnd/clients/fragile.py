"""Does what CRIU saves without complaint and restores wrongly. Each path of a request is one such thing."""

import ctypes
import fcntl
import itertools
import json
import multiprocessing
import os
import select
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
    """With --pid its poll has a time limit."""
    open("/data/in", "w").close()
    state["tails"] = [subprocess.Popen(["tail", *options, "-F", "/data/in"], stdout=subprocess.PIPE, text=True)
                      for options in ([], ["--pid=1"])]


def echo():
    with open("/data/in", "a") as file:
        print("line", file=file)
    return ",".join({tail.stdout.readline().strip() for tail in state["tails"]})


def waits(seconds):
    """By name, calls of the C library that take so long. Python's own would hide an interruption."""
    library = ctypes.CDLL(None)
    timespec = ctypes.c_long * 2
    pipe = (ctypes.c_int * 2)(os.pipe()[0], select.POLLIN)
    return {
        "poll": lambda: library.poll(pipe, 1, seconds * 1000),
        "sleep": lambda: library.sleep(seconds),
        "usleep": lambda: library.usleep(seconds * 1_000_000),
        "nanosleep": lambda: library.nanosleep(timespec(seconds), timespec()),
        "sem_clockwait": lambda: library.sem_clockwait(
            ctypes.create_string_buffer(32), time.CLOCK_MONOTONIC, timespec(int(time.monotonic()) + 1 + seconds)),
    }


def begin_waits(seconds):
    """Each in a main thread and in another one, because CRIU treats them differently."""
    def measure(name, wait):
        began = time.monotonic()
        wait()
        state["waited"].put((name, time.monotonic() - began))
    state["waited"] = multiprocessing.SimpleQueue()
    state["waiting"] = [
        kind(target=measure, args=(f"{name} in a {kind.__name__}", wait))
        for kind in (multiprocessing.get_context("fork").Process, threading.Thread)
        for name, wait in waits(int(seconds)).items()]
    for each in state["waiting"]:
        each.start()


def end_waits():
    """The seconds that each has taken; nothing while one still waits."""
    if any(each.is_alive() for each in state["waiting"]):
        return ""
    return json.dumps(dict(state["waited"].get() for _ in state["waiting"]))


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

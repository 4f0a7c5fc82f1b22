"""Counts in memory, prints the count, and tells each client its number again with a random ID of the process."""

import ctypes
import fcntl
import os
import socket
import threading
import time

identity = os.urandom(4).hex()

# What CRIU forgets or can't save by itself: a lock on a mapped file, a multicast group, and shared code before all other code.
locked = os.open("/dev/shm/locked", os.O_RDWR | os.O_CREAT)
os.ftruncate(locked, 1)
ctypes.CDLL(None).mmap(ctypes.c_void_p(0x100000), 1, 5, 0x11, os.open("/proc/self/exe", os.O_RDONLY), 0)
ctypes.CDLL(None).mmap(None, 1, 1, 1, locked, 0)
fcntl.lockf(locked, fcntl.LOCK_EX, 10, 100)
member = socket.socket(type=socket.SOCK_DGRAM)
member.setsockopt(socket.IPPROTO_IP, socket.IP_ADD_MEMBERSHIP, socket.inet_aton("224.0.0.251") + bytes(4))

# Waits of an hour. Those that a checkpoint would begin anew must return, so that a program can see what time it is.
library, word, Timespec = ctypes.CDLL(None), ctypes.c_int(), ctypes.c_long * 2
FUTEX, WAIT = 98, 128
WAITS = {
    "futex": lambda: library.syscall(FUTEX, ctypes.byref(word), WAIT, 0, Timespec(3600)),
    "nanosleep": lambda: library.nanosleep(Timespec(3600), None),
    "poll": lambda: library.poll(None, 0, 3_600_000),
    "sleep": lambda: library.sleep(3600),
}


def wait(name):
    os.mkdir(f"/dev/shm/waited:{name}:{WAITS[name]()}")


def serve(client):
    for line in client.makefile("rb"):
        client.sendall(line.strip() + b" " + identity.encode() + b"\n")


def listen():
    server = socket.create_server(("", 8000))
    while True:
        threading.Thread(target=serve, args=(server.accept()[0],), daemon=True).start()


threading.Thread(target=listen, daemon=True).start()
for name in WAITS:
    threading.Thread(target=wait, args=(name,), daemon=True).start()

# This search calls timespec_get(…, TIME_UTC) without end, so that a checkpoint finds threads in the kernel's code.
TIME_UTC = 1
search = (Timespec(), TIME_UTC, ctypes.byref(ctypes.c_size_t(-1)), 0, library.timespec_get)
for _ in range(int(os.environ.get("CLOCK_READERS", "0"))):
    threading.Thread(target=library.lfind, args=search, daemon=True).start()

count = 0
while True:
    count += 1
    # print makes two writes, and a checkpoint between them would leave half a line in the log.
    os.write(1, b"%d\n" % count)
    # The C library reads the clock and random numbers with code of the kernel, which differs between its versions.
    os.urandom(4)
    time.sleep(0.2)

"""An app that has the kernel hold many things for it. For each line that a client sends it answers with those that no longer work.

The line "semaphore" makes it use something that no restore can bring back, or stop using that.
"""

import ctypes
import fcntl
import json
import mmap
import os
import select
import socket
import struct

libc = ctypes.CDLL(None, use_errno=True)
libc.mmap.restype = libc.shmat.restype = ctypes.c_void_p
CHECKS = []


def held(make):
    """Runs a function that makes something, and keeps the function that it returns, which tells whether that still works."""
    CHECKS.append((make.__name__, make()))


def in_other_process(function):
    if (child := os.fork()) == 0:
        try:
            os._exit(0 if function() else 1)
        finally:
            os._exit(1)
    return os.waitpid(child, 0)[1] == 0


@held
def locks_on_a_mapped_file():
    file = os.open("/data/locked", os.O_RDWR | os.O_CREAT)
    os.ftruncate(file, 4096)
    # mmap.mmap would keep the file open under a second number.
    libc.mmap(None, 4096, mmap.PROT_READ, mmap.MAP_SHARED, file, 0)
    fcntl.lockf(file, fcntl.LOCK_EX, 10, 100)
    fcntl.lockf(file, fcntl.LOCK_SH, 0, 1 << 30)

    def holder(start):
        kind, _, first, length, _ = struct.unpack("hhqqi4x", fcntl.fcntl(file, fcntl.F_GETLK, struct.pack("hhqqi4x", fcntl.F_WRLCK, 0, start, 1, 0)))
        return kind, first, length
    return lambda: in_other_process(lambda: (holder(105), holder(1 << 31)) == ((fcntl.F_WRLCK, 100, 10), (fcntl.F_RDLCK, 1 << 30, 0)))


@held
def multicast_groups():
    own = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    own.connect(("192.0.2.1", 9))
    address, any_address = socket.inet_aton(own.getsockname()[0]), bytes(4)
    add_source_membership = 39
    receivers = {}
    for group, option, rest in (("224.0.0.251", socket.IP_ADD_MEMBERSHIP, any_address), ("232.1.1.1", add_source_membership, any_address + address)):
        receivers[group] = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        receivers[group].bind((group, 5353))
        receivers[group].setsockopt(socket.IPPROTO_IP, option, socket.inet_aton(group) + rest)
        receivers[group].settimeout(5)
    sender = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    # So the packets stay in the container.
    sender.setsockopt(socket.IPPROTO_IP, socket.IP_MULTICAST_TTL, 0)
    return lambda: sender.getsockopt(socket.IPPROTO_IP, socket.IP_MULTICAST_TTL) == 0 and all(
        sender.sendto(b"hello", (group, 5353)) and receiver.recv(9) == b"hello" for group, receiver in receivers.items())


@held
def socket_for_pings():
    pings = socket.socket(socket.AF_INET, socket.SOCK_DGRAM, socket.IPPROTO_ICMP)
    pings.sendto(bytes([8, 0, 0, 0, 0, 0, 0, 1]), ("127.0.0.1", 0))
    address = pings.getsockname()
    return lambda: pings.getsockname() == address


def socket_with_other_name(path, rename):
    server = socket.socket(socket.AF_UNIX)
    server.bind(f"{path}.new")
    server.listen()
    rename(f"{path}.new", path)

    def works():
        with socket.socket(socket.AF_UNIX) as client:
            client.connect(path)
            server.accept()[0].close()
        return not os.path.exists(f"{path}.new")
    return works


def link_and_remove(old, new):
    os.link(old, new)
    os.remove(old)


@held
def linked_socket():
    return socket_with_other_name("/run/linked", link_and_remove)


@held
def renamed_socket():
    return socket_with_other_name("/data/renamed", os.rename)


@held
def file_with_other_name():
    file = os.open("/data/inner/first", os.O_RDWR | os.O_CREAT)
    link_and_remove("/data/inner/first", "/data/inner/second")
    return lambda: os.path.samestat(os.fstat(file), os.stat("/data/inner/second")) and os.listdir("/data/inner") == ["second"]


@held
def watches():
    events, attributes = libc.inotify_init1(os.O_NONBLOCK), 0x4
    numbers = {path: libc.inotify_add_watch(events, path.encode(), attributes) for path in ("/usr/share", "/etc/passwd", "/etc/hostname", "/data")}
    assert min(numbers.values()) > 0

    def notices(path):
        os.utime(path)
        return select.select([events], [], [], 5)[0] and struct.unpack_from("i", os.read(events, 4096))[0] == numbers[path]
    return lambda: all(notices(path) for path in numbers)


@held
def shared_code_before_all_other_code():
    fixed = 0x10
    libc.mmap(ctypes.c_void_p(0x100000), 4096, mmap.PROT_READ | mmap.PROT_EXEC, mmap.MAP_SHARED | mmap.MAP_ANONYMOUS | fixed, -1, 0)

    def is_mapped():
        with open("/proc/self/maps") as areas:
            return "00100000-00101000 r-xs" in areas.read()
    return is_mapped


@held
def system_v_memory():
    number = libc.shmget(7, 4096, 0o1600)
    ctypes.memmove(libc.shmat(number, None, 0), b"kept", 4)
    return lambda: in_other_process(lambda: ctypes.string_at(libc.shmat(libc.shmget(7, 0, 0), None, 0), 4) == b"kept")


@held
def closed_to_other_processes():
    get_dumpable, set_dumpable = 3, 4
    libc.prctl(set_dumpable, 0, 0, 0, 0)
    return lambda: libc.prctl(get_dumpable, 0, 0, 0, 0) == 0


def works(check):
    try:
        return check()
    except OSError:
        return False


def serve(client):
    client.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, 600_000)
    CHECKS.append(("options of the connection", lambda: client.getsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT) == 600_000))
    semaphore = None
    for count, line in enumerate(client.makefile(), start=1):
        if line == "semaphore\n":
            semaphore = os.close(semaphore) if semaphore else os.eventfd(2, os.EFD_SEMAPHORE)
        client.sendall(json.dumps({"count": count, "broken": [name for name, check in CHECKS if not works(check)]}).encode() + b"\n")


listener = socket.create_server(("", 8000))
serve(listener.accept()[0])

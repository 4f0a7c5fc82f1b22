"""An app that has the kernel hold many things for it. For each line that a client sends it answers with those that no longer work.

The line "semaphore" makes it use something that no restore can bring back, or stop using that.
"""

import contextlib
import ctypes
import fcntl
import json
import mmap
import os
import select
import socket
import struct
import time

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


def timer(flags, first, interval):
    """A timerfd of the monotonic clock. The times are milliseconds."""
    file = libc.timerfd_create(time.CLOCK_MONOTONIC, os.O_NONBLOCK)
    times = [part for value in (interval, first) for part in (value // 1000, value % 1000 * 1_000_000)]
    assert libc.timerfd_settime(file, flags, struct.pack("4q", *times), None) == 0
    return file


@held
def periodic_timer_that_is_due():
    file = timer(0, 10, 10)
    # It is due again at the end.
    return lambda: select.select([file], [], [], 5)[0] and os.read(file, 8) and select.select([file], [], [], 5)[0]


@held
def absolute_timers():
    absolute, left = 1, ctypes.create_string_buffer(32)
    end = int(time.monotonic()) + 3600
    disarmed, armed = timer(absolute, 0, 0), timer(absolute, end * 1000, 0)

    def is_not_early():
        libc.timerfd_gettime(armed, left)
        seconds, nanoseconds = struct.unpack("16x2q", left)
        return time.monotonic() + seconds + nanoseconds / 1e9 > end - 0.05
    return lambda: not select.select([disarmed], [], [], 0)[0] and is_not_early()


@held
def named_pipes_without_writers():
    events, files = select.epoll(), {}
    for name in ("waiting", "closed"):
        os.mkfifo(f"/run/{name}")
        files[name] = os.open(f"/run/{name}", os.O_RDONLY | os.O_NONBLOCK)
        events.register(files[name], select.EPOLLIN)
    os.close(os.open("/run/closed", os.O_WRONLY))

    def is_awaited():
        with open(f"/proc/self/fdinfo/{events.fileno()}") as details:
            return sorted(int(line.split()[1]) for line in details if line.startswith("tfd:")) == sorted(files.values())
    return lambda: (events.poll(0) == [(files["closed"], select.EPOLLHUP)] and is_awaited()
                    and not os.get_blocking(files["waiting"]) and not os.get_inheritable(files["waiting"]))


@held
def connection_with_full_buffers():
    """Both ends have unsent data, and one has got an acknowledgement from beyond its window."""
    ends, unread = [], []

    def fill(end, size):
        count = 0
        with contextlib.suppress(BlockingIOError):
            while True:
                count += end.send(bytes(size), socket.MSG_DONTWAIT)
        return count

    def renew():
        with socket.create_server(("127.0.0.1", 0)) as server:
            ends[:] = socket.create_connection(server.getsockname()), server.accept()[0]
        ends[0].setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        for end in ends:
            end.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 100_000)
        # It has promised a larger window, and now drops what doesn't fit.
        ends[1].setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1)
        sent = fill(ends[0], 700)
        unread[:] = fill(ends[1], 65_536), sent

    def delivers_all():
        ends[1].setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 100_000)
        for end, count in zip(ends, unread):
            end.settimeout(60)
            with end.makefile("rb") as stream:
                if stream.read(count) != bytes(count):
                    return False
        for end in ends:
            end.close()
        renew()
        return True
    renew()
    return delivers_all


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

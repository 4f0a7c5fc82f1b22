"""Changes, maps and frees memory of several kinds all the time. Each line of a client makes it check every page, and say how many there are."""

import ctypes
import mmap
import os
import random
import socket
import threading

PAGE = 4096
LIBC = ctypes.CDLL(None)


class Area:
    """Each page has one number throughout, and the list of those is kept beside it."""

    def __init__(self, pages, flags=mmap.MAP_PRIVATE):
        self.memory, self.numbers = mmap.mmap(-1, pages * PAGE, flags | mmap.MAP_ANONYMOUS), [0] * pages
        for page in range(pages):
            self.change(page)

    def change(self, page):
        self.numbers[page] = random.getrandbits(64)
        self.memory[page * PAGE:(page + 1) * PAGE] = self.numbers[page].to_bytes(8) * (PAGE // 8)

    def free(self, page):
        self.memory.madvise(mmap.MADV_DONTNEED, page * PAGE, PAGE)
        self.numbers[page] = 0

    def protect(self, rights):
        assert LIBC.mprotect(ctypes.byref(ctypes.c_char.from_buffer(self.memory)), ctypes.c_size_t(len(self.memory)), rights) == 0

    def check(self):
        wrong = [page for page, number in enumerate(self.numbers) if self.memory[page * PAGE:(page + 1) * PAGE] != number.to_bytes(8) * (PAGE // 8)]
        assert not wrong, wrong
        return len(self.numbers)


def churn():
    while not threading.Event().wait(0.002):
        with lock:
            for area in (random.choice(areas), shared):
                area.change(random.randrange(len(area.numbers)))
            if random.randrange(40) == 0:
                areas[0].free(random.randrange(len(areas[0].numbers)))
            if random.randrange(100) == 0:
                areas[random.randrange(1, len(areas))] = Area(random.randrange(20, 400))
                # So the checkpoints of one move have different processes.
                os.system("sleep 0.3 &")


lock, areas, shared, closed = threading.Lock(), [Area(4000), *(Area(300) for _ in range(20))], Area(1000, mmap.MAP_SHARED), Area(100)
closed.protect(0)
threading.Thread(target=churn, daemon=True).start()
connection = socket.create_server(("", 8000)).accept()[0].makefile("rw")
for _ in connection:
    with lock:
        closed.protect(mmap.PROT_READ)
        print(sum(area.check() for area in (*areas, shared, closed)), file=connection, flush=True)
        closed.protect(0)

"""Reads the clock in several threads, as if it had started on another kernel. It answers with the time of its start."""

import ctypes
import mmap
import threading
import time
from http.server import BaseHTTPRequestHandler, HTTPServer

AT_SYSINFO_EHDR = 33
TIME_UTC = 1
THREADS = 4
STARTED = time.time()
library = ctypes.CDLL(None)

# CRIU tells kernels apart by the functions of their vDSO. This renames one, in the process's own copy.
library.getauxval.restype = ctypes.c_ulong
vdso = library.getauxval(AT_SYSINFO_EHDR)
with open("/proc/self/mem", "r+b", buffering=0) as memory:
    memory.seek(vdso + ctypes.string_at(vdso, mmap.PAGESIZE).index(b"gettimeofday"))
    memory.write(b"GET")

# Python's own loop would hardly ever be in the vDSO. This search calls timespec_get(…, TIME_UTC) without end.
search = ((ctypes.c_long * 2)(), TIME_UTC, ctypes.byref(ctypes.c_size_t(-1)), 0, library.timespec_get)
readers = [threading.Thread(target=library.lfind, args=search) for _ in range(THREADS)]
for reader in readers:
    reader.start()


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        assert all(reader.is_alive() for reader in readers)
        # With another number of threads, CRIU puts the next kernel's vDSO at another address.
        threading.Thread(target=threading.Event().wait).start()
        self.wfile.write(f"HTTP/1.0 200 OK\r\n\r\n{STARTED}".encode())


HTTPServer(("", 8000), Handler).serve_forever()

"""Keeps psutil's handles of itself and of a child, and tells each client what psutil says of them."""

import json
import subprocess
import sys
import time
from http.server import BaseHTTPRequestHandler, HTTPServer

sys.path.insert(0, f"/opt/psutil/{sys.argv[1]}")
import psutil

STARTED = time.time()
CHILD = subprocess.Popen(["sleep", "infinity"])
handles = {"self": psutil.Process(), "child": psutil.Process(CHILD.pid)}


def report():
    # Before version 7.1 this call replaces the time of the boot that psutil adds to each start time.
    psutil.boot_time()
    running = [name for name, handle in handles.items() if handle.is_running()]
    return {"started": STARTED, "running": running,
            "finds_child": "self" in running and handles["self"].children() == [handles["child"]]}


def terminate():
    handles["child"].terminate()
    return CHILD.wait()


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        answer = terminate() if self.path == "/terminate" else report()
        self.wfile.write(f"HTTP/1.0 200 OK\r\n\r\n{json.dumps(answer)}".encode())


HTTPServer(("", 8000), Handler).serve_forever()

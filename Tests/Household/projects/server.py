"""server.py STORE...: the household's web apps. Each store keeps numbered records, and confirms one only when it is on disk.

    PUT /STORE/NUMBER   stores the body
    GET /STORE/all      the CRC-32 of each record, by its number
    GET /STORE/status   nothing more than what each answer has: the version, the process and the text of ./config/greeting
"""

import atexit
import contextlib
import http.server
import json
import os
import pathlib
import sqlite3
import sys
import threading
import uuid
import zlib

GREETING = pathlib.Path("/config/greeting")
#: `process` is only in memory, so it tells a live migration from a restart.
STATUS = {
    "version": os.environ["VERSION"],
    "process": uuid.uuid4().hex,
    "greeting": GREETING.read_text().strip() if GREETING.exists() else None,
}


class Files:
    folder = pathlib.Path("/files")

    def status(self):
        return STATUS

    def put(self, number, content):
        partial = self.folder / f"{number}.partial"
        with open(partial, "wb") as file:
            file.write(content)
            file.flush()
            os.fsync(file.fileno())
        partial.rename(self.folder / str(number))
        folder = os.open(self.folder, os.O_RDONLY)
        try:
            os.fsync(folder)
        finally:
            os.close(folder)

    def all(self):
        return ((path.name, path.read_bytes()) for path in self.folder.iterdir() if path.name.isdigit())


class SQLite:
    def __init__(self):
        self.database = sqlite3.connect("/data/db", isolation_level=None, check_same_thread=False)
        self.database.execute("pragma synchronous=full")
        self.database.execute("create table if not exists records (number integer primary key, content)")
        atexit.register(self.database.close)

    def status(self):
        return STATUS

    def put(self, number, content):
        self.database.execute("insert into records values (?, ?)", (number, content))

    def all(self):
        # A connection of its own has no cached pages that could hide damage.
        with contextlib.closing(sqlite3.connect("/data/db")) as database:
            [verdict] = database.execute("pragma quick_check").fetchone()
            assert verdict == "ok", verdict
            yield from database.execute("select * from records")


class PostgreSQL:
    connection = None

    def query(self, text, *values):
        import psycopg2
        if not self.connection or self.connection.closed:
            self.connection = psycopg2.connect(
                host="db", user="postgres", connect_timeout=3, tcp_user_timeout=10_000, keepalives_idle=3, keepalives_interval=2)
            self.connection.autocommit = True
        with self.connection.cursor() as cursor:
            cursor.execute(text, values)
            return cursor.fetchall()

    def status(self):
        [(version, start)] = self.query("select current_setting('cluster_name'), pg_postmaster_start_time()::text")
        return {"version": version, "process": start, "greeting": None}

    def put(self, number, content):
        self.query("insert into records values (%s, %s) returning number", number, content)

    def all(self):
        return self.query("select * from records")


KINDS = {"files": Files, "sqlite": SQLite, "postgresql": PostgreSQL}
STORES = {name: (KINDS[name](), threading.Lock()) for name in sys.argv[1:]}


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    wbufsize = -1

    def do_GET(self):
        _, name, item = self.path.split("/")
        length = int(self.headers.get("Content-Length", 0))
        content = self.rfile.read(length)
        store, lock = STORES[name]
        try:
            assert len(content) == length, "the request is incomplete"
            with lock:
                answer = dict(store.status())
                if self.command == "PUT":
                    store.put(int(item), content)
                elif item == "all":
                    answer["records"] = {number: zlib.crc32(record) for number, record in store.all()}
        except Exception as error:  # noqa: BLE001
            answer = {"error": repr(error)}
        body = json.dumps(answer).encode()
        status = b"500 Failed" if "error" in answer else b"200 OK"
        self.wfile.write(b"HTTP/1.1 %s\r\nContent-Length: %d\r\n\r\n%s" % (status, len(body), body))

    do_PUT = do_GET


http.server.ThreadingHTTPServer(("", 80), Handler).serve_forever()

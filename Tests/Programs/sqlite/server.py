"""Adds a row for each request to a database with a write-ahead log, and to one with SQLite's usual journal."""

import contextlib
import http.server
import sqlite3

database = sqlite3.connect("/data/db", isolation_level=None, check_same_thread=False, timeout=30)
database.executescript("pragma journal_mode=wal; pragma mmap_size=100000000; create table if not exists counts (n integer primary key, filler)")
plain = sqlite3.connect("/data/plain", isolation_level=None, check_same_thread=False)
plain.executescript("pragma synchronous=off; create table if not exists counts (n integer primary key)")


def is_locked():
    """Whether a new connection of this process has to wait for the first one."""
    with contextlib.closing(sqlite3.connect("/data/db", timeout=0)) as other:
        try:
            other.execute("begin immediate")
        except sqlite3.OperationalError as error:
            return "locked" in str(error)
        return False


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version, wbufsize = "HTTP/1.1", -1

    def do_GET(self):
        if self.path == "/":
            database.execute("begin immediate")
            database.execute("insert into counts values (null, randomblob(4000))")
            assert is_locked(), "two connections can write at once"
            database.execute("commit")
            plain.execute("insert into counts values (null)")
        text = b"%d" % database.execute("select count(*) from counts").fetchone()
        self.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s" % (len(text), text))


http.server.ThreadingHTTPServer(("", 8007), Handler).serve_forever()

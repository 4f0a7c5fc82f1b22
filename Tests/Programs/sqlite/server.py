"""Adds a row for each request, to a database with a write-ahead log."""

import http.server
import sqlite3

database = sqlite3.connect("/data/db", isolation_level=None, check_same_thread=False, timeout=30)
database.executescript("pragma journal_mode=wal; pragma mmap_size=100000000; create table if not exists counts (n integer primary key, filler)")


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version, wbufsize = "HTTP/1.1", -1

    def do_GET(self):
        if self.path == "/":
            database.execute("insert into counts values (null, randomblob(4000))")
        text = b"%d" % database.execute("select count(*) from counts").fetchone()
        self.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s" % (len(text), text))


http.server.ThreadingHTTPServer(("", 8007), Handler).serve_forever()

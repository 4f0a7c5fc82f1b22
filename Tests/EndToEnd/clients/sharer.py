"""Two servers that share the folder /data, and their client.

    sharer.py writer             counts: in its memory, in an open file, and in a SQLite database
    sharer.py reader WRITER      tells the count, if the file, the database and the writer all have the same
    sharer.py client PORT PORT   asks both in turn, over two connections. Prints what it has seen when it is stopped.
"""

import json
import os
import signal
import socket
import sqlite3
import sys
import threading
import time


def serve(listener, answer):
    def talk(client):
        with client, client.makefile("rb") as lines:
            for line in lines:
                client.sendall(f"{answer(line.strip())}\n".encode())
    while True:
        threading.Thread(target=talk, args=(listener.accept()[0],), daemon=True).start()


def ask(connection, line):
    connection.sendall(line + b"\n")
    return connection.recv(200).decode().strip()


def open_database():
    database = sqlite3.connect("/data/counts.db", isolation_level=None, check_same_thread=False, timeout=60)
    database.executescript("pragma journal_mode=wal; pragma synchronous=off; create table if not exists counts(who)")
    return database


def writer():
    database = open_database()
    with open("/data/log", "a", buffering=1) as log:
        count = database.execute("select count(*) from counts where who = 'writer'").fetchone()[0]

        def answer(line):
            nonlocal count
            if line == b"next":
                count += 1
                print(count, file=log)
                database.execute("insert into counts values('writer')")
            return count

        if os.path.exists("/data/socket"):
            os.unlink("/data/socket")
        local = socket.create_server("/data/socket", family=socket.AF_UNIX)
        threading.Thread(target=serve, args=(local, answer), daemon=True).start()
        serve(socket.create_server(("", 8000)), answer)


def reader(host):
    while not os.path.exists("/data/socket"):
        time.sleep(0.1)
    database, last = open_database(), "0"
    with open("/data/log") as log, socket.create_connection((host, 8000)) as writer:
        def answer(_):
            nonlocal last
            last = (log.read().split() or [last])[-1]
            database.execute("insert into counts values('reader')")
            rows = database.execute("select count(*) from counts where who = 'writer'").fetchone()[0]
            with socket.socket(socket.AF_UNIX) as local:
                local.connect("/data/socket")
                seen = [last, str(rows), ask(local, b"tell")]
            # A move fails if the connection above stays open while this one waits for packets.
            seen.append(ask(writer, b"tell"))
            return last if len(set(seen)) == 1 else f"file, database, Unix socket and TCP say {seen}"
        serve(socket.create_server(("", 8001)), answer)


def client(*ports):
    first, second = (socket.create_connection(("127.0.0.1", int(port)), timeout=120) for port in ports)
    count, waits, problem = int(ask(first, b"tell")), [], None
    try:
        while True:
            began = time.monotonic()
            answers = [ask(first, b"next"), ask(second, b"tell")]
            waits.append(round((time.monotonic() - began) * 1000))
            count += 1
            if answers != [str(count)] * 2:
                raise ValueError(f"the answers for {count} are {answers}")
            time.sleep(0.02)
    except SystemExit:
        pass
    except (OSError, ValueError) as error:
        problem = str(error)
    print(json.dumps({"count": count, "answers": len(waits), "waits": sorted(waits)[:-5:-1], "problem": problem}))


signal.signal(signal.SIGTERM, lambda *_: sys.exit())
{"writer": writer, "reader": reader, "client": client}[sys.argv[1]](*sys.argv[2:])

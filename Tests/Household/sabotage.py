"""Harm of which Poise knows nothing. The checker must find each, or it could not find a fault of Poise either."""

import contextlib
import time
from unittest import mock

from checker import Finding
from emulated_site import wait_until
from faults import power_cut
from house import DATABASE, FILMS


@contextlib.contextmanager
def deleted_row(house):
    psql = ["exec", "-T", DATABASE, "psql", "-U", "postgres", "-c"]
    number = house.writers[DATABASE].ledger.writes[-1].number
    house.poise(*psql, f"update records set number = -number where number = {number}")
    yield f"{DATABASE}: 1 of"
    house.poise(*psql, "update records set number = -number where number < 0")


@contextlib.contextmanager
def damaged_file(house):
    house.poise("exec", "-T", FILMS, "truncate", "-s", "+1", "/files/1")
    yield "have another content"
    house.poise("exec", "-T", FILMS, "truncate", "-s", "-1", "/files/1")


@contextlib.contextmanager
def hidden_outage(house):
    device = house.device_of(FILMS)
    firewall = ["nsenter", "-n", "-t", str(device.pid(f"poise-app-{FILMS}")), "iptables"]
    rule = ["INPUT", "-p", "tcp", "-j", "REJECT"]
    device.exec(*firewall, "-A", *rule)
    with mock.patch.object(house, "grace", 5):
        yield f"{FILMS} does not answer, and ps says running"
    device.exec(*firewall, "-D", *rule)


@contextlib.contextmanager
def unsynced_writes(house):
    """PostgreSQL confirms commits before they are on the card, and loses its power. This can't be repaired."""
    device = house.device_of(DATABASE)
    settings = ["alter system set synchronous_commit = off", "alter system set wal_writer_delay = '10s'", "select pg_reload_conf()"]
    house.poise("exec", "-T", DATABASE, "psql", "-U", "postgres", *(f"--command={setting}" for setting in settings))
    began = time.monotonic()
    wait_until("there are such commits", lambda: house.writers[DATABASE].has_written(began + 3))
    with power_cut(house, device):
        pass
    yield "are lost"


def expect_finding(house, harm):
    """Returns what the checker has said."""
    with harm(house) as words:
        try:
            house.check()
        except Finding as finding:
            assert words in str(finding), f"the checker has found something else: {finding}"
            return str(finding)
        raise AssertionError("the checker has found nothing")


HARMS = (deleted_row, damaged_file, hidden_outage, unsynced_writes)

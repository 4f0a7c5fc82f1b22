"""Each election engine on four devices: the leader loses its power, and the others elect another."""

import contextlib
import json
import time

from election_engines import PER_BLOCK, etcd, install, node_of, set_engine, watch_leaderships
from emulated_site import wait_until
from fixture import alive

#: Seconds until a dead leader is replaced, for the engines whose leader changes with each block: 3 s until the next block is due,
#: 4 s for the round that fails without its leader, and 5.5 s if the dead device is also the next proposer.
NEXT_BLOCK = 13
RECOVERY = {"raft": 8, "paxos": 10, "poet": NEXT_BLOCK, "rotation": NEXT_BLOCK, "etcd": 10}
#: Extra seconds for a busy machine.
GRACE = 5
#: Engines whose leaders have a certificate.
WITH_CERTIFICATE = ("raft", "paxos", "poet")


def election(engine):
    """Makes the test of one engine."""
    def test(site):
        with (etcd(site) if engine == "etcd" else contextlib.nullcontext()) as server:
            set_engine(site, engine, server)
            with watch_leaderships(site.devices) as leaderships:
                check_leader(site, leaderships, engine)
                if server:
                    check_etcd_outage(site, leaderships, server)
                check_failover(site, leaderships, engine)
    test.__name__ = f"election_by_{engine}"
    test.__doc__ = f"Elections by {engine}: all devices agree on a leader, and replace it when it loses its power"
    return test


def wait_for_blocks(site, count=4):
    alive(site).wait_for_blocks(f"{count} more blocks", count)


def check_leader(site, leaderships, engine):
    """All devices use the engine and agree on the leader while blocks are committed."""
    everybody = list(leaderships.history)

    def all_by_engine():
        return all(row and row["engine"] == engine and row.get("leader") for row in leaderships.latest().values())
    leaderships.wait(f"all elect by {engine} and have a leader", all_by_engine)
    began = time.monotonic()
    leaderships.wait("all name one leader", lambda: leaderships.agreed(everybody, began))
    if engine in PER_BLOCK:
        leaders, terms = leaders_during(site, leaderships, engine, 8)
        assert len(leaders) >= 2, f"of {terms} terms all were led by {leaders}"
        return

    def quiet():
        leaders, _ = leaders_during(site, leaderships, engine, 4)
        assert len(leaders) == 1, f"nothing happened, and yet several led: {leaders}"
        return True
    # On a busy machine a leader may lose its term once, but not again and again.
    wait_until("one leads while nothing happens", quiet)


def leaders_during(site, leaderships, engine, blocks):
    """(leaders, number of terms) that the devices report during this many blocks."""
    began = time.monotonic()
    wait_for_blocks(site, blocks)
    seen = [[row for when, row in told if when >= began and row] or [told[-1][1]] for told in leaderships.history.values()]
    rows = [row for told in seen for row in told]
    for row in rows:
        assert row["engine"] == engine, row
        if row.get("leader"):
            assert (row.get("certificate") is not None) == (engine in WITH_CERTIFICATE), row
    last = [{row["term"]: row.get("leader") for row in told} for told in seen]
    common = sorted(set.intersection(*(set(terms) for terms in last)))
    # Some devices may not know the newest term yet.
    same = [term for term in common if len({terms[term] for terms in last}) == 1]
    assert len(same) >= 1 and len(same) >= len(common) - 1, f"the devices disagree on who leads: {last}"
    return {row["leader"] for row in rows if row.get("leader")}, len(common)


def check_failover(site, leaderships, engine):
    """The leader's device loses its power: the others elect another leader in time, and the device follows it when it is back."""
    names = {node_of(device): device for device in site.devices}
    one = leaderships.wait("somebody leads", lambda: next(
        (row for row in leaderships.latest().values() if row and row.get("leader")), None))
    lost = names[one["leader"]]
    rest = [device.name for device in site.devices if device is not lost]
    lost.down = True
    site.lab("kill", lost.name)
    leaderships.wait("its consensus is silent", lambda: leaderships.history[lost.name][-1][1] is None)
    died = leaderships.history[lost.name][-1][0]
    # With turns the next leader is known in advance: only a later term shows that the turn was passed on.
    first = one["term"] + 1 if engine in PER_BLOCK else 0
    in_time = RECOVERY[engine] + GRACE
    found = leaderships.wait(
        f"the others have a leader within {in_time} s",
        lambda: leaderships.agreed(rest, died, not_before=first, but=[one["leader"]]), in_time)
    assert found[0] - died <= in_time, f"it took {found[0] - died:.1f} s"
    print(f"  by {engine}: another leader after {found[0] - died:.2f} s", flush=True)
    wait_for_blocks(site)
    site.lab("boot", lost.name)
    lost.down = False
    back = time.monotonic()
    leaderships.wait(f"{lost.name} is back and follows", lambda: leaderships.agreed(
        [*rest, lost.name], back, not_before=found[1]))
    wait_until("all devices hold the same chain", site.common_head)


def check_etcd_outage(site, leaderships, server):
    """While etcd is down there is no leader, but blocks are still committed."""
    server.kill()
    leaderships.wait("nobody leads without etcd",
                     lambda: all(row and not row.get("leader") for row in leaderships.latest().values()))
    wait_for_blocks(site)
    rows = leaderships.latest()
    assert not any(row.get("leader") for row in rows.values()), f"etcd is gone, and yet there is a leader: {rows}"
    check = checks(site.devices[0])["etcd"]
    assert check["status"] == "warn" and server.client.removeprefix("http://") in check["output"], check
    server.start()
    back = time.monotonic()
    leaderships.wait("etcd is back and somebody leads", lambda: leaderships.agreed(list(leaderships.history), back))


def checks(device):
    return device.json("consensus", "health")["checks"]


def mixed_engines(site):
    """A device with another election engine than the rest is reported by both sides"""
    odd, rest = site["pi4"], [device for device in site.devices if device.name != "pi4"]
    set_engine(site, "raft")
    install(odd, "paxos")

    ids = {device.name: node_of(device) for device in site.devices}

    def warned(device):
        check = checks(device)["engine"]
        return check if check["status"] == "warn" else None
    for device in site.devices:
        check = wait_until(f"{device.name} notices", lambda: warned(device))
        mine, theirs = ("paxos", "raft") if device is odd else ("raft", "paxos")
        assert f"elects by {mine}" in check["output"] and f"by {theirs}" in check["output"], check
        assert "set the same POISE_ELECTION on all devices" in check["output"], check
        named = [name for name, id in ids.items() if id[:8] in check["output"]]
        assert named and odd.name not in named if device is odd else named == [odd.name], f"it names {named}: {check}"
    with watch_leaderships(rest) as leaderships:
        began = time.monotonic()
        leaderships.wait("the other three have a leader",
                         lambda: leaderships.agreed(list(leaderships.history), began))
    wait_for_blocks(site)
    install(odd, "raft")
    for device in site.devices:
        wait_until(f"{device.name} warns no more", lambda: checks(device)["engine"]["status"] == "pass")
    with watch_leaderships(site.devices) as leaderships:
        began = time.monotonic()
        leaderships.wait("all four have a leader", lambda: leaderships.agreed(list(leaderships.history), began))


TESTS = [*(election(engine) for engine in ("paxos", "poet", "rotation", "etcd", "raft")), mixed_engines]

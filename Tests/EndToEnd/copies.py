"""Copies of protected apps: they keep their interval, do no harm, and have the right bytes."""

import json
import re
import time

import fixture
from card_site import differences, settle, written
from emulated_site import wait_until
from fixture import alive, ask, compose, remove, where
from kernel_state import break_restores, mend_restores

#: Keeps a file of 64 MiB and the same bytes in its memory, and changes a few of them all the time.
#: It tells whether both are equal. It fails its health check while /tmp/sick exists.
STORE = """
import json, os, socket
assert os.system("rm -f /tmp/sick") == 0
memory = bytearray(os.urandom(64 << 20))
file = os.open("/data/table", os.O_RDWR | os.O_CREAT)
os.pwrite(file, memory, 0)
if not os.path.islink("/data/outside"):
    os.symlink("/etc", "/data/outside")
server, life, count = socket.create_server(("", 8000)), os.urandom(8).hex(), 0
server.settimeout(0.2)
while True:
    count += 1
    place, new = int.from_bytes(os.urandom(3), "big") * 4 % (len(memory) - 8), os.urandom(8)
    memory[place:place + 8] = new
    os.pwrite(file, new, place)
    try:
        client, _ = server.accept()
        with client:
            client.recv(4096)
            told = {"life": life, "count": count, "equal": os.pread(file, len(memory) + 1, 0) == memory}
            client.sendall(b"HTTP/1.0 200 OK\\r\\n\\r\\n" + json.dumps(told).encode())
    except OSError:
        pass
"""
INTERVAL = 10


def store(port, volume):
    # Docker itself never runs a check whose interval is longer than the time between two pauses.
    check = {"test": "test ! -e /tmp/sick", "interval": f"{INTERVAL + 1}s", "retries": 1}
    app = {"image": "poise/demo:dev", "command": ["python3", "-c", STORE], "ports": [f"{port}:8000"], "restart": "always",
           "healthcheck": check, "volumes": [f"{volume}:/data"],
           "labels": {"poise.protect": f"{INTERVAL}s", "poise.failover": "0s"}}
    return json.dumps(json.loads(compose(table=app)) | {"volumes": {volume: {}}})


def copies_made(device):
    logs = device.exec("sh", "-c", "docker logs poise-migrator 2>&1").stdout
    return len(re.findall(r"copy table/\d+ to \S+: done", logs))


@fixture.cluster(**differences("ext4:8g"))
def changed_blocks(site):
    """An app with a large file is copied in time, is restarted only if it is sick, and has the right bytes after a power cut"""
    settle(site)
    site.submit(site.devices[0], store(9621, "table"), on="pi2")
    source = site[where(site, "table")]
    first = ask(site, "table", 9621)
    target = site[wait_until("the app has a copy", lambda: site.apps()["table"]["copies"])[0]["node"]]
    made, before, began = copies_made(source), written(target), time.monotonic()
    wait_until("five more copies are made", lambda: copies_made(source) >= made + 5, every=2)
    # Whole files would use up the budget for four minutes each.
    assert time.monotonic() - began < 10 * INTERVAL, f"five copies took {time.monotonic() - began:.0f} s"
    assert written(target) - before < 32 << 20, f"five copies wrote {written(target) - before} bytes"
    assert ask(site, "table", 9621)["life"] == first["life"], "a copy has restarted the app"

    site.lab("kill", source.name)
    source.down = True
    try:
        wait_until("the app goes on from its copy", lambda: where(site, "table") == target.name)
        after = ask(site, "table", 9621)
        assert after["life"] == first["life"] and after["count"] > first["count"] and after["equal"], (first, after)
    finally:
        site.lab("boot", source.name)
        source.down = False

    wait_until("the app has a new copy", lambda: site.apps(alive(site))["table"]["copies"])
    # An app that has never been healthy is not restarted.
    wait_until("the app has passed its check", lambda: not site.apps(alive(site))["table"].get("condition"))
    wait_until("the app is sick", lambda: site[where(site, "table")].exec("docker", "exec", "poise-app-table", "touch", "/tmp/sick"))
    loss = wait_until("the site knows of the restart", lambda: site.apps()["table"].get("memoryLoss"), 180)
    assert "health check" in loss["reason"], loss
    assert ask(site, "table", 9621)["life"] != first["life"]
    remove(site, "table")


def running_check(site):
    """Copies, a backup and a failed move don't kill a running health check, whose children the app would inherit"""
    source, target = site["pi1"], site["pi2"]
    check = {"test": "sleep 2; echo >>/data/ended", "interval": "10ms"}
    # It collects no children, so it keeps each one that it inherits.
    app = {"image": "poise/demo:dev", "command": ["sleep", "9999"], "stop_signal": "SIGKILL", "healthcheck": check,
           "volumes": ["checks:/data"], "labels": {"poise.protect": f"{INTERVAL}s"}}
    source.exec("mkdir", "-p", "/var/lib/poise-install")
    made = copies_made(source)
    site.submit(source, json.dumps(json.loads(compose(table=app)) | {"volumes": {"checks": {}}}), on=source.name)
    assert where(site, "table") == source.name
    process = source.pid("poise-app-table")

    def ended():
        return len(source.exec("cat", f"/proc/{process}/root/data/ended").stdout)

    def check_unharmed(after):
        before = ended()
        wait_until("another check has ended", lambda: ended() > before)
        assert not source.exec("cat", f"/proc/{process}/task/{process}/children").stdout, f"the app has inherited a process in {after}"

    wait_until("three copies are made", lambda: copies_made(source) >= made + 3, every=2)
    check_unharmed("a copy")
    source.exec("sh", "-c", "poise backup /root/checks.backup --volumes checks && rm /root/checks.backup")
    check_unharmed("a backup")
    break_restores(target)
    try:
        told = source.exec("poise", "move", "table", target.name, check=False)
    finally:
        mend_restores(target)
    assert "the restore failed" in told.stdout + told.stderr, told
    check_unharmed("a failed move")
    remove(site, "table")


def endless_check(site):
    """A pause that can't wait for a health check is logged, and with `init: true` the app inherits nothing from the check"""
    device = site["pi1"]
    check = {"test": "if rm /tmp/hang; then sleep 777; fi; true", "interval": "1s", "timeout": "20m"}
    app = {"image": "poise/demo:dev", "command": ["sleep", "9999"], "init": True, "healthcheck": check,
           "labels": {"poise.protect": f"{INTERVAL}s"}}
    made = copies_made(device)
    site.submit(device, compose(table=app), on=device.name)
    assert where(site, "table") == device.name
    init = device.pid("poise-app-table")

    def warnings():
        return device.exec("sh", "-c", "docker logs poise-migrator 2>&1").stdout.count("a pause of table could not wait")

    def children(process):
        found = device.exec("cat", f"/proc/{process}/task/{process}/children").stdout.split()
        return {device.exec("cat", f"/proc/{child}/cmdline").stdout.replace("\0", " ").strip(): child for child in found}

    wait_until("two copies are made", lambda: copies_made(device) >= made + 2, every=2)
    assert warnings() == 0
    device.exec("touch", f"/proc/{init}/root/tmp/hang")
    wait_until("init has inherited the check's program", lambda: "sleep 777" in children(init), every=2)
    assert not children(children(init)["sleep 9999"])
    wait_until("migrator warns", warnings)

    # Only the runtime waits for a command that is not the check.
    before = warnings()
    begin = "docker exec -d poise-app-table sleep 20"
    wait_until("the runtime gives up too", lambda: device.exec("sh", "-c", begin, check=False) and warnings() > before, every=4)
    remove(site, "table")

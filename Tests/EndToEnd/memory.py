"""On devices with little memory, no app is killed while the cluster has room. The kernel's counters are the judge."""

import json
from concurrent.futures import ThreadPoolExecutor

import _search_path  # noqa: F401
import fixture
from emulated_site import wait_until
from memory_gauge import ExtraMemory, kills, nearly_full

PORT = 9051
LEFTOVERS = "ls -d /run/poise-runtime/*/copy-* /run/poise-runtime/*/files-*; grep -lx poise-runtime /proc/*/comm; true"

LEAK = """import os, time
kept = []
while len(kept) < 650:
    kept.append(os.urandom(1 << 20))
    time.sleep(0.4)
time.sleep(1e6)
"""

#: Shared memory that ends within a page, and some that no process has mapped.
SHARER = """import hashlib, mmap, os, socket
odd, unmapped = os.memfd_create("odd"), os.memfd_create("unmapped")
for file in (odd, unmapped):
    os.write(file, os.urandom(3_000_001))
mapped, own = mmap.mmap(odd, 0), os.urandom(30 << 20)
server = socket.create_server(("", 8000))
while True:
    with server.accept()[0] as client:
        client.recv(9999)
        digest = hashlib.sha256(mapped[:] + os.pread(unmapped, 1 << 24, 0) + own).hexdigest()
        client.sendall(f'HTTP/1.0 200 OK\\r\\n\\r\\n"{digest}"'.encode())
"""


def service(*command, **more):
    return {"image": "poise/demo:dev", "command": command, "restart": "unless-stopped", **more}


def ballast(megabytes, **more):
    return service("ballast", str(megabytes), **more)


def up(site, project, options="", **services):
    script = f"mkdir -p /root/{project}; cd /root/{project}; cat >compose.yaml; poise up {options}"
    site["pi1"].exec("sh", "-ec", script, stdin=json.dumps({"services": services, "volumes": {"data": {}}}))


def wait_for_size(site, app, megabytes):
    def row():
        found = site.apps()[app]
        return found["state"] == "running" and found.get("memoryBytes", 0) >= megabytes * 900_000 and found
    return wait_until(f"{app} runs with {megabytes} MB", row)


def doctor(site):
    return site["pi1"].poise("doctor", check=False).stdout


@fixture.cluster(count=3, LAB_MEMORY="1g,1g,4g")
def large_apps_find_room(site):
    """Unknown apps start on the large device. One that is killed on a small one moves there with its files."""
    before = kills()
    up(site, "home", photos=ballast(1000), broker=ballast(60),
       search=ballast(300, mem_reservation="400m", cpu_shares=512, oom_score_adj=-500))
    assert wait_for_size(site, "photos.home", 1000)["node"] == "pi3"
    home = site[fixture.where(site, "search.home")]
    settings = json.loads(home.exec("docker", "inspect", "poise-app-search.home").stdout)[0]["HostConfig"]
    assert [settings[key] for key in ("MemoryReservation", "CpuShares", "OomScoreAdj")] == [400 << 20, 512, 250]
    assert kills() == before

    script = "echo run >>/data/runs; echo run >>/runs; exec ballast 1000"
    up(site, "big", "--on pi2 --no-wait", index=service("sh", "-c", script, volumes=["data:/data"]))
    wait_until("it is on the large device", lambda: site.apps()["index.big"].get("node") == "pi3")
    assert "short of memory" in wait_for_size(site, "index.big", 1000)["reason"]
    runs = [site["pi1"].poise("exec", "index.big", "cat", path).stdout.split() for path in ("/data/runs", "/runs")]
    assert runs[0] == runs[1] and len(runs[0]) > 1, runs

    up(site, "broken", "--on pi1 --no-wait",
       job=service("sh", "-c", "test -e /first || cat /proc/sys/kernel/random/uuid >/first; exit 3"))
    wait_until("it keeps crashing", lambda: site.apps()["job.broken"]["state"] == "restarting")
    read = ("sh", "-ec", "docker cp poise-app-job.broken:/first /tmp/first; cat /tmp/first")
    first = site["pi1"].exec(*read).stdout
    site["pi1"].poise("move", "job.broken", "pi2")
    assert site.apps()["job.broken"]["node"] == "pi2"
    assert site["pi2"].exec(*read).stdout == first


@fixture.cluster(count=3, LAB_MEMORY="1g,1g,2g")
def growing_app_is_saved(site):
    """An app that outgrows its device leaves in time with its memory, and doctor names it."""
    before = kills()
    for device, megabytes in (("pi1", 400), ("pi2", 400), ("pi3", 800)):
        up(site, device, f"--on {device}", db=ballast(megabytes, labels={"poise.move": "never"}))
    up(site, "home", "--on pi2", flows=service("python3", "-c", LEAK))
    wait_until("it has moved", lambda: site.apps()["flows.home"]["node"] == "pi3")
    wait_until("it is named", lambda: "growing/flows.home" in site["pi1"].get("planner", "/problems"), seconds=600)
    assert not wait_for_size(site, "flows.home", 650).get("memoryLoss")
    assert kills() == before


@fixture.cluster(count=3, LAB_MEMORY="1g")
def less_important_apps_give_way(site):
    """A failover into a full cluster ends as doctor has said, and the stopped app comes back by itself."""
    def stopped():
        return [name for name, row in site.apps().items() if row.get("isStopped")]

    before = kills()
    up(site, "home", "--on pi3", hub=ballast(480))
    for device in ("pi1", "pi2"):
        up(site, device, f"--on {device}", toy=ballast(480, labels={"poise.priority": "low"}))
    for app in ("hub.home", "toy.pi1", "toy.pi2"):
        wait_for_size(site, app, 480)
    told = doctor(site)
    assert "no other device has room for toy.pi1" in told and "is stopped for hub.home" in told, told
    site["pi3"].go_dark()
    wait_until("the hub has failed over", lambda: site.apps()["hub.home"].get("node") in ("pi1", "pi2"))
    device = wait_for_size(site, "hub.home", 480)["node"]
    assert stopped() == [f"toy.{device}"]
    assert f"toy.{device} is stopped, because hub.home needs its memory" in doctor(site)
    site.lab("boot", "pi3")
    wait_for_size(site, f"toy.{device}", 480)
    assert kills() == before


@fixture.cluster(count=3, LAB_MEMORY="1g")
def move_needs_no_spare_memory(site):
    """An app that fills most of its device has a pre-copy all the same, and moves to one that it fills too."""
    before = kills()
    site.submit(site["pi3"], fixture.compose(large=fixture.ballast(560, PORT)), on="pi1")
    digest = fixture.ask(site, "large", PORT, "/digest")
    with ExtraMemory(site["pi1"]) as extra:
        site["pi3"].poise("move", "large", "pi2")
    move = json.loads(site["pi1"].get("migrator", "/moves"))[0]
    print(f"{extra.megabytes} MB more on the source")
    assert fixture.ask(site, "large", PORT, "/digest") == digest
    # The health checks of the services come and go, too.
    assert move["checkpointBytes"] < 8 << 20 and extra.megabytes < 100, (extra.megabytes, move)
    assert kills() == before
    wait_until("the runtime has left nothing", lambda: not site["pi1"].exec("sh", "-c", LEFTOVERS).stdout)


@fixture.cluster(count=3, LAB_MEMORY="1g")
def target_fills_during_a_move(site):
    """A checkpoint has begun to arrive in memory. Then the target has room for the app only once, and not twice."""
    before, target = kills(), site["pi2"]
    site.submit(site["pi3"], fixture.compose(large=fixture.ballast(250, PORT)), on="pi1")
    digest = fixture.ask(site, "large", PORT, "/digest")
    site["pi1"].limit_network("100mbit")
    with ThreadPoolExecutor(1) as pool:
        moving = pool.submit(site["pi3"].poise, "move", "large", "pi2")
        target.exec("sh", "-c", "until ls /run/poise-runtime/*/files-*; do sleep 0.05; done 2>/dev/null")
        with nearly_full(target, available=430):
            moving.result()
    site["pi1"].limit_network(None)
    assert fixture.ask(site, "large", PORT, "/digest") == digest
    assert "a checkpoint uses the disk" in target.exec("sh", "-c", "docker logs poise-migrator 2>&1").stdout
    assert kills() == before


@fixture.cluster(count=3, LAB_MEMORY="1g")
def pages_outlast_migrator(site):
    """A move ends with all memory if the migrator of either device forgets the pre-copy during the pause."""
    seat = site["pi3"]
    site.submit(seat, fixture.compose(sharer=service("python3", "-c", SHARER, ports=[f"{PORT}:8000"])), on="pi1")
    digest = fixture.ask(site, "sharer", PORT)
    for source, target in ((site["pi1"], "pi2"), (site["pi2"], "pi1")):
        # The unmapped memory is sent in the pause, which then takes a while.
        source.limit_network("10mbit")
        with ThreadPoolExecutor(1) as pool:
            moving = pool.submit(seat.poise, "move", "sharer", target)
            source.exec("sh", "-c", "until ls /run/poise-runtime/*/files-*/complete; do sleep 0.05; done 2>/dev/null")
            site["pi1"].exec("docker", "restart", "--time", "0", "poise-migrator")
            source.limit_network(None)
            moving.result()
        assert fixture.where(site, "sharer") == target and fixture.ask(site, "sharer", PORT) == digest


TESTS = [large_apps_find_room, growing_app_is_saved, less_important_apps_give_way, move_needs_no_spare_memory,
         target_fills_during_a_move, pages_outlast_migrator]

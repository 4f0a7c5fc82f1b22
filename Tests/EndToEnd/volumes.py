"""`poise volumes`, and backups of the data of all devices."""

import base64
import gzip
import json
import os
import subprocess

import fixture
from emulated_site import LAB, wait_until
from fixture import where

FILE = "/root/site.backup"
STORED = os.path.join(os.path.dirname(os.path.abspath(__file__)), "stored")
#: By format: the digest that the demo's image has in the stored backup.
STORED_IMAGES = {1: "b13994065c7aedf03e7b35fa8145237738889ec68815520544bd7a389941ede5",
                 2: "0835e3efe6452816d70417d9deb2fc797db286f944e28234f93cb3f6a7b478d5"}
#: So that the site does not move an app by itself.
COLD = {"poise.move": "cold"}
MAKE = r"""
import os
for folder in ("/data", "/notes", "/own"):
    os.chdir(folder)
    os.chown(".", 12, 34)
    os.chmod(".", 0o2751)
    with open("table", "w") as file:
        file.write("precious " + folder)
    os.setxattr("table", "user.note", b"kept")
    os.link("table", "link")
    os.symlink("/etc/passwd", "outside")
    os.mkfifo("pipe")
    os.makedirs("x" * 120 + "/empty")
    open(b"odd \xff\n\\n name ", "w").close()
    with open("sparse", "w") as file:
        file.truncate(300 << 20)
"""
DESCRIBE = r"""
import os
for top in (b"/data", b"/notes", b"/own"):
    for path in sorted([top] + [os.path.join(folder, name) for folder, folders, files in os.walk(top) for name in folders + files]):
        s = os.lstat(path)
        print(path, oct(s.st_mode), s.st_uid, s.st_gid, s.st_mtime_ns, os.listxattr(path, follow_symlinks=False),
              (s.st_nlink, s.st_size, s.st_blocks < 100) if os.path.isfile(path) else "")
    print(open(top + b"/link").read())
"""
#: At every moment the large file has the number of the newest entry or the next one, and there are three or four entries.
WRITER = """
import os, time
with open("/a/large", "wb", buffering=0) as large:
    large.write(os.urandom(8 << 20))
    for number in range(10**9):
        os.pwrite(large.fileno(), b"%9d" % number, 0)
        open(f"/b/entry-{number}", "w").close()
        if number >= 3:
            os.remove(f"/b/entry-{number - 3}")
        time.sleep(0.002)
"""


def poise(device, *arguments, status=0, **options):
    """All that the command prints."""
    done = device.exec("poise", *arguments, check=False, **options)
    told = done.stdout + done.stderr
    if os.environ.get("VERBOSE"):
        print(f"{device.name}$ poise {' '.join(arguments)}\n{told}", flush=True)
    assert done.returncode == status, f"poise {' '.join(arguments)} ended with {done.returncode}:\n{told}"
    return told


def up(site, project, pin=None, options=(), **services):
    labels = {"poise.pin": pin} if pin else {}
    volumes = {mount.split(":")[0]: {} for service in services.values() for mount in service["volumes"] if mount[0] != "/"}
    defaults = {"image": "poise/demo:dev", "command": ["counter"], "stop_signal": "SIGKILL", "restart": "unless-stopped", "labels": labels}
    document = {"name": project, "services": {name: {**defaults, **service} for name, service in services.items()}, "volumes": volumes}
    return poise(site["pi1"], "up", "-", *options, stdin=json.dumps(document))


def inside(site, app, *command):
    return site[where(site, app)].exec("docker", "exec", f"poise-app-{app}", *command).stdout.strip()


def states(device):
    """(name, device, state) of all data."""
    table = json.loads(device.exec("poise", "volumes", "--json").stdout)
    return sorted((row["data"]["name"], row["device"], row["state"]) for row in table["data"])


def whole_backup(site):
    """Returns what the app's files look like."""
    pi1, pi2, pi3 = site.devices
    pi1.exec("sh", "-c", "docker run --name base poise/demo:dev touch /x && docker commit --change 'VOLUME /own' base wiki:1 && docker rm base")
    up(site, "home", "pi2", wiki={"image": "wiki:1", "volumes": ["data:/data", "/srv/apps/notes:/notes"]})
    up(site, "shop", "pi3", db={"command": ["python3", "-c", WRITER], "entrypoint": [""], "volumes": ["a:/a", "b:/b"]})
    inside(site, "wiki.home", "python3", "-c", MAKE)
    assert states(pi3) == [("/srv/apps/notes", "pi2", "in use"), ("home_data", "pi2", "in use"), ("shop_a", "pi3", "in use"),
                           ("shop_b", "pi3", "in use"), ("wiki.home", "pi2", "in use")]
    assert "With pi3 you would lose (8" in poise(pi2, "volumes")

    told = poise(pi1, "backup", FILE)
    assert "Saved 5 " in told and "left out" not in told and "were paused" in told, told
    assert int(pi1.exec("stat", "-c", "%s", FILE).stdout) < 20 << 20
    unpack = f"mkdir /root/x && cd /root/x && tar -xf {FILE} volumes && head -c 9 volumes/shop_a/large && echo && ls volumes/shop_b"
    number, *entries = pi1.exec("sh", "-c", unpack).stdout.split()
    newest = max(int(entry.removeprefix("entry-")) for entry in entries)
    assert len(entries) in (3, 4) and int(number) - newest in (0, 1), (number, entries)
    wait_until("the writer goes on", lambda: int(inside(site, "db.shop", "head", "-c", "9", "/a/large")) > int(number))
    poise(pi1, "down", "-p", "shop")
    return inside(site, "wiki.home", "python3", "-c", DESCRIBE)


def only_the_operator(site):
    pi2, pi3 = site["pi2"], site["pi3"]
    pi3.exec("rm", "/etc/poise/operator/key")
    told = poise(pi3, "backup", FILE)
    assert "Saved 2 " in told and "left out: home_data of wiki.home, because it is on pi2" in told, told
    node = next(n["id"] for n in pi3.nodes() if n["name"] == pi2.name)
    curl = ["curl", "-s", "--unix-socket", f"/proc/{pi3.pid('poise-migrator')}/root/run/poise/migrator/migrator.sock"]
    query = json.dumps({"names": [], "isWhole": False, "images": []})
    ticket = json.loads(pi3.exec(*curl, "--json", query, f"http://poise/data/inventory?node={node}").stdout)["ticket"]
    item = {"part": {"name": {"kind": "volume", "name": "home_data"}}, "folder": "volumes/home_data"}
    request = base64.b64encode(json.dumps({"node": node, "ticket": ticket, "action": "read", "items": [item]}).encode()).decode()
    assert "not-the-operator" in pi3.exec(*curl, "-X", "POST", "-H", f"Poise-Request: {request}", "http://poise/data/requests").stdout


def unused_data(site):
    pi1, pi3 = site["pi1"], site["pi3"]
    assert ("shop_a", "pi3", "unused") in states(pi1)
    assert "wiki.home uses home_data" in poise(pi1, "volumes", "remove", "home_data", "--yes", status=1)
    assert "nothing was changed" in poise(pi1, "volumes", "remove", stdin="no\n", status=1)
    # Another name and another pin: no running app can take the volume along.
    assert "copying shop_a from pi3 to pi1" in up(site, "shop", "pi1", store={"volumes": ["a:/a"]})
    assert inside(site, "store.shop", "stat", "-c", "%s", "/a/large") == str(8 << 20)
    assert [row for row in states(pi1) if row[0] == "shop_a"] == [("shop_a", "pi1", "in use"), ("shop_a", "pi3", "set aside")]
    poise(pi1, "down", "store")
    poise(pi1, "volumes", "remove", "--yes")
    poise(pi1, "volumes", "remove", "--set-aside", "--yes")
    assert not [row for row in states(pi1) if row[0].startswith("shop")]
    assert "shop_" not in pi3.exec("docker", "volume", "ls").stdout

    pi3.exec("docker", "run", "--rm", "-v", "old_data:/data", "--entrypoint", "sh", "poise/demo:dev", "-c", "echo earlier >/data/table")
    assert "pi3 has old_data already" in up(site, "old", app={"volumes": ["data:/data"], "labels": COLD})
    assert inside(site, "app.old", "cat", "/data/table") == "earlier"


def restores(site, files):
    pi1 = site["pi1"]
    inside(site, "wiki.home", "sh", "-c", "echo newer | tee /data/table /notes/table /own/table")
    newer = inside(site, "wiki.home", "python3", "-c", DESCRIBE)
    told = poise(pi1, "restore", FILE, "--yes")
    assert "not restored: home_data, because wiki.home runs with it on pi2" in told and "restoring shop_a on pi3" in told, told
    assert inside(site, "wiki.home", "python3", "-c", DESCRIBE) == newer
    poise(pi1, "down", "-p", "shop", "--volumes")

    pi1.exec("sh", "-c", f"sed 's,precious /notes,damaged! /notes,' {FILE} >/root/damaged && head -c 3000000 {FILE} >/root/short")
    assert "it is damaged" in poise(pi1, "restore", "/root/short", "--yes", status=1)
    told = poise(pi1, "restore", FILE, "--replace", "wikki", status=1)
    assert "called wikki" in told and "Continue?" not in told, told
    assert "in the backup are damaged" in poise(pi1, "restore", "/root/damaged", "--yes", "--replace", "wiki", status=1)
    # Its volumes were restored right after their removal.
    assert inside(site, "db.shop", "stat", "-c", "%s", "/a/large") == str(8 << 20)
    assert inside(site, "wiki.home", "python3", "-c", DESCRIBE) == newer

    poise(pi1, "restore", FILE, "--yes", "--replace", "wiki")
    assert inside(site, "wiki.home", "python3", "-c", DESCRIBE) == files
    poise(pi1, "volumes", "bring-back", "wiki", "--yes")
    assert inside(site, "wiki.home", "python3", "-c", DESCRIBE) == newer
    poise(pi1, "down", "-p", "shop", "--volumes")


def after_a_failover(site):
    """The device that comes back has newer files than the copy that the app went on with."""
    pi1 = site["pi1"]
    up(site, "safe", options=["--on", "pi3"], db={"volumes": ["data:/data"], "labels": {**COLD, "poise.protect": "volumes 1h"}})
    wait_until("the app has a copy", lambda: site.apps()["db.safe"]["copies"])
    inside(site, "db.safe", "sh", "-c", "echo late >/data/table && sync")
    os.kill(int(site["pi3"].status()["pid"]), 9)
    site.lab("down", "--keep", "pi3")
    wait_until("the app goes on elsewhere", lambda: (app := site.apps()["db.safe"])["phase"] == "running" and app["node"] != "pi3")
    # Its first snapshot pauses it.
    assert wait_until("the app can be entered", lambda: inside(site, "db.safe", "ls", "-a", "/data")).split() == [".", ".."]
    site.lab("boot", "pi3")
    wait_until("its files are listed", lambda: ("safe_data", "pi3", "set aside") in states(pi1))
    poise(pi1, "volumes", "bring-back", "db.safe", "--yes")
    table = wait_until("the app can be entered", lambda: inside(site, "db.safe", "cat", "/data/table"))
    assert (where(site, "db.safe"), table) == ("pi3", "late")
    poise(pi1, "down", "-p", "safe", "--volumes")


def lost_device(site):
    pi1 = site["pi1"]
    up(site, "job", options=["--on", "pi3"], unsaved={"volumes": ["data:/data"], "labels": COLD})
    poise(pi1, "backup", FILE, "--volumes", "app.old")
    site.lab("down", "pi3")
    wait_until("pi3 is absent", lambda: any(n["absent"] for n in pi1.nodes()))
    assert "pi3 doesn't answer" in poise(pi1, "volumes")
    assert f"{FILE}.incomplete lacks data" in poise(pi1, "backup", FILE, "--volumes", "app.old", status=1)
    assert "is on pi3, which doesn't answer" in poise(pi1, "restore", FILE, "--yes")

    pi1.poise("invite", "pi3", "--replace")
    assert [row[0] for row in states(pi1) if row[1:] == ("pi3", "lost")] == ["job_data", "old_data"]
    assert "restoring old_data on pi1" in poise(pi1, "restore", FILE, "--yes")
    assert inside(site, "app.old", "cat", "/data/table") == "earlier"
    assert site.apps()["unsaved.job"]["phase"] == "pending"
    poise(pi1, "volumes", "start-empty", "unsaved", "--yes")
    assert inside(site, "unsaved.job", "ls", "/data") == ""


@fixture.cluster(count=3, POISE_DATA="/srv/apps")
def data_of_all_devices(site):
    """The data of all devices is listed, saved as of one moment, restored, moved and removed"""
    files = whole_backup(site)
    only_the_operator(site)
    unused_data(site)
    restores(site, files)
    after_a_failover(site)
    lost_device(site)


@fixture.cluster(count=1, POISE_DATA="/srv/apps")
def backup_of_format_1(site):
    """A backup of version 0.1 founds its site anew, and its volume replaces an older one"""
    restore_stored_backup(site, 1)


@fixture.cluster(count=1, POISE_DATA="/srv/apps")
def backup_of_format_2(site):
    """A backup of version 0.2 founds its site anew, and its volume replaces an older one"""
    restore_stored_backup(site, 2)


def restore_stored_backup(site, number):
    device = site["pi1"]
    # Each build has another image of the demo.
    digest = json.loads(device.get("migrator", "/images/digests?name=poise/demo:dev"))["content"]
    with gzip.open(f"{STORED}/format-{number}.backup.gz") as file:
        content = file.read().replace(STORED_IMAGES[number].encode(), digest.encode())
    subprocess.run([LAB, "exec", "pi1", "sh", "-c", "gzip >/root/poise.backup.gz"], input=content, check=True)
    device.exec("docker", "run", "--rm", "-v", "home_data:/data", "--entrypoint", "sh", "poise/demo:dev", "-c",
                "echo stale >/data/f && touch -d 2020-01-01 /data/f")
    told = poise(device, "restore", "/root/poise.backup.gz", "--yes")
    assert "restoring home_data on attic" in told, told
    assert "notes.home is not started, because the backup lacks home_notes" in told, told
    assert sorted(site.apps()) == ["broker.home", "web-2.home", "web-3.home", "web.home"]
    assert device.exec("docker", "exec", "poise-app-broker.home", "cat", "/data/f").stdout.strip() == "precious", told
    assert ("home_data", "attic", "set aside") in states(device)

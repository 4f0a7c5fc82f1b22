"""Data that has no named volume: the volumes of an image, and folders of a device."""

import json

import fixture
from emulated_site import wait_until
from fixture import ask, count_to, counter, where
from unmovable import poise

DATA = "/srv/apps"
#: Gives a folder files with another owner, a mode, an attribute and a hole.
FILL = """
import os
os.makedirs("/data/deep", exist_ok=True)
with open("/data/deep/table", "w") as file:
    file.write("precious")
    file.truncate(1 << 30)
os.chown("/data/deep/table", 12, 34)
os.chmod("/data/deep/table", 0o2751)
os.setxattr("/data/deep/table", "user.colour", b"blue")
os.chown("/data", 56, 78)
open("/single", "a").write("changed")
open("/inner/file", "w").write("inner")
"""
DESCRIBE = """
import os
for path in "/data", "/data/deep/table", "/data/inner/file", "/inner/file", "/single", "/fixed/page":
    status = os.stat(path)
    print(path, status.st_uid, status.st_gid, oct(status.st_mode), status.st_blocks < 1000,
          [os.getxattr(path, name) for name in os.listxattr(path) if name.startswith("user.")],
          os.path.isfile(path) and (status.st_size, status.st_mtime, open(path).read(20)))
"""


def sh(device, script, **options):
    return device.exec("sh", "-ec", script, **options).stdout.strip()


def inside(site, app, *command):
    return wait_until(f"{app} runs {command[0]}", lambda: site[where(site, app)].exec("docker", "exec", f"poise-app-{app}", *command)).stdout.strip()


def up(site, project, services, *options, volumes=(), **how):
    file = json.dumps({"name": project, "services": services, "volumes": {name: {} for name in volumes}})
    sh(site["pi1"], f"mkdir -p /root/{project} && cat >/root/{project}/compose.yaml", stdin=file)
    return poise(site, "up", f"/root/{project}/compose.yaml", *options, **how)


def down(site, project, *options):
    poise(site, "down", f"/root/{project}/compose.yaml", *options)
    wait_until("its containers are gone", lambda: not any(app.endswith(project) for device in site.devices for app in device.running_apps()))


def volumes(site, word):
    return {(device.name, name) for device in site.devices for name in sh(device, "docker volume ls -q").split() if word in name}


def prepare(site, **settings):
    for device in site.devices if settings else ():
        device.install(site.count, **settings)
    wait_until("all devices can move apps", lambda: all(node.get("movesRunningApps") for node in site["pi1"].nodes()))


def move(site, app, device):
    """A device may not have reported its new settings yet."""
    def attempt():
        told = poise(site, "move", app, device, check=False)
        return told if "moves from" in told.stdout + told.stderr else None
    told = wait_until(f"{app} begins to move to {device}", attempt, seconds=90, every=2)
    assert told.returncode == 0 and where(site, app) == device, told


def volumes_of_images(site):
    """The volume of an image keeps its data over an update, `docker rm`, `down` and a move, and goes with `down --volumes`"""
    prepare(site)
    sh(site["pi1"], "docker run --name base poise/demo:dev touch /own; docker commit --change 'VOLUME /db/' base localhost:5000/db:1; docker rm base")
    app = "db.kept"

    def start(setting, *options):
        up(site, "kept", {"db": counter(9110, image="localhost:5000/db:1", labels={"setting": setting}, stop_signal="SIGKILL")}, *options)

    def expect_data():
        assert inside(site, app, "cat", "/db/table") == "precious"

    start("first", "--on", "pi1")
    inside(site, app, "sh", "-c", "echo precious >/db/table")
    start("second")
    expect_data()
    sh(site["pi1"], f"docker rm -fv poise-app-{app}")
    expect_data()
    move(site, app, "pi2")
    expect_data()
    down(site, "kept")
    wait_until("the container is removed", lambda: not sh(site["pi2"], f"docker ps -aq -f name=poise-app-{app}"))
    sh(site["pi2"], "docker volume prune -f")
    start("second")
    expect_data()
    down(site, "kept", "--volumes")
    wait_until("the volumes are gone", lambda: not volumes(site, app))


def renamed_service(site):
    """A service keeps its volumes without a name under another name, whether it runs or is down"""
    prepare(site)
    sh(site["pi1"], "docker run --name base poise/demo:dev touch /own; docker commit --change 'VOLUME /db' base localhost:5000/renamed:1; docker rm base")
    service = counter(9114, image="localhost:5000/renamed:1", volumes=["/more"], stop_signal="SIGKILL")

    def add_line(name):
        """The lines that both volumes have then."""
        return inside(site, f"{name}.renamed", "sh", "-c", f"echo {name} | tee -a /db/file >>/more/file; cat /db/file /more/file").split()

    up(site, "renamed", {"one": service}, "--on", "pi2")
    add_line("one")
    refused = up(site, "renamed", {"two": service}, check=False)
    assert refused.returncode != 0 and "--remove-orphans" in refused.stderr, refused
    up(site, "renamed", {"two": service}, "--remove-orphans")
    assert add_line("two") == ["one", "two"] * 2
    down(site, "renamed")
    up(site, "renamed", {"one": service}, "--on", "pi3")
    assert add_line("one") == ["one", "two", "one"] * 2
    sh(site["pi1"], "docker tag localhost:5000/renamed:1 localhost:5000/other:1")
    other = {**service, "image": "localhost:5000/other:1", "ports": []}
    refused = up(site, "renamed", {"three": other}, "--remove-orphans", check=False)
    assert refused.returncode != 0 and "--start-empty" in refused.stderr, refused
    assert add_line("one") == ["one", "two", "one", "one"] * 2
    up(site, "renamed", {"three": other}, "--remove-orphans", "--start-empty")
    assert add_line("three") == ["three"] * 2
    up(site, "renamed", {"one": service, "three": other})
    assert add_line("one") == ["one", "two", "one", "one", "one"] * 2
    down(site, "renamed", "--volumes")
    wait_until("the volumes are gone", lambda: not volumes(site, "renamed"))


def renamed_writer(site):
    """Under its new name a service starts only when it has ended under the old one"""
    prepare(site)
    script = "trap 'sleep 8; echo end >>/data/file; exit' TERM; echo start >>/data/file; while sleep 1; do :; done"
    service = {"image": "poise/demo:dev", "entrypoint": ["sh", "-c", script], "stop_grace_period": "1m", "volumes": ["data:/data"]}
    up(site, "writer", {"old": service}, volumes=["data"])
    up(site, "writer", {"new": service}, "--remove-orphans", volumes=["data"])
    assert inside(site, "new.writer", "cat", "/data/file").split() == ["start", "end", "start"]
    down(site, "writer", "--volumes")


def failed_job(site):
    """A job that ends with an error at its first start is run again on what it has written, also with another pin"""
    prepare(site)
    job = {"image": "poise/demo:dev", "entrypoint": ["sh", "-c", "echo ran >>/data/file; [ $$(wc -l </data/file) = 2 ]"],
           "restart": "no", "volumes": ["data:/data"]}
    # So that the site never hears that it runs.
    check = {"test": ["CMD", "false"], "interval": "1h"}
    assert up(site, "job", {"once": {**job, "healthcheck": check}}, "--on", "pi2", volumes=["data"], check=False).returncode != 0
    assert volumes(site, "job_data") == {("pi2", "job_data")}
    up(site, "job", {"once": {**job, "labels": {"poise.pin": "pi3"}}}, volumes=["data"])
    assert sh(site["pi3"], "cat $(docker volume inspect -f '{{.Mountpoint}}' job_data)/file").split() == ["ran", "ran"]
    down(site, "job", "--volumes")


def volumes_by_name(site):
    """A volume moves and is removed after its service got another name, and no app starts on one that Docker has made anew"""
    prepare(site)
    service = counter(9111, volumes=["data:/data"], stop_signal="SIGKILL")
    up(site, "named", {"old": service}, "--on", "pi1", volumes=["data"])
    inside(site, "old.named", "sh", "-c", "echo precious >/data/file")
    down(site, "named")
    up(site, "named", {"new": service}, volumes=["data"])
    for device in "pi2", "pi1":
        move(site, "new.named", device)
        assert inside(site, "new.named", "cat", "/data/file") == "precious"
        wait_until("only one device has the volume", lambda device=device: volumes(site, "named_data") == {(device, "named_data")})

    device, files = site["pi1"], "$(docker volume inspect -f '{{.Mountpoint}}' named_data)"
    sh(device, f"docker stop poise-migrator; docker rm -f poise-app-new.named; cp {files}/file /root/file; docker volume rm named_data; docker start poise-migrator")
    wait_until("migrator names the volume", lambda: "named_data is missing" in device.service("migrator", "health", check=False).stdout)
    assert not volumes(site, "named_data") and not site.copies("new.named")
    sh(device, f"docker volume create --label poise.site=poise named_data; cp /root/file {files}")
    assert inside(site, "new.named", "cat", "/data/file") == "precious"
    down(site, "named", "--volumes")
    wait_until("the volume is gone", lambda: not volumes(site, "named_data"))


def notes(project, **more):
    mounts = [f"{DATA}/{project}/{mount}" for mount in ("notes:/data", "notes/inner:/inner", "notes.db:/single", "pages:/fixed:ro")]
    return {"notes": counter(9112 if project == "moving" else 9114, volumes=mounts, stop_signal="SIGKILL", restart="always", **more)}


def start_notes(site, project, device, **more):
    """Returns what the app sees of its files."""
    prepare(site, POISE_DATA=DATA)
    sh(site[device], f"mkdir -p {DATA}/{project}/pages; cd {DATA}/{project}; echo page >pages/page; echo first >notes.db; chmod 666 notes.db")
    told = wait_until("the site knows the setting", lambda: up(site, project, notes(project, **more), "--on", device), seconds=60)
    assert "stays on" not in told.stderr and where(site, f"notes.{project}") == device, told
    inside(site, f"notes.{project}", "python3", "-c", FILL)
    return inside(site, f"notes.{project}", "python3", "-c", DESCRIBE)


def clear(site, project):
    down(site, project, "--volumes")
    for device in site.devices:
        sh(device, f"rm -rf {DATA}/{project}")
        device.install(site.count)


def folders_move(site):
    """Folders and files below POISE_DATA move with their app, live and cold, and never into somebody else's files"""
    app, files = "notes.moving", start_notes(site, "moving", "pi1")
    sh(site["pi2"], f"mkdir -p {DATA}/moving/notes/empty")
    count = count_to(site, app, 9112, 3)
    move(site, app, "pi2")
    assert inside(site, app, "python3", "-c", DESCRIBE) == files and ask(site, app, 9112)["count"] == count
    wait_until("the source has no data any more", lambda: sh(site["pi1"], f"ls {DATA}/moving") == "")
    assert sh(site["pi1"], f"head -c 8 {DATA}/.poise/{app}-*-moved/notes-*/deep/table") == "precious"

    sh(site["pi3"], f"mkdir -p {DATA}/moving/pages; echo mine >{DATA}/moving/pages/own")
    refused = poise(site, "move", app, "pi3", check=False)
    assert refused.returncode == 1 and f"{DATA}/moving/pages exists on the target" in refused.stdout + refused.stderr, refused
    assert sh(site["pi3"], f"cd {DATA}/moving; find . -type f | xargs grep -H .") == "./pages/own:mine"

    poise(site, "move", app, "pi1", "--restart")
    assert where(site, app) == "pi1" and inside(site, app, "python3", "-c", DESCRIBE) == files

    # The app makes a link, and a new version mounts it.
    inside(site, app, "ln", "-s", "/etc", "/data/link")
    thief = notes("moving")
    thief["notes"]["volumes"].append(f"{DATA}/moving/notes/link:/loot")
    refused = up(site, "moving", thief, check=False)
    assert refused.returncode == 1 and f"leads out of {DATA}" in refused.stdout + refused.stderr, refused
    assert inside(site, app, "python3", "-c", DESCRIBE) == files
    assert_full_disk_is_told(site)
    clear(site, "moving")


def assert_full_disk_is_told(site):
    """A small disk below POISE_DATA runs full, and another device says so."""
    disk = f"{DATA}/small"

    def is_told(command):
        return f"100 % full at {disk}" in poise(site, command, check=False).stdout

    sh(site["pi2"], f"mkdir -p {disk}; mount -t tmpfs -o size=8m small {disk}; head -c 8M /dev/zero >{disk}/film")
    # It takes up to 30 s more to find a disk that has just been mounted.
    wait_until("ps names the disk", lambda: is_told("ps"), seconds=50)
    assert is_told("doctor")
    sh(site["pi2"], f"rm {disk}/film")
    wait_until("the problem is over", lambda: not is_told("ps"), seconds=20)
    sh(site["pi2"], f"umount {disk}; rmdir {disk}")


def folders_are_copied(site):
    """A protected app goes on with its folders when its device fails, and can move back there"""
    app, files = "notes.copied", start_notes(site, "copied", "pi2", labels={"poise.protect": "10s", "poise.failover": "0s"})

    def copies():
        return sh(site["pi2"], "docker logs poise-migrator 2>&1 | grep -c 'copy notes.copied.*: done'", check=False)
    count, before = count_to(site, app, 9114, 3), int(copies())
    wait_until("the files are copied", lambda: int(copies()) > before + 1)
    site.lab("down", "--keep", "pi2")
    wait_until("the app goes on elsewhere", lambda: where(site, app) != "pi2")
    assert inside(site, app, "python3", "-c", DESCRIBE) == files and ask(site, app, 9114)["count"] == count
    inside(site, app, "sh", "-c", "echo newer >/data/later")
    site.lab("boot", "pi2")
    move(site, app, "pi2")
    assert inside(site, app, "cat", "/data/later") == "newer"
    assert sh(site["pi2"], f"ls {DATA}/.poise/{app}-*-exchanged/notes-*").split() == ["deep", "inner"]
    clear(site, "copied")


@fixture.cluster(POISE_PATHS="/srv/only-here,/srv/only-here/disk,/srv/only-here/wiki")
def tied_folder(site):
    """`poise up` says which folder keeps an app on its device, and what lets it move"""
    prepare(site)
    for device in site.devices:
        sh(device, "mkdir -p /srv/only-here/wiki")
    told = up(site, "tied", {"wiki": counter(9113, volumes=["/srv/only-here/wiki:/data"], stop_signal="SIGKILL")}, "--on", "pi2").stderr
    assert "wiki.tied stays on pi2" in told and "/srv/only-here" in told and "--data /srv" in told, told
    down(site, "tied", "--volumes")

"""What `poise backup` saves, and what `poise restore` changes."""

import json

from emulated_site import wait_until
from fixture import where
from unmovable import poise

FILE = "/root/test.backup"
MAKE = """
import os
os.chdir("/data")
with open("table", "w") as file:
    file.write("precious")
os.setxattr("table", "user.note", b"kept")
os.link("table", "link")
with open("sparse", "w") as file:
    file.truncate(300 << 20)
"""
DESCRIBE = """
import os
os.chdir("/data")
print(open("link").read(), os.getxattr("table", "user.note"), os.stat("table").st_nlink, os.stat("sparse").st_size, os.stat("sparse").st_blocks < 100)
"""


def project(version):
    def service(volume):
        return {"image": "poise/demo:dev", "command": ["counter"], "environment": {"VERSION": version}, "volumes": [f"{volume}:/data"],
                "stop_signal": "SIGKILL", "labels": {"poise.pin": "pi1"}}
    return json.dumps({"name": "kept", "services": {"saved": service("one"), "unsaved": service("two")}, "volumes": {"one": {}, "two": {}}})


def backup_and_restore(site):
    """A restore brings a volume back with all its attributes. It changes no app of the site, and starts none without its data unless asked"""
    device = site["pi1"]
    device.exec("mkdir", "-p", "/var/lib/poise-install")

    def inside(app, script):
        where(site, app)
        return device.exec("docker", "exec", f"poise-app-{app}", "python3", "-c", script).stdout.strip()

    poise(site, "up", "-", stdin=project("spring"))
    inside("saved.kept", MAKE)
    files = inside("saved.kept", DESCRIBE)
    poise(site, "backup", FILE, "--volumes", "saved")
    assert int(device.exec("stat", "-c", "%s", FILE).stdout) < 1 << 20

    poise(site, "up", "-", stdin=project("autumn"))
    assert "saved.kept exists" in poise(site, "restore", FILE, "--yes").stderr
    assert inside("saved.kept", "import os; print(os.environ['VERSION'])") == "autumn"

    poise(site, "down", "-p", "kept", "--volumes")
    wait_until("the volumes are gone", lambda: "kept_" not in device.exec("docker", "volume", "ls").stdout)
    assert "unsaved.kept is not started, because the backup lacks kept_two" in poise(site, "restore", FILE, "--yes").stderr
    assert inside("saved.kept", DESCRIBE) == files == f"precious b'kept' 2 {300 << 20} True"
    assert "unsaved.kept" not in site.apps()
    poise(site, "restore", FILE, "--yes", "--without-data")
    assert inside("unsaved.kept", "import os; print(os.listdir('/data'))") == "[]"
    poise(site, "down", "-p", "kept", "--volumes")

"""Installs Poise as a person does: one file for the first device, and one line for the next."""

import json
import os
import re
import shutil
import subprocess
import tempfile

from emulated_site import FIND_CRIU, LAB, ROOT, SERVICES, WAIT_SECONDS, images_archive, run, wait_until
from installer_file import release

SETTINGS = {"LAB_NET": "10.78.0"}
PACKING = os.path.join(ROOT, "compose", "release", "packing.sh")
KEPT = "/var/lib/poise-install"
COUNTER = {"services": {"Counter": {"image": "poise/demo:dev", "command": ["counter"], "ports": ["8000:8000"], "environment": {"LOAD": "0"}}}}

ADDRESS = f"{SETTINGS['LAB_NET']}.100"


def lab(*arguments, **options):
    return run("env", *(f"{key}={value}" for key, value in SETTINGS.items()), LAB, *arguments, **options)


def sh(device, script, **options):
    """Runs a shell script on a device, and returns what it prints."""
    return lab("exec", device, "bash", "-c", script, **{"timeout": 400, **options}).stdout


def poise(device, *arguments, **options):
    return lab("exec", device, "poise", *arguments, **{"timeout": 400, **options}).stdout


def write_run_file(path, version, images):
    """Writes the installer for the images in an archive of `docker save`, whose tag is `version`, as scripts/release does."""
    with tempfile.TemporaryDirectory(dir=os.path.dirname(path)) as folder:
        shutil.copy(images, os.path.join(folder, "images.tar"))
        shutil.copy(images_archive("command"), folder)
        if installer := release():
            shutil.copytree(installer.files / "criu", f"{folder}/criu")
        run("bash", "-ec", '. "$0"; pack_installer "$@"', PACKING, folder, version, path)


def copy_to(device, path, target):
    with open(path, "rb") as file:
        subprocess.run(["env", *(f"{key}={value}" for key, value in SETTINGS.items()), LAB, "exec", device,
                        "sh", "-c", f"cat > {target} && chmod 755 {target}"], stdin=file, check=True, timeout=WAIT_SECONDS)


def install_update_uninstall(_):
    """One file installs a device, one line adds another; both are updated and removed, and apps go on"""
    archive = images_archive()
    lab("down")
    try:
        lab("up", "2")
        with tempfile.TemporaryDirectory(dir="/var/tmp") as folder:
            check_all(folder, archive)
    finally:
        if "POISE_KEEP" not in os.environ:
            lab("down", check=False)


def check_all(folder, archive):
    for device in ("pi1", "pi2"):
        # In many networks devices don't know each other's names.
        sh(device, "sed -i '/ pi[0-9]*$/d' /etc/hosts")
    before = {device: traces(device) for device in ("pi1", "pi2")}
    first = os.path.join(folder, "poise-dev.run")
    write_run_file(first, "dev", archive)
    copy_to("pi1", first, "/root/poise-dev.run")
    install_first()
    line = poise("pi1", "invite", "cellar").strip().splitlines()[-1]
    assert line.endswith("| sudo sh"), line
    sh("pi2", line.replace("| sudo sh", "| sh -s -- --yes"))
    wait_until("both devices are members", lambda: names("pi1") == names("pi2") == {"pi1", "cellar"})
    count = run_app()
    show_page()
    lose_criu()
    update(folder)
    update_to_other_builds(folder)
    assert json.loads(sh("pi2", f"curl -sf http://{ADDRESS}:8000"))["count"] == count
    assert json.loads(sh("pi2", "curl -sf http://127.0.0.1:8000"))["count"] == count, "the app has lost its memory"
    # The app is on the device that leaves, and moves to the other one.
    poise("pi2", "uninstall", "--yes")
    wait_until("the app goes on", lambda: json.loads(sh("pi1", "curl -sf http://127.0.0.1:8000"))["count"] == count)
    poise("pi1", "uninstall", "--yes")
    for device, files in before.items():
        assert traces(device) == files, f"{device} is not as before:\n{traces(device)}\n{files}"


def install_first():
    told = sh("pi1", "/root/poise-dev.run --check")
    assert "Install Poise dev" in told and not sh("pi1", "docker ps -q"), told
    # Somebody stops the installer, and starts it again.
    sh("pi1", "timeout -s KILL 5 /root/poise-dev.run --yes || true")
    sh("pi1", "/root/poise-dev.run --yes")
    told = sh("pi1", f"/root/poise-dev.run --yes --address {ADDRESS}")
    assert f"virtual IP is {ADDRESS}" in told and "Nothing needs to be changed" in told, told
    # Folders for data can be added later.
    for folder in "/srv/apps/", "/mnt/disk":
        sh("pi1", f"/root/poise-dev.run --yes --data /srv/apps --data {folder}")
    assert sh("pi1", "docker exec poise-migrator printenv POISE_DATA") == "/srv/apps,/mnt/disk\n"
    assert "has files of the system" in sh("pi1", "/root/poise-dev.run --yes --data /etc 2>&1 || true")
    # Messages name the command that the user has.
    wrong = json.dumps({"services": {"app": {"image": "app", "labels": {"poise.pin": "The attic"}}}})
    told = sh("pi1", "poise diff - 2>&1 || true", stdin=wrong)
    assert "`poise nodes` lists them" in told, told
    # The usual command of Docker has nothing to do.
    ids = sh("pi1", "docker ps -q | sort")
    sh("pi1", "docker compose -f /etc/poise/device.yaml up -d")
    assert sh("pi1", "docker ps -q | sort") == ids


def names(device):
    return {node["name"] for node in json.loads(poise(device, "nodes", "--json"))}


def run_app():
    """Starts a counter on the first device, uses it from the second, and moves it there. Returns its count, which is only in its memory."""
    sh("pi1", "mkdir -p /srv/shop && cat > /srv/shop/counter.yaml", stdin=json.dumps(COUNTER))
    poise("pi1", "up", "/srv/shop/counter.yaml", "--on", "pi1")
    wait_until("the second device reaches the app", lambda: sh("pi2", "curl -sf -m 5 http://127.0.0.1:8000"))
    for _ in range(3):
        sh("pi2", "curl -sf -X POST http://127.0.0.1:8000")
    wait_until("the app moves", lambda: poise("pi1", "move", "Counter", "cellar"))
    return json.loads(sh("pi2", "curl -sf http://127.0.0.1:8000"))["count"]


def show_page():
    """Another computer reaches the page by the link of `poise web`."""
    link = re.search(r"https://\S+", poise("pi1", "web"))[0]
    assert "<title>Poise</title>" in sh("pi2", f"curl -skf '{link}'")


def lose_criu():
    """`poise doctor` leads from any device to the one that can't save apps, and names what helps there."""
    program = sh("pi2", FIND_CRIU).strip()
    sh("pi2", f"mv {program} /root/")
    wait_until("pi1 names the device", lambda: re.search("cellar\n.*running apps can't move", poise("pi1", "doctor", check=False)))
    told = poise("pi2", "doctor", check=False)
    assert told.count("run the installer again") == 1, told
    assert "can't checkpoint running apps" in sh("pi2", "echo n | setsid -w poise uninstall || true")
    sh("pi2", f"mv /root/criu {program}")
    wait_until("it can save apps again", lambda: "running apps" not in poise("pi1", "doctor", check=False))


def next_version(folder):
    """Writes an installer whose images have another tag, and returns its path."""
    tags = " ".join(f"poise/{service}:next" for service in SERVICES)
    sh("pi1", "".join(f"docker tag poise/{service}:dev poise/{service}:next;" for service in SERVICES))
    images = os.path.join(folder, "next.tar")
    with open(images, "wb") as file:
        subprocess.run(["env", *(f"{key}={value}" for key, value in SETTINGS.items()), LAB, "exec", "pi1", "sh", "-c",
                        f"docker save {tags}"], stdout=file, check=True, timeout=WAIT_SECONDS)
    path = os.path.join(folder, "poise-next.run")
    write_run_file(path, "next", images)
    return path


def update(folder):
    """Updates both devices, one after the other."""
    path = next_version(folder)
    for device in ("pi1", "pi2"):
        copy_to(device, path, "/root/poise-next.run")
        assert "Replace Poise dev by next" in sh(device, "/root/poise-next.run --yes")
        assert sh(device, f"cd {KEPT} && ls *.run").split() == ["poise-dev.run", "poise-next.run"]
        running = sh(device, "docker ps --filter label=com.docker.compose.project=poise --format '{{.Image}}' | sort")
        assert running.split() == sorted(f"poise/{service}:next" for service in SERVICES), running
        sh(device, "rm /root/*.run")


def other_build(folder, name, change):
    """Gives pi1 an installer of the version `next` in which a line of a Dockerfile has changed monitor's image."""
    sh("pi1", f"""set -e; image=poise/monitor:next; docker tag $image original; container=$(docker create $image)
        docker commit --change '{change}' $container $image; docker rm $container
        docker save -o /root/other.tar $image; docker image rm $image
        docker tag original $image; docker image rm original""")
    images = os.path.join(folder, "other.tar")
    with open(images, "wb") as file:
        subprocess.run([LAB, "exec", "pi1", "cat", "/root/other.tar"], env={**os.environ, **SETTINGS}, stdout=file,
                       check=True, timeout=WAIT_SECONDS)
    write_run_file(os.path.join(folder, name), "next", images)
    copy_to("pi1", os.path.join(folder, name), f"/root/{name}")


def update_to_other_builds(folder):
    """Another build with the same version number is an update, with a way back, whether it fails or works."""
    def installed():
        return sh("pi1", f"docker inspect -f '{{{{.Image}}}}' poise-monitor; sha256sum {KEPT}/poise-next.run")

    def wait_for_monitor():
        wait_until("monitor is healthy", lambda: sh("pi1", "docker ps -qf name=poise-monitor -f health=healthy"))

    before = installed()
    other_build(folder, "broken.run", 'ENTRYPOINT ["false"]')
    wait_for_monitor()
    told = sh("pi1", "! /root/broken.run --yes 2>&1")
    assert "Replace Poise next+" in told and "To go back" in told, told
    way_back = told.split()[-1]
    assert "Replace Poise next+" in sh("pi1", "/root/broken.run --check")
    assert "Complete the installation" in sh("pi1", f"{way_back} --yes")
    assert installed() == before
    other_build(folder, "working.run", "ENV BUILD=other")
    wait_for_monitor()
    sh("pi1", "/root/working.run --yes")
    assert sh("pi1", "docker exec poise-monitor printenv BUILD") == "other\n"
    assert "Nothing needs to be changed" in sh("pi1", "/root/working.run --check")
    sh("pi1", f"{way_back} --yes")
    assert installed() == before


def traces(device):
    """What an installation could leave on a device."""
    return sh(device, """
        find /etc /usr/local /var/lib -xdev -not -path '/var/lib/docker*' -not -path '/var/lib/containerd*' -not -type d |
            sort
        docker ps -aq; docker volume ls -q; docker image ls --format '{{.Repository}}' | grep -v poise/demo | sort
        ip -o link | cut -d: -f2 | grep -v wg-poise; ip -4 -o address | grep -v docker0 | cut -d'\\' -f1; ip -4 route | grep -v docker0; iptables -S | grep POISE || true""")

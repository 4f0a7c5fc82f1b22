"""Devices that shut down, lose their power, or get a copied or a new memory card."""

import json
import os
import signal
import tempfile

import install
from emulated_site import images_archive, lab_folder, run, wait_until
from fixture import counter, remove, single_copy, where
from unmovable import poise


def keeper(**labels):
    return {"image": "poise/demo:dev", "command": ["counter"], "restart": "always", "stop_signal": "SIGKILL", "labels": labels}


def inside(site, app, script):
    return wait_until(f"{app} runs {script}", lambda: site[where(site, app)].exec(
        "docker", "exec", f"poise-app-{app}", "sh", "-c", script)).stdout.strip()


def restart_is_no_loss(site):
    """A device moves its apps away before it shuts down. After that, and after a power cut of all, no app goes back to an older copy"""
    home = site["pi3"]
    fixed = {**keeper(**{"poise.protect": "volumes 30m", "poise.move": "never"}), "volumes": ["data:/data"]}
    project = {"name": "power", "services": {"fixed": fixed, "free": counter(8431)}, "volumes": {"data": {}}}
    wait_until("all devices can move apps", lambda: all(n["movesRunningApps"] for n in site["pi1"].nodes()))
    poise(site, "up", "-", "--on", home.name, stdin=json.dumps(project))
    wait_until("there is a copy", lambda: site.apps()["fixed.power"]["copies"])

    def waits():
        wait_until("the app waits", lambda: "waits up to" in site.apps()["fixed.power"]["reason"])
        assert not any("fixed.power" in d.running_apps() for d in site.devices if d is not home)

    def expect(text):
        wait_until("the device takes apps again", lambda: all(n["present"] for n in site["pi1"].nodes()))
        single_copy(site, "fixed.power")
        assert where(site, "fixed.power") == home.name and inside(site, "fixed.power", "cat /data/file") == text

    # Without systemd, only the end of gossip announces the stop.
    inside(site, "fixed.power", "echo signal >/data/file")
    home.restart(waits)
    expect("signal")

    inside(site, "fixed.power", "echo cut >/data/file && sync /data/file")
    for pid in [device.status()["pid"] for device in site.devices]:
        os.kill(pid, signal.SIGKILL)
    for device in site.devices:
        site.lab("down", "--keep", device.name)
    for device in site.devices:
        if device is not home:
            site.lab("boot", device.name)
    waits()
    site.lab("boot", home.name)
    expect("cut")

    if where(site, "free.power") != home.name:
        def move_back():
            done = poise(site, "move", "free", home.name, check=False)
            return where(site, "free.power") == home.name and done
        moved = wait_until("the app is back", move_back)
        assert moved.returncode == 0 and "lost its memory" not in moved.stdout, moved
    inside(site, "fixed.power", "echo last >/data/file")
    told = home.exec("poise", "prepare-shutdown", "--timeout", "300").stdout
    assert "fixed.power stays" in told and list(home.running_apps()) == ["fixed.power"], told
    assert "shuts down" in poise(site, "nodes").stdout
    holder = site[site.apps()["fixed.power"]["copies"][0]["node"]]
    assert holder.exec("sh", "-c", "find /var/lib/docker -name file -path '*poise*' -exec cat {} +").stdout.split() == ["last"]
    home.restart(waits)
    expect("last")
    remove(site, "fixed.power", "free.power")


def restored_card(site, name="pi3"):
    """A device that is restored from an image of its disk stops its apps when it learns that, and goes on when its key is claimed"""
    device = site[name]
    kept = {**keeper(**{"poise.pin": device.name}), "volumes": ["data:/data"]}
    site.submit(site["pi1"], json.dumps({"services": {"kept": kept}, "volumes": {"data": {}}}))
    inside(site, "kept", "echo old >/data/file")
    disk = os.path.join(lab_folder(), device.name, "docker")
    device.restart(lambda: run("cp", "-a", disk, f"{disk}.image"))
    device.wait_for_blocks("the device has voted since", 8)

    site.lab("halt", device.name)
    run("rm", "-rf", disk)
    os.rename(f"{disk}.image", disk)
    site.lab("boot", device.name)
    wait_until("the device is held", lambda: "runs no apps" in device.service("planner", "health", check=False).stdout)
    wait_until("the site waits for it", lambda: site.apps()["kept"]["phase"] == "pending" and not device.running_apps())
    device.exec("poise", "claim-key")
    single_copy(site, "kept")
    assert inside(site, "kept", "cat /data/file") == "old"
    # The others accept its orders, too.
    device.poise("down", "kept")
    wait_until("all devices are present", lambda: all(n["present"] for n in site["pi1"].nodes()))


def memory_cards(_):
    """A cloned card runs nothing until it is invited under a name of its own. A card that was written anew joins under its old name"""
    archive = images_archive()
    install.lab("down")
    try:
        install.lab("up", "2")
        with tempfile.TemporaryDirectory(dir="/var/tmp") as folder:
            path = os.path.join(folder, "poise-dev.run")
            install.write_run_file(path, "dev", archive)
            install.copy_to("pi1", path, "/root/poise-dev.run")
        install.sh("pi1", "/root/poise-dev.run --yes")
        invite("pi2", "pi2")
        clone_card()
        write_card_anew()
    finally:
        if "POISE_KEEP" not in os.environ:
            install.lab("down", check=False)


def invite(device, name, *options):
    # A device that was switched off some seconds ago can't be replaced yet.
    line = wait_until(f"{name} is invited", lambda: install.poise("pi1", "invite", name, *options)).strip().splitlines()[-1]
    install.sh(device, line.replace("| sudo sh", "| sh -s -- --yes"))


def told(device, command):
    return install.sh(device, f"poise {command} 2>&1 || true")


def runs_app(device):
    return bool(install.sh(device, "docker ps -q --filter label=poise.app --filter status=running"))


def height():
    return json.loads(install.poise("pi1", "chain", "show", "--last", "1", "--json"))[0]["height"]


def clone_card():
    project = {"name": "shop", "services": {"db": {**keeper(**{"poise.pin": "pi2"}), "volumes": ["data:/data"]}}, "volumes": {"data": {}}}
    install.poise("pi1", "up", "-", stdin=json.dumps(project))
    install.lab("halt", "pi2")
    disks = lab_folder()
    os.mkdir(f"{disks}/pi3")
    run("cp", "-a", *(f"{disks}/pi2/{part}" for part in ("upper", "docker", "engine")), f"{disks}/pi3/")
    copied = height()
    install.lab("boot", "pi2")
    wait_until("the original runs its app", lambda: runs_app("pi2"))
    install.poise("pi1", "configure", "--margin-ppm", "70000")  # A change of parameters takes ten blocks.
    wait_until("the original has gone on", lambda: height() > copied + 8)

    # The clone has never met its original.
    for device in ("pi2", "pi1"):
        install.lab("down", "--keep", device)
    install.lab("boot", "pi1")
    wait_until("gossip answers", lambda: install.poise("pi1", "peers"))
    install.lab("boot", "pi3")
    wait_until("the clone waits", lambda: "an older image of its disk" in told("pi3", "doctor"))
    install.lab("boot", "pi2")
    for device in ("pi3", "pi2", "pi1"):
        wait_until(f"doctor on {device} names the clone", lambda d=device: "two devices have the key of pi2" in told(d, "doctor"))
    wait_until("there is an alert", lambda: "poise invite NEW-NAME" in told("pi1", "alerts list"))
    wait_until("only the original runs the app", lambda: runs_app("pi2") and not runs_app("pi3"))
    assert "still works" in told("pi3", "claim-key")

    invite("pi3", "third")
    assert install.names("pi1") == {"pi1", "pi2", "third"}
    wait_until("the conflict is over", lambda: "the key of" not in told("pi1", "doctor") + told("pi3", "doctor"))
    assert runs_app("pi2") and not runs_app("pi3")


def write_card_anew():
    assert "still answers" in told("pi1", "invite pi2 --replace")
    install.lab("down", "pi2")
    install.lab("boot", "pi2")
    assert "--replace" in told("pi1", "invite pi2")
    invite("pi2", "pi2", "--replace")
    assert install.names("pi2") == {"pi1", "pi2", "third"}
    [app] = json.loads(install.poise("pi1", "ps", "--json"))
    assert app["phase"] == "pending" and not runs_app("pi2"), app

    # The last other device: without it there is no quorum.
    install.poise("pi3", "uninstall", "--yes")
    install.lab("down", "pi2")
    install.lab("boot", "pi2")
    invite("pi2", "pi2", "--replace")
    assert install.names("pi2") == {"pi1", "pi2"}

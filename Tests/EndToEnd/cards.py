"""A device joins from its card, with nobody logged in (docs/card.md)."""

import json
import re
import subprocess
import tempfile
import time
from pathlib import Path

import fixture
import pytest
from commands import refused, sh
from deployment import NEW_KEY, let_in
from emulated_site import LAB, Device, run, wait_until
from installer_file import installed_version, kept_installer
from machine_device import MachineDevice
from real_kernel_site import PATIENCE, SLOW_SERVICES, slow_down

BOOT = "/boot/firmware"
#: Where a card is while it is written.
READER = "/media/boot fs"
STATUS = "poise-status.txt"
PARTITION_KIB = 512 * 1024
#: Docker has a first layer of the images, and the installer has not synced it yet.
IS_LOADING = "test -e /var/lib/poise-install/loading && ls /var/lib/docker/image/overlay2/layerdb/sha256/*"
#: Leaves dpkg as a power cut would, between unpacking a package and setting it up.
HALF_INSTALLED = """set -e; mkdir -p /tmp/half/DEBIAN; cd /tmp
printf '%s\\n' 'Package: half' 'Version: 1' 'Architecture: all' 'Maintainer: a' 'Description: a' >half/DEBIAN/control
dpkg-deb --build half; dpkg --unpack half.deb"""


def flashed_files(device):
    """A boot partition after Raspberry Pi Imager. The lab has no DHCP, and a machine needs slower services."""
    return {
        "config.txt": "[all]\n",
        "cmdline.txt": "fsck.repair=yes ds=nocloud;i=rpi-imager-1\n",
        "meta-data": "instance-id: rpi-imager-1\n",
        "network-config": json.dumps(
            {"version": 2, "ethernets": {"eth0": {"dhcp4": False, "addresses": [f"{device.address}/24"]}}}),
        "user-data": f"""#cloud-config
hostname: cellar
manage_etc_hosts: true
users:
- name: ada
  shell: /bin/bash
bootcmd:
- {json.dumps(f"[ -e /etc/poise/settings.env ] || {{ {SLOW_SERVICES} sync; }}")}
runcmd:
- [sh, -c, "echo once >>/home/ada/ran; sync"]
""",
    }


def flash(computer, files):
    sh(computer, f"rm -rf '{READER}'; mkdir -p -m 777 '{READER}'")
    for name, text in files.items():
        sh(computer, f"cat >'{READER}/{name}'", stdin=text)


def carry(source, folder, target, target_folder):
    """Copies a folder to another device, or with the target None to this machine."""
    there = [LAB, "exec", target.name] if target else []
    run(*there, "mkdir", "-p", target_folder)
    run("bash", "-eo", "pipefail", "-c", '"$0" exec "$1" tar -cC "$2" . | "${@:3}"', LAB, source.name, folder,
        *there, "tar", "-xC", target_folder)


def start_script(device):
    """The lab's devices have no cloud-init."""
    sh(device, f"sync -f {BOOT}; setsid -f bash {BOOT}/poise-join/join >/root/join.log 2>&1 </dev/null")


def wait_for_status(device, word):
    def status():
        text = sh(device, f"cat {BOOT}/{STATUS}")
        assert text.startswith(word), text
        return text
    return wait_until(f"the card of {device.name} says {word}", status, 900, every=2)


def node_named(site, name):
    return next((node for node in site["pi1"].nodes() if node["name"] == name), None)


def assert_refusals(site, typed, laptop, files):
    """None of them removes the old device."""
    def refuses(change, words, options=""):
        flash(laptop, files)
        sh(laptop, f"cd '{READER}'; {change}")
        before = sh(laptop, f"ls -l '{READER}'")
        told = typed(f"poise --host pi@pi1 invite pi3 --replace --card '{READER}' {options}", 1)
        assert words in told and sh(laptop, f"ls -l '{READER}'") == before, told

    refuses("rm config.txt cmdline.txt", "is no boot partition")
    refuses("rm user-data", "doesn't use cloud-init")
    refuses("echo 'packages: [vim]' >vendor-data", "would overwrite")
    refuses("chmod 555 .", "can't be written")
    refuses(":", "is no installer", "--installer /etc/passwd")
    refuses(f"sed '2s/Poise {installed_version()}/Poise 0.1.0/;3q' /home/dev/poise-dev.run >/home/dev/old.run",
            f"the cluster has {installed_version()}", "--installer old.run")
    assert "there is no folder" in typed("poise --host pi@pi1 invite pi3 --replace --card /media/none", 1)
    sh(site["pi1"], "mkdir /media/small; mount -t tmpfs -o size=30m none /media/small")
    refused(site["pi1"], "cd /media/small; touch config.txt {user,meta}-data; poise invite pi3 --replace --card .",
            "31 MB free")
    assert node_named(site, "pi3")


@pytest.mark.timeout(2400)
@fixture.cluster(count=3, LAB_ENGINE=26, LAB_STORE="overlay2", LAB_PACKAGES="git,openssh-client,openssh-server,sudo")
def card_replaces_a_device(site):
    """A card from a laptop replaces a dead device through a power cut; its copy is refused, and says why"""
    first, dead, laptop = site["pi1"], site["pi3"], Device(site, 4)
    files = flashed_files(dead)

    def typed(line, status=0):
        return sh(laptop, "setsid -w su - dev -c 'bash -e'", status, stdin=f"PATH=~/.local/bin:$PATH\n{line}")

    old_key = node_named(site, "pi3")["id"]
    site.lab("down", "pi3")
    site.hardware["LAB_CARD"] = "none,none,ext4:8g,none"
    site.lab("up", "4")
    site.lab("card", "pi3", "speed", "0")
    sh(laptop, "useradd -m -s /bin/bash dev")
    run("bash", "-c", '"$0" exec pi1 cat "$1" | "$0" exec pi4 sh -c "cat >/home/dev/poise-dev.run"', LAB, kept_installer())
    let_in(first, typed(NEW_KEY))
    sh(first, "echo 'pi ALL=NOPASSWD: /usr/local/bin/poise' >/etc/sudoers.d/poise")
    typed("sh poise-dev.run --client; poise connect pi@pi1")
    wait_until("pi3 is absent", lambda: node_named(site, "pi3")["absent"])
    assert_refusals(site, typed, laptop, files)

    typed(f"poise invite attic --card '{READER}' --installer poise-dev.run")
    assert "earlier invitation for attic" in typed(f"poise invite pi3 --replace --card '{READER}'")
    assert sh(first, "find /var/tmp -name 'poise.*'") + sh(laptop, "find /var/tmp -user dev") == ""
    carry(laptop, READER, dead, BOOT)
    start_script(dead)
    wait_until("the images are being loaded", lambda: sh(dead, IS_LOADING), every=0.1)
    site.lab("kill", "pi3")
    site.lab("boot", "pi3")
    site.lab("card", "pi3", "speed", "0")
    wait_for_status(dead, "Working")
    sh(dead, HALF_INSTALLED)
    start_script(dead)
    wait_for_status(dead, "Joined")
    wait_until("the card is clean", lambda: set(sh(dead, f"ls {BOOT}").split()) == {*files, STATUS})
    assert node_named(site, "pi3")["id"] != old_key
    assert sh(dead, f"cat {BOOT}/user-data") == files["user-data"] and sh(dead, "dpkg --audit") == ""

    # The laptop becomes a device, with a copy of that card.
    carry(laptop, READER, laptop, BOOT)
    sh(laptop, f"truncate -s 1M {BOOT}/poise-join/installer.run")
    start_script(laptop)
    assert "The installer on the card is damaged" in wait_for_status(laptop, "Failed")
    sh(laptop, f"cp /home/dev/poise-dev.run {BOOT}/poise-join/installer.run")
    wait_until("the card says that its invitation is used",
               lambda: "it was used, or has expired" in sh(laptop, f"cat {BOOT}/{STATUS}"), 900, every=2)
    assert not re.search("poise-invitation-[0-9a-f]", sh(laptop, f"cat {BOOT}/{STATUS} /root/join.log"))
    site.lab("halt", "pi4")
    site.lab("boot", "pi4")
    typed(f"""ssh -n pi@pi1 cat /usr/local/lib/poise/command/portable/poise >portable
        bash portable --host pi@pi1 invite pi4 --card '{READER}'""")
    sh(laptop, f"rm -r {BOOT}")
    carry(laptop, READER, laptop, BOOT)
    start_script(laptop)
    wait_for_status(laptop, "Joined")
    wait_until("pi4 is present", lambda: node_named(site, "pi4")["present"])


class Partition:
    """A FAT file system in a file, and what the firmware of a Raspberry Pi does with it."""

    def __init__(self, image, folder):
        self.image = image
        run("mkfs.vfat", "-F", "32", "-n", "bootfs", "-C", image, str(PARTITION_KIB))
        run("mcopy", "-s", "-i", image, *map(str, Path(folder).iterdir()), "::")

    def read(self, name):
        return run("mtype", "-i", self.image, f"::{name}").stdout

    def names(self):
        return {line.removeprefix("::/") for line in run("mdir", "-b", "-i", self.image, "::").stdout.splitlines()}

    def boot(self, machine):
        options = self.read("cmdline.txt").strip()
        default = "" if "cgroup_enable=memory" in options else "cgroup_disable=memory"
        machine.boot(f"{default} {options}", ["-drive", f"file={self.image},format=raw,if=virtio,cache=unsafe"])


def first_boots(machine, card):
    """Nothing is typed: the test only watches, cuts the power once, and starts the machine again when it reboots."""
    began = time.monotonic()

    def reach(what, condition):
        def check():
            if (status := card.read(STATUS)).startswith("Failed"):
                pytest.fail(status)
            return condition()
        wait_until(what, check, PATIENCE, every=3)
        print(f"{time.monotonic() - began:.0f} s: {what}", flush=True)

    card.boot(machine)
    reach("the images are being loaded", lambda: machine.exec("sh", "-c", IS_LOADING))
    machine.go_dark()
    assert card.read(STATUS).startswith("Working")
    # The installer has added its option, but this boot shall need a restart, too.
    options = card.read("cmdline.txt").replace(" cgroup_enable=memory", "")
    run("mcopy", "-o", "-i", card.image, "-", "::cmdline.txt", stdin=options)
    card.boot(machine)
    reach("the machine reboots", lambda: not machine.machine.is_on())
    assert "restarts once" in card.read(STATUS)
    card.boot(machine)
    reach("it has joined", lambda: card.read(STATUS).startswith("Joined") and "poise-join/" not in card.names())


@pytest.mark.timeout(3500)
def flashed_card_joins(_):
    """The real cloud-init starts Poise from a FAT partition, and the machine joins after a power cut and a reboot"""
    site = fixture.start(count=2)
    with tempfile.TemporaryDirectory(prefix="poise-machine.", dir="/var/tmp") as folder:
        machine = MachineDevice(site, 3, folder, "card")
        try:
            slow_down(site)
            check_flashed_card(site["pi1"], machine, folder)
        except BaseException:
            logs = f"tail -n 40 /var/log/cloud-init-output.log {BOOT}/{STATUS} /var/lib/poise-install/card.log"
            print(machine.exec("sh", "-c", logs, check=False).stdout)
            raise
        finally:
            machine.go_dark()
            fixture.stop()


def check_flashed_card(first, machine, folder):
    files = flashed_files(machine)
    flash(first, files)
    first.poise("invite", machine.name, "--card", READER)
    carry(first, READER, None, f"{folder}/files")
    token = re.search("poise-invitation-[0-9a-f]+", Path(folder, "files/poise-join/invitation").read_text())[0]
    card = Partition(f"{folder}/boot.img", f"{folder}/files")
    first_boots(machine, card)

    wait_until("the machine is present", lambda: node_named(first.site, machine.name)["present"], PATIENCE, every=3)
    assert card.names() == {*files, STATUS}
    assert all(card.read(name) == text for name, text in files.items() if name != "cmdline.txt")
    assert card.read("cmdline.txt") == files["cmdline.txt"].replace("\n", " cgroup_enable=memory\n")
    assert sh(machine, "cat /etc/hostname /home/ada/ran") == "cellar\nonce\n"
    assert subprocess.run(["grep", "-qF", token[-200:], card.image], check=False).returncode == 1
    places = "/var/lib/cloud /run/cloud-init /var/log /var/lib/poise-install/card.log"
    assert sh(machine, f"grep -rlF {token} {places}; journalctl | grep -F {token}", 1) == ""

    # Only this kernel has FAT, so the command writes its next card here.
    first.poise("operator", "add", machine.name, timeout=PATIENCE)
    wait_until("the machine has the key", lambda: machine.exec("test", "-e", "/etc/poise/operator/key"), every=3)
    sh(machine, f"mount --bind --mkdir {BOOT} /media/card; poise invite next --card /media/card")
    assert "POISE_NAME=next" in card.read("poise-join/invitation") and card.read(STATUS).startswith("Not started")

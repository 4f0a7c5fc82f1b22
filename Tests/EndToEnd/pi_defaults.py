"""Devices with the defaults of Raspberry Pi OS: sudo with a password, NetworkManager, and a journal in memory."""

import json
import os
import subprocess
import tempfile
from unittest import mock

import fixture
from emulated_site import LAB, WAIT_SECONDS, Site, images_archive, lab_folder, wait_until
from fixture import where
from install import KEPT, write_run_file
from real_system import copy_to, sh
from self_care import PACKAGES, rebooting
from volumes import inside

SETTINGS = {"LAB_INIT": "systemd", "LAB_ENGINE": "26", "LAB_STORE": "overlay2", "LAB_CARD": "none",
            "LAB_PACKAGES": "sudo,openssh-server,openssh-client,network-manager"}
PASSWORD = r" it's $ecret\n"
TRACES = "find /etc/systemd /etc/NetworkManager | sort"
#: netplan writes such a section and profile for `match: {}`. The profile is free, as on a device with Wi-Fi alone.
#: With a read-only /sys, NetworkManager doesn't wait for udev.
DEFAULTS = r"""
systemctl is-system-running --wait || true
mkdir -p /etc/systemd/system/NetworkManager.service.d /etc/systemd/journald.conf.d /srv/disk /var/lib/docker/usb
printf '[Service]\nReadOnlyPaths=/sys\n' >/etc/systemd/system/NetworkManager.service.d/lab.conf
printf '[Journal]\nStorage=volatile\n' >/etc/systemd/journald.conf.d/volatile.conf
printf '%s\n' [device-all] match-device=type:ethernet managed=1 [keyfile] unmanaged-devices=interface-name:eth0 \
    >/etc/NetworkManager/conf.d/netplan.conf
echo '/var/lib/docker/usb /srv/disk none bind,nofail' >>/etc/fstab
systemctl daemon-reload
systemctl restart NetworkManager systemd-journald srv-disk.mount
nmcli connection add type ethernet con-name netplan-eth0
useradd -m -s /bin/bash -G sudo pi
chpasswd
"""
APP = {"image": "poise/demo:dev", "command": ["counter"], "environment": {"LOAD": "0"},
       "volumes": ["/srv/disk/apps/notes:/data", "./greeting:/greeting:ro"]}
#: Holds a lock of apt or dpkg until its input ends.
LOCK = """
import fcntl, sys
file = open(sys.argv[1], "w")
fcntl.lockf(file, fcntl.LOCK_EX)
print(flush=True)
sys.stdin.read()
"""


def defaults_of_raspberry_pi_os(_):
    """Poise works with a password for sudo, NetworkManager on all links, a disk with nofail, and a busy apt"""
    site = Site(2)
    with mock.patch.dict(os.environ, SETTINGS):
        try:
            start(site)
            before = sh(site["pi1"], TRACES)
            install(site)
            use_sudo_through_ssh(site)
            release_from_network_manager(site["pi1"])
            shut_down_with_disk(site)
            update_beside_apt(site["pi1"])
            site["pi1"].poise("uninstall", "--yes", "--force")
            assert sh(site["pi1"], TRACES) == before
        finally:
            if "POISE_KEEP" not in os.environ:
                fixture.stop()


def start(site):
    site.lab("down")
    # NetworkManager's package brings udev, which must leave the host's hardware alone.
    for device in site.devices:
        units = os.path.join(lab_folder(), device.name, "upper/etc/systemd/system")
        os.makedirs(units)
        for unit in ("systemd-udevd.service", "systemd-udev-trigger.service"):
            os.symlink("/dev/null", os.path.join(units, unit))
    site.lab("up", str(site.count))
    for device in site.devices:
        sh(device, DEFAULTS, stdin=f"pi:{PASSWORD}\n")


def install(site):
    first, second = site.devices
    with tempfile.TemporaryDirectory(dir="/var/tmp") as folder:
        write_run_file(f"{folder}/poise.run", "dev", images_archive())
        copy_to(first, f"{folder}/poise.run")
    sh(first, "sh /root/poise.run --yes --data /srv/disk/apps")
    sh(second, first.poise("invite", second.name).stdout.splitlines()[-1].replace("| sudo sh", "| sh -s -- --yes"))
    wait_until("both can move apps", lambda: all(node["movesRunningApps"] for node in first.nodes()))


def at_terminal(device, line, password=PASSWORD):
    """Runs a line in a terminal, and types the password when it is asked for. Returns what the terminal has shown."""
    command = [LAB, "exec", device.name, "script", "-qc", f"cd /srv/far; {line}; echo status $?", "/dev/null"]
    with tempfile.NamedTemporaryFile("r") as screen, open(screen.name, "w") as output:
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=output, text=True) as process:
            def shown():
                screen.seek(0)
                return screen.read()

            wait_until("it asks or ends", lambda: "Password for sudo" in shown() or process.poll() is not None)
            if process.poll() is None:
                print(password, file=process.stdin, flush=True)
            process.wait(WAIT_SECONDS)
        return shown()


def use_sudo_through_ssh(site):
    device, laptop = site.devices
    key = sh(laptop, """ssh-keygen -qN '' -t ed25519 -f /root/.ssh/id_ed25519; ssh-keyscan pi1 >/root/.ssh/known_hosts
        mkdir -p /srv/far; cd /srv/far; cat >compose.yaml; echo hello >greeting
        tar -c greeting | docker import - small:1 >&2; docker save -o /root/small.tar small:1
        cat /root/.ssh/id_ed25519.pub""", stdin=json.dumps({"services": {"notes": APP}}))
    sh(device, "mkdir -p /home/pi/.ssh; cat >/home/pi/.ssh/authorized_keys", stdin=key)
    poise = "poise --host pi@pi1"
    told = at_terminal(laptop, f"{poise} up", "wrong")
    assert "check the password" in told and "status 1" in told and not site.apps(), told
    for line, expected in {
        f"{poise} up --on pi1": "status 0",
        f"{poise} load /root/small.tar": "Loaded image: small:1",
        f"echo precious | {poise} exec notes sh -c 'cat >/data/f; exit 7'": "status 7",
        f"{poise} exec -T notes cat /greeting /data/f >/root/out": "status 0",
    }.items():
        told = at_terminal(laptop, line)
        assert expected in told and PASSWORD not in told, told
    assert sh(laptop, "cat /root/out") == "hello\nprecious\n"
    # Scripts have no terminal. The error names the rule that they need.
    told = sh(laptop, f"! setsid -w {poise} ps 2>&1")
    sh(device, "cat >/etc/sudoers.d/poise", stdin=told.splitlines()[0].split("on pi1: ")[1] + "\n")
    assert "notes.far" in sh(laptop, f"cd /srv/far; setsid -w {poise} diff; setsid -w {poise} ps")
    told = at_terminal(laptop, f"{poise} up")
    assert "Password" not in told and "status 0" in told, told


def release_from_network_manager(device):
    """An app keeps its network when the installer takes its veth from NetworkManager, as in an update from 0.2.0."""
    link = "po" + sh(device, "docker ps -qf name=poise-app-notes.far").strip()

    def state(name):
        return sh(device, f"nmcli -g GENERAL.STATE device show {name}")

    assert "unmanaged" in state(link) and "unmanaged" in state("eth0")
    sh(device, "rm /etc/NetworkManager/conf.d/*poise.conf; nmcli general reload conf")
    wait_until("it takes the link", lambda: sh(device, f"nmcli -w 0 con up netplan-eth0 ifname {link}; echo"))
    wait_until("it runs DHCP there", lambda: "getting IP" in state(link))
    sh(device, f"ip link set {link} master poise0")
    assert "NetworkManager" in sh(device, "sh /root/poise.run --yes")
    assert "unmanaged" in state(link)
    sh(device, f"curl -sf -m 30 http://{device.site.apps()['notes.far']['address']}:8000")


def shut_down_with_disk(site):
    device = site["pi1"]
    assert where(site, "notes.far") == "pi1"
    with rebooting(site) as restarted:
        device.exec("systemctl", "reboot", check=False)
        wait_until("it has restarted", lambda: restarted and device.service("planner", "health"))
    log = sh(device, f"cat {KEPT}/shutdown.log")
    assert where(site, "notes.far") == "pi2" and "notes.far" in log, log
    assert inside(site, "notes.far", "cat", "/data/f") == "precious"
    wait_until("the unit is ready for the next one", lambda: sh(device, "systemctl is-active poise-shutdown"))


def update_beside_apt(device):
    sh(device, PACKAGES)
    for number, lock in enumerate(("lib/dpkg/lock-frontend", "lib/apt/lists/lock", "cache/apt/archives/lock")):
        sh(device, f"dpkg -i /repository/harmless-1.deb; rm -f {KEPT}/chore*")
        command = [LAB, "exec", device.name, "docker", "run", "--rm", "-i", "--network=none", "--pid=host", "--user=0",
                   "-v", "/var:/host", "--entrypoint=python3", APP["image"], "-c", LOCK, f"/host/{lock}"]
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as holder:
            assert holder.stdout.readline()
            device.poise("maintain", "system", str(number), "updates")
            wait_until("it waits or ends", lambda: sh(device, f"cd {KEPT}; grep Waiting chore.log || cat chore"))
        result = wait_until("the update ends", lambda: sh(device, f"cat {KEPT}/chore"))
        assert result.startswith(f"{number} done"), result
        assert sh(device, "dpkg-query -Wf '${Version}' harmless") == "2"

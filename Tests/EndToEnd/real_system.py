"""A site whose devices have systemd and firewalld, and no internet. All is done by the installer and by `poise`.

POISE_INSTALLER names a file of `make release`. Without it, the test packs the images of this build.
"""

import os
import subprocess
import tempfile
from unittest import mock

import fixture
import install
import pytest
from emulated_site import LAB, SERVICES, Device, Site, images_archive, wait_until
from fixture import where
from self_care import PACKAGES, close_window, is_calm, lasting_clients, open_window, rebooting
from site_address import holder, up
from web_names import get, web

SETTINGS = {"LAB_INIT": "systemd", "LAB_ENGINE": "26", "LAB_STORE": "overlay2+userns", "LAB_PACKAGES": "firewalld,python3-nftables/sid"}
TRACES = "firewall-cmd --list-all-zones --permanent; firewall-cmd --get-policies; systemctl list-unit-files 'poise*' || true"


@pytest.mark.timeout(2400)
def under_systemd(_):
    """Clients keep their connections while devices with systemd restart, update their system and update Poise"""
    site = Site(3)
    with mock.patch.dict(os.environ, SETTINGS), tempfile.TemporaryDirectory(dir="/var/tmp") as folder:
        try:
            site.lab("down")
            site.lab("up", "4")
            check_all(site, Device(site, 4), folder)
        except Exception:
            site.print_logs()
            raise
        finally:
            if "POISE_KEEP" not in os.environ:
                fixture.stop()


def check_all(site, outside, folder):
    first, address = site["pi1"], f"{site.network}.100"
    before = sh(site["pi3"], f"systemctl is-system-running --wait >&2 || true; {TRACES}")
    found_site(site, address)
    up(site, "web", notes=web({"poise.web": "8080"}))
    with open(f"{folder}/poise.crt", "w") as file:
        file.write(first.poise("trust").stdout)

    def answers_by_https():
        wait_until("the proxy answers", lambda: get(outside, address, "notes-poise.local", file.name).stdout.startswith("notes "))

    answers_by_https()
    with lasting_clients(site, outside, address):
        upgrade(site, folder)
        for step in (restart_by_hand, restart_all, update_system):
            with rebooting(site) as restarted:
                step(site, restarted)
            wait_until("all devices are back", lambda: all(node["present"] for node in first.nodes()))
    answers_by_https()
    site["pi3"].poise("uninstall", "--yes")
    assert sh(site["pi3"], TRACES) == before


def sh(device, script, **options):
    return device.exec("bash", "-ec", script, **options).stdout


def copy_to(device, path):
    with open(path, "rb") as file:
        subprocess.run([LAB, "exec", device.name, "sh", "-c", "cat >/root/poise.run"], stdin=file, check=True)


def save(device, path, *images):
    with open(path, "wb") as file:
        subprocess.run([LAB, "exec", device.name, "docker", "save", *images], stdout=file, check=True)
    return path


def found_site(site, address):
    first = site["pi1"]
    copy_to(first, images_archive("installer"))
    assert "in firewalld" in sh(first, f"sh /root/poise.run --yes --address {address}")
    assert "The firewall lets" in sh(first, "sh /root/poise.run --check")
    close_window(site)
    for device, maintenance in ((site["pi2"], "yes"), (site["pi3"], "ordered")):
        line = first.poise("invite", device.name).stdout.splitlines()[-1]
        sh(device, line.replace("| sudo sh", f"| POISE_MAINTENANCE={maintenance} sh -s -- --yes"))
    wait_until("all devices can move apps", lambda: [node["movesRunningApps"] for node in first.nodes()] == [True] * 3)
    site.lab("load", images_archive("demo"))


def restart_by_hand(site, restarted):
    """Nobody drains the device: Poise's unit moves its apps away."""
    device = site[where(site, "broker.home")]
    device.exec("systemctl", "reboot", check=False)
    wait_until("it has restarted", lambda: restarted == [device.name] and device.exec("docker", "exec", "poise-planner", "planner", "health"))
    assert where(site, "broker.home") != device.name and holder(site) is not device


def restart_all(site, restarted):
    site["pi1"].poise("reboot", "--all", check=False, timeout=1500)
    wait_until("all have restarted", lambda: len(restarted) == 3 and is_calm(site))
    assert restarted == ["pi2", "pi3", "pi1"]


def update_system(site, restarted):
    """Like Docker's package, this one restarts Docker while it is installed."""
    device = site["pi2"]
    restart = r"""[ $name$version != docker-pretended2 ] || echo 'systemctl restart containerd docker' >>$name-2/DEBIAN/postinst; chmod 755"""
    device.exec("sh", "-ec", PACKAGES.replace("chmod 755", restart))
    site["pi1"].poise("move", "broker", "pi2", check=False)
    assert where(site, "broker.home") == "pi2"
    open_window(site)
    wait_until("it has restarted", lambda: restarted == ["pi2"] and is_calm(site))
    assert sh(device, "dpkg-query -Wf '${Version} ${db:Status-Status}\n' harmless docker-pretended") == "2 installed\n" * 2
    assert "present" in sh(device, "cat /harmless") and "drained" in sh(device, "cat /docker-pretended")


def upgrade(site, folder):
    first = site["pi1"]
    for service in SERVICES:
        sh(first, f"docker tag $(docker inspect -f '{{{{.Config.Image}}}}' poise-{service}) poise/{service}:next")
    images = save(first, f"{folder}/next.tar", *(f"poise/{service}:next" for service in SERVICES))
    install.write_run_file(f"{folder}/poise-next.run", "next", images)
    copy_to(first, f"{folder}/poise-next.run")
    assert "All devices are done" in first.poise("upgrade", "/root/poise.run", timeout=1500).stdout
    for device in site.devices:
        running = sh(device, "docker ps --filter label=com.docker.compose.service --format '{{.Image}}' | sort")
        assert running.split() == sorted(f"poise/{service}:next" for service in SERVICES), running

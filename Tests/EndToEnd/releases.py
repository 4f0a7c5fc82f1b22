"""A release that a web server serves: one line installs it, and `poise upgrade` takes only what its publisher has signed."""

import contextlib
import json
import os
import shutil
import subprocess
import sys
import tempfile
import time
from pathlib import Path

import cluster
import fixture
from emulated_site import ROOT, images_archive, run, wait_until
from installer_file import ARCHITECTURE, OTHER_ARCHITECTURE, InstallerFile, join_archives, release

PORT = 8080
PACKING = f'for part in lab/common lab/base release/packing release/publishing; do . "{ROOT}/compose/$part.sh"; done; "$@"'
NEXT, OLDER, LATER = "90.1.0", "90.0.9", "90.10.0"


class Publisher:
    """Makes releases below one folder, with a key of its own."""

    def __init__(self, served, name):
        self.served, self.key = served, served.parent / f"{name}.key"
        self.public_key = self.key.with_suffix(".pub")
        run("minisign", "-G", "-W", "-s", str(self.key), "-p", str(self.public_key))

    def sign(self, folder, version):
        run("bash", "-ec", PACKING, "-", "sign_folder", str(folder), version, str(self.key))

    def publish(self, name, version):
        """The build under test, with another version number and with this publisher's key. Returns its installer."""
        built, folder, payload = InstallerFile(images_archive("installer")), self.served / name, self.served.parent / "payload"
        folder.mkdir()
        shutil.copytree(built.files, payload, ignore=shutil.ignore_patterns("images.tar*"))
        join_archives([built.images()], payload / "images.tar", version)
        run("zstd", "-1q", "--rm", str(payload / "images.tar"))
        shutil.copy(self.public_key, payload / "release.pub")
        installer = folder / f"poise-{version}-{ARCHITECTURE}.run"
        run("bash", "-ec", PACKING, "-", "pack_installer", str(payload), version, str(installer))
        shutil.rmtree(payload)
        self.sign(folder, version)
        return installer

    def publish_trap(self, name, version, architecture=ARCHITECTURE):
        """A release whose installer only leaves a trace if it is run, also with --check. Returns that installer."""
        installer = self.served / name / f"poise-{version}-{architecture}.run"
        installer.parent.mkdir()
        installer.write_text(f"#!/bin/sh\n# Installs Poise {version} on a device: sudo sh {installer.name}\ntouch /root/ran\n#####\n")
        self.sign(installer.parent, version)
        return installer


@contextlib.contextmanager
def web_server(device):
    """Serves a new folder at the address of a device. Yields the folder, its URL, and the server's log."""
    with tempfile.TemporaryDirectory(dir="/var/tmp") as scratch, open(f"{scratch}/log", "w") as log:
        served, url = Path(scratch, "served"), f"http://{device.address}:{PORT}"
        served.mkdir()
        command = ["nsenter", "--net", "--target", str(device.status()["pid"]), sys.executable, "-m", "http.server", "-d", served, str(PORT)]
        with subprocess.Popen(command, stdout=log, stderr=log) as server:
            try:
                wait_until("the web server answers", lambda: device.exec("curl", "-sf", url))
                yield served, url, Path(log.name)
            finally:
                server.terminate()


def assert_refused(device, script, reason):
    done = device.exec("sh", "-c", script, check=False)
    assert done.returncode != 0 and reason in done.stderr, done
    assert not device.exec("sh", "-c", "ls -d /root/ran /var/tmp/poise.*", check=False).stdout


def versions(device):
    told = json.loads(device.poise("version", "--json").stdout)
    return {told["poise"], *told["services"].values()}


@fixture.cluster(count=2)
def upgrade_from_an_address(site):
    """`poise upgrade` installs a signed release on all devices, and nothing that is damaged, older or another's"""
    first, second = site.devices
    site.submit(first, fixture.compose(counter=fixture.counter(8000)))
    count = fixture.count_to(site, "counter", 8000, 3)
    with web_server(second) as (served, url, log):
        publisher, stranger = Publisher(served, "publisher"), Publisher(served, "stranger")
        publisher.publish("next", NEXT)
        # The cluster has no key, or that of a real release. The address offers the right one, which doesn't count.
        assert_refused(first, f"poise upgrade {url}/next", "--key KEY")
        assert_refused(first, f"poise upgrade {url}/next --key {url}/next/release.pub", "takes no address")
        assert_refused(first, f"poise upgrade {url}/next --key missing.pub", "neither a file")
        key = publisher.public_key.read_text().split()[-1]
        assert "All devices are done" in first.poise("upgrade", f"{url}/next/", "--key", key, timeout=900).stdout
        # From now on the release's own key is used, on every device.
        assert "already" in second.poise("upgrade", f"{url}/next").stdout
        for name, reason in wrong_releases(publisher, stranger).items():
            assert_refused(first, f"poise upgrade {url}/{name}", reason)
        asked = [line.split()[6] for line in log.read_text().splitlines() if '"GET ' in line]
    assert {path.rsplit("/")[-1] for path in asked if not path.endswith(".run")} == {"", "SHA256SUMS", "SHA256SUMS.minisig"}
    assert [path.split("/")[1] for path in asked if path.endswith(".run")] == ["next", "short", "altered", "misnamed"]
    assert versions(first) == versions(second) == {NEXT}
    assert fixture.ask(site, "counter", 8000)["count"] == count


def wrong_releases(publisher, stranger):
    """Publishes them. Returns the names of their folders, and what the user must be told."""
    short, altered, relisted, unsigned, endless = (
        publisher.publish_trap(name, LATER) for name in ("short", "altered", "relisted", "unsigned", "endless"))
    os.truncate(short, short.stat().st_size - 3)
    for installer in altered, relisted:
        installer.write_text(installer.read_text().replace("#####", "true;"))
    run("env", "-C", str(relisted.parent), "sh", "-c", "sha256sum *.run >SHA256SUMS")
    unsigned.with_name("SHA256SUMS.minisig").unlink()
    os.truncate(endless.with_name("SHA256SUMS"), 1 << 40)
    misnamed = publisher.publish_trap("misnamed", LATER)
    misnamed.write_text(misnamed.read_text().replace(f"Poise {LATER}", f"Poise {OLDER}"))
    publisher.sign(misnamed.parent, LATER)
    stranger.publish_trap("foreign", LATER)
    publisher.publish_trap("older", OLDER)
    publisher.publish_trap("other-cpu", LATER, OTHER_ARCHITECTURE)
    return {"short": "incomplete or altered", "altered": "incomplete or altered", "relisted": "signature doesn't match",
            "unsigned": "can't be downloaded", "endless": "no file of a release", "foreign": "signature doesn't match",
            "older": f"older than this device's {NEXT}", "other-cpu": f"no installer for {ARCHITECTURE}",
            "misnamed": "another version than its name", "nowhere": "can't be downloaded"}


def install_from_an_address(_):
    """One line installs a release from a web server, and changes nothing if a download is cut short"""
    site = cluster.describe(2, {})
    cluster.switch_on(site)
    site.lab("load", images_archive("demo"))
    device, server = site.devices
    with web_server(server) as (served, url, _log):
        publisher = Publisher(served, "publisher")
        published = Path(os.environ["POISE_INSTALLER"]).resolve().parent if release() else served
        if (published / "install.sh").exists():
            (served / "release").symlink_to(published)
        else:
            publisher.publish("release", NEXT)
        short = publisher.publish_trap("short", NEXT)
        os.truncate(short, short.stat().st_size - 3)
        publisher.publish_trap("later", LATER)

        def line(name):
            return f"curl -fsSL {url}/{name}/install.sh | sh -s {url}/{name} --yes"
        assert_refused(device, line("short"), "incomplete or altered")
        device.exec("sh", "-c", line("later").replace("|", "| head -c -3 |"), check=False)
        assert_refused(device, f"curl -fsSL {url}/later/install.sh | sh", "name the address")
        began = time.monotonic()
        device.exec("sh", "-c", line("release"))
        device.poise("up", "-", stdin=fixture.compose(counter=fixture.counter(8000)))
        wait_until("the app answers", lambda: device.exec("curl", "-sf", "http://127.0.0.1:8000"), every=0.1)
        print(f"From the one line to the first answer of an app: {time.monotonic() - began:.0f} s")
        assert "Nothing needs to be changed" in device.exec("sh", "-c", line("release")).stdout
        assert "already" in device.poise("upgrade", f"{url}/release").stdout
        # The line checks no signature, so it can't replace what is installed.
        assert_refused(device, line("later"), "use poise upgrade")


TESTS = [upgrade_from_an_address, install_from_an_address]

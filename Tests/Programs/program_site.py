"""Three emulated devices with Poise and the file systems of the programs."""

import hashlib
import json
import os
import subprocess
import tempfile
from concurrent.futures import ThreadPoolExecutor

import fixture
from emulated_site import LAB, Site, images_archive, run
from running_program import HERE, copy_files

#: The value of LAB_STORE for each kind of site. Docker has no userns-remap with the containerd image store.
STORES = {"userns": "overlay2+userns", "plain": "overlay2,containerd"}
#: Apps move between pi1 and pi2.
ENGINES = "26,28"
ENVIRONMENT = ["PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "LANG=C.UTF-8"]
#: On pi1: what a site that was kept has been started with.
STAMP = "/etc/poise/programs.json"


class Unavailable(Exception):
    """This machine can't make a file system."""


def file_system(name):
    """The path of its archive."""
    done = subprocess.run([os.path.join(HERE, "file-system"), name], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True, check=False)
    if done.returncode == 3:
        raise Unavailable(done.stdout.strip())
    done.check_returncode()
    return done.stdout.strip()


def digest(path):
    with open(path, "rb") as file:
        return hashlib.file_digest(file, "sha256").hexdigest()


def add_image(device, name, archive, image=None):
    """Makes an image, by default programs/NAME. `docker import` would compress it for the containerd store, for minutes."""
    image = image or f"programs/{name}:latest"
    if not os.path.exists(f"{archive}.sha256"):
        with tempfile.NamedTemporaryFile("w", dir=os.path.dirname(archive), delete=False) as file:
            file.write(digest(archive))
        os.replace(file.name, f"{archive}.sha256")
    with open(f"{archive}.sha256") as file:
        layer = f"sha256:{file.read()}"
    if layer in device.exec("docker", "inspect", "-f", "{{.RootFS.Layers}}", image, check=False).stdout:
        return
    architecture = device.exec("dpkg", "--print-architecture").stdout.strip()
    documents = {
        "config.json": {"architecture": architecture, "os": "linux", "created": "2026-01-01T00:00:00Z", "config": {"Env": ENVIRONMENT},
                        "history": [{"created_by": f"file-system {name}"}], "rootfs": {"type": "layers", "diff_ids": [layer]}},
        "manifest.json": [{"Config": "config.json", "RepoTags": [image], "Layers": [os.path.basename(archive)]}],
    }
    with tempfile.TemporaryDirectory() as folder:
        for file_name, document in documents.items():
            with open(os.path.join(folder, file_name), "w") as file:
                json.dump(document, file)
        run("bash", "-o", "pipefail", "-c", 'tar -c -C "$1" config.json manifest.json -C "$2" "$3" | "$4" exec "$5" docker load',
            "bash", folder, *os.path.split(archive), LAB, device.name, timeout=3600)


def start(kind, images=None, **hardware):
    """The usual cluster, or one with this archive of Poise's images. One that was kept goes on, if it is the same."""
    site = Site(3)
    first = site.devices[0]
    kept = json.loads(first.exec("cat", STAMP, check=False).stdout or "{}")
    wanted = {"kind": kind, "images": digest(images or images_archive("installer")), **hardware}
    hardware |= {"LAB_ENGINE": ENGINES, "LAB_STORE": STORES[kind]}
    if kept != wanted:
        site = fixture.start_by_hand(images, 3, **hardware) if images else fixture.start(3, **hardware)
        # The pauses are those of moves alone.
        fixture.without_standbys(site)
    # The site moves no app by itself. A move may have to wait while the large images of others are sent.
    first.exec("poise", "configure", "--margin-ppm", "1000000", "--move-deadline-ms", "300000")
    first.exec("tee", STAMP, stdin=json.dumps(wanted))
    for project in {row["project"] for row in site.apps().values()}:
        first.exec("poise", "down", "-p", project, "--volumes")
    copy_files(site)
    return site


def add_images(site, archives):
    """Every device gets the Debian systems, so that no move has to send them. The others are only for builds, on the first device."""
    def add(device):
        for name, archive in archives.items():
            if name in ("base", "more", "others", "python") or device is site.devices[0]:
                add_image(device, name, archive)
    with ThreadPoolExecutor() as pool:
        list(pool.map(add, site.devices))
    # Otherwise the first moves wait for the disk.
    os.sync()


def can_save_other_users():
    """Without user namespaces CRIU needs CAP_SYS_RESOURCE to read the limits of another user's process. On some machines root lacks it."""
    with open("/proc/self/status") as file:
        capabilities = next(int(line.split()[1], 16) for line in file if line.startswith("CapBnd:"))
    return bool(capabilities >> 24 & 1)

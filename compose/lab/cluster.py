"""The cluster of the tests, the demo and the benchmarks, installed as the tutorial does it.

The installer founds it with a virtual IP, isolation and encryption, and the other devices join by the line of `poise invite`.
Each kind of cluster is installed once for each build. Later ones start from copies of its disks.
"""

import contextlib
import fcntl
import functools
import hashlib
import json
import os
import shutil
import sys
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from emulated_site import SERVICES, Device, Site, device_file, images_archive, lab_folder, run, wait_until
from installer_file import release

DISKS = Path(os.environ.get("LAB_CACHE", "/var/cache/poise-lab"), "clusters")
#: The disks of a cluster take about 3 GB.
KEPT_CLUSTERS = 6
JOINS_AT_ONCE = 5
#: The variables of `lab` on which the disks depend.
HARDWARE = ("AES", "CARD", "ENGINE", "INIT", "MEMORY", "NET", "PACKAGES", "STORE", "UPTIME")
#: The layers of images never change, so a copy has hard links to them. But only below /usr, which no app writes or watches:
#: overlayfs treats files with several links differently.
LAYERS = ("docker/overlay2/*/diff/usr", "docker/*.*/overlay2/*/diff/usr", "docker/containerd/daemon/*.content/blobs",
          "docker/containerd/daemon/*.overlayfs/snapshots/*/fs/usr")

Step = Callable[[str, Callable[[Site], None], Site], None]


def describe(count: int, differences: dict[str, object]) -> Site:
    """`differences` has variables of `lab`, such as LAB_CARD, and settings of Poise, such as POISE_DATA.

    A variable of `lab` that is in the environment takes precedence.
    """
    site = Site(count)
    for name, value in differences.items():
        if name.startswith("LAB_"):
            site.hardware[name] = os.environ.get(name, str(value))
        else:
            site.settings[name] = str(value)
    return site


def switch_on(site: Site) -> None:
    """SD cards are as fast as the machine's disk, until a test sets their speed."""
    site.lab("up", str(site.count))
    for device in json.loads(site.lab("status", "--json").stdout)["devices"]:
        if device["card"] != "none":
            site.lab("card", device["name"], "speed", "0")


def prepare(device: Device) -> list[str]:
    """Gives it the settings that belong into settings.env. Returns the others, as variables for the installer."""
    definition = Path(device_file()).read_text()
    variables, lines = [], ""
    for name, value in device.site.settings.items():
        if f"${{{name}:" in definition:
            variables.append(f"{name}={value}")
        else:
            lines += f"{name}={value}\n"
    if lines:
        device.exec("sh", "-c", "mkdir -p /etc/poise && cat >>/etc/poise/settings.env", stdin=lines)
    return variables


def found(site: Site) -> None:
    """Runs the installer on the first device."""
    first = site.devices[0]
    first.run_installer("--address", site.virtual_ip, variables=prepare(first))


def join_others(site: Site) -> None:
    """Each device also gets an operator key, so that commands can be typed anywhere."""
    first, *others = site.devices
    one_command_at_a_time = threading.Lock()

    def add(device: Device) -> None:
        with one_command_at_a_time:
            line = site.invite(device)
        device.join(line, *prepare(device))
        with one_command_at_a_time:
            first.poise("operator", "add", device.name)

    # A device offers only a few invitations at a time.
    with ThreadPoolExecutor(JOINS_AT_ONCE) as pool:
        list(pool.map(add, others))


def name_images(site: Site) -> None:
    """Tests start the images of the services by the tag `dev`, so those of a release get it as a second one."""
    if installer := release():
        script = f"for name; do docker tag poise/$name:{installer.version} poise/$name:dev; done"
        for device in site.devices:
            device.exec("sh", "-ec", script, "sh", *SERVICES, "proxy")


def is_ready(device: Device) -> bool:
    """Whether it knows that all devices are there and can move apps, and has its routes through the tunnel."""
    nodes = json.loads(device.get("planner", "/nodes"))
    placement = json.loads(device.get("planner", "/placement/latest"))
    return (sum(bool(node["present"] and node.get("movesRunningApps")) for node in nodes) == device.site.count
            and all(node.get("tunnelKey") for node in placement["nodes"])
            and bool(json.loads(device.get("migrator", "/network")).get("address")))


def wait_until_ready(site: Site) -> None:
    for device in site.devices:
        wait_until(f"{device.name} has its place in the cluster", functools.partial(is_ready, device))
    for device in site.devices:
        device.wait_for_fence()
    wait_until("a device has the virtual IP", lambda: any(
        f" {site.virtual_ip}/" in device.exec("ip", "-4", "-o", "address").stdout for device in site.devices))


def install(site: Site, step: Step = lambda _, action, site: action(site)) -> None:
    """Installs it on new devices, which also get the image of the demo's apps. `step` runs each part, and can report on it."""
    step(f"Starting {site.count} emulated devices, each with its own Docker engine", switch_on, site)
    with ThreadPoolExecutor(1) as pool:
        loading = pool.submit(lambda: site.lab("load", images_archive("demo")))
        step("Running the installer on pi1, with a virtual IP, isolation and encryption", found, site)
        step("Joining the other devices, each by the line of `poise invite`", join_others, site)
        loading.result()
    name_images(site)
    step("Waiting for the self-tests of the devices", wait_until_ready, site)


def fingerprint(site: Site) -> str:
    """Changes with everything that the disks depend on."""
    hardware = {name: (os.environ | site.hardware).get(f"LAB_{name}") for name in HARDWARE}
    here = Path(__file__).parent
    sources = [(here / name).read_text() for name in ("cluster.py", "base.sh", "device-init")]
    parts = [site.count, hardware, site.settings, images_archive("installer"), images_archive("demo"), sources]
    return hashlib.sha256(json.dumps(parts, sort_keys=True).encode()).hexdigest()[:16]


def copy_disk(source: Path, target: Path) -> None:
    """Hard links need one file system."""
    if (source / "card").exists():
        # tar copies a sparse file in pieces of 512 bytes.
        run("cp", "--archive", str(source), str(target))
        return
    can_link = source.stat().st_dev == target.parent.stat().st_dev
    linked = [str(path.relative_to(source)) for pattern in LAYERS for path in source.glob(pattern) if can_link]
    target.mkdir()
    excluded = [f"--exclude=./{path}" for path in linked]
    options = "--xattrs --xattrs-include=* --numeric-owner --blocking-factor=2048"
    run("bash", "-efo", "pipefail", "-c", f'tar {options} --sparse -cC "$0" "${{@:2}}" . | tar {options} -xC "$1"',
        str(source), str(target), *excluded)
    if linked:
        run("env", "-C", str(source), "cp", "--archive", "--link", "--parents", *linked, str(target))


def copy_disks(site: Site, source: Path, target: Path) -> None:
    target.mkdir(parents=True, exist_ok=True)
    with ThreadPoolExecutor(4) as pool:
        list(pool.map(lambda device: copy_disk(source / device.name, target / device.name), site.devices))


@contextlib.contextmanager
def locked(folder: Path, how: int = fcntl.LOCK_EX) -> Iterator[None]:
    """Several labs can share the kept disks."""
    with open(f"{folder}.lock", "w") as file:
        fcntl.flock(file, how)
        yield


def forget_old_disks() -> None:
    folders = sorted((path for path in DISKS.iterdir() if path.is_dir()), key=lambda path: -path.stat().st_mtime)
    for folder in folders[KEPT_CLUSTERS:]:
        with contextlib.suppress(BlockingIOError), locked(folder, fcntl.LOCK_EX | fcntl.LOCK_NB):
            (folder / "complete").unlink(missing_ok=True)
            # Another lab may have removed it meanwhile.
            if folder.exists():
                shutil.rmtree(folder)


def start(site: Site) -> None:
    """Replaces the lab's devices by this cluster, and waits until it is ready."""
    lab = Path(lab_folder())
    kept = DISKS / fingerprint(site)
    site.lab("down")
    DISKS.mkdir(parents=True, exist_ok=True)
    with locked(kept):
        if (kept / "complete").exists():
            copy_disks(site, kept, lab)
        else:
            print(f"… Installing a cluster of {site.count}, once for this build", file=sys.stderr, flush=True)
            shutil.rmtree(kept, ignore_errors=True)
            install(site)
            site.lab("halt", *(device.name for device in site.devices))
            copy_disks(site, lab, kept)
            (kept / "complete").touch()
        kept.touch()
    forget_old_disks()
    switch_on(site)
    # What the chain says before its next block is from before the shutdown.
    wait_until("the first device has read its chain", site.devices[0].height)
    site.devices[0].wait_for_blocks("the cluster decides again", 1)
    wait_until_ready(site)

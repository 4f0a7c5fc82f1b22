"""A device of the lab that is a whole emulated computer: Debian's kernel with WireGuard, cgroups v2 and systemd."""

import contextlib
import os
import shlex
import subprocess
import tempfile
from collections.abc import Iterator, Sequence

from emulated_site import WAIT_SECONDS, CommandFailed, Device, Site, run
from installer_file import ARCHITECTURE, release
from machine import HERE, Machine, SwitchedOff, address_script, make_disk, network_card, read

#: Runs a command in the cgroups of a device. QEMU needs a whole core, also while other devices are busy.
IN_CGROUPS = '. "$0/common.sh"; . "$0/groups.sh"; make_group "$1"; prefer_group "$1"; join_group "$1"; shift; exec "$@"'


class MachineDevice(Device):
    """The command `lab` doesn't know it. It is switched off when the thread that has booted it ends."""

    def __init__(self, site: Site, number: int, folder: str, kind: str = "device",
                 architecture: str = ARCHITECTURE) -> None:
        """Its disk, which is of this kind of make-disk, and the files of its commands are in `folder`."""
        super().__init__(site, number)
        self.architecture = architecture
        self.disk, self.image = make_disk(architecture, kind), f"{folder}/disk.img"
        self.machine = Machine(self.name, f"{folder}/share", memory="2G")
        os.mkdir(self.machine.share)
        run("cp", "--sparse=always", f"{self.disk}/disk.img", self.image)

    def boot(self, kernel: str = "", options: Sequence[str] = ()) -> None:
        """Switches it on with the disk that it had, and waits until it runs commands. Docker may still be starting.

        `kernel` has more options of the kernel, and `options` more of QEMU.
        """
        switch = ["nsenter", f"--net=/proc/{self.site.switch_pid()}/ns/net"]
        run(*switch, "sh", "-ec", 'ip link show "$0" || ip tuntap add "$0" mode tap; ip link set "$0" master br0 up',
            self.name)
        hardware_address = "02:00:" + bytes(map(int, self.address.split("."))).hex(":")
        self.machine.switch_on(
            self.architecture, self.disk, kernel, image=self.image,
            options=[*network_card(f"tap,ifname={self.name},script=no,downscript=no", hardware_address), *options],
            wrapper=["env", f"LAB_NAME={os.environ.get('LAB_NAME', 'poise-lab')}", "bash", "-ec", IN_CGROUPS, HERE,
                     self.name, *switch, "setpriv", "--pdeathsig", "KILL"])
        self.exec("true")

    def read_socket(self, path: str, route: str, seconds: float) -> str:
        return self.exec("curl", "-sf", "-m", str(seconds), "--unix-socket", path, f"http://poise{route}").stdout

    def go_dark(self) -> None:
        self.machine.switch_off()

    def exec(self, *command: str, check: bool = True, timeout: float = 2 * WAIT_SECONDS,
             stdin: str | None = None) -> subprocess.CompletedProcess[str]:
        with tempfile.TemporaryDirectory(dir=self.machine.share, ignore_cleanup_errors=True) as folder:
            with open(f"{folder}/in", "w") as file:
                file.write(stdin or "")
            there = f"/share/{os.path.basename(folder)}"
            try:
                self.machine.sh(f"exec {shlex.join(command)} <{there}/in >{there}/out 2>{there}/err", timeout)
                status, errors = 0, read(f"{folder}/err")
            except CommandFailed as failure:
                status, errors = failure.status, read(f"{folder}/err") + failure.output
            except SwitchedOff as failure:
                status, errors = 1, str(failure)
            done = subprocess.CompletedProcess(command, status, read(f"{folder}/out"), errors)
        if check and status != 0:
            raise CommandFailed(list(command), status, done.stdout + done.stderr)
        return done


@contextlib.contextmanager
def plugged_in(site: Site, number: int, architecture: str = ARCHITECTURE) -> Iterator[MachineDevice]:
    """A new machine on the switch of a running lab, with Docker and without Poise."""
    with tempfile.TemporaryDirectory(prefix="poise-machine.", dir="/var/tmp") as folder:
        device = MachineDevice(site, number, folder, architecture=architecture)
        try:
            device.boot()
            device.machine.sh(f"{address_script(device.address)}; systemctl start docker", 3 * WAIT_SECONDS)
            if release():
                # Its installer brings its own.
                device.exec("rm", "/usr/sbin/criu")
            yield device
        finally:
            device.go_dark()

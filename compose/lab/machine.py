"""A whole emulated computer with a disk of make-disk."""

import contextlib
import os
import subprocess
import time
import uuid
from collections.abc import Iterator, Sequence

from emulated_site import CommandFailed, TimedOut, run

HERE = os.path.dirname(os.path.abspath(__file__))
#: How long to wait for a script or a condition. Only a failure takes that long.
PATIENCE = 3 * 3600
#: Emulator and console. A simple processor is emulated fastest, but without XSAVE, CRIU refuses the checkpoints of a
#: real PC, and without XSAVEOPT, QEMU 7 lets no kernel switch XSAVE on. That for ARM is the one of a Raspberry Pi 4.
HARDWARE = {
    "amd64": (["qemu-system-x86_64", "-cpu", "qemu64,+xsave,+xsaveopt"], "ttyS0"),
    "arm64": (["qemu-system-aarch64", "-M", "virt", "-cpu", "cortex-a72"], "ttyAMA0"),
}
#: Without no_timer_check, Linux would take its timer for broken on a busy host. Without norandmaps, each process
#: would have its libraries at other addresses, and QEMU would translate them anew. On ARM, KASLR turns page table
#: isolation on in spite of mitigations=off, and QEMU would flush its TLB for each system call.
KERNEL_OPTIONS = "root=/dev/vda rw net.ifnames=0 quiet panic=1 mitigations=off kpti=0 no_timer_check norandmaps"


class SwitchedOff(Exception):
    pass


class Machine:
    def __init__(self, name: str, share: str, memory: str = "3G") -> None:
        """The machine sees the folder `share` as /share."""
        self.name, self.share, self.memory = name, share, memory
        self.port, self.console = f"{share}/{name}.port", f"{share}/{name}.console"
        self.process: subprocess.Popen[bytes] | None = None

    def switch_on(self, architecture: str, disk: str, kernel: str = "", *, cable: int | None = None,
                  options: Sequence[str] = ("-nic", "none"), image: str | None = None,
                  wrapper: Sequence[str] = ()) -> None:
        """Starts QEMU, which ends when the machine shuts down or reboots.

        `disk` is a folder of make-disk. The machine keeps its changes only in an `image`, a copy of that disk.
        `kernel` has options of the kernel, and `options` those of QEMU. `cable` is the descriptor of a socket that
        leads to another machine. `wrapper` is a command that runs QEMU.
        """
        emulator, console = HARDWARE[architecture]
        for end in ("in", "out"):
            if not os.path.exists(f"{self.port}.{end}"):
                os.mkfifo(f"{self.port}.{end}")
        if cable is not None:
            options = network_card(f"socket,fd={cable}", f"52:54:00:{os.urandom(3).hex(':')}")
        drive = f"file={image},cache=unsafe" if image else f"file={disk}/disk.img,snapshot=on"
        self.process = subprocess.Popen([
            *wrapper, *emulator, "-accel", "tcg,tb-size=1024", "-m", self.memory,
            "-kernel", f"{disk}/vmlinuz", "-initrd", f"{disk}/initrd",
            "-append", f"{KERNEL_OPTIONS} console={console} systemd.hostname={self.name} {kernel}",
            "-drive", f"{drive},format=raw,if=virtio", *options,
            "-virtfs", f"local,path={self.share},mount_tag=share,security_model=none", "-device", "virtio-rng-pci",
            "-chardev", f"pipe,id=scripts,path={self.port}", "-device", "virtio-serial-pci",
            "-device", "virtserialport,chardev=scripts,name=scripts",
            "-no-reboot", "-display", "none", "-monitor", "none", "-serial", f"file:{self.console}",
        ], stdin=subprocess.DEVNULL, pass_fds=[] if cable is None else [cable])

    def switch_off(self) -> None:
        """Cuts its power: what its kernel has not written to the disk is lost."""
        if self.process:
            self.process.kill()
            self.process.wait()

    def is_on(self) -> bool:
        return self.process is not None and self.process.poll() is None

    def sh(self, script: str, seconds: float = PATIENCE) -> str:
        """Runs a script of bash as root, once the machine has started, and returns what it prints.

        The first error ends the script.
        """
        name = f"{self.name}-{uuid.uuid4().hex}"
        path, deadline = f"{self.share}/{name}", time.monotonic() + seconds
        with open(path, "w") as file:
            file.write(script)
        # Also opened for reading: so this doesn't wait for a machine that has ended.
        with open(f"{self.port}.in", "r+b", buffering=0) as port:
            port.write(f"{name}\n".encode())
            while not (status := read(f"{path}.status")):
                if not self.is_on():
                    raise SwitchedOff(f"{self.name} has stopped:\n{read(self.console)[-4000:]}")
                if time.monotonic() > deadline:
                    told = read(f"{path}.output")[-4000:]
                    raise TimedOut(f"{self.name} has not finished this in {seconds} s: {script}\n{told}")
                time.sleep(0.1)
        if int(status) != 0:
            raise CommandFailed([f"{self.name}:", script], int(status), read(f"{path}.output"))
        return read(f"{path}.output")


def make_disk(architecture: str, kind: str) -> str:
    """The folder with that disk. The first time this takes minutes."""
    return run(f"{HERE}/make-disk", architecture, kind, timeout=PATIENCE).stdout.strip()


def network_card(backend: str, hardware_address: str) -> list[str]:
    """Options of QEMU."""
    return ["-netdev", f"{backend},id=lan", "-device", f"virtio-net-pci,netdev=lan,romfile=,mac={hardware_address}"]


def address_script(address: str) -> str:
    """Gives a machine's network card this address, also for later boots."""
    return f"""
        systemctl start NetworkManager
        nmcli connection add type ethernet ifname eth0 con-name lan \\
            ipv4.method manual ipv4.addresses {address}/24 ipv6.method disabled
        nmcli connection up lan"""


def read(path: str) -> str:
    try:
        with open(path, errors="replace") as file:
            return file.read()
    except FileNotFoundError:
        return ""


@contextlib.contextmanager
def step(what: str) -> Iterator[None]:
    """Shows what takes long, and how long it took."""
    began = time.monotonic()
    print(f"… {what}", flush=True)
    yield
    print(f"✓ {what} ({time.monotonic() - began:.0f} s)", flush=True)

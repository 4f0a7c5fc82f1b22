"""A whole emulated computer with the disk of make-disk. It forgets all changes when it is switched off."""

import contextlib
import os
import subprocess
import time
import uuid

from emulated_site import CommandFailed, TimedOut

#: How long to wait for a script or a condition. Only a failure takes that long.
PATIENCE = 3 * 3600
#: Emulator and console. A simple processor is emulated fastest. That for ARM is the one of a Raspberry Pi 4.
HARDWARE = {
    "amd64": (["qemu-system-x86_64", "-cpu", "qemu64"], "ttyS0"),
    "arm64": (["qemu-system-aarch64", "-M", "virt", "-cpu", "cortex-a72"], "ttyAMA0"),
}


class Machine:
    def __init__(self, name, share):
        """The machine sees the folder `share` as /share."""
        self.name, self.share = name, share
        self.port, self.console = f"{share}/{name}.port", f"{share}/{name}.console"
        self.process = None

    def switch_on(self, architecture, disk, kernel="", cable=None, options=()):
        """`kernel` has options of the kernel, and `options` those of QEMU. `cable` is a socket that leads to another machine."""
        emulator, console = HARDWARE[architecture]
        for end in ("in", "out"):
            os.mkfifo(f"{self.port}.{end}")
        network = ["-nic", "none"]
        if cable:
            network = ["-netdev", f"socket,id=lan,fd={cable.fileno()}",
                       "-device", f"virtio-net-pci,netdev=lan,romfile=,mac=52:54:00:{os.urandom(3).hex(':')}"]
        self.process = subprocess.Popen([
            *emulator, "-accel", "tcg,tb-size=1024", "-m", "3G", "-kernel", f"{disk}/vmlinuz", "-initrd", f"{disk}/initrd",
            # On a busy host, Linux would take its timer for broken.
            "-append", f"root=/dev/vda rw console={console} net.ifnames=0 quiet panic=1 mitigations=off no_timer_check systemd.hostname={self.name} {kernel}",
            "-drive", f"file={disk}/disk.img,format=raw,if=virtio,snapshot=on", *network, *options,
            "-virtfs", f"local,path={self.share},mount_tag=share,security_model=none", "-device", "virtio-rng-pci",
            "-chardev", f"pipe,id=scripts,path={self.port}", "-device", "virtio-serial-pci",
            "-device", "virtserialport,chardev=scripts,name=scripts",
            "-no-reboot", "-display", "none", "-monitor", "none", "-serial", f"file:{self.console}",
        ], stdin=subprocess.DEVNULL, pass_fds=[cable.fileno()] if cable else [])

    def switch_off(self):
        if self.process:
            self.process.kill()
            self.process.wait()

    def sh(self, script, seconds=PATIENCE):
        """Runs a script of bash as root, once the machine has started, and returns what it prints. The first error ends it."""
        name = f"{self.name}-{uuid.uuid4().hex}"
        path, deadline = f"{self.share}/{name}", time.monotonic() + seconds
        with open(path, "w") as file:
            file.write(script)
        # Also opened for reading: so this doesn't wait for a machine that has ended.
        with open(f"{self.port}.in", "r+b", buffering=0) as port:
            port.write(f"{name}\n".encode())
            while not (status := read(f"{path}.status")):
                if self.process and self.process.poll() is not None:
                    raise RuntimeError(f"{self.name} has stopped:\n{read(self.console)[-4000:]}")
                if time.monotonic() > deadline:
                    raise TimedOut(f"{self.name} has not finished this in {seconds} s: {script}\n{read(f'{path}.output')[-4000:]}")
                time.sleep(0.2)
        if int(status) != 0:
            raise CommandFailed([f"{self.name}:", script], int(status), read(f"{path}.output"))
        return read(f"{path}.output")


def read(path):
    try:
        with open(path, errors="replace") as file:
            return file.read()
    except FileNotFoundError:
        return ""


@contextlib.contextmanager
def step(what):
    """Shows what takes long, and how long it took."""
    began = time.monotonic()
    print(f"… {what}", flush=True)
    yield
    print(f"✓ {what} ({time.monotonic() - began:.0f} s)", flush=True)

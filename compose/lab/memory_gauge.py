"""What the kernel says about the memory of emulated devices."""

import contextlib
import threading
from collections.abc import Iterator
from pathlib import Path
from typing import Self

from emulated_site import Device

SECONDS_BETWEEN_SAMPLES = 0.02
#: What a nearly full device has available. With less, the cluster would move its apps by itself.
AVAILABLE_MEGABYTES = 160


def figures(path: Path) -> dict[str, int]:
    return {words[0]: int(words[1]) for words in map(str.split, path.read_text().splitlines())}


def kills() -> int:
    """How many processes of the whole machine were killed for memory."""
    return figures(Path("/proc/vmstat"))["oom_kill"]


class ExtraMemory:
    """By how many MB the memory of a device's processes and tmpfs files has risen at most, while the context lasted."""

    def __init__(self, device: Device) -> None:
        groups = Path(f"/proc/{device.status()['pid']}/root/sys/fs/cgroup")
        self.file = next(path for path in (groups / "memory/memory.stat", groups / "memory.stat") if path.exists())
        self.ended = threading.Event()
        self.sampler = threading.Thread(target=self.sample, args=[self.used()])
        self.megabytes = 0

    def used(self) -> int:
        found = figures(self.file)
        return found["anon"] + found["shmem"] if "anon" in found else found["total_rss"] + found["total_shmem"]

    def sample(self, before: int) -> None:
        while not self.ended.wait(SECONDS_BETWEEN_SAMPLES):
            self.megabytes = max(self.megabytes, (self.used() - before) // 1_000_000)

    def __enter__(self) -> Self:
        self.sampler.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.ended.set()
        self.sampler.join()


@contextlib.contextmanager
def nearly_full(device: Device, available: int = AVAILABLE_MEGABYTES) -> Iterator[None]:
    """Fills the memory of a device that has LAB_MEMORY, until only so many MB are available."""
    told = {words[0]: int(words[1]) >> 10 for words in map(str.split, device.exec("cat", "/proc/meminfo").stdout.splitlines())}
    # The emulated /proc/meminfo may lack an app that has just started.
    before = min(told["MemAvailable:"], told["MemTotal:"] - (ExtraMemory(device).used() >> 20))
    fill = f"fallocate -l {before - available}M /root/filler/file"
    device.exec("sh", "-ec", f"mkdir -p /root/filler; mount -t tmpfs filler /root/filler; {fill}")
    try:
        yield
    finally:
        device.exec("umount", "/root/filler")

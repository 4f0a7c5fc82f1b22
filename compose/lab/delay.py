"""delay.py TAP TAP MS: creates two tap devices, and passes each frame of one to the other after so many milliseconds."""

import collections
import contextlib
import fcntl
import os
import select
import struct
import sys
import time

TUNSETIFF = 0x400454CA
IFF_TAP = 0x0002
IFF_NO_PI = 0x1000
FRAME_BYTES = 65536


def open_tap(name: str) -> int:
    tap = os.open("/dev/net/tun", os.O_RDWR)
    fcntl.ioctl(tap, TUNSETIFF, struct.pack("16sH22x", name.encode(), IFF_TAP | IFF_NO_PI))
    return tap


def relay(one: int, other: int, seconds: float) -> None:
    frames: collections.deque[tuple[float, int, bytes]] = collections.deque()
    while True:
        timeout = max(0, frames[0][0] - time.monotonic()) if frames else None
        for tap in select.select([one, other], [], [], timeout)[0]:
            frames.append((time.monotonic() + seconds, other if tap == one else one, os.read(tap, FRAME_BYTES)))
        while frames and frames[0][0] <= time.monotonic():
            _, tap, frame = frames.popleft()
            # A tap that is still down takes no frame.
            with contextlib.suppress(OSError):
                os.write(tap, frame)


if __name__ == "__main__":
    relay(open_tap(sys.argv[1]), open_tap(sys.argv[2]), int(sys.argv[3]) / 1000)

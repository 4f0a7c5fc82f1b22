"""Sites whose devices have too little processor time, or a wrong clock."""

import os

from emulated_site import run, wait_until
from process_site import ProcessSite

MEMBERS = 12
#: The processors that they share. A debug build needs several times as much for the same work.
PROCESSORS = 1.5 if os.environ.get("POISE_OPTIMIZE") == "none" else 0.5
#: Seconds until the site has its first blocks, and until it has three more.
PATIENCE = 570
#: libfaketime also shifts timers of the monotonic clocks, which a kernel never does. This takes the place of its function.
TRUE_TIMERS = """
#include <sys/syscall.h>
#include <unistd.h>
int timerfd_settime(int file, int flags, const void *new, void *old) { return syscall(SYS_timerfd_settime, file, flags, new, old); }
"""


def slow_site(_):
    """Twelve devices with too little processor time found their site and commit blocks"""
    site = ProcessSite("/var/tmp", MEMBERS, processors=PROCESSORS)
    try:
        site.start(PATIENCE)
        height = site.ask(0, "planner", "/chain/head", PATIENCE)["height"]
        wait_until("the site goes on", lambda: site.height(0) >= height + 3, PATIENCE, every=1)
    finally:
        site.remove()


class SiteWithWrongClock(ProcessSite):
    """The last member has a clock of its own, which this program sets."""

    def set_clock(self, difference):
        """`difference` to the right time, such as -3d."""
        with open(f"{self.disk}/clock", "w") as file:
            file.write(difference)

    def command(self, member, service):
        # The library changes the environment of the first program that it is loaded into, and then Swift doesn't find the arguments.
        return ["env", *super().command(member, service)]

    def settings_of(self, member):
        if member != self.count - 1:
            return {}
        libraries = f"{self.disk}/timers.so /usr/lib/{os.uname().machine}-linux-gnu/faketime/libfaketimeMT.so.1"
        return {"LD_PRELOAD": libraries, "FAKETIME_NO_CACHE": "1",
                "FAKETIME_TIMESTAMP_FILE": f"{self.disk}/clock", "FAKETIME_DONT_FAKE_MONOTONIC": "1"}


def wrong_clock(_):
    """A device that starts with a clock three days late, as a Raspberry Pi without a battery, takes part once its clock is right"""
    site = SiteWithWrongClock("/var/tmp")
    last = site.count - 1
    try:
        run("cc", "-shared", "-fPIC", "-o", f"{site.disk}/timers.so", "-x", "c", "-", stdin=TRUE_TIMERS)
        site.set_clock("+0")
        site.start()
        site.kill(last)
        site.set_clock("-3d")
        site.launch(last)
        height = site.height(0)
        wait_until("the others go on", lambda: site.height(0) >= height + 3)
        site.set_clock("+0")
        # Of four members three must vote.
        site.kill(0)
        height = site.height(1)
        wait_until("the site needs this device, and goes on", lambda: min(site.height(1), site.height(last)) >= height + 3)
    finally:
        site.remove()

#!/usr/bin/env python3
"""run.py MIRROR-FOLDER [PLACE...]: mirrors a folder while a program changes it, and compares all after each pause.

The first argument is the program built from ./Mirror. SEEDS (1) and FROM (1) choose the seeds. Needs root.
MIRROR_PREFIX is a script that runs it, such as scripts/toolchain.
"""
import concurrent.futures
import contextlib
import json
import mmap
import os
import shutil
import signal
import stat
import statistics
import subprocess
import sys
import tempfile
import time
import traceback

from program import KB, KERNEL, OPERATIONS, Program, call, fill, libc

# Each makes `written`, where the program works, and `watched`, which the scanner reads.
EXT4 = "mkfs.ext4 -q -b 4096 image; mount -o loop image disk;"
BTRFS = "mkfs.btrfs -q image; mount -o loop{} image disk; btrfs subvolume create disk/top;"
PLAIN = "mkdir -p disk/top; ln -s disk/top written; ln -s disk/top watched"
PLACES = {
    "ext4": EXT4 + PLAIN,
    # Older tools and kernels don't know the exchange of ranges.
    "xfs": "mkfs.xfs -q -i exchange=1 image && mount -o loop image disk ||"
           "{ mkfs.xfs -qf -i nrext64=0 image; mount -o loop image disk; };" + PLAIN,
    "btrfs": BTRFS.format("") + "ln -s disk/top written; mkdir watched; mount --bind disk/top watched",
    # Without its top-level subvolume, fanotify refuses Btrfs.
    "subvolume": BTRFS.format(",compress-force=lzo") + "mkdir watched; mount --bind disk/top watched; umount disk;"
                 "ln -s watched written",
    "overlay": EXT4 + "mkdir disk/lower disk/upper disk/work written; ln -s disk/upper watched;"
               "for seed in $SEED_LIST; do image=disk/lower/$seed/data/files; mkdir -p $image/a;"
               "seq 60000 >$image/a/b; seq 9 >$image/c; done;"
               "mount -t overlay -o lowerdir=disk/lower,upperdir=disk/upper,workdir=disk/work overlay written",
}
HAS_CACHESTAT = KERNEL >= (6, 5)
OVERLAY_HAS_TMPFILE = KERNEL >= (6, 10)
# These must work somewhere, or the test would pass without them.
ONLY_ON = {
    "clone_range": {"xfs", "btrfs", "subvolume"}, "clone_file": {"xfs", "btrfs", "subvolume"},
    "collapse": {"ext4", "xfs", "overlay"}, "insert": {"ext4", "xfs", "overlay"},
    "defragment": {"ext4"}, "exchange_ranges": set(),
    "link_unnamed_file": set(PLACES) if OVERLAY_HAS_TMPFILE else set(PLACES) - {"overlay"},
}
# A row of it changes before each pause. A round that reads less than its size has used the kernel's events.
DATABASE_SIZE = 12 * KB * KB
DATABASE_PIECE = 64 * KB
COUNTED = 500
# A write-back can cause events of its own, and so another one.
FLUSH_LIMIT = 4
CLONE_NEWNS, CLOCK_REALTIME_COARSE = 0x20000, 5


def shell(script, **settings):
    result = subprocess.run(["sh", "-ec", script], capture_output=True, text=True, env=os.environ | settings, check=False)
    assert result.returncode == 0, f"{script}: {result.stderr}"


def describe(root):
    """By path, all but the content. The names of a regular file have the same `first name`."""
    entries = {}
    first_names = {}
    for path in sorted([root] + [f"{top}/{name}" for top, folders, files in os.walk(root) for name in folders + files]):
        status = os.lstat(path)
        name = path.removeprefix(root)
        entry = {key: os.getxattr(path, key, follow_symlinks=False) for key in os.listxattr(path, follow_symlinks=False)}
        entry |= {"mode": status.st_mode, "owner": (status.st_uid, status.st_gid), "time": status.st_mtime_ns}
        if stat.S_ISREG(status.st_mode):
            entry |= {"size": status.st_size, "first name": first_names.setdefault(status.st_ino, name)}
        elif stat.S_ISLNK(status.st_mode):
            entry["target"] = os.readlink(path)
        entries[name] = entry
    return entries


def compare(source, mirror):
    expected = describe(source)
    found = describe(mirror)
    for name in sorted(expected | found):
        assert expected.get(name) == found.get(name), f"{name} is {expected.get(name)}, its mirror {found.get(name)}"
        if expected[name].get("first name") == name:
            with open(source + name, "rb", buffering=0) as one, open(mirror + name, "rb", buffering=0) as other:
                while piece := one.read(64 * KB):
                    assert piece == other.read(64 * KB), f"{name} differs in the 64 KB before {one.tell()}"


class Scenario:
    def __init__(self, executable, place, seed):
        self.place = place
        self.top = f"written/{seed}"
        self.source = f"watched/{seed}/data"
        self.database = f"{self.top}/data/database"
        os.makedirs(f"{self.top}/data/files", exist_ok=True)
        self.program = Program(f"{self.top}/data/files", self.top, seed)
        self.random = self.program.random
        self.take_times = []
        fill(self.database, self.random.randbytes(DATABASE_SIZE), DATABASE_PIECE)
        for name in ["make_folder", "create", "create"] * 3:
            self.program.do(name)
        kind = "staged" if (seed + list(PLACES).index(place)) % 2 else "direct"
        command = [*executable, self.source, os.path.abspath("mirror/files"), kind]
        self.mirror = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0)

    def close(self):
        self.mirror.kill()
        self.mirror.wait()
        self.program.close()
        for folder in self.top, "mirror":
            shutil.rmtree(folder, ignore_errors=True)

    def ask(self, request):
        self.program.history.append(f"({request})")
        self.mirror.stdin.write(f"{request}\n".encode())
        while not (line := self.mirror.stdout.readline()).startswith(b"{"):
            assert line, "mirror-folder has ended"
            print(line.decode(), end="")
        assert b'"error"' not in line, line
        response = json.loads(line)
        assert not response.get("missed"), f"the audit has found a change without an event: {response['missed']}"
        return response

    def rest(self):
        """Afterwards the scanner has nothing left on its own lists, so only an event can tell it of a change."""
        self.ask("later")
        self.ask("later")
        now = time.time()
        while time.clock_gettime(CLOCK_REALTIME_COARSE) <= now:
            time.sleep(0.001)

    def change_row(self):
        """Only odd pieces: a page counts as the largest folio that can begin there, which may have 32 MB."""
        with open(self.database, "r+b", buffering=0) as file:
            file.seek(self.random.randrange(1, DATABASE_SIZE // DATABASE_PIECE, 2) * DATABASE_PIECE)
            file.write(self.random.randbytes(100))

    def pause(self, lost=()):
        self.change_row()
        events = self.ask("events")
        self.take_times.append(events["milliseconds"])
        read = self.ask("pause")["read"]
        compare(self.source, "mirror/files")
        if "ranges" not in lost:
            assert read < DATABASE_SIZE, f"the pause has read {read} bytes; lost: {events['lost']}"
        assert set(lost) <= set(events["lost"]), f"the flood has lost only {events['lost']}"
        return events["lost"]

    def flush(self):
        """Afterwards the mirror also has what the program has not made durable."""
        self.ask("frozen")
        for _ in range(FLUSH_LIMIT):
            if not self.ask("flush")["dirty"]:
                break
            self.ask("frozen")
        else:
            raise AssertionError("pages are still dirty")
        self.ask("commit")
        compare(self.source, "mirror/files")

    def each_operation_alone(self):
        losses = []
        for name in self.random.sample(list(OPERATIONS), len(OPERATIONS)):
            while len(self.program.large_files()) < 3:
                self.program.do("create")
            self.rest()
            self.program.succeeded.discard(name)
            is_expected = self.place in ONLY_ON.get(name, PLACES)
            for attempt in range(2000 if is_expected else 3):
                self.program.do(name)
                if name in self.program.succeeded:
                    break
                if attempt % 10 == 9:
                    self.program.do(self.random.choice(["make_folder", "create", "remove"]))
            assert name in self.program.succeeded or not is_expected, f"{name} has never worked"
            losses.append(self.pause())
        assert self.place == "subvolume" or losses.count([]) > len(losses) / 2, f"events are often lost: {losses}"

    def work(self, count):
        for _ in range(count):
            self.program.do()

    def during_live_rounds(self):
        with concurrent.futures.ThreadPoolExecutor(1) as thread:
            for _ in range(8):
                working = thread.submit(self.work, self.random.choice([5, 20, 60]))
                while not working.done():
                    self.ask("live")
                working.result()
                self.pause()
                # Pages stay dirty from one pause to the next.
                self.program.do("write_to_mappings")
                self.work(self.random.randrange(6))
                self.pause()

    def in_frozen_rounds(self):
        """All that is durable reaches a synchronous standby, also a change of a page that was dirty already."""
        quiet = 0
        for _ in range(12):
            for _ in range(self.random.choice([1, 3, 8])):
                self.work(self.random.randrange(6))
                self.change_row()
                self.program.do("write_to_mappings")
                self.ask("frozen")
            # The kernel reports none of this.
            self.program.do("write_to_mappings")
            shell(f"sync --file-system {self.source}")
            read = self.ask("frozen")["read"]
            assert read < DATABASE_SIZE, f"a round has read {read} bytes"
            self.ask("commit")
            compare(self.source, "mirror/files")
            quiet += "read" not in self.ask("frozen")
        # Without cachestat, any dirty page may have been written back, so each round reads it again.
        if HAS_CACHESTAT and self.place != "subvolume":
            assert quiet > 6, f"only {quiet} rounds without a write have found no change"
            for _ in range(4):
                self.work(10)
                self.ask("frozen")
                self.program.do("write_to_mappings")
                self.flush()

    def in_unfrozen_rounds(self):
        with concurrent.futures.ThreadPoolExecutor(1) as thread:
            for _ in range(8):
                working = thread.submit(self.work, self.random.choice([5, 20, 60]))
                while not working.done():
                    self.ask("unfrozen")
                working.result()
                shell(f"sync --file-system {self.source}")
                self.ask("unfrozen")
                self.ask("commit")
                compare(self.source, "mirror/files")

    def unfrozen_rounds_are_of_one_moment(self):
        """A program counts in a log, then in a table, and then in the name of a file that goes from folder to folder."""
        folder = f"{self.top}/data/bank"
        confirmed = [0]

        def count():
            for number in range(1, COUNTED + 1):
                for name in "log", "table":
                    with open(f"{folder}/{name}", "r+b", buffering=0) as file:
                        file.write(number.to_bytes(4) * 4 * KB)
                        os.fdatasync(file)
                os.rename(f"{folder}/{(number - 1) % 2}/{number - 1}", f"{folder}/{number % 2}/{number}")
                confirmed[0] = number
                time.sleep(self.random.random() / 100)

        def numbers(name):
            with open(f"mirror/files/bank/{name}", "rb") as file:
                return {int.from_bytes(file.read(4)) for _ in range(4 * KB)}

        shell(f"mkdir -p {folder}/0 {folder}/1; cd {folder}; touch 0/0 table log")
        with concurrent.futures.ThreadPoolExecutor(1) as thread:
            counting = thread.submit(count)
            while not counting.done():
                least = confirmed[0]
                self.ask("unfrozen")
                self.ask("commit")
                names = [int(name) for side in "01" for name in os.listdir(f"mirror/files/bank/{side}")]
                found = [*names, *numbers("table"), *numbers("log")]
                assert len(names) == 1 and len(found) == 3 and least <= found[0] <= found[1] <= found[2] <= found[0] + 1, (least, found)
            counting.result()

    def after_a_restart(self):
        """A new scanner doesn't read a resting file, and finds what was changed without one, even with the same mtime."""
        photo = f"{self.top}/data/photo"
        fill(photo, self.random.randbytes(512 * KB), 512 * KB)
        shell(f"sync --file-system {self.source}; sleep 1.2")
        self.flush()
        times = os.stat(photo)
        with open(photo, "r+b") as file:
            file.write(b"another tag")
        os.utime(photo, ns=(times.st_atime_ns, times.st_mtime_ns))
        self.program.do("write_to_mappings")
        self.work(5)
        assert self.ask("restart")["read"] < DATABASE_SIZE
        self.pause()
        # After a move the files are followed before the scanner exists, so even the database may change.
        self.ask("arrive")
        self.change_row()
        self.program.do("write_to_mappings")
        self.work(20)
        assert self.ask("restart")["read"] < DATABASE_SIZE
        self.pause()
        self.during_live_rounds()

    def growth_into_dirty_folio(self):
        """A truncation doesn't split a large folio that is dirty, which then reaches beyond the end of the file."""
        path = f"{self.top}/data/log"
        folio_size = 512 * KB
        size = 320 * KB
        fill(path, self.random.randbytes(folio_size), folio_size)
        with open(path, "r+b", buffering=0) as file:
            file.truncate(size)
            self.ask("frozen")
            for _ in range(2):
                os.pwrite(file.fileno(), self.random.randbytes(100 * KB), size)
                self.ask("frozen")
            os.fsync(file)
        self.ask("frozen")
        self.ask("commit")
        compare(self.source, "mirror/files")

    def truncation_of_dirty_folio(self):
        """Btrfs writes such a folio back, but cachestat goes on counting it as dirty."""
        folio_size = 256 * KB
        path = f"{self.top}/data/segments"
        with open(path, "wb", buffering=0) as file:
            for start in 0, 4 * folio_size, 8 * folio_size:
                os.pwrite(file.fileno(), self.random.randbytes(folio_size), start)
                self.ask("frozen")
                os.pwrite(file.fileno(), b"confirmed", start)
                # In the thread that has written, the truncation would also report the last writes.
                shell(f"truncate --size {start + folio_size // 2} {path}")
                os.fsync(file)
                self.ask("frozen")
                self.ask("commit")
                compare(self.source, "mirror/files")

    @contextlib.contextmanager
    def stopped(self):
        """Nothing reads the events, and all of them go to the buffer of one CPU."""
        cpus = os.sched_getaffinity(0)
        self.mirror.send_signal(signal.SIGSTOP)
        os.waitpid(self.mirror.pid, os.WUNTRACED)
        os.sched_setaffinity(0, [min(cpus)])
        try:
            yield
        finally:
            os.sched_setaffinity(0, cpus)
            self.mirror.send_signal(signal.SIGCONT)

    @staticmethod
    def flood_with_pages(path):
        with open(path, "ab", buffering=0) as file:
            size = file.tell()
            for _ in range(50):
                for _ in range(160):
                    file.write(bytes(mmap.PAGESIZE))
                file.truncate(size)

    def flood_with_names(self):
        with open("/proc/sys/fs/fanotify/max_queued_events") as limit:
            count = int(limit.read()) + 1
        fill(f"{self.top}/0", b"")
        for number in range(count):
            os.rename(f"{self.top}/{number}", f"{self.top}/{number + 1}")

    def floods(self, noise):
        # Btrfs' transactions name no inode, so they fill both buffers.
        with_names = ["ranges"] if self.place in ("btrfs", "subvolume") else []
        for flood, lost in [
            (lambda: self.flood_with_pages(noise), ["inodes"]),
            (self.flood_with_names, ["names", "inodes", *with_names]),
            (lambda: self.flood_with_pages(self.database), ["inodes", "ranges"]),
        ]:
            self.rest()
            with self.stopped():
                flood()
                self.change_row()
                self.work(20)
            self.pause(lost)
        self.rest()
        self.pause()


def run(executable, place, seeds):
    """Returns how many seeds have failed."""
    failures = 0
    shell(f"mkdir disk; truncate -s 1G image; {PLACES[place]}; touch written/noise", SEED_LIST=" ".join(map(str, seeds)))
    for seed in seeds:
        began = time.monotonic()
        with contextlib.closing(Scenario(executable, place, seed)) as scenario:
            try:
                scenario.each_operation_alone()
                scenario.during_live_rounds()
                scenario.floods("written/noise")
                scenario.in_frozen_rounds()
                scenario.growth_into_dirty_folio()
                scenario.truncation_of_dirty_folio()
                # Elsewhere there are always changes, so each round needs a freeze.
                if HAS_CACHESTAT and place != "subvolume":
                    scenario.in_unfrozen_rounds()
                    scenario.unfrozen_rounds_are_of_one_moment()
                    scenario.after_a_restart()
                print(f"✓ {place}, seed {seed}: {len(scenario.take_times)} pauses, "
                      f"{len(scenario.program.succeeded)} kinds of operations, events taken in "
                      f"{statistics.median(scenario.take_times):.2f} ms ({time.monotonic() - began:.0f} s)", flush=True)
            except (AssertionError, OSError):
                failures += 1
                print(f"✗ {place}: FROM={seed} {sys.argv[0]} {sys.argv[1]} {place}\n{traceback.format_exc()}"
                      f"The last steps: {', '.join(scenario.program.history[-40:])}", flush=True)
    return failures


def main():
    if len(sys.argv) < 2 or not set(sys.argv[2:]) <= set(PLACES) or os.geteuid() != 0:
        sys.exit(f"{__doc__}Places: {' '.join(PLACES)}")
    executable = [*os.environ.get("MIRROR_PREFIX", "").split(), os.path.abspath(sys.argv[1])]
    executable[0] = os.path.abspath(executable[0])
    first = int(os.environ.get("FROM") or 1)
    seeds = range(first, first + int(os.environ.get("SEEDS") or 1))
    # All mounts and loop devices end with this process.
    call(libc.unshare, CLONE_NEWNS)
    shell("mount --make-rprivate /; [ -d /sys/kernel/tracing/events ] || mount -t tracefs tracefs /sys/kernel/tracing")
    failures = 0
    for place in sys.argv[2:] or PLACES:
        with tempfile.TemporaryDirectory() as work:
            # The mirror needs extended attributes, which tmpfs lacks in older kernels.
            shell(f"cd {work}; mkdir work; mount -t tmpfs tmpfs work; cd work; mkdir mirror; truncate -s 1G mirror.image;"
                  "mkfs.ext4 -q -O ^has_journal mirror.image; mount -o loop mirror.image mirror")
            os.chdir(f"{work}/work")
            try:
                failures += run(executable, place, seeds)
            finally:
                os.chdir("/")
                shell(f"umount -l {work}/work")
    sys.exit(1 if failures else 0)


if __name__ == "__main__":
    main()

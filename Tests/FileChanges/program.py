"""A program that does everything to files that programs can, chosen by a seed."""
import contextlib
import ctypes
import errno
import fcntl
import mmap
import os
import random
import re
import shutil
import stat
import struct

KB = 1024
# Whole pages and blocks on all kernels.
UNIT = 16 * KB
LARGEST = 1024 * KB
# The most files with ranges of their own, so that all together are smaller than the database.
LARGE_FILES = 5
KEEP_SIZE, PUNCH_HOLE, COLLAPSE_RANGE, ZERO_RANGE, INSERT_RANGE, UNSHARE_RANGE = 0x01, 0x02, 0x08, 0x10, 0x20, 0x40
FICLONE, FICLONERANGE, EXT4_IOC_MOVE_EXT, XFS_IOC_EXCHANGE_RANGE = 0x40049409, 0x4020940D, 0xC028660F, 0x40285881
AT_FDCWD, AT_EMPTY_PATH, RENAME_EXCHANGE, IOCB_CMD_PWRITE = -100, 0x1000, 2, 1
IO_SETUP, IO_DESTROY, IO_SUBMIT, IO_GETEVENTS = (0, 1, 2, 4) if os.uname().machine == "aarch64" else (206, 207, 209, 208)
# The file system can't do it, or the seed has chosen something impossible, such as to move a folder into itself.
REFUSALS = {errno.EOPNOTSUPP, errno.ENOTTY, errno.EINVAL, errno.EXDEV, errno.EEXIST, errno.ENOTEMPTY, errno.EISDIR,
            errno.ENOTDIR, errno.ENODATA, errno.EBUSY}
KERNEL = tuple(int(number) for number in re.findall(r"\d+", os.uname().release)[:2])
# If zeroing makes a file longer there, ext4 goes on showing the old bytes of its last block, while the disk has zeros.
ZEROING_LEAVES_OLD_BYTES = KERNEL == (7, 2)

libc = ctypes.CDLL(None, use_errno=True)
OPERATIONS = {}


def operation(function):
    OPERATIONS[function.__name__] = function
    return function


def call(function, *arguments):
    if function(*(ctypes.c_long(value) if isinstance(value, int) else value for value in arguments)) < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))


def fill(path, content, piece=UNIT):
    """Writes in pieces. One large write would make one large folio, and each event would cover the whole file."""
    with open(path, "wb", buffering=0) as file:
        file.writelines(content[start:start + piece] for start in range(0, len(content), piece))


class Program:
    """It works in `folder`, and has some files in `outside`, which is on the same file system."""

    def __init__(self, folder, outside, seed):
        self.folder = folder
        self.outside = outside
        self.random = random.Random(seed)
        self.history = []
        self.succeeded = set()
        self.mappings = []
        self.opened = []
        self.context = ctypes.c_ulong()
        call(libc.syscall, IO_SETUP, 1, ctypes.byref(self.context))

    def close(self):
        for mapping in self.mappings:
            mapping.close()
        call(libc.syscall, IO_DESTROY, self.context)

    def do(self, name=None):
        name = name or self.random.choice(list(OPERATIONS))
        self.history.append(name)
        try:
            OPERATIONS[name](self)
            self.succeeded.add(name)
        except OSError as error:
            if error.errno not in REFUSALS:
                raise
            # A call that fails may have set the mtime, and the kernel has no event for that.
            for file in self.opened:
                os.utime(file)
        finally:
            while self.opened:
                os.close(self.opened.pop())

    def paths(self, is_wanted=lambda status: True):
        found = [f"{top}/{name}" for top, folders, files in os.walk(self.folder) for name in folders + files]
        return sorted(path for path in found if is_wanted(os.lstat(path)))

    def choose(self, paths):
        path = self.random.choice(paths) if paths else self.create()
        self.history[-1] += " " + path.removeprefix(self.folder)
        return path

    def large_files(self):
        return self.paths(lambda status: status.st_size > LARGEST // 4)

    def file(self):
        if self.random.random() < 0.8 or len(self.large_files()) > LARGE_FILES:
            return self.choose(self.large_files())
        return self.choose(self.paths(lambda status: stat.S_ISREG(status.st_mode)))

    def some_folder(self):
        return self.random.choice([self.folder, *self.paths(lambda status: stat.S_ISDIR(status.st_mode))])

    def file_or_folder(self):
        return self.random.choice([self.file, self.some_folder])()

    def name(self):
        """Few names, so that they are often used again."""
        return f"{self.some_folder()}/{self.random.choice('abcdefgh')}"

    def unused_name(self):
        path = self.name()
        while os.path.lexists(path):
            path += "x"
        return path

    def open(self, flags=0, path=None):
        file = os.open(path or self.file(), os.O_RDWR | flags)
        self.opened.append(file)
        return file

    def span(self, file, unit=None):
        """An offset in the file, and a length."""
        unit = unit or self.random.choice([1, UNIT])
        offset = self.random.randrange(min(os.fstat(file).st_size, LARGEST) + 1) // unit * unit
        length = self.random.randint(1, 4 * UNIT // unit) * unit
        self.history[-1] += f" {offset}+{length}"
        return offset, length

    def allocate(self, mode, unit=None):
        file = self.open()
        call(libc.fallocate, file, mode, *self.span(file, unit))

    def aligned(self, length):
        buffer = mmap.mmap(-1, length)
        buffer.write(self.random.randbytes(length))
        return buffer

    @operation
    def create(self):
        path = self.unused_name()
        sizes = [LARGEST, LARGEST - 999] if len(self.large_files()) < LARGE_FILES - 1 else [0, 70, 3000, 40000]
        fill(path, self.random.randbytes(self.random.choice(sizes)), self.random.choice([4 * KB, UNIT, 8 * UNIT]))
        return path

    @operation
    def write(self, path=None):
        file = self.open(path=path)
        offset, length = self.span(file)
        os.pwrite(file, self.random.randbytes(length), offset)

    @operation
    def append(self):
        os.write(self.open(os.O_APPEND), self.random.randbytes(self.random.randrange(9000)))

    @operation
    def write_and_restore_time(self):
        path = self.file()
        before = os.stat(path)
        self.write(path)
        os.utime(path, ns=(before.st_atime_ns, before.st_mtime_ns))

    @operation
    def map(self):
        file = self.open()
        if os.fstat(file).st_size:
            self.mappings = [*self.mappings[-3:], mmap.mmap(file, 0)]
        self.write_to_mappings()

    @operation
    def write_to_mappings(self):
        """Also to the same page again and again, which may still be dirty."""
        for mapping in self.mappings:
            if size := min(len(mapping), mapping.size()):
                mapping[self.random.choice([size - 1, self.random.randrange(size)])] ^= self.random.randint(1, 255)

    @operation
    def write_directly(self):
        file = self.open(os.O_DIRECT)
        offset, length = self.span(file, UNIT)
        os.pwrite(file, self.aligned(length), offset)

    @operation
    def write_asynchronously(self):
        file = self.open(os.O_DIRECT)
        offset, length = self.span(file, UNIT)
        buffer = self.aligned(length)
        address = ctypes.addressof(ctypes.c_char.from_buffer(buffer))
        request = ctypes.c_char_p(struct.pack("16xH2xIQQq16x", IOCB_CMD_PWRITE, file, address, length, offset))
        call(libc.syscall, IO_SUBMIT, self.context, 1, ctypes.byref(request))
        call(libc.syscall, IO_GETEVENTS, self.context, 1, 1, ctypes.create_string_buffer(32), None)

    @operation
    def resize(self):
        file = self.open()
        os.ftruncate(file, sum(self.span(file)))

    @operation
    def truncate_and_grow(self):
        file = self.open()
        size = os.fstat(file).st_size
        os.ftruncate(file, self.span(file)[0])
        os.ftruncate(file, size)

    @operation
    def rewrite(self):
        path = self.file()
        size = min(os.stat(path).st_size, LARGEST)
        os.pwrite(self.open(os.O_TRUNC, path), self.random.randbytes(size - size // 5), size // 5)

    @operation
    def punch(self):
        self.allocate(PUNCH_HOLE | KEEP_SIZE)

    @operation
    def zero(self):
        self.allocate(ZERO_RANGE | KEEP_SIZE if ZEROING_LEAVES_OLD_BYTES else ZERO_RANGE)

    @operation
    def reserve(self):
        self.allocate(self.random.choice([0, KEEP_SIZE, UNSHARE_RANGE]))

    @operation
    def collapse(self):
        self.allocate(COLLAPSE_RANGE, UNIT)

    @operation
    def insert(self):
        self.allocate(INSERT_RANGE, UNIT)

    def two_spans(self, unit):
        source = self.open()
        target = self.open()
        return source, self.span(source, unit)[0], target, *self.span(target, unit)

    @operation
    def clone_range(self):
        source, start, target, offset, length = self.two_spans(UNIT)
        fcntl.ioctl(target, FICLONERANGE, struct.pack("qQQQ", source, start, length, offset))

    @operation
    def clone_file(self):
        fcntl.ioctl(self.open(), FICLONE, self.open())

    @operation
    def copy_range(self):
        source, start, target, offset, length = self.two_spans(self.random.choice([1, UNIT]))
        os.copy_file_range(source, target, length, start, offset)

    @operation
    def exchange_ranges(self):
        source, start, target, offset, length = self.two_spans(UNIT)
        fcntl.ioctl(target, XFS_IOC_EXCHANGE_RANGE, struct.pack("i4xQQQ8x", source, start, offset, length))

    @operation
    def defragment(self):
        source = self.open()
        offset, length = self.span(source, UNIT)
        donor = self.open(os.O_TMPFILE, self.outside)
        os.posix_fallocate(donor, offset, length)
        block = os.fstatvfs(source).f_bsize
        request = struct.pack("4xIQQQ8x", donor, offset // block, offset // block, length // block)
        fcntl.ioctl(source, EXT4_IOC_MOVE_EXT, request)

    @operation
    def drop_from_cache(self):
        file = self.open()
        os.fsync(file)
        os.posix_fadvise(file, 0, 0, os.POSIX_FADV_DONTNEED)

    @operation
    def make_folder(self):
        os.mkdir(self.name())

    @operation
    def make_special_file(self):
        self.random.choice([os.mkfifo, lambda path: os.symlink(str(self.random.random()), path)])(self.name())

    @operation
    def remove(self):
        path = self.choose(self.paths())
        (shutil.rmtree if os.path.isdir(path) else os.unlink)(path)

    @operation
    def rename(self):
        os.rename(self.choose(self.paths()), self.choose([self.name()]))

    @operation
    def rename_folder(self):
        os.rename(self.choose([self.some_folder()]), self.choose([self.name()]))

    @operation
    def exchange_names(self):
        one, other = (self.choose(self.paths()).encode() for _ in range(2))
        call(libc.renameat2, AT_FDCWD, one, AT_FDCWD, other, RENAME_EXCHANGE)

    @operation
    def replace(self):
        path = self.file()
        shutil.copyfile(path, f"{path}.new")
        self.write(f"{path}.new")
        os.rename(f"{path}.new", path)

    @operation
    def remove_and_create(self):
        """The new file often gets the same inode."""
        path = self.file()
        size = os.stat(path).st_size
        os.unlink(path)
        fill(path, self.random.randbytes(size * 4 // 5))
        os.truncate(path, size)

    @operation
    def link(self):
        os.link(self.file(), self.choose([self.name()]))

    @operation
    def link_unnamed_file(self):
        file = self.open(os.O_TMPFILE, self.folder)
        os.write(file, self.random.randbytes(5000))
        call(libc.linkat, file, b"", AT_FDCWD, self.name().encode(), AT_EMPTY_PATH)

    @operation
    def link_outside(self):
        with contextlib.suppress(FileNotFoundError):
            os.unlink(f"{self.outside}/link")
        os.link(self.file(), f"{self.outside}/link")

    @operation
    def change_outside(self):
        if not os.path.exists(f"{self.outside}/link"):
            self.link_outside()
        self.random.choice([self.write, self.change_mode])(f"{self.outside}/link")

    @operation
    def move_out_or_back(self):
        away = f"{self.outside}/away"
        if os.path.isfile(away):
            self.write(away)
        if os.path.lexists(away):
            os.rename(away, self.choose([self.unused_name()]))
        else:
            os.rename(self.choose(self.paths()), away)

    @operation
    def change_mode(self, path=None):
        os.chmod(path or self.file_or_folder(), self.random.randrange(0o10000))

    @operation
    def change_owner(self):
        os.lchown(self.choose(self.paths()), self.random.randrange(9), self.random.randrange(9))

    @operation
    def change_time(self):
        os.utime(self.choose(self.paths()), ns=(0, self.random.randrange(10**18)), follow_symlinks=False)

    @operation
    def change_extended_attribute(self):
        path = self.file_or_folder()
        if "user.a" in os.listxattr(path) and self.random.random() < 0.5:
            os.removexattr(path, "user.a")
        else:
            os.setxattr(path, "user.a", self.random.randbytes(self.random.randrange(300)))

import CFileSystem
import Glibc
import Runtime

/// Changes a file in each way that has its own event, and checks that the bytes are reported.
///
/// The file has no name, so no program can find it, and it vanishes with the process.
struct EventSelfTest {
    private struct EventsLost: Error {}

    private static let attempts = 4
    /// The file's size in units.
    private static let size: Int64 = 32

    private let observer: FileSystemObserver
    private let subscription: Int
    private let file: OpenFile
    private let inode: UInt64
    /// Bytes: whole pages and whole blocks.
    private let unit: Int64

    static func run(_ observer: FileSystemObserver, _ subscription: Int, near folder: OpenFile) throws {
        for _ in 0..<attempts {
            let file = try unnamedFile(near: folder)
            let inode = UInt64(try file.status().st_ino)
            let unit = Int64(max(FileSystem.pageSize, observer.system.blockSize))
            let test = Self(observer: observer, subscription: subscription, file: file, inode: inode, unit: unit)
            observer.follow(inode, for: subscription)
            defer { observer.forget(inode, for: subscription) }
            // Until then, a flood would have the whole file reported, and that proves nothing.
            observer.waitForCover()
            do {
                try test.proveWrites()
                try test.proveExtents()
                try test.proveAttributes()
                return try test.proveDirectWrite()
            } catch is EventsLost {}
        }
        throw EventsUnavailable("the disk was too busy for the self-test")
    }

    /// If possible it belongs to the folder above, because an app's inotify hears even of files without names.
    private static func unnamedFile(near folder: OpenFile) throws -> OpenFile {
        func make(in path: String) throws -> OpenFile {
            let flags = fs_open_unnamed | O_RDWR | O_EXCL | O_CLOEXEC
            return try OpenFile(openat(folder.descriptor, path, flags, 0o600), "the self-test's file")
        }
        if let file = try? make(in: ".."), try file.status().st_dev == folder.status().st_dev { return file }
        return try make(in: ".")
    }

    private func proveWrites() throws {
        let bytes = [UInt8](repeating: 1, count: Int(Self.size * unit))
        try prove("a large write", 0..<Self.size) { pwrite(file.descriptor, bytes, bytes.count, 0) }
        try prove("a write", 3..<4) { pwrite(file.descriptor, bytes, Int(unit), Int(3 * unit)) }
        guard let mapped = mmap(nil, Int(unit), PROT_READ | PROT_WRITE, MAP_SHARED, file.descriptor, Int(5 * unit)),
            mapped != MAP_FAILED
        else { throw FileError("map", "the self-test's file") }
        defer { munmap(mapped, Int(unit)) }
        // The second time shows that a writeback protects the page again. The kernel stores the bytes for us, because
        // on a full disk our own store would end the process with SIGBUS.
        let zeros = try OpenFile(open("/dev/zero", O_RDONLY | O_CLOEXEC), "/dev/zero")
        for _ in 0..<2 { try prove("a write through mmap", 5..<6) { read(zeros.descriptor, mapped, Int(unit)) } }
    }

    /// It comes last, because older kernels then report the whole file for a while.
    private func proveDirectWrite() throws {
        let aligned = UnsafeMutableRawPointer.allocate(byteCount: Int(unit), alignment: Int(unit))
        defer { aligned.deallocate() }
        aligned.initializeMemory(as: UInt8.self, repeating: 2, count: Int(unit))
        try prove("a write with O_DIRECT", 7..<8) {
            _ = fcntl(file.descriptor, F_SETFL, fs_open_direct)
            return pwrite(file.descriptor, aligned, Int(unit), Int(7 * unit))
        }
    }

    private func proveExtents() throws {
        func allocate(_ mode: Int32, at start: Int64) -> Int {
            Int(fs_fallocate(file.descriptor, mode, start * unit, 3 * unit))
        }
        try prove("a hole", 9..<12) { allocate(FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, at: 9) }
        try prove("a zeroed range", 13..<16) { allocate(FALLOC_FL_ZERO_RANGE, at: 13) }
        try prove("a clone", 17..<20) { Int(fs_clone_range(file.descriptor, 0, file.descriptor, 17 * unit, 3 * unit)) }
        try prove("an inserted range", 21..<Self.size) { allocate(FALLOC_FL_INSERT_RANGE, at: 21) }
        try prove("a collapsed range", 21..<Self.size) { allocate(FALLOC_FL_COLLAPSE_RANGE, at: 21) }
        try prove("a truncation", 25..<Self.size) { Int(ftruncate(file.descriptor, Int(25 * unit))) }
    }

    /// Names come the same way. fanotify is a stable interface, but the layout of its file handles is not.
    private func proveAttributes() throws {
        guard observer.reportsNames else { return }
        try settle()
        try file.check("change", fchmod(file.descriptor, 0o700))
        guard let inodes = observer.take(for: subscription).inodes else { throw EventsLost() }
        guard inodes.contains(inode) else { throw unreported("a change of attributes") }
    }

    /// - Parameter change: returns the result of a system call. What the file system can't do needs no event.
    private func prove(_ what: String, _ units: Range<Int64>, _ change: () -> Int) throws {
        try settle()
        guard change() >= 0 else {
            if errno == ENOTSUP { return }
            throw FileError("try", "\(what) in the self-test")
        }
        guard let ranges = observer.take(for: subscription).ranges else { throw EventsLost() }
        let reported = ranges[inode] ?? []
        let bytes = units.lowerBound * unit..<units.upperBound * unit
        guard reported.contains(where: { bytes.clamped(to: $0) == bytes }) else { throw unreported(what) }
    }

    private func settle() throws {
        guard file.waitForWriters(), file.writeBack() else { throw FileError("write", "the self-test's file") }
        _ = observer.take(for: subscription)
    }

    private func unreported(_ what: String) -> EventsUnavailable {
        EventsUnavailable("in the self-test, \(observer.system.kind) has not reported \(what)")
    }
}

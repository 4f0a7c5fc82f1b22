import CLinux
import Glibc
import MigratorCore
import Runtime

/// Writes large amounts no faster than the disk takes them, and makes them durable without waiting for other programs.
///
/// Unpaced, the kernel collects hundreds of megabytes, and an app's next `fsync` waits behind them on an SD card. One
/// task at a time may use a writer, and all functions block.
public final class PacedWriter {
    /// The bytes that are handed to the disk at once: a tenth of a second for an SD card.
    private static let window = 2 << 20
    /// With more files, one `syncfs` costs a card less than an `fsync` for each.
    private static let fileLimit = 256
    /// Bytes. Larger files leave the page cache, so that a later change writes only its own pages (see `PageCache`).
    private static let cachedSize = 1 << 20

    /// Whether an app is paused until the writes are done. Then they only go to the page cache.
    public var isUrgent = false
    private var waitingBytes = 0
    private var waiting: [OpenFile] = []
    private var underWay: OpenFile?
    private var unsynced: [FileIdentity: OpenFile] = [:]

    public init() {}

    public func write(_ bytes: [UInt8], to file: OpenFile, at offset: Int64) throws {
        try file.write(bytes, at: offset)
        try include(file)
        guard !isUrgent else { return }
        if waiting.last !== file { waiting.append(file) }
        waitingBytes += bytes.count
        guard waitingBytes >= Self.window || waiting.count >= Self.fileLimit / 2 else { return }
        // An error of the disk is reported only once for each open file, so it must not be ignored here.
        try underWay?.syncRange(.waitBefore)
        for file in waiting { try file.syncRange(.write) }
        underWay = file
        waiting = []
        waitingBytes = 0
    }

    /// Has ``flush()`` include a file or folder. All must be on one file system.
    public func include(_ file: @autoclosure () throws -> OpenFile) throws {
        guard unsynced.count <= Self.fileLimit else { return }
        let file = try file()
        let identity = FileIdentity(try file.status())
        if unsynced[identity] == nil { unsynced[identity] = file }
    }

    /// Returns when all is on the disk.
    public func flush() throws {
        if unsynced.count > Self.fileLimit {
            try unsynced.values.first?.syncFileSystem()
        } else {
            // Started together, they share one commit of the file system's journal.
            for file in unsynced.values { try file.syncRange(.write) }
            for file in unsynced.values { try file.check("sync", fsync(file.descriptor)) }
        }
        for file in unsynced.values where try file.status().st_size > Self.cachedSize {
            posix_fadvise(file.descriptor, 0, 0, POSIX_FADV_DONTNEED)
        }
        close()
    }

    /// Closes the files without waiting for the disk.
    public func close() {
        unsynced = [:]
        waiting = []
        waitingBytes = 0
        underWay = nil
    }

    /// Makes a folder that another program has filled durable, with all that is in it. It can also be a single file.
    public static func flush(tree path: String) throws {
        let writer = PacedWriter()
        func include(_ place: FileTree.Place) throws {
            guard writer.unsynced.count <= fileLimit, let kind = try place.status()?.kind else { return }
            if kind == S_IFREG || kind == S_IFDIR { try writer.include(try place.open(O_RDONLY)) }
            if kind == S_IFDIR { for inner in try place.content() { try include(inner) } }
        }
        let top = try OpenFile(open(path, O_RDONLY | O_CLOEXEC), path)
        try writer.include(top)
        if try top.status().kind == S_IFDIR { try include(try FileTree(path).place(.root)) }
        try writer.flush()
    }
}

extension OpenFile {
    /// The flags `SYNC_FILE_RANGE_…` of sync_file_range(2).
    fileprivate struct SyncFlags: OptionSet {
        let rawValue: UInt32

        static let waitBefore = SyncFlags(rawValue: 1)
        static let write = SyncFlags(rawValue: 2)
        static let waitAfter = SyncFlags(rawValue: 4)
    }

    fileprivate func syncRange(_ flags: SyncFlags) throws {
        try check("write", write_back_file_range(descriptor, 0, 0, flags.rawValue))
    }

    /// Makes the file's pages clean. That doesn't make them durable.
    ///
    /// - Returns: whether it has worked.
    func writeBack() -> Bool {
        guard hasOwnPages else { return fdatasync(descriptor) == 0 }
        return (try? syncRange([.waitBefore, .write, .waitAfter])) != nil
    }

    /// On a stacked file system such as overlayfs the pages belong to another inode. `sync_file_range` then succeeds
    /// without cleaning any, and later writes through a mapping would leave no trace.
    private var hasOwnPages: Bool {
        let ext4 = 0xEF53
        let xfs = 0x5846_5342
        let btrfs = 0x9123_683E
        let f2fs = 0xF2F5_2010
        var status = [Int](repeating: 0, count: 32)
        return file_system_status(descriptor, &status) == 0 && [ext4, xfs, btrfs, f2fs].contains(status[0])
    }

    /// Writes all files of its file system to the disk, and so waits for other programs.
    public func syncFileSystem() throws { try check("sync", sync_file_system(descriptor)) }
}

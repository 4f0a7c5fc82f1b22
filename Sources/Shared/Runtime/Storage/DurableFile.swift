import Glibc
import Synchronization

/// A small file that is replaced atomically: after a power failure it has either the old or the new content.
public struct DurableFile: Sendable {
    public let path: String

    private final class WriteLock: Sendable {
        let mutex = Mutex(())
    }

    /// Writers of one path share its draft, so they take turns. A path's hash chooses the lock.
    private static let writeLocks = (0..<251).map { _ in WriteLock() }

    public init(path: String) { self.path = path }

    /// The content, or nil if the file does not exist.
    ///
    /// - Parameters:
    ///   - limit: maximum number of bytes.
    ///   - isChangedInPlace: whether single pages of the file will be written: see ``PageCache``.
    /// - Throws: ``FileError``, with `EFBIG` for a larger file.
    public func read(limit: Int = 64 << 20, isChangedInPlace: Bool = false) throws -> [UInt8]? {
        let file = open(path, O_RDONLY | O_CLOEXEC)
        if file < 0 {
            if errno == ENOENT { return nil }
            throw FileError("read", path)
        }
        defer { close(file) }
        if isChangedInPlace { posix_fadvise(file, 0, 0, POSIX_FADV_RANDOM) }
        var bytes: [UInt8] = []
        var buffer = [UInt8](repeating: 0, count: 65_536)
        while true {
            let count = Glibc.read(file, &buffer, buffer.count)
            if count < 0 {
                if errno == EINTR { continue }
                throw FileError("read", path)
            }
            if count == 0 { return bytes }
            guard bytes.count + count <= limit else { throw FileError("read", path, code: EFBIG) }
            bytes += buffer[..<count]
        }
    }

    /// Replaces the content. It is durable on return: the file is synced, renamed and the folder synced. Only the owner may read
    /// the file. Calls of one process take turns, and the last one wins.
    ///
    /// - Throws: ``FileError``. Then the old content is still there. Only if the sync of the folder failed, a crash may leave
    ///   either.
    public func write(_ bytes: [UInt8]) throws {
        let lock = Self.writeLocks[Int(path.hashValue.magnitude % UInt(Self.writeLocks.count))]
        try lock.mutex.withLock { _ in try replace(by: bytes) }
    }

    private func replace(by bytes: [UInt8]) throws {
        let draft = path + ".new"
        // A draft from before a crash may have other permissions, or may be a link made by an attacker.
        guard unlink(draft) == 0 || errno == ENOENT else { throw FileError("remove", draft) }
        let file = open(draft, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
        guard file >= 0 else { throw FileError("write", draft) }
        do {
            do {
                try Self.writeAll(bytes, to: file, path: draft)
                guard fsync(file) == 0 else { throw FileError("sync", draft) }
            } catch {
                close(file)
                throw error
            }
            guard close(file) == 0 else { throw FileError("close", draft) }
            guard rename(draft, path) == 0 else { throw FileError("rename", draft) }
        } catch {
            // Frees the space on a full disk.
            unlink(draft)
            throw error
        }
        try Self.syncFolder(of: path)
    }

    private static func writeAll(_ bytes: [UInt8], to file: Int32, path: String) throws {
        var written = 0
        while written < bytes.count {
            let count = bytes[written...].withUnsafeBytes { Glibc.write(file, $0.baseAddress, $0.count) }
            if count < 0 {
                if errno == EINTR { continue }
                throw FileError("write", path)
            }
            written += count
        }
    }

    private static func syncFolder(of path: String) throws {
        let folder = path.split(separator: "/", omittingEmptySubsequences: false).dropLast().joined(separator: "/")
        let name = folder.isEmpty ? (path.hasPrefix("/") ? "/" : ".") : folder
        let handle = open(name, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard handle >= 0 else { throw FileError("open", name) }
        defer { close(handle) }
        guard fsync(handle) == 0 else { throw FileError("sync", name) }
    }
}

/// The kernel's cache of files.
///
/// Since Linux 6.16 it keeps pages together that were read or written together, up to 2 MiB, and writes all of them when one changes.
public enum PageCache {
    /// Forgets the pages of a file that are on the disk. Those that are used later come one by one.
    public static func forget(_ path: String) {
        let file = open(path, O_RDONLY | O_CLOEXEC)
        guard file >= 0 else { return }
        posix_fadvise(file, 0, 0, POSIX_FADV_DONTNEED)
        close(file)
    }
}

/// A file operation that failed.
public struct FileError: DiskError, CustomStringConvertible {
    public var path: String
    public var code: Int32
    private var operation: String

    /// - Parameters:
    ///   - operation: a verb: "read", "write".
    ///   - code: the error, by default the current `errno`.
    public init(_ operation: String, _ path: String, code: Int32 = errno) {
        self.operation = operation
        self.path = path
        self.code = code
    }

    public var isDiskFull: Bool { code == ENOSPC || code == EDQUOT }
    public var description: String { "can't \(operation) \(path): \(String(cString: strerror(code)))" }
}

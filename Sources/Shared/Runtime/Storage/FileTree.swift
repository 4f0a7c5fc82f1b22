import CLinux
import Contracts
import Glibc

/// An open file or folder.
public final class OpenFile: Sendable {
    public let descriptor: Int32
    private let path: String

    /// - Parameter descriptor: the result of `open`.
    public init(_ descriptor: Int32, _ path: @autoclosure () -> String) throws {
        let code = errno
        guard descriptor >= 0 else { throw FileError("open", path(), code: code) }
        (self.descriptor, self.path) = (descriptor, path())
    }

    deinit { close(descriptor) }

    public func check(_ operation: String, _ result: Int32) throws {
        guard result == 0 else { throw FileError(operation, path) }
    }

    public func status() throws -> stat {
        var status = stat()
        try check("read", fstat(descriptor, &status))
        return status
    }

    /// - Returns: the number of bytes. It is less than the buffer has room for only at the end of the file.
    public func read(into buffer: UnsafeMutableRawBufferPointer, at offset: Int64) throws -> Int {
        var done = 0
        while done < buffer.count, let start = buffer.baseAddress {
            let count = pread(descriptor, start + done, buffer.count - done, off_t(offset) + done)
            if count == 0 { break }
            guard count > 0 || errno == EINTR else { throw FileError("read", path) }
            done += max(0, count)
        }
        return done
    }

    public func write(_ bytes: [UInt8], at offset: Int64) throws {
        var done = 0
        while done < bytes.count {
            let count = bytes[done...].withUnsafeBytes {
                pwrite(descriptor, $0.baseAddress, $0.count, off_t(offset) + done)
            }
            guard count > 0 || errno == EINTR else { throw FileError("write", path) }
            done += max(0, count)
        }
    }

    /// The entries of a folder that has just been opened.
    public func names() throws -> [[UInt8]] {
        guard let listing = fdopendir(fcntl(descriptor, F_DUPFD_CLOEXEC, 0)) else { throw FileError("read", path) }
        defer { closedir(listing) }
        let nameOffset = MemoryLayout<dirent>.offset(of: \.d_name) ?? 0
        var names: [[UInt8]] = []
        while true {
            errno = 0
            guard let entry = readdir(listing) else { break }
            let start = UnsafeRawPointer(entry) + nameOffset
            let name = UnsafeRawBufferPointer(start: start, count: strlen(start.assumingMemoryBound(to: CChar.self)))
            if !"..".utf8.starts(with: name) { names.append(Array(name)) }
        }
        try check("read", errno == 0 ? 0 : -1)
        return names
    }

    /// Writes the file to the disk. The kernel then forgets its pages, so that a later change writes only its own (see
    /// ``PageCache``).
    public func writeToDisk() throws {
        try check("sync", fsync(descriptor))
        posix_fadvise(descriptor, 0, 0, POSIX_FADV_DONTNEED)
    }
}

extension stat {
    public var kind: mode_t { st_mode & S_IFMT }
}

/// A folder whose content is not trusted: that of an app, or one that another device has sent. No link in it is ever
/// followed.
public final class FileTree {
    /// A name in an open folder.
    public struct Place: Sendable {
        public let folder: OpenFile
        public let name: [CChar]
        public let path: TreePath

        public init(folder: OpenFile, name: [CChar], path: TreePath) {
            self.folder = folder
            self.name = name
            self.path = path
        }

        /// For functions that take no open folder. They must not follow a link at its end.
        var alias: [CChar] { "/proc/self/fd/\(folder.descriptor)/".utf8CString.dropLast() + name }

        public func check(_ operation: String, _ result: Int32) throws {
            let code = errno
            guard result >= 0 else { throw FileError(operation, path.description, code: code) }
        }
    }

    private let root: OpenFile
    /// The folder that was used last. Mostly the next file is in it, too.
    private var last: (path: TreePath, folder: OpenFile)?

    public init(_ path: String) throws { root = try OpenFile(open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC), path) }

    /// Whether a change of a mapped file shows in its timestamp. File systems in memory never notice it.
    public var noticesMappedChanges: Bool {
        var status = [Int](repeating: 0, count: 32)
        let (tmpfs, ramfs) = (0x0102_1994, 0x8584_58F6)
        return file_system_status(root.descriptor, &status) == 0 && ![tmpfs, ramfs].contains(status[0])
    }

    /// Has the next path looked up from the root, because folders may have been renamed.
    public func forgetOpenFolders() { last = nil }

    public func place(_ path: TreePath) throws -> Place {
        let parent = path.parent
        var folder = root
        if let last, last.path == parent {
            folder = last.folder
        } else {
            for name in parent.names {
                folder = try Place(folder: folder, name: name.terminated, path: parent).open(O_RDONLY | O_DIRECTORY)
            }
            last = (parent, folder)
        }
        return Place(folder: folder, name: (path.names.last ?? [0x2E]).terminated, path: path)
    }

    /// All files and folders, each folder before its content. Sockets are of no use without their program.
    ///
    /// - Parameter isLive: whether the app runs. Then what vanishes meanwhile is left out.
    public func list(isLive: Bool, withSockets: Bool = false, _ found: (TreePath, stat) -> Void) throws {
        func visit(_ place: Place, depth: Int) throws {
            guard let status = try place.status(), withSockets || status.kind != S_IFSOCK else { return }
            guard depth <= TreePath.depthLimit else { throw FileError("copy", "\(place.path)", code: ENAMETOOLONG) }
            found(place.path, status)
            guard status.kind == S_IFDIR else { return }
            do { for inner in try place.content() { try visit(inner, depth: depth + 1) } } catch let error as FileError
                where isLive && error.isOfChangedTree
            {}
        }
        last = nil
        try visit(place(.root), depth: 0)
    }

    /// Removes a folder with everything in it, if it exists. Its files may have any names.
    public static func remove(_ path: String) throws {
        guard access(path, F_OK) == 0 else { return }
        try FileTree(path).place(.root).remove()
        guard rmdir(path) == 0 else { throw FileError("remove", path) }
    }
}

extension FileTree.Place {
    /// Nil if nothing is here.
    public func status() throws -> stat? {
        var status = stat()
        let result = fstatat(folder.descriptor, name, &status, AT_SYMLINK_NOFOLLOW)
        if result != 0, errno == ENOENT { return nil }
        try check("read", result)
        return status
    }

    public func open(_ flags: Int32) throws -> OpenFile {
        let always = O_NOFOLLOW | O_NONBLOCK | O_NOCTTY | O_CLOEXEC
        return try OpenFile(openat(folder.descriptor, name, flags | always, 0o600), path.description)
    }

    /// What is in this folder.
    public func content() throws -> [FileTree.Place] {
        let inner = try open(O_RDONLY | O_DIRECTORY)
        return try inner.names().map { FileTree.Place(folder: inner, name: $0.terminated, path: path.appending($0)) }
    }

    /// Removes what is here, with its content. Of the root only the content is removed.
    public func remove() throws {
        guard let status = try status() else { return }
        if status.kind == S_IFDIR { for inner in try content() { try inner.remove() } }
        guard path != .root else { return }
        try check("remove", unlinkat(folder.descriptor, name, status.kind == S_IFDIR ? AT_REMOVEDIR : 0))
    }

    /// Calls `body` with each piece of a regular file, and with its offset.
    public func forEachChunk(_ body: ([UInt8], Int64) throws -> Void) throws {
        let file = try open(O_RDONLY)
        var buffer = [UInt8](repeating: 0, count: min(1 << 20, Int(try file.status().st_size)))
        var offset: Int64 = 0
        while case let count = try buffer.withUnsafeMutableBytes({ try file.read(into: $0, at: offset) }), count > 0 {
            try body(Array(buffer[..<count]), offset)
            offset += Int64(count)
        }
    }

    public func linkTarget() throws -> [UInt8] {
        var target = [CChar](repeating: 0, count: 4_095)
        let count = readlinkat(folder.descriptor, name, &target, target.count)
        try check("read", Int32(count))
        return target.prefix(count).map { UInt8(truncatingIfNeeded: $0) }
    }

    public func attributes(_ status: stat) throws -> FileAttributes {
        let extended = try extendedNames().sorted { $0.lexicographicallyPrecedes($1) }.map { name in
            FileAttributes.Extended(name: name, value: try bytes { lgetxattr(alias, name.terminated, $0, $1) })
        }
        // They are read by name. Those of a file that has taken the name may be invalid for this kind of file.
        guard try extended.isEmpty || self.status().map(FileIdentity.init) == FileIdentity(status) else {
            throw FileError("read the attributes of", path.description, code: ENOENT)
        }
        return FileAttributes(
            mode: status.st_mode & 0o7777, owner: status.st_uid, group: status.st_gid,
            seconds: Int64(status.st_mtim.tv_sec), nanoseconds: UInt32(status.st_mtim.tv_nsec), extended: extended)
    }

    /// The order matters: a new owner clears capabilities and the bit set-user-ID.
    public func set(_ attributes: FileAttributes) throws {
        let operation = "set the attributes of"
        try check(operation, fchownat(folder.descriptor, name, attributes.owner, attributes.group, AT_SYMLINK_NOFOLLOW))
        for old in try extendedNames() where !attributes.extended.contains(where: { $0.name == old }) {
            // It fails for the label that a security module gives each file.
            lremovexattr(alias, old.terminated)
        }
        for attribute in attributes.extended {
            let result = lsetxattr(alias, attribute.name.terminated, attribute.value, attribute.value.count, 0)
            // This file system may not know its kind.
            if result != 0, errno != ENOTSUP { try check(operation, result) }
        }
        if try status()?.kind != S_IFLNK {
            try check(operation, fchmodat(folder.descriptor, name, attributes.mode & 0o7777, 0))
        }
        let time = timespec(tv_sec: Int(attributes.seconds), tv_nsec: Int(attributes.nanoseconds))
        try check(operation, utimensat(folder.descriptor, name, [time, time], AT_SYMLINK_NOFOLLOW))
    }

    private func extendedNames() throws -> [[UInt8]] {
        try bytes { llistxattr(alias, $0?.assumingMemoryBound(to: CChar.self), $1) }.split(separator: 0).map(Array.init)
    }

    /// The result of a function that tells its size when it gets no buffer.
    private func bytes(_ read: (UnsafeMutableRawPointer?, Int) -> Int) throws -> [UInt8] {
        let size = read(nil, 0)
        if size == 0 || size < 0 && errno == ENOTSUP { return [] }
        try check("read the attributes of", Int32(size))
        var bytes = [UInt8](repeating: 0, count: size)
        let count = bytes.withUnsafeMutableBytes { read($0.baseAddress, size) }
        try check("read the attributes of", Int32(count))
        return Array(bytes.prefix(count))
    }
}

extension FileError {
    /// Whether a file, one of its folders or an extended attribute was removed or replaced.
    public var isOfChangedTree: Bool { [ENOENT, ENOTDIR, ELOOP, ENXIO, ENODATA, ERANGE].contains(code) }
}

extension Collection<UInt8> {
    /// As a string of C.
    public var terminated: [CChar] { map { CChar(truncatingIfNeeded: $0) } + [0] }
}

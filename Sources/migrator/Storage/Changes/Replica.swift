import Contracts
import Glibc
import MigratorCore
import Runtime

/// A folder that follows a stream of `FileChange`. One task at a time may use it, and all functions block.
///
/// Its staging folder has a hard link for each numbered file. A replica that is *staged* must stay a whole snapshot at
/// all times: new files are written in the staging folder, and all other changes wait there in a log until ``apply``.
/// Otherwise each change is made at once, so that nothing is written twice and an interrupted stream is not in vain.
public final class Replica: @unchecked Sendable {
    public let files: String
    public let isStaged: Bool
    public let writer = PacedWriter()

    private let staging: String
    private var frames = FrameReader<FileChange>()
    private var last: (number: UInt32, file: OpenFile)?

    private var logPath: String { "\(staging)/log" }
    /// Whether changes wait to be applied.
    public var hasLog: Bool { access(logPath, F_OK) == 0 }

    /// - Parameter staging: on the same mount as `files`; by default beside it.
    public init(_ files: String, staging: String? = nil, isStaged: Bool) {
        self.files = files
        self.staging = staging ?? files + ".staged"
        self.isStaged = isStaged
    }

    /// Forgets the numbers of files, and the changes that were not applied.
    public func removeStaging() throws {
        last = nil
        try FileTree.remove(staging)
    }

    /// Prepares for a stream.
    public func begin() throws {
        try removeStaging()
        frames = FrameReader()
        try Folder.make(files)
        try Folder.make(staging)
        if isStaged { try append([]) }
    }

    /// Takes the next bytes of the stream.
    ///
    /// - Throws: `Problem` if they make no sense, or the disk is full.
    public func receive(_ bytes: [UInt8]) throws { try Self.rejectingNonsense { try receive(try frames.read(bytes)) } }

    public func receive(_ changes: some Sequence<FileChange>) throws {
        try Self.rejectingNonsense {
            let tree = try FileTree(files)
            var later: [UInt8] = []
            for change in changes {
                if try mustWait(change) { later += change.framed } else { try make(change, in: tree) }
            }
            if !later.isEmpty { try append(later) }
        }
    }

    /// Checks that the stream hasn't ended within a change. A program can't be run while it is open for writing, so
    /// this also closes the last file.
    public func endRound() throws {
        last = nil
        try Self.rejectingNonsense { try frames.finish() }
    }

    /// Returns when all that has arrived is on the disk.
    public func flush() throws {
        if isStaged, hasLog { try writer.include(try OpenFile(Glibc.open(staging, O_RDONLY | O_CLOEXEC), staging)) }
        try writer.flush()
    }

    /// Makes the changes of the log. It can be repeated, wherever it was interrupted.
    ///
    /// - Parameters:
    ///   - isRepeated: whether it may have begun before. A change can then find its path removed or replaced by a
    ///     later one, and is skipped.
    ///   - step: is called before each change.
    /// - Throws: `Problem` if they make no sense, or the disk is full.
    public func apply(isRepeated: Bool = false, before step: () throws -> Void = {}) throws {
        try Folder.make(files)
        let tree = try FileTree(files)
        let log = try OpenFile(Glibc.open(logPath, O_RDONLY | O_CLOEXEC), logPath)
        let size = Int(try log.status().st_size)
        var buffer = [UInt8](repeating: 0, count: min(size, BlockHasher.chunkSize))
        frames = FrameReader()
        try Self.rejectingNonsense {
            for offset in stride(from: 0, to: Int64(size), by: BlockHasher.chunkSize) {
                let count = try buffer.withUnsafeMutableBytes { try log.read(into: $0, at: offset) }
                try Folder.checkRoom(files, for: "a replica")
                for change in try frames.read(Array(buffer[..<count])) {
                    try step()
                    if isRepeated { try makeAgain(change, in: tree) } else { try make(change, in: tree) }
                }
            }
        }
        try endRound()
    }

    /// Copies a folder that nobody writes to into an empty one, durably.
    public static func copy(_ source: String, to files: String) throws {
        var options = ChangeScanner.Options()
        options.usesKernelEvents = false
        let scanner = try ChangeScanner(source, options: options)
        let replica = Replica(files, staging: files + ".poise-staged", isStaged: false)
        try replica.begin()
        try scanner.begin(isLive: false)
        while !scanner.isFinished { try replica.receive(try scanner.next()) }
        try replica.removeStaging()
        try replica.flush()
    }

    private func mustWait(_ change: FileChange) throws -> Bool {
        guard isStaged else { return false }
        switch change {
        case .open: return false
        case .write(let number, _, _), .resize(let number, _): return try open(number).status().st_nlink > 1
        case .close: throw ByteCodingError.invalid(what: "a staged change", value: "the end of a file's number")
        default: return true
        }
    }

    private func append(_ bytes: [UInt8]) throws {
        let log = try OpenFile(Glibc.open(logPath, O_WRONLY | O_CREAT | O_CLOEXEC, 0o600), logPath)
        try writer.write(bytes, to: log, at: Int64(try log.status().st_size))
    }

    @discardableResult
    private func open(_ number: UInt32, _ flags: Int32 = 0) throws -> OpenFile {
        if let last, last.number == number, flags == 0 { return last.file }
        let name = "\(staging)/\(number)"
        let file = try OpenFile(Glibc.open(name, O_WRONLY | O_CLOEXEC | O_NOFOLLOW | flags, 0o600), name)
        last = (number, file)
        // Not the descriptor for writing, which would keep an app from running this file until it is flushed.
        try writer.include(try OpenFile(Glibc.open(name, O_RDONLY | O_CLOEXEC | O_NOFOLLOW), name))
        return file
    }

    private func makeAgain(_ change: FileChange, in tree: FileTree) throws {
        switch change {
        case .write(let number, _, _), .resize(let number, _), .file(_, let number): try open(number)
        default: break
        }
        // The attributes of a file may not fit the link that has taken its place.
        do { try make(change, in: tree) } catch let error as FileError
            where error.isOfChangedTree || [EPERM, EACCES].contains(error.code)
        {}
    }

    private func make(_ change: FileChange, in tree: FileTree) throws {
        func emptied(_ path: TreePath) throws -> FileTree.Place {
            let place = try tree.place(path)
            try place.remove()
            return place
        }
        switch change {
        case .open(let number, nil): try open(number, O_CREAT | O_EXCL)
        case .open(let number, let earlier?):
            guard let place = try? tree.place(earlier), try place.status()?.kind == S_IFREG else {
                throw Problem(409, "unknown-copy", "the earlier replica on this device lacks \(earlier)")
            }
            try place.check("link", linkat(place.folder.descriptor, place.name, AT_FDCWD, "\(staging)/\(number)", 0))
        case .close(let number):
            last = nil
            guard unlink("\(staging)/\(number)") == 0 else { throw FileError("remove", "\(staging)/\(number)") }
        case .write(let number, let offset, let bytes): try writer.write(bytes, to: try open(number), at: offset)
        case .resize(let number, let size):
            let file = try open(number)
            try file.check("resize", ftruncate(file.descriptor, off_t(size)))
        case .remove(let path): _ = try emptied(path)
        case .attributes(let path, let attributes):
            let place = try tree.place(path)
            try place.set(attributes)
            if [S_IFDIR, S_IFREG].contains(try place.status()?.kind) { try writer.include(try place.open(O_RDONLY)) }
        case .folder(let path):
            guard try tree.place(path).status()?.kind != S_IFDIR else { return }
            let place = try emptied(path)
            try place.check("make", mkdirat(place.folder.descriptor, place.name, 0o700))
        case .file(let path, let number):
            guard try tree.place(path).status()?.st_ino != open(number).status().st_ino else { return }
            let place = try emptied(path)
            try place.check("link", linkat(AT_FDCWD, "\(staging)/\(number)", place.folder.descriptor, place.name, 0))
        case .link(let path, let target):
            let place = try emptied(path)
            try place.check("make", symlinkat(target.terminated, place.folder.descriptor, place.name))
        case .node(let path, let mode, let device):
            guard [S_IFIFO, S_IFCHR, S_IFBLK].contains(mode & S_IFMT) else {
                throw FileError("make", path.description, code: EINVAL)
            }
            let place = try emptied(path)
            try place.check("make", mknodat(place.folder.descriptor, place.name, mode & S_IFMT, dev_t(device)))
        }
    }

    /// Tells errors that would come again from those of this device.
    private static func rejectingNonsense(_ body: () throws -> Void) throws {
        let lasting = [
            ENOENT, ENOTDIR, ELOOP, EEXIST, EINVAL, EPERM, EFBIG, EMLINK, ERANGE, E2BIG, EACCES, ENAMETOOLONG,
        ]
        do { try body() } catch let error as FileError where error.isDiskFull {
            throw Problem(507, "disk-full", "there is no room for the replica: \(error)")
        } catch let error
            where error is ByteCodingError || (error as? FileError).map({ lasting.contains($0.code) }) == true
        {
            throw Problem(400, "invalid-changes", "the changes of the files can't be made: \(error)")
        }
    }
}

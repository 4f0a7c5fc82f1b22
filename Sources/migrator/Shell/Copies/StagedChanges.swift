import Contracts
import Glibc
import MigratorCore
import MigratorStorage
import Runtime

/// The changes of one part of a copy, from their arrival until they are made. One task at a time may use it, and all functions block.
///
/// Its folder has a name for each numbered file (see ``FileChange``). New files are written there at once. Those of the earlier copy are hard
/// links, and their blocks wait in a log with all other changes. So the earlier copy stays as it is until ``apply()``.
final class StagedChanges: @unchecked Sendable {
    /// With more files it is faster to write all files of the device to the disk.
    private static let syncLimit = 256

    private let path: String
    /// The folder of the copy.
    private let files: String
    private let isDurable: Bool
    private var reader = FileChangeReader()
    private var last: (number: UInt32, file: OpenFile)?

    private var logPath: String { "\(path)/log" }
    var exists: Bool { access(logPath, F_OK) == 0 }

    /// - Parameter isDurable: whether the copy must outlast a power cut.
    init(for files: String, isDurable: Bool = true) {
        (self.files, self.isDurable) = (files, isDurable)
        path = files + ".staged"
    }

    func remove() throws { try Folder.remove(path) }

    /// - Parameter isWhole: whether nothing of the earlier copy stays.
    func begin(isWhole: Bool) throws {
        try remove()
        try Folder.make(path)
        try append(isWhole ? FileChange.remove(.root).framed : [])
    }

    /// Takes the next bytes of an upload.
    ///
    /// - Throws: `Problem` if they make no sense.
    func receive(_ bytes: [UInt8]) throws {
        var later: [UInt8] = []
        try Self.rejectingNonsense {
            var tree: FileTree?
            for change in try reader.read(bytes) {
                switch change {
                case .open(let number, nil): _ = try open(number, O_CREAT | O_EXCL)
                case .open(let number, let earlier?):
                    do { try link(earlier, as: number, &tree) } catch let error as FileError where error.isOfChangedTree
                    {
                        throw Problem(409, "unknown-copy", "the earlier copy on this device lacks \(earlier)")
                    }
                case .write(let number, _, _) where try isNew(number), .resize(let number, _) where try isNew(number):
                    try changeContent(change)
                default: later += change.framed
                }
            }
        }
        if !later.isEmpty { try append(later) }
    }

    func endUpload() throws { try Self.rejectingNonsense { try reader.finish() } }

    private func link(_ earlier: TreePath, as number: UInt32, _ tree: inout FileTree?) throws {
        tree = try tree ?? FileTree(files)
        guard let place = try tree?.place(earlier), try place.status()?.kind == S_IFREG else {
            throw FileError("open", earlier.description, code: ENOENT)
        }
        try place.check("link", linkat(place.folder.descriptor, place.name, AT_FDCWD, "\(path)/\(number)", 0))
    }

    private func isNew(_ number: UInt32) throws -> Bool { try open(number).status().st_nlink == 1 }

    private func append(_ bytes: [UInt8]) throws {
        let log = try OpenFile(Glibc.open(logPath, O_WRONLY | O_CREAT | O_CLOEXEC, 0o600), logPath)
        try log.write(bytes, at: Int64(try log.status().st_size))
    }

    private func open(_ number: UInt32, _ flags: Int32 = 0) throws -> OpenFile {
        if let last, last.number == number, flags == 0 { return last.file }
        let name = "\(path)/\(number)"
        let file = try OpenFile(Glibc.open(name, O_WRONLY | O_CLOEXEC | O_NOFOLLOW | flags, 0o600), name)
        last = (number, file)
        return file
    }

    private func changeContent(_ change: FileChange) throws {
        if case .write(let number, let offset, let bytes) = change { try open(number).write(bytes, at: offset) }
        if case .resize(let number, let size) = change {
            let file = try open(number)
            try file.check("resize", ftruncate(file.descriptor, off_t(size)))
        }
    }

    /// Writes all that has arrived to the disk. Not with `sync`, which would also wait for the copies of other apps.
    func writeToDisk() throws {
        let names = Folder.names(path)
        if names.count > Self.syncLimit { sync() }
        for name in names + ["."] {
            let file = try OpenFile(Glibc.open("\(path)/\(name)", O_RDONLY | O_CLOEXEC), "\(path)/\(name)")
            if names.count <= Self.syncLimit {
                try file.writeToDisk()
            } else {
                posix_fadvise(file.descriptor, 0, 0, POSIX_FADV_DONTNEED)
            }
        }
    }

    /// Makes the changes in the copy, and writes them to the disk. It can be repeated, wherever it was interrupted.
    ///
    /// - Parameter step: is called before each change.
    /// - Throws: `Problem` if they make no sense, or the disk is full.
    func apply(before step: () throws -> Void = {}) throws {
        try Folder.make(files)
        let (tree, log) = (try FileTree(files), try OpenFile(Glibc.open(logPath, O_RDONLY | O_CLOEXEC), logPath))
        var (reader, offset, folders) = (FileChangeReader(), Int64(0), Set<TreePath>())
        var buffer = [UInt8](repeating: 0, count: BlockHasher.chunkSize)
        try Self.rejectingNonsense {
            while case let count = try buffer.withUnsafeMutableBytes({ try log.read(into: $0, at: offset) }), count > 0
            {
                offset += Int64(count)
                try Folder.checkRoom(files, for: "a copy")
                for change in try reader.read(Array(buffer[..<count])) {
                    try step()
                    try apply(change, to: tree)
                    guard case .attributes(let path, _) = change, folders.count <= Self.syncLimit else { continue }
                    if try tree.place(path).status()?.kind == S_IFDIR { folders.insert(path) }
                }
            }
            try reader.finish()
            guard isDurable else { return }
            if folders.count > Self.syncLimit { return sync() }
            for folder in folders { try tree.place(folder).open(O_RDONLY | O_DIRECTORY).writeToDisk() }
        }
        if isDurable { try writeToDisk() }
    }

    private func apply(_ change: FileChange, to tree: FileTree) throws {
        func emptied(_ path: TreePath) throws -> FileTree.Place {
            let place = try tree.place(path)
            try place.remove()
            return place
        }
        switch change {
        case .open, .write, .resize: try changeContent(change)
        case .remove(let path): _ = try emptied(path)
        case .attributes(let path, let attributes): try tree.place(path).set(attributes)
        case .folder(let path):
            guard try tree.place(path).status()?.kind != S_IFDIR else { return }
            let place = try emptied(path)
            try place.check("make", mkdirat(place.folder.descriptor, place.name, 0o700))
        case .file(let path, let number):
            guard try tree.place(path).status()?.st_ino != open(number).status().st_ino else { return }
            let place = try emptied(path)
            try place.check("link", linkat(AT_FDCWD, "\(self.path)/\(number)", place.folder.descriptor, place.name, 0))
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
            throw Problem(507, "disk-full", "there is no room for the copy: \(error)")
        } catch let error
            where error is ByteCodingError || (error as? FileError).map({ lasting.contains($0.code) }) == true
        {
            throw Problem(400, "invalid-changes", "the changes of the files can't be made: \(error)")
        }
    }
}

import CHost
import FoundationEssentials
import Glibc
import Runtime

/// The files of this computer.
enum Files {
    /// Nil if there is nothing at this path.
    static func status(of path: String, followsLink: Bool = true) -> stat? {
        var status = stat()
        return (followsLink ? stat(path, &status) : lstat(path, &status)) == 0 ? status : nil
    }

    static func exists(_ path: String) -> Bool { status(of: path) != nil }
    static func isFile(_ path: String) -> Bool { status(of: path)?.kind == S_IFREG }
    static func isFolder(_ path: String) -> Bool { status(of: path)?.kind == S_IFDIR }
    static func isLink(_ path: String) -> Bool { status(of: path, followsLink: false)?.kind == S_IFLNK }

    /// As the shell has it, with its links. So does Docker Compose.
    static var workingDirectory: String {
        let real = FileManager.default.currentDirectoryPath
        guard let logical = Environment["PWD"], logical.hasPrefix("/"), resolved(logical) == real else { return real }
        return logical
    }

    static func enter(_ folder: String) -> Bool {
        let path = absolute(folder)
        guard chdir(folder) == 0 else { return false }
        Environment["PWD"] = path
        return true
    }

    /// Without `.` and `..`, and with its links.
    static func absolute(_ path: String) -> String {
        ResolvedProject.absolute(path, in: path.hasPrefix("/") ? "" : workingDirectory)
    }

    /// Absolute and without links. Its end need not exist.
    static func resolved(_ path: String) -> String {
        func real(_ path: String) -> String? {
            guard let found = realpath(path, nil) else { return nil }
            defer { free(found) }
            return String(cString: found)
        }
        if let found = real(path) { return found }
        return path.folder == path ? path : ResolvedProject.absolute(path.name, in: resolved(path.folder))
    }

    static func names(in folder: String) -> [String] {
        ((try? FileManager.default.contentsOfDirectory(atPath: folder)) ?? []).sorted()
    }

    /// Nil if it can't be read.
    static func bytes(of path: String) -> [UInt8]? {
        let file = open(path, O_RDONLY | O_CLOEXEC)
        guard file >= 0 else { return nil }
        defer { close(file) }
        return readToEnd(file)
    }

    /// Reads a file that the user has named, or the standard input for `-`.
    ///
    /// - Returns: up to one byte more than the limit, which shows that the file is too large.
    static func read(_ path: String, limit: Int) throws(InputError) -> [UInt8] {
        var problem: String { "can't read \(path): \(String(cString: strerror(errno)))" }
        guard let input = path == "-" ? fdopen(dup(STDIN_FILENO), "r") : fopen(path, "re") else {
            throw InputError(problem, "check the path")
        }
        defer { fclose(input) }
        let bytes = [UInt8](unsafeUninitializedCapacity: limit + 1) { $1 = fread($0.baseAddress, 1, limit + 1, input) }
        guard ferror(input) == 0 else { throw InputError(problem, "name a file") }
        return bytes
    }

    static func text(of path: String) -> String? { bytes(of: path).map { String(decoding: $0, as: UTF8.self) } }

    static func readToEnd(_ file: Int32) -> [UInt8] {
        var (bytes, buffer) = ([UInt8](), [UInt8](repeating: 0, count: 65_536))
        while true {
            let count = Glibc.read(file, &buffer, buffer.count)
            guard count > 0 || count < 0 && errno == EINTR else { return bytes }
            bytes += buffer[..<max(count, 0)]
        }
    }

    @discardableResult
    static func write(_ bytes: [UInt8], to file: Int32) -> Bool {
        var rest = bytes[...]
        while !rest.isEmpty {
            let count = rest.withUnsafeBytes { Glibc.write(file, $0.baseAddress, $0.count) }
            guard count >= 0 || errno == EINTR else { return false }
            rest = rest.dropFirst(max(count, 0))
        }
        return true
    }

    /// After a power cut the file is either the old one or the new one. It overwrites a file `PATH.new`.
    static func replace(_ path: String, by text: String, mode: mode_t = 0o600) throws {
        try DurableFile(path: path).write(Array(text.utf8))
        chmod(path, mode)
    }

    /// With the folders above it.
    static func makeFolder(_ path: String, mode: mode_t = 0o755) throws {
        guard !isFolder(path) else { return }
        try makeFolder(path.folder)
        guard mkdir(path, mode) == 0 || errno == EEXIST && isFolder(path) else { throw FileError("create", path) }
    }

    /// - Parameter prefix: its path, without the random end. Only the owner can read it.
    static func temporaryFile(_ prefix: String) throws -> String {
        var path = Array("\(prefix).XXXXXX".utf8CString)
        let file = mkstemp(&path)
        guard file >= 0 else { throw FileError("write to", prefix.folder) }
        close(file)
        return path.withUnsafeBufferPointer { String(cString: $0.baseAddress!) }
    }

    /// Calls the body with an empty folder that only the owner can read, and removes that afterwards.
    static func withTemporaryFolder<T>(in parent: String = "/tmp", _ body: (String) async throws -> T) async throws -> T
    {
        var template = Array("\(parent)/poise.XXXXXX".utf8CString)
        guard mkdtemp(&template) != nil else { throw FileError("write to", parent) }
        let folder = template.withUnsafeBufferPointer { String(cString: $0.baseAddress!) }
        let removal = Interruption { remove(folder) }
        defer { removal.perform() }
        return try await body(folder)
    }

    static func rename(_ path: String, to new: String) throws {
        guard Glibc.rename(path, new) == 0 else { throw FileError("rename", path) }
    }

    /// With all that is in them. It follows no link.
    static func remove(_ paths: String...) { Program(["rm", "-rf", "--"] + paths).succeeds() }

    /// Writes files or folders to their disks, or with `wholeDisk` all of their file systems.
    static func sync(_ paths: String..., wholeDisk: Bool = false) throws {
        for path in paths {
            let file = open(path, O_RDONLY | O_CLOEXEC)
            guard file >= 0 else { throw FileError("open", path) }
            defer { close(file) }
            guard (wholeDisk ? sync_file_system_of(file) : fsync(file)) == 0 else { throw FileError("sync", path) }
        }
    }

    /// Waits until no other command has the lock. It ends with the result.
    static func lock(_ path: String) throws -> OpenFile {
        let file = try OpenFile(open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0o600), path)
        try file.check("lock", flock(file.descriptor, LOCK_EX))
        return file
    }

    /// So that the user of sudo can copy it.
    static func giveToUser(_ path: String) {
        guard let user = Environment["SUDO_UID"].flatMap({ uid_t($0) }) else { return }
        lchown(path, user, Environment["SUDO_GID"].flatMap { gid_t($0) } ?? .max)
    }
}

extension stat {
    /// When its content has changed, in nanoseconds since 1970.
    var changeTime: Int64 { st_mtim.nanoseconds }

    func isSameFile(as other: stat) -> Bool { st_dev == other.st_dev && st_ino == other.st_ino }
}

extension String {
    /// Of a path.
    var folder: String {
        let above = split(separator: "/").dropLast().joined(separator: "/")
        return hasPrefix("/") ? "/" + above : above.isEmpty ? "." : above
    }

    var name: String { split(separator: "/").last.map(String.init) ?? self }

    /// Whether this path is that of the folder, or leads into it.
    func isWithin(_ folder: String) -> Bool { (self + "/").hasPrefix(folder == "/" ? "/" : folder + "/") }
}

import Glibc
import Runtime

/// Creates and locks the files of the chain.
package enum ChainFiles {
    package static let name = "chain.sqlite"

    package static func path(in directory: String) -> String { "\(directory)/\(name)" }

    /// Sets the chain aside if the error says that it is damaged. The next ``ChainStore`` is an empty one.
    ///
    /// - Returns: whether it has.
    /// - Throws: `FileError`.
    @discardableResult
    package static func setAside(in directory: String, after error: any Error) throws -> Bool {
        guard (error as? StorageError)?.isDamage == true else { return false }
        // The database first: SQLite ignores the log of an empty one.
        for suffix in ["", "-wal"] { try DamagedFiles(in: directory).setAside(name + suffix) }
        unlink(path(in: directory) + "-shm")
        return true
    }

    /// Creates the directory if necessary, and locks it against a second planner.
    /// - Returns: a descriptor. Closing it releases the lock.
    static func lock(_ directory: String) throws(StorageError) -> Int32 {
        if mkdir(directory, 0o700) != 0, errno != EEXIST {
            throw failure("create the directory \(directory)")
        }
        let path = "\(directory)/chain.lock"
        let descriptor = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0o600)
        guard descriptor >= 0 else { throw failure("open \(path)") }
        guard flock(descriptor, LOCK_EX | LOCK_NB) == 0 else {
            close(descriptor)
            throw StorageError("another planner uses \(directory): stop it, or set another --state-dir (POISE_STATE)")
        }
        return descriptor
    }

    /// Creates the file so that only its owner can read it. SQLite gives its log the same mode.
    static func create(_ path: String) throws(StorageError) {
        let file = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0o600)
        guard file >= 0 else { throw failure("open \(path)") }
        defer { close(file) }
        guard fchmod(file, 0o600) == 0 else { throw failure("set the mode of \(path)") }
    }

    /// Has later changes write little more than themselves to the disk.
    static func prepareForSmallWrites(_ path: String, logSize: Int) {
        lengthen("\(path)-wal", to: logSize)
        for file in [path, "\(path)-wal"] { PageCache.forget(file) }
    }

    /// Makes the write-ahead log as long as it will be, if there is much room. Else each transaction would make it longer, and the file system
    /// would write more metadata than the transaction has.
    private static func lengthen(_ path: String, to size: Int) {
        let file = open(path, O_WRONLY | O_CLOEXEC)
        guard file >= 0 else { return }
        defer { close(file) }
        var status = stat()
        var disk = statvfs()
        guard fstat(file, &status) == 0, fstatvfs(file, &disk) == 0, Int(disk.f_bavail * disk.f_frsize) > 16 * size,
            status.st_size < size
        else { return }
        let missing = [UInt8](repeating: 0, count: size - Int(status.st_size))
        if pwrite(file, missing, missing.count, status.st_size) == missing.count { fsync(file) }
    }

    /// Whether the file has the header of an SQLite database.
    static func isDatabase(_ path: String) -> Bool {
        let magic = Array("SQLite format 3\0".utf8)
        guard let file = fopen(path, "r") else { return false }
        defer { fclose(file) }
        var head = [UInt8](repeating: 0, count: magic.count)
        return fread(&head, 1, head.count, file) == head.count && head == magic
    }

    package static func bytes(_ path: String) -> Int {
        ["", "-wal", "-shm"].reduce(0) { sum, suffix in
            var status = stat()
            return stat(path + suffix, &status) == 0 ? sum + Int(status.st_size) : sum
        }
    }

    private static func failure(_ attempt: String) -> StorageError {
        let reason = String(cString: strerror(errno))
        return StorageError(
            "could not \(attempt): \(reason); check that the directory belongs to the user that runs planner")
    }
}

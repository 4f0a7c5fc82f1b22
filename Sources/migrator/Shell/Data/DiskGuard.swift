import Contracts
import Glibc
import MigratorCore
import Runtime

/// Owns copies that can give way when their disk runs full.
protocol CopyKeeper: Sendable {
    /// It is called several times a second while a disk is nearly full, so it must be cheap.
    func keptCopies() async -> [KeptCopy]
    /// Returns when the files are removed.
    func giveUp(_ copy: KeptCopy) async throws
}

enum DiskRoom {
    static func space(at path: String) throws -> DiskSpace {
        var status = statvfs()
        guard statvfs(path, &status) == 0 else { throw FileError("measure the disk of", path) }
        let unit = Int64(status.f_frsize)
        return DiskSpace(size: Int64(status.f_blocks) * unit, free: Int64(status.f_bavail) * unit)
    }

    /// - Throws: `Problem` 507 if Poise's own copies may not grow by `bytes` on the file system of `path`.
    static func check(_ path: String, for what: String, bytes: Int64 = 0) throws {
        let space = try space(at: path)
        guard space.roomForCopies <= bytes else { return }
        throw Problem(
            507, "disk-full", "there is no room for \(what): the disk has only \(space.free / 1_000_000) MB free")
    }
}

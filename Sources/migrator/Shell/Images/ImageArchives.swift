import Contracts
import Glibc
import MigratorCore
import MigratorStorage
import Runtime
import Synchronization

/// Compressed archives of images in migrator's state directory, where `docker system prune` doesn't reach them.
final class ImageArchives: Sendable {
    /// What the devices and the site's apps were when ``ImageReserve`` last looked.
    struct Site: Sendable {
        var peers: [PlacedNode] = []
        var images: [NeededImage] = []
        /// Keys of images that this device can't get or store now.
        var declined: Set<String> = []
        /// Names of images of this device's apps that no other device can keep.
        var alone: [String] = []
    }

    let site = Mutex(Site())
    private let stateDirectory: String
    private let minimumFree: Int64
    private var folder: String { "\(stateDirectory)/images" }

    /// - Parameter minimumFree: bytes that stay free when an app moves here.
    init(stateDirectory: String, minimumFree: Int64) {
        self.stateDirectory = stateDirectory
        self.minimumFree = minimumFree
        // What a crash has left incomplete.
        for name in Folder.names(folder) where name.contains(".") { remove(name) }
    }

    private func path(_ key: String) -> String { "\(folder)/\(key)" }

    var keys: Set<String> { Set(Folder.names(folder).filter { !$0.contains(".") }) }

    var report: ArchiveReport {
        ArchiveReport(kept: keys, declined: site.withLock { $0.declined }, hasRoom: room > 0)
    }

    /// Bytes that images may still take. They leave a tenth of the disk free, but at most 4 GB, and always room for apps that move here.
    var room: Int64 { min(room(in: stateDirectory), LayerDisk.containerd.map { room(in: $0.place) } ?? .max) }

    private func room(in folder: String) -> Int64 {
        var disk = statvfs()
        guard statvfs(folder, &disk) == 0 else { return 0 }
        let tenth = min(Int64(disk.f_blocks) * Int64(disk.f_frsize) / 10, 4 << 30)
        return Int64(disk.f_bavail) * Int64(disk.f_frsize) - max(tenth, 2 * minimumFree)
    }

    /// - Returns: nil if there is no such archive.
    func read(_ image: NeededImage) -> FileChunks? {
        access(path(image.key), F_OK) == 0 ? FileChunks(path: path(image.key)) : nil
    }

    /// The archive has its name only when it is complete and on the disk.
    func write<Chunks: AsyncSequence & Sendable>(_ image: NeededImage, from chunks: Chunks) async throws
    where Chunks.Element == [UInt8] {
        try Folder.make(folder)
        let partial = "\(path(image.key)).\(UInt64.random(in: 0...UInt64.max))"
        defer { unlink(partial) }
        let output = try OutputFile(partial)
        for try await chunk in chunks { try chunk.withUnsafeBytes { try output.write($0) } }
        try await runBlocking { [folder, complete = path(image.key)] in
            try OpenFile(open(partial, O_RDONLY | O_CLOEXEC), partial).writeToDisk()
            guard rename(partial, complete) == 0 else { throw FileError("move", partial) }
            try OpenFile(open(folder, O_RDONLY | O_CLOEXEC), folder).writeToDisk()
        }
    }

    func remove(_ key: String) { unlink(path(key)) }

    /// Reads each archive, which has a checksum, and removes the damaged ones. ``ImageReserve`` makes them anew.
    ///
    /// - Returns: their keys.
    func removeDamaged() async -> [String] {
        var damaged: [String] = []
        for key in keys.sorted() {
            guard let process = try? ChildProcess(Zstandard.program, ["-q", "--test", path(key)], .output),
                (try? await process.finish()) == 1, unlink(path(key)) == 0
            else { continue }
            damaged.append(key)
        }
        return damaged
    }

    /// Ends the chunks with an error before they have filled the room.
    ///
    /// - Parameter times: how often their bytes will be on the disk. Docker stores an archive before it unpacks it.
    func withinRoom<Chunks>(_ chunks: Chunks, times: Int64 = 1) -> DiskCheckedBody<Chunks> {
        let before = room
        return DiskCheckedBody(base: chunks) { [self] in
            guard (before - room) * times < before else { throw Self.noRoom }
        }
    }

    static let noRoom = Problem(507, "disk-full", "the disk has no room for it")
}

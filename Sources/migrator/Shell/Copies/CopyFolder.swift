import Contracts
import Glibc
import Identity
import MigratorCore
import MigratorStorage
import Runtime
import Transport

/// What a complete copy consists of.
struct CopyRecord: Codable, Sendable {
    var image: ImageIdentity
    /// The last upload of each part.
    var parts: [String: Digest]
}

/// The files of one app's copy on this device.
///
/// Changes are made only when all of them have arrived. If the device or migrator stops meanwhile, they are made again: that leads to
/// the same files. So the copy is always as the app was at one moment.
struct CopyFolder: Sendable {
    static func root(_ dockerRoot: String) -> String { "\(dockerRoot)/poise-copies" }
    /// Of memory, if there is room for it.
    static let memoryRoot = "\(ContainerRuntime.folder)/copies"

    let path: String
    private let memoryPath: String

    init(app: String, dockerRoot: String) {
        path = "\(Self.root(dockerRoot))/\(app)"
        memoryPath = "\(Self.memoryRoot)/\(app)"
    }

    /// The name of a part's files. A part can have a long path in its name.
    static func name(of part: String) -> String {
        part.hasPrefix("volume:")
            ? "volume-\(Digest(of: Array(part.utf8), domain: "poise/copied-volume/1").short)" : part
    }

    private var completeFile: DurableFile { DurableFile(path: "\(path)/complete.json") }
    /// Exists as long as changes are being made.
    private var changesFile: DurableFile { DurableFile(path: "\(path)/changes.json") }

    /// The complete copy; nil if there is none.
    func record() throws -> CopyRecord? {
        guard let bytes = try completeFile.read(), var record = try? JSON.decode(CopyRecord.self, from: bytes) else {
            return nil
        }
        // Memory is gone after a restart of the device.
        if checkpoint == nil { record.parts[PartSender.memory] = nil }
        return record
    }

    /// Whether the complete copy was sent with memory, also if that is gone.
    func hadMemory() throws -> Bool {
        try completeFile.read().flatMap { try? JSON.decode(CopyRecord.self, from: $0) }?.parts[PartSender.memory] != nil
    }

    // MARK: Places

    func files(_ part: String) -> String { "\(path)/\(Self.name(of: part))" }
    /// Changes of a part's files, as an archive.
    func archive(_ part: String) -> String { "\(files(part)).tar" }
    /// Files that take the place of a part's old ones.
    func newFiles(_ part: String) -> String { "\(files(part)).new" }

    func staged(_ part: String) -> StagedChanges { StagedChanges(for: files(part)) }

    private var checkpoints: [String] { ["\(memoryPath)/checkpoint", "\(path)/checkpoint"] }
    var checkpoint: String? { checkpoints.first(where: Self.exists) }

    /// Where a new checkpoint arrives.
    func newCheckpoint(bytes: Int64) -> String {
        let room = min(Folder.free(ContainerRuntime.folder), MemoryInformation.available / 2)
        return (bytes + bytes / 4 < room ? checkpoints[0] : checkpoints[1]) + ".new"
    }

    /// Where the changes of the checkpoint arrive.
    var checkpointChanges: String? { checkpoint.map { $0 + ".new" } }

    private static func exists(_ path: String) -> Bool { access(path, F_OK) == 0 }

    // MARK: Changes

    /// Removes what has arrived for a copy that was never completed.
    func removeIncomplete() throws {
        for name in Folder.names(path) {
            if name.hasSuffix(".tar") { unlink("\(path)/\(name)") }
            // An interrupted write of a record leaves a file with this ending.
            if name.hasSuffix(".new"), unlink("\(path)/\(name)") != 0 { try FileTree.remove("\(path)/\(name)") }
            if name.hasSuffix(".staged") { try Folder.remove("\(path)/\(name)") }
        }
        try Folder.remove(checkpoints[0] + ".new")
    }

    /// Completes the copy with everything that has arrived.
    func complete(_ new: CopyRecord) async throws {
        try await runBlocking { [self] in
            // A power cut takes a new checkpoint in memory. An earlier one on the disk would then seem to belong to the new files.
            if Self.exists(checkpoints[0] + ".new") { try Folder.remove(checkpoints[1]) }
            // Before the record: after a power cut, the changes that it names are made again.
            for staged in new.parts.keys.map(staged) where staged.exists { try staged.writeToDisk() }
            if needsSync(new) { sync() }
        }
        try changesFile.write(try JSON.encode(new))
        try await finishChanges()
    }

    /// Whether more than staged changes must get to the disk. That waits for all files of the device.
    private func needsSync(_ new: CopyRecord) -> Bool {
        new.parts.keys.contains { part in
            part == PartSender.memory
                ? Self.exists(checkpoints[1]) || Self.exists(checkpoints[1] + ".new") : !staged(part).exists
        }
    }

    /// Makes the changes of ``complete(_:)``, also if that was interrupted.
    func finishChanges() async throws {
        guard let bytes = try changesFile.read(), let new = try? JSON.decode(CopyRecord.self, from: bytes) else {
            return
        }
        for part in new.parts.keys.sorted() where part != PartSender.memory {
            // Never an archive, too: tar would follow the links that these changes make.
            if case let staged = staged(part), staged.exists {
                try await runBlocking { try staged.apply() }
                continue
            }
            let (archive, files, newFiles) = (archive(part), files(part), newFiles(part))
            if Self.exists(archive) {
                try await Self.unpack(archive, into: Self.exists(newFiles) ? newFiles : files)
            }
            if Self.exists(newFiles) { try Self.replace([files], with: newFiles) }
        }
        try await runBlocking { [self] in
            for new in checkpoints.map({ $0 + ".new" }) where Self.exists(new) {
                if let checkpoint { try PageDeltaFile.complete(new, with: checkpoint, isDurable: true) }
                try Self.replace(checkpoints, with: new)
            }
            // An archive is needed until the files are on the disk.
            if needsSync(new) { sync() }
        }
        try completeFile.write(bytes)
        for part in new.parts.keys { unlink(archive(part)) }
        unlink(changesFile.path)
        try await runBlocking { [self] in
            // The record must not come back after a power cut, when what it names is gone or belongs to the next copy.
            try OpenFile(open(path, O_RDONLY | O_CLOEXEC), path).writeToDisk()
            for part in new.parts.keys { try staged(part).remove() }
        }
    }

    private static func replace(_ old: [String], with new: String) throws {
        for path in old { try FileTree.remove(path) }
        let path = String(new.dropLast(".new".count))
        guard rename(new, path) == 0 else { throw FileError("rename", new) }
    }

    private static func unpack(_ archive: String, into folder: String) async throws {
        let tar = try TarProcess.unpacking(into: folder, isChange: true)
        let check: @Sendable () throws -> Void = { try Folder.checkRoom(folder, for: "a copy") }
        let watch = tar.killed(if: check)
        defer { watch.cancel() }
        do {
            for try await chunk in FileChunks(path: archive) { try await tar.write(chunk) }
            try await tar.finish()
        } catch {
            tar.kill()
            try check()
            throw error
        }
    }

    func remove() throws {
        // First, so that an interrupted removal leaves no copy that seems complete.
        unlink(completeFile.path)
        unlink(changesFile.path)
        try Folder.remove(memoryPath)
        try FileTree.remove(path)
    }
}

import Contracts
import Glibc
import Identity
import MigratorCore
import MigratorStorage
import Runtime
import Transport

/// What a complete standby consists of.
struct StandbyRecord: Codable, Sendable {
    var image: ImageIdentity
    /// The state of each part. That of the memory is zero if the files have changed without it.
    var parts: [String: Digest]
    /// Set if the app didn't run.
    var rest: RestingData?

    var hasMemory: Bool { (parts[CheckpointSender.memory] ?? .zero) != .zero }
    var folders: [String] { parts.keys.filter { $0 != CheckpointSender.memory }.sorted() }
}

/// The parts of an app that don't lie in its ``ReplicaFolder``.
struct ReplicaPlaces: Codable, Equatable, Sendable {
    /// The replicas that lie in a container of an incoming move, until that is decided.
    struct Loan: Codable, Equatable, Sendable {
        var incarnation: UInt64
        var places: [String: String] = [:]
        /// True if the app has `poise.protect: always`.
        var isSynchronous: Bool?
    }

    /// By part. The replica of a bind mount lies on that mount's file system, so that a rename puts it in place.
    var homes: [String: String] = [:]
    var loan: Loan?
    /// When a move has left the files here: milliseconds since 1970.
    var leftAt: Int64?
    /// The container that they were taken from.
    var container: String?
    /// The incarnation that takes the app over from a synchronous standby with all its rounds.
    var completeFor: UInt64?
}

/// What this device has of an app that runs elsewhere: a replica of each folder, and for a standby its memory.
///
/// With a record it is a standby. A commit first makes all staged changes durable, then writes the new record as its
/// journal, and applies them. After a crash they are applied again, so a standby is always the app at one moment.
struct ReplicaFolder: Sendable {
    static func root(_ dockerRoot: String) -> String { "\(dockerRoot)/poise-copies" }
    /// Of memory, if there is room for it.
    static let memoryRoot = "\(ContainerRuntime.folder)/copies"

    let path: String
    private let memoryPath: String
    private(set) var places = ReplicaPlaces()

    init(app: String, dockerRoot: String) {
        path = "\(Self.root(dockerRoot))/\(app)"
        memoryPath = "\(Self.memoryRoot)/\(app)"
        places = (try? JSON.decode(ReplicaPlaces.self, from: placesFile.read() ?? [])) ?? places
    }

    /// The name of a part's files. A part can have a long path in its name.
    static func name(of part: String) -> String {
        part.hasPrefix("volume:")
            ? "volume-\(Digest(of: Array(part.utf8), domain: "poise/copied-volume/1").short)" : part
    }

    static func exists(_ path: String) -> Bool { DataFolders.kind(at: path) != nil }

    // MARK: Records

    private var completeFile: DurableFile { DurableFile(path: "\(path)/complete.json") }
    /// Exists as long as changes are being applied.
    private var changesFile: DurableFile { DurableFile(path: "\(path)/changes.json") }
    private var placesFile: DurableFile { DurableFile(path: "\(path)/places.json") }

    /// The complete standby; nil if there is none.
    func record() throws -> StandbyRecord? {
        guard var record = try completeFile.read().flatMap({ try? JSON.decode(StandbyRecord.self, from: $0) }) else {
            return nil
        }
        // Memory is gone after a restart of the device.
        if record.hasMemory, checkpoint == nil { record.parts[CheckpointSender.memory] = .zero }
        return record
    }

    /// Declares files that are on the disk a standby. No source knows their state.
    func write(recordOf image: ImageIdentity, folders: [String], memory: Digest?, rest: RestingData? = nil) throws {
        var record = StandbyRecord(image: image, parts: [:], rest: rest)
        for part in folders { record.parts[part] = Digest(unchecked: Entropy.bytes(32)) }
        record.parts[CheckpointSender.memory] = memory
        try completeFile.write(try JSON.encode(record))
    }

    /// Afterwards the files are no standby any more, and may be changed in place.
    func dropRecord() throws {
        let results = [unlink(completeFile.path), unlink(changesFile.path)]
        if results.contains(0) { try Folder.writeToDisk(path) }
    }

    mutating func changePlaces(_ body: (inout ReplicaPlaces) -> Void) throws {
        var new = places
        body(&new)
        guard new != places else { return }
        try Folder.make(path)
        try placesFile.write(try JSON.encode(new))
        places = new
    }

    // MARK: Places

    func home(_ part: String) -> String { places.homes[part] ?? "\(path)/\(Self.name(of: part))" }

    /// Where the part is now. A loan is recorded before the rename, and ended after the rename back.
    func files(_ part: String) -> String {
        Self.exists(home(part)) ? home(part) : places.loan?.places[part] ?? home(part)
    }

    /// Hard links need the staging folder on the mount of the files, but it must not appear among the user's folders.
    func replica(_ part: String, isStaged: Bool) -> Replica {
        Replica(files(part), staging: (places.homes[part] ?? files(part)) + ".staged", isStaged: isStaged)
    }

    private var checkpoints: [String] { ["\(memoryPath)/checkpoint", "\(path)/checkpoint"] }
    var checkpoint: String? { checkpoints.first(where: Self.exists) }

    /// Where a new checkpoint arrives.
    func newCheckpoint(bytes: Int64) -> String {
        let room = min(Folder.free(ContainerRuntime.folder), MemoryInformation.available / 2)
        return (bytes + bytes / 4 < room ? checkpoints[0] : checkpoints[1]) + ".new"
    }

    /// Where the changes of the checkpoint arrive.
    var checkpointChanges: String? { checkpoint.map { $0 + ".new" } }

    /// The folders with the homes of all parts.
    var folders: [String] { [path] + Set(places.homes.values.map(DataFolders.parent)).sorted() }

    /// The paths of the replicas of volumes that the standby no longer includes; none unless it is of this rest.
    func unrecordedVolumes(in rest: RestingData) throws -> [String] {
        guard let record = try record(), record.rest == rest else { return [] }
        let recorded = record.folders.map(Self.name(of:))
        let volumes = Folder.names(path).filter { $0.hasPrefix("volume-") && !$0.contains(".") }
        return volumes.filter { !recorded.contains($0) }.map { "\(path)/\($0)" }
    }

    // MARK: Changes

    /// Removes what has arrived for a snapshot that was never committed.
    ///
    /// - Parameter kept: the parts whose staged changes stay, because their source will go on with them.
    func removeIncomplete(keeping kept: [String] = []) throws {
        let keptNames = kept.map { Self.name(of: $0) + ".staged" }
        for folder in folders {
            for name in Folder.names(folder) where [".tar", ".new", ".staged"].contains(where: name.hasSuffix) {
                if !keptNames.contains(name), unlink("\(folder)/\(name)") != 0 {
                    try FileTree.remove("\(folder)/\(name)")
                }
            }
        }
        try Folder.remove(checkpoints[0] + ".new")
    }

    /// Commits everything that has arrived. The replicas must have been flushed.
    func complete(_ new: StandbyRecord) async throws {
        try await runBlocking { [self] in
            // A power cut takes a new checkpoint in memory. An earlier one on the disk would then seem to belong to the
            // new files.
            if Self.exists(checkpoints[0] + ".new") { try Folder.remove(checkpoints[1]) }
            if Self.exists(checkpoints[1] + ".new") { try PacedWriter.flush(tree: checkpoints[1] + ".new") }
            try changesFile.write(try JSON.encode(new))
        }
        try await finishChanges(isRepeated: false)
    }

    /// Applies the changes of ``complete(_:)``, also if that was interrupted.
    func finishChanges(isRepeated: Bool = true) async throws {
        guard let journal = try changesFile.read() else { return }
        // Without it the files may be a mix of two snapshots.
        guard let new = try? JSON.decode(StandbyRecord.self, from: journal) else { return try dropRecord() }
        let replicas = new.folders.map { replica($0, isStaged: true) }
        // Never both: tar would follow the links that the log makes.
        for (part, replica) in zip(new.folders, replicas) where !replica.hasLog { try await applyArchive(of: part) }
        try await runBlocking { [self] in
            for replica in replicas where replica.hasLog {
                try replica.apply(isRepeated: isRepeated)
                try replica.writer.flush()
            }
            for arrived in checkpoints.map({ $0 + ".new" }) where new.hasMemory && Self.exists(arrived) {
                if let checkpoint { try PageDeltaFile.complete(arrived, with: checkpoint, isDurable: true) }
                try Self.replace(checkpoints, with: arrived)
            }
            guard rename(changesFile.path, completeFile.path) == 0 else { throw FileError("rename", changesFile.path) }
            // The journal must not come back after a power cut, when its logs are gone or belong to the next snapshot.
            try Folder.writeToDisk(path)
            for replica in replicas { try replica.removeStaging() }
            try removeIncomplete()
        }
    }

    static func replace(_ old: [String], with new: String) throws {
        for path in old { try FileTree.remove(path) }
        let path = String(new.dropLast(".new".count))
        guard rename(new, path) == 0 else { throw FileError("rename", new) }
    }

    /// Files that are on loan belong to their container, and stay.
    mutating func remove() throws {
        // First, so that an interrupted removal leaves nothing that seems complete.
        try dropRecord()
        try Folder.remove(memoryPath)
        for folder in folders.reversed() { try FileTree.remove(folder) }
        places = ReplicaPlaces()
    }
}

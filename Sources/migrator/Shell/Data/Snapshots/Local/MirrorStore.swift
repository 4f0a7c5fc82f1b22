import Contracts
import Logging
import MigratorCore
import MigratorStorage
import Runtime
import Synchronization

/// Owns the mirrors of all local snapshots.
///
/// Those of backups stay, so that the next one writes only changed blocks. Their folders also outlast a restart: new
/// hard links would make restic read every file again.
final class MirrorStore: CopyKeeper {
    private static let prefix = "mirror-"
    /// Milliseconds for which no mirror is tried after one had no room, as long as backups succeed without it.
    private static let backOff: Int64 = 86_400_000

    private struct Entry {
        var purpose = SnapshotRequest.Purpose.backup
        var part: LocalSnapshot.Part?
        var mirror: TreeMirror?
        var isInUse = false
        /// Whether a mirror is being made in the folder, which could not be told of a removal.
        var isOpening = false
        var removal: Task<Void, any Error>?
    }

    private struct History {
        var restless = RestlessFiles()
        /// Monotonic milliseconds.
        var hasNoRoomUntil = Int64.min
    }

    let data: DeviceData
    /// By folder.
    private let entries = Mutex<[String: Entry]>([:])
    private let histories = Mutex<[DataName: History]>([:])
    private let log = Logger(label: "snapshots")

    init(_ data: DeviceData) { self.data = data }

    private var volumeMirrors: String { "\(data.dockerRoot)/poise-mirrors" }

    private static func folderName(for name: DataName) -> String { prefix + DataFolders.shortName(name.name) }

    private func makeFolder(for name: DataName) throws -> String {
        let own = Self.folderName(for: name)
        if name.kind == .folder { return data.folders.host + (try data.folders.makeOwnFolder(own, for: name.name)) }
        try Folder.make("\(volumeMirrors)/\(own)")
        return "\(volumeMirrors)/\(own)"
    }

    /// - Returns: nil if the disk is so full that the app's own files should be tried first.
    func open(_ part: LocalSnapshot.Part, for purpose: SnapshotRequest.Purpose) async throws -> TreeMirror? {
        let name = part.piece.name
        let history = histories.withLock { $0[name] } ?? History()
        if purpose != .update, !history.restless.hasFailed {
            let hasRoom = try DiskRoom.space(at: part.source).roomForCopies > 0
            guard hasRoom, MonotonicClock.nowMilliseconds() >= history.hasNoRoomUntil else { return nil }
        }
        let folder = purpose == .backup ? try makeFolder(for: name) : try await data.scratchFolder(for: name)
        let known = entries.withLock { entries in
            entries[folder, default: Entry(purpose: purpose)].isOpening = true
            return entries[folder] ?? Entry()
        }
        if let removal = known.removal {
            try await removal.value
            return try await open(part, for: purpose)
        }
        do {
            let isSame = known.part?.stamp == part.stamp && known.part?.excluded == part.excluded
            let mirror = try await runBlocking {
                try (isSame ? known.mirror : nil) ?? Self.makeMirror(of: part, in: folder, for: purpose)
            }
            mirror.review(with: history.restless)
            entries.withLock { $0[folder] = Entry(purpose: purpose, part: part, mirror: mirror, isInUse: true) }
            return mirror
        } catch {
            await discard(folder)
            throw error
        }
    }

    private static func makeMirror(
        of part: LocalSnapshot.Part, in folder: String, for purpose: SnapshotRequest.Purpose
    ) throws -> TreeMirror {
        try TreeMirror(
            of: part.source, in: folder, excluded: part.excluded, for: purpose == .update ? .rollback : .reading
        ) { copied, growth in
            guard try !DiskRoom.space(at: folder).toleratesBriefly(copied + growth) else { return }
            try DiskRoom.check(folder, for: "a snapshot of \(part.piece.name)", bytes: growth)
        }
    }

    /// - Parameter isIntact: whether the next snapshot can go on with it.
    func release(_ mirror: TreeMirror, isIntact: Bool) async {
        let folder = DataFolders.parent(mirror.files)
        let stays = entries.withLock { entries in
            entries[folder]?.isInUse = false
            if !isIntact { entries[folder]?.mirror = nil }
            return entries[folder]?.purpose == .backup
        }
        if !stays { await discard(folder) }
    }

    /// Removes the mirrors of data that is no longer saved from here. No backup may run meanwhile.
    ///
    /// - Parameter running: the data of running apps. Other folders are closed, so that their disk can be unmounted.
    func prune(keeping saved: [DataName], running: [DataName]) async {
        let parents = [volumeMirrors] + ((try? data.ownFolders()) ?? []).map { data.folders.host + $0 }
        let kept = Set(saved.map(Self.folderName))
        for parent in parents {
            for name in Folder.names(parent) where name.hasPrefix(Self.prefix) {
                let folder = "\(parent)/\(name)"
                entries.withLock { entries in
                    var entry = entries[folder] ?? Entry()
                    if let name = entry.part?.piece.name, name.kind == .folder, !running.contains(name) {
                        entry.mirror = nil
                    }
                    entries[folder] = entry
                }
                if !kept.contains(name) { await discard(folder) }
            }
        }
    }

    private func discard(_ folder: String) async {
        do { try await remove(folder) } catch { log.warning("a snapshot can't be removed: \(error)") }
    }

    private func remove(_ folder: String, unless isSpared: (Entry) -> Bool = { _ in false }) async throws {
        let removal: Task<Void, any Error>? = entries.withLock { all in
            guard let entry = all[folder], entry.removal == nil, !isSpared(entry) else { return all[folder]?.removal }
            all[folder]?.removal = Task { [self] in
                defer { entries.withLock { $0[folder] = nil } }
                try await runBlocking {
                    entry.mirror?.close()
                    try FileTree.remove(folder)
                }
            }
            return all[folder]?.removal
        }
        try await removal?.value
    }

    // MARK: Earlier attempts

    func hasFailed(_ name: DataName) -> Bool { histories.withLock { $0[name]?.restless.hasFailed == true } }

    func recordSuccess(of name: DataName) {
        histories.withLock { $0[name]?.restless.recordSuccess(at: MonotonicClock.nowMilliseconds()) }
    }

    func recordFailure(of name: DataName, _ changed: ChangedFiles) {
        histories.withLock { histories in
            histories[name, default: History()].restless.recordFailure(changed, at: MonotonicClock.nowMilliseconds())
            histories[name]?.hasNoRoomUntil = .min
        }
    }

    func recordNoRoom(for name: DataName, removing mirror: TreeMirror?) async {
        let end = MonotonicClock.nowMilliseconds() + Self.backOff
        histories.withLock { $0[name, default: History()].hasNoRoomUntil = end }
        if let mirror { await discard(DataFolders.parent(mirror.files)) }
    }

    // MARK: Giving way

    func keptCopies() -> [KeptCopy] {
        entries.withLock { $0 }.compactMap { folder, entry in
            // The way back of an update that is under way stays, like the data of the app itself.
            guard entry.purpose != .update else { return nil }
            if entry.isInUse, let bytes = entry.mirror?.copiedBytes {
                if (try? DiskRoom.space(at: folder))?.toleratesBriefly(bytes) == true { return nil }
            }
            return KeptCopy(kind: .mirror, name: entry.part?.piece.name.name ?? folder, place: folder)
        }
    }

    func giveUp(_ copy: KeptCopy) async throws { try await remove(copy.place) { $0.isOpening } }
}

import Contracts
import Glibc
import Identity
import MigratorCore
import MigratorStorage
import Runtime
import Transport

/// Finds standbys that this device's disk has damaged.
///
/// A source sends only what has changed, so damage would stay. After each boot and then once a week, the source is
/// therefore made to compare all blocks. For a failover, when the source is gone, small folders have a checksum.
struct StandbyCheck: Sendable {
    /// Of one part in one state.
    private struct Checksum: Codable {
        var state: Digest
        /// Nil if the part is too large.
        var content: Digest?
    }

    /// Milliseconds.
    private static let interval: Int64 = 4_000
    private static let comparisonInterval: Int64 = 7 * 86_400_000
    /// It reads for at most one part in so many of the time.
    private static let timeShare: Int64 = 50
    /// The most that a part with a checksum has. An SD card reads that in about two seconds.
    private static let byteLimit = 64 << 20
    private static let fileLimit = 4_096
    /// By app, when its next comparison is due, in monotonic milliseconds. It outlasts migrator and not the device.
    private static let schedule = DurableFile(path: "\(ContainerRuntime.folder)/comparisons.json")

    let store: ReplicaStore

    /// Runs until the task is cancelled.
    func run(_ keeper: ReplicaKeeper) async throws {
        var stored = try? JSON.decode([String: Int64].self, from: Self.schedule.read() ?? [])
        var comparisons = stored ?? Dictionary(uniqueKeysWithValues: store.apps.map { ($0, 0) })
        var seen: [String: [String: Digest]] = [:]
        while true {
            let (now, apps) = (MonotonicClock.nowMilliseconds(), store.apps)
            comparisons = Dictionary(
                uniqueKeysWithValues: apps.map { ($0, comparisons[$0] ?? now + Self.comparisonInterval) })
            seen = seen.filter { apps.contains($0.key) }
            var readingTime: Int64 = 0
            for app in apps where await keeper.role(of: app) == .standby {
                do {
                    if comparisons[app, default: .max] <= now {
                        try await store.exclusively(app) { try await requestComparison(app) }
                        comparisons[app] = now + Self.comparisonInterval
                    }
                    // Parts that change all the time aren't worth the reading.
                    let states = try store.folder(app).record()?.parts ?? [:]
                    let calm = states.filter { seen[app]?[$0.key] == $0.value }
                    seen[app] = states
                    readingTime += try await runBlocking { try updateChecksums(of: app, calm) }
                } catch let error where !(error is CancellationError) {
                    store.log.debug("the standby of \(app) is not checked: \(error)")
                }
            }
            if comparisons != stored, (try? Self.schedule.write(JSON.encode(comparisons))) != nil {
                stored = comparisons
            }
            try await Task.sleep(for: .milliseconds(max(Self.interval, readingTime * Self.timeShare)))
        }
    }

    /// Completes what was interrupted, so that a failover finds the standby at one moment.
    ///
    /// - Returns: why it must not be used; nil if no damage is found.
    func refusal(toUse id: AppIncarnation) async throws -> String? {
        // The app's device may have died during a move to this one.
        try await store.reclaim(id.app)
        try await store.exclusively(id.app) {
            let folder = store.folder(id.app)
            store.closeStreams(of: id.app)
            try await folder.finishChanges()
            try folder.removeIncomplete()
        }
        return try await refusal(toStart: id)
    }

    /// Damaged files may be the last that are left of the app, so they are kept.
    func refusal(toStart id: AppIncarnation) async throws -> String? {
        // An earlier try has checked the files, and has begun to move them.
        guard !store.data.ledger.arrivals.contains(where: { $0.id == id }) else { return nil }
        return try await store.exclusively(id.app) {
            try await runBlocking {
                let folder = store.folder(id.app)
                guard isDamaged(folder) else { return nil }
                store.data.damaged.report("standby of \(id.app)")
                let kept = "\(store.data.dockerRoot)/poise-damaged-\(id.app)-\(id.incarnation)"
                try folder.dropRecord()
                for path in folder.folders.reversed() where ReplicaFolder.exists(path) {
                    let place = path == folder.path ? kept : "\(path)-damaged-\(id.incarnation)"
                    guard rename(path, place) == 0 else { throw FileError("set aside", path) }
                }
                return "its standby is damaged on this device's disk, and is kept in \(kept)"
            }
        }
    }

    /// Gives the standby states that no source knows. One that is known to be damaged stops being a standby until then.
    func requestComparison(_ app: String) async throws {
        let folder = store.folder(app)
        guard folder.places.loan == nil else { return }
        store.rounds.withLock { $0.doubt(app) }
        store.closeStreams(of: app)
        do { try await folder.finishChanges() } catch let error where !(error is CancellationError) {
            try folder.dropRecord()
        }
        try await runBlocking {
            // A standby is without a record also while its first snapshot arrives.
            guard ReplicaFolder.exists("\(folder.path)/complete.json") else { return }
            if !isDamaged(folder), let record = try folder.record() {
                return try folder.write(
                    recordOf: record.image, folders: record.folders, memory: record.parts[CheckpointSender.memory],
                    rest: record.rest)
            }
            store.data.damaged.report("standby of \(app)")
            try folder.dropRecord()
        }
    }

    private func isDamaged(_ folder: ReplicaFolder) -> Bool {
        guard let record = try? folder.record() else { return !Folder.names(folder.path).isEmpty }
        let known = checksums(of: folder)
        return record.folders.contains { part in
            guard ReplicaFolder.exists(folder.files(part)) else { return true }
            guard known[part]?.state == record.parts[part], let content = known[part]?.content else { return false }
            do { return try Self.digest(of: folder.files(part)) != content } catch {
                return (error as? FileError)?.isDamage == true
            }
        }
    }

    // MARK: Checksums

    private func file(of folder: ReplicaFolder) -> DurableFile { DurableFile(path: "\(folder.path)/checksums.json") }

    private func checksums(of folder: ReplicaFolder) -> [String: Checksum] {
        (try? JSON.decode(from: file(of: folder).read() ?? [])) ?? [:]
    }

    /// It keeps no update waiting. So a checksum counts only if no commit or move has come between.
    ///
    /// - Returns: the milliseconds for which it has read.
    func updateChecksums(of app: String, _ states: [String: Digest]) throws -> Int64 {
        let folder = store.folder(app)
        var known = checksums(of: folder)
        let outdated = states.filter { $0.key != CheckpointSender.memory && known[$0.key]?.state != $0.value }
        guard !outdated.isEmpty else { return 0 }
        let start = MonotonicClock.nowMilliseconds()
        for (part, state) in outdated {
            known[part] = Checksum(state: state, content: try Self.digest(of: folder.files(part)))
        }
        let readingTime = MonotonicClock.nowMilliseconds() - start
        // In this order: a commit replaces the record when it has applied its changes.
        guard !ReplicaFolder.exists("\(folder.path)/changes.json"), store.folder(app).places.loan == nil,
            let parts = try folder.record()?.parts, outdated.allSatisfy({ parts[$0.key] == $0.value })
        else { return readingTime }
        try file(of: folder).write(try JSON.encode(known))
        return readingTime
    }

    /// Of the names, kinds and contents of a folder's files; nil if it has too many or too large ones.
    static func digest(of folder: String) throws -> Digest? {
        let tree = try FileTree(folder)
        var entries: [(path: TreePath, status: stat)] = []
        var (pending, bytes) = ([try tree.place(.root)], 0)
        while let place = pending.popLast() {
            guard let status = try place.status() else { continue }
            entries.append((place.path, status))
            if status.kind == S_IFREG { bytes += Int(status.st_size) }
            if status.kind == S_IFDIR { pending += try place.content() }
            guard bytes <= byteLimit, entries.count + pending.count <= fileLimit else { return nil }
        }
        let digest = StreamingDigest()
        for (path, status) in entries.sorted(by: { $0.path.encoded.lexicographicallyPrecedes($1.path.encoded) }) {
            digest.update(path.encoded + Array("\(status.kind)\n".utf8))
            if status.kind == S_IFREG { digest.update(try tree.place(path).contentDigest().bytes) }
        }
        return digest.finish()
    }
}

extension FileTree.Place {
    func contentDigest() throws -> Digest {
        let digest = StreamingDigest()
        try forEachChunk { bytes, _ in digest.update(bytes) }
        return digest.finish()
    }
}

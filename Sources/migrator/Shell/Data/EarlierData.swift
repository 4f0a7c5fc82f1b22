import Contracts
import Glibc
import Logging
import MigratorCore
import MigratorStorage
import Runtime
import Synchronization

/// Keeps an app's data as it was before an update, because the new version may convert it. The earlier version never starts without it.
///
/// The copy is set aside under the earlier version's incarnation. Each step can be repeated, wherever it was interrupted.
final class EarlierData: Sendable {
    /// The files that a notice names.
    private static let namedFiles = 5

    private let mirrors: MirrorStore
    private let engine: SnapshotEngine
    private let placements: PlacementReader
    /// By app: the snapshot that was begun while its earlier version ran, with a path on its disk.
    private let begun = Mutex<[String: (snapshot: LocalSnapshot, place: String)]>([:])
    private let log = Logger(label: "updates")

    private var data: DeviceData { mirrors.data }

    init(mirrors: MirrorStore, engine: SnapshotEngine, placements: PlacementReader) {
        self.mirrors = mirrors
        self.engine = engine
        self.placements = placements
    }

    private func entries(of app: String) -> [SetAsideData] {
        data.ledger.earlierStates(of: app).filter { DataFolders.kind(at: $0.place) != nil }
    }

    private func parts(of placed: PlacedApp) async throws -> [LocalSnapshot.Part] {
        let content = SnapshotContent(
            beforeUpdateTo: placed.specification, data.ledger, restored: placed.dataForUpdate?.restores,
            isCarried: data.folders.isCarried)
        var parts: [LocalSnapshot.Part] = []
        for piece in content.pieces {
            if piece.name.kind == .volume, try await data.volume(piece.name)?.isPlain == false { continue }
            guard let place = try await data.path(of: piece.name) else { continue }
            _ = try await sharers(of: [piece.name], besides: placed.specification.name)
            parts.append(LocalSnapshot.Part(piece, at: place))
        }
        return parts
    }

    /// Copies most of the data while the earlier version still runs.
    ///
    /// - Throws: `Problem` if the update needs a way back, and there is none.
    func copyAhead(of placed: PlacedApp) async throws {
        guard placed.dataForUpdate != nil else { return }
        let app = placed.specification.name
        try checkRollback(of: placed)
        await dropSnapshot(of: app)
        var snapshot: LocalSnapshot?
        do {
            let parts = try await parts(of: placed)
            guard let first = parts.first else { return }
            let new = LocalSnapshot(of: parts, for: .update, in: mirrors)
            snapshot = new
            // The second round takes what has changed during the first. The app is stopped for the rest.
            let bytes = try await new.precopy() + new.precopy()
            try await new.commit()
            log.info("copied \(bytes / 1_000_000) MB, so that \(app) can go back to its present data")
            begun.withLock { $0[app] = (new, first.source) }
        } catch {
            await snapshot?.release()
            try goOnWithoutWayBack(placed, after: error)
        }
    }

    private func goOnWithoutWayBack(_ placed: PlacedApp, after error: any Error) throws {
        guard placed.dataForUpdate?.needsWayBack != true, !(error is CancellationError) else {
            throw Problem(409, "refused", "it could not go back to its present data: \(error)")
        }
        let app = placed.specification.name
        try data.notify(about: app, "\(app) can't go back to its data from before its last update: \(error)")
    }

    private func checkRollback(of placed: PlacedApp) throws {
        guard let notice = data.ledger.notices?[placed.specification.name], let lost = notice.lost else { return }
        if lost == placed.dataForUpdate?.restores { throw Problem(409, "refused", notice.text) }
    }

    /// The containers of other apps that run with this data.
    ///
    /// - Throws: `Problem` if a container that is no app does.
    private func sharers(of names: some Sequence<DataName>, besides app: String) async throws -> [AppContainer] {
        var found: [AppContainer] = []
        for name in names {
            for user in try await data.users(of: name) {
                guard let container = AppContainer(user) else {
                    throw Problem(409, "refused", "the container \(user.Names.joined().dropFirst()) uses \(name), too")
                }
                if container.app != app, !found.contains(where: { $0.id == container.id }) { found.append(container) }
            }
        }
        return found
    }

    private func dropSnapshot(of app: String) async {
        await begun.withLock { $0.removeValue(forKey: app) }?.snapshot.release()
    }

    /// Before a new container of the app starts. No other one runs.
    func prepareStart(of placed: PlacedApp) async throws {
        let app = placed.specification.name
        let restored = placed.dataForUpdate?.restores
        try checkRollback(of: placed)
        if placed.dataForUpdate != nil, let earlier = placed.replaces, data.ledger.updatedTo?[app] ?? 0 <= earlier {
            try await keep(of: placed, as: AppIncarnation(app: app, incarnation: earlier), besides: restored)
        }
        try note(placed.dataForUpdate.map { _ in placed.incarnation }, of: app)
        // In a rollback the present state has just been kept.
        let isKept = entries(of: app).contains { $0.id.incarnation == placed.replaces }
        try await putBack(
            AppIncarnation(app: app, incarnation: restored ?? placed.incarnation), isKept: isKept,
            restartsSharers: isKept || placed.specification.updatesItself)
    }

    /// Before the container of an earlier version runs again.
    func prepareReturn(of id: AppIncarnation, updatesItself: Bool) async throws {
        try await putBack(id, isKept: false, restartsSharers: updatesItself)
        try note(nil, of: id.app)
    }

    private func note(_ incarnation: UInt64?, of app: String) throws {
        guard data.ledger.updatedTo?[app] != incarnation else { return }
        try data.change { ledger in
            ledger.updatedTo = ledger.updatedTo ?? [:]
            ledger.updatedTo?[app] = incarnation
        }
    }

    private func keep(of placed: PlacedApp, as id: AppIncarnation, besides restored: UInt64?) async throws {
        let kept = entries(of: id.app).filter { $0.id == id }.map(\.name)
        do {
            let missing = try await parts(of: placed).filter { !kept.contains($0.piece.name) }
            guard !missing.isEmpty else { return }
            if begun.withLock({ $0[id.app]?.snapshot.parts.map(\.piece) }) != missing.map(\.piece) {
                await dropSnapshot(of: id.app)
            }
            let ahead = begun.withLock { $0.removeValue(forKey: id.app) }?.snapshot
            let snapshot = ahead ?? LocalSnapshot(of: missing, for: .update, in: mirrors)
            let request = SnapshotRequest(.update, data: missing.map(\.piece.name), within: id.app)
            try await snapshot.releasing {
                try await engine.take(request, to: snapshot)
                try await runBlocking { [data, age = placed.dataForUpdate?.neededUntilAge] in
                    for part in snapshot.parts {
                        if let mirror = part.mirror {
                            try data.keep(mirror, of: part.piece, for: id, neededUntilAge: age)
                        }
                    }
                }
            }
            try data.change { $0.notices?[id.app] = nil }
        } catch let error where LocalSnapshot.hasNoPlace(error) || (error as? Problem)?.code == "refused" {
            try goOnWithoutWayBack(placed, after: error)
        }
        for entry in data.ledger.earlierStates(supersededBy: id, restored: restored) { try await data.remove(entry) }
    }

    /// Gives an incarnation the data that it had before an update, if any was kept. The present state is set aside.
    ///
    /// - Parameters:
    ///   - isKept: whether the present state has a copy anyway. Then it is kept for a day, and not for good.
    ///   - restartsSharers: whether the operator has agreed that other apps with this data go back with it.
    private func putBack(_ id: AppIncarnation, isKept: Bool, restartsSharers: Bool) async throws {
        await dropSnapshot(of: id.app)
        // A rollback may have been interrupted in its last step.
        try await data.returnExcludedPaths(to: data.ledger.containers[id.app]?.mounts.map(\.data) ?? [])
        let kept = entries(of: id.app).filter { $0.id == id }
        guard !kept.isEmpty else { return }
        do {
            let others = try await sharers(of: kept.map(\.name), besides: id.app)
            if let other = others.first, !restartsSharers { throw Problem(409, "refused", "\(other.app) uses it, too") }
        } catch let problem as Problem where !isKept {
            log.warning("\(id.app) goes on with its present data, because \(problem.detail)")
            // The operator can still bring it back, but no later start does.
            return try data.change { ledger in
                for (index, entry) in ledger.setAside.enumerated() where kept.contains(entry) {
                    ledger.setAside[index].cause = .exchanged
                }
            }
        }
        try await reportChangedFiles(of: kept, app: id.app)
        try await engine.whileStopped(usersOf: kept.map(\.name), within: id.app) {
            for entry in kept {
                try await data.replace(entry.name, with: entry.place, app: id.app, as: isKept ? .replaced : .exchanged)
                try await data.returnExcludedPaths(to: [entry.name])
                rmdir(DataFolders.parent(entry.place))
                log.notice("\(id.app) has \(entry.name) back as it was before its update")
            }
        }
    }

    private func reportChangedFiles(of states: [SetAsideData], app: String) async throws {
        var changed: [String] = []
        for entry in states { changed += try await data.changedFiles(of: entry).map { "\(entry.name)\($0)" } }
        guard !changed.isEmpty else { return }
        for path in changed { log.warning("\(path) was changed in place, so it doesn't go back") }
        let named = changed.sorted().prefix(Self.namedFiles).joined(separator: ", ")
        try data.notify(
            about: app,
            "\(changed.count) media file(s) of \(app) were changed in place after its update, and have not gone back "
                + "(\(named)): restore them from a backup. migrator's log names all")
    }

    /// For `poise doctor`.
    var check: HealthCheck? {
        let shown = (data.ledger.notices ?? [:]).values.filter { $0.isShown(at: WallClock.nowMilliseconds()) }
        return shown.isEmpty ? nil : HealthCheck(.warn, shown.map(\.text).sorted().joined(separator: "; "))
    }
}

/// Also for the folders that moves have set aside.
extension EarlierData: CopyKeeper {
    func keptCopies() async -> [KeptCopy] {
        let places = begun.withLock { $0.mapValues(\.place) }
        guard !places.isEmpty || !data.ledger.setAside.isEmpty, let placement = try? await placements.current() else {
            return []
        }
        let starting = placement.apps.filter { $0.node == placement.here && (!$0.running || $0.dataForUpdate != nil) }
        let updating = Set(starting.map(\.specification.name))
        let abandoned = places.filter { !updating.contains($0.key) }
        return data.ledger.dispensableStates(updating: updating)
            + abandoned.map { KeptCopy(kind: .spare, name: $0.key, place: $0.value) }
    }

    func giveUp(_ copy: KeptCopy) async throws {
        guard copy.kind != .spare else { return await dropSnapshot(of: copy.name) }
        guard let entry = data.ledger.setAside.first(where: { $0.place == copy.place }) else { return }
        guard entry.cause == .updated else { return try await data.remove(entry) }
        let app = entry.id.app
        let text = "\(app) can't be rolled back with its data any more, because its disk ran full: make room on it"
        // If the disk is too full even for the ledger, the second call records it.
        try? data.notify(about: app, text, lost: entry.id.incarnation)
        // A part of an app's state is of no use.
        for part in entries(of: app) where part.id == entry.id { try await data.remove(part) }
        if data.ledger.notices?[app]?.lost != entry.id.incarnation {
            try data.notify(about: app, text, lost: entry.id.incarnation)
        }
    }
}

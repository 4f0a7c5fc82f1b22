import Contracts
import Glibc
import Logging
import MigratorCore
import MigratorStorage
import Runtime
import Synchronization

/// Keeps an app's data as it was before an update, because the new version may convert it. The data comes back by
/// itself only if nothing was written since.
///
/// The snapshot is set aside under the earlier version's incarnation. Each step can be repeated after an interruption.
final class RollbackSnapshots: Sendable {
    private let mirrors: MirrorStore
    private let engine: SnapshotEngine
    private let placements: PlacementReader
    /// The snapshots that were begun while the earlier version ran.
    private let begun = Mutex<[AppIncarnation: LocalSnapshot]>([:])
    private let log = Logger(label: "updates")
    let writes = UpdateWrites()

    private var data: DeviceData { mirrors.data }

    init(mirrors: MirrorStore, engine: SnapshotEngine, placements: PlacementReader) {
        self.mirrors = mirrors
        self.engine = engine
        self.placements = placements
    }

    private func entries(of app: String) -> [SetAsideData] {
        data.ledger.earlierStates(of: app).filter { DataFolders.kind(at: $0.place) != nil }
    }

    /// What is kept of one app: for its own update, or for that of an app which depends on it.
    struct Subject: Sendable {
        let app: AppSpecification
        let update: PlacedApp
        let id: AppIncarnation
        /// Nil for all that the app writes to.
        var data: [DataName]?

        init(ownOf placed: PlacedApp) {
            app = placed.specification
            update = placed
            id = AppIncarnation(app: app.name, incarnation: placed.dataForUpdate?.own?.number ?? placed.replaces ?? 0)
            data = placed.dataForUpdate?.own?.data
        }

        init(_ state: KeptState, for placed: PlacedApp) {
            app = state.specification
            update = placed
            id = AppIncarnation(app: state.app, incarnation: state.number)
            data = state.data
        }
    }

    private func parts(of subject: Subject) async throws -> [LocalSnapshot.Part] {
        let hasFiles = data.mountsSingleFiles(subject.app) ? try await data.hasSingleFiles(subject.app.name) : false
        var ledger = data.ledger
        if subject.update.dataForUpdate?.own != nil {
            // The data may have come here without a container.
            let anonymous = ledger.containers[subject.app.name]?.mounts.filter(\.isOfImage) ?? []
            ledger.containers[subject.app.name] = .init(incarnation: 0, mounts: subject.app.dataMounts + anonymous)
        }
        let content = SnapshotContent(
            beforeUpdateTo: subject.app, ledger, restored: subject.update.dataForUpdate?.restores,
            isCarried: data.folders.isCarried)
        var parts: [LocalSnapshot.Part] = []
        for piece in content.pieces where hasFiles || piece.name != .singleFiles(of: subject.app.name) {
            let owner = data.ledger.app(withImageVolume: piece.name)
            let name = owner.map { DataName(kind: .image, name: $0) } ?? piece.name
            guard subject.data?.contains(where: name.overlaps) != false else { continue }
            if piece.name.kind == .volume, try await data.volume(piece.name)?.isPlain == false { continue }
            guard let place = try await data.path(of: piece.name) else { continue }
            _ = try await sharers(of: [piece.name], besides: subject.app.name)
            parts.append(LocalSnapshot.Part(piece, at: place))
        }
        return parts
    }

    /// Copies most of the data while the earlier version still runs.
    ///
    /// - Throws: `Problem` if the update needs a way back, and there is none.
    func copyAhead(of placed: PlacedApp) async throws {
        guard placed.dataForUpdate != nil else { return }
        try checkRollback(of: placed)
        do { try await copyAhead(Subject(ownOf: placed)) } catch { try goOnWithoutWayBack(placed, after: error) }
    }

    func copyAhead(_ subject: Subject) async throws {
        await dropAbandonedSnapshots()
        await dropSnapshot(subject.id)
        let parts = try await parts(of: subject)
        guard !parts.isEmpty else { return }
        let snapshot = LocalSnapshot(of: parts, for: .update, in: mirrors)
        do {
            // The second round takes what has changed during the first. The app is stopped for the rest.
            let bytes = try await snapshot.precopy() + snapshot.precopy()
            try await snapshot.commit()
            log.info("copied \(bytes / 1_000_000) MB, so that \(subject.id.app) can go back to its present data")
            begun.withLock { $0[subject.id] = snapshot }
        } catch {
            await snapshot.release()
            throw error
        }
    }

    func goOnWithoutWayBack(_ placed: PlacedApp, after error: any Error) throws {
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

    private func dropSnapshot(_ id: AppIncarnation) async {
        await begun.withLock { $0.removeValue(forKey: id) }?.release()
    }

    /// Those of updates that have ended without them.
    private func dropAbandonedSnapshots() async {
        let ids = begun.withLock { Array($0.keys) }
        guard !ids.isEmpty, let updates = try? await placements.current().apps.filter({ $0.dataForUpdate != nil })
        else {
            return
        }
        let wanted = updates.flatMap { placed in
            [Subject(ownOf: placed).id] + (placed.dataForUpdate?.dependencies ?? []).map { Subject($0, for: placed).id }
        }
        for id in ids where !wanted.contains(id) { await dropSnapshot(id) }
    }

    /// Before a new container of the app starts. No other one runs.
    func prepareStart(of placed: PlacedApp) async throws {
        let app = placed.specification.name
        let restored = placed.dataForUpdate?.restores
        try checkRollback(of: placed)
        if let update = placed.dataForUpdate, let earlier = update.own?.number ?? placed.replaces,
            data.ledger.updatedTo?[app] ?? 0 <= earlier
        {
            do { try await keep(Subject(ownOf: placed)) } catch let error
                where LocalSnapshot.hasNoPlace(error) || (error as? Problem)?.code == "refused"
            {
                try goOnWithoutWayBack(placed, after: error)
            }
            writes.noteSnapshot(of: app)
        }
        try note(placed.dataForUpdate.map { _ in placed.incarnation }, of: app)
        guard let restored else {
            return try await putBackIfUnwritten(AppIncarnation(app: app, incarnation: placed.incarnation))
        }
        // In a rollback the present state has just been kept.
        let isKept = entries(of: app).contains { $0.id.incarnation == placed.replaces }
        try await putBack(AppIncarnation(app: app, incarnation: restored), isKept: isKept)
    }

    /// Before the container of an earlier version runs again.
    func prepareReturn(of id: AppIncarnation) async throws {
        try await putBackIfUnwritten(id)
        try note(nil, of: id.app)
    }

    /// See ``MigratorOperation/findWrites(_:)``. What can't be examined counts as written.
    func findWrites(of placed: PlacedApp) async throws -> OperationOutcome {
        var result = OperationResult()
        do {
            let folders = try await parts(of: Subject(ownOf: placed)).map {
                UpdateWrites.Folder(place: $0.source, excluded: $0.piece.excluded)
            }
            result.hasWrites = try await writes.hasWrites(of: placed.specification.name, in: folders)
        } catch let error where error is FileError || (error as? Problem)?.code == "refused" {
            (result.hasWrites, result.remark) = (true, "\(error)")
        }
        return .done(result)
    }

    /// Undoes the files that were shipped for a new version which has failed. If anything else may have written to the
    /// data, all stays as it is, and only the operator can bring the earlier state back.
    private func putBackIfUnwritten(_ id: AppIncarnation) async throws {
        let kept = entries(of: id.app).filter { $0.id == id }
        var folders: [UpdateWrites.Folder] = []
        for entry in kept {
            guard let place = try await data.path(of: entry.name) else { continue }
            folders.append(UpdateWrites.Folder(place: place, excluded: entry.excluded ?? []))
        }
        var isShared = data.ledger.containers.contains { app, container in
            app != id.app && container.mounts.contains { mount in kept.contains { $0.name.overlaps(mount.data) } }
        }
        for entry in kept where !isShared { isShared = try await !data.users(of: entry.name).isEmpty }
        if isShared ? true : try await writes.hasWrites(of: id.app, in: folders) {
            try data.notify(
                about: id.app,
                "\(id.app) has its earlier version back, with its present data. If it can't use that, `poise volumes` "
                    + "lists the state from before the update")
            try data.change { ledger in
                for (index, entry) in ledger.setAside.enumerated() where kept.contains(entry) {
                    ledger.setAside[index].cause = .exchanged
                }
            }
        }
        try await putBack(id, isKept: true)
    }

    private func note(_ incarnation: UInt64?, of app: String) throws {
        guard data.ledger.updatedTo?[app] != incarnation else { return }
        try data.change { ledger in
            ledger.updatedTo = ledger.updatedTo ?? [:]
            ledger.updatedTo?[app] = incarnation
        }
    }

    /// Takes the snapshot, unless that was done.
    func keep(_ subject: Subject) async throws {
        let (id, update) = (subject.id, subject.update.dataForUpdate)
        let kept = entries(of: id.app).filter { $0.id == id }.map(\.name)
        let missing = try await parts(of: subject).filter { !kept.contains($0.piece.name) }
        if !missing.isEmpty {
            if begun.withLock({ $0[id]?.parts.map(\.piece) }) != missing.map(\.piece) {
                await dropSnapshot(id)
            }
            let ahead = begun.withLock { $0.removeValue(forKey: id) }
            let snapshot = ahead ?? LocalSnapshot(of: missing, for: .update, in: mirrors)
            let isHere = try await placements.current().here == subject.update.node
            let request = SnapshotRequest(
                .update, data: missing.map(\.piece.name), within: isHere ? subject.update.specification.name : nil)
            try await snapshot.releasing {
                try await engine.take(request, to: snapshot)
                try await runBlocking { [data] in
                    for part in snapshot.parts {
                        guard let mirror = part.mirror else { continue }
                        try data.keep(mirror, of: part.piece, for: id, neededUntilAge: update?.neededUntilAge)
                    }
                }
            }
            try data.change { $0.notices?[id.app] = nil }
        }
        let old = data.ledger.earlierStates(supersededBy: id, restored: update?.restores, reachable: update?.reachable)
        for entry in old { try await data.remove(entry) }
    }

    /// Gives an incarnation the data that it had before an update, if any was kept. The present state is set aside.
    ///
    /// - Parameter isKept: whether the present state has a copy anyway. Then it is kept for a day, and not for good.
    private func putBack(_ id: AppIncarnation, isKept: Bool) async throws {
        await dropAbandonedSnapshots()
        // A rollback may have been interrupted in its last step.
        try await data.returnExcludedPaths(to: data.ledger.containers[id.app]?.mounts.map(\.data) ?? [])
        let kept = entries(of: id.app).filter { $0.id == id }
        guard !kept.isEmpty else { return }
        _ = try await sharers(of: kept.map(\.name), besides: id.app)
        try await data.reportChangedFiles(of: kept, app: id.app)
        try await engine.whileStopped(usersOf: kept.map(\.name), within: id.app) {
            for entry in kept {
                try await data.replace(entry.name, with: entry.place, app: id.app, as: isKept ? .replaced : .exchanged)
                try await data.returnExcludedPaths(to: [entry.name])
                rmdir(DataFolders.parent(entry.place))
                log.notice("\(id.app) has \(entry.name) back as it was before its update")
            }
        }
    }

    /// For `poise doctor`.
    var check: HealthCheck? {
        let shown = (data.ledger.notices ?? [:]).values.filter { $0.isShown(at: WallClock.nowMilliseconds()) }
        return shown.isEmpty ? nil : HealthCheck(.warn, shown.map(\.text).sorted().joined(separator: "; "))
    }
}

/// Also for the folders that moves have set aside.
extension RollbackSnapshots: CopyKeeper {
    func keptCopies() async -> [KeptCopy] {
        await dropAbandonedSnapshots()
        guard !data.ledger.setAside.isEmpty, let placement = try? await placements.current() else { return [] }
        let starting = placement.apps.filter { $0.node == placement.here && (!$0.running || $0.dataForUpdate != nil) }
        let dependencies = placement.apps.flatMap { $0.dataForUpdate?.dependencies ?? [] }.map(\.app)
        let returning = (placement.chores?.due ?? []).flatMap { $0.rollback?.steps ?? [] }.map(\.app)
        let updating = Set(starting.map(\.specification.name) + dependencies + returning)
        return data.ledger.dispensableStates(updating: updating)
    }

    func giveUp(_ copy: KeptCopy) async throws {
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

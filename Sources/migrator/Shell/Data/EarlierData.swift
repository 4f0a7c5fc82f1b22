import Contracts
import Glibc
import Logging
import MigratorCore
import Runtime
import Synchronization

/// Keeps an app's data as it was before an update, because the new version may convert it. The earlier version never starts without it.
///
/// The copy is set aside under the earlier version's incarnation. Each step can be repeated, wherever it was interrupted.
final class EarlierData: Sendable {
    private let containers: ContainerOperations
    private let reservations: Reservations
    /// By app: the copies that were begun while its earlier version ran.
    private let mirrors = Mutex<[String: [DataName: FolderMirror]]>([:])
    private let log = Logger(label: "updates")

    private var data: DeviceData { containers.data }

    init(_ containers: ContainerOperations, _ reservations: Reservations) {
        (self.containers, self.reservations) = (containers, reservations)
    }

    private func entries(of app: String) -> [SetAsideData] {
        data.setAsideData.filter { $0.cause == .updated && $0.id.app == app }
    }

    /// What both versions have, and the new one writes to, unless a label leaves that out.
    private func pieces(of placed: PlacedApp) -> [DataName] {
        let app = placed.specification
        guard app.keepsEarlierData else { return [] }
        let mounts = (data.ledger.containers[app.name]?.mounts ?? []).filter { !app.excludedPaths.contains($0.target) }
        let written = mounts.filter { mount in
            mount.isOfImage || app.data.contains { $0.overlaps(mount.data) && !app.onlyReads($0) }
        }
        return DataName.outermost(written.map(\.data).filter { $0.kind == .volume || data.folders.isCarried($0.name) })
    }

    /// Copies most of the data while the earlier version still runs.
    ///
    /// - Throws: `Problem` if the update needs a way back, and there is none.
    func copyAhead(of placed: PlacedApp) async throws {
        guard let wanted = placed.dataForUpdate else { return }
        let app = placed.specification.name
        await dropMirrors(of: app)
        do {
            for name in pieces(of: placed) {
                if name.kind == .volume, try await data.volume(name)?.isPlain == false { continue }
                guard let place = try await data.path(of: name) else { continue }
                _ = try await sharers(of: [name], besides: app)
                guard let mirror = try await FolderMirror(of: name, at: place, data, isDurable: true) else {
                    throw Problem(507, "disk-full", "the disk has no room for a copy of \(name)")
                }
                mirrors.withLock { $0[app, default: [:]][name] = mirror }
                log.info("copying \(mirror.bytes / 1_000_000) MB of \(name), so that \(app) can go back to it")
                try await mirror.follow(place)
            }
        } catch {
            await dropMirrors(of: app)
            guard !wanted.needsWayBack, !(error is CancellationError) else {
                throw Problem(409, "refused", "it could not go back to its present data: \(error)")
            }
            log.warning("\(app) can't go back to its present data after this update: \(error)")
        }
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

    /// Takes the last changes while the other apps with this data stand still.
    private func catchUp(_ copies: [DataName: FolderMirror], of app: String) async throws {
        let holder = "copy-before-update-\(app)"
        defer { reservations.set([], for: holder) }
        // One of them may just be starting, or be let go on by an operation that was under way.
        for _ in 1...5 {
            reservations.set(Set(try await sharers(of: copies.keys, besides: app).map(\.app)), for: holder)
            let running = try await sharers(of: copies.keys, besides: app).filter { $0.state == .running }.map(\.id)
            try await containers.runtime.preparePause(of: running)
            for other in running { try? await containers.docker.pause(other) }
            for mirror in copies.values { try await mirror.catchUp() }
            if try await sharers(of: copies.keys, besides: app).allSatisfy({ $0.state != .running }) { return }
        }
        throw Problem(409, "busy", "the other apps with its data can't be paused")
    }

    private func dropMirrors(of app: String) async {
        for mirror in (mirrors.withLock { $0.removeValue(forKey: app) } ?? [:]).values { await mirror.remove() }
    }

    /// Before a new container of the app starts. No other one runs.
    func prepareStart(of placed: PlacedApp) async throws {
        let app = placed.specification.name
        let restored = placed.dataForUpdate?.restores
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
        let kept = entries(of: id.app).filter { $0.id == id }
        let missing = pieces(of: placed).filter { name in !kept.contains { $0.name == name } }
        guard !missing.isEmpty else { return }
        if mirrors.withLock({ $0[id.app] == nil }) { try await copyAhead(of: placed) }
        let copies = (mirrors.withLock { $0[id.app] } ?? [:]).filter { missing.contains($0.key) }
        do {
            try await catchUp(copies, of: id.app)
            for mirror in copies.values { try await mirror.complete() }
        } catch {
            await dropMirrors(of: id.app)
            throw error
        }
        for (name, mirror) in copies { try data.keep(mirror.files, of: name, for: id) }
        for entry in entries(of: id.app) where ![id.incarnation, restored].contains(entry.id.incarnation) {
            try await data.remove(entry)
        }
    }

    /// Gives an incarnation the data that it had before an update, if any was kept. The present state is set aside.
    ///
    /// - Parameters:
    ///   - isKept: whether the present state has a copy anyway. Then it is kept for a day, and not for good.
    ///   - restartsSharers: whether the operator has agreed that other apps with this data go back with it.
    private func putBack(_ id: AppIncarnation, isKept: Bool, restartsSharers: Bool) async throws {
        await dropMirrors(of: id.app)
        let kept = entries(of: id.app).filter { $0.id == id }
        guard !kept.isEmpty else { return }
        let others: [AppContainer]
        do {
            others = try await sharers(of: kept.map(\.name), besides: id.app)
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
        try await whileStopped(others, for: id.app) {
            for entry in kept {
                if isKept {
                    let now = AppIncarnation(app: id.app, incarnation: UInt64(WallClock.nowMilliseconds()))
                    try await data.setAside(entry.name, for: now, .replaced)
                }
                try await data.replace(entry.name, with: entry.place, app: id.app)
                rmdir(DataFolders.parent(entry.place))
                log.notice("\(id.app) has \(entry.name) back as it was before its update")
            }
        }
    }

    private func whileStopped(_ others: [AppContainer], for app: String, _ body: () async throws -> Void) async throws {
        let holder = "return-of-data-\(app)"
        reservations.set(Set(others.map(\.app)), for: holder)
        defer { reservations.set([], for: holder) }
        var failure: (any Error)?
        do {
            for other in others { _ = try await containers.stop(other) }
            try await body()
        } catch { failure = error }
        for other in others where !other.isSetAside { _ = try await containers.restart(other) }
        if let failure { throw failure }
    }
}

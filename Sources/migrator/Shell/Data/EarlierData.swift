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
    /// Bytes. For more, a person who has typed `poise up` would wait too long.
    private static let limit: Int64 = 10_000_000_000

    private let containers: ContainerOperations
    /// By app: the copies that were begun while its earlier version ran.
    private let mirrors = Mutex<[String: [DataName: FolderMirror]]>([:])
    private let log = Logger(label: "updates")

    private var data: DeviceData { containers.data }

    init(_ containers: ContainerOperations) { self.containers = containers }

    private func entries(of app: String) -> [SetAsideData] {
        data.setAsideData.filter { $0.cause == .updated && $0.id.app == app }
    }

    /// What both versions have, and the new one writes to, unless its label leaves that out of backups.
    private func pieces(of placed: PlacedApp) -> [DataName] {
        let app = placed.specification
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
            var (bytes, copies): (Int64, [(FolderMirror, String)]) = (0, [])
            for name in pieces(of: placed) {
                if name.kind == .volume, try await data.volume(name)?.isPlain == false { continue }
                guard let place = try await data.path(of: name) else { continue }
                try await checkAlone(app, with: name)
                guard let mirror = try await FolderMirror(of: name, at: place, data, isDurable: true) else {
                    throw Problem(507, "disk-full", "the disk has no room for a copy of \(name)")
                }
                mirrors.withLock { $0[app, default: [:]][name] = mirror }
                (bytes, copies) = (bytes + mirror.bytes, copies + [(mirror, place)])
            }
            guard bytes <= Self.limit || wanted.needsWayBack else {
                throw Problem(413, "too-large", "it has more than 10 GB")
            }
            for (mirror, place) in copies { try await mirror.follow(place) }
        } catch {
            await dropMirrors(of: app)
            guard !wanted.needsWayBack, !(error is CancellationError) else {
                throw Problem(409, "refused", "it could not go back to its present data: \(error)")
            }
            log.warning("\(app) can't go back to its present data after this update: \(error)")
        }
    }

    private func checkAlone(_ app: String, with name: DataName) async throws {
        for user in try await data.users(of: name) where AppContainer(user)?.app != app {
            throw Problem(409, "refused", "\(AppContainer(user)?.app ?? "another container") uses \(name), too")
        }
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
        try await putBack(AppIncarnation(app: app, incarnation: restored ?? placed.incarnation), isKept: isKept)
    }

    /// Before the container of an earlier version runs again.
    func prepareReturn(of id: AppIncarnation) async throws {
        try await putBack(id, isKept: false)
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
            for mirror in copies.values {
                try await mirror.catchUp()
                try await mirror.complete()
            }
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
    /// - Parameter isKept: whether the present state has a copy anyway. Then it is kept for a day, and not for good.
    private func putBack(_ id: AppIncarnation, isKept: Bool) async throws {
        await dropMirrors(of: id.app)
        let kept = entries(of: id.app).filter { $0.id == id }
        do { for entry in kept { try await checkAlone(id.app, with: entry.name) } } catch let problem as Problem
            where !isKept
        {
            log.warning("\(id.app) goes on with its present data, because \(problem.detail)")
            // The operator can still bring it back, but no later start does.
            return try data.change { ledger in
                for (index, entry) in ledger.setAside.enumerated() where kept.contains(entry) {
                    ledger.setAside[index].cause = .exchanged
                }
            }
        }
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

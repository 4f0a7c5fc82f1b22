import Contracts
import Glibc
import MigratorCore
import MigratorStorage
import Runtime

/// A transfer whose source is away takes its files from a standby on this device.
///
/// They stay in the standby until the exchange renames them, and return there if that fails. So no failure removes
/// the only state that is left.
extension DataTransfers {
    func promote(
        standbyOf name: String, _ record: TransferRecord, isWanted: @escaping @Sendable () -> Bool
    ) async throws {
        let placement = try await access.placements.current()
        guard let placed = placement.appsWithResting.first(where: { $0.specification.name == name }) else {
            throw DataFolders.refusal("its standby is gone")
        }
        let app = placed.specification
        // A prepared exchange may have taken files out of the standby, which would look like damage.
        if try await !access.exchanges.isPrepared(record.order.id) { try await check(standbyOf: placed, for: record) }
        try await store.afterOthers(name) { [self] in
            store.closeStreams(of: name)
            let folder = store.folder(name)
            guard let snapshot = try folder.record() else {
                // An earlier try has come to its end, or the standby is gone. The exchange knows which.
                return try await access.exchange(record.order.id, isWanted: isWanted)
            }
            let parts = try Self.parts(of: record, in: snapshot, mountedBy: app).map {
                ($0.part, folder.home($0.replica))
            }
            try await place(parts, of: record, isWanted: isWanted)
            if snapshot.rest == nil { try await pairJournals(of: app, among: record.order.data) }
            try folder.dropRecord()
        }
    }

    private func check(standbyOf placed: PlacedApp, for record: TransferRecord) async throws {
        let name = placed.specification.name
        let id = AppIncarnation(app: name, incarnation: record.incarnation)
        if let standby = placed.synchronousStandby, standby.node == record.order.target {
            // From now on the app's device can confirm no write, even if it is only cut off.
            guard try await store.takeOver(id) || !standby.isCurrent else {
                throw Problem(409, Receipt.Cause.outdatedStandby.rawValue, SynchronousStandby.outdated)
            }
        }
        if let damage = try await StandbyCheck(store: store).refusal(toUse: id) { throw DataFolders.refusal(damage) }
        guard try store.folder(name).record() != nil else { throw DataFolders.refusal("its standby is gone") }
        try await checkPlaces(for: record.order)
    }

    /// The parts of the transfer, each with the name that its replica has in the standby.
    private static func parts(
        of record: TransferRecord, in snapshot: StandbyRecord, mountedBy app: AppSpecification
    ) throws -> [(part: Part, replica: String)] {
        let mounts = Dictionary(app.dataMounts.map { ("volume:\($0.target)", $0.data) }, uniquingKeysWith: { $1 })
        let replicas = snapshot.folders.filter { $0.hasPrefix("volume:") }
        return try record.order.data.enumerated().flatMap { index, name in
            // A volume that is mounted twice has two replicas with the same files.
            let own =
                name.kind == .image ? replicas.filter { mounts[$0] == nil } : replicas.filter { mounts[$0] == name }
            let isOmitted = snapshot.rest?.omitted.contains(where: name.overlaps) == true
            guard !isOmitted, !own.isEmpty || record.unconfirmed.contains(name) else {
                throw DataFolders.refusal("its standby lacks \(name)")
            }
            return own.prefix(name.kind == .image ? own.count : 1).map { replica in
                let target = name.kind == .image ? String(replica.dropFirst("volume:".count)) : nil
                return (Part(index: index, target: target, app: app.name), replica)
            }
        }
    }

    /// The standby of a running app has each single file and its journals from one moment, so they belong together.
    private func pairJournals(of app: AppSpecification, among names: [DataName]) async throws {
        guard names.contains(where: { $0.kind == .image }),
            let volume = try await data.path(of: .singleFiles(of: app.name))
        else { return }
        var files: [SingleFileLinks.Mount] = []
        for mount in app.dataMounts
        where mount.data.kind == .folder && names.contains(where: { $0.contains(mount.data) }) {
            guard let source = try await data.path(of: mount.data), DataFolders.kind(at: source) == S_IFREG else {
                continue
            }
            files.append(.init(target: mount.target, path: mount.target, source: source))
        }
        try SingleFileLinks(files, layer: volume, volume: volume).pairJournals(endOfRun: nil)
    }
}

import Contracts
import Machine
import MigratorCore
import MigratorStorage
import Runtime

/// Removes the replicas that this device no longer has a reason to keep, and tells the chain of a standby that is gone.
struct ReplicaKeeper: CopyKeeper {
    let store: ReplicaStore
    let loop: MachineLoop<MigratorMachine>
    let receipts: ReceiptSender

    func role(of app: String) async -> ReplicaRole? {
        let leftAt = store.folder(app).places.leftAt
        return await loop.read { machine in
            guard let placement = machine.placement else { return .inUse }
            let hasDeletedData = placement.deletions?.contains { $0.apps.contains(app) && $0.time >= leftAt ?? 0 }
            let age = hasDeletedData == true ? nil : leftAt.map { WallClock.nowMilliseconds() - $0 }
            return ReplicaRole(of: app, placement, isInHandoff: machine.journal.hasHandoff(app), age: age)
        }
    }

    func prune(_ placement: Placement) async throws {
        for app in store.apps where await role(of: app) == nil { try await remove(app, if: nil) }
        for placed in placement.resting ?? [] { try await removeDeletedVolumes(of: placed, placement) }
        try await reportLosses(placement)
    }

    /// The standby of a removed app stays for its other data. A snapshot after the deletion shows what that is.
    private func removeDeletedVolumes(of placed: PlacedApp, _ placement: Placement) async throws {
        let app = placed.specification.name
        guard let rest = placed.rest, store.apps.contains(app),
            placement.deletions?.contains(where: { $0.apps.contains(app) && $0.number > placed.incarnation }) == true,
            try !store.folder(app).unrecordedVolumes(in: rest).isEmpty
        else { return }
        try await store.afterOthers(app) { [store] in
            for path in try store.folder(app).unrecordedVolumes(in: rest) {
                try await runBlocking { try FileTree.remove(path) }
            }
        }
    }

    private func reportLosses(_ placement: Placement) async throws {
        for placed in placement.appsWithResting where placed.copyNodes.contains(placement.here) {
            let app = placed.specification.name
            guard await role(of: app) == .standby, try store.folder(app).record() == nil else { continue }
            receipts.send(Receipt(app: app, incarnation: placed.incarnation, outcome: .copyLost))
        }
    }

    private func remove(_ app: String, if expected: ReplicaRole?) async throws {
        try await store.exclusively(app) { if await role(of: app) == expected { try await store.removeNow(app) } }
    }

    func keptCopies() async -> [KeptCopy] {
        var copies: [KeptCopy] = []
        for app in store.apps {
            guard let role = await role(of: app), role != .inUse else { continue }
            let kind: KeptCopy.Kind = role == .spare ? .spare : store.isGuest(app) ? .guest : .standby
            copies += store.folder(app).folders.map { KeptCopy(kind: kind, name: app, place: $0) }
        }
        return copies
    }

    func giveUp(_ copy: KeptCopy) async throws {
        try await remove(copy.name, if: copy.kind == .spare ? .spare : .standby)
        if let placement = await loop.read({ $0.placement }) { try await reportLosses(placement) }
    }
}

extension Journal {
    func hasHandoff(_ app: String) -> Bool {
        outgoing.contains { $0.app == app } || incoming.contains { $0.id.app == app }
    }
}

import Contracts
import MigratorCore
import Runtime

/// What the migrators of other devices may ask of this one. It follows from this device's own placement, never from
/// their word.
struct PeerAccess: Sendable {
    let loop: MachineLoop<MigratorMachine>
    let versions: PeerVersions
    let acceptsMoves: Bool

    /// The devices that say that their migrator has this key. A device can name the key of another one, but can't use
    /// it.
    ///
    /// - Throws: `Problem` 403 if no member does.
    func devices(with key: PublicKey?) async throws -> Set<NodeID> {
        let nodes = await loop.read {
            $0.placement?.nodes.filter { $0.migratorKey == key && key != .zero }.map(\.id) ?? []
        }
        guard !nodes.isEmpty else {
            throw Problem(403, "not-a-member", "only migrators of the cluster's members may connect")
        }
        return Set(nodes)
    }

    /// Checks that the handoff receives data now.
    ///
    /// - Returns: the app and the site's network from this device's own placement.
    @discardableResult
    func checkReceiving(
        _ id: AppIncarnation, from senders: Set<NodeID>
    ) async throws -> (app: PlacedApp, network: IPv4Network) {
        let placement = await loop.read { machine -> Placement? in
            let isOpen = machine.journal.incoming.contains {
                $0.id == id && $0.phase == .receiving && senders.contains($0.from)
            }
            return isOpen ? machine.placement : nil
        }
        guard let placement, let app = placement.apps.first(where: { $0.specification.name == id.app }) else {
            throw Problem(404, "unknown-handoff", "no handoff of \(id) is open here: offer it first")
        }
        return (app, placement.network)
    }

    /// Checks that this device's owner accepts an app's memory. Nothing can verify what it contains.
    func checkAcceptsMemory() throws {
        guard acceptsMoves else {
            throw Problem(409, "refused", "this device accepts no running apps: POISE_ACCEPT_MOVES is no")
        }
    }

    /// Checks that this device gets rounds of the apps from the device with this key, in whichever incarnation.
    func checkReplicating(_ apps: [String], from key: PublicKey?) async throws {
        let isChosen = await loop.read { machine in
            guard let placement = machine.placement, key != .zero else { return false }
            return apps.allSatisfy { app in
                guard let placed = placement.apps.first(where: { $0.specification.name == app }) else { return false }
                return placed.specification.isSynchronous && placed.copyTargets.contains(placement.here)
                    && placement.nodes.contains { $0.id == placed.node && $0.migratorKey == key }
            }
        }
        guard isChosen else {
            throw Problem(409, "not-committed", "no block that this device knows has made it that standby")
        }
    }

    /// Checks that this device gets the files of a transfer now, from this other one.
    func checkTransfer(_ id: String, from senders: Set<NodeID>) async throws -> DataTransfer {
        let placement = await loop.read { $0.placement }
        guard let record = placement?.chores?.transfers?.first(where: { "\($0.order.id)" == id }),
            record.step == .copying, record.order.target == placement?.here, senders.contains(record.order.source)
        else { throw Problem(409, "not-committed", "no block that this device knows has ordered that transfer") }
        return record.order
    }

    /// Checks that this device gets copies of the app from this other one.
    func checkCopying(_ id: AppIncarnation, from senders: Set<NodeID>) async throws -> PlacedApp {
        let placement = await loop.read { $0.placement }
        guard let placement, let app = placement.appsWithResting.first(where: { $0.specification.name == id.app }),
            app.copyTargets.contains(placement.here), app.incarnation == id.incarnation, senders.contains(app.node)
        else {
            throw Problem(409, "not-committed", "no block that this device knows has chosen it as a standby of \(id)")
        }
        try await versions.check(app.node)
        guard await !loop.read({ $0.journal.hasHandoff(id.app) }) else {
            throw Problem(409, "busy", "a move of \(id.app) is using its files on this device")
        }
        return app
    }
}

import Contracts
import MigratorCore
import Runtime
import Transport

/// Reads the placement that the machine has accepted. It can't send the machine events.
struct PlacementReader: Sendable {
    private let loop: MachineLoop<MigratorMachine>

    init(_ loop: MachineLoop<MigratorMachine>) { self.loop = loop }

    func current() async throws -> Placement {
        guard let placement = await loop.read({ $0.placement }) else {
            throw Problem(503, "no-placement", "planner has not sent a placement yet")
        }
        return placement
    }

    /// The migrator of the device that the query names as `node`; nil for this device.
    func otherMigrator(_ request: Request) async throws -> Endpoint? {
        let placement = try await current()
        guard let name = request.text("node") else { return nil }
        guard let node = placement.nodes.first(where: { $0.name == name }) else {
            throw Problem(404, "unknown-node", "the cluster has no device \(name.prefix(80))")
        }
        return node.id == placement.here ? nil : try node.migrator
    }
}

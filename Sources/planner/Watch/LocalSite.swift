import Contracts
import PlannerCore
import Runtime

/// All that the page, the alerts and the MQTT bridge may know of this device's planner, and ask of it.
package protocol LocalSite: Sendable {
    var siteName: String { get }
    var deviceName: String { get }
    /// This device, once gossip has sent its ID.
    var here: NodeID? { get }
    /// Whether another device has this one's key and a newer state.
    var isHeld: Bool { get }
    /// Since the last commit on this device, or since the start.
    var millisecondsSinceCommit: Int64 { get }

    /// Reads the core between two events.
    /// - Throws: `Problem` 503 while planner starts.
    func read<T: Sendable>(_ body: @escaping @Sendable (PlannerMachine) -> T) async throws -> T

    // Each returns when a block holds what was submitted, or throws the core's `Problem`.
    func submit(_ order: SignedOrder) async throws
    func submit(_ viewer: Viewer) async throws
    func submit(_ notices: Notices) async throws

    // The routes of `planner.sock` that the page's port has, too.
    func explanation(_ app: String) async throws -> Response
    func blocks(_ request: Request) throws -> Response
    func order(_ request: Request) async throws -> Response
}

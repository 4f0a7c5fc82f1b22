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
}

/// The site at one moment. The page, Home Assistant, the things and the metrics all show this.
struct SiteSnapshot: Sendable {
    let state: SiteState
    let devices: [NodeStatus]
    let apps: [AppStatus]
    /// The one list of problems, the worst first.
    let problems: [SiteProblem]
    /// Milliseconds for which this device has waited for a block.
    var standstill: Int64 = 0

    /// - Parameter stop: why there are no new blocks, if that is so. The chain then knows nothing of the apps on devices that don't answer.
    init(_ state: SiteState, devices: [NodeStatus], stop: SiteProblem? = nil) {
        (self.state, self.devices) = (state, devices)
        problems = (stop.map { [$0] } ?? []) + state.problems
        let unknown = stop == nil ? [] : devices.filter { !$0.reachable }.map(\.name)
        apps = state.appStatuses.map { app in
            var app = app
            if app.phase.isPlaced, unknown.contains(app.node ?? "") { app.state = "unknown" }
            return app
        }
    }
}

extension LocalSite {
    /// - Throws: `Problem` 503 if the site isn't founded.
    func snapshot() async throws -> SiteSnapshot {
        let (state, devices, status) = try await read { ($0.shownState, $0.nodeStatuses, $0.agreementStatus) }
        guard let state else { throw Problem(503, "not-founded", "the cluster is not founded yet") }
        var snapshot = SiteSnapshot(state, devices: devices, stop: stop(status))
        snapshot.standstill = standstill(status)
        return snapshot
    }

    private func standstill(_ status: AgreementStatus?) -> Int64 {
        status?.overdueMilliseconds ?? millisecondsSinceCommit
    }

    /// That the site has stopped; nil if it works.
    func stop(_ status: AgreementStatus?) -> SiteProblem? {
        .stop(idle: standstill(status), reason: status?.pendingReason ?? "there is no new block")
    }
}

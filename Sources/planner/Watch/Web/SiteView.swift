import Contracts
import PlannerAPI
import PlannerCore
import Runtime

/// What the page shows: `GET /site`.
struct SiteView: Encodable {
    /// A device with its condition, and where its own page is.
    struct Device: Encodable {
        var status: NodeStatus
        /// As the others reach it.
        var address: String?
        var memory: Int?
        var condition: DeviceCondition?
    }

    var site: String
    /// The device that answers.
    var here: String
    var head: ChainHead
    var devices: [Device]
    var apps: [AppStatus]
    var problems: [SiteProblem]
    /// What keys may order, by the keys.
    var rights: [String: [String]]

    /// - Throws: `Problem` 503 if the site isn't founded.
    static func read(_ service: any LocalSite) async throws -> SiteView {
        let site = service.siteName
        let view = try await service.read { machine -> SiteView? in
            guard let state = machine.state else { return nil }
            return SiteView(
                site: site, here: service.deviceName, head: ChainHead(state, site: site),
                devices: machine.nodeStatuses.map { status in
                    let report = state.nodes[status.id]?.report
                    return Device(
                        status: status, address: report.flatMap { host(of: $0.gossipAddress) },
                        memory: report.flatMap { $0.load.condition?.memoryUsed.map(Int.init) ?? $0.load.device.ram },
                        condition: report?.load.condition)
                },
                apps: machine.appStatuses, problems: state.problems,
                rights: Dictionary(uniqueKeysWithValues: state.delegations.map { ("\($0.key)", $0.actions.names) }))
        }
        guard let view else { throw Problem(503, "not-founded", "the site is not founded yet") }
        return view
    }

    private static func host(of address: String) -> String? {
        address.lastIndex(of: ":").map { String(address[..<$0]) }
    }
}

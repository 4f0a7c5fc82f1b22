import Contracts
import PlannerAPI
import PlannerDocuments

/// The apps that a command doesn't wait for, because they are unlikely to start until somebody helps.
struct StuckApps {
    private let retried: [String]
    private var unplaceable: [String] = []
    private var blocked: [String]

    init(_ apps: [AppStatus]) {
        retried = apps.filter { $0.isRetrying == true }.map(\.name)
        blocked = apps.filter { $0.isBlocked == true }.map(\.name)
    }

    func contains(_ app: String) -> Bool { (retried + unplaceable + blocked).contains(app) }

    /// Adds those that no member may run, be it present or not, and those that wait for them.
    mutating func addUnplaceable(of apps: [AppStatus], _ planner: SiteClient) async throws {
        let queued = try await planner.specifications(of: apps.filter { $0.phase == .pending && $0.isStopped != true })
        for app in queued where !contains(app.name) {
            if try await planner.nodes(for: app).isEmpty { unplaceable.append(app.name) }
        }
        guard !unplaceable.isEmpty else { return }
        while let next = queued.first(where: { !contains($0.name) && $0.dependencies.contains { contains($0.app) } }) {
            blocked.append(next.name)
        }
    }

    var lines: [String] {
        func list(_ names: [String]) -> String? { names.isEmpty ? nil : names.joined(separator: ", ") }
        return [
            list(retried).map { "no device could start \($0). The cluster keeps trying" },
            list(unplaceable).map { "no device may run \($0). The cluster starts it as soon as one may" },
            list(blocked).map { "\($0) can't start, because what it waits for doesn't work" },
        ].compactMap(\.self)
    }
}

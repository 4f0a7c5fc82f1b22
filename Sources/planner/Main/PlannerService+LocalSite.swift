import Contracts
import PlannerCore
import PlannerWatch
import Runtime

extension PlannerService: LocalSite {
    var siteName: String { settings.site }
    var deviceName: String { settings.name }

    func read<T: Sendable>(_ body: @escaping @Sendable (PlannerMachine) -> T) async throws -> T {
        // An outdated state would repeat old alerts, and let browsers in that were revoked since.
        guard let result = try await core().read({ $0.isRebuilding ? nil : Optional(body($0)) }) else {
            throw Problem(503, "starting", "planner is starting: it fetches the blocks that it has lost")
        }
        return result
    }

    func submit(_ order: SignedOrder) async throws { try await request { .order($0, order) } }
    func submit(_ viewer: Viewer) async throws { try await request { .viewer($0, viewer) } }
    func submit(_ notices: Notices) async throws { try await request { .notices($0, notices) } }

    private var routes: PlannerRoutes { PlannerRoutes(service: self) }

    func explanation(_ app: String) async throws -> Response { try await routes.explanation(app) }
    func blocks(_ request: Request) throws -> Response { try routes.blocks(request) }
}

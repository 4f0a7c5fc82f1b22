import Contracts
import PlannerCore
import PlannerWatch
import Runtime

extension PlannerService: LocalSite {
    var siteName: String { settings.site }
    var deviceName: String { settings.name }

    func read<T: Sendable>(_ body: @escaping @Sendable (PlannerMachine) -> T) async throws -> T {
        try await core().read(body)
    }

    func submit(_ order: SignedOrder) async throws { try await request { .order($0, order) } }
    func submit(_ viewer: Viewer) async throws { try await request { .viewer($0, viewer) } }
    func submit(_ notices: Notices) async throws { try await request { .notices($0, notices) } }

    private var routes: PlannerRoutes { PlannerRoutes(service: self) }

    func explanation(_ app: String) async throws -> Response { try await routes.explanation(app) }
    func blocks(_ request: Request) throws -> Response { try routes.blocks(request) }
}

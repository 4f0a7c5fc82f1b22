import Contracts
import Identity
import Logging
import PlannerAPI
import PlannerCore
import Runtime
import Transport

/// Orders that home automation gives, at the MQTT broker or as a client of the Web of Things. They are signed with a key that all devices
/// have, and that the operator has allowed for that with `poise programs`.
struct AutomationOrders: Sendable {
    private let service: any LocalSite
    private let migrator: MigratorClient
    private let log = Logger(label: "programs")

    init(_ service: any LocalSite, runDirectory: String) {
        self.service = service
        migrator = MigratorClient(HTTPClient(), runDirectory: runDirectory)
    }

    /// - Throws: `Problem` 403 if programs may not order it.
    func give(_ action: Order.Action) async throws {
        guard let state = try await service.read({ $0.state }), let rights = state.automationRights,
            rights.allows(action)
        else {
            throw Problem(403, "not-allowed", "programs may not order this: see `poise programs --help`")
        }
        let key = try await migrator.automationKey(matching: rights.key)
        let order = try state.draft(action, random: Entropy.seed())
        let signed = SignedOrder(order: order, signature: key.sign(order.signedBytes))
        try await service.submit(signed)
        log.notice("a program has ordered: \(action.summary)")
    }
}

extension SiteState {
    /// What programs may order; nil for nothing.
    var automationRights: Delegation? { delegations.first { $0.name == Delegation.automation } }
}

extension Delegation {
    func allows(_ action: Order.Action) -> Bool {
        action.delegable.map(actions.contains) ?? false
    }
}

import Contracts
import Identity
import PlannerCore

/// What the operator and the devices have really asked for. The chain may contain nothing else in their names.
struct AuthorizedRequests {
    /// The signed bytes of the operator's orders.
    private var orders: Set<[UInt8]> = []
    private var usedOrders: Set<UInt64> = []
    private var apps: Set<String> = []
    /// Those of the operator's last recovery of the chain.
    private var recoveredParameters: SiteParameters?
    private var invitations: [PublicKey: (invitation: Invitation, device: NodeID)] = [:]
    private var usedInvitations: Set<PublicKey> = []
    private var leavingDevices: Set<NodeID> = []
    private var choreResults: [NodeID: Set<ChoreResult>] = [:]
    private var endedChores: Set<UInt64> = []
    /// By the incarnation of each move that the chain has ordered.
    private var moveSources: [UInt64: NodeID] = [:]

    var choreCount: Int { endedChores.count }

    mutating func add(_ order: Order) {
        orders.insert(order.signedBytes)
        if case .submit(let submitted) = order.action { apps.formUnion(submitted.map(\.specification.name)) }
    }
    mutating func add(_ recovery: Recovery) { recoveredParameters = recovery.genesis.parameters }
    mutating func add(_ invitation: Invitation, for device: NodeID) {
        invitations[invitation.key] = (invitation, device)
    }
    mutating func add(_ result: ChoreResult, of device: NodeID) { choreResults[device, default: []].insert(result) }
    mutating func addLeave(of device: NodeID) { leavingDevices.insert(device) }

    /// - Returns: what the block contains without authorization.
    mutating func violations(in block: Block, after parent: SiteState, isLiar: (NodeID) -> Bool) -> [String] {
        for app in parent.apps.values {
            if let move = app.move { moveSources[move.incarnation] = app.node }
        }
        return block.body.transactions.compactMap { message in
            guard let transaction = try? Transaction(encoded: message.payload.bytes) else {
                return "a transaction that can't be decoded"
            }
            return violation(in: transaction, of: message.sender, parent, isLiar)
        }
    }

    private mutating func violation(
        in transaction: Transaction, of sender: NodeID, _ parent: SiteState, _ isLiar: (NodeID) -> Bool
    ) -> String? {
        switch transaction {
        case .order(let signed):
            let bytes = signed.order.signedBytes
            guard orders.contains(bytes) else { return "an order that the operator has not given" }
            guard SimulatedSite.operatorKey.publicKey.verifies(signed.signature, of: bytes) else {
                return "an order without the operator's signature"
            }
            let isFirst = usedOrders.insert(signed.order.sequence).inserted
            return isFirst ? nil : "order \(signed.order.sequence) for the second time"
        case .join(let join):
            guard let known = invitations[join.invitation.key], known.invitation == join.invitation,
                join.member.id == known.device, sender == known.device
            else { return "\(join.member.name), which was not invited" }
            return usedInvitations.insert(join.invitation.key).inserted ? nil : "an invitation for the second time"
        case .leave: return leavingDevices.contains(sender) ? nil : "a leave that \(sender.short) has not asked for"
        case .rotation: return "a new key that \(sender.short) has not asked for"
        case .call: return nil
        case .chore(let result):
            guard choreResults[sender]?.contains(result) == true else {
                return "a chore that \(sender.short) has not done"
            }
            return endedChores.insert(result.number).inserted ? nil : "chore \(result.number) for the second time"
        case .viewer, .notices: return "a transaction that nobody has asked for"
        case .evidence(let evidence):
            return isLiar(evidence.voter)
                ? nil : "evidence against \(evidence.voter.short), which has not voted twice"
        case .receipt(let receipt) where receipt.outcome == .moveUndone:
            // The writes are lost whatever has become of the app, so its source may tell of them after a removal.
            let isSource = moveSources.removeValue(forKey: receipt.incarnation) == sender
            return isSource ? nil : "an undone move of \(receipt.app) from \(sender.short), which was not its source"
        case .receipt(let receipt):
            // Not even receipts for this block's plan can be in the block itself.
            let app = parent.apps[receipt.app]
            let hasApp =
                app.map { $0.node == sender || $0.move?.to == sender || $0.copyTargets.contains(sender) } ?? false
            // A removed device may still run the app.
            let isReleasable = app?.node.map { parent.nodes[$0] != nil } ?? true
            let hasFormerCopy = parent.placement(for: sender).apps.contains {
                $0.specification.name == receipt.app && $0.former?.node == sender
            }
            if hasApp || isReleasable && hasFormerCopy { return nil }
            return "a receipt for \(receipt.app) from \(sender.short), which doesn't have it"
        }
    }

    /// - Returns: what the state contains without authorization.
    func violations(
        in state: SiteState, founders: Set<NodeID>, parameters: SiteParameters
    ) -> [String] {
        let invited = Set(invitations.values.map(\.device))
        var violations = state.members.filter { !founders.contains($0.id) && !invited.contains($0.id) }
            .map { "\($0.name) is a member and was not invited" }
        violations += state.apps.names.filter { !apps.contains($0) }.map { "\($0) exists and was not submitted" }
        let ordered = [parameters, parameters.ofFirstRelease, recoveredParameters]
        if !ordered.contains(state.parameters) || state.scheduled.map({ $0.parameters != parameters }) == true {
            violations.append("parameters differ that the operator has not changed")
        }
        return violations
    }
}

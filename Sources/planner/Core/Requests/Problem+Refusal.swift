import Contracts

extension Problem {
    /// The answer to a client whose transaction is refused.
    init(_ refusal: Refusal) {
        switch refusal.reason {
        case .unknownApp:
            self.init(404, "unknown-app", "no app is named \"\(refusal.detail)\": `poise ps` lists those there are")
        case .unknownNode:
            self.init(404, "unknown-node", "no node is \(refusal.detail)")
        case .badOrderSignature:
            self.init(
                403, refusal.reason.rawValue,
                "\(refusal.detail): only the operator can order this; name the file of the operator's key with --operator-key"
            )
        case .senderNotMember:
            self.init(
                409, "not-a-member",
                "this device is no member of the cluster, so it can't bring anything to the chain: ask on a member")
        default: self.init(409, refusal.reason.rawValue, refusal.detail)
        }
    }
}

public import Contracts

extension Transaction {
    /// For people.
    public var summary: String {
        switch self {
        case .order(let signed): signed.order.action.summary
        case .join(let join): "\(join.member.name) (\(join.member.id.short)) joins"
        case .leave: "leaves"
        case .call(let call) where call.cause == .delay: "hears \(call.node.short) late"
        case .call(let call): "hears nothing from \(call.node.short)"
        case .rotation(let rotation): "has the new key \(rotation.member.id.short)"
        case .evidence(let evidence): "evidence that \(evidence.voter.short) has voted twice"
        case .receipt(let receipt):
            "\(receipt.app) \(receipt.outcome.rawValue) in incarnation \(receipt.incarnation)"
                + (receipt.reason.isEmpty ? "" : " (\(receipt.reason))")
                + (receipt.memoryLoss.map { ", without its memory: \($0)" } ?? "")
        case .chore(let result):
            "\(result.kind.rawValue) of \(result.subject) \(result.failure.map { "has failed: \($0)" } ?? "is done")"
        case .viewer(let viewer): "\(viewer.name) may see the site"
        case .notices(let notices):
            "has told the operator: "
                + notices.all.map { $0.isOver ? "\($0.id) is over" : $0.id }.joined(separator: ", ")
        }
    }
}

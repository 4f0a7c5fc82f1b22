public import Contracts

extension Transaction {
    /// For people.
    public var summary: String {
        switch self {
        case .order(let signed): signed.order.action.summary
        case .join(let join): "\(join.member.name) (\(join.member.id.short)) joins"
        case .leave: "leaves"
        case .rotation(let rotation): "has the new key \(rotation.member.id.short)"
        case .evidence(let evidence): "evidence that \(evidence.voter.short) has voted twice"
        case .receipt(let receipt):
            "\(receipt.app) \(receipt.outcome.rawValue) in incarnation \(receipt.incarnation)"
                + (receipt.reason.isEmpty ? "" : " (\(receipt.reason))")
                + (receipt.memoryLoss.map { ", without its memory: \($0)" } ?? "")
        case .viewer(let viewer): "\(viewer.name) may see the site"
        case .notices(let notices):
            "has told the operator: "
                + notices.all.map { $0.isOver ? "\($0.id) is over" : $0.id }.joined(separator: ", ")
        }
    }
}

extension Order.Action {
    static let byRestart = " by a restart"
    static let withRestarts = ", and restart what can't move live"

    /// For people.
    public var summary: String {
        switch self {
        case .submit(let apps): "submit \(apps.map(\.specification.name).joined(separator: ", "))"
        case .remove(let app, let volumes): "remove \(app)\(volumes ? " and its volumes" : "")"
        case .dismiss(let node): "dismiss \(node.short)"
        case .move(let app, let node, let restarts):
            "move \(app)\(node.map { " to \($0.short)" } ?? "")\(restarts ? Self.byRestart : "")"
        case .drain(let node, let restarts): "drain \(node.short)\(restarts ? Self.withRestarts : "")"
        case .undrain(let node): "undrain \(node.short)"
        case .configure(_, let height): "other parameters from block \(height) on"
        case .restart(let app): "restart \(app)"
        case .update(let app, _): "update the image of \(app)"
        case .delegate(let delegation):
            "\(delegation.name) may \(delegation.actions.names.joined(separator: ", "))"
        case .alert(let addresses): "alerts go to \(addresses.count) addresses"
        case .replace(let node): "replace \(node.short)"
        case .data(.claim(let data, let node)): "\(node.short) has the newest state of \(data.listed)"
        case .data(.forget(let data, let node)): "forget \(data.listed) on \(node.short)"
        case .data(.stop(let apps)): "stop \(apps.joined(separator: ", "))"
        case .data(.start(let apps)): "start \(apps.joined(separator: ", "))"
        }
    }
}

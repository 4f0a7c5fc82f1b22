import Contracts
import Machine
import Testing

@testable import PlannerCore

/// Steps of one app, `web`.
extension TestChain {
    /// `web` runs on the first node.
    static func web(nodes: Int = 3, _ change: (inout AppSpecification) -> Void = { _ in }) throws -> TestChain {
        var chain = try reporting(nodes: nodes)
        var app = AppSpecification.test("web")
        change(&app)
        try chain.grow([.submit([SubmittedApp(specification: app, preferredNode: chain.id(0))])])
        try chain.start()
        return chain
    }

    var web: AppRecord { get throws { try #require(state.apps["web"]) } }
    var webStatus: AppStatus { get throws { try #require(state.appStatuses.first { $0.name == "web" }) } }

    func index(of node: NodeID?) throws -> Int { try #require(keys.firstIndex { $0.nodeID == node }) }

    mutating func perform(_ action: Order.Action) throws { try grow([.other(order(action))]) }

    /// Waits until an app is placed, and confirms its start.
    mutating func start(_ name: String = "web", memoryLoss: String? = nil, silent: Set<Int> = []) throws {
        for _ in 0..<40 where state.apps[name]?.phase != .placed { try grow(reports: reports(silent: silent)) }
        let app = try #require(state.apps[name])
        try send(
            Receipt(app: name, incarnation: app.incarnation, outcome: .running, memoryLoss: memoryLoss), by: app.node)
    }

    /// Ends the running move of `web` with a receipt of its target.
    mutating func arrive(memoryLoss: String? = nil) throws {
        let move = try #require(try web.move)
        let receipt = Receipt(
            app: "web", incarnation: move.incarnation, outcome: .running,
            transfer: TransferMeasurement(bytes: 1, milliseconds: 1), memoryLoss: memoryLoss)
        try send(receipt, by: move.to)
    }

    /// Ends it with a receipt of its source.
    mutating func refuse(_ reason: String, isLasting: Bool? = nil, memoryLoss: String? = nil) throws {
        let receipt = Receipt(
            app: "web", incarnation: try #require(try web.move).incarnation, outcome: .refused, reason: reason,
            isLasting: isLasting, memoryLoss: memoryLoss)
        try send(receipt, by: web.node)
    }

    /// Gives a receipt to the node's planner, and commits what that publishes.
    mutating func send(_ receipt: Receipt, by node: NodeID?) throws {
        let sender = try index(of: node)
        var requests = Requests(here: id(sender))
        var published: [Ask] = []
        for case .effect(.publish(let request)) in requests.receipt(RequestID(1), receipt, state, at: 0) {
            published.append(.other(try Transaction(encoded: request.payload.bytes)))
        }
        try grow(published, by: sender)
    }

    /// What the history says of the last block.
    var lastEvents: [String] {
        var history = History()
        if let last { history.add(certify(last)) }
        return history.events.map(\.text)
    }

    func expectSnapshotRestoresState() throws {
        #expect(try SiteState(snapshot: state.snapshot, genesis: genesis) == state)
    }
}

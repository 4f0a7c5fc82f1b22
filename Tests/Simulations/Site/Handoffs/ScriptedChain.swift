import Contracts
import MigratorCore

/// Placements as the chain would make them, from receipts and deadlines.
struct ScriptedChain {
    struct App {
        var specification: AppSpecification
        var node: NodeID
        var incarnation: UInt64 = 1
        /// The highest number that was used. No number is used twice.
        var lastIncarnation: UInt64 = 1
        var isRunning = false
        var move: (order: MoveOrder, end: Int64)?
    }

    /// Milliseconds for a move.
    private static let deadline: Int64 = 20_000

    let nodes: [NodeID]
    var apps: [String: App] = [:]
    /// The apps that move together, in ascending order.
    var group: [String] = []
    private(set) var height: UInt64 = 1
    /// Of the newest block.
    private var time: Int64 = 0
    /// Receipts for the next block, with their senders.
    var receipts: [(Receipt, NodeID)] = []
    private(set) var completedMoves = 0

    init(nodes: [NodeID]) { self.nodes = nodes }

    mutating func appendBlock(at now: Int64) {
        height += 1
        time = now
        for (receipt, sender) in receipts { apply(receipt, of: sender) }
        receipts = []
        for (name, app) in apps where app.move.map({ $0.end <= now }) ?? false { apps[name]?.move = nil }
    }

    /// The app and those that move with it.
    private func members(with name: String) -> [String] { group.contains(name) ? group : [name] }

    /// - Returns: for each incarnation that the move begins, the one before; nothing if the app can't move now.
    mutating func move(_ name: String, to node: NodeID) -> [AppIncarnation: UInt64] {
        let members = members(with: name).compactMap { apps[$0] }
        guard members.allSatisfy({ $0.isRunning && $0.move == nil && $0.node != node }) else { return [:] }
        var begun: [AppIncarnation: UInt64] = [:]
        for var app in members {
            app.lastIncarnation += 1
            var order = MoveOrder(to: node, incarnation: app.lastIncarnation, height: height, deadline: Self.deadline)
            order.group = members.count > 1 ? group : nil
            app.move = (order, time + Self.deadline)
            apps[app.specification.name] = app
            begun[AppIncarnation(app: app.specification.name, incarnation: order.incarnation)] = app.incarnation
        }
        return begun
    }

    /// Places an app again, as if its device were absent.
    mutating func place(_ name: String, on node: NodeID) {
        change(name) { app in
            app.lastIncarnation += 1
            (app.node, app.incarnation, app.isRunning, app.move) = (node, app.lastIncarnation, false, nil)
        }
    }

    /// Changes an app and those that move with it.
    private mutating func change(_ name: String, _ body: (inout App) -> Void) {
        for member in members(with: name) {
            guard var app = apps[member] else { continue }
            body(&app)
            apps[member] = app
        }
    }

    private mutating func apply(_ receipt: Receipt, of sender: NodeID) {
        guard let app = apps[receipt.app] else { return }
        let isHolder = app.node == sender && app.incarnation == receipt.incarnation
        let isMove = app.move?.order.incarnation == receipt.incarnation
        let isTarget = isMove && app.move?.order.to == sender
        switch receipt.outcome {
        case .running where isHolder: apps[receipt.app]?.isRunning = true
        case .running where isTarget:
            change(receipt.app) { ($0.node, $0.incarnation, $0.move) = (sender, $0.lastIncarnation, nil) }
            completedMoves += 1
        case .copying where isMove && app.node == sender:
            change(receipt.app) { [time, height] in
                $0.move?.end = time + Self.deadline
                $0.move?.order.height = height
            }
        case .refused where isMove && (isTarget || app.node == sender): change(receipt.app) { $0.move = nil }
        case .failed where isHolder:
            let next = (nodes.firstIndex(of: sender) ?? 0) + 1
            place(receipt.app, on: nodes[next % nodes.count])
        default: break
        }
    }

    func placement(for node: NodeID) -> Placement {
        let placed = apps.sorted { $0.key < $1.key }.enumerated().map { index, entry in
            let app = entry.value
            var order = app.move?.order
            order?.deadline = max(0, (app.move?.end ?? 0) - time)
            return PlacedApp(
                specification: app.specification,
                address: IPv4Address(IPv4Network.standard.gateway.number + UInt32(index) + 1),
                node: app.node, incarnation: app.incarnation, running: app.isRunning, move: order,
                copyTargets: app.specification.protection == nil ? [] : nodes.filter { $0 != app.node }.suffix(1))
        }
        let members = nodes.enumerated().map {
            PlacedNode(id: $0.element, name: "pi\($0.offset + 1)", migratorAddress: "pi\($0.offset + 1):7701")
        }
        return Placement(height: height, here: node, network: .standard, nodes: members, apps: placed)
    }
}

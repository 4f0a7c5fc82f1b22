import Contracts

extension SiteState {
    /// The plan of the next block: the strategy's, and moves away from nodes that are drained or leave. Nil if this version doesn't know
    /// the strategy.
    var nextPlan: Plan? { Strategies.of(parameters).map { Drain(self).extend($0.plan(for: self)) } }
}

/// Moves that must be, whatever they do to the balance: of apps on nodes that are drained or leave, which strategies ignore, and of apps
/// that use the network of another one, which has moved, and of apps whose data is wanted on another node. The move of one app of a group
/// stands for all.
struct Drain {
    private let state: SiteState

    init(_ state: SiteState) { self.state = state }

    /// Adds the moves to a strategy's plan.
    func extend(_ plan: Plan) -> Plan {
        let leaving = state.members.filter { state.nodes[$0.id]?.losesApps == true }.map(\.id)
        // Largest first: it is hardest to find room for them.
        let apps = state.apps.values.filter { app in
            app.phase == .running && app.isMovable
                && (app.node.map(leaving.contains) == true || state.isLeftBehind(app)
                    || app.goal != nil && app.goal != app.node)
        }.sorted { (demand(of: $1), $0.name) < (demand(of: $0), $1.name) }
        guard !apps.isEmpty else { return plan }
        var plan = plan
        var load = EffectiveLoad(state)
        var slots = slots(plan)
        var ports = HostPorts(state)
        for move in plan.moves { ports.add(state.apps[move.app]?.hostPorts ?? [], of: move.app, on: move.to) }
        for assignment in plan.assignments {
            guard let app = state.apps[assignment.app], let row = load.row(of: assignment.node) else { continue }
            ports.add(app.hostPorts, of: app.name, on: assignment.node)
            load.add(demand(of: app), toRow: row)
        }
        var moving = Set(plan.moves.flatMap { state.apps[$0.app]?.group ?? [] })
        for app in apps where plan.moves.count < Plan.limit && !moving.contains(app.name) {
            // It goes with the app whose network it uses.
            if let owner = app.networkOwner, app.group.contains(owner) { continue }
            guard let from = app.node, slots[from, default: 0] < LoadTable.movesPerNode,
                let target = state.drainTarget(
                    for: app, load, ports, where: { slots[$0, default: 0] < LoadTable.movesPerNode }),
                let row = load.row(of: target)
            else { continue }
            slots[from, default: 0] += 1
            slots[target, default: 0] += 1
            for member in state.group(of: app) {
                ports.add(member.hostPorts, of: member.name, on: target)
                load.add(demand(of: member), toRow: row)
            }
            moving.formUnion(app.group)
            plan.moves.append(Move(app: app.name, from: from, to: target))
        }
        plan.moves.sort { $0.app < $1.app }
        return plan
    }

    private func demand(of app: AppRecord) -> Int64 { EffectiveLoad.demand(of: app, state.parameters) }

    /// The number of moves in which each node takes part, with those of the plan.
    private func slots(_ plan: Plan) -> [NodeID: Int] {
        var slots: [NodeID: Int] = [:]
        for app in state.apps.values {
            guard let move = app.move, app.leadsItsGroup else { continue }
            for node in [app.node, move.to] { if let node { slots[node, default: 0] += 1 } }
        }
        for move in plan.moves {
            slots[move.from, default: 0] += 1
            slots[move.to, default: 0] += 1
        }
        return slots
    }
}

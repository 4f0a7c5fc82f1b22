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
    /// The moves in which a node takes part, and the bytes of their apps' memory.
    private typealias Traffic = [NodeID: (moves: Int, bytes: Int64)]

    /// Seconds in which the network must be able to carry the memory of all apps that move at once.
    private static let sendingTime: Int64 = 10
    /// However small they are.
    private static let movesPerNode = 12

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
        var traffic = traffic(plan)
        var ports = HostPorts(state)
        for move in plan.moves { ports.add(state.apps[move.app]?.hostPorts ?? [], of: move.app, on: move.to) }
        for assignment in plan.assignments {
            guard let app = state.apps[assignment.app], let row = load.row(of: assignment.node) else { continue }
            ports.add(app.hostPorts, of: app.name, on: assignment.node)
            load.add(demand(of: app), toRow: row)
        }
        var room = room(after: plan)
        var moving = Set(plan.moves.flatMap { state.apps[$0.app]?.group ?? [] })
        for app in apps where plan.moves.count < Plan.limit && !moving.contains(app.name) {
            // It goes with the app whose network it uses.
            if let owner = app.networkOwner, app.group.contains(owner) { continue }
            let use = use(of: app.name)
            func isAllowed(_ node: NodeID) -> Bool {
                hasRoom(node, for: app, traffic) && use <= max(0, room[node] ?? .max)
            }
            guard let from = app.node, hasRoom(from, for: app, traffic),
                let target = state.drainTarget(for: app, load, ports, where: isAllowed),
                let row = load.row(of: target)
            else { continue }
            add(app, at: [from, target], to: &traffic)
            room[target]? -= use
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

    /// MiB of memory, with those of its group.
    private func use(of app: String) -> Int64 {
        (state.apps[app].map(state.group) ?? []).reduce(0) { $0 + $1.memoryUse >> 20 }
    }

    /// MiB that each node can still take; empty with the strategies that don't count them.
    private func room(after plan: Plan) -> [NodeID: Int64] {
        guard state.plansByNeed else { return [:] }
        var room = Dictionary(uniqueKeysWithValues: NeedTable(state).nodes.map { ($0.id, $0.roomNow) })
        for move in plan.moves { room[move.to]? -= use(of: move.app) }
        for assignment in plan.assignments { room[assignment.node]? -= use(of: assignment.app) }
        return room
    }

    /// With the moves of the plan.
    private func traffic(_ plan: Plan) -> Traffic {
        var traffic = Traffic()
        for app in state.apps.values where app.leadsItsGroup {
            if let move = app.move { add(app, at: [app.node, move.to], to: &traffic) }
        }
        for move in plan.moves {
            if let app = state.apps[move.app] { add(app, at: [move.from, move.to], to: &traffic) }
        }
        return traffic
    }

    private func add(_ app: AppRecord, at nodes: [NodeID?], to traffic: inout Traffic) {
        for case let node? in nodes {
            let before = traffic[node] ?? (0, 0)
            traffic[node] = (before.moves + 1, min(1 << 60, before.bytes + memory(of: app)))
        }
    }

    /// Bytes, with those of its group. An app that was never measured may be of any size.
    private func memory(of app: AppRecord) -> Int64 {
        state.group(of: app).reduce(0) { $0 + ($1.demand?.ram ?? 1 << 40) }
    }

    /// Whether a node can take part in one more move. Beyond the usual number, memory and network must allow all of them at once.
    private func hasRoom(_ node: NodeID, for app: AppRecord, _ traffic: Traffic) -> Bool {
        let (moves, bytes) = traffic[node] ?? (0, 0)
        guard moves >= LoadTable.movesPerNode else { return true }
        guard state.supports(.parallelDrains), moves < Self.movesPerNode, let record = state.nodes[node],
            let load = record.report?.load
        else {
            return false
        }
        let free = Int64(load.capacity.ramBytes) - Resources(load.device, of: load.capacity).ram
        let bandwidth = Int64(load.capacity.networkBytesPerSecond)
        // A move keeps up to two checkpoints in the memory, and the other half stays for the apps.
        return bytes + memory(of: app) <= min(free / 4, min(1 << 50, bandwidth) * Self.sendingTime)
    }
}

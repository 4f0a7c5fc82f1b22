import Contracts

/// Algorithm 1 of "A Blockchain-based Decentralized Self-balancing Architecture for the Web of Things" (Tošić, Vičič,
/// Mrissa, 2019). A node's score is the processor alone.
///
/// While apps are queued, each goes in order to the least loaded node, whatever that can carry. With an empty queue the
/// largest app of the most loaded node goes to the least loaded one if that brings the two closer together. Two corrections:
///
/// - The printed condition moves a single app back and forth for ever. Here the two nodes' difference must shrink,
///   |Current| > |Future|, which is to say 0 < size < Max - Min where both nodes have the same capacity.
/// - Of equal nodes or apps the one with the lowest key or name counts.
///
/// The paper's moves take no time and its loads are exact. Here a move begins only when every app has been measured where
/// it is. Unlike ``BalanceStrategy`` it reacts to noise, as printed.
public struct PaperStrategy: Strategy {
    public static let name = StrategyName.paper
    /// Milliseconds of block time after which moves no longer wait for an app's first score.
    public static let scoreTimeout: Int64 = 30_000

    public init() {}

    public func plan(for state: SiteState, _ options: PlanningOptions) -> Plan {
        let load = EffectiveLoad(state, options.basis)
        let ports = HostPorts(state)
        let queue = queue(state, load, ports, options.limit)
        guard queue.isEmpty else { return Plan(assignments: assignments(queue, state, load, ports)) }
        guard state.isSettled(after: Self.scoreTimeout), let move = move(state, load, ports) else { return Plan() }
        return Plan(moves: [move])
    }

    /// The queue without apps that no present node may run: they would delay all moves and later apps for ever.
    private func queue(_ state: SiteState, _ load: EffectiveLoad, _ ports: HostPorts, _ limit: Int) -> [String] {
        var queue: [String] = []
        for name in state.queue {
            if queue.count >= limit { break }
            if let app = state.apps[name],
                !app.needs.isEmpty || app.volumeNode != nil || app.hasExclusiveClaims
                    || state.supports(.dataRecords) && app.dependsOnData,
                !load.rows.contains(where: { state.refusal(of: app, on: $0.node, ports) == nil })
            {
                continue
            }
            queue.append(name)
        }
        return queue
    }

    private func assignments(
        _ queue: [String], _ state: SiteState, _ load: EffectiveLoad, _ ports: HostPorts
    ) -> [Assignment] {
        var load = load
        var ports = ports
        var order = LoadOrder(load.rows.map(\.score))
        var assignments: [Assignment] = []
        for name in queue {
            guard let app = state.apps[name], let row = row(for: app, state, load, order, ports) else { continue }
            load.add(EffectiveLoad.demand(of: app, state.parameters), toRow: row)
            order.update(row, load.rows[row].score)
            ports.add(app.hostPorts, of: name, on: load.rows[row].node)
            assignments.append(Assignment(app: name, node: load.rows[row].node))
        }
        return assignments
    }

    /// The preferred node if it can take the app, else the least loaded one, if possible one that hasn't failed to start it.
    private func row(
        for app: AppRecord, _ state: SiteState, _ load: EffectiveLoad, _ order: LoadOrder, _ ports: HostPorts
    ) -> Int? {
        func allowed(_ row: Int) -> Bool {
            let node = load.rows[row].node
            return !app.excludes(node, at: state.time) && state.refusal(of: app, on: node, ports) == nil
        }
        if let row = (app.preferredNode ?? app.keptOn).flatMap({ load.row(of: $0) }), allowed(row) { return row }
        return order.ascending.first { allowed($0) && !app.failedNodes.contains(load.rows[$0].node) }
            ?? order.ascending.first(where: allowed)
    }

    private func move(_ state: SiteState, _ load: EffectiveLoad, _ ports: HostPorts) -> Move? {
        guard let max = load.most(), let min = load.least(where: { $0 != max.node }) else { return nil }
        var largest: (size: Int64, app: String)?
        for app in state.apps.values where canMove(app, from: max.node, to: min.node, state, ports) {
            let (size, name) = (EffectiveLoad.demand(of: app, state.parameters), app.specification.name)
            // Of equals the first by name.
            let isLarger = largest.map { size == $0.size ? name < $0.app : size > $0.size } ?? (size > 0)
            if isLarger { largest = (size, name) }
        }
        guard let (size, app) = largest else { return nil }
        let current = abs(max.score - min.score)
        let future = abs(
            EffectiveLoad.score(max.load - size, of: max.capacity)
                - EffectiveLoad.score(min.load + size, of: min.capacity))
        return current > future ? Move(app: app, from: max.node, to: min.node) : nil
    }

    /// Whether the app runs at `from` and may run and can be restored at `to`, as far as reports and receipts say.
    private func canMove(_ app: AppRecord, from: NodeID, to: NodeID, _ state: SiteState, _ ports: HostPorts) -> Bool {
        app.phase == .running && app.node == from && app.group.isEmpty && state.mayBalance(app)
            && !app.excludes(to, at: state.time)
            && state.refusal(of: app, on: to, ports) == nil
    }
}

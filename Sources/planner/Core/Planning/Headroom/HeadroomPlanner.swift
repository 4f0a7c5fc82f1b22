import Contracts

/// Computes one plan of ``HeadroomStrategy``. This file has the decisions that memory forces: starts, and making room.
///
/// A plan remembers nothing. An app that waits for room finds it again in each block, because running moves and stops
/// count as done, and its claim comes before all other changes.
struct HeadroomPlanner {
    /// MiB that an unknown app may turn out to need. It starts where even that would do least harm.
    private static let largeApp: Int64 = 1_024
    /// On so many nodes it is tried to make room for one app.
    private static let attemptLimit = 8

    let state: SiteState
    let costs: HeadroomCosts
    let limit: Int
    var table: NeedTable
    var ports: HostPorts
    var plan = Plan()
    /// The units that the plan may still move or stop have lower numbers.
    let placedUnits: Int

    init(_ state: SiteState, limit: Int = Plan.limit) {
        self.state = state
        self.limit = limit
        table = NeedTable(state)
        costs = HeadroomCosts(table.nodes)
        ports = HostPorts(state)
        placedUnits = table.units.count
    }

    // MARK: Starts

    /// The most important apps first, and of those the largest.
    mutating func placeQueue() {
        let queued = state.queue.compactMap { state.apps[$0] }.filter { $0.volumeNode != .zero }
        let units = queued.map { table.unit(of: [$0], state) }
        let order = queued.indices.sorted {
            (units[$1].priority, units[$1].use, $0) < (units[$0].priority, units[$0].use, $1)
        }
        for index in order where plan.assignments.count < limit { place(queued[index], units[index]) }
    }

    private mutating func place(_ app: AppRecord, _ unit: NeedTable.Unit) {
        let candidates = candidates(for: app, unit)
        guard let best = candidates.first else { return }
        let id = table.nodes[best].id
        let isOrdered = app.preferredNode == id && !app.hasCopy(on: id)
        if isOrdered || unit.use == 0 { return assign(app, unit, to: best) }
        if let node = candidates.first(where: { table.nodes[$0].roomNow >= unit.use }) {
            return assign(app, unit, to: node)
        }
        if let node = findRoom(for: unit, among: candidates) { return table.put(unit, on: node) }
        // It has run there before, perhaps with swap. As with Docker, a start that brings nothing new is not refused.
        let isAtHome = app.keptOn == id || state.localRecords(of: app).contains { $0.node == id }
        if isAtHome || app.former?.node == id, !wouldGiveWay(unit, on: best) { assign(app, unit, to: best) }
    }

    /// Whether it would only be stopped again there, or killed before that.
    private func wouldGiveWay(_ unit: NeedTable.Unit, on number: Int) -> Bool {
        var node = table.nodes[number]
        node.use += unit.use
        guard node.isSurelyShort, let highest = node.units.map({ table.units[$0].priority }).max() else { return false }
        return state.isExpendable(unit.name, for: highest)
    }

    /// The nodes that may get a queued app, the best first.
    func candidates(for app: AppRecord, _ unit: NeedTable.Unit) -> [Int] {
        func isAllowed(_ node: Int) -> Bool {
            let id = table.nodes[node].id
            return !app.excludes(id, at: state.time) && state.refusal(of: app, on: id, ports) == nil
        }
        if let node = table.number(of: app.volumeNode ?? app.preferredNode ?? app.keptOn), isAllowed(node) {
            return [node]
        }
        var assumed = unit
        if unit.uncertain.memory > 0 { assumed.uncertain.memory = min(Self.largeApp, app.memoryLimit >> 20) }
        let ranks = table.nodes.indices.filter(isAllowed).map { node in
            (app.failedNodes.contains(table.nodes[node].id) ? 1 : 0, cost(ofAdding: assumed, to: node), node)
        }
        return ranks.sorted { $0 < $1 }.map(\.2)
    }

    private mutating func assign(_ app: AppRecord, _ unit: NeedTable.Unit, to node: Int) {
        table.put(unit, on: node)
        ports.add(app.hostPorts, of: app.name, on: table.nodes[node].id)
        plan.assignments.append(Assignment(app: app.name, node: table.nodes[node].id))
    }

    /// A node that will have room when the moves and stops have ended, also those that this adds to the plan.
    private mutating func findRoom(for unit: NeedTable.Unit, among candidates: [Int]) -> Int? {
        if let node = candidates.first(where: { table.nodes[$0].room >= unit.use }) { return node }
        for claimant in [nil, unit] {
            for node in candidates.prefix(Self.attemptLimit) where makeRoom(unit.use, on: node, stoppingFor: claimant) {
                return node
            }
        }
        return nil
    }

    // MARK: Making room

    mutating func relieveShortages() {
        for node in table.nodes.indices where table.nodes[node].room < 0 {
            let units = table.nodes[node].units.map { table.units[$0] }
            let claimant = units.max { ($0.priority, $0.use) < ($1.priority, $1.use) }
            if makeRoom(0, on: node, stoppingFor: table.nodes[node].isSurelyShort ? claimant : nil) { continue }
            if table.nodes[node].isSurelyShort { prepareMove(from: node) }
        }
    }

    /// Makes room on another node for an app that fits nowhere as things are. A later plan moves it there.
    private mutating func prepareMove(from node: Int) {
        let movable = changeableUnits(on: node).filter { obstacle(toMoving: table.units[$0], .urgent) == nil }
        guard let number = nextToLeave(for: -table.nodes[node].room, among: movable) else { return }
        let unit = table.units[number]
        let allowed = table.nodes.indices.filter { $0 != node && mayMove(unit, to: $0, .urgent) }
        let candidates = allowed.sorted { (table.nodes[$1].room, $0) < (table.nodes[$0].room, $1) }
        if let target = findRoom(for: unit, among: candidates) { table.put(unit, on: target) }
    }

    /// A preempted app comes back to the node with its container. The second reserve keeps it from being stopped again.
    mutating func resumePreemptedApps() {
        let stopped = state.apps.values.filter {
            $0.preemptedBy != nil && state.time - $0.since >= state.parameters.coolDown
        }
        let ordered = stopped.sorted { ($1.specification.priority, $0.name) < ($0.specification.priority, $1.name) }
        for app in ordered where plan.resumptions.count < limit {
            if let node = table.number(of: app.keptOn) {
                let unit = table.unit(of: [app], state)
                guard makeRoom(unit.use + table.nodes[node].reserve / 2, on: node, stoppingFor: nil) else { continue }
                table.put(unit, on: node)
                guard table.nodes[node].roomNow >= 0 else { continue }
            } else if app.keptOn.flatMap({ state.nodes[$0] })?.isPresent == true {
                // Its node is only slow.
                continue
            }
            plan.resumptions.append(app.name)
        }
    }

    /// Moves apps away until a node will have so many MiB. If that fails, the plan stays as it was.
    ///
    /// - Parameter claimant: apps with a lower priority than this are stopped if moves are not enough.
    private mutating func makeRoom(_ mebibytes: Int64, on node: Int, stoppingFor claimant: NeedTable.Unit?) -> Bool {
        guard table.nodes[node].room < mebibytes else { return true }
        let before = self
        if moveAside(for: mebibytes, on: node) { return true }
        guard let claimant, preempt(for: mebibytes, on: node, claimant) else {
            self = before
            return false
        }
        return true
    }

    private mutating func moveAside(for mebibytes: Int64, on node: Int) -> Bool {
        var left = changeableUnits(on: node).filter { obstacle(toMoving: table.units[$0], .urgent) == nil }
        while case let lack = mebibytes - table.nodes[node].room, lack > 0 {
            guard let unit = nextToLeave(for: lack, among: left), plan.moves.count < limit else { return false }
            left.removeAll { $0 == unit }
            let options = options(for: unit, from: node, among: Array(table.nodes.indices))
            if let option = firstAllowed(of: options, .urgent) { add(option, .urgent) }
        }
        return true
    }

    private mutating func preempt(for mebibytes: Int64, on node: Int, _ claimant: NeedTable.Unit) -> Bool {
        var left = changeableUnits(on: node).filter { unit in
            table.units[unit].apps.allSatisfy { state.mayPreempt($0, for: claimant.priority) }
        }
        while case let lack = mebibytes - table.nodes[node].room, lack > 0 {
            let lowest = left.map { table.units[$0].priority }.min()
            guard let unit = bestFit(for: lack, among: left.filter { table.units[$0].priority == lowest }) else {
                return false
            }
            left.removeAll { $0 == unit }
            table.take(unit, from: node)
            plan.preemptions += table.units[unit].apps.map { Preemption(app: $0, claimant: claimant.name) }
        }
        return plan.preemptions.count <= limit
    }

    func changeableUnits(on node: Int) -> [Int] { table.nodes[node].units.filter { $0 < placedUnits } }

    /// One that is being killed comes first: it has no memory to lose, and no clients to disturb.
    private func nextToLeave(for mebibytes: Int64, among units: [Int]) -> Int? {
        units.first { state.apps[table.units[$0].name]?.condition?.kind == .outOfMemory }
            ?? bestFit(for: mebibytes, among: units)
    }

    /// The smallest unit that frees so many MiB, or else the largest.
    private func bestFit(for mebibytes: Int64, among units: [Int]) -> Int? {
        let ascending = units.filter { table.units[$0].use > 0 }.sorted { table.units[$0].use < table.units[$1].use }
        return ascending.first { table.units[$0].use >= mebibytes } ?? ascending.last
    }
}

import Contracts

/// Which moves are allowed, and which are worth their price.
extension HeadroomPlanner {
    /// A move's price in squares of the margin.
    private static let priceFactor: Int64 = 10
    /// A unit below this share of a device moves at a lower price, down to a tenth.
    private static let smallSize: Int64 = 1_000
    /// Megabytes of files, and MiB of memory, that add the price once more.
    private static let costlyFiles: Int64 = 1_000
    private static let costlyMemory: Int64 = 1_024
    private static let surchargeLimit: Int64 = 1_000
    /// So many of the cheapest nodes are tried as targets.
    private static let targetLimit = 64
    /// A node is crowded beside one that has so many units fewer.
    private static let crowdedDifference = 3

    enum Urgency {
        case usual
        /// The alternative is a kill. The cool-down and the default limits for pause and wear don't apply.
        case urgent
    }

    /// Why a unit may not move anywhere.
    enum Obstacle {
        /// A label, a failed move, an update or the like. ``Explanation`` has the words.
        case state
        case coolDown, pause, unmeasured, standby
    }

    struct Option {
        let unit: Int
        let source: Int
        let target: Int
        /// By how much the move lowers the costs, beyond its price.
        let profit: Int64
    }

    /// Makes the best move from each node that takes part in none, the most costly node first. Each lowers the sum of
    /// all costs by more than its price, so a site with a steady load comes to rest.
    mutating func lowerCosts() {
        guard state.parameters.margin < SiteParameters.highestMargin else { return }
        let ascending = LoadOrder(table.nodes.map { costs.cost(of: $0.need, on: $0) }).ascending
        for source in ascending.reversed() where table.nodes[source].moves == 0 && plan.moves.count < limit {
            let urgency = urgency(on: source)
            let targets = Array(
                ascending.lazy.filter { [table] in table.nodes[$0].moves == 0 }.prefix(Self.targetLimit))
            let profitable = changeableUnits(on: source).flatMap { unit -> [Option] in
                let found = options(for: unit, from: source, among: targets).filter { $0.profit > 0 }
                return found.isEmpty || obstacle(toMoving: table.units[unit], urgency) != nil ? [] : found
            }
            if let option = firstAllowed(of: profitable, urgency) { add(option, urgency) }
        }
    }

    /// Failovers gather apps on the devices that were left. So each moves once to its new standby, if that has far
    /// fewer apps. Such a move sends no files, and the next loss of a device then hits fewer apps.
    mutating func spreadAfterFailovers() {
        guard state.supports(.defaultProtection), state.parameters.margin < SiteParameters.highestMargin else { return }
        for source in table.nodes.indices where table.nodes[source].moves == 0 && plan.moves.count < limit {
            let options = changeableUnits(on: source).flatMap { number -> [Option] in
                let unit = table.units[number]
                guard let app = state.apps[unit.name], app.takeover != nil, app.movedAt < app.since,
                    let target = table.number(of: app.currentStandby?.node), table.nodes[target].moves == 0,
                    table.nodes[source].units.count - table.nodes[target].units.count >= Self.crowdedDifference,
                    obstacle(toMoving: unit, .usual) == nil
                else { return [] }
                // The move back must not be worth its price.
                let price = price(of: unit, 0)
                return self.options(for: number, from: source, among: [target]).filter { $0.profit > -2 * price }
            }
            if let option = firstAllowed(of: options, .usual) { add(option, .usual) }
        }
    }

    func urgency(on node: Int) -> Urgency { table.nodes[node].room < table.nodes[node].reserve ? .urgent : .usual }

    func cost(ofAdding unit: NeedTable.Unit, to number: Int) -> Int64 {
        let node = table.nodes[number]
        let before = node.need + node.uncertain
        let added = costs.cost(of: before + unit.need + unit.uncertain, on: node) - costs.cost(of: before, on: node)
        return added + cost(ofReplicas: unit, on: node)
    }

    private func cost(ofReplicas unit: NeedTable.Unit, on node: NeedTable.Node) -> Int64 {
        let others = node.units.count { table.units[$0].service == unit.service && table.units[$0].name != unit.name }
        return Int64(others) * HeadroomCosts.ofReplica
    }

    /// One for each target that has room now.
    func options(for number: Int, from source: Int, among targets: [Int]) -> [Option] {
        var unit = table.units[number]
        let node = table.nodes[source]
        let size = state.apps[unit.name].flatMap(state.moveSize) ?? MoveSize()
        let isSynchronous = unit.apps.contains { state.apps[$0]?.isSynchronous == true }
        let before = costs.cost(of: node.need, on: node) + cost(ofReplicas: unit, on: node)
        return targets.filter { $0 != source && table.nodes[$0].roomNow >= unit.use }.map { target in
            let id = table.nodes[target].id
            let isStandby = size.standbys.contains(id)
            // In a move to its standby, both devices keep the files.
            unit.need.disk = isStandby ? 0 : size.files
            let gain = before - costs.cost(of: node.need - unit.need, on: node) - cost(ofAdding: unit, to: target)
            let written = size.megabytes(to: id) + (isSynchronous && !isStandby ? Self.costlyFiles : 0)
            return Option(unit: number, source: source, target: target, profit: gain - price(of: unit, written))
        }
    }

    private func price(of unit: NeedTable.Unit, _ megabytes: Int64) -> Int64 {
        let margin = state.parameters.margin * HeadroomCosts.whole / SiteParameters.highestMargin
        let full = Self.priceFactor * margin * margin
        let size = min(Self.smallSize, max(Self.smallSize / 10, costs.size(of: unit.need)))
        let ofFiles = full * min(megabytes, Self.surchargeLimit * Self.costlyFiles) / Self.costlyFiles
        let ofMemory = full * min(unit.use, Self.surchargeLimit * Self.costlyMemory) / Self.costlyMemory
        return 1 + full * size / Self.smallSize + ofFiles + ofMemory
    }

    func obstacle(toMoving unit: NeedTable.Unit, _ urgency: Urgency) -> Obstacle? {
        guard unit.apps.count <= MoveOrder.groupLimit else { return .state }
        return unit.apps.lazy.compactMap { state.apps[$0] }.compactMap { obstacle(toMoving: $0, urgency) }.first
    }

    private func obstacle(toMoving app: AppRecord, _ urgency: Urgency) -> Obstacle? {
        if let former = app.former.flatMap({ state.nodes[$0.node] }) {
            // A node that is back without a restart is about to go on with the app's earlier memory.
            let isReturning = !former.absent && former.restartedAt ?? 0 < app.since
            if urgency == .usual || isReturning { return .state }
        }
        guard app.isMovable, app.isFreeToMove(at: state.time), !state.isLeftBehind(app) else {
            return .state
        }
        if app.condition?.kind == .outOfMemory, urgency == .urgent, state.movesWhileCrashing(app) { return nil }
        guard app.phase == .running, app.movesLive, app.liveMoveRefusal == nil, app.condition == nil else {
            return .state
        }
        let hasOwnLimit = app.specification.labels[AppSpecification.pauseLabel] != nil
        if urgency == .usual || hasOwnLimit, state.wouldPauseTooLong(app) { return .pause }
        guard urgency == .usual else { return nil }
        if state.isEngaged(app) { return .state }
        if app.movedAt > 0, state.time - app.movedAt < state.parameters.coolDown { return .coolDown }
        if app.measuredIncarnation != app.incarnation || state.moveSize(of: app) == nil { return .unmeasured }
        return app.isSynchronous && state.needsStandby(app) && app.currentStandby == nil ? .standby : nil
    }

    func firstAllowed(of options: [Option], _ urgency: Urgency) -> Option? {
        options.sorted { $0.profit > $1.profit }.first { mayMove(table.units[$0.unit], to: $0.target, urgency) }
    }

    /// Whatever room the target has.
    func mayMove(_ unit: NeedTable.Unit, to target: Int, _ urgency: Urgency) -> Bool {
        let id = table.nodes[target].id
        let apps = unit.apps.compactMap { state.apps[$0] }
        let hasBudget = urgency == .usual || state.parameters.moveBudget != nil
        if urgency == .usual, let first = apps.first, state.losesSync(first, byMoveTo: id) { return false }
        return apps.allSatisfy { app in
            !app.excludes(id, at: state.time) && (!hasBudget || state.budgetRefusal(of: app, on: id) == nil)
                && state.refusal(of: app, on: id, ports, restarts: state.movesWhileCrashing(app)) == nil
        }
    }

    mutating func add(_ option: Option, _ urgency: Urgency) {
        let unit = table.units[option.unit]
        let target = table.nodes[option.target].id
        table.take(option.unit, from: option.source)
        table.put(unit, on: option.target)
        for node in [option.source, option.target] { table.nodes[node].moves += 1 }
        for app in unit.apps { ports.add(state.apps[app]?.hostPorts ?? [], of: app, on: target) }
        plan.moves.append(
            Move(app: unit.name, from: table.nodes[option.source].id, to: target, isForMemory: urgency == .urgent))
    }
}

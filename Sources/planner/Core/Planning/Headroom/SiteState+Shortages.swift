import Contracts

/// What becomes of apps when memory runs out: preemptions, and moves of apps that don't run. Since format 5.
extension SiteState {
    /// Whether the strategy is ``HeadroomStrategy``. Drains, moves by hand and standbys then count memory as it does.
    var plansByNeed: Bool { parameters.strategy == HeadroomStrategy.name }

    // MARK: Preemption

    func mayPreempt(_ name: String, for priority: AppPriority) -> Bool {
        guard let app = apps[name], app.phase == .running || movesWhileCrashing(app), !app.isWatched, app.goal == nil,
            app.former == nil, !isLeftBehind(app)
        else { return false }
        return isExpendable(name, for: priority)
    }

    /// A job would run twice, and an app that a more important one depends on is as important.
    func isExpendable(_ name: String, for priority: AppPriority) -> Bool {
        guard let app = apps[name]?.specification, app.priority < priority, !app.runsOnce, app.schedule == nil else {
            return false
        }
        var needed: Set = [name]
        while true {
            let dependents = apps.values.filter { other in
                !other.rests && !needed.contains(other.name)
                    && other.specification.dependencies.contains { needed.contains($0.app) }
            }
            if dependents.isEmpty { return true }
            if dependents.contains(where: { $0.specification.priority >= priority }) { return false }
            needed.formUnion(dependents.map(\.name))
        }
    }

    /// A preempted app is stopped as by `poise stop`, so it keeps its container, and its data keeps a standby.
    mutating func applyPreemptions(of plan: Plan) {
        for preemption in plan.preemptions {
            stopKeepingContainer(preemption.app)
            apps[preemption.app]?.preemptedBy = preemption.claimant
        }
        for name in plan.resumptions {
            guard var app = apps[name] else { continue }
            app.isStopped = false
            app.preemptedBy = nil
            app.since = time
            apps[name] = app
        }
    }

    func reason(ofPreemption app: AppRecord) -> String? {
        app.preemptedBy.map { "\($0) needs its memory. It starts again when there is room" }
    }

    // MARK: Apps that don't run

    /// Whether an app is between two crashes. It has no memory to lose, so it moves by a restart, with all its files.
    func movesWhileCrashing(_ app: AppRecord) -> Bool {
        guard supports(.movesOfFailingApps), app.condition?.isCrash == true else { return false }
        // An update that fails goes back, and a failover that fails is tried again.
        return app.phase == .running || app.phase == .placed && app.earlier == nil && !app.startsFromCopy
    }

    /// Only a running app can move. One that has crashed since its first start has run too, though no receipt says so.
    mutating func acceptCrashingStart(of name: String) {
        guard let app = apps[name], app.phase == .placed, movesWhileCrashing(app), let node = app.node else { return }
        let receipt = Receipt(app: name, incarnation: app.incarnation, outcome: .running, condition: app.condition)
        try? apply(receipt, from: node, at: time)
    }

    /// Whether the operator's move chooses where the app starts.
    func movesWhilePending(_ name: String) -> Bool {
        supports(.movesOfFailingApps) && queue.contains(name) && apps[name]?.isStopped == false
    }

    /// Starts a pending app on a node, whatever memory that has. Its data goes there first.
    ///
    /// - Throws: ``Refusal``. The state is then as before.
    mutating func start(pending name: String, on node: NodeID?) throws(Refusal) {
        guard let app = apps[name], let node else {
            throw Refusal(.notMovable, "\(name) is pending: name the device on which it shall start")
        }
        var unbound = app
        unbound.volumeNode = nil
        if let refusal = refusal(of: unbound, on: node, HostPorts(self)) {
            throw Refusal(.nodeUnfit, "\(self.name(of: node)) can't take \(name): \(refusal)")
        }
        switch startingPlace(of: app) {
        case .anywhere where app.volumeNode != .zero, .node(node), .copy(node):
            apply(Plan(assignments: [Assignment(app: name, node: node)]))
        case .node(let home) where app.networkOwner == nil:
            let names = DataName.outermost(localRecords(of: app).map(\.name))
            let transfer = automaticTransfer(of: names, from: home, to: node)
            try check(transfer)
            begin(transfer, isOrdered: true)
        case .node(let other), .copy(let other):
            throw Refusal(.notMovable, "\(name) can start only on \(self.name(of: other))")
        case .anywhere, .blocked:
            throw Refusal(.notMovable, "\(name) can't start yet: \(unplaceableReason(app) ?? app.reason)")
        }
    }

    // MARK: Room

    /// Why a node has too little memory for these apps; nil if it has enough.
    func lackOfRoom(for apps: [AppRecord], on id: NodeID) -> String? {
        let table = NeedTable(self, only: id)
        let use = table.unit(of: apps.filter { $0.node != id }, self).use
        guard let node = table.nodes.first, use > max(0, node.room) else { return nil }
        return "it has room for \(max(0, node.room)) MiB of memory, and not for \(use)"
    }

    /// The node with the most room of those that may run a queued app, if even that has too little.
    func shortage(for app: AppRecord) -> (device: String, reason: String)? {
        guard plansByNeed, app.volumeNode != .zero, queue.contains(app.name) else { return nil }
        let planner = HeadroomPlanner(self)
        let unit = planner.table.unit(of: [app], self)
        let nodes = planner.candidates(for: app, unit).map { planner.table.nodes[$0] }
        guard let best = nodes.max(by: { $0.room < $1.room }), unit.use > max(0, best.room) else { return nil }
        let device = name(of: best.id)
        return (device, "it needs \(unit.use) MiB of memory, and \(device) has room for \(max(0, best.room))")
    }

    /// Whether a node could not run an app's group even without its other apps.
    func isTooSmall(_ node: NodeID, for app: AppRecord) -> Bool {
        guard plansByNeed, let record = nodes[node], let total = record.report?.load.capacity.ramBytes else {
            return false
        }
        let room = (Int64(total) - systemMemory(of: record)) >> 20 - NeedTable.reserve(of: Int64(total) >> 20)
        return group(of: app).reduce(0) { $0 + $1.memoryUse >> 20 } > room
    }
}

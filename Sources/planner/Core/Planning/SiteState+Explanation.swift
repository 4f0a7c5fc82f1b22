import Contracts

extension SiteState {
    /// - Returns: nil if no app has this name.
    public func explanation(of name: String) -> Explanation? {
        guard let app = apps[name] else { return nil }
        let load = EffectiveLoad(self)
        let ports = HostPorts(self)
        let planner = HeadroomPlanner(self)
        let unit = planner.table.unit(of: [app], self)
        let assumed = app.demand == nil ? unit.need + unit.uncertain : unit.need
        let mean = app.steadyDemand ?? app.demand ?? Resources(cpu: parameters.declaredDemand)
        let need = plansByNeed ? Resources(cpu: assumed.cpu, ram: assumed.memory << 20) : mean
        let candidates = members.sorted { $0.name < $1.name }.map { member in
            let row = load[member.id]
            let holds = app.node == member.id && app.phase.isPlaced
            let node = plansByNeed ? planner.table.number(of: member.id).map { planner.table.nodes[$0] } : nil
            let refusal = holds ? "" : refusal(of: member.id, for: app, need, load, ports)
            let isTight = !holds && refusal.isEmpty && node.map { $0.room < assumed.memory } == true
            return Explanation.Candidate(
                node: member.name, holds: holds, loadMillicores: node?.need.cpu ?? row?.load,
                capacityMillicores: node?.capacity.cpu ?? row?.capacity,
                memory: MemoryStatus(of: member.id, in: planner.table),
                refusal: isTight ? "it has room for the app's present size, but not for its need" : refusal)
        }
        return Explanation(
            app: name, height: height, phase: app.phase, state: stateName(of: app),
            node: app.node.map { self.name(of: $0) },
            incarnation: app.incarnation, since: app.since, reason: app.phase == .moving ? "" : app.reason,
            strategy: parameters.strategy,
            demandMillicores: need.cpu, demandBytes: need.ram, isMeasured: app.demand != nil,
            rule: rule(for: app, planner),
            longPause: longPause(of: app), liveMoveRefusal: app.liveMoveRefusal, memoryLoss: app.memoryLoss,
            lateCopies: lateCopies(of: app), candidates: candidates)
    }

    private func longPause(of app: AppRecord) -> String {
        guard app.movesLive, app.liveMoveRefusal == nil, let node = app.node, lacksRoomToCopy(app) else { return "" }
        return "\(name(of: node)) has too little free memory for the pre-copy"
    }

    /// The first reason why a node can't have the app, or should not; empty if it could.
    private func refusal(
        of node: NodeID, for app: AppRecord, _ need: Resources, _ load: EffectiveLoad, _ ports: HostPorts
    ) -> String {
        if app.move?.to == node { return "the app is moving there" }
        if let refusal = self.refusal(of: app, on: node, ports, restarts: app.liveMoveRefusal != nil) { return refusal }
        if let exclusion = app.exclusions.first(where: { $0.node == node && $0.until > time }) {
            return "it refused or failed the app, and is asked again in \(Self.words(exclusion.until - time))"
        }
        if !plansByNeed, let row = load[node], row.load + need.cpu > row.capacity {
            return "its CPU would be used to \((row.load + need.cpu) * 100 / row.capacity) %"
        }
        if let refusal = memoryRefusal(of: group(of: app), on: node) { return refusal }
        if app.phase.isPlaced, app.liveMoveRefusal != nil { return "could get it only by a restart" }
        if let refusal = budgetRefusal(of: app, on: node) { return refusal }
        return app.phase.isPlaced && !plansByNeed ? levelling(app, need, to: node, load) : ""
    }

    static func words(_ milliseconds: Int64) -> String {
        let seconds = (milliseconds + 999) / 1_000
        return seconds < 120 ? "\(seconds) s" : seconds < 7_200 ? "\(seconds / 60) minutes" : "\(seconds / 3_600) hours"
    }

    /// How a move there would change the difference in load.
    private func levelling(_ app: AppRecord, _ need: Resources, to node: NodeID, _ load: EffectiveLoad) -> String {
        guard let here = app.node.flatMap({ load[$0] }), let there = load[node] else { return "" }
        let now = abs(here.score - there.score)
        let then = abs(
            EffectiveLoad.score(here.load - need.cpu, of: here.capacity)
                - EffectiveLoad.score(there.load + need.cpu, of: there.capacity))
        func tenths(_ ppm: Int64) -> String { "\(ppm / 10_000).\(ppm / 1_000 % 10)" }
        let change = "their CPU loads would differ by \(tenths(then)) points, not \(tenths(now))"
        guard tenths(then) != tenths(now) else { return "a move would change next to nothing" }
        return then >= now ? "a move would not level them: \(change)" : "a move would help too little: \(change)"
    }

    /// What the next block does with the app, or why not.
    private func rule(for app: AppRecord, _ planner: HeadroomPlanner) -> String {
        guard let plan = nextPlan else { return "the strategy \(parameters.strategy) is unknown to this version" }
        if let move = plan.moves.first(where: { $0.app == app.name || app.group.contains($0.app) }) {
            return "it moves to \(name(of: move.to)) next"
        }
        if let assignment = plan.assignments.first(where: { $0.app == app.name }) {
            return "it is placed on \(name(of: assignment.node)) next"
        }
        switch app.phase {
        case .completed, .failed: return "it has ended"
        case .moving:
            return app.move.map { "it is moving to \(name(of: $0.to)) (cause: \($0.cause.rawValue))" } ?? "it is moving"
        case .placed: return "its device was told to start it"
        case .pending:
            if app.isStopped { return reason(ofPreemption: app) ?? "it is stopped" }
            if app.isWaiting, let home = app.node { return "it waits for \(name(of: home)), which has its volumes" }
            return unplaceableReason(app) ?? shortage(for: app)?.reason ?? "no device can take it now"
        case .running: return restingRule(for: app, planner)
        }
    }

    private func restingRule(for app: AppRecord, _ planner: HeadroomPlanner) -> String {
        if let node = app.node, nodes[node]?.losesApps == true {
            let reason = stuckReason(of: app, EffectiveLoad(self), HostPorts(self))
            return "it is to leave \(name(of: node)), but \(reason ?? "other moves come first")"
        }
        if let reason = reason(ofWaitingUpdate: app) { return reason }
        if let reason = reason(ofCondition: app) { return "it is not moved to balance the load: \(reason)" }
        if let tie = localRecords(of: app).first(where: isTied) {
            return "it stays with its data in \(tie.name), which is not below a folder of POISE_DATA"
        }
        if let obstacle = obstacle(ofGroup: app) { return obstacle }
        if let former = app.former {
            return "it returns to \(name(of: former.node)) if that comes back in time with the app's memory"
        }
        if let owner = app.networkOwner { return "it uses the network of \(owner), and follows it" }
        if app.specification.options.global != nil { return "it belongs to its device (deploy.mode: global)" }
        if !app.movesLive { return "it may not be moved to balance the load (poise.move)" }
        if app.liveMoveRefusal != nil { return "it can't move live, so it is not moved to balance the load" }
        if wouldPauseTooLong(app) {
            return "a move would pause it for about \(expectedPause(of: app)) ms, and the balancer may pause it for "
                + "\(app.shared.pauseLimit) ms (poise.pause)"
        }
        if group(of: app).contains(where: isEngaged) {
            return "a move would end a command or reset a connection, so it moves only if memory runs out"
        }
        if let rest = rest(of: app) { return rest }
        if app.measuredIncarnation != app.incarnation { return "it has not been measured where it is" }
        let rested = time - app.movedAt
        if parameters.strategy != PaperStrategy.name, app.movedAt > 0, rested < parameters.coolDown {
            return "it was moved lately and stays for \((parameters.coolDown - rested + 999) / 1_000) s more"
        }
        if plansByNeed, planner.obstacle(toMoving: planner.table.unit(of: [app], self), .usual) == .standby {
            return "until its standby is in sync, it moves only if memory runs out"
        }
        return balancingDelay(of: app) ?? "no move of it would help enough"
    }

    /// What the balancer waits for, whatever a move would gain.
    private func balancingDelay(of app: AppRecord) -> String? {
        guard parameters.strategy != PaperStrategy.name, let node = app.node else { return nil }
        if moveSize(of: app) == nil { return "the size of its files has not been measured yet" }
        let others = memberIDs.filter { $0 != node && nodes[$0]?.isPresent == true }
        guard !others.isEmpty else { return nil }
        if others.allSatisfy({ budgetRefusal(of: app, on: $0) != nil }) {
            return "a move would write more than the balancer's daily budget allows"
        }
        let table = LoadTable(self, PlanningOptions(), coolDown: parameters.coolDown)
        let here = table.number(of: node)
        let bursting = table.apps.indices.filter { table.apps[$0].origin == here && table.isBursting($0) }
        return bursting.map { table.apps[$0].name }.min().map {
            "the load of \($0) has just changed, and counts only when it has lasted for \(Self.words(burstTime))"
        }
    }
}

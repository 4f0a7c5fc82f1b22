import Contracts

/// Restarts and updates of devices, one after the other. The first failure stops a rollout, and the others stay as they are.
extension SiteState {
    func check(_ plan: Rollout?) throws(Refusal) {
        guard let plan else {
            if care.rollout == nil { throw Refusal(.orderWithoutEffect, "no restart or update is under way") }
            return
        }
        guard care.rollout == nil || care.rollout?.failure != nil else {
            throw Refusal(
                .orderWithoutEffect, "devices are being restarted or updated already: `poise reboot` shows it")
        }
        guard plan.kind.isOfHost, !plan.nodes.isEmpty,
            plan.installers.count == (plan.kind == .upgrade ? plan.nodes.count : 0)
        else {
            throw Refusal(.badParameters, "a rollout needs devices, and an upgrade a file for each")
        }
        for node in plan.nodes where nodes[node]?.isWitness != false { throw Refusal(.unknownNode, name(of: node)) }
        if let reason = reasonToWait(with: plan.kind) { throw Refusal(.orderWithoutEffect, reason) }
    }

    /// Why no device may begin now; nil if one may.
    private func reasonToWait(with kind: Chore.Kind) -> String? {
        if let silent = members.first(where: { nodes[$0.id]?.isSilent != false }) {
            return "\(silent.name) is silent: bring it back first, or dismiss it"
        }
        // An upgrade stops each service only for seconds, and no app.
        guard kind != .upgrade, members.count - 1 < quorum.votes else { return nil }
        return "the \(wording("cluster", released: "site")) would have no quorum while a device restarts: "
            + "add a device, or a witness with `poise invite --witness NAME`"
    }

    mutating func begin(_ plan: Rollout?) {
        undoDrain()
        care.rollout = plan.map { RolloutState(plan: $0, step: .waiting, number: 0, deadline: time + Self.hour / 2) }
    }

    mutating func beginSystemUpdate(at now: Int64) {
        guard care.rollout == nil, care.settings.isInWindow(now), reasonToWait(with: .system) == nil,
            let record = care.records.first(where: { $0.kind == .system && abs(now - $0.triedAt) >= 20 * Self.hour }),
            let member = members.first(where: { $0.name == record.subject })
        else { return }
        care[.system, member.name]?.triedAt = now
        begin(Rollout(kind: .system, nodes: [member.id]))
    }

    func rolloutChore(for node: NodeID) -> Chore? {
        guard let rollout = care.rollout, rollout.failure == nil, rollout.plan.nodes.first == node,
            rollout.step == .installing || rollout.step == .restarting
        else { return nil }
        var chore = Chore(
            rollout.step == .restarting ? .restart : rollout.plan.kind, Chore.site, number: rollout.number)
        chore.rollout = rollout.plan
        return chore
    }

    mutating func advanceRollout() {
        guard let rollout = care.rollout, rollout.failure == nil else { return }
        guard let node = rollout.plan.nodes.first, nodes[node] != nil else { return nextNode() }
        var obstacle: String?
        switch rollout.step {
        case .waiting:
            obstacle = reasonToWait(with: rollout.plan.kind) ?? care.watch.map { "\($0.app) has just updated itself" }
            if obstacle == nil { enter(rollout.plan.kind == .restart ? .draining : .installing) }
        case .draining:
            let left = apps.ascending.filter { $0.node == node && mustLeave($0) }
            // A large volume may take hours.
            if left.contains(where: { $0.phase == .moving && time - $0.since > 60_000 }) {
                care.rollout?.deadline = max(rollout.deadline, time + 300_000)
            }
            obstacle = reasonToWait(with: .restart) ?? left.first.map { "\($0.name) has not moved away" }
            // It would arrive just before the restart, and lose its memory.
            if supports(.rolloutWaits), let coming = apps.ascending.first(where: { $0.move?.to == node }) {
                obstacle = obstacle ?? "\(coming.name) is still moving to it"
            }
            // A device leaves in the block that finds it empty. The rollout then goes on with the next one.
            if supports(.rolloutWaits), nodes[node]?.leaveDeadline != nil {
                obstacle = obstacle ?? "it is leaving the cluster"
            }
            if obstacle == nil { enter(.restarting) }
        case .installing: obstacle = "it has not finished its update"
        case .restarting: obstacle = nodes[node]?.absent == true ? "it has not come back" : "it has not restarted"
        }
        if let obstacle, time >= care.rollout?.deadline ?? 0 { stopRollout(obstacle) }
    }

    /// Apps that no other device could ever take are restarted with their device.
    private func mustLeave(_ app: AppRecord) -> Bool {
        guard app.phase.isPlaced, app.condition?.isCrash != true else { return false }
        let group = group(of: app)
        let needs = group.flatMap { self.needs(of: $0) }
        return app.phase == .moving
            || group.allSatisfy(\.isMovable)
                && members.contains {
                    $0.id != app.node && nodes[$0.id]?.isWitness == false && refusal(of: needs, on: $0.id) == nil
                }
    }

    private mutating func enter(_ step: RolloutState.Step) {
        guard var rollout = care.rollout, let node = rollout.plan.nodes.first else { return }
        let isLong = rollout.plan.kind == .system && step != .draining
        (rollout.step, rollout.number) = (step, care.newNumber())
        rollout.deadline = time + (isLong ? Self.hour : step == .restarting ? Self.hour / 4 : Self.hour / 2)
        if step == .draining, nodes[node]?.isDrained == false {
            rollout.hasDrained = true
            nodes[node]?.isDrained = true
            nodes[node]?.restartsApps = true
            endRest(ofAppsOn: node)
        }
        care.rollout = rollout
    }

    mutating func endRolloutStep(by result: ChoreResult) {
        if let failure = result.failure { return stopRollout(failure) }
        guard result.kind != .system || !result.needsRestart else { return enter(.draining) }
        nextNode()
    }

    private mutating func nextNode() {
        guard var plan = care.rollout?.plan else { return }
        let (done, now) = (name(of: plan.nodes[0]), wallTime)
        (plan.nodes, plan.installers) = (Array(plan.nodes.dropFirst()), Array(plan.installers.dropFirst()))
        if plan.kind == .system { care[.system, done]?.doneAt = now }
        begin(plan.nodes.isEmpty ? nil : plan)
    }

    /// A device that has failed its restart stays drained.
    private mutating func stopRollout(_ reason: String) {
        guard let rollout = care.rollout, let node = rollout.plan.nodes.first else { return }
        if rollout.step != .restarting { undoDrain() }
        let work = rollout.plan.kind == .restart ? "restart" : "update"
        let failure = "the \(work) of the devices has stopped at \(name(of: node)): \(reason)"
        care.rollout?.failure = failure
    }

    private mutating func undoDrain() {
        guard care.rollout?.hasDrained == true, let node = care.rollout?.plan.nodes.first, nodes[node] != nil else {
            return
        }
        care.rollout?.hasDrained = false
        undrain(node)
    }

    mutating func undrain(_ node: NodeID) {
        nodes[node]?.isDrained = false
        nodes[node]?.restartsApps = false
        addGlobalApps(on: node)
    }
}

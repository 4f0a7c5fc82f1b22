import Contracts

/// Computes the state after a block, in this order: plan, transactions, reports, time. Builders use it too: their header has the
/// new state's root.
struct StateTransition {
    private(set) var state: SiteState
    private let height: UInt64
    private let time: Int64
    /// For each report in this block, the milliseconds since its node was last heard. Without full reports: an app that is missing
    /// there may still run.
    private var silences: [NodeID: Int64] = [:]
    /// Nodes that this block calls. A report in the same block may be older than the call, so it is no answer.
    private var called: Set<NodeID> = []

    init(_ parent: SiteState, height: UInt64, time: Int64) {
        state = parent
        self.height = height
        self.time = time
        state.height = height
        state.time = time
        if parent.parameters.isQuiet, parent.height > 0 { state.repeatReports(since: parent.time) }
        if parent.supports(.bursts) { state.recordLoads(since: parent.time) }
    }

    /// - Precondition: the plan is the strategy's for the state before.
    package mutating func apply(_ plan: Plan) { state.apply(plan) }

    /// - Precondition: the transaction is authentic.
    /// - Throws: ``Refusal`` with why it has no effect; the state is then as before.
    mutating func apply(_ transaction: Transaction, sender: NodeID, sequence: UInt64) throws(Refusal) {
        try state.apply(transaction, sender: sender, sequence: sequence, at: time)
        if case .call(let call) = transaction { called.insert(call.node) }
    }

    /// - Throws: ``Refusal`` `sender-not-a-member` or `replayed-message`; the state is then as before.
    mutating func apply(_ report: Report, sender: NodeID, sequence: UInt64) throws(Refusal) {
        guard var record = state.nodes[sender] else { throw Refusal(.senderNotMember, sender.short) }
        if let last = record.reportSequence, last >= sequence {
            throw Refusal(.replayedMessage, "report \(sequence) of \(sender.short), whose newest is \(last)")
        }
        let base = Resources(report.load) { state.apps[$0] != nil }
        if report.load.apps.count < LoadMatrix.appLimit { silences[sender] = time - record.seenAt }
        // Such a report repeats old figures, so it says as little about the apps as a long silence.
        if report.load.slowness?.causes.contains(.docker) == true { silences[sender] = .max }
        if record.absent { state.resumeApps(of: sender) }
        let hasChanged = record.absent || record.report?.load.facts != report.load.facts
        let arrived = hasChanged ? record.notePlugs(in: report.load.facts, at: time) : []
        if state.supports(.outages) { record.noteCrash(before: report, at: time) }
        record.apply(report, base: base, sequence: sequence, at: time)
        if state.supports(.quietClusters) { record.reportedAt = time }
        if state.supports(.needs) { record.noteHeat(at: time) }
        if !called.contains(sender), record.call.take() != nil, state.supports(.fencing) { record.answeredAt = time }
        state.nodes[sender] = record
        if hasChanged { state.addGlobalApps(on: sender) }
        if !arrived.isEmpty { state.giveHardware(arrived, toAppsOn: sender) }
        for score in report.load.apps {
            guard var app = state.apps[score.app], app.isCurrent(on: sender, as: score.incarnation) else { continue }
            app.seenAt = time
            if score.score.cpu != nil {
                let demand = Resources(score.score, of: report.load.capacity)
                app.demand = demand
                app.steadyDemand = app.steadyDemand?.approaching(demand) ?? demand
                app.measuredIncarnation = app.incarnation
            }
            state.apps[score.app] = app
        }
    }

    /// Expires moves, exclusions and drains; marks silent nodes absent; requeues apps that their nodes no longer run.
    mutating func finish() -> SiteState {
        for member in state.members {
            guard var record = state.nodes[member.id] else { continue }
            // Nobody could report before there was a chain.
            if height == 1 { record.seenAt = time }
            // No other device can take the apps of the only one. Its reports are just late, as it has much to do.
            let isAlone = state.supports(.loneMember) && state.members.count == 1
            if !isAlone, time - record.seenAt > state.absenceTimeout(of: record) { record.absent = true }
            state.nodes[member.id] = record
        }
        let ports = HostPorts(state)
        for name in state.apps.names {
            guard var app = state.apps[name] else { continue }
            app.exclusions.removeAll { $0.isOver(at: time, format: state.format) }
            if let node = app.keptOn, state.nodes[node] == nil { (app.keptOn, app.isStopping) = (nil, false) }
            if let former = app.former, former.until <= time { app.former = nil }
            if app.move?.cause == .returning, state.isKeptByAbsentNode(app) {
                app.keepOnNode(app.why, at: time)
            } else if app.move?.cause == .returning, app.node.flatMap({ state.nodes[$0] })?.absent != false {
                // It can't confirm that it has paused the app, and has frozen it if that must not run twice.
                app.returnToFormerNode(state, at: time)
            } else if let source = silentSource(ofMoving: app) {
                app.keepOnNode(AppReason(.silent, state.name(of: source)), at: time)
            } else if let move = app.move, move.deadline <= time, !awaitsConfirmation(of: move, app) {
                app.keepOnNode(AppReason(.moveExpired, state.name(of: move.to)), at: time)
                app.excludeTarget(move.to, at: time, format: state.format)
            }
            if app.phase == .placed || app.phase == .running, let node = app.node {
                let hasRun = app.phase == .running || app.earlier != nil
                let placed = app
                requeueIfLost(&app, on: node)
                if app.phase == .pending { state.recordLoss(ofUnconfirmed: placed, on: node) }
                if app.phase == .pending, app.shared == placed.shared { state.rememberInterruptedUpdate(placed) }
                if hasRun, app.phase == .pending, state.supports(.memoryLosses) {
                    app.interruption = cause(ofLosing: node, app)
                }
            }
            if app.phase == .pending, !app.isWaiting, state.apps[name]?.phase != .pending { state.queue.append(name) }
            if app.phase == .pending, state.supports(.moveBackOff) { app.forgetFailedMoves() }
            if app.phase == .running {
                state.replaceStandby(of: &app, ports)
                app.copyTargets = state.copyTargets(of: app, ports)
            }
            state.trackCopies(of: &app)
            state.trackNeed(of: &app)
            if !app.isStopped { app.preemptedBy = nil }
            app.expireFailedMoves(at: time)
            guard let before = state.apps[name], app != before else { continue }
            state.apps[name] = app
            if before.move != nil, app.move == nil { state.alignGroup(with: before) }
        }
        state.settleCare()
        state.startWaitingApps()
        state.settleMembership(at: time)
        state.settleCommittee()
        state.settleViewers(at: time)
        let (hadCodes, hadRecords) = (state.supports(.reasonCodes), state.supports(.dataRecords))
        state.raiseFormat()
        if !hadCodes, state.supports(.reasonCodes) { state.codeReasons() }
        if !hadRecords, state.supports(.dataRecords) { state.recordEarlierData() }
        state.settleData()
        state.settleFencing()
        state.settleDefaultProtection()
        state.assignSourcePorts()
        state.noteTunnelKeys()
        state.noteUnconfirmedMoves()
        state.storeReasons()
        return state
    }

    /// Whether the app may run on the target, whose migrator has not said so. If that is down, it can't pause the app
    /// either: the source would run it a second time, without what clients have written meanwhile.
    private func awaitsConfirmation(of move: MoveOrder, _ app: AppRecord) -> Bool {
        guard state.supports(.lateArrivals), move.cause != .returning, time - move.deadline < SiteState.latestArrival,
            let target = state.nodes[move.to], !target.absent, target.report != nil
        else { return false }
        // Its last report may be from before the restore. It soon sends another one, or becomes absent.
        return target.reportedAt < move.deadline || isReportedByTarget(of: move, app)
    }

    private func isReportedByTarget(of move: MoveOrder, _ app: AppRecord) -> Bool {
        let reported = state.nodes[move.to]?.report?.load.apps ?? []
        return (move.group ?? [app.name]).contains { name in
            reported.contains { $0.app == name && $0.incarnation == state.apps[name]?.move?.incarnation }
        }
    }

    /// The absent source of a move that can end before its deadline, so that the app fails over. The target has
    /// confirmed nothing yet, and the standby has every write.
    private func silentSource(ofMoving app: AppRecord) -> NodeID? {
        guard state.supports(.defaultProtection), let move = app.move, let source = app.node,
            state.nodes[source]?.absent == true, state.hasLosslessStandby(app), !isReportedByTarget(of: move, app)
        else { return nil }
        return source
    }

    /// Why an app was just taken off its node, in words that stay true.
    private func cause(ofLosing node: NodeID, _ app: AppRecord) -> String {
        state.nodes[node]?.absent == true ? "\(state.name(of: node)) fell silent" : app.reason
    }

    /// Takes an app off its node if the node is absent, or hasn't reported the app for too long.
    private func requeueIfLost(_ app: inout AppRecord, on node: NodeID) {
        guard let record = state.nodes[node] else {
            guard time - app.seenAt > state.parameters.absentAfter else { return }
            if state.supports(.dataRecords), let copy = state.usableCopy(of: app) {
                return app.requeue(from: copy, app.why, at: time)
            }
            return app.requeue(app.why, at: time)
        }
        guard !record.absent else {
            let silence = AppReason(.silent, state.name(of: node))
            // Nobody knows whether the new version works.
            if let earlier = app.earlier, !state.mayHaveConvertedData(app) {
                app.returnToEarlierVersion(earlier, silence, at: time)
            }
            if state.supports(.dataRecords), !state.localRecords(of: app).isEmpty || isWaitedFor(node, by: app) {
                // What becomes of it is for the rules on data to say.
                if app.phase == .running { return app.waitForVolumes(on: state.name(of: node), at: time) }
                return app.requeue(silence, at: time)
            }
            if let copy = state.usableCopy(of: app) {
                state.remember(&app, on: node)
                return app.requeue(from: copy, silence, at: time)
            }
            if !state.supports(.dataRecords), app.volumeNode == node {
                return app.waitForVolumes(on: state.name(of: node), at: time)
            }
            state.remember(&app, on: node)
            return app.requeue(silence, at: time)
        }
        if state.isStranded(app) { return app.requeue(AppReason(.lostHardware, state.name(of: node)), at: time) }
        // No report has an app while it waits for its restart. Another node would not mend it.
        if let condition = app.condition, condition.isCrash {
            app.seenAt = time
            guard condition.isCrashLoop, record.isDrained || record.leaveDeadline != nil else { return }
            let takesData = state.mustStopForData(app, on: node)
            guard app.mayCrashElsewhere || takesData else { return }
            app.requeue(AppReason(.crashedWhileDrained, state.name(of: node)), at: time)
            // Otherwise it would start there again before its data has had its turn.
            if takesData { app.exclude(node, until: time + SiteState.exclusionTime) }
            return
        }
        guard app.phase == .running, let silence = silences[node], app.seenAt < time else { return }
        // After a silence the node may be starting its apps, so the time begins anew.
        if silence > SiteState.missingSilence { app.seenAt = time }
        if time - app.seenAt >= SiteState.missingAfter {
            app.requeue(AppReason(.notReported, state.name(of: node)), at: time)
        }
    }

    /// Whether an app without data waits for its node. Its copy may be older than what that has.
    private func isWaitedFor(_ node: NodeID, by app: AppRecord) -> Bool {
        guard app.phase == .running else { return false }
        return state.reason(toKeep: app, on: node) != nil || !app.copies.isEmpty && state.reasonToWait(for: node) != nil
    }
}

extension SiteState {
    /// Lets the app return to its silent node. An earlier node that is here again would have taken the app back if it still had its memory.
    func remember(_ app: inout AppRecord, on node: NodeID) {
        if let former = app.former, former.node == node || nodes[former.node]?.isPresent == true { app.former = nil }
        app.rememberPlacement(until: time + Self.returnTime)
    }

    /// Ends the wait of apps whose volumes are on this node: they go on there, in the same incarnation.
    mutating func resumeApps(of node: NodeID) {
        for name in apps.names {
            guard var app = apps[name], app.isWaiting, app.node == node else { continue }
            app.resume(at: time)
            apps[name] = app
        }
    }

    /// Applies a plan at this state's height and time.
    package mutating func apply(_ plan: Plan) {
        for assignment in plan.assignments {
            if var app = apps[assignment.app], app.former?.node == assignment.node {
                // Not as a new placement, because its memory may still be there.
                app.returnToFormerNode(self, at: time)
                apps[assignment.app] = app
                continue
            }
            let hasContainer = apps[assignment.app]?.keptOn == assignment.node
            apps[assignment.app]?.leaveQueue(for: assignment.node)
            if hasContainer {
                apps[assignment.app]?.orderStart(at: height, time)
                continue
            }
            update(assignment.app) { app, incarnation in
                app.phase = .placed
                app.incarnation = incarnation
            }
        }
        for assignment in plan.assignments { bindToNode(assignment.app) }
        let assigned = Set(plan.assignments.map(\.app))
        if !assigned.isEmpty { queue.removeAll(where: assigned.contains) }
        for move in plan.moves {
            beginGroupMove(of: move.app, to: move.to, cause(of: move))
            spendBudget(on: move)
        }
        applyPreemptions(of: plan)
    }

    mutating func beginMove(of name: String, to node: NodeID, _ cause: MoveCause, restarts: Bool = false) {
        let (height, deadline) = (height, time + parameters.moveDeadline)
        update(name) { app, incarnation in
            app.phase = .moving
            app.move = MoveOrder(
                to: node, cause: cause, incarnation: incarnation, height: height, deadline: deadline,
                restarts: restarts && app.movesLive ? true : nil)
        }
    }

    /// Changes an app and gives it a new incarnation.
    private mutating func update(_ name: String, _ change: (inout AppRecord, UInt64) -> Void) {
        guard var app = apps[name] else { return }
        change(&app, nextIncarnation)
        app.since = time
        nextIncarnation += 1
        apps[name] = app
    }
}

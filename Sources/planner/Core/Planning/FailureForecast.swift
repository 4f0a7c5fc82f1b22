package import Contracts

/// A forecast runs the chain's own rules and strategy on a copy of the state, so it has no rules of its own.
extension SiteState {
    /// Milliseconds of silence after which no app waits for its failover any more.
    private static let longSilence: Int64 = 2 * 86_400_000
    private static let forecastBlocks = 32
    /// Milliseconds between them: enough for an app to grow to its size.
    private static let forecastInterval: Int64 = 30_000

    /// For each device that is there, in ascending order of name.
    public var failureForecasts: [FailureForecast] {
        members.filter { nodes[$0.id]?.isSilent == false }.sorted { $0.name < $1.name }.map(forecast)
    }

    private func forecast(ofLosing member: Member) -> FailureForecast {
        let own = apps.ascending.filter { $0.phase.isPlaced && ($0.move?.to ?? $0.node) == member.id }
            .filter { $0.specification.options.global == nil && $0.specification.schedule == nil }
        let keepsQuorum = voters.count { $0.id != member.id && nodes[$0.id]?.absent == false } >= quorum.votes
        let resting = keepsQuorum ? fates(ofRestingDataOn: member.id) : []
        guard keepsQuorum, !own.isEmpty else {
            let waiting = own.map { FailureForecast.App(name: $0.name, outcome: .waits, text: "stays down") }
            return FailureForecast(device: member.name, keepsQuorum: keepsQuorum, apps: waiting + resting)
        }
        let after = state(afterLosing: member.id)
        let others = apps.values.filter { $0.phase == .running && $0.node != member.id }
        let affected = own.map { fate(of: $0, after) } + others.compactMap { fate(ofBystander: $0, after) } + resting
        return FailureForecast(device: member.name, keepsQuorum: true, apps: affected.sorted { $0.name < $1.name })
    }

    private func state(afterLosing lost: NodeID) -> SiteState {
        var state = self
        // Moves that only level the load are no part of the answer, and the survivors need send no reports.
        state.parameters.margin = SiteParameters.highestMargin
        state.parameters.absentAfter = Self.longSilence
        state.completeWork { _ in true }
        state.nodes[lost]?.absent = true
        // A device that has just come back fences its apps in a moment.
        state.nodes[lost]?.isFenced = true
        state.nodes[lost]?.seenAt -= Self.longSilence
        var idleBlocks = 0
        state.advance(by: 0, plan: Plan())
        for _ in 0..<Self.forecastBlocks where idleBlocks < 2 {
            let plan = state.nextPlan ?? Plan()
            idleBlocks = plan.isEmpty ? idleBlocks + 1 : 0
            state.advance(by: plan.isEmpty ? Self.forecastInterval : 0, plan: plan)
            state.completeWork { $0.stoppingNode != lost }
        }
        return state
    }

    private func fate(of app: AppRecord, _ after: SiteState) -> FailureForecast.App {
        let later = after.apps[app.name] ?? app
        if later.isRunning, let node = later.node.map({ name(of: $0) }) {
            // The other strategies start an app on its standby also if it doesn't fit.
            if !plansByNeed, let target = NeedTable(after, only: later.node).nodes.first, target.room < -target.reserve
            {
                let text = "starts on \(node), whose memory is not enough for all its apps then"
                return FailureForecast.App(name: app.name, outcome: .findsNoRoom, node: node, text: text)
            }
            let text = "starts on \(node), \(loss(ofFailover: app))"
            return FailureForecast.App(name: app.name, outcome: .failsOver, node: node, text: text)
        }
        if let reason = after.shortage(for: later)?.reason ?? after.reason(ofPreemption: later) {
            return FailureForecast.App(name: app.name, outcome: .findsNoRoom, text: "finds no room: \(reason)")
        }
        let obstacle = after.unplaceableReason(later)
        guard let reason = obstacle ?? (later.isWaiting ? later.reason : nil) else {
            return FailureForecast.App(name: app.name, outcome: .findsNoRoom, text: "finds no device that can take it")
        }
        return FailureForecast.App(name: app.name, outcome: .waits, text: "stays down: \(reason)")
    }

    private func loss(ofFailover app: AppRecord) -> String {
        if app.currentStandby != nil {
            return unheldSocket(onDataOf: app).map { "and may lack writes through \($0)" }
                ?? "with all confirmed writes"
        }
        if let copy = group(of: app).compactMap(usableCopy).first {
            return "from a snapshot that is \(Self.words(time - copy.time)) old"
        }
        return localRecords(of: app).isEmpty ? "in a new container" : "without its data"
    }

    /// Of jobs, and of apps that are stopped or removed. Where they fit is decided only when they start.
    private func fates(ofRestingDataOn lost: NodeID) -> [FailureForecast.App] {
        let resting = (apps.ascending + removedApps.ascending).filter { app in
            app.rests && app.specification.options.global == nil && app.specification.recovery != .fresh
                && localRecords(of: app).contains { $0.node == lost }
        }
        return resting.sorted { $0.name < $1.name }.map { app in
            let usable = usableCopy(of: app)
            guard let copy = usable ?? app.copies.first(where: { nodes[$0.node] != nil }) else {
                let text = "doesn't run now, and has no standby"
                return FailureForecast.App(name: app.name, outcome: .waits, text: text)
            }
            let standby = name(of: copy.node)
            let snapshot = "\(standby) has a snapshot of its data that is \(Self.words(time - copy.time)) old"
            guard usable != nil else {
                let text = "doesn't run now, and would wait for \(name(of: lost)). \(snapshot)"
                return FailureForecast.App(name: app.name, outcome: .waits, text: text)
            }
            let text = "doesn't run now. \(snapshot)"
            return FailureForecast.App(name: app.name, outcome: .failsOver, node: standby, text: text)
        }
    }

    private func fate(ofBystander app: AppRecord, _ after: SiteState) -> FailureForecast.App? {
        guard let later = after.apps[app.name] else { return nil }
        if let claimant = later.preemptedBy {
            return FailureForecast.App(name: app.name, outcome: .isPreempted, text: "is stopped for \(claimant)")
        }
        guard later.node != app.node, let node = later.node.map({ name(of: $0) }) else { return nil }
        return FailureForecast.App(name: app.name, outcome: .movesAside, node: node, text: "moves aside to \(node)")
    }

    // MARK: Blocks without devices

    /// Applies a block that nobody has signed.
    package mutating func advance(by milliseconds: Int64, plan: Plan, reports: [(NodeID, Report)] = []) {
        var transition = StateTransition(self, height: height + 1, time: time + milliseconds)
        transition.apply(plan)
        for (node, report) in reports { try? transition.apply(report, sender: node, sequence: height + 1) }
        self = transition.finish()
    }

    /// Applies the receipts with which devices would confirm the starts, moves and stops of some apps.
    package mutating func completeWork(where isDone: (AppRecord) -> Bool) {
        let busy = apps.values.filter { $0.phase == .placed || $0.move != nil || $0.isStopping }
        for app in busy.sorted(by: { $0.name < $1.name }) where isDone(app) {
            guard let node = app.move?.to ?? app.node ?? app.stoppingNode else { continue }
            let incarnation = app.move?.incarnation ?? app.incarnation
            let receipt = Receipt(
                app: app.name, incarnation: incarnation, outcome: app.isStopping ? .completed : .running)
            // The receipt of one app of a group stands for the others.
            try? apply(receipt, from: node, at: time)
        }
    }
}

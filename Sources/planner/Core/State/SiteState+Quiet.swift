import Contracts

/// A quiet site commits a block when it has something to decide: see docs/internals/quiet.md.
///
/// Its devices report only news. So the newest report of a node holds until a neighbour calls that node.
extension SiteState {
    /// Scores that differ by more than this from the chain's are a reason for a block, in parts per million.
    private static let tolerance = Score(cpu: 50_000, ram: 25_000, disk: 100_000, network: 100_000)
    /// Milliseconds for which migrator needs a lease after an app has lost its memory, to know that the chain has noted it.
    private static let lossTime: Int64 = 30_000
    /// A change of parameters that is so many blocks away doesn't wait for a block a minute.
    private static let nearSchedule: UInt64 = 100

    var noticeTime: Int64 { QuietSite.noticeTime(absentAfter: parameters.absentAfter) }

    /// Bytes by which an app's memory may differ from that in its node's newest report.
    func unreportedMemory(by load: LoadMatrix) -> Int64 {
        Int64(load.capacity.ramBytes) / 1_000_000 * Int64(Self.tolerance.ram ?? 0)
    }

    /// Milliseconds after which a node reports without news. The site gets about as many such reports at any size. The clocks of a few
    /// voters tell the time of day, so their reports must be young.
    func reportInterval(of node: NodeID) -> Int64 {
        let interval = parameters.quietInterval ?? 0
        return quorum.members <= QuietSite.meshLimit && isVoter(node) ? interval : interval * Int64(members.count) / 4
    }

    // MARK: Blocks

    /// At the start of a block: each node that isn't called counts as if it had sent its newest report again with each idle interval.
    ///
    /// - Parameter before: block time of the parent.
    mutating func repeatReports(since before: Int64) {
        // Its neighbours would have noticed an earlier end.
        let seenAt = time - noticeTime
        let times = Int(min(64, time / parameters.idleInterval - before / parameters.idleInterval))
        for id in memberIDs {
            guard var record = nodes[id], !record.absent, record.call == nil else { continue }
            if record.reportedAt == 0 { record.reportedAt = record.seenAt }
            record.seenAt = max(record.seenAt, seenAt)
            // All its neighbours may lie.
            if time - record.reportedAt > 3 * reportInterval(of: id) { record.call = .silence }
            if let load = record.report?.load {
                record.repeatBase(Resources(load) { apps[$0] != nil }, times: times)
                for score in load.apps { repeatScore(score, of: id, times: times, seenAt: seenAt) }
            }
            nodes[id] = record
        }
    }

    private mutating func repeatScore(_ score: AppScore, of node: NodeID, times: Int, seenAt: Int64) {
        guard var app = apps[score.app], app.isCurrent(on: node, as: score.incarnation) else { return }
        app.seenAt = max(app.seenAt, seenAt)
        if let demand = app.demand { for _ in 0..<times { app.steadyDemand = app.steadyDemand?.approaching(demand) } }
        apps[score.app] = app
    }

    /// - Throws: ``Refusal`` if the call would change nothing.
    func check(_ call: Call) throws(Refusal) {
        guard parameters.isQuiet, let record = nodes[call.node], !record.absent,
            record.call.map({ $0 < call.cause }) ?? true
        else { throw Refusal(.replayedMessage, "\(name(of: call.node)) needs no call") }
    }

    // MARK: Reasons for a block

    /// The present nodes whose reports the next blocks need: as an answer to a call, or for a lease.
    var awaitedNodes: Set<NodeID> {
        var awaited = Set(nodes.lazy.filter { $0.value.call != nil || $0.value.reportSequence == nil }.map(\.key))
        for app in apps.values where app.phase.isPlaced && needsReports(app) {
            awaited.formUnion([app.node, app.move?.to].compactMap(\.self))
        }
        return awaited.filter { nodes[$0]?.absent == false }
    }

    private func needsReports(_ app: AppRecord) -> Bool {
        guard app.phase == .running, app.specification.isolated == .run else { return true }
        if let loss = app.memoryLoss, time - loss.time < Self.lossTime { return true }
        // Only fresh reports may show that an app is gone.
        guard app.condition?.isCrash != true, let scores = app.node.flatMap({ nodes[$0] })?.report?.load.apps else {
            return false
        }
        return scores.count < LoadMatrix.appLimit && !scores.contains { $0.app == app.name }
    }

    /// Whether the next block can wait for the quiet interval, unless something happens.
    public var isAtRest: Bool {
        guard parameters.isQuiet, height > 0, scheduled.map({ $0.height > height + Self.nearSchedule }) ?? true
        else { return false }
        return awaitedNodes.isEmpty
    }

    /// What a report would tell the chain; nil if no plan would differ by it.
    func news(in report: Report, sequence: UInt64, of node: NodeID) -> Report.News? {
        guard let record = nodes[node], record.reportSequence.map({ $0 < sequence }) ?? true else { return nil }
        guard !record.absent, let known = record.report else { return .facts }
        return report.news(after: known, tolerance: Self.tolerance)
    }

    /// Whether an empty block with this time would decide something, or lead to a plan or an alert. It tries the block, so no list of all
    /// deadlines is needed.
    func hasDecision(at time: Int64) -> Bool {
        var transition = StateTransition(self, height: height + 1, time: time)
        let after = transition.finish()
        return after.withoutFigures != withoutFigures || after.nextPlan?.isEmpty == false
            || after.problems.map(\.id) != problems.map(\.id)
    }

    /// Without what each block changes.
    private var withoutFigures: SiteState {
        var rest = self
        (rest.height, rest.time, rest.care.minute) = (0, 0, 0)
        rest.nodes = nodes.mapValues(\.withoutFigures)
        for var app in apps.values {
            (app.seenAt, app.steadyDemand, app.copyOverdueAt) = (0, nil, app.copyOverdueAt.map { _ in 0 })
            app.earlierDemand = nil
            app.need = nil
            rest.apps[app.name] = app
        }
        return rest
    }

    // MARK: For gossip and for people

    /// What gossip of `here` must know; nil unless the site is quiet.
    ///
    /// - Parameter plan: that of the next block. With it the nodes in it get their leases.
    func quietSite(for here: NodeID, _ plan: Plan) -> QuietSite? {
        guard parameters.isQuiet else { return nil }
        let isPlanned = plan.assignments.contains { $0.node == here } || plan.moves.contains { $0.from == here }
        let isAwaited = isPlanned || nodes[here]?.absent == true || awaitedNodes.contains(here)
        let devices = members.map { member in
            let record = nodes[member.id]
            return QuietSite.Device(
                id: member.id, address: record?.report?.gossipAddress, isVoter: isVoter(member.id), call: record?.call,
                isAbsent: record?.absent ?? false)
        }
        var site = QuietSite(
            devices: devices, absentAfter: parameters.absentAfter,
            reportInterval: isAwaited ? 0 : reportInterval(of: here))
        site.lease = leaseTerms(of: here)
        return site
    }

    /// Whether two members certainly get each other's statuses.
    func areLinked(_ one: NodeID, _ other: NodeID) -> Bool {
        !parameters.isQuiet || members.count <= QuietSite.meshLimit || isVoter(one) && isVoter(other)
    }

    /// This state with a later time and the figures of newer reports. It is for people: no plan may depend on it.
    func shown(at time: Int64, with reports: [NodeID: TransactionPool.PooledReport]) -> SiteState {
        var shown = self
        shown.time = time
        for (node, pooled) in reports where nodes[node]?.reportSequence.map({ $0 < pooled.message.sequence }) == true {
            let load = pooled.report.load
            shown.nodes[node]?.show(load)
            for score in load.apps
            where score.score.cpu != nil && apps[score.app]?.isCurrent(on: node, as: score.incarnation) == true {
                shown.apps[score.app]?.demand = Resources(score.score, of: load.capacity)
            }
        }
        return shown
    }
}

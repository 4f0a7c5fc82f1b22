public import Contracts

/// Read-only queries for the code in `Shell`.
extension PlannerMachine {
    public var foundingStatus: FoundingStatus { founding.status }

    /// The chain's state; nil before the site is founded.
    public var state: SiteState? { chain?.state }

    /// The state as people see it. In a quiet site it has the present time, and the figures of reports that no block has yet.
    public var shownState: SiteState? {
        guard let state, state.parameters.isQuiet, state.height > 0 else { return state }
        let time = agreement.blockTime(after: state, at: now, wallTime: wallTime)
        return state.shown(at: time, with: requests.pool.reports)
    }

    /// See ``AgreementStatus/overdueMilliseconds``.
    var overdueTime: Int64? {
        guard state?.parameters.isQuiet == true, stopped == nil else { return nil }
        return agreement.startedAt.map { now - $0 } ?? 0
    }

    /// This node, and the members that answer. In a quiet site a node that doesn't get their statuses relies on their neighbours.
    var answering: Set<NodeID> {
        var nodes = Set([configuration.here] + sync.peers.active(at: now).keys)
        guard let state, state.parameters.isQuiet else { return nodes }
        let (called, lifetime) = (requests.pool.calledNodes, statuses.lifetime(at: now))
        for (node, record) in state.nodes where !record.absent && record.call == nil && !called.contains(node) {
            let isHeard = sync.peers[node].map { now - $0.at <= lifetime } ?? false
            if isHeard || !state.areLinked(configuration.here, node) { nodes.insert(node) }
        }
        return nodes
    }

    /// Whether a quorum answers, and nothing suggests that one of them has a block that this node lacks.
    public var isUpToDate: Bool {
        guard let state, !statuses.isInDoubt(at: now) else { return false }
        let answering = answering
        return sync.peers.ahead(of: state.height, at: now).isEmpty
            && state.voters.count { answering.contains($0.id) } >= state.quorum.votes
    }

    /// The genesis of a site that is founded.
    public var genesis: Genesis? { chain?.genesis }

    /// The last committed height; 0 before the first block.
    public var height: UInt64 { state?.height ?? 0 }

    /// The last committed block's ID; zero before the first.
    public var head: Digest { state?.head ?? .zero }

    public var members: [Member] { state?.members ?? [] }

    /// How many transactions wait for a block.
    public var pooled: Int { requests.pool.entries.count }

    /// The placement that was reported last.
    public var placement: Placement? { placements.placement }

    /// Why this node, which is invited, is no member yet; nil for any other.
    public var joiningStatus: String? { Joining(configuration)?.status(state, sync.peers, at: now) }

    /// What the operator must do about another recovery of this chain; nil if there is none.
    public var competingRecoveryWarning: String? { stopped == nil ? recoveries.warning(at: now) : nil }

    public var agreementStatus: AgreementStatus? {
        guard let state, let running = agreement.agreement else { return nil }
        return AgreementStatus(
            height: running.height, round: running.round, step: "\(running.step)",
            leader: agreement.leadership?.leader, term: agreement.leadership?.term, quorum: state.quorum.votes,
            heard: answering.sorted(), pendingReason: pendingReason, overdueMilliseconds: overdueTime)
    }

    /// Why the next block isn't decided yet, as far as this node sees.
    var pendingReason: String {
        guard let state, let running = agreement.agreement else { return founding.status.pendingReason ?? "" }
        let answering = answering
        let silent = state.voters.filter { !answering.contains($0.id) }.map(\.name)
        let present = state.quorum.members - silent.count
        let place = "height \(running.height), round \(running.round)"
        if present < state.quorum.votes {
            return
                "\(place): no quorum, \(state.quorum.votes) of \(state.quorum.members) nodes must answer and nothing "
                + "is heard from \(silent.joined(separator: ", "))"
        }
        return "\(place) is not decided" + (silent.isEmpty ? "" : "; silent: \(silent.joined(separator: ", "))")
    }

    /// In ascending order of name.
    public var appStatuses: [AppStatus] { shownState?.appStatuses ?? [] }

    /// In ascending order of key.
    public var nodeStatuses: [NodeStatus] { shownState?.nodeStatuses(reachable: answering) ?? [] }

    /// Drafts a recovery of the chain without some members, for the operator to sign.
    ///
    /// - Parameters:
    ///   - lost: names of members.
    ///   - rule: nil for the usual one of so many members.
    ///   - force: also without members that answer, and with a quorum if that decides nothing.
    /// - Throws: `Problem` with why that isn't possible now, and what to do instead.
    public func recoveryDraft(without lost: [String], rule: QuorumRule?, force: Bool) throws(Problem) -> Genesis {
        if let stopped { throw Problem(503, "stopped", stopped) }
        guard let chain else { throw Problem(503, "not-founded", "the cluster is not founded: there is no chain yet") }
        let draft = RecoveryDraft(
            chain: chain, here: configuration.here, peers: sync.peers, answering: answering,
            competing: recoveries.competing,
            idleTime: overdueTime ?? now - (sync.committedAt ?? recoveries.startedAt), now: now)
        return try draft.genesis(without: lost, rule: rule, force: force)
    }
}

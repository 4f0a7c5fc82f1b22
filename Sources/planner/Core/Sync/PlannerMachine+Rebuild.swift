public import Contracts

/// A planner whose files have lost blocks that this device has voted after gets them again from the others.
///
/// Until then its state is outdated. So it tells nobody of it: migrator could start an app that runs elsewhere, and
/// gossip would refuse the members that have joined since. It starts again when it has caught up.
extension PlannerMachine {
    /// Whether the chain here has all that gossip's history says it must have.
    public func hasChain(of history: VotingHistory) -> Bool {
        guard !history.isPending else { return false }
        guard let name = history.chain else { return true }
        guard let chain, let place = chain.founding.names.firstIndex(of: name) else { return false }
        let state = chain.state
        guard state.genesis == name else { return !chain.founding.names[..<place].contains(state.genesis) }
        return state.height >= history.height
    }

    /// Outside the committee a member signs for blocks that aren't durable here yet, so each power cut may lose some.
    var mustRebuild: Bool {
        guard let history = configuration.history, stopped == nil, !hasChain(of: history) else { return false }
        guard let state, state.genesis == history.chain, !history.isPending else { return true }
        return state.nodes[configuration.here] == nil || state.isVoter(configuration.here)
    }

    /// Whether gossip knows better than ``access`` which devices may connect.
    public var withholdsAccess: Bool { isRebuilding && configuration.history?.chain != nil }

    /// What the rebuild waits for, and what helps if that never comes; nil if there is none.
    public var rebuildStatus: String? {
        guard isRebuilding, let history = configuration.history else { return nil }
        if history.isPending { return "planner waits until gossip has rebuilt its records" }
        let loss = "this device has lost its chain from block \(height + 1) on"
        guard sync.peers.active(at: now).isEmpty else { return "\(loss), and gets it from the others" }
        let compose = "sudo docker compose -f /etc/poise/device.yaml"
        return
            "\(loss), and starts no app until another device has sent it: switch one on. If the cluster has no other, "
            + "create the cluster again, and `poise up` finds the volumes of its apps: "
            + "\(compose) down --volumes && \(compose) up -d"
    }

    /// Asks a member for the founding record.
    mutating func requestLostChain() {
        guard let name = configuration.history?.chain else { return }
        let status = ChainStatus(
            genesis: name, height: 0, head: .zero, round: 0, asks: sync.memberToAsk(at: now), wantsAnswers: true)
        perform([.publish(.status, status.encoded)])
    }

    /// The founding record of the lost chain, if `bytes` are it.
    func lostFounding(in bytes: [UInt8]) -> FoundingRecord? {
        guard let name = configuration.history?.chain, let record = try? FoundingRecord(encoded: bytes),
            record.isComplete, record.names.contains(name)
        else { return nil }
        return record
    }
}

extension Agreement {
    /// Goes on after votes of this height that gossip has signed, and that the stored record lacks.
    ///
    /// The lock is lost with the record. A precommit for a block tells it. After one for no block the node may be
    /// locked on any block of an earlier round, so it prevotes none without a newer polka. If each block needs all
    /// votes, no other can be decided beside one that a member has committed, and a lock could only stop the site.
    mutating func recall(_ signed: [Vote]) {
        let lost = signed.filter { vote in
            let own = ownVotes[Ballot(round: vote.round, step: vote.step)]
            return vote.genesis == genesis && vote.height == height && own.map { $0.block != vote.block } ?? true
        }
        for vote in lost where isMember {
            ownVotes[Ballot(round: vote.round, step: vote.step)] = OwnVote(block: vote.block, signature: nil)
            let reached: Step = vote.step == .prevote ? .prevote : .precommit
            if (vote.round, reached) > (round, step) { (round, step) = (vote.round, reached) }
            guard vote.step == .precommit, quorum.votes < quorum.members else { continue }
            let polka = vote.block.map { Polka(round: vote.round, block: $0) }
            let lock = polka ?? (vote.round > 0 ? Polka(round: vote.round - 1, block: .zero) : nil)
            if let lock, locked.map({ $0.round < lock.round }) ?? true { locked = lock }
        }
    }
}

import Contracts

/// Checks whether the operator may now recover the chain without some members, and drafts the genesis to sign.
struct RecoveryDraft {
    /// Milliseconds without a block after which even a present quorum may be overruled.
    private static let standstillTime: Int64 = 30_000

    let chain: Chain
    let here: NodeID
    let peers: Peers
    let answering: Set<NodeID>
    let competing: CompetingRecovery?
    /// Milliseconds since the last block, or since the start.
    let idleTime: Int64
    let now: Int64

    private var state: SiteState { chain.state }

    /// - Parameters:
    ///   - lost: names of members.
    ///   - rule: nil for the usual one of so many members.
    ///   - force: also without members that answer, and with a quorum if that decides nothing.
    /// - Throws: `Problem` with what to do instead.
    func genesis(without lost: [String], rule: QuorumRule?, force: Bool) throws(Problem) -> Genesis {
        try checkNames(lost)
        let survivors = state.members.filter { !lost.contains($0.name) }
        guard survivors.contains(where: { $0.id == here }) else {
            let reason = state.nodes[here] == nil ? "this device is no member" : "this device itself is named as lost"
            throw Problem(409, "not-among-them", "\(reason): ask one that remains")
        }
        let active = peers.active(at: now)
        if !force { try checkSilence(of: lost) }
        try checkStandstill(active, enoughAfter: force ? Self.standstillTime : .max)
        for member in survivors where member.id != here { try checkSurvivor(member) }
        var parameters = state.parameters
        parameters.quorum = rule ?? .standard(members: survivors.count)
        return Genesis(
            site: chain.genesis.site, operatorKey: state.operatorKey, parameters: parameters, network: state.network,
            members: survivors, predecessor: state.predecessor)
    }

    private func checkNames(_ lost: [String]) throws(Problem) {
        let names = state.members.map(\.name)
        guard let unknown = lost.first(where: { !names.contains($0) }) else { return }
        let former = [chain.genesis] + chain.founding.recoveries.map(\.genesis)
        let wasMember = former.contains { $0.members.contains { $0.name == unknown } }
        throw Problem(
            404, "unknown-node",
            "no member is named \"\(unknown.prefix(80))\"\(wasMember ? " any more" : ""): there are "
                + names.sorted().joined(separator: ", "))
    }

    private func checkSilence(of lost: [String]) throws(Problem) {
        for member in state.members where lost.contains(member.name) {
            if answering.contains(member.id) {
                throw Problem(
                    409, "not-lost", "\(member.name) answers, so it is not lost. To remove it anyway, use --force")
            }
            if let competing, competing.isFollowed(by: member.id, at: now) {
                throw Problem(
                    409, "not-lost",
                    "\(member.name) answers, so it is not lost: it follows \(competing). One of the two has to come back: "
                        + "\(PlannerMachine.rejoinInstructions). To remove \(member.name) anyway, use --force")
            }
        }
    }

    /// No quorum may be able to decide the next block meanwhile: its members would have to stop.
    ///
    /// - Parameter time: milliseconds without a block after which a quorum doesn't count.
    private func checkStandstill(_ active: [NodeID: Peers.Peer], enoughAfter time: Int64) throws(Problem) {
        // More than one must be ahead: a single liar must not prevent the recovery.
        let ahead = state.members.filter { (active[$0.id]?.height ?? 0) > state.height }
        guard ahead.count < state.quorum.oneHonest else {
            throw Problem(
                409, "behind",
                "\(ahead.map(\.name).joined(separator: ", ")) have blocks after \(state.height), where this "
                    + "device is: wait until it has them, or ask one of those")
        }
        let present = state.voterIDs.count(where: answering.contains)
        guard present >= state.quorum.votes, idleTime < time else { return }
        throw Problem(
            409, "quorum-there",
            "\(present) of \(state.quorum.members) members answer and the quorum is \(state.quorum.votes): no "
                + "recovery is needed. To remove a device: poise dismiss")
    }

    private func checkSurvivor(_ member: Member) throws(Problem) {
        guard answering.contains(member.id) else {
            throw Problem(
                409, "survivor-silent",
                "\(member.name) doesn't answer, but would have to agree: start it, or name it as lost too")
        }
        // In a large quiet site only neighbours tell where they are.
        guard let peer = peers.active(at: now)[member.id] else { return }
        guard peer.height == state.height, peer.head == state.head else {
            throw Problem(
                409, "survivor-elsewhere",
                "\(member.name) is at block \(peer.height) (\(peer.head.short)), this device at \(state.height) "
                    + "(\(state.head.short)): wait some seconds until both have the same blocks")
        }
    }
}

public import Contracts
import Identity

/// In a site with more members than ``SiteParameters/voters`` a committee decides the blocks. The others check each block, and don't vote.
extension SiteState {
    /// Milliseconds of block time after which an absent voter is replaced. A restart takes less.
    private static let replacementTime: Int64 = 60_000

    public func isVoter(_ node: NodeID) -> Bool { committee.isEmpty ? nodes[node] != nil : committee.contains(node) }

    /// Who decides the next block, in ascending order.
    public var voterIDs: [NodeID] { committee.isEmpty ? memberIDs : committee }
    public var voters: [Member] { committee.isEmpty ? members : committee.compactMap(member) }

    /// What a header says of the members and the voters after its block.
    public var membersHash: Digest { .members(members, committee: committee) }

    /// At the end of each block: fills the free seats, and replaces one absent voter.
    mutating func settleCommittee() {
        let before = committee
        committee = nextCommittee
        if committee != before { membersSince = height }
    }

    private var nextCommittee: [NodeID] {
        guard let size = parameters.voters, members.count > size else { return [] }
        var seats = Array(committee.filter { nodes[$0] != nil }.drawn(by: seed).prefix(size))
        let away = seats.first { nodes[$0].map { $0.absent && time - $0.seenAt >= Self.replacementTime } == true }
        guard seats.count < size || away != nil else { return seats.sorted() }
        let candidates = candidates(besides: seats)
        if seats.count == size, candidates.first.map(mayVote) == true { seats.removeAll { $0 == away } }
        return (seats + candidates.prefix(size - seats.count)).sorted()
    }

    private func mayVote(_ node: NodeID) -> Bool {
        nodes[node].map { !$0.isSilent && $0.call == nil && $0.leaveDeadline == nil && $0.phase == .running } ?? false
    }

    /// The other members in the order in which they get seats: first the older half of those that are there. So devices that were invited
    /// lately can't take the committee over.
    private func candidates(besides seats: [NodeID]) -> [NodeID] {
        let others = memberIDs.filter { !seats.contains($0) }.drawn(by: seed)
        let there = others.filter(mayVote)
        let heights = there.compactMap { nodes[$0]?.since }.sorted()
        func isOld(_ node: NodeID) -> Bool { nodes[node]?.since ?? .max <= heights[(heights.count - 1) / 2] }
        return there.filter(isOld) + there.filter { !isOld($0) } + others.filter { !mayVote($0) }
    }
}

extension Genesis {
    /// The first committee of a chain, or after a recovery; empty if all members vote.
    public var committee: [NodeID] {
        guard let size = parameters.voters, members.count > size else { return [] }
        return members.map(\.id).drawn(by: ChainSeed.initial(genesis: hash)).prefix(size).sorted()
    }
}

extension [NodeID] {
    /// In an order that nobody can know before the seed.
    fileprivate func drawn(by seed: Digest) -> [NodeID] {
        map { (lot: Digest(of: seed.bytes + $0.bytes, domain: "poise/committee/1"), node: $0) }
            .sorted { $0.lot < $1.lot }.map(\.node)
    }
}

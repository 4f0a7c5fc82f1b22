import Contracts

/// What the liars of a site share: the messages that they have received, and their plan for each round.
final class LiarGroup {
    struct Offer {
        var proposer: NodeID
        var block: Digest
    }

    private(set) var liars: [Liar] = []
    /// The block that each honest device, by number, shall commit.
    private(set) var targets: [Slot: [Int: Digest]] = [:]
    private(set) var offers: [Slot: [Offer]] = [:]
    /// Prevotes of honest members; the inner nil is a vote for no block.
    private var prevotes: [Slot: [NodeID: Digest?]] = [:]
    /// Rounds in which the liars have hidden a lock.
    private var usedSlots: Set<Slot> = []

    func add(_ liar: Liar) { liars.append(liar) }

    func contains(_ node: NodeID) -> Bool { liars.contains { $0.device.id == node } }

    /// All liars vote for these blocks, each towards the devices that shall commit it.
    func setTargets(_ blocks: [Int: Digest], in slot: Slot) {
        targets[slot] = blocks
        for liar in liars { liar.vote(for: blocks, in: slot) }
    }

    /// - Returns: whether the block is new to the group.
    func receive(_ proposal: Proposal, from proposer: NodeID) -> Bool {
        let slot = Slot(height: proposal.height, round: proposal.round)
        guard offers[slot]?.contains(where: { $0.block == proposal.block }) != true else { return false }
        offers[slot, default: []].append(Offer(proposer: proposer, block: proposal.block))
        return true
    }

    func receive(_ vote: SignedVote) {
        guard vote.vote.step == .prevote, !contains(vote.voter) else { return }
        prevotes[Slot(height: vote.vote.height, round: vote.vote.round), default: [:]][vote.voter] = vote.vote.block
    }

    /// A block that gets a quorum of prevotes only by the liars' votes, once all honest members have prevoted. Each round is used
    /// once.
    func blockToLock(in slot: Slot, honestMembers: Int, quorum: Int) -> Digest? {
        guard !usedSlots.contains(slot), let votes = prevotes[slot], votes.count == honestMembers else { return nil }
        var counts: [Digest: Int] = [:]
        for case let block? in votes.values { counts[block, default: 0] += 1 }
        guard let most = counts.max(by: { ($0.value, $1.key) < ($1.value, $0.key) }), most.value < quorum,
            most.value + liars.count >= quorum
        else { return nil }
        usedSlots.insert(slot)
        return most.key
    }
}

import Contracts

/// One round of one height.
struct Slot: Hashable, Comparable, CustomStringConvertible {
    var height: UInt64
    var round: UInt32

    var description: String { "height \(height), round \(round)" }

    static func < (a: Self, b: Self) -> Bool { (a.height, a.round) < (b.height, b.round) }
}

/// All votes and proposals that honest devices have signed, sent or not.
struct SignedVotes {
    private struct Key: Hashable {
        var device: Int
        var ballot: Ballot
        /// nil for a proposal.
        var step: VoteStep?
    }

    /// A round of one chain. The operator can recover a chain under another name.
    private struct Ballot: Hashable {
        var chain: Digest
        var slot: Slot
    }

    /// How many votes decide, by height.
    private var quorums: [UInt64: Int]
    private let liars: Int
    private var blocks: [Key: Digest?] = [:]
    /// The last block that each device has precommitted.
    private var locks: [Int: (ballot: Ballot, block: Digest)] = [:]
    /// How many honest devices have prevoted each block.
    private var prevotes: [Ballot: [Digest: Int]] = [:]

    /// - Parameter quorum: for the first block.
    init(quorum: Int, liars: Int) {
        quorums = [1: quorum]
        self.liars = liars
    }

    mutating func setQuorum(_ quorum: Int, at height: UInt64) { quorums[height] = quorum }

    /// - Returns: the rules that the device breaks by this signature.
    mutating func add(_ request: SigningRequest, by device: Int) -> [String] {
        let bytes = request.bytes.bytes
        switch request.purpose {
        case .vote:
            guard let vote = try? Vote(encoded: bytes) else { return [] }
            let ballot = Ballot(chain: vote.genesis, slot: Slot(height: vote.height, round: vote.round))
            let key = Key(device: device, ballot: ballot, step: vote.step)
            let isRepeated = blocks[key] != nil
            let violations = add(vote.block, key)
            guard !isRepeated, let block = vote.block else { return violations }
            guard vote.step == .prevote else {
                locks[device] = (ballot, block)
                return violations
            }
            prevotes[ballot, default: [:]][block, default: 0] += 1
            return violations + checkLock(device, ballot, block)
        case .proposal:
            guard let proposal = try? Proposal(encoded: bytes) else { return [] }
            let slot = Slot(height: proposal.height, round: proposal.round)
            return add(
                proposal.block,
                Key(device: device, ballot: Ballot(chain: proposal.genesis, slot: slot), step: nil))
        default: return []
        }
    }

    /// A device signs one value for each step of a round.
    private mutating func add(_ block: Digest?, _ key: Key) -> [String] {
        guard let earlier = blocks.updateValue(block, forKey: key), earlier != block else { return [] }
        let action = key.step.map { "\($0)s" } ?? "proposes"
        return ["\(action) \(earlier?.short ?? "nil") and \(block?.short ?? "nil") in \(key.ballot.slot)"]
    }

    /// After a precommit a device may prevote another block only if a quorum can have prevoted that one since.
    private func checkLock(_ device: Int, _ ballot: Ballot, _ block: Digest) -> [String] {
        let slot = ballot.slot
        guard let lock = locks[device], lock.ballot.chain == ballot.chain, lock.ballot.slot.height == slot.height,
            lock.ballot.slot < slot, lock.block != block
        else { return [] }
        // The lowest quorum where no honest device has committed the block before yet.
        let quorum = quorums[slot.height] ?? quorums.values.min() ?? 0
        let mayUnlock = (lock.ballot.slot.round..<slot.round).contains { round in
            (prevotes[Ballot(chain: ballot.chain, slot: Slot(height: slot.height, round: round))]?[block] ?? 0) + liars
                >= quorum
        }
        if mayUnlock { return [] }
        return ["has precommitted \(lock.block.short) in \(lock.ballot.slot) and prevotes \(block.short) in \(slot)"]
    }
}

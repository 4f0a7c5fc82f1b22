public import Contracts
import Identity
import Machine

/// A device's chain and its members, as planner has told them.
public struct Membership: Sendable {
    let chain: Digest
    let electorate: Electorate

    /// Nil before the site is founded.
    public init?(_ access: SiteAccess) {
        guard let chain = access.genesis else { return nil }
        self.chain = chain
        electorate = access.electorate ?? Electorate(voters: access.members, quorum: access.members.count)
    }
}

/// What a device that has lost its signing ledger or its sequence numbers has heard since its start.
struct Recall: Sendable {
    /// By peer, the height of its newest precommit.
    var heights: [NodeID: UInt64] = [:]
}

// A key whose records are lost signs nothing until the other members have told how far it can have voted.
//
// It has voted at a height only after a quorum had precommitted at the one before. So among a quorum of others, one
// has a precommit that is at most one below its last vote.
extension GossipMachine {
    static let recalling = Problem(
        409, "records-lost", "gossip has lost its record of what it has signed, and asks the other members first")

    public static func canRead(sequences: [UInt8]) -> Bool { (try? SequenceReserve(stored: sequences)) != nil }
    public static func canRead(ledger: [UInt8]) -> Bool { (try? SigningLedger(encoded: ledger)) != nil }
    public static func canRead(keyGuard: [UInt8]) -> Bool { KeyGuard.canRead(keyGuard) }

    var history: VotingHistory {
        let newest = ledger.newest
        return VotingHistory(
            chain: newest?.chain ?? membership?.chain, height: max(newest?.height ?? 0, 1) - 1, votes: ledger.votes,
            isPending: recall != nil)
    }

    mutating func follow(_ new: Membership?, now: Int64) {
        membership = new
        if new == nil { endRecall(abstains: false, now: now) } else { reviewRecall(now: now) }
    }

    /// A peer has told who it is, and which votes of this key it has.
    mutating func noteAnswer(of peer: NodeInfo, now: Int64) {
        // A power cut may take a prevote from the ledger. Planner has it, unless its chain is lost, too.
        if recall == nil, let prevote = ownVotesAtPeers.first(where: { $0.step == .prevote }) { ledger.adopt(prevote) }
        recall?.heights[peer.id] = peer.use?.votedHeight ?? 0
        reviewRecall(now: now)
    }

    /// A peer that had lost its own ledger may have voted since.
    mutating func askAgain(now: Int64) {
        guard let recall else { return }
        for (text, address) in addresses {
            guard case .peer(let id) = address.owner, recall.heights[id] == 0 else { continue }
            addresses[text]?.isInDoubt = true
            addresses[text]?.nextTry = min(address.nextTry, now + Self.conflictInterval)
        }
    }

    private var ownVotesAtPeers: [Vote] { keyGuard.votes(of: key.nodeID).map(\.vote) }

    /// How many more members must answer, and whether they can decide a block without this device.
    private var missingAnswers: (count: Int, isDispensable: Bool)? {
        guard let recall, let electorate = membership?.electorate else { return nil }
        let others = electorate.voters.subtracting([key.nodeID])
        // One that has lost its own ledger proves nothing.
        let informed = Set(recall.heights.filter { $0.value > 0 }.keys)
        // Outside the committee it signs only for blocks that are decided.
        guard electorate.voters.contains(key.nodeID) else { return (informed.isEmpty ? 1 : 0, true) }
        guard others.count >= electorate.quorum else { return (others.subtracting(recall.heights.keys).count, false) }
        return (max(0, electorate.quorum - others.intersection(informed).count), true)
    }

    private mutating func reviewRecall(now: Int64) {
        guard let missing = missingAnswers, missing.count == 0, !isHeld else { return }
        endRecall(abstains: missing.isDispensable, now: now)
    }

    /// - Parameter abstains: whether the others decide the heights at which this key may have voted. If they can't, it
    ///   goes on after the votes that they have shown.
    mutating func endRecall(abstains: Bool, now: Int64) {
        guard let recall = recall.take() else { return }
        let known = ownVotesAtPeers
        let heights = Array(recall.heights.values) + [keyGuard.height(of: key.nodeID), ledger.votedHeight ?? 0]
        let newest = min(heights.max() ?? 0, .max - 1)
        if let chain = membership?.chain { ledger.close(upTo: abstains ? newest + 1 : max(newest, 1) - 1, in: chain) }
        for vote in known { ledger.adopt(vote) }
        sequences.skip(pastHeight: newest + 1)
        reserveSequences(now: now)
        persist(.persistLedger(ledger.encoded, isDurable: true), now: now)
        effects.append(.log(.notice, "the record of what this key has signed is rebuilt, at block \(newest)"))
        report(now: now)
    }

    /// Nil unless the records are lost.
    var recallCheck: HealthCheck? {
        guard recall != nil else { return nil }
        let awaited = missingAnswers.map { $0.count == 1 ? "one more device has" : "\($0.count) more devices have" }
        return HealthCheck(
            .warn,
            "this device has lost its record of what it has signed. It doesn't vote until \(awaited ?? "planner has") "
                + "answered: switch the other devices on. If they are gone for good: sudo poise claim-key")
    }
}

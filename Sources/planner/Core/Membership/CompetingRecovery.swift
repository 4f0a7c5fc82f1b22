import Contracts

/// Another recovery of the same chain, and its followers: the operator has signed two on devices that could not reach each other.
/// Only one chain can remain.
struct CompetingRecovery: Sendable, CustomStringConvertible {
    /// Milliseconds for which a status of a follower counts.
    private static let statusLifetime: Int64 = 10_000
    /// Milliseconds after the last sign of a follower for which the operator is warned.
    private static let warningTime: Int64 = 600_000

    let record: FoundingRecord
    private let recovery: Recovery
    /// The first recovery that only the other chain has, and the first that only this one has.
    private let first: Recovery
    private let own: Recovery
    /// When each follower's last status arrived, monotonic milliseconds, and whether it had a block of its own chain.
    private var followers: [NodeID: (at: Int64, hasBlock: Bool)] = [:]
    private var heardAt: Int64

    /// nil if one chain continues the other.
    init?(_ record: FoundingRecord, besides own: FoundingRecord, at now: Int64) {
        let common = zip(record.recoveries, own.recoveries).prefix { $0 == $1 }.count
        guard common < own.recoveries.count, common < record.recoveries.count, let last = record.recoveries.last else {
            return nil
        }
        self.record = record
        self.own = own.recoveries[common]
        first = record.recoveries[common]
        recovery = last
        heardAt = now
    }

    func hasMember(_ node: NodeID) -> Bool { recovery.genesis.members.contains { $0.id == node } }

    mutating func receive(_ status: ChainStatus, from node: NodeID, at now: Int64) {
        guard status.genesis == recovery.genesis.hash, hasMember(node) else { return }
        followers[node] = (now, status.height > first.predecessor.height)
        heardAt = now
    }

    func isFollowed(by node: NodeID, at now: Int64) -> Bool {
        followers[node].map { now - $0.at <= Self.statusLifetime } ?? false
    }

    /// Whether the operator should still be warned.
    func isRelevant(at now: Int64) -> Bool { now - heardAt <= Self.warningTime }

    /// Whether another list of recoveries replaces this one: one that continues it, or a different one if nobody follows this.
    func isReplaced(by other: FoundingRecord, at now: Int64) -> Bool {
        other.recoveries.starts(with: record.recoveries)
            || (!record.recoveries.starts(with: other.recoveries)
                && !followers.keys.contains { isFollowed(by: $0, at: now) })
    }

    /// Whether its quorum has decided a block since the recovery.
    func isActive(at now: Int64) -> Bool {
        followers.values.count { $0.hasBlock && now - $0.at <= Self.statusLifetime } >= recovery.genesis.quorum.votes
    }

    /// The block after which this node's own chain differs.
    var ownHeight: UInt64 { own.predecessor.height }

    /// Whether the other chain remains if both are active: the one with more members at its first recovery, else the one with the later
    /// block, else the one with the lower hash. All nodes find the same.
    var wins: Bool {
        let (a, b) = (first, own)
        if a.genesis.members.count != b.genesis.members.count {
            return a.genesis.members.count > b.genesis.members.count
        }
        if a.predecessor.height != b.predecessor.height { return a.predecessor.height > b.predecessor.height }
        return a.genesis.hash < b.genesis.hash
    }

    var description: String {
        let names = recovery.genesis.members.map(\.name).joined(separator: ", ")
        return "another recovery by the operator, after block \(recovery.predecessor.height) with \(names), as "
            + recovery.genesis.hash.short
    }
}

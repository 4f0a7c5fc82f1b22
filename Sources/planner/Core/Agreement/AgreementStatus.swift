public import Contracts

/// Where agreement on the next height stands.
public struct AgreementStatus: Codable, Hashable, Sendable {
    public var height: UInt64
    public var round: UInt32
    /// `waiting`, `propose`, `prevote` or `precommit`.
    public var step: String
    /// The elected leader and its term.
    public var leader: NodeID?
    public var term: UInt64?
    /// Votes that decide.
    public var quorum: Int
    /// The members that answer, as far as this node knows, and this node.
    public var heard: [NodeID]
    /// Why this height isn't decided yet.
    public var pendingReason: String
    /// In a quiet site: milliseconds for which a block has been due; 0 if none is.
    public var overdueMilliseconds: Int64?
}

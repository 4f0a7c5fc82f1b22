/// What gossip knows of this device's part in the chain: a part of `GET /node`. By it planner notices that its own
/// files have lost something.
public struct VotingHistory: Codable, Hashable, Sendable {
    /// The chain that the device belongs to; nil if it has none yet.
    public var chain: Digest?
    /// That chain has at least so many blocks.
    public var height: UInt64
    /// The key's newest prevote and precommit, each an encoded ``Vote``.
    public var votes: [Base64Bytes]
    /// Whether gossip has lost its own records, and still asks the other members. Then the rest says too little.
    public var isPending: Bool

    public init(chain: Digest?, height: UInt64, votes: [Vote], isPending: Bool = false) {
        self.chain = chain
        self.height = height
        self.votes = votes.map { Base64Bytes($0.encoded) }
        self.isPending = isPending
    }
}

/// Who decides the next block: a part of ``SiteAccess``.
public struct Electorate: Codable, Hashable, Sendable {
    public var voters: Set<NodeID>
    /// So many of their votes decide.
    public var quorum: Int

    public init(voters: Set<NodeID>, quorum: Int) {
        self.voters = voters
        self.quorum = quorum
    }
}

import Contracts

/// A recovery in the chain: the operator removed lost members, and the chain continued with a new genesis.
package struct RecoverySummary: Codable, Hashable, Sendable {
    /// The last block before the recovery, and the hash of the chain's genesis until then.
    package var height: UInt64
    package var head: Digest
    package var predecessor: Digest
    /// The hash of the new genesis, and its members.
    package var genesis: Digest
    package var members: [Member]

    package init(_ recovery: Recovery) {
        height = recovery.predecessor.height
        head = recovery.predecessor.head
        predecessor = recovery.predecessor.genesis
        genesis = recovery.genesis.hash
        members = recovery.genesis.members
    }
}

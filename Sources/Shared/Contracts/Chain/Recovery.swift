// A site whose quorum is lost for good continues under a new genesis, which the operator signs. Each vote contains the hash of the
// genesis, so votes from before the recovery do not count after it, and the reverse.

/// The operator's signed decision that a chain continues with its remaining members.
public struct Recovery: ByteCodable, Hashable {
    /// The new genesis.
    public let genesis: Genesis
    public let predecessor: Predecessor
    /// The operator's signature of ``Genesis/signedBytes``.
    public let signature: Signature
    /// They lead to the key that has signed; empty if that is the key of the genesis. Since format 4.
    public private(set) var endorsements: [KeyEndorsement] = []

    public var signer: PublicKey { endorsements.last?.key ?? genesis.operatorKey }

    /// - Returns: nil if the genesis has no predecessor.
    public init?(genesis: Genesis, signature: Signature, endorsements: [KeyEndorsement] = []) {
        guard let predecessor = genesis.predecessor else { return nil }
        self.endorsements = endorsements
        self.genesis = genesis
        self.predecessor = predecessor
        self.signature = signature
    }

    public func encode(to writer: inout ByteWriter) {
        writer.values(genesis, signature)
        if !endorsements.isEmpty { writer.require(.endorsements) }
        if writer.supports(.endorsements) { writer.list(endorsements) }
    }

    public init(from reader: inout ByteReader) throws {
        genesis = try reader.value()
        signature = try reader.value()
        guard let predecessor = genesis.predecessor else {
            throw ByteCodingError.invalid(what: "a recovery", value: "a genesis without a predecessor")
        }
        self.predecessor = predecessor
        guard reader.supports(.endorsements) else { return }
        endorsements = try reader.list("a recovery's endorsements", limit: KeyEndorsement.limit)
        if !endorsements.isEmpty { reader.require(.endorsements) }
    }
}

/// The end of the chain that a recovery continues. The new chain begins with the state after this block.
public struct Predecessor: FieldCodable, Codable, Hashable {
    public var genesis: Digest
    /// The last block's height and hash, and the root of the state after it.
    public var height: UInt64
    public var head: Digest
    public var stateRoot: Digest

    public init(genesis: Digest, height: UInt64, head: Digest, stateRoot: Digest) {
        self.genesis = genesis
        self.height = height
        self.head = head
        self.stateRoot = stateRoot
    }

    public static let fields = ByteFields(
        Self.init, .value(\.genesis), .value(\.height), .value(\.head), .value(\.stateRoot))
}

/// All recoveries of a chain, oldest first. Gossip verifies them before it signs votes for the newest genesis.
public struct RecoveryHistory: FieldCodable, Hashable {
    /// The domain tag of its encoding.
    public static let domain = "poise/recoveries/1"
    /// Maximum number of recoveries of one chain.
    public static let limit = 64

    public var recoveries: [Recovery]

    public init(_ recoveries: [Recovery]) { self.recoveries = recoveries }

    public static let fields = ByteFields(
        domain: Self.domain, Self.init, .list(\.recoveries, "the recoveries", limit: Self.limit))

    public func validate() throws {
        guard !recoveries.isEmpty else { throw ByteCodingError.invalid(what: "the recoveries", value: "none") }
    }
}

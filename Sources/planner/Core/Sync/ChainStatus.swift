public import Contracts
import Identity

/// Where a node's chain stands: the payload of `status`. See ``StatusSchedule``.
public struct ChainStatus: FieldCodable, Hashable {
    /// Transactions in one status at most.
    public static let pendingLimit = 64

    public var genesis: Digest
    /// The last committed height and block.
    public var height: UInt64
    public var head: Digest
    /// The round of the height after it.
    public var round: UInt32
    /// The node that is asked for the blocks after `height`; nil for none.
    public var asks: NodeID?
    /// The sender's transactions that no block has yet: some nodes may have missed them.
    public var pending: [SignedMessage]
    /// Whether the sender wants statuses in return. Since format 3.
    public var wantsAnswers: Bool

    public init(
        genesis: Digest, height: UInt64, head: Digest, round: UInt32, asks: NodeID? = nil,
        pending: [SignedMessage] = [],
        wantsAnswers: Bool = false
    ) {
        self.genesis = genesis
        self.height = height
        self.head = head
        self.round = round
        self.asks = asks
        self.pending = pending
        self.wantsAnswers = wantsAnswers
    }

    public static let fields = ByteFields(
        domain: "poise/status/1", Self.init, .value(\.genesis), .value(\.height), .value(\.head), .value(\.round),
        .optional(\.asks), .list(\.pending, "a status' transactions", limit: Self.pendingLimit),
        ByteField<Self, Bool>.since(3, .value(\.wantsAnswers), default: false))
}

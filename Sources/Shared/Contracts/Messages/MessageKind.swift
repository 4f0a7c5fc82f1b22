/// The kind of a message's payload. The signature covers the raw value.
public enum MessageKind: UInt8, ByteCodable, Codable, CaseIterable {
    /// A ``Report``.
    case report = 1
    /// The sender leaves the site. The payload is empty.
    case leave = 2
    /// A ``SignedGenesis``.
    case genesis = 3
    /// A message of an election engine.
    case election = 4
    /// The newest block of a node, so that others can send missing blocks.
    case status = 5
    /// A proposal with its block.
    case proposal = 6
    /// A prevote or precommit.
    case vote = 7
    /// Committed blocks with their certificates, for one node that misses them.
    case blocks = 8
    /// A ``Transaction`` for the chain.
    case transaction = 9
    /// A part of a snapshot of the chain's state, or a request for one. It is for one node.
    case snapshot = 10

    /// The name in JSON and in `GET /messages?kinds=`.
    public var name: String {
        // `String(describing:)` would use reflection, several times for each message.
        switch self {
        case .report: "report"
        case .leave: "leave"
        case .genesis: "genesis"
        case .election: "election"
        case .status: "status"
        case .proposal: "proposal"
        case .vote: "vote"
        case .blocks: "blocks"
        case .transaction: "transaction"
        case .snapshot: "snapshot"
        }
    }

    public init?(name: String) {
        guard let kind = Self.allCases.first(where: { $0.name == name }) else { return nil }
        self = kind
    }

    public init(from decoder: any Decoder) throws {
        let container = try decoder.singleValueContainer()
        let name = try container.decode(String.self)
        guard let kind = Self(name: name) else {
            throw DecodingError.dataCorruptedError(
                in: container, debugDescription: "\"\(name)\" is not a kind of message")
        }
        self = kind
    }

    public func encode(to encoder: any Encoder) throws {
        var container = encoder.singleValueContainer()
        try container.encode(name)
    }
}

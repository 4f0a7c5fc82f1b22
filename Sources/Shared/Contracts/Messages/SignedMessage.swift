/// A message with its sender's signature. Nodes send it to each other, and gossip delivers it to consensus and planner.
///
/// The signature covers a domain tag, the site, the kind, the sequence number and the payload. A node's own vote is different:
/// see ``isOwnVote``.
public struct SignedMessage: FieldCodable, Codable, Hashable {
    /// Maximum number of bytes in a payload.
    public static let payloadLimit = 1 << 20

    public var kind: MessageKind
    public var sender: NodeID
    /// Grows for each sender and kind, from 1. A number is never used twice, also not after a restart. 0 for ``isOwnVote``.
    public var sequence: UInt64
    public var payload: Base64Bytes
    public var signature: Signature

    public init(kind: MessageKind, sender: NodeID, sequence: UInt64, payload: [UInt8], signature: Signature) {
        self.kind = kind
        self.sender = sender
        self.sequence = sequence
        self.payload = Base64Bytes(payload)
        self.signature = signature
    }

    /// The bytes that the sender signs.
    public static func signedBytes(site: Digest, kind: MessageKind, sequence: UInt64, payload: [UInt8]) -> [UInt8] {
        var writer = ByteWriter()
        writer.text("poise/message/1")
        writer.values(site, kind, sequence)
        writer.byteString(payload)
        return writer.bytes
    }

    public func signedBytes(site: Digest) -> [UInt8] {
        isOwnVote
            ? payload.bytes : Self.signedBytes(site: site, kind: kind, sequence: sequence, payload: payload.bytes)
    }

    /// A message with the sender's own vote. It needs no other signature than the vote's.
    public init(vote: [UInt8], voter: NodeID, signature: Signature) {
        self.init(kind: .vote, sender: voter, sequence: 0, payload: vote, signature: signature)
    }

    /// Whether the payload is a ``Vote`` of the sender and ``signature`` is the vote's own, so that a certificate can contain it.
    ///
    /// Other messages of kind `vote` contain a ``SignedVote`` of any node. They repeat votes that may have been lost.
    public var isOwnVote: Bool { kind == .vote && sequence == 0 }

    public static let fields = ByteFields(
        Self.init, .value(\.kind), .value(\.sender), .value(\.sequence),
        .bytes(\.payload.bytes, "a payload", limit: Self.payloadLimit), .value(\.signature))
}

/// A message with its position in gossip's feed: one line of `GET /messages`.
public struct FeedMessage: Codable, Hashable, Sendable {
    /// `cursor=` resumes the feed after this line. The format is private to gossip.
    public var cursor: String
    public var message: SignedMessage

    public init(cursor: String, message: SignedMessage) {
        self.cursor = cursor
        self.message = message
    }
}

/// Asks gossip to sign and send a message: the body of `POST /messages`.
public struct PublishRequest: Codable, Hashable, Sendable {
    public var kind: MessageKind
    public var payload: Base64Bytes
    /// The receiver; nil for all nodes.
    public var to: NodeID?
    /// True if, in a quiet site, only the nodes that are connected to this one need it.
    public var isLocal: Bool?

    public init(kind: MessageKind, payload: [UInt8], to: NodeID? = nil, isLocal: Bool = false) {
        self.isLocal = isLocal ? true : nil
        self.kind = kind
        self.payload = Base64Bytes(payload)
        self.to = to
    }
}

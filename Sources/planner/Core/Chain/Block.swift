public import Contracts
import Identity

/// The part of a block that its builder signs and its ID covers.
public struct BlockHeader: FieldCodable, Hashable {
    /// The tag in front of the signed bytes.
    public static let domain = SigningRequest.headerDomain
    /// Bytes in the name of an election engine at most.
    public static let engineLimit = 32

    /// The chain that this block belongs to: the genesis hash.
    public var genesis: Digest
    /// 1 for the first block.
    public var height: UInt64
    public var builder: NodeID
    /// The election engine and term in which the builder led, as far as it knew. Never below the parent's term.
    public var engine: String
    public var term: UInt64
    /// Milliseconds since 1970: the builder's clock, within the bounds of ``BlockTime``.
    public var time: Int64
    /// The ID of the block before, and its builder's signature; zero for the first block.
    public var parent: Digest
    public var parentSignature: Signature
    public var body: Digest
    /// The hash of the members after this block, and of their committee.
    public var nextMembers: Digest
    /// The proof of the builder's draw for this height.
    public var draw: VRFProof
    /// The state's root after this block.
    public var stateRoot: Digest

    public init(
        genesis: Digest, height: UInt64, builder: NodeID, engine: String, term: UInt64, time: Int64, parent: Digest,
        parentSignature: Signature, body: Digest, nextMembers: Digest, draw: VRFProof, stateRoot: Digest
    ) {
        self.genesis = genesis
        self.height = height
        self.builder = builder
        self.engine = engine
        self.term = term
        self.time = time
        self.parent = parent
        self.parentSignature = parentSignature
        self.body = body
        self.nextMembers = nextMembers
        self.draw = draw
        self.stateRoot = stateRoot
    }

    public static let fields = ByteFields(
        domain: Self.domain, Self.init, .value(\.genesis), .value(\.height), .value(\.builder),
        .text(\.engine, "an election engine", limit: Self.engineLimit), .value(\.term), .value(\.time),
        .value(\.parent), .value(\.parentSignature), .value(\.body), .value(\.nextMembers), .value(\.draw),
        .value(\.stateRoot))
}

/// What the site agrees on at one height. The round of the agreement is not part of it.
public struct Block: FieldCodable, Hashable {
    /// Bytes of an encoded block at most, so that it fits a message with its proposal.
    public static let sizeLimit = 900_000

    public var header: BlockHeader
    /// The builder's signature of the header's encoding.
    public var signature: Signature
    public var body: BlockBody

    public init(header: BlockHeader, signature: Signature, body: BlockBody) {
        self.header = header
        self.signature = signature
        self.body = body
    }

    /// The hash of the header and its builder's signature.
    public var id: Digest { header.blockID(signature) }

    public static let fields = ByteFields(Self.init, .value(\.header), .value(\.signature), .value(\.body))

    /// Reads a block from bytes of another node.
    /// - Throws: ``Refusal`` `block-too-large` or `undecodable-block`.
    public static func decode(_ bytes: [UInt8]) throws(Refusal) -> Block {
        guard bytes.count <= sizeLimit else {
            throw Refusal(.blockTooLarge, "\(bytes.count) bytes, at most \(sizeLimit) are allowed")
        }
        do {
            return try Block(encoded: bytes)
        } catch {
            throw Refusal(.undecodableBlock, "\(error)")
        }
    }
}

extension Digest {
    /// The site that messages are signed for. A name, as it must be known before there is a genesis.
    public static func site(named name: String) -> Digest { Digest(of: Array(name.utf8), domain: "poise/site/1") }

    /// The hash of the members, and of those that vote if not all do.
    public static func members(_ members: [Member], committee: [NodeID] = []) -> Digest {
        let bytes = ByteWriter.bytes { writer in
            writer.list(members)
            if !committee.isEmpty { writer.list(committee) }
        }
        return Digest(of: bytes, domain: "poise/members/2")
    }
}

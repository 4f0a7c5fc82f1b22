public import Contracts
import Identity

/// A final block without its body.
public struct CertifiedHeader: FieldCodable, Hashable {
    public var header: BlockHeader
    /// The builder's, of the header's encoding.
    public var signature: Signature
    /// An encoded ``Certificate``.
    public var certificate: [UInt8]

    public init(header: BlockHeader, signature: Signature, certificate: [UInt8]) {
        self.header = header
        self.signature = signature
        self.certificate = certificate
    }

    /// Leaves out a block's body.
    /// - Throws: ``Refusal`` `undecodable-block`.
    public init(_ committed: CommittedBlock) throws(Refusal) {
        do {
            var reader = try ByteReader(committed.block, upTo: SiteFormat.newest)
            header = try reader.value()
            signature = try reader.value()
        } catch {
            throw Refusal(.undecodableBlock, "\(error)")
        }
        certificate = committed.certificate
    }

    /// The block's ID.
    public var id: Digest { header.blockID(signature) }

    public static let fields = ByteFields(
        Self.init, .value(\.header), .value(\.signature),
        .bytes(\.certificate, "a certificate", limit: CommittedBlocks.certificateLimit))

    /// Verifies that the members of `deciders` made the block final.
    ///
    /// - Parameter deciders: a state with this genesis and the members before this block. The rest of it is ignored.
    /// - Throws: ``Refusal``.
    func check(decidedBy deciders: SiteState) throws(Refusal) {
        guard header.genesis == deciders.genesis else { throw Refusal(.anotherGenesis, header.genesis.short) }
        guard deciders.voterIDs.contains(header.builder) else {
            throw Refusal(.builderNotMember, header.builder.short)
        }
        guard header.builder.verifies(signature, of: header.encoded) else {
            throw Refusal(.badBuilderSignature, "of \(header.builder.short)")
        }
        try Chain.verify(certificate, of: id, height: header.height, deciders)
    }
}

extension BlockHeader {
    /// The ID of the block that has this header and its builder's signature.
    func blockID(_ signature: Signature) -> Digest { Digest(of: encoded + signature.bytes, domain: "poise/block/1") }
}

/// Proves a change of members. Links are kept for ever: they lead from the genesis to the members of any later block.
public struct MembershipLink: FieldCodable, Hashable {
    /// The block that has made the change.
    public var block: CertifiedHeader
    /// In ascending order of key; empty if only the committee has changed.
    public var members: [Member]
    /// See ``SiteState/committee``.
    public var committee: [NodeID] = []

    public static let fields = ByteFields(
        Self.init(block:members:committee:), .value(\.block),
        .list(\.members, "a link's members", limit: Genesis.memberLimit),
        ByteField<Self, [NodeID]>.since(
            3, .list(\.committee, "a link's committee", limit: Genesis.memberLimit), default: []))
}

extension MembershipLink {
    /// Nil if the block has changed neither members nor committee.
    init?(_ block: CertifiedHeader, from before: SiteState, to after: SiteState) {
        let hasOtherMembers = after.members != before.members
        guard hasOtherMembers || after.committee != before.committee else { return nil }
        self.init(block: block, members: hasOtherMembers ? after.members : [], committee: after.committee)
    }
}

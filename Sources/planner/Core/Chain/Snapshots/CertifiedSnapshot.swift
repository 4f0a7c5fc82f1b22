public import Contracts
import Identity

/// The state after a block, with its proof for a node that knows only the genesis.
///
/// The proof has four parts: the genesis, signed by all its members, with the operator's recoveries; one link for each earlier
/// block that changed the members, made final by the members before it; the last block's header, made final by its members; and a
/// state with the root in that header. It doesn't prove that every earlier block was valid: for that it relies on their quorums.
public struct CertifiedSnapshot: FieldCodable, Hashable {
    private static let domain = "poise/certified-snapshot/1"
    /// Bytes of an encoded snapshot at most: 32 MiB.
    public static let sizeLimit = 32 << 20
    /// Links at most. They count in the bytes, too.
    public static let linkLimit = 65_536

    public var founding: FoundingRecord
    /// For blocks before ``last``, in ascending order of height.
    public var links: [MembershipLink]
    /// The block that leads to the state.
    public var last: CertifiedHeader
    /// ``SiteState/snapshot``.
    public var state: [UInt8]

    public var height: UInt64 { last.header.height }

    public static let fields = ByteFields(
        domain: Self.domain, Self.init, .value(\.founding), .list(\.links, "a snapshot's links", limit: Self.linkLimit),
        .value(\.last), .bytes(\.state, "a snapshot's state", limit: Self.sizeLimit))

    /// Names the snapshot in requests for its pieces.
    public static func digest(of bytes: [UInt8]) -> Digest { Digest(of: bytes, domain: "poise/snapshot-bytes/1") }

    /// Decodes a snapshot of another node. This checks only its form and the genesis' signatures; ``verify(genesis:)`` checks the
    /// rest.
    /// - Throws: ``ChainError`` with `snapshot-too-large` or `undecodable-snapshot`.
    public static func decode(_ bytes: [UInt8]) throws(ChainError) -> CertifiedSnapshot {
        guard bytes.count <= sizeLimit else {
            let refusal = Refusal(.snapshotTooLarge, "\(bytes.count) bytes, at most \(sizeLimit) are allowed")
            throw ChainError(height: 0, refusal: refusal, refusal.detail)
        }
        do {
            return try CertifiedSnapshot(encoded: bytes)
        } catch {
            let refusal = Refusal(.undecodableSnapshot, "\(error)")
            throw ChainError(height: 0, refusal: refusal, refusal.detail)
        }
    }

    /// A verified snapshot.
    public struct Proven: Sendable {
        public var state: SiteState
        /// Including one for its last block, if that changed the members.
        public var links: [MembershipLink]
    }

    /// Verifies the whole proof.
    ///
    /// - Parameter genesis: a trusted name of the chain: the hash of its genesis or of a recovery.
    /// - Throws: ``ChainError`` with the height of the first error.
    public func verify(genesis: Digest) throws(ChainError) -> Proven {
        var height: UInt64 = 0
        do throws(Refusal) {
            guard founding.names.contains(genesis) else {
                throw Refusal(.anotherGenesis, "\(founding.genesis.hash.short), not \(genesis.short)")
            }
            guard founding.isComplete else {
                let count = founding.signatures.count
                throw Refusal(
                    .incompleteGenesis, "\(count) of \(founding.genesis.members.count) members have signed it")
            }
            var deciders = SiteState(genesis: founding.genesis)
            var recoveries = founding.recoveries[...]
            for link in links {
                let before = height
                height = link.block.header.height
                guard height > before, height < last.header.height else {
                    throw Refusal(.linkOutOfOrder, "a link of block \(height) after one of \(before)")
                }
                try Self.recover(&deciders, by: &recoveries, before: height)
                try link.block.check(decidedBy: deciders)
                if !link.members.isEmpty { deciders.members = link.members }
                deciders.committee = link.committee
                guard link.block.header.nextMembers == deciders.membersHash else {
                    throw Refusal(.wrongMembersHash, link.block.header.nextMembers.short)
                }
            }
            height = last.header.height
            guard height > 0 else { throw Refusal(.wrongHeight, "a snapshot of no block") }
            try Self.recover(&deciders, by: &recoveries, before: height)
            try last.check(decidedBy: deciders)
            let state = try provenState()
            let link = MembershipLink(last, from: deciders, to: state)
            return Proven(state: state, links: links + (link.map { [$0] } ?? []))
        } catch {
            throw ChainError(height: height, refusal: error, error.detail)
        }
    }

    /// Applies the recoveries before the block of `height`.
    private static func recover(
        _ deciders: inout SiteState, by recoveries: inout ArraySlice<Recovery>, before height: UInt64
    ) throws(Refusal) {
        while let next = recoveries.first, next.predecessor.height < height {
            try deciders.decide(by: next)
            recoveries.removeFirst()
        }
    }

    /// Verifies the state against the last header.
    private func provenState() throws(Refusal) -> SiteState {
        let found: SiteState
        do {
            found = try SiteState(snapshot: state, genesis: founding.genesis(of: height))
        } catch {
            throw Refusal(.undecodableSnapshot, "its state: \(error)")
        }
        let header = last.header
        guard found.height == header.height, found.time == header.time, found.term == header.term else {
            throw Refusal(
                .snapshotOfAnotherBlock,
                "its state stands at height \(found.height), time \(found.time), term \(found.term)")
        }
        guard found.head == last.id, found.headSignature == last.signature else {
            throw Refusal(.snapshotOfAnotherBlock, "its state follows block \(found.head.short), not \(last.id.short)")
        }
        guard header.nextMembers == found.membersHash else {
            throw Refusal(.wrongMembersHash, header.nextMembers.short)
        }
        let root = found.root
        guard header.stateRoot == root else {
            throw Refusal(.wrongStateRoot, "\(header.stateRoot.short), computed \(root.short)")
        }
        // One state has one encoding, so that a snapshot can be named by the digest of its bytes.
        guard found.snapshot == state else { throw Refusal(.undecodableSnapshot, "its state is not in order") }
        return found
    }
}

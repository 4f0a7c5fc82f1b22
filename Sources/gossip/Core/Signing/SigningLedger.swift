import Contracts
import Identity

/// The newest votes, proposal and genesis that this key has signed. It prevents conflicting signatures.
///
/// Planner stores its votes too. This record protects the device even if planner's is lost or wrong. The rule is Tendermint's
/// (arXiv 1807.04938, Algorithm 1): one vote for each step of a round, and none for an earlier step.
struct SigningLedger: FieldCodable {
    /// The chain that this key votes in. The first genesis or vote sets it.
    private var chain: Digest?
    /// The signed genesis.
    private var genesis: Digest?
    private var prevote: Vote?
    private var precommit: Vote?
    private var proposal: Proposal?

    static let fields = ByteFields(
        domain: "poise/ledger/1", Self.init, .optional(\.chain), .optional(\.genesis), .optional(\.prevote),
        .optional(\.precommit),
        .optional(\.proposal))

    /// What must happen to ``encoded`` before a signature is sent.
    enum Storing {
        case none
        /// It must outlive this process. After a power cut the caller itself remembers what it has signed.
        case written
        /// It must outlive a power cut, too.
        case durable
    }

    /// That of the newest precommit.
    var votedHeight: UInt64? { votes.last { $0.step == .precommit }?.height }

    /// No agreement gets to this round. A precommit in it was never signed, and stands for all votes of its height.
    private static let closingRound = UInt32.max

    /// The newest prevote and precommit.
    var votes: [Vote] { [prevote, precommit].compactMap(\.self).filter { $0.round != Self.closingRound } }

    /// The highest height with a vote, and its chain.
    var newest: (chain: Digest, height: UInt64)? {
        [prevote, precommit].compactMap(\.self).max { $0.height < $1.height }.map { ($0.genesis, $0.height) }
    }

    /// Refuses all votes and proposals up to a height from now on.
    mutating func close(upTo height: UInt64, in chain: Digest) {
        adopt(Vote(genesis: chain, height: height, round: Self.closingRound, step: .precommit, block: nil))
        _ = try? admit(Proposal(genesis: chain, height: height, round: Self.closingRound, validRound: -1, block: .zero))
    }

    /// Records a vote that this key has signed with another ledger, unless a later one is recorded.
    mutating func adopt(_ vote: Vote) { _ = try? admit(vote) }

    /// Records a request before it is signed.
    ///
    /// - Throws: ``Problem``: 400 for bytes that don't match the purpose, 409 for a conflict with an earlier signature.
    mutating func admit(
        _ request: SigningRequest, signer: NodeID, site: String, operatorKey: PublicKey? = nil
    ) throws(Problem) -> Storing {
        let bytes = request.bytes.bytes
        switch request.purpose {
        case .vote: return try admit(try Self.read(Vote.self, bytes, "a vote"))
        case .proposal: return try admit(try Self.read(Proposal.self, bytes, "a proposal"))
        case .header:
            _ = try Self.read(TaggedHeader.self, bytes, "a header")
            return .none
        case .genesis:
            return try admit(try Self.read(TaggedGenesis.self, bytes, "a genesis").genesis, signer: signer, site: site)
        case .recovery:
            let path = try Self.read(RecoveryHistory.self, bytes, "a list of recoveries")
            return try admit(path.recoveries, site: site, operatorKey: operatorKey)
        }
    }

    private mutating func admit(_ vote: Vote) throws(Problem) -> Storing {
        if vote == prevote || vote == precommit { return .none }
        try join(vote.genesis)
        for signed in [prevote, precommit] {
            guard let signed, Self.position(vote) <= Self.position(signed) else { continue }
            throw Self.conflict("voted in \(Self.description(of: signed))", "a vote in \(Self.description(of: vote))")
        }
        switch vote.step {
        case .prevote:
            prevote = vote
            return .written
        case .precommit:
            precommit = vote
            return .durable
        }
    }

    private mutating func admit(_ proposal: Proposal) throws(Problem) -> Storing {
        if proposal == self.proposal { return .none }
        try join(proposal.genesis)
        if let signed = self.proposal, (proposal.height, proposal.round) <= (signed.height, signed.round) {
            throw Self.conflict(
                "proposed at height \(signed.height), round \(signed.round)",
                "another proposal at height \(proposal.height), round \(proposal.round)")
        }
        self.proposal = proposal
        return .durable
    }

    private mutating func admit(_ genesis: Genesis, signer: NodeID, site: String) throws(Problem) -> Storing {
        guard genesis.site == site else {
            throw Problem(
                400, "wrong-site", "the genesis founds \"\(genesis.site)\", but this device is of \"\(site)\"")
        }
        guard genesis.members.contains(where: { $0.id == signer }) else {
            throw Problem(400, "not-a-member", "the genesis does not name this device (\(signer.short)) as a member")
        }
        let hash = genesis.hash
        if hash == self.genesis { return .none }
        if let signed = self.genesis {
            throw Problem(
                409, "conflicting-genesis",
                "this key has signed the genesis \(signed.short) and signs no other in its life, so not \(hash.short); "
                    + "to found another cluster, stop gossip and remove its state directory: the device gets a new key")
        }
        try join(hash)
        self.genesis = hash
        return .durable
    }

    /// Switches to the chain's newest genesis. Votes for earlier ones are refused from now on.
    private mutating func admit(_ recoveries: [Recovery], site: String, operatorKey: PublicKey?) throws(Problem)
        -> Storing
    {
        let names = [recoveries[0].predecessor.genesis] + recoveries.map(\.genesis.hash)
        guard chain != names.last else { return .none }
        guard let place = chain.map({ names.firstIndex(of: $0) }) ?? 0 else {
            throw Problem(
                409, "conflicting-genesis",
                "this key votes in the chain \(chain?.short ?? ""), which was not recovered: that is another one's recovery"
            )
        }
        guard let operatorKey else {
            throw Problem(
                409, "no-operator",
                "gossip can't tell whether the operator has recovered this chain: start it with POISE_OPERATOR, as planner"
            )
        }
        for (recovery, before) in zip(recoveries, names).dropFirst(place) {
            guard recovery.predecessor.genesis == before, recovery.genesis.site == site,
                recovery.isSigned(forFoundingKey: operatorKey)
            else {
                throw Problem(
                    409, "bad-recovery",
                    "the recovery \(recovery.genesis.hash.short) is not signed with the operator's key \(operatorKey.short), "
                        + "or doesn't follow \(before.short)")
            }
        }
        chain = names.last
        // Votes for another genesis can't conflict with new ones.
        (prevote, precommit, proposal) = (nil, nil, nil)
        return .durable
    }

    private mutating func join(_ chain: Digest) throws(Problem) {
        if let joined = self.chain, joined != chain {
            throw Problem(
                409, "conflicting-genesis",
                "this key votes in the chain of genesis \(joined.short), so not in that of \(chain.short)")
        }
        self.chain = chain
    }

    private static func read<T: ByteCodable>(_ type: T.Type, _ bytes: [UInt8], _ what: String) throws(Problem) -> T {
        do {
            return try T(encoded: bytes)
        } catch {
            throw Problem(400, "not-signable", "the bytes are not \(what): \(error)")
        }
    }

    private static func conflict(_ before: String, _ now: String) -> Problem {
        Problem(409, "conflicting-vote", "this key has \(before) and therefore never signs \(now)")
    }

    private static func position(_ vote: Vote) -> (UInt64, UInt32, UInt8) {
        (vote.height, vote.round, vote.step.rawValue)
    }

    private static func description(of vote: Vote) -> String {
        "height \(vote.height), round \(vote.round), \(vote.step) for \(vote.block?.short ?? "no block")"
    }
}

/// A header's domain tag and any bytes. A signed header decides nothing, so gossip does not check its content.
private struct TaggedHeader: ByteCodable {
    func encode(to writer: inout ByteWriter) { writer.text(SigningRequest.headerDomain) }

    init(from reader: inout ByteReader) throws {
        try reader.domain(SigningRequest.headerDomain)
        _ = try reader.raw(reader.remaining)
    }
}

private struct TaggedGenesis: ByteCodable {
    let genesis: Genesis

    func encode(to writer: inout ByteWriter) { writer.raw(genesis.signedBytes) }

    init(from reader: inout ByteReader) throws {
        try reader.domain(Genesis.domain)
        genesis = try reader.value()
    }
}

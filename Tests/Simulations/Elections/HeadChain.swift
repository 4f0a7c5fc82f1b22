import ConsensusCore
import Contracts
import Identity
import Machine

/// The heads that planner would send to consensus.
struct HeadChain {
    static let genesis = Digest(unchecked: [UInt8](repeating: 7, count: 32))
    static let site = Digest(unchecked: [UInt8](repeating: 8, count: 32))
    /// Milliseconds between two blocks.
    static let blockInterval: Int64 = 1_000
    private static let epoch: UInt64 = 10

    private(set) var heads: [SiteHead]

    init(members: [Voter]) {
        let seed = ChainSeed.initial(genesis: Self.genesis)
        heads = [
            SiteHead(
                genesis: Self.genesis, site: Self.site, height: 0, seed: seed, epochSeed: seed,
                members: members.sorted { $0.id < $1.id })
        ]
    }

    var newest: SiteHead { heads[heads.count - 1] }

    /// - Parameter change: a node that joins, or leaves if it is a member.
    mutating func append(change: Voter? = nil, genesis: Digest? = nil) {
        var next = newest
        next.genesis = genesis ?? next.genesis
        next.height += 1
        next.seed = Digest(of: next.seed.bytes, domain: "simulated-seed")
        if next.height.isMultiple(of: Self.epoch) { next.epochSeed = next.seed }
        if let change {
            let isMember = next.has(change.id)
            next.members.removeAll { $0.id == change.id }
            if !isMember { next.members.append(Voter(id: change.id, vrf: change.vrf, since: next.height)) }
            next.members.sort { $0.id < $1.id }
            next.membersSince = next.height
        }
        heads.append(next)
    }
}

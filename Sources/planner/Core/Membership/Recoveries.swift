import Contracts
import Machine

/// Follows the operator's recoveries of the chain, which other nodes and the operator bring, and shows them to gossip and to other
/// nodes. The recoveries themselves are in ``Chain/founding``.
struct Recoveries: Sendable {
    /// Whether gossip has seen them all. Before that it signs no vote under the chain's newest name.
    private var isGossipInformed = false
    private(set) var competing: CompetingRecovery?
    private var sent = RateLimit(interval: 900)
    private var read = RateLimit(interval: 500)
    /// Monotonic milliseconds.
    private(set) var startedAt: Int64 = 0

    mutating func start(at now: Int64) { startedAt = now }

    // MARK: Gossip

    /// Shows gossip the recoveries until it has confirmed them.
    func informGossip(_ chain: Chain) -> [PlannerAction] {
        let recoveries = chain.founding.recoveries
        guard !isGossipInformed, let last = recoveries.last, chain.state.genesis == last.genesis.hash else { return [] }
        let request = SigningRequest(purpose: .recovery, bytes: RecoveryHistory(recoveries).encoded)
        return [.effect(.sign(.recoveries(recoveries.count), request))]
    }

    /// Gossip has confirmed so many recoveries.
    mutating func confirmed(_ count: Int, _ chain: Chain) {
        if count == chain.founding.recoveries.count { isGossipInformed = true }
    }

    /// Gossip has refused to sign: it may have lost what it knew.
    mutating func signingRefused() { isGossipInformed = false }

    // MARK: Recoveries

    /// Reads a founding record of another node.
    mutating func receive(_ bytes: [UInt8], from sender: NodeID, _ chain: Chain, at now: Int64) -> [PlannerAction] {
        guard read.allows(sender, at: now), bytes != chain.founding.encoded else { return [] }
        do {
            guard let record = try chain.founding.withRecoveries(of: bytes) else { return [.count(.anotherGenesis)] }
            return learn(record, chain, at: now)
        } catch {
            return [.count(.badRecovery)]
        }
    }

    /// Follows a record with more recoveries of this chain, or notes that it has others.
    mutating func learn(_ record: FoundingRecord, _ chain: Chain, at now: Int64) -> [PlannerAction] {
        let known = chain.founding
        guard record.genesis == known.genesis, record.isComplete, record.recoveries != known.recoveries else {
            return []
        }
        // Otherwise a thief could make this device give up its chain.
        let unknown = record.recoveries.filter { !known.recoveries.contains($0) }
        guard !unknown.contains(where: { chain.state.isRevoked($0.signer) }) else { return [.count(.badRecovery)] }
        if record.recoveries.starts(with: known.recoveries) { return follow(record, chain) }
        guard !known.recoveries.starts(with: record.recoveries), record != competing?.record,
            competing?.isReplaced(by: record, at: now) ?? true,
            let competing = CompetingRecovery(record, besides: known, at: now)
        else { return [] }
        self.competing = competing
        return [.log(.error, "some devices follow \(competing), which this device's chain doesn't continue")]
    }

    /// - Precondition: the record's recoveries begin with those that are known, and are more.
    mutating func follow(_ record: FoundingRecord, _ chain: Chain) -> [PlannerAction] {
        let state = chain.state
        let next = record.recoveries[chain.founding.recoveries.count].predecessor
        let isPast = next.height < state.height || (next.height == state.height && next.head != state.head)
        if next.genesis == state.genesis, isPast {
            return [
                .abandonChain(
                    "the operator has recovered the chain from block \(next.height) on, but this device, at block \(state.height), "
                        + "has blocks that conflict with it")
            ]
        }
        isGossipInformed = false
        var actions: [PlannerAction] = [
            .effect(.persistGenesis(record.encoded)), .publish(.genesis, record.encoded), .recover(record),
        ]
        if next.height != state.height {
            actions.append(
                .log(
                    .warning,
                    "the operator has recovered the chain after block \(next.height): this node, at \(state.height), still needs "
                        + "that block"))
        }
        return actions
    }

    /// A recovery was applied: the chain has a new genesis from now on.
    mutating func applied(_ chain: Chain) -> [PlannerAction] {
        isGossipInformed = false
        let recovery = chain.founding.recoveries.last { $0.genesis.hash == chain.state.genesis }
        let log = recovery.map { recovery -> PlannerAction in
            let names = recovery.genesis.members.map(\.name).joined(separator: ", ")
            return .log(
                .warning,
                "the operator has recovered the chain after block \(recovery.predecessor.height): it goes on with \(names), as "
                    + chain.state.genesis.short)
        }
        return (log.map { [$0] } ?? []) + informGossip(chain)
    }

    // MARK: Other nodes

    /// Sends a node the founding record, once a second at most.
    mutating func send(_ record: FoundingRecord, to node: NodeID, at now: Int64) -> [PlannerAction] {
        sent.allows(node, at: now) ? [.publish(.genesis, record.encoded, to: node)] : []
    }

    /// A node follows a chain with an unknown genesis: maybe another recovery of this one. Each side sends the other its own.
    mutating func receive(
        unknown status: ChainStatus, from node: NodeID, _ chain: Chain, _ peers: Peers, at now: Int64
    ) -> [PlannerAction] {
        let actions = chain.founding.recoveries.isEmpty ? [] : send(chain.founding, to: node, at: now)
        // Earlier, statuses may be from before the start.
        guard now - startedAt > Peers.statusLifetime else { return actions }
        competing?.receive(status, from: node, at: now)
        guard let competing, competing.isActive(at: now) else { return actions }
        let hasOwnBlock =
            chain.state.height != competing.ownHeight || !peers.ahead(of: competing.ownHeight, at: now).isEmpty
        guard competing.wins || !hasOwnBlock else { return actions }
        return actions + [.abandonChain("others have gone on with \(competing), and only one chain can remain")]
    }

    /// What the operator must do about a competing recovery; nil if there is none.
    func warning(at now: Int64) -> String? {
        guard let competing, competing.isRelevant(at: now) else { return nil }
        let activity =
            competing.isActive(at: now) ? "It has new blocks, too" : "It has no new block, as far as this device knows"
        return
            "there is \(competing). \(activity). Only one can remain: decide which. To bring back the devices of the other: "
            + PlannerMachine.rejoinInstructions
    }
}

import Contracts
import MigratorCore
import PlannerCore

/// What a device's services have made durable. It outlives processes and power cuts.
struct SimulatedDisk {
    enum File: CaseIterable { case ledger, chain, journal }

    /// Gossip's.
    var sequences: [UInt8]?
    private(set) var ledger: [UInt8]?
    /// Where the members answered last.
    var addresses: [String] = []
    /// What a power cut leaves of it.
    private var durableLedger: [UInt8]?
    var quietSite: QuietSite?
    var access: SiteAccess?
    /// Consensus'.
    var election: [UInt8]?
    /// Planner's.
    var format = SiteFormat.first
    var genesis: [UInt8]?
    var agreement: StoredAgreement?
    var blocks: [CommittedBlock] = []
    var snapshot: StoredSnapshot?
    /// Why planner has stopped for good.
    var stopped: String?
    /// What a power cut leaves of planner's, if the last blocks are not durable yet.
    private var durable: (agreement: StoredAgreement?, blocks: Int)?
    /// Migrator's.
    var journal = Journal()
    /// What a power cut leaves of it.
    var lastingJournal = Journal()
    var standby: SimulatedStandby?

    mutating func store(ledger bytes: [UInt8], isDurable: Bool = true) {
        ledger = bytes
        if isDurable { durableLedger = bytes }
    }

    /// Planner is about to store a committed block, which is durable with the next change.
    mutating func willCommit() { if durable == nil { durable = (agreement, blocks.count) } }

    /// All that planner has stored is durable.
    mutating func didSynchronise() { durable = nil }

    /// Planner's volume is deleted.
    mutating func loseChain() { (genesis, agreement, blocks, snapshot, durable) = (nil, nil, [], nil, nil) }

    mutating func lose(_ file: File) {
        switch file {
        case .ledger: (ledger, durableLedger) = (nil, nil)
        case .chain: loseChain()
        case .journal:
            journal = Journal(
                lostWith: journal.incoming.filter { [.restoring, .restored].contains($0.phase) }.map(\.id))
            lastingJournal = journal
        }
    }

    mutating func losePower() {
        (ledger, journal) = (durableLedger, lastingJournal)
        guard let durable else { return }
        agreement = durable.agreement
        blocks.removeLast(blocks.count - durable.blocks)
        didSynchronise()
    }

    var height: UInt64 { max(blocks.last?.height ?? 0, snapshot?.height ?? 0) }

    /// The stored chain; nil before the site is founded.
    func chain() throws -> Chain? {
        guard let genesis, case let founding = try FoundingRecord(encoded: genesis), founding.isComplete else {
            return nil
        }
        var chain =
            if let snapshot { try Chain(snapshot: snapshot.bytes, founding: founding) } else {
                try Chain(genesis: genesis)
            }
        for block in blocks where block.height > chain.state.height { try chain.append(block, trusting: true) }
        return chain
    }

    /// What a node gets that lacks blocks from `height` on: these, or the first piece of a snapshot in their place.
    func blocks(from height: UInt64, for node: NodeID) -> PublishRequest? {
        var heights: ClosedRange<UInt64>?
        if let first = blocks.first, let last = blocks.last { heights = first.height...last.height }
        let offer = CatchUpOffer(
            blocks: heights, blockBytes: blocks.last.map { $0.block.count + $0.certificate.count } ?? 0,
            snapshot: snapshot.map { ($0.height, $0.bytes.count) })
        if offer.prefersSnapshot(from: height) { return snapshot?.piece(0)?.publication(to: node) }
        guard heights?.contains(height) == true else { return nil }
        return CommittedBlocks.publication(of: blocks.filter { $0.height >= height }, to: node)
    }

    /// A piece of the snapshot with this digest, or the first piece of the newer one that has replaced it.
    func snapshotPiece(_ index: UInt32, of digest: Digest, for node: NodeID) -> PublishRequest? {
        snapshot?.piece(digest == snapshot?.digest ? index : 0)?.publication(to: node)
    }
}

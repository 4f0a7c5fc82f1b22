public import Contracts
import Identity

/// A chain: its genesis, the state after its last block, and the proof of that state.
///
/// The running planner has one, and so has a program that verifies stored blocks.
public struct Chain: Sendable {
    public private(set) var founding: FoundingRecord
    /// The state from which the next block goes on.
    public private(set) var state: SiteState
    /// One for each block so far that changed the members or the committee.
    public private(set) var links: [MembershipLink] = []
    private var schedule: SnapshotSchedule
    private var last: CertifiedHeader?
    /// The state as the last block left it, without a recovery after it; nil before the first block is appended.
    public private(set) var stateOfLast: SiteState?

    public var genesis: Genesis { founding.genesis }

    /// The height of the snapshot with which it begins; 0 if it begins with block 1.
    public var base: UInt64 { schedule.height }

    /// Begins before block 1, and verifies every signature of the genesis.
    ///
    /// - Parameter genesis: an encoded ``FoundingRecord``.
    /// - Throws: ``ChainError``, also if not all members have signed.
    public init(genesis: [UInt8]) throws(ChainError) {
        do {
            founding = try FoundingRecord(encoded: genesis)
        } catch {
            throw ChainError(height: 0, "\(error)")
        }
        guard founding.isComplete else {
            let count = founding.signatures.count
            throw ChainError(height: 0, "\(count) of \(founding.genesis.members.count) members have signed it")
        }
        state = SiteState(genesis: founding.genesis)
        schedule = SnapshotSchedule(format: state.format)
        try applyStoredRecoveries()
    }

    /// Begins after a snapshot's last block, and verifies its whole proof.
    ///
    /// - Parameters:
    ///   - bytes: an encoded ``CertifiedSnapshot``.
    ///   - founding: the trusted genesis with all recoveries so far. The snapshot may be older than the last of them.
    /// - Throws: ``ChainError``.
    public init(snapshot bytes: [UInt8], founding: FoundingRecord) throws(ChainError) {
        try self.init(snapshot: bytes, genesis: founding.genesis.hash, founding)
    }

    /// - Parameter genesis: a trusted name of the chain.
    init(snapshot bytes: [UInt8], genesis: Digest, _ founding: FoundingRecord? = nil) throws(ChainError) {
        let snapshot = try CertifiedSnapshot.decode(bytes)
        let proven = try snapshot.verify(genesis: genesis)
        let founding = founding ?? snapshot.founding
        guard founding.recoveries.starts(with: snapshot.founding.recoveries) else {
            throw ChainError(height: 0, "the snapshot has other recoveries than the genesis")
        }
        self.founding = founding
        state = proven.state
        schedule = SnapshotSchedule(format: state.format)
        replace(by: proven, bytes: bytes.count)
        try applyStoredRecoveries()
    }

    private mutating func applyStoredRecoveries() throws(ChainError) {
        do throws(Refusal) { try applyRecoveries() } catch {
            throw ChainError(height: state.height, refusal: error, "recovery: \(error.detail)")
        }
    }

    /// Verifies the next block and its certificate, and appends it.
    ///
    /// - Parameter trusting: leaves out signatures and proofs of draws, for blocks from this node's own storage. Hashes,
    ///   plan and state are always computed again.
    /// - Throws: ``ChainError``. The chain is then unchanged.
    public mutating func append(_ committed: CommittedBlock, trusting: Bool = false) throws(ChainError) {
        let height = state.height + 1
        do throws(Refusal) {
            let block = try Block.decode(committed.block)
            let id = block.id
            guard committed.height == height, committed.id == id else {
                throw Refusal(
                    .wrongHeight, "stored as \(committed.height) \(committed.id.short), it is \(height) \(id.short)")
            }
            try Self.verify(committed.certificate, of: id, height: height, state, trusting: trusting)
            let after = try Validity.check(block, after: state, trusting: trusting)
            var next = self
            next.append(
                DecidedBlock(block: block, certificate: committed.certificate, state: after),
                bytes: committed.block.count + committed.certificate.count)
            try next.applyRecoveries()
            self = next
        } catch {
            throw ChainError(height: height, refusal: error, error.detail)
        }
    }

    /// The state after the last block with its proof; nil if no block was appended yet.
    public var snapshot: CertifiedSnapshot? {
        guard let last, let stateOfLast else { return nil }
        return CertifiedSnapshot(
            founding: founding, links: links.filter { $0.block.header.height < last.header.height }, last: last,
            state: stateOfLast.snapshot)
    }

    /// Verifies a whole chain offline: signatures, hashes, certificates, every plan and every state's root.
    ///
    /// - Parameters:
    ///   - blocks: from height 1 on.
    ///   - genesis: as stored.
    /// - Returns: the state after the last block.
    /// - Throws: ``ChainError`` with the first wrong block.
    public static func verify(blocks: some Sequence<CommittedBlock>, genesis: [UInt8]) throws(ChainError) -> SiteState {
        var chain = try Chain(genesis: genesis)
        for block in blocks { try chain.append(block) }
        return chain.state
    }

    /// Verifies an encoded certificate of precommits.
    ///
    /// - Parameter state: the one before the block, whose members vote on it.
    static func verify(
        _ bytes: [UInt8], of id: Digest, height: UInt64, _ state: SiteState, trusting: Bool = false,
        checks: SafetyChecks = .strict
    ) throws(Refusal) {
        let certificate: Certificate
        do {
            certificate = try Certificate(encoded: bytes)
        } catch {
            throw Refusal(.undecodableMessage, "certificate: \(error)")
        }
        guard certificate.block == id, certificate.height == height, certificate.step == .precommit else {
            throw Refusal(.certificateForAnother, "\(certificate.height) \(certificate.block.short)")
        }
        if !trusting { try checks.verify(certificate, state) }
    }
}

/// What the running planner does with its chain.
extension Chain {
    /// - Precondition: the founding record is complete.
    init(_ founding: FoundingRecord) throws(Refusal) {
        self.founding = founding
        state = SiteState(genesis: founding.genesis)
        schedule = SnapshotSchedule(format: state.format)
        try applyRecoveries()
    }

    /// Appends a verified block. ``applyRecoveries()`` must follow.
    mutating func append(_ decided: DecidedBlock, bytes: Int) {
        let block = decided.block
        let header = CertifiedHeader(
            header: block.header, signature: block.signature, certificate: decided.certificate)
        if let link = MembershipLink(header, from: state, to: decided.state) { links.append(link) }
        state = decided.state
        stateOfLast = state
        last = header
        schedule.addBlock(bytes: bytes)
    }

    /// Goes on from a verified snapshot. ``applyRecoveries()`` must follow.
    mutating func replace(by proven: CertifiedSnapshot.Proven, bytes: Int) {
        state = proven.state
        links = proven.links
        stateOfLast = nil
        last = nil
        schedule.addSnapshot(bytes: bytes, height: state.height, format: state.format)
    }

    /// Adds recoveries by the operator. Each applies after the block that it names.
    package mutating func add(recoveriesOf record: FoundingRecord) { founding = record }

    /// Changes name and members of the chain if the operator has recovered it after the last block.
    package mutating func applyRecoveries() throws(Refusal) { state = try founding.following(state) }

    /// A snapshot to store after the last block; nil if none is due.
    ///
    /// - Parameter interval: blocks between two snapshots at least.
    mutating func nextSnapshot(interval: UInt64) -> StoredSnapshot? {
        guard schedule.isDue(at: state.height, format: state.format, interval: interval), let snapshot else {
            return nil
        }
        let stored = StoredSnapshot(snapshot)
        schedule.addSnapshot(bytes: stored.bytes.count, height: stored.height, format: state.format)
        return stored
    }
}

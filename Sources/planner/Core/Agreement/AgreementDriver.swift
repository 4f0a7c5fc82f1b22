import Contracts
import Identity
import Machine

/// Runs ``Agreement`` for one height after the other. It builds and checks blocks, stores votes before they are signed, and
/// returns each decided block.
struct AgreementDriver: Sendable {
    let here: NodeID
    private let vrf: VRFKey
    let checks: SafetyChecks
    private let timeouts = Timeouts()

    /// The state before the running height's block; nil before there is a chain.
    private(set) var parent: SiteState?
    /// The running height's; nil before there is a chain.
    private(set) var agreement: Agreement?
    private(set) var leadership: Leadership?
    private(set) var clock = BlockClock()
    /// This node's draw for the running height. Without it the node builds no block.
    private var draw: VRFProof?
    /// The agreement that a restart interrupted, until its height is decided.
    private var interrupted: (record: AgreementRecord, blocks: [Block])?
    /// The newest votes that gossip had signed at the start.
    private let signedBefore: [Vote]
    /// The running height's blocks that are in storage.
    private var storedBlocks: Set<Digest> = []
    /// The plan of the running height's block.
    private(set) var plan = Plan()
    private var pace = BlockPace()
    /// When the running height was started here, monotonic milliseconds.
    private(set) var startedAt: Int64?
    /// Whether a member has voted at a later height.
    var isBehind = false
    /// Proposals and votes for the next height, of members that are ahead.
    var early = EarlyMessages()
    private var repetition = Repetition()

    /// - Parameter stored: what ``PlannerEffect/persistAgreement(_:)`` stored last, with all blocks that it names.
    /// - Throws: an error if that can't be decoded.
    init(_ configuration: PlannerConfiguration, _ checks: SafetyChecks, stored: StoredAgreement?) throws {
        here = configuration.here
        vrf = configuration.vrf
        self.checks = checks
        signedBefore = (configuration.history?.votes ?? []).compactMap { try? Vote(encoded: $0.bytes) }
        guard let stored else { return }
        let record = try AgreementRecord(encoded: stored.record)
        interrupted = (
            record,
            try record.blocks.map { id in
                guard let held = stored.blocks.first(where: { $0.id == id }) else {
                    throw Refusal(.undecodableBlock, "the agreement names block \(id.short), which is not stored")
                }
                return try Block.decode(held.block)
            }
        )
    }

    /// The elected leader, if it is a voter.
    private var leader: NodeID? {
        leadership?.leader.flatMap { parent?.isVoter($0) == true ? $0 : nil }
    }

    // MARK: Heights

    /// Begins the height after `state`, or continues it if a restart interrupted it.
    mutating func open(after state: SiteState, _ pool: TransactionPool, at now: Int64) -> [PlannerAction] {
        parent = state
        draw = nil
        plan = state.nextPlan ?? Plan()
        pace = BlockPace(after: state, plan, pool, at: now)
        (startedAt, isBehind) = (nil, false)
        storedBlocks = []
        // The leader will probably build the block.
        let actions = leader == here ? requestDraw() : []
        var next = Agreement(
            genesis: state.genesis, height: state.height + 1, here: here, members: state.voterIDs,
            epochSeed: state.epochSeed, quorum: state.quorum, timeouts: timeouts, leader: leader, checks: checks)
        if let (record, blocks) = interrupted, record.genesis == next.genesis, record.height == next.height {
            storedBlocks = Set(record.blocks)
            next.restore(record, blocks) { check($0, round: record.round, pool, at: now) }
        }
        next.recall(signedBefore)
        agreement = next
        if next.isStarted {
            startedAt = now
            return actions + run { $0.resume() }
        }
        if pool.reports.values.contains(where: hasNews) { pace.noteNews(isLeader: leader == here, at: now) }
        return actions + scheduleStart(at: now)
    }

    /// Ends the running height, as `state` is decided.
    mutating func close(_ state: SiteState, at now: Int64) -> [PlannerAction] {
        clock.committed(state, at: now, proposedAt: agreement?.arrival(ofDecided: state.head))
        if let stored = interrupted, stored.record.height <= state.height { interrupted = nil }
        return cancelTimers()
    }

    func cancelTimers() -> [PlannerAction] { (agreement?.timers ?? []).map { .effect(.cancelTimer($0)) } }

    private mutating func scheduleStart(at now: Int64) -> [PlannerAction] {
        guard let agreement, !agreement.isStarted else { return [] }
        let delay = pace.hasProposal && clock.committedAt == nil ? 0 : pace.start - now
        if pace.hasProposal, delay <= 0 { return start(at: now) }
        return [.effect(.setTimer(.nextHeight(agreement.height), afterMilliseconds: max(0, delay)))]
    }

    mutating func start(at now: Int64) -> [PlannerAction] {
        startedAt = startedAt ?? now
        return run { $0.start() }
    }

    /// A voter waits for the next block.
    mutating func hurry(at now: Int64) -> [PlannerAction] {
        pace.isUrgent = true
        return scheduleStart(at: now)
    }

    mutating func transactionArrived(in pool: TransactionPool, at now: Int64) -> [PlannerAction] {
        if let parent { pace.noteTransactions(in: pool, after: parent) }
        return scheduleStart(at: now)
    }

    private func hasNews(_ pooled: TransactionPool.PooledReport) -> Bool {
        guard pace.isAtRest, agreement?.isMember == true else { return false }
        return parent?.news(in: pooled.report, sequence: pooled.message.sequence, of: pooled.message.sender) != nil
    }

    mutating func reportArrived(_ pooled: TransactionPool.PooledReport, at now: Int64) -> [PlannerAction] {
        let (wasAwaited, isNews) = (pace.noteReport(of: pooled.message.sender), hasNews(pooled))
        if isNews { pace.noteNews(isLeader: leader == here, at: now) }
        return wasAwaited || isNews ? scheduleStart(at: now) : []
    }

    /// Every second: finds out whether the time alone has brought a site at rest something to decide.
    mutating func review(at now: Int64, wallTime: Int64) -> [PlannerAction] {
        guard let parent, agreement?.isMember == true, startedAt == nil,
            pace.takeReview(isLeader: leader == here, at: now),
            parent.hasDecision(at: blockTime(after: parent, at: now, wallTime: wallTime))
        else { return [] }
        pace.noteNews(isLeader: leader == here, at: now)
        return scheduleStart(at: now)
    }

    /// The time of a block that this node builds now.
    func blockTime(after parent: SiteState, at now: Int64, wallTime: Int64) -> Int64 {
        BlockTime.choose(after: parent, wall: wallTime, elapsed: clock.committedAt.map { now - $0 } ?? 0)
    }

    mutating func handle(_ timer: PlannerTimer, at now: Int64) -> [PlannerAction] {
        guard case .nextHeight(let height) = timer else { return run { $0.timerFired(timer) } }
        return agreement?.height == height ? start(at: now) : []
    }

    mutating func receive(_ leadership: Leadership) -> [PlannerAction] {
        self.leadership = leadership
        let leader = leader
        return run { $0.setLeader(leader) }
    }

    // MARK: What the algorithm asks for

    /// Gives the algorithm an input and performs its actions.
    mutating func run(_ input: (inout Agreement) -> [Agreement.Action]) -> [PlannerAction] {
        // Moved out of self, so that changing it copies nothing.
        guard var running = agreement.take() else { return [] }
        let actions = input(&running)
        agreement = running
        return actions.flatMap { perform($0) }
    }

    private mutating func perform(_ action: Agreement.Action) -> [PlannerAction] {
        switch action {
        case .build: return [.build]
        case .sign(let tag, let bytes):
            // A header isn't binding, so nothing needs to be stored for it.
            if case .header = tag { return [sign(tag, bytes)] }
            return persist() + [sign(tag, bytes)]
        case .setTimer(let timer, let delay): return [.effect(.setTimer(timer, afterMilliseconds: delay))]
        case .send(let proposal): return [.publish(.proposal, proposal.encoded)]
        case .sendVotes(let votes): return agreement?.isMember == false ? [] : votes.map { .publish(.vote, $0.encoded) }
        case .roundFailed(let round):
            guard round == 0, let agreement, let leadership, let leader = agreement.leader else { return [] }
            return [.effect(.blame(leader: leader, term: leadership.term, height: agreement.height))]
        case .decided(let round, let id):
            guard let agreement, let decided = agreement.blocks[id], case .success(let after) = decided.validity
            else { return [] }
            let certificate = agreement.certificate(.precommit, round, id).encoded
            return confirm(id, in: round) + [
                .commit(DecidedBlock(block: decided.block, certificate: certificate, state: after))
            ]
        case .decidedInvalid(let id, let refusal):
            return [.stop(Self.invalidDecision("the block \(id.short)", refusal))]
        case .report(let evidence): return report(evidence)
        case .count(let reason): return [.count(reason)]
        }
    }

    /// A member outside the committee signs a precommit for a block that is decided. It counts nowhere. But its neighbours keep it, and so
    /// notice if the device ever starts from an older copy of its disk.
    private func confirm(_ block: Digest, in round: UInt32) -> [PlannerAction] {
        guard let agreement, !agreement.isMember, parent?.nodes[here] != nil else { return [] }
        let vote = Vote(
            genesis: agreement.genesis, height: agreement.height, round: round, step: .precommit, block: block)
        return [sign(.vote(height: vote.height, round: round, step: .precommit), vote.encoded)]
    }

    /// Why a node stops that finds a decided block invalid.
    static func invalidDecision(_ block: String, _ refusal: Refusal) -> String {
        "a quorum decided \(block), which this node finds invalid: \(refusal). "
            + PlannerMachine.invalidChainInstructions
    }

    /// Brings two contradicting votes to the chain, which removes their voter.
    private func report(_ evidence: Evidence) -> [PlannerAction] {
        guard let parent, agreement?.isMember == true else { return [] }
        let voter = parent.name(of: evidence.voter)
        return [
            .log(.warning, "\(voter) has voted twice at height \(evidence.height): this node reports it to the chain"),
            .publish(.transaction, Transaction.evidence(evidence).encoded),
        ]
    }

    private mutating func persist() -> [PlannerAction] {
        guard let agreement else { return [] }
        let record = AgreementRecord(agreement)
        let new = record.blocks.filter { !storedBlocks.contains($0) }
        storedBlocks = Set(record.blocks)
        let blocks = new.compactMap { id in
            agreement.blocks[id].map { StoredAgreement.Held(id: id, block: $0.block.encoded) }
        }
        return [
            .effect(
                .persistAgreement(
                    StoredAgreement(
                        height: record.height, record: record.encoded, named: record.blocks, blocks: blocks)))
        ]
    }

    private func sign(_ tag: SigningTag, _ bytes: [UInt8]) -> PlannerAction {
        .effect(.sign(tag, SigningRequest(purpose: tag.purpose, bytes: bytes)))
    }

    /// Another member is back, and may lack messages.
    mutating func repeatSoon() { repetition = Repetition() }

    /// Every second: repeats requests and messages that may be lost.
    mutating func resend() -> [PlannerAction] {
        guard let agreement, agreement.isStarted, agreement.isMember else { return [] }
        let requests = (agreement.awaitsBlock ? requestDraw() : []) + agreement.unsigned.map { sign($0, $1) }
        guard repetition.isDue(height: agreement.height, round: agreement.round) else { return requests }
        let proposal = agreement.ownProposal.map { [(MessageKind.proposal, $0.encoded)] } ?? []
        let votes = agreement.votesToResend(withOthers: repetition.isLate).map { (MessageKind.vote, $0.encoded) }
        // Only voters need them. Another member that has missed one gets the decided block from a neighbour.
        let isLocal = parent.map { $0.parameters.isQuiet && !$0.committee.isEmpty } ?? false
        return requests
            + (proposal + votes).map { .effect(.publish(PublishRequest(kind: $0, payload: $1, isLocal: isLocal))) }
    }

    // MARK: Blocks of this node

    private func requestDraw() -> [PlannerAction] {
        guard let parent, draw == nil, parent.nodes[here] != nil else { return [] }
        return [.effect(.draw(height: parent.height + 1, VRFRequest(input: parent.nextDraw.encoded)))]
    }

    mutating func receive(draw proof: VRFProof, for height: UInt64) -> [PlannerAction] {
        guard let agreement, agreement.height == height, draw == nil, let parent else { return [] }
        // After a recovery it may be the answer to a request under the chain's former name.
        if parent.membersSince == parent.height, vrf.output(of: proof, for: parent.nextDraw.encoded) == nil {
            return []
        }
        draw = proof
        return agreement.awaitsBlock ? [.build] : []
    }

    /// Answers ``PlannerAction/build``. Without its draw the node builds as soon as that arrives.
    mutating func build(from pool: TransactionPool, at now: Int64, wallTime: Int64) -> [PlannerAction] {
        guard let parent, let draw else { return requestDraw() }
        let builder = BlockBuilder(
            parent: parent, builder: here, leadership: leadership,
            time: blockTime(after: parent, at: now, wallTime: wallTime), draw: draw)
        let (header, body) = builder.build(
            reports: pool.newestReports(after: parent, committedAt: pace.openedAt, at: now),
            transactions: pool.entries.map { ($0.message, $0.transaction) })
        return run { $0.built(header, body) }
    }

    /// Gossip has signed what ``PlannerEffect/sign(_:_:)`` asked for.
    mutating func receive(_ signature: Signature, of tag: SigningTag, at now: Int64) -> [PlannerAction] {
        switch tag {
        case .genesis, .recoveries: return []
        case .proposal(let height, _), .vote(let height, _, _):
            return agreement?.height == height ? run { $0.signed(tag, signature) } : []
        case .header(let height, let round):
            guard let agreement, agreement.height == height, let block = agreement.signedDraft(round: round, signature)
            else { return [] }
            let checked = CheckedBlock(block: block, validity: validity(of: block), refusalIfFresh: nil, arrivedAt: now)
            if case .failure(let refusal) = checked.validity {
                return [
                    .count("own-block-refused"), .log(.error, "the block this node built is invalid: \(refusal)"),
                ]
            }
            return run { $0.propose(checked) }
        }
    }

    func validity(of block: Block) -> Result<SiteState, Refusal> {
        guard let parent else { return .failure(Refusal(.wrongParent, "there is no chain yet")) }
        return Result { () throws(Refusal) in try Validity.check(block, after: parent, checks: checks) }
    }

    mutating func markProposed(at now: Int64) -> [PlannerAction] {
        pace.hasProposal = true
        return scheduleStart(at: now)
    }
}

/// When messages are repeated: after 1, 2 and 4 seconds in a round, and then every 4. If they are late and not lost, more copies would
/// make them later.
private struct Repetition {
    private static let longestPause = 4

    private var height: UInt64 = 0
    private var round: UInt32 = 0
    private var pause = 1
    private var passed = 0

    /// Whether the round has taken so long that it may lack votes which only this node has received.
    var isLate: Bool { pause == Self.longestPause }

    /// Called every second.
    mutating func isDue(height: UInt64, round: UInt32) -> Bool {
        if (height, round) != (self.height, self.round) {
            (self.height, self.round) = (height, round)
            (pause, passed) = (1, 0)
        }
        passed += 1
        guard passed >= pause else { return false }
        (pause, passed) = (min(2 * pause, Self.longestPause), 0)
        return true
    }
}

import Contracts
import Identity
import Machine

/// Agreement on one height: Algorithm 1 of "The latest gossip on BFT consensus" (Buchman, Kwon, Milosevic,
/// arXiv 1807.04938), which is Tendermint's. Line numbers in comments are those of the listing.
///
/// Three things differ from the listing. None affects its safety:
/// - The proposer of round 0 is the elected leader, which nodes may see differently for a while. A node prevotes only
///   the proposal of its own leader, but every block with a quorum counts.
/// - A block that is proposed again keeps its first builder's header, and so its ID.
/// - A vote is decided, stored, and then signed. It counts from then on.
package struct Agreement: Sendable {
    enum Step: UInt8, ByteCodable, Comparable {
        /// The block interval is not over.
        case waiting = 0
        case propose = 1
        case prevote = 2
        case precommit = 3

        static func < (a: Self, b: Self) -> Bool { a.rawValue < b.rawValue }
    }

    /// What the caller must do, in this order.
    package enum Action: Sendable {
        /// getValue(): build a block, then call ``Agreement/built(_:_:)``.
        case build
        /// Store this agreement, then have the bytes signed and call ``Agreement/signed(_:_:)``.
        case sign(SigningTag, [UInt8])
        case setTimer(PlannerTimer, Int64)
        case send(ProposalMessage)
        case sendVotes([SignedVote])
        case roundFailed(UInt32)
        case decided(round: UInt32, block: Digest)
        /// A quorum decided a block that is invalid for this node, which must stop.
        case decidedInvalid(block: Digest, Refusal)
        /// A member has voted twice.
        case report(Evidence)
        /// Increment the counter with this name.
        case count(String)
    }

    /// One vote of each member: that of a round and a step.
    struct Ballot: FieldCodable, Hashable {
        var round: UInt32
        var step: VoteStep

        static let fields = ByteFields(Self.init, .value(\.round), .value(\.step))
    }

    /// A vote of this node.
    struct OwnVote: Hashable, Sendable {
        var block: Digest?
        /// nil until gossip has signed it.
        var signature: Signature?
    }

    struct SignedProposal: Sendable {
        let proposal: Proposal
        /// nil until gossip has signed this node's own.
        var signature: Signature?
    }

    /// A block of this node whose header is not signed yet.
    struct Draft: Sendable {
        var round: UInt32
        var header: BlockHeader
        var body: BlockBody
    }

    /// So many rounds before the running one are kept.
    static let pastRounds: UInt32 = 8
    /// Votes and proposals of so many rounds after the running one are kept. Of later rounds only who is there: that is enough to
    /// follow, and bounds what a liar can make this node store.
    static let futureRounds: UInt32 = 8

    let genesis: Digest
    let height: UInt64
    let here: NodeID
    /// Those that vote, in ascending order.
    let members: [NodeID]
    /// The members in the order in which they propose after round 0.
    let proposers: [NodeID]
    let quorum: Quorum
    let timeouts: Timeouts
    let checks: SafetyChecks

    package var round: UInt32 = 0
    var step = Step.waiting
    /// lockedRound and lockedValue.
    package var locked: Polka?
    /// validRound and validValue.
    var valid: Polka?
    /// The elected leader: the proposer of round 0.
    var leader: NodeID?
    var isDecided = false

    var blocks: [Digest: CheckedBlock] = [:]
    var proposals: [UInt32: [NodeID: SignedProposal]] = [:]
    var votes: [Ballot: [NodeID: SignedVote]] = [:]
    /// Second votes for a block of members whose first vote is another.
    var secondVotes: [Ballot: [Digest: [NodeID: SignedVote]]] = [:]
    /// Members whose double votes are reported.
    var reportedVoters: Set<NodeID> = []
    /// Each member's latest round beyond ``futureRounds``.
    var farRounds: [NodeID: UInt32] = [:]
    /// This node never votes otherwise on one of these ballots.
    var ownVotes: [Ballot: OwnVote] = [:]
    var draft: Draft?

    // What happens at most once in a round.
    var hasProposed = false
    var hasPrevoteTimer = false
    var hasPrecommitTimer = false
    var hasPolka = false

    package init(
        genesis: Digest, height: UInt64, here: NodeID, members: [NodeID], epochSeed: Digest, quorum: Quorum,
        timeouts: Timeouts, leader: NodeID?, checks: SafetyChecks = .strict
    ) {
        self.genesis = genesis
        self.height = height
        self.here = here
        self.members = members
        proposers = Rotation.order(members, seed: epochSeed)
        self.quorum = quorum
        self.timeouts = timeouts
        self.checks = checks
        self.leader = leader
    }

    /// proposer(h, r).
    package func proposer(of round: UInt32) -> NodeID? {
        if round == 0 { return leader }
        return proposers[Int((height % UInt64(proposers.count) + UInt64(round)) % UInt64(proposers.count))]
    }

    package var isStarted: Bool { step != .waiting }

    /// Whether this node may vote. If not, it follows what the members decide.
    var isMember: Bool { members.contains(here) }

    // MARK: Inputs

    /// The block interval is over, or another member's proposal has arrived.
    package mutating func start() -> [Action] {
        guard !isStarted else { return [] }
        return startRound(round) + applyRules()
    }

    mutating func setLeader(_ leader: NodeID?) -> [Action] {
        guard leader != self.leader else { return [] }
        self.leader = leader
        if step == .propose, round == 0 { return propose() + applyRules() }
        return applyRules()
    }

    /// - Precondition: the vote is a member's, for this genesis and height, and its signature is verified.
    package mutating func receive(_ vote: SignedVote) -> [Action] {
        let ballot = Ballot(round: vote.vote.round, step: vote.vote.step)
        guard ballot.round <= Timeouts.lastRound else { return [.count("round-too-far-ahead")] }
        guard ballot.round <= round + Self.futureRounds else {
            farRounds[vote.voter] = max(farRounds[vote.voter] ?? 0, ballot.round)
            return applyRules()
        }
        if let known = votes[ballot]?[vote.voter] {
            guard let evidence = Evidence(known, vote) else { return [] }
            let isNew = reportedVoters.insert(vote.voter).inserted
            return (isNew ? [.report(evidence)] : []) + receiveSecond(vote)
        }
        votes[ballot, default: [:]][vote.voter] = vote
        // This node's own vote from before a crash binds it, even if its record was lost.
        if vote.voter == here, ownVotes[ballot] == nil {
            ownVotes[ballot] = OwnVote(block: vote.vote.block, signature: vote.signature)
        }
        return applyRules()
    }

    /// - Precondition: the proposal is a member's, for this genesis, height and block, and its signature is verified.
    package mutating func receive(
        _ proposal: Proposal, by sender: NodeID, signature: Signature, _ block: CheckedBlock
    ) -> [Action] {
        if let refusal = refusal(of: proposal, by: sender) { return [.count(refusal)] }
        if proposals[proposal.round]?[sender] != nil { return [] }
        blocks[proposal.block] = blocks[proposal.block] ?? block
        proposals[proposal.round, default: [:]][sender] = SignedProposal(proposal: proposal, signature: signature)
        let isFromLeader = proposal.round > 0 || sender == leader || !isMember
        return (isFromLeader ? [] : [.count(Refusal.Reason.notTheLeader.rawValue)]) + applyRules()
    }

    /// Why a proposal is refused before its block is checked, which costs much: its round is too far ahead, the sender doesn't
    /// propose in it, or has already proposed something else. nil if it isn't.
    func refusal(of proposal: Proposal, by sender: NodeID) -> String? {
        guard proposal.round <= min(round + Self.futureRounds, Timeouts.lastRound) else { return "round-too-far-ahead" }
        if proposal.round > 0, proposer(of: proposal.round) != sender {
            return Refusal.Reason.notTheProposer.rawValue
        }
        guard let known = proposals[proposal.round]?[sender] else { return nil }
        return known.proposal == proposal ? nil : "double-proposal"
    }

    /// Whether this proposal was accepted from the round's proposer, and its block is valid. Then it may start the height.
    func hasAccepted(_ proposal: Proposal, by sender: NodeID) -> Bool {
        guard proposals[proposal.round]?[sender]?.proposal == proposal, proposer(of: proposal.round) == sender,
            case .success? = blocks[proposal.block]?.validity
        else { return false }
        return true
    }

    func knows(_ proposal: Proposal, by sender: NodeID) -> Bool {
        proposals[proposal.round]?[sender]?.proposal == proposal && blocks[proposal.block] != nil
    }

    package func knows(_ vote: SignedVote) -> Bool {
        let ballot = Ballot(round: vote.vote.round, step: vote.vote.step)
        if votes[ballot]?[vote.voter]?.vote == vote.vote { return true }
        return vote.vote.block.flatMap { secondVotes[ballot]?[$0]?[vote.voter] } != nil
    }

    /// All timers that may be set.
    var timers: [PlannerTimer] {
        [
            .nextHeight(height), .propose(height: height, round: round), .prevote(height: height, round: round),
            .precommit(height: height, round: round),
        ]
    }

    package mutating func timerFired(_ timer: PlannerTimer) -> [Action] {
        switch timer {
        case .propose(height, round) where step == .propose:  // 57-60
            return vote(.prevote, nil) + applyRules()
        case .prevote(height, round) where step == .prevote:  // 61-64
            return vote(.precommit, nil) + applyRules()
        case .precommit(height, round) where isStarted:  // 65-67
            return [.roundFailed(round)] + startRound(round + 1) + applyRules()
        default: return []
        }
    }

    // MARK: Proposals and votes of this node

    /// 11-21: StartRound.
    mutating func startRound(_ round: UInt32) -> [Action] {
        self.round = min(round, Timeouts.lastRound)
        step = .propose
        hasProposed = false
        hasPrevoteTimer = false
        hasPrecommitTimer = false
        hasPolka = false
        forgetOldRounds()
        // In the listing the proposer needs no timer. Here gossip must sign first, and may fail to.
        let timer = PlannerTimer.propose(height: height, round: self.round)
        return [.setTimer(timer, timeouts.propose(self.round))] + propose()
    }

    /// 14-19.
    mutating func propose() -> [Action] {
        guard proposer(of: round) == here, !hasProposed, proposals[round]?[here] == nil else { return [] }
        hasProposed = true
        guard let valid, blocks[valid.block] != nil else { return [.build] }
        return propose(valid.block, validRound: Int32(valid.round))
    }

    private mutating func propose(_ block: Digest, validRound: Int32) -> [Action] {
        let proposal = Proposal(genesis: genesis, height: height, round: round, validRound: validRound, block: block)
        proposals[round, default: [:]][here] = SignedProposal(proposal: proposal, signature: nil)
        return [.sign(.proposal(height: height, round: round), proposal.encoded)]
    }

    /// Whether ``Action/build`` is not answered yet.
    var awaitsBlock: Bool {
        step == .propose && hasProposed && proposer(of: round) == here && draft == nil && proposals[round]?[here] == nil
    }

    /// Answers ``Action/build``. The block's header is signed first.
    mutating func built(_ header: BlockHeader, _ body: BlockBody) -> [Action] {
        draft = Draft(round: round, header: header, body: body)
        return [.sign(.header(height: height, round: round), header.encoded)]
    }

    /// The block that was built, for its own builder to check; nil if the signature is wrong or too late.
    func signedDraft(round: UInt32, _ signature: Signature) -> Block? {
        guard let draft, draft.round == round, round == self.round, step == .propose,
            here.verifies(signature, of: draft.header.encoded)
        else { return nil }
        return Block(header: draft.header, signature: signature, body: draft.body)
    }

    /// Proposes a block that this node has built.
    package mutating func propose(_ block: CheckedBlock) -> [Action] {
        draft = nil
        let id = block.block.id
        blocks[id] = block
        return propose(id, validRound: -1)
    }

    /// Casts this node's vote of the running round and this step, if it has none yet.
    mutating func vote(_ step: VoteStep, _ block: Digest?) -> [Action] {
        self.step = step == .prevote ? .prevote : .precommit
        let ballot = Ballot(round: round, step: step)
        guard isMember, ownVotes[ballot] == nil else { return [] }
        ownVotes[ballot] = OwnVote(block: block, signature: nil)
        return [.sign(tag(ballot), vote(ballot, block).encoded)]
    }

    private func vote(_ ballot: Ballot, _ block: Digest?) -> Vote {
        Vote(genesis: genesis, height: height, round: ballot.round, step: ballot.step, block: block)
    }

    private func tag(_ ballot: Ballot) -> SigningTag { .vote(height: height, round: ballot.round, step: ballot.step) }

    /// Gossip has signed this node's proposal or vote. It sends a vote itself.
    package mutating func signed(_ tag: SigningTag, _ signature: Signature) -> [Action] {
        switch tag {
        case .proposal(height, let round):
            guard let own = proposals[round]?[here], own.signature == nil,
                here.verifies(signature, of: own.proposal.encoded)
            else { return [] }
            proposals[round]?[here]?.signature = signature
            let message = round == self.round ? ownProposal : nil
            return (message.map { [.send($0)] } ?? []) + applyRules()
        case .vote(height, let round, let step):
            let ballot = Ballot(round: round, step: step)
            guard let own = ownVotes[ballot], own.signature == nil else { return [] }
            let vote = vote(ballot, own.block)
            guard here.verifies(signature, of: vote.encoded) else { return [.count("bad-own-signature")] }
            ownVotes[ballot]?.signature = signature
            votes[ballot, default: [:]][here] = SignedVote(voter: here, vote: vote, signature: signature)
            return applyRules()
        default: return []
        }
    }

    /// What gossip has not signed yet. It is requested again, as gossip may have lost the request.
    var unsigned: [(SigningTag, [UInt8])] {
        var requests: [(SigningTag, [UInt8])] = []
        if let draft, draft.round == round {
            requests.append((.header(height: height, round: round), draft.header.encoded))
        }
        if let own = proposals[round]?[here], own.signature == nil {
            requests.append((.proposal(height: height, round: round), own.proposal.encoded))
        }
        for step in [VoteStep.prevote, .precommit] {
            let ballot = Ballot(round: round, step: step)
            guard let own = ownVotes[ballot], own.signature == nil else { continue }
            requests.append((tag(ballot), vote(ballot, own.block).encoded))
        }
        return requests
    }

    /// Removes what no rule needs any more.
    private mutating func forgetOldRounds() {
        let first = round > Self.pastRounds ? round - Self.pastRounds : 0
        let polkas = [locked, valid].compactMap { $0 }
        proposals = proposals.filter { $0.key >= first }
        votes = votes.filter { ballot, _ in ballot.round >= first || polkas.contains { $0.round == ballot.round } }
        secondVotes = secondVotes.filter { votes[$0.key] != nil }
        ownVotes = ownVotes.filter { $0.key.round >= first }
        var needed = Set(polkas.map(\.block))
        for known in proposals.values.flatMap(\.values) { needed.insert(known.proposal.block) }
        blocks = blocks.filter { needed.contains($0.key) }
        if let draft, draft.round != round { self.draft = nil }
    }
}

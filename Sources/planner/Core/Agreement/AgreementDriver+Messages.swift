import Contracts
import Identity
import Machine

/// Proposals and votes of other members.
extension AgreementDriver {
    /// Milliseconds after which a transaction that is here should be known to every member.
    static let propagationTime: Int64 = 10_000

    mutating func receive(vote message: SignedMessage, at now: Int64) -> [PlannerAction] {
        guard let agreement else { return [] }
        guard let vote = try? SignedVote(message) else { return [.count("undecodable-vote")] }
        guard vote.vote.genesis == agreement.genesis else { return [.count(.anotherGenesis)] }
        guard let parent, parent.nodes[vote.voter] != nil else { return [.count(.senderNotMember)] }
        if vote.vote.height > agreement.height { isBehind = true }
        if vote.vote.height == agreement.height + 1 { early.add(message) }
        guard vote.vote.height == agreement.height, agreement.members.contains(vote.voter) else { return [] }
        // Gossip has verified a message's signature. In a member's own message that is the vote's.
        let actions = receive(vote, isVerified: message.isOwnVote)
        guard parent.parameters.isQuiet, !agreement.isStarted else { return actions }
        // Who doesn't vote writes nothing before the decision, and needs no pause.
        return actions + (agreement.isMember ? hurry(at: now) : start(at: now))
    }

    /// - Precondition: the vote is a member's, for the running height.
    private mutating func receive(_ vote: SignedVote, isVerified: Bool = false) -> [PlannerAction] {
        guard agreement?.knows(vote) == false else { return [] }
        guard isVerified || vote.isGenuine else { return [.count("bad-vote-signature")] }
        return run { $0.receive(vote) }
    }

    mutating func receive(proposal message: SignedMessage, _ pool: TransactionPool, at now: Int64) -> [PlannerAction] {
        guard let agreement, message.sender != here else { return [] }
        guard let received = try? ProposalMessage(encoded: message.payload.bytes) else {
            return [.count("undecodable-proposal")]
        }
        let proposal = received.proposal
        guard proposal.genesis == agreement.genesis else { return [.count(.anotherGenesis)] }
        guard parent?.nodes[message.sender] != nil else { return [.count(.senderNotMember)] }
        if proposal.height == agreement.height + 1 { early.add(message) }
        guard proposal.height == agreement.height else { return [] }
        guard agreement.members.contains(message.sender) else { return [.count(.senderNotMember)] }
        var actions: [PlannerAction] = []
        if !agreement.knows(proposal, by: message.sender) {
            if let refusal = agreement.refusal(of: proposal, by: message.sender) { return [.count(refusal)] }
            guard message.sender.verifies(received.signature, of: proposal.encoded) else {
                return [.count("bad-proposal-signature")]
            }
            let block: CheckedBlock
            do throws(Refusal) {
                if let known = agreement.blocks[proposal.block] {
                    block = known
                } else {
                    block = try check(received, pool, at: now)
                }
            } catch {
                return [.count(error), .log(.warning, "a proposal is refused: \(error)")]
            }
            if case .success = block.validity { actions.append(.keepTransactions(block.block.body)) }
            actions += run { $0.receive(proposal, by: message.sender, signature: received.signature, block) }
        }
        actions += receive(received.prevotes, of: proposal)
        guard let agreement = self.agreement, !agreement.isDecided, agreement.hasAccepted(proposal, by: message.sender)
        else { return actions }
        return actions + markProposed(at: now)
    }

    /// The prevotes that allow a block to be proposed again.
    private mutating func receive(_ prevotes: [MemberSignature], of proposal: Proposal) -> [PlannerAction] {
        guard proposal.validRound >= 0, proposal.validRound < Int64(proposal.round) else { return [] }
        let vote = Vote(
            genesis: proposal.genesis, height: proposal.height, round: UInt32(proposal.validRound), step: .prevote,
            block: proposal.block)
        var actions: [PlannerAction] = []
        for entry in prevotes {
            guard let agreement, !agreement.isDecided, agreement.members.contains(entry.member) else { continue }
            actions += receive(SignedVote(voter: entry.member, vote: vote, signature: entry.signature))
        }
        return actions
    }

    // MARK: Checks of proposed blocks

    private func check(_ received: ProposalMessage, _ pool: TransactionPool, at now: Int64) throws(Refusal)
        -> CheckedBlock
    {
        let block = try Block.decode(received.block)
        guard block.id == received.proposal.block else {
            throw Refusal(.undecodableBlock, "the block is not the one proposed")
        }
        return check(block, round: received.proposal.round, pool, at: now)
    }

    /// Checks a block: whether it is valid, and whether this node agrees with it if it is proposed for the first time.
    func check(_ block: Block, round: UInt32, _ pool: TransactionPool, at now: Int64) -> CheckedBlock {
        let validity = validity(of: block)
        var refusal: Refusal?
        if case .success(let after) = validity, let parent {
            refusal =
                clock.refusal(of: block.header.time, after: parent, at: now)
                ?? refusalOfAbsence(after, parent, pool, round: round, at: now)
                ?? refusalOfOmission(block, after, parent, pool, round: round, at: now)
                ?? refusalOfHaste(block, parent)
        }
        return CheckedBlock(block: block, validity: validity, refusalIfFresh: refusal, arrivedAt: now)
    }

    /// Refuses a block that declares a node absent from which this node has a newer report.
    ///
    /// A liar can send reports to one node only, which then refuses what all others propose. So this rule, like the next one, holds
    /// only until an honest node has had its turn: of the proposers of rounds 1 to f + 1 one is honest.
    private func refusalOfAbsence(
        _ after: SiteState, _ parent: SiteState, _ pool: TransactionPool, round: UInt32, at now: Int64
    ) -> Refusal? {
        guard round <= parent.quorum.oneHonest else { return nil }
        // In a quiet site the last report from before a silence is in no block.
        let recent = parent.parameters.isQuiet ? parent.noticeTime * 3 / 2 : after.parameters.absentAfter
        for member in after.members {
            guard let record = after.nodes[member.id], record.absent, parent.nodes[member.id]?.absent == false,
                let known = pool.reports[member.id], now - known.at <= recent,
                record.reportSequence.map({ $0 < known.message.sequence }) ?? true
            else { continue }
            return Refusal(
                .absenceContradicted,
                "the block declares \(member.name) absent, but this node has a recent report of it")
        }
        return nil
    }

    /// Refuses a block without a transaction that every member should know, that would have an effect, and that has room in it. So no
    /// leader can keep a transaction out of the chain for ever.
    ///
    /// A liar can send each member another transaction, so that each refuses what the others propose. Therefore members also keep the
    /// transactions of proposals (``PlannerAction/keepTransactions(_:)``).
    private func refusalOfOmission(
        _ block: Block, _ after: SiteState, _ parent: SiteState, _ pool: TransactionPool, round: UInt32, at now: Int64
    ) -> Refusal? {
        guard round <= parent.quorum.oneHonest, block.body.transactions.count < BlockBody.transactionLimit else {
            return nil
        }
        var room = BlockBuilder.messageBudget - block.body.encoded.count
        for entry in pool.entries where now - entry.since >= Self.propagationTime {
            room -= BlockBuilder.size(of: entry.message)
            guard room >= 0 else { return nil }
            let (sender, sequence) = (entry.message.sender, entry.message.sequence)
            let isOmitted = [parent, after].allSatisfy { state in
                (try? state.check(entry.transaction, sender: sender, sequence: sequence, at: state.time + 1)) != nil
            }
            guard isOmitted, !parent.mustWait(entry.transaction), !after.mustWait(entry.transaction) else { continue }
            return Refusal(.transactionLeftOut, "\(entry.transaction.summary) of \(parent.name(of: sender))")
        }
        return nil
    }

    /// Refuses a block with a transaction that must wait. All nodes find the same, so this rule holds in every round.
    private func refusalOfHaste(_ block: Block, _ parent: SiteState) -> Refusal? {
        var transition = StateTransition(parent, height: block.header.height, time: block.header.time)
        transition.apply(block.body.plan)
        for message in block.body.transactions {
            guard let transaction = try? Transaction(encoded: message.payload.bytes) else { continue }
            if transition.state.mustWait(transaction) {
                return Refusal(.transactionTooEarly, "\(transaction.summary) of \(parent.name(of: message.sender))")
            }
            try? transition.apply(transaction, sender: message.sender, sequence: message.sequence)
        }
        return nil
    }
}

import Contracts
import PlannerCore

extension Liar {
    /// Sends what it has decided to vote in this round, in place of planner's vote.
    func vote(_ bytes: [UInt8]) {
        guard let honest = try? SignedVote(encoded: bytes) else { return }
        let slot = Slot(height: honest.vote.height, round: honest.vote.round)
        // Where the group has a plan, its votes are made already.
        let hasPlan = group.targets[slot] != nil || does(.hideLocks)
        if !hasPlan, votes[slot]?[honest.vote.step] == nil {
            votes[slot, default: [:]][honest.vote.step] = choose(honest.vote, slot)
        }
        sendVotes(slot, honest.vote.step)
    }

    /// Signs planner's vote without gossip, which would send it to all, and sends what it has decided to vote.
    ///
    /// - Returns: nil if planner gets no signature.
    func sign(_ request: SigningRequest) -> Signature? {
        guard !replaces(request), let vote = try? Vote(encoded: request.bytes.bytes) else { return nil }
        let signature = device.key.sign(vote.encoded)
        self.vote(SignedVote(voter: device.id, vote: vote, signature: signature).encoded)
        return signature
    }

    /// Votes for nothing instead of having planner's precommit signed, by which planner itself would decide.
    ///
    /// - Returns: whether it did.
    private func replaces(_ request: SigningRequest) -> Bool {
        guard does(.preventDecision), let vote = try? Vote(encoded: request.bytes.bytes), let block = vote.block,
            vote.step == .precommit
        else { return false }
        let slot = Slot(height: vote.height, round: vote.round)
        if votes[slot]?[.precommit] == nil {
            log("precommits nil in \(slot) though \(block.short) has a quorum")
            votes[slot, default: [:]][.precommit] = [
                OutgoingMessage(payload: signedVote(vote, for: nil), receivers: otherDevices)
            ]
        }
        sendVotes(slot, .precommit)
        return true
    }

    private func sendVotes(_ slot: Slot, _ step: VoteStep) {
        for message in votes[slot]?[step] ?? [] { send(.vote, message.payload, to: message.receivers) }
    }

    private func choose(_ vote: Vote, _ slot: Slot) -> [OutgoingMessage] {
        var parts: [(block: Digest?, receivers: [SimulatedDevice])] = [(vote.block, otherDevices)]
        if does(.voteNil) { parts = [(nil, otherDevices)] }
        if does(.equivocate), time.chance(perMille: 600) {
            let offered = (group.offers[slot] ?? []).map(\.block).first { $0 != vote.block }
            let other = offered ?? (vote.block == nil ? randomDigest() : nil)
            parts = zip([vote.block, other], halves(in: slot)).map { ($0, $1) }
            for part in parts { log("\(vote.step)s \(part.block?.short ?? "nil") to \(part.receivers.names)") }
        }
        if does(.withholdMessages) {
            for index in parts.indices { parts[index].receivers.removeAll { _ in time.chance(perMille: 600) } }
            log("\(vote.step)s to \(parts.flatMap(\.receivers).names) only")
        }
        return parts.map { OutgoingMessage(payload: signedVote(vote, for: $0.block), receivers: $0.receivers) }
    }

    private func signedVote(_ vote: Vote, for block: Digest?) -> [UInt8] {
        var vote = vote
        vote.block = block
        return SignedVote(voter: device.id, vote: vote, signature: device.key.sign(vote.encoded)).encoded
    }

    private func signedVote(_ slot: Slot, _ step: VoteStep, for block: Digest?) -> [UInt8] {
        let genesis = device.planner.state?.genesis ?? .zero
        return signedVote(
            Vote(genesis: genesis, height: slot.height, round: slot.round, step: step, block: nil), for: block)
    }

    /// Sends to each device both votes for the block that it shall commit.
    func vote(for blocks: [Int: Digest], in slot: Slot) {
        for step in [VoteStep.prevote, .precommit] {
            votes[slot, default: [:]][step] = blocks.sorted { $0.key < $1.key }.map { number, block in
                OutgoingMessage(payload: signedVote(slot, step, for: block), receivers: [site.devices[number]])
            }
            sendVotes(slot, step)
        }
    }

    /// Votes for a proposed block, whatever it is.
    func vote(for proposal: Proposal) {
        let slot = Slot(height: proposal.height, round: proposal.round)
        log("votes for \(proposal.block.short) in \(slot) without a check")
        for step in [VoteStep.prevote, .precommit] {
            let payload = signedVote(slot, step, for: proposal.block)
            votes[slot, default: [:]][step, default: []].append(
                OutgoingMessage(payload: payload, receivers: honestMembers))
            time.after(time.draw(1...300)) { [self] in send(.vote, payload, to: honestMembers) }
        }
    }

    /// If the honest members are divided, sends one of them the votes that complete a quorum, and the others votes for nothing.
    func hideLock(in slot: Slot) {
        let members = honestMembers
        guard slot.height == (device.planner.state?.height ?? 0) + 1,
            let block = group.blockToLock(in: slot, honestMembers: members.count, quorum: quorum)
        else { return }
        let victim = members[(Int(slot.round) + Int(slot.height)) % members.count]
        log("prevotes \(block.short) in \(slot) to \(victim.name), and nil to the others")
        for liar in group.liars { liar.prevote(block, in: slot, to: victim) }
    }

    private func prevote(_ block: Digest, in slot: Slot, to victim: SimulatedDevice) {
        votes[slot] = [
            .prevote: [
                OutgoingMessage(payload: signedVote(slot, .prevote, for: block), receivers: [victim]),
                OutgoingMessage(
                    payload: signedVote(slot, .prevote, for: nil), receivers: honestMembers.filter { $0 !== victim }),
            ]
        ]
        sendVotes(slot, .prevote)
    }
}

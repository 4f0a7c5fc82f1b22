import Contracts
import GossipCore
import Identity
import PlannerCore

extension Liar {
    /// Sends old and invented messages from time to time.
    func sendForgeries() {
        time.after(time.draw(300...1_500)) { [unowned self] in sendForgeries() }
        guard device.isOn, device.gossip.isUp, let state = device.planner.state else { return }
        if does(.replayMessages), !receivedMessages.isEmpty {
            let message = receivedMessages[Int(time.draw(0...receivedMessages.count - 1))]
            log("repeats a \(message.kind.name) of \(site.name(message.sender))")
            send(
                message, to: otherDevices, isRelayed: time.chance(perMille: 500),
                claimedSource: otherDevices.first?.id)
        }
        if does(.forgeMessages) { forgeMessage(state) }
        if does(.forgeTransactions) { forgeTransaction(state) }
    }

    private func forgeMessage(_ state: SiteState) {
        guard let victim = randomHonestMember() else { return }
        let slot = Slot(height: state.height + 1, round: UInt32(time.draw(0...3)))
        switch time.draw(0...5) {
        case 0: forgeVotes(of: victim, slot, state)
        case 1: forgeEnvelope(of: victim)
        case 2: forgeProposal(of: victim, slot, state)
        default: forgeCertificate(state)
        }
    }

    private func forgeVotes(of victim: SimulatedDevice, _ slot: Slot, _ state: SiteState) {
        log("forges votes of \(victim.name) in \(slot)")
        for step in [VoteStep.prevote, .precommit] {
            let vote = Vote(
                genesis: state.genesis, height: slot.height, round: slot.round, step: step,
                block: group.offers[slot]?.first?.block)
            let signature = time.chance(perMille: 500) ? wrongSignature() : device.key.sign(vote.encoded)
            let signed = SignedVote(voter: victim.id, vote: vote, signature: signature)
            if time.chance(perMille: 500) {
                send(.vote, signed.encoded, to: honestMembers, isRelayed: true)
            } else {
                let message = SignedMessage(vote: vote.encoded, voter: victim.id, signature: signature)
                send(message, to: honestMembers, isRelayed: true, claimedSource: victim.id)
            }
        }
    }

    /// A message in another's name.
    private func forgeEnvelope(of victim: SimulatedDevice) {
        let kinds = MessageKind.allCases
        let kind = kinds[Int(time.draw(0...kinds.count - 1))]
        log("forges a \(kind.name) of \(victim.name)")
        let message = SignedMessage(
            kind: kind, sender: victim.id, sequence: UInt64(time.draw(0...5_000)), payload: randomBytes(32),
            signature: wrongSignature())
        send(message, to: honestMembers, isRelayed: true, claimedSource: victim.id)
    }

    /// Proposes a block that names another builder.
    private func forgeProposal(of victim: SimulatedDevice, _ slot: Slot, _ state: SiteState) {
        var block = emptyBlock(after: state)
        log("forges a block of \(victim.name) in \(slot)")
        block.header.builder = victim.id
        block = signed(block.header, block.body)
        send(.proposal, proposal(of: block, slot), to: honestMembers, isRelayed: true)
    }

    /// A valid block that nobody has voted for.
    private func emptyBlock(after state: SiteState) -> Block {
        let draw = device.key.vrf.prove(state.nextDraw.encoded)
        let builder = BlockBuilder(parent: state, builder: device.id, leadership: nil, time: state.time + 1, draw: draw)
        let (header, body) = builder.build(reports: [], transactions: [])
        return signed(header, body)
    }

    /// Sends a valid block as if it were committed.
    private func forgeCertificate(_ state: SiteState) {
        let block = emptyBlock(after: state)
        let height = state.height + 1
        let vote = Vote(genesis: state.genesis, height: height, round: 0, step: .precommit, block: block.id)
        let own = MemberSignature(member: device.id, signature: device.key.sign(vote.encoded))
        let members = state.voterIDs
        let (signers, signatures): (String, [MemberSignature]) =
            switch time.draw(0...3) {
            case 0:
                (
                    "strangers",
                    members.compactMap { _ in
                        SigningKey(seed: randomBytes(SigningKey.seedCount)).map {
                            MemberSignature(member: $0.nodeID, signature: $0.sign(vote.encoded))
                        }
                    }
                )
            case 1: ("itself", [own])
            case 2:
                (
                    "members that did not sign",
                    members.map { $0 == device.id ? own : MemberSignature(member: $0, signature: wrongSignature()) }
                )
            default: ("itself several times", members.map { _ in own })
            }
        log("sends block \(height) with a certificate of \(signers)")
        let certificate = Certificate(
            height: height, round: 0, step: .precommit, block: block.id,
            signatures: signatures.sorted { $0.member < $1.member })
        let blocks = CommittedBlocks(entries: [.init(block: block.encoded, certificate: certificate.encoded)])
        send(.blocks, blocks.encoded, to: honestMembers)
    }
}

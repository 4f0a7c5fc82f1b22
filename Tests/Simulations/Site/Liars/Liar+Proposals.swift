import Contracts
import PlannerCore

extension Liar {
    /// Sends what it has decided to propose in this round, in place of planner's proposal.
    func propose(_ bytes: [UInt8], _ state: SiteState) {
        guard let message = try? ProposalMessage(encoded: bytes) else { return }
        let slot = Slot(height: message.proposal.height, round: message.proposal.round)
        let messages = proposals[slot] ?? choose(message, slot, state)
        proposals[slot] = messages
        for message in messages { send(.proposal, message.payload, to: message.receivers) }
    }

    private func choose(_ message: ProposalMessage, _ slot: Slot, _ state: SiteState) -> [OutgoingMessage] {
        let honest = [OutgoingMessage(payload: message.encoded, receivers: otherDevices)]
        guard let block = try? Block.decode(message.block) else { return honest }
        if does(.withholdMessages), time.chance(perMille: 700) {
            log("withholds its proposal of \(slot)")
            return []
        }
        if does(.grindSeed), block.header.draw.output?.bytes[0].isMultiple(of: 2) == false {
            log("does not like its draw and proposes nothing in \(slot)")
            return []
        }
        guard block.header.height == state.height + 1 else { return honest }
        func toAll(_ block: Block, _ text: String) -> [OutgoingMessage] {
            log("proposes \(text) in \(slot)")
            return [OutgoingMessage(payload: proposal(of: block, slot), receivers: otherDevices)]
        }
        if does(.preventDecision), message.proposal.validRound >= 0 {
            var draft = block
            draft.header.draw = device.key.vrf.prove(state.nextDraw.encoded)
            return toAll(build(state, like: draft), "another block than \(block.id.short), which it should repeat,")
        }
        guard block.header.builder == device.id else { return honest }
        if does(.forgeTransactions), let forged = blockWithForgedTransaction(like: block, state) {
            return toAll(forged, "a block with a forged transaction")
        }
        if does(.proposeInvalidBlocks), time.chance(perMille: 700) {
            let (invalid, reason) = invalidBlock(like: block, state)
            return toAll(invalid, "a block with \(reason)")
        }
        if does(.hideLocks) {
            // To so many that only the liars' votes make a quorum.
            let receivers = Array(honestMembers.prefix(max(1, quorum - group.liars.count)))
            log("proposes \(block.id.short) in \(slot) to \(receivers.names) only")
            return [OutgoingMessage(payload: message.encoded, receivers: receivers)]
        }
        if does(.equivocate) { return equivocate(block, slot, state) }
        if does(.proposeLateTimes) || does(.censor) {
            let changed = build(
                state, like: block, time: does(.proposeLateTimes) ? latestTime(after: state) : nil,
                keeping: does(.censor) ? { [self] in $0 == device.id || group.contains($0) } : nil)
            return toAll(changed, does(.proposeLateTimes) ? "the latest time" : "a block without others' messages")
        }
        return honest
    }

    /// Proposes two valid blocks, each to one half. All liars vote for both.
    private func equivocate(_ block: Block, _ slot: Slot, _ state: SiteState) -> [OutgoingMessage] {
        let change: Int64 = block.header.time < latestTime(after: state) ? 1 : -1
        let blocks = [block, build(state, like: block, time: block.header.time + change)]
        let halves = halves(in: slot)
        var targets: [Int: Digest] = [:]
        for (block, half) in zip(blocks, halves) {
            log("proposes \(block.id.short) in \(slot) to \(half.names)")
            for device in half { targets[device.number] = block.id }
        }
        time.after(time.draw(1...200)) { [self] in group.setTargets(targets, in: slot) }
        return zip(blocks, halves).map { OutgoingMessage(payload: proposal(of: $0, slot), receivers: $1) }
    }

    // MARK: - Blocks

    /// The latest time that the next block may have.
    private func latestTime(after state: SiteState) -> Int64 {
        state.time + max(state.parameters.absentAfter / 3, state.parameters.idleInterval + 1_000)
    }

    func proposal(of block: Block, _ slot: Slot) -> [UInt8] {
        let proposal = Proposal(
            genesis: block.header.genesis, height: slot.height, round: slot.round, validRound: -1, block: block.id)
        return ProposalMessage(
            proposal: proposal, signature: device.key.sign(proposal.encoded), block: block.encoded, prevotes: []
        ).encoded
    }

    func signed(_ header: BlockHeader, _ body: BlockBody) -> Block {
        Block(header: header, signature: device.key.sign(header.encoded), body: body)
    }

    /// Builds a block like an honest one, except for what is given here.
    ///
    /// - Parameters:
    ///   - keeping: whose messages stay in the block; nil: all.
    ///   - forged: added to the block if that has an effect.
    func build(
        _ state: SiteState, like block: Block, time: Int64? = nil, plan: Plan? = nil,
        keeping: ((NodeID) -> Bool)? = nil, with forged: ForgedTransaction? = nil
    ) -> Block {
        let header = block.header
        let builder = BlockBuilder(
            parent: state, builder: device.id,
            leadership: Leadership(engine: header.engine, term: header.term, leader: nil), time: time ?? header.time,
            draw: header.draw, plan: plan)
        var transactions = block.body.transactions.filter { keeping?($0.sender) ?? true }.compactMap { message in
            (try? Transaction(encoded: message.payload.bytes)).map { (message, $0) }
        }
        if let forged { transactions.append((forged.message, forged.transaction)) }
        let (newHeader, body) = builder.build(
            reports: block.body.reports.filter { keeping?($0.sender) ?? true }, transactions: transactions)
        return signed(newHeader, body)
    }

    /// - Returns: a block and what is wrong with it.
    private func invalidBlock(like block: Block, _ state: SiteState) -> (Block, String) {
        var header = block.header
        switch time.draw(0...7) {
        case ..<3: return (build(state, like: block, plan: wrongPlan(block.body.plan, state)), "a wrong plan")
        case 3: header.stateRoot = randomDigest()
        case 4: header.draw = VRFProof(unchecked: randomBytes(VRFProof.count))
        case 5: header.nextMembers = randomDigest()
        case 6: return (build(state, like: block, time: latestTime(after: state) + 60_000), "a time that is too late")
        default: header.parentSignature = wrongSignature()
        }
        return (signed(header, block.body), "a wrong header")
    }

    /// Places nothing, or moves an app to this device.
    private func wrongPlan(_ plan: Plan, _ state: SiteState) -> Plan {
        var wrong = plan
        if !plan.assignments.isEmpty, time.chance(perMille: 500) {
            wrong.assignments = []
            return wrong
        }
        let planned = Set(plan.assignments.map(\.app) + plan.moves.map(\.app))
        let app = state.apps.ascending.first {
            $0.phase == .running && $0.node != device.id && !planned.contains($0.specification.name)
        }
        if let app, let node = app.node {
            wrong.moves.append(Move(app: app.specification.name, from: node, to: device.id))
        }
        return wrong
    }
}

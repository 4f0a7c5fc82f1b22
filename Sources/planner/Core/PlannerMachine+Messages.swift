import Contracts
import Machine

/// Messages from gossip, whose signatures it has verified.
extension PlannerMachine {
    mutating func receive(_ message: SignedMessage) {
        switch message.kind {
        case .report: receiveReport(message)
        case .genesis: receiveGenesis(message)
        case .status: receiveStatus(message)
        case .proposal: perform(agreement.receive(proposal: message, requests.pool, at: now))
        case .vote: perform(agreement.receive(vote: message, at: now))
        case .blocks: receiveBlocks(message)
        case .snapshot: if let chain { perform(sync.receive(snapshot: message, chain, at: now)) }
        case .transaction:
            guard let state = chain?.state else { return }
            perform(requests.receive(message, state, at: now))
            if message.sender == configuration.here { perform(requests.sent(message)) }
        case .leave, .election: break
        }
    }

    private var mayFound: Bool { configuration.invitation == nil && !isRebuilding }

    private mutating func receiveReport(_ message: SignedMessage) {
        guard message.payload.bytes.count <= Validity.payloadLimit else { return perform([.count(.messageTooLarge)]) }
        guard let report = try? Report(encoded: message.payload.bytes) else {
            return perform([.count("undecodable-report")])
        }
        guard let state = chain?.state else {
            if mayFound { perform(founding.receive(report, of: message.sender, at: now)) }
            return
        }
        guard state.nodes[message.sender] != nil else { return perform([.count(.senderNotMember)]) }
        guard (try? Report(encoded: message.payload.bytes, upTo: state.format)) != nil else {
            return perform([.count(.formatNotAgreed)])
        }
        requests.receive(report, in: message, at: now)
        if let newest = requests.pool.reports[message.sender] { perform(agreement.reportArrived(newest, at: now)) }
        if message.sender == configuration.here {
            placements.reported(message.sequence, age: wallTime &- report.load.timestamp, at: now)
        }
    }

    private mutating func receiveGenesis(_ message: SignedMessage) {
        let (bytes, sender) = (message.payload.bytes, message.sender)
        guard sender != configuration.here else { return }
        if let chain, FoundingRecord.begins(bytes) {
            return perform(recoveries.receive(bytes, from: sender, chain, at: now))
        }
        if chain == nil, let record = Joining(configuration)?.founding(in: bytes) { return perform([.begin(record)]) }
        if chain == nil, let record = lostFounding(in: bytes) { return perform([.begin(record)]) }
        if founding.record != nil, let record = try? FoundingRecord(encoded: bytes) {
            return perform(founding.receive(record))
        }
        guard let signed = try? SignedGenesis(encoded: bytes) else { return perform([.count("undecodable-genesis")]) }
        if chain != nil {
            // A node that sends statuses has the chain already.
            if sync.peers.active(at: now)[sender] == nil { perform(founding.answer(sender, at: now)) }
        } else if mayFound {
            perform(founding.receive(signed, from: sender))
        }
    }

    private mutating func receiveStatus(_ message: SignedMessage) {
        let node = message.sender
        guard node != configuration.here else { return }
        guard let status = try? ChainStatus(encoded: message.payload.bytes) else {
            return perform([.count("undecodable-status")])
        }
        // The old state lacks members that have joined since. Their blocks prove themselves.
        if isRebuilding, status.genesis == configuration.history?.chain { sync.receive(status, from: node, at: now) }
        guard let chain else {
            if Joining(configuration)?.genesis == status.genesis { sync.receive(status, from: node, at: now) }
            return
        }
        let state = chain.state
        let isMember = state.nodes[node] != nil
        let names = chain.founding.names
        if status.genesis != state.genesis { statuses.doubt(at: now) }
        if state.parameters.isQuiet, status.wantsAnswers || !isMember || status.height < state.height {
            statuses.answer(at: now)
            if statuses.isDue(isQuiet: true, at: now) { sendStatus(asking: nil) }
        }
        guard let name = names.firstIndex(of: status.genesis) else {
            perform([.count(isMember ? .anotherGenesis : .senderNotMember)])
            let isKnown = isMember || recoveries.competing?.hasMember(node) == true
            guard isKnown || sync.admits(stranger: node, at: now) else { return }
            return perform(recoveries.receive(unknown: status, from: node, chain, sync.peers, at: now))
        }
        if isMember, status.genesis == state.genesis {
            // It may have lost the founding record with its chain.
            if status.height == 0, status.asks == configuration.here {
                perform(recoveries.send(chain.founding, to: node, at: now))
            }
            return receive(status, from: node, state)
        }
        // A member that knows more recoveries than this node will send them.
        if isMember, let own = names.firstIndex(of: state.genesis), name > own {
            return sync.receive(status, from: node, at: now)
        }
        let isOutdated = status.genesis != state.genesis
        if !isMember {
            guard isOutdated || status.asks == configuration.here, sync.admits(stranger: node, at: now) else {
                return perform([.count(.senderNotMember)])
            }
        }
        if isOutdated || status.height == 0 { perform(recoveries.send(chain.founding, to: node, at: now)) }
        perform(sync.answer(status, of: node, state, at: now))
    }

    /// A member of the same chain.
    private mutating func receive(_ status: ChainStatus, from node: NodeID, _ state: SiteState) {
        if status.height == state.height, status.head != state.head {
            perform([
                .count("fork"),
                .log(.error, "fork: \(state.name(of: node)) has a different block at height \(state.height)"),
            ])
        }
        if sync.peers.active(at: now)[node] == nil { agreement.repeatSoon() }
        sync.receive(status, from: node, at: now)
        for message in status.pending where message.kind == .transaction {
            guard message.sender.verifies(message.signature, of: message.signedBytes(site: state.site)) else {
                perform([.count(.badMessageSignature)])
                continue
            }
            perform(requests.receive(message, state, at: now))
        }
        perform(sync.answer(status, of: node, state, at: now))
        reportPlacement()
    }

    private mutating func receiveBlocks(_ message: SignedMessage) {
        let sender = message.sender
        guard let before = chain?.state, sender != configuration.here else { return }
        guard let blocks = try? CommittedBlocks(encoded: message.payload.bytes) else {
            sync.distrust(sender, at: now)
            return perform([.count("undecodable-blocks")])
        }
        for entry in blocks.entries {
            guard stopped == nil, let state = chain?.state else { return }
            do throws(Refusal) {
                if let action = try sync.check(entry, after: state) { perform([action]) }
            } catch {
                return perform([.count(error)] + sync.replace(sender, state, at: now))
            }
        }
        guard stopped == nil, let state = chain?.state, state.height > before.height else { return }
        perform(sync.continueWith(sender, state, at: now))
    }

    /// Every second: tells the others where this node's chain stands, if that is due.
    mutating func tellStatus() {
        guard let state = chain?.state else { return }
        let node = sync.nodeToAsk(state, at: now)
        var pending = requests.unconfirmed(olderThan: Self.resendInterval, at: now)
        let isQuiet = state.parameters.isQuiet
        let isBehind = agreement.isBehind || !sync.peers.ahead(of: state.height, at: now).isEmpty
        statuses.update(isInDoubt: isBehind || overdueTime ?? 0 >= Self.resendInterval, at: now)
        if isQuiet, !statuses.takeRepetition(hasPending: !pending.isEmpty, at: now) { pending = [] }
        if node != nil || !pending.isEmpty || statuses.isDue(isQuiet: isQuiet, at: now) {
            sendStatus(asking: node, pending)
        }
    }

    /// - Parameters:
    ///   - node: the one that is asked for the next blocks, if any are missing.
    ///   - receiver: the only one; nil for all nodes.
    mutating func sendStatus(asking node: NodeID?, _ pending: [SignedMessage] = [], to receiver: NodeID? = nil) {
        guard let state = chain?.state, let round = agreement.agreement?.round else { return }
        let isQuiet = state.parameters.isQuiet
        let status = ChainStatus(
            genesis: state.genesis, height: state.height, head: state.head, round: round, asks: node, pending: pending,
            wantsAnswers: isQuiet && statuses.asksSince != nil)
        if receiver == nil { statuses.sent(at: now) }
        let isLocal = isQuiet && pending.isEmpty
        perform([
            .effect(.publish(PublishRequest(kind: .status, payload: status.encoded, to: receiver, isLocal: isLocal)))
        ])
    }
}

extension SiteHead {
    init(_ state: SiteState) {
        let voters = state.voters.map { Voter(id: $0.id, vrf: $0.vrf, since: state.nodes[$0.id]?.since ?? 0) }
        self.init(
            genesis: state.genesis, site: state.site, height: state.height, membersSince: state.membersSince,
            seed: state.seed, epochSeed: state.epochSeed, members: voters)
    }
}

import ConsensusCore
import Contracts
import SimulationKernel

extension SimulatedElection {
    mutating func perform(_ effect: ElectionEffect, of index: Int) {
        switch effect {
        case .persist(let bytes): nodes[index].disk = bytes
        case .send(let node, let payload): send(payload, from: index, to: node)
        case .setTimer(let timer, let delay):
            let number = nodes[index].timers.set(timer)
            queue.add(
                .timer(timer, number: number, node: index), at: now + nodes[index].clock.duration(delay))
        case .cancelTimer(let timer): nodes[index].timers.cancel(timer)
        case .request(let question):
            if case .store(let call) = question { nodes[index].etcdRequests.append(call.request) }
            queue.add(.question(question, node: index, run: nodes[index].run), at: now + messageDelay())
        case .leadershipChanged(let leadership):
            log { "\($0.name(index)) acknowledges \($0.name(leadership.leader)) in term \(leadership.term)" }
            let isLeader = leadership.leader == nodes[index].id
            nodes[index].leadsSince = isLeader ? nodes[index].leadsSince ?? localTime(index) : nil
            if let head = nodes[index].machine?.head {
                checker.check(leadership, of: nodes[index].id, at: head, paused: pausedNodes)
            }
        case .count(.electionStarted): lastCandidacy = now
        case .log(_, let text): nodes[index].logs.append(text)
        case .count: break
        }
    }

    /// Nodes without processor time. One that has just continued has not seen its clock yet.
    var pausedNodes: Set<NodeID> { Set(nodes.filter { $0.pausedUntil + 5 > now }.map(\.id)) }

    mutating func messageDelay() -> Int64 { random.milliseconds(in: faults.network.delay) }

    // MARK: - Messages

    private mutating func send(_ payload: [UInt8], from index: Int, to node: NodeID?) {
        let message = signedMessage(payload, from: index)
        if mutant == .fallsSilent, let since = nodes[index].leadsSince, localTime(index) > since + 1_500 { return }
        log { "\($0.name(index)) → \(node.map($0.name) ?? "all"): \($0.description(payload))" }
        send(message, from: index, to: node)
    }

    mutating func signedMessage(_ payload: [UInt8], from index: Int) -> SignedMessage {
        nodes[index].sequence += 1
        let bytes = SignedMessage.signedBytes(
            site: HeadChain.site, kind: .election, sequence: nodes[index].sequence, payload: payload)
        return SignedMessage(
            kind: .election, sender: nodes[index].id, sequence: nodes[index].sequence, payload: payload,
            signature: nodes[index].keys.sign(bytes))
    }

    /// A message to all comes back to its sender too.
    mutating func send(_ message: SignedMessage, from index: Int, to node: NodeID?) {
        for target in nodes.indices where node == nil || nodes[target].id == node {
            if target == index {
                if node == nil { queue.add(.message(message, to: target), at: now + 1) }
                continue
            }
            messages += 1
            bytes += message.payload.bytes.count + 145
            let isConnected = groups[index] == groups[target] || isOneWay && groups[index] == 1
            for _ in 0..<(isConnected ? faults.network.copies(&random) : 0) {
                queue.add(.message(message, to: target), at: now + (slowDelay(of: message) ?? messageDelay()))
            }
        }
    }

    private func slowDelay(of message: SignedMessage) -> Int64? {
        guard let slowMessages, let envelope = try? ElectionEnvelope(encoded: message.payload.bytes),
            envelope.body.first == slowMessages.type
        else { return nil }
        return slowMessages.delay
    }

    /// Gossip draws, and etcd stores.
    mutating func answer(_ question: ElectionRequest, of index: Int) {
        var answer: ElectionReply?
        switch question {
        case .vrfProof(let alpha):
            if !random.chance(perMille: faults.lostAnswer) { answer = .vrfProof(nodes[index].keys.draw(alpha)) }
        case .store(let call):
            messages += 2
            // The request may be lost, or its answer.
            if now >= etcdUpAt, groups[index] == 0, !random.chance(perMille: faults.lostAnswer) {
                let reply = etcd.perform(call, now: now)
                if !random.chance(perMille: faults.lostAnswer) { answer = .store(reply) }
            }
        }
        var delay = answer == nil ? random.milliseconds(in: 1...1_000) : messageDelay()
        if random.chance(perMille: faults.lateAnswer) { delay = random.milliseconds(in: 200...6_000) }
        queue.add(.answer(answer, to: question, node: index, run: nodes[index].run), at: now + delay)
    }

    // MARK: - Blocks

    /// A block needs a quorum of members that are connected and have the block before it.
    mutating func appendBlock() {
        let head = chain.newest
        let ready = nodes.indices.filter {
            head.has(nodes[$0].id) && nodes[$0].machine != nil && nodes[$0].height == Int(head.height)
        }
        let byGroup = Dictionary(grouping: ready) { groups[$0] }
        if let group = byGroup.first(where: { $0.value.count >= head.quorum })?.key {
            chain.append(change: random.chance(perMille: faults.membership) ? membershipChange(head) : nil)
            for index in nodes.indices where groups[index] == group && nodes[index].height == Int(head.height) {
                receiveBlock(index)
            }
        }
        // The others get their missing blocks from nodes that they can reach.
        for index in nodes.indices where nodes[index].height < Int(chain.newest.height) {
            let heights = nodes.indices.filter { groups[$0] == groups[index] && nodes[$0].machine != nil }
                .map { nodes[$0].height }
            while nodes[index].height < heights.max() ?? 0 { receiveBlock(index) }
        }
    }

    private mutating func receiveBlock(_ index: Int) {
        nodes[index].height += 1
        queue.add(.head(node: index), at: now + random.milliseconds(in: 1...30))
    }

    /// A node that joins or leaves. At least three members stay.
    private mutating func membershipChange(_ head: SiteHead) -> Voter? {
        let voter = nodes[random.next(in: 0...nodes.count - 1)].voter
        return head.has(voter.id) && head.members.count <= 3 ? nil : voter
    }

    /// Sends a head with a change to all nodes at once.
    mutating func appendHead(change: Voter? = nil, genesis: Digest? = nil) {
        chain.append(change: change, genesis: genesis)
        for index in nodes.indices {
            nodes[index].height = Int(chain.newest.height)
            step(index, .head(chain.newest))
        }
    }

    // MARK: - Transcript

    func name(_ index: Int) -> String { "pi\(index + 1)" }
    func name(_ id: NodeID?) -> String { nodes.firstIndex { $0.id == id }.map(name) ?? "nobody" }

    func description(_ payload: [UInt8]) -> String {
        guard let envelope = try? ElectionEnvelope(encoded: payload) else { return "\(payload.count) bytes" }
        if envelope.body.isEmpty { return "I elect by \(envelope.engine)" }
        return nodes.indices.reduce(engine.description(of: envelope.body)) { text, index in
            text.replacing(nodes[index].id.short, with: name(index))
        }
    }

    mutating func log(_ text: (Self) -> String) {
        guard transcript != nil else { return }
        let time = String(now)
        let line = String(repeating: " ", count: max(0, 5 - time.count)) + time + "  " + text(self)
        transcript?.append(line)
    }
}

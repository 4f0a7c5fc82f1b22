import ConsensusCore
public import Contracts
import SimulationKernel

extension SimulatedElection {
    mutating func makeFaults() {
        if random.chance(perMille: faults.partition) {
            let last = random.next(in: 1...2)
            groups = groups.map { _ in random.next(in: 0...last) }
            isOneWay = random.chance(perMille: faults.oneWay)
        } else if random.chance(perMille: faults.partition * 2) {
            separate(groups.map { _ in 0 })
        }
        if random.chance(perMille: faults.etcdOutage) { etcdUpAt = now + random.milliseconds(in: 500...6_000) }
        if random.chance(perMille: faults.etcdNonsense) {
            etcd.put(Array("nonsense".utf8), under: etcdKey, lease: Int64(random.next(in: 0...20)))
        }
        if random.chance(perMille: faults.falseMessage) { sendFalseMessage() }
        checker.checkSingleLeader(paused: pausedNodes)
        for index in nodes.indices {
            if random.chance(perMille: faults.crash) { crash(index) }
            if random.chance(perMille: faults.pause) {
                nodes[index].pausedUntil = now + random.milliseconds(in: 100...4_000)
            }
            if random.chance(perMille: faults.blame), let leadership = nodes[index].machine?.leadership {
                blame(leadership, by: [index])
            }
        }
    }

    /// The key in which nodes that elect through etcd write their leader.
    var etcdKey: String { "poise/\(chain.newest.genesis)/leader" }

    /// The planners of these nodes report that the leader has failed at the last two heights.
    public mutating func blame(_ leadership: Leadership, by reporters: [Int]) {
        guard let leader = leadership.leader else { return }
        for index in reporters {
            for height in nodes[index].height...nodes[index].height + 1 {
                step(index, .leaderFailed(LeaderFailure(leader: leader, term: leadership.term, height: UInt64(height))))
            }
        }
    }

    /// Stops a node for up to three seconds.
    public mutating func crash(_ index: Int) {
        guard nodes[index].machine != nil else { return }
        log { "\($0.name(index)) crashes" }
        end(index)
        queue.add(.restart(node: index), at: now + random.milliseconds(in: 1...3_000))
    }

    /// Stops a node for good.
    public mutating func kill(_ index: Int) {
        log { "\($0.name(index)) dies" }
        nodes[index].isDead = true
        end(index)
    }

    private mutating func end(_ index: Int) {
        nodes[index].machine = nil
        nodes[index].run += 1
        nodes[index].timers.cancelAll()
        nodes[index].leadsSince = nil
        nodes[index].machineBeforeVote = nil
        checker.nodeStopped(nodes[index].id)
        if mutant == .voteNotPersisted { nodes[index].disk = nil }
    }

    /// From now on messages whose body begins with this byte take so many milliseconds.
    public mutating func delayMessages(ofType type: UInt8, by delay: Int64) { slowMessages = (type, delay) }

    /// No node joins or leaves any more, and no leader is reported as failed.
    public mutating func keepMembers() {
        faults.membership = 0
        faults.blame = 0
    }

    /// Nodes of different groups can't reach each other.
    public mutating func separate(_ groups: [Int]) {
        self.groups = groups
        isOneWay = false
    }

    /// Ends all faults and starts all nodes that are not dead. Paused nodes continue when their time has come.
    public mutating func heal() {
        faults = ElectionFaults(drift: faults.drift)
        separate(groups.map { _ in 0 })
        etcdUpAt = 0
        for index in nodes.indices where nodes[index].machine == nil && !nodes[index].isDead { start(index) }
    }

    // MARK: - False messages

    /// A member sends a message with a wrong content to all.
    private mutating func sendFalseMessage() {
        let liar = random.next(in: 0...nodes.count - 1)
        let isCertificate = random.chance(perMille: 500)
        guard let body = isCertificate ? falseCertificate(of: nodes[liar].id) : falseStatement() else { return }
        let payload = ElectionEnvelope(genesis: HeadChain.genesis, engine: engine.name, body: body).encoded
        log { "\($0.name(liar)) lies to all: \($0.description(payload))" }
        // Without a valid signature it can't count as a second vote, which no engine tolerates.
        var message = signedMessage(payload, from: liar)
        message.signature = .zero
        send(message, from: liar, to: nil)
    }

    private var highestTerm: UInt64 { nodes.compactMap { $0.machine?.leadership.term }.max() ?? 0 }

    /// A statement about terms or ballots that do not exist, or about a node that is no member.
    private mutating func falseStatement() -> [UInt8]? {
        let term = highestTerm + UInt64(random.next(in: 0...3_000))
        let ballot = [1, 2, 500, 1 << 32, (1 << 63) - 1][random.next(in: 0...4)] as UInt64
        let node = nodes[random.next(in: 0...nodes.count - 1)].id
        var body = ByteWriter()
        switch (engine.name, random.next(in: 0...2)) {
        case ("raft", 0), ("raft", 1):
            body.integer(UInt8(4))
            body.integer(term)
        case ("raft", _):
            body.integer(UInt8(6))
            body.integer(term)
            body.bool(false)
        case ("paxos", 0):
            // A promise with an acceptance that never was.
            body.integer(UInt8(2))
            body.integer(highestTerm)
            body.integer(UInt64(1))
            body.value(node)
            body.bool(true)
            body.integer(UInt64(0))
            body.value(node)
            body.value(NodeID(unchecked: [UInt8](repeating: 0xEE, count: 32)))
        case ("paxos", _):
            body.integer(UInt8(4))
            body.integer(term)
            body.bool(true)
            body.integer(ballot)
            body.value(node)
        default: return nil
        }
        return body.bytes
    }

    /// A claim to lead, with random signatures or a random proof.
    private mutating func falseCertificate(of liar: NodeID) -> [UInt8]? {
        let head = chain.newest
        let term = highestTerm + UInt64(random.next(in: 0...2))
        var statement = ByteWriter()
        var body = ByteWriter()
        switch engine.name {
        case "raft":
            statement.integer(UInt8(3))
            statement.integer(term)
            statement.value(liar)
            statement.integer(head.height)
            body.integer(UInt8(7))
            body.byteString(falseSignatures(of: statement.bytes, head))
        case "paxos":
            statement.integer(UInt8(3))
            statement.integer(term)
            statement.integer(UInt64(random.next(in: 1...9)))
            statement.value(liar)
            statement.value(liar)
            body.integer(UInt8(7))
            body.byteString(falseSignatures(of: statement.bytes, head))
            body.integer(UInt64(1))
        case "poet":
            body.integer(UInt8(1))
            body.integer(head.height + 1)
            body.value(VRFProof(unchecked: randomBytes(VRFProof.count)))
        default: return nil
        }
        return body.bytes
    }

    private mutating func falseSignatures(of statement: [UInt8], _ head: SiteHead) -> [UInt8] {
        var signers: [NodeID: QuorumCertificate.Signer] = [:]
        for voter in head.members {
            signers[voter.id] = QuorumCertificate.Signer(
                member: voter.id, sequence: 1, signature: Signature(unchecked: randomBytes(Signature.count)))
        }
        return QuorumCertificate(statement: statement, signers: signers).encoded
    }

    private mutating func randomBytes(_ count: Int) -> [UInt8] {
        (0..<count).map { _ in UInt8(truncatingIfNeeded: random.next()) }
    }
}

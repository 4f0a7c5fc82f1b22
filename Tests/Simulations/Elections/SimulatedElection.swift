public import ConsensusCore
public import Contracts
import Machine
import SimulationKernel

/// The consensus services of a site, which elect a leader. The same seed gives the same history.
public struct SimulatedElection: Sendable {
    struct Node: Sendable {
        let keys: SimulatedKeys
        var clock: DeviceClock
        /// nil while the node is down.
        var machine: ConsensusMachine?
        /// Changes with each start and each end of the process.
        var run = 0
        var disk: [UInt8]?
        var timers = TimerTable<ElectionTimer>()
        /// The last block that its planner has.
        var height = 0
        /// Until then the process gets no processor time, and its events wait.
        var pausedUntil: Int64 = 0
        var sequence: UInt64 = 0
        /// The last messages in gossip's feed, which a new process gets again.
        var feed: [SignedMessage] = []
        /// Whether it stays down.
        var isDead = false
        /// By its own clock, since when it believes that it leads.
        var leadsSince: Int64?
        /// The machine before its last vote, for ``ElectionMutant/votesTwice``.
        var machineBeforeVote: ConsensusMachine?
        /// For tests.
        var etcdRequests: [EtcdCall.Request] = []
        var logs: [String] = []

        var id: NodeID { keys.id }
        var voter: Voter { Voter(id: id, vrf: keys.vrf) }
    }

    enum Event: Sendable {
        case message(SignedMessage, to: Int)
        case timer(ElectionTimer, number: Int, node: Int)
        case head(node: Int)
        case question(ElectionRequest, node: Int, run: Int)
        case answer(ElectionReply?, to: ElectionRequest, node: Int, run: Int)
        case restart(node: Int)
        case block
        case faults
    }

    public let engine: any Election.Type
    public let heartbeat: Int64
    public let timeout: Int64
    let mutant: ElectionMutant?
    let checks: ElectionChecks

    public internal(set) var now: Int64 = 0
    var random: SplitMix64
    var queue = EventQueue<Event>()
    public internal(set) var faults: ElectionFaults
    var nodes: [Node] = []
    var chain: HeadChain
    var checker: LeadershipChecker
    /// Nodes of different groups can't reach each other. Those of group 0 reach etcd.
    var groups: [Int]
    /// Whether messages pass from group 1 to the others, but not back.
    var isOneWay = false
    var etcd = SimulatedEtcd()
    /// When etcd is up again.
    var etcdUpAt: Int64 = 0
    /// Messages whose body begins with this byte take so many milliseconds.
    var slowMessages: (type: UInt8, delay: Int64)?

    /// Messages between nodes and to etcd, and their bytes.
    public internal(set) var messages = 0
    public internal(set) var bytes = 0
    /// When a node last became a candidate.
    public var lastCandidacy: Int64?
    public internal(set) var transcript: [String]?

    /// - Parameters:
    ///   - count: members at the start.
    ///   - spares: nodes that may join.
    ///   - hasRealKeys: Ed25519 and RFC 9381 instead of hashes, which are faster.
    public init(
        _ engine: any Election.Type, seed: UInt64, count: Int, spares: Int = 0, faults: ElectionFaults,
        mutant: ElectionMutant? = nil, heartbeat: Int64 = 250, timeout: Int64 = 1_000, hasRealKeys: Bool = false,
        hasTranscript: Bool = false
    ) {
        self.engine = engine
        self.heartbeat = heartbeat
        self.timeout = timeout
        self.faults = faults
        self.mutant = mutant
        checks = hasRealKeys ? .real : SimulatedKeys.hashChecks
        checker = LeadershipChecker(engine: engine, checks: checks)
        transcript = hasTranscript ? [] : nil
        groups = [Int](repeating: 0, count: count + spares)
        random = SplitMix64(seed: seed)
        for index in 0..<count + spares {
            let clock = DeviceClock(
                offset: random.milliseconds(in: 0...1_000_000),
                drift: random.milliseconds(in: -faults.drift...faults.drift))
            nodes.append(Node(keys: hasRealKeys ? .real(index) : .hashes(index), clock: clock))
        }
        chain = HeadChain(members: nodes.prefix(count).map(\.voter))
        for index in nodes.indices { start(index) }
        queue.add(.faults, at: 250)
        queue.add(.block, at: HeadChain.blockInterval)
    }

    // MARK: - Leaders

    /// The first guarantee that was broken.
    public var violation: String? { checker.violation }

    public mutating func report(_ violation: String) { checker.report(violation) }

    /// The leader that a quorum of the members acknowledges, if no member acknowledges another one.
    public var quorumLeadership: Leadership? {
        let head = chain.newest
        let acknowledged = nodes.filter { head.has($0.id) }.compactMap { $0.machine?.leadership }
            .filter { $0.leader != nil }
        guard let first = acknowledged.first, acknowledged.count >= head.quorum,
            acknowledged.allSatisfy({ $0.leader == first.leader && $0.term == first.term })
        else { return nil }
        return first
    }

    /// The leader that a quorum of the members acknowledges.
    public var majorityLeadership: Leadership? {
        let head = chain.newest
        var counts: [Leadership: Int] = [:]
        for node in nodes where head.has(node.id) {
            guard var leadership = node.machine?.leadership, leadership.leader != nil else { continue }
            leadership.certificate = nil
            counts[leadership, default: 0] += 1
        }
        return counts.first { $0.value >= head.quorum }?.key
    }

    /// The leader that all nodes acknowledge; nil if one is down.
    public var agreedLeadership: Leadership? {
        nodes.allSatisfy { $0.machine?.leadership.leader != nil } ? quorumLeadership : nil
    }

    /// By node; nil for one that is down.
    public var leaderships: [Leadership?] { nodes.map { $0.machine?.leadership } }

    public func index(of node: NodeID?) -> Int? { nodes.firstIndex { $0.id == node } }

    /// Whether there is still a quorum if one more member stops.
    public var canLoseMember: Bool {
        let head = chain.newest
        return nodes.count { head.has($0.id) && $0.machine != nil } > head.quorum
    }

    // MARK: - Events

    /// Runs for so many milliseconds, or until a condition holds or a guarantee is broken.
    public mutating func run(for milliseconds: Int64, until isDone: (Self) -> Bool = { _ in false }) {
        let end = now + milliseconds
        while violation == nil, !isDone(self), let (time, event) = queue.next(until: end - 1) {
            now = max(now, time)
            handle(event)
        }
        if violation == nil, !isDone(self) { now = end }
    }

    private mutating func handle(_ event: Event) {
        switch event {
        case .message(let message, let index):
            if delay(event, for: index) { return }
            nodes[index].feed.append(message)
            if nodes[index].feed.count > 400 { nodes[index].feed.removeFirst(200) }
            step(index, .message(message))
        case .timer(let timer, let number, let index):
            if !delay(event, for: index), nodes[index].timers.fires(timer, number) { step(index, .timer(timer)) }
        case .head(let index):
            if !delay(event, for: index) { step(index, .head(chain.heads[nodes[index].height])) }
        case .question(let question, let index, let run):
            if nodes[index].run == run { answer(question, of: index) }
        case .answer(let answer, let question, let index, let run):
            if nodes[index].run == run, !delay(event, for: index) { step(index, .reply(question, answer)) }
        case .restart(let index): if nodes[index].machine == nil, !nodes[index].isDead { start(index) }
        case .block:
            appendBlock()
            queue.add(.block, at: now + HeadChain.blockInterval)
        case .faults:
            makeFaults()
            queue.add(.faults, at: now + 250)
        }
    }

    /// - Returns: whether the node is paused, so that the event comes later.
    private mutating func delay(_ event: Event, for index: Int) -> Bool {
        guard nodes[index].pausedUntil > now else { return false }
        queue.add(event, at: nodes[index].pausedUntil)
        return true
    }

    /// Starts a node with what is on its disk.
    mutating func start(_ index: Int) {
        nodes[index].run += 1
        nodes[index].isDead = false
        let configuration = ElectionConfiguration(
            own: nodes[index].id, seed: random.next(), heartbeat: heartbeat, timeout: timeout,
            checks: mutant == .certificateUnchecked ? SimulatedKeys.noChecks : checks)
        do {
            let election = try engine.init(configuration, stored: nodes[index].disk)
            nodes[index].machine = ConsensusMachine(own: nodes[index].id, election: election)
            log { "\($0.name(index)) starts in term \(election.leadership.term)" }
        } catch {
            return report("\(name(index)) can't read its stored state: \(error)")
        }
        // After a power cut gossip has no old messages either.
        let feed = random.chance(perMille: 500) ? nodes[index].feed : []
        step(index, .head(chain.heads[nodes[index].height]))
        for message in feed { queue.add(.message(message, to: index), at: now + 1) }
    }

    func localTime(_ index: Int) -> Int64 { nodes[index].clock.time(at: now) }

    mutating func step(_ index: Int, _ kind: ConsensusEvent.Kind) {
        let leaderClockStopped = mutant == .expiredLeaseHonoured ? nodes[index].leadsSince : nil
        let event = ConsensusEvent(now: leaderClockStopped ?? localTime(index), kind)
        guard let before = nodes[index].machine, let effects = nodes[index].machine?.step(event) else { return }
        if mutant == .votesTwice, case .message = kind { voteAgain(index, event, before, effects) }
        for effect in effects {
            // The node may crash between two effects, and during a write, which may then be done or not.
            if faults.crash > 0, random.next(below: 2_000) == 0 {
                if case .persist(let bytes) = effect, random.chance(perMille: 500) { nodes[index].disk = bytes }
                crash(index)
            }
            guard nodes[index].machine != nil else { return }
            perform(effect, of: index)
        }
    }

    /// Also answers as the node would have before its last vote.
    private mutating func voteAgain(
        _ index: Int, _ event: ConsensusEvent, _ before: ConsensusMachine, _ effects: [ElectionEffect]
    ) {
        func isVote(_ effects: [ElectionEffect]) -> Bool {
            effects.contains { if case .persist = $0 { true } else { false } }
        }
        if isVote(effects) {
            nodes[index].machineBeforeVote = before
        } else if var machine = nodes[index].machineBeforeVote {
            let effects = machine.step(event)
            guard isVote(effects) else { return }
            for case .send(let node?, let payload) in effects { perform(.send(to: node, payload), of: index) }
        }
    }
}

import Contracts
import GossipCore
import Identity
import Machine
import SimulationKernel

/// Gossip services on a simulated network. The same seed gives the same history.
struct GossipNetwork {
    struct Node {
        var machine: GossipMachine
        /// What is on its disk.
        var sequences: [UInt8]
        var ledger: [UInt8]
        var keyGuard: [UInt8]?
        /// The index of the node whose key and name it has, if that is another one.
        var original: Int?
        var isUp = true
        var openWrites = 0
        /// Changes when the node crashes. Events for an earlier run are dropped.
        var run = 0
        var timers = TimerTable<GossipTimer>()
        /// Messages in its feed since its last start.
        var delivered: [SignedMessage] = []
        var newestReport: SignedMessage?
    }

    /// A node that waits for the reply to a request.
    private struct Sender {
        var node: Int
        var run: Int
        var onReply: @Sendable (GossipReply) -> GossipEvent.Kind
        var onFailure: GossipEvent.Kind
    }

    private struct Event {
        var node: Int
        var run: Int
        var kind: GossipEvent.Kind
        var timer: (GossipTimer, number: Int)?
        var sender: Sender?
    }

    static let site = "attic"
    /// Milliseconds after which a request without a reply has failed.
    private static let timeout: Int64 = 2_000

    private(set) var nodes: [Node] = []
    private(set) var now: Int64 = 0
    var conditions = NetworkConditions(delay: 1...5)
    var random: SplitMix64
    /// Pairs of nodes that can't reach each other, the lower index first.
    var cuts: Set<[Int]> = []
    /// Signatures of all messages that nodes have published.
    private(set) var published: Set<Signature> = []
    /// How often each message was sent from one node to another.
    private(set) var copies: [Signature: Int] = [:]
    /// Answers to ``request(_:_:)``.
    private(set) var answers: [RequestID: GossipReply] = [:]
    private var queue = EventQueue<Event>()
    private var requests: UInt64 = 0

    /// - Parameter peers: the nodes whose addresses each node is configured with.
    init(seed: UInt64, count: Int, peers: (Int) -> [Int]) throws {
        random = SplitMix64(seed: seed)
        for index in 0..<count {
            let (sequences, ledger) = GossipMachine.initialRecords
            let machine = try Self.machine(index, peers(index), sequences, ledger, epoch: random.next())
            nodes.append(Node(machine: machine, sequences: sequences, ledger: ledger))
            start(index)
        }
    }

    static func key(_ index: Int) -> SigningKey { SigningKey(seed: [UInt8](repeating: UInt8(index + 1), count: 32))! }
    static func address(_ index: Int) -> String { "10.0.0.\(index):7700" }

    private static func machine(
        _ index: Int, _ peers: [Int], _ sequences: [UInt8], _ ledger: [UInt8], _ keyGuard: [UInt8]? = nil, epoch: UInt64
    ) throws -> GossipMachine {
        try GossipMachine(
            key: key(index),
            configuration: GossipConfiguration(name: "pi\(index)", site: site, peers: peers.map(address)),
            sequences: sequences, ledger: ledger, keyGuard: keyGuard, epoch: epoch)
    }

    private mutating func start(_ index: Int) {
        schedule(index, .formats(newest: SiteFormat.newest, ofSite: SiteFormat.newest), after: 0)
        schedule(index, .started, after: 0)
        schedule(
            index, .advertise(gossip: Self.address(index), migrator: "10.0.0.\(index):7701", migratorKey: .zero),
            after: 0)
    }

    mutating func crash(_ index: Int) {
        nodes[index].isUp = false
        nodes[index].run += 1
    }

    /// Adds a node that is off, with a copy of another one's disk.
    mutating func copyDisk(of index: Int) {
        let node = nodes[index]
        nodes.append(
            Node(
                machine: node.machine, sequences: node.sequences, ledger: node.ledger, keyGuard: node.keyGuard,
                original: index, isUp: false))
    }

    /// Starts a node with what is on its disk.
    mutating func restart(_ index: Int, peers: [Int]) throws {
        nodes[index].machine = try Self.machine(
            nodes[index].original ?? index, peers, nodes[index].sequences, nodes[index].ledger, nodes[index].keyGuard,
            epoch: random.next())
        nodes[index].isUp = true
        nodes[index].delivered = []
        nodes[index].timers.cancelAll()
        start(index)
    }

    // MARK: - Events

    mutating func schedule(_ node: Int, _ kind: GossipEvent.Kind, after delay: Int64) {
        queue.add(Event(node: node, run: nodes[node].run, kind: kind), at: now + delay)
    }

    /// Sends a node a request of its own device at once. Its answer is in ``answers``.
    mutating func request(_ node: Int, _ kind: (RequestID) -> GossipEvent.Kind) -> RequestID {
        requests += 1
        let id = RequestID(requests)
        step(node, kind(id), nil)
        return id
    }

    mutating func run(for milliseconds: Int64) {
        let end = now + milliseconds
        while let (time, event) = queue.next(until: end) {
            now = time
            guard nodes[event.node].isUp, nodes[event.node].run == event.run else {
                if let sender = event.sender { fail(sender) }
                continue
            }
            if let (timer, number) = event.timer, !nodes[event.node].timers.fires(timer, number) { continue }
            step(event.node, event.kind, event.sender)
        }
        now = end
    }

    private mutating func step(_ index: Int, _ kind: GossipEvent.Kind, _ sender: Sender?) {
        for effect in nodes[index].machine.step(GossipEvent(now: now, kind)) {
            perform(effect, index, sender)
            if effect.isWrite { nodes[index].openWrites += 1 }
        }
        while nodes[index].openWrites > 0 {
            nodes[index].openWrites -= 1
            step(index, .stored, nil)
        }
    }

    private mutating func perform(_ effect: GossipEffect, _ index: Int, _ sender: Sender?) {
        switch effect {
        case .heartbeat: break
        case .persistSequences(let bytes): nodes[index].sequences = bytes
        case .persistLedger(let bytes, _): nodes[index].ledger = bytes
        case .persistKeyGuard(let bytes, _): nodes[index].keyGuard = bytes
        case .send(let id, let batch, let address):
            for delivery in batch.deliveries { copies[delivery.message.signature, default: 0] += 1 }
            send(from: index, to: address, .failed(id, reason: "timed out"), { .received($0, batch) }) { answer in
                if case .received = answer { .sent(id) } else { .refused(id, reason: "\(answer)") }
            }
        case .notify(_, let batch, let address):
            for delivery in batch.deliveries { copies[delivery.message.signature, default: 0] += 1 }
            guard let target = reach(address, from: index) else { return }
            schedule(target, .received(nextRequest(), batch), after: delay())
        case .ask(let id, let question, let address):
            send(from: index, to: address, .failed(id, reason: "timed out"), { .asked($0, question) }) { answer in
                if case .needed(let needed) = answer {
                    .answered(id, needed: needed, roundTrip: 900)
                } else {
                    .refused(id, reason: "\(answer)")
                }
            }
        case .identify(let address):
            let failure = GossipEvent.Kind.unidentified(address: address, reason: "no answer")
            guard let target = reach(address, from: index, orElse: failure) else { return }
            let caller = nodes[index].machine.info.id
            step(target, .called(by: caller, address: Self.address(index)), nil)
            let info = nodes[target].machine.info(for: caller, now: now)
            schedule(index, .identified(address: address, info, roundTrip: 700), after: delay() * 2)
        case .askPeers(let id, let address):
            let failure = GossipEvent.Kind.peersNotLearned(from: id, reason: "no answer")
            guard let target = reach(address, from: index, orElse: failure) else { return }
            guard !nodes[target].machine.isHeld else { return schedule(index, failure, after: delay()) }
            let hints = nodes[target].machine.peerStates(now: now).map(\.hint)
            schedule(index, .peersLearned(from: id, hints, roundTrip: 800), after: delay() * 2)
        case .deliver(let line):
            nodes[index].delivered.append(line.message)
            guard line.message.sender == Self.key(index).nodeID else { return }
            published.insert(line.message.signature)
            if line.message.kind == .report { nodes[index].newestReport = line.message }
        case .answer(let id, let answer):
            if let sender { reply(answer, to: sender, from: index) } else { answers[id] = answer }
        case .setTimer(let timer, let delay):
            let number = nodes[index].timers.set(timer)
            let event = Event(node: index, run: nodes[index].run, kind: .timer(timer), timer: (timer, number))
            queue.add(event, at: now + delay)
        case .count, .connected, .pooled, .log: break
        }
    }

    // MARK: - Requests between nodes

    private func canReach(_ target: Int, from source: Int) -> Bool {
        nodes[target].isUp && !cuts.contains([min(source, target), max(source, target)])
    }

    private mutating func delay() -> Int64 { random.milliseconds(in: conditions.delay) }

    /// - Returns: the node at an address. If a request to it gets lost: nil, and the sender gets `failure`.
    private mutating func reach(_ address: String, from source: Int, orElse failure: GossipEvent.Kind? = nil) -> Int? {
        guard let target = nodes.indices.first(where: { Self.address($0) == address }),
            canReach(target, from: source), !random.chance(perMille: conditions.loss)
        else {
            if let failure { schedule(source, failure, after: Self.timeout) }
            return nil
        }
        return target
    }

    private mutating func nextRequest() -> RequestID {
        requests += 1
        return RequestID(requests)
    }

    private mutating func send(
        from source: Int, to address: String, _ failure: GossipEvent.Kind, _ kind: (RequestID) -> GossipEvent.Kind,
        onReply: @escaping @Sendable (GossipReply) -> GossipEvent.Kind
    ) {
        guard let target = reach(address, from: source, orElse: failure) else { return }
        let sender = Sender(node: source, run: nodes[source].run, onReply: onReply, onFailure: failure)
        for copy in 0..<(random.chance(perMille: conditions.duplication) ? 2 : 1) {
            let event = Event(
                node: target, run: nodes[target].run, kind: kind(nextRequest()), sender: copy == 0 ? sender : nil)
            queue.add(event, at: now + delay())
        }
    }

    private mutating func reply(_ answer: GossipReply, to sender: Sender, from source: Int) {
        guard canReach(sender.node, from: source), !random.chance(perMille: conditions.loss) else {
            return fail(sender)
        }
        queue.add(Event(node: sender.node, run: sender.run, kind: sender.onReply(answer)), at: now + delay())
    }

    private mutating func fail(_ sender: Sender) {
        queue.add(Event(node: sender.node, run: sender.run, kind: sender.onFailure), at: now + Self.timeout)
    }

    // MARK: - Load

    static func sample(_ at: Int64, apps: Int = 0, cpu: Int = 100_000) -> LoadMatrix {
        LoadMatrix(
            timestamp: at, device: Score(cpu: cpu, ram: 200_000),
            apps: (0..<apps).map { AppScore(app: "app\(10 + $0)", incarnation: 1, score: Score(cpu: cpu / 10)) },
            services: [],
            capacity: Capacity(
                cpuMillicores: 4_000, ramBytes: 4 << 30, diskBytesPerSecond: 40 << 20,
                networkBytesPerSecond: 125_000_000),
            facts: Facts(
                architecture: "aarch64", kernel: "6.12", engineVersion: "28.0", storageDriver: "overlay2",
                checkpoints: true, pageSize: 4_096))
    }
}

extension GossipEffect {
    var isWrite: Bool {
        switch self {
        case .persistSequences, .persistLedger, .persistKeyGuard: true
        default: false
        }
    }
}

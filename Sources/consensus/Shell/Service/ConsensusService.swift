import ConsensusCore
import Contracts
import Logging
import Runtime
import Synchronization

/// Runs the election: the core with its storage, timers and messages.
final class ConsensusService: Sendable {
    typealias Loop = MachineLoop<ConsensusMachine>

    private enum Phase {
        /// This node's ID is not known yet. Planner's newest head is kept.
        case waitingForGossip(SiteHead?)
        case electing(Loop)
    }

    /// Milliseconds without a leader before health warns.
    private static let leaderlessWarning: Int64 = 5_000

    /// Election timeouts for which a node that has lost its vote takes no part.
    private static let abstainedTimeouts: Int64 = 4

    private let settings: ConsensusSettings
    private let store: ElectionStore
    private let gossip: GossipClient
    private let feed: FeedReader<FeedMessage>
    private let queue: GossipQueue
    private let requests: ElectionRequestQueue
    private let metrics: ConsensusMetrics
    private let timers = Timers<ElectionTimer>()
    private let phase = Mutex(Phase.waitingForGossip(nil))
    let leadership = NewestValue<Leadership>()
    /// On the monotonic clock, in milliseconds; nil while there is a leader.
    private let leaderlessSince = Mutex<Int64?>(nil)
    private let log = Logger(label: "consensus")

    init(
        settings: ConsensusSettings, store: ElectionStore, gossip: GossipClient, queue: GossipQueue,
        requests: ElectionRequestQueue, metrics: ConsensusMetrics
    ) {
        self.settings = settings
        self.store = store
        self.gossip = gossip
        self.queue = queue
        feed = gossip.messages([.election])
        self.requests = requests
        self.metrics = metrics
    }

    private func configuration(own: NodeID) -> ElectionConfiguration {
        ElectionConfiguration(
            own: own, seed: Entropy.seed(), heartbeat: settings.heartbeat, timeout: settings.timeout)
    }

    /// Takes part in elections until the process ends.
    func run(as own: NodeID) async throws {
        let (election, hasForgotten) = try store.restore(settings.engine, configuration(own: own))
        // The elections in which it may have voted end meanwhile.
        if hasForgotten { try await Task.sleep(for: .milliseconds(Self.abstainedTimeouts * settings.timeout)) }
        let machine = ConsensusMachine(own: own, election: election)
        let loop = Loop(machine)
        announce(machine.leadership, own: own)
        let head = phase.withLock { phase -> SiteHead? in
            defer { phase = .electing(loop) }
            if case .waitingForGossip(let head) = phase { return head }
            return nil
        }
        if let head { send(.head(head), to: loop) }
        log.info("taking part in elections as \(own.short), by \(settings.engine.name)")
        try await withThrowingTaskGroup(of: Void.self) { group in
            group.addTask { [self] in try await loop.run { [self] in try await perform($0, loop, own: own) } }
            group.addTask { [self] in
                try await feed.follow(connected: { try await gossip.checkIdentity(own) }) {
                    send(.message($0.message), to: loop)
                }
            }
            group.addTask { [self] in await requests.run { [self] in send(.reply($0, $1), to: loop) } }
            try await group.next()
            group.cancelAll()
        }
    }

    private func send(_ kind: ConsensusEvent.Kind, to loop: Loop) {
        loop.send(ConsensusEvent(now: MonotonicClock.nowMilliseconds(), kind))
    }

    private func perform(_ effect: ElectionEffect, _ loop: Loop, own: NodeID) async throws {
        switch effect {
        case .persist(let bytes): try await blocking { [store] in try store.write(bytes) }
        case .send(let node, let payload): queue.publish(PublishRequest(kind: .election, payload: payload, to: node))
        case .setTimer(let timer, let delay):
            timers.arm(timer, after: .milliseconds(delay)) { [self] in send(.timer(timer), to: loop) }
        case .cancelTimer(let timer): timers.cancel(timer)
        case .request(let request): requests.add(request)
        case .leadershipChanged(let leadership): announce(leadership, own: own)
        case .count(let count): metrics.count(count)
        case .log(let level, let text): log.log(level, text)
        }
    }

    private func announce(_ leadership: Leadership, own: NodeID) {
        leaderlessSince.withLock { since in
            since = leadership.leader == nil ? since ?? MonotonicClock.nowMilliseconds() : nil
        }
        self.leadership.publish(leadership)
        metrics.show(leadership, own: own)
        let who = leadership.leader.map { $0 == own ? "this node" : $0.short } ?? "nobody"
        // Engines with a leader for each height would fill the log.
        let isRare = [.votes, .lookedUp].contains(settings.engine.guarantee.proof)
        log.log(level: isRare ? .info : .debug, "term \(leadership.term): \(who) leads")
    }

    // MARK: - For the routes

    func receive(_ head: SiteHead) {
        let loop = phase.withLock { phase -> Loop? in
            if case .electing(let loop) = phase { return loop }
            phase = .waitingForGossip(head)
            return nil
        }
        if let loop { send(.head(head), to: loop) }
    }

    /// Ignored before the election starts.
    func receive(_ failure: LeaderFailure) {
        if case .electing(let loop) = phase.withLock({ $0 }) { send(.leaderFailed(failure), to: loop) }
    }

    func health() async -> [String: HealthCheck] {
        var gossipCheck = feed.check
        if gossipCheck.status == .pass, let failure = queue.failure { gossipCheck = HealthCheck(.warn, failure) }
        guard case .electing(let loop) = phase.withLock({ $0 }) else {
            return [
                "gossip": HealthCheck(.warn, queue.failure ?? gossipCheck.output),
                "planner": HealthCheck(.warn, "waiting for planner's members"),
                "leader": HealthCheck(.warn, "waiting for gossip to say which node this is"),
            ]
        }
        let now = MonotonicClock.nowMilliseconds()
        let view = await loop.read { machine in
            (
                own: machine.own, head: machine.head, leadership: machine.leadership,
                progress: machine.election.progress,
                heard: machine.activeMembers(within: Self.leaderlessWarning, now: now), others: machine.otherEngines
            )
        }
        guard let head = view.head else {
            return [
                "gossip": gossipCheck, "planner": HealthCheck(.warn, "waiting for planner's members"),
                "leader": HealthCheck(.warn, "waiting for planner's members"),
            ]
        }
        return [
            "gossip": gossipCheck, "planner": HealthCheck(.pass), "engine": engineCheck(view.others),
            "leader": head.has(view.own)
                ? leaderCheck(head, view.leadership, view.progress, heard: view.heard, now: now)
                : HealthCheck(.pass, "this device is not among the voters"),
        ]
    }

    private func engineCheck(_ others: [NodeID: String]) -> HealthCheck {
        let name = settings.engine.name
        guard !others.isEmpty else { return HealthCheck(.pass, name) }
        let list = others.sorted { $0.key < $1.key }.map { "\($0.key.short) by \($0.value)" }.joined(separator: ", ")
        return HealthCheck(
            .warn,
            "this node elects by \(name), but \(list): set the same POISE_ELECTION on all devices and restart them")
    }

    private func leaderCheck(
        _ head: SiteHead, _ leadership: Leadership, _ progress: String, heard: Int, now: Int64
    ) -> HealthCheck {
        if leadership.leader != nil { return HealthCheck(.pass, "term \(leadership.term)") }
        let since = leaderlessSince.withLock { $0 } ?? now
        let others = head.members.count - 1
        let reason =
            "no leader for \((now - since) / 1_000) s: \(progress); in the last \(Self.leaderlessWarning / 1_000) s heard "
            + "\(heard) of the \(others) other members, \(head.quorum) of \(head.members.count) are a quorum"
        return HealthCheck(now - since < Self.leaderlessWarning ? .pass : .warn, reason)
    }
}

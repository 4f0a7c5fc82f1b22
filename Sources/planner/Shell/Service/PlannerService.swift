import Contracts
import Logging
import Machine
import PlannerCore
import PlannerStorage
import Runtime
import Synchronization
import Transport

typealias PlannerLoop = MachineLoop<PlannerMachine>

/// The running service: the core, the storage, and the connections to gossip and consensus.
final class PlannerService: Sendable {
    /// The core replies within ten seconds. This is for a core that does not.
    private static let replyTimeout = Duration.seconds(20)

    let settings: PlannerSettings
    let store: ChainStore
    let chain: ChainReader
    let metrics = PlannerMetrics()
    private let requests = PendingReplies<Problem?>()
    /// For migrator.
    let placements = NewestValue<Placement>()
    let commits = NewestValue<Commit>()
    let gossip: GossipClient
    let messages: FeedReader<FeedMessage>
    let leadership: FeedReader<Leadership>
    private let gossipQueue: GossipQueue
    private let consensusQueue: ConsensusQueue

    private let snapshotInterval: UInt64
    private let stateDirectory: String
    private let loop = Mutex<PlannerLoop?>(nil)
    private let startup = Mutex("waiting for gossip, which holds this node's key")
    private let ownID = Mutex<NodeID?>(nil)
    private let held = Mutex(false)
    private let commitTimes = CommitTimes()
    private let timers = Timers<PlannerTimer>()
    /// Has a value when gossip may lack the newest list of devices that may connect.
    private let accessChecks = AsyncStream.makeStream(of: Void.self, bufferingPolicy: .bufferingNewest(1))
    private let log = Logger(label: "planner")

    /// - Parameter snapshotInterval: the least number of blocks between two snapshots. At most so many are applied again at a start.
    /// - Throws: `StorageError`.
    init(
        settings: PlannerSettings, runDirectory: String, stateDirectory: String,
        snapshotInterval: UInt64 = SnapshotSchedule.interval
    ) throws {
        self.settings = settings
        self.snapshotInterval = snapshotInterval
        self.stateDirectory = stateDirectory
        store = try Self.openChain(in: stateDirectory, limit: settings.chainBytes)
        chain = try ChainReader(directory: stateDirectory)
        let client = HTTPClient()
        gossip = GossipClient(client, runDirectory: runDirectory)
        messages = gossip.messages([
            .report, .genesis, .status, .proposal, .vote, .blocks, .transaction, .snapshot,
        ])
        gossipQueue = GossipQueue(gossip: gossip, metrics: metrics)
        let consensus = ConsensusClient(client, runDirectory: runDirectory)
        leadership = consensus.leadership()
        consensusQueue = ConsensusQueue(consensus: consensus, metrics: metrics)
        metrics.stored(bytes: store.bytes)
    }

    private static func openChain(in directory: String, limit: Int) throws -> ChainStore {
        do { return try ChainStore(directory: directory, limit: limit) } catch {
            guard try ChainFiles.setAside(in: directory, after: error) else { throw error }
            return try ChainStore(directory: directory, limit: limit)
        }
    }

    /// The core, once it runs.
    /// - Throws: `Problem` 503 before.
    func core() throws(Problem) -> PlannerLoop {
        guard let loop = running else {
            throw Problem(503, "starting", "planner is starting: \(startupState)")
        }
        return loop
    }

    /// The core, once it runs.
    var running: PlannerLoop? { loop.withLock { $0 } }

    /// This node, once gossip has sent its ID.
    var here: NodeID? { ownID.withLock { $0 } }

    /// Whether another device has this one's key and a newer state. Then the core is stopped, and no app is placed here.
    var isHeld: Bool { held.withLock { $0 } }

    static let heldReason =
        "this device is not a member of the cluster and runs no apps, as another one has its key and a newer state: `gossip health` says what to do"

    /// What planner does before ``running`` is there.
    var startupState: String { startup.withLock { $0 } }

    /// Milliseconds since the last commit on this node, or since the start.
    var millisecondsSinceCommit: Int64 { commitTimes.millisecondsSinceCommit }

    /// Runs until the task is cancelled.
    ///
    /// - Throws: what ends planner: a storage error, a wrong name or key, or a full event queue.
    func run() async throws {
        do { try await runCore() } catch {
            // Damage in an old block shows only when that is read.
            try ChainFiles.setAside(in: stateDirectory, after: error)
            throw error
        }
    }

    private func runCore() async throws {
        let node = try await identity()
        ownID.withLock { $0 = node.id }
        held.withLock { $0 = node.conflict?.isHeld == true }
        let machine = try restore(here: node)
        let loop = PlannerLoop(machine)
        self.loop.withLock { $0 = loop }
        send(loop, .started)
        try await withThrowingTaskGroup(of: Void.self) { group in
            group.addTask { try await loop.run { try self.perform($0, loop) } }
            group.addTask { await self.gossipQueue.signAll { self.send(loop, $0) } }
            group.addTask { try await self.gossipQueue.publishAll(chain: self.chain) }
            if !machine.withholdsAccess { group.addTask { try await self.sendAccess(loop) } }
            if machine.isRebuilding { group.addTask { try await self.watchRebuild(loop, since: node.history) } }
            group.addTask { await self.consensusQueue.run() }
            group.addTask { try await self.followGossip(loop, as: node.id) }
            group.addTask {
                try await self.leadership.follow(connected: { self.consensusQueue.resendAll() }) {
                    self.send(loop, .leadership($0))
                }
            }
            group.addTask { try await self.watchKey() }
            group.addTask { try await self.updateMetricsAndPrune(loop) }
            defer { group.cancelAll() }
            try await group.next()
        }
    }

    func send(_ loop: PlannerLoop, _ kind: PlannerEvent.Kind) {
        loop.send(PlannerEvent(now: MonotonicClock.nowMilliseconds(), wallTime: WallClock.nowMilliseconds(), kind))
    }

    /// Sends the core a request and waits for its reply.
    ///
    /// - Throws: the core's `Problem`, or 504 if there is no reply in time.
    func request(_ event: (RequestID) -> PlannerEvent.Kind) async throws {
        let core = try core()
        do {
            let problem = try await requests.reply(timeout: Self.replyTimeout) { send(core, event($0)) }
            if let problem { throw problem }
        } catch is ReplyTimeout {
            throw Problem(
                504, "no-answer",
                "planner did not confirm the request within \(Self.replyTimeout.components.seconds) s, and may still carry it out: `poise doctor` shows the reason"
            )
        }
    }

    /// This node's ID and key. Retries until gossip answers.
    private func identity() async throws -> GossipClient.Node {
        let node = try await gossip.firstNode { error in
            startup.withLock { $0 = "waiting for gossip, which holds this node's key: \(error)" }
        }
        guard node.name == settings.name, node.site == settings.site else {
            throw SettingError(
                "gossip runs as node \(node.name) of cluster \(node.site), planner as \(settings.name) of \(settings.site): set the same POISE_NAME and POISE_SITE for both"
            )
        }
        return node
    }

    /// The core with the stored state.
    private func restore(here: GossipClient.Node) throws -> PlannerMachine {
        startup.withLock { $0 = "reading the stored chain" }
        let genesis = try store.genesis()
        let restored = try ChainReplay.chain(genesis: genesis, store: store, reader: chain, log: log)
        if let state = restored?.state {
            metrics.update(state, pool: 0)
            log.notice("the stored chain ends with block \(state.height) \(state.head.short)")
        }
        if genesis == nil, here.history?.chain != nil { DamagedFiles(in: stateDirectory).report(ChainFiles.name) }
        var configuration = PlannerConfiguration(
            here: here.id, name: settings.name, vrf: here.vrf, site: settings.site, operatorKey: settings.operatorKey,
            parameters: settings.parameters, network: settings.network, expect: settings.expect,
            snapshotInterval: snapshotInterval,
            invitation: settings.invitation)
        configuration.history = here.history
        return try PlannerMachine(
            configuration, genesis: genesis, chain: restored, agreement: try store.agreement(),
            stopped: try store.stop() ?? (isHeld ? Self.heldReason : nil),
            seed: Entropy.seed())
    }

    /// Ends planner when gossip begins or ceases to be held. It then starts again in the new state.
    private func watchKey() async throws {
        while true {
            try await waitForNextCheck(in: .seconds(2))
            guard let node = try? await gossip.node(), (node.conflict?.isHeld == true) != isHeld else { continue }
            let change = isHeld ? "this device may use its key again" : "another device has this device's key"
            throw Problem(409, "key-in-use", "\(change): planner starts again")
        }
    }

    /// Ends planner when it has its chain again, or gossip its records, so that it starts with what gossip knows now.
    private func watchRebuild(_ loop: PlannerLoop, since first: VotingHistory?) async throws {
        while true {
            try await Task.sleep(for: .milliseconds(500))
            guard let history = try? await gossip.node().history else { continue }
            let isComplete = await loop.read { $0.hasChain(of: history) }
            guard isComplete || first?.isPending != history.isPending else { continue }
            throw Problem(503, "rebuilt", "what this device had lost is rebuilt: planner starts again")
        }
    }

    /// Tells gossip which devices may connect, after each block and when gossip has restarted.
    private func sendAccess(_ loop: PlannerLoop) async throws {
        for await _ in accessChecks.stream {
            while await !gossipQueue.send(await loop.read { $0.access }) {
                try await Task.sleep(for: .milliseconds(500))
            }
        }
    }

    private func followGossip(_ loop: PlannerLoop, as own: NodeID) async throws {
        let count = Mutex(0)
        try await messages.follow(connected: {
            self.gossipQueue.resendAccess()
            self.accessChecks.continuation.yield()
            try await self.gossip.checkIdentity(own)
        }) { line in
            self.send(loop, .message(line.message))
            // Waits for the core now and then, so that a burst of messages stays in gossip and not in the loop's queue.
            let isDue = count.withLock { count in
                count += 1
                return count.isMultiple(of: 256)
            }
            if isDue { _ = await loop.read { $0.height } }
        }
    }

    /// Every five seconds, updates metrics and deletes old blocks if the chain has become too large.
    private func updateMetricsAndPrune(_ loop: PlannerLoop) async throws {
        while true {
            let (state, pooled) = await loop.read { ($0.state, $0.pooled) }
            if let state { metrics.update(state, pool: pooled) }
            // More than are added in five seconds.
            for _ in 0..<8 where try await FullDisk.shared.retry({ try store.prune() }) { await Task.yield() }
            metrics.stored(bytes: store.bytes)
            try await waitForNextCheck(in: .seconds(5))
        }
    }

    // MARK: Effects

    private func perform(_ effect: PlannerEffect, _ loop: PlannerLoop) throws {
        switch effect {
        case .persistGenesis(let bytes): try store.persist(genesis: bytes)
        case .persistStop(let why): try store.persist(stop: why)
        case .persistAgreement(let agreement): try store.persist(agreement)
        case .persistSnapshot(let snapshot): try store.persist(snapshot)
        case .adoptSnapshot(let snapshot): try store.adopt(snapshot)
        case .persistFormat(let format): try store.raise(to: format)
        case .commit(let block):
            try store.commit(block)
            metrics.committed(height: block.height, latency: commitTimes.committed(block.height))
        case .sign(let tag, let request): gossipQueue.sign(tag, request)
        case .draw(let height, let request): gossipQueue.draw(height, request)
        case .publish(let publication): gossipQueue.publish(publication)
        case .sendCommitted(let height, let node): gossipQueue.sendCommitted(from: height, to: node)
        case .sendSnapshot(let digest, let piece, let node): gossipQueue.sendSnapshot(digest, piece: piece, to: node)
        case .setTimer(let timer, let delay):
            if case .propose(let height, let round) = timer {
                commitTimes.began(height)
                metrics.entered(round: round)
            }
            timers.arm(timer, after: .milliseconds(delay)) { [weak self] in self?.send(loop, .timer(timer)) }
        case .cancelTimer(let timer): timers.cancel(timer)
        case .head(let head):
            consensusQueue.send(head)
            accessChecks.continuation.yield()
        case .blame(let leader, let term, let height):
            consensusQueue.send(LeaderFailure(leader: leader, term: term, height: height))
        case .placement(let placement): placements.publish(placement)
        case .committed(let commit): commits.publish(commit)
        case .answer(let id, let problem): requests.resolve(id, problem)
        case .count(let reason): metrics.refused(reason)
        case .log(let level, let text): log.log(level, text)
        }
    }
}

import Contracts
import Identity
import Machine
import PlannerCore

/// The planner service with its storage.
final class PlannerProcess: SimulatedProcess {
    private(set) var machine: PlannerMachine?
    private lazy var timers = ProcessTimers<PlannerTimer>(of: self)
    private lazy var replies = PendingReplies<Problem?>(of: self)
    /// Requests to gossip. Signatures do not wait for messages that are to be published.
    private lazy var signingRequests = RequestQueue(of: self)
    private lazy var publishRequests = RequestQueue(of: self)

    /// The runs of gossip and consensus whose feeds it reads.
    private var gossipRun: Int?
    private var consensusRun: Int?
    private var cursor: String?
    /// What consensus gets at each new connection.
    private var head: SiteHead?
    private var blames: [LeaderFailure] = []
    /// What `GET /placement` and `GET /commits` begin with.
    private(set) var newestPlacement: Placement?
    private(set) var newestCommit: Commit?
    /// What it has refused or missed since its start, by reason.
    private(set) var counts: [String: Int] = [:]

    private static let kinds: Set<MessageKind> = [
        .report, .genesis, .status, .proposal, .vote, .blocks, .transaction, .snapshot,
    ]
    private static let unreachable = Problem(503, "unreachable", "planner is down")

    init(on device: SimulatedDevice) { super.init(.planner, on: device) }

    override func didStart() { loadChain() }

    override func didEnd() {
        machine = nil
        gossipRun = nil
        consensusRun = nil
        cursor = nil
        head = nil
        blames = []
        newestPlacement = nil
        newestCommit = nil
        counts = [:]
        signingRequests.removeAll()
        publishRequests.removeAll()
        replies.fail()
    }

    /// Waits for gossip first, which has the device's key.
    private func loadChain() {
        guard device.gossip.isUp else { return after(250) { [self] in loadChain() } }
        var configuration = PlannerConfiguration(
            here: device.id, name: device.name, vrf: device.key.vrf.publicKey, site: site.name,
            operatorKey: SimulatedSite.operatorKey.publicKey, parameters: site.parameters, expect: site.setup.founders,
            snapshotInterval: site.options.snapshotInterval, invitation: device.invitation)
        if site.hasDamagedFiles { configuration.history = device.gossip.machine?.info.history }
        device.configure(&configuration)
        do {
            machine = try PlannerMachine(
                configuration, genesis: device.disk.genesis, chain: try site.foundedChain ?? device.disk.chain(),
                agreement: device.disk.agreement, stopped: device.disk.stopped, seed: time.seed(),
                checks: device.liar == nil ? site.mutant?.checks ?? .strict : .strict)
        } catch {
            return site.checker.recordError("planner can't read its stored state: \(error)", of: device)
        }
        if device.disk.format > device.newestFormat {
            site.checker.recordError("planner can't read format \(device.disk.format) any more", of: device)
        }
        step(.started)
        connect(to: device.gossip)
        connect(to: device.consensus)
        if machine?.isRebuilding == true { watchRebuild(since: configuration.history) }
    }

    private func watchRebuild(since first: VotingHistory?) {
        if let history = device.gossip.machine?.info.history,
            machine?.hasChain(of: history) == true || history.isPending != first?.isPending
        {
            return device.restart(.planner, after: 200)
        }
        after(500) { [self] in watchRebuild(since: first) }
    }

    // MARK: - State

    var state: SiteState? { machine?.state }
    /// The round that its agreement is in.
    var round: UInt32? { machine?.agreementStatus?.round }

    /// For people: what it is doing.
    var summary: String {
        guard let machine else { return "is down" }
        guard let status = machine.agreementStatus else {
            return "is not founded: \(machine.foundingStatus.pendingReason ?? "no reason")"
        }
        return "is in height \(status.height), round \(status.round), step \(status.step)"
    }

    // MARK: - Feeds

    func connect(to gossip: GossipProcess) {
        guard gossip.isUp, machine != nil, gossipRun != gossip.run else { return }
        gossipRun = gossip.run
        tellGossip()
        for message in gossip.feed(after: cursor, kinds: Self.kinds) { receive(message, from: gossip) }
    }

    private func tellGossip() {
        guard machine?.withholdsAccess != true else { return }
        if state != nil { device.gossip.endFounding() }
        if site.hasDamagedFiles, let access = machine?.access { device.gossip.receive(access) }
        guard state?.parameters.isQuiet == true, let quiet = machine?.access.quiet else { return }
        device.gossip.receive(site.foundedChain == nil ? quiet : site.withAddresses(quiet))
    }

    func receive(_ message: FeedMessage, from gossip: GossipProcess) {
        guard isUp, gossipRun == gossip.run, Self.kinds.contains(message.message.kind) else { return }
        after(1) { [self] in
            cursor = message.cursor
            step(.message(message.message))
        }
    }

    func connect(to consensus: ConsensusProcess) {
        guard consensus.isUp, machine != nil, consensusRun != consensus.run else { return }
        consensusRun = consensus.run
        if let leadership = consensus.leadership { receive(leadership, from: consensus) }
        if let head { consensus.receive(head) }
        for blame in blames { consensus.receive(blame) }
    }

    func receive(_ leadership: Leadership, from consensus: ConsensusProcess) {
        guard isUp, consensusRun == consensus.run else { return }
        after(1) { [self] in step(.leadership(leadership)) }
    }

    // MARK: - Requests

    func receive(_ receipt: Receipt) { request({ .receipt($0, receipt) }, { _ in }) }

    /// Asks for apps in the operator's name.
    ///
    /// - Parameters:
    ///   - sequence: of the operator's order.
    ///   - reply: called with nil if planner has accepted the order.
    func submit(_ submissions: [Submission], _ sequence: UInt64, _ reply: @escaping (Problem?) -> Void) {
        let members = machine?.members ?? []
        do throws(Problem) {
            let apps = try Submission.apps(submissions, nodes: members.map { ($0.name, $0.id) })
            order(.submit(apps), sequence, reply)
        } catch {
            time.after(1) { reply(error) }
        }
    }

    func order(_ act: Order.Action, _ sequence: UInt64, _ reply: @escaping (Problem?) -> Void) {
        let order = Order(genesis: state?.genesis ?? .zero, sequence: sequence, action: act)
        site.checker.authorized.add(order)
        let signature = SimulatedSite.operatorKey.sign(order.signedBytes)
        request({ .order($0, SignedOrder(order: order, signature: signature)) }, reply)
    }

    func leave(_ reply: @escaping (Problem?) -> Void) { request({ .leave($0) }, reply) }

    func request(_ kind: (RequestID) -> PlannerEvent.Kind, _ reply: @escaping (Problem?) -> Void) {
        guard isUp, machine != nil else { return time.after(1) { reply(Self.unreachable) } }
        let number = replies.add { problem in reply(problem ?? Self.unreachable) }
        let event = kind(RequestID(number))
        after(1) { [self] in step(event) }
    }

    // MARK: - Effects

    func step(_ kind: PlannerEvent.Kind) {
        let event = PlannerEvent(now: device.now, wallTime: device.wallTime, kind)
        perform(machine?.step(event) ?? []) { effect in
            switch effect {
            case .persistGenesis, .persistStop, .persistAgreement, .persistFormat, .commit, .persistSnapshot,
                .adoptSnapshot:
                store(effect)
            case .sign(let tag, let request): sign(tag, request)
            case .draw(let height, let request): draw(height, request)
            case .publish(let publication):
                site.blockLog?.recordProposal(publication, at: time.now)
                if device.liar?.replaces(publication) != true { publish { publication } }
            case .sendCommitted(let height, let node):
                publish { [device] in
                    let blocks = device.disk.blocks(from: height, for: node)
                    return blocks.flatMap { device.liar?.replaces($0) == true ? nil : $0 }
                }
            case .sendSnapshot(let digest, let piece, let node):
                publish { [device] in
                    let piece = device.disk.snapshotPiece(piece, of: digest, for: node)
                    return piece.flatMap { device.liar?.replaces($0) == true ? nil : $0 }
                }
            case .setTimer(let timer, let delay): timers.set(timer, after: delay) { [self] in step(.timer(timer)) }
            case .cancelTimer(let timer): timers.cancel(timer)
            case .head(let head):
                self.head = head
                tellGossip()
                if consensusRun == device.consensus.run { device.consensus.receive(head) }
            case .blame(let leader, let term, let height):
                let blame = LeaderFailure(leader: leader, term: term, height: height)
                blames = blames.suffix(15) + [blame]
                if consensusRun == device.consensus.run { device.consensus.receive(blame) }
            case .placement(let placement):
                newestPlacement = placement
                device.migrator.receive(placement, from: self)
            case .committed(var commit):
                if site.mutant == .endlessLease { commit.leaseUntil = commit.leaseUntil.map { $0 + 3_600_000 } }
                newestCommit = commit
                device.disk.addresses = state?.addresses(except: device.id) ?? []
                device.migrator.receive(commit, from: self)
            case .answer(let id, let problem): replies.reply(to: id.number, .some(problem))
            case .log(.error, let text): site.checker.recordError("planner: \(text)", of: device)
            case .log: break
            case .count(let reason):
                counts[reason, default: 0] += 1
                site.checker.recordRefusal(reason, by: device)
            }
        }
    }

    private func store(_ effect: PlannerEffect) {
        if case .commit = effect { device.disk.willCommit() } else { device.disk.didSynchronise() }
        switch effect {
        case .persistGenesis(let bytes):
            device.disk.genesis = bytes
            site.checker.recordRecoveries(in: bytes)
        case .persistStop(let reason): device.disk.stopped = reason
        case .persistFormat(let format): device.disk.format = format
        case .persistAgreement(let agreement):
            if site.mutant != .votesNotStored {
                device.disk.agreement = agreement.replacing(device.disk.agreement)
            }
        case .commit(var block):
            device.disk.blocks.append(block)
            device.disk.agreement = nil
            if site.mutant == .otherBlockStored, device.number == 0, block.height == 3 { block.id = .zero }
            site.blockLog?.recordCommit(block.height, at: time.now)
            site.checker.checkCommitted(block, by: device)
        case .persistSnapshot(let snapshot):
            device.disk.snapshot = snapshot
            if !device.keepsBlocks { device.disk.blocks.removeAll { $0.height <= snapshot.height } }
        case .adoptSnapshot(let snapshot):
            device.disk.snapshot = snapshot
            device.disk.blocks = []
            device.disk.agreement = nil
            site.checker.checkAdopted(snapshot, by: device)
        default: break
        }
    }

    private func sign(_ tag: SigningTag, _ request: SigningRequest) {
        if let liar = device.liar, request.purpose == .vote {
            if let signature = liar.sign(request) { after(1) { [self] in step(.signed(tag, signature)) } }
            return
        }
        signingRequests.add { [self] finish in
            device.gossip.request({ .sign($0, request) }) { [self, run] answer in
                if case .signed = answer { site.checker.checkSigned(request, by: device) }
                guard self.run == run else { return }
                switch answer {
                case .signed(let response): after(0) { [self] in step(.signed(tag, response.signature)) }
                case .problem(let problem): after(0) { [self] in step(.signingRefused(tag, reason: problem.detail)) }
                default: return finish(false)
                }
                finish(true)
            }
        }
    }

    private func draw(_ height: UInt64, _ request: VRFRequest) {
        if site.lostDraws > 0, time.chance(perMille: site.lostDraws) { return }
        signingRequests.add { [self] finish in
            device.gossip.request({ .draw($0, request) }) { [self, run] answer in
                guard self.run == run else { return }
                guard case .drawn(let response) = answer else { return finish(false) }
                after(0) { [self] in step(.drawn(height: height, response.proof)) }
                finish(true)
            }
        }
    }

    /// - Parameter publication: made when its turn comes. Nothing is sent if it is nil.
    private func publish(_ publication: @escaping () -> PublishRequest?) {
        publishRequests.add { [self] finish in
            guard let publication = publication() else { return finish(true) }
            device.gossip.request({ .publish($0, publication) }) { finish($0 != nil) }
        }
    }
}

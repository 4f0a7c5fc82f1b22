import Contracts
import GossipCore
import Machine

/// The gossip service. Its requests to other devices go over the simulated network.
final class GossipProcess: SimulatedProcess {
    private(set) var machine: GossipMachine?
    private lazy var timers = ProcessTimers<GossipTimer>(of: self)
    private lazy var replies = PendingReplies<GossipReply>(of: self)
    /// The run of monitor whose feed it reads.
    private var monitorRun: Int?
    private var isFounding = false
    /// Those that are not on the disk yet. They are lost with the process.
    private var writes: [GossipEffect] = []
    /// Addresses that it is configured with. It learns the others from these.
    lazy var peers = Array(site.devices.filter { $0 !== device && $0.isFounder }.map(\.gossipAddress).prefix(2))

    init(on device: SimulatedDevice) { super.init(.gossip, on: device) }

    override func didStart() {
        if device.disk.sequences == nil {
            let (sequences, ledger) = GossipMachine.initialRecords
            device.disk.sequences = sequences
            device.disk.store(ledger: ledger)
        }
        let configuration = GossipConfiguration(
            name: device.name, site: site.name, reportInterval: 1_000, peers: peers,
            operatorKey: SimulatedSite.operatorKey.publicKey)
        do {
            machine = try GossipMachine(
                key: device.key, configuration: configuration, sequences: device.disk.sequences,
                ledger: device.disk.ledger, hasLostRecords: device.disk.ledger == nil, epoch: time.seed())
        } catch {
            return site.checker.recordError("gossip can't read its stored state: \(error)", of: device)
        }
        step(.formats(newest: device.newestFormat, ofSite: device.disk.format))
        step(.advertise(gossip: device.gossipAddress, migrator: device.migratorAddress, migratorKey: .zero))
        step(.started)
        isFounding = device.disk.genesis == nil
        step(.founding(isFounding))
        step(.site(device.disk.quietSite))
        if let access = device.disk.access { step(.membership(Membership(access))) }
        for address in device.disk.addresses { step(.hinted(address: address)) }
    }

    override func didEnd() {
        machine = nil
        monitorRun = nil
        writes = []
        replies.fail()
    }

    // MARK: - Input

    /// Sends gossip a request, from this device or another.
    ///
    /// - Parameter reply: called with nil if gossip is down or dies first.
    func request(_ kind: (RequestID) -> GossipEvent.Kind, _ reply: @escaping (GossipReply?) -> Void) {
        guard isUp else { return time.after(1) { reply(nil) } }
        let event = kind(RequestID(replies.add(reply)))
        after(1) { [self] in step(event) }
    }

    func endFounding() {
        guard isUp, isFounding else { return }
        isFounding = false
        after(1) { [self] in step(.founding(false)) }
    }

    /// What planner tells it after each block, and when they connect.
    func receive(_ quiet: QuietSite?) {
        guard isUp, quiet != device.disk.quietSite else { return }
        device.disk.quietSite = quiet
        after(1) { [self] in
            step(.formats(newest: device.newestFormat, ofSite: device.disk.format))
            step(.site(quiet))
        }
    }

    func receive(_ access: SiteAccess) {
        guard isUp, access.electorate != device.disk.access?.electorate else { return }
        device.disk.access = access
        after(1) { [self] in step(.membership(Membership(access))) }
    }

    /// What the feed holds after a cursor.
    func feed(after cursor: String?, kinds: Set<MessageKind>) -> [FeedMessage] {
        machine?.feed.lines(after: cursor, kinds: kinds) ?? []
    }

    func connect(to monitor: MonitorProcess) {
        guard monitor.isUp else { return }
        monitorRun = monitor.run
        if let newest = monitor.newest { receive(newest, from: monitor) }
    }

    func receive(_ matrix: LoadMatrix, from monitor: MonitorProcess) {
        if isUp, monitorRun == monitor.run { receive(matrix) }
    }

    func receive(_ matrix: LoadMatrix) {
        var matrix = matrix
        if site.options.hasDefaults { matrix.facts.labels[HoldingStatus.label] = device.fence.status?.description }
        after(1) { [self, matrix] in step(.load(device.liar?.falsified(matrix) ?? matrix)) }
    }

    // MARK: - Effects

    private func step(_ kind: GossipEvent.Kind) {
        perform(machine?.step(GossipEvent(now: device.now, kind)) ?? []) { effect in
            switch effect {
            case .persistSequences, .persistLedger, .persistKeyGuard:
                writes.append(effect)
                if writes.count == 1 { after(0) { [self] in finishWrite() } }
            case .send(let ticket, let batch, let address): send(ticket, batch, address)
            case .notify(_, let batch, let address):
                site.blockLog?.recordSent(batch)
                sendRequest(to: address, { .received($0, batch) }) { _ in }
            case .ask(let ticket, let question, let address): ask(ticket, question, address)
            case .identify(let address): identify(address)
            case .askPeers(let peer, let address): askPeers(peer, address)
            case .deliver(let message):
                device.planner.receive(message, from: self)
                device.consensus.receive(message, from: self)
                device.liar?.receive(message.message)
            case .heartbeat(let heartbeat): device.migrator.after(1) { [self] in device.fence.receive(heartbeat) }
            case .answer(let number, let answer): replies.reply(to: number.number, answer)
            case .setTimer(let timer, let delay): timers.set(timer, after: delay) { [self] in fire(timer) }
            case .log(.error, let text): site.checker.recordError("gossip: \(text)", of: device)
            case .count(.published, let count), .count(.signed(.header), let count),
                .count(.signed(.proposal), let count):
                site.blockLog?.signatures += count
            case .log, .count, .connected, .pooled: break
            }
        }
    }

    private func fire(_ timer: GossipTimer) {
        if timer == .report { step(.diskStalled(device.diskStall.map { time.now - $0.lowerBound } ?? 0)) }
        step(.timer(timer))
    }

    private func finishWrite() {
        if let stall = device.diskStall { return after(stall.upperBound - time.now) { [self] in finishWrite() } }
        switch writes.removeFirst() {
        case .persistSequences(let bytes): device.disk.sequences = bytes
        case .persistLedger(let bytes, let isDurable) where site.mutant != .votesNotStored:
            device.disk.store(ledger: bytes, isDurable: isDurable)
        default: break
        }
        if !writes.isEmpty { after(0) { [self] in finishWrite() } }
        step(.stored)
    }

    private func send(_ ticket: PeerRequestID, _ batch: Batch, _ address: String) {
        site.blockLog?.recordSent(batch)
        sendRequest(to: address, { .received($0, batch) }) { [self] answer in
            switch answer {
            case .received: step(.sent(ticket))
            case .problem(let problem): step(.refused(ticket, reason: problem.detail))
            default: step(.failed(ticket, reason: "no answer"))
            }
        }
    }

    private func ask(_ ticket: PeerRequestID, _ question: NeedRequest, _ address: String) {
        site.blockLog?.recordSent(question)
        let start = device.now
        sendRequest(to: address, { .asked($0, question) }) { [self] answer in
            switch answer {
            case .needed(let needed):
                step(.answered(ticket, needed: needed, roundTrip: (device.now - start) * 1_000))
            case .problem(let problem): step(.refused(ticket, reason: problem.detail))
            default: step(.failed(ticket, reason: "no answer"))
            }
        }
    }

    private func sendRequest(
        to address: String, _ kind: @escaping (RequestID) -> GossipEvent.Kind,
        _ receive: @escaping (GossipReply?) -> Void
    ) {
        site.network.request(from: device, to: address) { target, reply in
            target.gossip.request(kind, reply)
        } receive: { [self, run] answer in
            if self.run == run { after(0) { receive(answer) } }
        }
    }

    private func identify(_ address: String) {
        let start = device.now
        site.network.request(from: device, to: address) { [site, device] target, reply in
            let machine = target.gossip.machine
            reply(site.hasDamagedFiles ? machine?.info(for: device.id, now: target.now) : machine?.info)
        } receive: { [self, run] (info: NodeInfo?) in
            guard self.run == run else { return }
            guard let info else { return step(.unidentified(address: address, reason: "no answer")) }
            step(.identified(address: address, info, roundTrip: (device.now - start) * 1_000))
        }
    }

    private func askPeers(_ peer: NodeID, _ address: String) {
        let start = device.now
        site.network.request(from: device, to: address) { target, reply in
            reply(target.gossip.machine?.peerStates(now: target.now))
        } receive: { [self, run] (states: [PeerState]?) in
            guard self.run == run else { return }
            guard let states else { return step(.peersNotLearned(from: peer, reason: "no answer")) }
            let hints = states.map(\.hint)
            site.blockLog?.recordSent(hints)
            step(.peersLearned(from: peer, hints, roundTrip: (device.now - start) * 1_000))
        }
    }
}

import ConsensusCore
import Contracts

/// The consensus service.
final class ConsensusProcess: SimulatedProcess {
    private var machine: ConsensusMachine?
    private lazy var timers = ProcessTimers<ElectionTimer>(of: self)
    /// The run of gossip whose feed it reads.
    private var gossipRun: Int?
    private var cursor: String?
    /// The newest head that planner sent before the machine was there.
    private var earlyHead: SiteHead?

    init(on device: SimulatedDevice) { super.init(.consensus, on: device) }

    override func didStart() { loadElection() }

    override func didEnd() {
        machine = nil
        gossipRun = nil
        cursor = nil
        earlyHead = nil
    }

    /// Waits for gossip first, which has the device's key.
    private func loadElection() {
        guard device.gossip.isUp else { return after(time.draw(50...500)) { [self] in loadElection() } }
        let configuration = ElectionConfiguration(own: device.id, seed: time.seed(), heartbeat: 500, timeout: 1_500)
        do {
            let election = try site.election.init(configuration, stored: device.disk.election)
            machine = ConsensusMachine(own: device.id, election: election)
        } catch {
            return site.checker.recordError("consensus can't read its stored state: \(error)", of: device)
        }
        sendLeadership()
        if let earlyHead { receive(earlyHead) }
    }

    var leadership: Leadership? { machine?.leadership }

    private func sendLeadership() {
        if let leadership { device.planner.receive(leadership, from: self) }
    }

    // MARK: - Input

    func connect(to gossip: GossipProcess) {
        guard gossip.isUp else { return }
        gossipRun = gossip.run
        for message in gossip.feed(after: cursor, kinds: [.election]) { receive(message, from: gossip) }
    }

    func receive(_ message: FeedMessage, from gossip: GossipProcess) {
        guard isUp, gossipRun == gossip.run, message.message.kind == .election else { return }
        after(1) { [self] in
            cursor = message.cursor
            step(.message(message.message))
        }
    }

    func receive(_ head: SiteHead) {
        guard isUp else { return }
        guard machine != nil else {
            earlyHead = head
            return
        }
        after(1) { [self] in step(.head(head)) }
    }

    func receive(_ blame: LeaderFailure) {
        if isUp { after(1) { [self] in step(.leaderFailed(blame)) } }
    }

    // MARK: - Effects

    private func step(_ kind: ConsensusEvent.Kind) {
        perform(machine?.step(ConsensusEvent(now: device.now, kind)) ?? []) { effect in
            switch effect {
            case .persist(let bytes): device.disk.election = bytes
            case .send(let node, let payload):
                let publication = PublishRequest(kind: .election, payload: payload, to: node)
                device.gossip.request({ .publish($0, publication) }, { _ in })
            case .setTimer(let timer, let delay): timers.set(timer, after: delay) { [self] in step(.timer(timer)) }
            case .cancelTimer(let timer): timers.cancel(timer)
            case .leadershipChanged(let leadership):
                if leadership.leader == device.id { site.log(device, "leads in term \(leadership.term)") }
                if let head = machine?.head { site.checker.check(leadership, of: device, at: head) }
                sendLeadership()
            case .request(let question): ask(question)
            case .count, .log: break
            }
        }
    }

    /// Gossip draws. A simulated site has no etcd.
    private func ask(_ question: ElectionRequest) {
        guard case .vrfProof(let alpha) = question else { return after(1) { [self] in step(.reply(question, nil)) } }
        device.gossip.request({ .draw($0, VRFRequest(input: alpha)) }) { [self, run] answer in
            guard self.run == run else { return }
            var proof: ElectionReply?
            if case .drawn(let response) = answer { proof = .vrfProof(response.proof) }
            after(0) { [self] in step(.reply(question, proof)) }
        }
    }
}

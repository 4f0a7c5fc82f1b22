import Contracts
import GossipCore
import Identity
import PlannerCore
import SimulationKernel

/// A Byzantine device.
///
/// Its services are the honest ones, but this replaces what its planner sends. It has the device's key and signs whatever it likes
/// without asking gossip. Its migrator is honest.
public final class Liar {
    public enum Behaviour: String, CaseIterable, Sendable {
        /// Proposes one block to some members and another to the others, and votes for both.
        case equivocate
        /// Invents votes, blocks, certificates and messages in the names of others, with wrong signatures.
        case forgeMessages = "forge-messages"
        /// Sends old messages of others again.
        case replayMessages = "replay-messages"
        /// Proposes nothing, votes towards some members only, and sends no blocks to members that need them.
        case withholdMessages = "withhold-messages"
        /// Proposes blocks with a wrong plan, state root, draw, member list, parent or time.
        case proposeInvalidBlocks = "propose-invalid-blocks"
        /// Votes for every proposed block, also for several in one round.
        case voteForEverything = "vote-for-everything"
        /// Votes for no block.
        case voteNil = "vote-nil"
        /// Reports wrong loads and capacities, and apps that it does not have.
        case reportFalseLoad = "report-false-load"
        /// Leaves reports and transactions of honest members out of its blocks.
        case censor
        /// Does not propose if its draw would give the chain a seed that it does not want.
        case grindSeed = "grind-seed"
        /// Proposes blocks with the latest time that is allowed.
        case proposeLateTimes = "propose-late-times"
        /// Makes single members lock a block by votes that it sends to nobody else.
        case hideLocks = "hide-locks"
        /// Helps members to lock a block, but not to decide, and then proposes another one.
        case preventDecision = "prevent-decision"
        /// Sends orders, invitations, leaves, evidence and receipts that it has no right to.
        case forgeTransactions = "forge-transactions"
        /// Misleads members that lack blocks: it sends them nothing, rubbish, or states that are none of the chain.
        case forgeHistory = "forge-history"
    }

    /// A message and who gets it. It is the same when it is repeated.
    struct OutgoingMessage {
        var payload: [UInt8]
        var receivers: [SimulatedDevice]
    }

    unowned let device: SimulatedDevice
    let behaviours: Set<Behaviour>
    let group: LiarGroup
    private var sequences: [MessageKind: UInt64] = [:]
    /// Messages of others, the newest last.
    var receivedMessages: [SignedMessage] = []
    /// The operator's orders that it has received.
    var receivedOrders: [SignedOrder] = []
    var proposals: [Slot: [OutgoingMessage]] = [:]
    var votes: [Slot: [VoteStep: [OutgoingMessage]]] = [:]
    /// For its next block.
    var forgedTransaction: ForgedTransaction?
    /// The same for all its answers.
    private(set) lazy var falseHistory = FalseHistory.allCases[Int(time.draw(0...FalseHistory.allCases.count - 1))]

    init(_ device: SimulatedDevice, _ behaviours: [Behaviour], in group: LiarGroup) {
        self.device = device
        self.behaviours = Set(behaviours)
        self.group = group
        group.add(self)
        if does(.forgeMessages) || does(.replayMessages) || does(.forgeTransactions) {
            time.after(5_000) { [unowned self] in sendForgeries() }
        }
    }

    var site: SimulatedSite { device.site }
    var time: SimulatedTime { device.site.time }
    func does(_ behaviour: Behaviour) -> Bool { behaviours.contains(behaviour) }
    func log(_ text: @autoclosure () -> String) { site.log(device, "LIES: \(text())") }

    /// Honest members that vote, in the order of their numbers.
    var honestMembers: [SimulatedDevice] {
        let state = device.planner.state
        return site.devices.filter { $0.liar == nil && state?.isVoter($0.id) == true }
    }

    func randomHonestMember() -> SimulatedDevice? {
        let members = honestMembers
        return members.isEmpty ? nil : members[Int(time.draw(0...members.count - 1))]
    }

    var otherDevices: [SimulatedDevice] { site.devices.filter { $0 !== device } }

    /// How many votes decide the next block.
    var quorum: Int { device.planner.state?.quorum.votes ?? .max }

    /// Honest members in two groups, which are the same for all liars.
    func halves(in slot: Slot) -> [[SimulatedDevice]] {
        let members = honestMembers
        func isFirst(_ device: SimulatedDevice) -> Bool {
            (device.number + Int(slot.height) + Int(slot.round)).isMultiple(of: 2)
        }
        return [members.filter(isFirst), members.filter { !isFirst($0) }]
    }

    // MARK: - Messages of its planner

    /// Sends something else in place of what planner publishes.
    ///
    /// - Returns: whether it did, so that planner's own message must not be sent.
    func replaces(_ publication: PublishRequest) -> Bool {
        guard let state = device.planner.state else { return false }
        let bytes = publication.payload.bytes
        switch publication.kind {
        case .proposal: propose(bytes, state)
        case .vote: vote(bytes)
        case .status: send(.status, status(bytes), to: otherDevices)
        case .blocks:
            if does(.withholdMessages) { break }
            if does(.forgeHistory) { return sendFalseHistory(in: publication) }
            send(.blocks, bytes, to: otherDevices.filter { $0.id == publication.to })
        case .snapshot where does(.forgeHistory): return sendFalseHistory(in: publication)
        default: return false
        }
        return true
    }

    private func status(_ bytes: [UInt8]) -> [UInt8] {
        guard does(.forgeMessages), time.chance(perMille: 300), var status = try? ChainStatus(encoded: bytes) else {
            return bytes
        }
        switch time.draw(0...2) {
        case 0: status.height += UInt64(time.draw(1...1_000))
        case 1: status.round = .max
        default: status.head = randomDigest()
        }
        log("reports a wrong status: height \(status.height), round \(status.round)")
        return status.encoded
    }

    /// Gets what its gossip delivers.
    func receive(_ message: SignedMessage) {
        guard message.sender != device.id, device.planner.state != nil else { return }
        if does(.replayMessages) {
            receivedMessages.append(message)
            if receivedMessages.count > 300 { receivedMessages.removeFirst(100) }
        }
        switch message.kind {
        case .proposal:
            guard let offered = try? ProposalMessage(encoded: message.payload.bytes),
                group.receive(offered.proposal, from: message.sender), does(.voteForEverything)
            else { return }
            vote(for: offered.proposal)
        case .vote:
            guard does(.hideLocks), let vote = try? SignedVote(message) else { return }
            group.receive(vote)
            hideLock(in: Slot(height: vote.vote.height, round: vote.vote.round))
        case .transaction:
            guard does(.forgeTransactions), case .order(let order)? = try? Transaction(encoded: message.payload.bytes)
            else { return }
            receivedOrders.append(order)
        default: break
        }
    }

    // MARK: - Load

    /// What gossip gets in place of monitor's load matrix.
    func falsified(_ matrix: LoadMatrix) -> LoadMatrix {
        guard does(.reportFalseLoad), let state = device.planner.state else { return matrix }
        var matrix = matrix
        let most = Int(Int32.max)
        func setAllScores(_ value: Int) {
            matrix.device = Score(cpu: value, ram: value, disk: value, network: value)
            for index in matrix.apps.indices { matrix.apps[index].score = matrix.device }
        }
        switch (time.now / 4_000 + Int64(device.number)) % 6 {
        case 0: setAllScores(most)
        case 1: setAllScores(0)
        case 2: matrix.device.cpu = Int(time.draw(0...3_000_000))
        case 3:
            matrix.apps = state.apps.ascending.map { app in
                AppScore(
                    app: app.specification.name, incarnation: UInt64(time.draw(0...20)), score: Score(cpu: most, ram: 1)
                )
            }
        case 4:
            matrix.capacity = Capacity(
                cpuMillicores: 1 << 50, ramBytes: 1 << 50, diskBytesPerSecond: 1 << 50, networkBytesPerSecond: 1 << 50)
        default:
            matrix.capacity = Capacity(cpuMillicores: 1, ramBytes: 1, diskBytesPerSecond: 1, networkBytesPerSecond: 1)
        }
        return matrix
    }

    // MARK: - Sending

    /// Signs a message and sends it without its gossip. Messages of these kinds are numbered here only.
    func send(_ kind: MessageKind, _ payload: [UInt8], to receivers: [SimulatedDevice], isRelayed: Bool = false) {
        guard !receivers.isEmpty else { return }
        sequences[kind, default: 0] += 1
        let message = signedMessage(kind, payload, sequence: sequences[kind, default: 0], as: device.id, by: device.key)
        send(message, to: receivers, isRelayed: isRelayed)
    }

    func signedMessage(
        _ kind: MessageKind, _ payload: [UInt8], sequence: UInt64, as sender: NodeID, by key: SigningKey
    ) -> SignedMessage {
        let bytes = SignedMessage.signedBytes(
            site: GossipMachine.siteDigest(site.name), kind: kind, sequence: sequence, payload: payload)
        return SignedMessage(
            kind: kind, sender: sender, sequence: sequence, payload: payload, signature: key.sign(bytes))
    }

    /// - Parameter claimedSource: the device that seems to send the batch; nil: this one.
    func send(
        _ message: SignedMessage, to receivers: [SimulatedDevice], isRelayed: Bool = false,
        claimedSource: NodeID? = nil
    ) {
        guard device.gossip.isUp else { return }
        let batch = Batch(
            site: GossipMachine.siteDigest(site.name), from: claimedSource ?? device.id,
            deliveries: [Delivery(relay: isRelayed, message: message)])
        for receiver in receivers where receiver !== device {
            site.network.request(from: device, to: receiver.gossipAddress) { receiver, reply in
                receiver.gossip.request({ .received($0, batch) }, reply)
            } receive: { (_: GossipReply?) in
            }
        }
    }

    func randomBytes(_ count: Int) -> [UInt8] { (0..<count).map { _ in UInt8(time.draw(0...255)) } }
    func randomDigest() -> Digest { Digest(unchecked: randomBytes(Digest.count)) }
    func wrongSignature() -> Signature { Signature(unchecked: randomBytes(Signature.count)) }
}

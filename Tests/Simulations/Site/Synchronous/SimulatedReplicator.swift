import Contracts
import Identity
import MigratorCore

/// A standby on a device's disk.
struct SimulatedStandby {
    var state: Digest
    var content: VolumeContent
    /// The incarnation that takes the app over with all rounds.
    var completeFor: UInt64?
}

/// What migrator's shell does for the app of ``SynchronousLedger``, on its device and on that of its standby. Each
/// write is one block of a file. It is lost with the process.
final class SimulatedReplicator {
    private static let part = "volume:/data"
    private let app = SynchronousLedger.app

    private unowned let migrator: MigratorProcess
    private let report: (MigratorEvent.Kind) -> Void
    var placement: Placement?
    private var group: SynchronousGroup?
    private var held: [AppIncarnation] = []
    /// What a standby has confirmed. It is nil until a snapshot is complete.
    private var sent: (node: NodeID, standby: SimulatedStandby)?
    private var isInRound = false
    private var reported: (member: SynchronousGroup.Member, status: RoundStatus)?
    private var rounds = StandbyRounds()

    private var device: SimulatedDevice { migrator.device }
    private var site: SimulatedSite { migrator.site }
    private var bug: SynchronousLedger.Bug? { site.ledger?.bug }
    private var content: VolumeContent { device.docker.volumes[SynchronousLedger.volume] ?? [] }
    private var placed: PlacedApp? { placement?.apps.first { $0.specification.name == app } }

    init(of migrator: MigratorProcess, report: @escaping (MigratorEvent.Kind) -> Void) {
        self.migrator = migrator
        self.report = report
    }

    func start() {
        repeatedly(every: 20...120) { [self] in passPackets() }
        repeatedly(every: 1_000...8_000) { [self] in writeRounds(closes: false) }
    }

    private func repeatedly(every delay: ClosedRange<Int>, _ step: @escaping () -> Void) {
        migrator.after(site.time.draw(delay)) { [self] in
            repeatedly(every: delay, step)
            migrator.perform([()]) { step() }
        }
    }

    // MARK: On the app's device

    func replace(by groups: [SynchronousGroup]) {
        group = groups.first { $0.apps.contains(app) }
        guard group == nil else { return }
        // The shell ends the group's replicator, and a later one reports anew.
        held = []
        reported = nil
    }

    func prepare(for operation: MigratorOperation) {
        if operation.outdatesHeldPackets, operation.app == app { held = [] }
    }

    /// The packet that confirms a write. Without a reader of its queue it is dropped.
    func hold(_ entry: AppIncarnation) { if migrator.isUp, group != nil { held.append(entry) } }

    private func passPackets() {
        guard !isInRound, let member = group?.members.first, !member.isUnconfirmed else { return }
        let count = held.count
        guard let standby = member.standby else { return release(count) }
        if bug == .packetsNotHeld || bug == .aloneUnasked && sent == nil { release(count) }
        let began = device.now
        guard let earlier = sent, earlier.node == standby.node.id, let address = standby.node.migratorAddress else {
            return tell(.behind(since: began, reason: "it is catching up"), member)
        }
        let packets = held.prefix(count)
        let new = content.subtracting(earlier.standby.content).sorted()
        let part = Round.Part(app: app, name: Self.part, earlier: earlier.standby.state, changes: Self.changes(new))
        isInRound = true
        ask(address, { $0.receive(Round(parts: [part]), from: $1) }) { [self] isAccepted in
            isInRound = false
            guard isAccepted else {
                sent = nil
                return tell(.behind(since: began, reason: "it doesn't answer"), member)
            }
            sent?.standby = SimulatedStandby(state: part.state, content: earlier.standby.content.union(new))
            tell(.acknowledged, member)
            if held.starts(with: packets) { release(packets.count) }
        }
    }

    private func release(_ count: Int) {
        site.ledger?.confirm(Array(held.prefix(count)))
        held.removeFirst(count)
    }

    private func tell(_ status: RoundStatus, _ member: SynchronousGroup.Member) {
        let isSame = reported?.member == member && (reported?.status == .acknowledged) == (status == .acknowledged)
        guard !isSame, group != nil, let session = member.standby?.session else { return }
        reported = (member, status)
        site.log(device, "rounds of \(app): \(status)")
        report(.rounds(app: app, session: session, status))
    }

    /// The app's starts and its clients' writes are numbered apart, so they take the even and the odd blocks.
    private static func changes(_ entries: [AppIncarnation]) -> [UInt8] {
        let writes = entries.map { entry in
            let block = 2 * Int64(entry.incarnation) + (entry.app == SynchronousLedger.app ? 0 : 1)
            return FileChange.write(file: 1, offset: block, Array(entry.app.utf8))
        }
        return entries.isEmpty ? [] : ([.open(file: 1, earlier: .root)] + writes).flatMap(\.framed)
    }

    /// The end of a snapshot for the standby. It begins when no round is under way.
    func sendSnapshot(of placed: PlacedApp, to peer: PlacedNode, whenEnded: @escaping (OperationOutcome) -> Void) {
        guard !isInRound else {
            return migrator.after(5) { [self] in sendSnapshot(of: placed, to: peer, whenEnded: whenEnded) }
        }
        sent = nil
        let snapshot = SimulatedStandby(state: newState(), content: content)
        let id = AppIncarnation(app: app, incarnation: placed.incarnation)
        // A request that comes late or twice finds its stream closed.
        var isOpen = true
        ask(
            peer.migratorAddress ?? "",
            { standby, sender in
                defer { isOpen = false }
                return isOpen && standby.commit(snapshot, of: id, from: sender)
            }
        ) { [self] isCommitted in
            isOpen = false
            if isCommitted { sent = (peer.id, snapshot) }
            whenEnded(isCommitted ? .done() : .retryLater("the standby has not committed it"))
        }
    }

    private func newState() -> Digest { Digest(of: Array("\(device.name) \(site.time.now)".utf8), domain: "state") }

    private func ask(
        _ address: String, _ handle: @escaping (SimulatedReplicator, _ sender: NodeID) -> Bool,
        then: @escaping (Bool) -> Void
    ) {
        site.network.request(from: device, to: address) { [sender = device.id] target, reply in
            guard target.migrator.isUp else { return reply(nil) }
            target.migrator.perform([()]) { reply(handle(target.migrator.replicator, sender)) }
        } receive: { [migrator, run = migrator.run] (answer: Bool?) in
            if migrator.run == run { migrator.perform([()]) { then(answer == true) } }
        }
    }

    // MARK: On the standby's device

    private func isStandby(for sender: NodeID) -> Bool {
        placed?.node == sender && placed?.copyTargets.contains(device.id) == true
    }

    private func receive(_ round: Round, from sender: NodeID) -> Bool {
        guard isStandby(for: sender), let stored = device.disk.standby else { return false }
        rounds.open(app, at: [Self.part: stored.state])
        return (try? rounds.receive(round)) == .accepted
    }

    private func writeRounds(closes: Bool) {
        guard let unwritten = rounds.takeUnwritten(of: app, closes: closes), let state = unwritten.states[Self.part]
        else { return }
        device.disk.standby?.state = state
        for case .write(_, let offset, let name) in (unwritten.changes[Self.part] ?? MergedRounds()).changes {
            let entry = AppIncarnation(app: String(decoding: name, as: UTF8.self), incarnation: UInt64(offset / 2))
            device.disk.standby?.content.insert(entry)
        }
    }

    private func commit(_ snapshot: SimulatedStandby, of id: AppIncarnation, from sender: NodeID) -> Bool {
        guard isStandby(for: sender), placed?.incarnation == id.incarnation, device.disk.journal.incoming.isEmpty,
            device.disk.journal.outgoing.allSatisfy({ $0.app != app })
        else { return false }
        store(snapshot, of: id)
        return true
    }

    private func store(_ snapshot: SimulatedStandby, of id: AppIncarnation) {
        writeRounds(closes: true)
        device.disk.standby = snapshot
        rounds.noteSnapshot(of: app)
        migrator.sendReceipt(Receipt(app: app, incarnation: id.incarnation, outcome: .copied))
    }

    /// Before the files of an app that has moved away are removed.
    func keepAsStandby() {
        guard let placed, placed.copyTargets.contains(device.id), !content.isEmpty else { return }
        store(
            SimulatedStandby(state: newState(), content: content), of: .init(app: app, incarnation: placed.incarnation))
    }

    /// Puts the standby in the place of the volume.
    ///
    /// - Returns: why the app must not start; nil if it may.
    func takeOver(_ placed: PlacedApp) -> String? {
        rounds.beginTakeover(of: app)
        writeRounds(closes: true)
        if rounds.isComplete(app) || bug == .restartIgnored { device.disk.standby?.completeFor = placed.incarnation }
        let isPromised = placed.isTakingOver && placed.synchronousStandby?.isCurrent == true
        guard !isPromised || device.disk.standby?.completeFor == placed.incarnation else {
            return SynchronousStandby.outdated
        }
        guard let standby = device.disk.standby else { return "its copy is gone" }
        if device.docker.memory(of: app) == nil { device.docker.volumes[SynchronousLedger.volume] = standby.content }
        return nil
    }
}

import Contracts
import Machine
import MigratorCore

/// The migrator service. Its operations take time, and Docker may finish one whose migrator has died.
final class MigratorProcess: SimulatedProcess {
    private enum Timer { case wake }

    private var machine: MigratorMachine?
    private lazy var timers = ProcessTimers<Timer>(of: self)
    private lazy var replies = PendingReplies<HandoffReply>(of: self)
    /// The run of planner whose feeds it reads.
    private var plannerRun: Int?
    /// Oldest first. They share one connection, so none overtakes another.
    private var unreadPlacements: [Placement] = []
    lazy var sendReceipt: (Receipt) -> Void = { [unowned self] in device.planner.receive($0) }
    /// Operations under way that involve another device.
    private var remoteOperations: Set<OperationID> = []
    private lazy var caretaker = SimulatedCaretaker(of: self)
    private(set) lazy var replicator = newReplicator()
    /// Oldest first.
    private var snapshots: [(id: SnapshotID, snapshot: SimulatedSnapshot)] = []
    private var snapshotCount: UInt64 = 0
    /// The end of the longest lease that planner has reported.
    private var leaseUntil = Int64.min

    var mayHaveLease: Bool { device.now < leaseUntil }
    var hasSnapshots: Bool { !snapshots.isEmpty }

    init(on device: SimulatedDevice) { super.init(.migrator, on: device) }

    override func didStart() {
        machine = MigratorMachine(journal: device.disk.journal)
        if site.ledger != nil { replicator.start() }
        step(.started(boot: "boot \(device.boots)"))
    }

    private func newReplicator() -> SimulatedReplicator {
        SimulatedReplicator(of: self) { [unowned self] event in after(1) { [self] in step(event) } }
    }

    override func didEnd() {
        machine = nil
        plannerRun = nil
        unreadPlacements = []
        remoteOperations = []
        snapshots = []
        leaseUntil = .min
        caretaker.forget()
        device.fence.endProcess()
        replicator = newReplicator()
        replies.fail()
    }

    // MARK: - Input

    func connect(to planner: PlannerProcess) {
        guard planner.isUp else { return }
        plannerRun = planner.run
        if let placement = planner.newestPlacement { receive(placement, from: planner) }
        if let commit = planner.newestCommit { receive(commit, from: planner) }
    }

    // Placements and commits come over two connections, so either may be first.

    func receive(_ commit: Commit, from planner: PlannerProcess) {
        if plannerRun == planner.run { receive(commit) }
    }

    func receive(_ commit: Commit) {
        if isUp { leaseUntil = max(leaseUntil, commit.leaseUntil ?? .min) }
        if isUp { after(time.draw(1...3)) { [self] in step(.blockCommitted(commit)) } }
    }

    func receive(_ placement: Placement, from planner: PlannerProcess) {
        if plannerRun == planner.run { receive(placement) }
    }

    func receive(_ placement: Placement) {
        guard isUp else { return }
        unreadPlacements.append(placement)
        after(time.draw(1...3)) { [self] in readPlacement() }
    }

    private func readPlacement() {
        let placement = unreadPlacements.removeFirst()
        replicator.placement = placement
        step(.placement(placement))
        if isUp { caretaker.receive(placement) }
    }

    /// Docker reports that a container has changed.
    func receiveDockerEvent() {
        for (_, snapshot) in snapshots { snapshot.checkWriters() }
        if isUp { after(time.draw(1...50)) { [self] in step(.containersChanged) } }
    }

    private func request(_ kind: (RequestID) -> MigratorEvent.Kind, _ reply: @escaping (HandoffReply?) -> Void) {
        guard isUp else { return time.after(1) { reply(nil) } }
        let event = kind(RequestID(replies.add(reply)))
        after(1) { [self] in step(event) }
    }

    // MARK: - Effects

    private func step(_ kind: MigratorEvent.Kind) {
        let event = MigratorEvent(now: device.now, wallTime: device.wallTime, kind)
        perform(machine?.step(event) ?? []) { effect in
            switch effect {
            case .persist(let journal, let lasting):
                device.disk.journal = withBugs(journal)
                if let lasting { device.disk.lastingJournal = withBugs(lasting) }
            case .configureNetwork(let network): device.fence.configure(network)
            case .replicate(let groups): replicator.replace(by: groups)
            case .snapshot(let id, let step): snapshots.first { $0.id == id }?.snapshot.perform(step)
            case .perform(let id, let operation): start(id, [operation])
            case .performTogether(let id, let operations): start(id, operations)
            case .cancel(let id): cancel(id)
            case .listContainers(let number):
                // The list is made now and is old when it arrives.
                let containers = device.docker.containers()
                after(time.draw(1...60)) { [self] in step(.containersListed(number, containers)) }
            case .sendReceipt(let receipt): sendReceipt(receipt)
            case .reply(let id, let reply): replies.reply(to: id.number, reply)
            case .setTimer(let at): timers.set(.wake, after: at - device.now) { [self] in step(.timer) }
            }
        }
        if let machine { device.fence.look(at: machine) }
    }

    private func withBugs(_ journal: Journal) -> Journal {
        var journal = journal
        if site.mutant == .journalNotStored { (journal.outgoing, journal.incoming) = ([], []) }
        if site.snapshotBug == .stopsNotStored { journal.stopped = nil }
        return journal
    }

    private func cancel(_ operation: OperationID) {
        if let id = snapshots.first(where: { $0.snapshot.operation == operation })?.id {
            after(1) { [self] in step(.snapshot(id, .cancelled)) }
        } else if remoteOperations.contains(operation) {
            finish(operation, .retryLater("cancelled"), [])
        }
    }

    /// - Parameter operations: one, or the same step for each app of a group.
    private func start(_ id: OperationID, _ operations: [MigratorOperation]) {
        for operation in operations {
            site.log(device, "\(operation)")
            replicator.prepare(for: operation)
        }
        if let peer = operations[0].peer { site.maybeDisturbHandoff(from: device, to: peer) }
        if site.mutant == .incarnationIgnored, case .setAside(_, stopping: false) = operations[0] { return }
        let handoffs = operations.compactMap(\.outgoing)
        switch operations[0] {
        case .prepare(_, let peer, let remaining):
            offer(id, handoffs, peer, remaining) { [self] in
                guard site.hasStandbys else { return finish(id, .done(), handoffs, after: time.draw(site.copyTime)) }
                remoteOperations.remove(id)
                let request = SnapshotRequest(.move, data: [], apps: handoffs.map(\.app), within: handoffs[0].app)
                take(request, in: id) { [self] in finish(id, $0.map(Self.outcome) ?? .done(), handoffs) }
            }
        case .copy(let placed, _, let peer):
            let request = SnapshotRequest(.standby, data: placed.specification.data, within: operations[0].app)
            take(request, in: id) { [self] problem in
                guard problem == nil, placed.specification.name == SynchronousLedger.app else {
                    return finish(id, problem.map(Self.outcome) ?? .done(), [])
                }
                replicator.sendSnapshot(of: placed, to: peer) { [self] in finish(id, $0, []) }
            }
        case .startFromCopy(let placed):
            if let refusal = replicator.takeOver(placed) { return finish(id, .refused(refusal), []) }
            performLocally(id, [.start(placed, peers: [])])
        case .remove(SynchronousLedger.app, _, _, volumes: true):
            replicator.keepAsStandby()
            performLocally(id, operations)
        case .start(let placed, _):
            guard let purpose = site.snapshotAtStart, placed.incarnation > 1 else {
                return performLocally(id, operations)
            }
            let request = SnapshotRequest(purpose, data: placed.specification.data, within: operations[0].app)
            take(request, in: id) { [self] problem in
                if let problem { finish(id, Self.outcome(of: problem), []) } else { performLocally(id, operations) }
            }
        case .ship(_, let peer, let remaining):
            offer(id, handoffs, peer, remaining) { [self] in
                remoteOperations.insert(id)
                after(time.draw(50...800)) { [self] in ship(id, handoffs[...], of: handoffs, peer) }
            }
        case .requestRestore(_, let peer, let remaining): requestRestore(id, handoffs, peer, remaining)
        case .restore(let handoff)
        where handoff.group != nil && device.now >= handoff.confirmationDeadline
            && containers(ofMoves: operations).contains { $0.state == .created }:
            finish(id, .refused(IncomingHandoff.lateRestore), [])
        case .discard(let first):
            let incoming = device.disk.journal.incoming
            if let group = incoming.first(where: { $0.id == first })?.group,
                operations.count < incoming.count(where: { $0.group == group })
            {
                site.checker.report("\(first) is discarded without the apps that share its data")
            }
            performLocally(id, operations)
        default: performLocally(id, operations)
        }
    }

    /// If migrator dies meanwhile, Docker may have got the request or not.
    private func performLocally(_ id: OperationID, _ operations: [MigratorOperation]) {
        let (run, boot) = (run, device.boots)
        time.after(time.draw(5...300)) { [self] in
            guard device.isOn, device.boots == boot, self.run == run || time.chance(perMille: 500) else { return }
            let (outcome, cause) = device.docker.perform(together: operations)
            guard self.run == run else { return }
            after(time.draw(1...20)) { [self] in
                for operation in operations { site.log(device, "\(operation): \(outcome)") }
                step(.operationFinished(id, outcome, containers(of: operations.map(\.app)), cause: cause))
            }
        }
    }

    private func containers(ofMoves operations: [MigratorOperation]) -> [AppContainer] {
        operations.flatMap { device.docker.containers(of: $0.app) }.filter { !$0.isSetAside }
    }

    /// nil if Docker does not answer.
    private func containers(of apps: [String]) -> [AppContainer]? {
        apps.isEmpty || time.chance(perMille: 20) ? nil : apps.flatMap { device.docker.containers(of: $0) }
    }

    /// Ends an operation that involves another device, unless it has ended.
    private func finish(
        _ id: OperationID, _ outcome: OperationOutcome, _ handoffs: [OutgoingHandoff], after delay: Int64 = 1
    ) {
        remoteOperations.insert(id)
        after(delay) { [self] in
            guard remoteOperations.remove(id) != nil else { return }
            for handoff in handoffs { site.log(device, "handoff of \(handoff.app): \(outcome)") }
            step(.operationFinished(id, outcome, containers(of: handoffs.map(\.app))))
        }
    }

    // MARK: - Snapshots

    /// - Parameter whenEnded: is not called if the process dies first.
    func take(_ request: SnapshotRequest, in operation: OperationID? = nil, whenEnded: @escaping (Problem?) -> Void) {
        guard isUp else { return }
        snapshotCount += 1
        let id = SnapshotID(snapshotCount)
        let snapshot = SimulatedSnapshot(request, in: operation, of: self) { [unowned self] event in
            step(.snapshot(id, event))
        } whenEnded: { [unowned self] problem in
            snapshots.removeAll { $0.id == id }
            whenEnded(problem)
        }
        snapshots.append((id, snapshot))
        after(0) { [self] in step(.snapshot(id, .requested(request))) }
    }

    // MARK: - Handoffs

    /// The offer of the first app is accepted for all.
    private func offer(
        _ id: OperationID, _ handoffs: [OutgoingHandoff], _ peer: PlacedNode, _ remaining: Int64,
        whenAccepted: @escaping () -> Void
    ) {
        let offer = HandoffOffer(
            app: handoffs[0].app, incarnation: handoffs[0].order.incarnation, from: device.id,
            image: ImageIdentity(
                layers: [], entrypoint: [], command: [], environment: [], user: "", workingDirectory: ""),
            remaining: remaining)
        sendRequest(id, handoffs, peer, { .handoffOffered($0, offer) }, whenAccepted: whenAccepted)
    }

    private func requestRestore(
        _ id: OperationID, _ handoffs: [OutgoingHandoff], _ peer: PlacedNode, _ remaining: Int64
    ) {
        let (from, first) = (device.id, handoffs[0])
        let others = Dictionary(uniqueKeysWithValues: handoffs.dropFirst().map { ($0.app, $0.parts) })
        let request = { (waits: Bool) in
            {
                MigratorEvent.Kind.restoreRequested(
                    $0, first.id, from: from, first.parts, remaining: remaining, waits: waits, others: others)
            }
        }
        sendRequest(id, handoffs, peer, request(false)) { [self] in
            for handoff in handoffs { step(.restoreAccepted(handoff.id)) }
            sendRequest(id, handoffs, peer, request(true)) { [self] in finish(id, .done(), handoffs) }
        }
    }

    private func sendRequest(
        _ id: OperationID, _ handoffs: [OutgoingHandoff], _ peer: PlacedNode,
        _ kind: @escaping (RequestID) -> MigratorEvent.Kind, whenAccepted: @escaping () -> Void
    ) {
        remoteOperations.insert(id)
        guard let address = peer.migratorAddress else {
            return finish(id, .retryLater("the target's address is not known"), handoffs)
        }
        site.network.request(from: device, to: address) { target, reply in
            target.migrator.request(kind, reply)
        } receive: { [self, run] (reply: HandoffReply?) in
            guard self.run == run, remoteOperations.contains(id) else { return }
            switch reply {
            case nil: finish(id, .retryLater("no answer"), handoffs)
            case .accepted, .running: whenAccepted()
            case .problem(let problem): finish(id, Self.outcome(of: problem), handoffs)
            }
        }
    }

    private static func outcome(of problem: Problem) -> OperationOutcome {
        switch problem.code {
        case "refused": .refused(problem.detail)
        case "unknown-handoff", "digest-mismatch": .incomplete(problem.detail)
        default: .retryLater(problem.detail)
        }
    }

    /// Sends the apps that are left, one after the other.
    private func ship(
        _ id: OperationID, _ left: ArraySlice<OutgoingHandoff>, of all: [OutgoingHandoff], _ peer: PlacedNode
    ) {
        guard remoteOperations.contains(id) else { return }
        guard let handoff = left.first else {
            let part = PartDigest(part: "checkpoint", bytes: 64 << 20, digest: .zero)
            return finish(id, .done(OperationResult(parts: [part])), all)
        }
        guard let address = peer.migratorAddress, let checkpoint = device.docker.checkpoint(of: handoff.containerID)
        else { return finish(id, .retryLater("there is no checkpoint"), all) }
        for member in handoff.group ?? [] where device.docker.memory(of: member.app) != nil {
            site.checker.report("the files of \(handoff.app) are sent for the last time while \(member.app) runs")
        }
        site.network.request(from: device, to: address) { target, reply in
            let isExpected = target.disk.journal.incoming.contains { $0.id == handoff.id && $0.phase == .receiving }
            guard target.migrator.isUp, isExpected else { return reply(nil) }
            target.docker.receive(checkpoint, for: handoff.id)
            reply(true)
        } receive: { [self, run] (isStored: Bool?) in
            guard self.run == run, remoteOperations.contains(id) else { return }
            guard isStored != nil else { return finish(id, .retryLater("the transfer broke off"), all) }
            ship(id, left.dropFirst(), of: all, peer)
        }
    }
}

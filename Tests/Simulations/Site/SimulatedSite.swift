import ConsensusCore
import Contracts
import Identity
import MigratorCore
import PlannerCore
import SimulationKernel

/// A whole site: devices with all five services, the network between them, and faults. The same seed gives the same history.
public final class SimulatedSite {
    /// Milliseconds for which the site must then stay as it should be.
    private static let quietTime: Int64 = 1_000

    static let operatorKey: SigningKey = {
        guard let key = SigningKey(seed: [UInt8](repeating: 1, count: SigningKey.seedCount)) else {
            preconditionFailure("a seed has \(SigningKey.seedCount) bytes")
        }
        return key
    }()

    let name = "simulation"
    let options: Options
    let time: SimulatedTime
    let network: SimulatedNetwork
    private(set) var devices: [SimulatedDevice] = []
    let setup: SiteSetup
    let parameters: SiteParameters
    let election: any Election.Type
    let workload: Workload
    /// Set in one of four sites.
    private(set) var dataChanges: DataChanges?
    /// When the operator makes the last of them.
    var dataChangesEnd: Int64 { max(faultPeriod, faultPlan.end) - 2_000 }
    /// Set in about one of six sites.
    private(set) var care: SiteCare?
    private(set) var ledger: SynchronousLedger?
    let liarGroup = LiarGroup()
    private(set) lazy var checker = SiteChecker(site: self)
    let limits: RecoveryLimits
    private var orders: UInt64 = 0
    private(set) var transcript: [String] = []

    let faultPlan: FaultPlan
    /// Whether members begin with an earlier version of Poise.
    let hasUpdates: Bool
    /// Milliseconds for which faults happen, at least.
    private let faultPeriod: Int64
    /// How many effects of 10,000 a process does not live to perform.
    var crashRate = 0
    /// Set in a site that begins without a founding: see ``found()``.
    var foundedChain: Chain?
    var addresses: [NodeID: String] = [:]
    /// Set while blocks are measured.
    var blockLog: BlockLog?
    /// For searches that try every fault.
    var plannedFaults: PlannedFaults? { didSet { network.plannedFaults = plannedFaults } }
    /// Milliseconds for copying an app while it runs.
    var copyTime: ClosedRange<Int> = 20...400
    /// Milliseconds for the capture of a snapshot.
    var captureTime: ClosedRange<Int> = 5...200
    /// Whether apps are protected. Then the rounds of their moves are simulated, too.
    var hasStandbys = false
    /// What is done with an app's data before a later incarnation starts.
    var snapshotAtStart: MigratorCore.SnapshotRequest.Purpose?
    var snapshotBug: SnapshotScenario.Bug?
    /// How many steps of handoffs, of 1,000, something goes wrong at.
    var handoffFaultRate = 0
    /// How many draws, of 1,000, gossip never answers.
    var lostDraws = 0
    /// When the last fault at a handoff ends.
    var handoffFaultsEnd: Int64 = 0

    var mutant: Mutant? { options.mutant }

    public init(seed: UInt64, options: Options = Options()) {
        self.options = options
        let elections: [any Election.Type] = [
            RaftElection.self, PaxosElection.self, PoetElection.self, RotationElection.self,
        ]
        election = options.election ?? elections[Int(seed % UInt64(elections.count))]
        time = SimulatedTime(seed: seed)
        setup = SiteSetup(time, options, isQuiet: options.isQuiet ?? (seed / 8 % 4 != 3))
        var parameters =
            options.parameters
            ?? SiteParameters(
                blockInterval: 1_000, idleInterval: options.calm == nil ? nil : 1_000, absentAfter: 6_000,
                moveDeadline: 15_000, declaredDemand: 100)
        parameters.quorum = setup.rule
        if let strategy = options.strategy { parameters.strategy = strategy }
        if let voters = setup.voters {
            (parameters.quietInterval, parameters.voters) = (SiteParameters.standardQuietInterval, voters)
        }
        self.parameters = parameters
        limits = RecoveryLimits(
            liars: SiteSetup.toleratedLiars(devices: min(setup.devices, setup.voters ?? .max), rule: setup.rule),
            idleInterval: parameters.idleInterval)
        let delay = options.calm.map { $0.delay...$0.delay } ?? 1...30
        let hasFaults = options.faults != .none
        network = SimulatedNetwork(
            time: time,
            conditions: NetworkConditions(loss: hasFaults ? 2 : 0, duplication: hasFaults ? 10 : 0, delay: delay))
        let hasDataChanges =
            options.hasDataChanges ?? (seed % 4 == 2 && options.faults == .mixed && options.calm == nil)
        // Most sites are short, so that there can be many.
        let isLong = seed.isMultiple(of: 8) || hasDataChanges || options.faults != .mixed
        hasUpdates = seed % 8 == 5 && options.faults == .mixed && !options.hasDefaults
        faultPeriod = isLong || hasUpdates ? 20_000 : 11_000
        faultPlan = FaultPlan(time, devices: setup.devices, options.faults, isLong: isLong)
        let capacities = (0..<setup.devices).map { [time] _ in Int(time.draw(1...2)) * 1_000 }
        workload =
            options.calm.map { [time] in Workload(time, apps: $0.apps) }
            ?? Workload(time, capacities: Array(capacities.prefix(setup.founders)), isLong: isLong)
            .withoutStandbys(if: options.hasDefaults)
        for (number, millicores) in capacities.enumerated() {
            add(SimulatedDevice(number: number, site: self, millicores: millicores))
        }
        for number in setup.liars { devices[number].liar = Liar(devices[number], setup.behaviours, in: liarGroup) }
        if hasDataChanges { dataChanges = DataChanges(site: self, seed: seed) }
        let isOrdinary = options.faults == .mixed && options.devices == nil && !hasUpdates
        if options.hasCare ?? (seed % 5 == 4 && isOrdinary) { care = SiteCare(site: self) }
        if options.hasLedger { ledger = SynchronousLedger(site: self, bug: options.ledgerBug) }
    }

    func add(_ device: SimulatedDevice) {
        devices.append(device)
        network.add(device)
        device.docker.mutant = mutant
        device.docker.containersChanged = { [unowned self, unowned device] app in
            checker.checkCopies(of: app)
            device.migrator.receiveDockerEvent()
        }
        device.docker.programStarted = { [unowned self, unowned device] app, incarnation in
            checker.checkStart(of: app, incarnation, on: device)
        }
        device.docker.volumesOpened = { [unowned self, unowned device] specification, id in
            checker.checkData(of: specification, id, on: device)
        }
        if device.isFounder { time.after(time.draw(0...1_500)) { device.switchOn() } }
    }

    // MARK: - Running

    /// Simulates the time with faults and the recovery from them.
    public func run() -> Outcome { SodiumCache().use { simulate() } }

    private func simulate() -> Outcome {
        defer { end() }
        logPlan()
        scheduleFaults()
        scheduleRequests()
        scheduleMembershipChanges()
        // Maintenance would undo the drain of a rollout.
        if let care { care.start() } else { scheduleMaintenance() }
        scheduleUpdates()
        dataChanges?.start()
        run(until: max(faultPeriod, faultPlan.end, ledger?.start() ?? 0))
        if options.hasDefaults { ledger?.provokeFailover() }
        (crashRate, handoffFaultRate) = (0, 0)
        let end = max(time.now, handoffFaultsEnd)
        run(until: end)
        log(nil, "no more faults")
        let firstBlock = waitForBlock(since: end)
        checker.hasRecovered = true
        let recovery = waitForRecovery(since: end)
        return Outcome(
            violations: checker.violations, transcript: transcript, blocks: Int(checker.chain?.state.height ?? 0),
            moves: checker.completedMoves, terms: checker.terms, requests: network.requests, devices: devices.count,
            liars: setup.liars.count, isForked: checker.isForked, firstBlock: firstBlock, recovery: recovery,
            dataChecks: checker.written.checks, chores: checker.authorized.choreCount,
            rolledOut: care?.completedDevices ?? 0, hasWitness: devices.contains(where: \.isWitness),
            confirmedWrites: ledger?.confirmed.count ?? 0, takeovers: ledger?.takeoverCount ?? 0)
    }

    /// Actions hold the site, which would otherwise never be freed.
    public func end() {
        for device in devices { device.switchOff() }
        time.removeAll()
    }

    func run(until end: Int64) {
        while checker.violations.isEmpty, time.runNext(until: end) {}
    }

    private func scheduleFaults() {
        for fault in faultPlan.faults { time.after(fault.start) { [self] in begin(fault) } }
        time.after(4_000) { [self] in
            (crashRate, handoffFaultRate) = (faultPlan.crashRate, faultPlan.handoffFaultRate)
        }
    }

    /// - Returns: milliseconds until the next block was committed.
    private func waitForBlock(since end: Int64) -> Int64 {
        let height = checker.chain?.state.height ?? 0
        let round = devices.compactMap { $0.liar == nil ? $0.planner.round : nil }.max() ?? 0
        let limit = limits.firstBlock(from: round)
        while checker.violations.isEmpty, checker.chain?.state.height ?? 0 == height {
            if (time.now - end).isMultiple(of: 2_000) { askForBlock() }
            run(until: time.now + 50)
            guard time.now - end > limit else { continue }
            let states = devices.map { "\($0.name) \($0.planner.summary)" }.joined(separator: "; ")
            checker.report("no block \(limit) ms after the last fault, which ended in round \(round): \(states)")
        }
        return time.now - end
    }

    /// A site at rest needs a reason. A call is a harmless one.
    private func askForBlock() {
        guard let state = checker.chain?.state, state.isAtRest,
            let device = devices.first(where: { $0.liar == nil && state.nodes[$0.id]?.absent == false })
        else { return }
        device.call(device)
    }

    /// - Returns: milliseconds until everything was as it should be.
    private func waitForRecovery(since end: Int64) -> Int64 {
        // After a failed move an app of a leaving device rests before the next.
        let coolDown = setup.membershipChanges.departure == nil ? 0 : parameters.coolDown
        // So does an app that a device could not start, before it gets the app again.
        let exclusion = faultPlan.hasFailingStarts || ledger != nil ? SiteState.exclusionTime : 0
        // Data may have to move twice, and after a move that has failed, before an app starts.
        let dataTime = dataChanges == nil ? 0 : 2 * limits.recovery + SiteState.exclusionTime * 5
        let careTime = care == nil ? 0 : SiteCare.duration
        let limit = time.now + limits.recovery + coolDown + exclusion + dataTime + careTime
        var recoveredAt: Int64?
        while checker.violations.isEmpty {
            run(until: time.now + 250)
            let problems = checker.remainingProblems()
            recoveredAt = problems.isEmpty ? recoveredAt ?? time.now : nil
            if let recoveredAt, time.now - recoveredAt >= Self.quietTime { break }
            guard time.now > limit, checker.violations.isEmpty else { continue }
            for problem in problems { checker.report("\((time.now - end) / 1_000) s after the last fault \(problem)") }
        }
        return (recoveredAt ?? time.now) - end
    }

    // MARK: - The operator's requests

    /// A number for the operator's next order.
    func nextOrder() -> UInt64 {
        orders += 1
        return orders
    }

    func randomDevice() -> SimulatedDevice { devices[Int(time.draw(0...devices.count - 1))] }

    func scheduleRequests() {
        for request in workload.submissions {
            time.after(request.time) { [self] in submit(request.apps, nextOrder()) }
        }
        for app in workload.removed.sorted() { time.after(workload.removalTime) { [self] in remove(app) } }
    }

    /// Repeats the order, with its number, until a planner has accepted it.
    private func submit(_ apps: [Submission], _ sequence: UInt64) {
        let device = randomDevice()
        device.planner.submit(apps, sequence) { [self] problem in
            guard let problem else { return log(device, "accepts \(apps.map(\.specification.name))") }
            // The preferred device may have left.
            let isUnknown = problem.code == "unknown-node"
            let apps = apps.map { Submission(specification: $0.specification, on: isUnknown ? nil : $0.on) }
            time.after(1_000) { [self] in submit(apps, sequence) }
        }
    }

    private func remove(_ app: String) {
        let device = randomDevice()
        device.planner.order(.remove(app: app), nextOrder()) { [self] problem in
            let isRemoved = checker.submittedApps.contains(app) && checker.chain?.state.apps[app] == nil
            guard problem == nil || problem?.status == 404, isRemoved else {
                return time.after(1_000) { [self] in remove(app) }
            }
            log(device, "has removed \(app)")
            removeAgain(app)
        }
    }

    /// A repeated submission may bring an app back.
    private func removeAgain(_ app: String) {
        time.after(2_000) { [self] in
            if checker.chain?.state.apps[app] != nil { remove(app) } else { removeAgain(app) }
        }
    }

    // MARK: - Transcript

    func name(_ id: NodeID) -> String { devices.first { $0.id == id }?.name ?? id.short }

    func description(_ app: AppRecord) -> String {
        let node = app.node.map { " on \(name($0)) (\(app.incarnation))" } ?? ""
        let move = app.move.map { " moving to \(name($0.to)) (\($0.incarnation))" } ?? ""
        return "\(app.phase.rawValue)\(node)\(move)\(app.reason.isEmpty ? "" : " [\(app.reason)]")"
    }

    func log(_ device: SimulatedDevice?, _ text: @autoclosure () -> String) {
        guard options.hasTranscript else { return }
        let now = String(time.now)
        let column = String(repeating: " ", count: max(0, 7 - now.count)) + now
        transcript.append("\(column)  \(device?.name ?? "---")  \(text())")
    }

    private func logPlan() {
        let liars = setup.liars.map { devices[$0] }.names
        let behaviours = setup.behaviours.map(\.rawValue).joined(separator: ", ")
        log(
            nil,
            "\(setup.founders) devices, \(setup.rule.rawValue) quorum; "
                + (setup.voters.map { "quiet, with \($0) voters at most; " } ?? "")
                + (setup.liars.isEmpty ? "no liars" : "liars: \(liars) (\(behaviours))"))
        if !setup.membershipChanges.isEmpty { log(nil, "plan: \(setup.membershipChanges)") }
        for fault in faultPlan.faults { log(nil, "plan: at \(fault.start) \(fault)") }
    }
}

extension [SimulatedDevice] {
    var names: String { isEmpty ? "nobody" : map(\.name).joined(separator: " and ") }
}

import Contracts
import MigratorCore
import SimulationKernel

/// Migrators that move apps all the time. Devices, network and faults are those of ``SimulatedSite``; placements come from a script.
final class HandoffSimulation {
    struct Faults {
        /// Of 1,000 messages so many are lost, so many arrive twice, and so many are late.
        var network = 0
        // The following happen twice a second, out of 1,000 times.
        var kill = 0
        var powerCut = 0
        /// A device gets no placements, and its receipts get lost.
        var isolation = 0
        var docker = 0
        /// An app is placed elsewhere though its device is there.
        var replacement = 0
        /// The program of an app fails.
        var appCrash = 0
        /// A device makes a backup. If that can happen, the apps also have standbys.
        var backup = 0
        /// Of 10,000 effects so many are not performed because the process dies before.
        var crashRate = 0
    }

    /// Milliseconds for which a device has a lease after a block.
    private static let lease: Int64 = 4_000
    /// Longer than a move may take.
    private static let longCopy: ClosedRange<Int> = 50_000...55_000

    private let site: SimulatedSite
    private var chain: ScriptedChain
    private var faults: Faults
    private var isolated: Set<Int> = []
    private var time: SimulatedTime { site.time }
    var completedMoves: Int { chain.completedMoves }
    var completedSnapshots: Int { site.checker.completedSnapshots }

    /// - Parameters:
    ///   - devices: how many there are.
    ///   - apps: with the numbers of their devices.
    ///   - company: makes a group of the apps, which must be on one device.
    ///   - isLarge: whether it takes long to copy an app while it runs.
    init(
        seed: UInt64, faults: Faults, devices: Int = 3,
        apps: [(name: String, policy: IsolationPolicy, device: Int)],
        company: HandoffSearch.Company = .alone, isLarge: Bool = false, mutant: SimulatedSite.Mutant? = nil,
        hasTranscript: Bool = false
    ) {
        var options = SimulatedSite.Options()
        options.devices = devices
        options.mutant = mutant
        options.liars = 0
        options.faults = .none
        options.hasFixedMembers = true
        options.services = [.migrator]
        options.hasTranscript = hasTranscript
        site = SimulatedSite(seed: seed, options: options)
        if isLarge { site.copyTime = Self.longCopy }
        self.faults = faults
        chain = ScriptedChain(nodes: site.devices.map(\.id))
        for (name, policy, device) in apps {
            var specification = AppSpecification(name: name, image: "i", restart: .always, isolated: policy)
            specification.volumes = [
                VolumeMount(kind: .volume, source: company == .alone ? name : "a", target: "/data")
            ]
            chain.apps[name] = ScriptedChain.App(specification: specification, node: site.devices[device].id)
        }
        if company != .alone { chain.group = chain.apps.keys.sorted() }
        if company == .cold { chain.apps["b"]?.specification.move = .cold }
        for device in site.devices {
            device.docker.containersChanged = { [unowned self, check = device.docker.containersChanged] app in
                check(app)
                checkGroup()
            }
            device.migrator.sendReceipt = { [unowned self, unowned device] receipt in
                guard !isolated.contains(device.number) else { return }
                time.after(time.draw(10...800)) { [self] in chain.receipts.append((receipt, device.id)) }
            }
        }
    }

    /// Two minutes with faults, and two without. Then each app must run once, where the chain has it.
    func run() -> (violations: [String], moves: Int) {
        defer { time.removeAll() }
        appendBlock()
        site.run(until: 5_000)
        site.crashRate = faults.crashRate
        let rate = faults.network
        site.network.conditions = NetworkConditions(loss: rate, duplication: rate, late: rate, delay: 1...300)
        if faults.backup > 0 { protect(every: 5) }
        disturb()
        site.run(until: 120_000)
        site.crashRate = 0
        site.network.conditions = NetworkConditions()
        faults = Faults()
        isolated = []
        protect(every: nil)
        let moves = chain.completedMoves
        site.run(until: 240_000)
        return (site.checker.violations + problems() + site.transcript.suffix(200), moves)
    }

    /// Moves the app "a" to the second device, with faults at exact moments of the move.
    ///
    /// - Returns: the rules that were broken.
    func runOneMove(_ planned: PlannedFaults) -> [String] {
        defer { time.removeAll() }
        site.plannedFaults = planned
        appendBlock()
        site.run(until: 5_000)
        move("a", to: site.devices[1])
        let volumes = site.devices[0].docker.volumes["a"] ?? []
        planned.isCounting = true
        while site.checker.violations.isEmpty, time.now < 40_000 + Int64(site.copyTime.upperBound),
            !(chain.apps["a"]?.move == nil && hasNoHandoffs)
        {
            site.run(until: time.now + 100)
        }
        planned.isCounting = false
        site.run(until: time.now + 20_000)
        let node = site.devices.first { $0.id == chain.apps["a"]?.node }
        let isKept = !volumes.isEmpty && node?.docker.volumes["a"]?.isSuperset(of: volumes) == true
        let losses = isKept ? [] : ["a has lost what was in its volumes"]
        return site.checker.violations + problems() + losses + site.transcript
    }

    private func move(_ app: String, to device: SimulatedDevice) {
        site.checker.movedIncarnations.merge(chain.move(app, to: device.id)) { $1 }
    }

    /// The apps of a group share their files. So they never run on two devices.
    private func checkGroup() {
        let devices = site.devices.filter { device in chain.group.contains { device.docker.memory(of: $0) != nil } }
        if devices.count > 1 { site.checker.report("the group runs on \(devices.map(\.name)) at once") }
    }

    private var hasNoHandoffs: Bool {
        site.devices.allSatisfy { $0.disk.journal.outgoing.isEmpty && $0.disk.journal.incoming.isEmpty }
    }

    private func appendBlock() {
        time.after(1_000) { [unowned self] in appendBlock() }
        chain.appendBlock(at: time.now)
        for device in site.devices where !isolated.contains(device.number) {
            let placement = chain.placement(for: device.id)
            let commit = Commit(
                height: placement.height, placement: placement.height, leaseUntil: device.now + Self.lease)
            let boot = device.boots
            time.after(time.draw(10...900)) {
                device.migrator.receive(placement)
                // The lease is a time of the device's clock, which starts again with the device.
                if device.boots == boot { device.migrator.receive(commit) }
            }
        }
    }

    /// Orders moves, and begins faults.
    private func disturb() {
        guard time.now < 120_000 else { return }
        time.after(500) { [unowned self] in disturb() }
        let device = site.randomDevice()
        let app = time.chance(perMille: 500) ? "a" : "b"
        func happens(_ rate: Int) -> Bool { time.chance(perMille: rate) }
        func begin(_ duration: ClosedRange<Int>, _ kind: FaultPlan.Fault.Kind) {
            site.begin(FaultPlan.Fault(start: time.now, duration: time.draw(duration), kind: kind))
        }
        if happens(300) { move(app, to: device) }
        if happens(faults.kill) { begin(50...1_000, .kill(.migrator, device: device.number)) }
        if happens(faults.powerCut) { begin(2_000...20_000, .powerCut(device: device.number)) }
        if happens(faults.isolation) { isolated.formSymmetricDifference([device.number]) }
        if happens(faults.docker) {
            let failures = SimulatedDocker.Failure.allCases.filter { $0 != .start }
            begin(500...4_000, .docker(failures[Int(time.draw(0...failures.count - 1))], device: device.number))
        }
        if happens(faults.replacement) { chain.place(app, on: device.id) }
        if faults.backup > 0, happens(faults.backup) { backUp(on: device) }
        if happens(faults.appCrash) {
            site.checker.allowMemoryLoss(on: device, of: app)
            device.docker.crash(app)
        }
    }

    private func problems() -> [String] {
        let apps = chain.apps.sorted { $0.key < $1.key }.compactMap { name, app -> String? in
            let running = site.devices.flatMap { device in
                device.docker.containers(of: name).filter { $0.state == .running }.map { (device.id, $0.incarnation) }
            }
            let isRight = running.count == 1 && running[0] == (app.node, app.incarnation) && app.isRunning
            return isRight && app.move == nil
                ? nil : "\(name) is in the chain on \(site.name(app.node)) (\(app.incarnation)) and runs on \(running)"
        }
        let handoffs = site.devices.compactMap { device in
            let journal = device.disk.journal
            return journal.outgoing.isEmpty && journal.incoming.isEmpty
                ? nil : "\(device.name) has unfinished handoffs: \(journal.outgoing), \(journal.incoming)"
        }
        let waiting = site.devices.filter { $0.migrator.hasSnapshots || $0.disk.journal.stopped != nil }
        return apps + handoffs + waiting.map { "\($0.name) has an unfinished snapshot" }
    }
}

// MARK: - Snapshots

extension HandoffSimulation {
    /// Runs a scenario, with faults at exact moments of it.
    ///
    /// - Returns: the rules that were broken.
    func run(_ scenario: SnapshotScenario, _ planned: PlannedFaults, _ bug: SnapshotScenario.Bug?) -> [String] {
        defer { site.end() }
        site.plannedFaults = planned
        site.snapshotBug = bug
        appendBlock()
        site.run(until: 5_000)
        begin(scenario)
        planned.isCounting = true
        site.run(until: 7_500)
        while site.checker.violations.isEmpty, time.now < 30_000, site.devices[0].migrator.hasSnapshots {
            site.run(until: time.now + 100)
        }
        planned.isCounting = false
        isolated = []
        protect(every: nil)
        repeat {
            site.run(until: time.now + 3_000)
        } while site.checker.violations.isEmpty && time.now < 60_000
            && !problems().isEmpty
        return site.checker.violations + problems() + site.transcript
    }

    private func begin(_ scenario: SnapshotScenario) {
        let device = site.devices[0]
        switch scenario {
        case .standbysAndBackup:
            protect(every: 60)
            site.captureTime = 500...600
            time.after(1_400) { [self] in backUp(on: device) }
        case .lostLease:
            isolated = [device.number]
            site.captureTime = 5_000...5_000
            backUp(on: device)
        case .updates:
            site.snapshotAtStart = .update
            chain.place("a", on: device.id)
        case .rollback:
            site.snapshotAtStart = .rollback
            chain.group = []
            chain.apps["b"]?.specification.restart = .onFailure
            chain.place("a", on: device.id)
        case .move:
            protect(every: 60)
            move("a", to: site.devices[1])
        }
    }

    /// - Parameter seconds: nil ends the protection.
    private func protect(every seconds: Int64?) {
        site.hasStandbys = seconds != nil
        for app in chain.apps.keys {
            chain.apps[app]?.specification.protection = seconds.map { Protection(interval: $0) }
        }
    }

    private func backUp(on device: SimulatedDevice) {
        device.migrator.take(SnapshotRequest(.backup, data: chain.apps["a"]?.specification.data ?? [])) { _ in }
    }
}

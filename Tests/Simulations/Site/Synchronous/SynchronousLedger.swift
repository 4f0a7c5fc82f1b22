import Contracts
import Machine
import MigratorCore
import PlannerCore
import SimulationKernel

/// An app with `poise.protect: always` or without a label, with clients that note each confirmed write, and an operator
/// who moves and updates it while its device and its standby fail.
public final class SynchronousLedger {
    /// A safety rule that is broken on purpose.
    public enum Bug: String, CaseIterable, Sendable {
        /// Packets pass before the round that has their writes.
        case packetsNotHeld = "packets-not-held"
        /// The app's device goes on without its standby before the chain has agreed.
        case aloneUnasked = "alone-unasked"
        /// A standby takes the app over though it has forgotten rounds.
        case restartIgnored = "restart-ignored"
        /// Packets leave a device that has no lease.
        case noFence = "no-fence"
    }

    static let app = "ledger"
    static let volume = "entries"
    /// Milliseconds in which its faults begin.
    private static let period = 8_000...40_000
    /// Milliseconds.
    private static let longestWaitForStandby: Int64 = 90_000

    let bug: Bug?
    private unowned let site: SimulatedSite
    private var version = 0
    private var writes: UInt64 = 0
    private(set) var confirmed: VolumeContent = []
    private var takeovers: Set<Takeover> = []
    var takeoverCount: Int { takeovers.count }

    init(site: SimulatedSite, bug: Bug?) {
        self.site = site
        self.bug = bug
    }

    private var record: AppRecord? { site.checker.chain?.state.apps[Self.app] }
    private func device(_ id: NodeID?) -> SimulatedDevice? { site.devices.first { $0.id == id } }

    /// - Returns: when its last fault has ended.
    func start() -> Int64 {
        let time = site.time
        time.after(500) { [self] in submit() }
        time.after(1_000) { [self] in write() }
        for _ in 0..<time.draw(0...3) { time.after(time.draw(Self.period)) { [self] in operate() } }
        var end: Int64 = 0
        for _ in 0..<time.draw(1...4) {
            let start = time.draw(Self.period)
            let duration = time.draw(time.chance(perMille: 700) ? 8_000...16_000 : 100...3_000)
            time.after(start) { [self] in fail(for: duration) }
            end = max(end, start + duration)
        }
        return end
    }

    /// Few sites without labels have a standby in sync just when a fault begins. So this waits for one, and then takes
    /// the app's device away for long enough, sometimes in the middle of a move or an update.
    func provokeFailover() {
        let time = site.time
        let limit = time.now + Self.longestWaitForStandby
        while site.checker.violations.isEmpty, time.now < limit, !isInSync { site.run(until: time.now + 250) }
        guard isInSync else { return }
        if time.chance(perMille: 400) { operate() }
        site.run(until: time.now + time.draw(0...2_000))
        guard let source = device(record?.node) else { return }
        let duration = time.draw(15_000...20_000)
        fail(source, for: duration, by: 0...1)
        site.run(until: time.now + duration)
    }

    private var isInSync: Bool {
        site.checker.chain?.state.appStatuses.first { $0.name == Self.app }?.copies.first?.isCurrent == true
    }

    // MARK: The operator and the faults

    private func submit() {
        if record == nil { order(.submit([SubmittedApp(specification: specification)])) }
        site.time.after(2_000) { [self] in submit() }
    }

    private var specification: AppSpecification {
        AppSpecification(
            name: Self.app, image: "busybox:\(version)",
            volumes: [VolumeMount(kind: .volume, source: Self.volume, target: "/data")], restart: .always,
            cpuMillicores: 20, protection: site.options.hasDefaults ? nil : .always)
    }

    private func order(_ action: Order.Action) {
        let device = site.randomDevice()
        site.log(device, "gets the operator's order: \(action.summary)")
        device.planner.order(action, site.nextOrder()) { _ in }
    }

    private func operate() {
        switch site.time.draw(0...2) {
        case 0: order(.move(app: Self.app, to: record?.synchronousStandby?.node))
        case 1: order(.move(app: Self.app, to: site.randomDevice().id))
        default:
            version += 1
            order(.submit([SubmittedApp(specification: specification)]))
        }
    }

    private func fail(for duration: Int64) {
        guard let source = device(record?.node) else { return }
        let standby = device(record?.copyTargets.first) ?? source
        let hitsBoth = site.time.chance(perMille: 300)
        let victim = hitsBoth || site.time.chance(perMille: 700) ? source : standby
        fail(victim, for: duration)
        // The standby may be back in time to take over.
        if hitsBoth { fail(standby, for: site.time.draw(50...Int(duration))) }
    }

    /// - Parameter choice: among a power cut, a pulled cable, and the end of migrator.
    private func fail(_ device: SimulatedDevice, for duration: Int64, by choice: ClosedRange<Int> = 0...2) {
        let kinds: [FaultPlan.Fault.Kind] = [
            .powerCut(device: device.number), .partition(site.devices.map { $0 === device ? 1 : 0 }),
            .kill(.migrator, device: device.number),
        ]
        site.begin(FaultPlan.Fault(start: site.time.now, duration: duration, kind: kinds[Int(site.time.draw(choice))]))
    }

    // MARK: Clients

    /// Every container that runs takes writes, also one on a device that is cut off.
    private func write() {
        site.time.after(site.time.draw(30...300)) { [self] in write() }
        for device in site.devices where device.docker.memory(of: Self.app) != nil {
            writes += 1
            let entry = AppIncarnation(app: "write", incarnation: writes)
            device.docker.volumes[Self.volume, default: []].insert(entry)
            if !site.options.hasDefaults || record.map({ device.fence.holds($0.address) }) != false {
                device.migrator.replicator.hold(entry)
            } else {
                confirm([entry])
            }
        }
        if site.options.hasDefaults { site.checker.checkVoices() }
        check()
    }

    func confirm(_ entries: [AppIncarnation]) { confirmed.formUnion(entries) }

    /// Wherever the chain says that the app runs, it has every write that any device has confirmed.
    private func check() {
        guard let state = site.checker.chain?.state, let record else { return }
        if let takeover = state.placement(for: .zero).apps.first(where: { $0.specification.name == Self.app })?.takeover
        {
            takeovers.insert(takeover)
        }
        guard record.phase == .running, let device = device(record.node),
            device.docker.containers(of: Self.app).contains(where: {
                $0.state == .running && $0.incarnation == record.incarnation
            })
        else { return }
        let lost = confirmed.subtracting(device.docker.volumes[Self.volume] ?? [])
        if !lost.isEmpty {
            site.checker.report("\(Self.app) runs on \(device.name) without \(lost.count) confirmed writes")
        }
    }

    private func isOfOtherAppsMove(_ problem: SiteProblem) -> Bool {
        problem.app != Self.app && (problem.lostWrites ?? []).allSatisfy { $0.place == .undoneMove }
    }

    /// What is not yet as it should be after the last fault.
    func remainingProblems(_ state: SiteState) -> [String] {
        let isConfirming = confirmed.contains { $0.incarnation + 5 > writes }
        return (isInSync ? [] : ["\(Self.app) has no standby in sync"])
            + (isConfirming ? [] : ["\(Self.app) confirms no writes"])
            + state.problems.filter { $0.kind == .lostWrites && !isOfOtherAppsMove($0) }.map(\.text)
            + site.checker.silentApps
    }
}

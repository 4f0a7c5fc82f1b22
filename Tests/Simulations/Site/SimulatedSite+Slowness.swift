import Contracts
import PlannerCore
import SimulationKernel

/// A quiet site with the usual parameters, in which one device with apps is slow or lost for a while.
public struct SlowDeviceScenario: Sendable {
    public enum Fault: Sendable, CaseIterable {
        case stalledDisk
        case hangingDocker
        /// By three seconds, each way.
        case delayedPackets
        case powerCut
        /// In a site of ten, where a device with slow links reports seldom, another one calls it again and again.
        case falseCalls
    }

    public struct Outcome: Sendable {
        public var violations: [String] = []
        /// Milliseconds from the fault's start until a block declared the device absent; nil if none did.
        public var absentAfter: Int64?
        public var hasOtherBeenAbsent = false
        /// Whether all apps have kept their devices and incarnations.
        public var haveAppsStayed = true
        /// What the operator was shown of the device during the fault, and half a minute after it.
        public var problems: Set<String> = []
        public var remainingProblems: [String] = []
        public var transcript: [String] = []
    }

    public var fault: Fault
    /// Milliseconds.
    public var duration: Int64
    public var isLeader: Bool
    /// Whether the site has two devices and a witness, and not three devices.
    public var hasWitness: Bool

    public init(_ fault: Fault, for duration: Int64, isLeader: Bool, hasWitness: Bool) {
        (self.fault, self.duration, self.isLeader, self.hasWitness) = (fault, duration, isLeader, hasWitness)
    }

    /// In every second seed one app needs a lease, so that the site commits a block a second.
    public func run(seed: UInt64) -> Outcome {
        var options = SimulatedSite.Options.calm(devices: fault == .falseCalls ? QuietSite.meshLimit + 1 : 3, delay: 2)
        (options.isQuiet, options.parameters, options.hasTranscript) = (true, SiteParameters(), true)
        let site = SimulatedSite(seed: seed, options: options)
        defer { site.end() }
        site.devices[2].isWitness = hasWitness
        return SodiumCache().use { site.run(self, needsLease: seed.isMultiple(of: 2)) }
    }
}

extension SimulatedSite {
    private static let settlingTime: Int64 = 30_000
    /// Milliseconds between two looks at the chain.
    private static let lookInterval: Int64 = 100
    private static let falseCallInterval = 11_000

    fileprivate func run(_ scenario: SlowDeviceScenario, needsLease: Bool) -> SlowDeviceScenario.Outcome {
        run(until: Self.settlingTime)
        let leader = devices[0].consensus.leadership?.leader
        // If the witness leads, another device stands in.
        let device = devices.first { !$0.isWitness && ($0.id == leader) == scenario.isLeader } ?? devices[0]
        let apps = devices.filter { !$0.isWitness }.map { host in
            let isolated: IsolationPolicy = needsLease && host === device ? .freeze : .run
            let app = AppSpecification(
                name: "on-\(host.name)", image: "busybox", restart: .always, cpuMillicores: 5, isolated: isolated)
            return Submission(specification: app, on: host.name)
        }
        devices[0].planner.submit(apps, nextOrder()) { _ in }
        // A minute has all phases of the site's timers.
        run(until: time.now + Self.settlingTime + time.draw(0...60_000))
        var outcome = SlowDeviceScenario.Outcome()
        let (start, before) = (time.now, placements)
        if checker.chain?.state.apps["on-\(device.name)"]?.node != device.id { checker.report("it has no app") }
        begin(scenario, on: device)
        while checker.violations.isEmpty, time.now < start + scenario.duration + Self.settlingTime {
            run(until: time.now + Self.lookInterval)
            guard let state = checker.chain?.state else { break }
            let absent = state.nodes.filter(\.value.absent).keys
            if absent.contains(device.id), outcome.absentAfter == nil { outcome.absentAfter = time.now - start }
            if absent.contains(where: { $0 != device.id }) { outcome.hasOtherBeenAbsent = true }
            if placements != before { outcome.haveAppsStayed = false }
            outcome.remainingProblems = state.problems.filter { $0.device == device.name }.map(\.text)
            outcome.problems.formUnion(outcome.remainingProblems)
        }
        (outcome.violations, outcome.transcript) = (checker.violations, transcript)
        return outcome
    }

    private var placements: [String] { checker.chain?.state.apps.ascending.map(description) ?? [] }

    private func begin(_ scenario: SlowDeviceScenario, on device: SimulatedDevice) {
        log(device, "\(scenario.fault) for \(scenario.duration) ms")
        switch scenario.fault {
        case .stalledDisk: device.stallDisk(for: scenario.duration)
        case .hangingDocker:
            for service in [Service.monitor, .migrator] { device[service].stall(for: scenario.duration) }
        case .delayedPackets:
            device.packetDelay = 3_000
            time.after(scenario.duration) { device.packetDelay = 0 }
        case .powerCut: cutPower(of: device, for: scenario.duration)
        case .falseCalls:
            device.packetDelay = 250
            let caller = devices[device === devices[0] ? 1 : 0]
            for delay in stride(from: 0, to: scenario.duration, by: Self.falseCallInterval) {
                time.after(delay) { caller.call(device) }
            }
        }
    }
}

extension SimulatedDevice {
    /// Tells the chain that a device is silent, whether it is or not.
    func call(_ device: SimulatedDevice) {
        let call = Transaction.call(Call(node: device.id, cause: .silence))
        gossip.request({ .publish($0, PublishRequest(kind: .transaction, payload: call.encoded)) }) { _ in }
    }
}

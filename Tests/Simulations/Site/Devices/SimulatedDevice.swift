import Contracts
import Identity
import PlannerCore
import SimulationKernel

/// A device with its clocks, disk, Docker engine and services.
final class SimulatedDevice {
    let number: Int
    let name: String
    let key: SigningKey
    unowned let site: SimulatedSite
    let docker: SimulatedDocker
    var disk = SimulatedDisk()
    /// Monotonic: starts anew with each boot.
    private(set) var clock: DeviceClock
    /// Milliseconds by which the wall clock is wrong.
    var wallClockError: Int64
    /// Milliseconds by which everything that its services do takes longer, at most.
    var slowness = 0
    /// Milliseconds by which each packet from or to it is late.
    var packetDelay: Int64 = 0
    private var lastDiskStall: Range<Int64> = 0..<0
    /// Whether it only votes, and has no migrator.
    var isWitness = false
    /// Set if the device lies.
    var liar: Liar?
    /// What it joins the site with. Founders have none.
    var invitation: InvitationToken?
    /// Whether it keeps blocks that a snapshot stands for.
    var keepsBlocks: Bool
    /// What somebody has set wrongly for its planner.
    var configure: (inout PlannerConfiguration) -> Void = { _ in }
    /// The newest that its version of Poise reads.
    var newestFormat = SiteFormat.newest
    private(set) var isOn = false
    private(set) var boots = 0

    private(set) lazy var fence = SimulatedFence(on: self)
    private(set) lazy var monitor = MonitorProcess(on: self)
    private(set) lazy var gossip = GossipProcess(on: self)
    private(set) lazy var consensus = ConsensusProcess(on: self)
    private(set) lazy var planner = PlannerProcess(on: self)
    private(set) lazy var migrator = MigratorProcess(on: self)

    init(number: Int, site: SimulatedSite, millicores: Int) {
        let time = site.time
        self.number = number
        self.site = site
        name = "pi\(number + 1)"
        guard let key = SigningKey(seed: (0..<SigningKey.seedCount).map { _ in UInt8(time.draw(0...255)) }) else {
            preconditionFailure("a seed has \(SigningKey.seedCount) bytes")
        }
        self.key = key
        clock = DeviceClock(offset: 0, drift: time.draw(-1_000...1_000))
        // One of 20 is up to 400 days wrong.
        wallClockError =
            time.chance(perMille: 50) ? time.draw(-400...400) * 86_400_000 : time.draw(-3_000...3_000)
        docker = SimulatedDocker(time: time, millicores: millicores)
        keepsBlocks = site.options.keepsBlocks ?? number.isMultiple(of: 3)
    }

    var id: NodeID { key.nodeID }
    var gossipAddress: String { "\(name):7700" }
    var migratorAddress: String { "\(name):7701" }
    var isFounder: Bool { number < site.setup.founders }

    subscript(service: Service) -> SimulatedProcess {
        switch service {
        case .monitor: monitor
        case .gossip: gossip
        case .consensus: consensus
        case .planner: planner
        case .migrator: migrator
        }
    }

    /// Milliseconds of the monotonic clock.
    var now: Int64 { clock.time(at: site.time.now) }
    /// Milliseconds since 1970 by the wall clock.
    var wallTime: Int64 { 1_750_000_000_000 + site.time.now + wallClockError }

    /// From when to when its disk stalls; nil if it works now.
    var diskStall: Range<Int64>? { lastDiskStall.contains(site.time.now) ? lastDiskStall : nil }

    /// Only gossip goes on. The other services wait for the disk, or for Docker, which does.
    func stallDisk(for duration: Int64) {
        lastDiskStall = site.time.now..<site.time.now + duration
        for service in Service.allCases where service != .gossip { self[service].stall(for: duration) }
    }

    // MARK: - Power

    /// Does nothing for a device that has no invitation yet.
    func switchOn() {
        guard !isOn, isFounder || invitation != nil else { return }
        isOn = true
        boots += 1
        clock.set(to: site.time.draw(1_000...100_000), at: site.time.now)
        for service in Service.allCases where site.options.services.contains(service) {
            site.time.after(site.time.draw(10...800)) { [self] in self[service].start() }
        }
    }

    /// Ends processes and containers at once.
    func switchOff() {
        guard isOn else { return }
        isOn = false
        for service in Service.allCases { self[service].kill() }
        lastDiskStall = 0..<0
        docker.losePower()
        fence.losePower()
        disk.losePower()
        site.checker.recordPowerCut(of: self)
    }

    func restart(_ service: Service, after delay: Int64) {
        self[service].kill()
        site.time.after(delay) { [self] in self[service].start() }
    }

    /// Connects a service that has started to those that it reads from and those that read from it.
    func connectFeeds(of service: Service) {
        func connect(_ upstream: Service, _ reader: SimulatedProcess, _ connect: @escaping () -> Void) {
            guard service == upstream || service == reader.service else { return }
            site.time.after(site.time.draw(5...400)) { if reader.isUp { connect() } }
        }
        connect(.monitor, gossip) { [self] in gossip.connect(to: monitor) }
        connect(.gossip, consensus) { [self] in consensus.connect(to: gossip) }
        connect(.gossip, planner) { [self] in planner.connect(to: gossip) }
        connect(.consensus, planner) { [self] in planner.connect(to: consensus) }
        connect(.planner, migrator) { [self] in migrator.connect(to: planner) }
    }
}

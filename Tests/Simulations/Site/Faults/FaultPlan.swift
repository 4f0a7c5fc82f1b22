import SimulationKernel

/// Which kinds of faults a site has.
public enum SiteFaults: String, CaseIterable, Sendable {
    case none
    case mixed
    /// One device after another is cut off for some seconds.
    case isolation
    /// Devices are cut off until their apps run elsewhere.
    case longIsolation = "long-isolation"
    /// Gossip of one device after another is away until the device's apps run elsewhere.
    case gossipOutages = "gossip-outages"
    case powerCuts = "power-cuts"
    /// Power cuts after which a device lacks its signing ledger, its chain, its journal, or several of them.
    case damagedFiles = "damaged-files"
}

/// The faults of a simulation, with their times.
struct FaultPlan {
    struct Fault {
        enum Kind {
            /// A service is killed and starts again when the fault ends.
            case kill(Service, device: Int)
            case powerCut(device: Int)
            case damage(Set<SimulatedDisk.File>, device: Int)
            /// Devices of different groups can't reach each other.
            case partition([Int])
            /// Messages are lost in one direction.
            case oneWayCut(from: Int, to: Int)
            case badNetwork(NetworkConditions)
            /// A service gets no processor time.
            case stall(Service, device: Int)
            case stalledDisk(device: Int)
            case docker(SimulatedDocker.Failure, device: Int)
            /// Everything on a device takes up to so many milliseconds longer.
            case slowDevice(Int, device: Int)
            /// Somebody sets the wall clock.
            case wallClock(device: Int, change: Int64)
        }

        var start: Int64
        /// Milliseconds.
        var duration: Int64
        var kind: Kind
    }

    private(set) var faults: [Fault] = []
    /// Of 10,000 effects so many are not performed, because the process dies before.
    private(set) var crashRate = 0
    /// Of 1,000 steps of handoffs so many meet a fault.
    private(set) var handoffFaultRate = 0

    /// - Parameter isLong: about twice as many faults in twice the time.
    init(_ time: SimulatedTime, devices: Int, _ kinds: SiteFaults, isLong: Bool) {
        guard kinds != .none else { return }
        if kinds != .gossipOutages {
            crashRate = time.chance(perMille: 500) ? Int(time.draw(1...6)) : 0
            handoffFaultRate = time.chance(perMille: 600) ? Int(time.draw(50...300)) : 0
        }
        guard kinds == .mixed else {
            faults = Self.series(of: kinds, time, devices: devices)
            return
        }
        for _ in 0..<Int(isLong ? time.draw(3...9) : time.draw(2...6)) {
            let start = isLong ? time.draw(4_500...19_000) : time.draw(4_000...9_500)
            // In short simulations few faults last so long that apps are placed elsewhere.
            let duration = isLong || time.chance(perMille: 100) ? time.draw(200...8_000) : time.draw(200...4_000)
            faults.append(Fault(start: start, duration: duration, kind: Self.randomKind(time, devices: devices)))
        }
        if time.chance(perMille: 400) {
            // So long that the device's apps run elsewhere.
            faults.append(
                Fault(
                    start: time.draw(6_000...12_000), duration: time.draw(10_000...16_000),
                    kind: Self.isolation(of: Int(time.draw(0...devices - 1)), devices: devices)))
        }
        faults.sort { ($0.start, $0.duration) < ($1.start, $1.duration) }
    }

    private static func isolation(of device: Int, devices: Int) -> Fault.Kind {
        .partition((0..<devices).map { $0 == device ? 1 : 0 })
    }

    private static func randomKind(_ time: SimulatedTime, devices: Int) -> Fault.Kind {
        func device() -> Int { Int(time.draw(0...devices - 1)) }
        func service() -> Service { Service.allCases[Int(time.draw(0...Service.allCases.count - 1))] }
        switch time.draw(0...99) {
        case ..<35: return .kill(service(), device: device())
        case ..<45: return .powerCut(device: device())
        case ..<58 where devices > 1: return .partition((0..<devices).map { _ in Int(time.draw(0...1)) })
        case ..<64 where devices > 1:
            let source = device()
            return .oneWayCut(from: source, to: (source + 1 + Int(time.draw(0...devices - 2))) % devices)
        case ..<74:
            let loss = Int(time.draw(50...300))
            return .badNetwork(
                NetworkConditions(loss: loss, duplication: 100, late: 20, delay: 1...Int(time.draw(30...700))))
        case ..<80: return .stall(service(), device: device())
        case ..<82: return .stalledDisk(device: device())
        case ..<84: return .slowDevice(Int(time.draw(50...600)), device: device())
        case ..<96:
            let failures = SimulatedDocker.Failure.allCases
            return .docker(failures[Int(time.draw(0...failures.count - 1))], device: device())
        default: return .wallClock(device: device(), change: time.draw(-30_000...30_000))
        }
    }

    /// Faults of one kind at regular times.
    private static func series(of kinds: SiteFaults, _ time: SimulatedTime, devices: Int) -> [Fault] {
        let (count, interval): (Int, Int64) =
            switch kinds {
            case .longIsolation, .gossipOutages, .damagedFiles: (2, 15_000)
            case .isolation: (4, 5_000)
            case .powerCuts, .none, .mixed: (8, 1_200)
            }
        return (0..<count).map { index in
            let device = Int(time.draw(0...devices - 1))
            let start = 4_500 + Int64(index) * interval + time.draw(0...1_000)
            if kinds == .powerCuts {
                return Fault(start: start, duration: time.draw(20...400), kind: .powerCut(device: device))
            }
            if kinds == .damagedFiles {
                let files = Set(SimulatedDisk.File.allCases.filter { _ in time.chance(perMille: 600) })
                return Fault(
                    start: start + 4_000, duration: time.draw(20...2_000), kind: .damage(files, device: device))
            }
            let duration = kinds == .isolation ? time.draw(3_000...4_500) : time.draw(10_000...13_000)
            if kinds == .gossipOutages {
                return Fault(start: start, duration: duration, kind: .kill(.gossip, device: device))
            }
            return Fault(start: start, duration: duration, kind: isolation(of: device, devices: devices))
        }
    }

    /// When the last fault ends.
    var end: Int64 { faults.map { $0.start + $0.duration }.max() ?? 0 }

    /// Whether some apps can't be started for a while.
    var hasFailingStarts: Bool {
        faults.contains { if case .docker(.start, _) = $0.kind { true } else { false } }
    }
}

extension FaultPlan.Fault: CustomStringConvertible {
    var description: String {
        let text =
            switch kind {
            case .kill(let service, let device): "\(service.rawValue) of pi\(device + 1) is killed"
            case .powerCut(let device): "pi\(device + 1) has no power"
            case .damage(let files, let device):
                "pi\(device + 1) has no power, and loses \(files.map { "\($0)" }.sorted())"
            case .partition(let groups): "the network is split into \(groups)"
            case .oneWayCut(let source, let target): "nothing gets from pi\(source + 1) to pi\(target + 1)"
            case .badNetwork(let conditions):
                "the network loses \(conditions.loss) of 1000 messages and takes up to \(conditions.delay.upperBound) ms"
            case .stall(let service, let device): "\(service.rawValue) of pi\(device + 1) gets no processor time"
            case .stalledDisk(let device): "the disk of pi\(device + 1) stalls"
            case .docker(let failure, let device): "Docker of pi\(device + 1) has the failure \"\(failure.rawValue)\""
            case .slowDevice(let delay, let device): "everything on pi\(device + 1) takes up to \(delay) ms longer"
            case .wallClock(let device, let change): "the wall clock of pi\(device + 1) is set by \(change) ms"
            }
        return "\(text), for \(duration) ms"
    }
}

import Contracts
import Machine
import PlannerCore

/// One app's use of CPU and memory through a day, at equal intervals and in any units.
package struct LoadCurve: Sendable {
    /// Of the curves that are drawn: one in five minutes.
    private static let sampleCount = 288

    package var samples: [SIMD2<Double>]

    package init(samples: [SIMD2<Double>]) { self.samples = samples }

    /// An app of a home: most rest and have short bursts, some have a nightly job, and a few leak.
    package init(ofHome random: inout SplitMix64) {
        let size = SIMD2(Double(random.next(in: 5...40)), Double(random.next(in: 5...40)))
        let kind = random.next(in: 0...9)
        let start = random.next(in: 12...Self.sampleCount)
        let job = start..<start + random.next(in: 6...24)
        samples = (0..<Self.sampleCount).map { index in
            let burst = random.next(in: 0...49) == 0 ? 2.0 : 1.0
            let leak = kind == 0 ? 1 + 2 * Double(index) / Double(Self.sampleCount) : 1
            return size * (kind > 7 && job.contains(index) ? SIMD2(4, 2) : SIMD2(burst, leak))
        }
    }

    /// A constant load, with a twentieth of noise in its CPU use.
    package init(steady random: inout SplitMix64) {
        let size = SIMD2(Double(random.next(in: 5...40)), Double(random.next(in: 5...40)))
        samples = (0..<Self.sampleCount).map { _ in size * SIMD2(Double(random.next(in: 95...105)) / 100, 1) }
    }

    var mean: SIMD2<Double> { samples.reduce(.zero, +) / Double(samples.count) }

    /// - Parameter time: from 0 to 1. Between two samples the load changes evenly.
    func value(at time: Double) -> SIMD2<Double> {
        let place = time * Double(samples.count - 1)
        let before = samples[Int(place)]
        return before + (samples[min(Int(place) + 1, samples.count - 1)] - before) * (place - place.rounded(.down))
    }
}

/// Replays a day of varying load on unequal devices through the chain's own rules: reports, blocks, plans and receipts.
///
/// A block comes each minute. A plan follows the reports of the block before, and its moves end with the block after.
/// Meanwhile an app has its memory on both devices. No app is killed: the minutes of shortage are counted instead.
package struct BalanceSimulator {
    package static let appsPerDevice = 6
    private static let minutes = 1_440
    private static let minute: Int64 = 60_000
    private static let cores = 4
    /// The speed of a core and the GiB of memory, in turns.
    private static let models: [(speed: Int, memory: Int)] = [(1, 1), (1, 2), (2, 2)]

    package struct Result: Sendable {
        /// This and the moves are for each device.
        package var minutesShortOfMemory = 0.0
        /// Percent of all demand.
        package var unservedCPU = 0.0
        package var moves = 0.0
    }

    private let strategy: any Strategy
    private let curves: [LoadCurve]
    private let names: [String]
    /// In thousandths of the slowest core, and in bytes.
    private let capacities: [SIMD2<Double>]
    private let scale: SIMD2<Double>
    private var state: SiteState

    /// - Parameter use: the part of all CPUs and of all memory that the apps use on average.
    package init(devices: Int, curves: [LoadCurve], strategy: any Strategy, use: Double = 0.7) {
        self.strategy = strategy
        self.curves = curves
        names = curves.indices.map { "app\(100_000 + $0)" }
        capacities = (0..<devices).map { device in
            let model = Self.models[device % Self.models.count]
            return SIMD2(Double(model.speed * Self.cores * 1_000), Double(model.memory << 30))
        }
        scale = use * capacities.reduce(.zero, +) / curves.reduce(SIMD2.zero) { $0 + $1.mean }
        let members = (0..<devices).map { device in
            let key = [UInt8(device >> 8), UInt8(device & 0xFF)] + repeatElement(1, count: NodeID.count - 2)
            return Member(id: NodeID(unchecked: key), name: "pi\(device)", vrf: .zero)
        }
        let parameters = SiteParameters(strategy: type(of: strategy).name, quietInterval: Self.minute)
        state = SiteState(
            genesis: Genesis(site: "simulated", operatorKey: .zero, parameters: parameters, members: members))
    }

    package mutating func run() -> Result {
        start()
        let numbers = Dictionary(uniqueKeysWithValues: zip(state.memberIDs, capacities.indices))
        var result = Result()
        var totalCPU = 0.0
        for minute in 0..<Self.minutes {
            let demands = demands(at: Double(minute) / Double(Self.minutes))
            var loads = [SIMD2<Double>](repeating: .zero, count: capacities.count)
            var residents = [[Int]](repeating: [], count: capacities.count)
            for app in names.indices {
                guard let record = state.apps[names[app]], let source = record.node.flatMap({ numbers[$0] }) else {
                    preconditionFailure("\(names[app]) runs nowhere")
                }
                let target = record.move.flatMap { numbers[$0.to] } ?? source
                loads[source] += demands[app]
                if target != source { loads[target].y += demands[app].y }
                residents[target].append(app)
            }
            for (load, capacity) in zip(loads, capacities) {
                result.minutesShortOfMemory += load.y > capacity.y ? 1 : 0
                result.unservedCPU += max(0, load.x - capacity.x)
                totalCPU += load.x
            }
            let plan = strategy.plan(for: state)
            result.moves += Double(plan.moves.count)
            state.completeWork { _ in true }
            let reports = residents.enumerated().map { report(of: $0, apps: $1, demands) }
            state.advance(by: Self.minute, plan: plan, reports: reports)
        }
        result.unservedCPU *= 100 / totalCPU
        result.minutesShortOfMemory /= Double(capacities.count)
        result.moves /= Double(capacities.count)
        return result
    }

    private func demands(at time: Double) -> [SIMD2<Double>] { curves.map { $0.value(at: time) * scale } }

    private mutating func start() {
        state.advance(by: Self.minute, plan: Plan(), reports: capacities.indices.map { report(of: $0, apps: [], []) })
        for name in names {
            state.apps[name] = AppRecord(
                specification: AppSpecification(name: name, image: "simulated"), address: IPv4Address(0),
                preferredNode: nil, since: state.time)
        }
        let places = strategy is KubernetesScoring ? scheduledPlaces() : goodPlaces()
        state.apply(Plan(assignments: zip(names, places).map { Assignment(app: $0, node: state.members[$1].id) }))
        state.completeWork { _ in true }
    }

    /// The apps one after the other, with their first loads as requests.
    private func scheduledPlaces() -> [Int] {
        var loads = [SIMD2<Double>](repeating: .zero, count: capacities.count)
        return demands(at: 0).map { demand in
            let scores = zip(loads, capacities).map { KubernetesScoring.score(ofShares: ($0 + demand) / $1) }
            let best = scores.indices.max { scores[$0] < scores[$1] } ?? 0
            loads[best] += demand
            return best
        }
    }

    /// A placement for the first loads that no single move makes more even.
    private func goodPlaces() -> [Int] {
        let demands = demands(at: 0)
        var places = scheduledPlaces()
        var loads = [SIMD2<Double>](repeating: .zero, count: capacities.count)
        for (place, demand) in zip(places, demands) { loads[place] += demand }
        func cost(_ load: SIMD2<Double>, _ device: Int) -> Double {
            let square = load * load / (capacities[device] * capacities[device])
            return (square * square * square).sum()
        }
        var before: [Int] = []
        while before != places {
            before = places
            for (app, demand) in demands.enumerated() {
                loads[places[app]] -= demand
                let added = loads.indices.map { cost(loads[$0] + demand, $0) - cost(loads[$0], $0) }
                let best = added.indices.min { added[$0] < added[$1] } ?? 0
                if added[best] < added[places[app]] - 1e-6 { places[app] = best }
                loads[places[app]] += demand
            }
        }
        return places
    }

    /// Apps that get too little CPU look smaller than they are. The kernel tells no pressure.
    private func report(of device: Int, apps: [Int], _ demands: [SIMD2<Double>]) -> (NodeID, Report) {
        let capacity = capacities[device]
        let total = apps.reduce(SIMD2<Double>.zero) { $0 + demands[$1] }
        func score(_ demand: SIMD2<Double>) -> Score {
            Score(cpu: Int(demand.x / max(capacity.x, total.x) * 1e6), ram: Int(demand.y / capacity.y * 1e6))
        }
        let scores = apps.map {
            AppScore(app: names[$0], incarnation: state.apps[names[$0]]?.incarnation ?? 0, score: score(demands[$0]))
        }
        let load = LoadMatrix(
            timestamp: state.time, device: score(total), apps: scores, services: [],
            capacity: Capacity(
                cpuMillicores: Self.cores * 1_000, ramBytes: Int(capacity.y), diskBytesPerSecond: 50_000_000,
                networkBytesPerSecond: 125_000_000),
            facts: Facts(
                architecture: "aarch64", kernel: "", engineVersion: "", storageDriver: "", checkpoints: true,
                pageSize: 4_096, labels: [SiteFormat.label: "\(SiteFormat.newest)"]),
            host: HostFigures(cpuSpeed: UInt16(100 * Self.models[device % Self.models.count].speed)))
        let report = Report(name: "", gossipAddress: "", migratorAddress: "", vrf: .zero, load: load)
        return (state.members[device].id, report)
    }
}

// MARK: - Rules to compare with

package struct NeverMoving: Strategy {
    package static let name = "never"

    package init() {}

    package func plan(for state: SiteState, _ options: PlanningOptions) -> Plan { Plan() }
}

/// A model of Kubernetes' scheduler, which places by `LeastAllocated` and `BalancedAllocation`, and moves nothing.
package struct KubernetesScoring: Strategy {
    package static let name = "kubernetes"

    package init() {}

    /// - Parameter shares: of a node's CPU and memory, with the new app.
    static func score(ofShares shares: SIMD2<Double>) -> Double {
        shares.max() > 1 ? -shares.max() : (1 - shares.sum() / 2) + (1 - abs(shares.x - shares.y) / 2)
    }

    package func plan(for state: SiteState, _ options: PlanningOptions) -> Plan { Plan() }
}

/// A model of a threshold rule such as Proxmox's: while the loads vary by more than 30 % of their mean, it makes the
/// one move that lowers this most, if that is by a tenth at least.
package struct ThresholdRule: Strategy {
    package static let name = "threshold"
    private static let threshold = 0.3
    private static let margin = 0.1

    package init() {}

    package func plan(for state: SiteState, _ options: PlanningOptions) -> Plan {
        let reports = state.members.compactMap { state.nodes[$0.id]?.report?.load }
        let loads = reports.map { Double(($0.device.cpu ?? 0) + ($0.device.ram ?? 0)) / 2e6 }
        let before = Self.imbalance(loads)
        guard before > Self.threshold, !state.apps.values.contains(where: { $0.move != nil }) else { return Plan() }
        var best = (imbalance: before * (1 - Self.margin), plan: Plan())
        for app in state.apps.values {
            guard let demand = app.demand, let source = state.members.firstIndex(where: { $0.id == app.node }) else {
                continue
            }
            func share(_ node: Int) -> Double {
                let total = reports[node].capacity
                let cpu = Double(demand.cpu) / Double(total.cpuMillicores)
                return (cpu + Double(demand.ram) / Double(total.ramBytes)) / 2
            }
            for target in loads.indices where target != source {
                var after = loads
                after[source] -= share(source)
                after[target] += share(target)
                guard case let imbalance = Self.imbalance(after), imbalance < best.imbalance else { continue }
                let move = Move(
                    app: app.specification.name, from: state.members[source].id, to: state.members[target].id)
                best = (imbalance, Plan(moves: [move]))
            }
        }
        return best.plan
    }

    private static func imbalance(_ loads: [Double]) -> Double {
        let mean = loads.reduce(0, +) / Double(loads.count)
        return (loads.reduce(0) { $0 + ($1 - mean) * ($1 - mean) } / Double(loads.count)).squareRoot() / mean
    }
}

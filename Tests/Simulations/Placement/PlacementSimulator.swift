import Contracts
import PlannerCore

/// Simulates where apps are placed on a site of equal nodes, block by block: the evaluation of the paper's section 6.2.
///
/// The strategies are those of real sites, and they plan on the same ``SiteState``. Steps of a block, in this order:
/// 1. Nodes fail and join.
/// 2. Apps complete: one that was placed in block b with duration d ends at the start of block b+d, moved or not.
/// 3. New apps join a waiting line. The first in line is admitted to the queue while all admitted apps need no more than nine
///    tenths of all nodes.
/// 4. The strategy plans, and the plan is applied at once.
package struct PlacementSimulator: Sendable {
    /// Milliseconds of block time from one block to the next.
    private static let interval: Int64 = 1_000
    /// A simulated node has this many thousandths of a core: so a ppm of a node is the unit in which a chain counts.
    private static let capacity: Int64 = 1_000_000

    private let scenario: PlacementScenario
    private let workload: Workload
    private(set) var state: SiteState
    private var numbers: [NodeID: Int] = [:]
    /// By node: what its apps need, in ppm.
    private var loads: [Int64] = []
    private var isPresent: [Bool] = []
    /// ``loads`` after earlier blocks, for plans that lag behind.
    private var pastLoads: [[Int64]] = []
    /// The node of each running app, by the app's number.
    private var nodeOfApp: [Int: Int] = [:]
    /// Numbers of running apps, ascending.
    private var running: [Int] = []
    /// Apps that complete in a block, and the reverse. The first placement decides when.
    private var appsEndingIn: [Int: [Int]] = [:]
    private var endOfApp: [Int: Int] = [:]
    /// The node that an app last moved away from.
    private var previousNode: [Int: Int] = [:]
    /// The waiting line: workload numbers from `nextAdmitted` up to `nextArrival`.
    private var nextAdmitted = 0
    private var nextArrival = 0
    /// What all admitted apps need, in ppm.
    private var admittedDemand: Int64 = 0
    package private(set) var block = 0
    package private(set) var events: [SimulatedEvent] = []
    private var deviations: [Int] = []

    package init(_ scenario: PlacementScenario, _ workload: Workload) {
        self.scenario = scenario
        self.workload = workload
        state = SiteState(
            genesis: Genesis(
                site: "simulated", operatorKey: .zero, parameters: SiteParameters(strategy: "paper"), members: []))
        for _ in 0..<scenario.nodes { addNode() }
    }

    /// The state that the next block's plan will be made from.
    package func stateBeforeNextPlan() -> SiteState {
        var copy = self
        _ = copy.prepare()
        return copy.state
    }

    /// Simulates the next block.
    package mutating func next() -> (row: SimulatedBlock, steps: [SimulatedStep]) {
        var row = prepare()
        let basis: PlanningOptions.Basis = scenario.lag > 0 ? .reports : .effective
        let plan = scenario.strategy.plan(for: state, PlanningOptions(basis: basis, limit: .max / 8))
        let steps = apply(plan, &row)
        measure(&row)
        return (row, steps)
    }

    /// The steps of a block before its plan.
    private mutating func prepare() -> SimulatedBlock {
        block += 1
        state.height = UInt64(block)
        state.time = Int64(block) * Self.interval
        var row = SimulatedBlock(block: block)
        applyFailures()
        applyJoins()
        completeApps(&row)
        admitApps(&row)
        if scenario.lag > 0 { reportPastLoads() }
        return row
    }

    // MARK: Nodes

    private mutating func addNode() {
        let number = loads.count
        // Keys ascend with numbers, so that the lowest key is the lowest number.
        var key = [UInt8](repeating: 0, count: NodeID.count)
        for place in 0..<4 { key[place] = UInt8(truncatingIfNeeded: (number + 1) >> (24 - 8 * place)) }
        let id = NodeID(unchecked: key)
        numbers[id] = number
        state.members.append(Member(id: id, name: "node-\(number)", vrf: .zero))
        state.nodes[id] = NodeRecord()
        loads.append(0)
        isPresent.append(true)
        report(id, load: 0)
    }

    private mutating func report(_ id: NodeID, load: Int64) {
        let matrix = LoadMatrix(
            timestamp: 0, device: Score(cpu: Int(load)), apps: [], services: [],
            capacity: Capacity(
                cpuMillicores: Int(Self.capacity), ramBytes: 1 << 30, diskBytesPerSecond: 1 << 30,
                networkBytesPerSecond: 1 << 30),
            facts: Facts(
                architecture: "aarch64", kernel: "", engineVersion: "", storageDriver: "", checkpoints: true,
                pageSize: 4_096))
        let report = Report(name: "", gossipAddress: "", migratorAddress: "", vrf: .zero, load: matrix)
        let time = state.time
        state.nodes[id]?.apply(report, base: Resources(), sequence: UInt64(block), at: time)
    }

    /// Every node reports the load that it had `lag` blocks ago.
    private mutating func reportPastLoads() {
        let old = pastLoads.count == scenario.lag ? pastLoads.removeFirst() : []
        for (number, member) in state.members.enumerated() where isPresent[number] {
            report(member.id, load: number < old.count ? old[number] : 0)
        }
    }

    private mutating func applyFailures() {
        for failure in scenario.failures
        where failure.block == block && failure.node < loads.count && isPresent[failure.node] {
            addEvent("node \(failure.node) fails")
            isPresent[failure.node] = false
            loads[failure.node] = 0
            state.nodes[state.members[failure.node].id]?.absent = true
            for app in running where nodeOfApp[app] == failure.node {
                let name = Self.name(app)
                let time = state.time
                state.apps[name]?.requeue(.quote("its node failed"), at: time)
                state.queue.append(name)
                nodeOfApp[app] = nil
            }
            running.removeAll { nodeOfApp[$0] == nil }
        }
    }

    private mutating func applyJoins() {
        for join in scenario.joins where join.block == block && join.count > 0 {
            addEvent(join.count == 1 ? "a node joins" : "\(join.count) nodes join")
            for _ in 0..<join.count { addNode() }
        }
    }

    private mutating func addEvent(_ description: String) {
        events.append(
            SimulatedEvent(
                block: block, description: description, previousDeviation: deviations.suffix(20).max() ?? 0))
    }

    // MARK: Apps

    /// Names ascend with numbers, so that the lowest name is the lowest number.
    private static func name(_ app: Int) -> String {
        let digits = String(app)
        return "app" + String(repeating: "0", count: 10 - digits.count) + digits
    }

    private static func number(_ name: String) -> Int { Int(name.dropFirst(3)) ?? 0 }

    private func demand(_ app: Int) -> Int64 { Int64(workload.arrivals[app].demand) }

    private mutating func completeApps(_ row: inout SimulatedBlock) {
        guard let ended = appsEndingIn.removeValue(forKey: block) else { return }
        for app in ended {
            if let node = nodeOfApp.removeValue(forKey: app) { loads[node] -= demand(app) }
            let name = Self.name(app)
            if state.apps[name]?.phase == .pending { state.queue.removeAll { $0 == name } }
            state.apps[name] = nil
            endOfApp[app] = nil
            previousNode[app] = nil
            admittedDemand -= demand(app)
        }
        row.completed = ended.count
        running.removeAll { nodeOfApp[$0] == nil }
    }

    private mutating func admitApps(_ row: inout SimulatedBlock) {
        let before = nextArrival
        while nextArrival < workload.arrivals.count, workload.arrivals[nextArrival].block == UInt32(block) {
            nextArrival += 1
        }
        row.arrived = nextArrival - before
        let limit = 900_000 * Int64(isPresent.count { $0 })
        while nextAdmitted < nextArrival, admittedDemand + demand(nextAdmitted) <= limit {
            let specification = AppSpecification(name: Self.name(nextAdmitted), image: "simulated")
            var app = AppRecord(
                specification: specification, address: IPv4Address(0), preferredNode: nil, since: state.time)
            app.demand = Resources(cpu: demand(nextAdmitted))
            state.apps[specification.name] = app
            state.queue.append(specification.name)
            admittedDemand += demand(nextAdmitted)
            nextAdmitted += 1
            row.admitted += 1
        }
    }

    /// Placements and moves take no time here.
    private mutating func apply(_ plan: Plan, _ row: inout SimulatedBlock) -> [SimulatedStep] {
        state.apply(plan)
        var steps: [SimulatedStep] = []
        for assignment in plan.assignments {
            let (app, to) = (Self.number(assignment.app), numbers[assignment.node] ?? 0)
            start(assignment.app)
            nodeOfApp[app] = to
            loads[to] += demand(app)
            let end = endOfApp[app] ?? block + Int(workload.arrivals[app].duration)
            if endOfApp.updateValue(end, forKey: app) == nil { appsEndingIn[end, default: []].append(app) }
            steps.append(SimulatedStep(block: block, kind: .place, app: app, from: nil, to: to))
        }
        if !plan.assignments.isEmpty {
            running += plan.assignments.map { Self.number($0.app) }
            running.sort()
        }
        for move in plan.moves {
            let (app, from, to) = (Self.number(move.app), numbers[move.from] ?? 0, numbers[move.to] ?? 0)
            let time = state.time
            state.apps[move.app]?.arrive(at: time)
            start(move.app)
            nodeOfApp[app] = to
            loads[from] -= demand(app)
            loads[to] += demand(app)
            let isReturn = previousNode.updateValue(from, forKey: app) == to
            row.moves += 1
            row.returns += isReturn ? 1 : 0
            row.movedPpm += Int(demand(app))
            steps.append(SimulatedStep(block: block, kind: isReturn ? .return : .move, app: app, from: from, to: to))
        }
        return steps
    }

    private mutating func start(_ name: String) {
        guard var app = state.apps[name] else { return }
        app.run(at: state.time)
        app.measuredIncarnation = app.incarnation
        state.apps[name] = app
    }

    private mutating func measure(_ row: inout SimulatedBlock) {
        row.waiting = nextArrival - nextAdmitted
        row.pending = state.queue.count
        row.running = running.count
        row.measure(loads.indices.compactMap { isPresent[$0] ? loads[$0] : nil })
        var hash = FNV64()
        for app in running {
            hash.add(UInt32(truncatingIfNeeded: app))
            hash.add(UInt32(truncatingIfNeeded: nodeOfApp[app] ?? 0))
        }
        row.assignFnv64 = hash.text
        if scenario.lag > 0 { pastLoads.append(loads) }
        deviations.append(row.stdPpm)
        let hasDisplacedApps = state.queue.contains { endOfApp[Self.number($0)] != nil }
        for event in events.indices { events[event].update(row, hasDisplacedApps: hasDisplacedApps) }
    }
}

import Contracts

/// CPU in thousandths of the site's fastest core, memory in MiB, and disk space in megabytes.
struct Footprint: Equatable {
    var cpu: Int64 = 0
    var memory: Int64 = 0
    var disk: Int64 = 0

    static func + (a: Self, b: Self) -> Self {
        Self(cpu: a.cpu + b.cpu, memory: a.memory + b.memory, disk: a.disk + b.disk)
    }

    static func - (a: Self, b: Self) -> Self {
        Self(cpu: a.cpu - b.cpu, memory: a.memory - b.memory, disk: a.disk - b.disk)
    }
}

/// What the apps need and what the present nodes have, as ``HeadroomStrategy`` computes with it.
///
/// Memory counts in two ways. The *need* includes peaks and reservations, and makes a node costly. The *use* is what an
/// app has now or will have in a moment, and must fit.
struct NeedTable {
    /// MiB that an app is assumed to need while it has neither a reservation nor a measurement.
    private static let guessedMemory: Int64 = 256
    /// Milliseconds after its start in which an app still grows to its size, and for which a start may take as long.
    private static let warmUp: Int64 = 30_000
    private static let longestStart: Int64 = 300_000
    /// MiB that a node keeps for the page cache: a twentieth of its memory, but at least this.
    private static let leastReserve: Int64 = 64
    /// Megabytes. Keeps products within 64 bits, whatever a report claims.
    private static let diskLimit: UInt32 = 1 << 30

    struct Node {
        let id: NodeID
        let capacity: Footprint
        /// After all running moves.
        var need: Footprint
        /// Further load that is only guessed or has not lasted. It keeps apps away, and drives none off.
        var uncertain: Footprint
        /// MiB after all running moves and stops.
        var use: Int64
        /// Further MiB that are taken until those have ended, and until its starting apps have their size.
        var held: Int64 = 0
        /// MiB of ``use`` that are still on their way to it.
        var arriving: Int64 = 0
        /// MiB that fail over to it at most, if one other node is lost.
        var standbyNeed: Int64 = 0
        /// In which it takes part.
        var moves = 0
        /// The numbers of its units, in ascending order.
        var units: [Int] = []

        var reserve: Int64 { NeedTable.reserve(of: capacity.memory) }
        /// Negative if it is short of memory.
        var room: Int64 { capacity.memory - reserve - use }
        var roomNow: Int64 { room - held }
        /// Whether its shortage is worth stopping an app. Moves may fill it up to its reserve, reports vary, and the
        /// checkpoint of an arriving app also counts as memory of the system.
        var isSurelyShort: Bool { room + arriving < -reserve / 2 }
    }

    /// An app, with those that move together with it.
    struct Unit {
        var apps: [String] = []
        var need = Footprint()
        var uncertain = Footprint()
        /// MiB.
        var use: Int64 = 0
        var held: Int64 = 0
        var priority = AppPriority.low
        /// Equal for the replicas of one service.
        var service: String?

        var name: String { apps[0] }
    }

    /// In ascending order of key.
    var nodes: [Node] = []
    private(set) var units: [Unit] = []
    private var numbers: [NodeID: Int] = [:]
    private let fastest: Int64

    /// - Parameter only: leaves all other nodes out.
    init(_ state: SiteState, only: NodeID? = nil) {
        fastest = state.nodes.values.map { $0.report?.load.cpuSpeed ?? 0 }.max() ?? 0
        for id in only.map({ [$0] }) ?? state.memberIDs {
            guard let record = state.nodes[id], record.isPresent, !state.takesNoNewApps(record),
                let load = record.report?.load
            else { continue }
            numbers[id] = nodes.count
            nodes.append(node(id, record, load, state))
        }
        let records = state.apps.values
        let relevant = records.indices.filter { place in
            let ends = [records[place].node, records[place].move?.to, records[place].stoppingNode]
            return ends.contains { number(of: $0) != nil }
        }
        for place in relevant.sorted(by: { records[$0].name < records[$1].name }) { add(records[place], state) }
        countStandbys(state)
    }

    static func reserve(of mebibytes: Int64) -> Int64 { max(leastReserve, mebibytes / 20) }

    func number(of node: NodeID?) -> Int? { node.flatMap { numbers[$0] } }

    private func node(_ id: NodeID, _ record: NodeRecord, _ load: LoadMatrix, _ state: SiteState) -> Node {
        func scaled(_ millicores: Int64) -> Int64 {
            let bounded = min(EffectiveLoad.millicoreLimit, millicores)
            return load.cpuSpeed == 0 ? bounded : bounded * load.cpuSpeed / fastest
        }
        let cpu = scaled(Int64(load.capacity.cpuMillicores))
        let disk = Int64(min(load.host?.diskMegabytes ?? 0, Self.diskLimit))
        let capacity = Footprint(
            cpu: max(1, record.isHot(at: state.time) ? cpu / 2 : cpu),
            memory: max(1, Int64(load.capacity.ramBytes) >> 20), disk: disk)
        let burst = state.burst(on: id).cpu
        let base = Footprint(
            cpu: scaled((record.steadyBase?.mean.cpu ?? 0) - burst), memory: state.systemMemory(of: record) >> 20,
            disk: disk * Int64(load.condition?.diskUsed ?? 0) / 1_000_000)
        return Node(id: id, capacity: capacity, need: base, uncertain: Footprint(cpu: scaled(burst)), use: base.memory)
    }

    private mutating func add(_ app: AppRecord, _ state: SiteState) {
        if let node = number(of: app.stoppingNode) { nodes[node].held += (app.demand?.ram ?? 0) >> 20 }
        guard app.phase.isPlaced, app.leadsItsGroup else { return }
        let unit = unit(of: state.group(of: app), state)
        if let node = number(of: app.move?.to ?? app.node) {
            put(unit, on: node)
            nodes[node].held += unit.held
            if app.move != nil {
                nodes[node].moves += 1
                nodes[node].arriving += unit.use
            }
        }
        guard app.move != nil, let source = number(of: app.node) else { return }
        nodes[source].held += unit.use
        nodes[source].moves += 1
    }

    private mutating func countStandbys(_ state: SiteState) {
        for source in nodes {
            var sums: [Int: Int64] = [:]
            for unit in source.units.map({ units[$0] }) {
                let standby = unit.apps.lazy.compactMap { state.apps[$0]?.copyTargets.first }.first
                if standby != source.id, let node = number(of: standby) { sums[node, default: 0] += unit.use }
            }
            for (node, sum) in sums { nodes[node].standbyNeed = max(nodes[node].standbyNeed, sum) }
        }
    }

    func unit(of apps: [AppRecord], _ state: SiteState) -> Unit {
        var unit = Unit()
        for app in apps {
            let requests = app.specification.options.requests
            let use = app.memoryUse >> 20
            let peak = min(app.need?.memory ?? 0, app.memoryLimit)
            let need = Footprint(
                cpu: max(app.need?.cpu(atSpeed: fastest) ?? 0, Int64(requests.cpuMillicores)),
                memory: max(use, max(peak, Int64(requests.memoryBytes)) >> 20))
            unit.apps.append(app.name)
            unit.need = unit.need + need
            unit.use += use
            let recent = app.steadyDemand?.cpu ?? state.parameters.declaredDemand
            unit.uncertain.cpu += max(0, (app.need?.converted(recent, toSpeed: fastest) ?? recent) - need.cpu)
            unit.priority = max(unit.priority, app.specification.priority)
            guard isStarting(app, at: state.time) else { continue }
            unit.held += need.memory - use
            guard requests.memoryBytes == 0, app.phase != .pending || app.need == nil else { continue }
            unit.uncertain.memory += max(0, min(Self.guessedMemory, app.memoryLimit >> 20) - need.memory)
        }
        unit.service = apps.first?.shared.service
        return unit
    }

    private func isStarting(_ app: AppRecord, at time: Int64) -> Bool {
        switch app.phase {
        case .pending: true
        case .placed: time - app.since < Self.longestStart
        case .running: time - app.since < Self.warmUp && app.liveMove == nil
        case .moving, .completed, .failed: false
        }
    }

    mutating func put(_ unit: Unit, on node: Int) {
        nodes[node].need = nodes[node].need + unit.need
        nodes[node].uncertain = nodes[node].uncertain + unit.uncertain
        nodes[node].use += unit.use
        nodes[node].units.append(units.count)
        units.append(unit)
    }

    /// Its memory is free only when its move or stop has ended.
    mutating func take(_ number: Int, from node: Int) {
        let unit = units[number]
        nodes[node].need = nodes[node].need - unit.need
        nodes[node].uncertain = nodes[node].uncertain - unit.uncertain
        nodes[node].use -= unit.use
        nodes[node].held += unit.use
        nodes[node].units.removeAll { $0 == number }
    }
}

extension AppRecord {
    /// Bytes.
    var memoryLimit: Int64 { specification.memoryBytes.map(Int64.init) ?? .max }

    /// Bytes that it has or is about to have. Without them it would be killed, or have another app killed.
    var memoryUse: Int64 {
        let measured = demand?.ram ?? 0
        guard isRunning, condition?.kind != .outOfMemory else {
            let reserved = Int64(specification.options.requests.memoryBytes)
            return min(memoryLimit, max(measured, reserved, need?.deniedMemory ?? 0))
        }
        return max(measured, min(memoryLimit, measured + (need?.growth?.expected ?? 0)))
    }
}

extension NodeRecord {
    /// Milliseconds for which heat counts. A node cools down when its apps leave, and must not get them back at once.
    private static let heatMemory: Int64 = 6 * 3_600_000
    /// Thousandths of a degree. A Raspberry Pi slows down five degrees above it.
    private static let warm: Int32 = 75_000

    func isHot(at time: Int64) -> Bool { hotAt.map { time - $0 < Self.heatMemory } ?? false }

    mutating func noteHeat(at time: Int64) {
        guard let condition = report?.load.condition else { return }
        if condition.isSlowed || condition.temperature ?? 0 >= Self.warm { hotAt = time }
    }
}

import Contracts

/// Keeps apps from being killed or starved, then keeps room for a failover, then levels the load. Since format 5.
/// See docs/decisions/0084-headroom.md.
public struct HeadroomStrategy: Strategy {
    public static let name = StrategyName.headroom

    public init() {}

    public func plan(for state: SiteState, _ options: PlanningOptions) -> Plan {
        var planner = HeadroomPlanner(state, limit: options.limit)
        planner.placeQueue()
        planner.relieveShortages()
        planner.resumePreemptedApps()
        planner.lowerCosts()
        planner.spreadAfterFailovers()
        planner.plan.moves.sort { $0.app < $1.app }
        return planner.plan
    }
}

/// What a load costs on a node: little while there is headroom, and steeply more near its capacity.
///
/// The unit is the square of a ten-thousandth of an average device.
struct HeadroomCosts {
    /// Shares are in ten-thousandths. Their limit and that of weights keep all sums within 64 bits.
    static let whole: Int64 = 10_000
    private static let shareLimit: Int64 = 100 * whole
    private static let averageWeight: Int64 = 16
    private static let weightLimit: Int64 = 256
    /// The shares from which a cost is steep, and by how much.
    private static let cpuKnee: Int64 = 8_500
    private static let cpuSteepness: Int64 = 100
    private static let memoryKnee: Int64 = 8_500
    private static let memorySteepness: Int64 = 400
    private static let diskKnee: Int64 = 8_000
    private static let diskSteepness: Int64 = 100
    private static let failoverSteepness: Int64 = 10
    /// Of each other replica of a service on the same node.
    static let ofReplica = whole * whole / 2

    private let average: Footprint

    init(_ nodes: [NeedTable.Node]) {
        let total = nodes.reduce(Footprint()) { $0 + $1.capacity }
        let count = Int64(max(1, nodes.count))
        average = Footprint(cpu: max(1, total.cpu / count), memory: max(1, total.memory / count))
    }

    func cost(of need: Footprint, on node: NeedTable.Node) -> Int64 {
        let capacity = node.capacity
        let cpu = Self.share(need.cpu, of: capacity.cpu)
        let memory = Self.share(need.memory, of: capacity.memory)
        let afterFailover = node.standbyNeed == 0 ? 0 : need.memory + node.standbyNeed + node.reserve
        let ofCPU = cpu * cpu + Self.cpuSteepness * Self.square(of: cpu, above: Self.cpuKnee)
        let ofMemory = memory * memory + Self.memorySteepness * Self.square(of: memory, above: Self.memoryKnee)
        let ofFailover = Self.square(of: Self.share(afterFailover, of: capacity.memory), above: Self.whole)
        let ofDisk = Self.square(of: Self.share(need.disk, of: capacity.disk), above: Self.diskKnee)
        let ofLoad =
            Self.weighted(ofCPU, by: capacity.cpu, average.cpu)
            + Self.weighted(ofMemory, by: capacity.memory, average.memory)
        return ofLoad + Self.failoverSteepness * ofFailover + Self.diskSteepness * ofDisk
    }

    /// The larger of a need's shares of an average device.
    func size(of need: Footprint) -> Int64 {
        max(Self.share(need.cpu, of: average.cpu), Self.share(need.memory, of: average.memory))
    }

    private static func share(_ amount: Int64, of capacity: Int64) -> Int64 {
        capacity == 0 ? 0 : min(shareLimit, max(0, amount) * whole / capacity)
    }

    private static func square(of share: Int64, above knee: Int64) -> Int64 {
        share > knee ? (share - knee) * (share - knee) : 0
    }

    /// With these weights the sum is least when large and small devices are equally full.
    private static func weighted(_ cost: Int64, by capacity: Int64, _ average: Int64) -> Int64 {
        cost * min(weightLimit, max(1, capacity * averageWeight / average)) / averageWeight
    }
}

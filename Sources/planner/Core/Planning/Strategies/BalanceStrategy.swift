public import Contracts

/// Keeps the loads of all devices close together, in all four resources, with few moves.
///
/// The potential of a placement is the sum over nodes of ``LoadTable/Node/potential(_:)``: for equal devices the sum of squared
/// loads, of each resource, so that at a given total it falls exactly when the squared standard deviations do in sum. Queued apps are placed
/// largest first, each where it adds least to the potential. Then, step by step, the best change is made: one app goes to
/// another node, or two apps change places. A change must lower the potential by more than its price. An app that was
/// queued changes places for free; one that leaves the node it runs on costs at least ``price(nodes:)``.
///
/// So the moves of a plan together lower the potential by more than the sum of their prices, and since the potential is a
/// non-negative integer and each price positive, a site whose loads and members don't change comes to rest. Nothing is placed or moved
/// to where it doesn't fit. Work is O(A + (N + moves) log N) for A apps on N nodes, as a step looks at a fixed number of nodes.
public struct BalanceStrategy: Strategy {
    public static let name = StrategyName.balance

    /// See ``SiteParameters/margin`` and ``SiteParameters/coolDown``.
    private let margin: Int64
    private let coolDown: Int64

    public init(_ parameters: SiteParameters = SiteParameters()) {
        margin = parameters.margin
        coolDown = parameters.coolDown
    }

    public func plan(for state: SiteState, _ options: PlanningOptions) -> Plan {
        // Passed on without a copy here: the balancer changes it in place.
        var balancer = Balancer(LoadTable(state, options, coolDown: coolDown)) { price(nodes: $0) }
        balancer.place(state, limit: options.limit)
        balancer.level(limit: options.limit)
        return balancer.plan
    }

    /// The gain that a move must have if it ships no memory, ppm² of a device. A small site has few pairs of nodes to choose
    /// from, so it accepts smaller gains than a large one would.
    public func price(nodes: Int) -> Int64 { max(1, 2 * margin * margin / Int64(nodes + 6) * Int64(nodes)) }
}

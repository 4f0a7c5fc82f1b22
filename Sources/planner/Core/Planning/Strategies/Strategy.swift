public import Contracts

/// Decides where apps run. A strategy is a pure function of the chain's state: every node computes the plan again before it
/// votes.
public protocol Strategy: Sendable {
    /// As the genesis names it.
    static var name: String { get }

    /// The plan of the block after `state`.
    func plan(for state: SiteState, _ options: PlanningOptions) -> Plan
}

extension Strategy {
    /// The plan of the chain's next block.
    public func plan(for state: SiteState) -> Plan { plan(for: state, PlanningOptions()) }
}

/// What a plan depends on besides the state. A site's plans use the defaults; simulations also others.
public struct PlanningOptions: Sendable {
    /// What counts as a node's load.
    public enum Basis: Sendable {
        /// ``EffectiveLoad``.
        case effective
        /// Its newest report alone, as in section 5.1 of the paper: apps that it doesn't show yet count nowhere.
        case reports
    }

    public var basis: Basis
    /// Assignments, and moves, at most.
    public var limit: Int

    public init(basis: Basis = .effective, limit: Int = Plan.limit) {
        self.basis = basis
        self.limit = limit
    }
}

/// All strategies of sites.
public enum Strategies {
    public static let names = StrategyName.all

    /// The strategy that the parameters name; nil if this version doesn't know it.
    public static func of(_ parameters: SiteParameters) -> (any Strategy)? {
        switch parameters.strategy {
        case HeadroomStrategy.name: HeadroomStrategy()
        case BalanceStrategy.name: BalanceStrategy(parameters)
        case PaperStrategy.name: PaperStrategy()
        default: nil
        }
    }
}

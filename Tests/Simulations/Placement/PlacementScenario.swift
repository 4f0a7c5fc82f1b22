import PlannerCore

/// What is simulated: the site, its strategy, and when nodes fail and join.
package struct PlacementScenario: Sendable {
    /// Nodes at the start, all of one size.
    package var nodes: Int
    package var strategy: any Strategy
    /// A plan sees the loads of so many blocks ago. With 0 it sees what a real plan does (``EffectiveLoad``).
    package var lag = 0
    /// Nodes that fail at the start of a block.
    package var failures: [(block: Int, node: Int)] = []
    /// How many nodes join at the start of a block.
    package var joins: [(block: Int, count: Int)] = []

    package init(nodes: Int, strategy: any Strategy) {
        self.nodes = nodes
        self.strategy = strategy
    }
}

import ConsensusCore
import Contracts

/// Checks every leadership that a node acknowledges against the guarantee of the engine.
struct LeadershipChecker {
    let engine: any Election.Type
    let checks: ElectionChecks
    private(set) var violation: String?
    /// The leader of each term.
    private var leaders: [UInt64: NodeID] = [:]
    /// Nodes that believe that they lead.
    private var leading: Set<NodeID> = []

    init(engine: any Election.Type, checks: ElectionChecks) {
        self.engine = engine
        self.checks = checks
    }

    /// Only the first violation counts.
    mutating func report(_ violation: String) { self.violation = self.violation ?? violation }

    /// - Parameter paused: nodes without processor time, which can't act as leaders.
    mutating func check(_ leadership: Leadership, of node: NodeID, at head: SiteHead, paused: Set<NodeID>) {
        leading.remove(node)
        guard let leader = leadership.leader else { return }
        let term = leadership.term
        if engine.guarantee.oneLeaderATerm, let other = leaders[term], other != leader {
            report("term \(term) has the leaders \(other.short) and \(leader.short)")
        }
        leaders[term] = leader
        if let refusal = engine.refusal(of: leadership, at: head, checks) {
            report("\(node.short) acknowledges \(leader.short) in term \(term), but \(refusal)")
        }
        if leader == node {
            leading.insert(node)
            checkSingleLeader(paused: paused)
        }
    }

    /// A second leader may appear when a paused node continues, so this is checked regularly.
    mutating func checkSingleLeader(paused: Set<NodeID>) {
        guard engine.guarantee.oneLeaderAtATime, leading.count > 1 else { return }
        let active = leading.subtracting(paused).sorted()
        if active.count > 1 {
            report("\(active[0].short) and \(active[1].short) believe at the same time that they lead")
        }
    }

    mutating func nodeStopped(_ node: NodeID) { leading.remove(node) }
}

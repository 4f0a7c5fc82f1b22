import Contracts

/// Reports to migrator where every app should run, and until when this device has its lease.
struct PlacementReporter: Sendable {
    /// Milliseconds after a start that the first placement waits for other members' statuses at most, and at least.
    private static let statusTimeout: Int64 = 10_000
    private static let statusDelay: Int64 = 1_000

    private var here: NodeID
    /// The newest placement that was reported.
    private(set) var placement: Placement?
    /// The block after which it is up to date.
    private var head: Digest?
    /// When the chain began here, monotonic milliseconds; nil once the first placement was reported.
    private var waitsSince: Int64?
    private var lease = Lease()

    init(here: NodeID) { self.here = here }

    mutating func begin(at now: Int64) { waitsSince = now }

    /// This node goes on with another key. Planner starts again with it soon, and its apps must not stop until then.
    mutating func changeKey(to new: NodeID) { here = new }

    /// This device's own report has arrived from gossip.
    mutating func reported(_ sequence: UInt64, age: Int64, at now: Int64) {
        lease.reported(sequence, age: age, at: now)
    }

    /// Extends the lease by a report in a committed block.
    mutating func committed(_ state: SiteState) {
        guard let sequence = state.nodes[here]?.reportSequence else { return }
        lease.committed(sequence, absentAfter: state.parameters.absentAfter)
    }

    /// Makes the next report compare placements, though the head is the same: a recovery changes it without a block.
    mutating func forgetHead() { head = nil }

    /// Reports the placement if it has changed.
    ///
    /// After a start it first waits until a quorum has sent statuses and none is ahead, for ten seconds at most: a device
    /// that was away must not start apps that have moved meanwhile. Statuses from before the start arrive within the first second and
    /// don't count.
    mutating func report(_ state: SiteState, _ peers: Peers, at now: Int64) -> [PlannerAction] {
        guard state.head != head else { return [] }
        if let waitsSince, now < waitsSince + Self.statusTimeout {
            let active = peers.active(at: now)
            // In a large quiet site it hears only its neighbours.
            let needed = state.voterIDs.allSatisfy { state.areLinked(here, $0) } ? state.quorum.votes : 3
            guard now >= waitsSince + Self.statusDelay, active.count + 1 >= needed,
                active.values.allSatisfy({ $0.height <= state.height })
            else { return [] }
        }
        let isFirst = waitsSince.take() != nil
        head = state.head
        var new = state.placement(for: here)
        if state.nodes[here]?.phase.isShuttingDown == true { new.isShuttingDown = true }
        var old = placement
        old?.height = new.height
        guard new != old else { return [] }
        placement = new
        // A lease counts only with a placement, and in a quiet site the next block may be far.
        return [.effect(.placement(new))] + (isFirst && state.parameters.isQuiet ? [reportCommit(state)] : [])
    }

    /// Reports a committed block. This follows the block's placement, so that a reader knows which placement it must have.
    func reportCommit(_ state: SiteState) -> PlannerAction {
        let isQuiet = state.parameters.isQuiet && state.nodes[here].map { !$0.absent && $0.call == nil } == true
        return .effect(
            .committed(
                Commit(height: state.height, placement: placement?.height, leaseUntil: lease.end, isQuiet: isQuiet)))
    }

    /// Reports all apps as unassigned, so that migrator stops their containers and keeps them. If they were missing in the placement, it
    /// would remove them.
    mutating func unassignAllApps(_ state: SiteState) -> PlannerAction {
        var new = state.placement(for: here)
        new.address = nil
        for index in (new.resting ?? []).indices { new.resting?[index].node = .zero }
        for index in new.apps.indices {
            new.apps[index].node = .zero
            new.apps[index].move = nil
            new.apps[index].former = nil
        }
        placement = new
        return .effect(.placement(new))
    }
}

import Contracts

/// The bounds of block time. If it stood still, nothing would ever expire; if it jumped, everything would at once.
enum BlockTime {
    /// The latest time of the block after `parent`. After an interruption block time catches up over several blocks, so that every
    /// node can report before it counts as absent.
    static func latest(after parent: SiteState) -> Int64 {
        guard parent.height > 0 else { return 1 << 53 }
        // At rest no node is called, so none can become absent by a long step.
        return parent.time + step(parent.parameters) + (parent.isAtRest ? parent.parameters.quietInterval ?? 0 : 0)
    }

    /// Milliseconds from one block to the next at most, unless the site is at rest.
    static func step(_ parameters: SiteParameters) -> Int64 {
        max(parameters.absentAfter / 3, parameters.idleInterval + 1_000)
    }

    /// The time that a builder sets: its wall clock, limited to the time since the parent by its monotonic clock, and a tenth more.
    /// If block time ran faster, a move could expire before the target has paused its copy: migrator keeps a fifth of the time for that.
    static func choose(after parent: SiteState, wall: Int64, elapsed: Int64) -> Int64 {
        guard parent.height > 0 else { return min(max(1, wall), 1 << 52) }
        let passed = parent.time + max(1, elapsed)
        return min(latest(after: parent), min(max(wall, passed), passed + max(0, elapsed) / 10))
    }
}

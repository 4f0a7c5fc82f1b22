import Machine

/// The time of a simulation, in milliseconds, and its random choices. Actions run in the order of their times.
public final class SimulatedTime {
    public private(set) var now: Int64 = 0
    private var random: SplitMix64
    private var actions = EventQueue<() -> Void>()

    /// - Parameter seed: the same seed gives the same simulation.
    public init(seed: UInt64) { random = SplitMix64(seed: seed) }

    /// Runs `action` after so many milliseconds; at once if there are fewer than 0.
    public func after(_ delay: Int64, _ action: @escaping () -> Void) { actions.add(action, at: now + max(0, delay)) }

    /// Runs the next action if it is due by `end`. Otherwise it is `end` now.
    ///
    /// - Returns: whether there was one.
    public func runNext(until end: Int64) -> Bool {
        guard let (time, action) = actions.next(until: end) else {
            now = max(now, end)
            return false
        }
        now = time
        action()
        return true
    }

    /// Drops all actions. They hold what they work on, which would otherwise never be freed.
    public func removeAll() { actions = EventQueue() }

    // MARK: - Random choices

    public func draw(_ range: ClosedRange<Int>) -> Int64 { random.milliseconds(in: range) }
    public func chance(perMille: Int) -> Bool { random.chance(perMille: perMille) }
    public func seed() -> UInt64 { random.next() }
}

/// A device's monotonic clock. It starts anywhere and may run fast or slow.
public struct DeviceClock: Sendable {
    /// What it shows when the simulation starts.
    public private(set) var offset: Int64
    /// How much faster than simulated time it runs, in parts per million.
    public private(set) var drift: Int64

    public init(offset: Int64, drift: Int64) { (self.offset, self.drift) = (offset, drift) }

    /// - Parameter now: simulated time.
    public func time(at now: Int64) -> Int64 { offset + now * (1_000_000 + drift) / 1_000_000 }

    /// Simulated milliseconds until this clock has counted `local`. Rounded up, as timers never fire early.
    public func duration(_ local: Int64) -> Int64 {
        local <= 0 ? 0 : (local * 1_000_000 + 999_999 + drift) / (1_000_000 + drift)
    }

    /// Runs on from what it shows now with another drift.
    public mutating func set(drift: Int64, at now: Int64) {
        let shown = time(at: now)
        self.drift = drift
        offset += shown - time(at: now)
    }

    /// Shows `shown` from now on, as after a boot.
    public mutating func set(to shown: Int64, at now: Int64) { offset += shown - time(at: now) }
}

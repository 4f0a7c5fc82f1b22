import Contracts

/// Decides why this device is slow, and when its disk counts as failed. Times are milliseconds.
struct SlownessDetector: Sendable {
    /// Without any completed request, after which a disk is slow, and has failed.
    static let stallLimits: (slow: Int64, failed: Int64) = (3_000, 60_000)
    /// The same for one write of gossip. On a busy disk it waits behind those of other programs.
    static let writeLimits: (slow: Int64, failed: Int64) = (5_000, 300_000)
    /// A round trip to each neighbour takes so long in a slow network.
    static let slowRoundTrip: Int64 = 2_000
    /// For which a round trip says something about the network.
    static let roundTripLifetime: Int64 = 15_000
    /// For which a cause stays after its end. Each change costs the site a block.
    static let holdTime: Int64 = 10_000

    /// See ``GossipEvent/Kind/diskStalled(_:)``.
    var stall: Int64 = 0
    var hasWriteFailed = false
    private(set) var causes: [Slowness.Cause] = []
    private var seenAt: [Slowness.Cause: Int64] = [:]

    /// When the disk or Docker was last seen stalled.
    var stalledAt: Int64? { [seenAt[.disk], seenAt[.docker]].compactMap(\.self).max() }

    func has(_ cause: Slowness.Cause) -> Bool { causes.contains(cause) }

    /// - Parameters:
    ///   - writeDelay: of gossip's oldest open write.
    ///   - others: the causes that hold now, apart from the disk.
    mutating func update(writeDelay: Int64, others: [Slowness.Cause], now: Int64) {
        for cause in others { seenAt[cause] = now }
        if stall >= Self.stallLimits.slow || writeDelay >= Self.writeLimits.slow { seenAt[.disk] = now }
        let hasFailed = hasWriteFailed || stall >= Self.stallLimits.failed || writeDelay >= Self.writeLimits.failed
        causes = Slowness.Cause.allCases.filter { cause in
            cause == .failedDisk ? hasFailed : seenAt[cause].map { now - $0 < Self.holdTime } ?? false
        }
    }
}

// A slow device goes on reporting, and says why it is slow: see docs/decisions/0072-slow-is-not-dead.md.
extension GossipMachine {
    public var hasDiskFailed: Bool { slowness.has(.failedDisk) }

    /// Whether this device can answer a call.
    func canReport(now: Int64) -> Bool {
        !hasDiskFailed && (reports.hasRecentSample(now: now) || reports.repeatedLoad(now: now) != nil)
    }

    mutating func detectSlowness(now: Int64) {
        var found: [Slowness.Cause] = []
        if reports.lacksMemory { found.append(.memory) }
        if !reports.hasRecentSample(now: now), reports.repeatedLoad(now: now) != nil { found.append(.docker) }
        // One neighbour that answers in time shows that the delay is at the other end.
        let roundTrips = peers.values.compactMap(\.lastRoundTrip)
        let shortest = roundTrips.filter { now - $0.endedAt < SlownessDetector.roundTripLifetime }.map(\.duration).min()
        if shortest ?? 0 >= SlownessDetector.slowRoundTrip { found.append(.network) }
        let before = slowness.causes
        slowness.update(writeDelay: writes.delay(at: now), others: found, now: now)
        guard slowness.causes != before else { return }
        let causes = slowness.causes.map(\.rawValue).joined(separator: ", ")
        effects.append(.log(.notice, "this device is \(causes.isEmpty ? "no longer slow" : "slow: \(causes)")"))
    }
}

import Contracts

/// The time of day of each block, by the clocks in the devices' reports. Block time stands still while the cluster
/// does, and then catches up by a tenth.
struct TimeOfDay: Sendable {
    /// Milliseconds. A report waits less for its block, so a clock that is further behind was set back.
    private static let longestWait: Int64 = 90_000
    /// Milliseconds of block time after which a device without a report has no say.
    private static let lifetime: Int64 = 600_000
    /// Milliseconds from which a leap of the clocks is an outage.
    private static let shortestOutage: Int64 = 60_000

    /// Milliseconds since 1970; 0 before the first block.
    var now: Int64 = 0
    /// What each device's clock shows at least, and the block time of its last report.
    private var clocks: [NodeID: (time: Int64, reportedAt: Int64)] = [:]

    /// - Parameters:
    ///   - elapsed: block time since the block before.
    ///   - reports: the times in the block's reports.
    /// - Returns: the milliseconds for which the cluster was down before this block, if it was.
    mutating func advance(to blockTime: Int64, elapsed: Int64, reports: [(node: NodeID, time: Int64)]) -> Int64? {
        let passed = max(1, elapsed * 10 / 11)
        clocks = clocks.filter { blockTime - $0.value.reportedAt < Self.lifetime }
            .mapValues { ($0.time + passed, $0.reportedAt) }
        for (node, reported) in reports {
            let time = min(max(0, reported), 1 << 46)
            let known = clocks[node]?.time ?? 0
            clocks[node] = (known - time < Self.longestWait ? max(known, time) : time, blockTime)
        }
        let expected = max(blockTime, now + passed)
        // Of two clocks the later one counts, because one without a battery is late.
        let sorted = clocks.values.map(\.time).sorted()
        let median = max(blockTime, sorted.isEmpty ? 0 : sorted[sorted.count / 2])
        let leap = now > 0 ? median - expected : 0
        now = sorted.isEmpty || expected - median < Self.longestWait ? max(expected, median) : median
        return leap >= Self.shortestOutage ? leap : nil
    }
}

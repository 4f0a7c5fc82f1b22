import Contracts

/// This device's lease: until when no block can declare the device absent, so that no other device can have its apps.
///
/// A block with a report of this device was built after that report was made, and block time runs at most a tenth faster than this
/// clock (``BlockTime``). So for ten elevenths of the time to absence after a report no block can declare the device absent, whatever the
/// others decide without it. Only a block with a recent report extends the lease: one that arrives while catching up doesn't.
struct Lease: Sendable {
    /// Reports that wait for a block at most.
    private static let limit = 64
    /// Milliseconds that the newest sample of a report may be old on arrival. A longer delay shortens the lease.
    private static let sampleAge: Int64 = 500

    /// Monotonic milliseconds; nil before the first block with a report of this device.
    private(set) var end: Int64?
    /// In ascending order of sequence.
    private var reports: [(sequence: UInt64, at: Int64)] = []

    /// - Parameter age: milliseconds since the report's newest sample, by the wall clock.
    mutating func reported(_ sequence: UInt64, age: Int64, at now: Int64) {
        if let last = reports.last, last.sequence >= sequence { return }
        if reports.count == Self.limit { reports.removeFirst() }
        reports.append((sequence, now - (max(Self.sampleAge, age) - Self.sampleAge)))
    }

    /// - Parameters:
    ///   - sequence: of this device's newest report in the chain.
    ///   - absentAfter: ``SiteParameters/absentAfter``.
    mutating func committed(_ sequence: UInt64, absentAfter: Int64) {
        if let report = reports.first(where: { $0.sequence == sequence }) {
            end = max(end ?? .min, report.at + LeaseTerms.duration(within: absentAfter))
        }
        reports.removeAll { $0.sequence <= sequence }
    }
}

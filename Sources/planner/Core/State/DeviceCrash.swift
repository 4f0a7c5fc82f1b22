import Contracts

/// A restart of a device that no shutdown has announced. Since format 6.
struct DeviceCrash: FieldCodable, Hashable {
    /// Block time of its first report afterwards.
    var noticedAt: Int64
    /// Its clock in its last report before, and in that one. Milliseconds since 1970.
    var from: Int64
    var until: Int64

    static let fields = ByteFields(Self.init, .value(\.noticedAt), .value(\.from), .value(\.until))
}

extension NodeRecord {
    /// Call it before the report is applied.
    mutating func noteCrash(before new: Report, at time: Int64) {
        guard let old = report, let run = old.run, run.phase == .running, run.id != new.run?.id else { return }
        let clocks = [old, new].map { min(max(0, $0.load.timestamp), 1 << 46) }
        lastCrash = DeviceCrash(noticedAt: time, from: clocks[0], until: clocks[1])
    }
}

extension SiteState {
    /// Milliseconds of block time between the first reports of devices that have lost their power together, at most.
    private static let outageSpread: Int64 = 60_000
    /// Milliseconds for which an outage is named, so that each receiver of alerts has its turn.
    private static let outageTime: Int64 = 600_000

    /// The warning that a quorum has crashed together. It needs no clock, as a device without a battery has none.
    var outageWarning: [SiteProblem] {
        let crashes = voterIDs.compactMap { nodes[$0]?.lastCrash }.sorted { $0.noticedAt < $1.noticedAt }
        let groups = crashes.map { first in
            crashes.filter { (0...Self.outageSpread).contains($0.noticedAt - first.noticedAt) }
        }
        guard !alertAddresses.isEmpty, let together = groups.first(where: { $0.count >= quorum.votes }),
            let first = together.first?.noticedAt, time - first < Self.outageTime,
            let from = together.map(\.from).max(), let until = together.map(\.until).max()
        else { return [] }
        let clock = care.settings.clock
        let end = until > from ? " until \(clock.text(until))" : ""
        let period = "from \(clock.text(from))\(end) \(clock.name.isEmpty ? "UTC" : clock.name)"
        // Each outage has its own name, because the power often fails again soon.
        return [SiteProblem(.outage, "site-\(first / 1_000)", period)]
    }
}

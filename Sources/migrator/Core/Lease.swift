import Contracts

/// This device's lease. As long as it lasts, no block can have placed the device's apps elsewhere.
struct Lease: Sendable {
    /// Milliseconds after a start until planner must have reported a lease.
    private static let startTimeout: Int64 = 4_000
    /// Milliseconds between two leases that a start outlasts. In a busy site each block comes a little too late.
    private static let toleratedGap: Int64 = 5_000

    private var startedAt: Int64 = 0
    /// Monotonic milliseconds; nil before planner's first report.
    private var expiresAt: Int64?
    /// The newest block that renews the lease, if its placement has not arrived yet.
    private var pending: Commit?
    /// See ``Commit/isQuiet``.
    private(set) var isQuiet = false

    mutating func start(at now: Int64) { startedAt = now }

    /// - Parameter placementHeight: of the newest placement received.
    mutating func receive(_ commit: Commit, placementHeight: UInt64?) {
        isQuiet = commit.isQuiet == true
        guard commit.leaseUntil != nil, commit.placement != nil else { return }
        pending = commit
        if let placementHeight { renew(placementHeight: placementHeight) }
    }

    /// A block may have placed an app elsewhere, so it renews the lease only once its placement is known here.
    mutating func renew(placementHeight: UInt64) {
        guard let commit = pending, let placement = commit.placement, placement <= placementHeight else { return }
        pending = nil
        expiresAt = max(expiresAt ?? .min, commit.leaseUntil ?? .min)
    }

    /// Whether there has been one since the start. The placement is then no older than planner's start.
    var wasGranted: Bool { expiresAt != nil }

    func isValid(at now: Int64) -> Bool { expiresAt.map { now < $0 } ?? false }

    /// When apps with `poise.isolated=freeze` are paused unless planner renews the lease.
    var pauseAt: Int64 { expiresAt ?? startedAt + Self.startTimeout }

    /// When a start that is under way is cancelled unless planner renews the lease.
    func endOfStarts(_ policy: IsolationPolicy) -> Int64 { policy == .freeze ? pauseAt : pauseAt + Self.toleratedGap }
}

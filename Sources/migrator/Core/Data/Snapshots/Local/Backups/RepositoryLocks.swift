/// Decides whether the locks of a restic repository may be removed, without trusting any device's time of day.
///
/// A prune destroys a running backup that has lost its lock. `restic unlock` takes a lock for stale if it is dated half
/// an hour ago, which a wrong clock on either device makes true at once. But a running restic replaces its lock every
/// five minutes, and gives up if it can't. So a lock is abandoned when it has kept its ID for ``lifetime``.
public struct RepositoryLocks: Sendable {
    /// Milliseconds.
    public static let lifetime: Int64 = 30 * 60_000
    /// Milliseconds within which a running restic writes its lock again, also one that was removed.
    public static let renewalTime: Int64 = 6 * 60_000

    /// Monotonic milliseconds, by the lock's ID.
    private var firstSeen: [String: Int64] = [:]

    public init() {}

    /// Notes all locks that the repository has now.
    ///
    /// - Parameter now: monotonic milliseconds.
    /// - Returns: those whose process may still run.
    public mutating func observe(_ locks: [String], at now: Int64) -> [String] {
        firstSeen = firstSeen.filter { locks.contains($0.key) }
        for lock in locks where firstSeen[lock] == nil { firstSeen[lock] = now }
        return locks.filter { now - firstSeen[$0, default: now] < Self.lifetime }
    }

    /// Whether an unlock has also removed a lock that appeared after the abandoned ones were listed.
    public static func hasRemovedOthers(count: Int, abandoned: [String], remaining: [String]) -> Bool {
        count > Set(abandoned).subtracting(remaining).count
    }
}

import Contracts
import Glibc
import MigratorCore
import Runtime
import Synchronization
import Transport

/// Waits for the locks of running processes, and removes those of ended ones. See `RepositoryLocks`.
extension Restic {
    private static let knownLocks = Mutex(RepositoryLocks())

    /// Runs a command that needs a lock. It waits long enough for an abandoned one to expire.
    @discardableResult
    func runWhenUnlocked(_ arguments: [String]) async throws -> [String] {
        let deadline = MonotonicClock.nowMilliseconds() + RepositoryLocks.lifetime + RepositoryLocks.renewalTime
        while true {
            do { return try await run(arguments + ["--retry-lock", "1m"]) } catch let problem as Problem {
                guard problem.code == "locked", MonotonicClock.nowMilliseconds() < deadline else { throw problem }
            }
        }
    }

    /// restic can't remove a chosen lock. So this does nothing unless all are abandoned.
    func removeAbandonedLocks() async throws {
        var locks = try await lockIDs()
        // The first command spares locks that are unreadable or dated in the future.
        for command in [["unlock"], ["unlock", "--remove-all"]] {
            guard try await areAbandoned(locks) else { return }
            let report = try await run(command).first { $0.hasPrefix("successfully removed") } ?? ""
            let count = Int(report.filter(\.isNumber)) ?? 0
            let remaining = try await lockIDs()
            if RepositoryLocks.hasRemovedOthers(count: count, abandoned: locks, remaining: remaining) {
                return try await Task.sleep(for: .milliseconds(RepositoryLocks.renewalTime))
            }
            locks = remaining
        }
    }

    private func lockIDs() async throws -> [String] {
        try await run(["list", "locks", "--no-lock"]).filter { Digest(hex: $0) != nil }
    }

    private func areAbandoned(_ locks: [String]) async throws -> Bool {
        let recent = Self.knownLocks.withLock { $0.observe(locks, at: MonotonicClock.nowMilliseconds()) }
        for lock in recent where await !hasEndedHere(lock) { return false }
        // Reading them has taken some seconds, in which a backup may have begun.
        return locks.isEmpty ? false : Set(try await lockIDs()) == Set(locks)
    }

    /// Whether a lock is that of a process of this device that no longer runs.
    private func hasEndedHere(_ lock: String) async -> Bool {
        struct Holder: Decodable {
            var hostname: String
            var pid: Int32
        }
        guard let lines = try? await run(["cat", "lock", lock, "--no-lock", "--quiet"]),
            let holder = try? JSON.decode(Holder.self, from: Array(lines.joined().utf8))
        else { return false }
        return holder.hostname == hostName && access("/proc/\(holder.pid)", F_OK) != 0
    }
}

import Contracts
import Glibc
import Logging
import MigratorCore
import MigratorStorage
import Runtime
import Synchronization

/// The table of nft with the `Fence`.
struct FenceTable: NetworkObject {
    func apply(_ change: NetworkChange) throws {
        let fence = change.wanted.fence
        guard fence != (fence == nil ? change.applied : change.before)?.fence || change.applied == nil else { return }
        let rules = Fence.rules(for: fence?.addresses ?? [], lease: change.leaseEnd - MonotonicClock.nowMilliseconds())
        // A device whose kernel lacks this is asked for no fence.
        do { try SystemProgram.run("nft", "-f", "-", input: rules) } catch  where fence == nil {}
    }

    func remove() throws { try removeTable("inet \(Fence.table)") }
}

/// Keeps the lease of the fence in the kernel.
final class FenceKeeper: Sendable {
    /// `NETLINK_NETFILTER`.
    private static let netfilter: Int32 = 12
    /// How often a lapsed lease looks for a block.
    private static let lookInterval = Duration.milliseconds(100)
    /// Milliseconds without a lease after which the health check warns.
    private static let warningTime: Int64 = 15_000

    private let lease = Mutex(FenceLease())
    /// It stays open, because closing it waits for the kernel to free the old element.
    private let socket = Glibc.socket(
        AF_NETLINK, Int32(SOCK_RAW.rawValue | SOCK_CLOEXEC.rawValue | SOCK_NONBLOCK.rawValue), netfilter)
    private let startedAt = MonotonicClock.nowMilliseconds()
    private let log = Logger(label: "fence")

    var end: Int64 { lease.withLock { $0.end } }
    var request: UInt64 { lease.withLock { $0.request } }
    var hasLapsed: Bool { lease.withLock { $0.hasLapsed(at: MonotonicClock.nowMilliseconds()) } }

    var check: HealthCheck? {
        guard hasLapsed, MonotonicClock.nowMilliseconds() - max(end, startedAt) > Self.warningTime else { return nil }
        return HealthCheck(
            .warn,
            "apps that could fail over are silent, because this device has lost touch with the cluster. "
                + "If the other devices are off: sudo poise unfence")
    }

    func follow(_ fence: Fence?) { lease.withLock { $0.follow(fence, at: MonotonicClock.nowMilliseconds()) } }
    func outlastRestart() { change { $0.outlastRestart(at: $1) } }

    /// - Parameter proven: see `MigratorMachine.provenLease`.
    func run(_ heartbeats: FeedReader<Heartbeat>, proven: @escaping @Sendable () async -> Int64?) async throws {
        try await withThrowingDiscardingTaskGroup { tasks in
            tasks.addTask { [self] in
                try await heartbeats.follow { [self] heartbeat in change { $0.receive(heartbeat, at: $1) } }
            }
            var wasLapsed = true
            while true {
                let isLapsed = hasLapsed
                if isLapsed, !wasLapsed { log.notice("the lease has lapsed, so apps that could fail over are silent") }
                wasLapsed = isLapsed
                if isLapsed, let end = await proven() { change { lease, _ in lease.receive(proven: end) } }
                try await isLapsed ? Task.sleep(for: Self.lookInterval) : waitForNextCheck(in: .seconds(1))
            }
        }
    }

    /// Under the lock, so that the kernel gets the ends in their order.
    private func change(_ body: (inout FenceLease, _ now: Int64) -> Bool) {
        lease.withLock { lease in
            let now = MonotonicClock.nowMilliseconds()
            guard body(&lease, now) else { return }
            let message = Fence.renewal(for: lease.end - now)
            _ = send(socket, message, message.count, 0)
            // The kernel answers only with errors. A table that is missing comes back with the lease.
            while recv(socket, nil, 0, Int32(MSG_TRUNC)) > 0 {}
        }
    }
}

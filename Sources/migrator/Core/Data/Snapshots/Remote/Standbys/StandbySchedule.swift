import Contracts

/// What a snapshot for a standby has cost, also if it has failed.
public struct SnapshotCost: Hashable, Sendable {
    /// Milliseconds for which the app stood still.
    public var pause: Int64
    /// Milliseconds from the start of the pause to the end of the copy. A copy is that old when it is complete.
    public var age: Int64
    /// The bytes of changed files. Those of a standby's first snapshot don't count if it succeeds.
    public var bytes: Int64
    /// Why the standby can't get rounds from here on, if the app has `poise.protect: always`.
    public var obstacleToRounds: String?

    public init(pause: Int64 = 0, age: Int64 = 0, bytes: Int64 = 0) {
        (self.pause, self.age, self.bytes) = (pause, age, bytes)
    }
}

/// Decides when each protected app of this device sends a snapshot to its standbys, and tells why one is late.
struct StandbySchedule: Sendable {
    /// Copies that are made at the same time, and as many more for which packets wait. Each needs some megabytes
    /// for its buffers.
    static let limit = 8
    /// An app stands still for at most one part in so many of the time.
    private static let pauseShare: Int64 = 5
    /// Bytes a millisecond of changed blocks that are copied in the long run, so that SD cards don't wear out: 20 GB a
    /// day for each app.
    private static let rate: Int64 = 231
    /// Milliseconds for which an unused budget is saved: 2 GB.
    private static let savingTime: Int64 = 8_640_000
    /// Milliseconds before a copy that may succeed next time is tried again. Then twice as long each time, up to the
    /// interval.
    private static let firstRetry: Int64 = 1_000
    /// Milliseconds until a default standby that has refused is asked again.
    private static let guestRetry: Int64 = 300_000
    /// Milliseconds by which a copy may be late before the chain is told, and after which it is told again.
    private static let tolerance: Int64 = 5_000
    private static let reportInterval: Int64 = 60_000

    /// Milliseconds between two copies while the device shuts down.
    private static let shutdownInterval: Int64 = 5_000
    /// Milliseconds between two copies while an app's packets wait for its standby.
    private static let urgentInterval: Int64 = 250

    private struct Target: Hashable {
        var app: String
        var node: NodeID
    }

    /// Times are monotonic milliseconds.
    private struct Progress {
        var next: Int64
        /// When the interval is missed, unless a copy is complete by then.
        var lateAt: Int64
        var startedAt: Int64?
        /// Until when the bytes so far have used the budget.
        var budgetUsedUntil = Int64.min
        var retryDelay = StandbySchedule.firstRetry
        /// Why the last copy failed.
        var failure: String?
        /// Why the next copy comes later than the interval says.
        var delay: String?
        /// Whether the chain names it as the synchronous standby. It then needs a copy only when it is behind.
        var isSynchronous = false
        /// See ``RestingData/session``; nil while the app runs.
        var rest: UInt64?
        var interval: Int64 = 0

        func isOfSameKind(as other: Progress) -> Bool {
            (isSynchronous, rest, interval) == (other.isSynchronous, other.rest, other.interval)
        }
    }

    private var targets: [Target: Progress] = [:]
    private var isShuttingDown = false
    /// By app, of the copy that is ending.
    private var costs: [String: SnapshotCost] = [:]
    /// By app: what the chain was told last.
    private var reports: [String: (reason: String, next: Int64)] = [:]

    /// By app.
    var failures: [String: String] {
        Dictionary(
            targets.compactMap { target, progress in progress.failure.map { (target.app, $0) } },
            uniquingKeysWith: { min($0, $1) })
    }

    var wakeTimes: [Int64] { targets.values.flatMap { [$0.next, $0.lateAt] } + reports.values.map(\.next) }

    /// Follows the placement.
    mutating func update(_ placement: Placement, _ now: Int64) {
        var current: [Target: Progress] = [:]
        for placed in placement.appsWithResting where placed.move?.cause != .returning {
            guard let interval = placed.snapshotInterval else { continue }
            // The target of a move gets the changes by the move itself.
            for node in placed.copyTargets where node != placed.move?.to {
                let target = Target(app: placed.specification.name, node: node)
                let known = targets[target]
                guard placed.node == placement.here, placed.running else {
                    // A job keeps its budget from one run to the next.
                    if known?.rest != nil, [.zero, placement.here].contains(placed.node) { current[target] = known }
                    continue
                }
                var first = Progress(next: now, lateAt: now + interval + Self.tolerance)
                first.isSynchronous = placed.synchronousStandby?.node == node
                first.rest = placed.rest?.session
                first.interval = interval
                if known?.rest == first.rest { first.startedAt = known?.startedAt }
                if first.rest != nil { first.lateAt = now + Self.reportInterval / 2 }
                first.budgetUsedUntil = known?.budgetUsedUntil ?? .min
                first.next = max(now, first.budgetUsedUntil)
                current[target] = known?.isOfSameKind(as: first) == true ? known : first
            }
        }
        if placement.isShuttingDown == true, !isShuttingDown {
            for target in current.keys { current[target]?.next = now }
        }
        isShuttingDown = placement.isShuttingDown == true
        targets = current
        reports = reports.filter { report in current.keys.contains { $0.app == report.key } }
    }

    /// The copy that is due; nil if there is none.
    mutating func next(_ context: AppContext) -> MigratorOperation? {
        guard let placed = context.replicated else { return nil }
        let container = context.container(placed.incarnation)
        let isReady = placed.rest == nil ? container?.state == .running : !context.containers.contains(where: \.isAlive)
        guard isReady, context.isInTouch,
            let (peer, progress) = progress(context).min(by: { $0.1.next < $1.1.next }), progress.next <= context.now
        else { return nil }
        targets[Target(app: context.app, node: peer.id)]?.startedAt = context.now
        return .copy(placed, container: placed.rest == nil || context.kept != nil ? container?.id : nil, peer: peer)
    }

    private func progress(_ context: AppContext) -> [(PlacedNode, Progress)] {
        guard let placed = context.replicated, placed.node == context.here, placed.running else { return [] }
        return placed.copyTargets.compactMap(context.node).compactMap { node in
            targets[Target(app: context.app, node: node.id)].map { (node, $0) }
        }
    }

    mutating func record(_ cost: SnapshotCost, of app: String) { costs[app] = cost }

    @discardableResult
    mutating func end(_ placed: PlacedApp, _ peer: PlacedNode, _ outcome: OperationOutcome, _ now: Int64)
        -> SnapshotCost
    {
        let target = Target(app: placed.specification.name, node: peer.id)
        let cost = costs.removeValue(forKey: target.app) ?? SnapshotCost()
        guard var progress = targets[target], progress.rest == placed.rest?.session else { return cost }
        let start = progress.startedAt.take() ?? now
        let interval = progress.interval
        var wanted = now + max(interval, (now - start) * (Self.pauseShare - 1))
        switch outcome {
        case .done:
            // So that the next one is complete when this one is as old as the interval.
            wanted = start + interval - min(cost.age, interval / 2)
            (progress.failure, progress.retryDelay) = (nil, Self.firstRetry)
            progress.lateAt = now + interval + Self.tolerance
        case .retryLater(let reason), .slow(let reason), .incomplete(let reason):
            wanted = now + progress.retryDelay
            progress.failure = reason
            progress.retryDelay = RetryTime.delay(after: progress.retryDelay, last: interval)
        case .refused(let reason), .unmovable(let reason), .lost(let reason):
            progress.failure = reason
            if placed.defaultProtection != nil, !placed.specification.isSynchronous {
                wanted = max(wanted, now + Self.guestRetry)
            }
        }
        // Whoever asks for every write accepts the wear. A default standby has a budget of its own: see `GuestWear`.
        let counted = placed.specification.isSynchronous ? 0 : cost.bytes
        progress.budgetUsedUntil = max(progress.budgetUsedUntil, start - Self.savingTime) + counted / Self.rate
        let rested = start + cost.pause * Self.pauseShare
        progress.next = max(wanted, rested, progress.budgetUsedUntil)
        if isShuttingDown { progress.next = min(progress.next, max(rested, now + Self.shutdownInterval)) }
        if progress.isSynchronous { progress.next = now + Self.urgentInterval }
        progress.delay =
            if progress.budgetUsedUntil > max(start + interval, rested) {
                "it changes more than 20 GB of its files a day, and more snapshots would wear out the disk "
                    + "of \(peer.name)"
            } else if rested > start + interval {
                "a snapshot pauses it for \((cost.pause + 999) / 1_000) s, and it may stand still for only "
                    + "a fifth of the time"
            } else { nil }
        targets[target] = progress
        return cost
    }

    /// Tells the chain why a copy is late: when the reason changes, and once a minute.
    mutating func report(_ context: AppContext) -> Receipt? {
        guard let placed = context.replicated,
            let (peer, progress) = progress(context).first(where: { $0.1.lateAt <= context.now && !$0.1.isSynchronous })
        else { return nil }
        let reason =
            if let failure = progress.failure {
                "the last snapshot for \(peer.name) failed: \(failure)"
            } else if let delay = progress.delay {
                delay
            } else if progress.startedAt != nil {
                "sending a snapshot to \(peer.name) takes longer than that: the network or a disk is too "
                    + "slow for the app's changes"
            } else if placed.move != nil {
                "it is being moved"
            } else if placed.rest == nil, context.container(placed.incarnation)?.state != .running {
                "it doesn't run at the moment"
            } else if !context.isInTouch {
                "its device has lost touch with the cluster"
            } else {
                "it waits until other snapshots are complete"
            }
        if let last = reports[context.app], last.reason == reason, context.now < last.next { return nil }
        reports[context.app] = (reason, context.now + Self.reportInterval)
        return Receipt(
            app: context.app, incarnation: placed.incarnation, outcome: .copyDelayed,
            reason: ReceiptOutbox.bounded(reason),
            isLasting: placed.specification.isSynchronous && progress.failure != nil ? true : nil)
    }
}

extension PlacedApp {
    /// Milliseconds; nil if it is not protected.
    fileprivate var snapshotInterval: Int64? {
        specification.protection.map { (rest == nil ? $0 : $0.atRest).interval * 1_000 }
    }
}

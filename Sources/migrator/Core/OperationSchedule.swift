import Contracts

/// How long migrator waits before it tries something again, in milliseconds. ``Problem/isTemporary`` says whether it does.
public enum RetryTime {
    /// After the first failure. Then twice as long each time.
    static let first: Int64 = 200
    static let last: Int64 = 5_000
    /// Before an app that could not be restored here is started from its checkpoint again.
    static let resume: Int64 = 1_000
    /// A part of an upload.
    public static let piece: Int64 = 200
    /// An app that can't be checkpointed at this moment is tried again for so long. It gets no packets until then.
    public static let checkpoints: Int64 = 3_000
    /// The test whether this device can make checkpoints, as Docker may only have been busy.
    public static let firstTrial: Int64 = 5_000
    public static let lastTrial: Int64 = 600_000
}

/// The running operations, at most one for each app, and when failed ones are tried again.
struct OperationSchedule: Sendable {

    struct Running: Sendable {
        var id: OperationID
        var operation: MigratorOperation
        var startedAt: Int64
        var isCancelled = false
    }

    struct Retry: Sendable {
        var at: Int64
        var delay: Int64
        var reason: String
        /// Whether the failed operation was to stop a container from running.
        var isOfPause: Bool
    }

    private var count: UInt64 = 0
    private(set) var running: [String: Running] = [:]
    private var retries: [String: Retry] = [:]

    func isBusy(_ app: String) -> Bool { running[app] != nil }
    var copyCount: Int { running.values.count { if case .copy = $0.operation { true } else { false } } }

    /// Whether an app is being copied that has some of this app's data.
    func isCopying(sharerOf app: AppSpecification) -> Bool {
        running.values.contains { running in
            guard case .copy(let other, _, _) = running.operation else { return false }
            return other.specification.data.contains { app.data.contains(where: $0.overlaps) }
        }
    }

    mutating func start(_ operation: MigratorOperation, _ now: Int64) -> MigratorEffect {
        count += 1
        let id = OperationID(count)
        running[operation.app] = Running(id: id, operation: operation, startedAt: now)
        return .perform(id, operation)
    }

    /// Each app is busy with its own part, and all parts have one ID.
    mutating func start(together operations: [MigratorOperation], _ now: Int64) -> MigratorEffect {
        count += 1
        let id = OperationID(count)
        for operation in operations { running[operation.app] = Running(id: id, operation: operation, startedAt: now) }
        return .performTogether(id, operations)
    }

    private func apps(of id: OperationID) -> [String] { running.filter { $0.value.id == id }.keys.sorted() }

    mutating func cancel(_ app: String) -> MigratorEffect? {
        guard let operation = running[app], !operation.isCancelled else { return nil }
        for app in apps(of: operation.id) { running[app]?.isCancelled = true }
        return .cancel(operation.id)
    }

    /// - Returns: the part of each of its apps.
    mutating func finish(_ id: OperationID) -> [Running] { apps(of: id).compactMap { running.removeValue(forKey: $0) } }

    /// The retry that an app still waits for.
    func retry(_ app: String, _ now: Int64) -> Retry? { retries[app].flatMap { $0.at > now ? $0 : nil } }
    func retryReason(_ app: String) -> String? { retries[app]?.reason }
    mutating func clearRetry(_ app: String) { retries[app] = nil }

    mutating func retry(after delay: Int64, _ reason: String, _ operation: MigratorOperation, _ now: Int64) {
        retries[operation.app] = Retry(at: now + delay, delay: delay, reason: reason, isOfPause: operation.isPause)
    }

    /// Waits twice as long as before.
    mutating func retry(_ reason: String, _ operation: MigratorOperation, _ now: Int64, noLaterThan latest: Int64) {
        let delay = retries[operation.app].map { min($0.delay * 2, RetryTime.last) } ?? RetryTime.first
        retry(after: delay, reason, operation, now)
        retries[operation.app]?.at = min(now + delay, latest)
    }

    /// By app: why an operation is tried again.
    func retryReasons(_ now: Int64) -> [String: String] {
        retries.filter { $0.value.at > now || isBusy($0.key) }.mapValues(\.reason)
    }

    var wakeTimes: [Int64] { retries.values.map(\.at) }

    /// Apps whose new version is being started beside the earlier one.
    var startingVersions: Set<String> {
        Set(running.filter { if case .startNewVersion = $0.value.operation { true } else { false } }.keys)
    }

    /// Apps whose containers change at any time, and not only by an operation that is running.
    var changingApps: Set<String> {
        Set(running.filter { if case .prepare = $0.value.operation { true } else { false } }.keys)
    }

    /// When the chain is asked for more time for a move, as its app is still being copied then.
    func extensionTime(_ handoff: OutgoingHandoff, _ deadlines: [MoveDeadline]) -> Int64? {
        guard handoff.phase == .preparing, let running = running[handoff.app], case .prepare = running.operation,
            let deadline = deadlines.first(where: { $0.id == handoff.id })
        else { return nil }
        let time = deadline.extensionTime(copyingSince: running.startedAt)
        return time < handoff.deadline ? time : nil
    }
}

extension MigratorOperation {
    var isPause: Bool {
        switch self {
        case .pause, .setAside: true
        default: false
        }
    }

    /// Whether it starts an app anew, and so also the apps that use its network.
    var restartsFollowers: Bool {
        switch self {
        case .restart: true
        case .resume(let handoff, let fromCheckpoint): !fromCheckpoint && handoff.memoryLoss != nil
        default: false
        }
    }

    /// Whether it ends within moments, so that others can wait for it.
    var isBrief: Bool {
        switch self {
        case .pause, .setAside, .takeBack, .unpause, .restart: true
        default: false
        }
    }
}

import Contracts

/// How long migrator waits before it tries something again, in milliseconds. ``Problem/isTemporary`` says whether it does.
public enum RetryTime {
    /// After the first failure. Then twice as long each time.
    public static let first: Int64 = 200
    public static let last: Int64 = 5_000
    /// Before an app that could not be restored here is started from its checkpoint again.
    static let resume: Int64 = 1_000
    /// A part of an upload.
    public static let piece: Int64 = 200
    /// An app that can't be checkpointed at this moment is tried again for so long. It gets no packets until then.
    public static let checkpoints: Int64 = 3_000
    /// The test whether this device can make checkpoints, as Docker may only have been busy.
    public static let firstTrial: Int64 = 5_000
    public static let lastTrial: Int64 = 600_000

    /// Twice the delay before, within the limits.
    ///
    /// - Parameter previous: nil after the first failure.
    public static func delay(after previous: Int64?, first: Int64 = first, last: Int64 = last) -> Int64 {
        previous.map { min(2 * $0, last) } ?? first
    }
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
    /// By app: the update of a standby that runs beside the operation `prepare`, as the one exception.
    private(set) var copiesBesideMoves: [String: Running] = [:]
    /// By move: when a try to prepare it last ended because its target is slow.
    private var slowTries: [AppIncarnation: Int64] = [:]

    func isBusy(_ app: String) -> Bool { running[app] != nil }
    var copyCount: Int {
        copiesBesideMoves.count + running.values.count { if case .copy = $0.operation { true } else { false } }
    }

    /// Whether the app's operation makes a container run.
    func isStarting(_ app: String) -> Bool {
        switch running[app]?.operation {
        case .start, .startNewVersion, .switchVersion, .startFromCopy, .restart, .unpause, .takeBack, .resume, .restore:
            true
        default: false
        }
    }

    /// Whether the app's operation may start, stop or resume a container, other than by a snapshot.
    func changesContainers(of app: String) -> Bool {
        switch running[app]?.operation {
        case nil, .copy, .fetchImage, .findWrites, .removeReplacedVolumes: false
        default: true
        }
    }

    /// This app and those that have their running operation together with it; none if it has no operation.
    func apps(inOperationOf app: String?) -> [String] { app.flatMap { running[$0] }.map { apps(of: $0.id) } ?? [] }

    mutating func start(besideMove copy: MigratorOperation, _ now: Int64) -> MigratorEffect {
        count += 1
        let id = OperationID(count)
        copiesBesideMoves[copy.app] = Running(id: id, operation: copy, startedAt: now)
        return .perform(id, copy)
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

    mutating func cancel(_ app: String) -> [MigratorEffect] {
        guard let operation = running[app], !operation.isCancelled else { return [] }
        let group = apps(of: operation.id)
        for app in group { running[app]?.isCancelled = true }
        return [.cancel(operation.id)] + group.flatMap { cancelCopyBesideMove($0) }
    }

    mutating func cancelCopyBesideMove(_ app: String) -> [MigratorEffect] {
        guard let copy = copiesBesideMoves[app], !copy.isCancelled else { return [] }
        copiesBesideMoves[app]?.isCancelled = true
        return [.cancel(copy.id)]
    }

    /// - Returns: the part of each of its apps.
    mutating func finish(_ id: OperationID) -> [Running] {
        if let index = copiesBesideMoves.firstIndex(where: { $0.value.id == id }) {
            return [copiesBesideMoves.remove(at: index).value]
        }
        return apps(of: id).compactMap { running.removeValue(forKey: $0) }
    }

    /// The retry that an app still waits for.
    func retry(_ app: String, _ now: Int64) -> Retry? { retries[app].flatMap { $0.at > now ? $0 : nil } }
    func retryReason(_ app: String) -> String? { retries[app]?.reason }
    mutating func clearRetry(_ app: String) { retries[app] = nil }

    mutating func retry(after delay: Int64, _ reason: String, _ operation: MigratorOperation, _ now: Int64) {
        retries[operation.app] = Retry(at: now + delay, delay: delay, reason: reason, isOfPause: operation.isPause)
    }

    /// Waits twice as long as before.
    mutating func retry(_ reason: String, _ operation: MigratorOperation, _ now: Int64, noLaterThan latest: Int64) {
        let delay = RetryTime.delay(after: retries[operation.app]?.delay)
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

    /// Remembers a try of a move whose target has said that it is slow, or that broke off after long work.
    mutating func noteEnd(of ended: Running, _ outcome: OperationOutcome, _ deadlines: [MoveDeadline], _ now: Int64) {
        guard case .prepare(let handoff, _, _) = ended.operation,
            let deadline = deadlines.first(where: { $0.id == handoff.id })
        else { return }
        slowTries = slowTries.filter { slow in deadlines.contains { $0.id == slow.key } }
        switch outcome {
        case .slow: slowTries[handoff.id] = now
        case .retryLater: if now - ended.startedAt >= deadline.longTry { slowTries[handoff.id] = now }
        default: slowTries[handoff.id] = nil
        }
    }

    /// When the chain is asked for more time for a move, as its app is still being copied then.
    ///
    /// A slow try earns one extension, whenever the next try begins. Tries that fail early earn none.
    func extensionTime(_ handoff: OutgoingHandoff, _ deadlines: [MoveDeadline]) -> Int64? {
        guard handoff.phase == .preparing, let deadline = deadlines.first(where: { $0.id == handoff.id }) else {
            return nil
        }
        var time = Int64.max
        if let slow = slowTries[handoff.id], slow >= deadline.endsAt - deadline.length {
            time = deadline.halfTime
        } else if let running = running[handoff.app], case .prepare = running.operation {
            time = max(deadline.halfTime, running.startedAt + deadline.longTry)
        }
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

    /// Whether it may take long while the app runs, and is cancelled when that must be paused.
    var yieldsToPause: Bool {
        switch self {
        case .prepare, .copy, .fetchImage: true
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

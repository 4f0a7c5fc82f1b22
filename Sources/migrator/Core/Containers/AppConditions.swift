import Contracts

/// What the journal keeps about the container of an app that is placed here.
public struct OwnContainer: Codable, Hashable, Sendable {
    var incarnation: UInt64
    /// Docker's ID; nil while migrator may be making a container. Labels don't tell, because tools that replace a container copy them.
    var id: String?
    /// Whether it has passed its health check since its last start.
    var wasHealthy = false
    /// The last ``PlacedApp/startOrder`` that was carried out.
    var startOrder: UInt64?
}

/// Finds out how the apps on this device are, and decides when the chain is told.
struct AppConditions: Sendable {
    /// Milliseconds. A shorter run is one that has failed at its start.
    private static let shortRun: Int64 = 10_000
    /// Milliseconds after which crashes are counted anew, and for which a disturbance is reported.
    private static let memory: Int64 = 600_000
    /// Milliseconds that a tool gets to make the container which it has removed.
    static let replacementTime: Int64 = 2_000
    /// The chain is told of so many changes of an app at once, and then of one in each interval, in milliseconds.
    private static let pace: (burst: Int64, interval: Int64) = (8, 60_000)

    private struct Record: Sendable {
        let incarnation: UInt64
        var crash: AppCondition?
        /// Whether the container has exited, and `crash` counts that.
        var isCounted = false
        var startedAt: Int64?
        /// Milliseconds between two of the crashes.
        var longestRun: Int64 = 0
        var disturbance: AppCondition?
        /// Since when the app runs again after that; nil until it does.
        var mendedAt: Int64?
        var vanishedAt: Int64?
        /// What the chain doesn't show yet, and the milliseconds until it is sent again.
        var sent: (condition: AppCondition?, delay: Int64)?
        var sentAt = Int64.min / 2
        /// From when the next change may be sent.
        var allowedAt = Int64.min / 2
        var dueAt: Int64?

        /// From when it counts as working again, if it still runs.
        var recoveryTime: Int64? {
            guard let crash, let startedAt else { return nil }
            guard crash.isCrashLoop else { return startedAt + (longestRun < shortRun ? shortRun : 0) }
            return startedAt + min(memory, max(2 * shortRun, 3 * longestRun))
        }

        mutating func disturb(_ kind: AppCondition.Kind) {
            let isNew = disturbance == nil || mendedAt != nil
            // A tool stops, removes and replaces a container, and migrator then removes the new one.
            guard isNew || disturbance?.kind != .replaced else { return }
            disturbance = AppCondition(kind: kind, count: (disturbance?.count ?? 0) &+ (isNew ? 1 : 0))
            (mendedAt, crash, isCounted) = (nil, nil, false)
        }
    }

    private var records: [String: Record] = [:]

    var wakeTimes: [Int64] {
        records.values.flatMap { record in
            [
                record.dueAt, record.recoveryTime, record.mendedAt.map { $0 + Self.memory },
                record.vanishedAt.map { $0 + Self.replacementTime },
            ].compactMap(\.self)
        }
    }

    /// What somebody else has done to the app's container, until it runs again.
    func disturbance(of app: String) -> AppCondition.Kind? {
        records[app].flatMap { $0.mendedAt == nil ? $0.disturbance?.kind : nil }
    }

    func vanishedAt(_ app: String) -> Int64? { records[app]?.vanishedAt }
    func isCrashLoop(_ app: String) -> Bool { records[app]?.crash?.isCrashLoop == true }

    mutating func keep(_ apps: Set<String>) { records = records.filter { apps.contains($0.key) } }
    mutating func somebodyStopped(_ app: String) { records[app]?.disturb(.stopped) }

    /// - Parameter isOrdered: whether the operator wanted it. Then all is counted anew.
    mutating func started(_ app: String, isOrdered: Bool, at now: Int64) {
        if isOrdered { records[app] = records[app].map { Record(incarnation: $0.incarnation) } }
        records[app]?.isCounted = false
        records[app]?.startedAt = now
    }

    /// Looks at the container of an app that is placed here, and has neither an operation nor a handoff.
    mutating func observe(_ placed: PlacedApp, _ own: inout OwnContainer, _ context: AppContext) {
        let container = context.container(placed.incarnation)
        var record =
            records[context.app].flatMap { $0.incarnation == placed.incarnation ? $0 : nil } ?? adopt(placed, context)
        defer { records[context.app] = record }
        guard let container else {
            guard own.id != nil, !context.setAside.contains(where: { $0.id == own.id }) else { return }
            record.vanishedAt = record.vanishedAt ?? context.now
            return record.disturb(.removed)
        }
        record.vanishedAt = nil
        guard context.foreign.isEmpty else { return record.disturb(.replaced) }
        if container.state != .created { own.id = container.id }
        if container.health == .healthy, placed.specification.restartsWhenUnhealthy { own.wasHealthy = true }
        let isDisturbed = record.disturbance != nil && record.mendedAt == nil
        switch container.state {
        case .running:
            // Also if somebody else has started it.
            if record.startedAt == nil || record.isCounted {
                (record.startedAt, record.isCounted) = (context.now, false)
            }
            if isDisturbed { record.mendedAt = context.now }
        case .exited(let code):
            guard !isDisturbed, !context.owesStart, !context.interrupted.contains(container.appIncarnation),
                context.isRestarted(container, exitCode: code)
            else { return }
            count(container.crash(code), in: &record, at: context.now)
        case .created, .paused: break
        }
    }

    /// Goes on with what the chain knows, as migrator may have been restarted.
    private func adopt(_ placed: PlacedApp, _ context: AppContext) -> Record {
        var record = Record(incarnation: placed.incarnation)
        guard let known = placed.condition, known.isCrash else { return record }
        record.crash = known
        record.isCounted = context.container(placed.incarnation)?.isAlive != true
        return record
    }

    private func count(_ crash: AppCondition, in record: inout Record, at now: Int64) {
        guard !record.isCounted else {
            // Docker may learn only after the exit that memory was the cause.
            if crash.kind == .outOfMemory { record.crash?.kind = .outOfMemory }
            return
        }
        record.isCounted = true
        let run = now - (record.startedAt ?? now)
        // Some apps do their work, exit, and rely on `restart: always` for the next round.
        let isPlanned = crash.exitCode == 0 && run >= Self.shortRun
        let before = run < Self.memory ? record.crash?.count ?? 0 : 0
        record.longestRun = before == 0 ? min(run, Self.shortRun) : max(record.longestRun, run)
        record.crash = isPlanned ? nil : crash
        record.crash?.count = min(before, .max - 1) + 1
    }

    /// How an app is that is placed here; nil if it is well.
    func condition(_ context: AppContext) -> AppCondition? {
        guard let placed = context.placed, placed.node == context.here else { return nil }
        let record = records[context.app].flatMap { $0.incarnation == placed.incarnation ? $0 : nil }
        // If Docker can't start it, the device may be the cause. Without a condition the site then tries another one.
        if let record, let crash = record.crash, context.retryReason == nil,
            record.isCounted || context.now < record.recoveryTime ?? .min
        {
            return crash
        }
        let container = context.container(placed.incarnation)
        let known = placed.condition.flatMap { $0.kind == .starting || $0.kind == .unhealthy ? $0 : nil }
        if let container, container.state != .running, let known { return known }
        switch container?.health {
        case .unhealthy: return AppCondition(kind: .unhealthy)
        // Docker also says so after each move, although the app has not started anew.
        case .starting where !placed.running || placed.condition?.isUnready == true:
            return known ?? AppCondition(kind: .starting)
        default:
            guard let disturbance = record?.disturbance else { return nil }
            if let mendedAt = record?.mendedAt { return context.now < mendedAt + Self.memory ? disturbance : nil }
            // The other container gets its time to stop. The count 0 says that the app's own is not back yet.
            if disturbance.kind == .replaced { return AppCondition(kind: .replaced) }
            return placed.condition.flatMap { $0.isUnready ? nil : $0 }
        }
    }

    /// The receipt that is due because the chain has another condition.
    mutating func report(_ placed: PlacedApp, _ context: AppContext) -> Receipt? {
        guard var record = records[context.app], record.incarnation == placed.incarnation else { return nil }
        defer { records[context.app] = record }
        let (found, now) = (condition(context), context.now)
        // The receipt of a start tells the rest.
        let isNews = placed.running || placed.replaces == nil && (found?.isCrash == true || found?.kind == .starting)
        guard found != placed.condition, isNews, !context.owesStart else {
            (record.sent, record.dueAt) = (nil, nil)
            return nil
        }
        let repeated = record.sent.flatMap { $0.condition == found ? $0.delay : nil }
        var due = repeated.map { record.sentAt + $0 } ?? record.allowedAt
        if repeated == nil, let found, let known = placed.condition, found.isCrashLoop, known.isCrashLoop {
            due = max(due, record.sentAt + min(Self.memory, Int64(found.count) * Self.shortRun))
        } else if found?.isCrash == true, placed.condition?.isCrash == true, found?.isCrashLoop == false {
            due = max(due, record.sentAt + Self.shortRun)
        }
        record.dueAt = due
        guard due <= now else { return nil }
        if repeated == nil {
            record.allowedAt = max(record.allowedAt, now - Self.pace.burst * Self.pace.interval) + Self.pace.interval
        }
        let delay = RetryTime.delay(after: repeated ?? RetryTime.first)
        (record.sent, record.sentAt, record.dueAt) = ((found, delay), now, now + delay)
        return Receipt(app: context.app, incarnation: placed.incarnation, outcome: .condition, condition: found)
    }
}

extension AppContainer {
    /// Its exit, as a first crash.
    func crash(_ code: Int) -> AppCondition {
        AppCondition(kind: isOutOfMemory ? .outOfMemory : .restarting, count: 1, exitCode: Int32(clamping: code))
    }

    /// How it has ended, for people.
    func ending(_ code: Int) -> String {
        isOutOfMemory ? "it ran out of memory (exit code \(code))" : "it exited with code \(code)"
    }
}

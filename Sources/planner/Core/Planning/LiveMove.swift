import Contracts

/// A move in which an app has kept its memory. Since format 4.
struct LiveMove: FieldCodable, Hashable {
    /// Block time of its end, milliseconds.
    var time: Int64
    /// See ``Receipt/pause``.
    var pause: Int64?
    /// Whether a failure of the app would count as harm by this move.
    var isWatched: Bool

    static let fields = ByteFields(Self.init, .value(\.time), .optional(\.pause), .value(\.isWatched))
}

extension AppRecord {
    /// Whether this version has failed soon after a live move.
    var wasHarmed: Bool { liveMoveRefusal != nil && lastingRefusal?.harmedAt != nil }
}

/// What the site learns from a live move: whether it harms the app, and for how long it stops it.
extension SiteState {
    /// Milliseconds after a move in which a failure of the app counts as harm.
    static let moveWatchTime: Int64 = 300_000
    /// Milliseconds for which harm is a problem of the site. The app works again, so an alert is all that it takes.
    private static let harmProblemTime: Int64 = 600_000
    /// Milliseconds for which a measured pause counts. A busy disk may have been its cause.
    private static let pauseMemory: Int64 = 86_400_000
    /// Milliseconds that every move takes, and the bytes of memory that add one more. See docs/figures.md.
    private static let leastPause: Int64 = 300
    private static let bytesPerMillisecond: Int64 = 1_000_000

    /// Starts an app anew that has failed soon after a live move, and keeps its version from moving live again.
    mutating func noteHarm(to app: AppRecord, by receipt: Receipt) {
        guard let move = app.liveMove, move.isWatched, time - move.time <= Self.moveWatchTime,
            receipt.incarnation == app.incarnation, let symptom = symptom(in: receipt)
        else { return }
        apps[app.name]?.liveMove?.isWatched = false
        // An app that has fled from a full device may well outgrow the next one.
        if plansByNeed, receipt.condition?.kind == .outOfMemory, app.specification.memoryBytes == nil { return }
        guard !hasOtherCauseToFail(app), !has(.fullDisk, receipt) else { return }
        let harm = "\(symptom) \(Self.words(time - move.time)) after a live move"
        apps[app.name]?.lastingRefusal = LastingRefusal(version: app.specificationHash, reason: harm, harmedAt: time)
        guard !app.specification.runsOnce else { return }
        let isKept = app.specification.labels[UnhealthyPolicy.label] == UnhealthyPolicy.keep.rawValue
        if receipt.outcome == .failed {
            startAgain(app.name)
        } else if receipt.condition?.kind == .unhealthy, app.phase == .running, !isKept {
            restartInPlace(app.name)
        } else {
            // After a crash, its restart policy starts it.
            return
        }
        let lostAt = lossTime
        apps[app.name]?.noteMemoryLoss("\(harm), so the cluster ordered a restart", at: lostAt)
    }

    private func symptom(in receipt: Receipt) -> String? {
        guard let condition = receipt.condition else { return nil }
        let hasEndedItself = receipt.outcome == .failed && !has(.stoppedFromOutside, receipt)
        guard receipt.outcome == .condition || hasEndedItself else { return nil }
        return switch condition.kind {
        case .restarting: "it crashed (exit code \(condition.exitCode ?? 0))"
        case .outOfMemory: "it ran out of memory"
        case .unhealthy: "it turned unhealthy"
        case .starting, .stopped, .removed, .replaced: nil
        }
    }

    /// A missing dependency and a slow device make any app fail, and a cron job may fail by its own work.
    private func hasOtherCauseToFail(_ app: AppRecord) -> Bool {
        let needed = app.specification.dependencies.filter { $0.condition != .sameNode }.compactMap { apps[$0.app] }
        let lacksOther = needed.contains {
            $0.phase != .completed && (!$0.isRunning || $0.condition?.isUnready == true)
        }
        return lacksOther || app.specification.schedule != nil
            || app.node.flatMap { nodes[$0]?.slowness.isEmpty } == false
    }

    func problem(ofHarm app: AppRecord) -> SiteProblem? {
        guard let harm = app.liveMoveRefusal, let since = app.lastingRefusal?.harmedAt,
            time - since < Self.harmProblemTime
        else { return nil }
        return SiteProblem(.harmed, app.name, harm, since: since)
    }

    /// Whether the app's node has no room to copy its memory while it runs.
    func lacksRoomToCopy(_ app: AppRecord) -> Bool {
        if supports(.streamedMemory) { return false }
        guard let demand = app.demand, let load = app.node.flatMap({ nodes[$0]?.report?.load }) else { return false }
        let free = Int64(load.capacity.ramBytes) - Resources(load.device, of: load.capacity).ram
        // migrator needs room for two checkpoints, and takes half of the free memory at most.
        return demand.ram * 5 > free
    }

    /// Milliseconds for which a live move would stop the app: as in its last one, or else by the size of its memory.
    func expectedPause(of app: AppRecord) -> Int64 {
        if let move = app.liveMove, let pause = move.pause, time - move.time < Self.pauseMemory { return pause }
        let memory = app.demand?.ram ?? 0
        let pause = Self.leastPause + memory / Self.bytesPerMillisecond
        guard lacksRoomToCopy(app), let capacity = app.node.flatMap({ nodes[$0]?.report?.load.capacity }) else {
            return pause
        }
        return pause + memory / max(1, Int64(capacity.networkBytesPerSecond) / 1_000)
    }

    /// Whether a strategy may move the app now.
    func mayBalance(_ app: AppRecord) -> Bool {
        app.mayBeBalanced(at: time) && !wouldPauseTooLong(app) && (!isEngaged(app) || lacksMemory(app.node))
    }

    /// Whether a move would end a command in the app, or reset one of its connections.
    func isEngaged(_ app: AppRecord) -> Bool {
        supports(.engagedApps)
            && app.node.flatMap { nodes[$0]?.report?.load.storage?.engagedApps }?.contains(app.name) == true
    }

    private func lacksMemory(_ node: NodeID?) -> Bool { node.flatMap { nodes[$0] }?.slowness.contains(.memory) == true }

    /// Why a strategy has planned a move. Its source refuses an engaged app unless memory is the cause.
    func cause(of move: Move) -> MoveCause {
        if move.isForMemory { return .memory }
        if nodes[move.from]?.leaveDeadline != nil { return .leaving }
        if nodes[move.from]?.losesApps == true { return .drain }
        if apps[move.app]?.goal != nil { return .data }
        let isForced = apps[move.app].map(group)?.contains(where: isEngaged) == true && lacksMemory(move.from)
        return isForced ? .memory : .balance
    }

    func wouldPauseTooLong(_ app: AppRecord) -> Bool {
        supports(.moveCosts) && expectedPause(of: app) > app.shared.pauseLimit
    }
}

import Contracts

/// Starts and restarts the apps that are placed on this device, and clears away containers that don't belong here.
struct LocalApps: Sendable {
    /// Milliseconds before an app that exited is started again: at first, and at most.
    private static let restartDelays: (first: Int64, last: Int64) = (1_000, 30_000)
    /// An app that ran for so many milliseconds is restarted after the first delay again.
    private static let stableTime: Int64 = 10_000
    /// Milliseconds until an exit is reported to the chain. A device that shuts down ends its apps, too.
    private static let exitReportDelay: Int64 = 3_000
    /// Milliseconds until containers of an app without a place are removed. An app whose node was absent is in no placement
    /// for a block or two before it gets another node.
    private static let removalDelay: Int64 = 3_000

    private struct Restart: Sendable {
        var at: Int64
        var delay: Int64
        var lastStart: Int64?
    }

    private var restarts: [String: Restart] = [:]
    /// By app: how often it was started again after it had ended, and when last. A start of migrator counts anew.
    private var attempts: [String: (incarnation: UInt64, count: Int64, last: Int64)] = [:]
    private var exitedSince: [AppIncarnation: Int64] = [:]
    private var unplacedSince: [String: Int64] = [:]
    var updates = VersionUpdates()
    /// By app: the incarnation whose start was cancelled, because the lease had ended.
    var cancelledStarts: [String: UInt64] = [:]

    var wakeTimes: [Int64] {
        updates.wakeTimes + restarts.values.map(\.at)
            + exitedSince.values.map { $0 + Self.exitReportDelay }
            + unplacedSince.values.map { $0 + Self.removalDelay }
    }

    /// Cancels the removal of the containers of an app that the site has placed.
    mutating func cancelRemoval(of app: String) { unplacedSince[app] = nil }

    /// An app that is placed on this device.
    mutating func next(_ placed: PlacedApp, _ context: AppContext) -> [MigratorAction] {
        // Docker may have started it after its start was cancelled.
        if let stray = context.setAside.first(where: {
            $0.state == .running && $0.incarnation != placed.incarnation
        }) {
            return [.perform(.setAside(stray, stopping: true))]
        }
        let others = context.containers.filter { $0.incarnation != placed.incarnation }
        if let other = others.first(where: { !context.isEarlierVersion($0) }) ?? others.first {
            if context.isEarlierVersion(other), other.state == .running {
                return updates.next(placed, replacing: other, context)
            }
            // It is stopped, not paused, because it holds volumes that the new container needs.
            return [.perform(.setAside(other, stopping: true))]
        }
        if placed.move?.cause == .returning { return release(placed, context) }
        let container = context.containers.first
        if !context.foreign.isEmpty { return removeForeign(placed, context) }
        if let container, container.isOnTrial { return [.perform(.switchVersion(to: container, from: nil))] }
        if let container, container.state == .paused, container.isolated == .freeze {
            return [.perform(.unpause(container))]
        }
        if let move = placed.move, move.to != context.here { return [.startMove(placed, move)] }
        guard let container, container.state != .created else { return start(placed, context) }
        if context.owesStart, container.state != .paused { return restartAsOrdered(container, placed, context) }
        switch container.state {
        case .paused: return [.perform(.unpause(container))]
        case .exited(let code):
            let id = container.appIncarnation
            // One that the device's restart has ended gets another try.
            if placed.replaces != nil, !placed.running, code != 0, !context.interrupted.contains(id),
                let step = updates.giveUp(placed, container, exitCode: code)
            {
                return [step]
            }
            return exited(container, code, context)
        case .running, .created:
            exitedSince[container.appIncarnation] = nil
            return placed.running
                ? restartIfUnhealthy(container, placed, context) : reportStart(container, placed, context)
        }
    }

    private mutating func restartAsOrdered(
        _ container: AppContainer, _ placed: PlacedApp, _ context: AppContext
    ) -> [MigratorAction] {
        if let reason = context.startFailure {
            return [.sendReceipt(container.appIncarnation, .failed, reason: reason)]
        }
        guard placed.awaitsDependencies != true, context.mayRun(container.isolated) else { return [] }
        (restarts[context.app], attempts[context.app], exitedSince[container.appIncarnation]) = (nil, nil, nil)
        return [.perform(.restart(container))]
    }

    /// Removes a container that somebody else has put in the place of the app's. It stays if the app's own image can't be found.
    private mutating func removeForeign(_ placed: PlacedApp, _ context: AppContext) -> [MigratorAction] {
        guard context.startFailure == nil else { return [] }
        guard updates.hasImage(of: placed) else {
            return [.perform(.fetchImage(placed, peers: context.placement.nodes.filter { $0.id != context.here }))]
        }
        updates.forget(context.app)
        let ids = context.foreign.map(\.id).sorted()
        return [.perform(.remove(app: context.app, containers: ids, gracefully: true, volumes: false))]
    }

    /// Reports that the app runs, usually once its health check has a result. A new version is on trial for a while.
    private mutating func reportStart(
        _ container: AppContainer, _ placed: PlacedApp, _ context: AppContext
    ) -> [MigratorAction] {
        let id = container.appIncarnation
        // After a failover, this receipt tells the cluster which writes are lost, and where the newest data is. The app
        // may confirm writes before it is healthy. With a synchronous standby, its packets wait for the receipt.
        let mayBeFailover =
            placed.isTakingOver || placed.copyNodes.contains(context.here) || placed.specification.recovery == .fresh
        guard container.health != .starting || mayBeFailover else { return [] }
        guard placed.replaces != nil else { return [.sendReceipt(id, .running)] }
        switch updates.trialResult(of: container, context) {
        case .underWay: return []
        case .passed: return [.sendReceipt(id, .running)]
        case .failed(let reason): return [.sendReceipt(id, .failed, reason: reason)]
        }
    }

    private mutating func restartIfUnhealthy(
        _ container: AppContainer, _ placed: PlacedApp, _ context: AppContext
    ) -> [MigratorAction] {
        updates.endTrial(container.appIncarnation)
        // One that has not been healthy since its start may just need longer, for example to convert its data.
        guard container.health == .unhealthy, placed.specification.restartsWhenUnhealthy,
            context.own?.wasHealthy == true
        else { return [] }
        return restart(container, context)
    }

    /// An app that should move away but can't. It sends no receipts, because the chain expects those of the move.
    mutating func keepRunning(_ placed: PlacedApp, _ context: AppContext) -> [MigratorAction] {
        guard let container = context.container(placed.incarnation), container.state != .created else {
            return start(placed, context)
        }
        switch container.state {
        case .paused: return [.perform(.unpause(container))]
        case .exited(let code) where context.isRestarted(container, exitCode: code) && hasAttempts(container, context):
            return restart(container, context)
        case .created, .running, .exited: return []
        }
    }

    /// Stops, keeps or removes the containers of an app that is not placed here and has no handoff.
    mutating func removeUnplaced(_ context: AppContext) -> [MigratorAction] {
        let app = context.app
        restarts[app] = nil
        attempts[app] = nil
        updates.forget(app)
        exitedSince = exitedSince.filter { $0.key.app != app }
        // A slow Docker may complete a start after the container was set aside.
        if let stray = context.setAside.first(where: { $0.state == .running }) {
            return [.perform(.setAside(stray, stopping: context.placed == nil))]
        }
        if let kept = context.kept { return keep(kept, context) }
        let move = context.placed?.move
        let isComing = move?.to == context.here && move?.cause != .returning
        guard let first = context.containers.first else {
            unplacedSince[app] = nil
            if move == nil, let kept = keptCopy(context) { return [.sendReceipt(kept.appIncarnation, .kept)] }
            return isComing ? stopSetAside(context) ?? [] : []
        }
        if context.placed != nil { return [.perform(.setAside(first, stopping: isComing))] }
        let since = unplacedSince[app] ?? context.now
        unplacedSince[app] = since
        guard context.now >= since + Self.removalDelay else { return [] }
        let ids = context.containers.map(\.id).sorted()
        return [.perform(.remove(app: app, containers: ids, gracefully: true, volumes: false))]
    }

    /// The container of an app that has ended or is stopped stays, without those of its other versions.
    private mutating func keep(_ kept: KeptContainer, _ context: AppContext) -> [MigratorAction] {
        unplacedSince[kept.app] = nil
        if let alive = context.containers.first(where: \.isAlive) { return [.perform(.stop(alive))] }
        if let other = context.containers.first(where: { $0.incarnation != kept.incarnation }) {
            return [.perform(.setAside(other, stopping: true))]
        }
        let id = AppIncarnation(app: kept.app, incarnation: kept.incarnation)
        if kept.startsAtBoot == true, context.endedByBoot.contains(id) { return [.sendReceipt(id, .kept)] }
        return kept.isStopping ? [.sendReceipt(id, .completed, reason: "stopped")] : []
    }

    /// Pauses the app, as it is to go on at its former node.
    private func release(_ placed: PlacedApp, _ context: AppContext) -> [MigratorAction] {
        if let container = context.containers.first { return [.perform(.setAside(container, stopping: false))] }
        return [.sendReceipt(AppIncarnation(app: context.app, incarnation: placed.incarnation), .released)]
    }

    /// The copy that ran here while this device was silent, with its memory. One that a power cut has ended counts, too, if the app
    /// is copied so seldom that its files here may be much newer than those that it has gone on with.
    private func keptCopy(_ context: AppContext) -> AppContainer? {
        guard let former = context.placed?.former, former.node == context.here else { return nil }
        let isSeldomCopied = context.placed?.specification.protection.map { $0.interval > 60 } ?? false
        return context.setAside.first { container in
            container.incarnation == former.incarnation
                && (container.state == .paused
                    || isSeldomCopied && context.interrupted.contains(container.appIncarnation))
        }
    }

    private func start(_ placed: PlacedApp, _ context: AppContext) -> [MigratorAction] {
        if let kept = context.setAside.first(where: { $0.incarnation == placed.incarnation }) {
            return [.perform(.takeBack(kept))]
        }
        if let reason = context.startFailure {
            let id = AppIncarnation(app: context.app, incarnation: placed.incarnation)
            return [
                .sendReceipt(id, .failed, reason: reason, isLasting: placed.specification.cannotStart(because: reason))
            ]
        }
        guard context.mayStart(placed), placed.awaitsDependencies != true else { return [] }
        if let since = context.vanishedAt, context.now < since + AppConditions.replacementTime { return [] }
        if let stop = stopSetAside(context) { return stop }
        // The site forgets a copy here as soon as the app has gone on from it.
        if placed.copyNodes.contains(context.here) { return [.perform(.startFromCopy(placed))] }
        let peers = context.placement.nodes.filter { $0.id != context.here }
        // On a slow device no lease may last as long as the image takes, and fetching it needs none.
        if cancelledStarts[context.app] == placed.incarnation, !updates.hasImage(of: placed) {
            return [.perform(.fetchImage(placed, peers: peers))]
        }
        return [.perform(.start(placed, peers: peers))]
    }

    /// Stops a container that was set aside paused, because it holds ports that the app needs here again. Its files stay.
    private func stopSetAside(_ context: AppContext) -> [MigratorAction]? {
        let container = context.setAside.first { $0.state == .paused || $0.state == .running }
        return container.map { [.perform(.setAside($0, stopping: true))] }
    }

    private mutating func exited(_ container: AppContainer, _ code: Int, _ context: AppContext) -> [MigratorAction] {
        let isRestarted = context.isRestarted(container, exitCode: code)
        if isRestarted, hasAttempts(container, context) { return restart(container, context) }
        let id = container.appIncarnation
        let since = exitedSince[id] ?? context.now
        exitedSince[id] = since
        guard context.now >= since + Self.exitReportDelay else { return [] }
        let isStopped = context.disturbance == .stopped
        if code == 0, !isStopped { return [.sendReceipt(id, .completed)] }
        let policy = context.placed?.specification.restart.rawValue ?? ""
        let count = attempts[id.app]?.count ?? 0
        let why =
            isRestarted
            ? "its restart policy allows only \(count) restart\(count == 1 ? "" : "s")"
            : "its restart policy is \(policy)"
        var crash = container.crash(code)
        crash.count += UInt32(clamping: count)
        let ending =
            context.endedByBoot.contains(id)
            ? "its device was restarted"
            : isStopped ? "somebody else has stopped its container" : container.ending(code)
        let cause: Receipt.Cause? = context.endedByBoot.contains(id) || isStopped ? .stoppedFromOutside : nil
        let reason = "\(ending), and \(why)"
        return [.sendReceipt(id, .failed, reason: reason, isLasting: true, condition: crash, cause: cause)]
    }

    /// Whether the limits of its restarts let an app that has ended start again. A restart of the device is no fault of the app.
    private mutating func hasAttempts(_ container: AppContainer, _ context: AppContext) -> Bool {
        guard let limits = context.placed?.specification.options.restartLimits, limits.attempts > 0,
            let used = attempts[container.app], !context.interrupted.contains(container.appIncarnation)
        else { return true }
        let end = exitedSince[container.appIncarnation] ?? context.now
        // While it waits for a restart, it doesn't run.
        let hasRunLong =
            limits.window > 0 && end - used.last >= limits.window && restarts[container.app]?.lastStart != nil
        guard used.incarnation != container.incarnation || hasRunLong else { return used.count < limits.attempts }
        attempts[container.app] = nil
        return true
    }

    private mutating func restart(_ container: AppContainer, _ context: AppContext) -> [MigratorAction] {
        let hasEnded = container.state != .running && !context.interrupted.contains(container.appIncarnation)
        let delay = hasEnded ? context.placed?.specification.options.restartLimits?.delay ?? 0 : 0
        let (first, last) = delay > 0 ? (delay, delay) : Self.restartDelays
        var next = restarts[container.app] ?? Restart(at: context.now + first, delay: first)
        if let started = next.lastStart {
            let delay =
                context.now - started >= Self.stableTime ? first : RetryTime.delay(after: next.delay, last: last)
            next = Restart(at: context.now + delay, delay: delay)
        }
        let isDue = next.at <= context.now && context.mayRun(container.isolated)
        if isDue { next.lastStart = context.now }
        if isDue, hasEnded {
            let before = attempts[container.app].flatMap { $0.incarnation == container.incarnation ? $0.count : nil }
            attempts[container.app] = (container.incarnation, (before ?? 0) + 1, context.now)
        }
        restarts[container.app] = next
        return isDue ? [.perform(.restart(container))] : []
    }
}

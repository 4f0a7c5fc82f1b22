import Contracts

/// The source's steps of a handoff.
///
/// The app runs here again only if the target was never asked to restore it, or if a placement says that the app stays.
extension OutgoingHandoff: Handoff {
    /// Milliseconds that must be left of a move before its app is stopped for it.
    private static let minimumTime: Int64 = 2_000
    /// So often an app that has ended while it was frozen is started from its checkpoint. Then it is started without its memory.
    private static let resumeAttempts = 3

    init(_ placed: PlacedApp, _ order: MoveOrder, deadline: Int64, _ context: AppContext) {
        let container = context.containers.first
        self.init(
            app: context.app, incarnation: placed.incarnation, order: order, phase: .preparing,
            containerID: container?.id ?? "", deadline: deadline)
        isCold = placed.restarts(in: context.placement)
        networkOwner = placed.specification.networkOwner
        group = context.placement.group(of: order)
        statistics.startedAt = context.wallTime
        statistics.phaseStartedAt = context.now
        // It is recorded, because the chain may learn of it late: until then the move must not begin after all.
        if !canLeave(container, context) {
            (phase, reason) = (.refused, "the app isn't running at the move's source")
        } else if placed.specification.move == .never {
            (phase, reason) = (.refused, "its label poise.move says never")
        } else if context.now >= deadline {
            (phase, reason) = (.refused, "the source was too late to begin the move")
        }
    }

    /// A move by a restart needs only the files, so an app that keeps crashing can leave between two runs.
    func canLeave(_ container: AppContainer?, _ context: AppContext) -> Bool {
        guard case .exited = container?.state else { return container?.state == .running }
        return isCold && context.placed?.condition?.isCrash == true
    }

    mutating func next(_ context: AppContext, others: [Self]) -> [MigratorAction] {
        let move = context.move(of: id, to: order.to, with: group)
        follow(others, move, context)
        switch phase {
        case .preparing: return prepare(move, others, context)
        case .checkpointing:
            // Also if the chain has ended the move: Docker may be writing the checkpoint, and the app's state is unknown until then.
            return [.perform(.checkpoint(self))]
        case .refused:
            guard move == .pending, let placed = context.placed else { return [.endHandoff(.refused)] }
            return refusal + [.keepRunning(placed)]
        case .shipping, .restoring, .awaitingBlock, .resuming, .removing:
            if phase != .removing, move == .ended, !context.isPlacedHere(incarnation) {
                guard let placed = context.placed, mayGoOn(placed, context) else { return abandon(context) }
                if placed.specification.isolated == .freeze {
                    // It must not run beside another copy. So it stays frozen until the site has given it back.
                    let kept = AppIncarnation(app: app, incarnation: incarnation)
                    return placed.move == nil ? [.sendReceipt(kept, .kept)] : []
                }
            }
            follow(move, context)
            return proceed(others, context)
        }
    }

    /// Whether the app may go on here with its memory, though this device was silent and the site has taken the app from it.
    ///
    /// The container is resumed, and then kept like those that went on running. The target can't have the memory.
    private func mayGoOn(_ placed: PlacedApp, _ context: AppContext) -> Bool {
        placed.former == FormerCopy(node: context.here, incarnation: incarnation)
            && (!wasRestoreRequested || phase == .resuming)
    }

    /// If the target may have run the app, the frozen one here is out of date. It is ended, so that the site can't return to it.
    private func abandon(_ context: AppContext) -> [MigratorAction] {
        guard wasRestoreRequested, phase != .resuming, context.placed != nil,
            let container = context.container(incarnation), container.isAlive
        else { return [.endHandoff(.abandoned)] }
        return [.perform(.setAside(container, stopping: true))]
    }

    private var refusal: [MigratorAction] {
        guard failedApp == nil else { return [] }
        return [.sendReceipt(id, .refused, reason: reason, isLasting: isLasting == true, memoryLoss: memoryLoss)]
    }

    /// Gives the move up if another app of the group has.
    private mutating func follow(_ others: [Self], _ move: AppContext.MoveProgress, _ context: AppContext) {
        // Docker may be stopping a cold app, so that has to end first.
        guard group != nil, phase != .checkpointing || !isCold else { return }
        guard move == .pending else {
            // The checkpoint would wait for the others.
            if phase == .checkpointing { enter(.resuming, context) }
            return
        }
        guard [.preparing, .checkpointing, .shipping, .restoring].contains(phase),
            let failed = others.first(where: { [.resuming, .refused].contains($0.phase) && $0.failedApp == nil })
        else { return }
        failedApp = failed.app
        giveUp(Self.reason(failed.reason, of: failed.app), context)
    }

    private mutating func prepare(
        _ move: AppContext.MoveProgress, _ others: [Self], _ context: AppContext
    ) -> [MigratorAction] {
        guard move == .pending else { return [.endHandoff(.abandoned)] }
        let container = context.container(incarnation)
        if let container, container.state == .paused, !context.mayRun(container.isolated) {
            return refuse("the source lost its lease before the app was stopped", context)
        }
        // The update of a standby was interrupted.
        if let container, container.state == .paused { return [.perform(.unpause(container))] }
        guard canLeave(container, context) else { return refuse("the app ended before it was moved", context) }
        guard context.now < deadline else {
            return refuse("the target was not ready in time: \(context.retryReason ?? "no answer")", context)
        }
        if isPrepared == true {
            // They may need this app to end cleanly, and its clients need not wait for that.
            guard others.allSatisfy({ !$0.isCold || $0.phase == .shipping }) else { return [] }
            guard !context.awaitsOtherMoves || others.contains(where: { $0.phase != .preparing }) else { return [] }
            beginCheckpoint(context)
            return [.perform(.checkpoint(self))]
        }
        guard let peer = context.node(order.to) else { return [] }
        return [.perform(.prepare(self, peer: peer, remaining: deadline - context.now))]
    }

    private mutating func beginCheckpoint(_ context: AppContext) {
        enter(.checkpointing, context)
        statistics.checkpointStartedAt = context.now
    }

    /// Changes the phase if the chain has decided about the move, or if its time is over.
    private mutating func follow(_ move: AppContext.MoveProgress, _ context: AppContext) {
        switch (move, phase) {
        case (_, .removing): break
        case (.confirmed, _): enter(.removing, context)
        case (.ended, _): if phase != .resuming { enter(.resuming, context) }
        case (.pending, .shipping) where context.now >= deadline:
            giveUp("the target could not be reached in time: \(context.retryReason ?? "no answer")", context)
        case (.pending, .restoring) where context.now >= deadline && wasRestoreRequested:
            enter(.awaitingBlock, context)
        case (.pending, .restoring) where context.now >= deadline:
            giveUp("sending the app took too long", context)
        case (.pending, _): break
        }
    }

    private mutating func proceed(_ others: [Self], _ context: AppContext) -> [MigratorAction] {
        switch phase {
        case .shipping:
            guard let peer = context.node(order.to) else { return [] }
            return [.perform(.ship(self, peer: peer, remaining: deadline - context.now))]
        case .restoring:
            guard let peer = context.node(order.to) else { return [] }
            wasRestoreRequested = true
            return [.perform(.requestRestore(self, peer: peer, remaining: deadline - context.now))]
        case .resuming:
            // An app that must not run without a lease stays frozen.
            guard context.mayRun(context.placed?.specification.isolated ?? .run) else { return [] }
            // It can't go on before the app whose network it uses.
            guard !others.contains(where: { $0.app == networkOwner && $0.phase.isOpen }) else { return [] }
            // A checkpoint doesn't fit files that other apps may have changed meanwhile.
            let hasCheckpoint = group == nil || context.container(incarnation)?.isAlive == true
            let hasMemory = !isCold && hasCheckpoint && failedResumes < Self.resumeAttempts
            // Before the start, so that a crash can't hide it.
            if !hasMemory, context.container(incarnation)?.isAlive == false {
                memoryLoss = memoryLoss ?? "it was stopped for a move, which failed"
            }
            return [.perform(.resume(self, fromCheckpoint: hasMemory))]
        case .removing:
            return [.perform(.remove(app: app, containers: [containerID], gracefully: false, volumes: true))]
        case .preparing, .checkpointing, .awaitingBlock, .refused: return []
        }
    }

    func concerns(_ operation: MigratorOperation) -> Bool {
        switch operation {
        case .prepare(let handoff, _, _), .checkpoint(let handoff), .ship(let handoff, _, _),
            .requestRestore(let handoff, _, _), .resume(let handoff, _):
            handoff.id == id
        case .remove(_, let containers, _, _): phase == .removing && containers == [containerID]
        default: false
        }
    }

    /// Handles the end of an operation, unless it has to be tried again.
    mutating func finish(
        _ operation: MigratorOperation, _ outcome: OperationOutcome, _ context: AppContext
    ) -> [MigratorAction] {
        switch (operation, outcome) {
        case (.prepare, .done(let result)):
            statistics.imageBytes += result.imageBytes
            statistics.copiedBytes += result.copiedBytes
            if deadline - context.now < Self.minimumTime {
                return refuse(
                    "copying the app while it ran took too long: not enough time is left before the move's deadline",
                    context)
            }
            if let reason = result.memoryLoss { (isCold, restartReason) = (true, reason) }
            if group != nil && isCold || group == nil && !context.awaitsOtherMoves {
                beginCheckpoint(context)
            } else {
                isPrepared = true
            }
        case (.checkpoint, .done(let result)):
            statistics.checkpointStartedAt = result.pause.map { context.now - $0 } ?? statistics.checkpointStartedAt
            enter(.shipping, context)
        case (.checkpoint, .lost(let reason)): return checkpointLost(reason, context)
        case (.prepare, .refused(let reason)), (.checkpoint, .refused(let reason)): return refuse(reason, context)
        case (.prepare, .unmovable(let reason)), (.checkpoint, .unmovable(let reason)):
            isLasting = true
            return refuse(reason, context)
        case (.ship, .done(let result)):
            parts = result.parts
            statistics.record(parts)
            enter(.restoring, context)
        case (.ship, .refused(let reason)): giveUp(reason, context)
        case (.requestRestore, .done(let result)):
            (isRestored, statistics.steps) = (true, result.steps.isEmpty ? nil : result.steps)
            recordDowntime(context.now)
            enter(.awaitingBlock, context)
        case (.requestRestore, .refused(let reason)), (.requestRestore, .unmovable(let reason)):
            // The target has recorded that it will never restore this app.
            self.reason = reason
            isAppSuspected = outcome == .unmovable(reason)
            isLasting = isAppSuspected == true && hasFailedElsewhere(context)
            enter(.resuming, context)
        case (.requestRestore, .incomplete): enter(.shipping, context)
        case (.resume, .done):
            recordDowntime(context.now)
            if memoryLoss != nil { reason += "; its memory is lost: the app was started again" }
            enter(.refused, context)
        case (.resume, .lost(let reason)):
            memoryLoss = reason
            failedResumes = Self.resumeAttempts
        case (.resume, .refused(let reason)):
            failedResumes += 1
            if failedResumes == Self.resumeAttempts, !isCold { memoryLoss = "it ended during a move, and \(reason)" }
            return [.retry(after: RetryTime.resume, reason: reason)]
        case (.remove, .done): return [.endHandoff(.done)]
        case (.remove, .refused(let reason)): return [.retry(after: RetryTime.last, reason: reason)]
        default: break
        }
        return []
    }

    /// Whether this container could not be restored on another device either, or there is no other one. One target
    /// can't tell a fault of the app from a difference in its own kernel, CRIU or Docker.
    private func hasFailedElsewhere(_ context: AppContext) -> Bool {
        let others = context.placement.nodes.filter {
            $0.id != context.here && $0.id != order.to && $0.migratorKey != .zero
        }
        return others.isEmpty
            || context.history.contains {
                $0.app == app && $0.incarnation > incarnation && $0.to != order.to && $0.isAppSuspected == true
            }
    }

    /// The app ended and left no checkpoint. It is started without its memory, unless it had completed its work.
    private mutating func checkpointLost(_ reason: String, _ context: AppContext) -> [MigratorAction] {
        // How it ended is not known: the next try finds it as it is.
        guard !context.isOutdated else { return [] }
        if let container = context.container(incarnation), container.state == .exited(0), context.placed != nil,
            !context.isRestarted(container, exitCode: 0)
        {
            return refuse("the app ended before it was moved", context)
        }
        self.reason = reason
        enter(.resuming, context)
        memoryLoss = reason
        failedResumes = Self.resumeAttempts
        return []
    }

    /// The source may end the handoff by itself only if it never requested the restore: then the app can't run at the target.
    private mutating func giveUp(_ reason: String, _ context: AppContext) {
        self.reason = reason
        enter(wasRestoreRequested ? .awaitingBlock : phase == .preparing ? .refused : .resuming, context)
    }

    private mutating func refuse(_ reason: String, _ context: AppContext) -> [MigratorAction] {
        self.reason = reason
        enter(.refused, context)
        return refusal
    }

    private mutating func enter(_ phase: Phase, _ context: AppContext) {
        statistics.endPhase(self.phase.rawValue, context.now)
        self.phase = phase
        failedResumes = 0
    }

    private mutating func recordDowntime(_ now: Int64) {
        statistics.downtime = statistics.checkpointStartedAt.map { now - $0 } ?? statistics.downtime
    }
}

import Contracts
import Machine

/// Carries out what the parts of the machine have decided, and handles the end of each operation.
extension MigratorMachine {
    mutating func perform(_ operation: MigratorOperation) {
        if case .unpause(let container) = operation, !mayResume(container) { return }
        if case .setAside(let container, stopping: false) = operation { journal.recordCompletion(container) }
        if let loss = unplannedLoss(by: operation) {
            journal.setMemoryLoss(of: loss.id, loss.reason)
            losses.reset(loss.id)
        }
        if case .start = operation { journal.own?[operation.app]?.id = nil }
        if operation.restartsFollowers {
            for user in containers.all
            where user.isAlive && !user.isSetAside && placedApps[user.app]?.specification.networkOwner == operation.app
            {
                journal.setMemoryLoss(
                    of: user.appIncarnation, "it was started again with \(operation.app), whose network it uses")
            }
        }
        effects.append(operations.start(operation, now))
    }

    mutating func run(_ actions: [MigratorAction], _ context: AppContext, after done: MigratorOperation? = nil) {
        for action in actions {
            switch action {
            case .perform(let operation): perform(operation)
            case .sendReceipt(
                let id, let outcome, let reason, let transfer, let pause, let isLasting, let memoryLoss, let condition,
                let cause):
                // A stop that was ordered while the device was off lasts until the next boot.
                if outcome == .completed, context.kept != nil { journal.endedByBoot?.removeAll { $0 == id } }
                if var receipt = receipts.receipt(id, outcome, reason, transfer, now) {
                    receipt.pause = pause
                    receipt.cause = reason == SynchronousStandby.outdated ? .outdatedStandby : cause
                    receipt.condition = outcome == .running ? conditions.condition(context) : condition
                    receipt.isLasting = isLasting ? true : nil
                    receipt.hasRun = condition != nil || outcome == .failed && context.hasTriedUpdate ? true : nil
                    let loss = memoryLoss ?? (outcome == .running ? journal.memoryLoss(of: id) : nil)
                    receipt.memoryLoss = loss.map(ReceiptOutbox.bounded)
                    effects.append(.sendReceipt(receipt))
                }
            case .replyToSource(let reply):
                let id = journal.incoming.first { $0.id.app == context.app }?.id
                if let id { effects += requests.replyToRestore(id, reply) }
            case .retry(let delay, let reason): if let done { operations.retry(after: delay, reason, done, now) }
            case .keepRunning(let placed): run(localApps.keepRunning(placed, context), context)
            case .startMove(let placed, let order): startMove(placed, order, context)
            case .endHandoff(let outcome): endHandoff(context, outcome)
            }
        }
    }

    private mutating func startMove(_ placed: PlacedApp, _ order: MoveOrder, _ context: AppContext) {
        // The order may have ended a copy of the app, which had paused it.
        guard context.hasLease, context.containers.first?.state != .paused else {
            return run(localApps.keepRunning(placed, context), context)
        }
        guard let deadline = context.moveDeadline?.safeUntil else { return }
        let handoff = OutgoingHandoff(placed, order, deadline: deadline, context)
        let isFull = journal.outgoing.count(where: \.blocksOtherMoves) >= Self.moveLimit
        if handoff.blocksOtherMoves, isFull { return }
        journal.outgoing.append(handoff)
        advance(\.outgoing, journal.outgoing.count - 1, context)
    }

    private mutating func endHandoff(_ context: AppContext, _ outcome: MoveRecord.Outcome) {
        if let index = journal.outgoing.firstIndex(where: { $0.app == context.app }) {
            if outcome != .done { noteFailure(of: journal.outgoing[index]) }
            remember(MoveRecord(journal.outgoing.remove(at: index), here: context.here, outcome), context)
        } else if let index = journal.incoming.firstIndex(where: { $0.id.app == context.app }) {
            let handoff = journal.incoming.remove(at: index)
            if !handoff.isDiscarded, context.placed?.specification.hasVolumes == true {
                journal.recordReplacedVolumes(handoff.id, now)
            }
            if let loss = handoff.memoryLoss, outcome == .done { journal.setMemoryLoss(of: handoff.id, loss) }
            let detail = "a committed block has already ended the move to \(handoff.id)"
            effects += requests.replyToRestore(handoff.id, .problem(Problem(409, "undecided", detail)))
            remember(MoveRecord(handoff, here: context.here, outcome), context)
        }
        containers.requestListing()
    }

    private mutating func remember(_ move: MoveRecord, _ context: AppContext) {
        var move = move
        move.names = [move.from, move.to].map { context.node($0)?.name ?? $0.short }
        journal.remember(move, now, wallTime)
    }

    mutating func finish(
        _ finished: OperationSchedule.Running, _ outcome: OperationOutcome, _ found: [AppContainer]?
    ) {
        let operation = finished.operation
        let app = operation.app
        containers.update(app, found)
        // A copy that failed is made later. It keeps nothing else from being done.
        if case .copy(let placed, _, let peer) = operation {
            let obstacle = copies.end(placed, peer, outcome, now).obstacleToRounds
            guard case .done = outcome, placed.rest == nil, let current = placedApps[app],
                let receipt = SynchronousApps.receipt(afterSnapshotOf: current, obstacle: obstacle)
            else { return }
            return effects.append(.sendReceipt(receipt))
        }
        operations.noteEnd(of: finished, outcome, journal.moveDeadlines, now)
        if let reason = outcome.retryReason, !finished.isCancelled {
            // An app runs between two attempts at its checkpoint, so it gets its packets.
            progress.freezing = progress.freezing.filter { $0.app != app }
            // A container that the chain hasn't confirmed must not run on because something is to be tried again.
            let deadline = journal.incoming.first { $0.id.app == app }?.confirmationDeadline ?? .max
            let latest = max(deadline, now + RetryTime.first)
            return operations.retry(reason, operation, now, noLaterThan: latest)
        }
        operations.clearRetry(app)
        if outcome.retryReason == nil { conclude(operation, outcome) }
    }

    private mutating func conclude(_ operation: MigratorOperation, _ outcome: OperationOutcome) {
        if let placement {
            let context = context(operation.app, placement)
            if let index = journal.outgoing.firstIndex(where: { $0.concerns(operation) }) {
                return run(journal.outgoing[index].finish(operation, outcome, context), context, after: operation)
            }
            if let index = journal.incoming.firstIndex(where: { $0.concerns(operation) }) {
                return run(journal.incoming[index].finish(operation, outcome, context), context, after: operation)
            }
        }
        switch (operation, outcome) {
        case (.fetchImage(let placed, _), .done(let result)):
            localApps.updates.imageFetched(for: placed, fitsBeside: result.fitsBeside)
        case (.findWrites(let placed), .done(let result)):
            localApps.updates.noteWrites(of: placed, exist: result.hasWrites)
        case (.takeBack(let container), .done):
            // It was stopped, for example for a new version that could not be started, and didn't end by itself.
            if case .exited = container.state, journal.completed?.contains(container.appIncarnation) != true {
                journal.interrupted.append(container.appIncarnation)
                journal.endedByBoot?.removeAll { $0 == container.appIncarnation }
            }
        case (.restart(let container), .done):
            // Not before: a busy Docker must not turn a power cut into a failure of the app.
            journal.interrupted.removeAll { $0 == container.appIncarnation }
            journal.endedByBoot?.removeAll { $0 == container.appIncarnation }
            // The chain remembers the processor features of the device that an app was started on.
            let isOrdered = noteStart(of: container.app)
            if isOrdered { receipts.forget(container.appIncarnation) }
            if let placement, !isOrdered, !conditions.isCrashLoop(container.app) {
                run([.sendReceipt(container.appIncarnation, .running)], context(container.app, placement))
            }
        case (.start, .done):
            localApps.cancelledStarts[operation.app] = nil
            _ = noteStart(of: operation.app)
        case (.restart(let container), .refused(let reason)) where placedApps[container.app]?.startOrder != nil:
            journal.failures.append(
                StartFailure(app: container.app, incarnation: container.incarnation, reason: reason))
        case (.removeReplacedVolumes(let id), .done): journal.replacedVolumes.removeAll { $0.id == id }
        case (.startFromCopy(let placed), .done) where placed.specification.hasVolumes:
            journal.recordReplacedVolumes(AppIncarnation(app: operation.app, incarnation: placed.incarnation), now)
        case (.start(let placed, _), .refused(let reason)) where !placed.running,
            (.fetchImage(let placed, _), .refused(let reason)), (.startNewVersion(let placed), .refused(let reason)),
            (.startFromCopy(let placed), .refused(let reason)):
            journal.failures.append(StartFailure(app: operation.app, incarnation: placed.incarnation, reason: reason))
        case (_, .refused(let reason)): operations.retry(after: RetryTime.last, reason, operation, now)
        default: break
        }
    }
}

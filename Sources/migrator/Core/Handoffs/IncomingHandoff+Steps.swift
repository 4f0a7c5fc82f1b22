import Contracts

/// The target's steps of a handoff.
///
/// The app is restored only if this device's own placement shows the move. It is paused if the chain does not confirm the move
/// before the source may get the app back.
extension IncomingHandoff: Handoff {
    /// So often the received parts may differ from the sent ones before the target refuses the move.
    private static let mismatchLimit = 3
    public static let lateRestore = "the restore was not done in time"
    static let tornFiles = "the target restarted before the app's files were on its disk"

    /// Nil if the app doesn't move.
    init?(from source: NodeID, confirmationDeadline: Int64, _ context: AppContext) {
        guard let placed = context.placed, let order = placed.move else { return nil }
        self.init(
            id: AppIncarnation(app: context.app, incarnation: order.incarnation), from: source, order: order,
            phase: .receiving, confirmationDeadline: confirmationDeadline)
        isCold = placed.restarts(in: context.placement)
        wasCrashing = isCold && placed.condition?.isCrash == true ? true : nil
        group = context.placement.group(of: order)
        networkOwner = placed.specification.networkOwner
        statistics.startedAt = context.wallTime
        statistics.phaseStartedAt = context.now
    }

    mutating func next(_ context: AppContext, others: [Self]) -> [MigratorAction] {
        switch (phase, context.move(of: id, to: context.here, with: group)) {
        case (.restored, .confirmed):
            // Meanwhile the chain may have given the app to another device.
            guard context.isPlacedHere(id.incarnation), let container = context.container(id.incarnation),
                container.state == .paused
            else { return [.endHandoff(.done)] }
            return [.perform(.unpause(container))]
        case (.restored, .ended) where context.placed?.node == .zero:
            // No other device may have this memory any more, so the container is set aside and not removed.
            return [.endHandoff(.abandoned)]
        case (_, .ended) where isOnDisk && !isDiscarded && !context.placement.showsFailure(of: group ?? [id]):
            // The app may have arrived in a block that this device has missed. Then the source has deleted its files.
            return [.endHandoff(.abandoned)]
        case (.restored, .pending) where group != nil: return awaitConfirmation(with: others)
        case (.restored, .pending): return awaitConfirmation(context)
        case (.refused, .pending):
            return isDiscarded || isOnDisk ? refusalReceipt : discard
        case (.receiving, .pending):
            return isLate(context) ? refuse("the source did not deliver in time", context) : []
        case (.restoring, .pending) where isLate(context) && group != nil:
            // Only their gate tells whether they have run. A late restore starts nothing, and only finds that out.
            return [.perform(.restore(self))]
        case (.restoring, .pending) where isLate(context) && context.container(id.incarnation)?.isAlive == true:
            // migrator has missed the end of the restore. Clients may have written to the app since.
            return finish(.restore(self), .done(OperationResult(parts: digests)), context) + awaitConfirmation(context)
        case (.restoring, .pending):
            if isLate(context) { return refuse(Self.lateRestore, context) }
            return context.mayRun(context.placed?.specification.isolated ?? .run) ? [.perform(.restore(self))] : []
        case (.refused, .confirmed):
            // The site has learned that the app ran here before it ended. It is started again with its files.
            if isOnDisk, !isDiscarded { return [.endHandoff(.done)] }
            // A block holds the receipt of a container that is gone: the app is started without its memory.
            return isDiscarded ? [.endHandoff(.abandoned)] : discard
        case (.receiving, .confirmed), (.restoring, .confirmed): return [.endHandoff(.abandoned)]
        case (_, .ended): return isDiscarded ? [.endHandoff(phase == .refused ? .refused : .abandoned)] : discard
        }
    }

    private var discard: [MigratorAction] { [.perform(.discard(id))] }
    private var refusalReceipt: [MigratorAction] {
        failedApp == nil ? [.sendReceipt(id, .refused, reason: reason)] : []
    }
    private var runningReceipt: MigratorAction {
        .sendReceipt(id, .running, transfer: statistics.received, pause: statistics.pause, memoryLoss: memoryLoss)
    }
    private func isLate(_ context: AppContext) -> Bool { context.now >= confirmationDeadline }

    /// Whether this is the handoff's container, and it runs though the chain has not confirmed the move in time.
    func mustPause(_ container: AppContainer, _ now: Int64) -> Bool {
        id == container.appIncarnation && now >= confirmationDeadline
            && (phase == .restoring || phase == .restored || phase == .refused && isOnDisk)
    }

    private mutating func awaitConfirmation(_ context: AppContext) -> [MigratorAction] {
        guard let container = context.container(id.incarnation) else {
            return refuse("the restored container vanished before the cluster had confirmed the move", context)
        }
        switch container.state {
        case _ where !isOnDisk: return [.perform(.writeToDisk(id))]
        case .exited where wasCrashing == true: return [runningReceipt]
        case .exited(let code) where code != 0 || context.isRestarted(container, exitCode: code):
            return refuse("it exited with code \(code) before the cluster had confirmed the move", context)
        case .created: return refuse("the restored container is no longer running", context)
        // Also of an app that is completed: if the site learned that first, the move would end, and the app's results would be removed.
        case .running, .paused, .exited: return [runningReceipt]
        }
    }

    /// An app that ends now doesn't send its group back: the others have served clients, and those changes would be lost. It is started
    /// again here when the chain has confirmed the move.
    private func awaitConfirmation(with others: [Self]) -> [MigratorAction] {
        guard isOnDisk else { return [.perform(.writeToDisk(id))] }
        // The first receipt ends the move, and the site must not take it for one without a loss.
        return memoryLoss == nil && others.contains { $0.memoryLoss != nil } ? [] : [runningReceipt]
    }

    private mutating func refuse(_ reason: String, _ context: AppContext) -> [MigratorAction] {
        self.reason = reason
        wasRestored = phase == .restored
        enter(.refused, context.now)
        // The site may know already that the app runs here, and then the source removes its files. So those here stay until a block decides.
        return isOnDisk ? refusalReceipt : discard
    }

    /// A power cut may have torn the files that were not on the disk yet. So the source must keep its own.
    mutating func noteBoot() {
        guard phase == .restored, !isOnDisk else { return }
        phase = .refused
        wasRestored = true
        reason = Self.tornFiles
    }

    /// A group is discarded in one operation, which ``next(_:others:)`` asks for: its data can go only after its last container.
    private mutating func refuseRestore(_ reason: String, _ context: AppContext) -> [MigratorAction] {
        let actions = refuse(reason, context)
        return group == nil ? actions : []
    }

    private mutating func enter(_ phase: Phase, _ now: Int64) {
        statistics.endPhase(self.phase.rawValue, now)
        self.phase = phase
    }

    func concerns(_ operation: MigratorOperation) -> Bool {
        switch operation {
        case .restore(let handoff): handoff.id == id
        case .discard(let id), .writeToDisk(let id): id == self.id
        default: false
        }
    }

    /// Handles the end of an operation, unless it has to be tried again.
    mutating func finish(
        _ operation: MigratorOperation, _ outcome: OperationOutcome, _ context: AppContext
    ) -> [MigratorAction] {
        switch (operation, outcome) {
        case (.restore, .done(let result)):
            statistics.record(result.parts)
            statistics.received = result.received
            memoryLoss = result.memoryLoss
            statistics.pause = statistics.pausedBefore.map { $0 + max(0, context.now - statistics.phaseStartedAt) }
            enter(.restored, context.now)
            return [.replyToSource(.running)]
        case (.restore, .incomplete(let reason)):
            mismatches += 1
            guard mismatches < Self.mismatchLimit else { return refuseRestore(reason, context) }
            enter(.receiving, context.now)
            return [.replyToSource(.problem(Problem(422, "digest-mismatch", reason)))]
        case (.restore, .refused(let reason)), (.restore, .lost(let reason)): return refuseRestore(reason, context)
        case (.restore, .unmovable(let reason)):
            isLasting = true
            return refuseRestore(reason, context)
        case (.writeToDisk, .done): isOnDisk = true
        case (.discard, .done):
            isDiscarded = true
            return phase == .refused ? [.replyToSource(refusal)] : []
        case (.discard, .refused(let reason)):
            return [.retry(after: RetryTime.last, reason: reason)]
        default: break
        }
        return []
    }

    /// The source asks for the restore.
    ///
    /// - Parameter remaining: milliseconds of the move that are left at the source. It may have learned of more time later or earlier than this
    ///   device: the shorter one is safe.
    /// - Returns: the reply; nil if the source has to wait for it.
    mutating func requestRestore(
        _ parts: [PartDigest], _ remaining: Int64, paused: Int64?, _ now: Int64
    ) -> HandoffReply? {
        switch phase {
        case .receiving:
            digests = parts
            statistics.pausedBefore = paused
            confirmationDeadline = now + min(confirmationDeadline - now, max(0, remaining))
            enter(.restoring, now)
            return nil
        case .restoring: return nil
        case .restored: return .running
        case .refused: return isDiscarded || isOnDisk ? refusal : nil
        }
    }

    /// The reply to the source: whether it may resume the app at once.
    ///
    /// - Precondition: everything received is discarded, or the reply leaves the decision to the site. No container of the app may be left here
    ///   that could run, not even one of a restore whose end isn't known.
    var refusal: HandoffReply {
        wasRestored
            ? .problem(Problem(409, "undecided", "\(reason); only the cluster can say which device has the app"))
            : .problem(Problem(409, isLasting == true ? OperationOutcome.unmovableCode : "refused", reason))
    }
}

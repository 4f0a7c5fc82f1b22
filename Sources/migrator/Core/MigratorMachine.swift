import Contracts
import Machine

/// Brings this device's containers to what the newest placement says, and moves running apps away and in.
///
/// After each event it compares the placement, the journal and the containers of every app, and starts the next operation that is
/// missing. Operations can be repeated, so a crash loses nothing but whether the last one was done.
///
/// Two rules keep an app from running twice: a source resumes an app only if it never requested the restore or if a placement says
/// that the app stays; a target pauses an app that the chain has not confirmed before the chain may give it back to its source.
public struct MigratorMachine: StateMachine {
    public internal(set) var journal: Journal
    public private(set) var placement: Placement?
    /// As planner has sent it.
    private var received: Placement?
    /// The placement's apps by name.
    private(set) var placedApps: [String: PlacedApp] = [:]
    /// Height of the last placement, if it was older than one acted upon before.
    public private(set) var staleHeight: UInt64?
    private(set) var lease = Lease()
    /// The newest placement, as long as a lost journal keeps it from being acted upon.
    var unproven: Placement?
    var containers = ContainerInventory()
    var operations = OperationSchedule()
    var localApps = LocalApps()
    var receipts = ReceiptOutbox()
    var requests = HandoffRequests()
    var copies = StandbySchedule()
    private var synchronous = SynchronousApps()
    var losses = LossReports()
    var conditions = AppConditions()
    public private(set) var network: SiteNetwork?
    var progress = SiteNetwork.MoveProgress()
    private var mentions: [String: Set<String>] = [:]
    /// See ``addressesOfReplacedApps``, as the network has them.
    private var silenced: [IPv4Address] = []
    private var formerRoutes = SiteNetwork.FormerRoutes()
    var pauses: Pauses
    /// Oldest first.
    var snapshots: [SnapshotSteps] = []
    /// The journal as the next migrator would find it, and as it is on the disk if this one has written it.
    private var stored: Journal
    private var lasting: Journal?

    private(set) var now: Int64 = 0
    private(set) var wallTime: Int64 = 0
    private var timer: Int64?
    var effects: [MigratorEffect] = []

    public init(journal: Journal) {
        self.journal = journal
        stored = journal
        pauses = Pauses(journal)
    }

    public mutating func step(_ event: MigratorEvent) -> [MigratorEffect] {
        now = event.now
        wallTime = event.wallTime
        effects = []
        let before = (journal: journal, progress: progress, mentions: mentions, groups: synchronous.groups)
        handle(event.kind)
        if journal.isUnfenced == true, lease.isValid(at: now) { setUnfenced(false) }
        rebuildJournal()
        journal.countAges(now)
        advanceSnapshots()
        if containers.isKnown {
            if let placement { reconcile(placement) } else { pauseWithoutPlacement() }
        }
        reportStandbys()
        let isRouteOver = formerRoutes.wakeTime.map { $0 <= now } == true
        let hasChanged =
            (journal, progress, mentions) != (before.journal, before.progress, before.mentions)
            || silenced != addressesOfReplacedApps
        let networkChange = hasChanged || network == nil || isRouteOver ? configureNetwork() : nil
        if let listing = containers.startListing(now) { effects.append(.listContainers(listing)) }
        setTimer()
        // The journal is stored before anything that depends on it is done.
        if journal != stored, !mayPersistLater {
            let new = journal.lasting
            effects.insert(.persist(journal, lasting: new == lasting ? nil : new), at: 0)
            (stored, lasting) = (journal, new)
        }
        // Routes and held packets follow from the placement alone, and the clients of an app that moves wait for them.
        let replication: [MigratorEffect] = synchronous.groups == before.groups ? [] : [.replicate(synchronous.groups)]
        return (networkChange.map { [$0] } ?? []) + replication + effects
    }

    /// Paused apps don't wait for the disk only because a placement has arrived that nothing is done about.
    private var mayPersistLater: Bool {
        guard snapshots.contains(where: \.isInPause) else { return false }
        var rest = journal
        rest.height = stored.height
        return rest == stored && !effects.contains(where: \.beginsOperation)
    }

    private mutating func handle(_ kind: MigratorEvent.Kind) {
        switch kind {
        case .started(let boot):
            lease.start(at: now)
            containers.requestListing()
            if journal.boot != boot { journal.start(boot, now) }
        case .placement(let new):
            guard new.height >= journal.height else {
                staleHeight = new.height
                return
            }
            staleHeight = nil
            lease.renew(placementHeight: new.height)
            if journal.isLost { unproven = new } else { apply(new) }
        case .mentions(let new): mentions = new
        case .blockCommitted(let commit): lease.receive(commit, placementHeight: (placement ?? unproven)?.height)
        case .containersListed(let number, let found):
            let busy = Set(operations.running.keys).subtracting(operations.changingApps)
            guard containers.update(number, found, busy: busy.union(pauses.appsOfSnapshots), now: now) else { return }
            journal.record(found ?? [], now, outdated: containers.outdated)
        case .containersChanged: containers.requestListing()
        case .containerStopped(let id):
            for (app, own) in journal.own ?? [:] where own.id == id { conditions.somebodyStopped(app) }
            containers.requestListing()
        case .operationFinished(let id, let outcome, let found, let cause):
            for part in operations.finish(id) {
                let app = part.operation.app
                finish(part, self.outcome(for: app, outcome, cause: cause), found?.filter { $0.app == app })
            }
        case .handoffOffered(let request, let offer): requests.add(request, offer, now)
        case .restoreRequested(
            let request, let id, let from, let parts, let remaining, let waits, let paused, var others):
            others[id.app] = parts
            requestRestore(request, id, from, others, remaining, waits: waits, paused: paused)
        case .freezing(let id): progress.freezing.insert(id)
        case .restoreAccepted(let id): progress.accepted.insert(id)
        case .copyMeasured(let app, let cost): copies.record(cost, of: app)
        case .memoryLost(let id, let reason): journal.setMemoryLoss(of: id, reason)
        case .snapshot(let id, let event): handle(event, of: id)
        case .rounds(let app, let session, let status): synchronous.record(status, of: app, session: session)
        case .unfence: setUnfenced(true)
        case .timer: timer = nil
        }
    }

    private mutating func setUnfenced(_ isUnfenced: Bool) {
        journal.isUnfenced = isUnfenced ? true : nil
        if let received { follow(received) }
    }

    mutating func apply(_ new: Placement) {
        received = new
        journal.apply(new, now)
        follow(new)
    }

    private mutating func follow(_ received: Placement) {
        let new = received.withDefaults(isUnfenced: journal.isUnfenced == true)
        placement = new
        placedApps = Dictionary(new.apps.map { ($0.specification.name, $0) }, uniquingKeysWith: { first, _ in first })
        receipts.prune(new)
        copies.update(new, now)
        synchronous.update(new, now)
    }

    /// - Returns: nil if the network stays as it is.
    private mutating func configureNetwork() -> MigratorEffect? {
        guard let placement else { return nil }
        progress.prune(journal.outgoing)
        formerRoutes.update(network?.routes ?? [], placement, now)
        var new = SiteNetwork(placement, journal, progress, mentions: mentions)
        new.formerRoutes = formerRoutes.routes
        silenced = addressesOfReplacedApps
        new.heldAddresses = Set(new.heldAddresses + silenced).sorted()
        guard new != network else { return nil }
        // The shell writes the names into the containers that are listed.
        if new.names != network?.names { containers.requestListing() }
        network = new
        return .configureNetwork(new)
    }

    private mutating func setTimer() {
        var times = operations.wakeTimes + receipts.wakeTimes + requests.wakeTimes + localApps.wakeTimes
        times += copies.wakeTimes + losses.wakeTimes + conditions.wakeTimes
        times += snapshotWakeTimes + synchronous.wakeTimes
        if let next = pauses.rollbackDeadline { times.append(next) }
        times += journal.outgoing.compactMap { operations.extensionTime($0, journal.moveDeadlines) }
        times += journal.incoming.filter { $0.phase != .refused }.map(\.confirmationDeadline)
        times += journal.outgoing.filter(\.phase.isOpen).map(\.deadline)
        times += journal.outgoing.filter { $0.phase == .preparing && $0.isPrepared == true }.map(\.endOfWaiting)
        if containers.all.contains(where: { $0.isolated == .freeze && $0.state == .running }) {
            times.append(lease.pauseAt)
        }
        if let next = containers.wakeTime { times.append(next) }
        if let next = formerRoutes.wakeTime { times.append(next) }
        if let next = journal.nextAgeCount { times.append(next) }
        guard let next = times.filter({ $0 > now }).min(), next != timer else { return }
        timer = next
        effects.append(.setTimer(at: next))
    }

    /// Whether an app waits for a default standby, and no quorum ends that.
    public func waitsForQuorum(at now: Int64) -> Bool {
        synchronous.stalledApps(at: now).contains { placedApps[$0]?.defaultProtection != nil }
    }

    /// By app: why an operation is tried again.
    public var retryReasons: [String: String] { operations.retryReasons(now) }

    /// By app: why it was not copied to another device the last time.
    public var copyFailures: [String: String] { copies.failures }

    /// Moves that this device has a part in: those under way first, then the ended ones, newest first.
    public var moves: [MoveRecord] {
        guard let here = placement?.here else { return journal.history.reversed() }
        let open =
            journal.outgoing.map { MoveRecord($0, here: here, .inProgress) }
            + journal.incoming.map { MoveRecord($0, here: here, .inProgress) }
        return open.sorted { ($0.app, $0.incarnation) < ($1.app, $1.incarnation) } + journal.history.reversed()
    }
}

// MARK: - Apps

extension MigratorMachine {
    /// Containers that must stop come first: nothing starts, resumes or moves here before they are paused.
    private mutating func reconcile(_ placement: Placement) {
        observeApps(placement)
        let apps = Set(placedApps.keys).union(containers.apps).union(journal.handoffApps)
            .union(journal.replacedVolumes.map(\.id.app)).union((placement.resting ?? []).map(\.specification.name))
            .sorted()
        let urgent = Set(apps.filter { mustStop(context($0, placement)) })
        for app in apps where urgent.contains(app) {
            reconcile(context(app, placement))
            // If the first step has ended a handoff, the container is not stopped yet.
            if !operations.isBusy(app), mustStop(context(app, placement)) { reconcile(context(app, placement)) }
        }
        let isHeld = urgent.contains { operations.running[$0]?.operation.isBrief ?? false }
        for app in apps where !urgent.contains(app) {
            if isHeld { cancelIfObsolete(context(app, placement)) } else { reconcile(context(app, placement)) }
        }
        for handoff in journal.outgoing where handoff.deadline > now {
            guard let due = operations.extensionTime(handoff, journal.moveDeadlines), due <= now else { continue }
            run([.sendReceipt(handoff.id, .copying)], context(handoff.app, placement))
        }
        report(placement)
        reportUndoneMoves(placement)
        replyToOffers(placement)
    }

    /// Tells the chain of late copies and lost memory, also while an operation of the app is running.
    private mutating func report(_ placement: Placement) {
        for placed in placement.appsWithResting where placed.node == placement.here && !placed.copyTargets.isEmpty {
            let receipt = copies.report(context(placed.specification.name, placement))
            if let receipt { effects.append(.sendReceipt(receipt)) }
        }
        for id in (journal.lostMemory ?? []).map(\.id) {
            let context = context(id.app, placement)
            let isStarting = [id.app, context.placed?.specification.networkOwner ?? id.app].contains { app in
                operations.running[app].flatMap { journal.memoryLoss(by: $0.operation) } != nil
            }
            run(losses.next(id, isStarting: isStarting, &journal, context), context)
        }
    }

    /// Clients wait for these receipts, so they don't depend on Docker.
    private mutating func reportStandbys() {
        guard let placement else { return }
        for app in synchronous.groups.flatMap(\.apps) {
            let isFrozen = journal.outgoing.contains { $0.app == app && $0.phase != .preparing }
            let receipt = synchronous.receipt(context(app, placement), isFrozenForMove: isFrozen)
            if let receipt { effects.append(.sendReceipt(receipt)) }
        }
    }

    func context(_ app: String, _ placement: Placement) -> AppContext {
        let placed = placedApps[app]
        let all = containers.containers(of: app)
        return AppContext(
            now: now, wallTime: wallTime, placement: placement, lease: lease, app: app, placed: placed,
            moveDeadline: journal.moveDeadlines.first { $0.id.app == app }, containers: all.filter { !$0.isSetAside },
            setAside: all.filter(\.isSetAside), isOutdated: containers.isOutdated(app),
            interrupted: journal.interrupted, endedByBoot: journal.endedByBoot ?? [],
            startFailure: journal.failures.first { $0.app == app && $0.incarnation == placed?.incarnation }?.reason,
            retryReason: operations.retryReason(app),
            hasOtherTrial: placed?.replaces != nil
                && containers.onTrial.union(operations.startingVersions).contains { $0 != app },
            own: journal.own?[app].flatMap { $0.incarnation == placed?.incarnation ? $0 : nil },
            disturbance: conditions.disturbance(of: app), vanishedAt: conditions.vanishedAt(app),
            awaitsOtherMoves: awaitsOtherMoves(app), history: journal.history,
            resting: placement.resting?.first { $0.specification.name == app })
    }

    /// Whether a container of the app runs here that must not.
    private func mustStop(_ context: AppContext) -> Bool {
        context.containers.contains(where: pauseFacts(context).mustStop)
    }

    func mustPause(_ context: AppContext) -> Bool { context.containers.contains(where: pauseFacts(context).mustPause) }

    private func pauseFacts(_ context: AppContext?) -> PauseReason.Facts {
        PauseReason.Facts(now: now, lease: lease, journal: journal, context: context)
    }

    func mayResume(_ container: AppContainer) -> Bool {
        pauseFacts(placement.map { context(container.app, $0) }).mayResume(container)
    }

    private mutating func reconcile(_ context: AppContext) {
        let app = context.app
        if context.placed != nil { localApps.cancelRemoval(of: app) }
        cancelIfObsolete(context)
        copyBesideMove(context)
        guard !operations.isBusy(app), !context.isOutdated else { return }
        // The retry of another operation does not keep a container from being stopped.
        if let retry = operations.retry(app, now), retry.isOfPause || !mustStop(context) { return }
        // Of all operations only a pause can't disturb a holder.
        let isHeld = pauses.isHeld(app)
        let facts = pauseFacts(context)
        if let container = context.containers.first(where: { isHeld ? facts.mustStop($0) : facts.mustPause($0) }) {
            return perform(.pause(container))
        }
        guard !isHeld else { return }
        if let index = journal.outgoing.firstIndex(where: { $0.app == app }) {
            advance(\.outgoing, index, context)
        } else if let index = journal.incoming.firstIndex(where: { $0.id.app == app }) {
            advance(\.incoming, index, context)
        } else if let placed = context.placed, placed.node == context.here, context.kept == nil {
            run(localApps.next(placed, context), context)
        } else {
            run(localApps.removeUnplaced(context), context)
        }
        guard !operations.isBusy(app) else { return }
        let expired = journal.expiredContainers(app)
        if !expired.isEmpty {
            perform(.remove(app: app, containers: expired, gracefully: false, volumes: false))
        } else if let volumes = journal.expiredVolumes(app) {
            perform(.removeReplacedVolumes(volumes))
        } else if !journal.handoffApps.contains(app), mayCopy(app),
            context.placed?.move == nil, let copy = copies.next(context)
        {
            perform(copy)
        }
    }

    /// An app whose packets wait for a snapshot doesn't queue behind the first snapshots of others.
    private func mayCopy(_ app: String) -> Bool {
        synchronous.needsSnapshots(app)
            && operations.copyCount < StandbySchedule.limit * (synchronous.isBehind(app) ? 2 : 1)
    }

    /// Keeps an app's standbys up to date during the pre-copy rounds of its move, which may take hours.
    private mutating func copyBesideMove(_ context: AppContext) {
        let app = context.app
        if case .copy(_, _, let peer) = operations.copiesBesideMoves[app]?.operation {
            if context.placed?.copyTargets.contains(peer.id) != true { effects += operations.cancelCopyBesideMove(app) }
            return
        }
        guard snapshots.contains(where: { $0.admitsCopies && $0.request.apps.contains(app) }),
            operations.running[app]?.isCancelled == false, mayCopy(app),
            let copy = copies.next(context)
        else { return }
        effects.append(operations.start(besideMove: copy, now))
    }

    /// Cancels an operation that the chain no longer wants. What comes next is decided when it has ended.
    private mutating func cancelIfObsolete(_ context: AppContext) {
        guard let operation = operations.running[context.app]?.operation else { return }
        let delaysPause = operation.yieldsToPause && mustPause(context)
        let isObsolete =
            switch operation {
            case .fetchImage(let placed, _): !context.isPlacedHere(placed.incarnation)
            case .start(let placed, _), .startNewVersion(let placed):
                !context.isPlacedHere(placed.incarnation)
                    || !context.mayStart(placed) && now >= lease.endOfStarts(placed.specification.isolated)
            case .copy(let placed, _, let peer) where placed.rest != nil || context.resting != nil:
                placed.rest == nil || context.resting?.rest != placed.rest
                    || context.resting?.copyTargets.contains(peer.id) != true
            case .copy(let placed, _, let peer):
                !context.isPlacedHere(placed.incarnation) || context.placed?.move != nil
                    || context.placed?.copyTargets.contains(peer.id) != true
            // The app has ended, and may have to be started again.
            case .prepare(let handoff, _, _)
            where context.container(handoff.incarnation)?.isAlive != true
                && !handoff.canLeave(context.container(handoff.incarnation), context):
                true
            case .prepare(let handoff, _, _), .ship(let handoff, _, _), .requestRestore(let handoff, _, _):
                context.move(of: handoff.id, to: handoff.order.to) != .pending
            default: false
            }
        guard isObsolete || delaysPause else { return }
        effects += operations.cancel(context.app)
        if case .start(let placed, _) = operation { localApps.cancelledStarts[context.app] = placed.incarnation }
    }

    /// Until planner has sent a placement, only the journal and the containers' labels tell what must be paused.
    private mutating func pauseWithoutPlacement() {
        for app in containers.apps where !operations.isBusy(app) && operations.retry(app, now)?.isOfPause != true {
            let container = containers.active(app).first(where: pauseFacts(nil).mustPause)
            if let container { perform(.pause(container)) }
        }
    }
}

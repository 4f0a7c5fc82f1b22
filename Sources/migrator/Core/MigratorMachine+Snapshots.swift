import Contracts

/// Runs the steps of snapshots, and gives each its turn with the apps. See ``SnapshotSteps`` and ``Pauses``.
extension MigratorMachine {
    /// Milliseconds for which a snapshot waits for the pause of other apps. Two at once would both take longer.
    private static let turnTimeout: Int64 = 2_000
    /// Milliseconds for which it waits for its own apps.
    private static let holdTimeout: Int64 = 120_000

    var snapshotWakeTimes: [Int64] {
        let waiting = snapshots.filter { $0.phase == .waiting }.map(\.since)
        return waiting.flatMap { [$0 + Self.turnTimeout, $0 + Self.holdTimeout] }
    }

    mutating func handle(_ event: SnapshotEvent, of id: SnapshotID) {
        if case .requested(let request) = event { return snapshots.append(SnapshotSteps(id, request, now)) }
        guard let index = snapshots.firstIndex(where: { $0.id == id }) else { return }
        var snapshot = snapshots[index]
        let wasResuming = snapshot.phase == .resuming
        snapshot.handle(event, held: pauses.apps(of: .snapshot(id)) ?? [], now, mayResume: mayResume)
        snapshots[index] = snapshot
        if case .stop(let stopped) = snapshot.due {
            let apps = stopped.filter { !$0.isSetAside }.map(\.appIncarnation)
            journal.stopped = (journal.stopped ?? []) + [StoppedApps(owner: snapshot.request.within, apps: apps)]
        }
        if wasResuming, case .failed = event {
            // The machine resumes them instead, which must not wait for a long copy.
            for container in snapshot.halted { effects += operations.cancel(container.app) }
        }
        guard !snapshot.holdsApps else { return }
        release(.snapshot(id))
        if wasResuming, snapshot.request.purpose == .rollback { endRollback(of: snapshot.request.within) }
    }

    /// Comes before the apps' own operations, so that these can't keep a snapshot waiting forever.
    mutating func advanceSnapshots() {
        endInterruptedRollbacks()
        for index in snapshots.indices {
            if snapshots[index].phase == .waiting { offerTurn(index) }
            let snapshot = snapshots[index]
            // At each step, as a writer may be placed here during the pause.
            if snapshot.holdsApps { pauses.hold(neededApps(snapshot), for: .snapshot(snapshot.id)) }
            if let step = snapshots[index].due.take() { effects.append(.snapshot(snapshot.id, step)) }
            guard snapshot.request.purpose == .move, snapshot.failure != nil else { continue }
            for app in snapshot.request.apps { effects += operations.cancelCopyBesideMove(app) }
        }
        for snapshot in snapshots where snapshot.phase == .ending && mayEnd(snapshot.request) {
            snapshots.removeAll { $0.id == snapshot.id }
            effects.append(.snapshot(snapshot.id, .end(snapshot.failure)))
        }
    }

    private func neededApps(_ snapshot: SnapshotSteps) -> Set<String> {
        placement.map { snapshot.request.heldApps($0, containers.all + snapshot.writers) } ?? []
    }

    private mutating func offerTurn(_ index: Int) {
        let snapshot = snapshots[index]
        let waited = now - snapshot.since
        if snapshot.request.purpose == .move {
            if mayEnd(snapshot.request) { snapshots[index].takeTurn(now) }
        } else if let obstacle = obstacle(to: snapshot) {
            // By these codes a chore stays due, and an operation is tried again.
            let code = snapshot.request.within == nil ? "moving" : "busy"
            if waited >= Self.holdTimeout { snapshots[index].fail(Problem(409, code, obstacle)) }
        } else if waited >= Self.turnTimeout || !snapshots.contains(where: \.holdsApps) {
            snapshots[index].takeTurn(now)
        }
    }

    /// Why it can't have its apps now.
    private func obstacle(to snapshot: SnapshotSteps) -> String? {
        guard placement != nil, containers.isKnown else { return "planner or Docker has not answered yet" }
        let app = neededApps(snapshot).filter { !isAvailable($0, for: snapshot.request) }.min()
        return app.map { "\($0) is being started, moved, replicated or updated: try again later" }
    }

    private func isAvailable(_ app: String, for request: SnapshotRequest) -> Bool {
        guard pauses.holders(of: app).allSatisfy({ $0 == .interruptedRollback(of: request.within) }) else {
            return false
        }
        if operations.apps(inOperationOf: request.within).contains(app) { return true }
        // An operation that waits for a snapshot of its own does nothing to containers: see `mayEnd`.
        let isWaiting = snapshots.contains { operations.apps(inOperationOf: $0.request.within).contains(app) }
        if journal.handoffApps.contains(app) { return isWaiting && request.purpose == .standby }
        return isWaiting || !operations.changesContainers(of: app)
    }

    private func mayEnd(_ request: SnapshotRequest) -> Bool {
        let held = pauses.appsOfSnapshots
        return operations.apps(inOperationOf: request.within).allSatisfy { app in
            if operations.copiesBesideMoves[app] != nil { return request.purpose != .move }
            return !held.contains(app) || !operations.changesContainers(of: app)
        }
    }

    /// Nothing is decided about its apps until Docker has listed them again.
    private mutating func release(_ holder: Pauses.Holder) {
        for app in pauses.release(holder) { containers.update(app, nil) }
    }

    private mutating func endRollback(of owner: String?) {
        journal.releaseStopped(for: owner)
        release(.interruptedRollback(of: owner))
    }

    private mutating func endInterruptedRollbacks() {
        guard let stopped = journal.stopped, placement != nil, containers.isKnown else { return }
        for owner in stopped.map(\.owner) where pauses.apps(of: .interruptedRollback(of: owner)) != nil {
            if snapshots.contains(where: { $0.request.purpose == .rollback && $0.request.within == owner }) { continue }
            // It runs only after its data is complete.
            let isDone = owner.map { containers.active($0).contains(where: \.isAlive) } ?? true
            if isDone || pauses.isRollbackOverdue(now) { endRollback(of: owner) }
        }
    }
}

import Contracts

/// Stops, starts and restarts that keep an app's container, and the order that `depends_on` gives them. Since format 3.
extension SiteState {
    /// The container stays on its device, and the app runs nowhere until it is started again.
    mutating func stopKeepingContainer(_ name: String) {
        apps[name]?.preemptedBy = nil
        guard let before = apps[name], before.phase != .moving, !before.hasEnded, !before.isStopped else { return }
        stop(name)
        // Its device may be lost meanwhile. For data that other apps go on writing, see `settleRestingData`.
        if supports(.newestStandbyLeads) {
            var stopped = before
            stopped.endSynchronization(at: time)
            apps[name]?.copies = stopped.copies
            apps[name]?.copyTargets = stopped.copyTargets
        } else if !sharesData(before) {
            apps[name]?.copies = before.copies
        }
        guard let node = before.node, nodes[node] != nil else { return }
        apps[name]?.keptOn = node
        apps[name]?.isStopping = true
    }

    /// Queues an app that was stopped or has ended, and the stopped apps that it needs. It prefers the device with its container.
    mutating func startAgain(_ name: String) {
        guard let before = apps[name], before.hasEnded || before.isStopped else { return }
        var app = before
        if app.hasEnded {
            (app.failedNodes, app.exclusions, app.failedStarts) = ([], [], 0)
            app.volumeNode = nil
            halt(&app)
            if supports(.restingStandbys), !localRecords(of: app).isEmpty {
                app.copies = before.copies
                app.copyTargets = before.copyTargets
            }
        }
        (app.isStopped, app.awaitsDependencies, app.since) = (false, true, time)
        apps[name] = app
        queue.removeAll { $0 == name }
        if app.specification.dependencies.isEmpty { queue.append(name) }
        for dependency in app.specification.dependencies where dependency.condition != .sameNode {
            if apps[dependency.app]?.isStopped == true { startAgain(dependency.app) }
        }
    }

    /// Stops and starts the app's container, and those of the apps that restart with it.
    mutating func restartInPlace(_ name: String) {
        guard let app = apps[name], app.startOrder != height else { return }
        guard app.phase == .running || app.phase == .placed else { return startAgain(name) }
        // A new version is about to start anyway.
        guard app.earlier == nil else { return }
        apps[name]?.orderStart(at: height, time)
        restartDependents(of: name, startedBefore: time)
    }

    /// - Parameter start: block time. Apps that were started later know the new one already.
    mutating func restartDependents(of name: String, startedBefore start: Int64) {
        for app in apps.ascending where app.phase == .running && app.since < start {
            if app.specification.dependencies.contains(where: { $0.app == name && $0.restarts == true }) {
                restartInPlace(app.name)
            }
        }
    }

    /// Takes an app off its node, so that it begins without memory.
    func halt(_ app: inout AppRecord) {
        // With copies its containers would only be paused. They stay only if they may be all that is left.
        if localRecords(of: app).allSatisfy({ !isAway($0.node) }) {
            app.copies = []
            app.synchronousStandby = nil
        }
        app.requeue(.none, at: time)
        (app.former, app.copyTargets) = (nil, [])
        app.rest = nil
    }

    /// Ends an app that has exited on its node.
    func end(_ app: inout AppRecord, by receipt: Receipt, at time: Int64) {
        app.end(receipt.outcome == .completed ? .completed : .failed, .quote(receipt.reason), at: time)
        app.condition = receipt.condition
        // Docker can't remove a volume that has moved away with another app while a container has it.
        if supports(.keptContainers), !sharesData(app) { app.keptOn = app.node }
    }

    private func sharesData(_ app: AppRecord) -> Bool { localRecords(of: app).contains { users(of: $0).count > 1 } }

    /// An app goes on until the apps that depend on it have stopped, if they are stopped, too.
    var keptContainers: [KeptContainer]? {
        let stopping = apps.values.filter { $0.stoppingNode.map(isAway) == false }
        let needed = Set(stopping.flatMap(\.specification.dependencies).filter { $0.condition != .sameNode }.map(\.app))
        let kept = apps.values.filter { !$0.isStopping || !needed.contains($0.name) }.compactMap { app in
            app.keptOn.map {
                KeptContainer(
                    app: app.name, incarnation: app.incarnation, node: $0, isStopping: app.isStopping,
                    startsAtBoot: app.startsAtBoot)
            }
        }
        return kept.isEmpty ? nil : kept.sorted { $0.app < $1.app }
    }

    /// See ``Placement/stopTimeouts``.
    var stopTimeouts: [String: UInt16]? {
        let given = apps.values.compactMap { app in
            app.isStopping || app.startOrder != nil ? app.stopTimeout.map { (app.name, $0) } : nil
        }
        return given.isEmpty ? nil : Dictionary(uniqueKeysWithValues: given)
    }

    // MARK: Dependencies

    /// Why an app is not started yet; nil if it can be.
    func missingDependency(of app: AppRecord) -> String? {
        awaited(by: app).first.map { "waits for \($0.name), which is \($0.stateName)" }
    }

    /// Whether an app waits for one that won't get ready by itself.
    func isBlocked(_ app: AppRecord) -> Bool { awaited(by: app).contains(where: isOutOfOrder) }

    /// Only starts that the operator has caused wait for other apps. As with Docker, those after a crash or a power cut don't.
    private func awaited(by app: AppRecord) -> [AppRecord] {
        guard !app.specification.dependencies.isEmpty else { return [] }
        let isRestart = app.phase == .placed && app.startOrder != nil
        let waits =
            app.phase == .pending
            ? app.incarnation == 0 || app.awaitsDependencies : app.phase == .placed && app.earlier != nil
        guard waits || isRestart else { return [] }
        return app.specification.dependencies.compactMap { dependency in
            guard let other = apps[dependency.app], !isMet(dependency, by: other, for: app) else { return nil }
            return waits || other.phase == .placed && !isOutOfOrder(other) ? other : nil
        }
    }

    private func isMet(_ dependency: AppDependency, by other: AppRecord, for app: AppRecord) -> Bool {
        if dependency.isOptional == true, isOutOfOrder(other) { return true }
        switch dependency.condition {
        case .sameNode: return true
        case .completed: return other.phase == .completed
        case .healthy: return other.phase == .completed || other.isRunning && other.condition?.isUnready != true
        case .started:
            // Only a container that was started has a condition. One that lends its network starts its users anew when it is ready.
            return other.phase == .completed || other.isRunning
                || other.condition != nil && app.networkOwner != other.name
        }
    }

    private func isOutOfOrder(_ app: AppRecord) -> Bool {
        app.phase == .failed || app.isStopped || isRetrying(app) || app.condition?.isFailure == true
    }
}

extension AppRecord {

    var hasEnded: Bool { phase == .completed || phase == .failed }
    /// As with Docker, the next boot of its device ends the stop of an app with `restart: always`.
    var startsAtBoot: Bool {
        isStopped && preemptedBy == nil && !isStopping && keptOn != nil && specification.restart == .always
    }
    var stoppingNode: NodeID? { isStopping ? keptOn : nil }

    mutating func leaveQueue(for node: NodeID) {
        self.node = node
        (preferredNode, keptOn, isStopping, awaitsDependencies) = (nil, nil, false, false)
    }

    /// Lets its node start the container that it has, and stop it first if it runs.
    mutating func orderStart(at height: UInt64, _ time: Int64) {
        why = phase == .pending ? .none : AppReason(.restarting)
        (phase, since, startOrder, stopTimeout) = (.placed, time, height, nil)
        // The operator doesn't want its memory back.
        (condition, former, interruption) = (nil, nil, nil)
    }
}

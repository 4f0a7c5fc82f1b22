import Contracts

/// Replaces the earlier version of an app, which runs on this device, by the one that the site has now.
///
/// The earlier version stops before the new one starts. But if the app has replicas or asks for it, and both can run at
/// once, the new version runs beside the earlier one first. Clients reach it once it has proved to work.
struct VersionUpdates: Sendable {
    /// Milliseconds that the new version of an app must run. If it ends before, the earlier one goes on.
    private static let trialTime: Int64 = 5_000

    enum TrialResult: Sendable {
        case underWay
        case passed
        case failed(String)
    }

    /// By app, the new version whose image is here.
    private var fetched: [String: (incarnation: UInt64, fitsBeside: Bool)] = [:]
    /// When new versions began to run.
    private var trials: [AppIncarnation: Int64] = [:]
    /// By app, the new version that has exited, and whether the data was written to since its start.
    private var writes: [String: (incarnation: UInt64, exist: Bool)] = [:]

    var wakeTimes: [Int64] { trials.values.map { $0 + Self.trialTime } }

    /// - Parameter fitsBeside: whether the device can run both versions at once.
    mutating func imageFetched(for placed: PlacedApp, fitsBeside: Bool) {
        fetched[placed.specification.name] = (placed.incarnation, fitsBeside)
    }

    func hasImage(of placed: PlacedApp) -> Bool {
        fetched[placed.specification.name]?.incarnation == placed.incarnation
    }

    mutating func noteWrites(of placed: PlacedApp, exist: Bool) {
        writes[placed.specification.name] = (placed.incarnation, exist)
    }

    /// The next step for a new version that has exited with an error, after the earlier one had stopped.
    ///
    /// - Returns: nil if it stays, because it has written data. Its clients may have heard of that, and the earlier
    ///   version may not be able to read it.
    func giveUp(_ placed: PlacedApp, _ container: AppContainer, exitCode: Int) -> MigratorAction? {
        if placed.dataForUpdate != nil {
            guard let found = writes[container.app], found.incarnation == placed.incarnation else {
                return .perform(.findWrites(placed))
            }
            if found.exist { return nil }
        }
        return .sendReceipt(container.appIncarnation, .failed, reason: container.ending(exitCode))
    }

    mutating func endTrial(_ id: AppIncarnation) { trials[id] = nil }

    mutating func forget(_ app: String) {
        fetched[app] = nil
        writes[app] = nil
        trials = trials.filter { $0.key.app != app }
    }

    /// The next step while the earlier version runs.
    mutating func next(
        _ placed: PlacedApp, replacing earlier: AppContainer, _ context: AppContext
    ) -> [MigratorAction] {
        let id = AppIncarnation(app: context.app, incarnation: placed.incarnation)
        if let reason = context.startFailure { return [.sendReceipt(id, .failed, reason: reason)] }
        guard let new = context.container(placed.incarnation), new.state != .created else {
            return start(placed, replacing: earlier, context)
        }
        switch new.state {
        case .exited(let code) where code != 0 || context.isRestarted(new, exitCode: code):
            return [.sendReceipt(id, .failed, reason: new.ending(code))]
        case .paused: return [.perform(.unpause(new))]
        case .running, .exited, .created: break
        }
        switch trialResult(of: new, context) {
        case .underWay: return []
        // Without a lease the site may have decided otherwise.
        case .passed: return context.hasLease ? [.perform(.switchVersion(to: new, from: earlier))] : []
        case .failed(let reason): return [.sendReceipt(id, .failed, reason: reason)]
        }
    }

    private func start(
        _ placed: PlacedApp, replacing earlier: AppContainer, _ context: AppContext
    ) -> [MigratorAction] {
        guard let fetched = fetched[context.app], fetched.incarnation == placed.incarnation else {
            return [.perform(.fetchImage(placed, peers: context.placement.nodes.filter { $0.id != context.here }))]
        }
        guard placed.awaitsDependencies != true else { return [] }
        guard fetched.fitsBeside, placed.specification.startsFirst(in: context.placement) else {
            // It is stopped, not paused, because it holds volumes that the new container needs.
            return [.perform(.setAside(earlier, stopping: true))]
        }
        // One at a time: two new versions need more memory, and connections between them would not find their way.
        guard context.mayStart(placed), !context.hasOtherTrial else { return [] }
        return [.perform(.startNewVersion(placed))]
    }

    /// A new version must run for a while, and pass its health check if it has one.
    mutating func trialResult(of container: AppContainer, _ context: AppContext) -> TrialResult {
        switch container.health {
        case .starting: return .underWay
        // It may be converting its data, which the earlier version could not read then.
        case .unhealthy where context.placed?.writesData != true: return .failed("its health check fails")
        case .unhealthy, .healthy, nil: break
        }
        let since = trials[container.appIncarnation] ?? context.now
        trials[container.appIncarnation] = since
        return context.now >= since + Self.trialTime ? .passed : .underWay
    }
}

extension PlacedApp {
    fileprivate var writesData: Bool {
        hasImageVolumes == true || specification.volumes.contains { !$0.readOnly && $0.kind != .tmpfs }
    }
}

extension AppSpecification {
    /// Whether a new version may run while the earlier one does. Both would use the same volumes and devices. A service
    /// with replicas runs several times anyway.
    func startsFirst(in placement: Placement) -> Bool {
        let hasReplicas =
            replicatedService != nil
            || placement.apps.contains {
                $0.specification.project == project && $0.specification.replicatedService == service
            }
        let order = updateOrder ?? (hasReplicas ? .startFirst : .stopFirst)
        return order == .startFirst && isolated == .run && network == .site && devices.isEmpty
            && volumes.allSatisfy { $0.readOnly || $0.kind == .tmpfs }
    }
}

extension AppContext {
    /// Whether a new version has run that may have changed the data of other apps.
    var hasTriedUpdate: Bool {
        guard let placed, placed.dataForUpdate?.dependencies != nil else { return false }
        return container(placed.incarnation).map { $0.state != .created } == true
    }
}

import Contracts

extension SiteState {
    func status(of copy: AppCopy, of app: AppRecord) -> CopyStatus {
        let isCurrent = copy == app.currentStandby
        return CopyStatus(
            node: name(of: copy.node), age: isCurrent ? 0 : time - copy.time, isCurrent: isCurrent ? true : nil,
            unheldSocket: isCurrent ? unheldSocket(onDataOf: app) : nil, isOfRest: copy.isOfRest ? true : nil)
    }
}

extension SiteState {
    /// In ascending order of name.
    public var appStatuses: [AppStatus] {
        let names = Dictionary(uniqueKeysWithValues: members.map { ($0.id, $0.name) })
        let now = wallTime
        return apps.ascending.map { app in
            let ties = localRecords(of: app).filter(isTied).map(\.name.name)
            return AppStatus(
                name: app.specification.name, project: app.specification.project, image: app.specification.image,
                phase: app.phase, state: stateName(of: app), condition: app.condition,
                isStopped: app.isStopped ? true : nil, isStopping: app.isStopping ? true : nil,
                node: (app.node ?? (app.isStopped ? app.keptOn : nil)).flatMap { names[$0] },
                target: app.move.flatMap { names[$0.to] },
                incarnation: app.incarnation, networkOwner: app.networkOwner,
                address: app.specification.network == .site && app.networkOwner == nil ? app.address : nil,
                ports: app.specification.ports, publishing: app.specification.publishing,
                isolated: app.specification.isolated, cpuMillicores: app.demand?.cpu, memoryBytes: app.demand?.ram,
                copies: app.copies.map { status(of: $0, of: app) },
                reason: reason(of: app), isBlocked: isBlocked(app) ? true : nil,
                liveMoveRefusal: app.liveMoveRefusal, memoryLoss: app.memoryLoss,
                lateCopies: lateCopies(of: app) ?? lateDefaultStandby(of: app),
                copiesHaveMemory: app.protection.map { _ in
                    app.copiesHaveMemory && app.liveMoveRefusal == nil
                }, ties: ties.isEmpty ? nil : ties,
                group: app.group.isEmpty ? nil : app.group.filter { $0 != app.name },
                isUpdateWaiting: app.next == nil ? nil : true, isRetrying: isRetrying(app) ? true : nil,
                fullName: app.specification.labels[AppSpecification.fullNameLabel],
                link: app.specification.webName.map { "https://\($0.host)" },
                localAddress: app.specification.localAddress?.address,
                backup: care.newest(.backup, app.name).map { record in
                    let ages = [record, care.newest(.trial, app.name)].map {
                        $0.flatMap { $0.doneAt > 0 ? max(0, now - $0.doneAt) : nil }
                    }
                    return BackupAges(saved: ages[0], tried: ages[1])
                })
        }
    }

    /// Milliseconds after its start in which a node may not have measured an app yet.
    private static let measuringTime: Int64 = 10_000

    /// Whether it runs by the chain, but the newest report of its node has no container of it. No receipt tells of a
    /// container that a reboot has ended, or that ends while migrator or Docker hangs.
    private func isMissing(_ app: AppRecord) -> Bool {
        guard app.phase == .running, app.condition?.isCrash != true, let node = app.node.flatMap({ nodes[$0] }),
            let scores = node.report?.load.apps
        else { return false }
        // It was not started anew when its node came back, so the node's report is all that counts.
        let isTakenBack = why(app).code == .returned
        guard isTakenBack || node.reportedAt - app.since >= Self.measuringTime else { return false }
        return scores.count < LoadMatrix.appLimit && !scores.contains { $0.app == app.name }
    }

    /// Only for people: no text of the state has it.
    func stateName(of app: AppRecord) -> String { isMissing(app) ? "missing" : app.stateName }

    /// Whether every node that may run it has failed to start it, and the site has not given up.
    func isFailing(_ app: AppRecord) -> Bool { app.failedStarts > 0 && hasFailedEverywhere(app) }

    func isRetrying(_ app: AppRecord) -> Bool { app.phase == .pending && isFailing(app) }

    /// The condition of an app in words; nil without one.
    func reason(ofCondition app: AppRecord) -> String? {
        guard let condition = app.condition, let node = app.node.map({ name(of: $0) }) else { return nil }
        let times = condition.count == 1 ? "once" : "\(condition.count) times\(condition.isCrashLoop ? " or more" : "")"
        let code = condition.exitCode.map { " (exit code \($0))" } ?? ""
        return switch condition.kind {
        case .starting: "it has not passed its health check yet"
        case .restarting: "it has ended \(times) on \(node)\(code)"
        case .outOfMemory: "it was killed for its memory, and has ended \(times) on \(node)\(code)"
        case .unhealthy: "its health check fails on \(node)"
        case .stopped, .removed:
            "somebody else has \(condition.kind.rawValue) its container on \(node), and Poise has started it again"
        case .replaced:
            "somebody else has replaced its container on \(node), and Poise \(condition.isBeingUndone ? "goes" : "has gone") back to the submitted image and settings"
        }
    }

    private func reason(of app: AppRecord) -> String {
        if app.isStopped {
            if let reason = reason(toAwaitExchange: app) ?? reason(toAwaitTransfer: app) { return reason }
            if let reason = reason(ofPreemption: app) { return reason }
            let isSilent = app.isStopping && app.keptOn.map(isAway) == true
            return isSilent ? "its device is silent, and stops it when it is back" : "`poise start` starts it again"
        }
        let more: String? =
            switch app.phase {
            case .pending:
                isRetrying(app)
                    ? "it is tried again by itself"
                    : reason(ofFailedTransfer: app) ?? unplaceableReason(app)
                        ?? shortage(for: app)?.reason
            case .placed: reason(ofCondition: app) ?? missingDependency(of: app) ?? reason(ofWaitingUpdate: app)
            case .running where isMissing(app): app.node.map { "\(name(of: $0)) reports no running container of it" }
            case .running, .moving:
                reason(ofWaitingUpdate: app) ?? reason(ofMissingHardware: app) ?? reason(ofCondition: app)
            case .completed, .failed: timetable(of: app)
            }
        guard let reason = more else { return app.reason }
        return app.reason.isEmpty ? reason : "\(app.reason); \(reason)"
    }
}

extension AppRecord {
    /// Its phase, or what says more: `starting`, `restarting`, `out of memory`, `unhealthy`, `stopping`, `stopped` or `scheduled`.
    public var stateName: String {
        if isStopped { return isStopping ? "stopping" : "stopped" }
        if phase == .completed, specification.schedule != nil { return "scheduled" }
        guard phase == .placed || phase == .running, let condition, condition.isUnready else { return phase.rawValue }
        return condition.kind == .outOfMemory ? "out of memory" : condition.kind.rawValue
    }
}

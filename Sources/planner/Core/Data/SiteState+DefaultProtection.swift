import Contracts

/// Data gets the best protection that it can have without a label: see docs/decisions/0091-default-protection.md.
/// Since format 6.
extension SiteState {
    /// Whether the cluster would keep its quorum, and a device for apps, after the loss of one more device.
    var canLoseDevice: Bool {
        voterIDs.count { nodes[$0]?.isSilent == false } > quorum.votes
            && nodes.values.count { !$0.isSilent && !$0.isWitness } > 1
    }

    /// At the end of a block, when the groups are known.
    mutating func settleDefaultProtection() {
        guard supports(.defaultProtection) else { return }
        let hasStandbyDevice = nodes.values.count(where: \.canHoldPackets) > 1
        let mayHold = canLoseDevice
        let concerned = apps.values.filter { $0.dependsOnData || !$0.group.isEmpty || $0.defaultProtection != nil }
        let chosen = concerned.map { app -> (String, Protection?) in
            guard app.specification.takesDefaultProtection else { return (app.name, nil) }
            if hasStandbyAtStake(app) { return (app.name, app.defaultProtection) }
            if mayHold, app.phase.isPlaced, obstacle(toHolding: group(of: app)) == nil { return (app.name, .always) }
            let hasData = (hasStandbyDevice || app.hasStandbys) && !localRecords(of: app).isEmpty
            return (app.name, hasData ? .following : nil)
        }
        for (name, protection) in chosen where apps[name]?.defaultProtection != protection {
            guard var app = apps[name] else { continue }
            if app.synchronousStandby != nil, app.specification.protection == nil, protection != .always {
                app.endSynchronization(at: time)
            }
            app.defaultProtection = protection
            if app.protection == nil { (app.copies, app.copyTargets, app.rest) = ([], [], nil) }
            apps[name] = app
        }
    }

    /// Whether a failover may be under way, which must find the standby as it was.
    private func hasStandbyAtStake(_ app: AppRecord) -> Bool {
        guard app.synchronousStandby != nil else { return false }
        return app.isTakingOver || app.node.map(isAway) != false
    }

    /// Why the packets of apps that move together don't wait for their standby, for people; nil if they do.
    func obstacle(toHolding group: [AppRecord]) -> String? {
        for app in group {
            let subject = group.count == 1 ? "it" : app.name
            if !app.specification.takesDefaultProtection { return "\(subject) has another protection" }
            if !app.specification.isHoldable { return "\(subject) uses the local network directly" }
            if let path = app.layerDatabase { return "\(subject) has the database \(path) in its container" }
            if isUnsteady(standbyOf: app) { return app.copyDelay ?? "its standby has fallen behind too often" }
            if let reason = obstacle(toRoundsOf: app) { return reason }
        }
        guard group.contains(where: { !$0.copyTargets.isEmpty }) else { return "it has no standby" }
        return group.contains { $0.specification.schedule == nil && !staysDown($0) } ? nil : "it is a job"
    }

    /// An app gets its standby when it runs.
    private func obstacle(toRoundsOf app: AppRecord) -> String? {
        guard let node = app.node else { return nil }
        if let reason = refusal(toReplicate: app, on: node) { return "\(name(of: node)) can't replicate: \(reason)" }
        guard let standby = app.copyTargets.first else {
            return app.isRunning && !localRecords(of: app).isEmpty ? "no device can be its standby" : nil
        }
        return canTakeOver(app, on: standby) ? nil : "\(name(of: standby)) could not take it over"
    }

    /// Whether a standby could follow each write of an app, and start it.
    func canTakeOver(_ app: AppRecord, on node: NodeID) -> Bool {
        !isAway(node) && (refusal(toReplicate: app, on: node) ?? refusal(of: app.needsOfStart, on: node)) == nil
    }

    private func refusal(toReplicate app: AppRecord, on node: NodeID) -> String? {
        guard nodes[node]?.canHoldPackets == true else { return "its kernel can't hold packets back" }
        let data = app.data.map { $0.kind == .image ? DataName(kind: .volume, name: $0.name) : $0 }
        return refusal(of: data.map(PlacementNeed.changeEvents), on: node)
    }

    // MARK: Data at risk

    /// Milliseconds in which new data gets its first standby.
    private static let firstStandbyTime: Int64 = 60_000

    /// The warning of data that has neither a standby nor a backup.
    var unprotectedData: [SiteProblem] {
        func isAtRisk(_ app: AppRecord) -> Bool {
            app.specification.recovery == .wait && app.specification.options.global == nil && app.name != WebProxy.name
        }
        var names = Set(apps.values.filter { $0.layerDatabase != nil && isAtRisk($0) }.map(\.name))
        let removed = removedUsersByRecord
        for record in data.values where record.isConfirmed && record.networkSource == nil && nodes[record.node] != nil {
            let users = users(of: record)
            let isNew = users.contains { $0.isRunning && $0.movedAt == 0 && time - $0.since < Self.firstStandbyTime }
            // The chain forgets the backups of a removed app.
            let isSaved = users.isEmpty ? care.settings.target != nil : lastBackup(of: record) != nil
            let owners = users + (removed[record] ?? []).compactMap { removedApps[$0] }
            guard !isNew, !isSaved, users.allSatisfy(isAtRisk),
                !owners.contains(where: { $0.copies.contains { $0.covers(record) } })
            else { continue }
            names.formUnion(users.isEmpty ? record.apps : users.map(\.name))
        }
        guard !names.isEmpty else { return [] }
        let more = names.count > 4 ? " and \(names.count - 4) more" : ""
        return [SiteProblem(.unprotected, "site", names.sorted().prefix(4).joined(separator: ", ") + more)]
    }
}

extension AppRecord {
    /// By its label, or else by default.
    var protection: Protection? { specification.protection ?? defaultProtection }
    var isSynchronous: Bool { protection?.isSynchronous == true }
}

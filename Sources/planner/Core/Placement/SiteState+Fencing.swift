import Contracts

/// The outside never hears two instances of an app: see docs/decisions/0092-fencing.md. Since format 6.
///
/// An app either stays down with its device, or its packets leave that device only while it has a lease.
extension SiteState {
    // MARK: Apps that stay down

    /// Whether a start elsewhere would be a second run of a job. A program that waits for clients is no job.
    func staysDown(_ app: AppRecord) -> Bool {
        let own = app.specification
        guard supports(.fencing), own.protection == nil else { return own.runsOnce && app.copies.isEmpty }
        return own.runsOnce || own.restart == .never && own.schedule == nil && own.ports.isEmpty && !app.isListening
    }

    /// Why an app isn't started elsewhere while its member is silent, whatever its data allows; nil if it may be.
    func reason(toKeep app: AppRecord, on node: NodeID) -> AppReason? {
        guard let record = nodes[node] else { return nil }
        let device = name(of: node)
        if staysDown(app) { return AppReason(.awaitsWithoutRestart, device) }
        guard supports(.fencing), app.specification.protection == nil else { return nil }
        if let path = app.layerDatabase { return AppReason(.awaitsLayer, device, path) }
        if record.phase == .ending, time - record.seenAt < LeaseTerms.restartTime {
            return AppReason(.awaitsServices, device)
        }
        let hasConsent = app.specification.failoverDelay.map { time - record.seenAt >= $0 } ?? false
        guard hasPings, mayHaveFence(record), !record.isFenced, !record.phase.isShuttingDown, needsFence(app),
            !hasConsent
        else { return nil }
        return AppReason(.awaitsUnfenced, device)
    }

    /// Whether an app must wait for its absent node, and so can't return to an earlier instance either.
    func isKeptByAbsentNode(_ app: AppRecord) -> Bool {
        guard supports(.fencing), let node = app.node, nodes[node]?.absent == true else { return false }
        return reason(toKeep: app, on: node) != nil
    }

    /// A device may get apps before its first report tells whether it can fence. Until then it counts as the others do.
    private func mayHaveFence(_ record: NodeRecord) -> Bool {
        record.holdingStatus != .unable && nodes.values.contains(where: \.canHoldPackets)
    }

    /// See ``PlacedApp/awaitedFindings``.
    func awaitedFindings(of app: AppRecord) -> [Receipt.Outcome]? {
        let own = app.specification
        guard app.phase == .running, own.protection == nil, own.options.global == nil, own.schedule == nil,
            !own.runsOnce
        else { return nil }
        let mayHaveDatabase = app.layerDatabase == nil && own.recovery == .wait && !isReplica(app)
        let findings: [Receipt.Outcome] =
            (staysDown(app) ? [.listening] : []) + (mayHaveDatabase ? [.layerDatabase] : [])
        return findings.isEmpty ? nil : findings
    }

    private func isReplica(_ app: AppRecord) -> Bool {
        guard app.specification.replicatedService == nil else { return true }
        var second = app.specification
        second.setName(service: "\(second.service)-2")
        return apps[second.name]?.shared.service == app.shared.service
    }

    // MARK: Fences

    /// Whether the cluster may start an app elsewhere by itself, and its labels don't allow two instances.
    func needsFence(_ app: AppRecord) -> Bool {
        let own = app.specification
        guard own.isHoldable, own.isolated == .run, own.labels[IsolationPolicy.label] == nil, own.options.global == nil,
            app.networkOwner == nil, !isReplica(app), !staysDown(app), app.layerDatabase == nil
        else { return false }
        let followsItsData = own.protection != nil || own.recovery == .fresh || own.failoverDelay != nil
        guard followsItsData || app.isSynchronous || localRecords(of: app).isEmpty else { return false }
        return app.needs.isEmpty || members.count { refusal(of: app.needs, on: $0.id) == nil } > 1
    }

    /// Whether each device pings all voters.
    private var hasPings: Bool { parameters.isQuiet && members.count <= QuietSite.meshLimit }

    /// At the end of a block. What an absent device has last confirmed stays.
    mutating func settleFencing() {
        guard supports(.fencing) else { return }
        fenceSession = hasPings && canLoseDevice ? fenceSession ?? height : nil
        for id in memberIDs {
            guard var record = nodes[id], !record.absent else { continue }
            // The first reports after a start say nothing of it.
            switch record.holdingStatus {
            case .able(let session, _): (record.canHoldPackets, record.isFenced) = (true, session == fenceSession)
            case .unable: (record.canHoldPackets, record.isFenced) = (false, false)
            case nil: if fenceSession == nil { record.isFenced = false }
            }
            nodes[id] = record
        }
    }

    /// An absent device may still get blocks, and the chain relies on its fence.
    func fenceSession(of node: NodeID) -> UInt64? {
        guard let record = nodes[node], record.canHoldPackets else { return nil }
        return fenceSession ?? (record.isFenced ? 0 : nil)
    }

    func leaseTerms(of node: NodeID) -> LeaseTerms? {
        guard fenceSession(of: node) != nil, let record = nodes[node] else { return nil }
        let voters = quorum.members - quorum.votes + (isVoter(node) ? 0 : 1)
        return LeaseTerms(voters: voters, absentAfter: leastAbsenceTimeout(of: record))
    }
}

extension NodeRecord {
    fileprivate var holdingStatus: HoldingStatus? {
        report?.load.facts.labels[HoldingStatus.label].flatMap(HoldingStatus.init)
    }
}

extension AppRecord {
    /// - Returns: false if the receipt is none of ``PlacedApp/awaitedFindings``, or says nothing new.
    mutating func note(finding receipt: Receipt) -> Bool {
        switch receipt.outcome {
        case .listening where !isListening: isListening = true
        case .layerDatabase where layerDatabase == nil: layerDatabase = receipt.path
        default: return false
        }
        return true
    }
}

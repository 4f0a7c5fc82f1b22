import Contracts

/// Where an app may run.
extension SiteState {
    static let witnessRefusal = "it is a witness, and runs no apps"

    /// Why a node can't get an app, with its memory if it runs; nil if it can. Loads don't count.
    ///
    /// - Parameters:
    ///   - restarts: whether it gets the app without its memory.
    ///   - asStandby: whether it gets only snapshots, for which it needs no hardware.
    func refusal(
        of app: AppRecord, on node: NodeID, _ ports: HostPorts, restarts: Bool = false, asStandby: Bool = false
    ) -> String? {
        guard let record = nodes[node], record.report != nil else { return "it has not reported yet" }
        if record.absent { return "it is silent" }
        if record.isWitness { return Self.witnessRefusal }
        if record.leaveDeadline != nil { return "it is about to leave" }
        if record.isDrained { return "it is drained (poise undrain)" }
        if record.phase.isShuttingDown { return "it shuts down" }
        if isTooSlowForApps(record) { return "it is slow (poise doctor)" }
        if !asStandby, isOutsideTunnel(record) { return "it has no WireGuard (poise doctor)" }
        if app.phase == .pending, let refusal = volumeRefusal(of: app, on: node) { return refusal }
        var needs = app.goal == nil ? needs(of: app) : needs(ofMove: app)
        if asStandby { needs.removeAll(where: \.isHardware) }
        if let refusal = refusal(of: needs, on: node) ?? ports.refusal(of: app, on: node) { return refusal }
        if asStandby, supports(.platforms), !app.copiesHaveMemory { return platformRefusal(of: app, on: node) }
        // An app that is started anew needs only what a first start needs.
        return app.phase.isPlaced && app.movesLive && !restarts ? restoreRefusal(of: app, on: node) : nil
    }

    /// An image whose architectures aren't known runs only on devices like the one that has the app.
    private func platformRefusal(of app: AppRecord, on node: NodeID) -> String? {
        guard app.specification.imageDigests?.architectures == nil, let there = facts(of: node)?.architecture,
            let own = app.node.flatMap(facts)?.architecture, own != there
        else { return nil }
        return "it is \(there), and the image is known only for \(own) (poise up)"
    }

    /// Why a node can't restore a checkpoint of the app; nil also while it has not reported.
    func restoreRefusal(of app: AppRecord, on node: NodeID) -> String? {
        guard let source = app.node, let facts = nodes[node]?.report?.load.facts else { return nil }
        guard let sourceFacts = nodes[source]?.report?.load.facts else {
            return "the app's device has not reported yet"
        }
        return CheckpointFormat.refusal(by: facts, of: sourceFacts, in: format)
            ?? refusal(of: [.features(app.features)], on: node)
    }

    /// The first need that a member doesn't meet; nil also while it has not reported.
    func refusal(of needs: [PlacementNeed], on node: NodeID) -> String? {
        guard !needs.isEmpty, let facts = nodes[node]?.report?.load.facts else { return nil }
        let name = name(of: node)
        return needs.lazy.compactMap { $0.refusal(by: name, facts) }.first
    }

    /// A running app may leave the node with its volumes, because a move takes them along.
    private func volumeRefusal(of app: AppRecord, on node: NodeID) -> String? {
        guard app.volumeNode != .zero else { return "it is not the app's turn" }
        return app.volumeNode.flatMap { $0 == node ? nil : "its volumes are on \(name(of: $0))" }
    }

    /// Why a node has too little memory for these apps; nil if it has enough.
    func memoryRefusal(of apps: [AppRecord], on node: NodeID) -> String? {
        if plansByNeed { return lackOfRoom(for: apps, on: node) }
        let demands = apps.compactMap(\.demand)
        guard let load = nodes[node]?.report?.load, !demands.isEmpty else { return nil }
        let total = Int64(load.capacity.ramBytes)
        let used = Resources(load.device, of: load.capacity).ram + demands.reduce(0) { $0 + $1.ram }
        return used > total ? "its memory would be used to \(used * 100 / max(1, total)) %" : nil
    }

    /// The members that can be given a queued app now.
    func candidates(for app: AppRecord) -> [NodeID] {
        let needs = needs(of: app)
        return members.map(\.id).filter {
            nodes[$0]?.isPresent == true && (volumeRefusal(of: app, on: $0) ?? refusal(of: needs, on: $0)) == nil
        }
    }

    /// Why a queued app gets no node, if no present node may run it; else nil.
    func unplaceableReason(_ app: AppRecord) -> String? {
        if let reason = missingDependency(of: app) ?? reason(ofMissingHardware: app) { return reason }
        guard let home = app.volumeNode else { return unplaceableReason(needs(of: app)) ?? takenPortReason(app) }
        guard !app.isWaiting else { return nil }
        if home == .zero {
            guard case .blocked(let reason) = startingPlace(of: app) else {
                return "waits until an app with the same data has a device"
            }
            return reason + advice(toGather: app)
        }
        guard nodes[home]?.isPresent == true else {
            let hasStandby = usableCopy(of: app) != nil || !promotions(for: app).isEmpty
            let willFailOver = supports(.restingStandbys) && hasStandby
            let delay = willFailOver ? reason(toDelayFailover: app)?.text : nil
            return delay ?? "waits for \(name(of: home)), which has its volumes"
        }
        let taken = app.shared.replicasPerNode > 0 ? HostPorts(self).refusal(of: app, on: home) : nil
        return (refusal(of: needs(of: app), on: home) ?? taken).map {
            "\(name(of: home)), which has its volumes, may not run it: \($0)" + advice(toGather: app)
        }
    }

    /// How the data of an app comes to a node that may run it, for people. It is added to a sentence.
    private func advice(toGather app: AppRecord) -> String {
        guard !app.isStopped, let (node, places) = gathering(for: app),
            let place = places.first(where: { $0.node != node })
        else { return "" }
        let target = name(of: node)
        guard let carrier = place.carrier else {
            let when = supports(.transfers) ? "first" : "when all devices have this version of Poise"
            return place.record.map { ". \($0.name) moves to \(target) \(when)" } ?? ""
        }
        return carrier.goal == node
            ? ". \(carrier.name) moves to \(target) first"
            : ". \(carrier.name) would have to move to \(target), and can't"
    }

    /// Why each node that may run the app has no free port for it; nil if one has.
    private func takenPortReason(_ app: AppRecord) -> String? {
        guard app.hasExclusiveClaims else { return nil }
        let ports = HostPorts(self)
        var reason: String?
        for node in candidates(for: app) {
            guard let refusal = ports.refusal(of: app, on: node) else { return nil }
            let lack = app.hostPorts.isEmpty ? "a place for it" : "its ports free"
            reason = reason ?? "no device has \(lack): \(name(of: node)): \(refusal)"
        }
        return reason
    }

    /// Why no present node meets all needs; nil if one does, and if no node is present.
    func unplaceableReason(_ needs: [PlacementNeed]) -> String? {
        guard !needs.isEmpty else { return nil }
        let present = members.filter { nodes[$0.id]?.isPresent == true }.sorted { $0.name < $1.name }
        var reasons: [String] = []
        for member in present {
            guard let refusal = refusal(of: needs, on: member.id) else { return nil }
            if reasons.count < 4 { reasons.append("\(member.name): \(refusal)") }
        }
        guard !present.isEmpty else { return nil }
        if present.count > reasons.count { reasons.append("and \(present.count - reasons.count) more") }
        return "no present device may run it: \(reasons.joined(separator: "; "))"
    }
}

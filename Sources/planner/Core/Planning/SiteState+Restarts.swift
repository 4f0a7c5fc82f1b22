import Contracts

/// Why no live move of one version of an app can succeed.
struct LastingRefusal: FieldCodable, Hashable {
    /// See ``AppRecord/specificationHash``.
    var version: Digest
    var reason: String
    /// Block time at which a move has harmed the app; nil if a move was refused. Since format 4.
    var harmedAt: Int64?

    static let fields = ByteFields(
        Self.init, .value(\.version), .text(\.reason, "the reason of a lasting refusal", limit: Receipt.textLimit),
        ByteField<Self, Int64?>.since(4, .optional(\.harmedAt), default: nil))
}

extension AppRecord {
    /// So many moves in a row may fail before the app rests. Up to then the cause may be the target.
    private static let freeAttempts: UInt32 = 3

    /// Why this version can't move live, with what helps; nil if no attempt has shown that.
    var liveMoveRefusal: String? { lastingRefusal.flatMap { $0.version == specificationHash ? $0.reason : nil } }

    /// Block time until which the site doesn't move the app by itself, because its last moves have failed.
    var restsUntil: Int64 {
        guard failedMoves >= Self.freeAttempts else { return 0 }
        // One that follows another app has no network until it has arrived.
        return movedAt + Exclusion.time(after: networkOwner == nil ? failedMoves - Self.freeAttempts + 1 : 1)
    }

    /// Whether a strategy may move it at block time `time`. After a move, a synchronous standby has to catch up.
    func mayBeBalanced(at time: Int64) -> Bool {
        movesLive && liveMoveRefusal == nil && isFreeToMove(at: time) && condition == nil
            && !specification.isSynchronous
    }

    /// Whether neither a failed move nor an update keeps it on its node.
    func isFreeToMove(at time: Int64) -> Bool {
        restsUntil <= time && goal == nil && waitingVersion == nil && !isWatched
    }

    /// An app that keeps crashing can't be moved, but it has no memory to lose either. Whether it needs nothing else of its node.
    var mayCrashElsewhere: Bool { isMovable && !dependsOnData && group.isEmpty }

    /// Whether a receipt tells of a lasting refusal that is not noted yet.
    func isNewRefusal(_ receipt: Receipt) -> Bool { receipt.isLasting == true && movesLive && liveMoveRefusal == nil }

    /// Ends the running move, which its source or target has refused.
    mutating func endMove(refusedBy receipt: Receipt, at time: Int64, format: UInt32) {
        if receipt.isLasting == true, movesLive, move?.restarts != true {
            // The target is not the cause, so it may get the app by a restart.
            lastingRefusal = LastingRefusal(version: specificationHash, reason: receipt.reason)
        } else if let move {
            excludeTarget(move.to, at: time, format: format)
        }
        keepOnNode(.quote(receipt.reason), at: time)
    }

    /// Failures long ago don't add to the next one.
    mutating func expireFailedMoves(at time: Int64) {
        if failedMoves > 0, time - max(movedAt, restsUntil) > 86_400_000 { failedMoves = 0 }
    }
}

/// Apps that can't move live, on nodes that are drained or leave.
extension SiteState {
    /// Milliseconds before a node has left from which an app whose moves fail is restarted elsewhere. Later it would lose its files, too.
    private static let lastChance: Int64 = 180_000

    /// Where an app goes now that must leave its node; nil if it stays for now.
    func drainTarget(
        for app: AppRecord, _ load: EffectiveLoad, _ ports: HostPorts, where isAllowed: (NodeID) -> Bool = { _ in true }
    ) -> NodeID? {
        let goal = app.goal.flatMap { $0 == app.node ? nil : $0 }
        let restarts = goal.map { self.restarts(app, with: app, to: $0, ordered: nil) } ?? mustRestart(app)
        let isUrgent = hasLastChance(app)
        guard restarts || app.liveMoveRefusal == nil,
            (isUrgent ? app.movedAt + Self.exclusionTime : app.restsUntil) <= time
        else { return nil }
        func target(among candidates: [NodeID]?) -> NodeID? {
            bestTarget(for: app, load, ports, restarts: restarts, ignoresExclusions: isUrgent) { node in
                candidates?.contains(node) != false && isAllowed(node) && (goal == nil || node == goal)
            }
        }
        // The files have to be copied to a third device either way. This way the standby stays in sync meanwhile.
        let risky = standbys(of: app).filter { goal == nil && !isUrgent && losesSync(app, byMoveTo: $0) }
        if !risky.isEmpty, case let safe = memberIDs.filter({ !risky.contains($0) }),
            bestTarget(for: app, load, ports, restarts: restarts, where: safe.contains) != nil
        {
            return target(among: safe)
        }
        // A standby has nearly all files already.
        let preferred = supports(.standbysInMoves) ? standbys(of: app).filter { hasCPU(for: app, on: $0, load) } : []
        if !preferred.isEmpty, let standby = target(among: preferred) { return standby }
        return target(among: nil)
    }

    private func hasCPU(for app: AppRecord, on node: NodeID, _ load: EffectiveLoad) -> Bool {
        guard let row = load[node] else { return false }
        return group(of: app).reduce(row.load) { $0 + EffectiveLoad.demand(of: $1, parameters) } <= row.capacity
    }

    /// Whether the site moves an app by a restart, though its label asks for live moves.
    func mustRestart(_ app: AppRecord) -> Bool {
        guard supports(.movesByRestart), app.movesLive, let node = app.node.flatMap({ nodes[$0] }),
            node.restartsApps || node.leaveDeadline != nil || isLeftBehind(app)
        else { return false }
        return hasLastChance(app) || !canMoveLive(app)
    }

    /// Whether only a restart can take a running app to another node, and one would.
    func needsRestart(_ app: AppRecord, _ load: EffectiveLoad, _ ports: HostPorts) -> Bool {
        app.phase == .running && app.movesLive && !canMoveLive(app)
            && bestTarget(for: app, load, ports, restarts: true) != nil
    }

    /// False only for lasting causes: a node that is silent or full now may take the app later.
    private func canMoveLive(_ app: AppRecord) -> Bool {
        app.liveMoveRefusal == nil
            && members.contains { member in
                member.id != app.node && nodes[member.id]?.losesApps == false
                    && (refusal(of: needs(of: app), on: member.id) ?? restoreRefusal(of: app, on: member.id)) == nil
            }
    }

    private func hasLastChance(_ app: AppRecord) -> Bool {
        guard supports(.movesByRestart), !app.exclusions.isEmpty,
            let end = app.node.flatMap({ nodes[$0]?.leaveDeadline })
        else {
            return false
        }
        return end - time <= Self.lastChance
    }

    /// The operator wants the apps of a node to move now, so none rests any longer.
    mutating func endRest(ofAppsOn node: NodeID) {
        for name in apps.names where apps[name]?.node == node { apps[name]?.failedMoves = 0 }
        retryTransfers { $0.source == node }
    }
}

import Contracts

/// Apps with ``Protection/always``: see docs/decisions/0074-synchronous-replication.md. Since format 4.
///
/// The chain keeps one promise: while it calls a standby current, that standby has every write that the app has
/// confirmed. So the app may fail over to it at once, and to no other without the operator's consent.
extension SiteState {
    // MARK: Receipts

    /// Applies a receipt of the app's own device about its standby.
    ///
    /// - Returns: false if it has no effect, such as one that is late.
    func synchronize(_ app: inout AppRecord, by receipt: Receipt, at time: Int64) -> Bool {
        let standby = app.synchronousStandby
        switch receipt.outcome {
        case .synchronizing where standby == nil && app.isSynchronous:
            guard let node = app.copyTargets.first else { return false }
            app.synchronousStandby = SynchronousStandby(node: node, session: height, isCurrent: false)
        case .synchronized where standby?.isCurrent == false && standby?.session == receipt.session:
            app.synchronousStandby?.isCurrent = true
        case .unsynchronized where standby != nil && standby?.session == receipt.session:
            app.endSynchronization(at: time)
            app.copyOverdueAt = time
            app.copyDelay = receipt.reason
            if standby?.node == app.copyTargets.first { noteLapse(ofStandbyOf: &app, isLasting: false) }
        case .unheldSocket where app.isSynchronous && app.unheldSocket == nil:
            app.unheldSocket = receipt.path
        default: return false
        }
        return true
    }

    /// Just before the app arrives at the target of its move, which has let none of its packets pass so far. So a
    /// current standby stays current. If that was the target, the source has all writes and takes its place.
    func handOverStandby(of app: inout AppRecord) {
        guard let standby = app.synchronousStandby, let source = app.node else { return }
        let node = standby.node == app.move?.to ? source : standby.node
        app.synchronousStandby = SynchronousStandby(node: node, session: height, isCurrent: standby.isCurrent)
    }

    /// Whether a move to this node would leave an app of the group without a standby in sync. After a move to the
    /// standby, the source takes its place. A drained source can't, and any source has shared data for only one app.
    func losesSync(_ app: AppRecord, byMoveTo node: NodeID) -> Bool {
        guard supports(.standbyReplacement) else { return false }
        let records = group(of: app).filter { $0.currentStandby?.node == node }.flatMap(localRecords)
        let isDrained = app.node.flatMap { nodes[$0] }?.losesApps == true
        return !records.isEmpty && (isDrained || Set(records).count < records.count)
    }

    // MARK: Failovers

    /// The standbys from which an app may go on when its device is away, the newest first.
    func standbysForFailover(of app: AppRecord) -> [AppCopy] {
        let away = localRecords(of: app).filter { isAway($0.node) }
        return acceptableStandbys(of: app).filter { away.allSatisfy($0.covers) }
    }

    /// The standbys that are new enough for a failover, by the app's labels.
    func acceptableStandbys(of app: AppRecord) -> [AppCopy] {
        let isGivenUp = localRecords(of: app).allSatisfy { nodes[$0.node] == nil }
        let mayLoseWrites = isGivenUp || app.specification.failoverDelay != nil
        if app.defaultProtection != nil, !mayLoseWrites {
            let isLossless = hasLosslessStandby(app) && !staysDown(app) && app.layerDatabase == nil
            return isLossless ? app.currentStandby.map { [$0] } ?? [] : []
        }
        if let current = app.currentStandby { return mayLoseWrites || hasLosslessStandby(app) ? [current] : [] }
        return !app.specification.isSynchronous || mayLoseWrites ? app.copies : app.copies.filter(\.isOfRest)
    }

    /// A socket of the host through which writes to an app's data can be confirmed before the standby has them. It may
    /// belong to another app with the same data.
    func unheldSocket(onDataOf app: AppRecord) -> String? {
        app.unheldSocket ?? localRecords(of: app).flatMap(users).compactMap(\.unheldSocket).first
    }

    /// Whether a standby has all confirmed writes, also those that no packet has confirmed.
    func hasLosslessStandby(_ app: AppRecord) -> Bool {
        app.currentStandby != nil && unheldSocket(onDataOf: app) == nil
    }

    /// Why an app with `poise.protect: always` doesn't leave its silent node.
    func reason(toAwaitWritesOf app: AppRecord, on node: NodeID) -> AppReason {
        guard app.currentStandby != nil, let socket = unheldSocket(onDataOf: app) else {
            return AppReason(.awaitsWrites, name(of: node))
        }
        return AppReason(.awaitsSocketWrites, name(of: node), socket)
    }

    /// What an app leaves behind that has just started from its current standby. Call it before its data is recorded.
    func takeover(by app: AppRecord) -> Takeover? {
        let left = localRecords(of: app).filter { $0.node != app.node }
        guard app.isTakingOver, hasLosslessStandby(app), let newest = left.max(by: { $0.generation < $1.generation })
        else { return nil }
        return Takeover(node: newest.node, incarnation: newest.generation)
    }

    // MARK: Submissions

    /// - Throws: ``Refusal`` if an app could confirm a write that its standby doesn't get.
    func checkSynchronousApps(in submission: [AppSpecification]) throws(Refusal) {
        let names = Set(submission.map(\.name))
        let all = submission + apps.ascending.map(\.specification).filter { !names.contains($0.name) }
        for app in all where app.isSynchronous {
            let isNew = names.contains(app.name)
            if isNew, let reason = obstacle(toReplicating: app, among: all) {
                throw Refusal(.unprotectable, "\(app.name) can't have poise.protect: always, because \(reason)")
            }
            for other in isNew ? all : submission where !other.isSynchronous {
                guard let shared = link(between: app, and: other) else { continue }
                throw Refusal(
                    .unprotectable,
                    "\(other.name) shares \(shared) with \(app.name), and could tell a client of a write that no "
                        + "standby has yet: give both the label poise.protect: always, or neither")
            }
        }
    }

    private func obstacle(toReplicating app: AppSpecification, among all: [AppSpecification]) -> String? {
        if !app.isHoldable {
            let way = app.network == .host ? "network_mode: host" : "an address of its own in the local network"
            return "Poise can't hold back the packets of an app with \(way). Publish its ports instead"
        }
        if app.recovery == .fresh { return "poise.restart: fresh lets it start with empty volumes. Remove that label" }
        if app.constraints.contains(where: { $0.attribute == .hostname && $0.isEqual }) {
            return "it is pinned to one device, so no other can be its standby. Allow it two devices"
        }
        if let reason = lackOfChangeEvents(for: app) { return reason }
        let written = app.data.filter { !app.onlyReads($0) }
        func isOfServer(_ name: DataName) -> Bool {
            all.contains { $0.schedule == nil && $0.data.contains { $0.contains(name) } }
        }
        if app.schedule != nil, let own = written.first(where: { !isOfServer($0) }) {
            return "a job ends before a standby has \(own.name). Use backups for that data"
        }
        return written.first { name in members.allSatisfy { isTied(name, to: $0.id) } }.map {
            "it writes to \($0.name), which stays on its device. Use a volume, or a folder below POISE_DATA"
        }
    }

    /// Why fewer than two devices can follow the changes of an app's data; nil if two can.
    private func lackOfChangeEvents(for app: AppSpecification) -> String? {
        let devices = members.filter { nodes[$0.id]?.isWitness != true }
        let reasons = devices.compactMap { device -> String? in
            guard let facts = facts(of: device.id) else { return nil }
            let refusals = app.data.compactMap { PlacementNeed.changeEvents($0).refusal(by: device.name, facts) }
            return refusals.first.map { "\(device.name) can't replicate its data: \($0)" }
        }
        guard devices.count - reasons.count < 2, let reason = reasons.first else { return nil }
        return "\(reason). The app and its standby need two such devices. Without them, use poise.protect: 30s"
    }

    /// What two apps share that a standby has to do with, for people.
    private func link(between app: AppSpecification, and other: AppSpecification) -> String? {
        if app.sharesNetwork(with: other) { return "its network" }
        let replicated = app.data(sharedWith: other).first { name in
            name.kind == .volume || members.contains { facts(of: $0.id)?.isData(name.name) == true }
        }
        return replicated.map { "the \($0.kind == .volume ? "volume" : "folder") \($0.name)" }
    }
}

extension AppRecord {
    /// The standby that has all writes that were confirmed over the network.
    var currentStandby: AppCopy? {
        guard let standby = synchronousStandby, standby.isCurrent else { return nil }
        return copies.first { $0.node == standby.node }
    }

    /// Whether it is being started from that standby. No packet of it passes until the chain knows that it runs.
    var isTakingOver: Bool { phase == .placed && currentStandby != nil && currentStandby?.node == node }

    /// The standby ages from now on. The period of a loss still begins at its last snapshot, as it may forget rounds.
    mutating func endSynchronization(at time: Int64) {
        if let current = currentStandby { addCopy(on: current.node, at: time, takenAt: current.takenAt) }
        synchronousStandby = nil
    }

    /// Lets another version go on with the same standby, if that has all its data.
    mutating func inheritStandby(from old: AppRecord) {
        let staysDefault = specification.takesDefaultProtection && old.defaultProtection != nil
        guard staysDefault || specification.isSynchronous && old.isSynchronous, node != nil, node == old.node,
            specification.volumes == old.specification.volumes
        else { return }
        if staysDefault { defaultProtection = old.defaultProtection }
        copyTargets = old.copyTargets
        copies = old.copies
        synchronousStandby = old.synchronousStandby
    }
}

extension Receipt {
    /// The path in its reason. An app has chosen that, and terminals show it.
    var path: String { String(decoding: reason.utf8.filter { $0 >= UInt8(ascii: " ") }, as: UTF8.self) }
}

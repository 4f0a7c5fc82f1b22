import Contracts

/// A failover of an app with data loses its newest writes. So it waits out a short outage, is never undone, and stays
/// a problem until the operator has decided: see docs/decisions/0071-one-history.md. Since format 4.
extension SiteState {
    /// Those of an app's data that it or another app writes to.
    private func writtenRecords(of app: AppRecord) -> [DataRecord] {
        guard supports(.lostWrites) else { return [] }
        return localRecords(of: app).filter { record in (users(of: record) + [app]).contains { $0.writes(record.name) }
        }
    }

    /// The proxy stores only certificates, which it gets again. While it waits, no app has its name.
    private static func canRecreateData(_ app: String) -> Bool { app == WebProxy.name }

    /// Why an app doesn't go on without the data of its silent node yet, for people; nil if it may.
    func reason(toDelayFailover app: AppRecord) -> AppReason? {
        guard !hasLosslessStandby(app), !Self.canRecreateData(app.name) else { return nil }
        for record in writtenRecords(of: app) {
            // Apps that share data fail over together.
            let chosen = (users(of: record) + [app]).compactMap(\.specification.failoverDelay).max()
            let delay = chosen ?? Protection.usualFailoverDelay
            guard let node = nodes[record.node], node.absent, time - node.seenAt < delay else { continue }
            return AppReason(.awaitsNewestWrites, Self.words(delay), name(of: record.node))
        }
        return nil
    }

    /// Once an app is placed on another node, that may confirm writes to clients. A return would drop them.
    mutating func forbidReturn(of app: AppRecord) {
        guard app.former != nil, app.move == nil, !writtenRecords(of: app).isEmpty else { return }
        apps[app.name]?.former = nil
    }

    // MARK: Shared data

    /// Each app has its own standby of the data that it shares, and these differ in their age. So one app goes first,
    /// and the others start on what it has brought.
    func failoverLeader(among all: [(app: AppRecord, standby: AppCopy)]) -> AppRecord? {
        var candidates = all
        func prefer(_ isBetter: ((app: AppRecord, standby: AppCopy)) -> Bool) {
            if candidates.contains(where: isBetter) { candidates = candidates.filter(isBetter) }
        }
        if supports(.newestStandbyLeads) {
            if all.contains(where: { $0.app.currentStandby != nil }) {
                prefer { $0.app.currentStandby != nil }
            } else if let newest = all.max(by: { $0.standby.time < $1.standby.time }) {
                // Snapshots at intervals are never of the same age.
                let app = newest.app
                let tolerance = app.isSynchronous ? 0 : app.protection.map(Self.ageLimit) ?? 0
                prefer { newest.standby.time - $0.standby.time <= tolerance }
            }
            prefer { !$0.app.failedNodes.contains($0.standby.node) }
        }
        func size(_ app: AppRecord) -> Int { localRecords(of: app).count }
        return candidates.map(\.app).max { (size($0), $1.name) < (size($1), $0.name) }
    }

    /// An app without a node sends its standby nothing. So that lacks what another app writes to their data meanwhile.
    mutating func dropOutdatedStandby(of name: String) {
        guard supports(.newestStandbyLeads), var app = apps[name], app.node == nil,
            app.synchronousStandby != nil
        else { return }
        let isOutdated = localRecords(of: app).contains { record in
            users(of: record).contains { other in
                // Beside an app that has failed over, the standby brings only the data that they don't share.
                guard let node = other.node, !other.hasEnded, !app.hasCopy(on: node) else { return false }
                return other.writes(record.name)
            }
        }
        guard isOutdated else { return }
        app.endSynchronization(at: time)
        apps[name] = app
    }

    // MARK: Lost writes

    /// Records what an app lacks whose program has begun to run. Call it before its data is recorded on the new node.
    mutating func recordLoss(byStartOf app: AppRecord) {
        if app.isTakingOver, hasLosslessStandby(app) { return }
        for record in writtenRecords(of: app) where record.node != app.node {
            recordLoss(of: record, for: app.name, from: app.node.flatMap(app.snapshotTime))
        }
    }

    /// Records what the data of a promotion lacks: for the apps that wait for it, or else for the one that it was of.
    mutating func recordLoss(byPromotion transfer: TransferRecord) {
        guard let owner = transfer.standby.flatMap({ self[withRemoved: $0] }) else { return }
        // Its device has checked that, as before a takeover.
        if hasLosslessStandby(owner), owner.currentStandby?.node == transfer.order.target { return }
        let waiting = apps.ascending.filter { !$0.rests }
        for record in transfer.order.data.compactMap({ data[$0, transfer.order.source] }) {
            let users = waiting.filter { ($0.nextVersion ?? $0).data.contains(where: record.name.overlaps) }
            for app in users.isEmpty ? [owner] : users {
                recordLoss(of: record, for: app.name, from: owner.snapshotTime(on: transfer.order.target))
            }
        }
    }

    private mutating func recordLoss(of record: DataRecord, for app: String, from: Int64?) {
        guard record.isConfirmed else { return }
        let device = record.lostWith ?? name(of: record.node)
        let place: LostWrites.Place = nodes[record.node] == nil ? .formerDevice : .data
        add(LostWrites(app: app, device: device, from: from, until: wallTime, place: place))
    }

    /// The node that was to take over has fallen silent, too. It may have run the app before it could report that.
    mutating func recordLoss(ofUnconfirmed app: AppRecord, on node: NodeID) {
        guard app.phase == .placed, !app.isTakingOver, writtenRecords(of: app).contains(where: { $0.node != node })
        else { return }
        let place: LostWrites.Place = nodes[node] == nil ? .formerDevice : .data
        let from = wallTime - (time - app.since)
        add(LostWrites(app: app.name, device: name(of: node), from: from, until: wallTime, place: place))
    }

    /// A return drops the memory and the files of the successor. For a protected app these are data.
    ///
    /// - Parameter successor: before the return begins, and before it ends.
    mutating func recordLoss(byReturnOf successor: AppRecord) {
        guard supports(.lostWrites), let node = successor.node, let protection = successor.specification.protection,
            protection.content != .volumes
        else { return }
        let from = wallTime - (time - successor.since)
        add(LostWrites(app: successor.name, device: name(of: node), from: from, until: wallTime, place: .container))
    }

    mutating func recordLoss(byUndoneMove receipt: Receipt, on source: NodeID) throws(Refusal) {
        let index = try undoneMove(of: receipt, from: source)
        unconfirmedMoves.remove(at: index)
        let from = max(0, min(receipt.takenAt ?? 0, wallTime))
        add(LostWrites(app: receipt.app, device: name(of: source), from: from, until: wallTime, place: .undoneMove))
    }

    mutating func loseWrites(on node: NodeID) {
        for index in lostWrites.indices where lostWrites[index].device == name(of: node) {
            if lostWrites[index].place != .undoneMove { lostWrites[index].place = .formerDevice }
        }
    }

    private mutating func add(_ new: LostWrites) {
        guard !Self.canRecreateData(new.app) else { return }
        var loss = new
        let key = (new.app, new.device, new.place)
        if let index = lostWrites.firstIndex(where: { ($0.app, $0.device, $0.place) == key }) {
            let earlier = lostWrites.remove(at: index)
            loss.from = earlier.from.flatMap { first in new.from.map { min(first, $0) } }
        }
        lostWrites = lostWrites.suffix(Self.appLimit - 1) + [loss]
        // A further loss gets an alert of its own.
        let notice = SiteProblem(.lostWrites, new.app).id
        notices.removeAll { $0 == notice }
    }

    func checkLoss(of app: String, on device: String) throws(Refusal) {
        guard lostWrites.contains(where: { $0.app == app && $0.device == device }) else {
            throw Refusal(.orderWithoutEffect, "\(app) has lost no writes on \(device)")
        }
    }

    /// One for each app.
    var lossProblems: [SiteProblem] {
        Dictionary(grouping: lostWrites, by: \.app).sorted { $0.key < $1.key }.map { app, losses in
            let accept = "to go on without them: sudo poise volumes accept-loss \(app)"
            let remedy = losses.last { $0.place == .data }.map { "\(accept). \(wayBack(to: $0))" }
            let cause = losses.allSatisfy { $0.place == .undoneMove } ? "a failed move" : "a failover"
            let detail = "after \(cause), \(app) lacks " + losses.map(describe).joined(separator: ". It also lacks ")
            var problem = SiteProblem(.lostWrites, app, detail, remedy: remedy ?? accept)
            problem.lostWrites = losses
            return problem
        }
    }

    private func wayBack(to loss: LostWrites) -> String {
        let isAbsent = members.contains { $0.name == loss.device && isAway($0.id) }
        return "To go back to that state instead\(isAbsent ? ", once \(loss.device) is back" : ""): "
            + "sudo poise volumes bring-back \(loss.app) --on \(loss.device)"
    }

    private func describe(_ loss: LostWrites) -> String {
        let clock = care.settings.clock
        let start = loss.from.map { "from \(clock.text($0)) " } ?? ""
        // Rounded up to a second.
        let end = "until \(clock.text(loss.until + 999)) \(clock.name.isEmpty ? "UTC" : clock.name)"
        let place =
            switch loss.place {
            case .data: "They are on the disk of \(loss.device)"
            case .container: "\(loss.device) keeps them for a day, in a container named poise-superseded-\(loss.app)-…"
            case .formerDevice: "They are on the disk of the former \(loss.device), which has left the cluster"
            case .undoneMove: "It may have answered clients on the move's target before it went on at \(loss.device)"
            }
        return "any writes \(start)\(end). \(place)"
    }
}

extension AppRecord {
    /// A standby from before format 4 has only the time of its receipt.
    fileprivate func snapshotTime(on node: NodeID) -> Int64? {
        let interval = (protection?.interval ?? 0) * 1_000
        return copies.first { $0.node == node }.map { $0.takenAt ?? $0.time - interval }
    }

    func writes(_ name: DataName) -> Bool {
        name == imageData || shared.data.contains { $0.overlaps(name) && !specification.onlyReads($0) }
    }
}

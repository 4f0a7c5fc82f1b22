import Contracts

/// A standby belongs to its data: see docs/decisions/0082-standbys-of-data.md. Since format 5.
///
/// An app usually fails over by starting from its own standby. If the app that a standby was made for won't do that, a
/// *promotion* makes the standby's files the newest state of their data, and any app can then start on them.
extension SiteState {
    struct Promotion {
        /// The app that the standby was made for. It may have been removed.
        var owner: AppRecord
        var standby: AppCopy
        /// All that the standby has of data whose device is away, so that the pieces are of one moment.
        var records: [DataRecord]
    }

    /// Whether an app can start from its standby as that is. It would otherwise get back data that the operator has
    /// removed, or run in a version that nobody wants any more.
    func canStart(_ app: AppRecord, from standby: AppCopy) -> Bool {
        guard !standby.isOfRest || app.next == nil else { return false }
        return standby.omitted.allSatisfy { hasRecord(of: $0, for: app) }
    }

    /// What would give a waiting app the data whose device is away, the best first. It is empty if the app would still
    /// lack some, because a failover may lose writes, and would gain nothing then.
    func promotions(for app: AppRecord) -> [Promotion] {
        guard supports(.restingStandbys), app.phase == .pending, !app.isStopped else { return [] }
        let needed = localRecords(of: app.nextVersion ?? app).filter { isAway($0.node) }
        let others = Set(needed.flatMap { users(of: $0) + removedUsers(of: $0) }.map(\.name))
        let all = others.union([app.name]).sorted().compactMap { self[withRemoved: $0] }.compactMap(promotion)
        let own = acceptableStandbys(of: app)
        func isCovered(_ record: DataRecord) -> Bool {
            all.contains { $0.records.contains(record) } || own.contains { $0.covers(record) }
        }
        guard needed.allSatisfy(isCovered) else { return [] }
        let useful = all.filter { $0.owner.name == app.name || $0.records.contains(where: needed.contains) }
        func rank(_ promotion: Promotion) -> (Int, Int64, String) {
            (promotion.records.count, promotion.standby.time, promotion.owner.name)
        }
        return useful.sorted { rank($0) > rank($1) }
    }

    /// Nil if the app has no standby to offer, or if an app with the same data is to fail over by itself.
    private func promotion(of owner: AppRecord) -> Promotion? {
        guard !owner.phase.isPlaced else { return nil }
        let away = localRecords(of: owner).filter { record in
            isAway(record.node) && owner.data.contains { $0.contains(record.name) }
        }
        for standby in acceptableStandbys(of: owner) where !isAway(standby.node) {
            guard owner.rests || !canStart(owner, from: standby) || hasHardware(owner, besides: standby) else {
                continue
            }
            let covered = away.filter(standby.covers)
            let records = covered.filter { $0.node == covered[0].node }
            let needs = records.flatMap { dataNeeds(of: $0, isCarried: true) }
            let isTaken = records.flatMap(users).contains {
                $0.phase.isPlaced || !$0.rests && copyToGoOn(with: $0) != nil
            }
            guard !records.isEmpty, !isTaken, refusal(of: needs, on: standby.node) == nil else { continue }
            return Promotion(owner: owner, standby: standby, records: records)
        }
        return nil
    }

    /// At the end of a block. A promotion waits out a short outage, as any failover does.
    mutating func beginPromotions() {
        let waiting = apps.values.filter { $0.phase == .pending && !$0.isStopped && $0.dependsOnData }
        for app in waiting.sorted(by: { $0.name < $1.name }) {
            guard let promotion = promotions(for: app).first else { continue }
            let source = promotion.records[0].node
            let names = DataName.outermost(promotion.records.map(\.name))
            let transfer = automaticTransfer(of: names, from: source, to: promotion.standby.node)
            let concerned = [app, promotion.owner]
            guard concerned.allSatisfy({ reason(toDelayFailover: $0) == nil && reason(toAwaitExchange: $0) == nil }),
                nodes[source] == nil || reasonToWait(for: source) == nil, recentFailure(of: transfer) == nil,
                openTransfers.count < Self.transferLimit, !openTransfers.contains(where: { $0.order.overlaps(names) })
            else { continue }
            begin(transfer, isOrdered: false, standby: promotion.owner.name)
        }
    }

    /// Whether it is a promotion whose source is back. That has the newest state, and no app has written elsewhere.
    func isNeedless(_ transfer: TransferRecord) -> Bool { transfer.standby != nil && !isAway(transfer.order.source) }
}

import Contracts
import Identity

/// Moves data that no running app takes along: see docs/decisions/0080-transfers.md. Since format 5.
///
/// No app starts on the data while its transfer is open, so the copy can't be older than the source. Until the target
/// has reported that the data is in place, the source has all of it, and the transfer can end at any moment.
extension SiteState {
    /// Records at most. The oldest one that has ended makes room for a new one.
    static let transferLimit = 1_024
    /// Milliseconds for which the record of a successful transfer stays.
    private static let transferMemory: Int64 = 600_000

    var openTransfers: [TransferRecord] { transfers.filter(\.isOpen) }

    func check(_ transfer: DataTransfer) throws(Refusal) {
        guard transfer.isWellFormed, !transfers.contains(where: { $0.order.id == transfer.id }) else {
            throw Refusal(.orderWithoutEffect, "a transfer needs a new ID, data, and another device or name")
        }
        for node in [transfer.source, transfer.target] {
            guard nodes[node]?.isWitness == false else { throw Refusal(.unknownNode, node.short) }
            guard !isAway(node) else { throw Refusal(.nodeUnfit, "\(name(of: node)) is silent") }
        }
        for piece in transfer.data {
            guard let record = data[piece, transfer.source], record.networkSource == nil else {
                throw Refusal(.dataElsewhere, "\(name(of: transfer.source)) doesn't have the newest state of \(piece)")
            }
            guard let refusal = refusal(of: dataNeeds(of: record, isCarried: true), on: transfer.target) else {
                continue
            }
            throw Refusal(.nodeUnfit, "\(piece) can't move to \(name(of: transfer.target)): \(refusal)")
        }
        if let new = transfer.newName, !data[new].isEmpty { throw Refusal(.dataInUse, "\(new) exists already") }
        guard openTransfers.count < Self.transferLimit, stayingFolders(in: transfer).count <= DataOrder.limit else {
            throw Refusal(.dataInUse, "too much data is being moved: try again later, or name less")
        }
        try checkNoExchange(of: transfer.data + transfer.arriving)
        if let app = placedUser(of: transfer) {
            throw Refusal(.dataInUse, "\(app) uses \(transfer.data.listed): stop it first")
        }
    }

    /// One on a third device is about to go on from a standby, or with empty data.
    private func placedUser(of transfer: DataTransfer) -> String? {
        let recorded = transfer.data.compactMap { data[$0, transfer.source] }.flatMap(users).map(\.name)
        let devices: [NodeID?] = [transfer.source, transfer.target]
        let users = apps.values.filter { app in
            let isNear = devices.contains(app.node) || devices.contains(app.move?.to) || recorded.contains(app.name)
            return app.phase.isPlaced && isNear && transfer.concerns(app)
        }
        return users.map(\.name).min()
    }

    private func stayingFolders(in transfer: DataTransfer) -> [DataName] {
        transfer.data.flatMap(data.records(within:)).filter { $0.node == transfer.target }.map(\.name)
    }

    /// A transfer gives way to a later order, unless a device may be changing the data.
    func checkNoTransfer(of names: [DataName]) throws(Refusal) {
        for other in openTransfers where other.order.overlaps(names) && other.step != .copying && !isAway(other.worker)
        {
            throw Refusal(.appMoving, "\(other.order.data.listed) is being moved: try again when it has arrived")
        }
    }

    mutating func cancelTransfers(of names: [DataName]) {
        for other in openTransfers where other.order.overlaps(names) {
            end(other, failure: "a later order has taken its place")
        }
    }

    /// - Parameter standby: see ``TransferRecord/standby``.
    mutating func begin(_ transfer: DataTransfer, isOrdered: Bool, standby: String? = nil) {
        cancelExchanges(of: transfer.data + transfer.arriving)
        let failed = lastFailure(of: transfer.data, to: transfer.target)
        transfers.removeAll { $0 == failed }
        if transfers.count >= Self.transferLimit, let oldest = transfers.firstIndex(where: { !$0.isOpen }) {
            transfers.remove(at: oldest)
        }
        let record = TransferRecord(
            order: transfer, isOrdered: isOrdered, incarnation: nextIncarnation,
            unconfirmed: transfer.data.filter { data[$0, transfer.source]?.isConfirmed == false },
            staying: stayingFolders(in: transfer), step: standby == nil ? .copying : .placing,
            number: care.newNumber(), since: time, failures: failed?.failures ?? 0, standby: standby)
        transfers.append(record)
        nextIncarnation += 1
    }

    /// Why an app may not start; nil if none of its data is being transferred.
    func reason(toAwaitTransfer app: AppRecord) -> String? {
        let open = transfers.first { $0.isOpen && $0.order.concerns(app) }
        return open.map {
            "its data is \($0.standby == nil ? "being moved" : "failing over") to \(name(of: $0.order.target))"
        }
    }

    /// Why the data that an app waits for has not arrived; nil unless its last transfer has failed.
    func reason(ofFailedTransfer app: AppRecord) -> String? {
        guard let last = transfers.last(where: { $0.order.concerns(app) }), let failure = last.failure else {
            return nil
        }
        return "its data could not be moved to \(name(of: last.order.target)): \(failure)"
    }

    // MARK: Steps

    func transferChores(for here: NodeID) -> [Chore] {
        openTransfers.filter { $0.worker == here }.map { Chore(.transfer, "\($0.order.id)", number: $0.number) }
    }

    mutating func endTransferStep(by result: ChoreResult) {
        guard let record = openTransfers.first(where: { $0.number == result.number }) else { return }
        if result.cause == .outdatedStandby, let app = record.standby { apps[app]?.synchronousStandby = nil }
        if let failure = result.failure ?? invalidation(of: record) { return end(record, failure: failure) }
        switch record.step {
        case .copying: advance(record, to: .placing)
        case .placing:
            recordLoss(byPromotion: record)
            let waiting = record.standby.flatMap { apps[$0] }.flatMap { $0.isWaiting ? $0.name : nil }
            recordArrival(of: record)
            if let waiting { apps[waiting]?.why = AppReason(.dataOnSilentDevice) }
            advance(record, to: record.standby == nil ? .clearing : .ended)
        case .clearing, .ended: advance(record, to: .ended)
        }
    }

    private mutating func recordArrival(of transfer: TransferRecord) {
        let order = transfer.order
        for (old, new) in zip(order.data, order.arriving) {
            claim(new, on: order.target)
            if let renamed = data[old, order.source] { data.remove(renamed) }
            guard transfer.unconfirmed.contains(old), var record = data[new, order.target] else { continue }
            record.isConfirmed = false
            data.put(record)
        }
    }

    private mutating func advance(_ record: TransferRecord, to step: TransferRecord.Step) {
        guard let index = transfers.firstIndex(where: { $0.order.id == record.order.id }) else { return }
        var next = record
        next.step = step
        next.number = care.newNumber()
        next.since = time
        transfers[index] = next
    }

    /// In the last step the data has arrived. Its earlier state then stays where it is, and `poise volumes` lists it.
    private mutating func end(_ record: TransferRecord, failure: String) {
        var ended = record
        if record.step != .clearing {
            ended.failure = failure
            ended.failures = min(record.failures, .max - 1) + 1
        }
        advance(ended, to: .ended)
    }

    // MARK: At the end of a block

    mutating func settleTransfers() {
        guard supports(.transfers) else { return }
        transfers.removeAll(where: openTransfers.filter(isNeedless).contains)
        for record in openTransfers {
            if let reason = invalidation(of: record) ?? reason(toAbandon: record) { end(record, failure: reason) }
        }
        transfers.removeAll { [time] record in
            !record.isOpen && time - record.since > Self.transferMemory + 2 * record.retryDelay
        }
        beginPromotions()
        let wanted = wantedData.sorted { ($0.key.name, $0.key.node) < ($1.key.name, $1.key.node) }
        for (record, target) in wanted where !openTransfers.contains(where: { $0.order.source == record.node }) {
            let together = wanted.filter {
                $0.key.node == record.node && $0.key.apps == record.apps && $0.value == target
            }
            let names = DataName.outermost(together.map(\.key.name))
            beginIfPossible(automaticTransfer(of: names, from: record.node, to: target))
        }
        for node in memberIDs where losesData(node) {
            let next = dataGroups(on: node).lazy.compactMap { [self] in departure(of: $0, from: node).transfer }.first
            if let next { beginIfPossible(next) }
        }
    }

    /// Why the target must not get the records; nil if it may.
    private func invalidation(of record: TransferRecord) -> String? {
        let order = record.order
        guard nodes[order.source] != nil || record.standby != nil, nodes[order.target] != nil else {
            return "a device has left the cluster"
        }
        if let app = record.standby, self[withRemoved: app]?.hasCopy(on: order.target) != true {
            return "its standby is gone"
        }
        guard record.step != .clearing else { return nil }
        guard order.data.allSatisfy({ data[$0, order.source] != nil }) else { return "the data was removed" }
        return placedUser(of: order).map { "\($0) has gone on with the data" }
    }

    /// A transfer waits for a silent device unless that holds up an app, or another target may do.
    private func reason(toAbandon record: TransferRecord) -> String? {
        let order = record.order
        // The target may have used its standby up, and only this transfer tells where the files are then.
        guard record.standby == nil else { return nil }
        guard record.step != .clearing else { return isAway(order.source) ? "its source is silent" : nil }
        let isAwaited = apps.values.contains { $0.phase == .pending && !$0.isStopped && order.concerns($0) }
        if isAway(order.target), isAwaited || !record.isOrdered { return "\(name(of: order.target)) fell silent" }
        guard record.step == .copying else { return nil }
        if isAway(order.source), isAwaited { return "\(name(of: order.source)) fell silent" }
        return record.isOrdered || isAwaited || losesData(order.source) ? nil : "it is no longer needed"
    }

    // MARK: Transfers that the cluster begins

    /// The ID depends on the chain, because a device remembers the exchanges from before a recovery.
    func automaticTransfer(of names: [DataName], from source: NodeID, to target: NodeID) -> DataTransfer {
        let digest = Digest(of: genesis.bytes + "\(care.lastNumber)".utf8, domain: "poise/transfer/1")
        return DataTransfer(id: DataTransfer.id(from: digest), data: names, source: source, target: target)
    }

    private func lastFailure(of names: [DataName], to target: NodeID) -> TransferRecord? {
        transfers.last { $0.failure != nil && $0.order.target == target && $0.order.overlaps(names) }
    }

    /// The failure after which the same transfer still has to wait; nil if it may be tried.
    func recentFailure(of transfer: DataTransfer) -> String? {
        lastFailure(of: transfer.data, to: transfer.target).flatMap {
            time - $0.since < $0.retryDelay ? $0.failure : nil
        }
    }

    /// The operator has asked again, and may have removed the cause.
    mutating func retryTransfers(where isChosen: (DataTransfer) -> Bool) {
        transfers.removeAll { $0.failure != nil && isChosen($0.order) }
    }

    /// A device sends one at a time, so that no job waits for the data of others.
    private mutating func beginIfPossible(_ transfer: DataTransfer) {
        let isBusy = openTransfers.contains { $0.order.source == transfer.source || $0.order.overlaps(transfer.data) }
        guard !isBusy, recentFailure(of: transfer) == nil, (try? check(transfer)) != nil else { return }
        begin(transfer, isOrdered: false)
    }
}

extension TransferRecord {
    /// Milliseconds until the cluster tries a failed one again.
    fileprivate var retryDelay: Int64 { failure == nil ? 0 : Exclusion.time(after: failures) }
}

extension DataTransfer {
    func concerns(_ app: AppRecord) -> Bool { overlaps(app.data + [app.imageData]) || data.contains(where: app.uses) }

    fileprivate var isWellFormed: Bool {
        guard (1...DataOrder.limit).contains(data.count), DataName.outermost(data).count == data.count else {
            return false
        }
        guard let newName else { return source != target }
        return source == target && data.map(\.kind) == [newName.kind] && newName.kind != .folder
    }
}

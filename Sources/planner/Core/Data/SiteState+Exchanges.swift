import Contracts

/// The chain stops the apps of some data, gives a device the chore to exchange it, and starts the apps when all devices
/// of the order have reported. So nothing depends on the command that has given the order. Since format 4.
extension SiteState {
    private var openExchanges: [DataExchange] { exchanges.filter { $0.number != nil }.map(\.order) }

    private func users(ofExchange exchange: DataExchange) -> [AppRecord] {
        apps.ascending.filter { exchange.concerns($0) }
    }

    /// The records of orders that have ended, and keep no app stopped.
    private var dispensableExchanges: [ExchangeRecord] {
        let needed = Set(exchanges.filter { $0.number != nil || !$0.apps.isEmpty }.map(\.group))
        return exchanges.filter { !needed.contains($0.group) }
    }

    func check(_ joint: JointExchange) throws(Refusal) {
        let all = joint.exchanges
        guard !all.isEmpty, Set(all.map(\.id)).count == all.count,
            all.allSatisfy({ one in !all.contains { $0.id != one.id && $0.overlaps(one.data) } })
        else { throw Refusal(.orderWithoutEffect, "an order needs exchanges with different IDs and different data") }
        guard exchanges.count - dispensableExchanges.count + all.count <= ExchangeRecord.limit else {
            throw Refusal(.dataInUse, "too much data is being exchanged: try again when `poise ps` shows less")
        }
        for exchange in all { try check(exchange: exchange) }
        try check(DataOrder.stop(apps: joint.apps + joint.versions.map(\.specification.name)))
        if !joint.versions.isEmpty { try check(joint.versions) }
    }

    private func check(exchange: DataExchange) throws(Refusal) {
        guard nodes[exchange.node] != nil else { throw Refusal(.unknownNode, exchange.node.short) }
        guard !exchanges.contains(where: { $0.order.id == exchange.id }) else {
            throw Refusal(.orderWithoutEffect, "this exchange was ordered before")
        }
        try checkRoom(for: exchange.data)
        try checkNoExchange(of: exchange.data)
        try check(DataOrder.stop(apps: users(ofExchange: exchange).map(\.name)))
        // Otherwise the present state would stay on another device, and not be set aside for good.
        for name in exchange.data where data[name].contains(where: { !exchange.homes.contains($0.node) }) {
            throw Refusal(.dataElsewhere, "\(name) has just moved to another device with its app: run this again")
        }
    }

    /// An exchange on an absent device gives way to a later order, because that device may never be back.
    func checkNoExchange(of names: [DataName]) throws(Refusal) {
        try checkNoTransfer(of: names)
        for other in openExchanges where other.overlaps(names) && !isAway(other.node) {
            throw Refusal(.dataInUse, "\(name(of: other.node)) is exchanging \(other.data.listed): wait for that")
        }
    }

    mutating func cancelExchanges(of names: [DataName]) {
        cancelTransfers(of: names)
        for other in openExchanges where other.overlaps(names) {
            endExchange(other, failure: "a later order has taken its place")
        }
    }

    /// - Parameters:
    ///   - rollbacks: by device.
    ///   - versions: see ``ExchangeRecord/versions``.
    mutating func begin(_ joint: JointExchange, rollbacks: [NodeID: DataRollback] = [:], versions: [UInt64] = []) {
        cancelExchanges(of: joint.exchanges.flatMap(\.data))
        let users = joint.exchanges.flatMap(users(ofExchange:)).map(\.name)
        let names = Set(joint.apps + users + joint.versions.map(\.specification.name)).sorted()
        // This order takes the place of one that was left half done.
        for index in exchanges.indices where exchanges[index].number == nil {
            exchanges[index].apps.removeAll(where: names.contains)
        }
        let surplus = max(0, exchanges.count + joint.exchanges.count - ExchangeRecord.limit)
        let oldest = dispensableExchanges.prefix(surplus)
        exchanges.removeAll(where: oldest.contains)
        for exchange in joint.exchanges {
            let record = ExchangeRecord(
                order: exchange, number: care.newNumber(), failure: nil, group: joint.exchanges[0].id, apps: names,
                hasEffect: !joint.versions.isEmpty, rollback: rollbacks[exchange.node], versions: versions)
            exchanges.append(record)
        }
        for name in names { stop(name) }
        for version in joint.versions {
            guard let old = apps[version.specification.name], old.specification != version.specification else {
                continue
            }
            replace(old, by: version, at: time)
            holdJob(old.name)
            stop(old.name)
        }
    }

    /// Why an app may not start, whatever the operator or its schedule says; nil if none of its data is exchanged.
    func reason(toAwaitExchange app: AppRecord) -> String? {
        let open = exchanges.first { $0.number != nil && $0.concerns(app) }
        return open.map { "it starts when \(name(of: $0.order.node)) has exchanged its data" }
    }

    /// Why an app stays stopped after an order of which only a part was done; nil for any other app.
    func reason(ofHalfRestored app: AppRecord) -> String? {
        guard app.isStopped, reason(toAwaitExchange: app) == nil,
            let failed = exchanges.last(where: { $0.failure != nil && $0.apps.contains(app.name) })
        else { return nil }
        let (done, again) = failed.rollback == nil ? ("restored", "Restore it") : ("rolled back", "Roll it back")
        return "its project is \(done) only in part, because that has failed on \(name(of: failed.order.node)) "
            + "(\(failed.failure ?? "")). \(again) again, or go on as it is with `poise start`"
    }

    func exchangeChores(for here: NodeID) -> [Chore] {
        exchanges.filter { $0.order.node == here }.compactMap { record in
            var chore = record.number.map { Chore(.exchange, "\(record.order.id)", number: $0) }
            chore?.rollback = record.rollback
            return chore
        }
    }

    /// A device reports a failure only when all of the earlier data is in its place again.
    mutating func endExchange(by result: ChoreResult) {
        guard let exchange = exchanges.first(where: { $0.number == result.number })?.order else { return }
        var failure = result.failure
        if failure == nil {
            do {
                try checkRoom(for: exchange.data)
                for name in exchange.data { claim(name, on: exchange.node) }
                let restored = users(ofExchange: exchange).map(\.name)
                emptyStarts.removeAll { restored.contains($0.app) }
            } catch { failure = "the cluster has too many volumes and folders to record it" }
        }
        endExchange(exchange, failure: failure)
    }

    /// Apps wait for an absent device only if no other one has their data.
    mutating func settleExchanges() {
        for (index, record) in exchanges.enumerated() where record.number == nil && !record.apps.isEmpty {
            exchanges[index].apps = record.apps.filter { apps[$0]?.isStopped == true }
        }
        for exchange in openExchanges where isAway(exchange.node) {
            let isElsewhere = exchange.data.allSatisfy { name in
                !data[name].isEmpty && data[name, exchange.node] == nil
            }
            guard isElsewhere || nodes[exchange.node] == nil else { continue }
            // One without data has only waited for apps to stop.
            endExchange(exchange, failure: exchange.data.isEmpty ? nil : "the cluster has lost the device")
        }
    }

    private mutating func endExchange(_ exchange: DataExchange, failure: String?) {
        guard let index = exchanges.firstIndex(where: { $0.order.id == exchange.id }) else { return }
        exchanges[index].number = nil
        exchanges[index].failure = failure
        exchanges[index].hasEffect = exchanges[index].hasEffect || failure == nil
        let group = exchanges.filter { $0.group == exchanges[index].group }
        settleVersions(after: exchanges[index], among: group)
        let isHalfDone = group.contains { $0.failure != nil } && group.contains(where: \.hasEffect)
        guard !isHalfDone, group.allSatisfy({ $0.number == nil }) else { return }
        for app in apps.ascending where group.contains(where: { $0.concerns(app) }) {
            apps[app.name]?.isStopped = false
        }
    }
}

extension DataExchange {
    fileprivate func overlaps(_ names: [DataName]) -> Bool { names.contains { data.contains(where: $0.overlaps) } }

    fileprivate func concerns(_ app: AppRecord) -> Bool {
        overlaps(app.data + [app.imageData]) || data.contains(where: app.uses)
    }
}

extension ExchangeRecord: FieldCodable {
    /// Records at most. The oldest one that has ended makes room for a new one.
    static let limit = 4 * JointExchange.deviceLimit

    public static let fields = ByteFields(
        Self.init(order:number:failure:group:apps:hasEffect:rollback:versions:), .value(\.order), .optional(\.number),
        .optional(\.failure, "an exchange's failure", limit: Receipt.textLimit), .value(\.group),
        .texts(\.apps, "the apps of an exchange", limit: SiteState.appLimit, each: AppSpecification.nameLimit),
        .value(\.hasEffect), .optional(\.rollback),
        .list(\.versions, "the versions of a rollback", limit: DataOrder.limit))

    fileprivate func concerns(_ app: AppRecord) -> Bool { apps.contains(app.name) || order.concerns(app) }
}

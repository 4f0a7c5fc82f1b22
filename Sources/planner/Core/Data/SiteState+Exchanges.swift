import Contracts

/// An exchange of data that the operator has ordered. It stays after its end, for the command that watches it.
public struct ExchangeRecord: FieldCodable, Codable, Hashable {
    /// Records at most. The oldest one that has ended makes room for a new one.
    static let limit = 16

    public var order: DataExchange
    /// See ``Chore/number``; nil when it has ended.
    public var number: UInt64?
    public var failure: String?

    public static let fields = ByteFields(
        Self.init(order:number:failure:), .value(\.order), .optional(\.number),
        .optional(\.failure, "an exchange's failure", limit: Receipt.textLimit))
}

/// The chain stops the apps of some data, gives a device the chore to exchange it, and starts the apps when the device
/// has reported. So nothing depends on the command that has given the order. Since format 4.
extension SiteState {
    private var openExchanges: [DataExchange] { exchanges.filter { $0.number != nil }.map(\.order) }

    private func users(ofExchange exchange: DataExchange) -> [AppRecord] {
        apps.ascending.filter { exchange.concerns($0) }
    }

    func check(exchange: DataExchange) throws(Refusal) {
        guard nodes[exchange.node] != nil else { throw Refusal(.unknownNode, exchange.node.short) }
        guard !exchanges.contains(where: { $0.order.id == exchange.id }) else {
            throw Refusal(.orderWithoutEffect, "this exchange was ordered before")
        }
        guard openExchanges.count < ExchangeRecord.limit else {
            throw Refusal(.dataInUse, "too much data is being exchanged: try again when `poise ps` shows less")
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
        for other in openExchanges where other.overlaps(names) && !isAway(other.node) {
            throw Refusal(.dataInUse, "\(name(of: other.node)) is exchanging \(other.data.listed): wait for that")
        }
    }

    mutating func cancelExchanges(of names: [DataName]) {
        for other in openExchanges where other.overlaps(names) {
            endExchange(other, failure: "a later order has taken its place")
        }
    }

    mutating func beginExchange(_ exchange: DataExchange) {
        cancelExchanges(of: exchange.data)
        if exchanges.count >= ExchangeRecord.limit,
            let oldest = exchanges.firstIndex(where: { $0.number == nil })
        {
            exchanges.remove(at: oldest)
        }
        let number = care.newNumber()
        exchanges.append(ExchangeRecord(order: exchange, number: number, failure: nil))
        for app in users(ofExchange: exchange) { stop(app.name) }
    }

    /// Why an app may not start, whatever the operator or its schedule says; nil if none of its data is exchanged.
    func reason(toAwaitExchange app: AppRecord) -> String? {
        openExchanges.first { $0.concerns(app) }.map { "it starts when \(name(of: $0.node)) has exchanged its data" }
    }

    func exchangeChores(for here: NodeID) -> [Chore] {
        exchanges.filter { $0.order.node == here }.compactMap { record in
            record.number.map { Chore(.exchange, "\(record.order.id)", number: $0) }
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
            } catch { failure = "the site has too many volumes and folders to record it" }
        }
        endExchange(exchange, failure: failure)
    }

    /// Apps wait for an absent device only if no other one has their data.
    mutating func endExchangesOfLostNodes() {
        for exchange in openExchanges where isAway(exchange.node) {
            let isElsewhere = exchange.data.allSatisfy { name in
                !data[name].isEmpty && data[name, exchange.node] == nil
            }
            guard isElsewhere || nodes[exchange.node] == nil else { continue }
            endExchange(exchange, failure: "the site has lost the device")
        }
    }

    private mutating func endExchange(_ exchange: DataExchange, failure: String?) {
        guard let index = exchanges.firstIndex(where: { $0.order.id == exchange.id }) else { return }
        exchanges[index].number = nil
        exchanges[index].failure = failure
        for app in users(ofExchange: exchange) { apps[app.name]?.isStopped = false }
    }
}

extension DataExchange {
    fileprivate func overlaps(_ names: [DataName]) -> Bool { names.contains { data.contains(where: $0.overlaps) } }

    fileprivate func concerns(_ app: AppRecord) -> Bool {
        overlaps(app.data + [app.imageData]) || data.contains(where: app.uses)
    }
}

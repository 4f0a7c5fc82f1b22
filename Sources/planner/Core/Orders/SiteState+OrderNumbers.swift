public import Contracts
import Identity

/// Each order is carried out once, and no key can use up the numbers of the operator.
extension SiteState {
    /// Milliseconds by which the number of a browser or program may be ahead of block time. Otherwise one key could use up the numbers
    /// of all others.
    static let delegateLead: Int64 = 600_000

    private static func window(_ series: Order.Series) -> WritableKeyPath<SiteState, ReplayWindow> {
        switch series {
        case .shared: \.orders
        case .operator: \.operatorOrders
        case .delegates: \.delegatedOrders
        }
    }

    /// Whether the chain is known to have an order with this number. Of much older ones that is not known.
    func hasApplied(_ order: Order) -> Bool { self[keyPath: Self.window(order.series)].used.contains(order.sequence) }

    mutating func useNumber(of order: Order) { self[keyPath: Self.window(order.series)].insert(order.sequence) }

    /// - Throws: ``Refusal`` `replayed-order` only for an order that was carried out; else `bad-order-number`.
    func checkNumber(of order: Order) throws(Refusal) {
        if hasApplied(order) { throw Refusal(.replayedOrder, "order \(order.sequence) was carried out before") }
        if self[keyPath: Self.window(order.series)].contains(order.sequence) {
            throw Refusal(.badOrderNumber, "later orders have passed the number of this one: give it again")
        }
        if order.series == .delegates { try checkLead(of: order) }
    }

    /// In the shared series this is no part of validity, because earlier versions have committed such orders.
    func checkLead(of order: Order) throws(Refusal) {
        guard order.sequence / 1_000 > time + Self.delegateLead else { return }
        throw Refusal(
            .badOrderNumber, "the order's number is ahead of the cluster's time: check the clock, and try again")
    }

    /// An unused number for the operator's next order, whatever its clock says.
    ///
    /// - Parameter random: keeps orders apart that are given at the same time.
    public func nextNumberOfOperator(microseconds: UInt64, random: UInt64) throws(Problem) -> OrderNumber {
        try nextNumber(in: .operator, near: microseconds, random)
    }

    /// The same for a browser or program.
    public func nextNumberOfDelegate(random: UInt64) throws(Problem) -> OrderNumber {
        try nextNumber(in: .delegates, near: UInt64(clamping: time) * 1_000 + random % ReplayWindow.spread, random)
    }

    private func nextNumber(in own: Order.Series, near wish: UInt64, _ random: UInt64) throws(Problem) -> OrderNumber {
        let series = supports(.orderSeries) ? own : .shared
        guard let sequence = self[keyPath: Self.window(series)].unused(near: wish, random: random) else {
            throw Problem(409, Refusal.Reason.badOrderNumber.rawValue, "all numbers for orders are used up")
        }
        return OrderNumber(series: series, sequence: sequence)
    }
}

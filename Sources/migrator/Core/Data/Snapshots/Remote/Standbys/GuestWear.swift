/// Limits what the standbys that nobody has asked for write to this device's disk, all together.
///
/// Each app has a debt, and the budget pays off all debts in equal parts. So an app that writes little is never refused
/// because another one writes much.
public struct GuestWear: Sendable {
    public static let gigabytesPerDay: Int64 = 20
    /// Bytes of debt from which an app is refused.
    static let allowance: Int64 = 2_000_000_000
    /// Bytes a millisecond.
    static let rate = gigabytesPerDay * 1_000_000_000 / 86_400_000

    private var debts: [String: Int64] = [:]
    /// Monotonic milliseconds.
    private var paidAt: Int64 = 0

    public init() {}

    public mutating func add(_ bytes: Int, of app: String, at now: Int64) {
        pay(until: now)
        debts[app, default: 0] += Int64(bytes)
    }

    public mutating func allows(_ app: String, at now: Int64) -> Bool {
        guard debts[app, default: 0] >= Self.allowance else { return true }
        pay(until: now)
        return debts[app, default: 0] < Self.allowance
    }

    private mutating func pay(until now: Int64) {
        var budget = max(0, now - paidAt) * Self.rate
        paidAt = now
        let ascending = debts.sorted { ($0.value, $0.key) < ($1.value, $1.key) }
        for (index, (app, debt)) in ascending.enumerated() {
            let part = min(debt, budget / Int64(ascending.count - index))
            budget -= part
            debts[app] = part == debt ? nil : debt - part
        }
    }
}

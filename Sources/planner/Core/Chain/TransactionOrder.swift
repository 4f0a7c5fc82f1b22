public import Contracts

/// The order of transactions in a block: evidence, changes of members and parameters, receipts, removals, submissions, moves, new keys,
/// viewers, notices, chores, calls; each by sender, then sequence.
public struct TransactionOrder: Comparable, Sendable {
    let rank: Int
    let sender: NodeID
    let sequence: UInt64

    public init(_ transaction: Transaction, sender: NodeID, sequence: UInt64) {
        rank =
            switch transaction {
            case .evidence: 0
            case .join: 1
            case .leave: 2
            case .order(let signed): signed.order.action.rule.stage.rawValue
            case .receipt: 5
            // Other messages with the old key come before it.
            case .rotation: 9
            case .viewer: 10
            case .notices: 11
            case .chore: 12
            case .call: 13
            }
        self.sender = sender
        self.sequence = sequence
    }

    public static func < (a: Self, b: Self) -> Bool {
        if a.rank != b.rank { return a.rank < b.rank }
        if a.sender != b.sender { return a.sender < b.sender }
        return a.sequence < b.sequence
    }
}

import Contracts

/// The receipts that no block shows yet. Each is sent again until one does.
struct ReceiptOutbox: Sendable {
    private struct Sent: Sendable {
        var outcome: Receipt.Outcome
        var next: Int64
        var delay: Int64
    }

    private var sent: [AppIncarnation: Sent] = [:]

    /// - Returns: the receipt, unless the same one was sent a short time ago.
    mutating func receipt(
        _ id: AppIncarnation, _ outcome: Receipt.Outcome, _ reason: String, _ transfer: TransferMeasurement?,
        _ now: Int64
    ) -> Receipt? {
        var delay = RetryTime.first
        if let last = sent[id], last.outcome == outcome {
            guard last.next <= now else { return nil }
            delay = RetryTime.delay(after: last.delay)
        }
        sent[id] = Sent(outcome: outcome, next: now + delay, delay: delay)
        return Receipt(
            app: id.app, incarnation: id.incarnation, outcome: outcome, reason: Self.bounded(reason), transfer: transfer
        )
    }

    /// Lets the next receipt go at once.
    mutating func forget(_ id: AppIncarnation) { sent[id] = nil }

    /// The text, or as much of it as a receipt has room for.
    static func bounded(_ text: String) -> String {
        text.utf8.count <= Receipt.textLimit
            ? text : String(decoding: text.utf8.prefix(Receipt.textLimit - 8), as: UTF8.self) + " …"
    }

    /// Forgets receipts of incarnations that the chain no longer has.
    mutating func prune(_ placement: Placement) {
        let current = Set(
            placement.apps.flatMap { placed in
                [placed.incarnation, placed.move?.incarnation, placed.former?.incarnation].compactMap { $0 }
                    .map { AppIncarnation(app: placed.specification.name, incarnation: $0) }
            })
        sent = sent.filter { current.contains($0.key) }
    }

    var wakeTimes: [Int64] { sent.values.map(\.next) }
}

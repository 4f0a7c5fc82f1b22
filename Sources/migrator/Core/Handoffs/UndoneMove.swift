import Contracts

/// A move that has failed after its target may have run the app. The app has gone on here, without what clients wrote
/// to it there. The journal keeps this until the chain knows it.
struct UndoneMove: Codable, Hashable, Sendable {
    /// With the incarnation of the move.
    var id: AppIncarnation
    /// When the app stopped here, at the earliest. Milliseconds since 1970.
    var stoppedAt: Int64

    /// Nil if the target can't have run the app.
    init?(_ handoff: OutgoingHandoff) {
        guard handoff.mayHaveRunAtTarget else { return nil }
        id = handoff.id
        let preparation = handoff.statistics.phases[OutgoingHandoff.Phase.preparing.rawValue] ?? 0
        stoppedAt = handoff.statistics.startedAt + preparation
    }
}

extension MigratorMachine {
    mutating func noteFailure(of handoff: OutgoingHandoff) {
        guard let move = UndoneMove(handoff) else { return }
        journal.undoneMoves = (journal.undoneMoves ?? []) + [move]
    }

    mutating func reportUndoneMoves(_ placement: Placement) {
        guard let moves = journal.undoneMoves else { return }
        let unknown = moves.filter { placement.unconfirmedMoves?.contains($0.id.incarnation) == true }
        journal.undoneMoves = unknown.isEmpty ? nil : unknown
        for move in unknown {
            guard var receipt = receipts.receipt(move.id, .moveUndone, "", nil, now) else { continue }
            receipt.takenAt = move.stoppedAt
            effects.append(.sendReceipt(receipt))
        }
    }
}

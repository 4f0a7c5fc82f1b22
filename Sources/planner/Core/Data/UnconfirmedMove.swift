import Contracts

/// A move that has not arrived, of an app whose packets can't be held on its target until the chain confirms that. Only
/// its source knows whether it came so far. The record outlasts the app's placement, so that the source can still tell.
struct UnconfirmedMove: FieldCodable, Hashable {
    /// Milliseconds. The apps of a source that is silent for longer have failed over or wait, which is reported too.
    static let lifetime: Int64 = 7 * 86_400_000

    var app: String
    var incarnation: UInt64
    var source: NodeID
    /// Block time, milliseconds.
    var orderedAt: Int64

    static let fields = ByteFields(
        Self.init, .text(\.app, "an app's name", limit: AppSpecification.nameLimit), .value(\.incarnation),
        .value(\.source), .value(\.orderedAt))
}

extension SiteState {
    /// Whether the target of an app's move lets none of its packets pass before the chain has confirmed the move.
    /// An app of its group could pass on what it has heard of a write.
    func isHeldOnArrival(_ app: AppRecord) -> Bool {
        guard supports(.defaultProtection), let move = app.move, move.cause != .returning,
            nodes[move.to]?.canHoldPackets == true
        else { return false }
        let group = group(of: app)
        return group.allSatisfy(\.specification.isHoldable)
            && group.contains { $0.layerDatabase != nil || $0.data.contains(where: $0.writes) }
    }

    /// At the end of each block.
    mutating func noteUnconfirmedMoves() {
        guard supports(.lateArrivals) else { return }
        let known = Set(unconfirmedMoves.map(\.incarnation))
        let new = apps.values.compactMap { app -> UnconfirmedMove? in
            guard let move = app.move, move.cause != .returning, !known.contains(move.incarnation), let node = app.node,
                !app.isSynchronous, app.data.contains(where: app.writes), !isHeldOnArrival(app)
            else { return nil }
            return UnconfirmedMove(app: app.name, incarnation: move.incarnation, source: node, orderedAt: time)
        }
        let kept = unconfirmedMoves.filter { time - $0.orderedAt < UnconfirmedMove.lifetime }
        unconfirmedMoves = (kept + new.sorted { $0.app < $1.app }).suffix(Self.appLimit)
    }

    mutating func forgetArrivedMoves() {
        unconfirmedMoves = unconfirmedMoves.filter { apps[$0.app]?.incarnation != $0.incarnation }
    }

    /// The place of the move that a receipt `move-undone` is about.
    func undoneMove(of receipt: Receipt, from sender: NodeID) throws(Refusal) -> Int {
        let wanted = (receipt.app, receipt.incarnation, sender)
        guard let index = unconfirmedMoves.firstIndex(where: { ($0.app, $0.incarnation, $0.source) == wanted }),
            apps[receipt.app]?.move?.incarnation != receipt.incarnation
        else { throw Refusal(.receiptWithoutEffect, "\(sender.short) has no such failed move of \(receipt.app)") }
        return index
    }
}

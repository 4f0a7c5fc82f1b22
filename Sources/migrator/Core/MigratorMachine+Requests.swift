import Contracts
import Machine

/// Requests of other migrators.
extension MigratorMachine {
    /// The request is for all apps that move with this one.
    ///
    /// - Parameter parts: by app.
    mutating func requestRestore(
        _ request: RequestID, _ id: AppIncarnation, _ from: NodeID, _ parts: [String: [PartDigest]],
        _ remaining: Int64, waits: Bool, paused: Int64?
    ) {
        guard let index = journal.incoming.firstIndex(where: { $0.id == id && $0.from == from }) else {
            let detail = "this device has no incoming move of \(id): send POST /handoffs first"
            effects.append(.reply(request, .problem(Problem(404, "unknown-handoff", detail))))
            return
        }
        let group = journal.incoming[index].group ?? [id]
        if let missing = group.first(where: { parts[$0.app] == nil }) {
            let detail = "\(id.app) moves together with \(missing.app): the request must have the parts of both"
            effects.append(.reply(request, .problem(Problem(400, "incomplete-group", detail))))
            return
        }
        var reply: HandoffReply?
        for member in journal.incoming.indices where group.contains(journal.incoming[member].id) {
            let sent = parts[journal.incoming[member].id.app] ?? []
            let own = journal.incoming[member].requestRestore(sent, remaining, paused: paused, now)
            if member == index { reply = own }
        }
        if let reply {
            effects.append(.reply(request, reply))
        } else if !waits, journal.incoming[index].phase == .restoring {
            effects.append(.reply(request, .accepted))
        } else {
            requests.addRestore(request, id)
        }
    }

    /// An offer waits until this device's planner shows the move, earlier containers of the app are put away and not too many
    /// others are coming in. The first offer for a group is accepted for all of its apps.
    mutating func replyToOffers(_ placement: Placement) {
        let pending = requests.offers
        requests.offers = []
        for offer in pending {
            let context = context(offer.offer.app, placement)
            if let reply = reply(to: offer.offer, context, isLast: now >= offer.deadline) {
                effects.append(.reply(offer.request, reply))
            } else {
                requests.offers.append(offer)
            }
        }
    }

    private mutating func reply(to offer: HandoffOffer, _ context: AppContext, isLast: Bool) -> HandoffReply? {
        func wait(_ code: String, _ detail: String) -> HandoffReply? {
            isLast ? .problem(Problem(409, code, detail + ": offer it again")) : nil
        }
        if let handoff = journal.incoming.first(where: { $0.id == offer.id }) {
            switch handoff.phase {
            case .receiving where handoff.from == offer.from: return .accepted
            case .receiving: return .problem(Problem(409, "refused", "another node has offered \(offer.id)"))
            case .refused:
                return handoff.isDiscarded ? handoff.refusal : wait("busy", "an earlier try is being removed")
            case .restoring, .restored:
                return .problem(Problem(409, "undecided", "\(offer.id) is being restored here already"))
            }
        }
        guard context.placed?.node == offer.from, let order = context.placed?.move, order.to == context.here,
            order.incarnation == offer.incarnation
        else {
            let detail = "block \(context.placement.height) shows no move of \(offer.id) to this node"
            return wait("not-committed", detail)
        }
        if journal.incoming.count(where: \.blocksOtherMoves) >= Self.moveLimit {
            return wait("busy", "this node is receiving many other apps")
        }
        let members = (order.group ?? [offer.app]).map { self.context($0, context.placement) }
        if let member = members.first(where: isOccupied) {
            return wait("busy", "an earlier container of \(member.app) is being put away here")
        }
        guard let safeUntil = context.moveDeadline?.safeUntil else { return nil }
        // The source may have learned of the move later or earlier: the shorter time is the safe one.
        let deadline = now + min(safeUntil - now, max(0, offer.remaining))
        guard now < deadline else { return .problem(Problem(409, "refused", "the offer came too late")) }
        journal.incoming += members.compactMap { IncomingHandoff(from: offer.from, confirmationDeadline: deadline, $0) }
        return .accepted
    }

    private func isOccupied(_ context: AppContext) -> Bool {
        operations.isBusy(context.app) || pauses.isHeld(context.app) || !context.containers.isEmpty
            || context.setAside.contains { $0.state == .paused } || journal.handoffApps.contains(context.app)
    }
}

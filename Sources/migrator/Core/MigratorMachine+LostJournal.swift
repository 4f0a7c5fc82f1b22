import Contracts

extension Journal {
    /// Takes the place of a journal that is damaged or missing. Each container that has exited counts as one that a
    /// boot has ended, so a job that runs only once isn't started again.
    ///
    /// - Parameter arrivals: the moves whose files had arrived completely.
    public init(lostWith arrivals: [AppIncarnation]) {
        self.init()
        boot = "unknown"
        unconfirmed = arrivals.sorted()
    }

    public var isLost: Bool { unconfirmed != nil }
}

/// Rebuilds a lost journal from the chain and from Docker. Of each move it assumes the worst that may have happened.
extension MigratorMachine {
    /// It waits for a lease: the journal's height no longer keeps an outdated placement from starting an app.
    mutating func rebuildJournal() {
        guard let placement = unproven, lease.wasGranted, containers.isKnown else { return }
        (unproven, journal.unconfirmed) = (nil, nil)
        apply(placement)
        for placed in placement.apps {
            guard let order = placed.move, order.cause != .returning else { continue }
            let context = context(placed.specification.name, placement)
            if placed.node == placement.here {
                rebuildDeparture(placed, order, context)
            } else if order.to == placement.here {
                rebuildArrival(from: placed.node, order, context)
            }
        }
    }

    private static let reason = "a device has lost its journal during the move"

    /// An app that still runs was never frozen, or has been resumed. Any other may run at the target.
    private mutating func rebuildDeparture(_ placed: PlacedApp, _ order: MoveOrder, _ context: AppContext) {
        guard let container = context.container(placed.incarnation) else { return }
        var handoff = OutgoingHandoff(placed, order, deadline: now, context)
        handoff.containerID = container.id
        handoff.wasRestoreRequested = container.state != .running
        handoff.phase = handoff.wasRestoreRequested ? .awaitingBlock : .refused
        handoff.reason = Self.reason
        journal.outgoing.append(handoff)
    }

    /// Apps that are all alive complete their move. Otherwise it is refused, and the source must wait for the chain,
    /// which may have a receipt already. So the files of an app that has run stay until a block decides.
    private mutating func rebuildArrival(from source: NodeID, _ order: MoveOrder, _ context: AppContext) {
        guard var handoff = IncomingHandoff(from: source, confirmationDeadline: now, context) else { return }
        let members = (handoff.group ?? [handoff.id]).map { id in
            containers.active(id.app).first { $0.incarnation == id.incarnation }
        }
        if members.allSatisfy({ $0?.isAlive == true }) {
            handoff.phase = .restored
        } else {
            (handoff.phase, handoff.reason, handoff.wasRestored) = (.refused, Self.reason, true)
            handoff.isOnDisk = members.contains { $0 != nil && $0?.state != .created }
        }
        journal.incoming.append(handoff)
    }
}

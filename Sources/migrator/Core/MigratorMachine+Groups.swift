import Contracts

/// The steps of handoffs, for one app or for several that move together. See ``Handoff``.
extension MigratorMachine {
    /// Moves from this device, or to it, that are under way at once. Further ones wait. Those of a group count as one.
    static let moveLimit = 12

    /// Takes the next step of a handoff. A joint step waits until it is the next one of the whole group.
    mutating func advance<Record: Handoff>(
        _ list: WritableKeyPath<Journal, [Record]>, _ index: Int, _ context: AppContext
    ) {
        var handoffs = journal[keyPath: list]
        let actions = handoffs[index].next(context, others: handoffs.others(of: handoffs[index]))
        journal[keyPath: list] = handoffs
        guard let group = handoffs[index].group, case .perform(let step)? = actions.first, step.isJoint else {
            return run(actions, context)
        }
        var steps: [MigratorOperation] = []
        for id in group {
            guard let member = handoffs.firstIndex(where: { $0.id == id }) else {
                if step.clearsUp { continue } else { return }
            }
            if member == index {
                steps.append(step)
                continue
            }
            if case .checkpoint = step, handoffs[member].isCold { continue }
            let context = self.context(id.app, context.placement)
            guard !operations.isBusy(id.app), !context.isOutdated, !pauses.isHeld(id.app), !mustPause(context),
                case .perform(let next)? = handoffs[member].next(context, others: handoffs.others(of: handoffs[member]))
                    .first, next.name == step.name
            else { return }
            steps.append(next)
        }
        journal[keyPath: list] = handoffs
        effects.append(operations.start(together: steps, now))
    }

    /// See ``OutgoingHandoff/delaysOtherPauses``. Nobody waits for a move that has to try again.
    func awaitsOtherMoves(_ app: String) -> Bool {
        guard let own = journal.outgoing.first(where: { $0.app == app }), now < own.endOfWaiting else { return false }
        return journal.outgoing.contains {
            $0.app != app && !$0.movesWith(own) && $0.delaysOtherPauses && operations.retryReason($0.app) == nil
        }
    }

    /// What the outcome of a joint operation means for one of its apps.
    ///
    /// - Parameter cause: the app that it has failed for, if that is known.
    mutating func outcome(for app: String, _ outcome: OperationOutcome, cause: String?) -> OperationOutcome {
        switch outcome {
        case .done(let result): return result.byApp[app].map { .done($0) } ?? outcome
        case .retryLater, .slow, .incomplete: return outcome
        case .refused(let reason), .unmovable(let reason), .lost(let reason):
            guard let cause, cause != app else { return outcome }
            if let index = journal.outgoing.firstIndex(where: { $0.app == app }) {
                journal.outgoing[index].failedApp = cause
            } else if let index = journal.incoming.firstIndex(where: { $0.id.app == app }) {
                journal.incoming[index].failedApp = cause
            }
            return .refused(OutgoingHandoff.reason(reason, of: cause))
        }
    }
}

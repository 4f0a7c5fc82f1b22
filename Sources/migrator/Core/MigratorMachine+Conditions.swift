import Contracts

/// Crashes, health, ordered starts, and what others do to the containers of apps.
extension MigratorMachine {
    /// Looks at the apps that are placed here, and tells the chain if one has changed.
    mutating func observeApps(_ placement: Placement) {
        var all: [String: OwnContainer] = [:]
        for placed in placement.apps where placed.node == placement.here {
            let context = context(placed.specification.name, placement)
            guard context.kept == nil else { continue }
            var own = context.own ?? OwnContainer(incarnation: placed.incarnation)
            defer { all[context.app] = own }
            guard !journal.handoffApps.contains(context.app) else {
                own.id = nil
                continue
            }
            guard !operations.isBusy(context.app), !context.isOutdated, !pauses.isHeld(context.app) else { continue }
            // The condition says it all. Each further restart would be a transaction.
            if placed.condition?.isCrashLoop == true {
                let id = AppIncarnation(app: context.app, incarnation: placed.incarnation)
                journal.setMemoryLoss(of: id, nil)
                losses.reset(id)
            }
            conditions.observe(placed, &own, context)
            if let receipt = conditions.report(placed, context) { effects.append(.sendReceipt(receipt)) }
        }
        conditions.keep(Set(all.keys))
        journal.own = all.isEmpty ? nil : all
    }

    /// The app's container was started anew.
    ///
    /// - Returns: whether the operator had ordered that.
    mutating func noteStart(of app: String) -> Bool {
        guard let context = placement.map({ context(app, $0) }) else { return false }
        conditions.started(app, isOrdered: context.owesStart, at: now)
        journal.own?[app]?.wasHealthy = false
        if context.owesStart { journal.own?[app]?.startOrder = context.placed?.startOrder }
        return context.owesStart
    }

    /// The memory that an operation gives up, unless the operator has ordered that.
    func unplannedLoss(by operation: MigratorOperation) -> LostMemory? {
        guard var loss = journal.memoryLoss(by: operation), let placement else { return nil }
        let context = context(operation.app, placement)
        if case .restart = operation, context.owesStart { return nil }
        if let kind = context.disturbance {
            loss.reason = "somebody else had \(kind.rawValue) its container, and it was started again"
        }
        return loss
    }
}

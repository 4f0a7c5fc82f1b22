import Contracts

extension AppRecord {
    /// Milliseconds in which the same loss is noted only once, because migrator may repeat a receipt.
    private static let repeatTime: Int64 = 30_000

    /// Whether the app goes on from its copies with its memory, as far as its labels say.
    var copiesHaveMemory: Bool { movesLive && specification.protection?.content == .app }

    /// Whether a receipt tells of a loss that is not noted yet.
    func isNewLoss(_ receipt: Receipt, at time: Int64) -> Bool {
        guard let reason = receipt.memoryLoss else { return false }
        guard let known = memoryLoss, known.incarnation == incarnation, known.reason == reason else { return true }
        return time - known.time >= Self.repeatTime
    }

    mutating func noteMemoryLoss(_ reason: String?, isPlanned: Bool = false, at time: Int64) {
        guard let reason else { return }
        liveMove = nil
        memoryLoss = MemoryLoss(time: time, incarnation: incarnation, reason: reason, isPlanned: isPlanned)
    }
}

extension SiteState {
    /// The ``MemoryLoss/time`` of a loss in this block.
    var lossTime: Int64 { supports(.outages) ? max(time, wallTime) : time }

    /// Why the app of a receipt has lost its memory, by what its device says or else by what the chain knows; nil if it has not.
    func memoryLoss(by receipt: Receipt) -> String? {
        if let reason = receipt.memoryLoss { return reason }
        guard supports(.memoryLosses), receipt.outcome == .running, let app = apps[receipt.app] else { return nil }
        if let move = app.move, move.incarnation == receipt.incarnation, move.cause != .returning {
            return plannedLoss(ofMove: app)
        }
        guard app.phase == .placed, app.incarnation == receipt.incarnation, let cause = app.interruption else {
            return nil
        }
        guard app.startsFromCopy else { return cause }
        let standby = wording("standby", released: "copy")
        return app.copiesHaveMemory ? nil : "\(cause), and its \(standby) has only its files"
    }

    /// Why the running move of an app is a restart; nil if it takes the memory along.
    func plannedLoss(ofMove app: AppRecord) -> String? {
        if let owner = app.networkOwner, !app.movesLive {
            return "it has followed \(owner), whose network it uses, by a restart with its files"
        }
        if app.move?.restarts == true { return "it was moved by a restart with its files" }
        return app.movesLive ? nil : "it moves only by a restart with its files (poise.move: cold)"
    }
}

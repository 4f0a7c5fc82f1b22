import Contracts

/// An app that was started anew on this device, and why. The journal keeps it until the chain knows it.
public struct LostMemory: Codable, Hashable, Sendable {
    public var id: AppIncarnation
    public var reason: String
}

extension Journal {
    func memoryLoss(of id: AppIncarnation) -> String? { lostMemory?.first { $0.id == id }?.reason }

    /// - Parameter reason: nil to forget the loss.
    mutating func setMemoryLoss(of id: AppIncarnation, _ reason: String?) {
        let all = (lostMemory ?? []).filter { $0.id != id } + (reason.map { [LostMemory(id: id, reason: $0)] } ?? [])
        lostMemory = all.isEmpty ? nil : all.sorted { $0.id < $1.id }
    }

    /// The memory that an operation gives up; nil for most.
    func memoryLoss(by operation: MigratorOperation) -> LostMemory? {
        switch operation {
        case .start(let placed, _) where placed.running:
            let id = AppIncarnation(app: operation.app, incarnation: placed.incarnation)
            return LostMemory(id: id, reason: "its container was gone, and it was started again")
        case .restart(let container):
            let id = container.appIncarnation
            guard case .exited(let code) = container.state else {
                return LostMemory(id: id, reason: "its health check failed, and it was started again")
            }
            let cause =
                interrupted.contains(id)
                ? "a restart of its device or of Docker, or an update that failed, had stopped it"
                : container.ending(code)
            return LostMemory(id: id, reason: "\(cause), and it was started again")
        case .resume(let handoff, _):
            let id = AppIncarnation(app: handoff.app, incarnation: handoff.incarnation)
            return handoff.memoryLoss.map { LostMemory(id: id, reason: $0) }
        default: return nil
        }
    }
}

/// Decides how long a loss of memory is reported.
///
/// It ends when the placement shows the loss, because the chain takes a repetition after 30 seconds for another loss.
/// No placement shows a second equal loss within that time. So the report also ends after a while with a lease: a
/// block may not leave out a transaction that is ten seconds old.
struct LossReports: Sendable {
    /// Milliseconds with a lease.
    private static let duration: Int64 = 20_000

    private struct Report: Sendable {
        /// What the chain had noted before this loss.
        let earlier: MemoryLoss?
        /// Since when it is sent with a lease.
        var since: Int64?
    }

    private var reports: [AppIncarnation: Report] = [:]

    var wakeTimes: [Int64] { reports.values.compactMap(\.since).map { $0 + Self.duration } }

    mutating func reset(_ id: AppIncarnation) { reports[id] = nil }

    /// Removes the loss from the journal when it is known, or the app is no longer here.
    ///
    /// - Parameter isStarting: whether the container is being started.
    mutating func next(
        _ id: AppIncarnation, isStarting: Bool, _ journal: inout Journal, _ context: AppContext
    ) -> [MigratorAction] {
        let noted = context.placed?.memoryLoss
        let report = reports.removeValue(forKey: id) ?? Report(earlier: noted)
        let start = report.since ?? context.now
        let isNoted = noted != report.earlier && noted?.reason == journal.memoryLoss(of: id).map(ReceiptOutbox.bounded)
        let hasLasted = context.hasLease && context.now >= start + Self.duration
        guard context.isPlacedHere(id.incarnation), !isNoted, !hasLasted else {
            journal.setMemoryLoss(of: id, nil)
            return []
        }
        reports[id] = Report(earlier: report.earlier)
        // Until the chain knows that the app runs, the receipt of its start tells the loss.
        guard context.isInTouch, context.placed?.running == true, !isStarting,
            context.container(id.incarnation)?.isAlive == true
        else { return [] }
        // In a quiet site this receipt brings the lease.
        if context.hasLease { reports[id]?.since = start }
        return [.sendReceipt(id, .running)]
    }
}

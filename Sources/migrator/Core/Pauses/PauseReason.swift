import Contracts

/// Why a container must not run, whatever its app is doing. It runs again only when no reason is left.
enum PauseReason: CaseIterable, Sendable {
    /// It has `poise.isolated=freeze`, and the chain may have given its app to another device.
    case lostLease
    /// It was restored here, and the chain may have given its app back to the move's source.
    case unconfirmedMove
    /// The chain has a newer incarnation of its app.
    case superseded
    /// A move has saved it, or is doing so.
    case checkpoint

    /// What the reasons follow from. None is stored, so they are the same after a crash.
    struct Facts {
        var now: Int64
        var lease: Lease
        var journal: Journal
        /// Nil until planner has sent a placement.
        var context: AppContext?
    }

    /// Whether the machine pauses the container at once. Otherwise that is a part of another operation.
    var needsOwnOperation: Bool { self != .superseded && self != .checkpoint }

    func applies(to container: AppContainer, _ facts: Facts) -> Bool {
        switch self {
        case .lostLease:
            guard container.isolated == .freeze else { return false }
            // After a start of migrator, one that runs may go on until planner has had time to report.
            return container.state == .running ? facts.now >= facts.lease.pauseAt : !facts.lease.isValid(at: facts.now)
        case .unconfirmedMove:
            if facts.journal.unconfirmed?.contains(container.appIncarnation) == true { return true }
            return facts.journal.incoming.contains { $0.mustPause(container, facts.now) }
                && facts.context?.isPlacedHere(container.incarnation) != true
        case .superseded: return container.isSetAside || facts.context?.isSuperseded(container) == true
        case .checkpoint:
            let phase = facts.journal.outgoing.first { $0.containerID == container.id }?.phase
            return phase != nil && phase != .preparing && phase != .resuming && phase != .refused
        }
    }
}

extension PauseReason.Facts {
    func reasons(for container: AppContainer) -> [PauseReason] {
        PauseReason.allCases.filter { $0.applies(to: container, self) }
    }

    /// Whether it runs and has to be paused now. One whose checkpoint is being written is left alone.
    func mustPause(_ container: AppContainer) -> Bool {
        guard container.state == .running else { return false }
        let reasons = reasons(for: container)
        return reasons.contains(where: \.needsOwnOperation) && !reasons.contains(.checkpoint)
    }

    /// Whether it runs, and has to be paused or set aside before anything else is done on this device.
    func mustStop(_ container: AppContainer) -> Bool {
        container.state == .running && reasons(for: container).contains { $0 != .checkpoint }
    }

    /// Whether it may go on after a pause.
    func mayResume(_ container: AppContainer) -> Bool {
        var paused = container
        paused.state = .paused
        return reasons(for: paused).isEmpty
    }
}

/// A paused app doesn't wait for the disk. Each step of a live move is written to memory that outlasts migrator, and
/// the disk has one state for all of them: the worst that a power cut may have left.
extension Journal {
    /// What the disk must have.
    var lasting: Journal {
        var journal = self
        (journal.outgoing, journal.incoming) = (outgoing.map(\.lasting), incoming.map(\.lasting))
        return journal
    }
}

extension OutgoingHandoff {
    /// From the checkpoint on the target may have the app, so only the chain can give it back.
    fileprivate var lasting: Self {
        guard !isCold, [.checkpointing, .shipping, .restoring, .awaitingBlock].contains(phase) else { return self }
        var handoff = self
        (handoff.phase, handoff.wasRestoreRequested, handoff.isRestored) = (.awaitingBlock, true, false)
        (handoff.parts, handoff.statistics) = ([], statistics.ofStart)
        return handoff
    }
}

extension IncomingHandoff {
    /// The app may have run here, but until its files are on the disk no receipt has said so.
    fileprivate var lasting: Self {
        guard !isCold, !isOnDisk, phase != .refused else { return self }
        var handoff = self
        (handoff.phase, handoff.wasRestored, handoff.reason) = (.refused, true, Self.tornFiles)
        (handoff.confirmationDeadline, handoff.digests, handoff.memoryLoss) = (0, [], nil)
        handoff.statistics = statistics.ofStart
        return handoff
    }
}

extension MoveStatistics {
    /// What no longer changes once the app is paused.
    fileprivate var ofStart: Self {
        var kept = Self()
        kept.startedAt = startedAt
        kept.phases = phases.filter { $0.key == OutgoingHandoff.Phase.preparing.rawValue }
        return kept
    }
}

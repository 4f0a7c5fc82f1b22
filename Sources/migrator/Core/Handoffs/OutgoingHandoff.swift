import Contracts

/// The source's record of a handoff.
public struct OutgoingHandoff: Codable, Hashable, Sendable {
    public enum Phase: String, Codable, Sendable, CaseIterable {
        /// The target gets the offer and the image's layers that it lacks, while the app runs.
        case preparing
        /// The app is frozen and saved. Its container stays paused until the move is decided.
        case checkpointing
        /// Checkpoint, writable layer and volumes are sent.
        case shipping
        /// The target restores the app. From here on only the chain knows which device has the app.
        case restoring
        /// The target has answered. The block that says which device has the app is still missing.
        case awaitingBlock = "awaiting-block"
        /// The app goes on here.
        case resuming
        /// The app runs here; the chain still has to record that the move failed.
        case refused
        /// The app runs at its target; its container here is removed.
        case removing

        /// Whether the move is not decided yet.
        var isOpen: Bool { self != .refused && self != .removing }
    }

    public var app: String
    /// Of the container here.
    public var incarnation: UInt64
    public var order: MoveOrder
    /// Whether the app is stopped and started again, without its memory.
    public var isCold = false
    public var phase: Phase
    /// Docker's ID of the container here.
    public var containerID: String
    /// Monotonic milliseconds after which the target is not asked to restore any more.
    public var deadline: Int64
    /// Whether the chain has given it more time.
    public var isLong = false
    /// Why the move failed, if it did.
    public var reason = ""
    /// Whether it failed for a reason that each move of the app would have.
    public var isLasting: Bool?
    /// Whether the target could not restore the app, and knows of no fault of its own. Nil unless it has refused.
    var isAppSuspected: Bool?
    /// Why the app was started here again without its memory, if it was.
    public var memoryLoss: String?
    /// What was shipped, for the target to compare.
    public var parts: [PartDigest] = []
    /// Whether the target was ever asked to restore. From then on the source can't end the handoff by itself.
    public var wasRestoreRequested = false
    /// Whether the target has answered that the app runs there.
    public var isRestored = false
    /// How often in a row the app could not be resumed.
    public var failedResumes = 0
    public var statistics = MoveStatistics()
    /// See ``Handoff``.
    public var group: [AppIncarnation]?
    var failedApp: String?
    /// Whether the target is ready, and the app only waits for other moves, or until the cold apps of its group have stopped.
    var isPrepared: Bool?
    /// The app whose network it uses.
    public var networkOwner: String?
    /// Why it is cold, if that has turned out only now: see ``OperationResult/memoryLoss``.
    public var restartReason: String?

    public var id: AppIncarnation { AppIncarnation(app: app, incarnation: order.incarnation) }

    /// Only the target's own refusal rules that out.
    var mayHaveRunAtTarget: Bool { wasRestoreRequested && isAppSuspected == nil }

    /// Whether it counts for ``MigratorMachine/moveLimit``.
    var blocksOtherMoves: Bool { phase.isOpen && !(phase == .preparing && isLong) && (group?.first ?? id) == id }

    /// Whether other apps wait before they stop for their moves, so that their pause is no longer than that of a move alone. They wait
    /// while this one's image and memory are sent, unless that takes long, and while it stands still.
    var delaysOtherPauses: Bool {
        phase == .preparing
            ? isPrepared != true && !isLong : !isCold && [.checkpointing, .shipping, .restoring].contains(phase)
    }

    /// Monotonic milliseconds after which it waits for others no longer, because it needs the rest of its time itself.
    var endOfWaiting: Int64 { deadline - 20_000 }
}

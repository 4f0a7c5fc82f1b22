import Contracts

/// The target's record of a handoff.
public struct IncomingHandoff: Codable, Hashable, Sendable {
    public enum Phase: String, Codable, Sendable, CaseIterable {
        /// Image layers, checkpoint and files arrive.
        case receiving
        case restoring
        /// The app runs here, or is paused because the chain did not confirm the move in time.
        case restored
        /// The app won't run here; the chain still has to record it.
        case refused
    }

    public var id: AppIncarnation
    public var from: NodeID
    public var order: MoveOrder
    /// Whether the app is started again, without its memory.
    public var isCold = false
    /// True if it has crashed at its source. Then an exit here is no failure of the move.
    public var wasCrashing: Bool?
    public var phase: Phase
    /// Monotonic milliseconds until which the app may run here without the chain's confirmation.
    public var confirmationDeadline: Int64
    /// Whether the chain has given the move more time.
    public var isLong = false
    /// Why the app won't run here, if so.
    public var reason = ""
    /// Whether each move of the app may fail for that reason. The source decides, because it knows of other targets.
    public var isLasting: Bool?
    /// What the source sent, by its own account.
    public var digests: [PartDigest] = []
    /// How often the received parts differed from the sent ones.
    public var mismatches = 0
    /// Whether the app ever ran here. Then a receipt of it may be in the chain.
    public var wasRestored = false
    /// Whether the app's files are on the disk. Only then may the chain learn of the move, because the source then removes its own.
    public var isOnDisk = false
    /// Whether everything received was removed.
    public var isDiscarded = false
    public var statistics = MoveStatistics()
    /// See ``Handoff``.
    public var group: [AppIncarnation]?
    var failedApp: String?
    /// The app whose network it uses.
    public var networkOwner: String?
    /// See ``OperationResult/memoryLoss``.
    var memoryLoss: String?

    /// Whether it counts for ``MigratorMachine/moveLimit``.
    var blocksOtherMoves: Bool { (phase == .restoring || phase == .receiving && !isLong) && (group?.first ?? id) == id }
}

/// Size and digest of one part of an app as it was sent, for the target to compare.
public struct PartDigest: Codable, Hashable, Sendable {
    /// `checkpoint`, `layer`, or `volume:` and the mount's path.
    public var part: String
    public var bytes: Int64
    public var digest: Digest

    public init(part: String, bytes: Int64, digest: Digest) {
        self.part = part
        self.bytes = bytes
        self.digest = digest
    }
}

import Contracts

/// A move as `GET /moves` shows it.
public struct MoveRecord: Codable, Hashable, Sendable {
    public enum Direction: String, Codable, Sendable { case outgoing, incoming }
    public enum Outcome: String, Codable, Sendable, CaseIterable {
        case inProgress = "in-progress"
        case done, refused, abandoned
    }

    public var app: String
    public var incarnation: UInt64
    public var direction: Direction
    public var from: NodeID
    public var to: NodeID
    /// The names of both, as members may leave.
    public var names: [String]?
    public var cause: MoveCause
    public var phase: String
    public var outcome: Outcome
    public var reason: String
    public var statistics: MoveStatistics
    /// See ``OutgoingHandoff/isAppSuspected``.
    var isAppSuspected: Bool?

    init(_ handoff: OutgoingHandoff, here: NodeID, _ outcome: Outcome) {
        app = handoff.app
        incarnation = handoff.order.incarnation
        direction = .outgoing
        from = here
        to = handoff.order.to
        cause = handoff.order.cause
        phase = handoff.phase.rawValue
        self.outcome = outcome
        reason = handoff.reason
        statistics = handoff.statistics
        isAppSuspected = handoff.isAppSuspected
    }

    init(_ handoff: IncomingHandoff, here: NodeID, _ outcome: Outcome) {
        app = handoff.id.app
        incarnation = handoff.id.incarnation
        direction = .incoming
        from = handoff.from
        to = here
        cause = handoff.order.cause
        phase = handoff.phase.rawValue
        self.outcome = outcome
        reason = handoff.reason
        statistics = handoff.statistics
    }
}

/// Bytes and times of a move, for people and metrics.
public struct MoveStatistics: Codable, Hashable, Sendable {
    /// Milliseconds since 1970.
    public var startedAt: Int64 = 0
    public var endedAt: Int64?
    public var imageBytes: Int64 = 0
    public var checkpointBytes: Int64 = 0
    public var layerBytes: Int64 = 0
    public var volumeBytes: Int64 = 0
    /// Of memory and files, sent while the app ran.
    public var copiedBytes: Int64 = 0
    /// What arrived here for the move, and in which time.
    var received: TransferMeasurement?
    /// Milliseconds spent in each phase.
    public var phases: [String: Int64] = [:]
    /// Milliseconds from the moment when the app's packets began to wait until the restore was confirmed, or until the app was resumed here. It
    /// is an upper bound of the app's downtime; nil as long as it isn't known.
    public var downtime: Int64?
    /// At the source: where that time has gone.
    public internal(set) var steps: [PauseStep]?
    /// At the target: milliseconds for which the app had stood still when its restore began, and for which it did in all.
    var pausedBefore: Int64?
    var pause: Int64?
    /// Monotonic milliseconds.
    public internal(set) var checkpointStartedAt: Int64?
    /// Monotonic milliseconds.
    var phaseStartedAt: Int64 = 0

    public var bytes: Int64 { imageBytes + checkpointBytes + layerBytes + volumeBytes + copiedBytes }

    mutating func endPhase(_ phase: String, _ now: Int64) {
        phases[phase, default: 0] += max(0, now - phaseStartedAt)
        phaseStartedAt = now
    }

    /// Counts each part once, however often it was sent.
    mutating func record(_ parts: [PartDigest]) {
        func total(_ isOfKind: (String) -> Bool) -> Int64 {
            parts.filter { isOfKind($0.part) }.reduce(0) { $0 + $1.bytes }
        }
        checkpointBytes = total { $0 == "checkpoint" }
        layerBytes = total { $0 == "layer" }
        volumeBytes = total { $0.hasPrefix("volume:") }
    }
}

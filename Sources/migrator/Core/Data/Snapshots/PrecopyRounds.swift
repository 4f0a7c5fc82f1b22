import Contracts

/// Decides how often changes are copied while the apps run: until the rest is small, or no longer shrinks.
struct PrecopyRounds: Sendable {
    private struct Round {
        var bytes: Int64
        var milliseconds: Int64
    }

    private static let limit = 5
    /// Little has changed during a round that is below both.
    private static let small = Round(bytes: 1 << 20, milliseconds: 2_000)
    /// A rest above both can't be sent in the time that a move has after its app has stopped. A round that takes as
    /// long for fewer bytes has only waited for a busy disk.
    private static let large = Round(bytes: 32 << 20, milliseconds: 30_000)
    /// Rounds before a large rest counts as lasting.
    private static let largeLimit = 3

    private var rounds: [Round] = []

    mutating func record(bytes: Int64, milliseconds: Int64) {
        rounds.append(Round(bytes: bytes, milliseconds: milliseconds))
    }

    var needsAnother: Bool {
        guard let last = rounds.last else { return true }
        let isSmall = last.bytes <= Self.small.bytes
        guard rounds.count > 1 else { return !isSmall || Self.isLong(last.milliseconds) }
        guard !isSmall, rounds.count < Self.limit else { return false }
        if refusalOfMove != nil, rounds.count < Self.largeLimit { return true }
        let before = rounds[rounds.count - 2]
        // A full comparison takes long and may find little. The next round has all that was written meanwhile.
        let isFaster = Self.isLong(before.milliseconds) && last.milliseconds < before.milliseconds / 2
        return isFaster || last.bytes < before.bytes / 4 * 3
    }

    /// Whether much may have changed in this time.
    static func isLong(_ milliseconds: Int64) -> Bool { milliseconds > small.milliseconds }

    var refusalOfMove: Problem? {
        guard let last = rounds.last, last.bytes > Self.large.bytes, last.milliseconds > Self.large.milliseconds
        else { return nil }
        let took = "the last changes took \(last.milliseconds / 1_000) s"
        return Problem(409, "refused", "the app changes its files faster than they can be sent: \(took)")
    }
}

/// Decides how often an app's memory is copied while it runs. An app that changes it as fast as it is sent gets less
/// CPU time in the next rounds, as in QEMU's auto-converge. Otherwise it would stand still for a whole round.
public struct MemoryRounds: Sendable {
    /// The limits in their order, in percent of one CPU.
    private static let limits = [10, 2, 1]
    private static let roundLimit = 7
    /// A round that is below one of the two would hardly lengthen the pause.
    private static let smallBytes: Int64 = 16 << 20
    private static let shortTime: Int64 = 1_000

    private var sent: [Int64] = []
    private var slowRounds = 0
    public private(set) var needsAnother = true

    public init() {}

    /// Percent of one CPU that the app gets from the next round on; nil for no limit.
    public var cpuLimit: Int? { slowRounds == 0 ? nil : Self.limits[min(slowRounds, Self.limits.count) - 1] }

    public mutating func record(bytes: Int64, milliseconds: Int64) {
        let hasHalved = sent.last.map { bytes <= $0 / 2 } ?? true
        sent.append(bytes)
        let isSmall = bytes <= Self.smallBytes || milliseconds < Self.shortTime
        // A round sends what has changed under the limit of the one before.
        let isHopeless = slowRounds > Self.limits.count && !hasHalved
        needsAnother = !isSmall && !isHopeless && sent.count < Self.roundLimit
        if needsAnother, slowRounds > 0 || !hasHalved { slowRounds += 1 }
    }
}

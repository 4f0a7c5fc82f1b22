/// When a node sends its status: every two seconds, and each second while it needs an answer.
///
/// A node of a quiet site does that only while it is in doubt whether it has all blocks, or while a neighbour is. Else a status in a quarter of
/// a minute is enough to notice a block that was missed.
struct StatusSchedule: Sendable {
    /// Times are milliseconds. Ticks come each second, but may be a little early.
    private static let interval: Int64 = 1_900
    private static let calmInterval: Int64 = 15_000
    /// For which a start, or a node of another chain, is a reason for doubt.
    private static let doubtTime: Int64 = 10_000
    /// Between two repetitions of own transactions at most. They go to all nodes, so they must not slow a slow site down more.
    private static let longestPause: Int64 = 16_000

    private var sentAt: Int64?
    private var doubtsUntil = Int64.min
    private var answersUntil = Int64.min
    /// Since when its statuses ask for answers.
    private(set) var asksSince: Int64?
    private var repetition = (next: Int64.min, pause: Int64(500))

    mutating func doubt(at now: Int64) { doubtsUntil = now + Self.doubtTime }

    /// Another node wants statuses.
    mutating func answer(at now: Int64) { answersUntil = now + Peers.statusLifetime }

    mutating func update(isInDoubt: Bool, at now: Int64) {
        asksSince = isInDoubt || now < doubtsUntil ? asksSince ?? now : nil
    }

    func isInDoubt(at now: Int64) -> Bool { asksSince != nil || now < doubtsUntil }

    mutating func sent(at now: Int64) { sentAt = now }

    func isDue(isQuiet: Bool, at now: Int64) -> Bool {
        let isCalm = isQuiet && asksSince == nil && now >= answersUntil
        return sentAt.map { now - $0 >= (isCalm ? Self.calmInterval : Self.interval) } ?? true
    }

    /// Whether to send the transactions again that wait for a block.
    mutating func takeRepetition(hasPending: Bool, at now: Int64) -> Bool {
        if !hasPending { repetition = (.min, 500) }
        guard hasPending, now >= repetition.next else { return false }
        repetition = (now + repetition.pause, min(2 * repetition.pause, Self.longestPause))
        return true
    }

    /// For how long a status of a neighbour shows that it works.
    func lifetime(at now: Int64) -> Int64 {
        asksSince.map { now - $0 >= 2 * Self.interval } == true ? Peers.statusLifetime : 2 * Self.calmInterval + 5_000
    }
}

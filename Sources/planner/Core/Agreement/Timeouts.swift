/// How long to wait in each step: longer in each round, so that some round is long enough for any network.
package struct Timeouts: Sendable {
    /// No height has more rounds.
    static let lastRound: UInt32 = 1 << 30
    private static let limit: Int64 = 30_000

    /// Milliseconds in round 0, and how many more each later round has. From round 3 on the steps grow, too: each round that is too short
    /// adds to the load of a slow site.
    var proposeBase: Int64 = 3_000
    var proposeStep: Int64 = 1_000
    var voteBase: Int64 = 1_000
    var voteStep: Int64 = 500

    package init() {}

    package func propose(_ round: UInt32) -> Int64 { min(Self.limit, proposeBase + proposeStep * Self.steps(round)) }
    package func vote(_ round: UInt32) -> Int64 { min(Self.limit, voteBase + voteStep * Self.steps(round)) }

    private static func steps(_ round: UInt32) -> Int64 {
        let round = Int64(min(round, 100))
        return round * max(1, round - 1)
    }
}

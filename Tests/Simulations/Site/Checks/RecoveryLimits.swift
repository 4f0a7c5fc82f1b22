import PlannerCore

/// How long a site may take to recover after the last fault, while its liars go on lying. Times are milliseconds and follow from
/// the timeouts of the services.
struct RecoveryLimits {
    /// How many members may lie.
    let liars: Int
    let idleInterval: Int64

    /// Until all honest devices have what the others sent before: a killed service is up after 1,500 and has its feeds after 400,
    /// gossip tries an address again after 4,000 and gives up a request after 2,000, planner repeats its messages each 1,000, and a
    /// stalled service goes on after 4,000.
    static let reconnection: Int64 = 1_500 + 400 + 4_000 + 2_000 + 1_000 + 4_000

    /// Until Docker and migrators have done what the chain asks: a move's deadline, migrator's longest back-off twice, and the
    /// operation itself.
    private static let operations: Int64 = 15_000 + 2 * 5_000 + 1_000

    /// The longest time that a round takes: no proposal comes, and both votes are split. A twentieth is for slow clocks, 500 for
    /// messages and signatures.
    static func duration(of round: UInt32) -> Int64 {
        let timeouts = Timeouts()
        return (timeouts.propose(round) + 2 * timeouts.vote(round)) * 21 / 20 + 500
    }

    /// Until an honest device commits the next block.
    ///
    /// One round is running, and of the next *f* + 1 one has an honest proposer. That is Tendermint's limit, whose network shows
    /// everybody what one honest member has received. Here a block that a liar sent to some only may need *n* + 1 rounds, but no
    /// seed has taken that long.
    ///
    /// - Parameter round: the highest round of an honest device.
    func firstBlock(from round: UInt32) -> Int64 {
        let rounds = round..<round + UInt32(liars) + 2
        return Self.reconnection + idleInterval + rounds.reduce(0) { $0 + Self.duration(of: $1) }
    }

    /// From then on until everything is as it should be: ten blocks, each after as many rounds as liars can spoil.
    var recovery: Int64 {
        let spoiledRounds = (0..<UInt32(liars)).reduce(Int64(0)) { $0 + Self.duration(of: $1) }
        return 10 * (idleInterval + 500 + spoiledRounds) + Self.operations
    }
}

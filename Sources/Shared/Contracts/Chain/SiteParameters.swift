/// How many members must vote for a block. It counts all members, also absent ones.
public enum QuorumRule: String, Codable, Hashable, Sendable, CaseIterable {
    /// More than half. Members may crash but must not lie.
    case crash
    /// More than two thirds. Up to f of 3f + 1 members may behave arbitrarily.
    case byzantine

    /// The default for a site with this number of founders. Fewer than four can't tolerate a lying member.
    public static func standard(members: Int) -> QuorumRule { members >= 4 ? .byzantine : .crash }
}

/// Parameters that must be equal on all nodes. They are part of the genesis and not of a device's environment.
public struct SiteParameters: ByteCodable, Codable, Hashable {
    /// The placement strategy: `headroom` (since format 5), `balance` or `paper`.
    public var strategy: String
    public var quorum: QuorumRule
    /// Milliseconds from the commit of a block to the next proposal, 100 to 60,000.
    public var blockInterval: Int64
    /// The same for blocks that only contain reports: from ``blockInterval`` to 60,000.
    public var idleInterval: Int64
    /// Milliseconds of block time without a report after which a node is absent and its apps are placed elsewhere, 3,000 to
    /// 3,600,000.
    public var absentAfter: Int64
    /// Milliseconds after which the chain cancels a move, 10,000 to 3,600,000.
    public var moveDeadline: Int64
    /// Millicores that an app is assumed to need before its first report, 1 to 64,000.
    public var declaredDemand: Int64
    /// The minimum benefit of a move for the strategy `balance`, 0 to 1,000,000 ppm of a device. On a large site, balancing two
    /// devices whose loads differ by twice this value has this benefit.
    public var margin: Int64
    /// Milliseconds of block time after a move during which `balance` does not move the app again, 0 to 3,600,000.
    public var coolDown: Int64
    /// Milliseconds between two blocks while no device needs a lease, from ``idleInterval`` to 600,000. A site that has this is *quiet*: its
    /// devices watch their neighbours, and report when they have news. Nil if all report all the time. Since format 3.
    public var quietInterval: Int64?
    /// How many members vote at most, from 4; nil for all. Since format 3.
    public var voters: Int?
    /// Megabytes that the moves of `balance` may write to one device in a day; nil for ``standardMoveBudget``.
    /// Since format 4.
    public var moveBudget: UInt32?
    /// True if apps reach each other only as ``NetworkPolicy`` says; nil for no. Since format 4.
    public var isolation: Bool?
    /// True if the traffic of apps between devices goes through WireGuard; nil for no. Since format 4.
    public var encryption: Bool?

    public static let standardMoveBudget: UInt32 = 2_000
    /// With this ``margin`` no app is moved to level the load.
    public static let highestMargin: Int64 = 1_000_000
    public static let headroomStrategy = "headroom"

    /// Those of a new site.
    public static let standardQuietInterval: Int64 = 60_000
    public static let standardVoters = 7

    public var isQuiet: Bool { quietInterval != nil }

    /// The features that these values need.
    private var features: [SiteFormat.Feature] {
        let uses: [(Bool, SiteFormat.Feature)] = [
            (isQuiet || voters != nil, .quietClusters), (moveBudget != nil, .moveCosts),
            (isolation != nil || encryption != nil, .isolation), (strategy == Self.headroomStrategy, .needs),
        ]
        return uses.filter(\.0).map(\.1)
    }

    /// - Parameter idleInterval: nil for 3,000 or, if that is longer, the block interval.
    public init(
        strategy: String = "balance", quorum: QuorumRule = .crash, blockInterval: Int64 = 1_000,
        idleInterval: Int64? = nil, absentAfter: Int64 = 5_000, moveDeadline: Int64 = 120_000,
        declaredDemand: Int64 = 100, margin: Int64 = 69_000, coolDown: Int64 = 60_000, quietInterval: Int64? = nil,
        voters: Int? = nil, moveBudget: UInt32? = nil
    ) {
        self.strategy = strategy
        self.quorum = quorum
        self.blockInterval = blockInterval
        self.idleInterval = idleInterval ?? max(blockInterval, 3_000)
        self.absentAfter = absentAfter
        self.moveDeadline = moveDeadline
        self.declaredDemand = declaredDemand
        self.margin = margin
        self.coolDown = coolDown
        self.quietInterval = quietInterval
        self.voters = voters
        self.moveBudget = moveBudget
    }

    public func encode(to writer: inout ByteWriter) {
        writer.text(strategy)
        writer.text(quorum.rawValue)
        for figure in [blockInterval, idleInterval, absentAfter, moveDeadline, declaredDemand, margin, coolDown] {
            writer.integer(figure)
        }
        for feature in features { writer.require(feature) }
        if writer.supports(.quietClusters) { writer.values(quietInterval ?? 0, Int64(voters ?? 0)) }
        if writer.supports(.moveCosts) { writer.optional(moveBudget) }
        if writer.supports(.isolation) { writer.values(isolation == true, encryption == true) }
    }

    public init(from reader: inout ByteReader) throws {
        strategy = try reader.text("a strategy", limit: 32)
        quorum = try reader.named("the quorum rule")
        blockInterval = try reader.number("the block interval", in: 100...60_000)
        idleInterval = try reader.number("the idle interval", in: blockInterval...60_000)
        absentAfter = try reader.number("the time to absence", in: 3_000...3_600_000)
        moveDeadline = try reader.number("a move's deadline", in: 10_000...3_600_000)
        declaredDemand = try reader.number("the declared demand", in: 1...64_000)
        margin = try reader.number("the margin", in: 0...1_000_000)
        coolDown = try reader.number("the cool-down", in: 0...3_600_000)
        func optional(_ what: String, in range: ClosedRange<Int64>) throws -> Int64? {
            let value: Int64 = try reader.integer()
            guard value != 0 else { return nil }
            guard range.contains(value) else {
                throw ByteCodingError.invalid(what: what, value: "\(value), neither 0 nor in \(range)")
            }
            return value
        }
        if reader.supports(.quietClusters) {
            quietInterval = try optional("the quiet interval", in: idleInterval...600_000)
            voters = try optional("the number of voters", in: 4...Int64(Genesis.memberLimit)).map(Int.init)
        }
        if reader.supports(.moveCosts) { moveBudget = try reader.optional(UInt32.self) }
        if reader.supports(.isolation) {
            isolation = try reader.bool() ? true : nil
            encryption = try reader.bool() ? true : nil
        }
        for feature in features { reader.require(feature) }
    }
}

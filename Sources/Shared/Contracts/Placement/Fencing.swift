// What the services tell each other so that the outside never hears two instances of an app. Since format 6.

/// What a device's migrator does with the packets of apps.
public enum HoldingStatus: Hashable, Sendable, LosslessStringConvertible {
    public static let label = "poise.holding"

    /// Its kernel can neither hold nor fence them.
    case unable
    /// - Parameters:
    ///   - session: the ``Placement/fenceSession`` whose rules are in the kernel; 0 for none.
    ///   - request: it changes when the device needs a block with its report, because its lease has lapsed.
    case able(session: UInt64, request: UInt64)

    public init?(_ text: String) {
        let numbers = text.split(separator: "/").map { UInt64($0) }
        if text == Self.unable.description {
            self = .unable
        } else if numbers.count == 2, let session = numbers[0], let request = numbers[1] {
            self = .able(session: session, request: request)
        } else {
            return nil
        }
    }

    public var description: String {
        guard case .able(let session, let request) = self else { return "none" }
        return "\(session)/\(request)"
    }
}

/// How pings renew a device's lease (planner → gossip): a part of ``QuietSite``.
public struct LeaseTerms: Codable, Hashable, Sendable {
    /// Milliseconds for which apps wait for a device whose gossip has announced its end.
    public static let restartTime: Int64 = 30_000

    /// So many other voters must answer. The rest of them are then no quorum.
    public var voters: Int
    /// Milliseconds of silence before the chain may declare this device absent.
    public var absentAfter: Int64

    public init(voters: Int, absentAfter: Int64) {
        self.voters = voters
        self.absentAfter = absentAfter
    }

    /// The part of a silence that a lease covers. Block time may run a tenth too fast.
    public static func duration(within silence: Int64) -> Int64 { silence / 5 * 4 }
}

/// Enough voters have answered this device's pings (gossip → migrator): one line of `GET /heartbeats`.
public struct Heartbeat: Codable, Hashable, Sendable {
    /// A lease that has not lapsed goes on until then, in milliseconds of this device's monotonic clock.
    public var leaseUntil: Int64

    public init(leaseUntil: Int64) { self.leaseUntil = leaseUntil }
}

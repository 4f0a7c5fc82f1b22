/// What gossip must know of a quiet site (planner → gossip): a part of ``SiteAccess``. See docs/internals/quiet.md.
public struct QuietSite: Codable, Hashable, Sendable {
    /// In a site of up to so many devices all are neighbours.
    public static let meshLimit = 9

    public struct Device: Codable, Hashable, Sendable {
        public var id: NodeID
        /// `host:port` of its gossip; nil before its first report.
        public var address: String?
        public var isVoter: Bool
        /// Set while the chain waits for its answer.
        public var call: Call.Cause?
        public var isAbsent: Bool

        public init(id: NodeID, address: String?, isVoter: Bool, call: Call.Cause? = nil, isAbsent: Bool = false) {
            (self.id, self.address, self.isVoter, self.call, self.isAbsent) = (id, address, isVoter, call, isAbsent)
        }
    }

    /// The members, in ascending order of key.
    public var devices: [Device]
    /// See ``SiteParameters/absentAfter``.
    public var absentAfter: Int64
    /// Milliseconds after which this device reports without news; 0 while the chain wants all its reports.
    public var reportInterval: Int64
    /// Set while this device fences apps. Since format 6.
    public var lease: LeaseTerms?

    public init(devices: [Device], absentAfter: Int64, reportInterval: Int64) {
        (self.devices, self.absentAfter, self.reportInterval) = (devices, absentAfter, reportInterval)
    }

    /// Milliseconds of silence after which a neighbour is called. It has the other half of the time to absence for its answer.
    public static func noticeTime(absentAfter: Int64) -> Int64 { absentAfter / 2 }
}

/// Asks a member of a quiet site for a report. Only a member that was called can become absent.
///
/// Nobody has to trust a call: a false one costs a report and two blocks.
public struct Call: FieldCodable, Hashable {
    public enum Cause: UInt8, ByteCodable, Codable, Comparable {
        case silence = 1
        /// The caller has just started, and has not heard it since. So both may have lost their power together.
        case silenceSinceStart = 2
        /// The caller has heard it again after a silence, so its answer may only be late. Since format 4.
        case delay = 3

        public static func < (a: Self, b: Self) -> Bool { a.rawValue < b.rawValue }
    }

    public var node: NodeID
    public var cause: Cause

    public init(node: NodeID, cause: Cause) { (self.node, self.cause) = (node, cause) }

    public static let fields = ByteFields(Self.init, .value(\.node), .value(\.cause))
}

extension Report {
    /// What a report says that an earlier one didn't.
    public enum News: Sendable {
        /// Only figures differ.
        case load
        /// Such as another app, address, label or phase.
        case facts
    }

    /// - Parameter tolerance: how much a score may differ. It may always differ by a tenth, and memory by a fortieth:
    ///   that is half of a full device's reserve.
    /// - Returns: nil if both say the same.
    public func news(after earlier: Report, tolerance: Score) -> News? {
        guard withoutFigures == earlier.withoutFigures else { return .facts }
        let scores = zip([load.device] + load.apps.map(\.score), [earlier.load.device] + earlier.load.apps.map(\.score))
        if scores.contains(where: { $0.differs(from: $1, by: tolerance) }) { return .load }
        guard let now = load.condition, let before = earlier.load.condition else { return nil }
        func differ(_ figure: (DeviceCondition) -> Int32?, by most: Int) -> Bool {
            abs(Int(figure(now) ?? 0) - Int(figure(before) ?? 0)) > most
        }
        let ppm = tolerance.cpu ?? 0
        // 10,000 parts per million count as much as two degrees.
        return differ(\.memoryUsed, by: ppm) || differ(\.diskUsed, by: ppm / 10) || differ(\.temperature, by: ppm / 5)
            ? .load : nil
    }

    private var withoutFigures: Report {
        var rest = self
        (rest.load.timestamp, rest.load.device, rest.load.services) = (0, Score(), [])
        rest.load.apps = load.apps.map {
            AppScore(app: $0.app, incarnation: $0.incarnation, score: Score(cpu: $0.score.cpu == nil ? nil : 0))
        }
        rest.load.condition?.memoryUsed = nil
        rest.load.condition?.diskUsed = nil
        rest.load.condition?.temperature = nil
        rest.load.host = nil
        return rest
    }
}

extension Score {
    fileprivate func differs(from other: Score, by tolerance: Score) -> Bool {
        func differ(_ figure: (Score) -> Int?, parts: Int = 10) -> Bool {
            let (now, before) = (figure(self) ?? 0, figure(other) ?? 0)
            return abs(now - before) > max(figure(tolerance) ?? 0, before / parts)
        }
        return differ(\.cpu) || differ(\.ram, parts: 40) || differ(\.disk) || differ(\.network)
    }
}

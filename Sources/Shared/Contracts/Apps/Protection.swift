/// How an app is copied to another device while it runs, so that it survives its own: its label `poise.protect`.
public struct Protection: FieldCodable, Codable, Hashable {
    /// What ``interval`` can be.
    public static let intervals: ClosedRange<Int64> = 10...86_400
    /// What ``copies`` can be.
    public static let counts: ClosedRange<Int64> = 1...3
    /// How long a failover that loses writes waits for a silent device.
    public static let failoverLabel = "poise.failover"
    /// Milliseconds, without that label.
    public static let usualFailoverDelay: Int64 = 60_000

    /// From `30s`, `5m` or `2h`, up to a day; nil for any other text.
    public static func seconds(_ text: some StringProtocol) -> Int64? {
        let units: [Unicode.Scalar: Int64] = ["s": 1, "m": 60, "h": 3_600]
        guard let unit = text.unicodeScalars.last.flatMap({ units[$0] }), let count = UInt32(text.dropLast()) else {
            return nil
        }
        return Int64(count) * unit <= intervals.upperBound ? Int64(count) * unit : nil
    }

    public enum Content: String, Codable, Sendable, CaseIterable {
        /// Its files and, if it can be moved live, its memory. It then goes on where it was.
        case app
        /// Only its volumes. It is then started anew with them.
        case volumes
    }

    public var content: Content
    /// Seconds from the start of one copy to that of the next.
    public var interval: Int64
    /// How many other devices have a copy.
    public var copies: Int64

    public init(_ content: Content = .app, interval: Int64 = 30, copies: Int64 = 1) {
        self.content = content
        self.interval = interval
        self.copies = copies
    }

    public static let fields = ByteFields(
        { Self($0, interval: $1, copies: $2) }, .name(\.content, "what is protected"), .value(\.interval),
        .value(\.copies))

    public func validate() throws {
        guard Self.intervals.contains(interval) else {
            throw ByteCodingError.invalid(what: "an interval of copies", value: "\(interval) s")
        }
        guard Self.counts.contains(copies) else {
            throw ByteCodingError.invalid(what: "a number of copies", value: "\(copies)")
        }
    }
}

extension AppSpecification {
    /// Milliseconds, by ``Protection/failoverLabel``. The chain reads it from format 4 on.
    public var failoverDelay: Int64? { labels[Protection.failoverLabel].flatMap(Protection.seconds).map { $0 * 1_000 } }
}

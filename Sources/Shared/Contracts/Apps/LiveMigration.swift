/// The TCP ports at the site's address from which one app connects to other hosts. The port of an answer tells which
/// app it is for, so the connection outlasts a move of the app and one of the address. Since format 4.
public struct SourcePorts: FieldCodable, Codable, Hashable {
    /// With the value `device`, an app's connections come from its device's address.
    public static let label = "poise.outbound"
    public static let count: UInt16 = 512
    /// Each begins at a multiple of ``count``. The lower ports are left to servers.
    public static let all = stride(from: 16_384, through: UInt16.max, by: Int(count)).map(Self.init)

    public var first: UInt16

    public init(first: UInt16) { self.first = first }

    public var range: ClosedRange<UInt16> { first...first | (Self.count - 1) }

    public static let fields = ByteFields(Self.init, .value(\.first))
}

extension AppSpecification {
    public static let pauseLabel = "poise.pause"
    private static let usualPauseLimit: Int64 = 5_000

    /// Milliseconds. The balancer makes no move that would probably stop the app for longer.
    public var pauseLimit: Int64 { labels[Self.pauseLabel].flatMap(Self.pauseLimit) ?? Self.usualPauseLimit }

    /// From `500ms`, `2s` or `1m`; nil for any other text.
    public static func pauseLimit(_ text: String) -> Int64? {
        text.hasSuffix("ms") ? UInt16(text.dropLast(2)).map(Int64.init) : Protection.seconds(text).map { $0 * 1_000 }
    }

    /// Whether its connections to other hosts come from the site's address, if the site has one.
    public var connectsFromSiteAddress: Bool {
        network == .site && networkOwner == nil && localAddress == nil && publishing == .site
            && labels[SourcePorts.label] != "device"
    }
}

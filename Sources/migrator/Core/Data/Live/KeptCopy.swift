/// Files that Poise keeps for its own purposes, and that are not the only state of any data.
public struct KeptCopy: Hashable, Sendable {
    /// In the order in which they give way on a disk that runs full.
    public enum Kind: Comparable, Sendable {
        /// Left by a move, so that the next one sends less.
        case spare
        /// A stopped container that another version of its app has replaced.
        case replacedContainer
        /// An image that Poise has brought or an app has had, and that no version of an app needs.
        case unusedImage
        /// The local snapshot that backups are read from.
        case mirror
        /// A folder that was set aside after its files had reached another device.
        case moved
        /// The image of an earlier version, for a rollback.
        case earlierImage
        /// The data from before an update, for a rollback.
        case earlierState
        /// The standby of an app without the label `poise.protect`.
        case guest
        case standby
    }

    public var kind: Kind
    public var name: String
    /// A path on its file system.
    public var place: String
    /// Of one kind, the lowest gives way first.
    public var rank: Int64

    public init(kind: Kind, name: String, place: String, rank: Int64 = 0) {
        self.rank = rank
        self.kind = kind
        self.name = name
        self.place = place
    }
}

/// Decides how much of a file system Poise's own copies may take. All sizes are bytes.
public struct DiskSpace: Hashable, Sendable {
    private static let reserveLimits: ClosedRange<Int64> = (32 << 20)...(512 << 20)
    /// Bytes per millisecond: faster than the disks of small devices write.
    private static let fastestWriter: Int64 = 1 << 20
    /// Milliseconds.
    public static let checkIntervals: ClosedRange<Int64> = 100...2_000

    public var size: Int64
    public var free: Int64

    public init(size: Int64, free: Int64) {
        self.size = size
        self.free = free
    }

    /// What apps can still write while copies are being removed.
    public var reserve: Int64 { min(max(size / 10, Self.reserveLimits.lowerBound), Self.reserveLimits.upperBound) }

    /// How much copies may grow. They stop short of the reserve, so that a new one doesn't displace a standby.
    public var roomForCopies: Int64 { free - reserve * 3 / 2 }

    /// How much standbys may grow that nobody has asked for. They never make a disk nearly full.
    public var roomForGuests: Int64 { free - max(3 * reserve, size / 8) }

    /// A synchronous standby may use more, but it stops before it would have to give way.
    public var hasRoomForRounds: Bool { free > reserve + reserve / 8 }

    /// From this size on, the operator is told of the states that never give way.
    public var setAsideLimit: Int64 { size / 20 }

    /// Whether copies of this kind must give way. What moves and updates have left goes early, so that it never keeps a
    /// more useful copy from growing.
    public func displaces(_ kind: KeptCopy.Kind) -> Bool {
        // A guest goes before it keeps the standby of a labelled app from growing.
        free < (kind <= .unusedImage ? 2 * reserve : kind == .guest ? reserve * 7 / 4 : reserve)
    }

    /// Whether a mirror is so small that it may use the reserve while it is read. Nearly full disks need backups, too.
    public func toleratesBriefly(_ bytes: Int64) -> Bool { bytes < (free - Self.reserveLimits.lowerBound) / 4 }

    /// The copy that must be removed now, if any.
    ///
    /// - Parameter copies: each with the space of its file system.
    public static func nextToGiveWay(of copies: [KeptCopy: DiskSpace]) -> KeptCopy? {
        let inTheWay = copies.filter { copy, space in space.displaces(copy.kind) }
        return inTheWay.keys.min { ($0.kind, $0.rank, $0.name, $0.place) < ($1.kind, $1.rank, $1.name, $1.place) }
    }

    /// Milliseconds in which no app can write its way into the reserve.
    public var checkInterval: Int64 {
        min(max((free - reserve) / Self.fastestWriter, Self.checkIntervals.lowerBound), Self.checkIntervals.upperBound)
    }
}

public import Contracts

/// The used sequence numbers of a sender, in bounded space: all below a floor, and some above it.
public struct ReplayWindow: FieldCodable, Hashable {
    /// Numbers above the floor at most. One that comes later than this counts as used.
    public static let size = 256
    /// So many numbers are chosen from by chance.
    static let spread: UInt64 = 1_000_000

    private(set) var floor: UInt64
    /// In ascending order, none below the floor.
    private(set) var used: [UInt64]

    public func contains(_ sequence: UInt64) -> Bool { sequence < floor || used.contains(sequence) }

    mutating func insert(_ sequence: UInt64) {
        guard !contains(sequence) else { return }
        used.insert(sequence, at: used.firstIndex { $0 > sequence } ?? used.endIndex)
        if used.count > Self.size { floor = used.removeFirst() + 1 }
    }

    /// A number that is not used: `wish`, or one in the newest gap that is wide enough, or in the widest. Nil if all are used.
    func unused(near wish: UInt64, random: UInt64) -> UInt64? {
        // The lowest number of a full window is forgotten as soon as it is used.
        if !contains(wish), used.count < Self.size || wish > used[0] { return wish }
        let starts = [UInt128(floor)] + used.map { UInt128($0) + 1 }
        let ends = used.map { UInt128($0) } + [UInt128(UInt64.max) + 1]
        let gaps = zip(starts, ends).map { (start: $0, width: min($1 - $0, UInt128(Self.spread))) }
        guard let gap = gaps.reversed().max(by: { $0.width < $1.width }), gap.width > 0 else { return nil }
        return UInt64(gap.start + UInt128(random) % gap.width)
    }

    public static let fields = ByteFields(
        Self.init(floor:used:), .value(\.floor), .list(\.used, "a replay window", limit: Self.size))
}

extension ReplayWindow {
    public init() { self.init(floor: 0, used: []) }
}

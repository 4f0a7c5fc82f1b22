/// Hashes the blocks of files, to find those that have changed.
///
/// The hash is NH of UMAC (RFC 4418) with words of 64 bits. Whatever two blocks contain, their hashes are equal for at
/// most one of 2⁶³ keys. That holds as long as the key and the hashes stay secret. It needs one multiplication for 16
/// bytes, which matters because an app stands still meanwhile. A block of zeros has the hash 0, so a hole, and what
/// lies behind the end of a file, need no work.
public struct BlockHasher: Sendable {
    /// Bytes of the smallest block.
    public static let pageSize = 4_096
    /// Bytes of the largest block. Files are read in chunks of this size.
    public static let chunkSize = 1 << 20
    /// Bytes: one half for pages, and one for the hashes of a block's pages.
    public static let keySize = 2 * pageSize
    private static let words = pageSize / 8

    private let key: [UInt64]
    private let emptyPage: UInt128

    /// - Parameter key: ``keySize`` random bytes.
    public init(key: [UInt8]) {
        precondition(key.count == Self.keySize, "a shorter key leaves bytes unchecked")
        let words = key.withUnsafeBytes { bytes in
            (0..<2 * Self.words).map { bytes.loadUnaligned(fromByteOffset: $0 * 8, as: UInt64.self) }
        }
        self.key = words
        emptyPage = stride(from: 0, to: Self.words, by: 2).reduce(0) { $0 &+ Self.product(words[$1], words[$1 + 1]) }
    }

    /// The size of blocks with which the hashes of so many bytes need at most 8 MiB, if there is one.
    public static func blockSize(forTotal bytes: Int64) -> Int {
        var size = pageSize
        while size < chunkSize, bytes / Int64(size) > 1 << 19 { size *= 2 }
        return size
    }

    /// - Parameter chunk: whole pages. The last page of a file is filled with zeros.
    public func pages(of chunk: UnsafeRawBufferPointer) -> [UInt128] {
        guard let start = chunk.baseAddress else { return [] }
        return key.withUnsafeBufferPointer { key in
            (0..<chunk.count / Self.pageSize).map { page in
                Self.hash((start + page * Self.pageSize).assumingMemoryBound(to: UInt64.self), key) &- emptyPage
            }
        }
    }

    private static func hash(_ page: UnsafePointer<UInt64>, _ keys: UnsafeBufferPointer<UInt64>) -> UInt128 {
        guard let key = keys.baseAddress else { return 0 }
        var (sum, word): (UInt128, Int) = (0, 0)
        while word < words {
            sum &+= product(page[word] &+ key[word], page[word &+ 1] &+ key[word &+ 1])
            word &+= 2
        }
        return sum
    }

    @inline(__always) private static func product(_ a: UInt64, _ b: UInt64) -> UInt128 {
        let (high, low) = a.multipliedFullWidth(by: b)
        return UInt128(_low: low, _high: high)
    }

    /// The hashes of a chunk's blocks, from those of its pages. Pages that are missing at the end count as zeros.
    public func blocks(of pages: [UInt128], bytes: Int, size: Int) -> [UInt128] {
        let length = size / Self.pageSize
        let count = (bytes + size - 1) / size
        if length == 1, pages.count == count { return pages }
        return (0..<count).map { block in
            let own = pages.dropFirst(block * length).prefix(length)
            guard length > 1 else { return own.first ?? 0 }
            return own.enumerated().reduce(0) { sum, page in
                let (first, second) = (key[Self.words + 2 * page.offset], key[Self.words + 2 * page.offset + 1])
                let (low, high) = (UInt64(truncatingIfNeeded: page.element), UInt64(page.element >> 64))
                return sum &+ Self.product(low &+ first, high &+ second) &- Self.product(first, second)
            }
        }
    }
}

/// The bytes of a folder's files. Those that were written in the last day have half of the hashes, so that an archive
/// beside a database doesn't make the database's blocks large.
public struct TreeSizes: Sendable {
    private var active: Int64 = 0
    private var resting: Int64 = 0

    public init() {}

    public var total: Int64 { active + resting }

    public mutating func add(_ bytes: Int64, isActive: Bool) {
        // More than this is refused anyway, and sparse files must not overflow the sum.
        let counted = min(bytes, FileChange.sizeLimit + 1 - total)
        if isActive { active += counted } else { resting += counted }
    }

    public func blockSize(forFileOf bytes: Int64, isActive: Bool) -> Int {
        BlockHasher.blockSize(forTotal: max(bytes, isActive ? active : resting))
    }
}

/// What a replica has of a file. Ranges begin at a block, and end at one or at the end of the file.
public struct BlockHashes: Sendable {
    /// Stands for a block whose hash is not known, and which so differs from whatever is read.
    private static let unknown = UInt128.max

    /// The bytes of the file.
    public private(set) var size: Int64 = 0
    /// Most files have one block, and so need no array. A `UInt128` would need padding.
    private var firstLow: UInt64 = 0
    private var firstHigh: UInt64 = 0
    private var others: [UInt128] = []
    private let blockShift: UInt8

    /// An empty file.
    ///
    /// - Parameter blockSize: a power of two from ``BlockHasher/pageSize`` to ``BlockHasher/chunkSize``.
    public init(blockSize: Int = BlockHasher.pageSize) { blockShift = UInt8(blockSize.trailingZeroBitCount) }

    public var blockSize: Int { 1 << Int(blockShift) }
    public var count: Int { (Int(size) + blockSize - 1) / blockSize }

    private subscript(block: Int) -> UInt128 {
        guard block > 0 else { return UInt128(_low: firstLow, _high: firstHigh) }
        return block <= others.count ? others[block - 1] : 0
    }

    public mutating func forgetBlocks() { store(blocks: Array(repeating: Self.unknown, count: count), from: 0) }

    public func knows(_ range: Range<Int64>) -> Bool {
        !stride(from: Int(range.lowerBound), to: Int(range.upperBound), by: blockSize).contains {
            self[$0 / blockSize] == Self.unknown
        }
    }

    public var hasUnknownBlocks: Bool { !knows(0..<size) }

    /// New blocks are zeros. A block that is cut must be stored again.
    public mutating func resize(to bytes: Int64) {
        size = bytes
        let missing = max(0, count - 1) - others.count
        if missing > 0 { others += repeatElement(0, count: missing) } else { others.removeLast(-missing) }
        if bytes == 0 { store(blocks: [0], from: 0) }
    }

    public mutating func store(blocks: [UInt128], from start: Int) {
        var rest = blocks[...]
        if start == 0, let first = rest.popFirst() {
            firstLow = UInt64(truncatingIfNeeded: first)
            firstHigh = UInt64(first >> 64)
        }
        let place = max(0, start - 1)
        if !rest.isEmpty { others.replaceSubrange(place..<place + rest.count, with: rest) }
    }

    /// - Parameter pages: the hashes of the range's pages; none for a hole.
    public mutating func store(_ pages: [UInt128], in range: Range<Int64>, _ hasher: BlockHasher) {
        let blocks = hasher.blocks(of: pages, bytes: range.count, size: blockSize)
        store(blocks: blocks, from: Int(range.lowerBound) / blockSize)
    }

    /// The bytes of a range that may differ from this file, if that is filled up with zeros.
    public func differences(_ pages: [UInt128], in range: Range<Int64>, _ hasher: BlockHasher) -> [Range<Int64>] {
        var changed: [Range<Int64>] = []
        var offset = range.lowerBound
        for hash in hasher.blocks(of: pages, bytes: range.count, size: blockSize) {
            defer { offset += Int64(blockSize) }
            guard hash != self[Int(offset) / blockSize] else { continue }
            let start = changed.last?.upperBound == offset ? changed.removeLast().lowerBound : offset
            changed.append(start..<min(range.upperBound, offset + Int64(blockSize)))
        }
        return changed
    }

    /// The blocks of the file that have a byte of any of these ranges: joined, and in ascending order.
    public func blocks(touching ranges: [Range<Int64>]) -> [Range<Int64>] {
        let step = Int64(blockSize)
        var joined: [Range<Int64>] = []
        for range in ranges.map({ $0.clamped(to: 0..<size) }).sorted(by: { $0.lowerBound < $1.lowerBound }) {
            guard !range.isEmpty else { continue }
            let start = range.lowerBound / step * step
            let end = min(size, (range.upperBound + step - 1) / step * step)
            if let last = joined.last, last.upperBound >= start {
                joined[joined.count - 1] = last.lowerBound..<max(last.upperBound, end)
            } else {
                joined.append(start..<end)
            }
        }
        return joined
    }

    /// Whether the blocks are so far from the wanted size that it is worth reading the whole file to change them.
    ///
    /// - Parameter isUrgent: whether an app waits. Then only too many hashes are a reason.
    public func needsOtherBlocks(of wanted: Int, forFileOf bytes: Int64, isUrgent: Bool) -> Bool {
        let tolerance = 4
        guard !isUrgent else { return BlockHasher.blockSize(forTotal: bytes) > tolerance * blockSize }
        // Unknown blocks would all be sent.
        return max(wanted, blockSize) >= tolerance * min(wanted, blockSize) && !hasUnknownBlocks
    }
}

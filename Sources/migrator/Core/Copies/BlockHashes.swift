/// Hashes the blocks of files, to find those that have changed.
///
/// The hash is NH of UMAC (RFC 4418) with words of 64 bits. Whatever two blocks contain, their hashes are equal for at most one of 2⁶³
/// keys. That holds as long as the key and the hashes stay secret. It needs one multiplication for 16 bytes, which matters because an app
/// stands still meanwhile. A block of zeros has the hash 0, so a hole, and what lies behind the end of a file, need no work.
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
    func blocks(of pages: [UInt128], size: Int, count: Int) -> [UInt128] {
        let length = size / Self.pageSize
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

/// What another device has of a file.
public struct BlockHashes: Sendable {
    /// A power of two from ``BlockHasher/pageSize`` to ``BlockHasher/chunkSize``.
    public let blockSize: Int
    /// Bytes of the file.
    public private(set) var size: Int64 = 0
    private var hashes: [UInt128] = []

    /// An empty file.
    ///
    /// - Parameter expected: bytes that will be appended.
    public init(blockSize: Int = BlockHasher.pageSize, expected: Int64 = 0) {
        self.blockSize = blockSize
        hashes.reserveCapacity((Int(expected) + blockSize - 1) / blockSize)
    }

    public var count: Int { hashes.count }

    /// Appends the next chunk of a file. Only the last one may be shorter than ``BlockHasher/chunkSize``.
    ///
    /// - Parameters:
    ///   - pages: their hashes; none for a hole.
    ///   - earlier: the same file before. Its blocks may have another size.
    /// - Returns: the bytes of the chunk that may differ from the earlier file, if that is filled with zeros to the same length.
    public mutating func append(
        _ pages: [UInt128], bytes: Int, since earlier: BlockHashes, _ hasher: BlockHasher
    ) -> [Range<Int>] {
        func blocks(_ size: Int) -> [UInt128] { hasher.blocks(of: pages, size: size, count: (bytes + size - 1) / size) }
        let (new, step) = (blocks(blockSize), earlier.blockSize)
        var changed: [Range<Int>] = []
        for (index, hash) in (step == blockSize ? new : blocks(step)).enumerated() {
            let place = Int(size) / step + index
            guard hash != (place < earlier.hashes.count ? earlier.hashes[place] : 0) else { continue }
            let start = changed.last?.upperBound == index * step ? changed.removeLast().lowerBound : index * step
            changed.append(start..<min(bytes, (index + 1) * step))
        }
        hashes += new
        size += Int64(bytes)
        return changed
    }
}

import Glibc

/// Bytes of a file that may have changed.
struct ContentChange: Equatable {
    static let wholeFile = 0..<Int64.max

    var file: InodeHandle
    /// Empty if only the size or the times have changed.
    var range: Range<Int64>
    /// Whether the disk may still be writing, and no event will tell when it is done.
    var isOpenEnded = false
}

/// Turns the records of trace events into changes.
struct TraceDecoder {
    struct Record {
        let meaning: TraceEvent.Meaning
        var time: UInt64 = 0
        var thread: UInt64 = 0
        var file = InodeHandle()
        var start: UInt64 = 0
        var length: UInt64 = 0
        var bits: UInt64 = 0
    }

    /// A clone locks two ranges, and quotas and inline extents mark a few more.
    private static let locksOfThread = 6
    private static let threadLimit = 1_024

    private let pageSize: UInt64
    private let blockSize: UInt64
    private let folioLimit: UInt64
    private var changes: [ContentChange] = []
    /// The records whose meaning depends on what their thread has done before, perhaps on another CPU.
    private var dependent: [Record] = []
    /// By thread, the inode that ext4 is dropping from memory.
    private var evictions: [UInt64: UInt64] = [:]
    /// By thread, the last ranges that it has locked in Btrfs and not unlocked.
    private var locks: [UInt64: [(change: ContentChange, bits: UInt64)]] = [:]

    init(pageSize: UInt64, blockSize: UInt64, folioLimit: UInt64) {
        self.pageSize = pageSize
        self.blockSize = blockSize
        self.folioLimit = folioLimit
    }

    mutating func receive(_ record: Record) {
        switch record.meaning {
        case .dirtyFolio:
            // The event has no size, but a folio is aligned to its size.
            let pages: UInt64 = 1 << (record.start | folioLimit).trailingZeroBitCount
            add(record.file, Self.range(record.start, pages, unit: pageSize))
        case .bytes: add(record.file, Self.range(record.start, record.length))
        case .blocks: add(record.file, Self.range(record.start, record.length, unit: blockSize))
        case .tail: add(record.file, Self.range(record.start, .max))
        case .btrfsTruncation:
            // It writes back the folio at the new end, which cachestat goes on counting as dirty. So only this event
            // tells that the earlier writes to that folio are on the disk.
            let largestFolio = folioLimit * pageSize
            add(record.file, Self.range(record.start / largestFolio, .max, unit: largestFolio))
        case .wholeFile: add(record.file, ContentChange.wholeFile)
        case .attributes: add(record.file, 0..<0)
        case .ext4Allocation:
            // Some versions count only whole blocks, without the partial ones at both ends.
            add(record.file, Self.range(record.start / blockSize, record.length &+ 2, unit: blockSize))
        case .directCompletion:
            // The position is that after the transfer. A failure tells no range, but EAGAIN is followed by a retry.
            if record.length <= record.start {
                add(record.file, Self.range(record.start - record.length, record.length))
            } else if Int64(bitPattern: record.length) != -Int64(EAGAIN) {
                add(record.file, ContentChange.wholeFile)
            }
        case .directWriteWithoutCompletion:
            changes.append(ContentChange(file: record.file, range: ContentChange.wholeFile, isOpenEnded: true))
        case .ext4Eviction, .ext4Unmap, .btrfsLock, .btrfsUnlock, .btrfsTransaction: dependent.append(record)
        }
    }

    /// Call it when all CPUs have been read up to the same moment.
    ///
    /// - Parameter isComplete: false if records were lost.
    mutating func finish(isComplete: Bool) -> [ContentChange] {
        for record in dependent.sorted(by: { $0.time < $1.time }) { receiveInOrder(record) }
        dependent = []
        if !isComplete { evictions = [:] }
        // No event tells that a thread has ended.
        if locks.count > Self.threadLimit {
            changes += locks.values.joined().map(\.change)
            locks = [:]
        }
        defer { changes = [] }
        return changes
    }

    /// Btrfs has no event for holes and clones. They differ from reads and writes in that their thread begins a
    /// transaction while it has the range locked.
    private mutating func receiveInOrder(_ record: Record) {
        // The length of a lock on everything wraps around.
        let locked = Self.range(record.start, record.length == 0 ? .max : record.length)
        switch record.meaning {
        case .ext4Eviction: evictions[record.thread] = record.file.inode
        case .ext4Unmap:
            guard evictions.removeValue(forKey: record.thread) != record.file.inode else { return }
            // A truncation also clears the end of the block before.
            add(record.file, Self.range(max(record.start, 1) - 1, record.length &+ 1, unit: blockSize))
        case .btrfsLock:
            let earlier = locks[record.thread, default: []].suffix(Self.locksOfThread - 1)
            locks[record.thread] = earlier + [(ContentChange(file: record.file, range: locked), record.bits)]
        case .btrfsUnlock:
            locks[record.thread]?.removeAll {
                $0.change.file == record.file && $0.bits & record.bits != 0 && $0.change.range.overlaps(locked)
            }
            if locks[record.thread]?.isEmpty == true { locks[record.thread] = nil }
        case .btrfsTransaction: changes += locks.removeValue(forKey: record.thread)?.map(\.change) ?? []
        default: break
        }
    }

    /// A bulk write becomes one change.
    private mutating func add(_ file: InodeHandle, _ range: Range<Int64>) {
        let last = changes.count - 1
        if last >= 0, changes[last].file == file {
            let known = changes[last].range
            if known.lowerBound <= range.lowerBound, range.lowerBound <= known.upperBound {
                changes[last].range = known.lowerBound..<max(known.upperBound, range.upperBound)
                return
            }
        }
        changes.append(ContentChange(file: file, range: range))
    }

    /// In bytes, up to the largest size of a file.
    private static func range(_ start: UInt64, _ length: UInt64, unit: UInt64 = 1) -> Range<Int64> {
        let limit = UInt64(Int64.max) / unit
        let first = min(start, limit)
        let end = first + min(length, limit - first)
        return Int64(bitPattern: first * unit)..<Int64(bitPattern: end * unit)
    }
}

/// Collects the events for one ``ChangeWatch`` in a few megabytes, however seldom they are taken.
struct EventLog {
    static let nameLimit = 16_384
    static let inodeLimit = 32_768
    static let rangeLimit = 32_768
    /// Milliseconds after which a direct write has ended, if only by the disk's timeout.
    static let writeTimeout: Int64 = 120_000

    var followed: Set<UInt64> = []
    private let subvolume: UInt64?
    private var events = FileEvents(names: [:], inodes: [], ranges: [:])
    private var nameCount = 0
    private var rangeCount = 0
    /// Ranges that are at most this many bytes apart become one. It grows when there are too many.
    private var gap: Int64 = 0
    /// By inode, when the last write began whose end the kernel won't tell.
    private var openWrites: [UInt64: Int64] = [:]

    init(subvolume: UInt64? = nil) { self.subvolume = subvolume }

    mutating func loseNames() {
        events.names = nil
        events.inodes = nil
    }

    mutating func loseInodes() { events.inodes = nil }

    mutating func loseRanges() { events.ranges = nil }

    /// - Parameter name: an entry of this folder that has changed.
    mutating func add(_ file: InodeHandle, name: [UInt8]?) {
        guard isInSubvolume(file) else { return }
        events.inodes?.insert(file.inode)
        if events.inodes?.count ?? 0 > Self.inodeLimit { loseInodes() }
        guard let name, events.names?[file.inode, default: []].insert(name).inserted == true else { return }
        nameCount += 1
        if nameCount > Self.nameLimit { events.names = nil }
    }

    mutating func add(_ change: ContentChange, at time: Int64) {
        guard isInSubvolume(change.file) else { return }
        let inode = change.file.inode
        add(change.file, name: nil)
        let isFollowed = followed.contains(inode)
        if change.isOpenEnded, isFollowed || openWrites.count < Self.inodeLimit { openWrites[inode] = time }
        guard isFollowed, !change.range.isEmpty else { return }
        rangeCount += events.ranges?[inode, default: []].merge(change.range, gap: gap) ?? 0
        if rangeCount > Self.rangeLimit { coarsen() }
    }

    mutating func take(at time: Int64) -> FileEvents {
        for inode in openWrites.keys {
            add(ContentChange(file: InodeHandle(inode: inode), range: ContentChange.wholeFile), at: time)
        }
        openWrites = openWrites.filter { time - $0.value < Self.writeTimeout }
        nameCount = 0
        rangeCount = 0
        gap = 0
        defer { events = FileEvents(names: [:], inodes: [], ranges: [:]) }
        return events
    }

    private func isInSubvolume(_ file: InodeHandle) -> Bool { file.subvolume == nil || file.subvolume == subvolume }

    private mutating func coarsen() {
        let gapLimit: Int64 = 1 << 30
        while let ranges = events.ranges, rangeCount > Self.rangeLimit * 3 / 4 {
            guard gap < gapLimit, ranges.count < Self.rangeLimit / 2 else { return loseRanges() }
            gap = max(16 << 10, gap * 2)
            let fewer = ranges.mapValues { $0.reduce(into: [Range<Int64>]()) { $0.merge($1, gap: gap) } }
            rangeCount = fewer.values.reduce(0) { $0 + $1.count }
            events.ranges = fewer
        }
    }
}

extension [Range<Int64>] {
    /// Adds a range to sorted ones, and joins it with those that are at most `gap` away.
    ///
    /// - Returns: how many more ranges there are now.
    @discardableResult
    mutating func merge(_ range: Range<Int64>, gap: Int64) -> Int {
        var first = 0
        var end = count
        while first < end {
            let middle = (first + end) / 2
            if self[middle].upperBound < range.lowerBound - gap { first = middle + 1 } else { end = middle }
        }
        var lower = range.lowerBound
        var upper = range.upperBound
        while end < count, self[end].lowerBound - gap <= upper {
            lower = Swift.min(lower, self[end].lowerBound)
            upper = Swift.max(upper, self[end].upperBound)
            end += 1
        }
        replaceSubrange(first..<end, with: CollectionOfOne(lower..<upper))
        return 1 - (end - first)
    }
}

import CFileSystem
import Glibc
import MigratorCore
import Runtime

/// Short rounds for a synchronous standby, many a second.
///
/// They have no time to write pages back, and the kernel doesn't report a change of a page that is dirty already. So
/// a page is read when it has turned dirty, and again when it has turned clean. The replica then has each page at least
/// as it is on the disk: it is a state that a power cut could have left.
extension ChangeScanner {
    /// The pages of a file that were dirty when a round read them.
    struct DirtyPages {
        let node: Node
        let file: OpenFile
        /// Whole pages, in ascending order.
        var ranges: [Range<Int64>]
        /// Whether the scanner has written them back since the file's last event. Btrfs counts some pages as dirty
        /// however often they are written back.
        var isWrittenBack: Bool
    }

    /// Each of them stays open. Further files with dirty pages are read in every round.
    private static let dirtyFileLimit = 1_000
    /// Up to so many bytes, a file's dirty pages are read whenever it is written to.
    private static let fewDirtyBytes = 256 << 10

    /// Why such rounds are not possible, for people; nil if they are.
    public var obstacleToRounds: String? {
        guard watch != nil else {
            return "the kernel doesn't report the changes of its file system, which must be ext4, XFS or Btrfs"
        }
        let root = try? tree.place(.root).folder
        return root?.dirtyPageCount(in: 0..<1) == nil
            ? "Linux 6.5 and Docker 25 or newer are needed, for cachestat" : nil
    }

    /// Whether the replica may lack something that had become durable before this call. The apps may run meanwhile.
    public func hasChanges() -> Bool {
        guard postponed.isEmpty, audit.suspects.isEmpty, !needsWalk, !hasOwnEvents() else { return true }
        let hasCleaned = dirtyPages.values.contains { pages in !pages.ranges.allSatisfy(pages.file.isDirty) }
        // Events last: a page that was written back may be dirty again, but its event has come before.
        return hasCleaned || !dirtyPages.isEmpty && hasOwnEvents()
    }

    /// Whether ``hasChanges()``, which was true, can be false after a round without a freeze.
    public var mayComeToRest: Bool {
        takenEvents.map(isComplete) != false && !hasForeignFiles && dirtyPages.count < Self.dirtyFileLimit
    }

    private func isComplete(_ events: FileEvents) -> Bool { events.names != nil && events.ranges != nil }

    /// Keeps the events for the next round if any concerns this folder.
    private func hasOwnEvents() -> Bool {
        guard takenEvents == nil else { return true }
        guard let events = watch?.take() else { return true }
        guard isComplete(events), !hasForeignFiles,
            events.inodes?.contains(where: { index.byInode[$0] != nil }) == false
        else {
            takenEvents = events
            return true
        }
        return false
    }

    /// Milliseconds since 1970. Once the replica has confirmed the last round, it has each file with an earlier ctime.
    public var replicatedUntil: Int64? {
        guard postponed.isEmpty, !needsWalk else { return nil }
        let checkedAt = options.clock()
        let now = hasChanges() ? roundStart : checkedAt
        let unwritten = dirtyPages.values.lazy.filter { !$0.isWrittenBack }
        return unwritten.reduce(now) { min($0, ((try? $1.file.status().changedAt) ?? 0) / 1_000_000) }
    }

    /// Reads the changes since the last call.
    ///
    /// Unless the apps are frozen, they may be of no single moment. All changes so far are of one moment as soon as
    /// ``hasChanges()`` is false after a call, and only then may they be committed.
    ///
    /// - Parameter goesOn: if it ends the round early, ``continueLive()`` must follow.
    public func readRound(isFrozen: Bool, while goesOn: (_ bytes: Int) -> Bool = { _ in true }) throws -> [UInt8] {
        var changes: [UInt8] = []
        reviewDirtyPages()
        try begin(isFrozen ? .frozen : .unfrozen)
        while !isFinished, goesOn(changes.count) { changes += try next() }
        return changes
    }

    /// Writes the dirty pages back, so that the next round reads what the apps have not made durable.
    ///
    /// - Returns: whether there were any.
    public func writeBackDirtyPages() -> Bool {
        let unwritten = dirtyPages.filter { !$0.value.isWrittenBack }
        for (inode, pages) in unwritten where pages.file.writeBack() {
            dirtyPages[inode]?.isWrittenBack = true
            readAgain(pages.ranges, of: pages.node)
        }
        return !unwritten.isEmpty
    }

    private func reviewDirtyPages() {
        for (inode, pages) in dirtyPages {
            let still = pages.node.hasName ? pages.ranges.filter(pages.file.isDirty) : []
            audit.acquit(inode, pages.ranges)
            guard still.count < pages.ranges.count else { continue }
            let kept = Set(still)
            if still.isEmpty { dirtyPages[inode] = nil } else { dirtyPages[inode]?.ranges = still }
            readAgain(pages.ranges.filter { !kept.contains($0) }, of: pages.node)
        }
    }

    /// Lets the apps run during the rest of a round that is too long. It then counts as a pre-copy.
    public func continueLive() { mode = .live }

    /// Other rounds read all that is still dirty.
    func forgetDirtyPages() {
        for pages in dirtyPages.values { readAgain(pages.ranges, of: pages.node) }
        dirtyPages = [:]
    }

    func readAgain(_ ranges: [Range<Int64>], of node: Node) {
        guard node.hasName else { return }
        dirtyRanges[node.inode, default: []] += ranges
        postponed.append(node)
    }

    /// Notes which of the pages that a short round is about to read are dirty.
    ///
    /// - Parameter ranges: gets further ones that are worth reading.
    /// - Returns: false if they can't be followed.
    func followDirtyPages(in ranges: inout [Range<Int64>], of node: Node, _ file: OpenFile, _ status: stat) -> Bool {
        guard mode == .frozen || mode == .unfrozen, isOnWatchedDevice(status),
            dirtyPages[node.inode] != nil || dirtyPages.count < Self.dirtyFileLimit
        else { return false }
        let known = dirtyPages[node.inode]?.ranges ?? []
        let hasFew = known.reduce(0) { $0 + $1.count } <= Self.fewDirtyBytes
        if hasFew { ranges += known }
        var found = hasFew ? [] : known
        for range in Self.wholePages(ranges.map { $0.clamped(to: 0..<Int64(status.st_size)) }) {
            guard let dirty = file.dirtyPages(in: range) else { return false }
            found += dirty
        }
        found = Self.wholePages(found)
        let isWrittenBack = dirtyPages[node.inode]?.isWrittenBack == true
        dirtyPages[node.inode] =
            found.isEmpty ? nil : DirtyPages(node: node, file: file, ranges: found, isWrittenBack: isWrittenBack)
        return true
    }

    /// Joined, and in ascending order.
    private static func wholePages(_ ranges: [Range<Int64>]) -> [Range<Int64>] {
        let size = Int64(FileSystem.pageSize)
        var joined: [Range<Int64>] = []
        for range in ranges where !range.isEmpty {
            joined.merge(range.lowerBound / size * size..<(range.upperBound + size - 1) / size * size, gap: 0)
        }
        return joined
    }
}

extension OpenFile {
    /// Nil if the kernel doesn't tell.
    fileprivate func dirtyPageCount(in range: Range<Int64>) -> Int? {
        let count = fs_dirty_pages(descriptor, UInt64(range.lowerBound), UInt64(range.count))
        return count < 0 ? nil : count
    }

    /// Whether all these pages are.
    fileprivate func isDirty(_ range: Range<Int64>) -> Bool {
        dirtyPageCount(in: range) == range.count / Int(FileSystem.pageSize)
    }

    /// Those in a range of whole pages; nil if the kernel doesn't tell.
    fileprivate func dirtyPages(in range: Range<Int64>) -> [Range<Int64>]? {
        let pages = range.count / Int(FileSystem.pageSize)
        guard let dirty = dirtyPageCount(in: range) else { return nil }
        guard dirty > 0, dirty < pages else { return dirty > 0 ? [range] : [] }
        let middle = range.lowerBound + Int64(pages / 2) * Int64(FileSystem.pageSize)
        guard let first = dirtyPages(in: range.lowerBound..<middle),
            let second = dirtyPages(in: middle..<range.upperBound)
        else { return nil }
        return first + second
    }
}

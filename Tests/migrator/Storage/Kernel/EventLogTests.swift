import Machine
import Testing

@testable import MigratorStorage

struct EventLogTests {
    private let file = InodeHandle(inode: 7)

    @Test func tooManyRangesAreJoinedAndNoneIsDropped() throws {
        var random = SplitMix64(seed: 1)
        var log = EventLog()
        log.followed = [7]
        let starts = (0..<EventLog.rangeLimit * 5 / 4).map { _ in Int64(random.next(below: 1_000_000)) * 4_096 }
        for start in starts { log.add(ContentChange(file: file, range: start..<start + 4_096), at: 0) }
        let events = log.take(at: 0)
        var ranges = try #require(events.ranges?[7])[...]
        #expect((EventLog.rangeLimit / 4...EventLog.rangeLimit).contains(ranges.count))
        let dropped = starts.sorted().filter { start in
            ranges = ranges.drop { $0.upperBound < start + 4_096 }
            return ranges.first?.contains(start) != true
        }
        #expect(dropped.isEmpty)
    }

    @Test func noiseCostsNamesAndInodesButNoRanges() {
        var log = EventLog()
        log.followed = [7]
        log.add(ContentChange(file: file, range: 10..<20), at: 0)
        for inode in 0...UInt64(EventLog.inodeLimit) { log.add(InodeHandle(inode: inode), name: [1]) }
        let events = log.take(at: 0)
        #expect(events.names == nil && events.inodes == nil)
        #expect(events.ranges == [7: [10..<20]])
        #expect(log.take(at: 0).inodes == [])
    }

    @Test func aWriteWithoutAnEndIsReportedUntilItMustHaveEnded() {
        var log = EventLog()
        log.add(ContentChange(file: file, range: ContentChange.wholeFile, isOpenEnded: true), at: 0)
        log.followed = [7]
        for time in [0, 1, EventLog.writeTimeout] { #expect(log.take(at: time).ranges == [7: [0..<Int64.max]]) }
        #expect(log.take(at: EventLog.writeTimeout).ranges == [:])
    }

    @Test func aCoverHasAllItsInodesAndLeavesOutTheWidestGaps() {
        let inodes: [UInt64] = (0..<200).map { $0 * $0 }
        let cover = InodeCover(inodes + inodes)
        #expect(cover.spans.count == InodeCover.spanLimit)
        #expect(inodes.allSatisfy { cover.contains($0) })
        #expect(!cover.contains(inodes[199] - 1))
    }
}

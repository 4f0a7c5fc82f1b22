import Testing

@testable import MigratorStorage

struct TraceDecoderTests {
    private typealias Record = TraceDecoder.Record

    private func ranges(_ records: Record...) -> [Range<Int64>] {
        var decoder = TraceDecoder(pageSize: 16_384, blockSize: 4_096, folioLimit: 2_048)
        for record in records { decoder.receive(record) }
        return decoder.finish(isComplete: true).map(\.range)
    }

    @Test func aFolioIsAsLargeAsItsAlignmentAllows() {
        #expect(ranges(Record(meaning: .dirtyFolio, start: 3)) == [49_152..<65_536])
        #expect(ranges(Record(meaning: .dirtyFolio, start: 4)) == [65_536..<131_072])
        #expect(ranges(Record(meaning: .dirtyFolio, start: 0)) == [0..<33_554_432])
    }

    @Test func aFailedDirectWriteMayHaveChangedAnything() {
        #expect(ranges(Record(meaning: .directCompletion, start: 900, length: 100)) == [800..<900])
        let failure = Record(meaning: .directCompletion, start: 900, length: UInt64(bitPattern: -5))
        #expect(ranges(failure) == [ContentChange.wholeFile])
    }

    @Test func anEvictionIsNoTruncation() {
        let eviction = Record(meaning: .ext4Eviction, time: 1)
        let unmap = Record(meaning: .ext4Unmap, time: 2, length: 0xFFFF_FFFF)
        #expect(ranges(unmap, eviction).isEmpty)
        #expect(ranges(unmap, eviction, unmap).count == 1)
    }

    @Test func aTruncationOfBtrfsReportsTheWholeFolioAtTheNewEnd() {
        #expect(ranges(Record(meaning: .btrfsTruncation, start: 40 << 20)).map(\.lowerBound) == [32 << 20])
        #expect(ranges(Record(meaning: .btrfsTruncation, start: 40 << 20))[0].contains(1 << 62))
    }

    @Test func aLockOfBtrfsCountsIfItsThreadBeginsATransaction() {
        let lock = Record(meaning: .btrfsLock, time: 1, start: 100, length: 50, bits: 2)
        let unlock = Record(meaning: .btrfsUnlock, time: 2, start: 100, length: 50, bits: 2)
        let transaction = Record(meaning: .btrfsTransaction, time: 3)
        #expect(ranges(transaction, lock) == [100..<150])
        #expect(ranges(lock, transaction, unlock).isEmpty)
        #expect(ranges(lock, Record(meaning: .btrfsTransaction, time: 3, thread: 9)).isEmpty)
    }

    @Test func fieldsAreFoundByNameAndAMissingOneIsRejected() throws {
        let format = """
            ID: 12
            \tfield:int common_pid;\toffset:4;\tsize:4;\tsigned:1;
            \tfield:unsigned long ino;\toffset:16;\tsize:8;\tsigned:0;
            \tfield:u32 bno;\toffset:24;\tsize:4;\tsigned:0;
            """
        var rule = TraceEvent.Rule(name: "unmap", meaning: .blocks, filter: "", start: "fileoff|bno")
        #expect(try TraceEvent(rule, format: format).start == TraceEvent.Field(offset: 24, size: 4))
        rule.length = "len"
        #expect(throws: EventsUnavailable.self) { try TraceEvent(rule, format: format) }
    }
}

import Contracts
import Machine
import MigratorCore
import MigratorStorage
import OCICore
import Runtime
import TestSupport
import Testing

@testable import migrator

@Suite struct PageMapTests {
    private static let page = PageChanges.unit

    static func image(_ stretches: [(first: Int, count: Int)]) -> CheckpointImage {
        let entries = stretches.map {
            ProtobufMessage(fields: [1: .number(UInt64($0 * page)), 4: .number(4), 5: .number(UInt64($1))])
        }
        return CheckpointImage(
            magic: Array(repeating: 7, count: 8), messages: [ProtobufMessage(fields: [1: .number(1)])] + entries)
    }

    /// - Parameter areas: with their flags and CRIU's status.
    static func memory(_ areas: [(pages: Range<Int>, flags: UInt64, status: UInt64)]) -> ProtobufMessage {
        let all = areas.flatMap { pages, flags, status in
            let area = ProtobufMessage(fields: [
                1: .number(UInt64(pages.lowerBound * page)), 2: .number(UInt64(pages.upperBound * page)), 5: .number(3),
                6: .number(flags), 7: .number(status),
            ])
            return ProtobufMessage(fields: [14: .bytes(area.encoded[...])]).encoded
        }
        return ProtobufMessage(all[...])!
    }

    /// Pages come, go and change at random. The target must get each one as the app has it, and only new ones are sent.
    @Test(arguments: 0..<60 as Range<UInt64>) func theTargetGetsTheMemoryOfTheFrozenApp(seed: UInt64) throws {
        var random = SplitMix64(seed: seed)
        let before = (0..<40).map { _ in random.next(in: 0...3) == 0 ? 0 : UInt8(random.next(in: 1...255)) }
        let after = before.map {
            random.next(in: 0...4) > 0 ? $0 : random.next(in: 0...1) == 0 ? 0 : UInt8(random.next(in: 1...255))
        }
        func map(_ memory: [UInt8]) throws -> PageMap {
            let stretches = memory.split(separator: 0).map { ($0.startIndex, $0.count) }
            return try #require(PageMap(Self.image(stretches), pageSize: Self.page))
        }
        func file(_ memory: some Sequence<UInt8>) -> [UInt8] {
            memory.filter { $0 > 0 }.flatMap { Array(repeating: $0, count: Self.page) }
        }
        let changes = PageChanges(
            from: try map(before), to: try map(after), isSame: zip(before, after).filter { $0.0 > 0 }.map { $0 == $1 })
        let sent = changes.changed.flatMap { after[($0.address / Self.page)...].prefix($0.size / Self.page) }
        #expect(sent.count == zip(before, after).count { $0 != $1 && $1 > 0 })
        // The hashes of the sent pages are recorded by these places.
        #expect(changes.changed.flatMap { file(after)[$0.place..<$0.place + $0.size] } == file(sent))
        let entry = PageStream.File(try map(after), changes)
        #expect(entry.size == changes.header.count + file(sent).count)
        #expect(PageStream.files(in: Array(PageStream.contents([entry]).dropFirst(PageStream.lengthSize))) == [entry])

        let directory = TemporaryDirectory()
        for folder in ["earlier", "new"] { try Folder.make(directory.file(folder)) }
        directory.write(file(before), "earlier/pages-1.img")
        directory.write(changes.header + file(sent), "new/pages-1.img.delta")
        try PageDeltaFile.complete(
            directory.file("new"), with: directory.file("earlier"), isRepeatable: seed.isMultiple(of: 4))
        #expect(try DurableFile(path: directory.file("new/pages-1.img")).read() == file(after))
    }

    @Test func onlyOrdinaryMemoryIsLeftOutOfTheRestore() throws {
        let (ordinary, ofFile, stack): (UInt64, UInt64, UInt64) = (0x201, 0x41, 0x100)
        let memory = Self.memory([
            (0..<100, 0, ofFile), (100..<9_000, 0, ordinary), (9_000..<9_100, 0, ordinary),
            (9_100..<9_200, stack, ordinary),
        ])
        let image = Self.image([(0, 50), (100, 1), (200, 4_000), (5_000, 20), (6_000, 20), (8_990, 20), (9_100, 50)])
        let sequences = ProtobufMessage(fields: [
            15: .bytes(ProtobufMessage(fields: [1: .number(UInt64(5_003 * Self.page + 32))]).encoded[...])
        ])
        let threads = [ProtobufMessage(fields: [5: .bytes(sequences.encoded[...])])]
        let split = try #require(LateMemory(map: image, memory: memory, threads: threads, pageSize: Self.page))
        #expect(
            split.late.map { $0.address / Self.page } == [200, 6_000]
                && split.late.map { $0.place / Self.page } == [51, 4_071])
        #expect(
            PageMap(split.map, pageSize: Self.page)?.stretches.map(\.address) == split.early.map(\.address)
                && split.early.count == 5)
        #expect(LateMemory(map: Self.image([(200, 100)]), memory: memory, threads: [], pageSize: Self.page) == nil)
    }
}

import Glibc
import MigratorCore
import Runtime
import Testing

/// Files as CRIU 4.2 writes them.
@Suite struct CheckpointMemoryTests {
    private let page: UInt64 = 4096
    private let vdso: (start: UInt64, end: UInt64, status: UInt64) = (0x7FFF_0000_0000, 0x7FFF_0000_2000, 0x209)

    private func number(_ value: UInt64) -> [UInt8] {
        value < 0x80 ? [UInt8(value)] : [UInt8(value & 0x7F) | 0x80] + number(value >> 7)
    }
    private func message(_ fields: (UInt64, UInt64)...) -> [UInt8] {
        fields.flatMap { number($0.0 << 3) + number($0.1) }
    }
    private func image(_ messages: [[UInt8]]) -> [UInt8] {
        [UInt8](repeating: 0, count: 8)
            + messages.flatMap { [UInt8($0.count & 0xFF), UInt8($0.count >> 8), 0, 0] + $0 }
    }

    private func memory(
        _ areas: [(start: UInt64, end: UInt64, status: UInt64)], ring: (start: UInt64, size: UInt64)? = nil
    ) -> CheckpointMemory? {
        var fields = areas.flatMap { area in
            let area = message((1, area.start), (2, area.end), (7, area.status))
            return number(14 << 3 | 2) + number(UInt64(area.count)) + area
        }
        if let ring {
            let ring = message((1, ring.start), (2, 1), (3, ring.size))
            fields += number(16 << 3 | 2) + number(UInt64(ring.count)) + ring
        }
        return CheckpointMemory(image([fields]))
    }

    @Test func CRIUNeedsRoomForItself() {
        let program: (UInt64, UInt64, UInt64) = (0x40_0000, 0x50_0000, 0x41)
        let library: (UInt64, UInt64, UInt64) = (0x7F00_0000_0000, 0x7F00_0010_0000, 0x41)
        let guardPages: (UInt64, UInt64, UInt64) = (0x40_0000, 0x40_1000, 0x1_0000)
        #expect(memory([program, library, vdso])?.vdso == vdso.start..<vdso.end)
        #expect(memory([program, library])?.vdso == nil)
        #expect(memory([program, library, guardPages]) != nil)
        #expect(
            memory([program, library, (0x7F00_0020_0000, 0x7F00_0020_3000, 0x2201)], ring: (0x7F00_0020_0000, 0x3000))
                != nil)

        // CRIU 4.2 puts its code where this area belongs.
        #expect(memory([(0x1_0000, 0x101_0000, 0x41)]) == nil)
        #expect(memory([program, guardPages, library]) == nil)
        #expect(memory([library, program]) == nil)
        #expect(memory([program, (0x4F_F000, 0x60_0000, 0x41), library]) == nil)
        #expect(memory([(0x1_0000, 0x3FFF_FFFF_0000, 0x41), (0x4000_0000_0000, 0x7FFF_FFFF_F000, 0x41)]) == nil)
        #expect(memory([program, library, vdso, (vdso.end, vdso.end + page, 0x209)]) == nil)
        // CRIU would move a ring for asynchronous input and output there.
        #expect(memory([program, library], ring: (0x1_0000, 0x3000)) == nil)
        #expect(memory([]) == nil)
        #expect(CheckpointMemory([]) == nil)
    }

    @Test func pagesAreFound() {
        func map(_ entries: (start: UInt64, pages: UInt64, flags: UInt64)...) -> [UInt8] {
            image([message((1, 7))] + entries.map { message((1, $0.start), (2, 0), (4, $0.flags), (5, $0.pages)) })
        }
        func places(_ map: [UInt8]) -> [Int]? {
            CheckpointMemory.findPages(of: 0x9000..<0xB000, in: map, pageSize: page)?.places
        }
        let whole = map((0x1000, 2, 4), (0x4000, 1, 2), (0x8000, 4, 6))
        #expect(CheckpointMemory.findPages(of: 0x9000..<0xB000, in: whole, pageSize: page)?.file == 7)
        #expect(places(whole) == [0x3000, 0x4000])
        #expect(places(map((0x9000, 1, 4), (0xA000, 1, 4))) == [0, 0x1000])
        #expect(places(map((0x9000, 1, 4))) == nil)
        #expect(places(map((0x9000, 2, 2))) == nil)
        #expect(places(map((0x9000, 2, 4), (0x9000, 2, 4))) == nil)
        #expect(places(map((0x9000, .max, 4))) == nil)
    }

    /// With the vDSO of this process.
    @Test func CRIUChangesOnlyTheVDSO() throws {
        let maps = String(decoding: try #require(try DurableFile(path: "/proc/self/maps").read()), as: UTF8.self)
        let line = try #require(maps.split(separator: "\n").first { $0.hasSuffix("[vdso]") })
        let range = line.prefix { $0 != " " }.split(separator: "-").compactMap { Int($0, radix: 16) }
        let vdso = Array(
            UnsafeRawBufferPointer(start: UnsafeRawPointer(bitPattern: range[0]), count: range[1] - range[0]))
        #expect(CheckpointVDSO(vdso).isHarmless)
        // The address of the first part, from which functions are counted.
        var forged = vdso
        forged[64 + 16] = 1
        #expect(!CheckpointVDSO(forged).isHarmless)
        #expect(!CheckpointVDSO([]).isHarmless)
        // Each damaged byte is either noticed or without effect, and never ends the process.
        for place in vdso.indices {
            forged = vdso
            forged[place] ^= 0xFF
            _ = CheckpointVDSO(forged).isHarmless
        }
    }

    /// Code behind the table of symbols may look like one, as in the kernel 6.12 of Debian 13.
    @Test(arguments: [4, 0x6FFF_FEF5]) func onlySymbolsThatCRIUFindsCount(hashTable: UInt64) throws {
        let library = smallLibrary(hashTable: hashTable)
        #expect(CheckpointVDSO(library.bytes).isHarmless)
        var forged = library.bytes
        forged[library.start + 5] = 1
        #expect(!CheckpointVDSO(forged).isHarmless)
    }

    /// A library with one function, whose address is at `start`, and then what only looks like a second one.
    private func smallLibrary(hashTable: UInt64) -> (bytes: [UInt8], start: Int) {
        func number(_ value: UInt64, _ size: Int) -> [UInt8] {
            (0..<size).map { UInt8(truncatingIfNeeded: value >> (8 * $0)) }
        }
        let name: [UInt8] = Array("\0__vdso_time\0".utf8)
        let hash = UInt64(name.dropFirst().dropLast().reduce(5_381 as UInt32) { $0 &* 33 &+ UInt32($1) })
        let (dynamic, names, table, symbols) = (120, 200, 240, 320)
        var bytes = [UInt8](repeating: 0, count: 1_024)
        func put(_ values: [(UInt64, Int)], at place: Int) {
            let all = values.flatMap { number($0.0, $0.1) }
            bytes.replaceSubrange(place..<place + all.count, with: all)
        }
        put([(2, 1)], at: 4)
        put([(64, 8)], at: 32)
        put([(1, 2)], at: 56)
        put([(2, 4), (0, 4), (UInt64(dynamic), 8)], at: 64)
        put(
            [(hashTable, 8), (UInt64(table), 8), (5, 8), (UInt64(names), 8), (6, 8), (UInt64(symbols), 8)], at: dynamic)
        bytes.replaceSubrange(names..<names + name.count, with: name)
        if hashTable == 4 {
            put([(1, 4), (2, 4), (1, 4), (0, 4), (0, 4)], at: table)
        } else {
            put([(1, 4), (1, 4), (1, 4), (6, 4), (.max, 8), (1, 4), (hash | 1, 4)], at: table)
        }
        put([(1, 4), (0x12, 4), (512, 8), (16, 8)], at: symbols + 24)
        put([(1, 4), (0x12, 4), (0x3_0000_0001, 8), (16, 8)], at: symbols + 48)
        return (bytes, symbols + 32)
    }
}

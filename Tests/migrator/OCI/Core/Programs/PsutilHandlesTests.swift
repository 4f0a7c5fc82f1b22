import OCICore
import Testing

@Suite struct PsutilHandlesTests {
    /// Objects as CPython lays them out.
    private struct Heap {
        static let start: UInt64 = 0x7F00_0000_0000
        /// Words before an object's content.
        var headerSize = 2
        var tuplesHaveHash = false
        var words: [UInt64] = []

        private mutating func object(_ content: [UInt64]) -> UInt64 {
            defer { words += Array(repeating: 1, count: headerSize - 1) + [0x5555_0000_1000] + content }
            return Self.start + UInt64(8 * words.count)
        }

        @discardableResult mutating func float(_ value: Double) -> UInt64 { object([value.bitPattern]) }

        mutating func tuple(_ integer: UInt64, _ value: Double, length: UInt64 = 2) {
            let items = [object([8, integer]), float(value)]
            _ = object([length] + (tuplesHaveHash ? [.max] : []) + items)
        }

        func find(_ times: StartTimes) -> [PsutilTime] {
            PsutilSearch.find(
                times, scan: { visit in words.withUnsafeBufferPointer { visit(Int(Self.start), $0) } },
                read: { address in Int(exactly: (address &- Self.start) / 8).flatMap { words.dropFirst($0).first } })
        }
    }

    private let source = StartTimes(ticks: [1: 3_000, 7: 123_457], boot: 1_800_000_000)
    private let target = StartTimes(ticks: [1: 500_001, 7: 500_003], boot: 1_800_000_002)

    @Test(arguments: [(2, false), (2, true), (4, true)])
    func aHandleGetsTheNewStartTime(headerSize: Int, tuplesHaveHash: Bool) throws {
        var heap = Heap(headerSize: headerSize, tuplesHaveHash: tuplesHaveHash)
        heap.tuple(7, 1_234.57)
        let found = heap.find(source)
        #expect(found.map { $0.value(by: target) } == [5_000.03])
        let address = try #require(found.first?.address)
        #expect(heap.words[Int(address - UInt(Heap.start)) / 8] == 1_234.57.bitPattern)
    }

    @Test func aBootTimeFromBeforeTheClockWasSetIsReplacedWithItsHandles() {
        var heap = Heap()
        heap.float(1_700_000_000)
        heap.float(1_750_000_000)
        heap.tuple(7, 1_234.57 + 1_700_000_000)
        #expect(heap.find(source).map { $0.value(by: target) } == [1_800_000_002, 5_000.03 + 1_800_000_002])
    }

    @Test func otherNumbersStayAsTheyAre() {
        var heap = Heap()
        heap.float(30)
        heap.float(1_800_000_000)
        heap.tuple(7, 30)
        heap.tuple(1, 30, length: 3)
        // A process that has ended, and a date to which no time of a boot belongs.
        heap.tuple(9, 1_234.57)
        heap.tuple(1, 1_790_000_000)
        #expect(heap.find(source).isEmpty)
    }

    @Test func theTimesTravelAsAFact() throws {
        let times = [
            PsutilTime(address: 8, old: 1, .sinceBoot(7)), PsutilTime(address: 16, old: 2, .sinceEpoch(1)),
            PsutilTime(address: 24, old: 3, .boot),
        ]
        let detail = try #require(Repair.subject(of: "process 7, psutil, start times")).detail
        #expect(Repair(detail: detail, value: times.map(\.word).joined(separator: " ")) == .psutilTimes(times))
        #expect(Repair(detail: detail, value: "8:1:since-boot") == nil)
        #expect(PsutilTime(address: 8, old: 1, .sinceBoot(9)).value(by: target) == nil)
    }
}

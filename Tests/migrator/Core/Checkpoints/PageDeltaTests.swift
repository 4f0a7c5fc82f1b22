import Contracts
import Machine
import Testing

@testable import MigratorCore

/// Changes of memory pages: what is sent must complete the earlier file to the new one.
@Suite struct PageDeltaTests {
    /// Pages with the given contents, each as one number repeated.
    private func pages(_ contents: [UInt64]) -> [UInt64] {
        contents.flatMap { Array(repeating: $0, count: PageDelta.pageSize / 8) }
    }

    private func delta(_ old: [UInt64], _ new: [UInt64]) -> PageDelta {
        pages(old).withUnsafeBytes { old in
            pages(new).withUnsafeBytes { pages in
                let index = PageIndex(old)
                var delta = PageDelta(since: index, pages, places: 0..<new.count / 2)
                delta.append(PageDelta(since: index, pages, places: new.count / 2..<new.count))
                return delta
            }
        }
    }

    private func apply(_ delta: PageDelta, to old: [UInt64], _ new: [UInt64]) -> [UInt64] {
        var place = 0
        return delta.runs.flatMap { run in
            defer { place += Int(run.count) }
            let start = run.source.map(Int.init) ?? place
            return (run.source == nil ? new : old)[start..<start + Int(run.count)]
        }
    }

    @Test func onlyChangedPagesAreNew() {
        let delta = delta([1, 2, 3, 4, 5], [1, 2, 9, 4, 5])
        #expect(delta.newPages == 1 && delta.pages == 5 && delta.keepsPlaces)
    }

    @Test func aChangeOfAnyOneByteIsFound() {
        let old = pages([1])
        let missed = (0..<PageDelta.pageSize).filter { offset in
            var new = old
            return new.withUnsafeMutableBytes { page in
                page[offset] ^= 1
                return old.withUnsafeBytes { PageIndex($0).hasPage(UnsafeRawBufferPointer(page), at: 0) }
            }
        }
        #expect(missed.isEmpty)
    }

    @Test func pagesThatMoveAreFound() {
        let delta = delta([1, 2, 3, 4, 5], [7, 8, 1, 2, 4, 5])
        #expect(delta.newPages == 2 && !delta.keepsPlaces)
    }

    @Test func aDeltaForAShorterFileIsInvalid() {
        let delta = delta([1, 2, 3], [3, 2, 1])
        #expect(delta.isValid(for: 3) && !delta.isValid(for: 2))
    }

    /// Another device may send any numbers.
    @Test func aDeltaOfTooManyPagesIsInvalid() throws {
        var writer = ByteWriter()
        writer.list([PageDelta.Run(source: nil, count: .max), PageDelta.Run(source: nil, count: 1)])
        #expect(!(try PageDelta(encoded: writer.bytes)).isValid(for: 4))
    }

    @Test func manyEqualPagesTakeNoLonger() {
        let zeros = [UInt64](repeating: 0, count: 3_000)
        #expect(delta(zeros, zeros + [1]).newPages == 1)
    }

    @Test func anyChangesCompleteTheEarlierFile() throws {
        for seed in UInt64(1)...300 {
            var random = SplitMix64(seed: seed)
            let old = (0..<random.next(in: 0...40)).map { _ in random.next(below: 30) }
            var new = old
            for _ in 0..<random.next(in: 0...6) {
                let place = random.next(in: 0...new.count)
                switch random.next(in: 0...2) {
                case 0:
                    new.insert(contentsOf: (0..<random.next(in: 1...5)).map { _ in random.next(below: 60) }, at: place)
                case 1: new.removeSubrange(min(place, new.count)..<min(new.count, place + 4))
                default: if place < new.count { new[place] = random.next(below: 60) }
                }
            }
            let delta = try PageDelta(encoded: delta(old, new).encoded)
            #expect(delta.isValid(for: old.count))
            #expect(apply(delta, to: old, new) == new, "seed \(seed)")
        }
    }
}

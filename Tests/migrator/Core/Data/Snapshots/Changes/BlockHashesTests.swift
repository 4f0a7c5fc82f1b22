import Machine
import MigratorCore
import Testing

@Suite struct BlockHashesTests {
    /// A file of one chunk, with blocks of any size before and after.
    @Test(arguments: 0..<30 as Range<UInt64>) func exactlyTheBlocksWithAChangedBitAreFound(seed: UInt64) {
        var random = SplitMix64(seed: seed)
        let hasher = BlockHasher(key: (0..<BlockHasher.keySize).map { _ in UInt8(truncatingIfNeeded: random.next()) })
        var words = (0..<16_384).map { _ in seed.isMultiple(of: 3) ? 0 : random.next() }
        let whole = 0..<Int64(words.count * 8)
        func pages() -> [UInt128] { words.withUnsafeBytes(hasher.pages) }
        var old = BlockHashes(blockSize: 4_096 << random.next(in: 0...8))
        old.resize(to: whole.upperBound)
        old.store(pages(), in: whole, hasher)
        let changed = Set((0..<random.next(in: 0...3)).map { _ in random.next(in: 0...words.count - 1) })
        for word in changed.sorted() { words[word] ^= 1 << UInt64(random.next(in: 0...63)) }
        var new = BlockHashes(blockSize: 4_096 << random.next(in: 0...8))
        new.resize(to: whole.upperBound)
        new.store(pages(), in: whole, hasher)
        let found = old.differences(pages(), in: whole, hasher)
        let blocks = found.flatMap { stride(from: Int($0.lowerBound), to: Int($0.upperBound), by: old.blockSize) }
        #expect(blocks == Set(changed.map { $0 * 8 / old.blockSize * old.blockSize }).sorted(), "seed \(seed)")
        #expect(new.differences(pages(), in: whole, hasher).isEmpty, "seed \(seed)")
    }

    @Test func largeFoldersGetLargerBlocks() {
        #expect([0, 2 << 30, 3 << 30, 1 << 42].map(BlockHasher.blockSize) == [4_096, 4_096, 8_192, 1 << 20])
    }

    @Test func aFileOfPagesGetsTheNumberOfItsOwner() throws {
        let number = try #require(CheckpointMemory.ownersNumber(map: "pagemap-7.img"))
        #expect(number != CheckpointMemory.ownersNumber(map: "pagemap-shmem-7.img"))
        let map: [UInt8] = [1, 2, 3, 4, 5, 6, 7, 8, 2, 0, 0, 0, 8, 3]
        let renumbered = try #require(CheckpointMemory.renumber(map: map, to: number))
        #expect(renumbered.old == 3)
        #expect(CheckpointMemory.findPages(of: 0..<0, in: renumbered.map, pageSize: 4_096)?.file == number)
        #expect(CheckpointMemory.renumber(map: renumbered.map + [9], to: 3)?.map == map + [9])
    }
}

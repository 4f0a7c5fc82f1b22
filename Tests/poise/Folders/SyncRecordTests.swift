import Contracts
import Glibc
import TestSupport
import Testing

@testable import poise

@Suite struct SyncRecordTests {
    private let disk = TemporaryDirectory()
    private var record: SyncRecord { SyncRecord(path: disk.file("synced")) }

    private func path(_ text: String) -> TreePath { TreePath(below: text) ?? .root }

    private func save(_ sizes: [String: Int64?], below root: String) throws {
        let changes = sizes.map { (path($0), $1.map { SyncedFile(FileState(.file, size: $0)) }) }
        try record.save(Dictionary(uniqueKeysWithValues: changes), below: path(root))
    }

    private func sizes(below root: String) throws -> [String: Int64] {
        Dictionary(uniqueKeysWithValues: try record.files(below: path(root)).map { ("\($0)", $1.state.size) })
    }

    @Test func foldersInEachOtherKnowTheSameFiles() throws {
        try save(["a": 1, "inner/b": 2, "inner/c": 3], below: "pi/data")
        try save(["b": 4, "c": nil], below: "pi/data/inner")
        try save(["d": 5], below: "pi/database")
        #expect(try sizes(below: "pi/data") == ["/a": 1, "/inner/b": 4])
        try record.move(path("pi/data/inner"), to: path("pi/other"))
        #expect(try sizes(below: "pi") == ["/data/a": 1, "/other/b": 4, "/database/d": 5])
    }

    @Test func aPowerCutLosesOnlyTheLastBatch() throws {
        try save(["a": 1], below: "pi")
        try save(["b": 2], below: "pi")
        truncate(disk.file("synced"), off_t(disk.read("synced").count - 3))
        try save(["c": 3], below: "pi")
        #expect(try sizes(below: "pi") == ["/a": 1, "/c": 3])
    }

    @Test func itGrowsWithTheFilesAndNotWithTheSyncs() throws {
        for round in 0..<Int64(12) {
            try save(Dictionary(uniqueKeysWithValues: (0..<500).map { ("\($0)", round) }), below: "pi")
            #expect(try sizes(below: "pi")["/7"] == round)
        }
        #expect(disk.read("synced").count < 5 * 500 * 70)
    }
}

import Contracts
import Glibc
import Identity
import MigratorStorage
import Runtime
import TestSupport
import Testing

@testable import migrator

@Suite struct ShipmentMarksTests {
    private let disk = TemporaryDirectory()
    private var root: String { disk.file("data") }

    init() throws { try Folder.make(root + "/inner") }

    private func path(_ text: String) -> TreePath { TreePath(below: text) ?? .root }

    private func ship(_ names: [String], into root: String, above: [String] = []) throws {
        for name in names { try DurableFile(path: "\(root)/\(name)").write([1]) }
        let steps = names.map { FolderStep(.write, path($0), FileState(.file, fingerprint: 7), expected: nil) }
        try ShipmentMarks(root).note(steps, above: above)
    }

    @Test func aMarkOutlivesItsFileUntilTheUserDeletesThat() throws {
        try ship(["inner/file"], into: root)
        unlink(root + "/inner/file")
        #expect(try ShipmentMarks(root + "/inner").shipped(to: path("file")) == 7)
        try ShipmentMarks(root).note([FolderStep(.note, path("inner/file"), nil, expected: nil)], above: [])
        #expect(try ShipmentMarks(root).shipped(to: path("inner/file")) == 0)
        #expect(Folder.names(root) == ["inner"])
    }

    @Test func eachFileOfALargeFolderHasOne() throws {
        let names = (0..<260).map(String.init)
        try ship(names, into: root)
        let marks = try ShipmentMarks(root)
        #expect(names.allSatisfy { marks.shipped(to: path($0)) == 7 })
    }

    @Test func foldersInEachOtherLearnOfEachSync() throws {
        try ship(["inner/first"], into: root)
        let first = try ShipmentMarks(root + "/inner").syncedAt
        try ship(["second"], into: root + "/inner", above: [root])
        #expect(try first > 0 && ShipmentMarks(root).syncedAt > first)
    }

    @Test func aFetchReachesTheFoldersInsideAndKeepsTheMarks() throws {
        try ship(["inner/file"], into: root)
        let first = try ShipmentMarks(root + "/inner").syncedAt
        try ShipmentMarks(root).note(
            [FolderStep(.note, path("inner/file"), nil, expected: nil, keeps: true)], above: [])
        let inner = try ShipmentMarks(root + "/inner")
        #expect(inner.syncedAt > first && inner.shipped(to: path("file")) == 7)
    }

    @Test func aVolumeFromBeforeFormat6TellsWhatWasShipped() throws {
        #expect(try ShipmentMarks(root).lacksHistory)
        let file = FilePack.Entry(path("inner/conf"), FileState(.file), Array("text".utf8))
        disk.write(file.content, "data/inner/conf")
        _ = try ShippedVolume(root: root).ship(FilePack([file]), isEdited: true) { _, _ in }
        let (marks, conf) = (try ShipmentMarks(root), path("inner/conf"))
        #expect(try !marks.lacksHistory && marks.shipped(to: conf) == SyncedTree(root).state(at: conf)?.fingerprint)
    }
}

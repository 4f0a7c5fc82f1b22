import Contracts
import Glibc
import Identity
import MigratorStorage
import Runtime
import TestSupport
import Testing

@testable import migrator

@Suite struct ShippedVolumeTests {
    private static let database = "SQLite format 3\0"
    private static let time = ShippedTime.now.nanoseconds - 86_400_000_000_000
    private let disk = TemporaryDirectory()
    private var volume: ShippedVolume { ShippedVolume(root: disk.file("data")) }

    init() throws {
        try Folder.make(volume.root)
        try volume.markIfEmpty(.new)
    }

    /// - Parameter texts: by name; `/` for a folder, `->TARGET` for a link, and `-` for what the user has deleted.
    private func pack(_ texts: [String: String]) -> FilePack {
        let entries = texts.merging(["": "/"]) { $1 }.map { name, text in
            let kind: FileState.Kind =
                text == "/" ? .folder : text == "-" ? .other : text.hasPrefix("->") ? .link : .file
            let state = FileState(kind, mode: 0o750, owner: getuid(), group: getgid(), time: Self.time)
            return FilePack.Entry(TreePath(below: name)!, state, Array(text.utf8.dropFirst(kind == .link ? 2 : 0)))
        }
        return FilePack(entries)
    }

    @discardableResult
    private func start(_ texts: [String: String], isEdited: Bool = false) throws -> [String] {
        try volume.ship(pack(texts), isEdited: isEdited) {
            try RestoredFiles(dockerRoot: disk.path).setAside($0, of: "\($1)", in: "app")
        }.map(\.description)
    }

    @discardableResult
    private func up(_ texts: [String: String]) throws -> [String] { try start(texts, isEdited: true) }

    private func write(_ text: String, _ name: String) { disk.write(Array(text.utf8), "data/" + name) }

    private func content(_ folder: String = "data") -> [String: String] {
        let names = Folder.names(disk.file(folder)).filter { "/" + $0 != ShippedVolume.recordPath }
        return names.reduce(into: [:]) { $0[$1] = String(decoding: disk.read("\(folder)/\($1)"), as: UTF8.self) }
    }

    private var kept: [String: String] { content("poise-replaced-files/app") }

    @Test func onlyTheUsersChangesAreShipped() throws {
        try start(["edited": "1", "own": "1", "deleted": "1", "dropped": "1"])
        write("app", "own")
        unlink(disk.file("data/deleted"))
        try up(["edited": "2", "own": "1"])
        try up(["edited": "3", "own": "1", "deleted": "1", "added": "1"])
        #expect(content() == ["edited": "3", "own": "app", "dropped": "1", "added": "1"])
        #expect(kept == ["edited": "2", "edited.1": "1"])
    }

    @Test func aConflictIsToldAndTheAppsFileIsKept() throws {
        try start(["a": "1", "changed": "1", "deleted": "1"])
        write("app", "changed")
        write("app", "made")
        unlink(disk.file("data/deleted"))
        let edited = ["a": "2", "changed": "2", "deleted": "2", "made": "2"]
        #expect(try up(edited) == ["/changed", "/deleted", "/made"])
        #expect(content() == edited)
        #expect(kept == ["a": "1", "changed": "app", "made": "app"])
    }

    @Test func aDatabaseNeverMeetsTheJournalOfAnother() throws {
        try start(["db": Self.database + "1"])
        write("rows", "db-wal")
        #expect(try up(["db": Self.database + "2"]) == ["/db-wal"])
        #expect(content() == ["db": Self.database + "2"])
        #expect(kept["db-wal"] == "rows")
        write(Self.database + "app", "db")
        try up(["db-wal": "old"])
        #expect(content() == ["db": Self.database + "app"])
    }

    @Test func withoutARecordWhatTheAppHasTouchedStays() throws {
        try start(["edited": "1", "own": "1", "deleted": "1"])
        for name in [ShippedVolume.recordPath, "/deleted"] { unlink(volume.root + name) }
        write("app", "own")
        let edited = ["edited": "2", "own": "2", "deleted": "1"]
        for _ in 1...2 { try up(edited) }
        #expect(content() == ["edited": "2", "own": "app"])
    }

    @Test func anEmptyFolderStaysEmptyAndGetsLaterFiles() throws {
        try start([:])
        #expect(Folder.names(volume.root).isEmpty)
        write("app", "own")
        try up(["added": "1"])
        #expect(content() == ["own": "app", "added": "1"])
    }

    /// A power cut leaves any of the renames, and the earlier record.
    @Test(arguments: [[], ["db"], ["db-wal"], ["db", "db-wal", "new"]])
    func anInterruptedShipmentIsCompleted(renamed: [String]) throws {
        let first = ["db": Self.database + "1", "db-wal": "1", "db-shm": "1"]
        write("of the image", "db-wal")
        try start(first)
        #expect(content() == first)
        let edited = ["db": Self.database + "2", "db-wal": "2", "new": "2"]
        for name in renamed { write(edited[name] ?? "", name) }
        try Folder.make(disk.file("poise-drafts/0"))
        try up(edited)
        #expect(content() == edited)
    }

    @Test func foldersAreMadeAgainAndLinksAreNotFollowed() throws {
        try start(["gone": "/", "gone/old": "1", "link": "/"])
        for name in ["gone", "link"] { try Folder.remove(disk.file("data/" + name)) }
        try Folder.make(disk.file("outside"))
        symlink("../outside", disk.file("data/link"))
        let edited = ["gone": "/", "gone/old": "1", "gone/new": "1", "link": "/", "link/new": "1"]
        try up(edited)
        #expect(content("data/gone") == ["new": "1"])
        #expect(content("outside").isEmpty)
    }

    @Test func aDeletionTakesOnlyWhatTheAppHasNotWritten() throws {
        let names = ["private", "changed", "empty/a", "used/a", "lacking"]
        let first = Dictionary(uniqueKeysWithValues: names.map { ($0, "1") } + [("empty", "/"), ("used", "/")])
        try start(first.merging(["db": Self.database]) { $1 })
        for name in ["changed", "used/own", "db-wal"] { write("app", name) }
        try up(first.filter { $0.key != "lacking" }.mapValues { _ in "-" }.merging(["db": "-"]) { $1 })
        #expect(Set(content().keys) == ["changed", "used", "lacking", "db", "db-wal"])
        #expect(content("data/used") == ["own": "app"] && kept["private"] == "1")
        try up(["private": "1"])
        #expect(content()["private"] == "1")
    }

    @Test func aFileBecomesAFolderAndAFolderAFile() throws {
        try start(["a": "1", "b": "/", "b/inner": "1"])
        for _ in 1...2 { try up(["a": "/", "a/inner": "2", "b": "2", "b/inner": "-"]) }
        #expect(content("data/a") == ["inner": "2"] && content()["b"] == "2")
    }

    @Test func linksAndTimesAreKept() throws {
        try start(["a": "1", "b": "2", "current": "->a"])
        symlink("b", disk.file("data/own"))
        try up(["a": "1", "b": "2", "current": "->b", "own": "->a"])
        #expect(content() == ["a": "1", "b": "2", "current": "2", "own": "2"])
        #expect(try SyncedTree(volume.root).state(at: TreePath(below: "a")!)?.time == Self.time)
    }
}

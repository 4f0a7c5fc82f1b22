import Glibc
import MigratorStorage
import Runtime
import TestSupport
import Testing

@testable import migrator

@Suite struct SingleFileLinksTests {
    private let disk = TemporaryDirectory()

    /// The layers `old` and `new` have a file as it was shipped.
    init() throws {
        for folder in ["old/opt", "new/opt", "volume"] { try Folder.make(disk.file(folder)) }
        for layer in ["old", "new"] {
            try write("shipped \(layer)", to: "\(layer)/opt/app.db")
            utimensat(AT_FDCWD, disk.file("\(layer)/opt/app.db"), [ShippedTime.now, ShippedTime.now], 0)
        }
    }

    private func write(_ text: String, to path: String) throws {
        try DurableFile(path: disk.file(path)).write(Array(text.utf8))
    }

    private func text(_ path: String) throws -> String? {
        try DurableFile(path: disk.file(path)).read().map { String(decoding: $0, as: UTF8.self) }
    }

    private func links(_ layer: String, volume: String? = "volume") -> SingleFileLinks {
        let mount = SingleFileLinks.Mount(target: "/opt/app.db", path: "/opt/app.db", fingerprint: layer)
        return SingleFileLinks([mount], layer: disk.file(layer), volume: volume.map(disk.file))
    }

    private func failOver() throws {
        try links("old").refresh(isForced: true)
        try links("new").inherit(.restored)
    }

    @Test func theVolumeIsEmptyUntilTheFirstChange() throws {
        try links("old").refresh()
        #expect(try !links("old").isOutdated() && Folder.names(disk.file("volume")).isEmpty)
        try write("rows", to: "old/opt/app.db")
        #expect(try links("old").isOutdated())
        try links("old").refresh()
        #expect(try links("old").isData && text("volume/opt/app.db") == "rows")
    }

    @Test(arguments: [true, false]) func anEditOfTheUserWinsUnlessTheStateWasRestored(isRestored: Bool) throws {
        try write("rows", to: "old/opt/app.db")
        try write("log", to: "old/opt/app.db-wal")
        try links("old").refresh()
        var kept: [String] = []
        try links("new").takeOver(isRestored ? .restored : .unlessEdited, isForced: false) { kept.append($1) }
        #expect(kept == (isRestored ? [] : ["/opt/app.db", "/opt/app.db-wal"]))
        for tree in ["new", "volume"] {
            let found = try ["", "-wal"].map { try text("\(tree)/opt/app.db" + $0) }
            #expect(found == (isRestored ? ["rows", "log"] : ["shipped new", nil]))
        }
    }

    @Test func aContainerThatIsRemovedOrOutdatedLeavesTheVolumeAlone() throws {
        try write("rows", to: "old/opt/app.db")
        try links("old").refresh()
        var outdated = links("new")
        outdated.isHolder = { false }
        try outdated.refresh()
        try Folder.empty(disk.file("old"))
        try links("old").refresh()
        #expect(try text("volume/opt/app.db") == "rows")
    }

    @Test func withoutHardLinksEachRefreshCopies() throws {
        var copying = links("old")
        copying.canLink = false
        try write("rows", to: "old/opt/app.db")
        try copying.refresh()
        truncate(disk.file("old/opt/app.db"), 3)
        #expect(try text("volume/opt/app.db") == "rows")
        try copying.refresh()
        #expect(try text("volume/opt/app.db") == "row")
    }

    @Test func aFailoverGetsTheFileWithItsPresentJournals() throws {
        try write("done", to: "old/opt/app.db-journal")
        try links("old").refresh()
        #expect(try !links("old").isOutdated())
        unlink(disk.file("old/opt/app.db-journal"))
        #expect(try links("old").isOutdated())
        try write("rows", to: "old/opt/app.db")
        try write("log", to: "old/opt/app.db-wal")
        try failOver()
        #expect(try ["", "-wal", "-journal"].map { try text("new/opt/app.db" + $0) } == ["rows", "log", nil])
    }

    @Test(arguments: [true, false]) func aJournalFollowsOnlyTheFileThatItBelongsTo(isReplaced: Bool) throws {
        let mount = SingleFileLinks.Mount(target: "/opt/app.db", path: "/opt/app.db", source: disk.file("bound.db"))
        let both = ["old", "new"].map { SingleFileLinks([mount], layer: disk.file($0), volume: disk.file("volume")) }
        try write("rows", to: "bound.db")
        try write("log", to: "old/opt/app.db-wal")
        try both[0].refresh()
        try both[0].pairJournals(endOfRun: "first")
        if isReplaced { try write("other rows", to: "bound.db") }
        try both[0].pairJournals(endOfRun: "first")
        var kept: [String] = []
        try both[1].removeUnpairedJournals { kept.append($1) }
        try both[1].inherit(.unlessEdited)
        #expect(kept == (isReplaced ? ["/opt/app.db-wal"] : []))
        #expect(try text("new/opt/app.db-wal") == (isReplaced ? nil : "log"))
    }

    @Test func anUnchangedFileOfAnotherVersionStaysOut() throws {
        try failOver()
        #expect(try text("new/opt/app.db") == "shipped new")
    }

    @Test func aChangeOfTheLayerNoLongerReachesASeparatedVolume() throws {
        try write("rows", to: "old/opt/app.db")
        try links("old").refresh()
        try links("old").separate()
        truncate(disk.file("old/opt/app.db"), 0)
        #expect(try text("volume/opt/app.db") == "rows")
    }

    @Test func noLinkOfTheAppLeadsOutOfItsLayer() throws {
        try Folder.remove(disk.file("old/opt"))
        symlink(disk.file("new/opt"), disk.file("old/opt"))
        try links("old").refresh(isForced: true)
        #expect(Folder.names(disk.file("volume")) == [".poise-shipped"])
    }

    @Test func withoutTheVolumeTheFirstWriteEndsTheRounds() throws {
        #expect(try links("old", volume: nil).obstacle() == nil)
        try write("log", to: "old/opt/app.db-wal")
        #expect(try links("old", volume: nil).obstacle()?.contains("it writes to /opt/app.db") == true)
    }
}

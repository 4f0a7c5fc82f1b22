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
            utimensat(AT_FDCWD, disk.file("\(layer)/opt/app.db"), [timespec(), timespec()], 0)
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
        try links("old").refresh()
        try links("new").restore(try links("new").replicatedFiles())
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

    @Test func anUnchangedFileOfAnotherVersionStaysOut() throws {
        try failOver()
        #expect(try text("new/opt/app.db") == "shipped new")
    }

    @Test func aChangeOfTheLayerNoLongerReachesASeparatedVolume() throws {
        try write("rows", to: "old/opt/app.db")
        try links("old").refresh()
        try links("old").separate()
        truncate(disk.file("old/opt/app.db"), 0)
        #expect(try Folder.names(disk.file("volume")).map { try text("volume/\($0)") } == ["rows"])
    }

    @Test func noLinkOfTheAppLeadsOutOfItsLayer() throws {
        try Folder.remove(disk.file("old/opt"))
        symlink(disk.file("new/opt"), disk.file("old/opt"))
        try links("old").refresh()
        #expect(Folder.names(disk.file("volume")).isEmpty)
    }

    @Test func withoutTheVolumeTheFirstWriteEndsTheRounds() throws {
        #expect(try links("old", volume: nil).obstacle() == nil)
        try write("log", to: "old/opt/app.db-wal")
        #expect(try links("old", volume: nil).obstacle()?.contains("it writes to /opt/app.db-wal") == true)
    }
}

import Contracts
import Glibc
import MigratorCore
import MigratorStorage
import Runtime
import TestSupport
import Testing
import Transport

@testable import migrator

/// The files of an app's copy.
@Suite struct ReplicaFolderTests {
    private let directory = TemporaryDirectory()
    private let part = "volume:/data"
    private let image = ImageIdentity(
        layers: [], entrypoint: [], command: [], environment: [], user: "", workingDirectory: "")

    private var source: String { directory.path + "/source" }

    private func write(_ name: String, _ text: String) throws {
        try DurableFile(path: "\(source)/\(name)").write(Array(text.utf8))
    }

    private func content(_ folder: String) throws -> [String: String] {
        var content: [String: String] = [:]
        for name in Folder.names(folder) {
            content[name] = String(decoding: try DurableFile(path: "\(folder)/\(name)").read() ?? [], as: UTF8.self)
        }
        return content
    }

    /// Packs what has changed since the last time, as an earlier release does.
    private func pack(into archive: String) throws {
        let notes = "--listed-incremental=\(directory.file("notes"))"
        _ = try SystemProgram.run("tar", "--create", "--format=posix", notes, "-C", source, "-f", archive, ".")
    }

    /// A power cut can leave a file between those that have arrived.
    @Test func anInterruptedWriteBlocksNoLaterCopy() throws {
        let copy = ReplicaFolder(app: "store", dockerRoot: directory.path)
        try Folder.make(copy.newFiles(part))
        try DurableFile(path: "\(copy.path)/changes.json.new").write([1])
        try copy.removeIncomplete()
        #expect(Folder.names(copy.path).isEmpty)
    }

    /// After a crash the changes are made again, in whatever state they are.
    @Test(arguments: [false, true]) func changesCanBeMadeAgain(_ isWhole: Bool) async throws {
        let copy = ReplicaFolder(app: "store", dockerRoot: directory.path)
        try Folder.make(copy.path)
        try Folder.make(source)
        try write("kept", "1")
        try write("removed", "1")
        try Folder.make(copy.newFiles(part))
        try pack(into: copy.archive(part))
        try await copy.complete(StandbyRecord(image: image, parts: [part: .zero]))
        #expect(try content(copy.files(part)) == ["kept": "1", "removed": "1"])
        #expect(try copy.record()?.parts == [part: .zero])

        unlink("\(source)/removed")
        try write("kept", "2")
        try write("new", "1")
        // tar compares with the time of its last run, which may be a tick ahead of the files' clock.
        var later = utimbuf(actime: time(nil) + 2, modtime: time(nil) + 2)
        for name in ["kept", "new"] { utime("\(source)/\(name)", &later) }
        if isWhole {
            unlink(directory.file("notes"))
            try Folder.make(copy.newFiles(part))
        }
        try pack(into: copy.archive(part))
        let archive = try #require(try DurableFile(path: copy.archive(part)).read())
        let new = StandbyRecord(image: image, parts: [part: Digest(unchecked: Array(0..<32))])
        try await copy.complete(new)
        #expect(try content(copy.files(part)) == ["kept": "2", "new": "1"])
        #expect(Folder.names(copy.path).count == 2)

        // As if the device had lost power before it removed the archive.
        try DurableFile(path: copy.archive(part)).write(archive)
        try DurableFile(path: copy.path + "/changes.json").write(try JSON.encode(new))
        try await copy.finishChanges()
        #expect(try content(copy.files(part)) == ["kept": "2", "new": "1"])
        #expect(try copy.record()?.parts == new.parts)
    }

    @Test func anIncompleteCopyIsRemoved() async throws {
        let copy = ReplicaFolder(app: "store", dockerRoot: directory.path)
        try Folder.make(copy.newFiles(part))
        try DurableFile(path: copy.archive("layer")).write([1])
        try copy.removeIncomplete()
        #expect(Folder.names(copy.path) == [])
        #expect(try copy.record() == nil)
    }
}

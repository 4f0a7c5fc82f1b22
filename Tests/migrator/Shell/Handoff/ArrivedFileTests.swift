import Glibc
import MigratorCore
import MigratorStorage
import Runtime
import TestSupport
import Testing
import Transport

@testable import migrator

/// An interrupted upload goes on with the files that are missing.
@Suite struct ArrivedFileTests {
    private let directory = TemporaryDirectory()
    private var source: String { directory.path + "/source" }
    private var target: String { directory.path + "/target" }

    /// Names with characters that have a meaning in patterns.
    private static let names = ["plain", "with space", "[a]*?", "\\n", "ends ", "# comment"]

    private func write(_ path: String, _ text: String) throws { try DurableFile(path: path).write(Array(text.utf8)) }

    private func copy(without exclusions: String?) async throws -> [UInt8] {
        let snapshot = try await TarSnapshot(of: source, after: nil, in: directory.path)
        let tar = try TarProcess.unpacking(into: target, isChange: exclusions != nil)
        var archive: [UInt8] = []
        for try await chunk in TarredFolder(path: source, snapshot: snapshot, exclusions: exclusions) {
            archive += chunk
            try await tar.write(chunk)
        }
        try await tar.finish()
        return archive
    }

    @Test func filesThatHaveArrivedAreNotSentAgain() async throws {
        try Folder.make(source + "/folder")
        try Folder.make(target)
        for name in Self.names { try write("\(source)/folder/\(name)", "content of \(name)") }
        try write(source + "/gone", "1")
        try write(source + "/changed", "1")
        _ = try await copy(without: nil)

        unlink(source + "/gone")
        try write(source + "/changed", "2")
        // As an interrupted upload leaves a file: its time is that of the last write.
        try write(target + "/folder/plain", "content of pla")
        let later = WallClock.nowMilliseconds() + 1_000_000
        let arrived = ArrivedFile.list(target, minimumSize: 1)
        #expect(arrived.count == Self.names.count + 2)
        let exclusions = try #require(try Exclusions(arrived, in: source, now: later, temporary: directory.path))
        let archive = String(decoding: try await copy(without: exclusions.path), as: UTF8.self)

        #expect(archive.contains("content of plain"))
        #expect(!archive.contains("content of [a]*?"))
        #expect(!archive.contains("content of with space"))
        #expect(Folder.names(target) == ["changed", "folder"])
        #expect(try DurableFile(path: target + "/changed").read() == Array("2".utf8))
        for name in Self.names {
            #expect(try DurableFile(path: "\(target)/folder/\(name)").read() == Array("content of \(name)".utf8))
        }
    }

    @Test func filesWithTheSameSizeAndTimeAreSentAgainIfTheirFoldersHaveChangedPlaces() async throws {
        try Folder.make(target)
        for name in ["a", "b", "other"] {
            try Folder.make("\(source)/\(name)/inner")
            try write("\(source)/\(name)/inner/file", name)
            utimensat(AT_FDCWD, "\(source)/\(name)/inner/file", [timespec(), timespec()], 0)
        }
        // The times of folders are compared in whole seconds.
        try await Task.sleep(for: .milliseconds(1_100))
        let readAt = WallClock.nowMilliseconds() - 50
        _ = try await copy(without: nil)
        for (old, new) in [("a", "c"), ("b", "a"), ("c", "b")] { rename("\(source)/\(old)", "\(source)/\(new)") }
        let kept = ArrivedFile.list(target, minimumSize: 1).filter {
            $0.isUnchanged(in: source, now: readAt + $0.age + ArrivedFile.longestTransfer)
        }
        #expect(kept.map(\.path) == ["./other/inner/file"])
    }

    @Test func theAgeCountsFromTheFirstByteOrTheFileIsSentAgain() async throws {
        try Folder.make(source)
        try write(source + "/file", "1")
        try await Task.sleep(for: .milliseconds(1_100))
        truncate(source + "/file", 2)
        var file = try #require(ArrivedFile.list(source, minimumSize: 1).first)
        #expect(file.age >= 1_100)
        let later = WallClock.nowMilliseconds() + file.age + 2 * ArrivedFile.longestTransfer
        #expect(file.isUnchanged(in: source, now: later))
        file.isAgeFromStart = nil
        let ofEarlierVersion = try JSON.decode(ArrivedFile.self, from: try JSON.encode(file))
        #expect(!ofEarlierVersion.isUnchanged(in: source, now: later))
    }

    @Test func aFileThatMayHaveChangedMeanwhileIsSentAgain() throws {
        try Folder.make(source)
        try write(source + "/file", "1")
        let files = ArrivedFile.list(source, minimumSize: 1)
        #expect(files.count == 1)
        #expect(!files[0].isUnchanged(in: source, now: WallClock.nowMilliseconds()))
    }
}

import Contracts
import Glibc
import Testing

@testable import poise

@Suite struct BackupFileTests {
    private func emptyFile() throws -> BackupFile {
        var path = Array("/tmp/poise-backup-XXXXXX".utf8CString)
        close(mkstemp(&path))
        defer { unlink(path) }
        return try BackupFile(String(decoding: path.dropLast().map { UInt8($0) }, as: UTF8.self), isWritten: true)
    }

    private func frames(_ files: String...) -> [DataFrame] {
        var archive = FileArchive()
        for name in files { archive.add(AppFile(path: name, content: [1, 2, 3])) }
        return [DataFrame(.archive, archive.bytes), DataFrame(.archiveEnd)]
    }

    /// The members of a backup that has received the frames.
    private func names(after frames: [DataFrame]) throws -> [String] {
        let file = try emptyFile()
        var receiver = ArchiveReceiver(file, folders: ["volumes/v"])
        for frame in frames { try receiver.receive(frame) }
        _ = try receiver.finish()
        var names: [String] = []
        try file.eachMember(to: file.size) { names.append(String(decoding: $0.name, as: UTF8.self)) }
        return names
    }

    @Test func filesThatChangedOrVanishedAreCovered() throws {
        let unchanged = DataFrame(.unchanged, Array("volumes/v/same\0".utf8))
        #expect(
            try names(
                after: frames("volumes/v/gone", "volumes/v/changed", "volumes/v/same") + [unchanged]
                    + frames("volumes/v/changed"))
                == ["superseded", "volumes/v/same", "volumes/v/changed"])
    }

    @Test func aFileThatHasNotArrivedIsNoticed() {
        let unchanged = DataFrame(.unchanged, Array("volumes/v/a\0volumes/v/b\0".utf8))
        #expect(throws: Problem.self) { try names(after: frames("volumes/v/a") + [unchanged] + frames()) }
    }

    @Test(arguments: ["apps.json", "settings/operator/key", "volumes/other/a", "volumes/v/../../apps.json"])
    func aDeviceAddsOnlyWhatItWasAskedFor(name: String) {
        #expect(throws: Problem.self) { try names(after: frames("volumes/v/a", name)) }
    }

    @Test func aLargeRangeIsCoveredByOneMember() throws {
        let file = try emptyFile()
        try file.cut(at: 9 << 30)
        try file.supersede(0..<9 << 30)
        let end = try file.eachMember(to: 9 << 30) { #expect($0.range == 0..<9 << 30) }
        #expect(end == 9 << 30)
    }
}

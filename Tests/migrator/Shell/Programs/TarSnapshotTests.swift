import Glibc
import Machine
import MigratorCore
import MigratorStorage
import Runtime
import TestSupport
import Testing

@testable import migrator

/// After the last archive the target has the same files as the source, whatever the app has done with its folders.
@Suite struct TarSnapshotTests {
    /// A folder and its copy.
    private final class Transfer {
        private let directory = TemporaryDirectory()
        private var notes: TarNotes?
        private var count = 0
        var source: String { directory.path + "/source" }
        var target: String { directory.path + "/target" }

        init(files: [String]) throws {
            try Folder.make(target)
            try Folder.make(source)
            // tar packs it before any inner folder. It doesn't fit into the pipe, so tar waits there.
            try DurableFile(path: source + "/large").write([UInt8](repeating: 1, count: 2 << 20))
            for file in files { try write(file) }
        }

        func write(_ file: String) throws {
            count += 1
            try Folder.make(source + "/" + file.split(separator: "/").dropLast().joined(separator: "/"))
            try DurableFile(path: "\(source)/\(file)").write(Array("<content \(count)>".utf8))
        }

        func move(_ pairs: (String, String)...) {
            for (old, new) in pairs { rename("\(source)/\(old)", "\(source)/\(new)") }
        }

        /// - Parameters:
        ///   - meanwhile: what the app does when tar has listed all folders; nil if it stands still.
        ///   - afterwards: what it does when tar has ended.
        /// - Returns: the archive.
        @discardableResult
        func send(meanwhile: (() throws -> Void)? = nil, afterwards: () -> Void = {}) async throws -> String {
            if meanwhile != nil { utimensat(AT_FDCWD, source + "/large", nil, 0) }
            let snapshot = try await TarSnapshot(of: source, after: notes, isLive: meanwhile != nil, in: directory.path)
            let tar = try TarProcess.unpacking(into: target, isChange: notes != nil)
            var archive: [UInt8] = []
            for try await chunk in TarredFolder(path: source, snapshot: snapshot, isLive: meanwhile != nil) {
                if archive.isEmpty { try meanwhile?() }
                archive += chunk
                try await tar.write(chunk)
            }
            try await tar.finish()
            afterwards()
            notes = try await snapshot.notes(since: .max)
            return String(decoding: archive, as: UTF8.self)
        }

        /// By path: the number of names and the content of a file, and nothing for a folder.
        func content(_ folder: String) throws -> [String: String] {
            var found: [(String, stat)] = []
            try FileTree(folder).list(isLive: false) { found.append(($0.description, $1)) }
            return Dictionary(
                uniqueKeysWithValues: try found.map { path, status in
                    guard status.kind == S_IFREG else { return (path, "") }
                    let bytes = try DurableFile(path: folder + path).read() ?? []
                    return (
                        path, "\(status.st_nlink) \(bytes.count) \(String(decoding: bytes.prefix(20), as: UTF8.self))"
                    )
                })
        }

        func finish() async throws {
            try await send()
            #expect(try content(target) == content(source))
        }
    }

    /// What has changed within two seconds is always sent again.
    private func letFilesAge() async throws { try await Task.sleep(for: .milliseconds(2_100)) }

    @Test func whatIsUnchangedIsSentOnce() async throws {
        let transfer = try Transfer(files: ["a/file", "a/two\nlines", "a/b\\ ä/file", "gone/file"])
        try await letFilesAge()
        #expect(try await transfer.send(meanwhile: { try transfer.write("a/new") }).contains("<content 1>"))
        try Folder.remove(transfer.source + "/gone")
        let last = try await transfer.send()
        #expect((1...5).filter { last.contains("<content \($0)>") } == [5])
        try await transfer.finish()
    }

    @Test(arguments: [false, true]) func aFolderIsRenamedWhileItIsPacked(andBack: Bool) async throws {
        let transfer = try Transfer(files: ["block.tmp/chunks/1", "block.tmp/index"])
        try await letFilesAge()
        try await transfer.send {
            transfer.move(("block.tmp", "block"))
        } afterwards: {
            guard andBack else { return }
            transfer.move(("block", "block.tmp"))
            try? transfer.write("block.tmp/new")
        }
        try await transfer.finish()
    }

    @Test(arguments: [false, true]) func twoFoldersChangePlacesWhileTheyArePacked(andBack: Bool) async throws {
        let transfer = try Transfer(files: ["current/file", "next/file"])
        func exchange() { transfer.move(("current", "old"), ("next", "current"), ("old", "next")) }
        try await letFilesAge()
        try await transfer.send(meanwhile: exchange, afterwards: andBack ? exchange : {})
        try await transfer.finish()
    }

    /// With many newer folders, these two aren't watched.
    @Test(arguments: [0, RenameWatch.limit])
    func newFilesDontHideThatFoldersHaveChangedPlaces(newerFolders: Int) async throws {
        let transfer = try Transfer(files: ["current/file", "current/inner/file", "next/file", "next/inner/file"])
        func exchange() { transfer.move(("current", "old"), ("next", "current"), ("old", "next")) }
        try await letFilesAge()
        for number in 0..<newerFolders { try Folder.make("\(transfer.source)/newer/\(number)") }
        try await transfer.send(meanwhile: exchange) {
            exchange()
            for file in ["current/new", "next/new"] { try? transfer.write(file) }
        }
        try await transfer.finish()
    }

    @Test func aBusyFolderInABusyFolderIsNotSentAgain() async throws {
        let transfer = try Transfer(files: ["tables/large/old"])
        try await letFilesAge()
        try await transfer.send { for file in ["new", "tables/new", "tables/large/new"] { try transfer.write(file) } }
        #expect(try await !transfer.send().contains("<content 1>"))
        try await transfer.finish()
    }

    @Test func aFileInARenamedFolderKeepsItsOtherNames() async throws {
        let transfer = try Transfer(files: ["table/file"])
        try Folder.make(transfer.source + "/daily.0/table")
        link(transfer.source + "/table/file", transfer.source + "/daily.0/table/file")
        try await letFilesAge()
        try await transfer.send {}
        transfer.move(("daily.0", "daily.1"))
        try await transfer.finish()
    }

    @Test func foldersAreMadeRenamedAndRemovedAtRandom() async throws {
        func change(_ transfer: Transfer, _ generator: inout SplitMix64, kinds: Int) throws {
            let folders = try transfer.content(transfer.source).filter(\.value.isEmpty).keys.sorted()
            let old = folders[Int.random(in: folders.indices, using: &generator)]
            let parent = folders[Int.random(in: folders.indices, using: &generator)]
            let new = "\(parent)/\(Int.random(in: 1...3, using: &generator))"
            switch Int.random(in: 0..<kinds, using: &generator) {
            case 0: try transfer.write(new + "/file")
            case 1: if old != "/" { try Folder.remove(transfer.source + old) }
            default: transfer.move((old, new))
            }
        }
        var cases = try (UInt64(0)..<25).map { (try Transfer(files: []), SplitMix64(seed: $0)) }
        for index in cases.indices { for _ in 1...8 { try change(cases[index].0, &cases[index].1, kinds: 1) } }
        try await letFilesAge()
        for (transfer, start) in cases {
            var generator = start
            func changeSome() throws { for _ in 1...3 { try change(transfer, &generator, kinds: 6) } }
            for _ in 1...2 {
                try await transfer.send(meanwhile: changeSome)
                try changeSome()
            }
            try await transfer.finish()
        }
    }
}

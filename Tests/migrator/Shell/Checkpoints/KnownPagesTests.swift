import Glibc
import MigratorCore
import MigratorStorage
import Runtime
import TestSupport
import Testing

@testable import migrator

/// Only the changes of a checkpoint are sent. The target must get the same pages as without that.
@Suite struct KnownPagesTests {
    private static let name = "pages-1.img"

    /// A folder with a file of pages; each page has one number throughout.
    private func write(_ numbers: [UInt8], to folder: String) throws {
        try Folder.make(folder)
        let file = open("\(folder)/\(Self.name)", O_CREAT | O_WRONLY | O_TRUNC, 0o600)
        defer { close(file) }
        for number in numbers {
            let page = [UInt8](repeating: number, count: PageDelta.pageSize)
            #expect(Glibc.write(file, page, page.count) == page.count)
        }
    }

    private func numbers(in folder: String) throws -> [UInt8] {
        let file = try PagesFile("\(folder)/\(Self.name)")
        return withExtendedLifetime(file) {
            stride(from: 0, to: file.pages.count, by: PageDelta.pageSize).map { file.pages[$0] }
        }
    }

    @Test func onlyNewPagesAreWritten() throws {
        let directory = TemporaryDirectory()
        let root = directory.path
        defer { withExtendedLifetime(directory) {} }
        let (earlier, checkpoint, changes) = ("\(root)/earlier", "\(root)/checkpoint", "\(root)/changes")
        try write(Array(0..<200), to: earlier)
        let pages = try KnownPages(earlier)
        let new: [UInt8] = [0, 1, 2, 250] + Array(4..<100) + [251, 101]
        try write(new, to: checkpoint)
        try pages.writeChanges(in: checkpoint, to: changes)
        #expect(Folder.size("\(changes)/\(Self.name)\(PageDeltaFile.suffix)") < 4 * Int64(PageDelta.pageSize))
        try PageDeltaFile.complete(changes, with: earlier)
        #expect(try numbers(in: changes) == new)
    }
}

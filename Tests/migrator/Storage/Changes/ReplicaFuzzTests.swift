import Contracts
import Glibc
import MigratorCore
import MigratorStorage
import Runtime
import TestSupport
import Testing

/// Changes of files, as a device that lies could send them.
@Suite struct ReplicaFuzzTests {
    private static func path(_ names: String...) -> TreePath { names.reduce(.root) { $0.appending(Array($1.utf8)) } }

    private static let attributes = FileAttributes(
        mode: 0o777, owner: getuid(), group: getgid(), seconds: 5, nanoseconds: 0,
        extended: [.init(name: Array("user.a".utf8), value: [1])])

    /// Each tries to reach the folder `outside` beside the copy. The earlier copy has the link `old` to it.
    private static let escapes: [[FileChange]] = [
        [.open(file: 1, earlier: nil), .file(path("..", "outside", "new"), file: 1)],
        [.open(file: 1, earlier: path("old", "secret")), .write(file: 1, offset: 0, [9])],
        [.open(file: 1, earlier: path("old")), .resize(file: 1, 0)],
        [.link(path("new"), target: Array("../outside".utf8)), .remove(path("new", "secret"))],
        [.folder(path("old", "new"))],
        [.attributes(path("old", "secret"), attributes)],
        [.node(path("pipe"), mode: S_IFREG, device: 0)],
        [.write(file: 7, offset: 0, [1])],
        [.open(file: 1, earlier: nil), .write(file: 1, offset: -1, [1])],
        [.open(file: 1, earlier: nil), .resize(file: 1, .max)],
    ]

    private static let harmless: [FileChange] = [
        .open(file: 1, earlier: path("kept")), .write(file: 1, offset: 2, [1, 2]), .resize(file: 1, 9),
        .open(file: 2, earlier: nil), .write(file: 2, offset: 0, [3]), .folder(path("a")),
        .file(path("a", "b"), file: 2),
        .node(path("pipe"), mode: S_IFIFO, device: 0), .attributes(path("a", "b"), attributes), .remove(path("old")),
    ]

    /// - Returns: whether the changes were made, and whether anything outside the copy has changed.
    private static func apply(_ bytes: [UInt8]) throws -> (isMade: Bool, hasEscaped: Bool) {
        let directory = TemporaryDirectory()
        let (files, outside) = (directory.file("copy"), directory.file("outside"))
        for folder in [files, outside] { try Folder.make(folder) }
        directory.write([1], "outside/secret")
        directory.write([1], "copy/kept")
        symlink("../outside", "\(files)/old")
        let before = try MirroredFolder.describe(outside)
        let staged = Replica(files, isStaged: true)
        try staged.begin()
        let result = Result {
            try staged.receive(bytes)
            try staged.endRound()
            try staged.apply()
        }
        try FileTree.remove(files)
        try staged.removeStaging()
        let hasEscaped = try MirroredFolder.describe(outside) != before || Folder.names(directory.path) != ["outside"]
        return ((try? result.get()) != nil, hasEscaped)
    }

    @Test(arguments: escapes.indices) func nothingOutsideTheCopyIsReached(_ index: Int) throws {
        #expect(try Self.apply(Self.escapes[index].flatMap(\.framed)) == (false, false))
    }

    @Test func theAttributesOfALinkAreNotThoseOfItsTarget() throws {
        var attributes = Self.attributes
        attributes.extended = []
        #expect(try Self.apply(FileChange.attributes(Self.path("old"), attributes).framed) == (true, false))
    }

    @Test func aDamagedListingIsRefusedOrGivesABasis() async throws {
        let folder = try MirroredFolder()
        try folder.write([1], "a", at: 9_000)
        link("\(folder.source)/a", "\(folder.source)/b")
        let listing = try #require(try TreeListing(folder.source, key: TreeBasis().key).next())
        let target = FuzzTarget("a listing", [listing]) { bytes in
            do {
                let basis = TreeBasis()
                try basis.receive(bytes)
                try basis.finish()
                return nil
            } catch { return error is ByteCodingError && bytes != listing ? nil : "\(error)" }
        }
        #expect(await Fuzz.run([target]).isEmpty)
    }

    @Test func damagedChangesStayInTheCopy() async throws {
        #expect(try Self.apply(Self.harmless.flatMap(\.framed)) == (true, false))
        let samples = ([Self.harmless] + Self.escapes).map { $0.flatMap(\.framed) }
        let faults = await Fuzz.run([
            FuzzTarget(Self.harmless),
            FuzzTarget("changes of files", samples) { bytes in
                (try? Self.apply(bytes))?.hasEscaped == false ? nil : "something outside the copy has changed"
            },
        ])
        #expect(faults.isEmpty, "\(faults)")
    }
}

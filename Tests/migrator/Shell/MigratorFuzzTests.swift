import Contracts
import MigratorCore
import MigratorStorage
import TestSupport
import Testing

@testable import migrator

@Suite struct MigratorFuzzTests {
    private static let image = ImageIdentity(
        layers: ["sha256:ab"], entrypoint: ["/a"], command: [], environment: ["A=b"], user: "1", workingDirectory: "/")

    @Test func damagedOffersAreRefused() async {
        let digest = PartDigest(part: "checkpoint", bytes: 7, digest: .zero)
        let faults = await Fuzz.run([
            FuzzTarget(json: [
                HandoffOffer(
                    app: "a", incarnation: 2, from: .zero, image: Self.image, remaining: 1_000,
                    userNamespace: UserNamespace(root: "1.1"))
            ]),
            FuzzTarget(json: [ContainerRequest(from: .zero, image: Self.image, imageVolumes: [])]),
            FuzzTarget(json: [
                RestoreRequest(from: .zero, parts: [digest], remaining: 1_000, waits: true, wantsSteps: true)
            ]),
            FuzzTarget(json: [StandbyReply(knownLayers: 1, parts: ["layer": .zero])]),
            FuzzTarget("an app's output", [[1, 0, 0, 0, 0, 0, 0, 2, 0x61, 0x62, 2, 0, 0, 0, 0, 0, 0, 1, 0x63]]) {
                bytes in
                var frames = OutputFrames()
                for byte in bytes { _ = (try? frames.append([byte]))?.map(\.time) }
                return nil
            },
            FuzzTarget("archives of images", [Self.archive]) { bytes in
                var filter = ArchiveFilter(known: ["sha256:ab"])
                _ = filter.filter(bytes)
                return nil
            },
        ])
        #expect(faults.isEmpty, "\(faults)")
    }

    /// Two entries of a tar archive, of which one is a known layer.
    private static let archive: [UInt8] = ["blobs/sha256/ab", "manifest.json"].flatMap { name in
        var header = [UInt8](repeating: 0, count: 512)
        header.replaceSubrange(0..<name.utf8.count, with: name.utf8)
        header.replaceSubrange(124..<135, with: Array("00000000007".utf8))
        return header + Array("content".utf8) + [UInt8](repeating: 0, count: 505)
    }

    /// The changes of a checkpoint, as another device sends them.
    @Test func damagedChangesOfPagesAreRefused() async throws {
        let directory = TemporaryDirectory()
        let (earlier, changes) = (directory.file("earlier"), directory.file("changes"))
        try Folder.make(earlier)
        try Folder.make(changes)
        func pages(_ numbers: [UInt8]) -> [UInt8] {
            numbers.flatMap { [UInt8](repeating: $0, count: PageDelta.pageSize) }
        }
        let old = pages([1, 2, 3, 4])
        let samples = try ([[1, 9, 3, 4], [4, 3, 2, 1, 9]] as [[UInt8]]).map { new in
            try pages(new).withUnsafeBytes { new in
                try old.withUnsafeBytes { old in
                    let delta = PageDelta(since: PageIndex(old), new, places: 0..<new.count / PageDelta.pageSize)
                    try PageDeltaFile.write(delta, of: new, to: directory.file("sample"))
                }
            }
            return directory.read("sample")
        }
        let target = FuzzTarget("changes of pages", samples) { bytes in
            directory.write(old, "earlier/pages-1.img")
            directory.write(bytes, "changes/pages-1.img\(PageDeltaFile.suffix)")
            try? PageDeltaFile.complete(changes, with: earlier)
            return nil
        }
        #expect(await Fuzz.run([target]).isEmpty)
    }

    /// So many new pages that their size in bytes is above 2⁶³.
    @Test func impossiblyManyPagesAreRefused() throws {
        let directory = TemporaryDirectory()
        let (earlier, changes) = (directory.file("earlier"), directory.file("changes"))
        try Folder.make(earlier)
        try Folder.make(changes)
        directory.write([UInt8](repeating: 1, count: PageDelta.pageSize), "earlier/pages-1.img")
        let count = 600_000
        var header = ByteWriter()
        header.values(UInt64(4 + 5 * count), UInt32(count))
        let runs = [[UInt8]](repeating: [0, 0xFF, 0xFF, 0xFF, 0xFF], count: count).flatMap { $0 }
        directory.write(header.bytes + runs, "changes/pages-1.img\(PageDeltaFile.suffix)")
        #expect(throws: Problem.self) { try PageDeltaFile.complete(changes, with: earlier) }
    }

    @Test func anArchivesImpossibleSizeIsNoCrash() {
        var archive = Self.archive
        archive.replaceSubrange(124..<136, with: [0x80] + [UInt8](repeating: 0xFF, count: 11))
        var filter = ArchiveFilter(known: [])
        #expect(!filter.filter(archive).isEmpty)
    }
}

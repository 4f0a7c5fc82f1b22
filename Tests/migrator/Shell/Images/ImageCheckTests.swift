import Glibc
import MigratorStorage
import Runtime
import TestSupport
import Testing

@testable import migrator

@Suite struct ImageCheckTests {
    private let directory = TemporaryDirectory()

    private func shell(_ script: String) throws -> String {
        try SystemProgram.run("sh", "-ec", "cd \(directory.path); \(script)")
    }

    @Test func onlyTheDamagedFilesOfALayerAreReplaced() throws {
        _ = try shell(
            """
            mkdir -p good/app/lib outside && cd good/app
            for name in whole empty zeroed lib/missing; do echo $name >$name; done
            chmod 755 empty && ln -s whole link && mkdir replaced && echo x >replaced/file
            cd ../.. && cp -a good layer && touch good/app/.wh.removed && cd layer/app
            : >empty && head -c 7 /dev/zero >zeroed && rm -r lib link replaced && ln -s ../../outside replaced
            """)
        let mended = try ImageCheck.mend(layer: directory.file("layer"), from: directory.file("good"))
        let names = ["empty", "lib", "lib/missing", "link", "replaced", "replaced/file", "zeroed"]
        #expect(mended.map(\.description).sorted() == names.map { "/app/\($0)" })
        #expect(try shell("diff -r -x .wh.removed good layer; test -x layer/app/empty; ls outside") == "")
    }

    @Test(arguments: [
        "truncate -s 0 bad", "truncate -s 5000 bad", "dd if=/dev/zero of=bad bs=4k seek=1 count=1 conv=notrunc",
    ])
    func aDamagedArchiveIsRemoved(damage: String) async throws {
        _ = try shell(
            """
            mkdir images && cd images && head -c 50000 /dev/urandom | \(Zstandard.program) -q >whole
            cp whole bad && \(damage)
            """)
        let archives = ImageArchives(stateDirectory: directory.path, minimumFree: 0)
        #expect(await archives.removeDamaged() == ["bad"])
        #expect(archives.keys == ["whole"])
    }
}

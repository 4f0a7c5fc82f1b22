import Contracts
import Glibc
import MigratorStorage
import Runtime
import Testing

@testable import migrator

@Suite final class StorageWatchTests {
    private let folder = "/tmp/poise-storage-\(Hex.encode(Entropy.bytes(8)))"

    init() throws { try Folder.make(folder + "/srv/inner") }
    deinit { try? Folder.remove(folder) }

    private func write(_ name: String, megabytes: Int) throws {
        try DurableFile(path: "\(folder)/\(name)").write([UInt8](repeating: 1, count: megabytes * 1_000_000))
    }

    private func measure(after last: SizeMeasurement? = nil) -> SizeMeasurement {
        SizeMeasurement(of: [folder + "/srv", folder + "/missing"], data: [], usedBytes: 0, after: last)
    }

    @Test func aSizeHasNeitherHolesNorWhatLinksLeadToAndChangesInSteps() throws {
        try write("srv/inner/a", megabytes: 3)
        try write("outside", megabytes: 5)
        try #require(symlink(folder, folder + "/srv/link") == 0 && truncate(folder + "/srv/inner/a", 1 << 30) == 0)
        let first = measure()
        #expect(first.megabytes == 4)
        try write("srv/b", megabytes: 10)
        #expect(measure(after: first).megabytes == 4)
        try write("srv/c", megabytes: 10)
        #expect(measure(after: first).megabytes == 24)
    }

    @Test func manyFilesAreMeasuredSeldom() {
        var size = measure()
        size.duration = 10_000
        let hour: Int64 = 3_600_000
        #expect(!size.isOutdated(data: [], usedBytes: 1 << 30, at: size.time + hour))
        #expect(size.isOutdated(data: [], usedBytes: 1 << 30, at: size.time + 2 * hour))
        #expect(!size.isOutdated(data: [], usedBytes: 1 << 20, at: size.time + 23 * hour))
        #expect(size.isOutdated(data: [], usedBytes: 0, at: size.time + 24 * hour))
        #expect(size.isOutdated(data: [.volume("new")], usedBytes: 0, at: size.time))
    }

    @Test func eachFileSystemIsReadOnce() {
        let data = DataFolders(roots: ["/srv"], host: folder)
        let readings = DiskGauge(data, dockerRoot: folder + "/missing", written: ["/srv/inner"]).read()
        #expect(readings.map(\.usage.path) == ["/srv"])
    }

    @Test(.enabled(if: geteuid() == 0)) func aFullTmpfsBelowADataFolderIsFound() throws {
        try SystemProgram.run("mount", "-t", "tmpfs", "-o", "size=2m", "disk", folder + "/srv/inner")
        defer { _ = try? SystemProgram.run("umount", folder + "/srv/inner") }
        try write("srv/inner/a", megabytes: 2)
        let readings = DiskGauge(DataFolders(roots: ["/srv"], host: folder), dockerRoot: "/missing", written: []).read()
        #expect(readings.last?.usage == DiskUsage(path: "/srv/inner", percent: 95))
    }

    @Test func aDiskAtTheLimitIsNotNewsAgainAndAgain() {
        var reported: [DiskUsage] = []
        let percentages: [UInt8] = [89, 90, 89, 91, 99, 100, 99, 88]
        let told = percentages.map { percent -> UInt8? in
            reported = DiskGauge.fullDisks([DiskUsage(path: "/srv", percent: percent)], after: reported)
            return reported.first?.percent
        }
        #expect(told == [nil, 90, 90, 90, 99, 100, 100, nil])
    }
}

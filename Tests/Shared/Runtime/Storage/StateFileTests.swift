import Glibc
import TestSupport
import Testing

@testable import Runtime

@Suite struct StateFileTests {
    enum Damage: CaseIterable { case zeroed, cutShort, missing }

    private static let content: [UInt8] = [1, 2, 3, 4]

    private let directory = TemporaryDirectory()
    private var damaged: DamagedFiles { DamagedFiles(in: directory.path) }

    private func apply(_ damage: Damage, to name: String) {
        let bytes = directory.read(name)
        switch damage {
        case .zeroed: directory.write(bytes.map { _ in 0 }, name)
        case .cutShort: directory.write(Array(bytes.prefix(bytes.count / 2)), name)
        case .missing: unlink(directory.file(name))
        }
    }

    /// As for a key, any bytes of the right length are valid.
    private func read(_ file: StateFile) throws -> [UInt8]? { try file.read { $0.count == 4 ? $0 : nil } }

    @Test(arguments: Damage.allCases) func aDamagedFileIsKeptAndReadsAsMissing(damage: Damage) throws {
        let file = StateFile("key", in: directory.path)
        try file.write(Self.content)
        #expect(try read(file) == Self.content && damaged.check == nil)
        apply(damage, to: "key")
        let left = directory.read("key")
        #expect(try read(file) == nil)
        #expect(directory.read("damaged/key") == left && !directory.names.contains("key"))
        #expect(damaged.names == (damage == .missing ? [] : ["key"]))
    }

    @Test(arguments: Damage.allCases) func aFileAndItsSpareReplaceEachOther(damage: Damage) throws {
        let file = StateFile("key", in: directory.path, hasSpare: true)
        try file.write(Self.content)
        for name in ["key", "key.spare", "key"] {
            apply(damage, to: name)
            #expect(try read(file) == Self.content, "\(name)")
        }
        #expect(damaged.names.contains("key"))
        try file.remove()
        #expect(try read(file) == nil)
    }

    /// An earlier release writes no spare.
    @Test func theSpareFollowsItsFile() throws {
        let file = StateFile("key", in: directory.path, hasSpare: true)
        try file.write([9, 9, 9, 9])
        directory.write(Self.content, "key")
        #expect(try read(file) == Self.content)
        #expect(directory.read("key.spare") == Self.content && damaged.check == nil)
    }

    @Test func aReportEndsAfterAWeek() {
        damaged.report("image a/b")
        #expect(damaged.check?.output == "damaged or missing: image a-b")
        var earlier = utimbuf(actime: 0, modtime: time(nil) - 8 * 86_400)
        utime(directory.file("damaged/image a-b"), &earlier)
        #expect(damaged.check == nil)
    }
}

import Contracts
import Testing

@testable import MonitorCore

@Suite struct AttachmentWatchTests {
    private static let stick = "/dev/serial/by-id/stick"

    /// Whether the stick is reported after each reading, two seconds apart. Nil stands for no stick.
    private func reports(inodes: [UInt64?]) -> [Bool] {
        var watch = AttachmentWatch()
        return inodes.enumerated().map { index, inode in
            let hardware = inode.map { [Self.stick: AttachmentReading.Node(path: "/dev/ttyUSB0", inode: $0)] }
            watch.add(AttachmentReading(hardware: hardware ?? [:]), allowed: [], at: Int64(index) * 2_000)
            return watch.attachments?.hardware[Self.stick] != nil
        }
    }

    @Test func hardwareCountsAtTheStartAndWhenItHasStayed() {
        #expect(reports(inodes: [1, 1, nil, 2, 2, 3, 3]) == [true, true, false, false, true, false, true])
    }

    @Test func aLooseContactNeverCounts() { #expect(!reports(inodes: [nil, 1, 2, nil, 3, 4, 5]).contains(true)) }

    @Test func aReportHasRoomForWhatAppsMayUse() throws {
        var watch = AttachmentWatch()
        let paths = (0..<500).map { "/dev/input/by-id/\($0)" } + [Self.stick, "/dev/serial/by-id/a b"]
        let hardware = Dictionary(uniqueKeysWithValues: paths.map { ($0, AttachmentReading.Node(path: $0, inode: 1)) })
        watch.add(AttachmentReading(hardware: hardware), allowed: [Self.stick], at: 0)
        #expect(try Attachments(encoded: try #require(watch.attachments).encoded).hardware[Self.stick] != nil)
    }
}

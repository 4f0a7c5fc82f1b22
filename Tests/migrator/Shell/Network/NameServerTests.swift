import Glibc
import MigratorCore
import MigratorStorage
import TestSupport
import Testing

@testable import migrator

@Suite struct NameServerTests {
    @Test(arguments: ["/run/resolv.conf", "../run/resolv.conf", "/var/run/resolv.conf"])
    func theDevicesListIsReadAnewThroughItsLink(_ link: String) throws {
        let root = TemporaryDirectory()
        for folder in ["etc", "run"] { try Folder.make(root.file(folder)) }
        symlink(link, root.file("etc/resolv.conf"))
        root.write(Array("# no router yet\n".utf8), "run/resolv.conf")
        #expect(NameServer.serversOfDevice(root: root.path) == ["127.0.0.1"])
        root.write(Array("search lan\nnameserver 192.0.2.1\nnameserver 192.0.2.2\n".utf8), "run/resolv.conf")
        #expect(NameServer.serversOfDevice(root: root.path) == ["192.0.2.1", "192.0.2.2"])
    }

    @Test func anUnknownNameIsAnAnswerButAFailureIsNot() {
        let refusals = (0...5 as ClosedRange<UInt8>).filter {
            NameQuery.isRefusal([0, 1, 0x81, 0x80 | $0, 0, 0, 0, 0, 0, 0, 0, 0])
        }
        #expect(refusals == [2, 4, 5])
    }
}

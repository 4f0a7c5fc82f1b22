import OCICore
import Testing

/// Devices with other versions of Poise compare these texts. So none may change.
@Suite struct KernelFactsTests {
    private func lines(_ list: ProcessFacts.List) -> [String] { list.map { "\($0) = \($1)" } }

    @Test func ofAProcess() {
        let status = Fields("Name:\ta\nUmask:\t0022\nUid:\t0\t0\t0\t0\nGroups:\t\nPid:\t7\n")
        let timers =
            "ID: 1\nsignal: 14/0000000000000000\nnotify: signal/pid.9\nClockID: 1\nID: 2\nsignal: 26/0\nnotify: none\nClockID: -6\n"
        #expect(
            lines(ProcessFacts.of(status: status, timers: timers)) == [
                "Umask = 0022", "Uid = 0 0 0 0", "Groups = ", "timer 1 = signal 14/0000000000000000, clock 1",
            ])
    }

    @Test func thePartsOfAMappingAreJoined() {
        let areas = MemoryArea.all(
            in:
                "00400000-00401000 r--p 00000000 00:2a 5   /a b\n00401000-00403000 r--p 00001000 00:2a 5   /a b\n00403000-00404000 rw-p 00003000 00:2a 5   /a b\n00404000-00405000 rw-p 00000000 00:00 0 \n"
        )
        #expect(
            lines(ProcessFacts.of(areas, path: \.path)) == [
                "mapping at 00400000 = /a b r--p up to 00403000", "mapping at 00403000 = /a b rw-p up to 00404000",
            ])
        #expect(areas.map(\.isAnonymous) == [false, false, false, true] && areas[0].linkName == "400000-401000")
    }

    @Test func ofOpenFiles() {
        let locked = Fields(
            "pos:\t0\nflags:\t02104002\nlock:\t1: POSIX  ADVISORY  WRITE 812 fe:01:77 100 109\nlock:\t2: FLOCK  ADVISORY  READ 812 fe:01:77 0 EOF\n"
        )
        #expect(
            lines(ProcessFacts.of(file: "/db", locked)) == [
                "flags = 2004002", "lock POSIX 100-109 = WRITE", "lock FLOCK 0-EOF = READ",
            ])
        let events = Fields(
            "inotify wd:1a ino:2f sdev:fe00001 mask:80000fc6 ignored_mask:0 fhandle-bytes:8\ntfd:        5 events:        1 data:    7f  pos:0 ino:3\n"
                + "tfd:        6 events:       19 data:    7f  pos:0 ino:4\neventfd-count:                3\neventfd-semaphore: 0\nit_interval: (1, 0)\n"
        )
        #expect(
            lines(ProcessFacts.ofEvents(events)) == [
                "watch 26 = events fc6", "eventfd-count = 3", "it_interval = (1, 0)", "waiting for events 19 of 7f = 2",
            ])
        #expect(ProcessFacts.watched(events) == [Inode(device: 0xFE0_0001, number: 0x2F)])
    }

    @Test func ofMulticastGroups() throws {
        let text =
            "Idx\tDevice    : Count Querier\tGroup    Users Timer\tReporter\n2\teth0      :     2      V3\n\t\t\t\tFB0000E0     1 0:00000000\t\t0\n7700 lan0            ff0200000000000000000000000000fb     1 00000004 0\n"
        let all = MulticastGroup.all(in: text)
        #expect(
            all.map { "\($0.index) \($0.interface) \($0.group.address.host)" } == [
                "2 eth0 224.0.0.251", "7700 lan0 ff02:0000:0000:0000:0000:0000:0000:00fb",
            ])
        guard
            case .multicast(let group, "eth0")? = Repair(
                detail: "multicast group 232.1.1.1 on eth0", value: "only 10.0.0.9 10.0.0.10")
        else {
            throw RuntimeError("it is no repair")
        }
        #expect(try group.answered(group.filter(on: 2)).fact == "only 10.0.0.10 10.0.0.9")
    }

    @Test func pathsMayHaveAnyBytes() {
        var facts = KernelFacts()
        facts["mount /\t%41"] = String(rawBytes: Array(0...255) + [13, 10])
        #expect(
            KernelFacts(encoded: String(rawBytes: facts.encoded.rawBytes)) == facts
                && facts.encoded.hasPrefix("mount /%09%2541\t"))
    }

    @Test func aDifferenceNamesItsFile() {
        var before = KernelFacts(
            encoded:
                "process 1, file 3\t/db\u{1B}\nprocess 1, file 3, position\t7\nprocess 1, file 4, peer\tp\nprocess 1, file 4, option IP_TTL\t9\n"
        )
        before.forgetConnections()
        let after = KernelFacts(
            encoded: "process 1, file 3\t/db\u{1B}\nprocess 1, file 3, position\t0\nprocess 2, Umask\t0\n")
        #expect(
            before.missing(in: after).map { before.difference($0, to: after) } == [
                "process 1, file 3, position (/db?) was 7, and is 0 now"
            ])
    }

    @Test func onlyWhatTheAppMayDoIsPutBack() {
        #expect(Repair(detail: "flags", value: "46002") == .flags(0o6000))
        #expect(
            Repair(detail: "lock POSIX 100-109", value: "WRITE")
                == .lock([1].padded(to: 8) + [100].padded(to: 8) + [10].padded(to: 16)))
        for (detail, value) in [
            ("option SO_MARK", "1"), ("lock POSIX 9-1", "READ"), ("lock POSIX 0-9223372036854775807", "READ"),
            ("identity", "00 8"), ("position", "1"),
        ] {
            #expect(Repair(detail: detail, value: value) == nil)
        }
    }
}

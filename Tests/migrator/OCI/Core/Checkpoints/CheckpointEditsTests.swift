import OCICore
import Testing

@Suite struct CheckpointEditsTests {
    private static func message(_ fields: KeyValuePairs<Int, ProtobufMessage.Value>) -> ProtobufMessage.Value {
        .bytes(ProtobufMessage(fields: fields).encoded[...])
    }

    static func thread(profile: String, size: UInt64) -> ProtobufMessage {
        ProtobufMessage(fields: [
            5: message([10: message([1: .number(0), 15: .text(profile)]), 15: message([2: .number(size)])])
        ])
    }

    static func files(_ name: String, socket: String) -> [ProtobufMessage] {
        [
            ProtobufMessage(fields: [1: .number(1), 2: .number(7), 3: message([6: .text(name)])]),
            ProtobufMessage(fields: [1: .number(5), 2: .number(8), 16: message([2: .number(99), 11: .text(socket)])]),
        ]
    }

    @Test func aThreadGetsWhatThisKernelAndThisDockerGive() {
        for (key, size) in [(27, 33), (6, 32)] as [(UInt64, UInt64)] {
            var thread = Self.thread(profile: "there", size: 33)
            CheckpointEdits.adapt(
                &thread, of: "core-1.img",
                to: .init(auxiliaryVector: key.nativeBytes + UInt64(27).nativeBytes, profile: "here"))
            #expect(thread == Self.thread(profile: "here", size: size))
        }
        var memory = ProtobufMessage(fields: [
            13: .number(1), 13: .number(2), 13: .number(3), 14: .fixed([1, 2, 3, 4]),
        ])
        CheckpointEdits.adapt(
            &memory, of: "mm-1.img", to: .init(auxiliaryVector: Array(repeating: 0, count: 16), profile: nil))
        #expect(memory.encoded == [0x68, 1, 0x68, 2, 0x75, 1, 2, 3, 4])
    }

    private static func mount(_ id: UInt64, _ path: String, on parent: UInt64, flags: UInt64 = 14) -> ProtobufMessage {
        ProtobufMessage(fields: [
            1: .number(1), 2: .number(id), 4: .number(parent), 5: .number(flags),
            6: .text(path.after("/proc/").map { "/\($0)" } ?? "/"), 7: .text(path),
        ])
    }

    @Test func mountsOnFilesThatThisKernelLacksAreLeftOut() throws {
        let container = try SampleContainer.with(
            (#""mounts":["#, #""mounts":[{"destination":"/sys"},{"destination":"/sys/fs/cgroup"},"#))
        let here = ["/proc", "/proc/sys", "/proc/keys", "/sys"]
        let kept = ["/", "/data", "/system", "/sys/fs/cgroup/cpu"] + here
        let lacking = ["/proc/kcore", "/proc/sysrq-trigger", "/proc/bus", "/sys/firmware"]
        let all = (kept + lacking).enumerated().map { Self.mount(UInt64($0), $1, on: 0) }
        var mounts = all
        CheckpointEdits.adapt(mounts: &mounts, to: container, exists: here.contains)
        #expect(mounts == Array(all.prefix(kept.count)))
    }

    @Test func whatOnlyThisKernelHasBecomesReadOnly() throws {
        let container = try SampleContainer.with(
            (#"["/proc/sys"]"#, #"["/proc/bus","/proc/fs","/proc/sys","/proc/sysrq-trigger"]"#))
        let common = [Self.mount(10, "/", on: 1), Self.mount(11, "/proc", on: 10), Self.mount(12, "/proc/sys", on: 11)]
        let added = [
            Self.mount(14, "/proc/bus", on: 11, flags: 15), Self.mount(15, "/proc/sysrq-trigger", on: 11, flags: 15),
        ]
        var mounts = common + [Self.mount(13, "/proc/fs", on: 11)]
        // A standby's checkpoint is changed in place, and may be restored again.
        for _ in 1...2 {
            CheckpointEdits.adapt(mounts: &mounts, to: container) { $0 != "/proc/fs" }
            #expect(mounts == common + added)
        }
    }

    @Test func filesAndSocketsGetTheNamesThatTheyHaveNow() {
        var (files, remaps) = (
            Self.files("/old", socket: "/s.new\0"),
            [7, 9].map { ProtobufMessage(fields: [1: .number($0), 3: .number(0)]) }
        )
        CheckpointEdits.rename(
            &files, remaps: &remaps, names: ["/old": "/new"], sockets: [.init(number: 99, path: "/s")])
        #expect(files == Self.files("/new", socket: "/s\0") && remaps.map { $0.number(1) } == [9])
    }
}

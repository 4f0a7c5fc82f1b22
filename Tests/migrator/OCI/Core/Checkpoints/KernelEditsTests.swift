import OCICore
import Testing

/// The states that CRIU 4.2 doesn't restore by itself.
@Suite struct KernelEditsTests {
    private static func timer(clock: UInt64 = 1, ticks: UInt64, flags: UInt64, left: UInt64, interval: UInt64)
        -> ProtobufMessage
    {
        let timer = ProtobufMessage(fields: [
            4: .number(clock), 5: .number(ticks), 6: .number(flags), 7: .number(left), 8: .number(2 * left),
            9: .number(interval), 10: .number(2 * interval),
        ])
        return ProtobufMessage(fields: [1: .number(17), 12: .bytes(timer.encoded[...])])
    }

    private static func kept(_ file: ProtobufMessage) -> ProtobufMessage {
        var file = file
        CheckpointEdits.keepTimer(&file)
        return file
    }

    @Test func aPeriodicTimerThatIsDueGoesOn() {
        let due = Self.timer(ticks: 1, flags: 0, left: 0, interval: 5)
        #expect(Self.kept(due) == Self.timer(ticks: 1, flags: 0, left: 5, interval: 5))
    }

    @Test func otherTimersAndFilesStayAsTheyAre() {
        let others = [
            Self.timer(ticks: 0, flags: 0, left: 0, interval: 5), Self.timer(ticks: 1, flags: 0, left: 0, interval: 0),
            Self.timer(ticks: 2, flags: 0, left: 3, interval: 5),
            Self.timer(clock: 0, ticks: 0, flags: 3, left: 3, interval: 0), ProtobufMessage(fields: [1: .number(1)]),
        ]
        #expect(others.map(Self.kept) == others)
    }

    @Test func anAbsoluteTimerIsNeitherArmedNorEarly() {
        for (clock, left) in [(0, 0), (1, 0), (1, 3)] as [(UInt64, UInt64)] {
            let absolute = Self.timer(clock: clock, ticks: 0, flags: 1, left: left, interval: 5)
            #expect(Self.kept(absolute) == Self.timer(clock: clock, ticks: 0, flags: 0, left: left, interval: 5))
        }
    }

    private static func stream(next: UInt64, update: UInt64, window: UInt64) -> [UInt8] {
        let entry = ProtobufMessage(fields: [2: .number(next), 13: .number(update), 16: .number(window)])
        return CheckpointImage(magic: Array(1...8), messages: [entry]).encoded + Array("queued".utf8)
    }

    @Test func aWindowUpdateIsNeverBeyondTheWindow() {
        let last = UInt64(UInt32.max)
        for (next, update, window, clamped) in [
            (100, 800, 0, 100), (100, 800, 20, 120), (last, 700, 0, last), (100, 100, 0, nil), (5, last, 0, nil),
        ] as [(UInt64, UInt64, UInt64, UInt64?)] {
            #expect(
                CheckpointEdits.clampingWindow(ofStream: Self.stream(next: next, update: update, window: window))
                    == clamped.map { Self.stream(next: next, update: $0, window: window) })
        }
        let whole = Self.stream(next: 100, update: 800, window: 0)
        for count in 0..<14 { #expect(CheckpointEdits.clampingWindow(ofStream: Array(whole.prefix(count))) == nil) }
    }

    @Test func aPipeGetsNoOtherBitsThanItsRights() {
        #expect(PipeAccess("1000 100 \(0o14600)")?.text == "1000 100 \(0o600)")
        #expect(PipeAccess("1000 -1 384") == nil)
    }

    @Test func aNamedPipeIsOpenedAgainByItsProcess() {
        #expect(Repair.needsProcess("process 1, file 3, \(Repair.awaitedWriter)"))
        #expect(!Repair.needsProcess("process 1, file 3, flags"))
        let epoll = Fields("tfd:        5 events: 80000019 data:     7f0000000005  pos:0 ino:61af sdev:7\n")
        let event = ProcessFacts.epollEvent(ofFile: 5, epoll)
        #expect(event?.native(at: 0, as: UInt32.self) == 0x8000_0019)
        #expect(event?.suffix(8).native(at: 0, as: UInt64.self) == 0x7F00_0000_0005)
        #expect(ProcessFacts.epollEvent(ofFile: 6, epoll) == nil)
    }
}

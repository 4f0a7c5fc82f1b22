import OCICore
import Testing

@Suite struct InterruptedWaitTests {
    private static let (first, second): (UInt, UInt) = (0x7ffd_5a10_0000, 0x7ffd_5a10_0010)
    private static let (endless, anyWaker) = (UInt.max, UInt(UInt32.max))
    private static let continuation = 219

    private func wait(_ number: Int, _ arguments: [UInt], in file: String = "/lib/libc.so.6") -> InterruptedWait? {
        let values = (arguments + [0, 0, 0, 0, 0, 0]).prefix(6) + [0x7ffd_59f0_0000, 0x7f00_1c2e]
        let line = "\(number) " + values.map { "0x" + String($0, radix: 16) }.joined(separator: " ")
        return InterruptedWait(line) { MemoryArea.all(in: "7f000000-7f100000 r-xp 00028000 fe:00 1234 \(file)") }
    }

    @Test(arguments: [7, continuation])
    func aPollIsRepeatedWithTheTimeThatIsLeft(number: Int) throws {
        let endless = try #require(wait(number, [Self.first, 2, Self.endless, 5]))
        #expect(endless.call == .poll && endless.arguments == [Self.first, 2, Self.endless, 5])
        #expect(endless.limit == nil)
        let limited = try #require(wait(number, [Self.first, 2, 1_000]))
        #expect(limited.call == .poll && limited.arguments.starts(with: [Self.first, 2]))
        #expect(limited.limit == .ofPoll)
        #expect(wait(number, [0, 0, 1_000])?.limit == .ofPoll)
    }

    @Test(arguments: [false, true])
    func aSleepGoesOnFromItsRest(isContinued: Bool) throws {
        let plain = try #require(wait(isContinued ? Self.continuation : 35, [Self.first, Self.second]))
        #expect(plain.call == .sleep && plain.arguments == [Self.second, Self.second, 0, 0])
        let byClock = try #require(wait(isContinued ? Self.continuation : 230, [1, 0, Self.first, Self.second]))
        #expect(byClock.call == .sleepByClock && byClock.arguments == [1, 0, Self.second, Self.second])
        #expect([plain, byClock].allSatisfy { $0.limit == .ofSleep(rest: Self.second) })
    }

    @Test(
        arguments: [
            (35, [first, 0]), (230, [0, 0, first, 0]), (continuation, [first, 0]), (continuation, [1, 0, first, 0]),
        ] as [(Int, [UInt])])
    func aSleepWithoutARestBecomesAPoll(number: Int, arguments: [UInt]) throws {
        let found = try #require(wait(number, arguments))
        #expect(found.call == .poll && found.arguments == [0, 0, 0, 0])
        #expect(found.limit == .ofSleepWithoutRest(request: Self.first))
    }

    @Test(arguments: [202, continuation])
    func aFutexIsRepeatedOnlyIfItWaitsUntilAPointInTime(number: Int) throws {
        let found = try #require(wait(number, [Self.first, 393, 0, Self.second, 0, Self.anyWaker], in: "/app"))
        #expect(found.call == .futex && found.arguments == [Self.first, 393, 0, Self.second] && found.limit == nil)
        for operation: UInt in [0, 128] { #expect(wait(number, [Self.first, operation, 0, Self.second]) == nil) }
    }

    @Test func aCallThatMayBeAPollOrAFutexIsLeftAlone() throws {
        #expect(wait(Self.continuation, [Self.first, 9, 1_000, Self.second, 0, 1]) == nil)
        // After its first repetition it is clear.
        let repeated = try #require(wait(7, [Self.first, 9, 1_000, Self.second, 0, 1]))
        #expect(wait(Self.continuation, repeated.arguments)?.call == .poll)
    }

    @Test func argumentsChangeOnlyInTheCLibrary() {
        #expect(wait(7, [Self.first, 2, 1_000], in: "/lib/ld-musl-x86_64.so.1") != nil)
        #expect(wait(7, [Self.first, 2, 1_000], in: "/lib/libcurl.so.4") == nil)
        #expect(wait(35, [Self.first, 0], in: "/app") == nil)
        #expect(wait(35, [Self.first, Self.second], in: "/app") == nil)
        #expect(wait(35, [Self.first, Self.first], in: "/app") != nil)
        #expect(wait(7, [Self.first, 2, Self.endless], in: "/app") != nil)
    }

    @Test func otherThreadsAreLeftAlone() {
        #expect(wait(230, [1, 1, Self.first, 0]) == nil)
        #expect(wait(202, [Self.first, 393, 0, 0, 0, Self.anyWaker]) == nil)
        // As a poll this sleep would never end.
        #expect(wait(Self.continuation, [0, 0, 0x9000_0000]) == nil)
        #expect(wait(232, [3, Self.first, 8, 1_000]) == nil)
        for line in ["-1 0x7ffd59f0 0x7f001c2e", "running", ""] { #expect(InterruptedWait(line) { [] } == nil) }
    }

    @Test(
        arguments: [
            (98, [first, 128, 0, second], 0), (98, [first, 128, 0, 0], nil), (98, [first, 393, 0, second], nil),
            (101, [first, 0], -4), (101, [first, second], -4), (101, [first, first], nil),
            (115, [0, 0, first, 0], -4), (115, [0, 0, first, first], nil), (115, [1, 1, first, 0], nil),
            (73, [first, 2, second, 0], nil),
        ] as [(Int, [UInt], Int?)])
    func onARMNoTimeLimitBeginsAnew(number: Int, arguments: [UInt], result: Int?) {
        #expect(RestartedWait.result(ofCall: number, arguments: arguments + [0, 0, 0, 0]) == result)
    }

    @Test func onlyTimersThatWakeAThreadAreRead() {
        let list = """
            now at 1000 nsecs
             #0: <00000000418246a5>, hrtimer_wakeup, S:01
             # expires at 900-950 nsecs [in -100 to -50 nsecs]
             #1: <00000000c8f1257c>, tick_nohz_handler, S:01
             # expires at 2000-2000 nsecs [in 1000 to 1000 nsecs]
             #2: <00000000d86c4574>, hrtimer_wakeup, S:01
             # expires at 60000001000-60300001002 nsecs [in 60000000000 to 60300000002 nsecs]
            """
        let found = WakeUpTimer.all(in: list).map { [$0.end, $0.timeLeft, $0.slack] }
        #expect(found == [[900, -100, 50], [60_000_001_000, 60_000_000_000, 300_000_002]])
    }
}

import Contracts
import Glibc
import Machine
import Testing

@Suite struct SiteClockTests {
    /// 2026-03-29 01:00 and 2026-10-25 01:00 UTC, as minutes: summer time in Berlin.
    private static let (spring, autumn): (Int64, Int64) = (29_579_100, 29_881_500)
    private let berlin = SiteClock(
        name: "Europe/Berlin",
        changes: [.init(from: 0, offset: 60), .init(from: spring, offset: 120), .init(from: autumn, offset: 60)])

    @Test func datesAreThoseOfTheCLibrary() {
        var random = SplitMix64(seed: 54)
        for _ in 0..<20_000 {
            let minute = Int64.random(in: 0..<130 * 366 * 1_440, using: &random)
            var (seconds, parts) = (time_t(minute * 60), tm())
            gmtime_r(&seconds, &parts)
            let ours = LocalMinute(minute)
            let theirs = [
                parts.tm_year + 1_900, parts.tm_mon + 1, parts.tm_mday, parts.tm_wday,
                parts.tm_hour * 60 + parts.tm_min,
            ]
            #expect([ours.year, ours.month, ours.day, ours.weekday, ours.minutes] == theirs.map(Int64.init))
        }
    }

    @Test(arguments: [
        ("0 3 * * *", "2026-03-29 03:00"), ("*/20 9-17 * * mon-fri", "2026-03-30 09:00"),
        ("@monthly", "2026-04-01 00:00"),
        ("5 4 13 * 7", "2026-03-29 04:05"), ("0 0 29 FEB *", "2028-02-29 00:00"),
        ("10/25,7 * * * *", "2026-03-29 01:07"),
    ]) func theNextTime(_ text: String, _ wanted: String) throws {
        let next = try #require(CronSchedule(text)?.first(after: Self.spring, through: Self.spring * 2))
        #expect("\(LocalMinute(next))" == wanted)
    }

    @Test(arguments: [
        "", "* * * *", "60 * * * *", "* * 0 * *", "5-1 * * * *", "*/0 * * * *", "1,,2 * * * *", "* * * * sunday",
        "-1 * * * *", "@reboot",
    ])
    func nonsenseIsNoSchedule(_ text: String) { #expect(CronSchedule(text) == nil) }

    /// 02:30 is left out in spring, and comes twice in autumn.
    @Test(arguments: [spring, autumn]) func eachJobRunsAsOftenOnTheDayOfAChange(_ change: Int64) throws {
        for (text, count) in [("30 2 * * *", 1), ("0 3 * * *", 1), ("30 * * * *", 12)] {
            let schedule = try #require(CronSchedule(text))
            #expect(
                (change - 360..<change + 360).count { schedule.isDue(after: $0, through: $0 + 1, berlin) } == count,
                "\(text)")
        }
    }
}

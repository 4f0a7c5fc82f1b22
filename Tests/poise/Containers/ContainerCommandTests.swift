import Contracts
import Testing

@testable import poise

struct ContainerCommandTests {
    @Test(
        arguments: [
            ("90s", 10_000 - 90), ("1h30m", 10_000 - 5_400), ("1.5m", 10_000 - 90), ("99999999999999h", 0),
            ("1700000000", 1_700_000_000),
            ("1970-01-02", 86_400), ("1970-01-02T01:01", 90_060), ("1970-01-02T01:00:00+01:00", 86_400),
            ("1970-01-02T01+01:00", 86_400),
        ] as [(String, Int64)])
    func timesAreReadAsDockerDoes(_ text: String, _ seconds: Int64) {
        #expect(Moment(text, now: 10_000_000_000_000)?.nanoseconds == seconds * 1_000_000_000)
    }

    @Test(arguments: ["", "yesterday", "5x", "-5m", "m", "2026-13-01", "1.2.3"])
    func otherTextsAreNoTimes(_ text: String) { #expect(Moment(text, now: 0) == nil) }

    @Test func longLineGetsOnePrefix() throws {
        var printer = LogPrinter(width: 3, showsTimes: true, isJSON: false)
        let frames = [
            OutputFrame(.source, text: "db pi1"), OutputFrame(.output, text: "T1 a"),
            OutputFrame(.source, text: "db pi1"),
            OutputFrame(.output, text: "T1 b"), OutputFrame(.source, text: "web pi1"),
            OutputFrame(.errorOutput, text: "T2 c\n"),
        ]
        #expect(try frames.flatMap { try printer.bytes(of: $0) } == Array("db   | T1 ab\nweb  | T2 c\n".utf8))
    }
}

import Contracts
import Testing

@testable import poise

@Suite struct TransferProgressTests {
    @Test func aLineHasBytesRateAndTimeLeft() {
        func text(_ done: Int64, _ total: Int64, _ rate: Int64?) -> String {
            ProgressLine.text(done: done * 1_000_000, total: total * 1_000_000, bytesPerSecond: rate)
        }
        #expect(text(120, 1_000, 11_000_000) == "120 MB of 1000 MB, 11 MB/s, 80 s left")
        #expect(text(120, 1_000, 0) == "120 MB of 1000 MB, 0 kB/s")
        #expect(text(120, 100, 500_000) == "120 MB of 120 MB, 500 kB/s")
        #expect(text(120, 0, nil) == "120 MB")
    }

    @Test func transfersAddUpWhateverTheirFigures() {
        let one = TransferStatus(
            app: "a", kind: .move, doneBytes: 10_000_000, totalBytes: 50_000_000, bytesPerSecond: 1_000_000)
        #expect(ProgressLine.text(of: [one, one]) == "20 MB of 100 MB, 2000 kB/s, 40 s left")
        let absurd = TransferStatus(app: "b", kind: .move, doneBytes: .min, totalBytes: .max, bytesPerSecond: 1)
        #expect(ProgressLine.text(of: [absurd, absurd]).hasSuffix("days left"))
    }

    @Test func theRateIsTheRecentOne() {
        var rate = TransferRate()
        for second in Int64(0)...60 { rate.record(second * 1_000, at: second * 1_000) }
        #expect(rate.bytesPerSecond(at: 60_000) == 1_000)
        for second in Int64(1)...20 { rate.record(60_000 + second * 100, at: 60_000 + second * 1_000) }
        #expect(rate.bytesPerSecond(at: 80_000) == 100)
        #expect(rate.bytesPerSecond(at: 95_000) == 50)
        rate.record(0, at: 96_000)
        #expect(rate.bytesPerSecond(at: 96_500) == nil)
    }
}

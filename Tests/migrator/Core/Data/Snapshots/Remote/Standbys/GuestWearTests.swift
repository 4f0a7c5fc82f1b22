import Testing

@testable import MigratorCore

@Suite struct GuestWearTests {
    /// Two apps write as much as they may for three days, and a third one writes 1 kB a second.
    @Test func heavyWritersShareTheBudgetAndASmallOneIsNeverRefused() {
        var wear = GuestWear()
        var written = ["a": 0, "b": 0, "small": 0]
        for minute in Int64(0)..<3 * 1_440 {
            for (app, bytes) in [("a", 100_000_000), ("b", 300_000_000), ("small", 60_000)] {
                guard wear.allows(app, at: minute * 60_000) else { continue }
                wear.add(bytes, of: app, at: minute * 60_000)
                written[app, default: 0] += bytes
            }
        }
        #expect(written["small"] == 3 * 1_440 * 60_000)
        for app in ["a", "b"] { #expect((30_000_000_000..<33_000_000_000).contains(written[app, default: 0])) }
    }

    @Test func guestsStopGrowingAndGiveWayBeforeLabelledStandbys() {
        let guest = KeptCopy(kind: .guest, name: "z", place: "/")
        let labelled = KeptCopy(kind: .standby, name: "a", place: "/")
        for free in stride(from: Int64(0), to: 8 << 30, by: 16 << 20) {
            let space = DiskSpace(size: 32 << 30, free: free)
            let next = DiskSpace.nextToGiveWay(of: [guest: space, labelled: space])
            #expect(space.roomForCopies > 0 || next == guest)
            #expect(space.roomForGuests <= 0 || free > space.size / 10 && next == nil)
        }
    }
}

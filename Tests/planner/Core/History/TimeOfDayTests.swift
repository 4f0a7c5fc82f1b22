import Contracts
import Testing

@testable import PlannerCore

@Suite struct TimeOfDayTests {
    private let nodes = TestChain(nodes: 3).keys.map(\.nodeID)
    private let start: Int64 = 1_800_000_000_000

    @Test func afterAnOutageItFollowsTheClocksWhileBlockTimeCatchesUp() {
        var clock = TimeOfDay()
        var (block, wall) = (start, start)
        #expect(clock.advance(to: block, elapsed: block, reports: nodes.map { ($0, wall) }) == nil)
        (block, wall) = (block + 1_100, wall + 601_100)
        #expect(clock.advance(to: block, elapsed: 1_100, reports: nodes.map { ($0, wall) }) == 600_000)
        for _ in 0..<50 {
            (block, wall) = (block + 66_000, wall + 60_000)
            // Each report has waited for its block.
            #expect(clock.advance(to: block, elapsed: 66_000, reports: nodes.map { ($0, wall - 50_000) }) == nil)
            #expect(clock.now == wall)
        }
    }

    @Test(arguments: [Int64.max, 0, -5]) func oneWrongClockChangesNothing(wrong: Int64) {
        var clock = TimeOfDay()
        for step in Int64(0)..<3 {
            let time = start + step * 1_000
            let reports = zip(nodes, [time, time, step == 0 ? time : wrong]).map { ($0, $1) }
            #expect(clock.advance(to: time, elapsed: 1_000, reports: reports) == nil && clock.now == time)
        }
    }
}

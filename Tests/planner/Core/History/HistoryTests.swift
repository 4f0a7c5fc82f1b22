import Contracts
import Testing

@testable import PlannerCore

/// The load of the last year, and what has happened, from the blocks alone.
@Suite struct HistoryTests {
    @Test func aFigureIsAveragedInEachStep() throws {
        var (chain, history) = (try TestChain.reporting(nodes: 1), History())
        // Ten seconds with 10 %, and ten with 30 %.
        for load in [100_000, 100_000, 300_000, 300_000] {
            chain.base[0] = load
            try chain.grow(reports: chain.reports(), after: 5_000)
            history.add(chain.certify(try #require(chain.last)))
        }
        let hour = try #require(history.values(.hour)["cpu/pi1"])
        #expect(hour.count == 360 && hour.compactMap { $0 }.reduce(0, +) >= 400)
        #expect(history.values(.year)["cpu/pi1"]?.last == 200)
        #expect(try History(encoded: history.encoded).values(.hour) == history.values(.hour))
        // A block that was added before changes nothing.
        let before = history.encoded
        history.add(chain.certify(try #require(chain.last)))
        #expect(history.encoded == before)
    }

    @Test func oldValuesLeaveTheRing() throws {
        var (chain, history) = (try TestChain.reporting(nodes: 1), History())
        chain.base[0] = 500_000
        try chain.grow(reports: chain.reports())
        history.add(chain.certify(try #require(chain.last)))
        // Blocks without reports go on for an hour and a half.
        for _ in 0..<1_200 {
            try chain.grow(after: 5_000)
            history.add(chain.certify(try #require(chain.last)))
        }
        #expect(history.values(.hour)["cpu/pi1"]?.allSatisfy { $0 == nil } == true)
        #expect(history.values(.day)["cpu/pi1"]?.compactMap { $0 } == [500])
    }

    @Test func movesAndLossesAreNoted() throws {
        var (chain, history) = (try TestChain.reporting(nodes: 2), History())
        func add() throws { history.add(chain.certify(try #require(chain.last))) }
        try add()
        try chain.grow([.submit([SubmittedApp(specification: .test("web"), preferredNode: chain.id(0))])])
        try add()
        try chain.grow()
        let app = try #require(chain.state.apps["web"])
        try chain.grow([.receipt(Receipt(app: "web", incarnation: app.incarnation, outcome: .running))])
        try add()
        try chain.grow([.other(chain.order(.move(app: "web", to: chain.id(1))))])
        let move = try #require(chain.state.apps["web"]?.move)
        let receipt = Receipt(
            app: "web", incarnation: move.incarnation, outcome: .running,
            transfer: TransferMeasurement(bytes: 1, milliseconds: 1), pause: 850)
        try chain.grow([.receipt(receipt)], by: 1)
        try add()
        try chain.pass(20_000, silent: [0]) { history.add($0.certify($0.last!)) }
        try chain.grow(reports: chain.reports())
        try add()
        #expect(
            history.events.map(\.text) == [
                "ordered: submit web", "web has started on pi1",
                "web has moved from pi1 to pi2, and stood still for 0.8 s", "pi1 is silent", "pi1 is back",
            ])
    }

    @Test func blocksBeforeAndAfterAnOutageKeepTheirTimeOfDay() throws {
        var (chain, history) = (try TestChain.reporting(nodes: 1), History())
        var times: [(block: Int64, day: Int64)] = []
        for (app, outage) in [("before", Int64(0)), ("after", 3_600_000)] {
            chain.clocks[0] = chain.state.time + outage
            try chain.grow([.submit([SubmittedApp(specification: .test(app))])], reports: chain.reports())
            history.add(chain.certify(try #require(chain.last)))
            times.append((chain.state.time, try #require(history.events.last).time))
        }
        #expect(times[1].day - times[0].day > 3_500_000)
        let stored = try History(encoded: history.encoded)
        for time in times { #expect(stored.timeOfDay(at: time.block) == time.day) }
    }

    @Test func theSilenceOfADeviceStandsBeforeTheFailoverOfItsApp() throws {
        var (chain, places) = (TestChain(nodes: 2), Places())
        let report = try Report(encoded: chain.report(by: 0).payload.bytes)
        let running = Transaction.receipt(Receipt(app: "web", incarnation: 1, outcome: .running))
        _ = places.heard(report, of: chain.id(0), at: nil)
        _ = places.changes(by: running, of: chain.id(0))
        places.call(chain.id(0), at: 0)
        let told = places.changes(by: running, of: chain.id(1))
        #expect(told.map(\.subject) == ["pi1", "web"] && told.first?.text == "pi1 is silent")
        #expect(places.silent(at: 60_000).isEmpty)
    }

    @Test func anOrderStandsInTheHistoryOfEachOfItsApps() {
        var (chain, places) = (TestChain(nodes: 1), Places())
        let changes = places.changes(by: chain.order(.run(.stop, apps: ["db", "web"])), of: chain.id(0))
        #expect(changes.map { "\($0.subject): \($0.text)" } == ["db: ordered: stop db", "web: ordered: stop web"])
    }

    /// It is copied again and again.
    @Test func onlyANewPlaceOfACopyIsNoted() {
        var places = Places()
        let copied = Transaction.receipt(Receipt(app: "web", incarnation: 1, outcome: .copied))
        let (first, second) = (TestChain(nodes: 2).id(0), TestChain(nodes: 2).id(1))
        let changes = [first, first, second, first].map { places.changes(by: copied, of: $0).map(\.text) }
        #expect(changes == [["web has a standby on \(first.short)"], [], ["web has a standby on \(second.short)"], []])
    }
}

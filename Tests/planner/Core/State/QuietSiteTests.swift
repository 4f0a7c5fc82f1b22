import Contracts
import Testing

@testable import PlannerCore

extension TestChain {
    /// A quiet site whose nodes have all reported.
    static func quiet(nodes: Int, voters: Int? = nil) throws -> TestChain {
        var chain = TestChain(nodes: nodes, parameters: SiteParameters(quietInterval: 60_000, voters: voters))
        for index in 0..<nodes { chain.runs[index] = DeviceRun(id: 1) }
        try chain.grow(reports: chain.reports())
        return chain
    }

    mutating func call(_ node: Int, _ cause: Call.Cause = .silence, reports: [SignedMessage] = []) throws {
        let caller = keys.indices.first { $0 != node && state.nodes[id($0)]?.absent == false } ?? 0
        try grow([.other(.call(Call(node: id(node), cause: cause)))], by: caller, reports: reports, after: 3_000)
    }

    /// Calls a node that doesn't answer.
    mutating func callInVain(_ node: Int) throws {
        try call(node)
        try grow(after: 2_501)
    }
}

struct QuietSiteTests {
    @Test func nobodyIsAbsentWithoutACall() throws {
        var chain = try TestChain.quiet(nodes: 3)
        try chain.run("web", on: 1)
        try chain.grow(reports: chain.reports())
        for _ in 0..<2 {
            #expect(chain.state.isAtRest && !chain.state.hasDecision(at: chain.state.time + 60_000))
            try chain.grow(after: 60_000)
        }
        #expect(chain.state.problems.isEmpty && chain.state.apps["web"]?.phase == .running)
    }

    @Test func aCalledNodeHasHalfTheTimeToAbsenceForItsAnswer() throws {
        var chain = try TestChain.quiet(nodes: 3)
        try chain.call(2)
        #expect(!chain.state.isAtRest && chain.state.timeUntilAbsence == 2_501)
        #expect(chain.state.quietSite(for: chain.id(2), Plan())?.reportInterval == 0)
        var answered = chain
        try answered.grow(reports: [answered.report(by: 2)], after: 2_501)
        #expect(answered.state.isAtRest && answered.state.problems.isEmpty)
        #expect(throws: Refusal.self, "no long step while a node is called") { try chain.grow(after: 60_000) }
        try chain.grow(after: 2_501)
        #expect(chain.state.nodes[chain.id(2)]?.absent == true && chain.state.isAtRest)
    }

    /// The lease rests on this.
    @Test func noCallMakesANodeAbsentSoonAfterItsReport() throws {
        var chain = try TestChain.quiet(nodes: 3)
        try chain.call(2, reports: [chain.report(by: 2)])
        try chain.grow(after: 2_500)
        try chain.grow(after: 2_500)
        #expect(chain.state.nodes[chain.id(2)]?.absent == false)
        try chain.grow(after: 1)
        #expect(chain.state.nodes[chain.id(2)]?.absent == true, "a report beside the call is no answer")
    }

    @Test func theChainCallsANodeWhoseNeighboursDoNot() throws {
        var chain = try TestChain.quiet(nodes: 3)
        for _ in 0..<4 { try chain.grow(reports: chain.reports(silent: [2]), after: 60_000) }
        #expect(chain.state.awaitedNodes == [chain.id(2)])
    }

    @Test func aNodeThatStoppedWithItsCallerIsWaitedFor() throws {
        for (cause, waits) in [(Call.Cause.silence, false), (.silenceSinceStart, true)] {
            var chain = try TestChain.quiet(nodes: 3)
            try chain.call(2, cause)
            try chain.grow(after: 2_501)
            #expect((chain.state.reasonToWait(for: chain.id(2)) != nil) == waits)
        }
    }

    @Test func aFrozenAppKeepsItsNodeReporting() throws {
        var chain = try TestChain.quiet(nodes: 3)
        try chain.run("web", on: 1)
        #expect(chain.state.awaitedNodes == [chain.id(1)], "no report has the app yet")
        try chain.grow(reports: chain.reports())
        #expect(chain.state.awaitedNodes.isEmpty)
        var frozen = AppSpecification.test("valve")
        frozen.isolated = .freeze
        try chain.grow([.submit([SubmittedApp(specification: frozen, preferredNode: chain.id(2))])])
        try chain.grow()
        let incarnation = try #require(chain.state.apps["valve"]?.incarnation)
        try chain.grow([.receipt(Receipt(app: "valve", incarnation: incarnation, outcome: .running))], by: 2)
        try chain.grow(reports: chain.reports())
        #expect(chain.state.awaitedNodes == [chain.id(2)])
    }

    @Test func aLoadThatLastsLeadsToAPlanWithoutMoreReports() throws {
        var chain = try TestChain.quiet(nodes: 2)
        for name in ["a", "b"] { try chain.run(name, on: 0) }
        try chain.grow(reports: chain.reports(demand: ["a": 10, "b": 10]))
        try chain.grow(after: 60_000)
        let busy = chain.report(by: 0, apps: ["a": 250, "b": 250])
        let report = try Report(encoded: busy.payload.bytes)
        #expect(chain.state.news(in: report, sequence: busy.sequence, of: chain.id(0)) == .load)
        try chain.grow(reports: [busy])
        #expect(chain.state.nextPlan?.isEmpty == true, "one report is no reason for a move")
        #expect(chain.state.hasDecision(at: chain.state.time + 30_000))
    }

    /// The block with the call is committed at 10 s. The second report is from before the silence.
    @Test(arguments: [(10_100, 13_000, true), (7_500, 13_000, false), (10_100, 60_000, false)])
    func anAnswerMayWaitOneIdleIntervalForItsBlock(arrivedAt: Int64, builtAt: Int64, isIncluded: Bool) throws {
        var chain = try TestChain.quiet(nodes: 3)
        try chain.call(2)
        let message = chain.report(by: 2)
        var pool = TransactionPool()
        pool.add(try Report(encoded: message.payload.bytes), in: message, at: arrivedAt)
        let reports = pool.newestReports(after: chain.state, committedAt: 10_000, at: builtAt)
        #expect(reports == (isIncluded ? [message] : []))
    }

    @Test func aSmallChangeIsShownAndBringsNoBlock() throws {
        var chain = try TestChain.quiet(nodes: 2)
        try chain.run("web", on: 0)
        try chain.grow(reports: chain.reports())
        let message = chain.report(by: 0, apps: ["web": 150])
        let report = try Report(encoded: message.payload.bytes)
        #expect(chain.state.news(in: report, sequence: message.sequence, of: chain.id(0)) == nil)
        var pool = TransactionPool()
        pool.add(report, in: message, at: 0)
        let shown = chain.state.shown(at: chain.state.time + 10_000, with: pool.reports)
        #expect(shown.appStatuses.map(\.cpuMillicores) == [150])
    }

    @Test func theTimeOfDayIsNotAsOldAsTheReports() throws {
        var chain = try TestChain.quiet(nodes: 3)
        for index in 0..<3 { chain.clocks[index] = chain.state.time + 5_000 }
        try chain.grow(reports: chain.reports(), after: 60_000)
        #expect(chain.state.wallTime == chain.state.time)
    }
}

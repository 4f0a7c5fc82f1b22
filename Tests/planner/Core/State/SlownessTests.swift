import Contracts
import Testing

@testable import PlannerCore

struct SlownessTests {
    private func site(nodes: Int) throws -> TestChain {
        var chain = try TestChain.quiet(nodes: nodes)
        try chain.grow(reports: chain.reports())
        return chain
    }

    @Test func aNodeThatWasHeardAgainHasThirtySecondsWhateverFollows() throws {
        var chain = try site(nodes: 3)
        try chain.call(2)
        let seenAt = try #require(chain.state.nodes[chain.id(2)]?.seenAt)
        try chain.grow([.other(.call(Call(node: chain.id(2), cause: .delay)))])
        #expect(chain.state.problems.map(\.text) == ["pi3 is slow: its network delays packets"])
        while chain.state.nodes[chain.id(2)]?.absent == false, chain.state.time - seenAt < 60_000 {
            try chain.call(2, .delay)
        }
        #expect((30_001...33_000).contains(chain.state.time - seenAt))
    }

    @Test func aNodeThatDiesWhileItsDiskStallsIsAbsentAsSoonAsAnother() throws {
        var chain = try site(nodes: 3)
        chain.slowness[2] = Slowness(causes: [.disk, .docker])
        try chain.grow(reports: chain.reports())
        #expect(chain.state.problems.map(\.text) == ["pi3 is slow: its disk stalls"])
        try chain.callInVain(2)
        #expect(chain.state.problems.compactMap(\.kind) == [.quorum, .silent])
    }

    @Test func aRepeatedSampleDoesNotShowThatAnAppIsGone() throws {
        var chain = try site(nodes: 3)
        try chain.run("web", on: 1)
        chain.slowness[1] = Slowness(causes: [.docker])
        for _ in 0..<40 { try chain.grow(reports: (0..<3).map { chain.report(by: $0) }, after: 3_000) }
        chain.slowness[1] = nil
        try chain.grow(reports: [chain.report(by: 1)])
        #expect(chain.state.apps["web"]?.phase == .running && chain.state.apps["web"]?.incarnation == 1)
    }

    @Test func anAppThatItsNodeDoesNotReportIsNotCalledRunning() throws {
        var chain = try site(nodes: 3)
        try chain.run("web", on: 1)
        chain.slowness[1] = Slowness(causes: [.docker])
        var states: [String?] = []
        for _ in 0..<5 {
            try chain.grow(reports: (0..<3).map { chain.report(by: $0) }, after: 3_000)
            states.append(try chain.webStatus.state)
        }
        #expect(states == ["running", "running", "running", "missing", "missing"])
        #expect(try chain.webStatus.reason == "pi2 reports no running container of it")
        try chain.grow(reports: chain.reports())
        #expect(try chain.webStatus.state == "running" && chain.webStatus.reason == "")
    }

    @Test(arguments: [true, false]) func anAppIsMissingAtOnceWhenItsNodeHasRebooted(wasMeasured: Bool) throws {
        var chain = try site(nodes: 3)
        try chain.run("web", on: 1)
        if wasMeasured { try chain.grow(reports: chain.reports()) }
        for node in [0, 2] { try chain.grow([.other(chain.order(.drain(chain.id(node))))]) }
        try chain.callInVain(1)
        #expect(try chain.webStatus.state == "pending")
        chain.runs[1] = DeviceRun(id: 2)
        try chain.grow(reports: [chain.report(by: 1)])
        try chain.grow()
        #expect(try chain.webStatus.state == "missing")
    }

    @Test(arguments: [Slowness.Cause.disk, .memory, .docker, .network])
    func aSlowNodeGetsNoApps(cause: Slowness.Cause) throws {
        var chain = try site(nodes: 2)
        chain.base[0] = 500_000
        chain.slowness[1] = Slowness(causes: [cause])
        try chain.grow(reports: chain.reports())
        try chain.grow([.submit([SubmittedApp(specification: AppSpecification(name: "web", image: "web"))])])
        try chain.grow()
        #expect(chain.state.apps["web"]?.node == chain.id(cause == .memory ? 1 : 0))
    }
}

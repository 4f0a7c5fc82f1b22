import Contracts
import Identity
import Testing

@testable import PlannerCore

/// However a device stops being a member, no app starts without the data that it had.
@Suite struct LostDataTests {
    enum Removal: CaseIterable { case dismissal, replacement, recovery, doubleVote }

    private let volume = DataName(kind: .volume, name: "db")

    /// The app has run on the first node, which is silent now.
    private func site(_ app: AppSpecification) throws -> TestChain {
        var chain = try TestChain.withData()
        try chain.up(app, on: 0)
        try chain.settle(blocks: 4)
        try chain.settle(silent: [0], blocks: 20)
        return chain
    }

    private func state(of chain: TestChain, after removal: Removal) throws -> SiteState {
        var state = chain.state
        switch removal {
        case .dismissal: Order.Action.dismiss(chain.id(0)).rule.apply(&state)
        case .replacement: Order.Action.replace(chain.id(0)).rule.apply(&state)
        case .doubleVote: state.removeMember(chain.id(0), .deviceVotedTwice, at: state.time)
        case .recovery:
            var genesis = chain.genesis
            genesis.predecessor = state.predecessor
            genesis.members.removeAll { $0.id == chain.id(0) }
            let signature = SigningKey.testOperator.sign(genesis.signedBytes)
            state = try state.recovered(by: try #require(Recovery(genesis: genesis, signature: signature)))
        }
        return state
    }

    @Test(arguments: Removal.allCases, ["db", "/data/db", "/srv/db"])
    func anAppWaitsForItsData(_ removal: Removal, _ mount: String) throws {
        let state = try state(of: try site(.with("web", mount)), after: removal)
        guard case .blocked(let reason) = state.home(of: try #require(state.apps["web"])) else {
            Issue.record("the app may start")
            return
        }
        #expect(reason.contains("`poise volumes start-empty web`"))
    }

    @Test(arguments: [Removal.dismissal, .recovery]) func formatFiveGivesTheDataUp(_ removal: Removal) throws {
        var chain = try site(.with("web", "db"))
        chain.state.format = 5
        #expect(try state(of: chain, after: removal).dataStatuses.isEmpty)
    }

    @Test func aRemovedAppWaitsWhenItComesBack() throws {
        var chain = try site(.with("web", "db"))
        try chain.grow([.other(chain.order(.remove(app: "web")))], by: 1)
        try chain.grow([.other(chain.order(.dismiss(chain.id(0))))], by: 1)
        try chain.grow([.other(chain.order(.submit([SubmittedApp(specification: .with("web", "db"))])))], by: 1)
        try chain.settle(silent: [0])
        #expect(try chain.place("web") == nil && chain.data("db").isLost)
        try chain.grow(
            [.other(chain.order(.data(.startAnew(apps: ["web"], without: [volume], on: chain.id(0)))))], by: 1)
        try chain.settle(silent: [0])
        #expect(chain.place("web") != nil)
    }

    @Test func aFreshAppStartsAndHasLostNothing() throws {
        var app = AppSpecification.with("web", "db")
        app.recovery = .fresh
        var chain = try TestChain.withData()
        try chain.up(app, on: 0)
        try chain.settle(blocks: 4)
        try chain.grow([.other(chain.order(.dismiss(chain.id(0))))], by: 1)
        try chain.settle(silent: [0], blocks: 25)
        #expect(chain.place("web") != nil && chain.state.lostWrites.isEmpty)
    }

    @Test func aCheckRefusesAsTheOrderWould() throws {
        func server(_ name: String) -> AppSpecification {
            var app = AppSpecification.test(name)
            app.ports = [PortMapping(published: 80, target: 80)]
            return app
        }
        var chain = try TestChain.withData()
        try chain.up(server("old"))
        let new = [Submission(specification: server("new"))]
        let problem = #expect(throws: Problem.self) { try chain.state.check(new, afterRemovalOf: []) }
        #expect(problem?.code == "port-taken")
        try chain.state.check(new, afterRemovalOf: ["old"])
    }
}

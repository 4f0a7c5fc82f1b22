import Contracts
import Testing

@testable import PlannerCore

/// Moves that the operator orders, one app at a time or all of a node.
@Suite struct MoveOrderTests {
    /// Three nodes with `counter` on the first.
    private func chain(strategy: String = "balance", margin: Int64 = 69_000) throws -> TestChain {
        var chain = TestChain(
            nodes: 3, parameters: SiteParameters(strategy: strategy, absentAfter: 15_000, margin: margin))
        try chain.grow(reports: chain.reports())
        try chain.run("counter", on: 0)
        try chain.grow(reports: chain.reports())
        return chain
    }

    private func refusal(_ action: Order.Action, _ chain: TestChain) -> String? {
        do throws(Refusal) {
            try chain.state.check(Order(genesis: chain.genesis.hash, sequence: 1 << 40, action: action))
            return nil
        } catch {
            return "\(error)"
        }
    }

    /// Ends the running move of an app.
    private func end(_ app: String, _ outcome: Receipt.Outcome, _ chain: inout TestChain) throws {
        let move = try #require(chain.state.apps[app]?.move)
        let target = try #require(chain.keys.firstIndex { $0.nodeID == move.to })
        let receipt = Receipt(app: app, incarnation: move.incarnation, outcome: outcome, reason: "no room")
        try chain.grow([.receipt(receipt)], by: target, reports: chain.reports())
    }

    @Test func anAppMovesToTheNamedNode() throws {
        var chain = try chain()
        try chain.grow([.other(chain.order(.move(app: "counter", to: chain.id(2))))])
        let order = try #require(chain.state.placement(for: chain.id(0)).apps.first?.move)
        #expect(order.to == chain.id(2) && order.cause == .byHand)
        try end("counter", .running, &chain)
        #expect(chain.state.apps["counter"]?.node == chain.id(2))
        #expect(chain.state.explanation(of: "counter")?.reason == "moved from pi1 by hand")
    }

    @Test func aMovingAppIsExplainedByItsCurrentMove() throws {
        var chain = try chain()
        try chain.grow([.other(chain.order(.move(app: "counter", to: chain.id(2))))])
        try end("counter", .running, &chain)
        try chain.grow([.other(chain.order(.move(app: "counter", to: chain.id(1))))])
        let explanation = try #require(chain.state.explanation(of: "counter"))
        #expect(explanation.reason.isEmpty)
        #expect(explanation.rule == "it is moving to pi2 (cause: by-hand)")
        #expect(explanation.candidates[1].refusal == "the app is moving there")
    }

    /// In format 2, which has no groups. Both are stopped for it. The one behind the VPN can't go alone, and needs what it needs on the other node as well.
    @Test func anAppMovesAfterTheOneWhoseNetworkItUses() throws {
        var chain = try TestChain.reporting(nodes: 3, format: 2)
        var (vpn, browser) = (AppSpecification.test("vpn"), AppSpecification.test("browser"))
        (vpn.move, browser.move, browser.networkOwner) = (.cold, .cold, "vpn")
        browser.dependencies = [AppDependency(app: "vpn", condition: .sameNode)]
        browser.constraints = [PlacementConstraint(.hostname, isEqual: false, "pi2")]
        try chain.grow([.submit([SubmittedApp(specification: vpn, preferredNode: chain.id(0))])])
        try chain.grow([.submit([SubmittedApp(specification: browser)])])
        for name in ["vpn", "browser"] {
            for _ in 0..<3 where chain.state.apps[name]?.phase != .placed { try chain.grow(reports: chain.reports()) }
            let incarnation = try #require(chain.state.apps[name]?.incarnation)
            try chain.grow([.receipt(Receipt(app: name, incarnation: incarnation, outcome: .running))], by: 0)
        }
        #expect(refusal(.move(app: "browser", to: nil), chain)?.contains("move that, and browser follows") == true)
        #expect(refusal(.move(app: "vpn", to: chain.id(1)), chain)?.contains("for browser: its name is pi2") == true)
        try chain.grow([.other(chain.order(.drain(chain.id(0))))])
        try chain.grow(reports: chain.reports())
        #expect(chain.state.apps["vpn"]?.move?.to == chain.id(2) && chain.state.apps["browser"]?.move == nil)
        try end("vpn", .running, &chain)
        try chain.grow(reports: chain.reports())
        #expect(chain.state.apps["browser"]?.move?.to == chain.id(2))
        // The VPN may have been replaced meanwhile.
        try end("browser", .refused, &chain)
        try chain.grow(reports: chain.reports())
        #expect(chain.state.apps["browser"]?.move == nil)
        try chain.grow(reports: chain.reports(), after: 5_000)
        try chain.grow(reports: chain.reports())
        #expect(chain.state.apps["browser"]?.move?.to == chain.id(2))
        try end("browser", .running, &chain)
        #expect(chain.state.apps["browser"]?.reason == "moved from pi1 after vpn, whose network it uses")
    }

    /// The other node is as loaded as can be, so the strategy would move the app back if it had not just been moved.
    @Test func theStrategyLeavesItThereForTheCoolDown() throws {
        var chain = try chain()
        chain.base = [1: 600_000, 2: 600_000]
        for _ in 0..<4 { try chain.grow(reports: chain.reports(demand: ["counter": 700])) }
        try chain.grow([.other(chain.order(.move(app: "counter", to: chain.id(2))))])
        try end("counter", .running, &chain)
        let arrival = chain.state.time
        while chain.state.apps["counter"]?.move == nil, chain.state.time < arrival + 300_000 {
            try chain.grow(reports: chain.reports(demand: ["counter": 700]), after: 3_000)
        }
        let move = try #require(chain.state.apps["counter"]?.move)
        #expect(move.to == chain.id(0) && move.cause == .balance)
        #expect(chain.state.time - arrival >= chain.state.parameters.coolDown)
    }

    /// Its source says again and again that it is still copying the app.
    @Test func aMoveOfALargeAppMayTakeLonger() throws {
        var chain = try chain()
        try chain.grow([.other(chain.order(.move(app: "counter", to: chain.id(2))))])
        let began = chain.state.time
        let move = try #require(chain.state.apps["counter"]?.move)
        let receipt = Receipt(app: "counter", incarnation: move.incarnation, outcome: .copying)
        while chain.state.time < began + 4 * chain.state.parameters.moveDeadline {
            for _ in 0..<20 { try chain.grow(reports: chain.reports(), after: 3_000) }
            try chain.grow([.receipt(receipt)], by: 0, reports: chain.reports())
            let order = try #require(chain.state.placement(for: chain.id(0)).apps.first?.move)
            #expect(order.height == chain.state.height && order.deadline == chain.state.parameters.moveDeadline)
        }
        let last = try #require(chain.state.apps["counter"]?.move)
        // A second receipt has no effect, and only the source knows.
        try chain.grow([.receipt(receipt)], by: 0)
        for _ in 0..<20 { try chain.grow(reports: chain.reports(), after: 3_000) }
        try chain.grow([.receipt(receipt)], by: 2)
        #expect(chain.state.apps["counter"]?.move == last)
        while chain.state.apps["counter"]?.move != nil { try chain.grow(reports: chain.reports(), after: 3_000) }
        #expect(chain.state.apps["counter"]?.reason == "the move to pi3 took too long")
    }

    @Test(arguments: [true, false]) func aMoveWaitsForATargetThatRunsTheApp(confirms: Bool) throws {
        var chain = try TestChain.withData()
        try chain.up(.with("counter", "db"), on: 0)
        try chain.settle()
        try chain.grow([.other(chain.order(.move(app: "counter", to: chain.id(2))))])
        let move = try #require(chain.state.apps["counter"]?.move)
        func pass(until end: Int64) throws {
            while chain.state.time < end {
                let reports = chain.reports(silent: [2]) + [chain.report(by: 2, apps: ["counter": 100])]
                try chain.grow(reports: reports, after: 3_000)
            }
        }
        try pass(until: move.deadline + 30_000)
        #expect(chain.state.apps["counter"]?.move == move)
        if confirms {
            try chain.grow([.receipt(Receipt(app: "counter", incarnation: move.incarnation, outcome: .running))], by: 2)
        } else {
            try pass(until: move.deadline + SiteState.latestArrival)
        }
        #expect(
            chain.state.apps["counter"]?.move == nil && chain.state.apps["counter"]?.node == chain.id(confirms ? 2 : 0))
    }

    @Test(arguments: [true, false]) func aMoveWaitsForNewsOfATargetThatWasJustCutOff(returns: Bool) throws {
        var chain = try TestChain.withData()
        try chain.up(.with("counter", "db"), on: 0)
        try chain.settle()
        try chain.grow([.other(chain.order(.move(app: "counter", to: chain.id(2))))])
        let move = try #require(chain.state.apps["counter"]?.move)
        try chain.pass(move.deadline - chain.state.time - 1_000)
        try chain.pass(2_000, silent: [2])
        #expect(chain.state.apps["counter"]?.move == move)
        try chain.pass(returns ? 1_000 : chain.state.parameters.absentAfter, silent: returns ? [] : [2])
        #expect(chain.state.apps["counter"]?.move == nil && chain.state.apps["counter"]?.node == chain.id(0))
    }

    @Test(arguments: [false, true]) func anUndoneMoveIsAProblemUntilItsLossIsAccepted(isStopped: Bool) throws {
        var chain = try TestChain.withData()
        try chain.up(.with("counter", "db"), on: 0)
        try chain.settle()
        try chain.grow([.other(chain.order(.move(app: "counter", to: chain.id(2))))])
        let move = try #require(chain.state.apps["counter"]?.move)
        try end("counter", .refused, &chain)
        if isStopped { try chain.grow([.other(chain.order(.data(.stop(apps: ["counter"]))))]) }
        #expect(chain.state.placement(for: chain.id(0)).unconfirmedMoves == [move.incarnation])
        let receipt = Receipt(app: "counter", incarnation: move.incarnation, outcome: .moveUndone, takenAt: .max)
        var other = chain.state
        #expect(throws: Refusal.self) { try other.apply(receipt, from: chain.id(1), at: chain.state.time) }
        try chain.grow([.receipt(receipt)], by: 0)
        #expect(chain.state.problems.first?.text.hasPrefix("after a failed move, counter lacks any writes") == true)
        #expect(chain.state.placement(for: chain.id(0)).unconfirmedMoves == nil)
        try chain.grow([
            .other(chain.order(.data(.settleLoss(app: "counter", device: chain.state.name(of: chain.id(0))))))
        ])
        var state = chain.state
        #expect(throws: Refusal.self) { try state.apply(receipt, from: chain.id(0), at: chain.state.time) }
        #expect(state.lostWrites.isEmpty)
    }

    @Test func aMoveThatHasArrivedCannotBeReportedAsUndone() throws {
        var chain = try TestChain.withData()
        try chain.up(.with("counter", "db"), on: 0)
        try chain.settle()
        try chain.grow([.other(chain.order(.move(app: "counter", to: chain.id(2))))])
        #expect(chain.state.unconfirmedMoves.count == 1)
        try end("counter", .running, &chain)
        #expect(chain.state.unconfirmedMoves.isEmpty)
    }

    @Test func withoutANodeTheLeastLoadedOneIsChosen() throws {
        var chain = try chain()
        chain.base = [0: 0, 1: 500_000, 2: 300_000]
        try chain.grow(reports: chain.reports())
        try chain.grow([.other(chain.order(.move(app: "counter", to: nil)))])
        #expect(chain.state.apps["counter"]?.move?.to == chain.id(2))
        try end("counter", .refused, &chain)
        #expect(chain.state.apps["counter"]?.node == chain.id(0))
        #expect(chain.state.apps["counter"]?.reason == "no room")
        // That node refused it lately.
        try chain.grow([.other(chain.order(.move(app: "counter", to: nil)))])
        #expect(chain.state.apps["counter"]?.move?.to == chain.id(1))
    }

    @Test func anImpossibleMoveIsRefusedWithItsReason() throws {
        var chain = try chain()
        var fixed = AppSpecification.test("fixed")
        fixed.move = .never
        chain.facts[1] = .test
        chain.facts[1]?.pageSize = 16_384
        try chain.grow([.submit([SubmittedApp(specification: fixed)])], reports: chain.reports())
        #expect(refusal(.move(app: "none", to: nil), chain) == "unknown-app: none")
        #expect(
            refusal(.move(app: "fixed", to: nil), chain)
                == "not-movable: fixed is pending: name the device on which it shall start")
        #expect(refusal(.move(app: "counter", to: chain.id(0)), chain) == "not-movable: counter runs on pi1 already")
        #expect(
            refusal(.move(app: "counter", to: chain.id(1)), chain)
                == "node-unfit: pi2 can't take counter: its kernel has memory pages of 16 KiB, not 4 KiB")
        try chain.grow([.other(chain.order(.drain(chain.id(2))))])
        #expect(
            refusal(.move(app: "counter", to: nil), chain)
                == "not-movable: counter can't move: pi2: its kernel has memory pages of 16 KiB, not 4 KiB; "
                + "pi3: it is drained (poise undrain)")
        #expect(refusal(.drain(.zero), chain)?.hasPrefix("unknown-node") == true)
    }

    @Test(arguments: [(3, 10, 10), (3, 500, 2), (2, 10, 2)] as [(UInt32, Int64, Int)])
    func aDrainMovesAsManyAppsAtOnceAsMemoryAllows(format: UInt32, megabytes: Int64, moves: Int) throws {
        var chain = try chain(margin: 1_000_000)
        for number in 2...10 {
            try chain.run("app\(number)", on: 0)
            try chain.grow(reports: chain.reports())
        }
        var state = chain.state
        for name in state.apps.values.map(\.name) {
            state.apps[name]?.demand = Resources(cpu: 10, ram: megabytes << 20)
        }
        state.format = format
        state.nodes[chain.id(0)]?.isDrained = true
        #expect(state.nextPlan?.moves.count == moves)
    }

    @Test(arguments: ["balance", "paper"]) func aDrainedNodeLosesItsAppsAndGetsNone(_ strategy: String) throws {
        // So that the strategy itself moves nothing.
        var chain = try chain(strategy: strategy, margin: 1_000_000)
        var fixed = AppSpecification.test("fixed")
        fixed.move = .never
        try chain.grow([.submit([SubmittedApp(specification: fixed, preferredNode: chain.id(0))])])
        try chain.grow()
        let incarnation = try #require(chain.state.apps["fixed"]?.incarnation)
        try chain.grow([.receipt(Receipt(app: "fixed", incarnation: incarnation, outcome: .running))], by: 0)
        try chain.grow([.other(chain.order(.drain(chain.id(0))))], reports: chain.reports())
        try chain.grow(reports: chain.reports())
        #expect(chain.state.apps["counter"]?.move?.cause == .drain)
        try end("counter", .running, &chain)
        #expect(chain.state.apps["counter"]?.reason == "moved from pi1, which is drained")
        let node = try #require(chain.state.nodeStatuses(reachable: []).first { $0.name == "pi1" })
        #expect(node.drained && !node.present && node.apps == ["fixed"])
        #expect(node.stuck == ["fixed": "it may not be moved (poise.move)"])
        #expect(chain.state.members.count == 3, "it stays a member")
        try chain.grow([.submit([SubmittedApp(specification: .test("new"))])])
        for _ in 0..<60 { try chain.grow(reports: chain.reports(), after: 3_000) }
        #expect(chain.state.apps.values.count { $0.node == chain.id(0) } == 1)
        #expect(chain.state.apps["fixed"]?.incarnation == incarnation)
        try chain.grow([.other(chain.order(.undrain(chain.id(0))))], reports: chain.reports())
        #expect(chain.state.nodes[chain.id(0)]?.isPresent == true)
    }
}

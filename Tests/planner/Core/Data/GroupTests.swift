import Contracts
import Testing

@testable import PlannerCore

/// Apps that share data or a network move together.
@Suite struct GroupTests {
    private let names = ["a", "b", "c"]

    /// `a` shares a volume with `b`, and `c` has a folder in one of `b`.
    private func site() throws -> TestChain {
        var chain = try TestChain.withData()
        try chain.up(
            .with("a", "db"), .with("b", "db", "/data/x"), .with("c", "/data/x/y:ro"), .with("d", "own"), on: 0)
        try chain.settle(blocks: 4)
        #expect(try chain.status("a").group == ["b", "c"] && chain.status("d").group == nil)
        return chain
    }

    private func receipt(_ outcome: Receipt.Outcome, of name: String, _ chain: TestChain) throws -> Receipt {
        Receipt(app: name, incarnation: try #require(chain.state.apps[name]?.move).incarnation, outcome: outcome)
    }

    @Test func allArriveWithTheFirst() throws {
        var chain = try site()
        try chain.perform(.move(app: "c", to: chain.id(1)))
        #expect(names.allSatisfy { chain.state.apps[$0]?.move?.group == names })
        try chain.expectSnapshotRestoresState()
        try chain.send(receipt(.running, of: "b", chain), by: chain.id(1))
        #expect(chain.lastEvents.map { String($0.prefix(1)) } == ["b", "a", "c"])
        #expect(names.map(chain.place) == [1, 1, 1] && chain.place("d") == 0)
        #expect(chain.state.dataStatuses.filter { $0.node == "pi1" }.map(\.name.name) == ["own"])
    }

    @Test(arguments: ["refusal", "deadline"]) func allStayIfOneDoes(_ cause: String) throws {
        var chain = try site()
        try chain.perform(.move(app: "a", to: chain.id(1)))
        switch cause {
        case "refusal": try chain.send(receipt(.refused, of: "b", chain), by: chain.id(0))
        default: try chain.pass(chain.state.parameters.moveDeadline + 1)
        }
        #expect(chain.place("a") == 0 && chain.place("c") == 0)
        #expect(chain.state.dataStatuses.allSatisfy { $0.node == "pi1" })
    }

    /// The target may run them already, and the source would go on with the others.
    @Test func noneIsRemovedWhileTheyMove() throws {
        var chain = try site()
        try chain.perform(.move(app: "a", to: chain.id(1)))
        let refusal = #expect(throws: Refusal.self) { try Order.Action.remove(app: "b").rule.check(chain.state) }
        #expect(refusal?.reason == .appMoving)
        try chain.send(receipt(.running, of: "a", chain), by: chain.id(1))
        try chain.perform(.remove(app: "b"))
        #expect(chain.state.apps["b"] == nil && chain.place("a") == 1 && chain.place("c") == 1)
    }

    @Test func severalAreRemovedAllOrNone() throws {
        var chain = try site()
        let removal = Order.Action.removeTogether(apps: ["d", "gone", "a", "b", "c"])
        try chain.perform(.move(app: "a", to: chain.id(1)))
        #expect(#expect(throws: Refusal.self) { try removal.rule.check(chain.state) }?.reason == .appMoving)
        try chain.send(receipt(.running, of: "a", chain), by: chain.id(1))
        try chain.perform(removal)
        #expect(chain.state.apps.names.isEmpty)
        #expect(chain.state.dataStatuses.count { $0.name.kind == .volume && !$0.isLost } == 2)
        #expect(#expect(throws: Refusal.self) { try removal.rule.check(chain.state) }?.reason == .unknownApp)
    }

    @Test func aDrainTakesThemAll() throws {
        var chain = try site()
        try chain.perform(.drain(chain.id(0)))
        try chain.settle(blocks: 3)
        #expect(Set(names.map(chain.place)).count == 1 && chain.place("a") != 0 && chain.place("a") != nil)
    }

    @Test func theBalancerMovesThemAsOne() throws {
        var chain = try site()
        chain.base[0] = 700_000
        chain.storages[0] = DeviceStorage(sizes: names.map { AppSize(app: $0, megabytes: 1) })
        chain.state.parameters.margin = SiteParameters().margin
        // A load counts only when it has lasted.
        let end = chain.state.time + 3 * chain.state.burstTime
        while chain.state.time < end {
            try chain.settle(blocks: 1)
            #expect(Set(names.map(chain.place)).count == 1)
        }
        #expect(chain.place("a") != 0)
    }

    @Test func oneThatMayNotMoveHoldsTheOthers() throws {
        var chain = try site()
        var fixed = AppSpecification.with("e", "db")
        fixed.move = .never
        try chain.up(fixed)
        try chain.settle(blocks: 2)
        #expect(chain.refusal(.move(app: "c", to: nil))?.detail.contains("only with e") == true)
    }

    @Test func theyMoveToWhereANewAppIsPinned() throws {
        var chain = try site()
        try chain.up(.with("e", "db", "own", on: 2))
        try chain.settle()
        #expect((names + ["d", "e"]).allSatisfy { chain.place($0) == 2 })
    }

    @Test func unusedDataGoesToAnAppThatIsPinned() throws {
        var chain = try TestChain.withData()
        try chain.up(.with("a", "db", on: 1), .with("b", "index", on: 0))
        try chain.settle(blocks: 3)
        try chain.perform(.remove(app: "b"))
        try chain.up(.with("b", "db", "index"))
        #expect(try chain.data("index").wantedOn == "pi2")
    }

    @Test func noAppStartsOnDataThatIsOnItsWay() throws {
        var chain = try site()
        try chain.perform(.move(app: "a", to: chain.id(1)))
        try chain.up(.with("e", "db"))
        try chain.pass(5_000)
        #expect(chain.state.apps["e"]?.phase == .pending)
        try chain.settle(blocks: 3)
        #expect(chain.place("e") == 1)
    }

    @Test func appsWithOneNetworkComeTogetherAtTheirData() throws {
        var chain = try TestChain.withData()
        var browser = AppSpecification.with("browser", "/srv/profile")
        try chain.up(browser, on: 0)
        try chain.settle(blocks: 2)
        try chain.perform(.remove(app: "browser"))
        (browser.networkOwner, browser.dependencies) = ("vpn", [AppDependency(app: "vpn", condition: .sameNode)])
        try chain.up(.test("vpn"), browser, on: 1)
        try chain.settle()
        #expect(try chain.place("vpn") == 0 && chain.place("browser") == 0 && chain.status("vpn").group == ["browser"])
    }
}

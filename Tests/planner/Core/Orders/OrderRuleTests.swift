import Contracts
import Identity
import Testing

@testable import PlannerCore

@Suite struct OrderRuleTests {
    @Test func anUnknownKindIsRefused() throws {
        let known = Order(genesis: .zero, series: .operator, sequence: 1, action: .alert([])).encoded
        #expect(try Order(encoded: known).action == .alert([]))
        for kind in [0] + Array(20...255) as [UInt8] {
            var bytes = known
            bytes[bytes.count - 5] = kind
            #expect(throws: ByteCodingError.invalid(what: "an order's kind", value: "\(kind)")) {
                try Order(encoded: bytes)
            }
        }
    }

    @Test func appsAreStoppedAndStartedTogetherOrNotAtAll() throws {
        var chain = try TestChain.reporting(nodes: 2)
        try chain.run("web", on: 1)
        #expect(chain.refusal(.run(.stop, apps: ["web", "nobody"]))?.reason == .unknownApp)
        #expect(chain.refusal(.run(.restart, apps: ["web", "web"]))?.reason == .orderWithoutEffect)
        #expect(chain.refusal(.run(.start, apps: []))?.reason == .orderWithoutEffect)
        #expect(NamedOrder.buttons(for: try chain.status("web")).map(\.name) == ["restart", "stop"])
        try chain.perform(try NamedOrder(kind: "stop", app: "web").action())
        try chain.pass(120_000)
        #expect(chain.place("web") == nil && chain.state.problems.allSatisfy { !$0.id.contains("web") })
        #expect(NamedOrder.buttons(for: try chain.status("web")).map(\.name) == ["start"])
        try chain.perform(try NamedOrder(kind: "start", app: "web").action())
        try chain.pass(10_000)
        #expect(chain.state.apps["web"]?.phase.isPlaced == true && chain.state.apps["web"]?.node == chain.id(1))
    }

    /// A key that could restart apps before there was a stop must not get that right, too.
    @Test func eachButtonNeedsItsRight() {
        #expect(NamedOrder.appButtons.map(\.right) == [.restart, .stop, .stop])
        #expect(throws: Problem.self) { try NamedOrder(kind: "remove", app: "web").action() }
        #expect(throws: Problem.self) { try NamedOrder(kind: "stop", app: "No Name").action() }
    }

    @Test func theSiteWarnsWhileOnlyOneDeviceHasTheKey() throws {
        var chain = try TestChain.reporting(nodes: 3)
        var warned: [Bool] = []
        for index in 0..<2 {
            chain.facts[index]?.labels[MigratorKey.operatorLabel] = "yes"
            try chain.grow(reports: chain.reports())
            warned.append(chain.state.problems.contains(where: \.isWarning))
        }
        #expect(warned == [true, false] && chain.state.operatorDevices == ["pi1", "pi2"])
    }
}

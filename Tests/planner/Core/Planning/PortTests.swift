import Contracts
import Testing

@testable import PlannerCore

/// Apps that publish ports: no two publish the same one, unless each does it only on its own node.
@Suite struct PortTests {
    private func app(
        _ name: String, _ port: UInt16 = 80, _ transport: String = "tcp", on publishing: PortPublishing = .site
    ) -> AppSpecification {
        var app = AppSpecification.test(name)
        app.ports = [PortMapping(published: port, target: 80, transport: transport)]
        app.publishing = publishing
        return app
    }

    private func chain(nodes: Int, strategy: String = "balance") throws -> TestChain {
        var chain = TestChain(nodes: nodes, parameters: SiteParameters(strategy: strategy, absentAfter: 15_000))
        try chain.grow(reports: chain.reports())
        return chain
    }

    private func refusal(_ apps: [AppSpecification], _ chain: TestChain) -> String? {
        do throws(Refusal) {
            try chain.state.check(apps.map { SubmittedApp(specification: $0) })
            return nil
        } catch {
            return "\(error)"
        }
    }

    @Test func aTakenPortIsRefused() throws {
        var chain = try chain(nodes: 2)
        try chain.grow([.submit([SubmittedApp(specification: app("shop"))])])
        let taken = "port-taken: web can't publish port 80/tcp, which shop publishes: choose another one"
        #expect(refusal([app("web")], chain) == taken)
        #expect(refusal([app("web", on: .host)], chain) == taken)
        #expect(refusal([app("web", 80, "udp"), app("other", 81)], chain) == nil)
        #expect(refusal([app("a", 81), app("b", 81)], chain)?.contains("which a publishes") == true)
        #expect(refusal([app("a", 81, on: .host), app("b", 81, on: .host)], chain) == nil)
        #expect(refusal([app("web", 7_701)], chain)?.contains("which Poise itself uses") == true)
        try chain.grow([.remove(app: "shop")])
        #expect(refusal([app("web")], chain) == nil)
    }

    @Test func aPortIsTakenOnlyAtItsAddress() throws {
        func bound(_ name: String, to address: String) -> AppSpecification {
            var app = app(name)
            app.ports[0].address = IPv4Address(address)
            return app
        }
        let (chain, first, second) = (try chain(nodes: 2), bound("a", to: "127.0.0.1"), bound("b", to: "100.64.0.7"))
        #expect(refusal([first, second], chain) == nil)
        #expect(refusal([first, second, bound("c", to: "127.0.0.1")], chain)?.contains("which a publishes") == true)
        #expect(refusal([first, app("all")], chain) != nil && refusal([app("all"), second], chain) != nil)
    }

    @Test func aRangeTakesEachOfItsPorts() throws {
        func range(_ name: String, _ ports: ClosedRange<UInt16>) -> AppSpecification {
            var app = app(name)
            app.ports = [PortMapping(ports, transport: "tcp")]
            return app
        }
        var chain = try TestChain.withData()
        try chain.up(range("calls", 10_000...20_000), app("shop"))
        #expect(refusal([app("web", 20_000)], chain)?.contains("which calls publishes") == true)
        #expect(refusal([range("web", 2...1_000)], chain)?.contains("which shop publishes") == true)
        #expect(refusal([range("web", 7_000...8_000)], chain)?.contains("port 7700, which Poise") == true)
        #expect(refusal([app("web", 15_000, "udp"), range("other", 20_001...65_535)], chain) == nil)
        let rest = PortMapping(1...65_535, transport: "tcp").subtracting([1, 3, 65_535])
        #expect(rest.map(\.rangeText) == ["2", "4-65534"] && rest.flatMap(\.singles).folded == rest)
    }

    /// Three apps with one port of their node's own, and two nodes.
    @Test(arguments: ["balance", "paper"]) func appsWithOneHostPortGoToDifferentNodes(_ strategy: String) throws {
        var chain = try chain(nodes: 2, strategy: strategy)
        chain.base[0] = 900_000
        let apps = ["a", "b", "c"].map { SubmittedApp(specification: app($0, on: .host)) }
        try chain.grow([.submit(apps)], reports: chain.reports())
        for _ in 0..<3 { try chain.grow(reports: chain.reports()) }
        let placed = chain.state.apps.values.filter { $0.phase == .placed }
        #expect(Set(placed.compactMap(\.node)) == Set([chain.id(0), chain.id(1)]) && placed.count == 2)
        let waiting = try #require(chain.state.apps.values.first { $0.phase == .pending })
        let reason = "no device has its ports free: pi1: its port 80/tcp is taken by "
        #expect(chain.state.appStatuses.first { $0.name == waiting.name }?.reason.hasPrefix(reason) == true)
        let explanation = try #require(chain.state.explanation(of: waiting.name))
        #expect(explanation.candidates.allSatisfy { $0.refusal.contains("its port 80/tcp is taken by") })
    }

    /// The only other node has the port in use, so no strategy moves the app there, however uneven the loads are.
    @Test(arguments: ["balance", "paper"]) func noMoveGoesToATakenPort(_ strategy: String) throws {
        var chain = try chain(nodes: 2, strategy: strategy)
        for (name, node) in [("a", 0), ("b", 1)] {
            let order = SubmittedApp(specification: app(name, on: .host), preferredNode: chain.id(node))
            try chain.grow([.submit([order])])
            try chain.grow()
            let incarnation = try #require(chain.state.apps[name]?.incarnation)
            try chain.grow([.receipt(Receipt(app: name, incarnation: incarnation, outcome: .running))], by: node)
        }
        try chain.run("free", on: 0)
        var moved: Set<String> = []
        for _ in 0..<20 {
            try chain.grow(reports: chain.reports(demand: ["a": 900, "b": 10, "free": 500]), after: 5_000)
            moved.formUnion(chain.last?.body.plan.moves.map(\.app) ?? [])
        }
        #expect(moved == ["free"])
    }

    @Test func anAppWithItsNodesNetworkNeedsTheOwnersConsent() throws {
        var chain = TestChain(nodes: 2)
        chain.facts[1] = .test
        chain.facts[1]?.hostNetwork = true
        try chain.grow(reports: chain.reports())
        var scanner = AppSpecification.test("scanner")
        (scanner.network, scanner.move) = (.host, .never)
        try chain.grow([.submit([SubmittedApp(specification: scanner)])])
        try chain.grow()
        #expect(chain.state.apps["scanner"]?.node == chain.id(1))
        #expect(
            chain.state.refusal(of: PlacementNeed.all(of: scanner), on: chain.id(0))
                == "it doesn't let apps use its network (POISE_HOST_NETWORK)")
    }
}

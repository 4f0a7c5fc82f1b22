import Contracts
import Testing

@testable import PlannerCore

@Suite struct ReplicaRulesTests {
    private static let names = ["web", "web-2", "web-3", "web-4"]

    private func submit(_ image: String, _ rules: ReplicaRules) -> Ask {
        .submit(
            Self.names.map { name in
                var app = AppSpecification.test(name)
                app.image = image
                app.aliases = ["web"]
                app.options.replicaRules = rules
                return SubmittedApp(specification: app)
            })
    }

    private func chain(_ rules: ReplicaRules) throws -> TestChain {
        var chain = try TestChain.withData()
        try chain.grow([submit("web:1", rules)])
        try chain.settle()
        return chain
    }

    private func updated(_ chain: TestChain) -> [String] {
        Self.names.filter { chain.state.apps[$0]?.specification.image == "web:2" }
    }

    private func tell(_ outcome: Receipt.Outcome, of name: String, _ chain: inout TestChain) throws {
        let app = try #require(chain.state.apps[name])
        let node = try #require(chain.state.members.indices.first { chain.id($0) == app.node })
        try chain.grow([.receipt(Receipt(app: name, incarnation: app.incarnation, outcome: outcome))], by: node)
    }

    @Test(arguments: ["paper", "balance", "headroom"]) func aNodeGetsNoMoreReplicasThanAllowed(strategy: String) throws
    {
        var chain = try TestChain.withData()
        for node in 2..<chain.state.members.count { try chain.grow([.other(chain.order(.drain(chain.id(node))))]) }
        try chain.grow([submit("web:1", ReplicaRules(perNode: 1))])
        var state = chain.state
        let planner = try #require(Strategies.of(SiteParameters(strategy: strategy)))
        for _ in Self.names { state.apply(planner.plan(for: state, PlanningOptions())) }
        #expect(state.apps.values.compactMap(\.node).sorted() == [chain.id(0), chain.id(1)].sorted())
        let waiting = try #require(state.apps.values.first { $0.node == nil })
        #expect(state.unplaceableReason(waiting)?.contains("max_replicas_per_node") == true)
    }

    @Test(arguments: [(1, 1), (2, 2), (0, 4)]) func replicasAreUpdatedInTurn(parallelism: Int, atOnce: Int) throws {
        var chain = try chain(ReplicaRules())
        try chain.grow([submit("web:2", ReplicaRules(parallelism: parallelism))])
        for (done, name) in Self.names.enumerated() {
            #expect(updated(chain) == Array(Self.names.prefix(done + atOnce)))
            try tell(.running, of: name, &chain)
        }
    }

    @Test func theNextReplicaWaitsForTheDelay() throws {
        var chain = try chain(ReplicaRules())
        try chain.grow([submit("web:2", ReplicaRules(delay: 5_000))])
        try tell(.running, of: "web", &chain)
        for expected in [["web"], ["web", "web-2"]] {
            try chain.grow(reports: chain.reports(), after: 3_000)
            #expect(updated(chain) == expected)
        }
    }

    @Test func aVersionThatFailsReachesNoFurtherReplica() throws {
        var chain = try chain(ReplicaRules())
        try chain.grow([submit("web:2", ReplicaRules())])
        try tell(.failed, of: "web", &chain)
        try chain.settle()
        #expect(updated(chain).isEmpty && chain.state.apps.values.allSatisfy { $0.next == nil })
    }
}

import Contracts
import Testing

@testable import PlannerCore

/// An app can go on only where the processor has all features of the node that it was started on.
@Suite struct ProcessorFeatureTests {
    private static let old = ProcessorFeatures(["crc32"])
    private static let new = ProcessorFeatures(["aes", "crc32", "atomics"])

    /// Two old nodes, then two new ones.
    private func chain(strategy: String = "balance") throws -> TestChain {
        var chain = TestChain(nodes: 4, parameters: SiteParameters(strategy: strategy, absentAfter: 15_000))
        for index in 0..<4 {
            chain.facts[index] = .test
            chain.facts[index]?.features = index < 2 ? Self.old : Self.new
        }
        try chain.grow(reports: chain.reports())
        return chain
    }

    private func targets(_ chain: TestChain, _ app: String) throws -> [String: String] {
        let candidates = try #require(chain.state.explanation(of: app)).candidates.filter { !$0.holds }
        return Dictionary(uniqueKeysWithValues: candidates.map { ($0.node, $0.refusal) })
    }

    private func move(_ app: String, to node: Int, _ chain: inout TestChain) throws {
        try chain.grow([.other(chain.order(.move(app: app, to: chain.id(node))))])
        let move = try #require(chain.state.apps[app]?.move)
        try chain.grow([.receipt(Receipt(app: app, incarnation: move.incarnation, outcome: .running))], by: node)
    }

    @Test func missingFeaturesAreNamed() throws {
        var chain = try chain()
        try chain.run("counter", on: 2)
        let refusals = try targets(chain, "counter")
        let lacking = "its CPU lacks aes, atomics, which the app may use since its start"
        #expect(refusals["pi1"] == lacking && refusals["pi2"] == lacking && refusals["pi4"] != lacking)
        #expect(throws: Refusal(.nodeUnfit, "pi1 can't take counter: \(lacking)")) {
            try chain.state.target(ofMove: "counter", to: chain.id(0))
        }
    }

    /// An app from an old node may return from a new one, unless it was started again there.
    @Test func aMoveKeepsThemAndARestartDoesNot() throws {
        var chain = try chain()
        try chain.run("counter", on: 0)
        try move("counter", to: 3, &chain)
        #expect(chain.state.apps["counter"]?.features == Self.old)
        try move("counter", to: 1, &chain)
        try move("counter", to: 3, &chain)
        let incarnation = try #require(chain.state.apps["counter"]?.incarnation)
        let restarted = Receipt(app: "counter", incarnation: incarnation, outcome: .running)
        try chain.grow([.receipt(restarted)], by: 3)
        #expect(chain.state.apps["counter"]?.features == Self.new)
        #expect(throws: Refusal.self) { try chain.state.target(ofMove: "counter", to: chain.id(1)) }
        #expect(try chain.grow([.receipt(restarted)], by: 3).body.transactions.isEmpty, "nothing is new")
        try move("counter", to: 2, &chain)
    }

    /// The old nodes are idle, but apps of a new one can only go to the other new one.
    @Test(arguments: ["balance", "paper"]) func strategiesRespectThem(_ strategy: String) throws {
        var chain = try chain(strategy: strategy)
        for name in ["a", "b", "c"] { try chain.run(name, on: 2) }
        chain.base = [3: 50_000]
        var moves: [Move] = []
        for _ in 0..<20 {
            try chain.grow(reports: chain.reports(demand: ["a": 600, "b": 500, "c": 400]), after: 5_000)
            moves += chain.last?.body.plan.moves ?? []
        }
        #expect(moves.allSatisfy { $0.to == chain.id(3) })
        #expect(moves.isEmpty == (strategy == "paper"), "the paper's strategy only looks at the least loaded node")
    }

    @Test func unknownNamesAreLeftOut() throws {
        let features = ProcessorFeatures(["atomics", "fpu", "aes"])
        #expect(features.names == ["aes", "atomics"])
        #expect(ProcessorFeatures.names.count == Set(ProcessorFeatures.names).count)
        #expect(try ProcessorFeatures(encoded: features.encoded) == features)
        let newer = try ProcessorFeatures(encoded: [0x80] + [UInt8](repeating: 0, count: 15))
        #expect(newer.names == ["feature 127"] && !newer.isSubset(of: features))
    }
}

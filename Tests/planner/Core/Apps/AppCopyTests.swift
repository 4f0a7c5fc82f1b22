import Contracts
import Testing

@testable import PlannerCore

/// Apps with copies on other nodes.
@Suite struct AppCopyTests {
    /// `store` runs on the first of four nodes and is copied every 30 s. With a volume the chain has format 2:
    /// ``FailoverTests`` tries the rules for data of later formats.
    private func chain(volume: Bool = false, strategy: String = "balance", copies: Int64 = 1) throws -> TestChain {
        let format = volume ? 2 : SiteFormat.newest
        var chain = TestChain(nodes: 4, parameters: SiteParameters(strategy: strategy), format: format)
        try chain.grow(reports: chain.reports())
        var app = AppSpecification.test("store")
        app.protection = Protection(copies: copies)
        if volume { app.volumes = [VolumeMount(kind: .volume, source: "data", target: "/data")] }
        try chain.grow([.submit([SubmittedApp(specification: app, preferredNode: chain.id(0))])])
        try chain.grow(reports: chain.reports())
        try chain.grow([.receipt(try receipt(.running, chain))])
        return chain
    }

    private func receipt(_ outcome: Receipt.Outcome, _ chain: TestChain) throws -> Receipt {
        Receipt(app: "store", incarnation: try #require(chain.state.apps["store"]).incarnation, outcome: outcome)
    }

    private func index(_ node: NodeID?, _ chain: TestChain) throws -> Int {
        try #require((0..<4).first { chain.id($0) == node })
    }

    /// Grows until the node is absent.
    private func lose(_ nodes: Set<Int>, _ chain: inout TestChain) throws {
        for _ in 0..<40 where nodes.contains(where: { chain.state.nodes[chain.id($0)]?.absent == false }) {
            try chain.grow(reports: chain.reports(silent: nodes))
        }
    }

    @Test(arguments: ["balance", "paper"], [false, true])
    func anAppGoesOnFromItsCopy(_ strategy: String, _ volume: Bool) throws {
        var chain = try chain(volume: volume, strategy: strategy)
        let target = try index(chain.state.apps["store"]?.copyTargets.first, chain)
        #expect(target != 0)
        // Only the chosen node can have a copy.
        let other = try #require((1..<4).first { $0 != target })
        try chain.grow([.receipt(try receipt(.copied, chain))], by: other)
        #expect(chain.state.apps["store"]?.copies.isEmpty == true)
        try chain.grow([.receipt(try receipt(.copied, chain))], by: target)
        #expect(chain.state.appStatuses.first?.copies == [CopyStatus(node: "pi\(target + 1)", age: 0)])
        #expect(try SiteState(snapshot: chain.state.snapshot, genesis: chain.genesis) == chain.state)
        // By its load alone it would start elsewhere.
        chain.base[target] = 600_000
        try lose([0], &chain)
        // Also while it has no node, its copy is kept.
        #expect(chain.state.placement(for: chain.id(target)).apps.first?.copyNodes == [chain.id(target)])
        try chain.grow(reports: chain.reports(silent: [0]))
        let placed = try #require(chain.state.placement(for: chain.id(target)).apps.first)
        #expect(placed.node == chain.id(target) && placed.copyNodes == [placed.node] && !placed.running)
        try chain.grow([.receipt(try receipt(.running, chain))], by: target)
        let app = try #require(chain.state.apps["store"])
        #expect(
            app.phase == .running && app.copies.isEmpty && app.copyTargets.count == 1 && app.copyTargets[0] != app.node)
        let source = volume ? "went on from a copy" : "failed over to a snapshot"
        #expect(app.reason.hasPrefix("pi1 is silent: the app \(source) that was "))
    }

    /// The first node fell silent, and the app went on from its copy.
    private func continued(volume: Bool) throws -> (chain: TestChain, before: AppRecord, holder: Int) {
        var chain = try chain(volume: volume)
        let before = try #require(chain.state.apps["store"])
        let holder = try index(before.copyTargets.first, chain)
        try chain.grow([.receipt(try receipt(.copied, chain))], by: holder)
        try lose([0], &chain)
        try chain.grow(reports: chain.reports(silent: [0]))
        try chain.grow([.receipt(try receipt(.running, chain))], by: holder)
        return (chain, before, holder)
    }

    /// What the app did since its last copy is only on its first node.
    @Test(arguments: [false, true])
    func afterAShortSilenceAnAppReturnsToItsFirstNode(_ volume: Bool) throws {
        var (chain, before, holder) = try continued(volume: volume)
        #expect(chain.state.apps["store"]?.node == chain.id(holder))
        try chain.grow([.receipt(Receipt(app: "store", incarnation: before.incarnation, outcome: .kept))], by: 0)
        try chain.grow([.receipt(try receipt(.released, chain))], by: holder)
        let app = try #require(chain.state.apps["store"])
        #expect(app.phase == .running && app.node == chain.id(0) && app.incarnation == before.incarnation)
        #expect(app.volumeNode == (volume ? chain.id(0) : nil))
    }

    @Test(arguments: [false, true])
    func afterALongSilenceTheCopyStays(_ volume: Bool) throws {
        var (chain, before, holder) = try continued(volume: volume)
        let time = chain.state.time
        while chain.state.time < time + SiteState.shortSilence { try chain.grow(reports: chain.reports(silent: [0])) }
        let kept = Receipt(app: "store", incarnation: before.incarnation, outcome: .kept)
        #expect(throws: Refusal.self) {
            try chain.state.check(.receipt(kept), sender: chain.id(0), sequence: .max, at: chain.state.time)
        }
        #expect(chain.state.apps["store"]?.node == chain.id(holder))
    }

    @Test func anAppWithTwoCopiesSurvivesTheLossOfTwoNodes() throws {
        var chain = try chain(copies: 2)
        let targets = try #require(chain.state.apps["store"]?.copyTargets).map { try index($0, chain) }
        #expect(Set(targets).count == 2 && !targets.contains(0))
        for target in targets { try chain.grow([.receipt(try receipt(.copied, chain))], by: target) }
        #expect(chain.state.appStatuses.first?.copies.map(\.node) == targets.reversed().map { "pi\($0 + 1)" })
        // The newest copy is lost together with the app.
        try lose([0, targets[1]], &chain)
        try chain.grow(reports: chain.reports(silent: [0, targets[1]]))
        let placed = try #require(chain.state.placement(for: chain.id(0)).apps.first)
        #expect(placed.node == chain.id(targets[0]) && placed.copyNodes.contains(placed.node))
    }

    @Test func withoutACompleteCopyItWaitsForItsVolumes() throws {
        var chain = try chain(volume: true)
        try lose([0], &chain)
        #expect(chain.state.apps["store"]?.isWaiting == true)
    }

    /// The first copy of a large app takes long.
    @Test func anotherNodeGetsTheCopiesOnlyAfterAMinute() throws {
        var chain = try chain()
        let first = try #require(chain.state.apps["store"]?.copyTargets.first)
        let silent = try index(first, chain)
        try lose([silent], &chain)
        #expect(chain.state.apps["store"]?.copyTargets == [first])
        for _ in 0..<60 { try chain.grow(reports: chain.reports(silent: [silent])) }
        let second = try #require(chain.state.apps["store"]?.copyTargets.first)
        #expect(second != first && second != chain.id(0))
        // It stays there when the first one is back.
        for _ in 0..<5 { try chain.grow(reports: chain.reports()) }
        #expect(chain.state.apps["store"]?.copyTargets == [second])
    }
}

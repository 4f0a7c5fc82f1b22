import Contracts
import Testing

@testable import PlannerCore

/// What becomes of apps whose devices are away, or no longer have them.
@Suite struct AbsenceTests {
    private func withVolume(_ name: String, _ recovery: RecoveryPolicy = .wait) -> AppSpecification {
        var app = AppSpecification.test(name)
        app.volumes = [VolumeMount(kind: .volume, source: "data", target: "/data")]
        app.recovery = recovery
        return app
    }

    /// Three nodes, and `store`, which runs on the first and has a volume there.
    private func chain(
        _ recovery: RecoveryPolicy = .wait, strategy: String = "balance", format: UInt32 = SiteFormat.newest
    ) throws -> TestChain {
        var chain = TestChain(nodes: 3, parameters: SiteParameters(strategy: strategy), format: format)
        try chain.grow(reports: chain.reports())
        try chain.grow([
            .submit([SubmittedApp(specification: withVolume("store", recovery), preferredNode: chain.id(0))])
        ])
        try chain.grow(reports: chain.reports())
        let running = Receipt(
            app: "store", incarnation: try #require(chain.state.apps["store"]).incarnation, outcome: .running)
        try chain.grow([.receipt(running)])
        #expect(chain.state.apps["store"]?.phase == .running)
        return chain
    }

    /// On a busy device reports are late. That must not start its apps anew.
    @Test func theOnlyDeviceIsNeverAbsent() throws {
        var chain = try TestChain.reporting(nodes: 1)
        try chain.run("counter", on: 0)
        let before = chain.state.apps["counter"]
        for _ in 0..<20 { try chain.grow() }
        #expect(chain.state.nodes[chain.id(0)]?.absent == false && chain.state.apps["counter"] == before)
        #expect(chain.state.timeUntilAbsence == nil)
    }

    @Test(arguments: ["balance", "paper"]) func anAppWaitsForTheDeviceThatHasItsVolumes(_ strategy: String) throws {
        var chain = try chain(strategy: strategy)
        let before = try #require(chain.state.apps["store"])
        try chain.lose(0)
        for _ in 0..<100 {
            try chain.grow(reports: chain.reports(silent: [0]))
            let app = try #require(chain.state.apps["store"])
            #expect(app.phase == .pending && app.isWaiting && app.node == chain.id(0))
            #expect(app.incarnation == before.incarnation && app.reason == "waits for pi1, which has its volumes")
            #expect(chain.state.queue == [])
        }
        // It may go on there meanwhile, and is expected back as it was.
        let placed = try #require(chain.state.placement(for: chain.id(0)).apps.first)
        #expect(placed.node == chain.id(0) && placed.incarnation == before.incarnation && placed.running)
        #expect(try SiteState(snapshot: chain.state.snapshot, genesis: chain.genesis) == chain.state)
        try chain.grow(reports: chain.reports())
        let back = try #require(chain.state.apps["store"])
        #expect(back.phase == .running && back.node == before.node && back.incarnation == before.incarnation)
        #expect(back.reason == "" && back.seenAt == chain.state.time)
    }

    /// A device that is back may bring a transaction before its first report.
    @Test func whoeverSaysAnythingIsBackWithItsApps() throws {
        var chain = try chain()
        let before = try #require(chain.state.apps["store"])
        try chain.lose(0)
        try chain.grow([.submit([SubmittedApp(specification: .test("other"))])], by: 0)
        let back = try #require(chain.state.apps["store"])
        #expect(chain.state.nodes[chain.id(0)]?.absent == false)
        #expect(back.phase == .running && back.node == before.node && back.incarnation == before.incarnation)
    }

    @Test func aFreshStartIsMadeAtOnceInFormat2() throws {
        var chain = try chain(.fresh, format: 2)
        try chain.lose(0)
        try chain.grow(reports: chain.reports(silent: [0]))
        let app = try #require(chain.state.apps["store"])
        #expect(app.phase == .placed && app.node != chain.id(0) && app.volumeNode == nil)
    }

    /// Nothing is in its volumes yet.
    @Test func anAppThatNeverRanWaitsForNobodyInFormat2() throws {
        var chain = TestChain(nodes: 3, format: 2)
        try chain.grow(reports: chain.reports())
        try chain.grow([.submit([SubmittedApp(specification: withVolume("store"), preferredNode: chain.id(0))])])
        try chain.grow(reports: chain.reports())
        #expect(chain.state.apps["store"]?.node == chain.id(0))
        try chain.lose(0)
        try chain.grow(reports: chain.reports(silent: [0]))
        #expect(chain.state.apps["store"]?.node.map { $0 != chain.id(0) } == true)
    }

    @Test(arguments: ["balance", "paper"]) func noStrategyPlacesAnAppAwayFromItsVolumes(_ strategy: String) throws {
        var chain = try chain(strategy: strategy)
        // In the queue, with its volumes on the first node, which is full or away.
        chain.base[0] = 990_000
        try chain.grow(reports: chain.reports())
        let time = chain.state.time
        chain.state.apps["store"]?.requeue(.quote("a test"), at: time)
        chain.state.queue.append("store")
        let app = try #require(chain.state.apps["store"])
        #expect(chain.state.candidates(for: app) == [chain.id(0)])
        #expect(chain.state.refusal(of: app, on: chain.id(1), HostPorts(chain.state)) == "its volumes are on pi1")
        #expect(chain.state.unplaceableReason(app) == nil)
        let strategy = try #require(Strategies.of(chain.state.parameters))
        #expect(strategy.plan(for: chain.state).assignments == [Assignment(app: "store", node: chain.id(0))])
        chain.state.nodes[chain.id(0)]?.absent = true
        #expect(strategy.plan(for: chain.state).assignments == [])
        #expect(chain.state.unplaceableReason(app) == "waits for pi1, which has its volumes")
        chain.state.nodes[chain.id(0)]?.absent = false
        var bound = AppRecord(specification: withVolume("bound"), address: IPv4Address(0), preferredNode: nil, since: 0)
        bound.volumeNode = chain.id(2)
        #expect(chain.state.candidates(for: bound) == [chain.id(2)])
    }

    /// A start that fails where the volumes are is neither tried elsewhere nor given up.
    @Test func anAppIsTriedAgainWhereItsVolumesAre() throws {
        var chain = try chain()
        let time = chain.state.time
        chain.state.apps["store"]?.requeue(.quote("a test"), at: time)
        chain.state.queue.append("store")
        for _ in 0..<3 {
            for _ in 0..<70 where chain.state.apps["store"]?.phase == .pending {
                try chain.grow(reports: chain.reports())
            }
            let app = try #require(chain.state.apps["store"])
            #expect(app.phase == .placed && app.node == chain.id(0))
            let failed = Receipt(app: "store", incarnation: app.incarnation, outcome: .failed, reason: "no")
            try chain.grow([.receipt(failed)])
            #expect(chain.state.apps["store"]?.phase == .pending)
        }
    }

    // MARK: Apps that are removed and submitted again, in blocks without records of data

    private func replace(
        _ chain: inout TestChain, _ recovery: RecoveryPolicy = .wait, on node: NodeID? = nil
    ) throws -> AppRecord {
        try chain.grow([.remove(app: "store")])
        #expect(chain.state.apps["store"] == nil)
        try chain.grow([.submit([SubmittedApp(specification: withVolume("store", recovery), preferredNode: node)])])
        #expect(try SiteState(snapshot: chain.state.snapshot, genesis: chain.genesis) == chain.state)
        return try #require(chain.state.apps["store"])
    }

    @Test(arguments: [RecoveryPolicy.wait, .fresh]) func anAppSubmittedAgainStartsWhereItsVolumesAre(
        _ recovery: RecoveryPolicy
    ) throws {
        var chain = try chain(recovery, format: 2)
        // By its load alone it would start elsewhere.
        chain.base[0] = 600_000
        for _ in 0..<5 { try chain.grow(reports: chain.reports()) }
        let app = try replace(&chain, recovery)
        #expect((recovery == .wait ? app.volumeNode : app.preferredNode) == chain.id(0))
        try chain.grow(reports: chain.reports())
        #expect(chain.state.apps["store"]?.node == chain.id(0))
    }

    @Test func anAppSubmittedAgainWaitsForTheDeviceWithItsVolumes() throws {
        var chain = try chain(format: 2)
        try chain.lose(0)
        _ = try replace(&chain)
        for _ in 0..<20 { try chain.grow(reports: chain.reports(silent: [0])) }
        let app = try #require(chain.state.apps["store"])
        #expect(app.phase == .pending && app.reason == "waits for pi1, which has its volumes")
        for _ in 0..<3 { try chain.grow(reports: chain.reports()) }
        #expect(chain.state.apps["store"]?.node == chain.id(0))
    }

    @Test func theOperatorCanStartAnAppAwayFromItsOldVolumes() throws {
        var chain = try chain(format: 2)
        let other = chain.id(1)
        #expect(try replace(&chain, on: other).volumeNode == nil)
        try chain.grow(reports: chain.reports())
        #expect(chain.state.apps["store"]?.node == chain.id(1))
    }

    @Test func volumesOfADismissedDeviceAreForgotten() throws {
        var chain = try chain(format: 2)
        try chain.grow([.remove(app: "store")])
        #expect(chain.state.keptVolumes == [KeptVolumes(app: "store", node: chain.id(0))])
        let dismissal = chain.order(.dismiss(chain.id(0)))
        try chain.grow([.other(dismissal)], by: 1)
        #expect(chain.state.keptVolumes == [])
    }

    // MARK: Reports that contradict the chain

    /// Reports of all nodes in which nobody has `counter`.
    private func reportsWithout(_ chain: inout TestChain, silent: Int? = nil) -> [SignedMessage] {
        var messages: [SignedMessage] = []
        for index in chain.keys.indices where index != silent { messages.append(chain.report(by: index)) }
        return messages
    }

    @Test func anAppThatItsNodeNoLongerReportsIsPlacedAnew() throws {
        var chain = try TestChain.counting()
        try chain.grow(reports: chain.reports())
        let seen = try #require(chain.state.apps["counter"]?.seenAt)
        #expect(seen == chain.state.time)
        while chain.state.time - seen < SiteState.missingAfter {
            #expect(chain.state.apps["counter"]?.phase == .running)
            try chain.grow(reports: reportsWithout(&chain))
        }
        let app = try #require(chain.state.apps["counter"])
        #expect(app.phase == .pending && app.reason == "pi1 no longer reports it" && chain.state.queue == ["counter"])
        try chain.grow(reports: reportsWithout(&chain))
        #expect(try #require(chain.state.apps["counter"]).incarnation > 1)
    }

    @Test func oneReportOfTheAppIsEnough() throws {
        var chain = try TestChain.counting()
        for number in 1...200 {
            try chain.grow(reports: number % 50 == 0 ? chain.reports() : reportsWithout(&chain))
            #expect(chain.state.apps["counter"]?.phase == .running && chain.state.apps["counter"]?.incarnation == 1)
        }
    }

    /// A silent node's reports lack nothing, and after a silence it gets the time to start what it has.
    @Test func missingReportsDoNotMarkAnAppAsLost() throws {
        var chain = TestChain(nodes: 3, parameters: SiteParameters(absentAfter: 600_000))
        try chain.grow(reports: chain.reports())
        try chain.run("counter", on: 0)
        for _ in 0..<120 { try chain.grow(reports: reportsWithout(&chain, silent: 0)) }
        #expect(chain.state.apps["counter"]?.phase == .running)
        for _ in 0..<59 { try chain.grow(reports: reportsWithout(&chain)) }
        #expect(chain.state.apps["counter"]?.phase == .running)
        for _ in 0..<3 { try chain.grow(reports: reportsWithout(&chain)) }
        #expect(chain.state.apps["counter"]?.phase != .running)
    }

    @Test func whatIsPlacedOrMovesIsNotMissing() throws {
        var chain = TestChain(nodes: 3, parameters: SiteParameters(moveDeadline: 300_000))
        try chain.grow(reports: chain.reports())
        try chain.run("counter", on: 0)
        try chain.grow([.submit([SubmittedApp(specification: .test("slow"), preferredNode: chain.id(1))])])
        try chain.grow()
        let (height, time, target) = (chain.state.height, chain.state.time, chain.id(2))
        chain.state.apps["counter"]?.phase = .moving
        chain.state.apps["counter"]?.move = MoveOrder(
            to: target, incarnation: 50, height: height, deadline: time + 300_000)
        for _ in 0..<100 { try chain.grow(reports: reportsWithout(&chain)) }
        #expect(chain.state.apps["counter"]?.phase == .moving)
        #expect(chain.state.apps["slow"]?.phase == .placed)
        // Its time begins when the move has ended.
        while chain.state.apps["counter"]?.phase == .moving { try chain.grow(reports: reportsWithout(&chain)) }
        #expect(chain.state.apps["counter"]?.phase == .running)
        #expect(chain.state.apps["counter"]?.seenAt == chain.state.time)
    }

    /// The highest incarnation is the app, and of that one the copy of the chain's assignee.
    @Test func onlyTheReportOfTheAssignedNodeCounts() throws {
        var chain = try TestChain.counting()
        try chain.lose(0)
        try chain.grow(reports: reportsWithout(&chain, silent: 0))
        let placed = try #require(chain.state.apps["counter"])
        let holder = try #require(chain.keys.firstIndex { $0.nodeID == placed.node })
        try chain.grow(
            [.receipt(Receipt(app: "counter", incarnation: placed.incarnation, outcome: .running))], by: holder)
        let before = try #require(chain.state.apps["counter"])
        #expect(!before.isCurrent(on: chain.id(0), as: 1) && !before.isCurrent(on: chain.id(0), as: before.incarnation))
        #expect(
            !before.isCurrent(on: chain.id(holder), as: 1)
                && before.isCurrent(on: chain.id(holder), as: before.incarnation))
        // The old copy in its old incarnation, and in the new one: both say nothing of the app.
        let newest = chain.report(by: 0, apps: ["counter": 900])
        var old = chain
        old.state.apps["counter"]?.incarnation = 1
        let superseded = old.report(by: 0, apps: ["counter": 900])
        for message in [newest, superseded] {
            var other = chain
            try other.grow(reports: [message])
            #expect(other.state.apps["counter"] == before)
        }
        try chain.grow(reports: [chain.report(by: holder, apps: ["counter": 300])])
        #expect(chain.state.apps["counter"]?.demand?.cpu == 300)
        #expect(chain.state.apps["counter"]?.seenAt == chain.state.time)
    }

    /// The target of a move was cut off after it had restored the app. Its receipt is in a block before its report is.
    @Test func whoSendsAReceiptIsThere() throws {
        var chain = TestChain(nodes: 3, parameters: SiteParameters(moveDeadline: 300_000))
        try chain.grow(reports: chain.reports())
        try chain.run("counter", on: 0)
        let (height, time, target) = (chain.state.height, chain.state.time, chain.id(2))
        chain.state.apps["counter"]?.phase = .moving
        chain.state.apps["counter"]?.move = MoveOrder(
            to: target, incarnation: 50, height: height, deadline: time + 300_000)
        for _ in 0..<6 { try chain.grow(reports: chain.reports(silent: [2]), after: 3_000) }
        #expect(chain.state.nodes[target]?.absent == true && chain.state.apps["counter"]?.phase == .moving)
        let arrived = Receipt(app: "counter", incarnation: 50, outcome: .running)
        try chain.grow([.receipt(arrived)], by: 2, reports: chain.reports(silent: [2]))
        #expect(chain.state.nodes[target]?.absent == false)
        #expect(chain.state.apps["counter"]?.phase == .running && chain.state.apps["counter"]?.node == target)
    }
}

extension TestChain {
    /// Three nodes, and `counter`, which runs on the first.
    static func counting() throws -> TestChain {
        var chain = TestChain(nodes: 3)
        try chain.grow(reports: chain.reports())
        try chain.run("counter", on: 0)
        return chain
    }

    /// The node is silent until it is absent.
    mutating func lose(_ node: Int) throws {
        for _ in 0..<40 where state.nodes[id(node)]?.absent == false { try grow(reports: reports(silent: [node])) }
        #expect(state.nodes[id(node)]?.absent == true)
    }
}

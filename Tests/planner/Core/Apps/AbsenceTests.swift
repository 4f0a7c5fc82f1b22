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
    private func chain(_ recovery: RecoveryPolicy = .wait, strategy: String = "balance") throws -> TestChain {
        var chain = TestChain(nodes: 3, parameters: SiteParameters(strategy: strategy))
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
        var chain = try TestChain.inNewestFormat(nodes: 1)
        try chain.run("counter", on: 0)
        let before = chain.state.apps["counter"]
        for _ in 0..<20 { try chain.grow() }
        #expect(chain.state.nodes[chain.id(0)]?.absent == false && chain.state.apps["counter"] == before)
        #expect(chain.state.timeUntilAbsence == nil)
    }

    private func lose(_ node: Int, _ chain: inout TestChain) throws {
        for _ in 0..<40 where chain.state.nodes[chain.id(node)]?.absent == false {
            try chain.grow(reports: chain.reports(silent: [node]))
        }
        #expect(chain.state.nodes[chain.id(node)]?.absent == true)
    }

    @Test(arguments: ["balance", "paper"]) func anAppWaitsForTheDeviceThatHasItsVolumes(_ strategy: String) throws {
        var chain = try chain(strategy: strategy)
        let before = try #require(chain.state.apps["store"])
        try lose(0, &chain)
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
        try lose(0, &chain)
        try chain.grow([.submit([SubmittedApp(specification: .test("other"))])], by: 0)
        let back = try #require(chain.state.apps["store"])
        #expect(chain.state.nodes[chain.id(0)]?.absent == false)
        #expect(back.phase == .running && back.node == before.node && back.incarnation == before.incarnation)
    }

    @Test func aFreshStartIsMadeElsewhere() throws {
        var chain = try chain(.fresh)
        try lose(0, &chain)
        try chain.grow(reports: chain.reports(silent: [0]))
        let app = try #require(chain.state.apps["store"])
        #expect(app.phase == .placed && app.node != chain.id(0) && app.volumeNode == nil)
    }

    /// Nothing is in its volumes yet.
    @Test func anAppThatNeverRanWaitsForNobody() throws {
        var chain = TestChain(nodes: 3)
        try chain.grow(reports: chain.reports())
        try chain.grow([.submit([SubmittedApp(specification: withVolume("store"), preferredNode: chain.id(0))])])
        try chain.grow(reports: chain.reports())
        #expect(chain.state.apps["store"]?.node == chain.id(0))
        try lose(0, &chain)
        try chain.grow(reports: chain.reports(silent: [0]))
        #expect(chain.state.apps["store"]?.node.map { $0 != chain.id(0) } == true)
    }

    @Test(arguments: ["balance", "paper"]) func noStrategyPlacesAnAppAwayFromItsVolumes(_ strategy: String) throws {
        var chain = try chain(strategy: strategy)
        // In the queue, with its volumes on the first node, which is full or away.
        chain.base[0] = 990_000
        try chain.grow(reports: chain.reports())
        let time = chain.state.time
        chain.state.apps["store"]?.requeue("a test", at: time)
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
        chain.state.apps["store"]?.requeue("a test", at: time)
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

    // MARK: Apps that are removed and submitted again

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
        var chain = try chain(recovery)
        // By its load alone it would start elsewhere.
        chain.base[0] = 600_000
        for _ in 0..<5 { try chain.grow(reports: chain.reports()) }
        let app = try replace(&chain, recovery)
        #expect((recovery == .wait ? app.volumeNode : app.preferredNode) == chain.id(0))
        try chain.grow(reports: chain.reports())
        #expect(chain.state.apps["store"]?.node == chain.id(0))
    }

    @Test func anAppSubmittedAgainWaitsForTheDeviceWithItsVolumes() throws {
        var chain = try chain()
        try lose(0, &chain)
        _ = try replace(&chain)
        for _ in 0..<20 { try chain.grow(reports: chain.reports(silent: [0])) }
        let app = try #require(chain.state.apps["store"])
        #expect(app.phase == .pending && app.reason == "waits for pi1, which has its volumes")
        for _ in 0..<3 { try chain.grow(reports: chain.reports()) }
        #expect(chain.state.apps["store"]?.node == chain.id(0))
    }

    @Test func theOperatorCanStartAnAppAwayFromItsOldVolumes() throws {
        var chain = try chain()
        let other = chain.id(1)
        #expect(try replace(&chain, on: other).volumeNode == nil)
        try chain.grow(reports: chain.reports())
        #expect(chain.state.apps["store"]?.node == chain.id(1))
    }

    @Test func volumesOfADismissedDeviceAreForgotten() throws {
        var chain = try chain()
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

    private func counting() throws -> TestChain {
        var chain = TestChain(nodes: 3)
        try chain.grow(reports: chain.reports())
        try chain.run("counter", on: 0)
        return chain
    }

    @Test func anAppThatItsNodeNoLongerReportsIsPlacedAnew() throws {
        var chain = try counting()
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
        var chain = try counting()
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
        var chain = try counting()
        try lose(0, &chain)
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

    // MARK: Nodes that come back with the memory of their apps

    /// `counter` ran on the first node, which fell silent, and was started anew elsewhere.
    private func replaced() throws -> (chain: TestChain, before: AppRecord, holder: Int) {
        var chain = try counting()
        let before = try #require(chain.state.apps["counter"])
        try lose(0, &chain)
        for _ in 0..<5 where chain.state.apps["counter"]?.phase != .placed {
            try chain.grow(reports: chain.reports(silent: [0]))
        }
        let app = try #require(chain.state.apps["counter"])
        let holder = try #require(chain.keys.indices.first { chain.id($0) == app.node })
        #expect(holder != 0 && app.phase == .placed)
        try chain.grow([.receipt(Receipt(app: "counter", incarnation: app.incarnation, outcome: .running))], by: holder)
        #expect(chain.state.apps["counter"]?.phase == .running)
        return (chain, before, holder)
    }

    private let kept = Receipt(app: "counter", incarnation: 1, outcome: .kept)

    @Test func anAppGoesOnWhereItStillHasItsMemory() throws {
        var (chain, before, holder) = try replaced()
        let placed = try #require(chain.state.placement(for: chain.id(0)).apps.first)
        #expect(placed.former == FormerCopy(node: chain.id(0), incarnation: before.incarnation))
        try chain.grow([.receipt(kept)], by: 0)
        let returning = try #require(chain.state.apps["counter"])
        #expect(returning.phase == .moving && returning.node == chain.id(holder))
        #expect(returning.move?.cause == .returning && returning.move?.to == chain.id(0))
        let released = Receipt(app: "counter", incarnation: returning.incarnation, outcome: .released)
        try chain.grow([.receipt(released)], by: holder)
        let back = try #require(chain.state.apps["counter"])
        #expect(back.phase == .running && back.node == chain.id(0) && back.incarnation == before.incarnation)
        #expect(back.former == nil && back.reason == "pi1 was silent, and the app has gone on there")
        #expect(try SiteState(snapshot: chain.state.snapshot, genesis: chain.genesis) == chain.state)
    }

    /// The first node lost its power: it is back, but has no memory of the app.
    @Test func theNewestNodeThatFellSilentCounts() throws {
        var (chain, _, holder) = try replaced()
        let second = try #require(chain.state.apps["counter"])
        for _ in 0..<3 { try chain.grow(reports: chain.reports()) }
        try lose(holder, &chain)
        let former = try #require(chain.state.apps["counter"]?.former)
        #expect(former.node == chain.id(holder) && former.incarnation == second.incarnation)
    }

    @Test func anAppThatNoNodeHasYetGoesOnAtOnce() throws {
        var chain = try counting()
        try lose(0, &chain)
        #expect(chain.state.apps["counter"]?.phase == .pending)
        #expect(chain.state.placement(for: chain.id(0)).apps.first?.node == .zero)
        var state = chain.state
        try state.apply(.receipt(kept), sender: chain.id(0), sequence: .max, at: state.time)
        let back = try #require(state.apps["counter"])
        #expect(back.phase == .running && back.node == chain.id(0) && back.incarnation == 1)
        #expect(state.queue == [])
    }

    @Test func aNewCopyThatFallsSilentNeedsNotConfirm() throws {
        var (chain, _, holder) = try replaced()
        try chain.grow([.receipt(kept)], by: 0)
        try lose(holder, &chain)
        let back = try #require(chain.state.apps["counter"])
        #expect(back.phase == .running && back.node == chain.id(0) && back.incarnation == 1)
    }

    /// The device with the new copy is dismissed. It may not know that yet, and still run the app.
    @Test func anAppReturnsOnlyAfterARemovedNodeMustHaveStoppedIt() throws {
        var (chain, before, holder) = try replaced()
        let dismissal = chain.transaction(.other(chain.order(.dismiss(chain.id(holder)))), by: 0)
        let receipt = chain.transaction(.receipt(kept), by: 0)
        var block = chain.block(transactions: [dismissal, receipt])
        #expect(block.body.transactions == [dismissal])
        chain.state = try Validity.check(block, after: chain.state)
        let removedAt = chain.state.time
        // Meanwhile the first device keeps its copy, and the removed one is told to stop the app.
        let placed = try #require(chain.state.placement(for: chain.id(0)).apps.first)
        #expect(placed.node == .zero && placed.former?.incarnation == before.incarnation)
        #expect(chain.state.placement(for: chain.id(holder)).apps == [])
        while chain.state.apps["counter"]?.phase == .running {
            block = chain.block(transactions: [receipt], reports: chain.reports(silent: [holder]))
            #expect(block.body.transactions == [])
            chain.state = try Validity.check(block, after: chain.state)
        }
        #expect(chain.state.time - removedAt > chain.state.parameters.absentAfter)
        chain.state = try Validity.check(chain.block(transactions: [receipt]), after: chain.state)
        let app = try #require(chain.state.apps["counter"])
        #expect((app.move?.to ?? app.node) == chain.id(0))
        #expect((app.move?.incarnation ?? app.incarnation) == before.incarnation)
    }

    /// Earlier versions let the app return at once. What they have committed stays valid, but nobody votes for it any more.
    @Test func aNewBlockThatReturnsAnAppTooEarlyGetsNoVotes() throws {
        var (chain, _, holder) = try replaced()
        try chain.grow([.other(chain.order(.dismiss(chain.id(holder))))])
        let receipt = chain.transaction(.receipt(kept), by: 0)
        let patient = chain.block(transactions: [receipt])
        var (header, body) = (patient.header, patient.body)
        var transition = StateTransition(chain.state, height: header.height, time: header.time)
        transition.apply(body.plan)
        try transition.apply(.receipt(kept), sender: chain.id(0), sequence: receipt.sequence)
        var after = transition.finish()
        after.term = header.term
        after.addDraw(try #require(header.draw.output))
        body.transactions = [receipt]
        header.body = body.hash
        header.stateRoot = after.root
        let hasty = chain.sign(header, body, by: 0)
        #expect(try Validity.check(hasty, after: chain.state).apps["counter"]?.node == chain.id(0))
        let voter = PlannerConfiguration(
            here: chain.id(3 - holder), name: "voter", vrf: chain.keys[3 - holder].vrf.publicKey, site: "lab",
            operatorKey: chain.genesis.operatorKey, parameters: chain.state.parameters, expect: 3)
        var agreement = try AgreementDriver(voter, .strict, stored: nil)
        _ = agreement.open(after: chain.state, TransactionPool(), at: 0)
        func refusal(_ block: Block) -> Refusal.Reason? {
            agreement.check(block, round: 0, TransactionPool(), at: 0).refusalIfFresh?.reason
        }
        #expect(refusal(patient) == nil && refusal(hasty) == .transactionTooEarly)
    }

    /// Only the node that had the app can bring it back, only in that incarnation, and not for ever.
    @Test func otherCopiesDoNotReplaceTheNewOne() throws {
        var (chain, _, holder) = try replaced()
        let time = chain.state.time
        let id = chain.id(0)
        let other = Receipt(app: "counter", incarnation: 2, outcome: .kept)
        for (receipt, sender) in [(other, id), (kept, chain.id(holder)), (kept, chain.id(3 - holder))] {
            #expect(throws: Refusal.self) {
                try chain.state.check(.receipt(receipt), sender: sender, sequence: .max, at: time)
            }
        }
        try chain.state.check(.receipt(kept), sender: id, sequence: .max, at: time)
        while chain.state.time < time + SiteState.returnTime { try chain.grow(reports: chain.reports()) }
        #expect(chain.state.apps["counter"]?.former == nil)
        #expect(throws: Refusal.self) {
            try chain.state.check(.receipt(kept), sender: id, sequence: .max, at: chain.state.time)
        }
    }
}

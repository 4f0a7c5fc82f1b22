import Contracts
import Testing

@testable import PlannerCore

/// Nodes that come back with the memory of their apps.
@Suite struct ReturnTests {
    /// `counter` ran on the first node, which fell silent, and was started anew elsewhere.
    private func replaced() throws -> (chain: TestChain, before: AppRecord, holder: Int) {
        var chain = try TestChain.counting()
        let before = try #require(chain.state.apps["counter"])
        try chain.lose(0)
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
        #expect(back.former == nil && back.why == AppReason(.returnedWithoutWrites, "pi1", "pi\(holder + 1)"))
        #expect(try SiteState(snapshot: chain.state.snapshot, genesis: chain.genesis) == chain.state)
    }

    /// The first node lost its power: it is back, but has no memory of the app.
    @Test func theNewestNodeThatFellSilentCounts() throws {
        var (chain, _, holder) = try replaced()
        let second = try #require(chain.state.apps["counter"])
        for _ in 0..<3 { try chain.grow(reports: chain.reports()) }
        try chain.lose(holder)
        let former = try #require(chain.state.apps["counter"]?.former)
        #expect(former.node == chain.id(holder) && former.incarnation == second.incarnation)
    }

    @Test func anAppThatNoNodeHasYetGoesOnAtOnce() throws {
        var chain = try TestChain.counting()
        try chain.lose(0)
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
        try chain.lose(holder)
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

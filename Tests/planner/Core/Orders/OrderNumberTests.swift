import Contracts
import Identity
import Machine
import Testing

@testable import PlannerCore

/// A browser must not lock the operator out, and only an order that was carried out counts as done.
@Suite struct OrderNumberTests {
    private static let browser = SigningKey(seed: [UInt8](repeating: 9, count: 32))!

    private func raise(_ chain: inout TestChain, to format: UInt32) throws {
        chain.facts[0] = .test(readingUpTo: format)
        try chain.grow(reports: chain.reports())
        #expect(chain.state.format == format)
    }

    /// A site in which the browser may drain.
    private func site(format: UInt32) throws -> TestChain {
        var chain = try TestChain.reporting(nodes: 1, format: format)
        let rights = Delegation(key: Self.browser.publicKey, name: "phone", actions: .drain, expires: .max)
        if format >= 2 { try chain.grow([.other(chain.order(.delegate(rights)))]) }
        return chain
    }

    private func drain(_ series: Order.Series, _ sequence: UInt64, by key: SigningKey, _ chain: TestChain)
        -> SignedOrder
    {
        let order = Order(genesis: chain.genesis.hash, series: series, sequence: sequence, action: .drain(chain.id(0)))
        return SignedOrder(order: order, signature: key.sign(order.signedBytes))
    }

    /// Fills the shared series as a device with an earlier version allows it.
    private func flood(from first: UInt64, by key: SigningKey, _ chain: inout TestChain) throws {
        let all = (0...UInt64(ReplayWindow.size)).map { Ask.other(.order(drain(.shared, first + $0, by: key, chain))) }
        try chain.grow(Array(all[..<128]))
        try chain.grow(Array(all[128...]))
        #expect(chain.state.orders.floor == first + 1)
    }

    /// What a client is told at once: "done", a problem's code, or "sent".
    private func answer(to order: SignedOrder, _ chain: TestChain) -> String {
        var requests = Requests(here: chain.id(0))
        guard case .effect(.answer(_, let problem)) = requests.order(RequestID(1), order, chain.state, at: 0)[0] else {
            return "sent"
        }
        return problem?.code ?? "done"
    }

    private func now(_ chain: TestChain) -> UInt64 { UInt64(chain.state.time) * 1_000 }

    private func expectThatTheOperatorCanOrder(_ chain: inout TestChain) throws {
        let number = try chain.state.nextNumberOfOperator(microseconds: now(chain), random: 7)
        let order = number.order(.undrain(chain.id(0)), genesis: chain.genesis.hash)
        let signed = SignedOrder(order: order, signature: SigningKey.testOperator.sign(order.signedBytes))
        #expect(answer(to: signed, chain) == "sent")
        try chain.grow([.other(.order(signed))])
        #expect(chain.state.nodes[chain.id(0)]?.isDrained == false && answer(to: signed, chain) == "done")
    }

    /// In format 1 only the operator's own clock can have been ahead.
    @Test(arguments: [1, 2, 3] as [UInt32]) func theOperatorOrdersAfterNumbersFarAhead(format: UInt32) throws {
        var chain = try site(format: format)
        try flood(from: 1 << 62, by: format == 1 ? .testOperator : Self.browser, &chain)
        #expect(answer(to: drain(.shared, now(chain), by: .testOperator, chain), chain) == "bad-order-number")
        try expectThatTheOperatorCanOrder(&chain)
    }

    @Test func aSiteWithoutAnyNumberLeftIsFreeAfterItsUpdate() throws {
        var chain = try site(format: 2)
        let old = drain(.shared, now(chain), by: .testOperator, chain)
        try chain.grow([.other(.order(old))])
        try flood(from: .max - UInt64(ReplayWindow.size), by: Self.browser, &chain)
        let problem = #expect(throws: Problem.self) { try chain.state.nextNumberOfOperator(microseconds: 1, random: 1) }
        #expect(problem?.detail == "all numbers for orders are used up")

        try raise(&chain, to: 3)
        try expectThatTheOperatorCanOrder(&chain)
        #expect(answer(to: old, chain) == "bad-order-number")
        let number = try chain.state.nextNumberOfDelegate(random: 5)
        try chain.grow([.other(.order(drain(number.series, number.sequence, by: Self.browser, chain)))])
        #expect(chain.state.nodes[chain.id(0)]?.isDrained == true)
        #expect(try SiteState(snapshot: chain.state.snapshot, genesis: chain.genesis) == chain.state)
    }

    @Test func aBrowserGetsNoNumberOfTheOperatorAndNoneFarAhead() throws {
        let (older, newer) = (try site(format: 2), try site(format: 3))
        #expect(answer(to: drain(.shared, 1 << 62, by: Self.browser, older), older) == "bad-order-number")
        #expect(answer(to: drain(.shared, now(older), by: Self.browser, older), older) == "sent")
        #expect(answer(to: drain(.operator, 1, by: .testOperator, older), older) == "format-not-agreed")
        #expect(answer(to: drain(.operator, now(newer), by: Self.browser, newer), newer) == "bad-order-signature")
        // Also a member that lies gets it into no block.
        #expect(throws: Refusal.self) { try newer.state.check(drain(.delegates, .max, by: Self.browser, newer).order) }
    }

    @Test func aWindowHasAnUnusedNumberAsLongAsThereIsOne() {
        for seed in 0..<20 as Range<UInt64> {
            var random = SplitMix64(seed: seed)
            var window = ReplayWindow()
            for step in 0..<600 {
                window.insert(step.isMultiple(of: 2) ? .max - random.next() % 2_000 : random.next())
                let number = window.unused(near: random.next() >> (seed * 3), random: random.next())
                #expect(number.map(window.contains) == false, "seed \(seed)")
            }
        }
    }
}

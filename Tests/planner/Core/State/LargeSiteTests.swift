import Contracts
import Testing

@testable import PlannerCore

struct LargeSiteTests {
    @Test func twoHundredDevicesRunTwoThousandAppsAndComeToRest() throws {
        var test = TestChain(nodes: 200, parameters: SiteParameters(quietInterval: 60_000, voters: 7))
        var chain = try Chain(test.record)
        let voters = test.keys.indices.filter { test.state.isVoter(test.id($0)) }
        let places = Dictionary(uniqueKeysWithValues: test.keys.enumerated().map { ($1.nodeID, $0) })
        func commit(_ transactions: [SignedMessage] = [], reports: [SignedMessage] = [], after: Int64 = 1_000) throws {
            let block = test.block(transactions: transactions, reports: reports, builder: voters[0], after: after)
            try chain.append(test.certify(block, by: voters))
            test.state = chain.state
        }
        try commit(reports: test.reports())
        let orders = (0..<10).map { project in
            test.transaction(.submit((0..<200).map { SubmittedApp(specification: .test("p\(project)-\($0)")) }), by: 0)
        }
        try commit(orders)
        for _ in 0..<12 {
            let receipts = test.state.apps.ascending.filter { $0.phase == .placed }.map { app in
                let receipt = Receipt(app: app.name, incarnation: app.incarnation, outcome: .running)
                return test.transaction(.receipt(receipt), by: app.node.flatMap { places[$0] } ?? 0)
            }
            try commit(receipts)
        }
        try commit(reports: test.reports())
        try commit(after: 60_000)
        let state = chain.state
        #expect(state.isAtRest && state.problems.isEmpty && !state.hasDecision(at: state.time + 60_000))
        #expect(state.appStatuses.count(where: { $0.phase == .running }) == 2_000)
        #expect(state.nodeStatuses(reachable: []).allSatisfy { $0.apps.count == 10 })
        let bytes = try #require(chain.snapshot).encoded
        #expect(try Chain(snapshot: bytes, founding: test.record).state == state)
    }
}

import Contracts
import Glibc
import PlannerStorage
import Runtime
import TestSupport
import Testing

@testable import PlannerCore

struct LargeSiteTests {
    private let temporary = TemporaryDirectory()
    /// Tests/EndToEnd/large_site.py names a folder, and starts a real planner with what is stored there.
    private var directory: String { getenv("POISE_LARGE_SITE").map { String(cString: $0) } ?? temporary.path }

    @Test func twoHundredDevicesRunTwoThousandAppsAndComeToRest() throws {
        var test = TestChain(nodes: 200, parameters: SiteParameters(quietInterval: 60_000, voters: 7))
        var chain = try Chain(test.record)
        var history = History()
        let store = try ChainStore(directory: directory)
        try store.persist(genesis: test.record.encoded)
        try DurableFile(path: "\(directory)/identity").write(test.keys[0].seed)
        let voters = test.keys.indices.filter { test.state.isVoter(test.id($0)) }
        let places = Dictionary(uniqueKeysWithValues: test.keys.enumerated().map { ($1.nodeID, $0) })
        func commit(_ transactions: [SignedMessage] = [], reports: [SignedMessage] = [], after: Int64 = 1_000) throws {
            let block = test.block(transactions: transactions, reports: reports, builder: voters[0], after: after)
            let committed = test.certify(block, by: voters)
            try chain.append(committed)
            try store.commit(committed)
            history.add(committed, isQuiet: true)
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
        try store.persist(StoredSnapshot(height: state.height, bytes: bytes))
        #expect(try store.snapshot()?.bytes == bytes)
        let read = try History(encoded: history.encoded)
        #expect(read.values(.hour).keys.count { $0.hasPrefix("app/") } == 2_000)
        #expect(read.values(.hour, app: "p9-199").keys.filter { !$0.hasPrefix("cpu/") } == ["app/p9-199"])
    }
}

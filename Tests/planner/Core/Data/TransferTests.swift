import Contracts
import Testing

@testable import PlannerCore

extension TestChain {
    /// Lets the devices do so many steps of the open transfers.
    mutating func transfer(steps: Int = 3, failure: String? = nil) throws {
        for _ in 0..<steps {
            let record = try #require(state.openTransfers.first)
            let result = ChoreResult(
                kind: .transfer, subject: "\(record.order.id)", number: record.number, failure: failure)
            try grow([.other(.chore(result))], by: try index(of: record.worker), after: 1)
        }
    }
}

@Suite struct TransferTests {
    private var chain: TestChain

    /// The app has stopped on the first node.
    init() throws {
        chain = try TestChain.withData()
        try chain.up(.with("web", "db"), on: 0)
        try chain.settle(blocks: 3)
        try chain.perform(.data(.stop(apps: ["web"])))
    }

    private var move: Order.Action {
        let data = [DataName(kind: .volume, name: "db")]
        return .data(.transfer(DataTransfer(id: 7, data: data, source: chain.id(0), target: chain.id(1))))
    }

    private var remaining: [RemainingData.State]? { chain.state.remainingData(on: chain.id(0))?.map(\.state) }

    @Test mutating func noAppStartsUntilTheLastStep() throws {
        try chain.perform(move)
        try chain.perform(.data(.start(apps: ["web"])))
        for home in ["pi1", "pi1", "pi2"] {
            try chain.settle(blocks: 2)
            #expect(try chain.web.phase == .pending && chain.data("db").node == home)
            try chain.expectSnapshotRestoresState()
            try chain.transfer(steps: 1)
        }
        try chain.settle(blocks: 2)
        #expect(chain.place("web") == 1)
    }

    @Test(arguments: 0...1) mutating func itWaitsForASilentTargetUntilAnAppIsHeldUp(steps: Int) throws {
        try chain.perform(move)
        try chain.transfer(steps: steps)
        try chain.settle(silent: [1], blocks: 25)
        #expect(chain.state.openTransfers.count == 1)
        try chain.perform(.data(.start(apps: ["web"])))
        try chain.settle(silent: [1], blocks: 3)
        #expect(chain.place("web") == 0 && chain.state.transfers.map(\.failure) == ["pi2 fell silent"])
    }

    @Test mutating func dataInUseIsRefused() throws {
        try chain.perform(.data(.start(apps: ["web"])))
        try chain.settle(blocks: 2)
        #expect(chain.refusal(move)?.reason == .dataInUse)
    }

    @Test mutating func aDrainTriesEachTargetAndAgainWhenItIsAsked() throws {
        try chain.perform(.drain(chain.id(0)))
        try chain.transfer(steps: 2, failure: "no room")
        #expect(remaining == [.failed] && chain.state.openTransfers.isEmpty)
        try chain.perform(.drain(chain.id(0)))
        try chain.transfer()
        #expect(try remaining == [] && chain.data("db").node != "pi1")
    }

    @Test(arguments: [true, false]) mutating func aDeviceLeavesOnlyAfterItsData(isRemoved: Bool) throws {
        if isRemoved { try chain.perform(.remove(app: "web")) }
        try chain.grow([.other(.leave(since: 0))])
        chain.state.nodes[chain.id(0)]?.leaveDeadline = 0
        try chain.settle(blocks: 2)
        #expect(remaining == [.moving])
        try chain.transfer()
        #expect(try chain.state.nodes[chain.id(0)] == nil && !chain.data("db").isLost)
    }

    @Test mutating func aFileThatWasChangedInTheLastMomentGetsARecord() throws {
        try chain.up(.test("job"), on: 1)
        try chain.settle(blocks: 2)
        let job = try #require(chain.state.apps["job"])
        try chain.perform(.run(.stop, apps: ["job"]))
        try chain.send(
            Receipt(app: "job", incarnation: job.incarnation, outcome: .completed, hasImageVolumes: true), by: job.node)
        #expect(try chain.data("job").nodeID == job.node)
    }
}

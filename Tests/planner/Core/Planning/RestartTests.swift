import Contracts
import Testing

@testable import PlannerCore

/// Apps that can't move live, and moves that fail again and again.
@Suite struct RestartTests {
    private let why = "it uses io_uring: switch that off"

    private func unmovable() throws -> TestChain {
        var chain = try TestChain.web()
        try chain.perform(.move(app: "web", to: chain.id(1)))
        try chain.refuse(why, isLasting: true)
        return chain
    }

    private func source(_ chain: TestChain) throws -> NodeStatus {
        try #require(chain.state.nodeStatuses(reachable: []).first)
    }

    /// Refuses each move that begins within this time.
    /// - Returns: the moves.
    private func refuseMoves(for milliseconds: Int64, _ chain: inout TestChain) throws -> [MoveOrder] {
        var moves: [MoveOrder] = []
        let end = chain.state.time + milliseconds
        while chain.state.time < end {
            try chain.grow(reports: chain.reports(), after: 5_000)
            guard let move = try chain.web.move else { continue }
            moves.append(move)
            try chain.refuse("the disk is full")
        }
        return moves
    }

    @Test func oneAttemptMakesItKnown() throws {
        let chain = try unmovable()
        #expect(try chain.webStatus.liveMoveRefusal == why)
        #expect(try chain.webStatus.memoryLoss == nil)
        #expect(chain.lastEvents == ["web can't move live: \(why)"])
        let explanation = try #require(chain.state.explanation(of: "web"))
        #expect(explanation.liveMoveRefusal == why && explanation.rule.contains("can't move live"))
        try chain.expectSnapshotRestoresState()
    }

    @Test(arguments: ["balance", "paper"], [false, true])
    func strategiesLeaveItAlone(_ strategy: String, _ isKnown: Bool) throws {
        var chain = try isKnown ? unmovable() : TestChain.web()
        chain.state.parameters.strategy = strategy
        chain.base[0] = 600_000
        var hasMoved = false
        for _ in 0..<80 where !hasMoved {
            try chain.grow(reports: chain.reports(demand: ["web": 700]), after: 5_000)
            hasMoved = try chain.web.move != nil
        }
        #expect(hasMoved != isKnown)
    }

    @Test func onlyANewVersionOrALiveMoveEndsIt() throws {
        var chain = try unmovable()
        try chain.perform(.restart(app: "web"))
        try chain.start()
        #expect(try chain.web.liveMoveRefusal == why)
        var moved = chain
        try moved.perform(.move(app: "web", to: nil))
        #expect(try moved.web.move?.restarts == nil)
        try moved.arrive()
        #expect(try moved.web.liveMoveRefusal == nil)
        try chain.grow([.submit([SubmittedApp(specification: AppSpecification(name: "web", image: "counter:2"))])])
        #expect(try chain.web.liveMoveRefusal == nil)
        var failed = chain
        try failed.send(Receipt(app: "web", incarnation: try failed.web.incarnation, outcome: .failed), by: chain.id(0))
        #expect(try failed.web.liveMoveRefusal == why)
        try chain.start()
        #expect(try chain.web.lastingRefusal == nil)
    }

    @Test func aDrainRestartsItOnlyIfAsked() throws {
        var chain = try unmovable()
        try chain.perform(.drain(chain.id(0)))
        #expect(try refuseMoves(for: 300_000, &chain).isEmpty)
        #expect(try source(chain).stuck == ["web": "it can't move live: \(why)"])
        #expect(try source(chain).restartable == ["web"])
        try chain.perform(.drain(chain.id(0), restarts: true))
        #expect(try source(chain).stuck.isEmpty)
        try chain.grow(reports: chain.reports())
        #expect(chain.state.placement(for: chain.id(1)).apps.first?.move?.restarts == true)
        try chain.expectSnapshotRestoresState()
        try chain.arrive()
        #expect(try chain.web.memoryLoss?.isPlanned == true)
        #expect(try chain.web.liveMoveRefusal == why)
        try chain.perform(.undrain(chain.id(0)))
        #expect(chain.state.nodes[chain.id(0)]?.restartsApps == false)
    }

    @Test func aDrainWithRestartsTriesALiveMoveFirst() throws {
        var chain = try TestChain.web(nodes: 2)
        try chain.perform(.drain(chain.id(0), restarts: true))
        try chain.grow(reports: chain.reports())
        #expect(try #require(try chain.web.move).restarts == nil)
        try chain.refuse(why, isLasting: true)
        #expect(try source(chain).stuck.isEmpty)
        try chain.grow(reports: chain.reports())
        #expect(try chain.web.move?.restarts == true)
    }

    @Test func aRestartReachesDevicesThatCannotRestore() throws {
        var chain = try TestChain.web(nodes: 2)
        chain.facts[1]?.pageSize = 16_384
        try chain.grow(reports: chain.reports())
        #expect(throws: Refusal.self) { try chain.state.target(ofMove: "web", to: chain.id(1)) }
        #expect(try chain.state.target(ofMove: "web", to: chain.id(1), restarts: true) == chain.id(1))
        try chain.perform(.drain(chain.id(0)))
        #expect(try source(chain).restartable == ["web"])
    }

    @Test func aDeviceThatLeavesRestartsItWithItsFiles() throws {
        var chain = try unmovable()
        try chain.grow([.other(.leave(since: 0))])
        try chain.grow(reports: chain.reports())
        #expect(try chain.web.move?.restarts == true)
        try chain.arrive()
        #expect(chain.state.members.count == 2)
    }

    /// After the device has left, the app would lose its files, too.
    @Test func aRestartIsTheLastAttemptOfADeviceThatLeaves() throws {
        var chain = try TestChain.web(nodes: 2)
        try chain.grow([.other(.leave(since: 0))])
        #expect(try refuseMoves(for: 400_000, &chain).map(\.restarts) == [nil, nil, nil])
        #expect(try refuseMoves(for: 50_000, &chain).map(\.restarts) == [true])
    }

    @Test func failuresDoNotGoFromDeviceToDevice() throws {
        var chain = try TestChain.web(nodes: 8)
        try chain.perform(.drain(chain.id(0)))
        #expect(try refuseMoves(for: 50_000, &chain).count == 3)
        #expect(try source(chain).stuck["web"]?.hasPrefix("the disk is full; its last 3 moves have failed") == true)
        #expect(try source(chain).restartable == nil)
        #expect(try refuseMoves(for: 600_000, &chain).count == 2)
        // The operator has removed the cause.
        try chain.perform(.drain(chain.id(0)))
        try chain.grow(reports: chain.reports())
        try chain.arrive()
        #expect(try chain.web.failedMoves == 0)
    }

    @Test func theSourceMayTellItAfterTheMoveHasEnded() throws {
        var chain = try TestChain.web()
        try chain.perform(.move(app: "web", to: chain.id(1)))
        var receipt = Receipt(app: "web", incarnation: try #require(try chain.web.move).incarnation, outcome: .refused)
        try chain.send(receipt, by: chain.id(1))
        (receipt.reason, receipt.isLasting, receipt.memoryLoss) = (why, true, "it has ended")
        try chain.send(receipt, by: chain.id(2))
        #expect(try chain.web.liveMoveRefusal == nil)
        try chain.send(receipt, by: chain.id(0))
        #expect(try chain.web.liveMoveRefusal == why)
        #expect(try chain.web.memoryLoss?.reason == "it has ended")
    }

    /// Devices of the earlier version must compute the same state.
    @Test func aSiteOfFormat2KeepsNothingOfThis() throws {
        var chain = TestChain(nodes: 3, format: 2)
        chain.facts[0] = .test
        try chain.grow(reports: chain.reports())
        var app = AppSpecification.test("web")
        app.protection = Protection()
        try chain.grow([.submit([SubmittedApp(specification: app, preferredNode: chain.id(0))])])
        try chain.start()
        func expectFormat2() { #expect(throws: Never.self) { try ByteReader(chain.state.snapshot, upTo: 2) } }
        #expect(throws: Refusal.self) { try chain.perform(.drain(chain.id(0), restarts: true)) }
        try chain.perform(.move(app: "web", to: chain.id(1)))
        try chain.refuse(why, isLasting: true, memoryLoss: "it has ended")
        #expect(try chain.web.reason == why)
        try chain.send(Receipt(app: "web", incarnation: 1, outcome: .copyDelayed, reason: "slow"), by: chain.id(0))
        try chain.pass(90_000)
        expectFormat2()
        try chain.lose(0)
        expectFormat2()
        try chain.start(silent: [0])
        expectFormat2()
    }
}

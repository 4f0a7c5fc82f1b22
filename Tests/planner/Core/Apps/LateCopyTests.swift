import Contracts
import Testing

@testable import PlannerCore

/// What the site says when the interval of `poise.protect` is not kept.
@Suite struct LateCopyTests {
    private func protected(nodes: Int = 3) throws -> TestChain {
        try TestChain.web(nodes: nodes) { $0.protection = Protection() }
    }

    /// Makes a copy, and lets time pass.
    /// - Returns: after each block, whether the copies are late.
    private func copy(thenWait milliseconds: Int64, _ chain: inout TestChain) throws -> [Bool] {
        let app = try chain.web
        try chain.send(Receipt(app: "web", incarnation: app.incarnation, outcome: .copied), by: app.copyTargets.first)
        var late: [Bool] = []
        try chain.pass(milliseconds) { chain in
            late.append(chain.state.appStatuses[0].lateCopies != nil)
            #expect(chain.state.problems.map(\.id) == (late.last == true ? ["copy/web"] : []))
        }
        return late
    }

    @Test func copiesInTimeAreNoProblemAfterAStartOrAMove() throws {
        var chain = try protected()
        try chain.pass(45_000)
        #expect(chain.state.problems.isEmpty)
        for _ in 0..<3 { #expect(try !copy(thenWait: 40_000, &chain).contains(true)) }
        try chain.perform(.move(app: "web", to: try chain.web.copyTargets.first))
        try chain.pass(100_000) { #expect($0.state.problems.isEmpty) }
        try chain.arrive()
        try chain.pass(45_000) { #expect($0.state.problems.isEmpty) }
    }

    @Test func rareCopiesStayAProblemUntilTheyAreInTime() throws {
        var chain = try protected()
        #expect(try copy(thenWait: 190_000, &chain).firstIndex(of: true) == 11)
        let receipt = Receipt(app: "web", incarnation: 1, outcome: .copyDelayed, reason: "the disk is slow")
        try chain.send(receipt, by: chain.id(1))
        #expect(try chain.web.copyDelay == nil)
        try chain.send(receipt, by: chain.id(0))
        #expect(
            chain.state.problems.map(\.text) == [
                "web is not replicated every 30 s (the newest snapshot is 3 minutes old): the disk is slow"
            ])
        try chain.expectSnapshotRestoresState()
        for _ in 0..<2 { #expect(try !copy(thenWait: 190_000, &chain).contains(false)) }
        for _ in 0..<3 { _ = try copy(thenWait: 30_000, &chain) }
        #expect(chain.state.problems.isEmpty)
        #expect(try chain.web.copyDelay == nil)
    }

    @Test func aMoveDoesNotEndTheProblem() throws {
        var chain = try protected()
        try chain.pass(65_000)
        try chain.perform(.move(app: "web", to: nil))
        try chain.pass(100_000) { #expect($0.state.problems.map(\.id) == ["copy/web"]) }
        try chain.arrive()
        #expect(try chain.webStatus.lateCopies?.contains("there is no snapshot") == true)
    }

    @Test func noDeviceCanTakeACopy() throws {
        var chain = try protected(nodes: 2)
        try chain.perform(.drain(chain.id(1)))
        try chain.pass(65_000)
        #expect(
            try chain.webStatus.lateCopies
                == "is not replicated every 30 s (there is no snapshot): no device can be its standby: pi2: it is drained (poise undrain)"
        )
    }
}

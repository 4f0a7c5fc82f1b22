import Contracts
import Testing

@testable import PlannerCore

/// A failover that loses writes waits, is never undone, and is told.
@Suite struct FailoverTests {
    /// 2023-11-14 22:13:25 UTC
    private let snapshotTime: Int64 = 1_700_000_005_000

    /// `web` runs on the first node, and has a standby.
    private func site(_ mount: String = "db", delay: String? = nil) throws -> TestChain {
        var chain = try TestChain.withData(nodes: 5)
        var app = AppSpecification.with("web", mount, protected: true)
        app.labels[Protection.failoverLabel] = delay
        try chain.up(app, on: 0)
        try chain.settle(blocks: 3)
        let receipt = Receipt(
            app: "web", incarnation: try chain.web.incarnation, outcome: .copied, takenAt: snapshotTime)
        try chain.send(receipt, by: chain.web.copyTargets.first)
        return chain
    }

    /// - Returns: the seconds until the app is placed on its standby.
    @discardableResult
    private func failOver(_ chain: inout TestChain, _ app: String = "web") throws -> Int {
        var seconds = 0
        while chain.state.apps[app]?.startsFromCopy == false, seconds < 400 {
            try chain.grow(reports: chain.reports(silent: [0]))
            seconds += 1
        }
        return seconds
    }

    private func problem(_ chain: TestChain) -> SiteProblem? { chain.state.problems.first { $0.kind == .lostWrites } }

    @Test func aShortOutageLosesNothing() throws {
        var chain = try site()
        let incarnation = try chain.web.incarnation
        try chain.settle(silent: [0], blocks: 55)
        #expect(try chain.webStatus.reason.contains("waits up to 60 s for pi1, which has its newest writes"))
        try chain.settle(blocks: 2)
        #expect(try chain.place("web") == 0 && chain.web.incarnation == incarnation && problem(chain) == nil)
    }

    @Test(arguments: [(nil, 60), ("3m", 180), ("30s", 30)] as [(String?, Int)])
    func theLabelSetsTheWait(label: String?, seconds: Int) throws {
        var chain = try site(delay: label)
        #expect((seconds...seconds + 2).contains(try failOver(&chain)))
    }

    @Test func anAppThatOnlyReadsNeitherWaitsNorLoses() throws {
        var chain = try site("db:ro")
        #expect(try Int64(failOver(&chain)) <= chain.state.parameters.absentAfter / 1_000 + 3)
        try chain.settle(silent: [0], blocks: 2)
        #expect(chain.place("web") != nil && problem(chain) == nil)
    }

    @Test func theProxyNeitherWaitsNorIsAProblem() throws {
        var chain = try TestChain.withData(nodes: 5)
        try chain.up(AppSpecification.with(WebProxy.name, "certificates", protected: true), on: 0)
        try chain.settle(blocks: 3)
        #expect(try Int64(failOver(&chain, WebProxy.name)) <= chain.state.parameters.absentAfter / 1_000 + 3)
        try chain.settle(silent: [0], blocks: 2)
        #expect(chain.place(WebProxy.name) != nil)
        #expect(problem(chain) == nil)
    }

    @Test(arguments: [false, true]) func theSuccessorStays(isConfirmed: Bool) throws {
        var chain = try site(delay: "0s")
        let kept = Receipt(app: "web", incarnation: try chain.web.incarnation, outcome: .kept)
        try failOver(&chain)
        if isConfirmed { try chain.settle(silent: [0], blocks: 1) }
        try chain.grow(reports: chain.reports())
        #expect(throws: Refusal.self) {
            try chain.state.check(.receipt(kept), sender: chain.id(0), sequence: .max, at: chain.state.time)
        }
    }

    @Test func theLossIsToldUntilTheOperatorHasDecided() throws {
        var chain = try site(delay: "0s")
        try failOver(&chain)
        try chain.settle(silent: [0], blocks: 1)
        let told = try #require(problem(chain))
        #expect(told.id == "lost-writes/web" && told.lostWrites?.map(\.from) == [snapshotTime])
        #expect(told.text.contains("from 2023-11-14 22:13:25 until") && told.text.hasSuffix("the disk of pi1"))
        #expect(told.remedy.hasSuffix("once pi1 is back: sudo poise volumes bring-back web --on pi1"))
        try chain.expectSnapshotRestoresState()
        try chain.settle(blocks: 3)
        #expect(problem(chain)?.remedy.hasSuffix("instead: sudo poise volumes bring-back web --on pi1") == true)
        try chain.perform(.move(app: "web", to: chain.id(0)))
        try chain.settle(blocks: 2)
        var discarded = chain
        try discarded.perform(.remove(app: "web", volumes: true))
        #expect(problem(discarded) == nil)
        try chain.perform(.remove(app: "web"))
        #expect(problem(chain)?.text == told.text)
        #expect(chain.refusal(.data(.settleLoss(app: "web", device: "pi9")))?.reason == .orderWithoutEffect)
        try chain.perform(.data(.settleLoss(app: "web", device: "pi1")))
        #expect(problem(chain) == nil)
    }

    @Test(arguments: [false, true]) func aNewDeviceOfTheSameNameLacksTheWrites(isReplacedFirst: Bool) throws {
        var chain = try site(delay: isReplacedFirst ? "1h" : "0s")
        try chain.settle(silent: [0], blocks: 22)
        #expect((problem(chain) == nil) == isReplacedFirst)
        var members = chain.state.members.filter { $0.name == "pi1" }
        chain.state.removeMember(chain.id(0), .deviceReplaced, at: chain.state.time)
        try chain.settle(silent: [0], blocks: 22)
        members += chain.state.members
        chain.state.members = members.sorted { $0.id < $1.id }
        let told = try #require(problem(chain))
        #expect(
            told.text.hasSuffix("the former pi1, which has left the cluster") && !told.remedy.contains("bring-back"))
    }

    @Test(arguments: [false, true]) func aReturnSaysWhatItDrops(isProtected: Bool) throws {
        var chain = try TestChain.withData(nodes: 5)
        var app = AppSpecification.with("web")
        if isProtected { app.protection = Protection(copies: 1) }
        try chain.up(app, on: 0)
        try chain.settle(blocks: 3)
        let kept = Receipt(app: "web", incarnation: try chain.web.incarnation, outcome: .kept)
        try chain.settle(silent: [0], blocks: 22)
        let successor = try chain.web
        let device = "pi\(try chain.index(of: successor.node) + 1)"
        try chain.grow(reports: chain.reports())
        try chain.send(kept, by: chain.id(0))
        try chain.send(Receipt(app: "web", incarnation: successor.incarnation, outcome: .released), by: successor.node)
        #expect(try chain.place("web") == 0 && chain.web.reason.hasSuffix("it has written on \(device) meanwhile"))
        #expect((problem(chain) != nil) == isProtected)
        guard let told = problem(chain), let loss = told.lostWrites?.first else { return }
        #expect(loss.until - (loss.from ?? 0) == chain.state.time - successor.since)
        #expect(told.text.contains("\(device) keeps them for a day") && !told.remedy.contains("bring-back"))
        try chain.expectSnapshotRestoresState()
    }

    @Test func aSuccessorThatFallsSilentMayHaveWritten() throws {
        var chain = try site(delay: "0s")
        try failOver(&chain)
        let standby = try chain.index(of: chain.web.node)
        try chain.settle(silent: [standby], blocks: 25)
        #expect(chain.place("web") == 0)
        #expect(problem(chain)?.lostWrites?.map(\.device) == ["pi\(standby + 1)"])
    }

    @Test func aFreshStartLosesAllWrites() throws {
        var chain = try TestChain.withData()
        var app = AppSpecification.with("web", "db")
        app.recovery = .fresh
        try chain.up(app, on: 0)
        try chain.settle(blocks: 2)
        try chain.settle(silent: [0], blocks: 55)
        #expect(chain.place("web") == nil)
        try chain.settle(silent: [0], blocks: 10)
        #expect(chain.place("web") != nil && problem(chain)?.lostWrites?.map(\.from) == [nil])
    }
}

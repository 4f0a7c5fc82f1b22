import Contracts
import Testing

@testable import PlannerCore

/// What the site learns from a live move.
@Suite struct LiveMoveTests {
    private static let crash = AppCondition(kind: .restarting, count: 1, exitCode: 7)
    private static let unhealthy = AppCondition(kind: .unhealthy)

    private func moved(_ change: (inout AppSpecification) -> Void = { _ in }) throws -> TestChain {
        var chain = try TestChain.web(change)
        try chain.perform(.move(app: "web", to: chain.id(1)))
        try chain.arrive()
        return chain
    }

    private func tell(
        _ chain: inout TestChain, _ condition: AppCondition, as outcome: Receipt.Outcome = .condition,
        cause: Receipt.Cause? = nil
    ) throws {
        let app = try chain.web
        let receipt = Receipt(
            app: "web", incarnation: app.incarnation, outcome: outcome, condition: condition, cause: cause)
        try chain.send(receipt, by: app.node)
    }

    @Test func aCrashEndsTheLiveMovesOfThisVersion() throws {
        var chain = try moved()
        try tell(&chain, Self.crash)
        #expect(try chain.web.liveMoveRefusal?.hasPrefix("it crashed (exit code 7)") == true)
        #expect(chain.state.problems.map(\.id) == ["harmed/web"])
        #expect(chain.state.placement(for: chain.id(0)).apps.map(\.wasHarmed) == [true])
        var recovered = chain.state
        recovered.apps["web"]?.condition = nil
        #expect(throws: Refusal.self) { try recovered.target(ofMove: "web", to: nil) }
        try chain.expectSnapshotRestoresState()
        try chain.perform(.move(app: "web", to: nil, restarts: true))
        try chain.arrive()
        #expect(try chain.web.wasHarmed)
        try chain.grow([.submit([SubmittedApp(specification: AppSpecification(name: "web", image: "counter:2"))])])
        #expect(try !chain.web.wasHarmed && chain.state.problems.isEmpty)
    }

    @Test(arguments: [false, true])
    func anUnhealthyAppIsRestartedUnlessItsLabelSaysNo(isKept: Bool) throws {
        var chain = try moved { $0.labels[UnhealthyPolicy.label] = isKept ? "keep" : nil }
        try tell(&chain, Self.unhealthy)
        #expect(try chain.web.wasHarmed && (chain.web.startOrder == nil) == isKept)
    }

    @Test(arguments: [true, false])
    func anAppWithoutRestartsIsStartedAgainIfItHasEndedItself(isHarmed: Bool) throws {
        var chain = try moved { $0.restart = .never }
        try tell(&chain, Self.crash, as: .failed, cause: isHarmed ? nil : .stoppedFromOutside)
        #expect(try chain.web.wasHarmed == isHarmed && chain.web.hasEnded != isHarmed)
    }

    @Test func anAppThatMustRunOnceIsOnlyMarked() throws {
        var chain = try moved { ($0.restart, $0.options.restartLimits) = (.never, RestartLimits()) }
        try tell(&chain, Self.crash, as: .failed)
        #expect(try chain.web.wasHarmed && chain.web.hasEnded)
    }

    @Test func otherCausesAreNoHarm() throws {
        var full = try moved()
        try tell(&full, Self.crash, cause: .fullDisk)
        try tell(&full, AppCondition(kind: .restarting, count: 2, exitCode: 7))
        var late = try moved()
        let end = late.state.time + SiteState.moveWatchTime
        while late.state.time <= end { try late.grow(reports: late.reports(demand: ["web": 10]), after: 5_000) }
        try tell(&late, Self.crash)
        var restarted = try moved()
        try restarted.perform(.run(.restart, apps: ["web"], timeout: nil))
        try restarted.start()
        try tell(&restarted, Self.crash)
        for chain in [full, late, restarted] { #expect(try chain.web.condition != nil && !chain.web.wasHarmed) }
    }

    @Test(
        arguments: [(nil, 4_000, true), (nil, 6_000, false), ("500ms", 600, false), ("1m", 6_000, true)]
            as [(String?, Int64, Bool)])
    func theBalancerKeepsToTheLimitOfThePause(label: String?, pause: Int64, mayMove: Bool) throws {
        var chain = try TestChain.web { $0.labels[AppSpecification.pauseLabel] = label }
        try chain.perform(.move(app: "web", to: chain.id(1)))
        let incarnation = try #require(try chain.web.move).incarnation
        try chain.send(Receipt(app: "web", incarnation: incarnation, outcome: .running, pause: pause), by: chain.id(1))
        #expect(chain.state.mayBalance(try chain.web) == mayMove)
        #expect(chain.state.explanation(of: "web")?.rule.contains("poise.pause") == !mayMove)
    }

    @Test func theBalancerLeavesAnEngagedAppUnlessMemoryRunsOut() throws {
        var chain = try TestChain.web()
        let move = Move(app: "web", from: chain.id(0), to: chain.id(1))
        #expect(chain.state.mayBalance(try chain.web) && chain.state.cause(of: move) == .balance)
        chain.storages[0] = DeviceStorage(engagedApps: ["web"])
        try chain.grow(reports: chain.reports())
        #expect(!chain.state.mayBalance(try chain.web))
        #expect(chain.state.explanation(of: "web")?.rule.contains("end a command") == true)
        try chain.expectSnapshotRestoresState()
        chain.slowness[0] = Slowness(causes: [.memory])
        try chain.grow(reports: chain.reports())
        #expect(chain.state.mayBalance(try chain.web) && chain.state.cause(of: move) == .memory)
    }

    @Test func newerFilesOfItsProjectRestartNoApp() throws {
        var chain = try TestChain.web()
        var app = try chain.web.specification
        let incarnation = try chain.web.incarnation
        app.source = ProjectSource(number: 2, bytes: [1, 2, 3])
        try chain.grow([.submit([SubmittedApp(specification: app)])])
        #expect(try chain.web.specification.source == app.source && chain.web.incarnation == incarnation)
        try chain.expectSnapshotRestoresState()
    }

    @Test func eachAppKeepsSourcePortsOfItsOwn() throws {
        var chain = try TestChain.web()
        #expect(try chain.web.sourcePorts == nil)
        try chain.perform(.address(IPv4Address("192.168.7.100")))
        let own = try #require(try chain.web.sourcePorts)
        var apps = (0..<SourcePorts.all.count + 3).map { AppSpecification.test("app\($0)") }
        apps[0].labels[SourcePorts.label] = "device"
        apps.append(AppSpecification(name: "web", image: "counter:2"))
        try chain.grow([.submit(apps.map { SubmittedApp(specification: $0) })])
        #expect(chain.state.apps.values.compactMap(\.sourcePorts?.first).sorted() == SourcePorts.all.map(\.first))
        #expect(try chain.web.sourcePorts == own && chain.state.apps["app0"]?.sourcePorts == nil)
        try chain.expectSnapshotRestoresState()
    }
}

import Contracts
import Testing

@testable import PlannerCore

/// Apps that crash, are stopped or restarted, or wait for others.
@Suite struct LifecycleTests {
    private let loop = AppCondition(kind: .outOfMemory, count: 3, exitCode: 137)

    private func tell(
        _ chain: inout TestChain, _ outcome: Receipt.Outcome, _ condition: AppCondition? = nil, of name: String = "web"
    ) throws {
        for _ in 0..<5 where chain.state.apps[name]?.phase == .pending { try chain.grow(reports: chain.reports()) }
        let app = try #require(chain.state.apps[name])
        let receipt = Receipt(app: name, incarnation: app.incarnation, outcome: outcome, condition: condition)
        try chain.send(receipt, by: app.node ?? app.keptOn)
    }

    private func project(_ dependency: AppDependency) throws -> TestChain {
        var chain = try TestChain.reporting(nodes: 3)
        var web = AppSpecification.test("web")
        web.dependencies = [dependency]
        try chain.grow([.submit([web, .test("db")].map { SubmittedApp(specification: $0) })])
        return chain
    }

    private func isWebPlaced(_ chain: inout TestChain) throws -> Bool {
        for _ in 0..<2 { try chain.grow(reports: chain.reports()) }
        return try chain.web.phase == .placed
    }

    @Test(arguments: ["notes.lan", "notes.example.org"], [false, true])
    func anOutdatedProxyIsAProblemForPrivateNames(host: String, isOutdated: Bool) throws {
        var chain = try TestChain.reporting(nodes: 3)
        var web = AppSpecification.test("web")
        web.labels[WebName.label] = "\(host):80"
        var proxy = AppSpecification.test(WebProxy.name)
        proxy.labels[WebProxy.publicPortLabel] = isOutdated ? nil : "8443"
        try chain.grow([.submit([web, proxy].map { SubmittedApp(specification: $0) })])
        let wanted = isOutdated && host == "notes.lan" ? ["proxy/site"] : []
        #expect(chain.state.problems.map(\.id) == wanted)
    }

    @Test func anAppThatCrashesStaysAndIsNamed() throws {
        var chain = try TestChain.web()
        let before = try chain.web
        try tell(&chain, .condition, AppCondition(kind: .restarting, count: 1, exitCode: 1))
        #expect(try chain.webStatus.state == "restarting" && chain.state.problems.isEmpty)
        try tell(&chain, .condition, loop)
        for _ in 0..<100 { try chain.grow(reports: chain.reports()) }
        #expect(chain.state.time - before.since > SiteState.missingAfter)
        #expect(try chain.web.incarnation == before.incarnation && !chain.web.mayBeBalanced(at: .max))
        #expect(chain.state.problems.map(\.id) == ["out-of-memory/web"])
        try chain.expectSnapshotRestoresState()
        try tell(&chain, .condition)
        #expect(try chain.webStatus.state == "running" && chain.state.problems.isEmpty)
    }

    /// It has never passed its health check, so it is only placed.
    @Test(arguments: [true, false])
    func aDrainDoesNotWaitForAnAppThatCrashesWithItsData(isMovable: Bool) throws {
        var chain = try TestChain.reporting(nodes: 3)
        var web = AppSpecification.test("web")
        if !isMovable { web.move = .never }
        web.volumes = [VolumeMount(kind: .volume, source: "data", target: "/data")]
        try chain.grow([.submit([SubmittedApp(specification: web)])])
        try tell(&chain, .condition, loop)
        let node = try #require(try chain.web.node)
        try chain.perform(.drain(node, restarts: false))
        let status = chain.state.nodeStatuses(reachable: []).first { $0.id == node }
        #expect(try chain.web.phase == (isMovable ? .pending : .placed))
        #expect((status?.stuck["web"] == nil) == isMovable)
        #expect(status?.remainingData?.map(\.state) == [isMovable ? .moving : .staying])
    }

    @Test func anAppThatEndsAtOnceIsNotTriedElsewhere() throws {
        var chain = try project(AppDependency(app: "db"))
        try tell(&chain, .failed, loop, of: "db")
        #expect(chain.state.apps["db"]?.phase == .failed)
        #expect(chain.state.placement(for: chain.id(0)).kept?.map(\.app) == ["db"])
    }

    @Test func aTimeoutHoldsOnlyForItsOrder() throws {
        var chain = try TestChain.web()
        func timeouts() -> [String: UInt16]? { chain.state.placement(for: chain.id(0)).stopTimeouts }
        #expect(chain.refusal(.run(.stop, apps: ["web"], timeout: 3_601))?.reason == .badParameters)
        try chain.perform(.run(.restart, apps: ["web"], timeout: 0))
        #expect(timeouts() == ["web": 0])
        try chain.expectSnapshotRestoresState()
        try chain.start()
        #expect(timeouts() == nil)
        try chain.perform(.restart(app: "web"))
        #expect(timeouts() == nil)
        try chain.start()
        try chain.perform(.run(.stop, apps: ["web"], timeout: 2))
        #expect(timeouts() == ["web": 2])
    }

    @Test func aStoppedAppKeepsItsContainer() throws {
        var chain = try TestChain.web()
        let before = try chain.web
        try chain.perform(.run(.stop, apps: ["web"]))
        #expect(try chain.webStatus.state == "stopping" && chain.state.placement(for: chain.id(0)).kept?.count == 1)
        try chain.send(Receipt(app: "web", incarnation: before.incarnation, outcome: .completed), by: before.node)
        for _ in 0..<100 { try chain.grow(reports: chain.reports()) }
        #expect(try chain.webStatus.state == "stopped" && chain.state.problems.isEmpty)
        try chain.expectSnapshotRestoresState()
        try chain.perform(.run(.start, apps: ["web"]))
        #expect(try isWebPlaced(&chain) && chain.web.startOrder != nil)
        try chain.start()
        #expect(try chain.web.node == before.node && chain.web.incarnation == before.incarnation)
        #expect(try chain.web.startOrder == nil && chain.state.placement(for: chain.id(0)).kept == nil)
    }

    /// Whether web starts while db is starting, unhealthy and healthy.
    @Test(arguments: [
        (AppDependency(app: "db"), [true, true, true]),
        (AppDependency(app: "db", condition: .healthy), [false, false, true]),
        (AppDependency(app: "db", condition: .healthy, isOptional: true), [false, true, true]),
        (AppDependency(app: "db", condition: .completed), [false, false, false]),
    ]) func eachConditionWaitsForItsOwnEvent(_ dependency: AppDependency, _ expected: [Bool]) throws {
        var chain = try project(dependency)
        var found: [Bool] = []
        try tell(&chain, .condition, AppCondition(kind: .starting), of: "db")
        found.append(try isWebPlaced(&chain))
        try tell(&chain, .running, AppCondition(kind: .unhealthy), of: "db")
        found.append(try isWebPlaced(&chain))
        try tell(&chain, .condition, of: "db")
        found.append(try isWebPlaced(&chain))
        #expect(found == expected)
    }

    @Test(arguments: [true, nil]) func anAppRestartsAfterItsDependencyIfItAsksForThat(_ restarts: Bool?) throws {
        var chain = try project(AppDependency(app: "db", restarts: restarts))
        for name in ["db", "web"] { try chain.start(name) }
        try chain.perform(.run(.restart, apps: ["db"]))
        #expect(try (chain.web.startOrder != nil) == (restarts == true))
        #expect(chain.state.placement(for: chain.id(0)).apps.last?.awaitsDependencies == restarts)
        try chain.start("db")
        #expect(chain.state.placement(for: chain.id(0)).apps.last?.awaitsDependencies == nil)
    }

    @Test func anAppStopsAfterThoseThatDependOnIt() throws {
        var chain = try project(AppDependency(app: "db"))
        for name in ["db", "web"] { try chain.start(name) }
        try chain.perform(.run(.stop, apps: ["db", "web"]))
        let placement = chain.state.placement(for: chain.id(0))
        #expect(placement.kept?.map(\.app) == ["web"] && placement.apps.count == 2)
        try chain.send(
            Receipt(app: "web", incarnation: chain.web.incarnation, outcome: .completed), by: chain.web.keptOn)
        #expect(chain.state.placement(for: chain.id(0)).kept?.map(\.app) == ["db", "web"])
    }

    @Test func aNewVersionWaitsForTheJobThatRunsAgain() throws {
        var chain = try project(AppDependency(app: "db", condition: .completed))
        try tell(&chain, .completed, of: "db")
        try chain.start()
        var new = try chain.web.specification
        new.command = ["new"]
        try chain.grow([.submit([new, .test("db")].map { SubmittedApp(specification: $0) })])
        #expect(chain.state.placement(for: chain.id(0)).apps.last?.awaitsDependencies == true)
        try tell(&chain, .failed, loop, of: "db")
        #expect(try chain.webStatus.isBlocked == true && chain.web.earlier != nil)
    }

    @Test(arguments: SiteProblem.Kind.allCases) func eachKindOfProblemHasItsWords(_ kind: SiteProblem.Kind) {
        let problem = SiteProblem(kind, "attic", "detail")
        #expect(problem.kind == kind && problem.subject == "attic")
        #expect(kind.scope == .site || SiteProblem.ending(of: problem.id).split(separator: " ").contains("attic"))
    }
}

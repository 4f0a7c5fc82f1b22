import Contracts
import Machine
import Testing

@testable import PlannerCore

@Suite struct HeadroomTests {
    private func low(_ app: inout AppSpecification) { app.labels[AppPriority.label] = "low" }

    @Test func unknownAppsStartWhereALargeOneWouldFit() throws {
        var site = try MemorySite([1_024, 1_024, 4_096])
        site.sizes = ["photos": 1_000, "search": 1_000, "hub": 200, "flows": 120, "charts": 120, "broker": 60]
        var apps = site.sizes.keys.sorted().map { AppSpecification.test($0) }
        apps[5].options.requests.memoryBytes = 1_100 << 20
        try site.chain.grow([.submit(apps.map { SubmittedApp(specification: $0) })])
        try site.run(seconds: 120)
        #expect(site.chain.place("photos") == 2 && site.chain.place("search") == 2 && !site.wasOverfull)
        #expect(site.need(of: "search") == 1_100)
        try site.chain.expectSnapshotRestoresState()
    }

    @Test func aPeakOutlastsAnUpdateAndThenDecays() throws {
        var site = try MemorySite([2_048])
        try site.up("web", 800)
        try site.run(seconds: 20)
        try site.up("web", 100) { $0.environment["VERSION"] = "2" }
        try site.run(seconds: 60)
        #expect(site.need(of: "web") == 800)
        for _ in 0..<30 { site.chain.state.advance(by: 3_600_000, plan: Plan()) }
        #expect((380...420).contains(site.need(of: "web")))
    }

    @Test func anExplanationTellsRoomForTheUseFromRoomForThePeak() throws {
        var site = try MemorySite([2_048, 768, 2_048])
        try site.up("web", 800, on: 0)
        try site.run(seconds: 20)
        site.sizes["web"] = 100
        try site.run(seconds: 60)
        let refusals = try #require(site.state.explanation(of: "web")).candidates.map(\.refusal)
        #expect(refusals[1].hasSuffix("but not for its need") && !refusals[2].hasSuffix("its need"))
    }

    /// Its last move has paused the app for longer than the default limit.
    @Test(arguments: [false, true]) func aGrowingAppLeavesInTimeUnlessItsLabelForbidsThePause(hasLabel: Bool) throws {
        var site = try MemorySite([1_024, 1_536])
        try site.up("db", 450, on: 0) { $0.move = .never }
        try site.up("leak", 100, on: 0) { $0.labels[AppSpecification.pauseLabel] = hasLabel ? "1s" : nil }
        let slowMove = LiveMove(time: site.chain.state.time, pause: 60_000, isWatched: false)
        for size in stride(from: 100, through: 500, by: 10) {
            site.chain.state.apps["leak"]?.liveMove = slowMove
            site.sizes["leak"] = size
            try site.run(seconds: 5)
        }
        #expect(site.wasOverfull == hasLabel && site.moves.map(\.isForMemory) == (hasLabel ? [] : [true]))
        #expect(site.problem(.growing)?.app == "leak")
        try site.run(seconds: 120)
        #expect(site.problem(.growing) == nil)
    }

    @Test func anEngagedAppLeavesBeforeItWouldBeKilled() throws {
        var site = try MemorySite([1_024, 1_536])
        try site.up("db", 450, on: 0) { $0.move = .never }
        try site.up("leak", 100, on: 0)
        for size in stride(from: 100, through: 500, by: 10) {
            var storage = site.chain.storages[0] ?? DeviceStorage(sizes: [AppSize(app: "leak", megabytes: 1)])
            storage.engagedApps = ["leak"]
            site.chain.storages[0] = storage
            site.sizes["leak"] = size
            try site.run(seconds: 5)
        }
        #expect(!site.wasOverfull && site.moves.map(\.isForMemory) == [true])
    }

    @Test func aProgramThatHasReachedItsSizeIsNotExpectedToGrow() throws {
        var site = try MemorySite([2_048, 1_024])
        try site.up("java", 100, on: 0)
        for size in stride(from: 200, through: 900, by: 100) {
            site.sizes["java"] = size
            try site.run(seconds: 5)
        }
        #expect(try #require(site.chain.state.apps["java"]).memoryUse >> 20 > 1_500)
        try site.run(seconds: 40)
        #expect(try #require(site.chain.state.apps["java"]).memoryUse >> 20 < 1_300)
    }

    /// The app `hub` on the third device fits on no other one as they are.
    private func crowded(_ size: Int, _ change: (inout AppSpecification) -> Void = { _ in }) throws -> MemorySite {
        var site = try MemorySite([1_024, 1_024, 1_024])
        try site.up("hub", 540, on: 2)
        for index in 0..<6 { try site.up("toy\(index)", size, on: index % 2, change) }
        try site.run(seconds: 60)
        return site
    }

    @Test func smallAppsMoveAsideForAFailover() throws {
        var site = try crowded(130)
        #expect(site.state.failureForecasts[2].apps.map(\.outcome) == [.failsOver, .movesAside])
        site.silent = [2]
        try site.run(seconds: 60)
        #expect(site.state.apps.values.allSatisfy { $0.phase == .running } && !site.wasOverfull)
        #expect(site.moves.first?.isForMemory == true && site.state.nextPlan?.isEmpty == true)
    }

    @Test func anAppWithoutRoomWaitsAndTheAdvisedCommandStartsIt() throws {
        var site = try crowded(220)
        #expect(site.state.failureForecasts[2].apps.map(\.outcome) == [.findsNoRoom])
        site.silent = [2]
        try site.run(seconds: 100)
        let problem = try #require(site.problem(.waiting))
        #expect(problem.text.hasSuffix("it needs 540 MiB of memory, and pi1 has room for 150") && !site.wasOverfull)
        #expect(problem.remedy.hasSuffix("poise move hub pi1"))
        try site.chain.perform(.move(app: "hub", to: site.chain.id(0), restarts: false))
        #expect(site.state.apps["hub"]?.phase == .placed)
    }

    @Test func lessImportantAppsGiveWayAndComeBackUnlessTheOperatorStopsThem() throws {
        var site = try crowded(220, low)
        site.silent = [2]
        try site.run(seconds: 150)
        let stopped = site.state.apps.ascending.filter(\.isStopped).map(\.name)
        try #require(stopped.count == 2 && site.chain.place("hub") != nil)
        #expect(site.problem(.preempted)?.text.contains("hub needs its memory") == true)
        try site.chain.expectSnapshotRestoresState()
        try site.chain.perform(.run(.stop, apps: [stopped[0]], timeout: nil))
        site.silent = []
        try site.run(seconds: 120)
        #expect(site.state.apps.ascending.filter { !$0.isRunning }.map(\.name) == [stopped[0]])
        #expect(site.problem(.preempted) == nil && !site.wasOverfull)
    }

    @Test func aFailedOverAppMakesRoomAgainWhenItsDeviceHasRebooted() throws {
        var site = try MemorySite([1_024, 1_024, 1_024])
        try site.up("hub", 500, on: 2)
        for node in 0..<2 { try site.up("toy\(node)", 500, on: node, low) }
        try site.run(seconds: 40)
        site.silent = [2]
        try site.run(seconds: 100)
        try #require(site.problem(.preempted) != nil)
        site.silent = []
        site.chain.runs[2] = DeviceRun(id: 1)
        try site.run(seconds: 40)
        #expect(site.state.apps.values.allSatisfy { $0.phase == .running } && site.chain.place("hub") == 2)
    }

    @Test func whatAnImportantAppDependsOnIsNotStopped() throws {
        var site = try MemorySite([1_024])
        try site.up("db", 400, on: 0, low)
        try site.up("web", 450, on: 0) { $0.dependencies = [AppDependency(app: "db", condition: .started)] }
        try site.run(seconds: 60)
        #expect(site.chain.place("db") == 0 && site.chain.place("web") == 0)
    }

    @Test(arguments: [false, true]) func aKilledAppMovesUnlessItsOwnLimitWasTheCause(hasLimit: Bool) throws {
        var site = try MemorySite([1_024, 1_024, 4_096])
        try site.up("web", 1_000, on: 0) { $0.memoryBytes = hasLimit ? 200 << 20 : nil }
        try site.chain.grow()
        try site.crash("web", .outOfMemory, times: 2)
        try site.chain.grow()
        let move = try site.chain.web.move
        #expect(hasLimit ? move == nil : move?.to == site.chain.id(2) && move?.restarts == true)
    }

    /// Only the large device could have it, and that is taken by apps that may not leave for the sake of balance.
    @Test func smallAppsMoveAsideForAKilledOne() throws {
        var site = try MemorySite([1_024, 1_024, 2_048])
        site.chain.state.parameters.margin = SiteParameters.highestMargin
        for index in 0..<4 { try site.up("toy\(index)", 250, on: 2) }
        try site.run(seconds: 60)
        try site.up("web", 1_000, on: 0)
        try site.chain.grow()
        try site.crash("web", .outOfMemory, times: 2)
        try site.run(seconds: 60)
        #expect(site.chain.place("web") == 2 && site.moves.first?.app.hasPrefix("toy") == true)
    }

    @Test(arguments: [20, 50]) func aShortageWithinHalfOfTheReserveStopsNoApp(noise: Int) throws {
        var site = try MemorySite([1_024])
        try site.up("hub", 400, on: 0)
        try site.up("photos", 405, on: 0, low)
        try site.run(seconds: 60)
        site.noise[0] = noise
        try site.run(seconds: 30)
        #expect(site.state.apps["photos"]?.isStopped == (noise == 50))
    }

    @Test func theCheckpointOfAnArrivingAppStopsNoApp() throws {
        var site = try MemorySite([1_024, 1_024])
        try site.up("hub", 350, on: 0)
        try site.up("photos", 400, on: 1) {
            low(&$0)
            $0.move = .never
        }
        try site.run(seconds: 60)
        site.holdsMoves = true
        try site.chain.perform(.move(app: "hub", to: site.chain.id(1), restarts: false))
        site.noise[1] = 350
        try site.run(seconds: 20)
        #expect(site.state.apps["hub"]?.move != nil && site.state.apps["photos"]?.isRunning == true)
    }

    @Test func aStartDoesNotOverruleAPreemption() throws {
        var site = try MemorySite([1_024])
        try site.up("photos", 500, on: 0, low)
        try site.up("hub", 500, on: 0)
        try site.run(seconds: 60)
        try #require(site.state.explanation(of: "photos")?.rule.hasPrefix("hub needs its memory") == true)
        try site.chain.perform(.run(.start, apps: ["photos"], timeout: nil))
        try site.run(seconds: 5)
        #expect(site.state.apps["photos"]?.phase == .pending && site.state.apps["photos"]?.isStopped == false)
        try site.chain.perform(.run(.stop, apps: ["hub"], timeout: nil))
        try site.run(seconds: 20)
        #expect(site.state.apps["photos"]?.isRunning == true)
    }

    @Test func aCrashingAppMovesByHand() throws {
        var site = try MemorySite([1_024, 1_024])
        try site.up("web", 10, on: 0)
        try site.run(seconds: 15)
        try site.crash("web", .restarting, times: 5)
        try site.chain.perform(.move(app: "web", to: nil, restarts: false))
        #expect(try site.chain.web.move?.restarts == true)
    }

    @Test func aDrainFillsNoDevice() throws {
        var site = try MemorySite([4_096, 1_024, 1_024])
        for name in ["a", "b", "c"] { try site.up(name, 500, on: 0) }
        try site.run(seconds: 60)
        try site.chain.perform(.drain(site.chain.id(0), restarts: false))
        try site.run(seconds: 60)
        #expect(site.moves.count == 2 && !site.wasOverfull)
    }

    @Test func replicasStartOnDifferentDevices() throws {
        var site = try MemorySite([4_096, 4_096, 16_384])
        for name in ["web", "web-2", "web-3"] { try site.up(name, 50) { $0.aliases = ["web"] } }
        try site.run(seconds: 120)
        #expect(Set(site.state.apps.values.map(\.node)).count == 3)
    }

    @Test(arguments: [1, 2]) func aStandbyIsWhereItsAppFits(large: Int) throws {
        var site = try MemorySite((0..<3).map { $0 == 0 || $0 == large ? 4_096 : 1_024 })
        try site.up("db", 1_200, on: 0) { $0 = .with("db", "rows", protected: true) }
        try site.run(seconds: 30)
        #expect(site.state.apps["db"]?.copyTargets == [site.chain.id(large)])
    }

    @Test(arguments: ["none", "slow", "hot", "disk"]) func aWeakerDeviceLosesAnApp(_ weakness: String) throws {
        var site = try MemorySite([4_096, 4_096])
        site.speeds = [0: weakness == "slow" ? 100 : 400, 1: 400]
        site.chain.conditions[0] = DeviceCondition(
            diskUsed: weakness == "disk" ? 880_000 : 0, temperature: weakness == "hot" ? 78_000 : 50_000)
        site.chain.storages[0] = DeviceStorage(sizes: ["a", "b"].map { AppSize(app: $0, megabytes: 500) })
        site.millicores = ["a": 1_750, "b": 1_750, "c": 1_600]
        site.millicores["b"] = weakness == "slow" ? 2_000 : 900
        for name in ["a", "b", "c"] { try site.up(name, 20, on: name == "c" ? 1 : 0) }
        try site.run(seconds: 120)
        #expect(site.moves.isEmpty == (weakness == "none"))
    }

    /// Also: no device gets too much, the plan doesn't depend on the order of the apps, and the site comes to rest.
    @Test(arguments: seeds(upTo: 12)) func aFailureEndsAsForecast(seed: UInt64) throws {
        var random = SplitMix64(seed: seed)
        var site = try MemorySite((0..<random.next(in: 3...5)).map { _ in 1_024 * random.next(in: 1...2) })
        for (node, total) in site.totals.enumerated() {
            var room = total * random.next(in: 40...75) / 100
            while case let size = random.next(in: 30...600), size < room {
                room -= size
                let priority = AppPriority.allCases[random.next(in: 0...2)].rawValue
                try site.up("app\(site.sizes.count)", size, on: node) { $0.labels[AppPriority.label] = priority }
            }
        }
        try site.run(seconds: 150)
        let lost = random.next(in: 0...site.totals.count - 1)
        let forecast = site.state.failureForecasts[lost]
        site.silent = [lost]
        var firstPlaces: [String: String] = [:]
        for _ in 0..<60 {
            try site.run(seconds: 5)
            #expect(
                try SiteState(snapshot: site.state.snapshot, genesis: site.chain.genesis).nextPlan
                    == site.state.nextPlan)
            for start in site.chain.last?.body.plan.assignments ?? [] where firstPlaces[start.app] == nil {
                firstPlaces[start.app] = site.state.name(of: start.node)
            }
        }
        let stopped = Set(site.state.apps.values.filter(\.isStopped).map(\.name))
        #expect(stopped.isSubset(of: forecast.apps.filter { $0.outcome != .movesAside }.map(\.name)))
        for app in forecast.apps where app.outcome == .failsOver || app.outcome == .findsNoRoom {
            #expect(firstPlaces[app.name] == app.node, "\(app.name) \(app.text)")
        }
        #expect(!site.wasOverfull && site.state.nextPlan?.isEmpty == true)
    }

    @Test func olderDevicesNeverGetTheStrategy() throws {
        let parameters = SiteParameters(strategy: HeadroomStrategy.name)
        #expect(try SiteParameters(encoded: parameters.encoded) == parameters)
        #expect(throws: ByteCodingError.self) { try SiteParameters(encoded: parameters.encoded, upTo: 4) }
    }
}

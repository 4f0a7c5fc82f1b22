import Contracts
import Testing

@testable import PlannerCore

/// What a move costs: bursts, the budget, and standbys.
@Suite struct MoveCostTests {
    private static let busy = ["web": 600, "fixed": 900]

    /// `web` and `fixed`, which never moves, run on the first node. Neither is measured yet.
    private func site(
        nodes: Int = 2, format: UInt32 = SiteFormat.newest, isQuiet: Bool = false, isProtected: Bool = false,
        megabytes: UInt32 = 1
    ) throws -> TestChain {
        let parameters = SiteParameters(absentAfter: 15_000, quietInterval: isQuiet ? 60_000 : nil)
        var chain = TestChain(nodes: nodes, parameters: parameters, format: format)
        try chain.grow(reports: chain.reports())
        try #require(chain.state.format == format)
        let storage = DeviceStorage(sizes: [AppSize(app: "web", megabytes: megabytes)])
        for index in 0..<nodes where format >= 4 { chain.storages[index] = storage }
        var web = AppSpecification.test("web")
        web.volumes = [VolumeMount(kind: .volume, source: "data", target: "/data")]
        if isProtected { web.protection = Protection(copies: 1) }
        web.labels[Protection.failoverLabel] = "0s"
        var fixed = AppSpecification.test("fixed")
        fixed.move = .never
        try chain.grow([.submit([web, fixed].map { SubmittedApp(specification: $0, preferredNode: chain.id(0)) })])
        for name in ["web", "fixed"] { try chain.start(name) }
        return chain
    }

    /// - Returns: the seconds after which `web` began to move; nil if it has stayed.
    @discardableResult
    private func run(_ chain: inout TestChain, _ demand: [String: Int], seconds: Int) throws -> Int? {
        for second in stride(from: 3, through: seconds, by: 3) {
            try chain.grow(reports: chain.reports(demand: demand), after: 3_000)
            if try chain.web.phase == .moving { return second }
        }
        return nil
    }

    private func tell(_ outcome: Receipt.Outcome, _ chain: inout TestChain, by node: NodeID) throws {
        try chain.send(Receipt(app: "web", incarnation: try chain.web.incarnation, outcome: outcome), by: node)
    }

    private func makeStandby(_ chain: inout TestChain) throws -> NodeID {
        let standby = try #require(try chain.web.copyTargets.first)
        try tell(.copied, &chain, by: standby)
        return standby
    }

    // MARK: Bursts

    /// - Parameter calm: seconds before the burst. With 0 the neighbour is starting.
    @Test(arguments: [3, SiteFormat.newest], [0, 60, 75, 84])
    func aNeighboursBurstMovesNothingSinceFormat4(format: UInt32, calm: Int) throws {
        var chain = try site(format: format)
        let idle = ["web": 20, "fixed": 20]
        #expect(try run(&chain, idle, seconds: calm) == nil)
        let during = try run(&chain, ["web": 20, "fixed": 1_900], seconds: 21)
        #expect((during == nil) == (format >= 4))
        guard format >= 4 else { return }
        #expect(chain.state.explanation(of: "web")?.rule.hasPrefix("the load of fixed has just changed") == true)
        #expect(try run(&chain, idle, seconds: 90) == nil)
        try chain.expectSnapshotRestoresState()
    }

    @Test func aBurstOfTheDeviceItselfMovesNothing() throws {
        var chain = try site()
        let idle = ["web": 20, "fixed": 20]
        try run(&chain, idle, seconds: 9)
        chain.base[0] = 950_000
        #expect(try run(&chain, idle, seconds: 21) == nil)
        chain.base[0] = 0
        #expect(try run(&chain, idle, seconds: 90) == nil)
    }

    /// Its device is much busier than the other, so that any load of the app would be worth a move.
    ///
    /// - Parameter start: millicores in its first seconds.
    @Test(arguments: [30, 1_000], [false, true])
    func anIdleAppIsNotMovedForItsStart(start: Int, isQuiet: Bool) throws {
        var chain = try site(isQuiet: isQuiet)
        chain.base[0] = 400_000
        #expect(try run(&chain, ["web": start, "fixed": 0], seconds: 6) == nil)
        #expect(try run(&chain, ["web": 0, "fixed": 0], seconds: 180) == nil)
    }

    @Test func aSmallLoadMustLastToo() throws {
        var chain = try site()
        chain.base[0] = 400_000
        try run(&chain, ["web": 0, "fixed": 0], seconds: 90)
        let seconds = try #require(try run(&chain, ["web": 30, "fixed": 0], seconds: 90))
        #expect(seconds >= 30)
    }

    /// As a start and a first write.
    @Test(arguments: [21, 27, 36, 48]) func twoBurstsAreNoLoadThatLasts(calm: Int) throws {
        var chain = try site()
        let idle = ["web": 0, "fixed": 900]
        #expect(try run(&chain, Self.busy, seconds: 6) == nil)
        #expect(try run(&chain, idle, seconds: calm) == nil)
        #expect(try run(&chain, Self.busy, seconds: 15) == nil)
    }

    @Test func aLoadWithShortDipsIsBalanced() throws {
        var chain = try site()
        for _ in 0..<8 where try chain.web.phase != .moving {
            guard try run(&chain, Self.busy, seconds: 9) == nil else { break }
            try run(&chain, ["web": 0, "fixed": 900], seconds: 3)
        }
        #expect(try chain.web.phase == .moving)
    }

    @Test func aLoadThatLastsIsBalanced() throws {
        var chain = try site()
        let seconds = try #require(try run(&chain, Self.busy, seconds: 90))
        #expect((30...39).contains(seconds))
    }

    @Test func aQuietSiteMakesABlockWhenTheLoadHasLasted() throws {
        var chain = try site(isQuiet: true)
        try run(&chain, ["web": 20, "fixed": 20], seconds: 66)
        #expect(!chain.state.hasDecision(at: chain.state.time + 45_000))
        try run(&chain, Self.busy, seconds: 3)
        #expect(!chain.state.hasDecision(at: chain.state.time + 20_000))
        #expect(chain.state.hasDecision(at: chain.state.time + 30_000))
    }

    // MARK: The budget

    @Test func aLargeAppMovesOnlyWithALargerBudget() throws {
        var chain = try site(megabytes: 2_500)
        #expect(try run(&chain, Self.busy, seconds: 90) == nil)
        let explanation = try #require(chain.state.explanation(of: "web"))
        #expect(explanation.rule.contains("daily budget"))
        #expect(explanation.candidates[1].refusal.contains("2500 MB, more than the balancer's daily budget of 2000 MB"))
        var parameters = chain.state.parameters
        parameters.moveBudget = 3_000
        try chain.perform(.configure(parameters, from: chain.state.height + 10))
        #expect(try run(&chain, Self.busy, seconds: 90) != nil)
        #expect(chain.state.remainingBudget(of: chain.id(1)) == 500)
        try chain.expectSnapshotRestoresState()
    }

    @Test func aFailedMoveCountsForADay() throws {
        var chain = try site(megabytes: 1_200)
        try run(&chain, Self.busy, seconds: 90)
        let move = try #require(try chain.web.move)
        try chain.send(Receipt(app: "web", incarnation: move.incarnation, outcome: .refused), by: move.to)
        #expect(try run(&chain, Self.busy, seconds: 150) == nil)
        #expect(chain.state.explanation(of: "web")?.candidates[1].refusal.contains("only 800 MB are left") == true)
        chain.state.time += SpentBudget.day
        #expect(chain.state.nextPlan?.moves.map(\.app) == ["web"])
    }

    @Test(arguments: [900, 1_200] as [UInt32]) func theMovesOfOnePlanShareTheBudget(megabytes: UInt32) throws {
        var chain = try site()
        try chain.run("other", on: 0)
        chain.storages[0]?.sizes = ["other", "web"].map { AppSize(app: $0, megabytes: megabytes) }
        try run(&chain, ["web": 300, "other": 300, "fixed": 1_300], seconds: 60)
        let moving = chain.state.apps.values.filter { $0.phase == .moving }
        #expect(moving.count == (megabytes == 900 ? 2 : 1))
    }

    @Test func anAppOfUnknownSizeStays() throws {
        var chain = try site()
        chain.storages[0] = DeviceStorage()
        #expect(try run(&chain, Self.busy, seconds: 90) == nil)
        #expect(chain.state.explanation(of: "web")?.rule == "the size of its files has not been measured yet")
    }

    // MARK: Standbys

    /// The standby is not the least loaded node.
    @Test(arguments: [1_500, 10_000] as [UInt32]) func theBalancerPrefersTheStandby(megabytes: UInt32) throws {
        var chain = try site(nodes: 4, isProtected: true, megabytes: megabytes)
        let standby = try makeStandby(&chain)
        chain.base[try chain.index(of: standby)] = 2_000
        try run(&chain, Self.busy, seconds: 90)
        #expect(try chain.web.move?.to == standby)
        #expect(chain.state.remainingBudget(of: standby) == 2_000 - Int64(megabytes) / 20)
    }

    @Test(arguments: [3, SiteFormat.newest], [400_000, 990_000])
    func aDrainPrefersAStandbyWithRoomAndHasNoBudget(format: UInt32, load: Int) throws {
        var chain = try site(nodes: 4, format: format, isProtected: true, megabytes: 100_000)
        let standby = try makeStandby(&chain)
        chain.base[try chain.index(of: standby)] = load
        try chain.grow(reports: chain.reports())
        try chain.perform(.drain(chain.id(0)))
        try run(&chain, [:], seconds: 9)
        let target = try #require(try chain.web.move?.to)
        #expect((target == standby) == (format >= 4 && load == 400_000))
        #expect(chain.state.remainingBudget(of: target) == 2_000)
    }

    @Test(arguments: [false, true]) func theStandbyOutlastsAMove(fails: Bool) throws {
        var chain = try site(nodes: 4, isProtected: true)
        let standby = try makeStandby(&chain)
        let target = try #require((1..<4).map(chain.id).first { $0 != standby })
        try chain.perform(.move(app: "web", to: target))
        try tell(.copied, &chain, by: standby)
        let copies = [AppCopy(node: standby, time: chain.state.time)]
        let move = try #require(try chain.web.move)
        let outcome: Receipt.Outcome = fails ? .refused : .running
        try chain.send(Receipt(app: "web", incarnation: move.incarnation, outcome: outcome), by: target)
        let web = try chain.web
        #expect(web.phase == .running && web.copies == copies && web.copyTargets == [standby])
    }

    @Test func afterAMoveToTheStandbyTheSourceIsTheStandby() throws {
        var chain = try site(nodes: 6, isProtected: true)
        for _ in 0..<2 {
            let source = try #require(try chain.web.node)
            let standby = try makeStandby(&chain)
            #expect(try chain.web.copies.map(\.node) == [standby])
            try chain.perform(.move(app: "web", to: standby))
            try chain.arrive()
            let web = try chain.web
            #expect(web.copyTargets == [source] && web.copies.isEmpty)
        }
    }

    @Test(arguments: [3, SiteFormat.newest]) func aStandbyThatWasGivenUpIsForgotten(format: UInt32) throws {
        var chain = try site(nodes: 4, format: format, isProtected: true)
        let standby = try makeStandby(&chain)
        try tell(.copyLost, &chain, by: standby)
        #expect(try chain.web.copies.isEmpty == (format >= 4))
        guard format >= 4 else { return }
        #expect(try chain.web.copyTargets == [standby])
        chain.storages[try chain.index(of: standby)]?.fullDisks = [DiskUsage(path: "/srv", percent: 97)]
        try chain.grow(reports: chain.reports())
        #expect(try #require(try chain.web.copyTargets.first) != standby)
    }

    /// Whenever the receipt comes, the app waits for its data or is told to start from the copy, which then fails.
    @Test(arguments: 0..<8) func aLostStandbyNeverStartsAnAppWithoutItsFiles(block: Int) throws {
        var chain = try site(nodes: 4, isProtected: true)
        let standby = try chain.index(of: try makeStandby(&chain))
        let lost = Ask.receipt(Receipt(app: "web", incarnation: 0, outcome: .copyLost))
        for index in 0..<12 {
            try chain.grow(index == block ? [lost] : [], by: standby, reports: chain.reports(silent: [0]), after: 4_000)
            let web = try chain.web
            #expect(web.phase != .placed || web.startsFromCopy)
        }
        if block == 0 { #expect(try chain.web.isWaiting) }
        if block == 7 { #expect(try chain.web.startsFromCopy) }
    }

    @Test func fullDisksAndMissedChangesAreToldWithinSeconds() throws {
        var chain = try site(nodes: 3)
        chain.conditions[1] = DeviceCondition(diskUsed: 910_000)
        let disks = [DiskUsage(path: "/srv/apps", percent: 100), DiskUsage(path: "/var/lib/docker", percent: 91)]
        chain.storages[1] = DeviceStorage(fullDisks: disks, hasMissedChange: true)
        try chain.grow(reports: chain.reports())
        var duty = AlertDuty(here: chain.id(0))
        _ = duty.message(chain.state, at: 0)
        let told = duty.message(chain.state, at: 5_000)?.begun ?? []
        #expect(told.map(\.id) == ["disk/pi2", "missed-change/pi2"])
        #expect(told.first?.text == "the disk of pi2 is 100 % full at /srv/apps, and 91 % full at /var/lib/docker")
    }
}

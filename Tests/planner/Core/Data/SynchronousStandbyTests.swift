import Contracts
import Testing

@testable import PlannerCore

/// An app with `poise.protect: always` fails over at once to a current standby, and by itself to no other.
@Suite struct SynchronousStandbyTests {
    private func always(_ name: String, _ mount: String = "db") -> AppSpecification {
        var app = AppSpecification.with(name, mount)
        app.protection = .always
        return app
    }

    /// `web` runs on the first node.
    private func site(isCurrent: Bool = true, _ change: (inout AppSpecification) -> Void = { _ in }) throws -> TestChain
    {
        var chain = try TestChain.withData(nodes: 5)
        var app = always("web")
        change(&app)
        try chain.up(app, on: 0)
        try chain.settle(blocks: 3)
        try tell(.synchronizing, &chain)
        if isCurrent { try tell(.synchronized, &chain) }
        return chain
    }

    private func receipt(_ outcome: Receipt.Outcome, of name: String = "web", _ chain: TestChain) throws -> Receipt {
        let app = try #require(chain.state.apps[name])
        return Receipt(
            app: name, incarnation: app.incarnation, outcome: outcome, reason: "it doesn't answer",
            session: app.synchronousStandby?.session)
    }

    private func tell(_ outcome: Receipt.Outcome, of name: String = "web", _ chain: inout TestChain) throws {
        try chain.send(try receipt(outcome, of: name, chain), by: chain.state.apps[name]?.node)
    }

    private func kinds(_ chain: TestChain) -> [SiteProblem.Kind] { chain.state.problems.compactMap(\.kind) }

    @Test func aCurrentStandbyTakesOverAtOnceAndWithoutALoss() throws {
        var chain = try site()
        let before = try chain.web
        #expect(try chain.webStatus.copies.first?.isCurrent == true && kinds(chain).isEmpty)
        try chain.settle(silent: [0], blocks: Int(chain.state.parameters.absentAfter / 1_000) + 4)
        #expect(try chain.web.phase == .running && chain.web.node == before.synchronousStandby?.node)
        #expect(try chain.web.takeover == Takeover(node: chain.id(0), incarnation: before.incarnation))
        #expect(!kinds(chain).contains(.lostWrites) && kinds(chain).contains(.copy))
        try chain.expectSnapshotRestoresState()
    }

    @Test(arguments: [false, true]) func aSocketOfTheHostMakesAnAppWaitForItsDevice(isDismissed: Bool) throws {
        var chain = try site()
        try tell(.unheldSocket, &chain)
        #expect(chain.state.failureForecasts.first?.apps.map(\.outcome) == [.waits])
        try chain.settle(silent: [0], blocks: 90)
        #expect(try chain.place("web") == nil && chain.web.why.code == .awaitsSocketWrites)
        if isDismissed { try chain.perform(.dismiss(chain.id(0))) }
        try chain.settle(silent: isDismissed ? [0] : [], blocks: 10)
        #expect(try chain.web.phase == .running && (chain.place("web") != 0) == isDismissed)
        #expect(kinds(chain).contains(.lostWrites) == isDismissed)
    }

    @Test(arguments: [true, false]) func aDrainUsesUpOnlyAStandbyThatIsNotInSync(isCurrent: Bool) throws {
        var chain = try site(isCurrent: isCurrent)
        let standby = try chain.web.synchronousStandby?.node
        try chain.perform(.drain(chain.id(0)))
        try chain.settle(blocks: 4)
        #expect(try chain.place("web") != 0 && (chain.web.node == standby) != isCurrent)
        if isCurrent { #expect(try chain.web.currentStandby?.node == standby) }
    }

    @Test func appsThatShareDataLoseSyncOnlyByAMoveToTheirStandby() throws {
        var chain = try site()
        let standby = try #require(try chain.web.currentStandby?.node)
        #expect(try !chain.state.losesSync(chain.web, byMoveTo: standby))
        try chain.up(always("worker"))
        try chain.settle(blocks: 3)
        for outcome in [Receipt.Outcome.synchronizing, .synchronized] { try tell(outcome, of: "worker", &chain) }
        let web = try chain.web
        #expect(chain.state.memberIDs.filter { chain.state.losesSync(web, byMoveTo: $0) } == [standby])
    }

    @Test func theLabelForFailoversAllowsALossThroughASocket() throws {
        var chain = try site { $0.labels[Protection.failoverLabel] = "20s" }
        try tell(.unheldSocket, &chain)
        try chain.settle(silent: [0], blocks: 15)
        #expect(chain.place("web") == nil)
        try chain.settle(silent: [0], blocks: 10)
        #expect(try chain.web.phase == .running && chain.web.takeover == nil && kinds(chain).contains(.lostWrites))
        #expect(try chain.web.why.text.contains("may lack writes"))
    }

    @Test func noAppTakesAwayDataThatAnotherConfirmsThroughASocket() throws {
        var chain = try site()
        try chain.up(always("worker"))
        try chain.settle(blocks: 3)
        try tell(.synchronizing, of: "worker", &chain)
        try tell(.synchronized, of: "worker", &chain)
        try tell(.unheldSocket, &chain)
        try chain.settle(silent: [0], blocks: 90)
        #expect(chain.place("web") == nil && chain.place("worker") == nil)
    }

    @Test(arguments: [false, true]) func noOtherStandbyTakesOver(wasCurrent: Bool) throws {
        var chain = try site(isCurrent: wasCurrent)
        if wasCurrent { try tell(.unsynchronized, &chain) }
        try chain.settle(silent: [0], blocks: 90)
        #expect(try chain.webStatus.reason.contains("waits for pi1, which has writes that no standby has"))
        try chain.perform(.dismiss(chain.id(0)))
        try chain.settle(silent: [0], blocks: 10)
        #expect(chain.place("web") != nil && kinds(chain).contains(.lostWrites))
    }

    @Test func aStandbyStaysWhileItsDeviceIsSlow() throws {
        var chain = try site()
        let standbys = try chain.web.copyTargets
        chain.slowness[try chain.index(of: standbys.first)] = Slowness(causes: [.docker])
        try chain.settle(blocks: 2)
        #expect(try chain.web.copyTargets == standbys)
    }

    @Test func theLabelForFailoversAllowsALoss() throws {
        var chain = try site(isCurrent: false) { $0.labels[Protection.failoverLabel] = "20s" }
        try chain.settle(silent: [0], blocks: 25)
        #expect(chain.place("web") != nil && kinds(chain).contains(.lostWrites))
    }

    @Test func aLateReceiptMakesNoStandbyCurrent() throws {
        var chain = try site(isCurrent: false)
        let late = try receipt(.synchronized, chain)
        try tell(.unsynchronized, &chain)
        #expect(chain.state.problems.first?.text.hasSuffix("only on one device: it doesn't answer") == true)
        try tell(.synchronizing, &chain)
        #expect(throws: Refusal.self) {
            try chain.state.check(.receipt(late), sender: chain.id(0), sequence: .max, at: chain.state.time)
        }
        try tell(.synchronized, &chain)
        #expect(kinds(chain).isEmpty)
    }

    @Test func aStandbyThatHasForgottenRoundsLeavesTheAppToItsDevice() throws {
        var chain = try site()
        for _ in 0..<20 where try !chain.web.startsFromCopy { try chain.grow(reports: chain.reports(silent: [0])) }
        var refusal = try receipt(.failed, chain)
        refusal.reason = SynchronousStandby.outdated
        refusal.cause = .outdatedStandby
        try chain.send(refusal, by: chain.web.node)
        try chain.settle(silent: [0], blocks: 90)
        #expect(chain.place("web") == nil)
        try chain.settle(blocks: 3)
        #expect(chain.place("web") == 0 && !kinds(chain).contains(.lostWrites))
    }

    @Test func anUpdateKeepsTheStandbyOnlyWithTheSameVolumes() throws {
        var chain = try site()
        let standby = try chain.web.synchronousStandby
        var app = always("web")
        app.environment["VERSION"] = "2"
        try chain.up(app)
        #expect(try chain.web.phase == .placed && chain.web.synchronousStandby == standby)
        app.volumes += always("other", "more").volumes.map {
            VolumeMount(kind: .volume, source: $0.source, target: "/b")
        }
        try chain.up(app)
        #expect(try chain.web.synchronousStandby == nil)
    }

    @Test func aMoveToTheStandbyMakesTheSourceTheStandby() throws {
        var chain = try site()
        try chain.perform(.move(app: "web", to: chain.web.synchronousStandby?.node))
        try chain.settle(blocks: 2)
        #expect(try chain.web.currentStandby?.node == chain.id(0))
    }

    /// `web` and `collector` share a volume on the first node, and both are in sync.
    private func sharedVolume(failover: String? = nil, format: UInt32 = SiteFormat.newest) throws -> TestChain {
        var chain = try TestChain.withData(nodes: 5, format: format)
        for name in ["web", "collector"] {
            var app = always(name)
            app.labels[Protection.failoverLabel] = failover
            try chain.up(app, on: 0)
        }
        try chain.settle(blocks: 5)
        for name in ["web", "collector"] {
            try tell(.synchronizing, of: name, &chain)
            try tell(.synchronized, of: name, &chain)
        }
        return chain
    }

    /// The app that starts from its standby while the first node is silent.
    private func leader(_ chain: inout TestChain) throws -> String? {
        for _ in 0..<90 where !chain.state.apps.values.contains(where: \.startsFromCopy) {
            try chain.grow(reports: chain.reports(silent: [0]))
        }
        return chain.state.apps.values.first(where: \.startsFromCopy)?.name
    }

    @Test(arguments: [nil, "0s"], [4, SiteFormat.newest])
    func anAppThatCannotStartLeadsNoFailover(failover: String?, format: UInt32) throws {
        var chain = try sharedVolume(failover: failover, format: format)
        try chain.perform(.run(.restart, apps: ["collector"]))
        try tell(.failed, of: "collector", &chain)
        // Blocks of format 4 must replay as they were committed.
        #expect((chain.state.apps["collector"]?.currentStandby == nil) == (format > 4))
        #expect(try leader(&chain) == (format > 4 ? "web" : "collector"))
    }

    @Test func anotherAppLeadsIfTheFirstFailsOnTheStandby() throws {
        var chain = try sharedVolume()
        #expect(try leader(&chain) == "collector")
        try tell(.failed, of: "collector", &chain)
        #expect(try leader(&chain) == "web" && chain.web.isTakingOver)
    }

    @Test func theLastWriterThatStopsKeepsItsStandby() throws {
        var chain = try sharedVolume()
        for name in ["collector", "web"] {
            try chain.perform(.run(.stop, apps: [name]))
            try chain.settle(blocks: 2)
        }
        #expect(try chain.state.apps["collector"]?.copies == [] && chain.web.copies.count == 1)
        try chain.perform(.run(.start, apps: ["collector"]))
        try chain.settle(blocks: 2)
        #expect(try chain.web.copies.isEmpty)
    }

    @Test func aStandbyLeavesAFullDiskButNotAgainAndAgain() throws {
        var chain = try sharedVolume()
        func fillStandby() throws -> [NodeID] {
            let full = DeviceStorage(fullDisks: [DiskUsage(path: "/var/lib/docker", percent: 95)])
            chain.storages = [try chain.index(of: try chain.web.copyTargets.first): full]
            try chain.settle(blocks: 3)
            return try chain.web.copyTargets
        }
        let first = try chain.web.copyTargets
        let second = try fillStandby()
        #expect(second != first && chain.state.apps["collector"]?.copyTargets == second)
        #expect(try fillStandby() == second)
        try chain.expectSnapshotRestoresState()
    }

    @Test(arguments: [true, false]) func aStandbyThatCannotKeepUpIsReplaced(isUnreachable: Bool) throws {
        var chain = try sharedVolume()
        let first = try chain.web.copyTargets
        func report(_ outcome: Receipt.Outcome, isLasting: Bool? = nil) throws {
            let app = try chain.web
            let receipt = Receipt(
                app: app.name, incarnation: app.incarnation, outcome: outcome, reason: outcome.rawValue,
                isLasting: isLasting, session: app.synchronousStandby?.session)
            try chain.send(receipt, by: app.node)
        }
        for _ in 0..<(isUnreachable ? 1 : SiteState.lapseLimit) {
            #expect(try chain.web.copyTargets == first)
            try report(.synchronizing)
            try report(.unsynchronized)
        }
        if isUnreachable { try report(.copyDelayed, isLasting: true) }
        try chain.settle(blocks: 2)
        #expect(
            try chain.web.copyTargets != first && chain.state.apps["collector"]?.copyTargets == chain.web.copyTargets)
        try chain.expectSnapshotRestoresState()
    }

    @Test func theLabelNeedsTwoDevicesThatCanFollowChanges() throws {
        var chain = try site()
        func refusal(_ source: String) -> Refusal? {
            chain.refusal(.submit([SubmittedApp(specification: always("new", source))]))
        }
        for index in chain.facts.keys.sorted().dropFirst(2) {
            chain.facts[index]?.labels[DataFileSystems.label] = "volumes=zfs,/data=exfat,/data/ssd=xfs"
        }
        try chain.settle(blocks: 2)
        #expect(refusal("own") == nil && refusal("/data/own") == nil)
        chain.facts[1]?.labels[DataFileSystems.label] = "volumes=ext4,/data=exfat,/data/ssd=xfs"
        try chain.settle(blocks: 2)
        #expect(refusal("own") == nil && refusal("/data/ssd/own") == nil)
        #expect("\(try #require(refusal("/data/own")))".contains("it keeps /data/own on exfat"))
        chain.facts[1]?.kernel = "6.1.0-25-arm64"
        try chain.settle(blocks: 2)
        #expect(refusal("own")?.reason == .unprotectable)
    }

    @Test func theLabelIsRefusedWhereItsPromiseWouldNotHold() throws {
        let chain = try site()
        var host = always("host", "own")
        host.network = .host
        host.move = .never
        host.ports = []
        var follower = AppSpecification.test("follower")
        follower.networkOwner = "web"
        for app in [host, follower, always("tied", "/srv/only-here"), .with("reader", "db:ro")] {
            #expect(chain.refusal(.submit([SubmittedApp(specification: app)]))?.reason == .unprotectable, "\(app.name)")
        }
        for app in [always("reader", "db:ro"), always("folder", "/data/own"), .with("other", "own")] {
            #expect(chain.refusal(.submit([SubmittedApp(specification: app)])) == nil, "\(app.name)")
        }
    }
}

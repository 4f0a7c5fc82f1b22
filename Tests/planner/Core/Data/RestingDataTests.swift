import Contracts
import Machine
import Testing

@testable import PlannerCore

/// The data of jobs, stopped and removed apps has a standby, and an earlier state for a rollback.
@Suite struct RestingDataTests {
    /// `web` has the volume `db`, and `job` has that and `own`. Both run on the first node.
    private func site(_ protection: Protection = Protection(.volumes)) throws -> TestChain {
        var chain = try TestChain.withData(nodes: 5)
        for var app in [AppSpecification.with("web", "db"), .with("job", "db", "own")] {
            app.protection = protection
            app.labels[Protection.failoverLabel] = app.isSynchronous ? nil : "0s"
            try chain.up(app, on: 0)
            try chain.settle(blocks: 3)
        }
        return chain
    }

    private func record(_ name: String, _ chain: TestChain) throws -> AppRecord {
        try #require(chain.state[withRemoved: name])
    }

    private func end(_ name: String, _ chain: inout TestChain) throws {
        let app = try record(name, chain)
        try chain.send(
            Receipt(app: name, incarnation: app.incarnation, outcome: .completed), by: app.node ?? app.keptOn)
    }

    private func stop(_ name: String, _ chain: inout TestChain) throws {
        try chain.perform(.run(.stop, apps: [name]))
        try end(name, &chain)
    }

    private func snapshot(of app: AppRecord) -> Receipt {
        Receipt(app: app.name, incarnation: app.incarnation, outcome: .copied, session: app.rest?.session)
    }

    private func replicate(_ name: String, _ chain: inout TestChain) throws {
        let app = try record(name, chain)
        try chain.send(snapshot(of: app), by: app.copyTargets.first)
    }

    @Test(arguments: [true, false], [true, false])
    func anAppJoinsSharedDataWithTheStandbyOfItsOwn(isStopped: Bool, hasMovedOn: Bool) throws {
        var chain = try site()
        if isStopped { try stop("job", &chain) } else { try end("job", &chain) }
        #expect(try record("job", chain).rest?.omitted.map(\.name) == ["db"])
        try replicate("job", &chain)
        #expect(try chain.data("db").copies.count == 1 && chain.data("own").copies.count == 1)
        try chain.expectSnapshotRestoresState()
        try chain.settle(silent: [0], blocks: Int(chain.state.parameters.absentAfter / 1_000) + 6)
        let standby = try #require(chain.place("web"))
        if hasMovedOn { try chain.grow([.other(chain.order(.move(app: "web", to: nil)))], by: 1) }
        try chain.settle(silent: [0], blocks: 2)
        #expect((chain.place("web") != standby) == hasMovedOn)
        try chain.grow([.other(chain.order(.run(.start, apps: ["job"])))], by: 1)
        try chain.settle(silent: [0], blocks: 12)
        #expect(chain.place("job") == standby && chain.place("web") == standby)
        #expect(chain.state.lostWrites.contains { $0.app == "job" })
    }

    @Test(arguments: [true, false]) func alwaysFailsOverOnlyToASnapshotFromAfterTheStop(isReplicated: Bool) throws {
        var chain = try site(.always)
        for name in ["web", "job"] { try stop(name, &chain) }
        if isReplicated { try replicate("job", &chain) }
        try chain.settle(silent: [0], blocks: 65)
        try chain.grow([.other(chain.order(.run(.start, apps: ["job"])))], by: 1)
        try chain.settle(silent: [0], blocks: 4)
        #expect((chain.place("job") != nil) == isReplicated)
    }

    @Test func aJobSaysHowLongItWaitsForItsFailover() throws {
        var chain = try site(.always)
        for name in ["web", "job"] { try stop(name, &chain) }
        try replicate("job", &chain)
        try chain.settle(silent: [0], blocks: Int(chain.state.parameters.absentAfter / 1_000) + 2)
        try chain.grow([.other(chain.order(.run(.start, apps: ["job"])))], by: 1)
        try chain.settle(silent: [0], blocks: 2)
        #expect(chain.state.appStatuses.first { $0.name == "job" }?.reason.hasPrefix("waits up to") == true)
    }

    /// Removes both apps, and returns the version of `job`. Its standby has the data as they have left it.
    private func takeDown(_ chain: inout TestChain) throws -> AppSpecification {
        let version = try record("job", chain).specification
        for name in ["web", "job"] { try chain.perform(.remove(app: name, volumes: false)) }
        try replicate("job", &chain)
        return version
    }

    @Test(arguments: [Protection(.volumes), .always], [false, true])
    func aRemovedAppFailsOverWhenItIsSubmittedAgain(protection: Protection, isChanged: Bool) throws {
        var chain = try site(protection)
        var version = try takeDown(&chain)
        let standby = try record("job", chain).copyTargets.first
        #expect(try chain.state.appStatuses.isEmpty && chain.data("db").copies.count == 1)
        #expect(chain.state.placement(for: chain.id(0)).resting?.map(\.node) == [chain.id(0), chain.id(0)])
        #expect(try record("web", chain).copyTargets.first == standby)
        try chain.expectSnapshotRestoresState()
        try chain.settle(silent: [0], blocks: 65)
        if isChanged { version.image = "newer" }
        try chain.grow([.other(chain.order(.submit([SubmittedApp(specification: version)])))], by: 1)
        try chain.settle(silent: [0], blocks: 8)
        let app = try record("job", chain)
        #expect(app.phase == .running && app.node == standby && app.specification == version)
        #expect(chain.state.removedApps.names == ["web"] && chain.state.lostWrites.map(\.app) == ["job"])
    }

    /// After the removal of both apps, their device is silent for longer than a failover waits.
    private func siteWithoutDevice() throws -> (chain: TestChain, standby: NodeID) {
        var chain = try site(.always)
        _ = try takeDown(&chain)
        try chain.settle(silent: [0], blocks: 65)
        return (chain, try #require(try record("job", chain).copies.first?.node))
    }

    private func submit(_ app: AppSpecification, _ chain: inout TestChain) throws {
        try chain.grow([.other(chain.order(.submit([SubmittedApp(specification: app)])))], by: 1)
    }

    @Test(arguments: [["own"], ["db", "own"], ["db", "new"]])
    func anAppWithAnotherNameGoesOnFromTheStandbyOfItsData(volumes: [String]) throws {
        var (chain, standby) = try siteWithoutDevice()
        var app = AppSpecification.with("renamed")
        app.volumes = volumes.map { VolumeMount(kind: .volume, source: $0, target: "/\($0)") }
        try submit(app, &chain)
        #expect(try chain.status("renamed").reason.contains("its data is failing over to"))
        try chain.expectSnapshotRestoresState()
        try chain.settle(silent: [0], blocks: 4)
        #expect(try record("renamed", chain).node == standby && record("renamed", chain).phase == .running)
        #expect(try chain.data("db").nodeID == standby && chain.data("own").nodeID == standby)
        #expect(
            Set(chain.state.lostWrites.map(\.app)) == (volumes == ["db", "own"] ? ["renamed"] : ["renamed", "job"]))
    }

    @Test func aVersionWithoutTheDataWaitsUntilThatHasFailedOver() throws {
        var (chain, standby) = try siteWithoutDevice()
        try submit(.with("job"), &chain)
        try chain.finish(try #require(chain.state.openTransfers.first), failure: "no room")
        try chain.settle(silent: [0], blocks: 2)
        #expect(try chain.place("job") == nil && chain.data("own").copies.count == 1)
        #expect(try chain.status("job").reason.contains("no room"))
        try submit(.with("job"), &chain)
        try chain.settle(silent: [0], blocks: 4)
        #expect(try chain.place("job") != nil && record("job", chain).data.isEmpty)
        #expect(try chain.data("own").nodeID == standby)
    }

    @Test func theRemovalOfOneVolumeLeavesTheStandbyOfAnother() throws {
        var (chain, standby) = try siteWithoutDevice()
        let version = try record("job", chain).specification
        try chain.grow([.other(chain.order(.data(.forget([chain.data("db").name], on: chain.id(0)))))], by: 1)
        #expect(try chain.data("own").copies.count == 1)
        try submit(version, &chain)
        #expect(chain.state.openTransfers.flatMap(\.order.data).map(\.name) == ["own"])
        try chain.settle(silent: [0], blocks: 4)
        #expect(try record("job", chain).node == standby && record("job", chain).phase == .running)
    }

    @Test func aDeviceThatIsBackBeforeThePromotionKeepsItsData() throws {
        var (chain, _) = try siteWithoutDevice()
        try submit(.with("renamed", "own"), &chain)
        #expect(chain.state.openTransfers.count == 1)
        try chain.settle(blocks: 4)
        #expect(chain.place("renamed") == 0 && chain.state.lostWrites.isEmpty && chain.state.transfers.isEmpty)
    }

    @Test func noDataFailsOverForAnAppThatWouldStillWait() throws {
        var chain = try site()
        try chain.up(.with("plain", "unprotected"), on: 0)
        try chain.settle(blocks: 3)
        try chain.perform(.remove(app: "plain", volumes: false))
        _ = try takeDown(&chain)
        try chain.settle(silent: [0], blocks: 65)
        try submit(.with("both", "own", "unprotected"), &chain)
        try chain.settle(silent: [0], blocks: 4)
        #expect(chain.place("both") == nil && chain.state.transfers.isEmpty)
    }

    @Test func aRemovedAppWithoutACurrentStandbyIsAProblem() throws {
        var chain = try site()
        for name in ["web", "job"] { try chain.perform(.remove(app: name, volumes: false)) }
        try chain.settle(blocks: 65)
        #expect(chain.state.problems.contains { $0.kind == .copy && $0.app == "job" })
    }

    @Test func dataWithoutAnAppOutlastsItsDevice() throws {
        var chain = try site(.always)
        let version = try takeDown(&chain)
        #expect(chain.state.failureForecasts.flatMap(\.apps).map(\.outcome) == [.failsOver, .waits])
        try chain.settle(silent: [0], blocks: 65)
        try chain.grow([.other(chain.order(.dismiss(chain.id(0))))], by: 1)
        #expect(try chain.data("own").isLost && chain.data("own").copies.count == 1)
        let standby = try record("job", chain).copies.first?.node
        try chain.grow([.other(chain.order(.submit([SubmittedApp(specification: version)])))], by: 1)
        try chain.settle(silent: [0], blocks: 4)
        #expect(try record("job", chain).node == standby)
    }

    @Test func theStandbyOfARemovedAppNeverBringsBackOlderData() throws {
        var chain = try site()
        _ = try takeDown(&chain)
        try chain.up(.with("other", "db"))
        try chain.settle(blocks: 3)
        #expect(try chain.data("db").copies.isEmpty && chain.data("own").copies.count == 1)
        let own = try chain.data("own").name
        try chain.perform(.data(.claim([own], on: chain.id(0))))
        #expect(try chain.data("own").copies.isEmpty)
        try chain.perform(.data(.forget([own], on: chain.id(0))))
        #expect(chain.state.placement(for: chain.id(0)).resting == nil)
        try chain.settle(blocks: 601)
        #expect(chain.state.removedApps.isEmpty)
    }

    @Test func aRemovalWithVolumesEndsOnlyTheirStandbys() throws {
        var chain = try site()
        try chain.perform(.remove(app: "job", volumes: false))
        try chain.perform(.remove(app: "web", volumes: true))
        #expect(
            try chain.state.removedApps.names == ["job"] && record("job", chain).rest?.omitted.map(\.name) == ["db"])
    }

    @Test func aRemovedAppGivesItsDataAStandbyAgainAfterAnotherHasUsedIt() throws {
        var chain = try site(.always)
        _ = try takeDown(&chain)
        try chain.up(.with("other", "db", "own"))
        try chain.settle(blocks: 3)
        try chain.perform(.remove(app: "other", volumes: false))
        try replicate("job", &chain)
        #expect(try chain.data("own").copies.count == 1)
        let resting = chain.state.placement(for: chain.id(0)).resting?.first { $0.specification.name == "job" }
        #expect(resting?.expectedData?.map(\.name) == ["db", "own"])
    }

    @Test func aRemovalWithVolumesLeavesExternalOnesWithTheirStandby() throws {
        var chain = try TestChain.withData()
        var app = AppSpecification.with("web", "db", "photos")
        app.protection = .always
        app.labels[AppSpecification.externalVolumesLabel] = "photos"
        try chain.up(app)
        try chain.settle(blocks: 3)
        try chain.perform(.remove(app: "web", volumes: true))
        #expect(chain.state.dataStatuses.map(\.name.name) == ["photos"])
        #expect(chain.state.keptVolumes.flatMap(\.data).map(\.name) == ["db"])
        try replicate("web", &chain)
        #expect(try chain.data("photos").copies.count == 1 && record("web", chain).rest?.omitted.map(\.name) == ["db"])
    }

    @Test func aSnapshotOfAnEarlierRestOrRunDoesNotCount() throws {
        var chain = try site()
        var late = [snapshot(of: try record("job", chain))]
        try stop("job", &chain)
        late.append(snapshot(of: try record("job", chain)))
        try stop("web", &chain)
        let standby = try #require(try record("job", chain).copyTargets.first)
        for receipt in late {
            #expect(throws: Refusal.self) {
                try chain.state.check(.receipt(receipt), sender: standby, sequence: .max, at: chain.state.time)
            }
        }
        try chain.settle(blocks: 65)
        #expect(
            chain.state.problems.contains { $0.text.contains("job doesn't run, and its data has no current standby") })
    }

    /// Apps start, stop, end and get snapshots in any order.
    @Test(arguments: seeds(upTo: 8)) func aStandbyOfRestHasAllThatItCovers(seed: UInt64) throws {
        var random = SplitMix64(seed: seed)
        var chain = try site(.always)
        var writes: [DataName: Int] = [:]
        var standbys: [String: [DataName: Int]] = [:]
        for step in 0..<30 {
            let app = try record(random.next(below: 2) == 0 ? "web" : "job", chain)
            switch (app.rest, random.next(below: 2)) {
            case (let rest?, 0) where !app.copyTargets.isEmpty:
                standbys[app.name] = writes.filter { !rest.omitted.contains($0.key) }
                try replicate(app.name, &chain)
            case _ where app.rests: try chain.perform(.run(.start, apps: [app.name]))
            case (_, 0) where app.phase.isPlaced: try stop(app.name, &chain)
            default: if app.phase.isPlaced { try end(app.name, &chain) }
            }
            try chain.grow(reports: chain.reports())
            for name in chain.state.apps.values.filter(\.phase.isPlaced).flatMap(\.data) { writes[name] = step }
            for app in chain.state.apps.values {
                for copy in app.copies where copy.isOfRest {
                    for name in chain.state.localRecords(of: app).filter(copy.covers).map(\.name) {
                        #expect(standbys[app.name]?[name] == writes[name], "seed \(seed), step \(step)")
                    }
                }
            }
        }
    }

    @Test(arguments: [true, false]) func anUpdateKeepsTheDataAtTheFirstStart(hasStarted: Bool) throws {
        var chain = try TestChain.withData()
        var app = AppSpecification.with("job", "own")
        app.labels[AppSpecification.scheduleLabel] = "0 3 29 2 *"
        let first = app
        try chain.up(app)
        try chain.perform(.run(.start, apps: ["job"]))
        try chain.settle(blocks: 2)
        try end("job", &chain)
        for version in 2...3 {
            app.environment["VERSION"] = "\(version)"
            try chain.up(app)
        }
        if hasStarted {
            try chain.perform(.run(.start, apps: ["job"]))
            try chain.grow(reports: chain.reports())
            #expect(chain.state.dataForUpdate(of: try record("job", chain))?.own?.data == first.data)
            try end("job", &chain)
        }
        try chain.expectSnapshotRestoresState()
        try chain.perform(.care(.revert(Reversion(versions: chain.state.care.versions.map(\.number), scope: .all))))
        #expect(try record("job", chain).specification == first && record("job", chain).hasEnded)
        #expect(chain.state.exchanges.flatMap(\.order.data) == (hasStarted ? first.data : []))
    }
}

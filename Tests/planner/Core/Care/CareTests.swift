import Contracts
import Testing

@testable import PlannerCore

extension TestChain {
    fileprivate func due(_ kind: Chore.Kind) -> [(node: Int, chore: Chore)] {
        keys.indices.flatMap { node in
            (state.placement(for: id(node)).chores?.due ?? []).filter { $0.kind == kind }.map { (node, $0) }
        }
    }

    /// Lets the devices end all chores of this kind.
    fileprivate mutating func finish(
        _ kind: Chore.Kind, failure: String? = nil, image: ImageDigests? = nil, clients: [String] = []
    ) throws {
        for (node, chore) in due(kind) {
            let result = ChoreResult(
                kind: kind, subject: chore.subject, number: chore.number, failure: failure,
                companions: kind == .image ? clients : chore.apps,
                image: image)
            try grow([.other(.chore(result))], by: node, reports: reports())
        }
    }

    /// All clocks jump.
    fileprivate mutating func jump(minutes: Int64) throws {
        for index in keys.indices { clocks[index, default: 0] += minutes * 60_000 }
        try pass(5_000)
    }

    fileprivate var imageFailure: String? { state.care[.image, "web"]?.failure }

    fileprivate mutating func crash() throws {
        let crash = AppCondition(kind: .restarting, count: 1, exitCode: 1)
        try send(
            Receipt(app: "web", incarnation: try web.incarnation, outcome: .condition, condition: crash),
            by: try web.node)
    }

    fileprivate func hasProblem(_ id: String) -> Bool { state.problems.contains { $0.id == id } }
}

/// Backups, jobs, updates of images and restarts of devices, as the chain decides them.
@Suite struct CareTests {
    /// At 2026-05-01 02:00 UTC.
    private func chain(nodes: Int = 3, format: UInt32 = SiteFormat.newest, _ apps: AppSpecification...) throws
        -> TestChain
    {
        var chain = try TestChain.withData(nodes: nodes, format: format)
        try chain.jump(minutes: 29_626_680)
        for app in apps { try chain.up(app, on: 0) }
        try chain.settle()
        return chain
    }

    private func labelled(_ app: AppSpecification, _ key: String, _ value: String) -> AppSpecification {
        var app = app
        app.labels[key] = value
        return app
    }

    private let settings = CareOrder.settings(
        CareSettings(target: BackupTarget(name: "pi3:/usb", device: "pi3", access: "")))
    private let image = ImageDigests(content: .zero, registry: nil)

    @Test func appsThatShareDataAreSavedTogetherEachHourWhereItIs() throws {
        var chain = try chain(
            .with("a", "x"), .with("b", "x", "y"), labelled(.with("c", "z"), AppSpecification.backupLabel, "off"))
        #expect(chain.state.placement(for: chain.id(0)).chores == nil)
        try chain.perform(.care(settings))
        #expect(
            chain.due(.backup).map { "\($0.node) \($0.chore.apps)" } == [#"0 ["a", "b"]"#, #"0 ["a", "b"]"#, "2 []"])
        let first = chain.due(.backup)[0].chore
        let result = ChoreResult(kind: .backup, subject: "a", number: first.number)
        #expect(throws: Refusal.self) { try chain.state.check(result, from: chain.id(1)) }
        try chain.finish(.backup)
        #expect(throws: Refusal.self) { try chain.state.check(result, from: chain.id(0)) }
        try chain.jump(minutes: 50)
        #expect(chain.due(.backup).isEmpty && chain.due(.trial).count == 2 && chain.due(.check).map(\.node) == [2])
        try chain.jump(minutes: 10)
        #expect(try chain.due(.backup).count == 3 && (chain.status("a").backup?.saved ?? 0) > 3_500_000)
        try chain.expectSnapshotRestoresState()
    }

    @Test(arguments: [true, false])
    func aFailedRestoreTestIsRepeatedAtOnceOnlyAfterAnOutage(isAway: Bool) throws {
        var chain = try chain(.with("a", "x"))
        try chain.perform(.care(settings))
        try chain.finish(.backup)
        try chain.jump(minutes: 1)
        try chain.finish(.trial, failure: "no files")
        #expect(chain.hasProblem("trial/a") && chain.due(.backup).map(\.chore.subject) == [Chore.site])
        if isAway {
            try chain.finish(.backup, failure: "no disk")
            try chain.jump(minutes: 5)
            #expect(chain.due(.trial).isEmpty)
        }
        try chain.finish(.backup)
        #expect(chain.due(.trial).count == (isAway ? 1 : 0))
        try chain.finish(.trial)
        #expect(chain.hasProblem("trial/a") == !isAway)
    }

    @Test func aProjectIsSavedOnAllItsDevicesAtOnce() throws {
        func member(_ name: String, on node: Int) -> AppSpecification {
            labelled(.with(name, name, on: node), AppSpecification.projectLabel, "shop")
        }
        var chain = try chain(labelled(member("a", on: 0), AppSpecification.backupLabel, "5m"), member("b", on: 0))
        try chain.up(member("c", on: 1))
        try chain.settle()
        try chain.perform(.care(settings))
        try chain.finish(.backup)
        try chain.jump(minutes: 5)
        let due = chain.due(.backup)
        #expect(due.map(\.chore.apps) == [["a", "b"], ["c"]] && due[0].chore.number == due[1].chore.number)
        #expect(due.allSatisfy { $0.chore.devices == [chain.id(0), chain.id(1)].sorted() })
        // The others don't wait for a device that has failed, and its next tries don't pause them.
        let result = ChoreResult(kind: .backup, subject: "c", number: due[1].chore.number, failure: "no room")
        try chain.grow([.other(.chore(result))], by: 1, reports: chain.reports())
        #expect(chain.due(.backup).map(\.chore.devices) == [nil])
        try chain.finish(.backup)
        #expect(chain.due(.backup).isEmpty)
    }

    @Test func anAppWithABackupWaitsForItAfterALoss() throws {
        var chain = try chain(.with("a", "x"), labelled(.with("b", "y"), AppSpecification.backupLabel, "off"))
        try chain.perform(.care(settings))
        try chain.finish(.backup)
        try chain.grow([.other(chain.order(.dismiss(chain.id(0))))], by: 1)
        try chain.settle(silent: [0], blocks: 25)
        #expect(try chain.status("a").reason.contains("`poise restore a`") && chain.place("b") == nil)
        let lost = DataName(kind: .volume, name: "x")
        let order = DataOrder.startAnew(apps: ["a"], without: [lost], on: chain.id(0))
        var state = chain.state
        state.perform(order)
        #expect(state.emptyStarts.map(\.app) == ["a"])
    }

    @Test func aJobThatMissesARunIsAProblem() throws {
        var chain = try chain(labelled(.test("job"), AppSpecification.scheduleLabel, "* * * * *"))
        try chain.perform(.run(.start, apps: ["job"]))
        try chain.settle(blocks: 3)
        for _ in 0..<30 { try chain.pass(5_000) }
        #expect(chain.hasProblem("job/job"))
        let job = try #require(chain.state.apps["job"])
        try chain.send(Receipt(app: "job", incarnation: job.incarnation, outcome: .completed), by: job.node)
        #expect(!chain.hasProblem("job/job"))
    }

    @Test func theListOfAppsIsSavedAfterEachChange() throws {
        var chain = try chain()
        try chain.perform(.care(settings))
        for change in [Ask.submit([SubmittedApp(specification: .test("web"))]), .remove(app: "web")] {
            try chain.finish(.backup)
            try chain.grow([change], reports: chain.reports())
            #expect(chain.due(.backup).contains { $0.chore.subject == Chore.site })
        }
    }

    @Test func aFailedBackupIsTriedAgainAndBecomesAProblem() throws {
        var chain = try chain(.with("a", "x"))
        try chain.perform(.care(settings))
        try chain.finish(.backup, failure: "the disk is full")
        #expect(chain.due(.backup).isEmpty && !chain.hasProblem("backup/a"))
        try chain.jump(minutes: 140)
        #expect(chain.state.problems.contains { $0.text == "a has had no backup yet: on pi1: the disk is full" })
        try chain.finish(.backup)
        #expect(!chain.hasProblem("backup/a") && !chain.hasProblem("repository/site"))
    }

    @Test func clocksThatJumpStopNeitherBackupsNorJobs() throws {
        var chain = try chain(labelled(.test("job"), AppSpecification.scheduleLabel, "0 3 * * *"))
        #expect(
            try chain.status("job").state == "scheduled"
                && chain.status("job").reason == "it has not run yet; next at 2026-05-01 03:00")
        try chain.perform(.care(settings))
        try chain.finish(.backup)
        // One wrong clock is outvoted.
        chain.clocks[1, default: 0] += 200 * 86_400_000
        try chain.pass(10_000)
        #expect(chain.state.apps["job"]?.phase == .completed && chain.due(.backup).isEmpty)
        // Three days without power are one run.
        for (minutes, runs) in [(3 * 1_440, true), (-100, false), (110, false), (-90 * 1_440, false), (1_440, true)]
            as [(Int64, Bool)]
        {
            try chain.jump(minutes: minutes)
            try chain.settle(blocks: 3)
            let job = try #require(chain.state.apps["job"])
            #expect((job.phase == .running) == runs && !chain.due(.backup).isEmpty, "after \(minutes) minutes")
            try chain.finish(.backup)
            if runs {
                try chain.send(Receipt(app: "job", incarnation: job.incarnation, outcome: .completed), by: job.node)
            }
        }
        try chain.up(labelled(.test("job"), AppSpecification.scheduleLabel, "0 3 * * *"))
        #expect(chain.state.apps["job"]?.phase == .completed)
    }

    @Test func appsUpdateThemselvesInTurnAndGoBackWithTheirDataInFormat5() throws {
        var chain = try chain(
            format: 5,
            labelled(.with("web", "x"), AppSpecification.imageLabel, "nightly"),
            labelled(.test("x"), AppSpecification.imageLabel, "nightly"))
        let before = try chain.web
        try chain.jump(minutes: 1)
        try chain.finish(.image, image: image)
        func wanted() -> DataForUpdate? { chain.state.placement(for: chain.id(0)).apps.first?.dataForUpdate }
        #expect(
            try chain.web.specification.imageDigests == image
                && wanted()?.needsWayBack == true)
        try chain.start()
        #expect(try chain.due(.image).isEmpty && chain.web.isWatched)
        try chain.crash()
        #expect(try chain.web.specification == before.specification && chain.web.isStopped)
        #expect(chain.due(.exchange).first?.chore.rollback?.steps.map(\.state) == [before.incarnation])
        #expect(chain.imageFailure?.contains("is returning") == true && chain.due(.image).isEmpty)
        try chain.finish(.exchange)
        try chain.start()
        for _ in 0..<3 { try chain.pass(5_000) }
        #expect(chain.imageFailure?.contains("its data are back") == true)
        #expect(chain.hasProblem("image/web") && chain.due(.image).map(\.chore.subject) == ["x"])
        try chain.finish(.image)
        try chain.jump(minutes: 720)
        #expect(chain.due(.image).isEmpty)
        try chain.jump(minutes: 720)
        #expect(chain.due(.image).first?.chore.rejectedImage == image)
        try chain.finish(.image, image: image)
        #expect(try chain.web.specification == before.specification)
        try chain.expectSnapshotRestoresState()
    }

    /// `web` on the first device has just got a new image, and depends on `db` on the second.
    private func updatingShop(format: UInt32 = SiteFormat.newest, hasData: Bool = true, clients: [String] = []) throws
        -> TestChain
    {
        var web = labelled(.with("web", "x", on: 0), AppSpecification.imageLabel, "nightly")
        if !hasData { web.volumes = [] }
        web.dependencies = [AppDependency(app: "db")]
        var chain = try chain(format: format)
        for app in [.with("db", "y", on: 1), web] { try chain.up(labelled(app, AppSpecification.projectLabel, "shop")) }
        try chain.settle()
        try chain.jump(minutes: 1)
        try chain.finish(.image, image: image, clients: clients)
        return chain
    }

    @Test(arguments: [false, true]) func aNightlyImageThatMayHaveWrittenStays(endsInTrial: Bool) throws {
        var chain = try updatingShop()
        if endsInTrial {
            let crash = AppCondition(kind: .restarting, count: 1, exitCode: 1)
            let receipt = Receipt(
                app: "web", incarnation: try chain.web.incarnation, outcome: .failed, hasRun: true, condition: crash)
            try chain.send(receipt, by: chain.id(0))
            #expect(chain.state.problems.contains { $0.id == "failed/web" && $0.remedy.contains("--keep-data") })
        } else {
            try chain.start()
            try chain.crash()
        }
        #expect(try chain.web.specification.imageDigests == image && chain.due(.exchange).isEmpty)
        #expect(chain.imageFailure?.contains("poise rollback web") == true && chain.state.care.watch == nil)
        try chain.expectSnapshotRestoresState()
        try chain.perform(.care(.revert(Reversion(versions: chain.state.care.versions.map(\.number), scope: .own))))
        #expect(chain.due(.exchange).flatMap { $0.chore.rollback?.steps ?? [] }.map(\.app) == ["web"])
    }

    @Test(arguments: [false, true]) func aNightlyImageGoesBackWithoutTheDataOfOthers(failsInTrial: Bool) throws {
        var chain = try updatingShop(hasData: failsInTrial)
        if failsInTrial {
            let receipt = Receipt(app: "web", incarnation: try chain.web.incarnation, outcome: .failed, hasRun: true)
            try chain.send(receipt, by: chain.id(0))
        } else {
            try chain.start()
            try chain.crash()
            try chain.start()
            for _ in 0..<3 { try chain.pass(5_000) }
        }
        #expect(try chain.web.specification.imageDigests != image && chain.due(.exchange).isEmpty)
        #expect(chain.imageFailure?.contains("poise rollback --deps") == true)
    }

    @Test func aPowerCutDoesNotStartTheEarlierVersionOnConvertedData() throws {
        var chain = try chain(.with("web", "x"))
        let earlier = try chain.web.incarnation
        try chain.up(labelled(.with("web", "x"), "version", "2"))
        try chain.pass(25_000, silent: [0])
        #expect(try chain.web.phase == .pending && chain.web.specification.labels["version"] == "2")
        try chain.expectSnapshotRestoresState()
        try chain.settle()
        #expect(try chain.web.phase == .running && chain.web.specification.labels["version"] == "2")
        #expect(chain.state.care.versions.map { $0.states.map(\.number) } == [[earlier]])
    }

    @Test(arguments: [false, true])
    func anUpdateGoesBackWithTheDataOfItsDependenciesInFormat5(failsInTrial: Bool) throws {
        var chain = try updatingShop(format: 5)
        let tried = try chain.web.incarnation
        #expect(try chain.state.dataForUpdate(of: chain.web)?.dependencies?.map(\.node) == [chain.id(1)])
        if failsInTrial {
            try chain.send(Receipt(app: "web", incarnation: tried, outcome: .failed, hasRun: true), by: chain.id(0))
        } else {
            try chain.start()
            try chain.crash()
        }
        let steps = chain.due(.exchange).flatMap { $0.chore.rollback?.steps ?? [] }
        #expect(
            steps.map(\.app) == ["web", "db"] && steps[1].state == tried && (steps[0].state == nil) == failsInTrial)
        try chain.expectSnapshotRestoresState()
        try chain.finish(.exchange, failure: "no room")
        try chain.settle()
        #expect(chain.imageFailure?.contains("are back") == false)
        let retry = Reversion(versions: [try #require(chain.state.care.versions.last).number], scope: .all)
        try chain.perform(.care(.revert(retry)))
        #expect(chain.due(.exchange).flatMap { $0.chore.rollback?.steps ?? [] } == steps)
        try chain.finish(.exchange)
        #expect(chain.refusal(.care(.revert(retry)))?.reason == .orderWithoutEffect)
    }

    @Test func anUpdateThatHasNotRunSetsNothingBack() throws {
        var chain = try updatingShop()
        try chain.send(Receipt(app: "web", incarnation: try chain.web.incarnation, outcome: .failed), by: chain.id(0))
        #expect(chain.due(.exchange).isEmpty && chain.state.care.versions.isEmpty && chain.state.care.watch == nil)
    }

    @Test func theDataOfAnotherProjectGoesBackOnlyWhenTheOperatorSaysSo() throws {
        var chain = try updatingShop(format: 5, clients: ["report.office"])
        try chain.start()
        try chain.crash()
        #expect(chain.due(.exchange).isEmpty && chain.imageFailure?.contains("report.office") == true)
        try chain.perform(.care(.revert(Reversion(versions: chain.state.care.versions.map(\.number), scope: .all))))
        #expect(chain.due(.exchange).map(\.node) == [0, 1])
    }

    @Test func changedSettingsNeverDisplaceTheLastOtherImage() throws {
        var chain = try chain(.with("web", "x"))
        let good = try chain.web.incarnation
        for number in 1...5 {
            var app = labelled(.with("web", "x"), "try", "\(number)")
            app.imageDigests = image
            try chain.up(app)
            #expect(try chain.state.dataForUpdate(of: chain.web)?.reachable?.contains(good) == true)
            try chain.start()
        }
        #expect(chain.state.care.versions.map(\.version.specification.value.labels["try"]) == [nil, "3", "4"])
    }

    @Test func eachPlaceForBackupsHasItsOwnState() throws {
        var chain = try chain(.with("a", "x"))
        var both = CareSettings()
        both.targets = ["pi3:/usb", "nas"].map { BackupTarget(name: $0, device: nil, access: "") }
        try chain.perform(.care(.settings(both)))
        for (node, chore) in chain.due(.backup) {
            let failure = chore.place == nil ? "no disk" : nil
            let result = ChoreResult(kind: .backup, subject: chore.subject, number: chore.number, failure: failure)
            try chain.grow([.other(.chore(result))], by: node, reports: chain.reports())
        }
        try chain.jump(minutes: 5)
        #expect(chain.due(.backup).map(\.chore.place) == [nil, nil] && chain.state.lastBackup(of: "a") != nil)
        try chain.expectSnapshotRestoresState()
        both.targets.removeFirst()
        try chain.perform(.care(.settings(both)))
        #expect(chain.state.care[.backup, "a"]?.failure == nil && chain.state.care[.backup, "a", 1] == nil)
    }

    @Test func aRollbackWithDataNeedsTheDeviceThatHasKeptIt() throws {
        var chain = try chain(.with("web", "x"))
        #expect(chain.refusal(.care(.rollBack(app: "web", withData: true)))?.reason == .orderWithoutEffect)
        try chain.up(labelled(.with("web", "x"), "version", "2"))
        try chain.start()
        try chain.perform(.move(app: "web", to: chain.id(1)))
        try chain.arrive()
        #expect(chain.refusal(.care(.rollBack(app: "web", withData: true)))?.reason == .dataElsewhere)
        try chain.perform(.care(.rollBack(app: "web", withData: false)))
        #expect(
            try chain.web.specification == .with("web", "x")
                && chain.state.dataForUpdate(of: chain.web)?.restores == nil)
    }

    @Test func devicesRestartInTurnWhenTheirAppsHaveLeft() throws {
        var chain = try chain(.test("web"), .with("fixed", on: 0))
        try chain.perform(.care(.rollout(Rollout(kind: .restart, nodes: (0..<3).map(chain.id)))))
        #expect(chain.due(.restart).isEmpty)
        for node in 0..<3 {
            try chain.settle()
            #expect(chain.due(.restart).map(\.node) == [node] && chain.place("web") != node)
            #expect(chain.state.nodes.values.count(where: \.isDrained) == 1)
            try chain.finish(.restart)
        }
        #expect(chain.state.care.rollout == nil && !chain.state.nodes.values.contains(where: \.isDrained))
    }

    @Test func aDeviceDoesNotRestartWhileAnAppMovesToIt() throws {
        var chain = try chain(.test("web"))
        try chain.perform(.move(app: "web", to: chain.id(1)))
        try chain.perform(.care(.rollout(Rollout(kind: .restart, nodes: [chain.id(1)]))))
        try chain.pass(3_000)
        #expect(try chain.web.move?.to == chain.id(1))
        #expect(chain.state.care.rollout?.step == .draining && chain.due(.restart).isEmpty)
    }

    @Test func aDeviceThatDoesNotComeBackStopsTheOthers() throws {
        var chain = try chain()
        let order = Order.Action.care(.rollout(Rollout(kind: .restart, nodes: (0..<3).map(chain.id))))
        try chain.perform(order)
        try chain.pass(1_000_000, silent: [0])
        #expect(chain.state.problems.contains { $0.text.hasSuffix("at pi1: it has not come back") })
        #expect(chain.due(.restart).isEmpty && chain.refusal(order)?.detail.hasPrefix("pi1 is silent") == true)
        try chain.perform(.care(.rollout(nil)))
        #expect(!chain.hasProblem("rollout/site") && !chain.state.nodes.values.contains(where: \.isDrained))
    }

    @Test func twoDevicesNeedAWitnessWhichGetsNoApps() throws {
        let pair = try chain(nodes: 2)
        #expect(
            pair.hasProblem("pair/site")
                && pair.refusal(.care(.rollout(Rollout(kind: .restart, nodes: [pair.id(0)])))) != nil)
        var chain = try TestChain.withData { if $0 == 2 { $1.labels[Facts.witnessLabel] = "yes" } }
        try chain.up(.with("web", "x", protected: true), .test("other"), .test("third"))
        try chain.settle()
        #expect(!chain.hasProblem("pair/site") && chain.state.devices(for: .test("web")) == ["pi1", "pi2"])
        #expect(chain.state.apps.values.allSatisfy { $0.node != chain.id(2) && !$0.copyTargets.contains(chain.id(2)) })
        let home = try #require(chain.place("web"))
        try chain.settle(silent: [home], blocks: 30)
        #expect(chain.place("web") == 1 - home)
    }
}

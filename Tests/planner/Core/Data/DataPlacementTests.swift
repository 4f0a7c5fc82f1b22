import Contracts
import Testing

@testable import PlannerCore

/// An app starts only on the newest state of all its data.
@Suite struct DataPlacementTests {
    private let volume = DataName(kind: .volume, name: "db")

    /// The apps run on the first node.
    private func site(_ apps: AppSpecification...) throws -> TestChain {
        var chain = try TestChain.withData()
        try chain.grow([.submit(apps.map { SubmittedApp(specification: $0, preferredNode: chain.id(0)) })])
        try chain.settle(blocks: 4)
        #expect(apps.allSatisfy { chain.place($0.name) == 0 })
        return chain
    }

    @Test(arguments: ["db", "/data/db", "/srv/db"]) func dataOutlivesItsAppAndItsName(_ mount: String) throws {
        var chain = try site(.with("old", mount))
        try chain.perform(.remove(app: "old"))
        #expect(try chain.data(mount).apps == [] && chain.data(mount).formerApps == ["old"])
        chain.base[0] = 800_000
        try chain.up(.with("new", mount), on: 1)
        try chain.settle(blocks: 2)
        #expect(chain.place("new") == 0)
        #expect(chain.state.placement(for: chain.id(0)).apps.first?.expectedData?.map(\.name) == [mount])
        try chain.expectSnapshotRestoresState()
    }

    @Test(arguments: ["db", "/data/db", "/srv/db"]) func anAppWaitsForTheDeviceWithItsData(_ mount: String) throws {
        var chain = try site(.with("web", mount))
        let incarnation = try chain.web.incarnation
        try chain.settle(silent: [0], blocks: 25)
        #expect(try chain.web.isWaiting)
        try chain.settle(blocks: 1)
        #expect(try chain.place("web") == 0 && chain.web.incarnation == incarnation)
    }

    @Test(arguments: [true, false]) func aStartThatIsNotConfirmedMayHaveWritten(isNamed: Bool) throws {
        var chain = try TestChain.withData()
        let app = SubmittedApp(
            specification: isNamed ? .with("web", "db") : .test("web"), preferredNode: chain.id(0),
            hasImageVolumes: !isNamed)
        try chain.grow([.submit([app])])
        try chain.settle(silent: [0], blocks: 25)
        #expect(try chain.web.phase == .pending && chain.webStatus.reason.contains("waits for pi1"))
        try chain.settle()
        #expect(chain.place("web") == 0)
    }

    @Test func volumesWithoutANameBindAnAppAlsoAfterDown() throws {
        var chain = try site(.test("web"))
        try chain.send(
            Receipt(app: "web", incarnation: chain.web.incarnation, outcome: .running, hasImageVolumes: true),
            by: chain.id(0))
        try chain.perform(.move(app: "web", to: chain.id(2)))
        try chain.settle(blocks: 1)
        #expect(try chain.data("web").node == "pi3")
        try chain.perform(.remove(app: "web"))
        try chain.up(.test("web"), on: 1)
        try chain.settle(blocks: 2)
        #expect(chain.place("web") == 2)
        // This version had none.
        #expect(try chain.data("web").apps == [])
    }

    @Test func aFolderOutsideOfPoiseDataTiesItsApp() throws {
        var chain = try site(.with("web", "/srv/web", "/etc/ssl:ro", "/var/run/docker.sock", protected: true))
        #expect(try chain.webStatus.ties == ["/srv/web"] && chain.web.copyTargets == [])
        #expect(chain.refusal(.move(app: "web", to: chain.id(1)))?.detail.contains("POISE_DATA") == true)
        let pinned = SubmittedApp(specification: .with("web", "/srv/web", on: 1))
        #expect(chain.refusal(.submit([pinned]))?.reason == .dataElsewhere)
        var removed = chain
        try removed.perform(.remove(app: "web"))
        #expect(removed.refusal(.submit([pinned]))?.reason == .dataElsewhere)
        chain.base[0] = 900_000
        try chain.perform(.drain(chain.id(0)))
        try chain.settle(blocks: 70)
        #expect(chain.place("web") == 0)
    }

    @Test func aDataFolderMovesOnlyToDevicesThatKeepDataThere() throws {
        var chain = try TestChain.withData { if $0 == 1 { $1.dataFolders = nil } }
        try chain.up(.with("web", "/data/web"), on: 0)
        try chain.settle(blocks: 2)
        #expect(chain.refusal(.move(app: "web", to: chain.id(1)))?.reason == .nodeUnfit)
        try chain.perform(.drain(chain.id(0)))
        try chain.settle()
        #expect(try chain.place("web") == 2 && chain.data("/data/web").node == "pi3")
    }

    @Test func aFolderOnANASIsWhereverItIsMounted() throws {
        var chain = try TestChain.withData { $1.networkFolders = ["/nas": $0 == 1 ? "other:/x" : "nas:/x"] }
        try chain.up(.with("web", "/nas/web"), on: 0)
        try chain.settle(blocks: 2)
        #expect(try chain.webStatus.ties == nil && chain.data("/nas/web").networkSource == "nas:/x/web")
        try chain.settle(silent: [0], blocks: 25)
        #expect(chain.place("web") == 2)
        // Where it is not mounted, the folder is empty.
        chain.facts[2]?.networkFolders = nil
        try chain.perform(.remove(app: "web"))
        try chain.settle(silent: [0], blocks: 1)
        try chain.up(.with("web", "/nas/web"))
        try chain.grow(reports: chain.reports(silent: [0]))
        #expect(try chain.web.node != chain.id(2) && chain.web.node != chain.id(1))
    }

    @Test func appsThatArePinnedApartHaveTheirOwnFolders() throws {
        var chain = try TestChain.withData()
        try chain.up(.with("a", "/var/log", on: 0), .with("b", "/var/log", on: 1), .with("c", "/var/log:ro", on: 2))
        try chain.settle()
        #expect([chain.place("a"), chain.place("b"), chain.place("c")] == [0, 1, 2])
    }

    @Test func aReaderFollowsTheWriterOfAFolder() throws {
        var chain = try TestChain.withData()
        try chain.up(.with("a", "/srv/films/new:ro"), .with("b", "/srv/films", on: 2))
        try chain.settle()
        #expect([chain.place("a"), chain.place("b")] == [2, 2])
    }

    // MARK: Changes of the file

    @Test func aNewPinMovesTheDataFirst() throws {
        var chain = try site(.with("web", "db", on: 0))
        let new = AppSpecification.with("web", "db", on: 2)
        try chain.up(new)
        try chain.pass(30_000, silent: [2])
        #expect(
            try chain.web.phase.isPlaced && chain.web.node == chain.id(0) && chain.webStatus.isUpdateWaiting == true)
        try chain.expectSnapshotRestoresState()
        try chain.settle(blocks: 100)
        #expect(try chain.place("web") == 2 && chain.web.specification == new && chain.data("db").node == "pi3")
    }

    @Test func anAppWhoseUpdateWaitsGoesOnAfterTheSilenceOfItsDevice() throws {
        var chain = try site(.with("web", "db"))
        try chain.up(.with("web", "db", on: 7))
        try chain.pass(30_000, silent: [0])
        #expect(try chain.web.isWaiting)
        try chain.settle(blocks: 5)
        #expect(try chain.place("web") == 0 && chain.webStatus.isUpdateWaiting == true)
    }

    @Test func anUpdateWhoseMoveFailsIsAProblem() throws {
        var chain = try site(.with("web", "db"))
        try chain.up(.with("web", "db", on: 2))
        try chain.grow(reports: chain.reports())
        try chain.refuse("files are in the way")
        #expect(chain.state.problems.first { $0.id == "update/web" }?.text.hasSuffix("files are in the way") == true)
    }

    @Test func theOldFileEndsTheWait() throws {
        var chain = try site(.with("web", "db"))
        let incarnation = try chain.web.incarnation
        try chain.up(.with("web", "db", on: 7))
        try chain.settle(blocks: 2)
        #expect(try chain.webStatus.reason.contains("no present device may run it"))
        try chain.up(.with("web", "db"))
        #expect(try chain.webStatus.isUpdateWaiting == nil && chain.web.incarnation == incarnation)
    }

    @Test func anUpdateOnADrainedDeviceStaysWithItsData() throws {
        var app = AppSpecification.with("web", "db")
        app.move = .never
        var chain = try site(app)
        try chain.perform(.drain(chain.id(0)))
        try chain.perform(.remove(app: "web"))
        try chain.up(.with("web", "db"))
        try chain.transfer()
        try chain.settle()
        #expect(try chain.place("web") != 0 && chain.data("db").nodeID == chain.web.node)
    }

    @Test func dataThatNoAppCarriesIsWanted() throws {
        var chain = try site(.with("web", "db"))
        try chain.perform(.remove(app: "web"))
        try chain.up(.with("web", "db", on: 1))
        try chain.settle(blocks: 3)
        #expect(try chain.web.phase == .pending && chain.data("db").wantedOn == "pi2")
        #expect(try chain.webStatus.reason.contains("its data is being moved to pi2"))
        try chain.transfer()
        try chain.settle(blocks: 2)
        #expect(chain.place("web") == 1)
        #expect(chain.refusal(.data(.claim([volume], on: chain.id(0))))?.reason == .dataInUse)
        #expect(chain.refusal(.data(.forget([volume], on: chain.id(1))))?.reason == .dataInUse)
        try chain.perform(.data(.stop(apps: ["web"])))
        try chain.settle(blocks: 2)
        #expect(chain.state.placement(for: chain.id(1)).apps.isEmpty)
        #expect(chain.refusal(.data(.forget([volume], on: chain.id(1)))) == nil)
        try chain.perform(.data(.start(apps: ["web"])))
        try chain.settle(blocks: 2)
        #expect(chain.place("web") == 1)
    }

    @Test func downWithVolumesLeavesWhatAnotherAppUses() throws {
        var chain = try site(.with("a", "db", "own", "/data/a"), .with("b", "db"))
        try chain.perform(.remove(app: "a", volumes: true))
        #expect(chain.state.dataStatuses.map(\.name.name) == ["/data/a", "db"])
        #expect(chain.state.placement(for: chain.id(0)).discardedVolumes.first?.data?.map(\.name) == ["own"])
    }

    // MARK: Lost devices

    @Test func onlyAnOrderGivesDataUp() throws {
        var chain = try site(.with("web", "db"))
        try chain.settle(silent: [0], blocks: 20)
        var dismissed = chain
        try dismissed.grow([.other(dismissed.order(.dismiss(chain.id(0))))], by: 1)
        try dismissed.settle(silent: [0])
        #expect(try dismissed.data("db").isLost && dismissed.place("web") == nil)
        try chain.grow([.other(chain.order(.replace(chain.id(0))))], by: 1)
        try chain.settle(silent: [0])
        #expect(try chain.data("db").isLost && chain.data("db").node == "pi1")
        #expect(try chain.web.phase == .pending && chain.webStatus.reason.contains("poise restore"))
        try chain.grow([.other(chain.order(.data(.forget([volume], on: chain.id(0)))))], by: 1)
        try chain.settle(silent: [0])
        #expect(chain.place("web") != nil)
    }

    @Test(arguments: [false, true]) func appsWithTheSameDataGoOnFromOneCopy(isDismissed: Bool) throws {
        var chain = try site(
            .with("a", "db", protected: true), .with("b", "db", "more", protected: true), .with("c", "db"))
        let copy = try chain.index(of: chain.state.apps["b"]?.copies.first?.node)
        if isDismissed { try chain.grow([.other(chain.order(.dismiss(chain.id(0))))], by: 1) }
        var fromCopy: Set<String> = []
        for _ in 0..<30 {
            try chain.grow(reports: chain.reports(silent: [0]))
            fromCopy.formUnion(chain.state.apps.values.filter(\.startsFromCopy).map(\.name))
            try chain.settle(silent: [0], blocks: 1)
        }
        #expect(fromCopy.isSubset(of: ["b"]))
        try chain.settle(silent: isDismissed ? [0] : [], blocks: 3)
        #expect(["a", "b", "c"].map(chain.place) == [copy, copy, copy])
    }

    @Test func theSecondCopyBringsWhatTheFirstLacks() throws {
        var chain = try site(.with("a", "db", "x", protected: true), .with("b", "db", "y", protected: true))
        try chain.settle(blocks: 2)
        let copy = try chain.index(of: chain.state.apps["a"]?.copies.first?.node)
        try chain.settle(silent: [0], blocks: 25)
        #expect(chain.place("a") == copy && chain.place("b") == copy)
        #expect(chain.state.dataStatuses.allSatisfy { $0.nodeID == chain.id(copy) })
    }

    @Test func anUpdateDoesNotCostAnAppTheCopyThatItNeeds() throws {
        var app = AppSpecification.with("web", "db", protected: true)
        var chain = try site(app)
        let copy = try chain.index(of: chain.web.copies.first?.node)
        try chain.lose(0)
        app.image = "web:2"
        try chain.grow([.submit([SubmittedApp(specification: app)])], by: 1)
        #expect(try chain.web.startsFromCopy && chain.web.specification != app)
        try chain.settle(silent: [0])
        #expect(try chain.place("web") == copy && chain.web.specification == app)
    }

    @Test func aFreshAppDoesNotTakeTheDataOfOneThatWaits() throws {
        var fresh = AppSpecification.with("a", "db")
        fresh.recovery = .fresh
        fresh.labels[Protection.failoverLabel] = "0s"
        var alone = try site(fresh)
        try alone.settle(silent: [0], blocks: 25)
        #expect(try alone.place("a") != nil && alone.data("db").node != "pi1")
        var chain = try site(fresh, .with("b", "db"))
        try chain.settle(silent: [0], blocks: 25)
        #expect(chain.place("a") == nil && chain.place("b") == nil)
    }

    // MARK: Earlier formats

    @Test func recordsAreMadeWhenTheFormatIsRaised() throws {
        var chain = TestChain(nodes: 3, format: 1)
        chain.state.parameters.margin = 1_000_000
        try chain.grow(reports: chain.reports())
        try chain.up(.with("a", "same"), .with("gone", "old"), on: 0)
        try chain.up(.with("b", "same"), on: 1)
        try chain.settle(blocks: 2)
        try chain.perform(.remove(app: "gone"))
        #expect(chain.state.dataStatuses.isEmpty)
        chain.facts = TestChain(nodes: 3).facts
        try chain.grow(reports: chain.reports())
        #expect(chain.state.dataStatuses.map { "\($0.node) \($0.apps)" } == [#"pi1 ["a"]"#, #"pi2 ["b"]"#])
        #expect(chain.refusal(.move(app: "a", to: chain.id(1)))?.detail.contains("other data") == true)
        try chain.up(.with("gone", "old"), on: 2)
        try chain.settle(blocks: 2)
        #expect(["a", "b", "gone"].map(chain.place) == [0, 1, 0])
    }

    // MARK: Starts that fail

    @Test func aJobThatHasFailedIsStartedAgainOnWhatItHasWritten() throws {
        var chain = try TestChain.withData()
        try chain.up(.with("web", "db"), on: 0)
        try chain.grow(reports: chain.reports())
        let receipt = Receipt(
            app: "web", incarnation: try chain.web.incarnation, outcome: .failed, isLasting: true, hasRun: true)
        try chain.send(receipt, by: chain.id(0))
        #expect(try chain.web.phase == .failed && chain.data("db").node == "pi1")
        chain.base[0] = 800_000
        try chain.up(.with("web", "db"))
        try chain.settle(blocks: 2)
        #expect(chain.place("web") == 0)
    }

    @Test func aFailedStartIsTriedAgainUnlessItsCauseIsLasting() throws {
        for isLasting in [nil, true] {
            var chain = try TestChain.withData(nodes: 2)
            try chain.up(.with("web", "db"))
            for _ in 0..<2 {
                try chain.grow(reports: chain.reports())
                let app = try chain.web
                let receipt = Receipt(
                    app: "web", incarnation: app.incarnation, outcome: .failed, reason: "no", isLasting: isLasting)
                try chain.send(receipt, by: app.node)
            }
            #expect(try chain.web.phase == (isLasting == true ? .failed : .pending))
            #expect(try chain.webStatus.isRetrying == (isLasting == true ? nil : true))
            #expect(chain.state.problems.map(\.id).contains("failed/web"))
            try chain.settle(blocks: 62)
            #expect((chain.place("web") == nil) == (isLasting == true))
        }
    }
}

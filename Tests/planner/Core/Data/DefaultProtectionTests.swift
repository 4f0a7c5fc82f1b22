import Contracts
import Testing

@testable import PlannerCore

/// Data without a label gets the best standby that it can have, and no failover by default loses a write.
@Suite struct DefaultProtectionTests {
    /// `web` runs on the first node.
    private func site(nodes: Int = 3, _ change: (inout AppSpecification) -> Void = { _ in }) throws -> TestChain {
        var chain = try TestChain.withDefaults(nodes: nodes)
        try chain.up(.database("web", change), on: 0)
        try chain.work()
        return chain
    }

    private func kinds(_ chain: TestChain) -> [SiteProblem.Kind] { chain.state.problems.compactMap(\.kind) }

    @Test func anAppFailsOverWithoutALossAndIsInSyncAgainWhenItsDeviceIsBack() throws {
        var chain = try site()
        let standby = try #require(try chain.web.currentStandby?.node)
        #expect(try chain.placed("web", for: 0).specification.protection == nil)
        try chain.expectSnapshotRestoresState()
        try chain.work(silent: [0])
        #expect(try chain.web.node == standby && chain.web.takeover != nil && !kinds(chain).contains(.lostWrites))
        #expect(try chain.web.defaultProtection == .following && chain.web.synchronousStandby == nil)
        #expect(try chain.web.copies.count == 1 && !kinds(chain).contains(.copy))
        try chain.work()
        #expect(try chain.web.currentStandby != nil)
    }

    @Test(arguments: [(1, nil), (2, Protection.following), (3, .always)])
    func packetsAreHeldOnlyWhereAFailoverIsPossible(nodes: Int, expected: Protection?) throws {
        #expect(try site(nodes: nodes).web.defaultProtection == expected)
    }

    @Test func theLossOfItsStandbyOrOfTheThirdDeviceReleasesAnApp() throws {
        for lost in [1, 2] {
            var chain = try site()
            try chain.work(silent: [lost])
            #expect(try chain.place("web") == 0 && chain.web.synchronousStandby == nil && !chain.web.isSynchronous)
        }
    }

    @Test func labelsDecline() throws {
        let changes: [(inout AppSpecification) -> Void] = [
            { $0.labels[Protection.label] = Protection.off }, { $0.recovery = .fresh },
        ]
        for change in changes { #expect(try site(change).web.copyTargets.isEmpty) }
    }

    @Test func theLabelOffEndsAStandbyWithoutARestart() throws {
        var chain = try site()
        let incarnation = try chain.web.incarnation
        try chain.up(.database("web") { $0.labels[Protection.label] = Protection.off })
        #expect(
            try chain.web.incarnation == incarnation && !chain.web.hasStandbys && chain.web.synchronousStandby == nil)
    }

    @Test func anAppThatCannotBeHeldFollowsAndFailsOverOnlyByTheOperatorsWord() throws {
        var chain = try site(nodes: 5) { ($0.network, $0.move) = (.host, .never) }
        #expect(try chain.web.defaultProtection == .following && chain.web.copies.count == 1)
        try chain.work(silent: [0], blocks: 90)
        #expect(try chain.place("web") == nil && chain.web.why.code == .awaitsWrites)
        try chain.perform(.dismiss(chain.id(0)))
        try chain.work(silent: [0], blocks: 10)
        #expect(chain.place("web") != nil && kinds(chain).contains(.lostWrites))
    }

    @Test func anAppThatJoinsTheDataIsHeldFromItsStartOrEndsThePromise() throws {
        for declines in [false, true] {
            var chain = try site()
            try chain.up(.database("worker") { $0.labels[Protection.label] = declines ? Protection.off : nil })
            for _ in 0..<4 where chain.state.apps["worker"]?.phase != .placed {
                try chain.grow(reports: chain.reports())
            }
            #expect(chain.state.apps["worker"]?.isSynchronous == !declines)
            #expect(try (chain.web.currentStandby == nil) == declines)
        }
    }

    @Test func anUpdateKeepsTheStandbyInSync() throws {
        var chain = try site()
        let standby = try chain.web.currentStandby?.node
        try chain.up(.database("web") { $0.image = "counter:2" })
        #expect(try chain.web.phase == .placed && chain.web.currentStandby?.node == standby)
    }

    @Test(arguments: [0, 20]) func aStandbyThatKeepsFallingBehindOnlyFollowsForAWhile(minutesRun: Int) throws {
        var chain = try site()
        for _ in 0..<minutesRun { try chain.grow(reports: chain.reports(), after: 60_000) }
        try chain.perform(.drain(chain.id(3 - chain.index(of: chain.web.currentStandby?.node))))
        for _ in 0..<SiteState.lapseLimit {
            try chain.work(blocks: 3)
            try chain.tell(.unsynchronized, of: "web", reason: "it writes too fast")
        }
        try chain.work(blocks: 70)
        guard minutesRun > 0 else { return #expect(try chain.web.currentStandby != nil) }
        #expect(try chain.web.defaultProtection == .following && !kinds(chain).contains(.copy))
        #expect(try chain.webStatus.lateCopies?.contains("would wait for its device") == true)
        for _ in 0..<15 { try chain.grow(reports: chain.reports(), after: 60_000) }
        try chain.work()
        #expect(try chain.web.currentStandby != nil)
    }

    @Test func aStandbyInSyncDoesNotWaitForADeviceBecauseAThirdOneBoots() throws {
        for restartsStandby in [false, true] {
            var chain = try site { $0.protection = .always }
            let standby = try chain.index(of: chain.web.currentStandby?.node)
            chain.runs[restartsStandby ? standby : 3 - standby] = DeviceRun(id: 2)
            try chain.work(silent: [0])
            #expect(chain.place("web") == (restartsStandby ? nil : standby))
        }
    }

    @Test func aMoveHoldsThePacketsOfAnAppWithDataOnItsTarget() throws {
        var chain = try site { $0.labels[Protection.label] = Protection.off }
        try chain.perform(.move(app: "web", to: chain.id(1)))
        #expect(try chain.placed("web", for: 1).isHeldOnArrival == true && chain.state.unconfirmedMoves.isEmpty)
        #expect(try chain.placed("web", for: 0).isHeldOnArrival == nil)
        try chain.arrive()
        #expect(try chain.placed("web", for: 1).isHeldOnArrival == nil)
    }

    @Test(arguments: [true, false]) func aMoveEndsWithItsSourceOnlyIfTheAppCanFailOver(hasStandby: Bool) throws {
        var chain = try site { $0.labels[Protection.label] = hasStandby ? nil : Protection.off }
        let standby = try chain.web.currentStandby?.node
        try chain.perform(.move(app: "web", to: chain.id(1)))
        try chain.grow([.other(.call(Call(node: chain.id(0), cause: .silence)))], by: 1, after: 1)
        for _ in 0..<20 { try chain.pass(1_000, silent: [0]) }
        #expect(try chain.web.phase == (hasStandby ? .placed : .moving))
        #expect(try chain.web.node == (standby ?? chain.id(0)))
    }

    @Test func aStandbyOfFilesNeedsOnlyAnImageForItsDevice() throws {
        for architectures in [nil, ["arm64"], ["amd64", "arm64"]] {
            var chain = try TestChain.withDefaults { index, facts in
                if index == 1 { facts.architecture = "x86_64" }
                if index == 2 { facts.pageSize = 16_384 }
            }
            let digests = ImageDigests(content: .zero, registry: nil, architectures: architectures)
            try chain.up(.database("web") { $0.imageDigests = digests }, on: 0)
            try chain.work()
            let (web, ports) = (try chain.web, HostPorts(chain.state))
            let possible = [1, 2].filter {
                chain.state.refusal(of: web, on: chain.id($0), ports, asStandby: true) == nil
            }
            #expect(possible == (architectures?.count == 2 ? [1, 2] : [2]))
        }
    }

    @Test func newAnonymousVolumesKeepTheFeaturesOfTheFirstCPU() throws {
        var chain = try site()
        chain.facts[0]?.features = ProcessorFeatures(["aes"])
        try chain.grow(reports: chain.reports())
        let receipt = Receipt(
            app: "web", incarnation: try chain.web.incarnation, outcome: .running, hasImageVolumes: true)
        try chain.send(receipt, by: chain.id(0))
        #expect(try chain.web.hasImageVolumes && chain.web.features == ProcessorFeatures())
    }

    @Test func dataWithoutAStandbyOrABackupIsAWarning() throws {
        for nodes in [1, 3] {
            var chain = try site(nodes: nodes)
            #expect(!kinds(chain).contains(.unprotected))
            try chain.grow(reports: chain.reports(), after: 60_000)
            let warning = chain.state.problems.first { $0.kind == .unprotected }
            #expect(warning?.text == (nodes == 1 ? "the data of web has neither a standby nor a backup" : nil))
        }
    }

    @Test func theForecastNamesTheStandbyOfARemovedApp() throws {
        var chain = try site()
        let standby = chain.state.name(of: try #require(try chain.web.currentStandby?.node))
        try chain.perform(.remove(app: "web", volumes: false))
        let fate = try #require(chain.state.failureForecasts.first?.apps.first)
        #expect(fate.outcome == .waits && fate.text.contains("would wait for pi1. \(standby) has a snapshot"))
    }

    @Test func appsSpreadAgainAfterAFailover() throws {
        var chain = try TestChain.withDefaults()
        chain.state.parameters.strategy = HeadroomStrategy.name
        let names = (1...9).map { "app\($0)" }
        for name in names { try chain.up(.with(name, name), on: 0) }
        try chain.work()
        for lost in [0, 1] {
            try chain.work(silent: [lost])
            try chain.work()
        }
        func counts() -> [Int] { (0..<3).map { node in names.count { chain.place($0) == node } } }
        let before = counts()
        chain.state.parameters.margin = SiteParameters().margin
        let sizes = DeviceStorage(sizes: names.map { AppSize(app: $0, megabytes: 1) })
        for index in 0..<3 { chain.storages[index] = sizes }
        try chain.work(blocks: 60)
        #expect(before[1] == 0 && counts().reduce(0, +) == 9 && counts().max() ?? 9 < before.max() ?? 0, "\(counts())")
    }
}

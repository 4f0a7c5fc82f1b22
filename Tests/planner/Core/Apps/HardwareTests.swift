import Contracts
import Machine
import Testing

@testable import PlannerCore

/// An app goes where its hardware is carried, with the newest state of its data, and Poise doesn't guess.
@Suite struct HardwareTests {
    private static let stick = "/dev/serial/by-id/usb-Example_0001"
    private static let tty = "/dev/ttyUSB0"

    /// `web` runs on the first node, which has the stick.
    private func site(_ path: String = stick, _ change: (inout AppSpecification) -> Void = { _ in }) throws -> TestChain
    {
        var chain = try TestChain.withData(nodes: 5) { _, facts in
            facts.paths = [Self.stick, Self.tty]
            facts.attachments = Attachments()
        }
        plug(into: [0], &chain)
        try chain.grow(reports: chain.reports())
        var app = AppSpecification.with("web", "db")
        app.devices = [DeviceMapping(source: path)]
        app.move = .cold
        change(&app)
        try chain.up(app)
        try run(&chain)
        #expect(chain.place("web") == 0)
        return chain
    }

    /// Only these nodes have a stick from now on.
    private func plug(into nodes: Set<Int>, _ chain: inout TestChain) {
        for index in chain.keys.indices {
            chain.facts[index]?.attachments?.hardware =
                nodes.contains(index) ? [Self.stick: Self.tty, Self.tty: Self.tty] : [:]
        }
    }

    private func run(_ chain: inout TestChain, silent: Set<Int> = [], blocks: Int = 10) throws {
        for _ in 0..<blocks {
            try chain.settle(silent: silent, blocks: 1)
            for transfer in chain.state.openTransfers where !silent.contains(where: { chain.id($0) == transfer.worker })
            {
                try chain.finish(transfer)
            }
        }
    }

    private func failToStart(_ chain: inout TestChain) throws {
        try chain.perform(.run(.restart, apps: ["web"]))
        let app = try chain.web
        // A move may have begun instead.
        guard app.phase == .placed else { return }
        try chain.send(
            Receipt(app: "web", incarnation: app.incarnation, outcome: .failed, reason: "no node"), by: app.node)
    }

    private func synchronize(_ chain: inout TestChain) throws -> Int {
        for outcome in [Receipt.Outcome.synchronizing, .synchronized] {
            let app = try chain.web
            let session = app.synchronousStandby?.session
            try chain.send(
                Receipt(app: "web", incarnation: app.incarnation, outcome: outcome, session: session), by: app.node)
        }
        let standby = try chain.web.currentStandby?.node
        return try #require(chain.keys.firstIndex { $0.nodeID == standby })
    }

    private func remedy(_ chain: TestChain) -> String {
        chain.state.problems.first { $0.kind == .hardware }?.remedy ?? ""
    }

    @Test(arguments: [true, false], [MovePolicy.cold, .live]) func itFollowsItsStick(runs: Bool, move: MovePolicy)
        throws
    {
        var chain = try site { $0.move = move }
        plug(into: [], &chain)
        try run(&chain)
        #expect(chain.place("web") == 0 && remedy(chain).hasPrefix("plug it into one of"))
        if !runs { try failToStart(&chain) }
        plug(into: [3], &chain)
        try run(&chain)
        #expect(try chain.place("web") == 3 && chain.data("db").node == "pi4" && chain.state.lostWrites.isEmpty)
        #expect(remedy(chain).isEmpty)
        try chain.expectSnapshotRestoresState()
    }

    @Test func anAppThatHasEndedWithoutItsStickFollowsAtOnce() throws {
        var chain = try site()
        plug(into: [], &chain)
        try chain.grow(reports: [chain.report(by: 0)])
        #expect(try chain.web.phase == .running)
        plug(into: [3], &chain)
        try chain.grow(reports: [chain.report(by: 3)])
        #expect(try chain.web.phase == .pending && chain.state.openTransfers.first?.order.target == chain.id(3))
    }

    @Test func anAppThatNeverMovesKeepsItsData() throws {
        var chain = try site { $0.move = .never }
        plug(into: [3], &chain)
        try run(&chain, blocks: 1)
        try failToStart(&chain)
        try run(&chain)
        #expect(try chain.data("db").node == "pi1" && remedy(chain).contains("poise.move"))
    }

    @Test func aStickThatComesBackRestartsItsAppAtOnce() throws {
        var chain = try site()
        for hasFailed in [false, true] {
            plug(into: [], &chain)
            try run(&chain, blocks: 1)
            if hasFailed { try failToStart(&chain) }
            plug(into: [0], &chain)
            for _ in 0..<2 { try chain.grow(reports: chain.reports()) }
            #expect(try chain.web.phase == .placed && chain.web.node == chain.id(0))
            try run(&chain, blocks: 2)
        }
    }

    @Test(arguments: [true, false], [true, false]) func itDoesNotGuess(runs: Bool, isTwin: Bool) throws {
        var chain = try site(isTwin ? Self.stick : Self.tty)
        if isTwin { plug(into: [0, 2], &chain) }
        try run(&chain, blocks: 15)
        plug(into: [2], &chain)
        try run(&chain, blocks: 1)
        if !runs { try failToStart(&chain) }
        try run(&chain)
        #expect(try chain.place("web") == (runs ? 0 : nil) && chain.data("db").node == "pi1")
        #expect(remedy(chain).contains("sudo poise move web pi3") && remedy(chain).contains(Self.stick) != isTwin)
        try chain.perform(.move(app: "web", to: chain.id(2)))
        try run(&chain)
        #expect(chain.place("web") == 2)
    }

    @Test(arguments: [true, false]) func aStandbyBringsAllWritesToTheStick(isAtStandby: Bool) throws {
        var chain = try site { $0.protection = .always }
        let standby = try synchronize(&chain)
        try run(&chain, silent: [0], blocks: 90)
        #expect(try chain.web.isWaiting && remedy(chain).hasPrefix("plug it into one of"))
        let target = isAtStandby ? standby : standby % 4 + 1
        plug(into: [target], &chain)
        try run(&chain, silent: [0])
        #expect(chain.place("web") == target && chain.state.lostWrites.isEmpty)
        #expect(try !chain.webStatus.reason.contains("replaced"))
        try run(&chain)
        #expect(try chain.place("web") == target && chain.data("db").node == "pi\(target + 1)")
        try chain.expectSnapshotRestoresState()
    }

    @Test func theStandbyOfAReplacedDeviceWaitsForTheStick() throws {
        var chain = try site { $0.protection = .always }
        let standby = try synchronize(&chain)
        try run(&chain, silent: [0], blocks: 30)
        try chain.grow([.other(chain.order(.replace(chain.id(0))))], by: 1)
        try run(&chain, silent: [0], blocks: 30)
        let reason = try chain.webStatus.reason
        #expect(reason.contains("its standby waits") && !reason.contains("start-empty"), "\(reason)")
        plug(into: [standby % 4 + 1], &chain)
        try run(&chain, silent: [0])
        #expect(chain.place("web") == standby % 4 + 1 && chain.state.lostWrites.isEmpty)
    }

    @Test func aStandbyThatHasForgottenWritesIsNotPromoted() throws {
        var chain = try site { $0.protection = .always }
        let standby = try synchronize(&chain)
        try run(&chain, silent: [0], blocks: 30)
        plug(into: [standby % 4 + 1], &chain)
        try chain.grow(reports: chain.reports(silent: [0]))
        let promotion = try #require(chain.state.openTransfers.first)
        let result = ChoreResult(
            kind: .transfer, subject: "\(promotion.order.id)", number: promotion.number, failure: "outdated",
            cause: .outdatedStandby)
        try chain.grow([.other(.chore(result))], by: standby)
        try run(&chain, silent: [0], blocks: 200)
        #expect(try chain.place("web") == nil && chain.data("db").node == "pi1")
        try run(&chain)
        #expect(chain.place("web") == standby % 4 + 1 && chain.state.lostWrites.isEmpty)
    }

    @Test(arguments: [true, false]) func olderDataNeedsASnapshotAndIsReported(isProtected: Bool) throws {
        var chain = try site { $0.protection = isProtected ? Protection(.volumes) : nil }
        let standby = try chain.web.copies.first?.node
        let target = try #require((1..<5).first { chain.id($0) != standby })
        plug(into: [target], &chain)
        try run(&chain, silent: [0], blocks: 30)
        #expect(chain.place("web") == nil)
        try run(&chain, silent: [0], blocks: 50)
        #expect(chain.place("web") == (isProtected ? target : nil) && chain.state.lostWrites.isEmpty != isProtected)
    }

    @Test(arguments: seeds(upTo: 12)) func wheneverTheStickRestsItsAppIsThere(seed: UInt64) throws {
        var random = SplitMix64(seed: seed)
        var chain = try site { $0.protection = seed % 2 == 0 ? Protection(.volumes) : nil }
        var holder = 0
        for _ in 0..<12 {
            holder = Int.random(in: 0..<5, using: &random)
            plug(into: Int.random(in: 0..<4, using: &random) == 0 ? [] : [holder], &chain)
            try run(&chain, blocks: Int.random(in: 1...4, using: &random))
            if try chain.web.phase == .running, chain.state.lacksHardware(try chain.web), Bool.random(using: &random) {
                try failToStart(&chain)
            }
        }
        plug(into: [holder], &chain)
        try run(&chain, blocks: 15)
        let status = try chain.webStatus
        #expect(try chain.place("web") == holder && chain.data("db").node == "pi\(holder + 1)", "\(status)")
        #expect(chain.state.lostWrites.isEmpty)
    }

    @Test func anAppWithALocalAddressRunsOnlyWhereItsNetworkIs() throws {
        let own = try #require(LocalAddress("10.78.20.53/24,02:42:00:00:00:53,10.78.20.1,eth0.20"))
        let chain = try TestChain.withData(nodes: 4) { index, facts in
            facts.hostNetwork = true
            let all = [
                Attachments(), Attachments(networks: [own.network]), Attachments(bareInterfaces: ["eth0.20"]), nil,
            ]
            facts.attachments = all[index]
        }
        var app = AppSpecification.test("hub")
        app.localAddresses = [own]
        #expect(chain.state.devices(for: app) == ["pi2", "pi3", "pi4"])
    }
}

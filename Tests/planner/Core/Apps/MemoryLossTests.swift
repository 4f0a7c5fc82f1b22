import Contracts
import Testing

@testable import PlannerCore

/// Each way in which an app loses its memory is in its status and in the history.
@Suite struct MemoryLossTests {
    private func expectLoss(_ reason: String, isPlanned: Bool = false, of name: String = "web", _ chain: TestChain)
        throws
    {
        let loss = try #require(chain.state.appStatuses.first { $0.name == name }?.memoryLoss)
        #expect(loss.reason == reason && loss.isPlanned == isPlanned && loss.time == chain.state.time)
        #expect(chain.state.explanation(of: name)?.memoryLoss == loss)
        #expect(chain.lastEvents.last == "\(name) has lost its memory: \(reason)")
        try chain.expectSnapshotRestoresState()
    }

    @Test(arguments: [SiteFormat.oldestPeer, SiteFormat.newest]) func aLongReasonIsShortened(format: UInt32) throws {
        var chain = try TestChain.reporting(nodes: 1, format: format)
        try chain.up(.test("web"))
        try chain.start(memoryLoss: String(repeating: "x", count: Receipt.textLimit + 1))
        try expectLoss(String(repeating: "x", count: Receipt.textLimit), chain)
    }

    private func copy(_ chain: inout TestChain) throws -> NodeID {
        let app = try chain.web
        let target = try #require(app.copyTargets.first)
        try chain.send(Receipt(app: "web", incarnation: app.incarnation, outcome: .copied), by: target)
        return target
    }

    @Test func firstStartsAndLiveMovesLoseNothing() throws {
        var chain = try TestChain.reporting(nodes: 3)
        try chain.grow([.submit([SubmittedApp(specification: .test("web"), preferredNode: chain.id(0))])])
        try chain.grow()
        try chain.send(Receipt(app: "web", incarnation: 1, outcome: .failed, reason: "no image"), by: chain.id(0))
        try chain.start()
        try chain.perform(.move(app: "web", to: chain.id(0)))
        try chain.arrive()
        #expect(try chain.web.memoryLoss == nil)
        #expect(chain.lastEvents.count == 1)
    }

    @Test func movesByARestart() throws {
        var chain = try TestChain.web { $0.move = .cold }
        try chain.perform(.move(app: "web", to: nil))
        try chain.arrive()
        try expectLoss("it moves only by a restart with its files (poise.move: cold)", isPlanned: true, chain)
        chain = try TestChain.web()
        try chain.perform(.move(app: "web", to: nil, restarts: true))
        try chain.arrive()
        try expectLoss("it was moved by a restart with its files", isPlanned: true, chain)
    }

    @Test(arguments: [false, true]) func aLiveMoveThatGoesWrong(_ arrives: Bool) throws {
        var chain = try TestChain.web()
        try chain.perform(.move(app: "web", to: nil))
        if arrives {
            try chain.arrive(memoryLoss: "it has ended")
        } else {
            try chain.refuse("no room", memoryLoss: "it has ended")
        }
        try expectLoss("it has ended", chain)
    }

    @Test func itsDeviceHasRestartedIt() throws {
        var chain = try TestChain.web()
        var receipt = Receipt(app: "web", incarnation: 1, outcome: .running, memoryLoss: "it has crashed")
        try chain.send(receipt, by: chain.id(1))
        #expect(try chain.web.memoryLoss == nil)
        try chain.send(receipt, by: chain.id(0))
        try expectLoss("it has crashed", chain)
        try chain.send(receipt, by: chain.id(0))
        #expect(chain.lastEvents.isEmpty)
        try chain.pass(30_000)
        try chain.send(receipt, by: chain.id(0))
        try expectLoss("it has crashed", chain)
        receipt.memoryLoss = String(repeating: "ä", count: 2_000)
        try chain.send(receipt, by: chain.id(0))
        try expectLoss(String(repeating: "ä", count: 512), chain)
    }

    @Test func aReturnToTheSilentDeviceTakesTheNoteBack() throws {
        var chain = try TestChain.web()
        try chain.lose(0)
        try chain.start(silent: [0])
        try expectLoss("pi1 fell silent", chain)
        try chain.send(Receipt(app: "web", incarnation: 1, outcome: .kept), by: chain.id(0))
        #expect(chain.lastEvents == ["web still has its memory on \(chain.id(0).short), and returns there"])
        let app = try chain.web
        try chain.send(Receipt(app: "web", incarnation: app.incarnation, outcome: .released), by: app.node)
        #expect(try chain.web.node == chain.id(0))
        #expect(try chain.web.memoryLoss == nil)
    }

    @Test(arguments: [false, true]) func anAppThatWaitsForItsVolumes(_ isDismissed: Bool) throws {
        var chain = try TestChain.web { $0.volumes = [VolumeMount(kind: .volume, source: "data", target: "/data")] }
        try chain.lose(0)
        guard isDismissed else {
            try chain.grow(reports: chain.reports())
            let app = try chain.web
            #expect(app.phase == .running && app.memoryLoss == nil && app.interruption == nil)
            return
        }
        try chain.grow([.other(chain.order(.dismiss(chain.id(0))))], by: 1)
        let emptyStart = DataOrder.forget([DataName(kind: .volume, name: "data")], on: chain.id(0))
        try chain.grow([.other(chain.order(.data(emptyStart)))], by: 1)
        try chain.start(silent: [0])
        try expectLoss("pi1 was dismissed", chain)
    }

    @Test(arguments: [Protection.Content.app, .volumes], [false, true])
    func aStartFromACopy(_ content: Protection.Content, _ isDismissed: Bool) throws {
        var chain = try TestChain.web(nodes: 4) { $0.protection = Protection(content) }
        let holder = try copy(&chain)
        // By its load alone it would start elsewhere.
        chain.base[try chain.index(of: holder)] = 600_000
        if isDismissed { try chain.grow([.other(chain.order(.dismiss(chain.id(0))))], by: 1) }
        var failing = chain
        try chain.start(silent: [0])
        #expect(try chain.web.node == holder)
        guard content == .app else {
            return try expectLoss(
                "pi1 \(isDismissed ? "was dismissed" : "fell silent"), and its standby has only its files", chain)
        }
        #expect(try chain.web.memoryLoss == nil)
        try failing.start(memoryLoss: "its copy can't be restored", silent: [0])
        try expectLoss("its copy can't be restored", failing)
    }

    @Test func anAppInTheNetworkOfAnother() throws {
        var chain = try TestChain.web { $0.move = .cold }
        var browser = AppSpecification.test("browser")
        (browser.move, browser.networkOwner) = (.cold, "web")
        browser.dependencies = [AppDependency(app: "web", condition: .sameNode)]
        try chain.grow([.submit([SubmittedApp(specification: browser)])])
        try chain.start("browser")
        try chain.perform(.update(app: "web", image: ImageDigests(content: .zero, registry: nil)))
        try chain.start()
        try chain.start("browser")
        try expectLoss("web, whose network it uses, was restarted", of: "browser", chain)
        try chain.perform(.move(app: "web", to: nil))
        try chain.arrive()
        try expectLoss(
            "it has followed web, whose network it uses, by a restart with its files", isPlanned: true, of: "browser",
            chain)
    }
}

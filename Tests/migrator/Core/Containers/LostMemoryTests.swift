import Contracts
import Testing

@testable import MigratorCore

@Suite struct LostMemoryTests: DeviceScenario {
    private func pass(seconds: Int, _ device: inout TestDevice) {
        for _ in 0..<seconds {
            device.pass(1_000)
            device.commit()
        }
    }

    @Test func aRestartIsReportedUntilBlocksMustHaveIt() {
        var device = device([Self.app("a")], [Self.container("a", .run, 1, .exited(3))])
        var reports: [Receipt] { device.receipts.filter { $0.outcome != .condition } }
        pass(seconds: 1, &device)
        #expect(device.operations == ["restart a"] && reports.isEmpty)
        device.finish()
        #expect(reports.map(\.memoryLoss) == ["it exited with code 3, and it was started again"])
        // Without a lease the time doesn't count.
        device.pass(60_000)
        pass(seconds: 10, &device)
        #expect(device.machine.journal.lostMemory != nil)
        pass(seconds: 12, &device)
        #expect(device.machine.journal.lostMemory == nil)
        #expect(reports.count > 2 && reports.allSatisfy { $0.memoryLoss != nil })
    }

    @Test func aLossThatTheChainHasNotedIsNotReportedAgainThoughNoLeaseLasts() {
        let reason = "it exited with code 3, and it was started again"
        var app = Self.app("a")
        app.memoryLoss = MemoryLoss(time: 1, incarnation: 1, reason: reason, isPlanned: false)
        var device = device([app], [Self.container("a", .run, 1, .exited(3))])
        pass(seconds: 1, &device)
        device.finish()
        // Neither an earlier loss nor another one counts.
        for (time, noted, isReported) in [(1, reason, true), (2, "another reason", true), (3, reason, false)] {
            app.memoryLoss = MemoryLoss(time: Int64(time), incarnation: 1, reason: noted, isPlanned: false)
            device.place([app])
            device.receipts = []
            for _ in 0..<10 {
                device.pass(10_000)
                device.commit()
            }
            #expect(device.receipts.contains { $0.memoryLoss == reason } == isReported)
        }
    }

    @Test func inAQuietSiteALossIsReportedWithoutALeaseAndKeptUntilOneHasLasted() {
        var device = device([Self.app("a")], [Self.container("a", .run, 1, .exited(3))])
        device.pass(10_000)
        device.step(
            .blockCommitted(Commit(height: device.height, placement: device.height, leaseUntil: nil, isQuiet: true)))
        device.finish()
        #expect(device.receipts.contains { $0.memoryLoss != nil })
        let sent = device.receipts.count
        for _ in 0..<600 { device.pass(1_000) }
        #expect(device.machine.journal.lostMemory != nil && device.receipts.count > sent)
        pass(seconds: 22, &device)
        #expect(device.machine.journal.lostMemory == nil)
    }

    @Test func anAppThatUsesTheNetworkOfARestartedOneLosesItsMemoryToo() {
        var user = Self.app("b")
        user.specification.networkOwner = "a"
        var device = device([Self.app("a"), user], [Self.container("a", .run, 1, .exited(3)), Self.container("b")])
        pass(seconds: 1, &device)
        device.finish()
        #expect(Set(device.receipts.filter { $0.memoryLoss != nil }.map(\.app)) == ["a", "b"])
    }

    @Test func aLossAtAStartFromACopySurvivesARestartOfMigrator() {
        var placed = Self.app("a", running: false)
        placed.copyNodes = [Self.here]
        var first = device([placed], [])
        #expect(first.operations == ["start-from-copy a"])
        first.step(.memoryLost(AppIncarnation(app: "a", incarnation: 1), "it can't be restored"))
        var second = TestDevice(machine: MigratorMachine(journal: first.machine.journal))
        second.containers = [Self.container("a")]
        second.start([placed])
        #expect(second.receipts.map(\.outcome) == [.running])
        #expect(second.receipts.first?.memoryLoss == "it can't be restored")
        second.place([Self.app("a", on: Self.there, 2)])
        #expect(second.machine.journal.lostMemory == nil)
    }
}

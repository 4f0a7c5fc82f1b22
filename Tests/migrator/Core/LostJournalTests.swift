import Contracts
import Testing

@testable import MigratorCore

/// A device that has lost its journal. `HandoffSearchTests` loses it at each step of a move.
@Suite struct LostJournalTests: DeviceScenario {
    private func device(_ containers: [AppContainer], arrivals: [AppIncarnation] = []) -> TestDevice {
        var device = TestDevice(machine: MigratorMachine(journal: Journal(lostWith: arrivals)))
        device.containers = containers
        return device
    }

    @Test func anOutdatedPlacementChangesNothing() {
        var device = device([Self.container("a", .run, 1, .exited(255)), Self.container("b")])
        device.start([Self.app("a")])
        for _ in 0..<5 { device.pass(10_000) }
        #expect(device.operations.isEmpty && device.machine.journal.isLost)
        device.place([Self.app("a", on: Self.there, 2), Self.app("b")])
        device.commit()
        device.finish()
        #expect(device.state("a") == nil && device.state("b") == .running && !device.machine.journal.isLost)
    }

    @Test func appsStartAsAfterABoot() {
        var device = device([Self.container("a", .run, 1, .exited(255))])
        var app = Self.app("a")
        app.specification.restart = .never
        device.start([app])
        device.commit()
        device.pass(1_000)
        #expect(device.operations == ["restart a"])
    }

    @Test(arguments: [AppContainer.State.paused, .exited(255)])
    func aSourceWaitsForTheChain(state: AppContainer.State) {
        var device = device([Self.container("a", .run, 1, state)])
        device.start([Self.app("a", move: MoveOrder(to: Self.there, incarnation: 2, height: 5, deadline: 60_000))])
        device.commit()
        device.pass(100_000)
        #expect(device.operations.isEmpty && device.receipts.isEmpty, "the target may run it")
        device.place([Self.app("a")])
        #expect(device.operations == ["resume a"])
    }

    @Test func aTargetPausesWhatMayBeUnconfirmed() {
        let arrived = Self.container("a", .run, 2)
        var device = device([arrived, Self.container("b")], arrivals: [arrived.appIncarnation])
        device.step(.started(boot: "b"))
        #expect(device.operations == ["pause a"])
        device.finish()
        device.place([Self.app("a", .run, 2), Self.app("b")])
        device.commit()
        device.finish()
        #expect(device.state("a") == .running)
    }
}

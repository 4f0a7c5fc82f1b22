import Contracts
import Testing

@testable import MigratorCore

@Suite struct SeveralMovesTests: DeviceScenario {
    @Test func allAreSentBeforeAnyStopsAndOneStandsStillAtATime() throws {
        let apps = ["a", "b", "c"].map {
            Self.app($0, move: MoveOrder(to: Self.there, incarnation: 2, height: 11, deadline: 60_000))
        }
        var device = device(apps, ["a", "b", "c"].map { Self.container($0) })
        func finish(_ name: String) throws {
            let (id, operation) = device.pending.remove(at: try #require(device.operations.firstIndex(of: name)))
            device.step(.operationFinished(id, .done(), device.containers.filter { $0.app == operation.app }))
        }
        #expect(device.operations == ["prepare a", "prepare b", "prepare c"])
        for name in ["prepare a", "prepare c"] { try finish(name) }
        #expect(device.operations == ["prepare b"])
        for step in ["prepare", "checkpoint", "ship"] {
            try finish("\(step) b")
            #expect(device.pending.map(\.1.app) == ["b"])
        }
        try finish("request-restore b")
        #expect(device.operations == ["checkpoint a"])
    }

    @Test func aPausedAppWaitsForNoDiskAndAPowerCutLeavesTheDecisionToTheChain() throws {
        let app = Self.app("a", move: MoveOrder(to: Self.there, incarnation: 2, height: 11, deadline: 60_000))
        var device = device([app], [Self.container("a")])
        device.finish()
        #expect(device.operations == ["checkpoint a"])
        let writes = device.journalWrites
        for _ in ["checkpoint", "ship", "request-restore"] {
            #expect(
                device.disk.outgoing.map(\.phase) == [.awaitingBlock] && device.disk.outgoing[0].wasRestoreRequested)
            device.now += 100
            device.finish()
        }
        #expect(device.machine.journal.outgoing[0].isRestored && device.journalWrites == writes)
    }
}

import Contracts
import Testing

@testable import MigratorCore

/// Moves of a device that loses its lease, or whose apps end meanwhile.
@Suite struct InterruptedMoveTests: DeviceScenario {
    @Test func aHandoffIsRefusedIfTheLeaseEndsBeforeTheAppIsStopped() {
        let order = MoveOrder(to: Self.there, incarnation: 9, height: 11, deadline: 60_000)
        var device = device([Self.app("careful", .freeze)], [Self.container("careful", .freeze)])
        device.place([Self.app("careful", .freeze, move: order)])
        #expect(device.operations == ["prepare careful"])
        device.pass(4_000)
        // When the operation has ended, the app is paused at once. Then the handoff is refused.
        let (id, _) = device.pending.removeFirst()
        device.step(.operationFinished(id, .retryLater("cancelled"), device.containers))
        #expect(device.operations == ["pause careful"])
        device.finish()
        #expect(device.receipts.last?.outcome == .refused && device.machine.journal.outgoing.first?.phase == .refused)
    }

    @Test func anAppThatEndsWhileItIsCopiedIsStartedAgain() {
        let order = MoveOrder(to: Self.there, incarnation: 9, height: 11, deadline: 60_000)
        var device = device([Self.app("large")], [Self.container("large")])
        device.place([Self.app("large", move: order)])
        #expect(device.operations == ["prepare large"])
        device.containers[0].state = .exited(1)
        device.step(.containersChanged)
        #expect(device.isCancelled)
        let (id, _) = device.pending.removeFirst()
        device.step(.operationFinished(id, .retryLater("cancelled"), device.containers))
        for _ in 0..<10 { device.pass(1_000) }
        #expect(device.receipts.last?.outcome == .refused && device.operations == ["restart large"])
    }

    @Test func anAppGetsItsPacketsBetweenTwoAttemptsAtItsCheckpoint() {
        let order = MoveOrder(to: Self.there, incarnation: 9, height: 11, deadline: 60_000)
        var device = device([Self.app("busy")], [Self.container("busy")])
        device.place([Self.app("busy", move: order)])
        device.finish()
        device.step(.freezing(AppIncarnation(app: "busy", incarnation: 9)))
        #expect(device.network?.routes.map(\.destination) == [.waiting])
        let (id, _) = device.pending.removeFirst()
        device.step(.operationFinished(id, .retryLater("it is reading a folder"), device.containers))
        #expect(device.network?.routes.map(\.destination) == [.bridge])
    }

    @Test func aLongMoveDoesNotHoldUpOthers() {
        func order(_ incarnation: UInt64, _ height: UInt64) -> MoveOrder {
            MoveOrder(to: Self.there, incarnation: incarnation, height: height, deadline: 60_000)
        }
        var device = device(
            [Self.app("large"), Self.app("small")], [Self.container("large"), Self.container("small")])
        device.place([Self.app("large", move: order(9, 11)), Self.app("small", move: order(10, 11))])
        device.step(.operationFinished(device.pending.removeLast().0, .done(), [Self.container("small")]))
        #expect(device.operations == ["prepare large"])
        for _ in 0..<31 {
            device.commit()
            device.pass(1_000)
        }
        #expect(device.receipts.last == Receipt(app: "large", incarnation: 9, outcome: .copying))
        device.place([Self.app("large", move: order(9, 12)), Self.app("small", move: order(10, 11))])
        #expect(device.operations == ["prepare large", "checkpoint small"])
        #expect(device.machine.journal.outgoing.first?.deadline == device.now + 48_000)
    }

    @Test func aHandoffContinuesWithoutALeaseOnceTheAppIsStopped() {
        let order = MoveOrder(to: Self.there, incarnation: 9, height: 11, deadline: 60_000)
        var device = device([Self.app("careful", .freeze)], [Self.container("careful", .freeze)])
        device.place([Self.app("careful", .freeze, move: order)])
        device.finish()
        #expect(device.operations == ["checkpoint careful"])
        device.pass(10_000)
        #expect(device.operations == ["checkpoint careful"])
        device.containers[0].state = .exited(137)
        device.finish()
        #expect(device.operations == ["ship careful"])
        device.pass(60_000)
        let (id, _) = device.pending.removeFirst()
        device.step(.operationFinished(id, .retryLater("no answer"), device.containers))
        device.pass(10_000)
        #expect(device.operations == [] && device.machine.journal.outgoing.first?.phase == .resuming)
        device.commit()
        #expect(device.operations == ["resume careful"])
    }

    @Test func anAppThatWasStoppedForAMoveReturnsToItsMemory() {
        let order = MoveOrder(to: Self.there, incarnation: 9, height: 11, deadline: 60_000)
        var device = device([Self.app("careful", .freeze)], [Self.container("careful", .freeze)])
        device.place([Self.app("careful", .freeze, move: order)])
        device.finish()
        device.containers[0].state = .exited(137)
        device.finish()
        #expect(device.operations == ["ship careful"])
        let (id, _) = device.pending.removeFirst()
        let former = FormerCopy(node: Self.here, incarnation: 1)
        device.place([Self.app("careful", .freeze, on: Self.there, 10, former: former)])
        device.step(.operationFinished(id, .retryLater("no answer"), device.containers))
        #expect(device.receipts.last == Receipt(app: "careful", incarnation: 1, outcome: .kept))
        #expect(device.operations == [])
        device.commit()
        device.place([Self.app("careful", .freeze)])
        #expect(device.operations == ["resume careful"])
    }

    /// A device whose app is frozen, and that has asked the target to restore it.
    private func waitingForRestore() -> TestDevice {
        let order = MoveOrder(to: Self.there, incarnation: 9, height: 11, deadline: 60_000)
        var device = device([Self.app("x")], [Self.container("x")])
        device.place([Self.app("x", move: order)])
        device.finish()
        device.containers[0].state = .paused
        device.finish()
        device.finish()
        #expect(device.operations == ["request-restore x"])
        return device
    }

    private func end(_ device: inout TestDevice, _ outcome: OperationOutcome) {
        device.step(.operationFinished(device.pending.removeFirst().0, outcome, device.containers))
    }

    @Test(arguments: [true, false]) func theChainLearnsWhetherTheAppIsWhyItsMoveFailed(isLasting: Bool) {
        var device = waitingForRestore()
        end(&device, isLasting ? .unmovable("why") : .refused("why"))
        #expect(device.operations == ["resume x"])
        device.containers[0].state = .running
        device.finish()
        let refusal = Receipt(
            app: "x", incarnation: 9, outcome: .refused, reason: "why", isLasting: isLasting ? true : nil)
        #expect(device.receipts == [refusal] && device.operations == [])
    }

    @Test(arguments: [OperationOutcome.done(), .retryLater("no answer"), .refused("why")])
    func theChainLearnsOfWritesThatAFailedMoveMayHaveLost(answer: OperationOutcome) {
        var device = waitingForRestore()
        let staying = Self.app("x")
        device.unconfirmedMoves = [9]
        device.place([staying])
        end(&device, answer)
        #expect(device.operations == ["resume x"])
        device.containers[0].state = .running
        device.finish()
        device.receipts = []
        device.pass(60_000)
        let told = device.receipts.filter { $0.outcome == .moveUndone }
        #expect(Set(told.map(\.incarnation)) == (answer == .refused("why") ? [] : [9]))
        device.unconfirmedMoves = nil
        device.place([staying])
        #expect(device.machine.journal.undoneMoves == nil)
    }

    @Test func aFailedRestoreCountsAgainstTheAppOnlyAtTheSecondTarget() {
        var device = device([Self.app("x")], [Self.container("x")])
        device.otherNodes = (3...5).map { (number: UInt8) in
            let bytes = Array(repeating: number, count: 32)
            return PlacedNode(
                id: NodeID(unchecked: bytes), name: "n", migratorAddress: "n", migratorKey: PublicKey(unchecked: bytes))
        }
        let attempts: [(target: Int, outcome: OperationOutcome)] = [
            (0, .refused("no space")), (1, .unmovable("why")), (1, .unmovable("why")), (2, .unmovable("why")),
        ]
        for (index, attempt) in attempts.enumerated() {
            let target = device.otherNodes[attempt.target].id
            let order = MoveOrder(to: target, incarnation: UInt64(9 + index), height: device.height, deadline: 60_000)
            device.place([Self.app("x", move: order)])
            device.commit()
            device.finish()
            device.containers[0].state = .paused
            device.finish()
            device.finish()
            end(&device, attempt.outcome)
            device.containers[0].state = .running
            device.finish()
            device.place([Self.app("x")])
        }
        #expect(device.receipts.filter { $0.outcome == .refused }.map(\.isLasting) == [nil, nil, nil, true])
    }

    @Test func theChainLearnsThatAFrozenAppHasLostItsMemory() {
        var device = waitingForRestore()
        device.containers[0].state = .exited(255)
        end(&device, .refused("why"))
        end(&device, .lost("no power"))
        #expect(device.pending.map(\.1.description) == ["resume x without its memory"])
        device.containers[0].state = .running
        device.finish()
        #expect(device.receipts.contains { $0.outcome == .refused && $0.memoryLoss == "no power" })
        // The target's receipt may have ended the move.
        device.receipts = []
        device.place([Self.app("x")])
        device.pass(1_000)
        #expect(device.receipts.last == Receipt(app: "x", incarnation: 1, outcome: .running, memoryLoss: "no power"))
    }

    @Test func theSiteCannotReturnToAFrozenAppThatMayHaveRunAtItsTarget() {
        var device = waitingForRestore()
        device.place([Self.app("x", on: Self.there, 10, former: FormerCopy(node: Self.here, incarnation: 1))])
        end(&device, .retryLater("cancelled"))
        device.finish()
        device.pass(10_000)
        #expect(device.containers.map(\.state) == [.exited(137)] && device.machine.journal.outgoing.isEmpty)
        #expect(!device.receipts.contains { $0.outcome == .kept })
    }

    @Test(arguments: [0, 137]) func aCompletedJobIsNotRestartedForItsMove(status: Int) {
        let order = MoveOrder(to: Self.there, incarnation: 9, height: 11, deadline: 60_000)
        var job = Self.app("job", move: order)
        job.specification.restart = .never
        var device = device([job], [Self.container("job")])
        device.finish()
        #expect(device.operations == ["checkpoint job"])
        device.containers[0].state = .exited(status)
        let (id, _) = device.pending.removeFirst()
        device.step(.operationFinished(id, .lost("it has ended"), device.containers))
        guard status == 0 else {
            // The checkpoint has ended it, not the job itself.
            #expect(device.operations == ["resume job"])
            return
        }
        #expect(device.operations == [] && device.receipts.last?.outcome == .refused)
        job.move = nil
        device.place([job])
        device.pass(10_000)
        #expect(device.operations == [] && device.receipts.last?.outcome == .completed)
    }

    @Test func aMigratorThatIsBackLateKeepsTheAppThatWasRestoredWithoutIt() {
        let order = MoveOrder(to: Self.here, incarnation: 9, height: 10, deadline: 0)
        let key = AppIncarnation(app: "x", incarnation: 9)
        var journal = Journal()
        journal.boot = "b"
        journal.incoming = [
            IncomingHandoff(id: key, from: Self.there, order: order, phase: .restoring, confirmationDeadline: 50_000)
        ]
        var device = TestDevice(machine: MigratorMachine(journal: journal))
        device.containers = [Self.container("x", .run, 9)]
        device.start([Self.app("x", on: Self.there, move: order)])
        for operation in ["pause x", "write-to-disk x"] {
            #expect(device.operations == [operation])
            device.finish()
        }
        #expect(device.receipts.last?.outcome == .running && device.state("x") == .paused)
        device.place([Self.app("x", .run, 9)])
        #expect(device.operations == ["unpause x"])
    }

    @Test(arguments: [true, false]) func aMoveSurvivesAPowerCutOnlyWithItsFilesOnTheDisk(isOnDisk: Bool) {
        let order = MoveOrder(to: Self.here, incarnation: 9, height: 10, deadline: 60_000)
        let key = AppIncarnation(app: "x", incarnation: 9)
        var journal = Journal()
        journal.boot = "an earlier one"
        journal.incoming = [
            IncomingHandoff(
                id: key, from: Self.there, order: order, phase: .restored, confirmationDeadline: 200_000,
                isOnDisk: isOnDisk, group: [key])
        ]
        var device = TestDevice(machine: MigratorMachine(journal: journal))
        device.containers = [Self.container("x", .run, 9, .exited(255))]
        device.start([Self.app("x", on: Self.there, move: order)])
        #expect(device.operations == (isOnDisk ? [] : ["discard x"]))
        #expect(device.receipts.contains { $0.outcome == .running } == isOnDisk)
    }

    @Test func aMigratorThatIsBackLateAsksWhetherAGroupHasRun() {
        var order = MoveOrder(to: Self.here, incarnation: 9, height: 10, deadline: 0)
        order.group = ["x", "y"]
        let group = ["x", "y"].map { AppIncarnation(app: $0, incarnation: 9) }
        var journal = Journal()
        journal.boot = "b"
        journal.incoming = group.map {
            IncomingHandoff(
                id: $0, from: Self.there, order: order, phase: .restoring, confirmationDeadline: 50_000, group: group)
        }
        var device = TestDevice(machine: MigratorMachine(journal: journal))
        device.containers = group.map { Self.container($0.app, .run, 9, .paused) }
        device.start(group.map { Self.app($0.app, on: Self.there, move: order) })
        for operation in ["restore x", "write-to-disk x"] {
            #expect(device.operations.first == operation)
            let id = device.pending[0].0
            device.pending = []
            device.step(.operationFinished(id, .done(), device.containers))
        }
        #expect(device.receipts.last?.outcome == .running)
    }

    @Test(arguments: [AppContainer.State.running, .paused])
    func aRestoredContainerIsKeptIfTheChainContinuesWithoutTheDevice(state: AppContainer.State) {
        let order = MoveOrder(to: Self.here, incarnation: 9, height: 10, deadline: 60_000)
        let key = AppIncarnation(app: "x", incarnation: 9)
        var journal = Journal()
        journal.boot = "b"
        journal.incoming = [
            IncomingHandoff(id: key, from: Self.there, order: order, phase: .restored, confirmationDeadline: 200_000)
        ]
        var device = TestDevice(machine: MigratorMachine(journal: journal))
        device.containers = [Self.container("x", .run, 9, state)]
        device.start([Self.app("x", on: Self.there, move: order)])
        // The source removes its copy when the chain knows of this one. So this one's files must be on the disk before.
        #expect(device.operations == ["write-to-disk x"] && device.receipts.isEmpty)
        device.finish()
        #expect(device.operations == [] && device.receipts.last?.outcome == .running)
        device.place([Self.app("x", on: .zero)])
        #expect(device.operations == ["set-aside x"] && device.machine.journal.incoming.isEmpty)
        device.finish()
        device.pass(60_000)
        #expect(device.operations == [] && device.containers.map(\.isSetAside) == [true])
        #expect(device.machine.journal.history.map(\.outcome) == [.abandoned])
    }
}

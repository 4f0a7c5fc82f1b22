import Contracts
import Testing

@testable import MigratorCore

/// A device that loses its lease, step by step.
@Suite struct LeaseTests: DeviceScenario {
    @Test func appsWithFreezeArePausedWhenTheLeaseEnds() {
        var device = device(
            [Self.app("plain"), Self.app("careful", .freeze)],
            [Self.container("plain"), Self.container("careful", .freeze)])
        device.pass(3_999)
        #expect(device.operations == [])
        device.pass(1)
        #expect(device.operations == ["pause careful"])
        device.finish()
        device.pass(60_000)
        #expect(device.operations == [] && device.state("plain") == .running && device.state("careful") == .paused)
        device.commit()
        #expect(device.operations == ["unpause careful"])
    }

    @Test func aBlockRenewsTheLeaseOnlyOnceItsPlacementHasArrived() {
        var device = device([Self.app("careful", .freeze)], [Self.container("careful", .freeze)])
        device.pass(4_000)
        device.finish()
        device.step(.blockCommitted(Commit(height: 30, placement: 25, leaseUntil: device.now + 4_000)))
        #expect(device.operations == [])
        device.height = 24
        device.place([Self.app("careful", .freeze, on: Self.there, 7)])
        #expect(device.operations == ["set-aside careful"])
    }

    /// A planner that has lost its newest blocks reports such a placement until it has caught up.
    @Test func anOlderPlacementMovesNoApp() {
        var device = device([Self.app("careful", .freeze)], [Self.container("careful", .freeze)])
        let newest = device.height
        device.height = newest - 2
        device.place([Self.app("careful", .freeze, on: Self.there, 7)])
        #expect(device.operations == [] && device.machine.staleHeight == newest - 1)
        device.place([Self.app("careful", .freeze)])
        #expect(device.operations == [] && device.machine.staleHeight == nil)
    }

    @Test func aBlockWithoutOwnReportOrPlacementDoesNotRenewTheLease() {
        var device = device([Self.app("careful", .freeze)], [Self.container("careful", .freeze)])
        device.pass(3_000)
        device.step(.blockCommitted(Commit(height: 11, placement: 11, leaseUntil: nil)))
        device.step(.blockCommitted(Commit(height: 12, placement: nil, leaseUntil: device.now + 9_000)))
        device.pass(1_000)
        #expect(device.operations == ["pause careful"])
    }

    @Test(arguments: [true, false]) func appsArePausedIfThereIsNoLeaseAfterAStart(hasPlacement: Bool) {
        var device = TestDevice()
        device.containers = [Self.container("plain"), Self.container("careful", .freeze)]
        device.step(.started(boot: "b"))
        if hasPlacement { device.place([Self.app("plain"), Self.app("careful", .freeze)]) }
        device.pass(3_999)
        #expect(device.operations == [])
        device.pass(1)
        #expect(device.operations == ["pause careful"])
        device.finish()
        // A placement alone does not unpause it.
        device.place([Self.app("plain"), Self.app("careful", .freeze)])
        device.pass(60_000)
        #expect(device.operations == [] && device.state("careful") == .paused)
    }

    @Test func afterABootOnlyAppsThatMayRunWithoutALeaseStart() {
        var journal = Journal()
        journal.boot = "earlier"
        journal.height = 5
        var device = TestDevice(machine: MigratorMachine(journal: journal))
        device.containers = [
            Self.container("plain", .run, 1, .exited(255)), Self.container("careful", .freeze, 1, .exited(255)),
        ]
        device.start([Self.app("plain"), Self.app("careful", .freeze), Self.app("new", .run, running: false)])
        for _ in 0..<20 { device.pass(1_000) }
        #expect(device.operations == ["restart plain"])
        device.commit()
        #expect(device.operations == ["restart plain", "restart careful", "start new"])
    }

    @Test(arguments: [IsolationPolicy.run, .freeze])
    func aStartOutlastsGapsBetweenLeasesUnlessTheAppMustNeverRunTwice(policy: IsolationPolicy) {
        var device = device([Self.app("slow", policy, running: false)], [])
        for _ in 0..<5 {
            device.pass(6_000)
            device.commit()
        }
        #expect(device.operations == ["start slow"] && device.isCancelled == (policy == .freeze))
    }

    @Test func anImageThatTakesLongerThanALeaseIsFetchedWithoutOne() throws {
        var device = device([Self.app("large", running: false)], [])
        device.pass(9_000)
        #expect(device.operations == ["start large"] && device.isCancelled)
        device.step(.operationFinished(device.pending.removeFirst().0, .retryLater("it was cancelled"), []))
        device.isCancelled = false
        device.commit()
        guard case .fetchImage? = device.pending.first?.1 else { throw Problem(500, "test", "\(device.operations)") }
        device.pass(60_000)
        #expect(!device.isCancelled)
        device.finish()
        device.commit()
        #expect(device.operations == ["start large"])
    }

    @Test func containersThatABootEndedAreRestarted() throws {
        var journal = Journal()
        journal.boot = "earlier"
        let job = PlacedApp(
            specification: AppSpecification(name: "job", image: "i", restart: .never),
            address: IPv4Network.standard.gateway,
            node: Self.here, incarnation: 1, running: true)
        let containers = [Self.container("job", .run, 1, .exited(255))]
        for hasListed in [false, true] {
            var first = MigratorMachine(journal: journal)
            _ = first.step(MigratorEvent(now: 1, wallTime: 1, .started(boot: "b")))
            if hasListed { _ = first.step(MigratorEvent(now: 2, wallTime: 2, .containersListed(1, containers))) }
            var device = TestDevice(machine: MigratorMachine(journal: first.journal))
            device.containers = containers
            device.start([job])
            for _ in 0..<10 { device.pass(1_000) }
            #expect(device.operations == ["restart job"] && device.receipts.isEmpty, "\(hasListed)")
        }
    }

    @Test func supersededContainersArePausedBeforeAnythingStarts() {
        let names = ["a", "b", "c", "d", "e", "f"]
        let order = MoveOrder(to: Self.there, incarnation: 90, height: 11, deadline: 60_000)
        var device = device(
            names.map { Self.app($0, $0 == "b" ? .freeze : .run) },
            names.map { Self.container($0, $0 == "b" ? .freeze : .run) })
        device.pass(4_000)
        device.finish()
        #expect(device.state("b") == .paused)
        device.containers[3].state = .exited(1)
        device.step(.containersChanged)
        // `c` and `f` are placed elsewhere; `a` moves away, `b` is unpaused, `d` restarts, `new` starts.
        device.height = 40
        device.step(.blockCommitted(Commit(height: 41, placement: 41, leaseUntil: device.now + 4_000)))
        device.place([
            Self.app("a", move: order), Self.app("b", .freeze), Self.app("c", on: Self.there, 7), Self.app("d"),
            Self.app("e"), Self.app("f", on: Self.there, 8), Self.app("new", running: false),
        ])
        #expect(device.operations == ["set-aside c", "set-aside f"])
        // One of them alone is not enough.
        let (id, _) = device.pending.removeFirst()
        device.containers[2].state = .paused
        device.containers[2].isSetAside = true
        device.step(.operationFinished(id, .done(), device.containers.filter { $0.app == "c" }))
        #expect(device.operations == ["set-aside f"])
        device.finish()
        #expect(Set(device.operations).isSuperset(of: ["prepare a", "unpause b", "start new"]))
        #expect(
            device.containers.filter { ["c", "f"].contains($0.app) }.allSatisfy { $0.state == .paused && $0.isSetAside }
        )
    }

    @Test func aPauseDoesNotWaitForTheRetryOfAnotherOperation() {
        var device = device([Self.app("x", .run)], [Self.container("x", .run, 1, .paused)])
        #expect(device.operations == ["unpause x"])
        let (id, _) = device.pending.removeFirst()
        device.containers[0].state = .running
        device.step(.operationFinished(id, .retryLater("busy"), device.containers))
        device.place([Self.app("x", on: Self.there, 5)])
        #expect(device.operations == ["set-aside x"])
        // But a failed pause itself is delayed.
        let (freeze, _) = device.pending.removeFirst()
        device.step(.operationFinished(freeze, .retryLater("busy"), device.containers))
        #expect(device.operations == [])
    }

    @Test func theFetchOfAnImageDelaysNoPause() {
        var update = Self.app("careful", .freeze, 2, running: false)
        update.replaces = 1
        var device = device([update], [Self.container("careful", .freeze)])
        #expect(device.operations == ["fetch-image careful"] && !device.isCancelled)
        device.pass(4_000)
        #expect(device.isCancelled)
        device.finish()
        #expect(device.operations == ["pause careful"])
    }
}

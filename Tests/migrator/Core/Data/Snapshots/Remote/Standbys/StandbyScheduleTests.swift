import Contracts
import Testing

@testable import MigratorCore

/// When a device copies its protected apps to another one.
@Suite struct StandbyScheduleTests {
    private let here = NodeID(unchecked: Array(0..<32))
    private let peer = NodeID(unchecked: Array(32..<64))
    private let third = NodeID(unchecked: Array(64..<96))
    private let container = AppContainer(id: "c1", app: "store", incarnation: 3, state: .running)

    private func placement(
        _ targets: [NodeID]? = nil, running: Bool = true, copyNode: NodeID? = nil
    ) -> Placement {
        var app = AppSpecification(name: "store", image: "counter:1")
        app.protection = Protection(interval: 30)
        let targets = targets ?? [peer]
        let placed = PlacedApp(
            specification: app, address: IPv4Address(0), node: here, incarnation: 3, running: running,
            copyTargets: running ? targets : [], copyNodes: copyNode.map { [$0] } ?? [])
        return Placement(
            height: 5, here: here, network: .standard,
            nodes: [here, peer, third].map { PlacedNode(id: $0, name: $0.short, migratorAddress: "10.0.0.1:7701") },
            apps: [placed])
    }

    /// A machine with a lease, to which Docker has listed the containers.
    private func startMachine(
        _ placement: Placement, _ containers: [AppContainer], now: Int64
    ) -> (machine: MigratorMachine, effects: [MigratorEffect]) {
        var machine = MigratorMachine(journal: Journal())
        var effects: [MigratorEffect] = []
        for kind: MigratorEvent.Kind in [
            .started(boot: "a"), .placement(placement),
            .blockCommitted(Commit(height: 5, placement: 5, leaseUntil: 1 << 40)), .containersListed(1, containers),
        ] { effects += machine.step(MigratorEvent(now: now, wallTime: 0, kind)) }
        return (machine, effects)
    }

    private func operations(_ effects: [MigratorEffect]) -> [(id: OperationID, operation: MigratorOperation)] {
        effects.compactMap { if case .perform(let id, let operation) = $0 { (id, operation) } else { nil } }
    }

    @Test(arguments: [true, false]) func withoutALeaseOnlyADeviceOfAQuietSiteCopies(isQuiet: Bool) {
        var machine = MigratorMachine(journal: Journal())
        let events: [MigratorEvent.Kind] = [
            .started(boot: "a"), .placement(placement()),
            .blockCommitted(Commit(height: 5, placement: 5, leaseUntil: nil, isQuiet: isQuiet)),
            .containersListed(1, [container]),
        ]
        let effects = events.flatMap { machine.step(MigratorEvent(now: 0, wallTime: 0, $0)) }
        #expect(operations(effects).contains { if case .copy = $0.operation { true } else { false } } == isQuiet)
    }

    private func delays(_ effects: [MigratorEffect]) -> [String] {
        effects.compactMap {
            if case .sendReceipt(let receipt) = $0, receipt.outcome == .copyDelayed { receipt.reason } else { nil }
        }
    }

    @Test func aDeviceThatShutsDownCopiesAtOnceAndAgain() {
        var placement = placement()
        var schedule = StandbySchedule()
        let (placed, target) = (placement.apps[0], placement.nodes[1])
        schedule.update(placement, 0)
        schedule.end(placed, target, .done(), 0)
        #expect(schedule.wakeTimes.min() == 30_000)
        placement.isShuttingDown = true
        schedule.update(placement, 2_000)
        #expect(schedule.wakeTimes.min() == 2_000)
        schedule.end(placed, target, .done(), 3_000)
        #expect(schedule.wakeTimes.min() == 8_000)
    }

    /// A copy that takes 10 s, when the next one begins, and what the chain is told if that is late.
    @Test(
        arguments: [
            (SnapshotCost(pause: 500, bytes: 100_000_000), OperationOutcome.done(), 30_000, nil),
            (SnapshotCost(pause: 500, age: 4_000), .done(), 26_000, nil),
            (SnapshotCost(), .retryLater("no answer"), 11_000, nil),
            (SnapshotCost(), .refused("no memory"), 50_000, "failed: no memory"),
            (SnapshotCost(pause: 10_000), .done(), 50_000, "pauses it for 10 s"),
            (SnapshotCost(bytes: 231 * 8_700_000), .done(), 60_000, "20 GB"),
        ] as [(SnapshotCost, OperationOutcome, Int64, String?)])
    func anAppIsCopiedAgain(_ cost: SnapshotCost, _ outcome: OperationOutcome, _ next: Int64, _ reason: String?) throws
    {
        let start: Int64 = 1_000
        var (machine, effects) = startMachine(placement(), [container], now: start)
        func step(_ time: Int64, _ kind: MigratorEvent.Kind) -> [MigratorEffect] {
            machine.step(MigratorEvent(now: start + time, wallTime: 0, kind))
        }
        let copy = try #require(operations(effects).first)
        #expect(copy.operation.description == "copy store/3 to \(peer.short)")
        effects = step(10_000, .copyMeasured(app: "store", cost))
        effects += step(10_000, .operationFinished(copy.id, outcome, [container]))
        effects += step(next - 1, .timer)
        #expect(operations(effects).isEmpty)
        #expect(delays(effects).map { $0.contains(reason ?? "?") } == (reason == nil ? [] : [true]))
        #expect(operations(step(next, .timer)).map(\.operation.name) == ["copy"])
    }

    @Test func aSlowCopyIsReportedOnceAMinuteAndHoldsUpNoOtherApp() throws {
        var placement = placement()
        placement.apps.append(placement.apps[0])
        placement.apps[1].specification.name = "tiny"
        let tiny = AppContainer(id: "c2", app: "tiny", incarnation: 3, state: .running)
        var (machine, effects) = startMachine(placement, [container, tiny], now: 0)
        var (copies, reports): ([Int64], [Int64]) = ([], [])
        for now in stride(from: Int64(0), through: 100_000, by: 1_000) {
            effects += machine.step(MigratorEvent(now: now, wallTime: 0, .timer))
            reports += delays(effects).map { $0.contains("too slow") ? now : -1 }
            for copy in operations(effects) where copy.operation.app == "tiny" {
                copies.append(now)
                _ = machine.step(MigratorEvent(now: now, wallTime: 0, .operationFinished(copy.id, .done(), [tiny])))
            }
            effects = []
        }
        #expect(copies == [0, 30_000, 60_000, 90_000] && reports == [35_000, 95_000])
    }

    @Test func anAppIsCopiedToEachOfItsDevices() throws {
        var (machine, effects) = startMachine(placement([peer, third]), [container], now: 1_000)
        var copies: [String] = []
        for now: Int64 in [2_000, 3_000, 32_000, 33_000] {
            let copy = try #require(operations(effects).first)
            copies.append("\(copy.operation)")
            let done = MigratorEvent(now: now, wallTime: 0, .operationFinished(copy.id, .done(), [container]))
            effects = machine.step(done)
            if now == 3_000 {
                #expect(operations(effects).isEmpty)
                effects = machine.step(MigratorEvent(now: 31_000, wallTime: 0, .timer))
            }
        }
        #expect(copies == [peer, third, peer, third].map { "copy store/3 to \($0.short)" })
    }

    @Test func aFailedCopyKeepsNothingElseFromBeingDone() throws {
        var (machine, effects) = startMachine(placement(), [container], now: 1_000)
        let copy = try #require(operations(effects).first)
        let exited = AppContainer(id: "c1", app: "store", incarnation: 3, state: .exited(1))
        _ = machine.step(
            MigratorEvent(now: 2_000, wallTime: 0, .operationFinished(copy.id, .retryLater("no answer"), [exited])))
        #expect(machine.copyFailures == ["store": "no answer"] && machine.retryReasons.isEmpty)
        effects = machine.step(MigratorEvent(now: 5_100, wallTime: 0, .timer))
        #expect(
            effects.contains { if case .sendReceipt(let receipt) = $0 { receipt.outcome == .failed } else { false } })
    }

    @Test func anAppStartsFromTheCopyThatIsHere() {
        let (_, effects) = startMachine(placement(running: false, copyNode: here), [], now: 1_000)
        #expect(operations(effects).map(\.operation.name) == ["start-from-copy"])
        // The device was away before it had started the app, and the site has waited for it.
        let (_, later) = startMachine(placement([], copyNode: here), [], now: 1_000)
        #expect(operations(later).map(\.operation.name) == ["start-from-copy"])
        let (_, others) = startMachine(placement(running: false, copyNode: peer), [], now: 1_000)
        #expect(operations(others).map(\.operation.name) == ["start"])
    }
}

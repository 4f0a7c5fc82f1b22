import Contracts
import FoundationEssentials
import Testing

@testable import MigratorCore

private let volume = DataName(kind: .volume, name: "data")

extension TestDevice {
    fileprivate subscript(number: UInt64) -> SnapshotStep? { steps[SnapshotID(number)] }

    fileprivate mutating func send(_ event: SnapshotEvent, to number: UInt64 = 1) {
        steps[SnapshotID(number)] = nil
        step(.snapshot(SnapshotID(number), event))
    }

    /// Performs the steps of a snapshot until this one is due, or it waits or has ended.
    ///
    /// - Returns: those that were performed.
    @discardableResult
    fileprivate mutating func advance(_ number: UInt64 = 1, until last: SnapshotStep? = nil) -> [SnapshotStep] {
        var done: [SnapshotStep] = []
        while let step = self[number], step != last {
            done.append(step)
            switch step {
            case .end: return done
            case .precopy: send(.copied(0), to: number)
            case .list: send(.listed(containers), to: number)
            case .pause(let ids): send(.changed(change(ids, to: .paused)), to: number)
            case .resume(let ids, let kept):
                send(.changed(change(ids, to: .running) + change(kept, to: .paused)), to: number)
            default: send(.done, to: number)
            }
        }
        return done
    }

    private mutating func change(_ ids: [String], to state: AppContainer.State) -> [String] {
        let found = containers.indices.filter { ids.contains(containers[$0].id) && containers[$0].state != state }
        for index in found { containers[index].state = state }
        step(.containersChanged)
        return found.map { containers[$0].id }
    }

    fileprivate mutating func endOperation(_ index: Int, _ outcome: OperationOutcome) {
        let (id, operation) = pending.remove(at: index)
        step(.operationFinished(id, outcome, containers.filter { $0.app == operation.app }))
    }
}

/// Who is paused for a snapshot, and when it commits. `SnapshotSearchTests` has the crashes.
@Suite struct SnapshotStepsTests: DeviceScenario {
    private let backup = SnapshotEvent.requested(SnapshotRequest(.backup, data: [volume]))

    private func user(_ name: String, _ policy: IsolationPolicy = .run) -> PlacedApp {
        var app = Self.app(name, policy)
        app.specification.volumes = [VolumeMount(kind: .volume, source: volume.name, target: "/data")]
        return app
    }

    private func mounting(_ name: String, _ policy: IsolationPolicy = .run, writes: Bool = true) -> AppContainer {
        var container = Self.container(name, policy)
        container.data = [volume]
        container.writtenData = writes ? [volume] : []
        return container
    }

    @Test func allWritersArePausedAndNothingIsWritten() {
        var device = device(
            [user("db"), Self.app("image"), Self.app("reader"), Self.app("other")],
            ["db", "image", "removed"].map { mounting($0) } + [
                mounting("reader", writes: false), Self.container("other"),
            ])
        let writes = device.journalWrites
        device.send(backup)
        let ids = ["db-1", "image-1", "removed-1"]
        let expected: [SnapshotStep] = [
            .precopy, .prepare, .list, .awaitChecks(ids), .pause(ids), .capture, .resume(ids, keeping: []), .list,
            .commit, .end(nil),
        ]
        #expect(device.advance() == expected)
        #expect(device.operations.isEmpty && device.journalWrites == writes)
    }

    @Test func aPlacementIsJournalledAfterThePause() {
        var device = device([user("db")], [mounting("db")])
        device.send(backup)
        device.advance(until: .capture)
        let writes = device.journalWrites
        device.place([user("db")])
        #expect(device.journalWrites == writes)
        device.advance()
        #expect(device.journalWrites == writes + 1)
    }

    @Test func aWriterThatIsPlacedDuringThePauseStartsAfterIt() {
        var device = device([user("db")], [mounting("db")])
        device.send(backup)
        device.advance(until: .capture)
        device.place([user("db"), user("new")])
        #expect(device.operations.isEmpty)
        #expect(device.advance().last == .end(nil))
        #expect(device.operations == ["start new"])
    }

    @Test func aWriterThatStartsIsAwaitedButNotForever() {
        var device = device([user("db")], [])
        device.send(backup)
        #expect(device.advance() == [.precopy, .prepare])
        device.pass(120_000)
        let problem = Problem(409, "moving", "db is being started, moved, replicated or updated: try again later")
        #expect(device.advance() == [.abandon, .end(problem)])
    }

    @Test(arguments: ["resumed", "started", "failed", "cancelled"])
    func aDisturbedCaptureIsNeverCommitted(how: String) {
        var device = device([user("db")], [mounting("db")])
        device.send(backup)
        device.advance(until: .capture)
        switch how {
        case "resumed": device.containers[0].state = .running
        case "started": device.containers.append(mounting("other"))
        case "failed": device.send(.failed("the disk is full"))
        default: device.step(.snapshot(SnapshotID(1), .cancelled))
        }
        let steps = device.advance()
        #expect(steps.contains(.abandon) && !steps.contains(.commit) && steps.last != .end(nil))
        #expect(device.state("db") == .running)
    }

    @Test func twoSnapshotsNeverShareAPause() {
        var device = device([user("db")], [mounting("db")])
        device.send(backup)
        device.advance(until: .capture)
        device.send(backup, to: 2)
        device.advance(2)
        device.pass(10_000)
        #expect(device[2] == nil)
        device.advance()
        #expect(device.advance(2).contains(.pause(["db-1"])))
    }

    @Test func noCheckpointEndsThePauseOfALease() {
        var device = device([user("db", .freeze)], [mounting("db", .freeze)])
        device.send(.requested(SnapshotRequest(.standby, data: [volume], apps: ["db"])))
        device.advance(until: .awaitChecks(["db-1"]))
        device.pass(5_000)
        #expect(device.operations == ["pause db"])
        device.finish()
        #expect(!device.advance().contains(.capture))
        #expect(device.state("db") == .paused && device.operations.isEmpty)
    }

    /// The megabytes and seconds of all rounds, and whether a move is refused after them.
    @Test(
        arguments: [
            ([0], [1], false), ([1_000, 10, 0], [100, 1, 0], false), ([1_000, 10, 10], [100, 1, 1], false),
            ([0, 50, 1], [60, 5, 0], false), ([999, 400, 100, 40, 10], [99, 40, 10, 4, 1], false),
            ([500, 500, 500], [50, 50, 50], true), ([5, 5], [90, 90], false),
        ] as [([Int64], [Int64], Bool)])
    func roundsEndWhenTheRestIsSmallOrStays(megabytes: [Int64], seconds: [Int64], isRefused: Bool) {
        var rounds = PrecopyRounds()
        for (size, time) in zip(megabytes, seconds) {
            #expect(rounds.needsAnother)
            rounds.record(bytes: size << 20, milliseconds: time * 1_000)
        }
        #expect(!rounds.needsAnother && (rounds.refusalOfMove != nil) == isRefused)
    }

    /// The megabytes of each round at 100 MB/s, and the CPU limit that follows it.
    @Test(
        arguments: [
            ([50], [nil]), ([500, 10], [nil, nil]), ([500, 200, 50], [nil, nil, nil]),
            ([500, 500, 500, 150, 10], [nil, 10, 2, 1, 1]), ([500, 500, 500, 500, 500, 500], [nil, 10, 2, 1, 1, 1]),
        ] as [([Int64], [Int?])])
    func anAppIsSlowedDownOnlyIfItsChangesDoNotShrink(megabytes: [Int64], limits: [Int?]) {
        var rounds = MemoryRounds()
        for (size, limit) in zip(megabytes, limits) {
            #expect(rounds.needsAnother)
            rounds.record(bytes: size << 20, milliseconds: size * 10)
            #expect(rounds.cpuLimit == limit)
        }
        #expect(!rounds.needsAnother)
    }

    private func moving() -> PlacedApp {
        Self.app("db", move: MoveOrder(to: Self.there, incarnation: 2, height: 11, deadline: 120_000))
    }

    @Test func otherStandbysAreUpdatedUntilTheRoundsOfAMoveEnd() throws {
        let third = PlacedNode(id: NodeID(unchecked: Array(0..<32)), name: "third", migratorAddress: "n")
        var app = moving()
        app.specification.protection = Protection(interval: 5)
        app.copyTargets = [Self.there, third.id]
        var device = device([app], [mounting("db")])
        var placement = try #require(device.machine.placement)
        placement.nodes.append(third)
        device.step(.placement(placement))
        #expect(device.operations == ["prepare db"])
        device.send(.requested(SnapshotRequest(.move, data: [], apps: ["db"], within: "db")))
        try #require(device.pending.map(\.1.description) == ["prepare db/2 at n", "copy db/1 to third"])
        #expect(device.advance() == [.precopy])
        device.send(.requested(SnapshotRequest(.standby, data: [volume], within: "db")), to: 2)
        #expect(device.advance(2).last == .end(nil))
        device.pass(10_000)
        device.commit()
        device.endOperation(1, .done())
        #expect(device.advance() == [.precopy, .end(nil)])
        #expect(device.operations == ["prepare db"])
    }

    @Test(arguments: [("being-made", true), ("slow", true), ("unreachable", false)])
    func onlyASlowTargetEarnsAMoveMoreTime(code: String, isExtended: Bool) throws {
        var device = device([moving()], [mounting("db")])
        for _ in 1...14 {
            try #require(device.operations == ["prepare db"])
            device.endOperation(0, OperationOutcome(Problem(503, code, "not yet")))
            device.pass(5_000)
        }
        #expect(device.receipts.contains { $0.outcome == .copying } == isExtended)
    }

    @Test func aJournalWithoutStoppedAppsOpens() throws {
        let released = """
            {"boot":"b","isAfterBoot":false,"interrupted":[],"height":7,"moveDeadlines":[],"outgoing":[],"incoming":[],
            "failures":[],"setAside":[],"replacedVolumes":[],"agesCountedAt":0,"history":[]}
            """
        #expect(try JSONDecoder().decode(Journal.self, from: Data(released.utf8)).height == 7)
    }
}

import Contracts

/// One snapshot, from its first pre-copy round to its commit. It commits only if no writer ran during the capture.
struct SnapshotSteps: Sendable {
    enum Phase: Sendable {
        case precopying, preparing
        /// For its apps. A move waits for the updates of standbys that run beside it.
        case waiting
        case listing, awaitingChecks, halting, capturing, resuming
        /// The apps run again. A listing shows whether somebody else has started a writer.
        case verifying
        case committing, abandoning
        /// The operation that it is a part of goes on when nobody holds its apps.
        case ending
    }

    let id: SnapshotID
    let request: SnapshotRequest
    private(set) var phase = Phase.waiting
    /// When the phase began, in monotonic milliseconds.
    private(set) var since: Int64
    private(set) var failure: Problem?
    /// The containers that must not run during the capture, as they were before it.
    private(set) var writers: [AppContainer] = []
    /// Those of them that this snapshot pauses or stops.
    private(set) var halted: [AppContainer] = []
    /// The IDs of those that it lets go on.
    private var resumed: [String] = []
    private var rounds = PrecopyRounds()
    /// Whether a move makes up for the time that it has waited.
    private var isLastRound = false
    /// The step that the shell has not been given yet.
    var due: SnapshotStep?

    init(_ id: SnapshotID, _ request: SnapshotRequest, _ now: Int64) {
        self.id = id
        self.request = request
        since = now
        if request.purpose != .rollback { enter(.precopying, .precopy) }
    }

    var holdsApps: Bool { isInPause || phase == .listing || phase == .awaitingChecks || phase == .verifying }
    var isInPause: Bool { phase == .halting || phase == .capturing || phase == .resuming }
    /// Whether standbys of its apps may begin an update now.
    var admitsCopies: Bool { request.purpose == .move && phase == .precopying && !isLastRound && failure == nil }

    /// Ends the phase ``Phase/waiting``.
    mutating func takeTurn(_ now: Int64) {
        if request.purpose != .move {
            enter(.listing, .list)
        } else if PrecopyRounds.isLong(now - since) {
            isLastRound = true
            enter(.precopying, .precopy)
        } else {
            enter(.ending, nil)
        }
        since = now
    }

    /// A step that is under way ends first.
    mutating func fail(_ problem: Problem) {
        guard phase != .ending else { return }
        failure = failure ?? problem
        if phase == .waiting { enter(.abandoning, .abandon) }
    }

    /// - Parameters:
    ///   - held: the apps that it holds.
    ///   - mayResume: whether no ``PauseReason`` applies to a container.
    mutating func handle(_ event: SnapshotEvent, held: Set<String>, _ now: Int64, mayResume: (AppContainer) -> Bool) {
        switch event {
        case .requested: return
        case .cancelled: return fail(Self.busy("it was cancelled"))
        case .failed(let reason): fail(Self.busy(reason))
        case .copied(let bytes): rounds.record(bytes: bytes, milliseconds: now - since)
        case .listed(let found) where phase == .listing: findWriters(in: found)
        case .listed(let found): verify(found)
        case .changed(let ids) where phase == .halting: halted.removeAll { !ids.contains($0.id) }
        case .changed(let ids):
            // One that is still paused can be resumed, and can't be paused again.
            let ran = halted.first { resumed.contains($0.id) != ids.contains($0.id) && !request.checkpoints($0) }
            if let ran { fail(Self.disturbed(by: ran)) }
        // A cancellation during the commit has come too late.
        case .done: if phase == .committing { failure = nil }
        }
        since = now
        advance(held, mayResume)
    }

    private mutating func advance(_ held: Set<String>, _ mayResume: (AppContainer) -> Bool) {
        let isRollback = request.purpose == .rollback
        switch phase {
        case .waiting, .ending: break
        case .abandoning: enter(.ending, nil)
        case .halting:
            checkOwnPause(mayResume)
            if failure == nil { enter(.capturing, .capture) } else { resume(mayResume) }
        case .capturing: resume(mayResume)
        case _ where failure != nil: enter(.abandoning, .abandon)
        case .precopying: endRound()
        case .preparing: enter(.waiting, nil)
        case .listing where !writers.allSatisfy({ held.contains($0.app) }): enter(.waiting, nil)
        case .listing where isRollback: enter(.halting, .stop(halted))
        case .listing: enter(.awaitingChecks, .awaitChecks(halted.map(\.id)))
        case .awaitingChecks: enter(.halting, .pause(halted.map(\.id)))
        case .resuming where isRollback, .committing: enter(.ending, nil)
        case .resuming: enter(.verifying, .list)
        case .verifying: enter(.committing, .commit)
        }
    }

    private mutating func endRound() {
        if isLastRound { return enter(.ending, nil) }
        if rounds.needsAnother { return enter(.precopying, .precopy) }
        guard request.purpose == .move else { return enter(.preparing, .prepare) }
        enter(.waiting, nil)
        if let refusal = rounds.refusalOfMove { fail(refusal) }
    }

    private mutating func findWriters(in found: [AppContainer]) {
        writers = found.filter(request.halts)
        halted = writers.filter { request.purpose == .rollback ? $0.isAlive : $0.state == .running }
    }

    /// A checkpoint resumes its container, so that pause must be this snapshot's alone.
    private mutating func checkOwnPause(_ mayResume: (AppContainer) -> Bool) {
        for own in writers.filter(request.checkpoints) where !halted.contains(own) || !mayResume(own) {
            fail(Self.busy("\(own.app) doesn't run at the moment"))
        }
    }

    private mutating func resume(_ mayResume: (AppContainer) -> Bool) {
        let free = halted.filter(mayResume)
        resumed = free.map(\.id)
        let kept = halted.map(\.id).filter { !resumed.contains($0) }
        enter(.resuming, request.purpose == .rollback ? .restart(free) : .resume(resumed, keeping: kept))
    }

    private mutating func verify(_ found: [AppContainer]) {
        for container in found.filter(request.halts) where !resumed.contains(container.id) {
            let before = writers.first { $0.id == container.id }?.state ?? .created
            let hasRun = container.state == .running || before != .running && container.state != before
            if hasRun { fail(Self.disturbed(by: container)) }
        }
    }

    private mutating func enter(_ phase: Phase, _ step: SnapshotStep?) {
        self.phase = phase
        due = step
    }

    private static func busy(_ detail: String) -> Problem { Problem(409, "busy", detail) }

    private static func disturbed(by container: AppContainer) -> Problem {
        busy("somebody else has started, resumed or ended \(container.app) while its data was read: try again")
    }
}

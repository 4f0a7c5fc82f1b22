import Contracts
import Logging
import MigratorCore
import Runtime
import Synchronization

/// Where a snapshot goes. Its methods are called one after the other, in the task that takes the snapshot.
protocol SnapshotDestination: Sendable {
    /// One round while the apps run.
    ///
    /// - Returns: the bytes of changes.
    func precopy() async throws -> Int64
    /// Once, before the pause. No app is held yet, so it may wait for other snapshots.
    func prepare() async throws
    /// Takes the rest, while all writers are paused.
    func capture() async throws
    /// The apps run again, and none has run during the capture.
    func commit() async throws
    /// After any failure or cancellation. It has a task of its own, which is not cancelled.
    func abandon() async
}

extension SnapshotDestination {
    func prepare() async throws {}
    func abandon() async {}
}

/// Performs the steps of snapshots. The machine decides on each: see `SnapshotSteps`.
final class SnapshotEngine: Sendable {
    private let loop: MachineLoop<MigratorMachine>
    private let containers: ContainerOperations
    private let count = Atomic<UInt64>(0)
    private let waiting = Mutex<[SnapshotID: CheckedContinuation<SnapshotStep, Never>]?>([:])
    private let log = Logger(label: "snapshots")

    init(_ loop: MachineLoop<MigratorMachine>, _ containers: ContainerOperations) {
        self.loop = loop
        self.containers = containers
    }

    /// - Parameter paused: gets the monotonic milliseconds in which apps stood still, also if the snapshot fails.
    /// - Returns: the milliseconds of the pause; 0 if no writer ran.
    /// - Throws: what the destination throws; `Problem` `busy` or `moving` if the writers could not be kept paused.
    @discardableResult
    func take(
        _ request: SnapshotRequest, to destination: some SnapshotDestination,
        paused: @Sendable (Range<Int64>) -> Void = { _ in }
    ) async throws -> Int64 {
        var began: Int64?
        var length: Int64 = 0
        // The senders of a standby bring single files up to date themselves.
        let data = containers.data
        let holders = request.purpose == .standby ? [] : request.data.compactMap(data.ledger.app(withSingleFilesIn:))
        var request = request
        // A container of an earlier release writes to that volume without having it mounted.
        request.apps += holders
        try await run(request) { step in
            for app in holders where step == .precopy || step == .capture { try await data.collectSingleFiles(of: app) }
            switch step {
            case .precopy: return .copied(try await destination.precopy())
            case .prepare: try await destination.prepare()
            case .pause(let ids):
                if !ids.isEmpty { began = MonotonicClock.nowMilliseconds() }
                return try await perform(step)
            case .capture: try await destination.capture()
            case .resume:
                defer {
                    if let began {
                        length = max(1, MonotonicClock.nowMilliseconds() - began)
                        paused(began..<began + length)
                    }
                }
                return try await perform(step)
            case .commit: try await destination.commit()
            case .abandon: await Task { await destination.abandon() }.value
            default: return try await perform(step)
            }
            return .done
        }
        return length
    }

    /// The rounds of a move, within its operation `prepare`. Standbys of the apps are updated only until it returns.
    ///
    /// - Returns: the bytes of all rounds.
    /// - Throws: a refusal if the apps change their files faster than they can be sent.
    func precopy(moving apps: [String], round: () async throws -> Int64) async throws -> Int64 {
        var total: Int64 = 0
        try await run(SnapshotRequest(.move, data: [], apps: apps, within: apps.first)) { step in
            guard step == .precopy else { return .done }
            let bytes = try await round()
            total += bytes
            return .copied(bytes)
        }
        return total
    }

    /// Stops the apps that use the data, other than `within`. They start again after `body`, also after a crash.
    func whileStopped(usersOf data: [DataName], within: String?, _ body: () async throws -> Void) async throws {
        try await run(SnapshotRequest(.rollback, data: data, within: within)) { step in
            guard step == .capture else { return try await perform(step) }
            try await body()
            return .done
        }
    }

    /// Hands over the machine's effect.
    func deliver(_ step: SnapshotStep, to id: SnapshotID) {
        waiting.withLock { $0?.removeValue(forKey: id) }?.resume(returning: step)
    }

    /// Ends all snapshots, because the machine has ended. The next one resumes their apps.
    func close() {
        for continuation in (waiting.withLock { $0.take() } ?? [:]).values { continuation.resume(returning: closed) }
    }

    private var closed: SnapshotStep { .end(Problem(503, "busy", "migrator is stopping")) }

    private func run(_ request: SnapshotRequest, _ perform: (SnapshotStep) async throws -> SnapshotEvent) async throws {
        let id = SnapshotID(count.add(1, ordering: .relaxed).newValue)
        var event = SnapshotEvent.requested(request)
        var firstError: (any Error)?
        while true {
            let step = await nextStep(of: id, after: event)
            if case .end(let problem) = step {
                guard let problem else { return }
                if let firstError { throw firstError }
                try Task.checkCancellation()
                throw problem
            }
            do { event = try await perform(step) } catch {
                firstError = firstError ?? error
                event = .failed("\(error)")
            }
        }
    }

    /// A cancelled task goes on, too: the machine has it resume the apps and clear up.
    private func nextStep(of id: SnapshotID, after event: SnapshotEvent) async -> SnapshotStep {
        await withTaskCancellationHandler {
            await withCheckedContinuation { continuation in
                let isOpen = waiting.withLock { waiting in
                    waiting?[id] = continuation
                    return waiting != nil
                }
                guard isOpen else { return continuation.resume(returning: closed) }
                loop.send(MigratorEvent(.snapshot(id, event)))
                // The machine has ignored a cancellation that came before the request.
                if Task.isCancelled { loop.send(MigratorEvent(.snapshot(id, .cancelled))) }
            }
        } onCancel: {
            loop.send(MigratorEvent(.snapshot(id, .cancelled)))
        }
    }
}

// MARK: - Containers

extension SnapshotEngine {
    /// What changes a container has a task of its own. Docker would carry out a cancelled request at an unknown time.
    private func perform(_ step: SnapshotStep) async throws -> SnapshotEvent {
        switch step {
        case .list: return .listed(try await containers.listStates())
        case .awaitChecks(let ids): try await containers.runtime.preparePause(of: ids)
        case .pause(let ids): return .changed(try await changed(by: ids.map { send("pause", to: $0) }))
        case .resume(let ids, let kept):
            let requests = ids.map { send("unpause", to: $0) } + kept.map { send("pause", to: $0) }
            return .changed(try await changed(by: requests))
        case .stop(let all):
            for container in all { _ = try await Task { try await containers.stop(container) }.value }
        case .restart(let all):
            for container in all {
                do { _ = try await Task { try await containers.restart(container) }.value } catch {
                    log.warning("\(container.app) did not start after a rollback, and will be tried again: \(error)")
                }
            }
        case .precopy, .prepare, .capture, .commit, .abandon, .end: break
        }
        return .done
    }

    /// - Returns: a task that gives the ID if the container was in the state for this action.
    private func send(_ action: String, to id: String) -> Task<String?, any Error> {
        Task { [docker = containers.docker] in
            do {
                let path = "/containers/\(id)/\(action)"
                let response = try await docker.call("POST", path, accepting: [404, 409], timeout: .seconds(300))
                return response.status < 300 ? id : nil
            } catch let problem as Problem where problem.detail.contains("is not paused") {
                return nil
            } catch let problem as Problem where problem.detail.contains("to freeze") {
                // runc gives up while a process waits for a slow disk. The snapshot is taken again.
                throw Problem(409, "busy", "an app could not be paused in time, because its disk or CPU is busy")
            }
        }
    }

    /// Waits for all, also if one fails.
    private func changed(by requests: [Task<String?, any Error>]) async throws -> [String] {
        var results: [Result<String?, any Error>] = []
        for request in requests { results.append(await request.result) }
        return try results.compactMap { try $0.get() }
    }
}

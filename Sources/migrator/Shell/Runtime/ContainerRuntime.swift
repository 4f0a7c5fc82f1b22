import Contracts
import Glibc
import MigratorCore
import MigratorStorage
import OCICore
import Runtime

/// This device's OCI runtime `poise`, which makes and restores checkpoints. Requests to it are files: see `RequestFile`.
struct ContainerRuntime: Sendable {
    /// Its name in Docker's settings.
    static let name = "poise"
    /// The code of the problem that the app's disk is not mounted yet.
    static let missingDisk = "missing-disk"
    static let folder = RuncCall.requestsFolder

    let docker: DockerClient
    private let starts = WaitingCalls()
    private let pauses = WaitingCalls()

    init(docker: DockerClient) { self.docker = docker }

    private func folder(of container: String) -> String { "\(Self.folder)/\(container)" }
    func path(_ request: RequestFile, _ container: String) -> String { "\(folder(of: container))/\(request.rawValue)" }

    /// Where a checkpoint has the app's memory.
    enum Pages: Sendable {
        case inFolder
        /// See ``StreamedCheckpoint``. The folder is that of the checkpoint that the target has.
        case streamed(since: String?)
    }

    private func request(_ pages: Pages, _ container: String) throws {
        switch pages {
        case .inFolder: withdraw(.stream, container)
        case .streamed(let earlier): try request(.stream, container, earlier ?? "")
        }
    }

    /// Makes a checkpoint in the folder `files`. That ends the container, unless it is left running.
    ///
    /// - Returns: why that failed; nil if the checkpoint is complete.
    func checkpoint(_ container: String, _ files: String, leaveRunning: Bool = false, pages: Pages = .inFolder)
        async throws -> CheckpointFailure?
    {
        try request(pages, container)
        try request(.checkpoint, container, files + (leaveRunning ? "\nleave-running\n" : "\n"))
        var message = "the runtime did not answer"
        // The runtime takes this signal for the request. It does nothing by itself.
        do { try await docker.signal(container, "CONT") } catch let problem as Problem { message = problem.detail }
        try await waitUntilIdle(container)
        withdraw(.checkpoint, container)
        withdraw(.stream, container)
        return failure(of: container, files, message)
    }

    /// Makes a checkpoint in the folder `files`, and leaves the container paused, also if that fails. It sends no packets, and Docker can't let
    /// it go on until ``release(_:)``.
    ///
    /// - Parameter beforeFreezing: is called when all is ready. The app runs until it returns.
    /// - Returns: why that failed; nil if the checkpoint is complete.
    func checkpointAndHold(
        _ container: String, _ files: String, pages: Pages, beforeFreezing: () async -> Void
    ) async throws -> CheckpointFailure? {
        try request(pages, container)
        try request(.hold, container, files + "\n")
        defer { for file in [RequestFile.hold, .freeze, .stream] { withdraw(file, container) } }
        var message = "the runtime did not answer"
        do {
            let waits = try await pauses.begin(container, pipe: path(.freeze, container)) { [docker] in
                try await docker.pause(container)
            }
            await beforeFreezing()
            if waits { try await pauses.end(container)?.value }
        } catch let problem as Problem { message = problem.detail }
        try await waitUntilIdle(container)
        return failure(of: container, files, message)
    }

    func isHeld(_ container: String) -> Bool { has(.held, container) }

    func has(_ file: RequestFile, _ container: String) -> Bool { access(path(file, container), F_OK) == 0 }

    /// Lets a paused container go on, also one that ``checkpointAndHold(_:_:)`` has paused.
    func release(_ container: String) async throws {
        withdraw(.hold, container)
        withdraw(.held, container)
        withdraw(.partners, container)
        // Docker asks the runtime only if it knows of the pause.
        if has(.frozen, container) { try await docker.pause(container) }
        try await docker.unpause(container)
    }

    private func failure(of container: String, _ files: String, _ message: String) -> CheckpointFailure? {
        CheckpointFiles.isComplete(files)
            ? nil : CheckpointFailure(errors: errors(container, in: .saveLog), message: message)
    }

    /// Milliseconds that clients get to receive the rest of closed connections.
    private static let deliveryTime: Int64 = 5_000

    /// Waits until clients have received what the app had sent before it closed their connections, but not forever.
    func waitForDelivery(_ container: String) async throws {
        let start = MonotonicClock.nowMilliseconds()
        var waiting = try await undeliveredData(container)
        while !waiting.isEmpty, MonotonicClock.nowMilliseconds() - start < Self.deliveryTime {
            try await Task.sleep(for: .milliseconds(200))
            // A busy server closes others all the time.
            waiting.formIntersection(try await undeliveredData(container))
        }
    }

    private func undeliveredData(_ container: String) async throws -> Set<String> {
        let file = DurableFile(path: path(.connections, container))
        defer { withdraw(.connections, container) }
        try Folder.make(folder(of: container))
        try file.write([])
        try await docker.signal(container, "CONT")
        return UndeliveredData.connections(in: String(decoding: try file.read() ?? [], as: UTF8.self))
    }

    /// Has Docker start a container before its checkpoint is here. Returns when everything but the checkpoint is ready.
    ///
    /// Until ``restore(_:_:)`` or ``endEarlyStart(_:)``, Docker answers no question about this container but `docker ps`.
    ///
    /// - Parameter earlier: the folder of a checkpoint of the app that has arrived and was checked.
    func startEarly(_ container: String, like earlier: String? = nil) async throws {
        try request(.expected, container, earlier ?? "")
        let waits = try await starts.begin(container, pipe: path(.restore, container)) { [docker] in
            try await docker.start(container)
        }
        guard waits else { throw Problem(409, "refused", "the container has not waited for its checkpoint") }
    }

    func isStartedEarly(_ container: String) -> Bool { starts.waits(container) }

    /// Gives up an early start, if there is one. Docker can then remove the container.
    func endEarlyStart(_ container: String) {
        closeGate(container)
        if starts.end(container) == nil { WaitingCalls.abandon(pipe: path(.restore, container)) }
    }

    /// Starts a container without a checkpoint, also if a move that was given up has left it.
    func startAnew(_ container: String) async throws {
        endEarlyStart(container)
        withdraw(.restore, container)
        do { try await docker.start(container) } catch let problem as Problem {
            let reason = problem.runtimeReason
            // The runtime's words. Its owner may only have to plug in the disk.
            let waitsForDisk = reason.contains("nothing is mounted there")
            throw Problem(waitsForDisk ? 503 : problem.status, waitsForDisk ? Self.missingDisk : problem.code, reason)
        }
    }

    /// Has the runtime connect the container beside the earlier version of its app, also if it is started again, until ``endTrial(_:)``.
    func requestTrial(_ container: String) throws { try request(.trial, container, "") }

    /// Adds a running container to its app's `FreezerList`. Those of Poise 0.4 are there only with a label.
    func enlist(_ container: String, of app: String) async throws {
        try request(.freezerList, container, app)
        try request(.enlist, container, "")
        defer { withdraw(.enlist, container) }
        try await docker.signal(container, "CONT")
    }

    func endTrial(_ container: String) { withdraw(.trial, container) }

    /// Gives up the early starts and slowdowns of an earlier process of migrator.
    static func endOldStarts() {
        for name in Folder.names(folder) {
            WaitingCalls.abandon(pipe: "\(folder)/\(name)/restore")
            unlink("\(folder)/\(name)/\(RequestFile.slowdown.rawValue)")
        }
    }

    /// Starts a container from the checkpoint in the folder `files`.
    ///
    /// - Parameter closingConnections: whether the app finds its TCP connections closed. They can go on only if the app has not
    ///   run since the checkpoint.
    /// - Returns: why that failed. The checkpoint is still complete.
    func restore(
        _ container: String, _ files: String, closingConnections: Bool = false
    ) async throws -> CheckpointFailure? {
        // It takes the place of an early start's pipe.
        try request(.restore, container, files + (closingConnections ? "\nclose-connections\n" : "\n"))
        do {
            if !(try await finishEarlyStart(container)) { try await docker.start(container) }
            // It is still there if an earlier process of migrator has started the container.
            withdraw(.restore, container)
            return nil
        } catch let problem as Problem {
            try await waitUntilIdle(container)
            withdraw(.restore, container)
            return CheckpointFailure(
                errors: errors(container, in: .restoreLog), message: problem.runtimeReason, isRestore: true)
        }
    }

    /// - Returns: whether the container was started early and runs now.
    private func finishEarlyStart(_ container: String) async throws -> Bool {
        guard let answer = starts.end(container) else { return false }
        do {
            try await answer.value
            return true
        } catch {
            // If nobody has read the request, the start had failed before, for example because Docker was restarted.
            guard access(path(.restore, container), F_OK) == 0 else { throw error }
            return false
        }
    }

    func request(_ request: RequestFile, _ container: String, _ files: String) throws {
        try Folder.make(folder(of: container))
        try DurableFile(path: path(request, container)).write(Array(files.utf8))
    }

    /// Removes a request.
    func withdraw(_ request: RequestFile, _ container: String) { unlink(path(request, container)) }

    /// Waits until a checkpoint or restore has ended that is under way, also one that an earlier process of migrator has requested.
    func waitUntilIdle(_ container: String) async throws {
        let lock = open(path(.lock, container), O_RDONLY | O_CLOEXEC)
        guard lock >= 0 else { return }
        defer { close(lock) }
        while flock(lock, LOCK_SH | LOCK_NB) != 0 { try await Task.sleep(for: .milliseconds(20)) }
    }

    /// When the steps of the container's last checkpoint or restore have ended.
    func marks(of container: String) -> [PauseMark] {
        PauseMark.all(
            in: String(decoding: (try? DurableFile(path: path(.steps, container)).read()) ?? [], as: UTF8.self))
    }

    /// CRIU's errors, oldest first.
    private func errors(_ container: String, in log: RequestFile) -> [String] {
        guard let text = try? DurableFile(path: path(log, container)).read() else { return [] }
        return String(decoding: text, as: UTF8.self).split(separator: "\n").filter { $0.contains("Error") }
            .map(String.init)
    }

    /// Removes everything of the container, also its checkpoints in memory.
    func forget(_ container: String) throws { try Folder.remove(folder(of: container)) }
}

extension Problem {
    /// Why a container has not started. What Docker's programs say to each other before and after it helps nobody.
    var runtimeReason: String {
        let reason = detail.split(separator: "OCI runtime create failed: ").last ?? ""
        let end = ": unknown"
        return String(reason.hasSuffix(end) ? reason.dropLast(end.count) : reason)
    }
}

extension DockerContainer {
    /// Why the container can't be checkpointed or restored; nil if it can.
    var runtimeRefusal: String? {
        let runtime = HostConfig.Runtime
        return runtime == ContainerRuntime.name
            ? nil : "its container has the runtime \(runtime), not \(ContainerRuntime.name)"
    }
}

import Contracts
import MigratorCore
import Runtime
import Transport

/// What a user does in a container of this device.
struct Session: Sendable {
    let containers: ContainerOperations
    let placements: PlacementReader
    let planner: PlannerClient
    let engagements: Engagements
    /// What a command prints may confirm a write, so it waits as the app's packets do.
    let awaitStandby: @Sendable () async throws -> Void
    let asked: ContainerSession
    let input: SessionInput
    let output: FrameWriter

    var docker: DockerClient { containers.docker }

    /// - Returns: the exit status.
    func run() async throws -> Int {
        // First: a move that begins later finds the session, and the session finds one that has begun.
        engagements.beginSession(in: asked.app)
        defer { engagements.endSession(in: asked.app) }
        if asked.action == .run || asked.action == .runService { return try await runOnce() }
        let container = try await container()
        if asked.action == .exec { return try await execute(in: container) }
        if asked.action == .attach { return try await attach(to: container) }
        if let signal = asked.signal, asked.action == .signal { return try await send(signal, to: container) }
        let path = "/containers/\(container.id)/archive?path=\(ClientRequest.escaped(asked.path ?? ""))"
        var request = ClientRequest("GET", .unix(docker.socket), try await docker.api.path(path), timeout: nil)
        switch asked.action {
        case .stat:
            let response = try await docker.call("HEAD", path, accepting: [404])
            let status = response.headers["x-docker-container-path-stat"].flatMap(Base64Bytes.decode)
            try await output.write([OutputFrame(.output, status ?? [])])
        case .write:
            request.method = "PUT"
            request.path += "&noOverwriteDirNonDir=true" + (asked.takesOwner == true ? "&copyUIDGID=true" : "")
            let archive = try input.prefix { $0.kind != .inputEnd }.map { $0.kind == .input ? $0.content : [] }
            try await docker.client.upload(request, from: archive).successful()
            // A move that has begun meanwhile may have left the files behind.
            guard (try? await self.container().id) == container.id else {
                throw Problem(409, "moved", "\(asked.app) was moved or replaced during the copy: copy again")
            }
        default:
            for try await chunk in try await docker.client.stream(request).successful().body {
                try await output.write(bytes: OutputFrame(.output, chunk).bytes)
            }
        }
        return 0
    }

    /// The app's container, if the app is here and stays.
    private func container() async throws -> AppContainer {
        let placement = try await placements.current()
        let isMoving = placement.apps.contains { $0.specification.name == asked.app && $0.move != nil }
        guard let node = placement.node(of: asked.app) else {
            let advice = "for its data, use `poise run \(asked.app) COMMAND`"
            throw Problem(409, "no-container", "\(asked.app) has no container until its next start: \(advice)")
        }
        guard node == placement.here, !isMoving else {
            throw Problem(409, "moved", "\(asked.app) is being moved: try again when it has arrived")
        }
        let found = try await containers.list(of: asked.app)
        guard let container = found.first(where: { !$0.isSetAside && !$0.isOnTrial && $0.state != .created }) else {
            throw Problem(
                409, "no-container", "\(asked.app) has no container now: `poise explain \(asked.app)` says why")
        }
        return container
    }

    private func execute(in container: AppContainer) async throws -> Int {
        struct Options: Encodable, Sendable {
            var AttachStdin, AttachStdout, AttachStderr, Tty: Bool
            var ConsoleSize: [UInt16]?
            var Cmd, Env: [String]?
            var User, WorkingDir: String?
        }
        struct Execution: Decodable { var ExitCode: Int? }
        let isAttached = asked.isDetached != true
        let options = Options(
            AttachStdin: isAttached, AttachStdout: isAttached, AttachStderr: isAttached, Tty: asked.terminal != nil,
            ConsoleSize: asked.terminal, Cmd: asked.command, Env: asked.environment, User: asked.user,
            WorkingDir: asked.workingDirectory)
        let made = try await betweenPauses {
            try await docker.call("POST", "/containers/\(container.id)/exec", body: options)
        }
        let path = "/exec/\(try made.decode(DockerCreated.self).Id)"
        guard isAttached else {
            _ = try await betweenPauses { try await docker.call("POST", path + "/start", body: ["Detach": true]) }
            engagements.watch(execution: path, in: asked.app)
            return 0
        }
        let body = "{\"Tty\":\(options.Tty)}"
        try await connect(try await betweenPauses { try await UnixStream(docker, path + "/start", body: body) }, path)
        while let execution = try await docker.find(path + "/json", as: Execution.self) {
            if let status = execution.ExitCode {
                guard status == 137, (try? await self.container().id) != container.id else { return status }
                break
            }
            try await Task.sleep(for: .milliseconds(50))
        }
        throw Problem(409, "moved", "\(asked.app) was moved or replaced, which has ended the command: run it again")
    }

    /// Repeats a request that Docker refuses for a paused container. An app is paused for a moment for each snapshot.
    private func betweenPauses<T>(_ request: () async throws -> T) async throws -> T {
        for _ in 0..<100 {
            do { return try await request() } catch let problem as Problem where problem.status == 409 {
                guard [.running, .paused].contains(try await container().state) else { break }
                try await Task.sleep(for: .milliseconds(100))
            }
        }
        throw Problem(409, "not-running", "\(asked.app) doesn't run now: `poise ps` says why")
    }

    /// Not through Docker, which would resume an app that is paused for a snapshot. That gets the signal afterwards.
    private func send(_ signal: Int, to container: AppContainer) async throws -> Int {
        guard container.isAlive, let process = ContainerProcess(of: container.id),
            try await docker.send(signal, to: process, of: container.id, by: "signal")
        else { throw Problem(409, "not-running", "\(asked.app) doesn't run now: `poise ps` says why") }
        guard try await !isMoving else {
            throw Problem(409, "moved", "\(asked.app) has begun to move, and may miss the signal: send it again")
        }
        return 0
    }

    private var isMoving: Bool {
        get async throws {
            try await placements.current().apps.contains { $0.specification.name == asked.app && $0.move != nil }
        }
    }

    /// - Returns: the container's exit status, or 0 if it still runs.
    private func attach(to container: AppContainer) async throws -> Int {
        guard container.isAlive else {
            throw Problem(409, "not-running", "\(asked.app) doesn't run now: `poise ps` says why")
        }
        let path = "/containers/\(container.id)"
        let keys = asked.detachKeys.map { "&detachKeys=\(ClientRequest.escaped($0))" } ?? ""
        let streams = "stream=1&stdout=1&stderr=1&stdin=\(asked.hasNoInput == true ? 0 : 1)"
        try await connect(try await UnixStream(docker, "\(path)/attach?\(streams)\(keys)"), path)
        guard try await !isMoving, let state = try await docker.container(container.id)?.State else {
            throw Problem(409, "moved", "\(asked.app) was moved or replaced: attach again")
        }
        return state.Running ? 0 : state.ExitCode
    }

    /// Passes input and output on, until the output ends.
    ///
    /// - Parameter path: of the container or execution, in Docker's API.
    func connect(_ stream: UnixStream, _ path: String) async throws {
        try await withThrowingTaskGroup(of: Void.self) { group in
            group.addTask {
                for try await frame in input {
                    if frame.kind == .input { await stream.write(frame.content) }
                    if frame.kind == .inputEnd, asked.hasNoInput != true { stream.endInput() }
                    guard frame.kind == .size else { continue }
                    let size = frame.text.split(separator: " ").compactMap { UInt16($0) }
                    if size.count == 2 {
                        _ = try? await docker.call("POST", path + "/resize?h=\(size[0])&w=\(size[1])")
                    }
                }
            }
            group.addTask {
                var frames = OutputFrames()
                while case let chunk = await stream.read(), !chunk.isEmpty {
                    try await awaitStandby()
                    try await output.write(
                        asked.terminal == nil ? try frames.append(chunk) : [OutputFrame(.output, chunk)])
                }
            }
            defer { group.cancelAll() }
            try await group.next()
        }
        try Task.checkCancellation()
    }
}

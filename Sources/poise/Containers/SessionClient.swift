import Contracts
import Dispatch
import Glibc
import Identity
import PlannerAPI
import PlannerDocuments
import Runtime
import Transport

/// Reaches a container on any device, through the migrator of this one.
struct SessionClient {
    let node: String
    private let migrator: LocalClient
    private let id: NodeID
    /// Nil on the container's own device, which needs no signature.
    private let signer: OperatorClient?

    /// - Parameter alwaysSigns: for a session that its own device takes only from the operator, too.
    init(on node: String, _ options: OperatorOptions, _ common: CommonOptions, alwaysSigns: Bool = false) async throws {
        let planner = try SiteClient(common)
        self.node = node
        migrator = try LocalClient("migrator", common)
        id = try await planner.head().member(named: node).id
        let isHere = try await planner.placement().here == id
        guard try isHere || access(options.file(common).path, F_OK) == 0 else {
            throw InputError(
                "the app is on \(node), and this device doesn't have the operator's key",
                "run the command on \(node), or on a device with the key")
        }
        signer = isHere && !alwaysSigns ? nil : try OperatorClient(options, common)
    }

    /// - Parameters:
    ///   - input: a file descriptor; nil for no input.
    ///   - output: gets each frame of the output.
    /// - Returns: the exit status.
    @discardableResult
    func run(
        _ session: ContainerSession, input: Int32? = nil, progress: TransferProgress? = nil,
        output: (OutputFrame) throws -> Void
    ) async throws -> Int32 {
        let body = try JSON.encode(session)
        var (sending, status) = (Task<Void, any Error>?.none, Int32?.none)
        defer { sending?.cancel() }
        do {
            let digest = "\(Digest(of: body, domain: ContainerSession.digestDomain))"
            let headers = try await signer?.sign(
                ContainerSession.signedAction, app: session.app, arguments: [digest], for: id)
            try await migrator.frames("POST", "/sessions?node=\(node)", headers: headers ?? [], body: body) { frames in
                for frame in frames {
                    switch frame.kind {
                    case .session:
                        let path = "/sessions/\(ClientRequest.escaped(frame.text))?node=\(node)"
                        let request = ClientRequest("PUT", .unix(migrator.socket), path, timeout: nil)
                        let source = InputFrames(file: input, size: session.terminal, progress: progress)
                        sending = Task { [migrator] in _ = try await migrator.client.upload(request, from: source) }
                    case .exit: status = Int32(frame.text)
                    case .output, .errorOutput: try output(frame)
                    default: break
                    }
                }
            }
        } catch let problem as Problem { throw problem.concerning(node) }
        guard let status else { throw InputError("the connection to \(node) has ended too early", "try again") }
        return status
    }

    /// Connects standard input and output to a command, and returns its exit status.
    func attach(_ session: ContainerSession) async throws -> Int32 {
        var before = termios()
        let isRaw = session.terminal != nil && session.hasNoInput != true && tcgetattr(STDIN_FILENO, &before) == 0
        if isRaw {
            var raw = before
            cfmakeraw(&raw)
            tcsetattr(STDIN_FILENO, TCSANOW, &raw)
        }
        defer { if isRaw { tcsetattr(STDIN_FILENO, TCSANOW, &before) } }
        let hasInput = session.isDetached != true && session.hasNoInput != true
        return try await run(session, input: hasInput ? STDIN_FILENO : nil) {
            Console.write($0.content, to: $0.kind == .output ? STDOUT_FILENO : STDERR_FILENO)
        }
    }

    /// Rows and columns of the user's terminal; nil without one.
    static var terminalSize: [UInt16]? {
        var size = winsize()
        guard isatty(STDIN_FILENO) == 1, ioctl(STDOUT_FILENO, UInt(TIOCGWINSZ), &size) == 0 else { return nil }
        return [size.ws_row, size.ws_col]
    }
}

/// The input of a session as frames: a file's bytes, changes of the terminal's size, and heartbeats. It never ends.
private struct InputFrames: AsyncSequence, AsyncIteratorProtocol, Sendable {
    private static let queue = DispatchQueue(label: "poise.input")

    var file: Int32?
    var size: [UInt16]?
    let progress: TransferProgress?
    var isAtEnd = false

    func makeAsyncIterator() -> Self { self }

    mutating func next() async throws -> [UInt8]? {
        for _ in 0..<50 {
            try Task.checkCancellation()
            if size != nil, let now = SessionClient.terminalSize, now != size {
                size = now
                return OutputFrame(.size, text: "\(now[0]) \(now[1])").bytes
            }
            guard !isAtEnd else {
                try await Task.sleep(for: .milliseconds(200))
                continue
            }
            let bytes: [UInt8]? = await withCheckedContinuation { [file] continuation in
                Self.queue.async { continuation.resume(returning: file == nil ? [] : Self.read(file ?? -1)) }
            }
            guard let bytes else { continue }
            progress?.add(bytes.count)
            isAtEnd = bytes.isEmpty
            return OutputFrame(isAtEnd ? .inputEnd : .input, bytes).bytes
        }
        return OutputFrame(.heartbeat).bytes
    }

    /// - Returns: nil if nothing has come for a moment; no bytes at the end.
    private static func read(_ file: Int32) -> [UInt8]? {
        var wanted = pollfd(fd: file, events: Int16(POLLIN), revents: 0)
        guard poll(&wanted, 1, 200) > 0 else { return nil }
        return [UInt8](unsafeUninitializedCapacity: 1 << 16) { buffer, count in
            count = Swift.max(0, Glibc.read(file, buffer.baseAddress, 1 << 16))
        }
    }
}

extension SiteClient {
    /// Waits while the app moves, which the site may have begun by itself. The chain ends each move.
    func arrivedApp(named word: String) async throws -> AppStatus {
        var isTold = false
        while true {
            // Swift 6.3.1 crashes while it optimises two calls of this in one function.
            let found: AppStatus = try await app(named: word)
            guard found.phase == .moving else { return found }
            if !isTold { Console.show("waiting until \(found.name) has arrived on its next device") }
            isTold = true
            try await Task.sleep(for: .milliseconds(500))
        }
    }
}

extension LocalClient {
    /// Reads a response of migrator that consists of frames.
    ///
    /// - Throws: `Problem`, also for a frame that tells of a failure.
    func frames(
        _ method: String, _ path: String, headers: [(name: String, value: String)] = [], body: [UInt8] = [],
        each: ([OutputFrame]) throws -> Void
    ) async throws {
        let request = ClientRequest(method, .unix(socket), path, headers: headers, body: body, timeout: nil)
        var frames = OutputFrames()
        do {
            for try await chunk in try await client.stream(request).successful().body {
                let found = try frames.append(chunk)
                try each(found)
                if let last = found.first(where: { $0.kind == .failure }) {
                    throw Problem(502, "failed", Table.printable(last.text))
                }
            }
        } catch HTTPClientError.broken {
            throw InputError(
                "the connection has broken off", "see with `poise nodes` whether all devices are there, and try again"
            )
        } catch let error as HTTPClientError {
            throw InputError("migrator doesn't answer (\(error))", "`poise doctor` says what to do")
        }
    }
}

extension Problem {
    /// In words for the user, if it is about the way to another device.
    func concerning(_ node: String) -> any Error {
        switch code {
        case "unreachable", "no-address": InputError("\(node) doesn't answer", "switch it on, or see `poise nodes`")
        case "not-found", "invalid-json": InputError("\(node) has an older Poise, which can't do this", "update it")
        default: self
        }
    }
}

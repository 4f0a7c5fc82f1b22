import Contracts
import Identity
import MigratorCore
import Runtime
import Synchronization
import Transport

/// Connects a command to an app's container, on this device or another.
///
/// A session has two requests, so that each direction waits for its own reader: the response of the first is the output, and the body of the
/// second is the input. Only the operator may begin a session from another device. Its random ID is the right to send its input.
final class SessionRoutes: Sendable {
    private static let limit = 24

    private let containers: ContainerOperations
    private let placements: PlacementReader
    private let planner: PlannerClient
    private let operatorGate: OperatorGate
    private let replicators: GroupReplicators
    private let engagements: Engagements
    private let inputs = Mutex<[String: SessionInput]>([:])

    init(
        containers: ContainerOperations, placements: PlacementReader, planner: PlannerClient,
        operatorGate: OperatorGate, replicators: GroupReplicators, engagements: Engagements
    ) {
        self.engagements = engagements
        self.replicators = replicators
        self.containers = containers
        self.placements = placements
        self.planner = planner
        self.operatorGate = operatorGate
    }

    func add(to router: ServiceRouter, _ remoteRouter: ServiceRouter) {
        let client = containers.docker.client
        router.post("sessions") { [self] request, _ in
            let body = try await request.bytes(limit: 1 << 20)
            guard let other = try await placements.otherMigrator(request) else {
                let asked = try Self.session(in: body)
                if asked.action == .runService { try await checkSignature(of: request, body) }
                return try begin(asked)
            }
            let headers = OperatorRequest.headerNames.compactMap { name in
                request.headers[name].map { (name: name, value: $0) }
            }
            let forwarded = ClientRequest(
                "POST", other, "/sessions", headers: headers, body: body, timeout: nil, stall: FrameWriter.stall)
            let chunks = try await client.stream(forwarded).successful().body
            return .stream(type: OutputFrame.mediaType) { writer in
                for try await chunk in chunks { try await writer.write(chunk) }
            }
        }
        remoteRouter.post("sessions") { [self] request, _ in
            let body = try await request.bytes(limit: 1 << 20)
            try await checkSignature(of: request, body)
            return try begin(try Self.session(in: body))
        }
        router.put("sessions/:id") { [self] request, context in
            let id = try context.parameter("id")
            guard let other = try await placements.otherMigrator(request) else { return try await receive(request, id) }
            let forwarded = ClientRequest("PUT", other, "/sessions/\(ClientRequest.escaped(id))", timeout: nil)
            try await client.upload(forwarded, from: request.body).successful()
            return Response.empty()
        }
        remoteRouter.put("sessions/:id") { [self] request, context in
            try await receive(request, try context.parameter("id"))
        }
    }

    private func checkSignature(of request: Request, _ body: [UInt8]) async throws {
        let signed = try await operatorGate.check(request, action: ContainerSession.signedAction)
        guard signed.arguments == ["\(Digest(of: body, domain: ContainerSession.digestDomain))"] else {
            throw Problem(403, "not-the-operator", "the operator has signed another request")
        }
    }

    private static func session(in body: [UInt8]) throws -> ContainerSession {
        guard let asked = try? JSON.decode(ContainerSession.self, from: body),
            AppSpecification.isValid(name: asked.app), asked.terminal?.count ?? 2 == 2,
            asked.action != .signal || ContainerSession.signals.contains(asked.signal ?? 0),
            asked.specification?.name == (asked.action == .runService ? asked.app : nil)
        else { throw Problem(400, "invalid-json", "the body is no session of an app") }
        return asked
    }

    private func begin(_ asked: ContainerSession) throws -> Response {
        guard inputs.withLock({ $0.count }) < Self.limit else {
            throw Problem(503, "busy", "\(Self.limit) commands already run in the apps of this device: end one")
        }
        return .frames { [self] writer in
            let (id, input) = (Hex.encode(Entropy.bytes(16)), SessionInput())
            inputs.withLock { $0[id] = input }
            let deadline = Task {
                try await Task.sleep(for: .seconds(60))
                input.stopWaiting()
            }
            defer {
                deadline.cancel()
                inputs.withLock { $0[id] = nil }
                input.close()
            }
            try await writer.write([OutputFrame(.session, text: id)])
            // After a start of migrator, the app has no replicator before the first placement.
            let groups = SynchronousGroup.all(in: try await placements.current())
            let wasReplicated = groups.contains { $0.apps.contains(asked.app) }
            let awaitStandby: @Sendable () async throws -> Void = { [replicators] in
                try await replicators.awaitStandby(of: asked.app, wasReplicated: wasReplicated)
            }
            let status = try await Session(
                containers: containers, placements: placements, planner: planner, engagements: engagements,
                awaitStandby: awaitStandby, asked: asked, input: input, output: writer
            ).run()
            if ![.stat, .read].contains(asked.action) { try await awaitStandby() }
            try await writer.write([OutputFrame(.exit, text: "\(status)")])
        }
    }

    private func receive(_ request: Request, _ id: String) async throws -> Response {
        guard let input = inputs.withLock({ $0[id] }), await input.serve(request.body) else {
            throw Problem(404, "unknown-session", "this session has ended, or has its input already")
        }
        return Response.empty()
    }
}

/// The frames in the body of a session's second request.
final class SessionInput: AsyncSequence, Sendable {
    private let bodies = AsyncStream.makeStream(of: RequestBody.self)
    private let end = AsyncStream.makeStream(of: Void.self)

    /// Returns when the session has ended, and false at once if it has another input.
    func serve(_ body: RequestBody) async -> Bool {
        guard case .enqueued = bodies.continuation.yield(body) else { return false }
        stopWaiting()
        for await _ in end.stream {}
        return true
    }

    /// No input is accepted from now on.
    func stopWaiting() { bodies.continuation.finish() }

    func close() {
        stopWaiting()
        end.continuation.finish()
    }

    func makeAsyncIterator() -> Iterator { Iterator(bodies: bodies.stream.makeAsyncIterator()) }

    /// It never ends, but throws: a body that ends is from a command whose device is gone.
    struct Iterator: AsyncIteratorProtocol {
        var bodies: AsyncStream<RequestBody>.Iterator
        var body: RequestBody.Iterator?
        var frames = OutputFrames()
        var ready: ArraySlice<OutputFrame> = []

        mutating func next() async throws -> OutputFrame? {
            if body == nil { body = await bodies.next()?.makeAsyncIterator() }
            while ready.isEmpty {
                guard let chunk = try? await body?.next() else {
                    throw Problem(400, "broken-body", "the input has broken off")
                }
                ready = try frames.append(chunk)[...]
            }
            return ready.popFirst()
        }
    }
}

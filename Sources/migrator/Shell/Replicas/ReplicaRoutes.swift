import Contracts
import MigratorCore
import MigratorStorage
import Runtime
import Transport

/// Whole changes of files that travel in one request.
struct ChangeBatch: Sendable {
    /// How the other device writes a batch.
    enum Pace: String, Sendable {
        /// No faster than its disk takes it.
        case paced
        /// An app is paused, so the disk isn't waited for.
        case urgent
        /// The answer comes when this batch and all earlier ones are on the disk.
        case durable
    }

    /// The bytes after which a batch ends, and the most that one can have.
    static let size = 2 << 20
    static let limit = 8 << 20

    var bytes: [UInt8]
    var isCompressed = false
}

/// The replica of one folder on another device.
protocol ReplicaPeer: Sendable {
    /// Drops the changes that are not committed, and describes what the replica has.
    ///
    /// - Returns: its new state.
    func list(into basis: TreeBasis, progress: () -> Void) async throws -> Digest
    /// - Returns: the new state.
    func send(_ batch: ChangeBatch, after state: Digest, _ pace: ChangeBatch.Pace) async throws -> Digest
    func flush(at state: Digest) async throws
}

/// The client of ``ReplicaRoutes``.
struct RemoteReplica: ReplicaPeer {
    /// Milliseconds for which a batch is tried again, and for which a busy disk is waited for.
    private static let batchTime: Int64 = 90_000
    private static let diskTime: Int64 = 600_000

    let client: HTTPClient
    let target: Endpoint
    /// For a move the incarnation at the target, and for a standby the one that runs.
    let id: AppIncarnation
    let part: String
    let isMove: Bool

    private func path(_ route: String) -> String {
        "/replicas/\(id.app)/\(id.incarnation)\(route)?name=\(ClientRequest.escaped(part))&move=\(isMove)"
    }

    func open() async throws -> ReplicaStatus {
        try await client.send(ClientRequest("POST", target, path(""), timeout: .seconds(120))).successful().decode()
    }

    func list(into basis: TreeBasis, progress: () -> Void) async throws -> Digest {
        let request = ClientRequest(
            "POST", target, path("/listing"), body: basis.key + basis.resting.marks, timeout: nil,
            stall: .milliseconds(Self.diskTime))
        for try await chunk in try await client.stream(request).successful().body {
            try await runBlocking { try basis.receive(chunk) }
            progress()
        }
        try basis.finish()
        return Digest.zero.following(basis.key)
    }

    func send(_ batch: ChangeBatch, after state: Digest, _ pace: ChangeBatch.Pace) async throws -> Digest {
        let next = batch.bytes.isEmpty ? state : state.following(batch.bytes)
        let query = "&after=\(state)&state=\(next)&pace=\(pace.rawValue)&zstd=\(batch.isCompressed)"
        let request = ClientRequest("PUT", target, path("/changes") + query, body: batch.bytes, timeout: .seconds(30))
        try await client.send(request, repeatingFor: Self.batchTime)
        return next
    }

    func flush(at state: Digest) async throws { _ = try await send(ChangeBatch(bytes: []), after: state, .durable) }
}

/// The TCP routes by which the files of moves, standbys and transfers arrive. Only a committed block allows them.
struct ReplicaRoutes: Sendable {
    let peers: PeerAccess
    let target: HandoffTarget

    private var store: ReplicaStore { target.replicas }

    private struct Checked {
        var id: AppIncarnation
        var app: AppSpecification
        var part: String
        var isMove: Bool

        var stream: ReplicaStore.StreamID { .init(app: id.app, part: part, move: isMove ? id.incarnation : nil) }
    }

    func add(to router: ServiceRouter) {
        router.post("replicas/:app/:incarnation") { request, context in
            let asked = try await check(request, context)
            let status =
                asked.isMove
                ? try await target.openReplica(asked.stream, of: asked.app, asked.id)
                : try await store.open(asked.stream, of: asked.app, at: nil)
            return try Response.json(status)
        }
        router.post("replicas/:app/:incarnation/listing") { request, context in
            let asked = try await check(request, context)
            let marksLimit = RestingFiles.limit * MemoryLayout<RestingFiles.Mark>.size
            let body = try await request.bytes(limit: BlockHasher.keySize + marksLimit)
            let key = Array(body.prefix(BlockHasher.keySize))
            guard key.count == BlockHasher.keySize else {
                throw Problem(400, "invalid-key", "the body must be a key of \(BlockHasher.keySize) random bytes")
            }
            let listing = try await store.list(
                asked.stream, key: key, resting: RestingFiles.marks(in: body[key.count...]))
            return .stream(type: "application/octet-stream") { writer in
                while let bytes = try await runBlocking({ try listing.next() }) { try await writer.write(bytes) }
            }
        }
        router.put("replicas/:app/:incarnation/changes") { request, context in
            let began = MonotonicClock.nowMilliseconds()
            let asked = try await check(request, context)
            let bytes = try await receive(request, asked)
            if asked.isMove { target.count(bytes, since: began, of: asked.id) }
            return Response.empty()
        }
    }

    /// - Returns: the bytes of the request's body.
    private func receive(_ request: Request, _ asked: Checked) async throws -> Int64 {
        guard let earlier = try request.digest("after"), let state = try request.digest("state"),
            let pace = ChangeBatch.Pace(rawValue: request.text("pace") ?? ChangeBatch.Pace.paced.rawValue)
        else { throw Problem(400, "invalid-query", "after and state are needed, and pace is paced, urgent or durable") }
        let body = try await request.bytes(limit: ChangeBatch.limit)
        guard state == (body.isEmpty ? earlier : earlier.following(body)) else {
            throw Problem(409, "broken-body", "the changes have arrived damaged: send them again")
        }
        try target.checkDisk()
        let changes = try request.flag("zstd") ? try await Zstandard.decompress(body, limit: ChangeBatch.limit) : body
        try await store.receive(changes, in: asked.stream, from: earlier, to: state, pace)
        return Int64(body.count)
    }

    private func check(_ request: Request, _ context: ServiceContext) async throws -> Checked {
        guard let part = request.text("name"), part.utf8.count <= AppSpecification.textLimit + 7,
            part == "layer" || part.hasPrefix("volume:/")
        else { throw Problem(400, "invalid-query", "name must be layer, or volume: and a mount's path") }
        let senders = try await peers.devices(with: context.client)
        if try context.parameter("app") == DataTransfer.replicaApp {
            let order = try await peers.checkTransfer(try context.parameter("incarnation"), from: senders)
            let id = AppIncarnation(app: order.replicaOwner, incarnation: order.id)
            return Checked(id: id, app: order.mounts, part: part, isMove: false)
        }
        let id = try context.appIncarnation()
        let isMove = try request.flag("move")
        let placed =
            isMove
            ? try await peers.checkReceiving(id, from: senders).app : try await peers.checkCopying(id, from: senders)
        return Checked(id: id, app: placed.specification, part: part, isMove: isMove)
    }
}

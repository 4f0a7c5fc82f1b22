import Contracts
import MigratorCore
import MigratorStorage
import Runtime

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

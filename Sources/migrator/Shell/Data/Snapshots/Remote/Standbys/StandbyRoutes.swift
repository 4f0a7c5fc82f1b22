import Contracts
import MigratorCore
import Runtime

/// The TCP routes by which a snapshot for a standby begins, gets its image and memory, and is committed. Its files come
/// by ``ReplicaRoutes``. All are refused unless a committed block has chosen this device as the standby.
struct StandbyRoutes: Sendable {
    let peers: PeerAccess
    let receipts: ReceiptSender
    let standbys: StandbyStore
    private let uploads = UploadReceiver()

    func add(to router: ServiceRouter) {
        router.post("copies/:app/:incarnation") { request, context in
            let id = try context.appIncarnation()
            let offer: StandbyOffer = try await request.json(limit: 1 << 20)
            let placed = try await check(id, context)
            try standbys.replicas.admit(placed, sizes: offer.sizes ?? [])
            return try Response.json(try await standbys.reply(to: offer, id, placed.specification))
        }
        router.put("copies/:app/:incarnation/image") { request, context in
            let id = try context.appIncarnation()
            let image = try await check(id, context).specification.image
            return try await uploads.receive(request) { try await standbys.target.receiveImage(id, image, $0) }
        }
        router.post("copies/:app/:incarnation/images") { _, context in
            let app = try await check(try context.appIncarnation(), context).specification
            try await standbys.containers.images.provideImages(forStandbyOf: app)
            return Response.empty()
        }
        router.put("copies/:app/:incarnation/parts") { request, context in
            let id = try context.appIncarnation()
            let upload = try CheckpointUpload(request)
            try peers.checkAcceptsMemory()
            try await check(id, context)
            return try await uploads.receive(request) { try await standbys.receiveCheckpoint(id, upload, $0) }
        }
        router.post("copies/:app/:incarnation/complete") { request, context in
            let id = try context.appIncarnation()
            let parts: [PartDigest] = try await request.json(limit: 1 << 20)
            let takenAt = try request.integer("takenAt", in: 0...Int.max).map(Int64.init)
            let rest = try await check(id, context).rest
            guard try request.integer("rest", in: 0...Int.max).map(UInt64.init) == rest?.session else {
                throw Problem(409, "not-committed", "\(id.app) has started or stopped since this snapshot began")
            }
            try await standbys.complete(id, parts, rest: rest)
            receipts.reportCopy(id, takenAt: takenAt, rest: rest)
            return Response.empty()
        }
    }

    /// Checks that this device is a standby of the app, and that the request's sender runs the app.
    @discardableResult
    private func check(_ id: AppIncarnation, _ context: ServiceContext) async throws -> PlacedApp {
        try await peers.checkCopying(id, from: try await peers.devices(with: context.client))
    }
}

/// The body of `POST /copies/{app}/{incarnation}`.
struct StandbyOffer: Codable, Sendable {
    struct Size: Codable, Sendable {
        var data: DataName
        var bytes: Int64
    }

    var from: NodeID
    var image: ImageIdentity
    /// See ``UserNamespace``; nil if Docker gives apps none.
    var userNamespace: UserNamespace?
    /// Without this, a standby with Poise 0.4 would close its replicas at each offer.
    var usesReplicas = true
    /// Of the first snapshot for a default standby.
    var sizes: [Size]?
}

/// The response of `POST /copies/{app}/{incarnation}`.
struct StandbyReply: Codable, Sendable {
    /// See ``OfferReply``.
    var knownLayers: Int?
    /// The last upload of each part that is here.
    var parts: [String: Digest]
}

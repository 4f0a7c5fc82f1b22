import Contracts
import MigratorCore
import Runtime
import Transport

/// The TCP routes for other devices' migrators. A handoff that no committed block has ordered is refused.
struct HandoffRoutes: Sendable {
    let peers: PeerAccess
    let requests: HandoffRequests
    let images: SiteImages
    let target: HandoffTarget
    private let uploads = UploadReceiver()

    func add(to router: ServiceRouter) {
        router.post("handoffs") { request, context in
            let offer: HandoffOffer = try await request.json(limit: 1 << 20)
            try await checkSender(offer.from, context)
            try await peers.versions.check(offer.from)
            try await requests.offer(offer)
            // Checked first, so that no image is sent in vain.
            let app = try await peers.checkReceiving(offer.id, from: [offer.from]).app.specification
            if let reason = target.containers.refusal(app) { throw Problem(409, "refused", reason) }
            return try Response.json(try await target.reply(to: offer, app))
        }
        router.put("handoffs/:app/:incarnation/image") { request, context in
            let id = try context.appIncarnation()
            let image = try await peers.checkReceiving(id, from: try await sender(context)).app.specification
                .image
            return try await uploads.receive(request) { try await target.receiveImage(id, image, $0) }
        }
        router.post("handoffs/:app/:incarnation/container") { request, context in
            let id = try context.appIncarnation()
            let container: ContainerRequest = try await request.json(limit: 1 << 20)
            try await checkSender(container.from, context)
            try await requests.createContainer(id, container)
            return Response.empty()
        }
        router.put("handoffs/:app/:incarnation/parts") { request, context in
            let id = try context.appIncarnation()
            let upload = try CheckpointUpload(request)
            try peers.checkAcceptsMemory()
            try await peers.checkReceiving(id, from: try await sender(context))
            return try await uploads.receive(request) { try await target.receiveCheckpoint(id, upload, $0) }
        }
        router.post("handoffs/:app/:incarnation/start") { request, context in
            let id = try context.appIncarnation()
            try await peers.checkReceiving(id, from: try await sender(context))
            try await target.startEarly(id)
            return Response.empty()
        }
        router.put("handoffs/:app/:incarnation/clients") { request, context in
            try await peers.checkReceiving(try context.appIncarnation(), from: try await sender(context))
            try await ClientRoutes.add(try await request.json(limit: 8 << 20))
            return Response.empty()
        }
        router.post("handoffs/:app/:incarnation/restore") { request, context in
            let id = try context.appIncarnation()
            let restore: RestoreRequest = try await request.json(limit: 1 << 20)
            try await checkSender(restore.from, context)
            target.pauses.begin(id)
            try await requests.restore(id, restore)
            return restore.wantsSteps
                ? try Response.json(RestoreReply(steps: target.pauses.steps(of: id))) : Response.empty()
        }
        router.get("images/digests") { request, _ in
            guard let digests = try await target.containers.images.digests(of: request.text("name") ?? "") else {
                throw Problem(404, "unknown-image", "this device has no image of that name")
            }
            return try Response.json(digests)
        }
        router.get("images/archives") { _, _ in try Response.json(target.containers.images.archives.report) }
        router.get("images") { request, _ in
            let chunks = try await images.save(
                image: request.text("name") ?? "", digest: try request.digest("digest"))
            return .stream(type: "application/zstd") { writer in
                for try await chunk in chunks { try await writer.write(chunk) }
            }
        }
    }
}

extension HandoffRoutes {
    /// The device that sends the request. See ``PeerAccess/devices(with:)``.
    private func sender(_ context: ServiceContext) async throws -> Set<NodeID> {
        try await peers.devices(with: context.client)
    }

    private func checkSender(_ named: NodeID, _ context: ServiceContext) async throws {
        guard try await sender(context).contains(named) else {
            throw Problem(403, "another-sender", "the request names another device as its sender")
        }
    }
}

extension ServiceContext {
    /// The path's app and incarnation.
    func appIncarnation() throws -> AppIncarnation {
        let app = try parameter("app")
        let number = try parameter("incarnation")
        guard AppSpecification.isValid(name: app), let incarnation = UInt64(number) else {
            throw Problem(400, "invalid-path", "\(app)/\(number) is not an app's name and incarnation")
        }
        return AppIncarnation(app: app, incarnation: incarnation)
    }
}

import Contracts
import MigratorCore
import Runtime
import Transport

/// The source's half of a handoff: sends an app to another device's migrator and asks it to restore the app.
struct HandoffSource: Sendable {
    let docker: DockerClient
    let client: HTTPClient
    let runtime: ContainerRuntime
    let checkpoints: CheckpointFiles
    let data: DeviceData
    let copies = AdvanceCopies()

    /// Offers the app, sends what the target lacks of its image, and copies its memory and files while it runs.
    func prepare(
        _ handoff: OutgoingHandoff, from here: NodeID, to peer: PlacedNode, remaining: Int64
    ) async -> OperationOutcome {
        do {
            let target = try peer.migrator
            let imageBytes = try await open(handoff, here, target, remaining)
            let copiedBytes = try await copy(handoff, target)
            if !handoff.isCold {
                try await startEarly(handoff, target)
                // If this fails, for example because the app has ended, the checkpoint tells why.
                try? await runtime.waitForDelivery(handoff.containerID)
            }
            return .done(OperationResult(imageBytes: imageBytes, copiedBytes: copiedBytes))
        } catch { return OperationOutcome(error) }
    }

    /// Sends the checkpoint, the writable layer and the volumes, as far as they have changed since they were copied.
    func ship(
        _ handoff: OutgoingHandoff, from here: NodeID, to peer: PlacedNode, remaining: Int64
    ) async -> OperationOutcome {
        do {
            let target = try peer.migrator
            do {
                return .done(OperationResult(parts: try await sendParts(handoff, target)))
            } catch let problem as Problem where problem.code == "unknown-handoff" {
                // The target's migrator crashed before it had recorded the handoff, or the container is gone.
                let imageBytes = try await open(handoff, here, target, remaining)
                return .done(OperationResult(imageBytes: imageBytes, parts: try await sendParts(handoff, target)))
            }
        } catch {
            let outcome = OperationOutcome(error)
            if case .incomplete(let reason) = outcome { return .retryLater(reason) }
            return outcome
        }
    }

    /// - Parameter whenAccepted: is called as soon as the target keeps packets for the app.
    func requestRestore(
        _ handoff: OutgoingHandoff, from here: NodeID, to peer: PlacedNode, remaining: Int64,
        whenAccepted: @Sendable () -> Void
    ) async -> OperationOutcome {
        do {
            let request = ClientRequest(
                "POST", try peer.migrator, path(handoff) + "/restore", timeout: .seconds(200))
            var restore = RestoreRequest(from: here, parts: handoff.parts, remaining: remaining, waits: false)
            restore.paused = handoff.statistics.checkpointStartedAt.map { MonotonicClock.nowMilliseconds() - $0 }
            try await client.send(request, json: restore).successful()
            whenAccepted()
            restore.waits = true
            try await client.send(request, json: restore).successful()
            return .done()
        } catch { return OperationOutcome(error) }
    }

    /// Has the target start the container, which then waits for the checkpoint. So the app doesn't wait for Docker.
    private func startEarly(_ handoff: OutgoingHandoff, _ target: Endpoint) async throws {
        let request = ClientRequest("POST", target, path(handoff) + "/start", timeout: .seconds(60))
        do { try await client.send(request).successful() } catch let problem as Problem where problem.code != "refused"
        {
            // The container is started later, with the checkpoint.
        }
    }

    func path(_ handoff: OutgoingHandoff) -> String { "/handoffs/\(handoff.app)/\(handoff.order.incarnation)" }

    /// Offers the app, sends what the target lacks of its image, and has the target create the container.
    ///
    /// - Returns: bytes of the image that were sent.
    private func open(
        _ handoff: OutgoingHandoff, _ here: NodeID, _ target: Endpoint, _ remaining: Int64
    ) async throws -> Int64 {
        guard let container = try await docker.container(handoff.containerID),
            let image = try await docker.image(container.Image)
        else { throw Problem(409, "refused", "the app's container or its image is gone at the source") }
        let identity = ImageIdentity(image)
        let offer = HandoffOffer(
            app: handoff.app, incarnation: handoff.order.incarnation, from: here, image: identity, remaining: remaining,
            userNamespace: try await docker.info().userNamespace)
        let reply: OfferReply = try await client.send(
            ClientRequest("POST", target, "/handoffs", timeout: .seconds(30)), json: offer
        ).successful().decode()
        let bytes = try await sendImage(
            image, identity, knownLayers: reply.knownLayers, to: path(handoff) + "/image", target)
        let request = ClientRequest("POST", target, path(handoff) + "/container", timeout: .seconds(60))
        let volumes = data.imageVolumes(of: handoff.app).keys.sorted()
        try await client.send(request, json: ContainerRequest(from: here, image: identity, imageVolumes: volumes))
            .successful()
        return bytes
    }

    /// Sends the layers of an image that the target lacks.
    ///
    /// - Parameter count: see ``OfferReply``.
    /// - Returns: the bytes that were sent.
    @discardableResult
    func sendImage(
        _ image: DockerImage, _ identity: ImageIdentity, knownLayers count: Int?, to path: String, _ target: Endpoint
    ) async throws -> Int64 {
        guard let count else { return 0 }
        let digest = TransferDigest()
        let known = ImageLayers.removable(identity.layers, first: min(max(0, count), identity.layers.count))
        do {
            try await sendImage(image.Id, without: known, digest, path, target)
        } catch let problem as Problem where problem.code == "image-incomplete" && !known.isEmpty {
            // The target has these layers, but not in the form that its Docker needs.
            try await sendImage(image.Id, without: [], digest, path, target)
        }
        return digest.bytes
    }

    private func sendImage(
        _ id: String, without known: Set<String>, _ digest: TransferDigest, _ path: String, _ target: Endpoint
    ) async throws {
        // Docker accepts a compressed archive, too.
        let archive = CompressedChunks(base: ReducedArchive(base: try await docker.save(id), known: known))
        let sender = PieceSender(client: client, target: target, path: path)
        try await sender.send(DigestedChunks(base: archive, digest: digest))
    }
}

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
    let snapshots: SnapshotEngine
    let transfers: TransferProgress
    let placements: PlacementReader
    let versions: PeerVersions
    let engagements: Engagements
    let senders = FolderSenders()
    let copies = Precopies()
    let pauses = PauseClock()

    /// Offers the apps, sends what the target lacks of their images, and copies their memory and files while they run.
    func prepare(
        _ group: [OutgoingHandoff], from here: NodeID, to peer: PlacedNode, remaining: Int64
    ) async throws -> OperationOutcome {
        let target = try peer.migrator
        let undisturbed = group.filter { $0.order.cause == .balance }.map(\.app)
        try await engagements.refuse(undisturbed)
        // Docker fills an empty volume when it creates a container, so that comes before any files.
        var result = try await open(group, here, target, remaining)
        for (app, bytes) in try await copy(group, target) { result.byApp[app]?.copiedBytes = bytes }
        for handoff in group { result.byApp[handoff.app]?.memoryLoss = copies[handoff.id]?.restartReason }
        let live = group.filter { !$0.isCold && $0.networkOwner == nil }
        for handoff in live {
            try await OperationFailure.naming(handoff.app) { try await startEarly(handoff, target) }
        }
        // So the pause doesn't get all that the apps have written while their memory was sent.
        let rest = try await copyFiles(group, group.compactMap { copies[$0.id] })
        result.byApp[group[0].app]?.copiedBytes += rest
        // If this fails, for example because the app has ended, the checkpoint tells why.
        for handoff in live { try? await runtime.waitForDelivery(handoff.containerID) }
        try await engagements.refuse(undisturbed)
        try await runtime.preparePause(of: group.filter { !$0.isCold }.map(\.containerID))
        return .done(result)
    }

    /// Sends the checkpoints, the writable layers and the volumes, as far as they have changed since they were copied.
    func ship(
        _ group: [OutgoingHandoff], from here: NodeID, to peer: PlacedNode, remaining: Int64
    ) async throws -> OperationOutcome {
        let target = try peer.migrator
        var result = OperationResult()
        async let clients: Void = sendClients(of: group, target)
        for isLast in [false, true] {
            do {
                for (app, parts) in try await sendParts(group, target) {
                    result.byApp[app, default: OperationResult()].parts = parts
                }
                break
            } catch let failure as OperationFailure {
                guard case .incomplete(let reason) = failure.outcome else { throw failure }
                guard !isLast else { return .retryLater(reason) }
                // The target's migrator crashed before it had recorded the handoff, or a container is gone.
                result = try await open(group, here, target, remaining)
            }
        }
        try await clients
        return .done(result)
    }

    /// Tells the target through which devices the clients of the apps have come. It would learn that from a client's
    /// next packet, but an app may send first.
    private func sendClients(of group: [OutgoingHandoff], _ target: Endpoint) async throws {
        let placement = try await placements.current()
        let served = placement.apps.filter { placed in
            group.contains { $0.app == placed.specification.name && !$0.isCold }
                && !(placed.specification.ports + (placed.sharedPorts ?? [])).isEmpty
        }
        guard placement.showsClients == true, !served.isEmpty else { return }
        let ways = try await ClientRoutes.ways(to: served.map(\.address))
        guard !ways.isEmpty else { return }
        let request = ClientRequest("PUT", target, path(group[0]) + "/clients", timeout: .seconds(30))
        try await client.send(request, json: Array(ways.prefix(ClientWay.limit))).successful()
    }

    /// - Parameter whenAccepted: is called as soon as the target keeps packets for the apps.
    func requestRestore(
        _ group: [OutgoingHandoff], from here: NodeID, to peer: PlacedNode, remaining: Int64,
        standbys: [String: NodeID],
        whenAccepted: @Sendable () -> Void
    ) async throws -> OperationOutcome {
        let stopped = (group.first { !$0.isCold } ?? group[0]).statistics.checkpointStartedAt
        @discardableResult
        func request(_ handoff: OutgoingHandoff, waits: Bool) async throws -> [PauseStep] {
            var body = RestoreRequest(
                from: here, parts: handoff.parts, remaining: remaining, waits: waits, wantsSteps: waits)
            body.paused = stopped.map { MonotonicClock.nowMilliseconds() - $0 }
            body.standbys = standbys.isEmpty ? nil : standbys
            if group.count > 1 {
                body.others = group.filter { $0.id != handoff.id }.reduce(into: [:]) { $0[$1.app] = $1.parts }
                body.restarts = group.reduce(into: [:]) { $0[$1.app] = $1.restartReason }
            }
            let request = ClientRequest("POST", try peer.migrator, path(handoff) + "/restore", timeout: .seconds(200))
            let answer = try await client.send(request, json: body).successful()
            return waits ? try answer.decode(RestoreReply.self).steps : []
        }
        do {
            pauses.mark("record the parts", of: group[0].id)
            try await request(group[0], waits: false)
            whenAccepted()
            var result = OperationResult()
            result.steps = pauses.steps(of: group[0].id) + PauseStep.bounded(try await request(group[0], waits: true))
            result.byApp = group.reduce(into: [:]) { [result] in $0[$1.app] = result }
            return .done(result)
        } catch let problem as Problem where problem.code == "refused" {
            // Only the answer for the app that is the cause says whether that will last.
            for handoff in group.dropFirst() {
                do { try await request(handoff, waits: false) } catch {
                    let outcome = OperationOutcome(error)
                    if case .unmovable = outcome { throw OperationFailure(app: handoff.app, outcome: outcome) }
                }
            }
            throw problem
        } catch let problem as Problem where problem.code == OperationOutcome.unmovableCode {
            throw OperationFailure(app: group[0].app, outcome: OperationOutcome(problem))
        }
    }

    private func open(
        _ group: [OutgoingHandoff], _ here: NodeID, _ target: Endpoint, _ remaining: Int64
    ) async throws -> OperationResult {
        var result = OperationResult()
        for handoff in group {
            result.byApp[handoff.app] = try await OperationFailure.naming(handoff.app) {
                OperationResult(imageBytes: try await open(handoff, here, target, remaining))
            }
        }
        return result
    }

    /// Has the target start the container, which then waits for the checkpoint. So the app doesn't wait for Docker.
    private func startEarly(_ handoff: OutgoingHandoff, _ target: Endpoint) async throws {
        let request = ClientRequest("POST", target, path(handoff) + "/start", timeout: .seconds(300))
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
        try await docker.checkNoOneOff(beside: container)
        let identity = ImageIdentity(image)
        let offer = HandoffOffer(
            app: handoff.app, incarnation: handoff.order.incarnation, from: here, image: identity, remaining: remaining,
            userNamespace: try await docker.info().userNamespace)
        let reply: OfferReply = try await client.send(
            ClientRequest("POST", target, "/handoffs", timeout: .seconds(30)), json: offer
        ).successful().decode()
        let bytes = try await sendImage(
            image, identity, knownLayers: reply.knownLayers, to: path(handoff) + "/image", target)
        let request = ClientRequest("POST", target, path(handoff) + "/container", timeout: .seconds(300))
        let volumes = data.imageVolumes(of: handoff.app).keys.sorted().filter { path in
            container.Mounts.contains { $0.Destination == path }
        }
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
        let archive = CompressedChunks(base: ReducedArchive(base: try await docker.save(id), known: known))
        let sender = PieceSender(client: client, target: target, path: path)
        try await sender.send(DigestedChunks(base: archive, digest: digest))
    }
}

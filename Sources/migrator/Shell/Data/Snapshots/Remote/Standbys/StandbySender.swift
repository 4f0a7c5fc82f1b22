import Contracts
import Logging
import MigratorCore
import MigratorStorage
import OCICore
import Runtime
import Synchronization
import Transport

/// Sends snapshots of protected apps to their standbys on other devices, for several apps at the same time.
final class StandbySender: Sendable {
    private struct Key: Hashable {
        var id: AppIncarnation
        var device: NodeID
    }

    /// Milliseconds after which a default standby gets a snapshot though no file has changed.
    private static let idleInterval: Int64 = 1_800_000

    private let source: HandoffSource
    private let health: HealthChecks
    private let images: ImageProvider
    private let memories = Mutex<[Key: SentMemory]>([:])
    private let room = CheckpointRoom()
    /// Of the last snapshot for each default standby: its `RestingData.session`, and the monotonic milliseconds.
    private let sent = Mutex<[Key: (rest: UInt64?, at: Int64)]>([:])
    private let log = Logger(label: "copies")

    private var docker: DockerClient { source.docker }

    init(source: HandoffSource, health: HealthChecks, images: ImageProvider) {
        self.source = source
        self.health = health
        self.images = images
    }

    /// Forgets what was copied of other apps, and to other devices.
    func prune(_ placement: Placement) {
        let kept = placement.apps.filter { $0.node == placement.here }.flatMap { app in
            let id = AppIncarnation(app: app.specification.name, incarnation: app.incarnation)
            return app.copyTargets.map { Key(id: id, device: $0) }
        }
        memories.withLock { $0 = $0.filter { kept.contains($0.key) } }
        sent.withLock { $0 = $0.filter { MonotonicClock.nowMilliseconds() - $0.value.at < Self.idleInterval } }
        source.senders.prune(placement)
    }

    /// - Parameter report: is called at the end, whatever the outcome.
    func copy(
        _ placed: PlacedApp, _ containerID: String?, _ placement: Placement, to peer: PlacedNode,
        report: (SnapshotCost) -> Void
    ) async throws -> OperationOutcome {
        let app = placed.specification
        let id = AppIncarnation(app: app.name, incarnation: placed.incarnation)
        let key = Key(id: id, device: peer.id)
        if try await isUpToDate(key, placed) { return .done() }
        try await source.versions.check(peer.id)
        guard let (container, image) = try await origin(of: app, containerID) else {
            return .refused("its container or its image is gone")
        }
        let running = placed.rest == nil ? container : nil
        if app.hasStandbyMemory, let reason = running?.runtimeRefusal { return .refused(reason) }
        if app.isSynchronous, let running { try await enlist(running, of: app.name) }
        let folders = app.protected(try await folders(of: placed, container))
        let isNewGuest = placed.defaultProtection != nil && !placed.copyNodes.contains(peer.id)
        let sender = CheckpointSender(client: source.client, target: try peer.migrator, path: "/copies/\(id)")
        let reply = try await offer(image, from: placement.here, measuring: isNewGuest ? folders : [], sender)
        let update = StandbyUpdate(id, container: containerID ?? "", sender, source, room)
        update.rest = placed.rest
        if app.hasStandbyMemory, running != nil {
            let known = memories.withLock { $0[key] }
            update.memory =
                known.flatMap { $0.digest == reply.parts[CheckpointSender.memory] ? $0 : nil } ?? SentMemory()
        }
        for folder in folders {
            let remote = RemoteReplica(
                client: source.client, target: sender.target, id: id, part: folder.part, isMove: false)
            update.folders.append(try await source.senders.open(folder, to: peer.id, remote))
        }
        if app.isSynchronous, let running {
            update.obstacleToRounds = try await source.data.singleFiles(of: running)?.obstacle()
        }
        if let running { try? await health.runIfOverdue(running.Id) }
        defer { report(update.cost) }
        var request = SnapshotRequest(.standby, data: folders.compactMap(\.data), apps: [app.name], within: app.name)
        request.isOfRest = placed.rest != nil
        do {
            let pause = try await source.snapshots.take(request, to: update) { update.pause = $0 }
            if running != nil { log.info("\(app.name) was paused for \(pause) ms for a snapshot") }
        } catch let problem as Problem where problem.code == "invalid-changes" {
            return .retryLater(problem.detail)
        }
        memories.withLock { [memory = update.memory] in $0[key] = memory }
        sent.withLock { $0[key] = (placed.rest?.session, MonotonicClock.nowMilliseconds()) }
        log.debug("\(update.cost.bytes) bytes of the files of \(app.name) had changed")
        return .done(OperationResult(changedFileBytes: update.cost.bytes))
    }

    /// Whether a default standby that only follows has all files. An idle app then needs neither a pause nor a block.
    private func isUpToDate(_ key: Key, _ placed: PlacedApp) async throws -> Bool {
        guard placed.defaultProtection != nil, !placed.specification.isSynchronous,
            placed.copyNodes.contains(key.device),
            placed.specification.singleFiles.isEmpty, let last = sent.withLock({ $0[key] }),
            last.rest == placed.rest?.session, MonotonicClock.nowMilliseconds() - last.at < Self.idleInterval
        else { return false }
        return try await runBlocking { [source] in source.senders.haveNoChanges(key.id.app, for: key.device) }
    }

    private func enlist(_ container: DockerContainer, of app: String) async throws {
        let list = try DurableFile(path: "\(FreezerList.folder)/\(app)").read() ?? []
        let entries = FreezerList(String(decoding: list, as: UTF8.self)).entries
        if !entries.contains(where: { $0.container == container.Id }) {
            try await source.runtime.enlist(container.Id, of: app)
        }
    }

    /// - Parameter id: nil if the app rests, and has no container here.
    private func origin(of app: AppSpecification, _ id: String?) async throws -> (DockerContainer?, DockerImage)? {
        guard let id else {
            return try await docker.image(try await images.provide(app, peers: images.peers)).map { (nil, $0) }
        }
        guard let container = try await docker.container(id) else { return nil }
        return try await docker.image(container.Image).map { (container, $0) }
    }

    private func folders(of placed: PlacedApp, _ container: DockerContainer?) async throws -> [AppFolder] {
        guard let container else { return try await source.data.parts(ofResting: placed) }
        guard placed.rest == nil else {
            let layer = AppFolder(part: "layer", path: try await docker.writableLayer(of: container))
            return [layer] + (try await source.data.parts(ofResting: placed))
        }
        return try await source.folders(of: container) + unmountedFiles(of: placed.specification, container)
    }

    /// The volume with the single files of a container that an earlier release has made, if the layer is not copied.
    private func unmountedFiles(of app: AppSpecification, _ container: DockerContainer) async throws -> [AppFolder] {
        guard app.protection?.content == .volumes, source.data.mountsSingleFiles(app),
            let links = try await source.data.singleFiles(of: container), !links.isMounted, let volume = links.volume,
            try links.hasChanges()
        else { return [] }
        return [
            AppFolder(
                part: "volume:\(DataPart.singleFiles)", path: volume, data: .singleFiles(of: app.name), links: links)
        ]
    }

    /// Waits before an update until the app's synchronous standby has the new images, so that it stays able to take
    /// over. One that can't get them refuses the rounds of the new version, and so stops being in sync.
    func awaitImagesOnStandby(of placed: PlacedApp) async throws {
        let id = AppIncarnation(app: placed.specification.name, incarnation: placed.incarnation)
        while let standby = try await source.placements.current().synchronousStandby(of: id) {
            do {
                let request = ClientRequest("POST", try standby.migrator, "/copies/\(id)/images", timeout: .seconds(10))
                try await source.client.send(request).successful()
                return
            } catch let problem as Problem where problem.code != "not-committed" {
                return log.warning("\(standby.name) has not got the new image of \(id.app): \(problem)")
            } catch {
                // The download outlasts the request.
                try await Task.sleep(for: .milliseconds(RetryTime.first))
            }
        }
    }

    private func offer(
        _ image: DockerImage, from here: NodeID, measuring folders: [AppFolder], _ sender: CheckpointSender
    )
        async throws -> StandbyReply
    {
        var offer = StandbyOffer(
            from: here, image: ImageIdentity(image), userNamespace: try await docker.info().userNamespace)
        offer.sizes = try await runBlocking {
            folders.compactMap { folder in
                folder.data.map { .init(data: $0, bytes: (try? TreeSummary(of: folder.path))?.diskBytes ?? 0) }
            }
        }
        let reply: StandbyReply = try await source.client.send(
            ClientRequest("POST", sender.target, sender.path, timeout: .seconds(120)), json: offer
        ).successful().decode()
        try await source.sendImage(
            image, offer.image, knownLayers: reply.knownLayers, to: sender.path + "/image", sender.target)
        return reply
    }
}

extension Placement {
    fileprivate func synchronousStandby(of id: AppIncarnation) -> PlacedNode? {
        let placed = apps.first { $0.specification.name == id.app && $0.incarnation == id.incarnation }
        return nodes.first { $0.id == placed?.synchronousStandby?.node && $0.id != here }
    }
}

/// One snapshot for a standby. The pause only reads the last changes and the app's memory into this device's memory,
/// and the app runs again before they are sent.
private final class StandbyUpdate: SnapshotDestination, @unchecked Sendable {
    var folders: [any FolderSender] = []
    /// Nil if the standby gets only files.
    var memory: SentMemory?
    /// The monotonic milliseconds in which the app stood still.
    var pause: Range<Int64>?
    var obstacleToRounds: String?
    var rest: RestingData?

    private let id: AppIncarnation
    private let container: String
    private let sender: CheckpointSender
    private let source: HandoffSource
    private let room: CheckpointRoom
    private var checkpoint: String?
    /// Milliseconds since 1970.
    private var takenAt: Int64 = 0
    /// The first copy of a folder doesn't count.
    private var changedBytes: Int64 = 0

    init(
        _ id: AppIncarnation, container: String, _ sender: CheckpointSender, _ source: HandoffSource,
        _ room: CheckpointRoom
    ) {
        self.id = id
        self.container = container
        self.sender = sender
        self.source = source
        self.room = room
    }

    var cost: SnapshotCost {
        let age = pause.map { MonotonicClock.nowMilliseconds() - $0.lowerBound } ?? 0
        var cost = SnapshotCost(pause: Int64(pause?.count ?? 0), age: age, bytes: changedBytes)
        cost.obstacleToRounds = obstacleToRounds
        return cost
    }

    func precopy() async throws -> Int64 {
        defer { source.transfers.end(id.app, .standby) }
        let bytes = try await folders.precopy { source.transfers.update(id.app, .standby, done: $0, total: $1) }
        for (folder, sent) in zip(folders, bytes) where folder.isUpdate { changedBytes += sent }
        return bytes.reduce(0, +)
    }

    func prepare() async throws {
        guard memory != nil else { return }
        try await source.passOnMoveLabel(of: id.app, to: container)
        removeCheckpoint()
        checkpoint = try await room.reserve(try await source.docker.memory(of: container), for: id) { bytes in
            try source.checkpoints.makeCopy(container, id.incarnation, bytes: bytes)
        }
        guard checkpoint != nil else {
            throw Problem(409, "refused", "this device has too little free memory for a snapshot of the app's memory")
        }
    }

    func capture() async throws {
        takenAt = WallClock.nowMilliseconds()
        var free = MemoryInformation.available / 4
        for folder in folders { try await folder.capture(room: &free) }
        guard let checkpoint else { return }
        defer { room.written(id) }
        // Docker ends the container's pause after this.
        if let failure = try await source.runtime.checkpoint(container, checkpoint, leaveRunning: true) {
            throw Problem(
                failure.isTemporary ? 503 : 409, "no-checkpoint", "it can't be checkpointed: \(failure.reason)")
        }
    }

    func commit() async throws {
        defer { removeCheckpoint() }
        var parts: [PartDigest] = []
        for folder in folders { parts.append(try await folder.finish()) }
        changedBytes += parts.reduce(0) { $0 + $1.bytes }
        if let checkpoint, var sent = memory {
            try await runBlocking { try PagesFile.numberByOwner(in: checkpoint) }
            parts.append(try await sender.sendMemory(checkpoint, &sent))
            sent.pages = try await runBlocking { try KnownPages(checkpoint) }
            memory = sent
        }
        let path = sender.path + "/complete?takenAt=\(takenAt)" + (rest.map { "&rest=\($0.session)" } ?? "")
        let complete = ClientRequest("POST", sender.target, path, timeout: .seconds(300))
        try await source.client.send(complete, json: parts).successful()
        obstacleToRounds =
            obstacleToRounds ?? folders.lazy.compactMap { ($0 as? ReplicaSender)?.obstacleToRounds }.first
        for folder in folders { folder.committed() }
    }

    func abandon() { removeCheckpoint() }

    private func removeCheckpoint() {
        if let folder = checkpoint.take() { try? Folder.remove(folder) }
        room.release(id)
    }
}

/// Shares the device's memory among the checkpoints of standbys that are updated at the same time.
private final class CheckpointRoom: Sendable {
    /// Bytes of checkpoints that are not written yet. It is 0 from then until their removal.
    private let reserved = Mutex<[AppIncarnation: Int64]>([:])

    /// - Parameter make: returns nil if the memory has no room for so many bytes.
    /// - Returns: nil if there is no room though no other copy has any.
    func reserve(_ bytes: Int64, for id: AppIncarnation, make: (Int64) throws -> String?) async throws -> String? {
        while true {
            let (folder, isAlone) = try reserved.withLock { reserved in
                let folder = try make(reserved.values.reduce(bytes, +))
                if folder != nil { reserved[id] = bytes }
                return (folder, reserved.isEmpty)
            }
            if folder != nil || isAlone { return folder }
            try await Task.sleep(for: .milliseconds(200))
        }
    }

    func release(_ id: AppIncarnation) { reserved.withLock { $0[id] = nil } }

    func written(_ id: AppIncarnation) { reserved.withLock { $0[id] = 0 } }
}

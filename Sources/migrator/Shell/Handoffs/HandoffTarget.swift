import Contracts
import Glibc
import MigratorCore
import MigratorStorage
import Runtime
import Synchronization
import Transport

/// The target's half of a handoff: receives an app's image, checkpoint and files, and restores the app.
final class HandoffTarget: Sendable {
    let docker: DockerClient
    let containers: ContainerOperations
    let replicas: ReplicaStore
    let pauses = PauseClock()
    let uploads = ActiveUploads()
    /// Bytes that must stay free on Docker's disk.
    private let minimumFree: Int64
    private let stateDirectory: String
    /// The handoffs that the journal had last time.
    private let known = Mutex<Set<AppIncarnation>?>(nil)
    struct Received {
        /// The last upload of the app's memory.
        var checkpoint: PartDigest?
        var bytes: Int64 = 0
        var milliseconds: Int64 = 0
        /// Docker tells nothing about a container whose start waits.
        var container: DockerContainer?
        /// See ``RestoreRequest/restarts`` and ``RestoreRequest/standbys``.
        var restartReason: String?
        var standby: NodeID?
    }

    let received = Mutex<[AppIncarnation: Received]>([:])

    private var checkpoints: CheckpointFiles { containers.checkpoints }

    init(docker: DockerClient, containers: ContainerOperations, minimumFree: Int64, stateDirectory: String) {
        self.docker = docker
        self.containers = containers
        replicas = ReplicaStore(data: containers.data)
        self.minimumFree = minimumFree
        self.stateDirectory = stateDirectory
    }

    /// Creates the container that the app will be restored in.
    ///
    /// - Parameter room: all apps that come together.
    func createContainer(
        _ placed: PlacedApp, _ id: AppIncarnation, _ request: ContainerRequest, _ network: IPv4Network,
        room: (apps: [AppSpecification], ids: [AppIncarnation])
    ) async throws {
        let (specification, image) = (placed.specification, request.image)
        if let reason = try await refusal(specification) { throw Problem(409, "refused", reason) }
        try await containers.images.check(image, of: specification)
        try await uploads.run(id) { [self] in
            let lenders = room.ids.filter(replicas.hasLoan).map(\.app)
            // A second try must not write the specification's files over those that have arrived.
            if !lenders.isEmpty, try await containers.find(id) != nil { return }
            for app in lenders { try await replicas.reclaim(app) }
            guard let image = try await containers.images.find(image, named: specification.image) else {
                throw Problem(404, "unknown-handoff", "the app's image has not arrived")
            }
            try await containers.data.makeRoom(for: room.apps, room.ids.first ?? id)
            do {
                let created = try await containers.create(
                    placed, id.incarnation, network, image: image, volumes: request.imageVolumes)
                try containers.holdSingleFiles(of: id.app, in: created)
            } catch let problem as Problem where problem.code == "being-made" {
                throw Problem(503, "slow", "\(problem.detail), because its disk is busy")
            } catch let problem as Problem where problem.status != 503 {
                // Docker answers with 500 also to what can never succeed.
                throw Problem(409, "refused", "the container could not be created: \(problem.detail)")
            }
            try await docker.writeToDisk(try await createdContainer(id), in: checkpoints.dockerRoot)
        }
    }

    /// Has Docker start the container, which then waits for the app's checkpoint.
    func startEarly(_ id: AppIncarnation) async throws {
        try await uploads.run(id) { [self] in
            let container = try await createdContainer(id)
            received.withLock { $0[id, default: Received()].container = container }
            let isChecked = received.withLock { $0[id]?.checkpoint != nil }
            let earlier = isChecked ? checkpoints.find(container.Id, id.incarnation) : nil
            do { try await containers.runtime.startEarly(container.Id, like: earlier) } catch let problem as Problem {
                throw Problem(409, "refused", "the container can't be started: \(problem.runtimeReason)")
            }
        }
    }

    /// Why the app can't start here. It is checked before the app is stopped at its source.
    private func refusal(_ specification: AppSpecification) async throws -> String? {
        if let reason = containers.refusal(specification) { return reason }
        for port in specification.publishing == .host ? specification.ports.flatMap(\.portsInUse) : [] {
            return "port \(port.published)/\(port.transport) is in use"
        }
        return try await containers.data.refusal(ofVolumesOf: specification)
    }

    /// Opens the replica of one of the container's folders.
    func openReplica(
        _ stream: ReplicaStore.StreamID, of app: AppSpecification, _ id: AppIncarnation
    ) async throws -> ReplicaStatus {
        try await uploads.run(id) { [self] in
            let place = try await folder(of: stream.part, try await createdContainer(id))
            unlink(verificationRecord(id).path)
            let status = try await replicas.open(stream, of: app, at: place)
            // The replica has replaced the folder that the container was created with.
            try await containers.data.stampData(of: id.app)
            return status
        }
    }

    /// Counts an upload for ``measurement(of:)``.
    func count(_ bytes: Int64, since began: Int64, of id: AppIncarnation) {
        received.withLock { received in
            received[id, default: Received()].bytes += bytes
            received[id]?.milliseconds += MonotonicClock.nowMilliseconds() - began
        }
    }

    func receiveCheckpoint(
        _ id: AppIncarnation, _ upload: CheckpointUpload, _ body: UploadedBody
    ) async throws -> PartDigest {
        try checkDisk()
        let began = MonotonicClock.nowMilliseconds()
        let digest = try await uploads.run(id) { [self] in
            let container = try await createdContainer(id)
            // If this upload is interrupted, the earlier one can't be used any more.
            let known = received.withLock { $0[id, default: Received()].checkpoint.take() }
            guard upload.earlier == nil || known?.digest == upload.earlier else {
                throw Problem(409, "unknown-copy", "this device doesn't have the earlier checkpoint of \(id)")
            }
            let digest = try await storeCheckpoint(container.Id, id, upload, body)
            if let files = checkpoints.find(container.Id, id.incarnation) { try CheckpointFiles.checkImages(files) }
            return digest
        }
        received.withLock { $0[id, default: Received()].checkpoint = digest }
        count(digest.bytes, since: began, of: id)
        return digest
    }

    private func storeCheckpoint(
        _ container: String, _ id: AppIncarnation, _ upload: CheckpointUpload, _ body: UploadedBody
    ) async throws -> PartDigest {
        guard upload.earlier != nil, let files = checkpoints.find(container, id.incarnation) else {
            let folder = try checkpoints.make(container, id.incarnation, bytes: upload.size)
            return try await unpackCheckpoint(body, into: folder)
        }
        let changes = files + ".changes"
        let digest = try await unpackCheckpoint(body, into: changes)
        try await runBlocking { try PageDeltaFile.complete(changes, with: files, isRepeatable: false) }
        try Folder.remove(files)
        guard rename(changes, files) == 0 else { throw FileError("rename", changes) }
        return digest
    }

    /// Replaces the folder's content. After a failure the folder is gone, because it may fill the memory that all
    /// containers need.
    func unpackCheckpoint(_ body: UploadedBody, into folder: String) async throws -> PartDigest {
        let digest = TransferDigest()
        try Folder.remove(folder)
        try Folder.make(folder)
        do {
            try await TarProcess.unpack(DigestedChunks(base: body, digest: digest), into: folder) {
                try self.checkDisk()
                // A checkpoint may be in memory, where the system has its own files.
                try Folder.checkRoom(folder, for: CheckpointSender.memory)
            }
            try CheckpointFiles.checkKinds(folder)
        } catch {
            try Folder.remove(folder)
            throw error is TarError ? Problem(409, "refused", "checkpoint could not be unpacked: \(error)") : error
        }
        return digest.finish(CheckpointSender.memory)
    }

    /// A body whose sender gets an error when the disk is full.
    func checked<Body: AsyncSequence & Sendable>(_ body: Body) -> DiskCheckedBody<Body> {
        DiskCheckedBody(base: body) { [self] in try checkDisk() }
    }

    /// Where a part's files belong on this device.
    func folder(of part: String, _ container: DockerContainer) async throws -> String {
        let root = checkpoints.dockerRoot + "/"
        switch part {
        case "layer":
            let layer = try await docker.writableLayer(of: container)
            // After an early start it stays mounted, and only gets changes.
            if !containers.runtime.isStartedEarly(container.Id) { try await docker.waitUntilUnmounted(container.Id) }
            return layer
        default:
            let path = part.dropFirst("volume:".count)
            let mount = container.Mounts.first { part.hasPrefix("volume:") && $0.Destination == path }
            if let mount, mount.Type == "bind" { return try containers.data.receivingFolder(mount.Source) }
            guard let mount, mount.Type == "volume", mount.Source.hasPrefix(root) else {
                throw Problem(409, "refused", "the container has no volume at \(path) that files could be written to")
            }
            return mount.Source
        }
    }

    func createdContainer(_ id: AppIncarnation) async throws -> DockerContainer {
        let unknown = Problem(404, "unknown-handoff", "the container of \(id) has not been created")
        guard let found = try await containers.find(id) else { throw unknown }
        // The files of a container that has run must not be replaced.
        guard found.state == .created else { throw Problem(409, "undecided", "\(id) has been started here") }
        if let known = received.withLock({ $0[id]?.container }), known.Id == found.id { return known }
        guard let container = try await docker.container(found.id) else { throw unknown }
        return container
    }

    func checkDisk() throws {
        let (path, free) = LayerDisk.fullest(dockerRoot: checkpoints.dockerRoot)
        guard free >= minimumFree else {
            throw Problem(
                507, "disk-full",
                "the target's disk is full: \(free >> 20) MiB are free in \(path), and "
                    + "\(minimumFree >> 20) MiB must stay free (POISE_MINIMUM_FREE_MIB)")
        }
    }
}

// MARK: - Operations

extension HandoffTarget {
    func restore(_ handoff: IncomingHandoff) async throws -> OperationOutcome {
        let id = handoff.id
        guard let container = try await containers.find(id) else {
            return .incomplete("the container of \(id) is gone")
        }
        switch container.state {
        case .running, .paused: return .done(OperationResult(parts: handoff.digests))
        case .exited(let code): return .refused("it exited with code \(code) as soon as it was restored")
        case .created: break
        }
        if let gap = try await finishUploads([handoff]) { return .incomplete(gap) }
        if handoff.isCold {
            try await docker.start(container.id)
        } else if let failure = try await restoreCheckpoint(container.id, id) {
            return failure
        }
        guard try await docker.container(container.id)?.State.Running == true || handoff.wasCrashing == true else {
            return .refused("it exited as soon as it was restored")
        }
        return .done(OperationResult(parts: handoff.digests, received: measurement(of: id)))
    }

    /// Ends the uploads, if everything has arrived.
    ///
    /// - Returns: what is missing or damaged.
    func finishUploads(_ handoffs: [IncomingHandoff]) async throws -> String? {
        for handoff in handoffs { await uploads.close(handoff.id) }
        for handoff in handoffs {
            guard let gap = try await verify(handoff) else { continue }
            for handoff in handoffs { uploads.reopen(handoff.id) }
            return gap
        }
        for handoff in handoffs { try containers.data.finishArrival(of: handoff.id.app) }
        for handoff in handoffs { try? await markStandby(of: handoff.id) }
        return nil
    }

    /// - Returns: nil if the app runs.
    private func restoreCheckpoint(_ container: String, _ id: AppIncarnation) async throws -> OperationOutcome? {
        guard let files = try await checkpoints.prepareRestore(container, id.incarnation) else {
            return .incomplete("the checkpoint of \(id) is gone")
        }
        defer { pauses.add(containers.runtime.marks(of: container), to: id) }
        return try await containers.runtime.restore(container, files).map(Self.outcome)
    }

    static func outcome(of failure: CheckpointFailure) -> OperationOutcome {
        let reason = "the restore failed: \(failure.reason)"
        return failure.isLasting ? .unmovable(reason) : .refused(reason)
    }

    func noteRestart(of id: AppIncarnation, _ reason: String) {
        received.withLock { $0[id]?.restartReason = String(reason.prefix(300)) }
    }

    func restartReason(of id: AppIncarnation) -> String? { received.withLock { $0[id]?.restartReason } }

    /// Writes the files of restored apps to the disk. A checkpoint is removed only now, because that takes long for a
    /// large app.
    func writeToDisk(_ ids: [AppIncarnation]) async throws -> OperationOutcome {
        for id in ids {
            if let container = try await containers.find(id) { try checkpoints.remove(container.id, id.incarnation) }
        }
        for id in ids where try await !replicas.flush(id) {
            var places = LayerDisk.locations(dockerRoot: checkpoints.dockerRoot).map(\.place)
            for name in (containers.data.ledger.containers[id.app]?.mounts ?? []).map(\.data) {
                guard name.kind == .volume || containers.data.folders.isCarried(name.name) else { continue }
                if let place = try await containers.data.path(of: name) { places.append(place) }
            }
            try await Self.syncFileSystems(of: places)
        }
        return .done()
    }

    static func syncFileSystems(of paths: [String]) async throws {
        try await runBlocking {
            for path in paths { try OpenFile(open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC), path).syncFileSystem() }
        }
    }

    /// How fast the app arrived; nil if migrator has restarted meanwhile.
    func measurement(of id: AppIncarnation) -> TransferMeasurement? {
        received.withLock { $0[id] }.flatMap { received in
            received.bytes > 0 && received.milliseconds > 0
                ? TransferMeasurement(bytes: received.bytes, milliseconds: received.milliseconds) : nil
        }
    }

    /// Compares the received parts with the sent ones. The result is recorded on disk: a migrator that restarts while
    /// Docker restores the app needs no second transfer.
    ///
    /// - Returns: what is missing or damaged.
    private func verify(_ handoff: IncomingHandoff) async throws -> String? {
        let record = verificationRecord(handoff.id)
        let sent = try JSON.encode(handoff.digests)
        if try record.read() == sent { return nil }
        let arrived = received.withLock { $0[handoff.id]?.checkpoint }
        guard
            handoff.isCold || handoff.networkOwner != nil
                || handoff.digests.contains(where: { $0.part == "checkpoint" })
        else {
            return "there is no checkpoint"
        }
        for part in handoff.digests {
            let stream = ReplicaStore.StreamID(app: handoff.id.app, part: part.part, move: handoff.id.incarnation)
            if replicas.state(of: stream) == part.digest { continue }
            guard let found = arrived, found.part == part.part else { return "\(part.part) has not arrived" }
            guard found == part else {
                return
                    "\(part.part) arrived damaged: \(found.bytes) bytes with digest \(found.digest.short) instead of "
                    + "\(part.bytes) bytes with digest \(part.digest.short)"
            }
        }
        try await replicas.seal(handoff.id, handoff.digests)
        try await runBlocking { [replicas] in replicas.markArrival(of: handoff.id.app, from: handoff.from) }
        try record.write(sent)
        return nil
    }

    private func verificationRecord(_ id: AppIncarnation) -> DurableFile {
        DurableFile(path: "\(stateDirectory)/verified-\(id.app)-\(id.incarnation)")
    }

    /// The move that a file of the state directory has verified, if it is such a record.
    static func arrival(ofRecord name: String) -> AppIncarnation? {
        guard let match = name.wholeMatch(of: /verified-(.+)-(\d+)/) else { return nil }
        return UInt64(match.2).map { AppIncarnation(app: String(match.1), incarnation: $0) }
    }

    /// - Parameter ids: the apps of one move. What was set aside belongs to the first, so it is put back when all else
    ///   is gone.
    func discard(_ ids: [AppIncarnation]) async throws -> OperationOutcome {
        for id in ids { await uploads.close(id) }
        let all = try await containers.list()
        let own = ids.reversed().flatMap { id in all.filter { $0.matches(id) } }
        for container in own {
            containers.runtime.endEarlyStart(container.id)
            guard container.isAlive else { continue }
            try await docker.call("POST", "/containers/\(container.id)/kill", accepting: [404, 409])
        }
        for id in ids where replicas.hasLoan(id) { try await replicas.reclaim(id.app) }
        for container in own {
            try await docker.remove(container.id)
            try containers.runtime.forget(container.id)
        }
        for id in ids.reversed() {
            try await containers.data.undoArrival(id)
            unlink(verificationRecord(id).path)
            received.withLock { $0[id] = nil }
        }
        return .done()
    }

    func removeReplacedVolumes(_ id: AppIncarnation) async throws -> OperationOutcome {
        try await containers.data.removeUnrecorded(id)
        return .done()
    }

    /// Deletes the records of handoffs that the journal no longer has.
    func prune(keeping kept: Set<AppIncarnation>) {
        let isUnchanged = known.withLock { known in
            defer { known = kept }
            return known == kept
        }
        if isUnchanged { return }
        let records = Set(kept.map { verificationRecord($0).path })
        for name in Folder.names(stateDirectory) where name.hasPrefix("verified-") {
            let path = "\(stateDirectory)/\(name)"
            if !records.contains(path) { unlink(path) }
        }
        received.withLock { received in received = received.filter { kept.contains($0.key) } }
        uploads.prune(keeping: kept)
        pauses.prune(keeping: kept)
    }
}

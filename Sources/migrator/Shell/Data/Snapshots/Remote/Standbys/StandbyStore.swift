import Contracts
import MigratorCore
import MigratorStorage
import Runtime
import Synchronization
import Transport

/// The standbys of apps that run on other devices. It commits their snapshots, and starts an app from one in a
/// failover.
final class StandbyStore: Sendable {
    let containers: ContainerOperations
    let target: HandoffTarget
    /// The checkpoints of snapshots that are not committed yet.
    private let arrived = Mutex<[AppIncarnation: PartDigest]>([:])
    private let images = Mutex<[AppIncarnation: ImageIdentity]>([:])
    /// The data of each app that is being started from its standby.
    let starting = Mutex<[String: [DataName]]>([:])

    var replicas: ReplicaStore { target.replicas }

    init(containers: ContainerOperations, target: HandoffTarget) {
        self.containers = containers
        self.target = target
    }

    /// Begins a snapshot, and tells the source what the standby has already.
    func reply(to offer: StandbyOffer, _ id: AppIncarnation, _ app: AppSpecification) async throws -> StandbyReply {
        var offer = offer
        if app.protection?.content == .volumes, app.imageDigests?.architectures != nil {
            // The source may have the image of another architecture.
            offer.image = try await containers.images.identity(of: app)
        }
        let layers = try await target.reply(
            to: HandoffOffer(
                app: id.app, incarnation: id.incarnation, from: offer.from, image: offer.image, remaining: 0,
                userNamespace: offer.userNamespace), app)
        // A lack of room must show now, and not in a failover.
        try containers.data.checkRoom(for: [app])
        if app.isSynchronous { try await containers.images.provideFiles(of: app, peers: containers.images.peers) }
        return try await replicas.exclusively(id.app) { [self, offer] in
            try await replicas.recover(id.app, for: nil)
            arrived.withLock { $0[id] = nil }
            images.withLock { $0[id] = offer.image }
            let parts = try replicas.folder(id.app).record()?.parts.filter { $0.value != .zero }
            return StandbyReply(knownLayers: layers.knownLayers, parts: parts ?? [:])
        }
    }

    /// Receives the checkpoint as a whole, or changes of it that are made at the commit.
    func receiveCheckpoint(
        _ id: AppIncarnation, _ upload: CheckpointUpload, _ body: UploadedBody
    ) async throws -> PartDigest {
        try await replicas.exclusively(id.app) { [self] in
            let folder = replicas.folder(id.app)
            // After a restart of migrator, a commit may still need the files that the upload would replace.
            guard images.withLock({ $0[id] }) != nil else {
                throw Problem(503, "unknown-upload", "no snapshot of \(id) is under way here: begin it again")
            }
            // If this upload is interrupted, the earlier one can't be used any more.
            let newest = arrived.withLock { $0.removeValue(forKey: id) }?.digest
            guard
                try upload.earlier == nil || newest ?? folder.record()?.parts[CheckpointSender.memory] == upload.earlier
            else { throw Problem(409, "unknown-copy", "this device doesn't have the earlier checkpoint of \(id)") }
            let changes = upload.earlier == nil ? nil : folder.checkpointChanges
            let digest = try await target.unpackCheckpoint(
                body, into: changes ?? folder.newCheckpoint(bytes: upload.size))
            arrived.withLock { $0[id] = digest }
            return digest
        }
    }

    /// Commits the snapshot, if all parts that the source has sent are here.
    func complete(_ id: AppIncarnation, _ sent: [PartDigest], rest: RestingData? = nil) async throws {
        try await replicas.exclusively(id.app) { [self] in
            let checkpoint = arrived.withLock { $0.removeValue(forKey: id) }
            let isWhole = sent.allSatisfy { part in
                checkpoint == part || replicas.state(of: .init(app: id.app, part: part.part)) == part.digest
            }
            guard let image = images.withLock({ $0.removeValue(forKey: id) }), !sent.isEmpty, isWhole else {
                throw Problem(409, "digest-mismatch", "parts of \(id) are missing or damaged: send it again")
            }
            let parts = Dictionary(sent.map { ($0.part, $0.digest) }, uniquingKeysWith: { first, _ in first })
            try await replicas.commit(id.app, as: StandbyRecord(image: image, parts: parts, rest: rest))
        }
    }
}

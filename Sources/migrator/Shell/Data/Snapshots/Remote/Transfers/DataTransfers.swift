import Contracts
import Glibc
import Identity
import MigratorCore
import MigratorStorage
import Runtime
import Transport

/// Does this device's steps of the chain's transfers. Each can be repeated, wherever it was interrupted.
///
/// The files travel as replicas, as those of a move do, and are put in place by an exchange, as those of a restore are.
struct DataTransfers: Sendable {
    /// One tree of files.
    struct Part: Codable, Sendable {
        /// Of its data in the order.
        var index: Int
        /// See ``DataPart/target``.
        var target: String?
        /// The app that it was made for.
        var app: String?
        /// Of its replica, when all has been sent.
        var state = Digest.zero

        var replica: String { "volume:/\(index)\(target ?? "")" }
    }

    private struct Offer: Codable { var userNamespace: UserNamespace? }
    private struct Reply: Codable { var isComplete: Bool }

    /// For how long a copy is tried again that makes no progress, while the chain hears both devices.
    private static let patience = Duration.seconds(180)
    private static let retryDelay = Duration.seconds(1)

    let access: DataAccess
    let store: ReplicaStore
    let peers: PeerAccess
    let progress: TransferProgress

    var data: DeviceData { access.data }

    /// - Returns: what people should know.
    func perform(_ record: TransferRecord, isWanted: @escaping @Sendable () -> Bool) async throws -> String {
        switch record.step {
        case .copying: try await copy(record, isWanted: isWanted)
        case .placing:
            if let app = record.standby {
                try await promote(standbyOf: app, record, isWanted: isWanted)
            } else {
                try await place(try arrivedParts(of: record.order), of: record, isWanted: isWanted)
            }
            let device = try await access.placements.current().nodes.first { $0.id == record.order.target }
            return "\(device?.name ?? "") has got \(record.order.arriving.map(\.description).joined(separator: ", "))"
        case .clearing: try await clear(record, isWanted: isWanted)
        case .ended: break
        }
        return ""
    }

    // MARK: At the source

    /// What this device has of the data, once its containers have stopped.
    private func stored(_ order: DataTransfer, isWanted: @Sendable () -> Bool) async throws -> [StoredData] {
        let query = DataQuery(names: order.data)
        let owners = order.data.filter { $0.kind == .image }.map(\.name)
        try await access.waitUntilUnused(
            try await access.inventory(query).stored.map(\.part), by: owners, isWanted: isWanted)
        for app in owners { try await data.collectSingleFiles(of: app) }
        return try await access.inventory(query).stored.filter { $0.isStale != true }
    }

    private func copy(_ record: TransferRecord, isWanted: @Sendable () -> Bool) async throws {
        let order = record.order
        let stored = try await stored(order, isWanted: isWanted)
        var sources: [(part: Part, folder: AppFolder)] = []
        for (index, name) in order.data.enumerated() {
            let own = stored.filter { $0.part.name == name }
            guard !own.isEmpty || record.unconfirmed.contains(name) else {
                throw DataFolders.refusal("\(name) is missing on its device: see `poise volumes`")
            }
            for each in own {
                let part = Part(index: index, target: each.part.target, app: each.app)
                sources.append((part, try await folder(of: each.part, as: part.replica)))
            }
        }
        guard order.source != order.target else { return try await copyHere(sources, order) }
        defer { progress.end(order.title, .move) }
        var end = ContinuousClock.now + Self.patience
        var furthest: Int64 = 0
        while true {
            do {
                return try await send(sources, order) { done, total in
                    progress.update(order.title, .move, done: done, total: total)
                    if done > furthest { end = .now + Self.patience }
                    furthest = max(furthest, done)
                }
            } catch let error where Self.mayPass(error) && .now < end {
                try await Task.sleep(for: Self.retryDelay)
            }
        }
    }

    /// The target may be restarting, or may not have the block yet.
    private static func mayPass(_ error: any Error) -> Bool {
        guard let problem = error as? Problem else { return error is HTTPClientError }
        return !["refused", "disk-full", "invalid-changes"].contains(problem.code)
    }

    private func folder(of part: DataPart, as replica: String) async throws -> AppFolder {
        let name = try access.local(part) ?? part.name
        try await data.checkPresence(of: name)
        if name.kind == .folder { return try data.folder(toSend: name, as: replica) }
        guard let volume = try await data.volume(name), volume.isPlain else {
            throw DataFolders.refusal("Docker mounts \(name) from elsewhere")
        }
        return AppFolder(part: replica, path: volume.Mountpoint, data: name)
    }

    /// After an interruption, only what the replicas still lack is sent.
    private func send(
        _ sources: [(part: Part, folder: AppFolder)], _ order: DataTransfer, report: (Int64, Int64) -> Void
    ) async throws {
        let client = data.docker.client
        guard let target = try await access.placements.current().nodes.first(where: { $0.id == order.target })?.migrator
        else { throw DataFolders.refusal("its target has left the cluster") }
        let offer = Offer(userNamespace: try await data.docker.info().userNamespace)
        let opening = ClientRequest("POST", target, "/data/transfers/\(order.id)", timeout: .seconds(120))
        if try await client.send(opening, json: offer).successful().decode(Reply.self).isComplete { return }
        var senders: [any FolderSender] = []
        for (_, folder) in sources {
            let id = AppIncarnation(app: DataTransfer.replicaApp, incarnation: order.id)
            let remote = RemoteReplica(client: client, target: target, id: id, part: folder.part, isMove: false)
            _ = try await remote.open()
            senders.append(ReplicaSender(folder, to: remote))
        }
        _ = try await senders.precopy(progress: report)
        var parts = sources.map(\.part)
        for (index, sender) in senders.enumerated() { parts[index].state = try await sender.finish().digest }
        let closing = ClientRequest("POST", target, "/data/transfers/\(order.id)/complete", timeout: .seconds(600))
        try await client.send(closing, json: parts).successful()
    }

    private func copyHere(_ sources: [(part: Part, folder: AppFolder)], _ order: DataTransfer) async throws {
        guard try manifest(of: order).read() == nil else { return }
        let copies = store.folder(order.replicaOwner)
        try await runBlocking {
            try FileTree.remove(copies.path)
            try Folder.make(copies.path)
            for (part, folder) in sources { try Replica.copy(folder.path, to: copies.home(part.replica)) }
        }
        try record(sources.map(\.part), of: order)
    }

    private func clear(_ record: TransferRecord, isWanted: @Sendable () -> Bool) async throws {
        for stored in try await stored(record.order, isWanted: isWanted) {
            guard let name = try access.local(stored.part), let place = try await data.path(of: name), isWanted() else {
                continue
            }
            let id = AppIncarnation(app: stored.app ?? "none", incarnation: record.incarnation)
            let piece = DataLedger.Piece(name: name, stamp: DataFolders.stamp(at: place) ?? "", user: id, isStale: true)
            try data.change { $0[name] = piece }
            if name.kind == .folder { try data.folders.forgetSingleFile(name.name) }
            try await data.retire(name, for: id, .moved)
            if name.kind == .volume { try await data.removeVolume(name) }
        }
    }
}

// MARK: - At the target

extension DataTransfers {
    func add(to remoteRouter: ServiceRouter) {
        @Sendable func order(_ context: ServiceContext) async throws -> DataTransfer {
            let senders = try await peers.devices(with: context.client)
            return try await peers.checkTransfer(try context.parameter("id"), from: senders)
        }
        remoteRouter.post("data/transfers/:id") { request, context in
            try Response.json(try await accept(try await request.json(), of: try await order(context)))
        }
        remoteRouter.post("data/transfers/:id/complete") { request, context in
            try await complete(try await order(context), with: try await request.json())
            return Response.empty()
        }
    }

    /// It lists the parts once all of them are on the disk.
    private func manifest(of order: DataTransfer) -> DurableFile {
        DurableFile(path: store.folder(order.replicaOwner).path + "/parts.json")
    }

    private func record(_ parts: [Part], of order: DataTransfer) throws {
        let copies = store.folder(order.replicaOwner)
        try Folder.make(copies.path)
        for folder in copies.folders + copies.folders.map(DataFolders.parent) { try Folder.writeToDisk(folder) }
        try manifest(of: order).write(try JSON.encode(parts))
    }

    private func accept(_ offer: Offer, of order: DataTransfer) async throws -> Reply {
        let own = try await data.docker.info().userNamespace
        if let reason = UserNamespace.refusal(source: offer.userNamespace, target: own) {
            throw DataFolders.refusal(reason)
        }
        try await checkPlaces(for: order)
        return Reply(isComplete: try manifest(of: order).read() != nil)
    }

    /// Checks that no files of the device's owner are in the way.
    func checkPlaces(for order: DataTransfer) async throws {
        try data.checkRoom(for: [order.mounts])
        let volumes = try await access.inventory(DataQuery(names: order.data.filter { $0.kind == .volume })).stored
        for stored in volumes where !stored.isEmpty && stored.app == nil {
            let name = stored.part.name
            guard data.piece(name, at: try await data.path(of: name)) == nil else { continue }
            throw DataFolders.refusal(
                "\(name) exists on the target, with files that no app of the cluster has left there: move them away, "
                    + "or remove them")
        }
    }

    private func complete(_ order: DataTransfer, with parts: [Part]) async throws {
        let owner = order.replicaOwner
        for part in parts {
            guard order.data.indices.contains(part.index), part.app.map(AppSpecification.isValid(name:)) != false,
                (order.data[part.index].kind == .image) == (part.target != nil), part.target?.hasPrefix("/") != false
            else { throw Problem(400, "invalid-json", "a part is none of this transfer") }
        }
        try await store.exclusively(owner) {
            guard parts.allSatisfy({ store.state(of: .init(app: owner, part: $0.replica)) == $0.state }) else {
                throw Problem(409, "unknown-copy", "this device doesn't have that state of the files: send them again")
            }
            let replicas = store.closeStreams(of: owner).values
            try await runBlocking {
                for replica in replicas {
                    try replica.flush()
                    try replica.removeStaging()
                }
                try record(parts, of: order)
            }
        }
    }

    private func arrivedParts(of order: DataTransfer) throws -> [(part: Part, files: String)] {
        guard let json = try manifest(of: order).read() else {
            throw DataFolders.refusal("the target no longer has the files")
        }
        return try JSON.decode([Part].self, from: json).map { ($0, store.folder(order.replicaOwner).home($0.replica)) }
    }

    /// Makes the files the newest state of their data on this device.
    func place(
        _ parts: [(part: Part, files: String)], of record: TransferRecord, isWanted: @Sendable () -> Bool
    ) async throws {
        let order = record.order
        var exchange = PreparedExchange()
        for (part, files) in parts { exchange.steps.append(try await step(for: part, in: files, record)) }
        if try await !access.exchanges.isPrepared(order.id) {
            try await access.awaitRemoval(ofDiscarded: exchange.steps.map(\.part))
            try await access.exchanges.prepare(exchange, as: order.id)
        }
        try await access.exchange(order.id, isWanted: isWanted)
        for step in exchange.steps {
            let user = AppIncarnation(app: step.app, incarnation: record.incarnation)
            let stamp = try await data.path(of: step.name).flatMap(DataFolders.stamp) ?? ""
            try data.change { $0[step.name] = DataLedger.Piece(name: step.name, stamp: stamp, user: user) }
            try data.releaseSingleFiles(in: step.name)
        }
        // An earlier stay of the app on this device may have had other anonymous volumes.
        let arrived = exchange.steps.map(\.name)
        for name in order.arriving where name.kind == .image {
            try data.change {
                $0.containers[name.name]?.mounts.removeAll { $0.isOfImage && !arrived.contains($0.data) }
            }
        }
    }

    private func step(for part: Part, in files: String, _ record: TransferRecord) async throws -> PreparedExchange.Step
    {
        let name = record.order.arriving[part.index]
        var step = PreparedExchange.Step(
            part: DataPart(name: name, target: part.target), name: name, app: part.app ?? "none", source: files)
        if let target = part.target {
            step.app = name.name
            step.name = try await data.makeImageVolume(of: name.name, at: target)
        }
        let single = "\(files)/\(DataFolders.singleFile)"
        if name.kind == .folder, DataFolders.kind(at: single) == S_IFREG, Folder.names(files).count == 1 {
            step.source = single
        }
        let staying = record.staying.filter(name.contains).map { String($0.name.dropFirst(name.name.count)) }
        for path in staying.compactMap(TreePath.init(below:)) {
            // The source may have an older state of it.
            do { try FileTree(files).place(path).remove() } catch let error as FileError where error.isOfChangedTree {}
        }
        step.excluded = staying.isEmpty ? nil : staying
        return step
    }
}

extension DataTransfer {
    /// Stands for the transfer where the data of an app is asked for. The mounts have the paths of its replicas.
    var mounts: AppSpecification {
        let volumes = data.enumerated().filter { $1.kind != .image }.map { index, name in
            VolumeMount(kind: name.kind == .folder ? .bind : .volume, source: name.name, target: "/\(index)")
        }
        return AppSpecification(name: replicaOwner, image: "", volumes: volumes)
    }
}

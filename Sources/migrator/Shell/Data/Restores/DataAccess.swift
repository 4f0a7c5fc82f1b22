import Contracts
import Glibc
import MigratorCore
import MigratorStorage
import Runtime
import Synchronization
import Transport

/// What the operator does with the volumes and folders of this device.
final class DataAccess: Sendable {
    let containers: ContainerOperations
    let placements: PlacementReader
    private let repositories: BackupRepositories
    private let engine: SnapshotEngine
    private let mirrors: MirrorStore
    private let transfers: TransferProgress
    let exchanges: DataExchanges
    /// What was unpacked and waits for its exchange.
    let received = Mutex<[DataPart: (scratch: String, files: String)]>([:])

    var data: DeviceData { containers.data }
    var docker: DockerClient { containers.docker }

    init(
        containers: ContainerOperations, placements: PlacementReader, repositories: BackupRepositories,
        transfers: TransferProgress, exchanges: DataExchanges,
        engine: SnapshotEngine, mirrors: MirrorStore
    ) {
        self.containers = containers
        self.placements = placements
        self.repositories = repositories
        self.transfers = transfers
        self.exchanges = exchanges
        self.engine = engine
        self.mirrors = mirrors
    }

    /// The volume or folder behind a part; nil for a volume without a name that this device doesn't have.
    func local(_ part: DataPart) throws -> DataName? {
        switch part.name.kind {
        case .image where part.target == DataPart.singleFiles: return .singleFiles(of: part.name.name)
        case .image: return data.imageVolumes(of: part.name.name)[part.target ?? ""].map(DataName.volume)
        case .volume:
            guard Self.isPlain(part.name.name) else {
                throw Problem(400, "invalid-json", "that is no name of a volume")
            }
            return part.name
        case .folder:
            _ = try data.folders.locate(part.name.name)
            return .folder(part.name.name)
        }
    }

    private static func isPlain(_ name: some StringProtocol) -> Bool {
        (1...255).contains(name.count) && name.first != "."
            && name.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "_.-".contains($0)) }
    }

    /// The opposite of ``local(_:)``.
    func part(_ name: DataName, app: String?) -> DataPart {
        if let app, name == .singleFiles(of: app) { return DataPart(singleFilesOf: app) }
        guard let app, name.kind == .volume,
            let found = data.imageVolumes(of: app).first(where: { $0.value == name.name })
        else { return DataPart(name: name) }
        return DataPart(name: DataName(kind: .image, name: app), target: found.key)
    }

    func part(_ entry: SetAsideData) -> DataPart {
        var part = part(entry.name, app: entry.id.app)
        part.aside = "\(entry.cause.rawValue)-\(entry.id.incarnation)"
        return part
    }

    private func entry(_ part: DataPart) throws -> SetAsideData {
        guard let entry = data.setAsideData.first(where: { self.part($0) == part }) else {
            throw Problem(404, "unknown-data", "this state of \(part.name) is not on the device any more")
        }
        return entry
    }
}

// MARK: - Requests

extension DataAccess {
    func perform(_ request: DataRequest, _ body: RequestBody) async throws -> Response {
        for item in request.items + (request.files ?? []) {
            let words = item.folder?.split(separator: "/", omittingEmptySubsequences: false)
            let hasFolder = words?.count == 2 && words?.allSatisfy(Self.isPlain) == true
            guard hasFolder || ![.read, .receive, .fetch, .fetchFiles, .pick].contains(request.action),
                item.app.map(AppSpecification.isValid(name:)) != false,
                item.part.name.kind != .image
                    || AppSpecification.isValid(name: item.part.name.name) && item.part.target != nil
            else { throw Problem(400, "invalid-json", "an item has no valid folder, app or target") }
        }
        for name in request.items.map(\.part.name) where name.kind == .volume && request.action != .remove {
            guard try await data.volume(name)?.isPlain == false else { continue }
            throw Problem(409, "foreign-volume", "Docker mounts \(name) from elsewhere")
        }
        switch request.action {
        case .read: return try await read(request.items)
        case .receive:
            for item in request.items.prefix(1) { try await receive(item) { try await unpack(body, as: item, in: $0) } }
        case .fetch:
            for item in request.items { try await receive(item) { try await fetch(item, request.backups, to: $0) } }
        case .fetchFiles:
            for item in request.items {
                guard let target = request.backups, let entry = item.entry, let app = item.app else {
                    throw Problem(400, "invalid-json", "an item has no backup or no app")
                }
                try await containers.restoredFiles.keep(for: app, try await placements.current()) {
                    try await repositories.open(target).restore(entry, folder: item.folder ?? "", to: $0)
                }
            }
        case .exchange:
            try await checkUnused(request.items.map(\.part))
            let id = UInt64.random(in: 1...UInt64.max)
            try await prepare(request, as: id)
            try await exchange(id) { true }
        case .prepareExchange:
            guard let id = request.exchange else { throw Problem(400, "invalid-json", "the exchange has no ID") }
            try await prepare(request, as: id)
        case .setAside:
            try await checkUnused(request.items.map(\.part))
            for item in request.items {
                guard let name = try local(item.part) else { continue }
                let id = AppIncarnation(app: item.app ?? "none", incarnation: UInt64(WallClock.nowMilliseconds()))
                try await data.setAside(name, for: id, .exchanged)
                if name.kind == .volume { try await docker.removeVolume(name.name) }
            }
        case .remove: for item in request.items { try await remove(item.part) }
        case .list, .pick, .merge: return try await sync(request, body)
        }
        return Response.empty()
    }

    /// Stops containers that were set aside with the data.
    ///
    /// - Throws: `Problem` `busy` as long as an app has the data here.
    func checkUnused(_ parts: [DataPart]) async throws {
        for app in try await apps(using: parts) {
            throw Problem(409, "busy", "the cluster still has \(app) on this device")
        }
        for name in try parts.compactMap(local) {
            for user in try await data.users(of: name) {
                guard let container = AppContainer(user) else {
                    throw DataFolders.refusal(
                        "the container \(user.Names.joined().dropFirst()) uses \(name): stop it first")
                }
                guard container.isSetAside else { throw Problem(409, "busy", "\(container.app) has not stopped yet") }
                _ = try await containers.setAside(container, stopping: true)
            }
        }
    }

    private func apps(using parts: [DataPart]) async throws -> Set<String> {
        let placement = try await placements.current()
        let apps = placement.apps.filter { $0.node == placement.here || $0.move?.to == placement.here }
        let users = apps.map(\.specification).filter { app in
            (app.data + [DataName(kind: .image, name: app.name)]).contains { name in
                parts.contains { $0.name.overlaps(name) }
            }
        }
        return Set(users.map(\.name))
    }

    /// - Returns: where its files are.
    private func unpack(_ body: RequestBody, as item: DataRequest.Item, in scratch: String) async throws -> String {
        let options = ["--extract", "--same-owner", "--same-permissions", "--delay-directory-restore", "--file=-"]
        let tar = try TarProcess(options + TarProcess.common + ["--directory", scratch], .input, isLive: false)
        let watch = tar.killed { try Folder.checkRoom(scratch, for: "\(item.part.name)") }
        defer { watch.cancel() }
        do {
            for try await chunk in body { try await tar.write(chunk) }
            try await tar.finish()
        } catch {
            tar.kill()
            try? await tar.finish()
            try Folder.checkRoom(scratch, for: "\(item.part.name)")
            throw error
        }
        return "\(scratch)/\(item.folder ?? "")"
    }

    /// - Returns: where its files are.
    private func fetch(_ item: DataRequest.Item, _ target: BackupTarget?, to scratch: String) async throws -> String {
        guard let target, let entry = item.entry, let leaf = item.leaf, !leaf.contains("/"),
            !["", ".", ".."].contains(leaf)
        else {
            throw Problem(400, "invalid-json", "an item has no backup or no valid leaf")
        }
        let app = item.app ?? item.part.name.name
        defer { transfers.end(app, .restore) }
        try await repositories.open(target).restore(entry, folder: item.folder ?? "", to: "\(scratch)/fetched") {
            [transfers] in
            transfers.update(app, .restore, done: $0, total: $1)
        }
        return "\(scratch)/fetched/\(leaf)"
    }

    /// - Parameter fill: puts the files into a folder, and returns where they are.
    private func receive(_ item: DataRequest.Item, _ fill: (String) async throws -> String) async throws {
        try await discard(item.part)
        let scratch = try await data.scratchFolder(
            for: item.part.name.kind == .image ? .volume("") : try local(item.part) ?? .volume(""))
        let files: String
        do {
            files = try await fill(scratch)
            let kind = DataFolders.kind(at: files)
            guard DataFolders.kind(at: DataFolders.parent(files)) == S_IFDIR,
                kind == S_IFDIR || kind == S_IFREG && item.part.name.kind == .folder
            else { throw Problem(400, "invalid-archive", "the archive has no folder \(item.folder ?? "")") }
            try await runBlocking { try PacedWriter.flush(tree: scratch) }
        } catch {
            try? await runBlocking { try FileTree.remove(scratch) }
            throw error
        }
        received.withLock { $0[item.part] = (scratch, files) }
        // The command may have been ended.
        Task {
            try await Task.sleep(for: .seconds(86_400))
            if received.withLock({ $0[item.part]?.scratch == scratch }) { try await discard(item.part) }
        }
    }

    func discard(_ part: DataPart) async throws {
        try await exchanges.discard(part)
        guard let scratch = received.withLock({ $0.removeValue(forKey: part)?.scratch }) else { return }
        try await runBlocking { try FileTree.remove(scratch) }
    }

    /// Otherwise new files would be removed with the old volume.
    func awaitRemoval(ofDiscarded parts: [DataPart]) async throws {
        let placement = try await placements.current()
        try await containers.completeDeletions(of: parts.map(\.name), placement)
        try await containers.removeDiscarded(placement)
        for name in try parts.compactMap(local) where name.kind == .volume {
            guard let volume = try await data.volume(name), isDiscarded(volume, by: placement.discardedVolumes)
            else { continue }
            throw Problem(409, "busy", "the earlier \(name) is not removed yet, because a container has it")
        }
    }

    private func prepare(_ request: DataRequest, as id: UInt64) async throws {
        // Before the chain stops the apps for it.
        try await data.checkNoOtherWriter(of: try request.items.map(\.part).compactMap(local))
        try await awaitRemoval(ofDiscarded: request.items.map(\.part))
        var exchange = PreparedExchange()
        do {
            for item in request.files ?? [] {
                guard let target = request.backups, let entry = item.entry, let app = item.app else {
                    throw Problem(400, "invalid-json", "an item has no backup or no app")
                }
                let scratch = try await data.scratchFolder(for: .volume(""))
                exchange.folders.append(scratch)
                exchange.files[app] = scratch
                try await repositories.open(target).restore(entry, folder: item.folder ?? "", to: scratch)
                try await runBlocking { try PacedWriter.flush(tree: scratch) }
            }
            for item in request.items { try await add(item, to: &exchange) }
            try await exchanges.prepare(exchange, as: id)
        } catch {
            for scratch in exchange.folders { try? await runBlocking { try FileTree.remove(scratch) } }
            throw error
        }
    }

    private func add(_ item: DataRequest.Item, to exchange: inout PreparedExchange) async throws {
        let part = item.part
        var step = PreparedExchange.Step(
            part: part, name: try local(part) ?? part.name, app: item.app ?? "none", source: "")
        if let unpacked = received.withLock({ $0.removeValue(forKey: part) }) {
            step.source = unpacked.files
            exchange.folders.append(unpacked.scratch)
            // Another app may have needed a path, so that the backup has it after all.
            let missing = item.excluded?.filter { DataFolders.kind(at: unpacked.files + $0) == nil }
            step.excluded = missing?.isEmpty == false ? missing : nil
        } else {
            let entry = try entry(part)
            step.source = entry.place
            step.entry = entry
        }
        if part.name.kind == .image {
            step.app = part.name.name
            step.name = try await data.makeImageVolume(of: step.app, at: part.target ?? "")
        }
        exchange.steps.append(step)
    }

    private func remove(_ part: DataPart) async throws {
        if part.aside == DataPart.received { return try await discard(part) }
        if part.aside != nil {
            let entry = try entry(part)
            guard !entry.isNeeded else {
                let minutes = DataLedger.watchedAge / 60_000
                throw DataFolders.refusal(
                    "the automatic update of \(entry.id.app) may still be undone: try again \(minutes) minutes after it"
                )
            }
            return try await data.remove(entry)
        }
        try await checkUnused([part])
        guard let name = try local(part) else { return }
        if name.kind == .folder {
            try await runBlocking { [folders = data.folders] in try folders.remove(try folders.locate(name.name)) }
        } else {
            // Docker keeps a volume that any container has.
            for user in try await docker.containers(labels: [])
            where (user.Mounts ?? []).contains(where: { $0.data == name }) {
                guard let container = AppContainer(user), container.isSetAside || !container.isAlive else { continue }
                _ = try await containers.remove(
                    container.app, [container.id], gracefully: false, volumes: false)
            }
            try await docker.removeVolume(name.name)
            guard try await data.volume(name) == nil else {
                throw DataFolders.refusal(
                    "a container has the volume: see `docker ps -a --filter volume=\(name.name)` on its device")
            }
        }
        try data.change { $0.pieces.removeAll { name.contains($0.name) } }
    }
}

// MARK: - Reading

extension DataAccess {
    /// An app may have put links there, which must not lead out of its data.
    private static func place(of file: String?, in folder: String) throws -> String {
        try (file ?? "").split(separator: "/").reduce(folder) { path, name in
            guard name != "..", DataFolders.kind(at: path) == S_IFDIR, DataFolders.kind(at: "\(path)/\(name)") != nil
            else {
                throw Problem(404, "unknown-data", "\(file ?? "") is no file of this data")
            }
            return "\(path)/\(name)"
        }
    }

    private func read(_ items: [DataRequest.Item]) async throws -> Response {
        var found: [LocalSnapshot.Part] = []
        for item in items {
            guard item.part.aside == nil, let name = try local(item.part), let path = try await data.path(of: name)
            else {
                throw Problem(404, "unknown-data", "the device doesn't have \(item.part.name)")
            }
            found.append(LocalSnapshot.Part(SnapshotContent.Piece(name), at: try Self.place(of: item.file, in: path)))
        }
        let needsSnapshot = items.allSatisfy { $0.file == nil }
        return .stream(type: "application/octet-stream") { [self, found] writer in
            let export = TarExport(folders: items.map { $0.folder ?? "" }) { try await writer.write($0) }
            if needsSnapshot {
                try await export.send(found, engine, mirrors)
            } else {
                try await export.send(unused: found)
            }
        }
    }
}

import Contracts
import Glibc
import MigratorCore
import MigratorStorage
import Runtime

extension StandbyStore {
    private static let onlyFiles =
        "its standby has only the files, because its device was restarted or the app had just moved"

    /// Starts an app from its copy. If its memory is not here or can't be restored, it is started with its files.
    ///
    /// - Parameter recordLoss: is called before the app starts without the memory that its copy should have, with the
    ///   reason.
    func start(
        _ placed: PlacedApp, _ placement: Placement, _ rollbackSnapshots: RollbackSnapshots,
        recordLoss: (AppIncarnation, String) async -> Void
    ) async throws -> OperationOutcome {
        let specification = placed.specification
        let id = AppIncarnation(app: specification.name, incarnation: placed.incarnation)
        if let existing = try await containers.find(id), try await containers.isStarted(existing) { return .done() }
        if let other = Self.app(around: specification, in: placement) {
            return .retryLater("\(other) starts first, because its snapshot has the folder around one of this app")
        }
        guard beginStart(of: specification) else { return .retryLater("an app that shares its data is being started") }
        defer { starting.withLock { $0[id.app] = nil } }
        if specification.isSynchronous {
            let isComplete = try await replicas.takeOver(id)
            let isPromised = placed.isTakingOver && placed.synchronousStandby?.isCurrent == true
            guard isComplete || !isPromised else { return .refused(SynchronousStandby.outdated) }
        }
        if let damage = try await StandbyCheck(store: replicas).refusal(toUse: id) { return .refused(damage) }
        let folder = replicas.folder(id.app)
        guard let record = try folder.record() else { return .refused("its snapshot is gone") }
        guard let image = try await image(of: placed, record, placement) else {
            return .refused("the image of its snapshot is gone")
        }
        let shared = try await newerData(of: placed, placement)
        for name in DataName.outermost(shared) where placed.expectedData?.contains(name) == true {
            try await containers.data.checkPresence(of: name)
        }
        if let missing = record.rest?.omitted.first(where: { !shared.contains($0) }) {
            return .refused("its standby lacks \(missing), which another app was using")
        }
        var own = specification
        own.volumes.removeAll { DataName($0).map(shared.contains) == true }
        try await containers.data.makeRoom(for: [own], id)
        let volumes = record.parts.keys.filter { $0.hasPrefix("volume:") }.map { String($0.dropFirst("volume:".count)) }
        try await makePlaceholders(for: own, from: folder)
        let created = try await containers.create(
            placed, id.incarnation, placement.network, image: image,
            volumes: volumes + (record.hasMemory ? [] : containers.data.singleFilesPaths(for: specification)))
        guard let container = try await containers.docker.container(created) else {
            throw Problem(503, "no-container", "the container is gone")
        }
        let places = try await places(of: record, in: container, without: shared)
        let loss: String?
        do {
            try await moveFiles(from: folder, to: places, in: container, of: placed, hasRested: record.rest != nil)
            if placed.dataForUpdate?.own != nil { try await rollbackSnapshots.prepareStart(of: placed) }
            loss = try await restoreMemory(of: placed, record, in: created, shared: shared)
            if let loss { await recordLoss(id, loss) }
            if try await containers.find(id)?.state != .running {
                try await startAnew(created, specification, placement)
            }
        } catch {
            // The next try is another incarnation, and needs the standby again.
            if case .refused = OperationOutcome(error), !Task.isCancelled,
                try await containers.docker.container(created)?.State.Running == false
            {
                try await replicas.takeBack(places, after: id)
            }
            throw error
        }
        try await replicas.exclusively(id.app) { [replicas] in try await replicas.removeNow(id.app) }
        return .done(OperationResult(remark: loss.map { "its memory is lost: \($0)" } ?? ""))
    }

    /// An error of Docker is tried again here. But if other apps wait for the same data, one of them should go first.
    private func startAnew(_ container: String, _ app: AppSpecification, _ placement: Placement) async throws {
        do { try await containers.runtime.startAnew(container) } catch let problem as Problem {
            let isAwaited = placement.apps.contains {
                $0.node == .zero && !app.data(sharedWith: $0.specification).isEmpty
            }
            throw isAwaited && !problem.onlyDelaysStart ? Problem(409, "refused", problem.detail) : problem
        }
    }

    /// - Returns: why the app starts without the memory that its copy should have.
    private func restoreMemory(
        of placed: PlacedApp, _ record: StandbyRecord, in container: String, shared: [DataName]
    ) async throws -> String? {
        let folder = replicas.folder(placed.specification.name)
        var loss = record.parts[CheckpointSender.memory] == .zero ? Self.onlyFiles : nil
        if record.hasMemory, placed.wasHarmed == true {
            loss = "its memory is not restored, because a live move has harmed this version"
        } else if record.hasMemory, let name = shared.first {
            loss =
                "another app has gone on with \(name) from its own snapshot, and this app's memory doesn't "
                + "fit these files"
        } else if record.hasMemory, let checkpoint = folder.checkpoint {
            let failure: String?
            do {
                try CheckpointFiles.checkImages(checkpoint)
                failure = try await containers.runtime.restore(container, checkpoint, closingConnections: true)?.reason
            } catch let refusal as Problem where refusal.status == 409 { failure = refusal.detail }
            loss = failure.map { "the memory of its snapshot can't be restored: \($0)" }
        }
        return loss
    }

    /// A synchronous or default standby outlasts updates, and has nothing that belongs to one image.
    private func image(of placed: PlacedApp, _ record: StandbyRecord, _ placement: Placement) async throws -> String? {
        let app = placed.specification
        guard app.isSynchronous || placed.defaultProtection != nil else {
            return try await containers.images.provide(record.image, of: app)
        }
        return try await containers.image(of: app, peers: placement.nodes.filter { $0.id != placement.here })
    }

    /// Another app that is about to go on from its copy here, and brings a folder in which this app has one.
    private static func app(around app: AppSpecification, in placement: Placement) -> String? {
        func surrounds(_ a: AppSpecification, _ b: AppSpecification) -> Bool {
            a.data.contains { outer in b.data.contains { $0 != outer && outer.contains($0) && !b.data.contains(outer) }
            }
        }
        let starting = placement.apps.filter {
            $0.node == placement.here && !$0.running && $0.copyNodes.contains($0.node)
        }
        return starting.map(\.specification).first { surrounds($0, app) && !surrounds(app, $0) }?.name
    }

    private func beginStart(of app: AppSpecification) -> Bool {
        starting.withLock { starting in
            guard !starting.values.joined().contains(where: { app.data.contains(where: $0.overlaps) }) else {
                return false
            }
            starting[app.name] = app.data
            return true
        }
    }

    /// The app's data that other apps have already gone on with here. It is newer than the copy.
    private func newerData(of placed: PlacedApp, _ placement: Placement) async throws -> [DataName] {
        let app = placed.specification
        let started = try await containers.list().filter { $0.state != .created }
        let others = placement.apps.filter { other in
            let id = AppIncarnation(app: other.specification.name, incarnation: other.incarnation)
            return id.app != app.name && other.node == placement.here && started.contains { $0.matches(id) }
        }
        // The folders that stay on this device have no part in a copy.
        let here = (placed.expectedData ?? []) + others.flatMap(\.specification.data)
        return app.data.filter { name in
            here.contains { $0.contains(name) }
                && (name.kind == .volume || containers.data.folders.isCarried(name.name))
        }
    }

    /// Makes an empty file for each bind mount of a single file. Otherwise the new container would get a folder as
    /// its mount point.
    private func makePlaceholders(for app: AppSpecification, from copy: ReplicaFolder) async throws {
        let folders = containers.data.folders
        try containers.data.makeFolders(of: app, as: try await containers.docker.info().userNamespace)
        let mounts = app.dataMounts.filter { $0.data.kind == .folder && folders.isCarried($0.data.name) }
        for outer in mounts {
            for inner in mounts.map(\.data) where outer.data.contains(inner) {
                let below = inner.name.dropFirst(outer.data.name.count)
                let file = copy.files("volume:\(outer.target)") + (below.isEmpty ? "/\(DataFolders.singleFile)" : below)
                guard DataFolders.kind(at: file) == S_IFREG else { continue }
                let entry = try folders.entry(try folders.resolve(inner.name))
                guard unlinkat(entry.folder.descriptor, entry.name, AT_REMOVEDIR) == 0 else { continue }
                _ = try entry.open(O_WRONLY | O_CREAT | O_EXCL)
            }
        }
    }

    /// Where the container has each part that the standby brings.
    private func places(
        of record: StandbyRecord, in container: DockerContainer, without shared: [DataName]
    ) async throws -> [String: String] {
        var places: [String: String] = [:]
        for part in record.folders {
            let data = container.Mounts.first { "volume:\($0.Destination)" == part }?.data
            if data.map(shared.contains) != true { places[part] = try await target.folder(of: part, container) }
        }
        return places
    }

    /// Moves the copied files into the container. It can be repeated.
    private func moveFiles(
        from copy: ReplicaFolder, to places: [String: String], in container: DockerContainer, of placed: PlacedApp,
        hasRested: Bool
    ) async throws {
        let app = placed.specification
        for (part, folder) in places.sorted(by: { $0.key < $1.key }) {
            let files = copy.files(part)
            guard access(files, F_OK) == 0 else { continue }
            // migrator sees folders of the device through another mount than Docker's data.
            let host = containers.data.folders.host
            let source = folder.hasPrefix(host) && !files.hasPrefix(host) ? host + files : files
            try await runBlocking { try Self.move(source, to: folder) }
        }
        try containers.data.finishArrival(of: app.name)
        // The copy's folders have replaced those that the container was created with.
        try await containers.data.stampData(of: app.name)
        guard places["layer"] == nil else { return try containers.holdSingleFiles(of: app.name, in: container.Id) }
        try containers.data.releaseSingleFiles(in: .singleFiles(of: app.name))
        try await containers.inheritSingleFiles(of: placed, in: container.Id, fromStandby: !hasRested)
    }

    private static func move(_ files: String, to folder: String) throws {
        if DataFolders.kind(at: folder) == S_IFREG, unlink(folder) == 0 { try Folder.make(folder) }
        try FileTree(folder).place(.root).remove()
        if rename(files, folder) != 0 {
            guard errno == EXDEV else { throw FileError("move", files) }
            try Replica.copy(files, to: folder)
            // From now on the app's own files count.
            guard rename(files, files + ".new") == 0 else { throw FileError("move", files) }
        }
        try Folder.writeToDisk(DataFolders.parent(files))
    }
}

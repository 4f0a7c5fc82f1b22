import Contracts
import Glibc
import MigratorCore
import MigratorStorage
import Runtime

/// How files pass between replicas and containers. They are only ever renamed, and each step can be repeated.
extension ReplicaStore {
    // MARK: Into a container

    /// Decides where a part's replica lies. If there is none yet, it begins with what a move has left of the same data.
    func chooseHome(of part: String, _ name: DataName, _ app: String, _ folder: inout ReplicaFolder) throws {
        if name.kind == .folder, folder.places.homes[part] == nil {
            // Earlier releases have kept all parts in Docker's data folder.
            let home =
                ReplicaFolder.exists(folder.home(part))
                ? folder.home(part)
                : try data.folders.makeOwnFolder("copy-\(app)", for: name.name) + "/" + ReplicaFolder.name(of: part)
            try folder.changePlaces { $0.homes[part] = data.folders.host + home }
        }
        guard !ReplicaFolder.exists(folder.files(part)),
            let left = data.setAsideData.last(where: { $0.name == name && $0.isLeftByMove }),
            try Self.take(left.place, as: folder.home(part))
        else { return }
        rmdir(DataFolders.parent(left.place))
        try data.change { $0.setAside.removeAll { $0.place == left.place } }
    }

    /// Puts a part's replica in the place of what Docker has made for a new container.
    func lend(_ part: String, of folder: inout ReplicaFolder, to place: String, move: UInt64, isSynchronous: Bool)
        throws
    {
        let home = folder.home(part)
        if folder.files(part) == place {
            // A single file is unwrapped just before its app starts.
            guard DataFolders.kind(at: place) == S_IFREG, try Self.take(place, as: home) else { return }
        }
        try Folder.make(home)
        try folder.changePlaces { places in
            places.loan = places.loan ?? ReplicaPlaces.Loan(incarnation: move, isSynchronous: isSynchronous)
            places.loan?.places[part] = place
        }
        try Folder.make(place)
        try FileTree(place).place(.root).remove()
        if rename(home, place) != 0 {
            guard errno == EXDEV else { throw FileError("move", home) }
            // The replica is on another disk, so it is of no use.
            if try folder.record()?.parts[part] != nil { try folder.dropRecord() }
            try FileTree.remove(home)
            if folder.places.homes[part] != nil {
                try folder.changePlaces { places in
                    places.homes[part] = nil
                    places.loan?.places[part] = nil
                }
                throw Problem(503, "busy", "the earlier copy of \(part) was on another disk")
            }
        }
        try Folder.writeToDisk(DataFolders.parent(place))
    }

    func hasLoan(_ id: AppIncarnation) -> Bool { folder(id.app).places.loan?.incarnation == id.incarnation }

    /// Ends the streams of a move whose last changes have arrived. Afterwards the container has the app's files.
    func seal(_ id: AppIncarnation, _ parts: [PartDigest]) async throws {
        try await exclusively(id.app) { [self] in
            let folder = folder(id.app)
            guard hasLoan(id) else { return }
            try await folder.finishChanges()
            let record = try folder.record()
            let others = closeStreams(of: id.app) { record?.parts[$0.part] == nil }.values
            try await runBlocking {
                for replica in others {
                    // It was a part of a standby that has been dropped meanwhile.
                    if replica.hasLog { try replica.apply() }
                    try replica.removeStaging()
                    if replica.isStaged { try replica.flush() }
                }
            }
            unflushed.withLock { $0[id, default: []] += others }
            guard var record else { return }
            for part in parts where record.parts[part.part] != nil { record.parts[part.part] = part.digest }
            if record.parts[CheckpointSender.memory] != nil { record.parts[CheckpointSender.memory] = .zero }
            try await commit(id.app, as: record)
        }
    }

    /// Notes that the source has the files as they are now, in case it becomes the standby. The app has not run yet.
    func markArrival(of app: String, from source: NodeID) {
        guard (try? folder(app).record()) != nil, let loan = folder(app).places.loan else { return }
        for (part, place) in loan.places {
            SyncMark.begin(
                app, part, at: place, standby: source, follows: loan.isSynchronous == true && part != "layer")
        }
    }

    /// Makes the last changes of a move durable.
    ///
    /// - Returns: false if they aren't known, because migrator has restarted or they have come as archives.
    func flush(_ id: AppIncarnation) async throws -> Bool {
        guard let replicas = unflushed.withLock({ $0.removeValue(forKey: id) }) else { return false }
        try await runBlocking { for replica in replicas { try replica.flush() } }
        return true
    }

    // MARK: Out of a container

    /// Takes back what a failed move has borrowed. The container must not run.
    func reclaim(_ app: String) async throws {
        try await exclusively(app) { [self] in
            guard let loan = folder(app).places.loan else { return }
            closeStreams(of: app)
            unflushed.withLock { $0 = $0.filter { $0.key.app != app } }
            do { try await folder(app).finishChanges() } catch { try folder(app).dropRecord() }
            try await runBlocking { [self] in
                var folder = folder(app)
                let record = try folder.record()
                var isWhole = true
                for (part, place) in loan.places where folder.files(part) == place {
                    try folder.replica(part, isStaged: true).removeStaging()
                    let isTaken = try Self.take(place, as: folder.home(part))
                    // Docker removes no container or volume whose folder is missing.
                    if isTaken { mkdir(place, 0o755) }
                    guard record?.parts[part] != nil else { continue }
                    // The app may have run on them.
                    if isTaken { try PacedWriter.flush(tree: folder.home(part)) } else { isWhole = false }
                }
                if let record, isWhole {
                    let memory = record.parts[CheckpointSender.memory]
                    try folder.write(recordOf: record.image, folders: record.folders, memory: memory, rest: record.rest)
                } else {
                    try folder.dropRecord()
                }
                try folder.changePlaces { places in
                    places.loan = nil
                    places.leftAt = WallClock.nowMilliseconds()
                }
            }
        }
    }

    /// Makes the files a standby again that a failed failover has moved to these places of its container.
    func takeBack(_ places: [String: String], after id: AppIncarnation) async throws {
        var folder = folder(id.app)
        try folder.changePlaces { $0.loan = ReplicaPlaces.Loan(incarnation: id.incarnation, places: places) }
        // A loan that stayed would later take the files of another app with the same volume.
        try await Task { try await reclaim(id.app) }.value
    }

    /// Keeps the layer and volumes of a container whose app has moved away for good.
    func retire(_ folders: [AppFolder], of container: String, _ app: String) async throws {
        try await exclusively(app) { [self] in
            if folder(app).places.container != container { try await removeNow(app) }
            try await runBlocking { [self] in
                var folder = folder(app)
                try folder.changePlaces { places in
                    places.leftAt = WallClock.nowMilliseconds()
                    places.container = container
                }
                for own in folders where !ReplicaFolder.exists(folder.home(own.part)) {
                    if try Self.take(own.path, as: folder.home(own.part)) { mkdir(own.path, 0o755) }
                }
            }
        }
    }

    /// Declares the files that an app had in the pause of its move its standby.
    ///
    /// - Returns: false if some are missing.
    func promoteRetired(_ folders: [AppFolder], of app: AppSpecification, _ image: ImageIdentity) async throws -> Bool {
        try await exclusively(app.name) { [self] in
            try await runBlocking { [self] in
                var folder = folder(app.name)
                for own in folders {
                    if let name = own.data, name.kind == .folder, data.ledger[name] == nil {
                        try chooseHome(of: own.part, name, app.name, &folder)
                    }
                    guard ReplicaFolder.exists(folder.home(own.part)) else { return false }
                    try PacedWriter.flush(tree: folder.home(own.part))
                }
                try folder.write(
                    recordOf: image, folders: folders.map(\.part), memory: app.hasStandbyMemory ? .zero : nil)
                rounds.withLock { $0.noteSnapshot(of: app.name) }
                return true
            }
        }
    }

    /// Renames a folder. A single file gets a folder around it.
    ///
    /// - Returns: false if it is missing, or on another disk.
    private static func take(_ place: String, as home: String) throws -> Bool {
        var source = place
        if DataFolders.kind(at: place) == S_IFREG {
            source = home + ".new"
            try Folder.make(source)
            guard rename(place, "\(source)/\(DataFolders.singleFile)") == 0 else { return false }
        }
        guard DataFolders.kind(at: source) == S_IFDIR, rename(source, home) == 0 else { return false }
        try Folder.writeToDisk(DataFolders.parent(home))
        return true
    }
}

extension SetAsideData {
    /// Whether a confirmed move has taken a newer state of these files to another device.
    fileprivate var isLeftByMove: Bool { [.moved, .replaced].contains(cause) && piece?.isStale == true }
}

extension AppSpecification {
    /// Whether its standby has its memory.
    var hasStandbyMemory: Bool { protection?.content != .volumes && move == .live }

    /// Those of its folders that its standby has.
    func protected(_ folders: [AppFolder]) -> [AppFolder] {
        folders.filter { protection?.content != .volumes || $0.data != nil }
    }
}

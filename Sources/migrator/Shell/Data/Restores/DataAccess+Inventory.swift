import Contracts
import Glibc
import MigratorCore
import MigratorStorage
import Runtime

/// Lists the volumes and folders of this device, and the states that were set aside.
extension DataAccess {
    func inventory(_ query: DataQuery) async throws -> DataInventory {
        var inventory = DataInventory(stored: [])
        guard query != DataQuery() else { return inventory }
        inventory.freeBytes = Folder.free(data.dockerRoot)
        let deleted = try await awaitDeletions(of: query.names)
        let discarded = try await placements.current().discardedVolumes
        let owners = data.ledger.containers.flatMap { app, container in
            container.mounts.filter(\.isOfImage).map { ($0.data.name, app) }
        }
        let ofImages = Dictionary(owners, uniquingKeysWith: min)
        // So `poise volumes` calls it missing, and `start-empty` can give it up.
        func isMissing(_ name: DataName, _ place: String) -> Bool {
            query.isWhole && data.isEmptySubstitute(name, at: place)
        }
        var found: [(StoredData, place: String)] = []
        for volume in try await docker.volumes(labels: []) {
            let labels = volume.Labels ?? [:]
            let isOwn = labels[ContainerNames.siteLabel] == data.site
            let app = ofImages[volume.Name] ?? (isOwn ? labels[ContainerNames.appLabel] : nil)
            var stored = StoredData(part: part(.volume(volume.Name), app: app), app: app)
            guard query.names.contains(stored.part.name) || query.isWhole && app != nil && !volume.isGivenBack else {
                continue
            }
            if stored.part.target == DataPart.singleFiles, let app {
                guard (try? await data.hasSingleFiles(app)) != false
                else { continue }
            }
            guard volume.isPlain else {
                inventory.stored.append(stored)
                continue
            }
            guard !isDiscarded(volume, by: discarded), !isMissing(.volume(volume.Name), volume.Mountpoint) else {
                continue
            }
            stored.app = app ?? data.piece(.volume(volume.Name), at: volume.Mountpoint)?.user.app
            stored.isStale = await data.isStale(.volume(volume.Name))
            found.append((stored, volume.Mountpoint))
        }
        let used = query.isWhole ? data.ledger.pieces.map(\.name).filter { data.folders.isCarried($0.name) } : []
        for name in Set(query.names + used).sorted() where name.kind == .folder && isVisible(name.name) {
            guard let place = try? await data.path(of: name), !isMissing(name, place) else { continue }
            var stored = StoredData(part: DataPart(name: name), app: data.ledger[name]?.user.app)
            stored.isStale = await data.isStale(name)
            found.append((stored, place))
        }
        for entry in query.isWhole ? data.setAsideData : [] {
            var stored = StoredData(part: part(entry), app: entry.id.app)
            (stored.setAsideAt, stored.expires) = (entry.time, entry.expires)
            found.append((stored, entry.place))
        }
        for (stored, place) in found where DataFolders.kind(at: place) != nil {
            // A folder that the device keeps to itself may be a whole disk.
            let isMeasured =
                query.isWhole && (stored.part.name.kind != .folder || data.folders.isCarried(stored.part.name.name))
            inventory.stored.append(try await describe(stored, at: place, isMeasured: isMeasured))
        }
        inventory.stored.removeAll { stored in
            deleted.contains { deletion in
                let isSpared = deletion.sparesSingleFiles && stored.part.target == DataPart.singleFiles
                return deletion.name == stored.part.name && deletion.name.kind != .folder && !isSpared
            }
        }
        for image in query.images {
            inventory.imageVolumes[image] = try? await docker.image(image).map { $0.volumePaths }
        }
        if let apps = query.layers { inventory.unmountedDatabases = try await databases(inLayersOf: apps) }
        if let names = query.written { inventory.writers = try await data.otherWriters(of: names) }
        return inventory
    }

    /// Gives the deletions of this data some seconds, in which the containers of removed apps go.
    ///
    /// - Returns: all deletions that are still due. Their data counts as gone.
    private func awaitDeletions(of names: [DataName]) async throws -> [DataDeletion] {
        let end = ContinuousClock.now + .seconds(10)
        while true {
            let open = try await containers.performDeletions(try await placements.current()) { names.contains($0.name) }
            guard !open.isEmpty, ContinuousClock.now < end else { return data.ledger.dueDeletions }
            try await Task.sleep(for: .milliseconds(500))
        }
    }

    private func databases(inLayersOf apps: [String]) async throws -> [String: [String]] {
        var found: [String: [String]] = [:]
        for running in try await containers.listStates() where running.state == .running && apps.contains(running.app) {
            guard let container = try await docker.container(running.id) else { continue }
            let paths = try await data.databases(inLayerOf: container)
            if !paths.isEmpty { found[running.app] = Array(paths.prefix(DatabaseFiles.namedLimit)) }
        }
        return found
    }

    /// Whether the operator has removed it with its app, so that it will be gone in a moment.
    func isDiscarded(_ volume: DockerVolume, by orders: [DiscardedVolumes]) -> Bool {
        let (labels, user) = (volume.Labels ?? [:], data.ledger[.volume(volume.Name)]?.user)
        let app = user?.app ?? labels[ContainerNames.appLabel]
        let name = part(.volume(volume.Name), app: app).name
        guard name.kind == .image || labels[ContainerNames.siteLabel] == data.site,
            let incarnation = user?.incarnation ?? labels[ContainerNames.incarnationLabel].flatMap(UInt64.init)
        else { return false }
        return orders.contains { order in
            incarnation < order.incarnation
                && (name.kind == .image ? order.app == app : order.data?.contains(name) ?? (order.app == app))
        }
    }

    /// Whether the device's owner lets apps use the path. A NAS is not asked, as that may take forever.
    private func isVisible(_ path: String) -> Bool {
        let folders = data.folders
        return folders.isCarried(path)
            || Facts.forbidden([path], allowed: folders.allowed) == nil
                && folders.mounts.entry(of: path)?.isShared != true
    }

    private func describe(_ stored: StoredData, at place: String, isMeasured: Bool) async throws -> StoredData {
        var stored = stored
        stored.isEmpty = try await runBlocking { [folders = data.folders] in !folders.hasFiles(place) }
        guard isMeasured else { return stored }
        guard let summary = try? await runBlocking({ try TreeSummary(of: place) }) else {
            stored.bytes = 0
            return stored
        }
        stored.bytes = summary.diskBytes
        stored.changedAt = summary.modifiedAt > 0 ? summary.modifiedAt / 1_000 * 1_000 : nil
        if let entry = data.ledger.setAside.first(where: { $0.place == place && $0.cause == .updated }) {
            // `poise rollback` warns if it has changed after it was kept. An mtime alone may be any.
            let isChanged = (try? await data.changedFiles(of: entry))?.isEmpty == false
            stored.changedAt = stored.changedAt.map { isChanged ? max($0, entry.time + 1) : min($0, entry.time) }
        }
        return stored
    }
}

/// Recognizes the files of common databases.
enum DatabaseFiles {
    /// Of one app.
    static let namedLimit = 3
    /// Of PostgreSQL, MariaDB, MongoDB, Redis, Mosquitto, InfluxDB and LMDB.
    private static let names = [
        "PG_VERSION", "ibdata1", "WiredTiger", "dump.rdb", "appendonly.aof.manifest", "mosquitto.db", "influxd.bolt",
        "data.mdb",
    ].map { Array($0.utf8) }
    static let sqliteHeader = Array("SQLite format 3\0".utf8)
    /// Bytes of the smallest page of SQLite.
    private static let pageSize = 512

    /// It blocks.
    static func find(in folder: String) throws -> [String] {
        let tree = try FileTree(folder)
        var found: [String] = []
        try FileTree(folder).list(isLive: true) { path, status in
            guard status.kind == S_IFREG else { return }
            let isNamed = names.contains(Array(path.names.last ?? []))
            guard isNamed || Int(status.st_size).isMultiple(of: pageSize) else { return }
            if isNamed || (try? tree.place(path).read(limit: sqliteHeader.count)) == sqliteHeader {
                found.append("\(path)".normalizedPath)
            }
        }
        return found.sorted()
    }
}

extension DockerVolume {
    /// Whether Docker Compose has got it from `poise adopt --back`, which leaves a mark. Docker can't remove a label.
    var isGivenBack: Bool { access(DataFolders.parent(Mountpoint) + "/poise-given-back", F_OK) == 0 }
}

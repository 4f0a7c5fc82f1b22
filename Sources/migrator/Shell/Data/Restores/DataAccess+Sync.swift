import Contracts
import Glibc
import MigratorCore
import MigratorStorage
import Runtime
import Synchronization

/// This device's side of keeping a user's folder in step with its data. The command decides what happens to each file.
extension DataAccess {
    /// Bytes of a ``FolderQuery`` or ``FolderMerge``.
    static let syncLimit = 512 << 20
    /// Two projects may have the same files.
    private static let merging = Mutex(())

    func sync(_ request: DataRequest, _ body: RequestBody) async throws -> Response {
        var bytes: [UInt8] = []
        for try await chunk in body {
            bytes += chunk
            guard bytes.count <= Self.syncLimit else { throw Problem(409, "refused", "there are too many files") }
        }
        guard let item = request.items.first, item.part.name.kind != .image, let name = try local(item.part) else {
            throw Problem(400, "invalid-json", "name a volume or a folder")
        }
        do {
            if request.action == .merge {
                let time = try await merge(try FolderMerge(encoded: bytes), into: name, item)
                return Response(type: "application/octet-stream", bytes: time.encoded)
            }
            let (query, root) = (try FolderQuery(encoded: bytes), try await presentPlace(of: name))
            guard request.action == .list else { return try await pick(query.paths, of: name, at: root, item) }
            var listing = try await runBlocking { try Self.list(query, at: root, isVolume: name.kind == .volume) }
            listing.shiftsOwners = try await docker.info().userNamespace != nil
            return Response(type: "application/octet-stream", bytes: listing.encoded)
        } catch let error as ByteCodingError {
            throw Problem(400, "invalid-json", "\(error)")
        }
    }

    /// Where migrator finds the data, on the same mount as all other files of the device, so that they can be renamed.
    private func presentPlace(of name: DataName) async throws -> String {
        let placement = try await placements.current()
        try await containers.completeDeletions(of: [name], placement)
        for app in placement.apps where app.move != nil && app.specification.data.contains(where: name.overlaps) {
            throw Problem(409, "moved", "\(app.specification.name) is being moved with \(name)")
        }
        let volume = name.kind == .volume ? try await data.volume(name) : nil
        let isDiscarded = volume.map { self.isDiscarded($0, by: placement.discardedVolumes) }
        guard let place = try await data.path(of: name), isDiscarded != true, await !isStale(name) else {
            throw Problem(404, "unknown-data", "the device doesn't have \(name)")
        }
        return try onHost(place)
    }

    /// Also if a move has left a folder around it.
    private func isStale(_ name: DataName) async -> Bool {
        for piece in data.ledger.pieces where piece.name.contains(name) {
            if await data.isStale(piece.name) { return true }
        }
        return false
    }

    private func onHost(_ place: String) throws -> String {
        place.hasPrefix(data.folders.host + "/") ? place : data.folders.host + (try data.folders.resolve(place))
    }

    // MARK: Reading

    /// It blocks.
    private static func list(_ query: FolderQuery, at root: String, isVolume: Bool) throws -> FolderListing {
        let (tree, marks) = (try SyncedTree(root), try ShipmentMarks(root))
        var listing = FolderListing(syncedAt: marks.syncedAt)
        listing.lacksHistory = isVolume && marks.lacksHistory
        var (rest, listed, counted) = (query.paths, Set(query.paths), Set(query.counted))
        while let path = rest.popLast() {
            var entry = FolderListing.Entry(path, try tree.state(at: path), shipped: marks.shipped(to: path))
            if entry.state?.kind == .file {
                let start = try? tree.place(path).read(limit: DatabaseFiles.sqliteHeader.count)
                entry.isDatabase = start == DatabaseFiles.sqliteHeader
            }
            if entry.isDatabase { rest += path.journals.filter { listed.insert($0).inserted } }
            if counted.remove(path) != nil {
                try tree.scan(path) { inner, _, _ in if inner != path { entry.count += 1 } }
            }
            listing.entries.append(entry)
        }
        guard query.isWhole else { return listing }
        try tree.scan { path, _, status in
            guard !listed.contains(path) else { return }
            listing.entries.append(FolderListing.Entry(path, FileState(status), shipped: marks.shipped(to: path)))
        }
        return listing
    }

    private func pick(_ paths: [TreePath], of name: DataName, at root: String, _ item: DataRequest.Item) async throws
        -> Response
    {
        let part = LocalSnapshot.Part(SnapshotContent.Piece(name), at: root)
        let scratch = try await data.scratchFolder(for: .volume(""))
        try await runBlocking {
            let (tree, top) = (try SyncedTree(root), TreePath.root.appending(Array(part.leaf.utf8)))
            // tar would follow a link that the app has put in the place of a folder.
            let present = try paths.filter { try tree.status(at: $0) != nil }
            try DurableFile(path: "\(scratch)/list").write(present.flatMap { top.appending($0).bytes + [0] })
        }
        return .stream(type: "application/octet-stream") { writer in
            defer { try? FileTree.remove(scratch) }
            let export = TarExport(folders: [item.folder ?? ""]) { try await writer.write($0) }
            try await export.send(filesIn: "\(scratch)/list", of: part)
        }
    }

    // MARK: Writing

    private func merge(_ merge: FolderMerge, into name: DataName, _ item: DataRequest.Item) async throws -> Int64 {
        let unpacked = received.withLock { $0.removeValue(forKey: item.part) }
        defer { if let unpacked { try? FileTree.remove(unpacked.scratch) } }
        let root = merge.kind == .change ? try await presentPlace(of: name) : try await makePlace(for: name)
        let source = try unpacked.map { try onHost($0.files) }
        let leaf = name.name.split(separator: "/").last ?? ""
        let kept = try onHost("\(data.dockerRoot)/poise-replaced-files/\(WallClock.nowMilliseconds())") + "/\(leaf)"
        let (users, mounted) = (try await docker.info().userNamespace, try await mountedPaths(in: name))
        let top = data.folders.host + (try data.folders.resolve(ProjectTree.root))
        let above = sequence(first: DataFolders.parent(root), next: DataFolders.parent).prefix {
            DataName.isBelow($0, top)
        }
        return try await runBlocking { [above = Array(above)] in
            try Self.merging.withLock { _ in
                var steps = try merge.kind == .overlay ? source.map(Self.overlay) ?? [] : merge.steps
                // The chain may have forgotten files that are still here.
                for index in steps.indices where merge.kind == .first { steps[index].keeps = true }
                var writer = TreeMerge(into: try SyncedTree(root), from: try source.map(SyncedTree.init)) {
                    try Folder.make(DataFolders.parent(kept))
                    return try SyncedTree(kept)
                }
                (writer.mounted, writer.adjust) = (mounted, { users?.onDevice($0) ?? $0 })
                if let path = try writer.surprise(in: steps) {
                    throw Problem(409, "changed", "an app has just changed \(path) in \(name)")
                }
                try writer.perform(steps)
                let marks = try ShipmentMarks(root)
                if merge.kind != .overlay { try marks.note(steps, above: above) }
                return marks.syncedAt
            }
        }
    }

    /// With Poise's own files, which tell what was shipped into a volume.
    private static func overlay(of source: String) throws -> [FolderStep] {
        var paths = [TreePath.root]
        if DataFolders.kind(at: source) == S_IFDIR {
            paths = []
            try FileTree(source).list(isLive: false) { path, _ in paths.append(path) }
        }
        return paths.map { FolderStep(.write, $0, nil, expected: nil, keeps: true) }
    }

    /// For data that this device gets. What a move has left in its place is set aside.
    private func makePlace(for name: DataName) async throws -> String {
        guard name.kind == .folder else { return try await presentPlace(of: name) }
        let id = AppIncarnation(app: "none", incarnation: UInt64(WallClock.nowMilliseconds()))
        for piece in data.ledger.pieces where piece.name.overlaps(name) {
            if await data.isStale(piece.name) { try await data.retire(piece.name, for: id, .replaced) }
        }
        let real = try data.folders.locate(name.name)
        try data.folders.checkDisk(of: real)
        try data.folders.make(DataFolders.parent(real))
        return data.folders.host + real
    }

    /// The paths in it that running containers mount.
    private func mountedPaths(in name: DataName) async throws -> Set<TreePath> {
        let used = try await data.users(of: name).flatMap { $0.Mounts ?? [] }.compactMap(\.data).filter(name.contains)
        return Set(
            used.compactMap {
                TreePath(below: String(decoding: $0.name.utf8.dropFirst(name.name.utf8.count), as: UTF8.self))
            })
    }
}

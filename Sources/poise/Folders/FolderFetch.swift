import Contracts
import Glibc
import PlannerDocuments
import Runtime

/// Brings what apps have written into a folder of this device, once they have stopped.
struct FolderFetch {
    /// The part of a disk that stays free, and the most that this may be.
    private static let (reserveShare, reserveLimit): (Int64, Int64) = (10, 1 << 30)

    let folder: UserFolder
    let client: DataClient

    /// Says what stays in the cluster, and how to get it. A failure doesn't fail the command, because nothing is lost.
    ///
    /// - Parameter removed: the apps that have just gone.
    static func afterRemoval(
        of removed: [AppSpecification], in project: String?, file: RemovalScope.File?, _ client: DataClient
    )
        async throws
    {
        let site = try await SiteData(client.planner)
        var staying = DataName.outermost(
            removed.flatMap(\.data).filter { ProjectTree.contains($0.name) && !ReaderCopies.isCopy($0) })
        let (own, used) = (Set(removed.compactMap(\.project) + [project].compactMap(\.self)), staying)
        // A project that is down already has left in the cluster what these apps were still writing to.
        let placed = Set(site.apps.compactMap(\.specification.project))
        let down = Set(try KnownFolders().all().map(\.project)).subtracting(placed).subtracting(own)
        for project in own.sorted() + (used.isEmpty ? [] : down.sorted()) {
            let isOfFile = file?.project == project
            guard !isOfFile || file?.folder != nil,
                let (folder, known) = try KnownFolders().folder(of: project, named: isOfFile ? file?.folder : nil)
            else { continue }
            let fetch = FolderFetch(folder: folder, client: client)
            for root in FolderSync.Root.all(of: known.mounts.filter { $0.data != $0.readerCopy })
            where own.contains(project) || used.contains(where: { $0 != root.name && root.name.contains($0) }) {
                staying.removeAll(where: root.name.contains)
                let reason: String?
                do {
                    reason = try await fetch.fetch(
                        root, site, wasUsed: removed.flatMap(\.data).contains(where: root.name.overlaps))
                } catch {
                    reason = "\(root.shown([.root])) lacks what the apps have written: \(error)"
                }
                if let reason { Console.show("note: \(reason). \(remedy(for: root.name))") }
            }
        }
        for name in staying {
            Console.show("note: what the apps have written to \(name) stays in the cluster. \(remedy(for: name))")
        }
    }

    private static func remedy(for name: DataName) -> String {
        "To get the cluster's files: poise volumes copy \("\(name)".quotedForShell) "
            + "\((name.name.name + ".copy").quotedForShell)"
    }

    /// - Returns: nil if the device doesn't have the data.
    func plan(
        for name: DataName, at path: String, on device: SiteData.Device, tracked: (FolderState) throws -> Set<TreePath>
    )
        async throws -> (plan: FetchPlan, state: FolderState, forgotten: SyncRecord.Changes)?
    {
        guard var listing = try await client.list(FolderQuery(isWhole: true), of: name, on: device.id) else {
            return nil
        }
        var state = try folder.state(of: path, record: try KnownFolders().files(at: path, of: folder))
        let forgotten = state.forgetSyncs(after: listing.syncedAt)
        let query = FetchPlan.query(for: state, after: listing)
        if !query.paths.isEmpty {
            listing.entries += try await client.list(query, of: name, on: device.id)?.entries ?? []
        }
        return (FetchPlan(state, listing, tracked: try tracked(state)), state, forgotten)
    }

    /// - Returns: what the folder lacks, and why; nil if it has all.
    private func fetch(_ root: FolderSync.Root, _ site: SiteData, wasUsed: Bool) async throws -> String? {
        let (shown, holders) = (root.shown([.root]), site.holders(around: root.name))
        guard !holders.isEmpty || site.record(root.name) != nil else { return nil }
        let writer = site.users(of: root.name).first { app in
            app.isPlaced
                && app.specification.data.contains { $0.overlaps(root.name) && !app.specification.onlyReads($0) }
        }
        if let writer {
            return wasUsed ? "\(shown) is not brought up to date, because \(writer.name) still writes to it" : nil
        }
        guard let device = holders.first, holders.count == 1, !device.isAbsent else {
            return "\(shown) is not brought up to date, because its device is away"
        }
        guard
            let (plan, state, forgotten) = try await plan(
                for: root.name, at: root.path, on: device, tracked: { try tracked(in: root.path, $0) })
        else { return nil }
        try Files.makeFolder(root.path.folder)
        // On the file system of the root, which may be a mount point.
        let isMounted =
            Files.status(of: root.path).map { $0.st_dev != Files.status(of: root.path.folder)?.st_dev } == true
        let near = isMounted || root.path == folder.path ? root.path : root.path.folder
        guard plan.bytes == 0 || plan.bytes < Self.room(at: near) else {
            return "\(shown) has no room for the \(Amount.bytes(plan.bytes)) that the apps have written"
        }
        if !plan.steps.isEmpty { try await perform(plan, root, on: device, near: near) }
        try await remember(plan, state, forgotten, root, on: device)
        guard !plan.left.isEmpty else { return nil }
        return
            "the apps have changed \(root.shown(plan.left)), which Git tracks or you have changed too, so yours stays"
    }

    private static func room(at path: String) -> Int64 {
        var disk = statvfs()
        guard statvfs(path, &disk) == 0 else { return 0 }
        let reserve = min(reserveLimit, Int64(disk.f_blocks) * Int64(disk.f_frsize) / reserveShare)
        return Int64(disk.f_bavail) * Int64(disk.f_frsize) - reserve
    }

    private func perform(_ plan: FetchPlan, _ root: FolderSync.Root, on device: SiteData.Device, near: String)
        async throws
    {
        let lock = try Files.lock("\(KnownFolders().stateFolder)/fetching.lock")
        let (scratch, kept) = ("\(near)/\(SyncedTree.scratchName)", "\(near)/\(SyncedTree.replacedName)/\(time(nil))")
        let removal = Interruption { Files.remove(scratch) }
        defer { withExtendedLifetime(lock, removal.perform) }
        Files.remove(scratch)
        let writes = plan.steps.filter { $0.action == .write }.map(\.path)
        var source: SyncedTree?
        if !writes.isEmpty {
            let progress = TransferProgress("fetching \(root.shown([.root])) from \(device.name)", total: plan.bytes)
            source = try SyncedTree(
                try await client.pick(writes, of: root.name, on: device.id, into: scratch, progress))
            try Files.sync(scratch, wholeDisk: true)
        }
        let merge = TreeMerge(into: try SyncedTree(root.path), from: source) {
            try Files.makeFolder(kept)
            return try SyncedTree("\(kept)/\(root.path.name)")
        }
        if let path = try merge.surprise(in: plan.steps) {
            throw Failure("\(root.shown([path])) has changed meanwhile")
        }
        try merge.perform(plan.steps)
        if Files.exists(kept) { Console.show("your versions of files that no app has overwritten are kept in \(kept)") }
    }

    private func remember(
        _ plan: FetchPlan, _ state: FolderState, _ forgotten: SyncRecord.Changes, _ root: FolderSync.Root,
        on device: SiteData.Device
    ) async throws {
        var changes = forgotten
        if !plan.steps.isEmpty || !plan.equal.isEmpty {
            let notes = (plan.steps.map(\.path) + plan.equal).map {
                FolderStep(.note, $0, nil, expected: nil, keeps: true)
            }
            let time = try await client.merge(FolderMerge(.change, steps: notes), into: root.name, on: device.id)
            let tree = try SyncedTree(root.path)
            for (path, isNew) in plan.steps.map({ ($0.path, $0.action == .write) }) + plan.equal.map({ ($0, true) }) {
                let origin = isNew ? .app : state.record[path]?.origin ?? .app
                changes[path] = .some(
                    try tree.status(at: path).flatMap { status in
                        let stamp = FolderState.stamp(of: status, at: path == .root ? root.path : nil)
                        return try tree.state(at: path).map {
                            SyncedFile($0, stamp: stamp, syncedAt: time, origin: origin)
                        }
                    })
            }
        }
        try KnownFolders().record.save(changes, below: folder.key(of: root.path))
    }

    /// The files that Git tracks, in a repository around the path or in one that the user has put into it.
    private func tracked(in path: String, _ state: FolderState) throws -> Set<TreePath> {
        func list(_ name: String, in folder: String) throws -> [TreePath]? {
            let git = [
                "git", "-c", "safe.directory=*", "-c", "core.fsmonitor=false", "--literal-pathspecs", "-C", folder,
            ]
            let result = try Program(git + ["ls-files", "-z", "--recurse-submodules", "--", name]).result(quietly: true)
            return result.succeeded ? result.bytes.split(separator: 0).map { TreePath.root.appending(Array($0)) } : nil
        }
        // Without Git nobody can tell which of the user's files these are.
        let ofUser = state.record.filter { $0.value.origin == .user && $0.value.state.kind != .folder }.keys
        var tracked: Set<TreePath> = []
        if sequence(first: path.folder, next: { $0 == "/" ? nil : $0.folder }).contains(where: {
            Files.exists("\($0)/.git")
        }) {
            let top = TreePath.root.appending(Array(path.name.utf8))
            tracked.formUnion(
                try list(path.name, in: path.folder)?.compactMap { $0.relative(to: top) } ?? Array(ofUser))
        }
        for inner in state.paths where inner.name.elementsEqual(".git".utf8) && state[inner]?.origin == .user {
            tracked.formUnion(try list(".", in: "\(path)\(inner.parent)")?.map(inner.parent.appending) ?? Array(ofUser))
        }
        return tracked
    }
}

import Contracts
import Glibc
import Runtime

/// A folder or a single file of the user: what it had at its last sync, and how it differs now.
struct FolderState {
    var record: [TreePath: SyncedFile]
    /// New files, and those that may have changed, with their fingerprints.
    var changed: [TreePath: SyncedFile] = [:]
    var deleted: Set<TreePath> = []
    /// Whether it is within the limits of a ``FilePack``.
    var isSmall = true
    var bytes: Int64 = 0

    /// As it is now.
    subscript(path: TreePath) -> SyncedFile? { changed[path] ?? (deleted.contains(path) ? nil : record[path]) }

    var paths: [TreePath] { Array(changed.keys) + record.keys.filter { changed[$0] == nil && !deleted.contains($0) } }

    /// Takes back what the data no longer has, because a restore or a failover has brought an earlier state. The user's
    /// files are then shipped again, and those of an app are not.
    mutating func forgetSyncs(after time: Int64) -> SyncRecord.Changes {
        var changes: SyncRecord.Changes = [:]
        for (path, file) in record where file.syncedAt > time {
            if file.origin == .user, !deleted.contains(path) {
                changed[path] = changed[path] ?? file
                record[path] = nil
                changes[path] = .some(nil)
            } else {
                record[path] = file.from(.contested)
                changes[path] = record[path]
            }
        }
        return changes
    }
}

extension FolderState {
    /// Reads only the files that have changed.
    ///
    /// - Parameters:
    ///   - location: nil if nothing is there.
    ///   - isCopy: whether a client has sent the files. Then none has its own stamp.
    ///   - omitted: what that client has left out.
    init(at location: String?, record: [TreePath: SyncedFile], isCopy: Bool = false, omitted: [TreePath] = []) throws {
        self.init(record: record)
        var (unseen, count, size) = (record, 0, Int64(0))
        if let location, Files.exists(location) {
            let tree = try SyncedTree(location)
            try tree.scan { path, place, status in
                let state = FileState(status)
                guard state.kind != .other else { return }
                (count, size) = (count + 1, size + state.size)
                guard count <= FolderQuery.fileLimit else {
                    throw InputError(
                        "\(location) has more than \(FolderQuery.fileLimit) files", "use POISE_DATA for it")
                }
                let stamp = isCopy ? 0 : Self.stamp(of: status, at: path == .root ? location : nil)
                if let known = unseen.removeValue(forKey: path), known.stamp == stamp,
                    known.state.isUnwritten(since: state),
                    known.state.hasSameRights(as: state), !isCopy
                {
                    return
                }
                changed[path] = try tree.state(of: place, status).map { SyncedFile($0, stamp: stamp) }
            }
        }
        deleted = Set(unseen.keys).subtracting(omitted)
        (isSmall, bytes) = (count < FilePack.fileLimit && size <= FilePack.byteLimit, size)
    }

    /// See ``SyncedFile/stamp``. Of folders only the root has one.
    static func stamp(of status: stat, at root: String?) -> Int64 {
        guard status.kind == S_IFDIR else { return status.st_ctim.nanoseconds }
        guard let origin = root.flatMap(FileOrigin.init) else { return 0 }
        return Int64(
            truncatingIfNeeded: origin.birth.map { $0.seconds &* 1_000_000_000 &+ $0.nanoseconds } ?? origin.number)
    }
}

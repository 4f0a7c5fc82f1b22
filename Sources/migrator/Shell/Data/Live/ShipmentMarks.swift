import Contracts
import Glibc
import Identity
import MigratorCore
import Runtime

/// What users' folders have last shipped into a piece of data. A fresh clone has no other way to tell its own edits
/// from the app's. Its functions block.
///
/// The marks are extended attributes. So apps don't meet them, and each move, standby and backup has those that fit
/// its files. A folder has the marks of its first files, which outlive a file that the app deletes or replaces. Each
/// file has its own too, because a folder's attributes have little room.
final class ShipmentMarks {
    private struct Mark: ByteCodable {
        /// ext4 gives all attributes of a file 4 KiB.
        static let limit = 200

        /// See ``FolderListing/syncedAt``.
        var syncedAt: Int64 = 0
        /// Fingerprints by the hash of a name.
        var shipped: [UInt64: UInt64] = [:]

        init(syncedAt: Int64 = 0, shipped: [UInt64: UInt64] = [:]) {
            (self.syncedAt, self.shipped) = (syncedAt, shipped)
        }

        func encode(to writer: inout ByteWriter) {
            writer.integer(syncedAt)
            writer.list(shipped.sorted(by: <).flatMap { [$0.key, $0.value] })
        }

        init(from reader: inout ByteReader) throws {
            syncedAt = try reader.integer()
            let numbers: [UInt64] = try reader.list("marks", limit: 2 * Self.limit)
            for index in stride(from: 1, to: numbers.count, by: 2) { shipped[numbers[index - 1]] = numbers[index] }
        }
    }

    /// Apps don't see the first. Only the second can be set from inside a user namespace.
    private static let names = ["trusted.poise.synced", "user.poise.synced"]

    private let root: String
    private let tree: SyncedTree
    private var folders: [TreePath: Mark] = [:]
    /// By folder: the record of a ``ShippedVolume`` that it has been.
    private var earlier: [TreePath: ShipmentRecord?] = [:]

    init(_ root: String) throws { (self.root, tree) = (root, try SyncedTree(root)) }

    var syncedAt: Int64 { Self.read(try? tree.place(.root)).syncedAt }

    /// Whether a volume from before format 6 has files of which nobody knows where they are from.
    var lacksHistory: Bool {
        syncedAt == 0 && record(in: .root) == nil && ShippedVolume(root: root).mark == nil
    }

    /// 0 if nothing was shipped to this path.
    func shipped(to path: TreePath) -> UInt64 {
        let key = self.key(of: path)
        if path != .root, let found = mark(ofFolder: path.parent).shipped[key] { return found }
        if let found = Self.read(try? tree.place(path)).shipped[key] { return found }
        for folder in path.ancestors {
            guard let text = record(in: folder)?[path.relative(to: folder) ?? path] else { continue }
            return text == ShippedFolder.folderFingerprint ? FileState.folderFingerprint : UInt64(text, radix: 16) ?? 0
        }
        return 0
    }

    /// Notes what the steps of a merge have shipped and removed. A note that keeps its path is of a fetch, and only
    /// sets the time.
    ///
    /// - Parameter above: the folders around the data. Another project may keep one of them in step.
    func note(_ steps: [FolderStep], above: [String]) throws {
        let time = max(syncedAt + 1, WallClock.nowMilliseconds())
        var changed: Set<TreePath> = [.root]
        for step in steps {
            if step.action == .note, step.keeps {
                changed.formUnion([step.path] + step.path.ancestors)
                continue
            }
            let (key, fingerprint) = (self.key(of: step.path), step.state?.fingerprint)
            if let fingerprint, step.state?.kind != .folder {
                Self.write(Mark(syncedAt: time, shipped: [key: fingerprint]), to: try? tree.place(step.path))
            }
            guard step.path != .root else { continue }
            let parent = step.path.parent
            if mark(ofFolder: parent).shipped[key] != nil || mark(ofFolder: parent).shipped.count < Mark.limit {
                folders[parent]?.shipped[key] = fingerprint
            }
            if changed.insert(parent).inserted { changed.formUnion(parent.ancestors) }
        }
        // The root is the last, because its time says that the merge is complete.
        for path in changed.sorted(by: >) {
            Self.write(Mark(syncedAt: time, shipped: mark(ofFolder: path).shipped), to: try? tree.place(path))
        }
        for folder in above {
            let place = try SyncedTree(folder).place(.root)
            var mark = Self.read(place)
            mark.syncedAt = max(mark.syncedAt, time)
            Self.write(mark, to: place)
        }
        try tree.place(.root).open(O_RDONLY).writeToDisk()
    }

    private func mark(ofFolder path: TreePath) -> Mark {
        if folders[path] == nil { folders[path] = Self.read(try? tree.place(path)) }
        return folders[path] ?? Mark()
    }

    private func record(in folder: TreePath) -> ShipmentRecord? {
        if let known = earlier[folder] { return known }
        let hasRecord = (try? tree.status(at: folder.appending(Array(SyncedTree.earlierRecordName.utf8)))) != nil
        let record = hasRecord ? try? ShippedVolume(root: "\(root)\(folder)").record() : nil
        earlier[folder] = record
        return record
    }

    /// Of its name, which is the same for a project that has the folder around the root.
    private func key(of path: TreePath) -> UInt64 {
        let name = path == .root ? TreePath(below: root)?.name ?? [] : path.name
        return Digest(of: Array(name), domain: "poise/shipped-name/1").number
    }

    private static func read(_ place: FileTree.Place?) -> Mark {
        names.lazy.compactMap { place?.extendedAttribute($0) }.first.flatMap { try? Mark(encoded: $0) } ?? Mark()
    }

    /// Without it, the user is asked more often.
    private static func write(_ mark: Mark, to place: FileTree.Place?) {
        _ = names.contains { place?.setExtendedAttribute($0, mark.encoded) == true }
    }
}

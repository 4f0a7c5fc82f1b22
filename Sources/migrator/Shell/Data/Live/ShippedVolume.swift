import CLinux
import Contracts
import Glibc
import Identity
import MigratorCore
import MigratorStorage
import Runtime
import Synchronization
import Transport

/// The volume of a ``ShippedFolder``. Its functions block.
///
/// The record of what was shipped is a file in the volume, so each move, standby and backup has the record that
/// fits its data. Until a file is shipped, an extended attribute stands for it: `initdb` wants an empty folder.
struct ShippedVolume: Sendable {
    enum Mark: String {
        /// The folder is not completely taken over, and no app has run with it.
        case new
        /// There was nothing to take over.
        case empty
    }

    static let recordPath = "\(recordPlace)"
    private static let recordPlace = TreePath.root.appending(Array(SyncedTree.earlierRecordName.utf8))
    /// Apps don't see the first. Only the second can be set from inside a user namespace.
    private static let markNames = ["trusted.poise.shipped", "user.poise.shipped"]
    /// Apps that share a volume start at the same time.
    private static let shipping = Mutex(())

    /// Its folder on this device.
    let root: String
    var userNamespace: UserNamespace?

    // MARK: The record

    var mark: Mark? {
        for name in Self.markNames {
            var value = [UInt8](repeating: 0, count: 16)
            let count = lgetxattr(root, name, &value, value.count)
            if count > 0 { return Mark(rawValue: String(decoding: value[..<count], as: UTF8.self)) }
        }
        return nil
    }

    private func set(_ mark: Mark?) throws {
        if let value = mark?.rawValue {
            guard Self.markNames.contains(where: { lsetxattr(root, $0, value, value.utf8.count, 0) == 0 }) else {
                throw FileError("set an extended attribute of", root)
            }
        } else {
            for name in Self.markNames { lremovexattr(root, name) }
        }
        try place(.root).folder.writeToDisk()
    }

    /// For a volume that no app has used, before Docker copies the image's files into it.
    func markIfEmpty(_ mark: Mark) throws {
        try Self.shipping.withLock { _ in
            if self.mark != .new, try place(.root).content().isEmpty { try set(mark) }
        }
    }

    /// Nil if an earlier version of Poise has filled the volume, or the app has removed or damaged the record.
    func record() throws -> ShipmentRecord? {
        let place = try place(Self.recordPlace)
        guard let status = try place.status() else { return mark == nil ? nil : ShipmentRecord() }
        guard status.kind == S_IFREG else { return nil }
        return try? JSON.decode(ShipmentRecord.self, from: try read(place))
    }

    // MARK: Reading

    private func place(_ path: TreePath) throws -> FileTree.Place { try FileTree(root).place(path) }

    /// Of a file that is too large to have been shipped, only the first page.
    private func read(_ place: FileTree.Place) throws -> [UInt8] {
        let isWhole = try place.status()?.st_size ?? 0 <= FilePack.byteLimit
        return try place.read(limit: isWhole ? FilePack.byteLimit : Int(getpagesize()))
    }

    private func stored(_ path: TreePath) throws -> StoredFile {
        do {
            let place = try place(path)
            guard let state = try place.status().map(FileState.init) else { return .missing }
            switch state.kind {
            case .folder: return .folder
            case .other: return .other
            case .link: return .link(fingerprint: FilePack.Entry(path, state, try place.linkTarget()).fingerprint)
            case .file:
                let file = FilePack.Entry(path, state, try read(place))
                return .file(
                    fingerprint: state.size <= FilePack.byteLimit ? file.fingerprint : "large",
                    isSQLite: file.content.starts(with: "SQLite format 3\0".utf8))
            }
        } catch let error as FileError where error.isOfChangedTree {
            return error.code == ENOENT ? .missing : .other
        }
    }

    private func isUntouched(_ path: TreePath) throws -> Bool {
        do {
            if let status = try place(path).status() { return status.isAsShipped }
        } catch let error as FileError where error.isOfChangedTree {}
        return try path != .root && isUntouched(path.parent)
    }

    // MARK: Shipping

    /// Takes the folder over, or ships what the user has changed. It can be repeated, wherever it was interrupted.
    ///
    /// - Parameters:
    ///   - isEdited: whether the app has had other files so far.
    ///   - note: is added to ``ShipmentRecord/packs``.
    ///   - keep: gets each file before it is replaced or removed.
    /// - Returns: what it has replaced, though the app had changed that.
    func ship(
        _ pack: FilePack, isEdited: Bool, note: [String: String] = [:],
        keep: (FileTree.Place, TreePath) throws -> Void
    ) throws -> [TreePath] {
        try Self.shipping.withLock { _ in
            // The user's folder has a record, too, if it was copied out of a volume.
            let inner = pack.entries.filter { $0.path != .root && $0.path != Self.recordPlace }
            let wanted = Dictionary(inner.filter { $0.state.kind != .other }.map { ($0.path, $0.fingerprint) }) { $1 }
            let known = try record()
            let isNew = known?.isEmpty == true && mark == .new
            if isNew, let top = pack.entries.first, top.path == .root {
                try SyncedTree(root).place(.root).set(onDevice(top.state))
            }
            guard !wanted.isEmpty || known?.isEmpty == false else {
                if isNew { try set(.empty) }
                return []
            }
            var last = try known ?? ShipmentRecord(inferredFrom: wanted, stored: stored, isUntouched: isUntouched)
            // A shipment changes the times that it was inferred from.
            if known == nil { try store(last) }
            if isEdited {
                let deleted = inner.filter { $0.state.kind == .other }.map(\.path)
                let removal = try Shipment(deleting: deleted, for: wanted, after: last, stored: stored)
                if removal.hasChanges { try apply(removal, pack, keep: keep) }
                last = removal.record
            }
            let shipment = try Shipment(of: wanted, after: last, stored: stored)
            guard isNew || isEdited || shipment.hasChanges && last.isEmpty && shipment.conflicts.isEmpty else {
                return []
            }
            try apply(shipment, pack, keep: keep)
            var record = shipment.record
            record.packs = note.merging(last.packs ?? [:]) { new, _ in new }
            try store(record)
            return isNew ? [] : shipment.conflicts
        }
    }

    /// Beside the volume's folder: on its file system, and out of the app's sight.
    private var drafts: String { DataFolders.parent(root) + "/poise-drafts" }

    private func onDevice(_ state: FileState) -> FileState { userNamespace?.onDevice(state) ?? state }

    private func apply(_ shipment: Shipment, _ pack: FilePack, keep: (FileTree.Place, TreePath) throws -> Void) throws {
        let above = Set(shipment.writes.flatMap(\.ancestors) + [.root])
        let writes = try shipment.writes.union(above.filter { try stored($0) == .missing })
        var entries = Dictionary(above.map { ($0, FilePack.Entry($0, FileState(.folder, mode: 0o755))) }) { $1 }
        for entry in pack.entries where entries[entry.path] != nil || writes.contains(entry.path) {
            entries[entry.path] = entry
        }
        try Folder.remove(drafts)
        defer { try? Folder.remove(drafts) }
        try FilePack(Array(entries.values)).write(to: try SyncedTree(drafts), adjust: onDevice)
        for path in writes.union(shipment.removals).sorted() {
            if case .file = try stored(path) { try keep(try place(path), path) }
        }
        try PacedWriter.flush(tree: drafts)
        let steps =
            writes.map { FolderStep(.write, $0, nil, expected: nil) }
            + shipment.removals.map { FolderStep(.remove, $0, nil, expected: nil) }
        let (volume, source) = (try SyncedTree(root), try SyncedTree(drafts))
        try TreeMerge(into: volume, from: source) { source }.perform(steps)
        for folder in try shipment.emptied.map(place) { unlinkat(folder.folder.descriptor, folder.name, AT_REMOVEDIR) }
        try SyncedTree(root).writeToDisk(foldersOf: shipment.emptied)
    }

    private func store(_ record: ShipmentRecord) throws {
        let (folder, draft) = (try place(.root).folder, drafts + ".record")
        unlink(draft)
        let file = try OpenFile(open(draft, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0o644), draft)
        try file.write(try JSON.encode(record), at: 0)
        // An app may change the modes of all files in its folder.
        let owner = try folder.status()
        try file.check("set the owner of", fchown(file.descriptor, owner.st_uid, owner.st_gid))
        try file.writeToDisk()
        try file.check("rename", renameat(AT_FDCWD, draft, folder.descriptor, SyncedTree.earlierRecordName))
        try folder.writeToDisk()
        try set(nil)
    }
}

extension FilePack.Entry {
    /// As a ``ShipmentRecord`` has it.
    fileprivate var fingerprint: String {
        guard state.kind != .folder else { return ShippedFolder.folderFingerprint }
        return Hex.encode(
            Digest(of: content, domain: state.kind == .link ? "poise/link/1" : "poise/file/1").bytes[..<8])
    }
}

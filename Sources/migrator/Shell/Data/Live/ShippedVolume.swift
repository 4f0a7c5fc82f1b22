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

    static let recordPath = "/\(SyncedTree.earlierRecordName)"
    /// Apps don't see the first. Only the second can be set from inside a user namespace.
    private static let markNames = ["trusted.poise.shipped", "user.poise.shipped"]
    /// Bytes. No larger file is ever shipped.
    private static let fileLimit = 64 << 20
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
        try place("").folder.writeToDisk()
    }

    /// For a volume that no app has used, before Docker copies the image's files into it.
    func markIfEmpty(_ mark: Mark) throws {
        try Self.shipping.withLock { _ in
            if self.mark != .new, try place("").content().isEmpty { try set(mark) }
        }
    }

    /// Nil if an earlier version of Poise has filled the volume, or the app has removed or damaged the record.
    func record() throws -> ShipmentRecord? {
        let place = try place(Self.recordPath)
        guard let status = try place.status() else { return mark == nil ? nil : ShipmentRecord() }
        guard status.kind == S_IFREG else { return nil }
        return try? JSON.decode(ShipmentRecord.self, from: try read(place))
    }

    private func inferredRecord(_ wanted: [String: String]) throws -> ShipmentRecord {
        try ShipmentRecord(inferredFrom: wanted, stored: stored, isUntouched: isUntouched)
    }

    // MARK: Reading

    private func place(_ path: String) throws -> FileTree.Place {
        var writer = ByteWriter()
        writer.byteString(Array(path.utf8.split(separator: UInt8(ascii: "/")).joined(separator: "/".utf8)))
        // Decoding rejects a path that leads outside.
        return try FileTree(root).place(try TreePath(encoded: writer.bytes))
    }

    /// Of a file that is too large, only the first page.
    private func read(_ place: FileTree.Place) throws -> [UInt8] {
        try place.read(limit: try place.status()?.st_size ?? 0 <= Self.fileLimit ? Self.fileLimit : Int(getpagesize()))
    }

    private func stored(_ path: String) throws -> StoredFile {
        do {
            let place = try place(path)
            guard let status = try place.status() else { return .missing }
            guard status.kind == S_IFREG else { return status.kind == S_IFDIR ? .folder : .other }
            let content = try read(place)
            let isWhole = status.st_size <= Self.fileLimit
            return .file(
                fingerprint: isWhole ? AppFile(path: path, content: content).fingerprint : "large",
                isSQLite: content.starts(with: "SQLite format 3\0".utf8))
        } catch let error as FileError where error.isOfChangedTree {
            return error.code == ENOENT ? .missing : .other
        }
    }

    private func isUntouched(_ path: String) throws -> Bool {
        do {
            if let status = try place(path).status() { return status.isAsShipped }
        } catch let error as FileError where error.isOfChangedTree {}
        return try !path.isEmpty && isUntouched(Self.parent(path))
    }

    private static func parent(_ path: String) -> String {
        String(decoding: path.utf8[..<(path.utf8.lastIndex(of: UInt8(ascii: "/")) ?? path.startIndex)], as: UTF8.self)
    }

    /// The user's folder has a record, too, if it was copied out of a volume.
    private static func isShipped(_ path: String) -> Bool { !path.isEmpty && path != recordPath }

    // MARK: Shipping

    /// Whether a start without changed files must call ``ship(_:isEdited:keep:)``.
    func needsFiles() throws -> Bool { try record()?.isEmpty != false }

    /// Takes the folder over, or ships what the user has changed. It can be repeated, wherever it was interrupted.
    ///
    /// - Parameters:
    ///   - isEdited: whether this is an update to other files.
    ///   - keep: gets each file, with its path, before it is replaced.
    /// - Returns: what it has replaced, though the app had changed that.
    func ship(_ files: [String: AppFile], isEdited: Bool, keep: (FileTree.Place, String) throws -> Void) throws
        -> [String]
    {
        try Self.shipping.withLock { _ in
            let wanted = files.filter { Self.isShipped($0.key) }.mapValues(\.fingerprint)
            let known = try record()
            let isNew = known?.isEmpty == true && mark == .new
            if isNew, let folder = files[""] { try setAttributes(of: folder, try place("").folder) }
            guard !wanted.isEmpty else {
                if isNew { try set(.empty) }
                return []
            }
            let last = try known ?? inferredRecord(wanted)
            // A shipment changes the times that it was inferred from.
            if known == nil { try store(last) }
            let shipment = try Shipment(of: wanted, after: last, stored: stored)
            guard isNew || shipment.hasChanges && (isEdited || last.isEmpty && shipment.conflicts.isEmpty) else {
                return []
            }
            try apply(shipment, files, isNew: isNew, keep: keep)
            return isNew ? [] : shipment.conflicts
        }
    }

    /// Beside the volume's folder: on its file system, and out of the app's sight.
    private var drafts: String { DataFolders.parent(root) + "/poise-drafts" }

    private func apply(
        _ shipment: Shipment, _ files: [String: AppFile], isNew: Bool, keep: (FileTree.Place, String) throws -> Void
    ) throws {
        var paths = shipment.writes
        for path in shipment.writes {
            var folder = Self.parent(path)
            while try stored(folder) == .missing, paths.insert(folder).inserted { folder = Self.parent(folder) }
        }
        // Folders come before what is in them.
        let writes = paths.sorted { $0.utf8.lexicographicallyPrecedes($1.utf8) }
        try Folder.remove(drafts)
        try Folder.make(drafts)
        defer { try? Folder.remove(drafts) }
        for (index, path) in writes.enumerated() {
            let file = files[path] ?? AppFile(path: path, isFolder: true, mode: 0o755)
            let draft = try draft(file, at: "\(drafts)/\(index)")
            if isNew {
                try draft.check("set the time of", futimens(draft.descriptor, [ShippedTime.now, ShippedTime.now]))
            }
        }
        for path in writes + shipment.removals.sorted() {
            if case .file = try stored(path) { try keep(try place(path), path) }
        }
        try PacedWriter.flush(tree: drafts)
        for path in shipment.removals { try place(path).remove() }
        for (index, path) in writes.enumerated() { try move("\(drafts)/\(index)", to: path) }
        try syncFolders(of: writes + shipment.removals)
        try store(shipment.record)
    }

    private func store(_ record: ShipmentRecord) throws {
        let folder = try place("").folder.status()
        let path = drafts + ".record"
        unlink(path)
        let file = try draft(AppFile(path: Self.recordPath, content: try JSON.encode(record)), at: path)
        // An app may change the modes of all files in its folder.
        try file.check("set the owner of", fchown(file.descriptor, folder.st_uid, folder.st_gid))
        try file.writeToDisk()
        try move(path, to: Self.recordPath)
        try place("").folder.writeToDisk()
        try set(nil)
    }

    private func draft(_ file: AppFile, at path: String) throws -> OpenFile {
        if file.isFolder, mkdir(path, 0o700) != 0 { throw FileError("make", path) }
        let flags = file.isFolder ? O_RDONLY : O_WRONLY | O_CREAT | O_EXCL
        let draft = try OpenFile(open(path, flags | O_CLOEXEC, 0o600), file.path)
        try draft.write(file.content.bytes, at: 0)
        try setAttributes(of: file, draft)
        return draft
    }

    private func setAttributes(of file: AppFile, _ opened: OpenFile) throws {
        let (owner, group) = userNamespace?.onDevice(owner: file.owner, group: file.group) ?? (file.owner, file.group)
        try opened.check("set the owner of", fchown(opened.descriptor, owner, group))
        try opened.check("set the mode of", fchmod(opened.descriptor, mode_t(file.mode)))
    }

    private func move(_ draft: String, to path: String) throws {
        let place = try place(path)
        try place.check("write", renameat(AT_FDCWD, draft, place.folder.descriptor, place.name))
    }

    private func syncFolders(of paths: [String]) throws {
        let writer = PacedWriter()
        for folder in Set(paths.map(Self.parent)) where try stored(folder) == .folder {
            try writer.include(try place(folder).open(O_RDONLY))
        }
        try writer.flush()
    }
}

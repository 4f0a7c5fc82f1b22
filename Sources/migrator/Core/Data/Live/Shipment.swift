import Contracts
import Identity

/// What a volume has at the path of a file from the user's folder.
public enum StoredFile: Hashable, Sendable {
    case missing
    case folder
    case file(fingerprint: String, isSQLite: Bool)
    case link(fingerprint: String)
    /// A special file, or a path that leads through anything but folders.
    case other

    fileprivate var fingerprint: String? {
        switch self {
        case .missing: nil
        case .folder: ShippedFolder.folderFingerprint
        case .file(let fingerprint, _), .link(let fingerprint): fingerprint
        case .other: ""
        }
    }

    /// A link that the app has made stays, because only files are set aside.
    fileprivate func canBecome(_ wanted: String?, after last: String?) -> Bool {
        if case .link(let own) = self, own != last, own != wanted { return false }
        return self == .missing || self != .other && (self == .folder) == (wanted == ShippedFolder.folderFingerprint)
    }
}

/// What was last shipped into a volume. It keeps the paths that a checkout merely lacks, so that an old file which
/// returns with another one doesn't pass for new.
public struct ShipmentRecord: Codable, Hashable, Sendable {
    /// Fingerprints by the hash of the path, because a web server may hand out the record with the volume's files.
    private var files: [String: String] = [:]
    /// By app: the digest of the last pack that it has shipped. Since format 6.
    public var packs: [String: String]?

    public init() {}

    /// For a volume that has no record. What the app may have touched counts as shipped already, and so stays.
    ///
    /// - Parameter isUntouched: whether a file is as it was shipped. For a missing one: whether its folder is.
    public init(
        inferredFrom wanted: [TreePath: String], stored: (TreePath) throws -> StoredFile,
        isUntouched: (TreePath) throws -> Bool
    ) rethrows {
        for (path, fingerprint) in wanted {
            self[path] = try isUntouched(path) ? try stored(path).fingerprint : fingerprint
        }
    }

    public var isEmpty: Bool { files.isEmpty }

    public subscript(path: TreePath) -> String? {
        get { files[Self.key(path)] }
        set { files[Self.key(path)] = newValue }
    }

    private static func key(_ path: TreePath) -> String {
        Hex.encode(Digest(of: "/".utf8 + path.bytes, domain: "poise/shipped-path/1").bytes.prefix(8))
    }
}

/// Decides which files of the user's folder go into its volume: those that differ from what was last shipped.
///
/// The shell removes, then writes, and stores the record last. If it is interrupted, the next decision is the rest.
public struct Shipment: Sendable {
    /// Whether the record changes.
    public private(set) var hasChanges = false
    /// What it replaces, though the app has changed, made or deleted that. In ascending order.
    public private(set) var conflicts: [TreePath] = []
    public private(set) var writes: Set<TreePath> = []
    /// What the user has deleted and the app has not changed, and the journals of databases that are replaced.
    public private(set) var removals: Set<TreePath> = []
    /// Folders that the user has deleted, the inner ones first. Each goes if it is empty by then.
    public private(set) var emptied: [TreePath] = []
    /// The record afterwards.
    public private(set) var record: ShipmentRecord

    /// - Parameter wanted: the fingerprints of the user's files.
    public init(of wanted: [TreePath: String], after last: ShipmentRecord, stored: (TreePath) throws -> StoredFile)
        throws
    {
        record = last
        var conflicts: Set<TreePath> = []
        for path in wanted.keys.sorted() where last[path] != wanted[path] {
            let unit = try Self.unit(of: path, stored)
            let present = try unit.map(stored)
            guard wanted[unit[0]] != nil, zip(unit, present).allSatisfy({ $1.canBecome(wanted[$0], after: last[$0]) })
            else { continue }
            hasChanges = true
            record[path] = wanted[path]
            for (member, file) in zip(unit, present) where file.fingerprint != wanted[member] {
                if file.fingerprint != last[member] { conflicts.insert(member) }
                if wanted[member] == nil { removals.insert(member) } else { writes.insert(member) }
            }
        }
        self.conflicts = conflicts.sorted()
    }

    /// What comes first: it removes what the user has deleted, and a file that has become a folder or the reverse.
    public init(
        deleting deleted: [TreePath], for wanted: [TreePath: String], after last: ShipmentRecord,
        stored: (TreePath) throws -> StoredFile
    ) throws {
        record = last
        let folder = ShippedFolder.folderFingerprint
        let otherKinds = wanted.filter { ($0.value == folder) != (last[$0.key] == folder) }.keys
        for path in (deleted + otherKinds).sorted(by: >) where last[path] != nil {
            (hasChanges, record[path]) = (true, nil)
            let isUntouched = try Self.unit(of: path, stored).allSatisfy {
                [nil, last[$0]].contains(try stored($0).fingerprint)
            }
            guard isUntouched, case let file = try stored(path), file != .missing else { continue }
            if file == .folder { emptied.append(path) } else { removals.insert(path) }
        }
    }

    /// A database and then its journals, or any other file alone. SQLite applies a journal to whatever database has its
    /// name, so they are shipped together, or not at all.
    private static func unit(of path: TreePath, _ stored: (TreePath) throws -> StoredFile) rethrows -> [TreePath] {
        let database = path.database ?? path
        guard case .file(_, isSQLite: true) = try stored(database) else { return [path] }
        return [database] + database.journals
    }
}

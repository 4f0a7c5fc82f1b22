import Contracts
import Identity

/// What a volume has at the path of a file from the user's folder.
public enum StoredFile: Hashable, Sendable {
    case missing
    case folder
    case file(fingerprint: String, isSQLite: Bool)
    /// A link or a special file, or a path that leads through anything but folders.
    case other

    fileprivate var fingerprint: String? {
        switch self {
        case .missing: nil
        case .folder: ShippedFolder.folderFingerprint
        case .file(let fingerprint, _): fingerprint
        case .other: ""
        }
    }

    fileprivate func canBecome(_ fingerprint: String?) -> Bool {
        self == .missing || self != .other && (self == .folder) == (fingerprint == ShippedFolder.folderFingerprint)
    }
}

/// What was last shipped into a volume. It keeps the paths that have left the user's folder, so that an old file
/// which returns there doesn't pass for a new one.
public struct ShipmentRecord: Codable, Hashable, Sendable {
    /// Fingerprints by the hash of the path, because a web server may hand out the record with the volume's files.
    private var files: [String: String] = [:]

    public init() {}

    /// For a volume that has no record. What the app may have touched counts as shipped already, and so stays.
    ///
    /// - Parameter isUntouched: whether a file is as it was shipped. For a missing one: whether its folder is.
    public init(
        inferredFrom wanted: [String: String], stored: (String) throws -> StoredFile,
        isUntouched: (String) throws -> Bool
    ) rethrows {
        for (path, fingerprint) in wanted {
            self[path] = try isUntouched(path) ? try stored(path).fingerprint : fingerprint
        }
    }

    public var isEmpty: Bool { files.isEmpty }

    public subscript(path: String) -> String? {
        get { files[Self.key(path)] }
        set { files[Self.key(path)] = newValue }
    }

    private static func key(_ path: String) -> String {
        Hex.encode(Digest(of: Array(path.utf8), domain: "poise/shipped-path/1").bytes.prefix(8))
    }
}

/// Decides which files of the user's folder go into its volume: those that differ from what was last shipped.
///
/// The shell removes, then writes, and stores the record last. If it is interrupted, the next decision is the rest.
public struct Shipment: Sendable {
    /// SQLite applies such a file to whatever database has its name. So they are shipped together, or not at all.
    private static let journalSuffixes = ["-wal", "-shm", "-journal"]

    /// Whether the record changes.
    public private(set) var hasChanges = false
    /// What it replaces, though the app has changed, made or deleted that. In ascending order.
    public private(set) var conflicts: [String] = []
    public private(set) var writes: Set<String> = []
    /// The journals of databases that are replaced.
    public private(set) var removals: Set<String> = []
    /// The record afterwards.
    public private(set) var record: ShipmentRecord

    /// - Parameter wanted: the fingerprints of the user's files, by path.
    public init(of wanted: [String: String], after last: ShipmentRecord, stored: (String) throws -> StoredFile) throws {
        record = last
        var conflicts: Set<String> = []
        for path in wanted.keys.sorted() where last[path] != wanted[path] {
            let unit = try Self.unit(of: path, stored)
            let present = try unit.map(stored)
            guard wanted[unit[0]] != nil, zip(unit, present).allSatisfy({ $1.canBecome(wanted[$0]) }) else {
                continue
            }
            hasChanges = true
            record[path] = wanted[path]
            for (member, file) in zip(unit, present) where file.fingerprint != wanted[member] {
                if file.fingerprint != last[member] { conflicts.insert(member) }
                if wanted[member] == nil { removals.insert(member) } else { writes.insert(member) }
            }
        }
        self.conflicts = conflicts.sorted()
    }

    /// A database and then its journals, or any other file alone.
    private static func unit(of path: String, _ stored: (String) throws -> StoredFile) rethrows -> [String] {
        let database = String(path.dropLast(journalSuffixes.first(where: path.hasSuffix)?.count ?? 0))
        guard case .file(_, isSQLite: true) = try stored(database) else { return [path] }
        return [database] + journalSuffixes.map { database + $0 }
    }
}

import Contracts
import Identity
import PlannerCore

/// The tables, and all rows but blocks and headers.
///
/// Each row has a hash of its content. SQLite detects incomplete writes, but no bits that changed on the disk.
extension SQLite {
    /// The file's version if the site has its first format. It grows with the format: see ``SiteFormat``.
    private static let firstVersion: Int64 = 2
    private static let newestVersion = version(of: SiteFormat.newest)
    private static func version(of format: UInt32) -> Int64 { firstVersion + Int64(format - SiteFormat.first) }

    /// Bytes of a page. Each transaction writes whole pages but changes few bytes in them, so small pages write less
    /// (docs/decisions/0027-chain-storage.md has the figures).
    static let pageSize = 512
    /// "Pois" in the header of the file shows that the database is a chain.
    private static let applicationID: Int64 = 0x506F_6973

    /// Creates the tables if the file is new.
    /// - Throws: `StorageError` if another program, or an incompatible version, created the file.
    func prepareSchema(path: String) throws(StorageError) {
        let version = try pragma("user_version")
        let application = try pragma("application_id")
        let tables = try first("SELECT count(*) FROM sqlite_schema") { $0.integer(0) } ?? 0
        guard version == 0, application == 0, tables == 0 else { return try checkSchema(path: path) }
        try transaction { () throws(StorageError) in
            // A block is in `content` as soon as it is proposed or locked. `block` names the committed one of each height.
            // The key in `content` is the height times sixteen, plus a number below sixteen.
            try execute(
                """
                CREATE TABLE record(name TEXT PRIMARY KEY, value BLOB NOT NULL, hash BLOB NOT NULL) STRICT;
                CREATE TABLE agreement(one INTEGER PRIMARY KEY CHECK(one = 1), height INTEGER NOT NULL,
                    value BLOB NOT NULL, hash BLOB NOT NULL) STRICT;
                CREATE TABLE content(key INTEGER PRIMARY KEY, id BLOB NOT NULL, hash BLOB NOT NULL,
                    block BLOB NOT NULL) STRICT;
                CREATE TABLE block(height INTEGER PRIMARY KEY, content INTEGER NOT NULL, hash BLOB NOT NULL,
                    certificate BLOB NOT NULL) STRICT;
                CREATE TABLE header(height INTEGER PRIMARY KEY, hash BLOB NOT NULL, value BLOB NOT NULL) STRICT;
                CREATE TABLE snapshot(height INTEGER PRIMARY KEY, digest BLOB NOT NULL, value BLOB NOT NULL) STRICT;
                PRAGMA application_id = \(Self.applicationID);
                PRAGMA user_version = \(Self.firstVersion);
                """)
        }
    }

    func checkSchema(path: String) throws(StorageError) {
        guard try pragma("application_id") == Self.applicationID else {
            throw StorageError("\(path) is the database of another program: set another --state-dir (POISE_STATE)")
        }
        let version = try pragma("user_version")
        guard version <= Self.newestVersion else {
            let writer = (try? record(.version)).map { String(decoding: $0, as: UTF8.self) } ?? "a newer version"
            throw StorageError(
                "\(path) was written by Poise \(writer), and this is \(poiseVersion), which can't read it: install Poise \(writer) or newer. "
                    + "Nothing was changed")
        }
        guard version >= Self.firstVersion else {
            throw StorageError(
                "\(path) is from before the first release of Poise: keep the file, and run the version that has written it"
            )
        }
    }

    /// - Precondition: in a transaction.
    func raise(to format: UInt32) throws(StorageError) {
        guard try pragma("user_version") < Self.version(of: format) else { return }
        try execute("PRAGMA user_version = \(Self.version(of: format))")
        try replace(.version, Array(poiseVersion.utf8))
    }

    func pragma(_ name: String) throws(StorageError) -> Int64 { try first("PRAGMA \(name)") { $0.integer(0) } ?? 0 }

    static func damaged(_ what: String) -> StorageError {
        StorageError("\(what) is damaged on disk: \(StorageError.mending)", isDamage: true)
    }

    // MARK: Records

    private enum Record {
        case genesis, stop
        /// That of Poise which has written the first data of this format.
        case version
    }

    func genesis() throws(StorageError) -> [UInt8]? { try record(.genesis) }
    func replace(genesis value: [UInt8]) throws(StorageError) { try replace(.genesis, value) }

    func stop() throws(StorageError) -> String? { try record(.stop).map { String(decoding: $0, as: UTF8.self) } }
    func replace(stop reason: String) throws(StorageError) { try replace(.stop, Array(reason.utf8)) }

    private func record(_ name: Record) throws(StorageError) -> [UInt8]? {
        try first("SELECT value, hash FROM record WHERE name = '\(name)'") { row throws(StorageError) in
            let value = row.blob(0)
            guard row.blob(1) == Self.hash(value, of: name) else { throw Self.damaged("the record \"\(name)\"") }
            return value
        }
    }

    private func replace(_ name: Record, _ value: [UInt8]) throws(StorageError) {
        try run(
            "INSERT OR REPLACE INTO record(name, value, hash) VALUES('\(name)', ?, ?)", .blob(value),
            .blob(Self.hash(value, of: name)))
    }

    private static func hash(_ value: [UInt8], of name: Record) -> [UInt8] {
        Digest(of: value, domain: "poise/stored-\(name)/1").bytes
    }

    // MARK: Agreement

    /// The state of agreement on the next height. That of a committed height is ignored, so that a commit need not delete it.
    func agreement() throws(StorageError) -> StoredAgreement? {
        let last = try height()
        let row = try first("SELECT height, value, hash FROM agreement") { row throws(StorageError) in
            let height = UInt64(clamping: row.integer(0))
            let value = row.blob(1)
            guard row.blob(2) == Self.hash(ofAgreement: value, height) else { throw Self.damaged("the agreement") }
            return (height: height, value: value)
        }
        guard let row, row.height > last else { return nil }
        let blocks = try contents(of: row.height).map { StoredAgreement.Held(id: $0.id, block: $0.block) }
        return StoredAgreement(height: row.height, record: row.value, named: blocks.map(\.id), blocks: blocks)
    }

    /// - Precondition: in a transaction.
    func replace(_ agreement: StoredAgreement) throws(StorageError) {
        let known = try contentKeys(of: agreement.height)
        for (key, id) in known where !agreement.named.contains(id) { try removeContent(key) }
        for held in agreement.blocks where !known.contains(where: { $0.id == held.id }) {
            try add(held.block, id: held.id, height: agreement.height)
        }
        try run(
            "INSERT OR REPLACE INTO agreement(one, height, value, hash) VALUES(1, ?, ?, ?)",
            .integer(Int64(clamping: agreement.height)), .blob(agreement.record),
            .blob(Self.hash(ofAgreement: agreement.record, agreement.height)))
    }

    private static func hash(ofAgreement value: [UInt8], _ height: UInt64) -> [UInt8] {
        var writer = ByteWriter()
        writer.integer(height)
        writer.byteString(value)
        return Digest(of: writer.bytes, domain: "poise/stored-agreement/2").bytes
    }

    // MARK: Snapshots

    func snapshot() throws(StorageError) -> StoredSnapshot? {
        try first("SELECT height, digest, value FROM snapshot ORDER BY height DESC LIMIT 1") {
            row throws(StorageError) in
            let snapshot = StoredSnapshot(height: UInt64(clamping: row.integer(0)), bytes: row.blob(2))
            guard snapshot.digest.bytes == row.blob(1) else { throw Self.damaged("the snapshot") }
            return snapshot
        }
    }

    /// The height and size of the snapshot; nil if there is none.
    func snapshotSize() throws(StorageError) -> (height: UInt64, bytes: Int)? {
        try first("SELECT height, length(value) FROM snapshot ORDER BY height DESC LIMIT 1") {
            (UInt64(clamping: $0.integer(0)), Int($0.integer(1)))
        }
    }

    /// - Precondition: in a transaction.
    func replace(_ snapshot: StoredSnapshot) throws(StorageError) {
        try run("DELETE FROM snapshot")
        try run(
            "INSERT INTO snapshot(height, digest, value) VALUES(?, ?, ?)", .integer(Int64(clamping: snapshot.height)),
            .blob(snapshot.digest.bytes), .blob(snapshot.bytes))
    }

    /// A piece of the snapshot with this digest, or the first piece if a newer snapshot has replaced it.
    func snapshotPiece(_ index: UInt32, of digest: Digest?) throws(StorageError) -> SnapshotPiece? {
        let row = try first("SELECT height, digest, length(value) FROM snapshot ORDER BY height DESC LIMIT 1") {
            (height: $0.integer(0), digest: Digest($0.blob(1)), size: Int($0.integer(2)))
        }
        guard let row, let found = row.digest else { return nil }
        let index = digest == found ? index : 0
        guard row.size <= CertifiedSnapshot.sizeLimit, let range = SnapshotPiece.range(of: index, size: row.size),
            let bytes = try first(
                "SELECT substr(value, ?, ?) FROM snapshot WHERE height = ?", .integer(Int64(range.lowerBound + 1)),
                .integer(Int64(range.count)), .integer(row.height), row: { $0.blob(0) })
        else { return nil }
        return SnapshotPiece(
            height: UInt64(clamping: row.height), digest: found, size: UInt32(row.size), index: index, bytes: bytes)
    }
}

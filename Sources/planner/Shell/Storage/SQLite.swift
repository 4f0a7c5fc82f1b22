import CSQLite
import Runtime

/// A connection to an SQLite database. Not thread-safe.
final class SQLite {
    private let path: String
    private var handle: OpaquePointer?

    /// - Parameters:
    ///   - readOnly: whether to open an existing file and never change it.
    ///   - isImmutable: whether no other process changes it either.
    init(path: String, readOnly: Bool, isImmutable: Bool = false) throws(StorageError) {
        self.path = path
        var flags = (readOnly ? SQLITE_OPEN_READONLY : SQLITE_OPEN_READWRITE) | SQLITE_OPEN_NOMUTEX
        var name = path
        if isImmutable {
            flags |= SQLITE_OPEN_URI
            name = "file:\(Self.escaped(path))?immutable=1"
        }
        let status = sqlite3_open_v2(name, &handle, flags, nil)
        // After a failure the handle has the error message.
        guard status == SQLITE_OK else {
            let error = failure(status, "open")
            sqlite3_close_v2(handle)
            handle = nil
            throw error
        }
        sqlite3_extended_result_codes(handle, 1)
        sqlite3_busy_timeout(handle, 5_000)
    }

    deinit { sqlite3_close_v2(handle) }

    /// Escapes a path for a URI.
    private static func escaped(_ path: String) -> String {
        let digits = Array("0123456789ABCDEF")
        return path.utf8.reduce(into: "") { text, byte in
            let scalar = UnicodeScalar(byte)
            if scalar.isASCII, scalar.properties.isAlphabetic || "0123456789/-._~".unicodeScalars.contains(scalar) {
                text.unicodeScalars.append(scalar)
            } else {
                text += "%\(digits[Int(byte >> 4)])\(digits[Int(byte & 15)])"
            }
        }
    }

    /// Runs statements and ignores their rows.
    func execute(_ sql: String) throws(StorageError) {
        let status = sqlite3_exec(handle, sql, nil, nil, nil)
        guard status == SQLITE_OK else { throw failure(status, "change") }
    }

    /// Runs one statement and ignores its rows.
    func run(_ sql: String, _ values: SQLiteValue...) throws(StorageError) {
        let statement = try prepare(sql, values)
        while try statement.step() {}
    }

    /// The first row of a query; nil if there is none.
    func first<T>(
        _ sql: String, _ values: SQLiteValue..., row: (SQLiteStatement) throws(StorageError) -> T
    ) throws(StorageError) -> T? {
        let statement = try prepare(sql, values)
        return try statement.step() ? try row(statement) : nil
    }

    func prepare(_ sql: String, _ values: [SQLiteValue]) throws(StorageError) -> SQLiteStatement {
        var statement: OpaquePointer?
        let status = sqlite3_prepare_v2(handle, sql, -1, &statement, nil)
        guard status == SQLITE_OK, let statement else { throw failure(status, "read") }
        let prepared = SQLiteStatement(statement, of: self)
        for (index, value) in values.enumerated() { try prepared.bind(value, at: Int32(index + 1)) }
        return prepared
    }

    /// Runs `body` in a transaction, which is durable when this returns.
    ///
    /// - Parameter isDurable: if not, it is only durable after the next one that is. Then a power cut loses both or none.
    func transaction(isDurable: Bool = true, _ body: () throws(StorageError) -> Void) throws(StorageError) {
        if !isDurable { try execute("PRAGMA synchronous = NORMAL") }
        defer { if !isDurable { sqlite3_exec(handle, "PRAGMA synchronous = FULL", nil, nil, nil) } }
        try execute("BEGIN IMMEDIATE")
        do {
            try body()
            try execute("COMMIT")
        } catch {
            // After some errors SQLite has rolled back already, and this fails. The first error is the one that matters.
            sqlite3_exec(handle, "ROLLBACK", nil, nil, nil)
            throw error
        }
    }

    func failure(_ status: Int32, _ attempt: String) -> StorageError {
        let text = handle.flatMap { sqlite3_errmsg($0) }.map { String(cString: $0) } ?? "no memory"
        // SQLITE_IOERR_SHMSIZE, which Swift doesn't import: there is no space for the index of the log.
        let cause = status == SQLITE_IOERR | 19 << 8 ? SQLITE_FULL : status & 0xFF
        let remedy =
            switch cause {
            case SQLITE_FULL: "the disk is full: free space on it"
            case SQLITE_CORRUPT, SQLITE_NOTADB:
                "the file is damaged: \(StorageError.mending)"
            case SQLITE_READONLY, SQLITE_CANTOPEN, SQLITE_PERM, SQLITE_AUTH:
                "check that the directory exists and that planner's user owns it"
            case SQLITE_BUSY, SQLITE_LOCKED: "another process has locked it: stop it"
            case SQLITE_IOERR: "there was a disk error: check the disk and its free space"
            default: "check the disk and the file"
            }
        return StorageError(
            "could not \(attempt) the chain in \(path): \(text) (SQLite error \(status)); \(remedy)",
            isDiskFull: cause == SQLITE_FULL, isDamage: cause == SQLITE_CORRUPT || cause == SQLITE_NOTADB)
    }
}

/// The chain could not be stored or read. It ends the process, as a planner that can't store its votes must not vote.
package struct StorageError: DiskError, Equatable, CustomStringConvertible {
    /// What failed, why, and what to do.
    package var description: String
    package var isDiskFull: Bool
    /// Whether the file no longer has what was written.
    package var isDamage: Bool

    static let mending = "a planner that meets this sets its chain aside, and gets it from the other nodes"

    package init(_ description: String, isDiskFull: Bool = false, isDamage: Bool = false) {
        self.description = description
        self.isDiskFull = isDiskFull
        self.isDamage = isDamage
    }
}

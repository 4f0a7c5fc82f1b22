import Contracts
import Glibc
import Identity
import Runtime

/// A file of the user's folder as it was at its last sync.
struct SyncedFile: ByteCodable, Hashable {
    enum Origin: UInt8, ByteCodable {
        case user
        /// An app has written it, or may have.
        case app
        /// The cluster goes on with another version, and never had this one.
        case contested
    }

    var state: FileState
    /// Of a file, the time of any last change, which saves reading it. Of a folder, when it was made.
    var stamp: Int64
    /// The ``FolderListing/syncedAt`` of that sync.
    var syncedAt: Int64 = 0
    var origin = Origin.user

    init(_ state: FileState, stamp: Int64 = 0, syncedAt: Int64 = 0, origin: Origin = .user) {
        (self.state, self.stamp, self.syncedAt, self.origin) = (state, stamp, syncedAt, origin)
    }

    func from(_ origin: Origin) -> SyncedFile { SyncedFile(state, stamp: stamp, origin: origin) }

    func encode(to writer: inout ByteWriter) { writer.values(state, stamp, syncedAt, origin) }

    init(from reader: inout ByteReader) throws {
        (state, stamp) = (try FileState(from: &reader), try reader.integer())
        (syncedAt, origin) = (try reader.integer(), try reader.value())
    }
}

/// What the folders of users had at their last sync: the third state, by which a sync tells who has changed a file.
/// Only a file that is in here can count as deleted.
///
/// It is one log for all projects, because several may mount the same file. Each sync appends its changes, with paths
/// below `COMPUTER/PATH`. What a power cut has left of a batch is ignored, and then the next sync knows less.
struct SyncRecord {
    /// Nil for a file that is gone.
    typealias Changes = [TreePath: SyncedFile?]

    private struct Batch {
        var root: TreePath
        /// Whether earlier batches no longer count at and below the root.
        var replaces: Bool
        var count: UInt32
        var body: [UInt8]

        var encoded: [UInt8] {
            let head = ByteWriter.bytes {
                $0.values(root, replaces, count)
                $0.byteString(body)
            }
            return head + Self.check(body).encoded
        }

        static func check(_ body: [UInt8]) -> UInt64 { Digest(of: body, domain: "poise/sync-record/1").number }
    }

    let path: String

    func files(below root: TreePath) throws -> [TreePath: SyncedFile] {
        var (files, rows): ([TreePath: SyncedFile], Int) = ([:], 0)
        let all = try batches()
        for batch in all {
            let (inner, outer) = (batch.root.relative(to: root), root.relative(to: batch.root))
            guard inner != nil || outer != nil else { continue }
            if batch.replaces { files = files.filter { $0.key.relative(to: inner ?? .root) == nil } }
            if outer == .root { files.reserveCapacity(Int(batch.count)) }
            var reader = ByteReader(batch.body)
            for _ in 0..<batch.count {
                let path = try TreePath(from: &reader)
                let file = try reader.bool() ? try SyncedFile(from: &reader) : nil
                if let own = inner?.appending(path) ?? outer.flatMap(path.relative) { files[own] = file }
            }
            if inner != nil { rows += Int(batch.count) }
        }
        if rows > 2 * files.count + 1_000 { try replace(below: root, by: files) }
        return files
    }

    func save(_ changes: Changes, below root: TreePath) throws {
        guard !changes.isEmpty else { return }
        let lock = try Files.lock(path + ".lock")
        defer { withExtendedLifetime(lock) {} }
        let file = try OpenFile(open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0o600), path)
        let end = Self.parse(try DurableFile(path: path).read(limit: .max) ?? []).length
        try file.check("write", ftruncate(file.descriptor, off_t(end)))
        try file.write(Self.batch(changes, below: root, replaces: false).encoded, at: Int64(end))
        try file.check("sync", fdatasync(file.descriptor))
    }

    func replace(below root: TreePath, by files: [TreePath: SyncedFile]) throws {
        let lock = try Files.lock(path + ".lock")
        defer { withExtendedLifetime(lock) {} }
        let all = try batches()
        let others = all.filter { $0.root.relative(to: root) == nil }
        let isCovered = others.contains { root.relative(to: $0.root) != nil }
        let own = files.isEmpty && !isCovered ? [] : [Self.batch(files, below: root, replaces: true)]
        guard others.count < all.count || !own.isEmpty else { return }
        try DurableFile(path: path).write((others + own).flatMap(\.encoded))
    }

    /// For a folder that has got another name.
    func move(_ root: TreePath, to new: TreePath) throws {
        try replace(below: new, by: try files(below: root))
        try replace(below: root, by: [:])
    }

    private static func batch(_ changes: Changes, below root: TreePath, replaces: Bool) -> Batch {
        var writer = ByteWriter()
        for (path, file) in changes {
            writer.value(path)
            writer.optional(file)
        }
        return Batch(root: root, replaces: replaces, count: UInt32(changes.count), body: writer.bytes)
    }

    private func batches() throws -> [Batch] {
        Self.parse(try DurableFile(path: path).read(limit: .max) ?? []).batches
    }

    private static func parse(_ log: [UInt8]) -> (batches: [Batch], length: Int) {
        var (reader, batches, length) = (ByteReader(log), [Batch](), 0)
        while let batch = try? Batch(
            root: reader.value(), replaces: reader.bool(), count: reader.integer(),
            body: reader.byteString("files", limit: .max)),
            (try? reader.integer(UInt64.self)) == Batch.check(batch.body)
        {
            batches.append(batch)
            length = log.count - reader.remaining
        }
        return (batches, length)
    }
}

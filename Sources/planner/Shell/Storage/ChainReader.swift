import Contracts
import Glibc
import PlannerCore
import Synchronization

/// Reads the stored chain. A planner may write to it at the same time.
package final class ChainReader: Sendable {
    private let connection: Mutex<SQLite>

    /// - Throws: `StorageError`, also if there is no chain yet.
    package convenience init(directory: String) throws(StorageError) {
        let path = ChainFiles.path(in: directory)
        guard access(path, F_OK) == 0 else {
            throw StorageError(
                "there is no chain in \(directory): run this command on a device, or use --state-dir "
                    + "with the directory that holds chain.sqlite")
        }
        try self.init(file: path)
    }

    /// - Parameters:
    ///   - path: a chain.sqlite.
    ///   - isCopy: whether no planner writes to it. Then it can be read in a directory without write permission.
    init(file path: String, isCopy: Bool = false) throws(StorageError) {
        let connection = try SQLite(
            path: path, readOnly: true, isImmutable: isCopy && access("\(path)-wal", F_OK) != 0)
        try connection.execute("PRAGMA cache_size = -512")
        try connection.checkSchema(path: path)
        self.connection = Mutex(connection)
    }

    package func genesis() throws(StorageError) -> [UInt8]? {
        try connection.withLock { connection throws(StorageError) in try connection.genesis() }
    }

    /// The height of the last block; 0 before the first.
    package func height() throws(StorageError) -> UInt64 {
        try connection.withLock { connection throws(StorageError) in try connection.height() }
    }

    /// The heights of the stored blocks; nil if there are none.
    package func heights() throws(StorageError) -> ClosedRange<UInt64>? {
        try connection.withLock { connection throws(StorageError) in try connection.heights() }
    }

    package func snapshot() throws(StorageError) -> StoredSnapshot? {
        try connection.withLock { connection throws(StorageError) in try connection.snapshot() }
    }

    func headers(from first: UInt64, limit: Int) throws(StorageError) -> [CertifiedHeader] {
        try connection.withLock { connection throws(StorageError) in try connection.headers(from: first, limit: limit) }
    }

    /// Calls `body` with each block from `first` on, in ascending order.
    package func forEachBlock(
        from first: UInt64, _ body: (CommittedBlock) throws(StorageError) -> Void
    ) throws(StorageError) {
        var next = first
        while case let piece = try blocks(from: next, limit: 64, bytes: 4 << 20), let last = piece.last {
            for block in piece { try body(block) }
            next = last.height + 1
        }
    }

    /// Blocks from `first` on: at most `limit` of them, and at most `bytes` unless the first one is larger.
    package func blocks(from first: UInt64, limit: Int, bytes: Int) throws(StorageError) -> [CommittedBlock] {
        var blocks: [CommittedBlock] = []
        guard limit > 0 else { return blocks }
        var size = 0
        try connection.withLock { connection throws(StorageError) in
            try connection.forEachBlock(from: first) { block throws(StorageError) in
                size += block.block.count + block.certificate.count
                guard blocks.isEmpty || size <= bytes else { return false }
                blocks.append(block)
                return blocks.count < limit
            }
        }
        return blocks
    }

    // MARK: Messages for other nodes

    /// The message for a node that needs the blocks from `height` on: blocks, or the first piece of the snapshot.
    package func catchUp(from height: UInt64, for node: NodeID) throws(StorageError) -> PublishRequest? {
        let offer = try connection.withLock { connection throws(StorageError) in
            CatchUpOffer(
                blocks: try connection.heights(), blockBytes: try connection.blockBytes(from: height),
                snapshot: try connection.snapshotSize())
        }
        if offer.prefersSnapshot(from: height) { return try snapshotPiece(0, of: nil, for: node) }
        guard offer.blocks?.contains(height) == true else { return nil }
        let blocks = try blocks(from: height, limit: CommittedBlocks.countLimit, bytes: CommittedBlocks.byteLimit)
        return CommittedBlocks.publication(of: blocks, to: node)
    }

    package func snapshotPiece(_ index: UInt32, of digest: Digest?, for node: NodeID) throws(StorageError)
        -> PublishRequest?
    {
        try connection.withLock { connection throws(StorageError) in
            try connection.snapshotPiece(index, of: digest)?.publication(to: node)
        }
    }
}

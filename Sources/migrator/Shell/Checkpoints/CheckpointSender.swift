import Contracts
import MigratorCore
import MigratorStorage
import Runtime
import Transport

/// What another device has of an app's memory.
struct SentMemory: Sendable {
    /// The digest of the last upload. The next one names it, so that changes never meet another state.
    var digest: Digest?
    /// A standby is compared with the pages themselves, and the target of a move with their hashes.
    var pages: KnownPages?
    var round: MemoryRound?
    /// Whether it has paid to compress the whole memory.
    var shrinks = true
    /// The app is slowed down as long as this copy is needed.
    var slowdown: SlowedContainer?
}

/// Uploads an app's checkpoint to another device's migrator, as a whole or what has changed in it.
struct CheckpointSender: Sendable {
    /// The name of the part with the app's memory.
    static let memory = "checkpoint"
    /// Bytes. To compress fewer takes longer than to send them.
    private static let compressedSize: Int64 = 4 << 20

    let client: HTTPClient
    let target: Endpoint
    /// The path of the move's or the standby's routes on the target.
    let path: String

    /// - Parameters:
    ///   - earlier: the digest of the upload that these are changes of; nil for a whole checkpoint.
    ///   - size: of the checkpoint on the target, as far as known.
    private func send<Chunks: AsyncSequence & Sendable>(
        _ chunks: Chunks, changesOf earlier: Digest?, size: Int64
    ) async throws -> PartDigest where Chunks.Element == [UInt8] {
        let digest = TransferDigest()
        var query = "&name=\(Self.memory)&bytes=\(size)"
        if let earlier { query += "&changes=\(earlier)" }
        let sender = PieceSender(client: client, target: target, path: path + "/parts", query: query)
        do { try await sender.send(DigestedChunks(base: chunks, digest: digest)) } catch let error as TarError {
            throw Problem(409, "refused", "the checkpoint could not be read: \(error)")
        }
        return digest.finish(Self.memory)
    }

    /// Sends the checkpoint of a standby, or its difference from the one that the standby has.
    func sendMemory(_ files: String, _ copy: inout SentMemory) async throws -> PartDigest {
        let earlier = copy.pages == nil ? nil : copy.digest
        let changes = files + ".changes"
        defer { try? Folder.remove(changes) }
        if earlier != nil, let pages = copy.pages {
            try await runBlocking { try pages.writeChanges(in: files, to: changes) }
        }
        let folder = earlier == nil ? files : changes
        let sizes = (CheckpointFiles.size(folder), CheckpointFiles.size(files))
        return try await sendMemory(TarredFolder(path: folder), sizes, changesOf: earlier, &copy)
    }

    /// Sends the checkpoint of a move, whose pages the runtime reads from the app meanwhile.
    ///
    /// - Parameter socket: on which the runtime offers the pages.
    func streamMemory(_ files: String, from socket: String, _ copy: inout SentMemory) async throws -> PartDigest {
        let archive = try await StreamedCheckpoint(files, since: copy.round?.folder, socket: socket)
        return try await sendMemory(archive, (archive.size, archive.wholeSize), changesOf: copy.digest, &copy)
    }

    private func sendMemory<Chunks: AsyncSequence & Sendable>(
        _ archive: Chunks, _ sizes: (sent: Int64, whole: Int64), changesOf earlier: Digest?, _ copy: inout SentMemory
    ) async throws -> PartDigest where Chunks.Element == [UInt8] {
        let isCompressed = sizes.sent > Self.compressedSize && copy.shrinks
        let sent =
            if isCompressed {
                try await send(CompressedChunks(base: archive), changesOf: earlier, size: sizes.whole)
            } else {
                try await send(archive, changesOf: earlier, size: sizes.whole)
            }
        copy.digest = sent.digest
        if isCompressed, earlier == nil { copy.shrinks = sent.bytes < sizes.sent / 10 * 9 }
        return sent
    }
}

/// The query of a checkpoint's upload.
struct CheckpointUpload: Sendable {
    /// Bytes of the whole checkpoint, as far as the source knows them.
    var size: Int64
    /// The digest of the upload that these are changes of; nil for a whole checkpoint.
    var earlier: Digest?

    init(_ request: Request) throws {
        guard request.text("name") == CheckpointSender.memory else {
            throw Problem(400, "invalid-query", "name must be checkpoint: files are sent to /replicas")
        }
        // At most 2^50, so that it can be multiplied.
        size = Int64(try request.integer("bytes", in: 0...1 << 50) ?? 0)
        earlier = try request.digest("changes")
    }
}

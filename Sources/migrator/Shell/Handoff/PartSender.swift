import Contracts
import MigratorCore
import MigratorStorage
import Runtime
import Transport

/// Uploads an app's checkpoint to another device's migrator, as a whole or what has changed in it.
struct PartSender: Sendable {
    static let memory = "checkpoint"
    /// Bytes. To compress fewer takes longer than to send them.
    private static let compressedSize: Int64 = 4 << 20

    let client: HTTPClient
    let target: Endpoint
    /// That of the app on the target.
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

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
    ///   - earlier: the digest of the upload that these are changes of; nil for a whole part.
    ///   - size: of the part on the target, as far as known.
    func send<Chunks: AsyncSequence & Sendable>(
        _ part: String, _ chunks: Chunks, changesOf earlier: Digest?, size: Int64 = 0,
        as format: PartFormat = .archive
    ) async throws -> PartDigest where Chunks.Element == [UInt8] {
        let digest = TransferDigest()
        var query = "&name=\(ClientRequest.escaped(part))&bytes=\(size)"
        if let earlier { query += "&changes=\(earlier)" }
        if format != .archive { query += "&format=\(format.rawValue)" }
        let sender = PieceSender(client: client, target: target, path: path + "/parts", query: query)
        do { try await sender.send(DigestedChunks(base: chunks, digest: digest)) } catch let error as TarError {
            throw Problem(409, "refused", "\(part) could not be read: \(error)")
        }
        return digest.finish(part)
    }

    /// Sends a checkpoint, or its difference from the one that the target has.
    func sendMemory(_ files: String, _ copy: inout SentMemory) async throws -> PartDigest {
        let earlier = copy.pages == nil ? nil : copy.digest
        let changes = files + ".changes"
        defer { try? Folder.remove(changes) }
        if earlier != nil, let pages = copy.pages {
            try await runBlocking { try pages.writeChanges(in: files, to: changes) }
        } else {
            try await CheckpointFiles.makeWhole(files)
        }
        let folder = earlier == nil ? files : changes
        let size = CheckpointFiles.size(folder)
        let isCompressed = size > Self.compressedSize && copy.shrinks
        let sent = try await send(
            Self.memory, TarredFolder(path: folder, isCompressed: isCompressed), changesOf: earlier,
            size: CheckpointFiles.size(files))
        copy.digest = sent.digest
        if isCompressed, earlier == nil { copy.shrinks = sent.bytes < size / 10 * 9 }
        return sent
    }
}

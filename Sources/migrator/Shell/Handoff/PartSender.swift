import Contracts
import Glibc
import MigratorCore
import MigratorStorage
import Runtime
import Transport

/// Sends the parts of an app to another device's migrator: each as a whole, or what has changed in it.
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
    ///   - isRest: whether files that have arrived before are left out.
    ///   - size: of the part on the target, as far as known.
    func send<Chunks: AsyncSequence & Sendable>(
        _ part: String, _ chunks: Chunks, changesOf earlier: Digest?, isRest: Bool = false, size: Int64 = 0,
        as format: PartFormat = .archive
    ) async throws -> PartDigest where Chunks.Element == [UInt8] {
        let digest = TransferDigest()
        var query = "&name=\(ClientRequest.escaped(part))&bytes=\(size)"
        if let earlier { query += "&changes=\(earlier)" }
        if isRest { query += "&rest=true" }
        if format != .archive { query += "&format=\(format.rawValue)" }
        let sender = PieceSender(client: client, target: target, path: path + "/parts", query: query)
        do { try await sender.send(DigestedChunks(base: chunks, digest: digest)) } catch let error as TarError {
            throw Problem(409, "refused", "\(part) could not be read: \(error)")
        }
        return digest.finish(part)
    }

    /// Sends a checkpoint, or its difference from the one that the target has.
    func sendMemory(_ files: String, _ copy: inout AdvanceCopies.Copy) async throws -> PartDigest {
        let earlier = copy.pages == nil ? nil : copy.parts[Self.memory]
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
        copy.parts[Self.memory] = sent.digest
        if isCompressed, earlier == nil { copy.shrinks = sent.bytes < size / 10 * 9 }
        return sent
    }

    /// Sends the files of a folder, or those that have changed since the last time.
    ///
    /// - Parameters:
    ///   - isLive: whether the app may change them meanwhile.
    ///   - isRepeatable: whether the target keeps the files of an interrupted upload, so that they aren't sent again.
    @discardableResult
    func sendFiles(
        _ folder: AppFolder, _ copy: inout AdvanceCopies.Copy, isLive: Bool, isRepeatable: Bool = false
    ) async throws -> PartDigest {
        let part = folder.part
        let snapshot = try await TarSnapshot(of: folder.path, after: copy.snapshots[part], isLive: isLive)
        let start = Int(WallClock.nowMilliseconds() / 1_000)
        // A mapped file gets a new timestamp only when it is changed for the first time after it was written to the disk.
        if isLive { try await runBlocking { sync() } }
        let exclusions =
            isRepeatable && copy.parts[part] == nil
            ? try Exclusions(try await arrivedFiles(folder), in: folder.path) : nil
        // What has changed since the last time is mostly small.
        let archive = TarredFolder(
            path: folder.path, snapshot: snapshot, exclusions: exclusions?.path, isLive: isLive,
            isCompressed: copy.parts[part] == nil)
        let sent: PartDigest
        do { sent = try await send(part, archive, changesOf: copy.parts[part], isRest: exclusions != nil) } catch let
            problem
            as Problem where problem.code == "unknown-copy" && exclusions != nil
        {
            return try await sendFiles(folder, &copy, isLive: isLive)
        }
        copy.parts[part] = sent.digest
        copy.snapshots[part] = try await snapshot.notes(since: start)
        return sent
    }

    private func arrivedFiles(_ folder: AppFolder) async throws -> [ArrivedFile] {
        let path = "\(path)/parts?name=\(ClientRequest.escaped(folder.part))"
        return try await client.send(ClientRequest("GET", target, path, timeout: .seconds(60)))
            .successful().decode()
    }
}

import Contracts
import Glibc
import MigratorCore
import MigratorStorage
import Runtime

/// A device with Poise 0.2 or earlier, as the receiver of files. It takes those of a move as tar archives. Since site
/// format 3 it takes changed blocks for a standby.
struct ReleasedPeer: Sendable {
    let sender: PartSender
    /// Nil for a move.
    var reply: CopyReply?

    /// Nil if it takes only archives.
    func replica(of part: String) -> (any ReplicaPeer, ReplicaStatus)? {
        guard let reply, reply.takesBlocks == true else { return nil }
        let status = ReplicaStatus(state: reply.parts[part], isStaged: reply.parts[part] != nil, isUnderWay: false)
        return (BlockUploads(sender: sender, part: part), status)
    }
}

/// How the files of a part are sent to such a device, and by it.
enum PartFormat: String, Sendable {
    case archive
    /// A stream of `FileChange`. Only for standbys.
    case blocks
    case compressedBlocks = "blocks-zstd"
}

/// Each batch is one upload, whose digest is the replica's state. The state zero asks for an empty replica.
private struct BlockUploads: ReplicaPeer {
    let sender: PartSender
    let part: String

    var hasUniqueStates: Bool { false }

    func list(into basis: TreeBasis, progress: () -> Void) -> Digest { .zero }

    func send(_ batch: ChangeBatch, after state: Digest, _ pace: ChangeBatch.Pace) async throws -> Digest {
        try await upload(batch, after: state).digest
    }

    func flush(at state: Digest) {}

    /// Each snapshot must have an upload of each part.
    func end(at last: PartDigest) async throws -> PartDigest {
        try await upload(ChangeBatch(bytes: []), after: last.digest)
    }

    private func upload(_ batch: ChangeBatch, after state: Digest) async throws -> PartDigest {
        try await sender.send(
            part, batch.bytes.chunks, changesOf: state == .zero ? nil : state,
            as: batch.isCompressed ? .compressedBlocks : .blocks)
    }
}

/// Sends a folder as one archive, which is made while the app is paused.
final class ArchiveSender: FolderSender, @unchecked Sendable {
    /// Bytes. More would pause the app for longer than a move may take.
    private static let sizeLimit: Int64 = 500_000_000

    private let folder: AppFolder
    private let sender: PartSender
    private var captured: [UInt8]?

    init(_ folder: AppFolder, _ sender: PartSender) {
        self.folder = folder
        self.sender = sender
    }

    var isUpdate: Bool { true }

    private static let tooLarge = Problem(
        409, "refused",
        "the other device has an earlier version of Poise, and the app has too many files for that: "
            + "update Poise there")

    func precopy(progress: (Int64, Int64) -> Void) async throws -> Int64 {
        let size = try await runBlocking { [folder] in
            var size: Int64 = 0
            try FileTree(folder.path).list(isLive: true) { size += Int64($1.st_blocks) * 512 }
            return size
        }
        guard size <= Self.sizeLimit else { throw Self.tooLarge }
        return 0
    }

    func capture(room: inout Int64) async throws {
        var archive: [UInt8] = []
        for try await chunk in TarredFolder(path: folder.path) {
            room -= Int64(chunk.count)
            guard room > 0 else { throw Self.tooLarge }
            archive += chunk
        }
        captured = archive
    }

    func finish() async throws -> PartDigest {
        if let archive = captured.take() { return try await sender.send(folder.part, archive.chunks, changesOf: nil) }
        return try await sender.send(folder.part, TarredFolder(path: folder.path, isCompressed: true), changesOf: nil)
    }

    func committed() {}
}

extension [UInt8] {
    /// In pieces of the size that ``PieceSender`` expects.
    fileprivate var chunks: AsyncStream<[UInt8]> {
        let size = UploadPiece.size / 4
        return AsyncStream { stream in
            for start in stride(from: 0, to: count, by: size) { stream.yield(Array(self[start...].prefix(size))) }
            stream.finish()
        }
    }
}

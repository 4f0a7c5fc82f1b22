import Contracts
import Glibc
import MigratorStorage
import OCICore

/// A move's checkpoint as a tar archive: the pages as the runtime reads them from the app, and then the folder's files.
struct StreamedCheckpoint: AsyncSequence, Sendable {
    private static let chunkSize = 256 << 10
    /// The app still has its memory, and goes on at the source.
    private static let failure = Problem(409, "refused", "the app's memory can't be read any more at the source")

    private let folder: String
    private let stream: UnixStream
    private let files: [PageStream.File]

    /// Bytes of the archive's files, and of the checkpoint that the target makes of them.
    var size: Int64 { files.reduce(CheckpointFiles.size(folder)) { $0 + Int64($1.size) } }
    var wholeSize: Int64 { files.reduce(CheckpointFiles.size(folder)) { $0 + Int64($1.wholeSize) } }

    /// - Parameter earlier: the checkpoint that the target has. Only what differs from it is read.
    init(_ folder: String, since earlier: String?, socket: String) async throws {
        guard let stream = try? UnixStream(socket) else { throw Self.failure }
        self.folder = folder
        self.stream = stream
        await stream.write(Array("\(folder)\n\(earlier ?? "")".utf8))
        let length = try await Self.read(PageStream.lengthSize, from: stream).reduce(0) { $0 << 8 | Int($1) }
        guard let files = PageStream.files(in: try await Self.read(length, from: stream)) else { throw Self.failure }
        self.files = files
    }

    private static func read(_ count: Int, from stream: UnixStream) async throws -> [UInt8] {
        var bytes: [UInt8] = []
        while bytes.count < count {
            let more = await stream.read(count - bytes.count, waitsForAll: true)
            try Task.checkCancellation()
            guard !more.isEmpty else { throw failure }
            bytes = bytes.isEmpty ? more : bytes + more
        }
        return bytes
    }

    func makeAsyncIterator() -> Iterator { Iterator(stream: stream, folder: folder, files: files[...]) }

    struct Iterator: AsyncIteratorProtocol {
        let stream: UnixStream
        let folder: String
        var files: ArraySlice<PageStream.File>
        /// Bytes of the present file, and the zeros that follow it.
        var left = 0
        var padding: [UInt8] = []
        var rest: TarredFolder.Iterator?

        mutating func next() async throws -> [UInt8]? {
            if left > 0 {
                let chunk = try await read(Swift.min(left, chunkSize), from: stream)
                left -= chunk.count
                return left == 0 ? chunk + padding : chunk
            }
            if let file = files.popFirst() {
                left = file.size
                padding = FileArchive.padding(after: file.size)
                return FileArchive.header(of: AppFile(path: file.name, content: [], mode: 0o600), size: file.size)
            }
            if rest == nil {
                guard try await read(1, from: stream) == [PageStream.confirmation] else { throw failure }
                rest = TarredFolder(path: folder).makeAsyncIterator()
            }
            return try await rest?.next()
        }
    }
}

/// The checkpoint of a pre-copy's round, with the hashes of its pages. It is removed when this is released.
final class MemoryRound: Sendable {
    let folder: String

    init(_ folder: String) { self.folder = folder }

    deinit { try? CheckpointFiles.remove(folder) }
}

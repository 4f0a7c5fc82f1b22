import Contracts
import MigratorCore
import Runtime
import Synchronization

/// Puts the pieces of uploads together again.
final class UploadReceiver: Sendable {
    private struct Upload {
        let body: UploadedBody
        let result: Task<PartDigest, any Error>
        /// Monotonic milliseconds of the last request.
        var usedAt = MonotonicClock.nowMilliseconds()
    }

    /// Milliseconds until an upload without requests is given up, or forgotten if it is complete.
    private static let timeout: Int64 = 120_000

    private let uploads = Mutex<[Digest: Upload]>([:])

    /// Receives one piece.
    ///
    /// - Parameter store: stores the data of the whole upload. It runs from the first piece to the last.
    /// - Returns: for the last piece what `store` returns, otherwise an empty response.
    func receive(
        _ request: Request, _ store: @escaping @Sendable (UploadedBody) async throws -> PartDigest
    ) async throws -> Response {
        let piece = try await UploadPiece(request)
        let (body, result) = try upload(piece, store)
        let isWanted = try await body.append(piece)
        if isWanted, !piece.isLast { return Response.empty() }
        return try Response.json(try await result.value)
    }

    private func upload(
        _ piece: UploadPiece, _ store: @escaping @Sendable (UploadedBody) async throws -> PartDigest
    ) throws -> (UploadedBody, Task<PartDigest, any Error>) {
        try uploads.withLock { uploads in
            if let known = uploads[piece.upload] {
                uploads[piece.upload]?.usedAt = MonotonicClock.nowMilliseconds()
                return (known.body, known.result)
            }
            guard piece.offset == 0 else {
                throw Problem(503, "unknown-upload", "this device has restarted: send everything again")
            }
            let body = UploadedBody()
            let result = Task {
                do {
                    let digest = try await store(body)
                    await body.end()
                    return digest
                } catch {
                    await body.end()
                    throw error
                }
            }
            uploads[piece.upload] = Upload(body: body, result: result)
            // Not the piece itself, which would stay in the memory.
            let id = piece.upload
            Task { try await forgetLater(id) }
            return (body, result)
        }
    }

    private func forgetLater(_ id: Digest) async throws {
        var upload: Upload?
        repeat {
            try await Task.sleep(for: .seconds(60))
            upload = uploads.withLock { uploads in
                guard let upload = uploads[id], upload.usedAt < MonotonicClock.nowMilliseconds() - Self.timeout else {
                    return nil
                }
                return uploads.removeValue(forKey: id)
            }
        } while upload == nil
        upload?.result.cancel()
    }
}

/// The data of an upload as its pieces arrive.
final class UploadedBody: AsyncSequence, Sendable {
    private struct State {
        var length: Int64 = 0
        var isComplete = false
    }

    private let state = Mutex(State())
    private let buffers = AsyncStream.makeStream(of: [UInt8].self)
    /// How many bytes the reader has taken; after its end the highest number.
    private let taken = NewestValue<Int64>()

    init() { taken.publish(0) }

    /// Appends a piece, unless it has arrived before. It waits until the reader has taken those before it.
    ///
    /// - Returns: whether there is still a reader.
    func append(_ piece: UploadPiece) async throws -> Bool {
        try await waitForReader(at: piece.offset)
        let isNew = try state.withLock { state in
            guard piece.offset <= state.length else {
                throw Problem(409, "missing-piece", "the upload has \(state.length) bytes, not \(piece.offset)")
            }
            guard piece.offset == state.length, !state.isComplete else { return false }
            state.length = piece.end
            state.isComplete = piece.isLast
            return true
        }
        if isNew {
            if !piece.bytes.isEmpty { buffers.continuation.yield(piece.bytes) }
            if piece.isLast { buffers.continuation.finish() }
        } else if !piece.isLast {
            // The request that has brought it may not have passed it on yet.
            try await waitForReader(at: piece.end)
        }
        return taken.current != .max
    }

    private func waitForReader(at position: Int64) async throws {
        while taken.current! < position {
            for await taken in taken.values() where taken >= position { break }
            try Task.checkCancellation()
        }
    }

    /// The reader needs no more. Pieces that it has not taken are removed from the memory.
    func end() async {
        taken.publish(.max)
        buffers.continuation.finish()
        for await _ in buffers.stream {}
    }

    func makeAsyncIterator() -> Iterator { Iterator(body: self, buffers: buffers.stream.makeAsyncIterator()) }

    struct Iterator: AsyncIteratorProtocol {
        fileprivate let body: UploadedBody
        fileprivate var buffers: AsyncStream<[UInt8]>.Iterator
        fileprivate var position: Int64 = 0

        mutating func next() async throws -> [UInt8]? {
            guard let chunk = await buffers.next() else {
                // Otherwise an incomplete archive could seem complete.
                guard body.state.withLock({ $0.isComplete }), !Task.isCancelled else { throw CancellationError() }
                return nil
            }
            position += Int64(chunk.count)
            body.taken.publish(position)
            return chunk
        }
    }
}

import Contracts
import MigratorCore
import Runtime
import Transport

/// Sends data to another device's migrator in pieces.
struct PieceSender: Sendable {
    /// Milliseconds until a piece that the target doesn't confirm is given up.
    private static let timeout: Int64 = 60_000
    /// The target confirms the last piece only when it has stored everything.
    private static let lastTimeout: Int64 = 600_000

    let client: HTTPClient
    let target: Endpoint
    let path: String
    /// More parameters; each begins with `&`.
    var query = ""

    /// - Throws: what `chunks` throws, too. The target then can't take what has arrived for the whole.
    func send<Chunks: AsyncSequence & Sendable>(_ chunks: Chunks) async throws where Chunks.Element == [UInt8] {
        var piece = UploadPiece(upload: Digest(unchecked: Entropy.bytes(32)), offset: 0, isLast: false, bytes: [])
        // The next piece is read while one is on its way.
        try await withThrowingTaskGroup(of: Void.self) { sending in
            for try await chunk in chunks {
                piece.bytes += chunk
                guard piece.bytes.count >= UploadPiece.size else { continue }
                try await sending.waitForAll()
                sending.addTask { [piece] in try await send(piece) }
                (piece.offset, piece.bytes) = (piece.end, [])
                piece.bytes.reserveCapacity(UploadPiece.size + UploadPiece.size / 4)
            }
            try await sending.waitForAll()
        }
        // A cancelled source may end as if it were complete.
        try Task.checkCancellation()
        piece.isLast = true
        try await send(piece)
    }

    private func send(_ piece: UploadPiece) async throws {
        let request = ClientRequest(
            "PUT", target, "\(path)?\(piece.query)\(query)", body: piece.bytes, timeout: .seconds(30))
        try await client.send(request, repeatingFor: piece.isLast ? Self.lastTimeout : Self.timeout)
    }
}

extension HTTPClient {
    /// Sends a request that does no harm if it arrives twice, on further connections if need be.
    func send(_ request: ClientRequest, repeatingFor milliseconds: Int64) async throws {
        let end = MonotonicClock.nowMilliseconds() + milliseconds
        while true {
            do {
                try await send(request).successful()
                return
            } catch let error as HTTPClientError
                where error.isOfConnection && MonotonicClock.nowMilliseconds() < end
            {
                try await Task.sleep(for: .milliseconds(RetryTime.piece))
            }
        }
    }
}

extension HTTPClientError {
    /// Whether the same request can succeed on another connection.
    fileprivate var isOfConnection: Bool {
        switch self {
        case .unreachable, .timedOut, .broken: true
        case .invalidRequest, .untrusted, .responseTooLarge: false
        }
    }
}

import Contracts
import Runtime

/// Large data is sent to another device in pieces. If a connection breaks off, only the last piece is sent again.
struct UploadPiece: Sendable {
    /// Bytes after which a piece ends.
    static let size = 1 << 20
    /// The sender reads chunks of up to 256 KiB. The last one may make a piece longer.
    private static let limit = 2 * size

    /// A random number that all pieces of an upload have.
    var upload: Digest
    /// The number of bytes before this piece.
    var offset: Int64
    var isLast: Bool
    var bytes: [UInt8]

    /// For the query of the request.
    var query: String { "upload=\(upload)&offset=\(offset)" + (isLast ? "&last=true" : "") }
    var end: Int64 { offset + Int64(bytes.count) }

    init(upload: Digest, offset: Int64, isLast: Bool, bytes: [UInt8]) {
        (self.upload, self.offset, self.isLast, self.bytes) = (upload, offset, isLast, bytes)
    }

    /// Reads the whole piece.
    init(_ request: Request) async throws {
        guard let upload = try request.digest("upload"), let offset = try request.integer("offset", in: 0...1 << 50)
        else { throw Problem(400, "invalid-query", "upload and offset are missing") }
        self.init(
            upload: upload, offset: Int64(offset), isLast: try request.flag("last"),
            bytes: try await request.bytes(limit: Self.limit))
    }
}

extension Request {
    /// - Throws: `Problem` 400 if the parameter is not a digest.
    func digest(_ name: String) throws -> Digest? {
        try text(name).map { text in
            guard let digest = Digest(hex: text) else {
                throw Problem(400, "invalid-query", "\(name) is \"\(text.prefix(80))\": it must be a digest in hex")
            }
            return digest
        }
    }
}

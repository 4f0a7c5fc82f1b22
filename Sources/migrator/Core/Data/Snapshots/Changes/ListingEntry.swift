public import Contracts

/// One piece of the description of a replica, from which its source learns what it need not send.
public enum ListingEntry: Framed, Hashable {
    /// An entry of a folder. Folders come before their content.
    public struct File: Hashable, Sendable {
        public var path: TreePath
        /// The bits `S_IFMT` of its mode.
        public var kind: UInt32
        public var inode: UInt64
        public var links: UInt32
        public var size: Int64
        public var blockSize: Int
        public var attributes: FileAttributes

        public init(
            path: TreePath, kind: UInt32, inode: UInt64, links: UInt32, size: Int64, blockSize: Int,
            attributes: FileAttributes
        ) {
            self.path = path
            self.kind = kind
            self.inode = inode
            self.links = links
            self.size = size
            self.blockSize = blockSize
            self.attributes = attributes
        }
    }

    /// Comes first. With the number of entries, a listing that has broken off can be told from a whole one.
    case start(entries: UInt64, bytes: Int64)
    case file(File)
    /// Of the next chunk of the last regular file. They follow only the first of a file's names.
    case hashes([UInt128])
    /// In place of all hashes of the last file, which has one of the marks that the source has sent.
    case resting(mark: UInt64)

    public func encode(to writer: inout ByteWriter) {
        switch self {
        case .start(let entries, let bytes): writer.values(UInt8(1), entries, bytes)
        case .file(let file):
            writer.values(UInt8(2), file.path, file.kind, file.inode, file.links)
            writer.values(file.size, UInt32(file.blockSize), file.attributes)
        case .resting(let mark): writer.values(UInt8(4), mark)
        case .hashes(let hashes):
            writer.integer(UInt8(3))
            writer.byteString(hashes.map(\.littleEndian).withUnsafeBytes { Array($0) })
        }
    }

    public init(from reader: inout ByteReader) throws {
        switch try reader.integer(UInt8.self) {
        case 1: self = .start(entries: try reader.integer(), bytes: try reader.integer())
        case 2:
            let file = File(
                path: try reader.value(), kind: try reader.integer(), inode: try reader.integer(),
                links: try reader.integer(), size: try reader.integer(),
                blockSize: Int(try reader.integer(UInt32.self)), attributes: try reader.value())
            guard (0...FileChange.sizeLimit).contains(file.size), file.blockSize.nonzeroBitCount == 1,
                (BlockHasher.pageSize...BlockHasher.chunkSize).contains(file.blockSize)
            else { throw ByteCodingError.invalid(what: "a file's size", value: "\(file.size) by \(file.blockSize)") }
            self = .file(file)
        case 3:
            let width = MemoryLayout<UInt128>.size
            let bytes = try reader.byteString("hashes", limit: width * BlockHasher.chunkSize / BlockHasher.pageSize)
            guard bytes.count.isMultiple(of: width) else { throw ByteCodingError.truncated(at: bytes.count) }
            let hashes = bytes.withUnsafeBytes { bytes in
                (0..<bytes.count / width).map { bytes.loadUnaligned(fromByteOffset: $0 * width, as: UInt128.self) }
            }
            self = .hashes(hashes.map { UInt128(littleEndian: $0) })
        case 4: self = .resting(mark: try reader.integer())
        case let other: throw ByteCodingError.invalid(what: "the kind of a listing's entry", value: "\(other)")
        }
    }
}

import Glibc
import MigratorCore
import Runtime

/// Reads files chunk by chunk, and hashes their pages.
final class BlockReader {
    struct Chunk {
        let range: Range<Int64>
        /// The hashes of its pages; none for a hole.
        let pages: [UInt128]
    }

    /// `SEEK_DATA` of lseek(2).
    private static let seekData: Int32 = 3

    let hasher: BlockHasher
    /// Holes don't count.
    var readBytes: Int64 = 0
    private var buffer: [UInt8] = []

    init(key: [UInt8]) { hasher = BlockHasher(key: key) }

    func releaseBuffer() { buffer = [] }

    /// Reads the beginning of a range, at most one chunk. What lies behind the end of the file counts as zeros.
    func read(_ file: OpenFile, _ wanted: Range<Int64>) throws -> Chunk {
        let range = wanted.prefix(BlockHasher.chunkSize)
        // This also waits for a write that has set the timestamp and is still under way.
        let data = lseek(file.descriptor, off_t(range.lowerBound), Self.seekData)
        if data >= range.upperBound || data < 0 && errno == ENXIO { return Chunk(range: range, pages: []) }
        let length = (range.count + BlockHasher.pageSize - 1) / BlockHasher.pageSize * BlockHasher.pageSize
        if buffer.count < length { buffer = [UInt8](repeating: 0, count: length) }
        readBytes += Int64(range.count)
        return try buffer.withUnsafeMutableBytes { [hasher] bytes in
            let count = try file.read(into: .init(rebasing: bytes[..<range.count]), at: range.lowerBound)
            bytes[count..<length].initializeMemory(as: UInt8.self, repeating: 0)
            return Chunk(range: range, pages: hasher.pages(of: UnsafeRawBufferPointer(rebasing: bytes[..<length])))
        }
    }

    /// A part of the chunk that was read last.
    func bytes(_ part: Range<Int64>, of chunk: Chunk) -> [UInt8] {
        guard !chunk.pages.isEmpty else { return [UInt8](repeating: 0, count: part.count) }
        let start = Int(part.lowerBound - chunk.range.lowerBound)
        return Array(buffer[start..<start + part.count])
    }
}

extension FileTree.Place {
    /// Opens a regular file without changing its atime.
    ///
    /// - Returns: nil if another file has taken its place.
    func openToRead(_ status: stat) throws -> OpenFile? {
        let noAccessTime: Int32 = 0o1_000_000
        let file = try open(O_RDONLY | noAccessTime)
        let opened = try file.status()
        return FileIdentity(opened) == FileIdentity(status) && opened.kind == S_IFREG ? file : nil
    }
}

extension stat {
    /// Whether the file was written in the day before `time`, which is in milliseconds since 1970.
    func isActive(at time: Int64) -> Bool { Int64(st_mtim.tv_sec) > time / 1_000 - 86_400 }
}

import Contracts
import Glibc
import Identity
import PlannerCore
import Runtime

/// The file format of `poise chain export`: a whole chain in one file.
///
/// The first line names the format. Records follow. Each has a type u8, a byte count u32, the bytes, and a digest of its number,
/// type and bytes. The types are: genesis (1), snapshot (2, optional), header without a body (3), block (4: height u64, ID,
/// block, certificate), and end (255: the number of records). Headers and blocks are in ascending order of height. Numbers are
/// big-endian.
package enum ChainArchive {
    static let magic = Array("poise chain 1\n".utf8)
    /// Bytes of a record.
    static let recordLimit = CertifiedSnapshot.sizeLimit + (1 << 20)

    enum Kind: UInt8 { case genesis = 1, snapshot = 2, header = 3, block = 4, end = 255 }

    static func digest(_ number: UInt64, _ kind: Kind, _ bytes: [UInt8]) -> Digest {
        var writer = ByteWriter()
        writer.values(number, kind.rawValue)
        writer.byteString(bytes)
        return Digest(of: writer.bytes, domain: "poise/archive-record/1")
    }

    static func encode(_ block: CommittedBlock) -> [UInt8] {
        var writer = ByteWriter()
        writer.values(block.height, block.id)
        writer.byteString(block.block)
        writer.byteString(block.certificate)
        return writer.bytes
    }

    static func block(_ bytes: [UInt8]) throws -> CommittedBlock {
        var reader = ByteReader(bytes)
        let block = CommittedBlock(
            height: try reader.integer(), id: try reader.value(),
            block: try reader.byteString("a block", limit: Block.sizeLimit),
            certificate: try reader.byteString("a certificate", limit: recordLimit))
        try reader.finish()
        return block
    }

    /// Writes everything that is stored. An incomplete file is removed.
    ///
    /// - Parameter progress: called with the height of each written block.
    /// - Returns: bytes written.
    package static func export(_ chain: ChainReader, to path: String, progress: (UInt64) -> Void) throws -> Int {
        guard let genesis = try chain.genesis() else {
            throw StorageError("there is no chain yet: the cluster is not founded")
        }
        let draft = path + ".part"
        let writer = try ArchiveWriter(draft)
        do {
            try writer.write(.genesis, genesis)
            if let snapshot = try chain.snapshot() { try writer.write(.snapshot, snapshot.bytes) }
            var next: UInt64 = 0
            while case let piece = try chain.headers(from: next, limit: 256), let last = piece.last {
                for header in piece { try writer.write(.header, header.encoded) }
                next = last.header.height + 1
            }
            var last: UInt64?
            try chain.forEachBlock(from: next) { block throws(StorageError) in
                // A running planner may have deleted blocks in the meantime, so that some are missing.
                if let last, block.height != last + 1 {
                    throw StorageError("block \(last + 1) was deleted during the export: run it again")
                }
                last = block.height
                do { try writer.write(.block, encode(block)) } catch { throw StorageError("\(error)") }
                progress(block.height)
            }
            let bytes = try writer.finish()
            guard rename(draft, path) == 0 else { throw FileError("rename", draft) }
            return bytes
        } catch {
            unlink(draft)
            throw error
        }
    }
}

private final class ArchiveWriter {
    private let path: String
    private let file: UnsafeMutablePointer<FILE>
    private var number: UInt64 = 0
    private var bytes = 0

    init(_ path: String) throws {
        self.path = path
        let descriptor = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0o600)
        guard descriptor >= 0, let file = fdopen(descriptor, "w") else { throw FileError("write", path) }
        self.file = file
        try put(ChainArchive.magic)
    }

    deinit { fclose(file) }

    func write(_ kind: ChainArchive.Kind, _ content: [UInt8]) throws {
        var writer = ByteWriter()
        writer.integer(kind.rawValue)
        writer.byteString(content)
        writer.value(ChainArchive.digest(number, kind, content))
        try put(writer.bytes)
        number += 1
    }

    func finish() throws -> Int {
        var writer = ByteWriter()
        writer.integer(number)
        try write(.end, writer.bytes)
        guard fflush(file) == 0, fsync(fileno(file)) == 0 else { throw FileError("write", path) }
        return bytes
    }

    private func put(_ content: [UInt8]) throws {
        guard fwrite(content, 1, content.count, file) == content.count else { throw FileError("write", path) }
        bytes += content.count
    }
}

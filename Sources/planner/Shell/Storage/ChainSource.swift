import Contracts
import Glibc
import PlannerCore

/// A chain to verify: a stored one, or an exported file.
package enum ChainSource {
    case stored(ChainReader, path: String)
    case archive(path: String)

    /// The chain of this node.
    package init(directory: String) throws(StorageError) {
        self = .stored(try ChainReader(directory: directory), path: ChainFiles.path(in: directory))
    }

    /// - Parameter path: an exported file, a copied chain.sqlite, or the directory that holds it.
    package init(_ path: String) throws(StorageError) {
        var status = stat()
        guard stat(path, &status) == 0 else {
            throw StorageError("can't read \(path): \(String(cString: strerror(errno)))")
        }
        if status.st_mode & S_IFMT == S_IFDIR {
            let file = ChainFiles.path(in: path)
            guard access(file, F_OK) == 0 else {
                throw StorageError("there is no chain.sqlite in \(path): name another directory")
            }
            self = .stored(try ChainReader(file: file, isCopy: true), path: file)
        } else if ArchiveReader.isArchive(path) {
            self = .archive(path: path)
        } else {
            guard ChainFiles.isDatabase(path) else {
                throw StorageError(
                    "\(path) is not a chain: name a file from `poise chain export`, a copied chain.sqlite, or the directory that "
                        + "holds it")
            }
            self = .stored(try ChainReader(file: path, isCopy: true), path: path)
        }
    }

    /// What comes before the blocks.
    struct Head {
        var genesis: [UInt8]
        var snapshot: StoredSnapshot?
        /// The height of the first block; nil if there is none.
        var first: UInt64?
        var last: UInt64
        var bytes: Int
    }

    func head() throws -> Head {
        switch self {
        case .stored(let reader, let path):
            guard let genesis = try reader.genesis() else {
                throw StorageError("there is no chain yet: the cluster is not founded")
            }
            return Head(
                genesis: genesis, snapshot: try reader.snapshot(), first: try reader.heights()?.lowerBound,
                last: try reader.height(), bytes: ChainFiles.bytes(path))
        case .archive(let path): return try Self.head(ofArchive: path)
        }
    }

    private static func head(ofArchive path: String) throws -> Head {
        let archive = try ArchiveReader(path)
        var head: Head?
        while let (kind, bytes) = try archive.next() {
            switch kind {
            case .genesis where head == nil:
                head = Head(genesis: bytes, snapshot: nil, first: nil, last: 0, bytes: ChainFiles.bytes(path))
            case .snapshot where head != nil && head?.snapshot == nil && head?.first == nil:
                let height = try CertifiedSnapshot.decode(bytes).height
                head?.snapshot = StoredSnapshot(height: height, bytes: bytes)
                head?.last = height
            case .header where head?.first == nil: break
            case .block where head != nil:
                let height = try ChainArchive.block(bytes).height
                head?.last = height
                if head?.first == nil { head?.first = height }
            default: throw StorageError("the records of \(path) are in the wrong order: export the chain again")
            }
        }
        guard let head else { throw StorageError("\(path) has no genesis: export the chain again") }
        return head
    }

    enum Piece {
        case header(CertifiedHeader)
        case block(CommittedBlock)
    }

    /// Headers without bodies, then blocks, each in ascending order of height.
    func forEachPiece(_ body: (Piece) throws -> Void) throws {
        switch self {
        case .stored(let reader, _):
            var next: UInt64 = 0
            while case let piece = try reader.headers(from: next, limit: 256), let last = piece.last {
                for header in piece { try body(.header(header)) }
                next = last.header.height + 1
            }
            while case let piece = try reader.blocks(from: next, limit: 64, bytes: 4 << 20), let last = piece.last {
                for block in piece { try body(.block(block)) }
                next = last.height + 1
            }
        case .archive(let path):
            let archive = try ArchiveReader(path)
            while let (kind, bytes) = try archive.next() {
                switch kind {
                case .header: try body(.header(try CertifiedHeader(encoded: bytes)))
                case .block: try body(.block(try ChainArchive.block(bytes)))
                case .genesis, .snapshot, .end: break
                }
            }
        }
    }
}

import Contracts
import Glibc
import Identity
import MigratorCore
import Runtime

/// The large files of a folder that have not changed since its replica is known to have had them.
///
/// If the replica's file has the same path, size and mtime, its listing leaves the hashes out. So neither device reads
/// the file when a new scanner takes over, as after a restart of migrator or a move.
public struct RestingFiles: Sendable {
    /// Stands for a path, a size and an mtime.
    public typealias Mark = UInt64

    /// More files are compared as usual.
    public static let limit = 1_000_000

    /// How a scanner knows that the replica lacks no more of a file than the kernel reports.
    enum Proof: Equatable {
        /// It still has this ctime, in nanoseconds since 1970.
        case unchanged(Int64)
        /// It is still the file that ``watch`` has followed.
        case followed(inode: UInt64, generation: UInt32)
    }

    private(set) var proofs: [Mark: Proof] = [:]
    private(set) var watch: ChangeWatch?
    /// The bytes of the other files, which both devices must read.
    public private(set) var otherBytes: Int64 = 0

    public init() {}

    /// It blocks. The apps may run.
    ///
    /// - Parameter time: see ``ChangeScanner/replicatedUntil``.
    public init(in folder: String, before time: Int64) throws {
        try FileTree(folder).list(isLive: true) { path, status in
            guard status.changedAt / 1_000_000 < time - ChangeScanner.settlingTime, proofs.count < Self.limit,
                let mark = Self.mark(of: path, status)
            else { return otherBytes += Int64(status.st_size) }
            proofs[mark] = .unchanged(status.changedAt)
        }
    }

    /// For a folder that is equal to its replica, while no app runs. Its files may change afterwards, because the
    /// kernel reports that from now on. It blocks, and serves one scanner.
    public init?(following folder: String) throws {
        let tree = try FileTree(folder)
        let root = try tree.place(.root).folder
        let device = try root.status().st_dev
        var files: [(path: TreePath, status: stat, mark: Mark)] = []
        try tree.list(isLive: false) { path, status in
            guard status.st_dev == device, files.count < Self.limit, let mark = Self.mark(of: path, status) else {
                return otherBytes += Int64(status.st_size)
            }
            files.append((path, status, mark))
        }
        guard !files.isEmpty, tree.noticesMappedChanges, let watch = ChangeWatch(root) else { return nil }
        self.watch = watch
        for (path, status, mark) in files {
            // Only a clean page is reported when it changes.
            guard let file = try tree.place(path).openToRead(status), let generation = file.generation, file.writeBack()
            else { continue }
            watch.follow(UInt64(status.st_ino))
            proofs[mark] = .followed(inode: UInt64(status.st_ino), generation: generation)
        }
    }

    /// For the request of a listing.
    public var marks: [UInt8] { proofs.keys.map(\.littleEndian).withUnsafeBytes { Array($0) } }

    public static func marks(in bytes: ArraySlice<UInt8>) -> Set<Mark> {
        bytes.withUnsafeBytes { raw in
            let offsets = stride(from: 0, through: raw.count - MemoryLayout<Mark>.size, by: MemoryLayout<Mark>.size)
            return Set(offsets.map { Mark(littleEndian: raw.loadUnaligned(fromByteOffset: $0, as: Mark.self)) })
        }
    }

    /// Nil for a file that is always compared. Whole seconds come from an archive, and many files may have the same.
    static func mark(of path: TreePath, _ status: stat) -> Mark? {
        guard status.kind == S_IFREG, status.st_size >= ChangeScanner.followedSize, status.st_mtim.tv_nsec != 0 else {
            return nil
        }
        let facts = ByteWriter.bytes {
            $0.values(path, Int64(status.st_size), Int64(status.st_mtim.tv_sec), Int64(status.st_mtim.tv_nsec))
        }
        return marks(in: Digest(of: facts, domain: "poise/resting-file/1").bytes.prefix(MemoryLayout<Mark>.size)).first
    }
}

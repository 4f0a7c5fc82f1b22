import Contracts
import Glibc
import MigratorCore
import Runtime
import Synchronization

/// A replica of a folder or a single file on its own file system. Files at rest take no room in it (`FileSharing`).
///
/// All functions block. Any task may call ``close()``; the others are for one task at a time. After an error the mirror
/// is of no further use, but a new one can take over its folder.
public final class TreeMirror: @unchecked Sendable {
    /// The name of the replica in the mirror's folder.
    public static let leaf = "files"
    /// Bytes of the copies that ``close()`` removes.
    private static let largeSize: Int64 = 4 << 20

    public let files: String
    private let replica: Replica
    private let shared: SharedFiles
    private let lock = Mutex(())
    private let closed = Atomic(false)
    private let copied = Atomic<Int64>(0)
    private var scanner: ChangeScanner?
    private var isSwept = false

    /// - Parameter checkRoom: throws unless a mirror with `copied` bytes of its own may grow by `growth`.
    public init(
        of source: String, in folder: String, excluded: Set<TreePath>, for purpose: FileSharing.Purpose,
        checkRoom: @escaping @Sendable (_ copied: Int64, _ growth: Int64) throws -> Void
    ) throws {
        files = "\(folder)/\(Self.leaf)"
        let origin = try FileTree.Place(at: source)
        let isFolder = try origin.status()?.kind == S_IFDIR
        var options = ChangeScanner.Options()
        options.excluded = excluded
        // A single file is the only entry that the scanner sees of its folder.
        options.only = isFolder ? nil : origin.path
        let old = try FileTree.Place(at: files)
        if try !isFolder || old.status()?.kind != S_IFDIR { try old.remove() }
        replica = Replica(isFolder ? files : "\(folder)/parent", isStaged: false)
        try replica.begin()
        shared = try SharedFiles(replica, temporary: "\(folder)/new", rule: FileSharing(for: purpose))
        let scanner = try ChangeScanner(isFolder ? source : FileTree.Place.parent(of: source), options: options)
        scanner.shared = shared
        shared.rule.noticesMappedChanges = scanner.noticesMappedChanges
        self.scanner = scanner
        shared.checkRoom = { [unowned self] in try checkRoom(copiedBytes, $0) }
    }

    public var isClosed: Bool { closed.load(ordering: .relaxed) }
    /// At least the bytes that its copies take.
    public var copiedBytes: Int64 { copied.load(ordering: .relaxed) }
    /// Whether the last round has made hard links. The next one has to look at all of them.
    public var hasLinked: Bool { shared.hasLinked }
    /// Files that have spoilt the snapshot before its pause had ended.
    public var changedInPause: ChangedFiles { ChangedFiles(written: shared.changedInPause) }

    private func withScanner<T>(_ body: (ChangeScanner) throws -> T) throws -> T {
        let gone = Problem(507, "disk-full", "the snapshot had to give way, because its disk ran full")
        // Before the lock, too, so that `close` gets it.
        guard !isClosed else { throw gone }
        var result = Result<T, any Error>.failure(gone)
        lock.withLock { _ in
            if let scanner { result = Result { try body(scanner) } }
        }
        return try result.get()
    }

    /// Has the next round decide anew which files rest.
    public func review(with restless: RestlessFiles) {
        shared.rule.restless = restless
        shared.isReviewDue = true
    }

    /// Begins a round. After one in which nobody has written, the mirror equals its source.
    public func begin(isLive: Bool) throws {
        try withScanner { scanner in
            replica.writer.isUrgent = !isLive
            try scanner.begin(isLive: isLive)
            guard isLive else { return }
            copied.store(scanner.index.byInode.values.reduce(0) { $0 + $1.hashes.size }, ordering: .relaxed)
        }
    }

    /// Works for a short time.
    ///
    /// - Returns: the bytes of changes; nil when the round has ended.
    public func step() throws -> Int64? {
        try withScanner { scanner in
            guard !scanner.isFinished else {
                try endRound(scanner)
                return nil
            }
            let changes = try scanner.next()
            let count = Int64(changes.count)
            try shared.checkRoom(count)
            try replica.receive(changes)
            copied.add(count, ordering: .relaxed)
            return count
        }
    }

    /// The bytes that the round has read, and about how many it has to read.
    public func progress() throws -> (done: Int64, total: Int64) {
        try withScanner { (min($0.comparedBytes, $0.expectedBytes), $0.expectedBytes) }
    }

    private func endRound(_ scanner: ChangeScanner) throws {
        try replica.endRound()
        if !isSwept { try sweep(try shared.replica.place(.root), scanner.index.root) }
        isSwept = true
        guard !scanner.isLive, let name = scanner.options.only else { return }
        let copy = try shared.replica.place(name)
        guard try copy.status()?.st_ino != FileTree.Place(at: files).status()?.st_ino else { return }
        unlink(files)
        try copy.check("link", linkat(copy.folder.descriptor, copy.name, AT_FDCWD, files, 0))
    }

    /// Removes what an earlier mirror has left, and the source no longer has.
    private func sweep(_ place: FileTree.Place, _ node: TreeIndex.Node) throws {
        let folder = try place.open(O_RDONLY | O_DIRECTORY)
        let time = try folder.status().st_mtim
        for name in try folder.names() where node.content[name].map({ $0.kind == S_IFDIR }) != false {
            let inner = FileTree.Place(folder: folder, name: name.terminated, path: place.path.appending(name))
            if let known = node.content[name] {
                try sweep(inner, known)
            } else {
                try inner.remove()
                try folder.check("set the time of", futimens(folder.descriptor, [time, time]))
            }
        }
    }

    /// Closes the files that were written. For a rollback it first waits until they are on the disk.
    public func settle() throws {
        try withScanner { _ in
            if shared.rule.purpose == .rollback { try replica.flush() } else { replica.writer.close() }
        }
    }

    /// If there are none, all that was read of the mirror since its last round is from that moment.
    public func changedFiles() throws -> ChangedFiles { try withScanner { try $0.changedLinks() } }

    /// The same question for later: the record that ``changedFiles(in:since:)`` needs.
    public func recordOfLinks() throws -> [UInt8] {
        var writer = ByteWriter()
        try withScanner { scanner in
            try scanner.forEachHardLink { node, path, status in
                let size = status.contentMark == node.attributes ? Int64(status.st_size) : -1
                writer.values(path, size, status.modifiedAt)
            }
        }
        return writer.bytes
    }

    /// The linked files of a former mirror whose size or mtime has changed.
    public static func changedFiles(in files: String, since record: [UInt8]) throws -> [TreePath] {
        guard !record.isEmpty else { return [] }
        let tree = try FileTree(files)
        var reader = ByteReader(record)
        var changed: [TreePath] = []
        while reader.remaining > 0 {
            let path: TreePath = try reader.value()
            let size: Int64 = try reader.integer()
            let time: Int64 = try reader.integer()
            let status = (try? tree.place(path).status()) ?? stat()
            if status.st_size != size || status.modifiedAt != time { changed.append(path) }
        }
        return changed
    }

    /// Ends all work, so that the folder can be removed. Large copies go at once, because an app may need their room.
    public func close() {
        closed.store(true, ordering: .relaxed)
        lock.withLock { _ in
            guard let index = scanner.take()?.index else { return }
            replica.writer.close()
            try? replica.removeStaging()
            // By its path, because a replica that was kept has another one now.
            guard let tree = try? FileTree(replica.files) else { return }
            for node in index.byInode.values where node.hashes.size > Self.largeSize {
                for path in index.paths(of: node) { try? tree.place(path).remove() }
            }
        }
    }
}

extension FileTree.Place {
    fileprivate static func parent(of path: String) -> String {
        "/" + path.split(separator: "/").dropLast().joined(separator: "/")
    }

    /// The entry at an absolute path.
    fileprivate init(at path: String) throws {
        let name = Array((path.split(separator: "/").last ?? ".").utf8)
        self = try FileTree(Self.parent(of: path)).place(TreePath.root.appending(name))
    }
}

/// Sums over a folder or a single file that apps may be writing to. It blocks.
public struct TreeSummary: Sendable {
    /// Milliseconds after a change in which a file may still have dirty pages.
    private static let dirtyTime: Int64 = 120_000

    public private(set) var diskBytes: Int64 = 0
    /// The newest mtime of a file in milliseconds since 1970; 0 without files.
    public private(set) var modifiedAt: Int64 = 0
    /// It differs after any change, and is only valid in this process.
    public private(set) var fingerprint = 0

    /// - Parameter cleansPages: whether later writes through a mapping must change the fingerprint.
    public init(of path: String, excluded: Set<TreePath> = [], cleansPages: Bool = false) throws {
        let now = WallClock.nowMilliseconds()
        func visit(_ place: FileTree.Place, depth: Int) throws {
            guard !excluded.contains(place.path), let status = try place.status() else { return }
            guard depth <= TreePath.depthLimit else { throw FileError("read", "\(place.path)", code: ENAMETOOLONG) }
            diskBytes += status.diskBytes
            fingerprint &+= [place.path.hashValue, status.contentMark, Int(status.changedAt)].hashValue
            if status.kind != S_IFDIR { modifiedAt = max(modifiedAt, status.modifiedAt) }
            do {
                if status.kind == S_IFDIR {
                    let folder = try place.open(O_RDONLY | O_DIRECTORY)
                    for name in try folder.names() {
                        let path = place.path.appending(name)
                        try visit(FileTree.Place(folder: folder, name: name.terminated, path: path), depth: depth + 1)
                    }
                } else if cleansPages, status.kind == S_IFREG, now - status.changedAt / 1_000_000 < Self.dirtyTime {
                    _ = try place.openToRead(status)?.writeBack()
                }
            } catch let error as FileError where error.isOfChangedTree {}
        }
        let top = try FileTree.Place(at: path)
        try visit(FileTree.Place(folder: top.folder, name: top.name, path: .root), depth: 0)
    }
}

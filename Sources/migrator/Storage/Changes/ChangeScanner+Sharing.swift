import Contracts
import Glibc
import MigratorCore
import Runtime

/// Puts hard links and reflinks into the replica of a ``TreeMirror``, beside the stream of changes.
final class SharedFiles {
    var rule: FileSharing
    let replica: FileTree
    let writer: PacedWriter
    /// Throws if there is no room for so many more bytes.
    var checkRoom: (Int64) throws -> Void = { _ in }
    /// Whether the next round asks the rule again about files that have not changed.
    var isReviewDue = false
    /// Whether this round has made a hard link. The kernel reports that as a change.
    var hasLinked = false
    /// Linked files that had changed, and were too large to be copied in the pause.
    var changedInPause: [TreePath] = []
    /// The name of a file until it has its place.
    private let temporary: String

    init(_ replica: Replica, temporary: String, rule: FileSharing) throws {
        self.replica = try FileTree(replica.files)
        self.temporary = temporary
        self.rule = rule
        writer = replica.writer
        self.rule.hasReflinks = try makeFile().clone(try makeFile())
    }

    func makeFile() throws -> OpenFile {
        unlink(temporary)
        return try OpenFile(open(temporary, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0o600), temporary)
    }

    /// Links that exist stay. A new one changes the ctime, so restic would read the file again.
    ///
    /// - Returns: false, with nothing changed, if the file can't have another link here.
    func link(_ file: OpenFile, _ status: stat, at paths: [TreePath]) throws -> Bool {
        let missing = try paths.filter { try replica.place($0).status().map(FileIdentity.init) != FileIdentity(status) }
        guard !missing.isEmpty else { return true }
        unlink(temporary)
        let source = "/proc/self/fd/\(file.descriptor)"
        guard linkat(AT_FDCWD, source, AT_FDCWD, temporary, AT_SYMLINK_FOLLOW) == 0 else { return false }
        hasLinked = true
        try place(at: missing)
        return true
    }

    /// Gives the newest file its names.
    func place(at paths: [TreePath]) throws {
        defer { unlink(temporary) }
        for path in paths {
            let place = try replica.place(path)
            try place.remove()
            try place.check("link", linkat(AT_FDCWD, temporary, place.folder.descriptor, place.name, 0))
        }
    }
}

/// A shared file never has the flag `sent`, so no change of the stream can reach the app's own file through a link.
extension ChangeScanner {
    /// Bytes. The pause has no time to copy a larger file.
    private static let largeSize = 4 << 20

    /// - Returns: false if the file must be copied.
    func share(_ node: Node, _ file: OpenFile, _ place: FileTree.Place, _ status: stat, at time: Int64) throws -> Bool {
        guard let shared, !node.flags.contains(.sent) else { return false }
        let wasShared = node.flags.contains(.inPlace)
        let isSame = node.stamp == status.changedAt && node.attributes == status.contentMark
        if wasShared, isSame, !node.flags.contains(.unplaced) { return true }
        var method = try method(for: place, status, at: time)
        if method == .copy, !isLive, status.st_size > Self.largeSize {
            if shared.rule.hasReflinks {
                method = .reflink
            } else if wasShared, shared.rule.purpose == .reading {
                shared.changedInPause.append(place.path)
                postponed.append(node)
                return true
            }
        }
        if try share(node, by: method, file, place, status, at: time) { return true }
        node.flags.remove(.inPlace)
        node.flags.insert(.unplaced)
        if status.st_size > Self.largeSize, !shared.rule.hasReflinks {
            try shared.replica.place(place.path).remove()
            try shared.checkRoom(status.diskBytes)
        }
        return false
    }

    private func method(for place: FileTree.Place, _ status: stat, at time: Int64) throws -> FileSharing.Method {
        let rest = abs(time - status.modifiedAt)
        let method = try shared?.rule.method(for: place.path, size: Int64(status.st_size), rest: rest) {
            var head = [UInt8](repeating: 0, count: FileSharing.headSize)
            let file = try unlessMoved { try place.openToRead(status) }
            _ = try head.withUnsafeMutableBytes { try file?.read(into: $0, at: 0) }
            return head
        }
        // A mirror gives a single file a further name, which would count as a change of it.
        return method == .hardLink && options.only != nil ? .copy : method ?? .copy
    }

    private func share(
        _ node: Node, by method: FileSharing.Method, _ file: OpenFile, _ place: FileTree.Place, _ status: stat,
        at time: Int64
    ) throws -> Bool {
        // Once the pages are clean, a write through a mapping changes the timestamps, too.
        guard let shared, method != .copy, makeClean(file) else { return false }
        let paths = index.paths(of: node)
        if method == .hardLink {
            guard try shared.link(file, status, at: paths) else { return false }
            let linked = try file.status()
            node.stamp = linked.changedAt
            node.links = UInt32(clamping: linked.st_nlink)
        } else {
            let clone = try shared.makeFile()
            guard let attributes = try unlessMoved({ try place.attributes(status) }), clone.clone(file) else {
                return false
            }
            try shared.place(at: paths)
            try shared.replica.place(place.path).set(attributes)
            try shared.writer.include(clone)
            node.stamp = Self.isSettled(status, at: time) ? status.changedAt : 0
            node.links = 0
            if node.stamp == 0 { postponed.append(node) }
        }
        if node.flags.contains(.followed) { watch?.forget(node.inode) }
        node.flags = node.flags.intersection(.dirty).union(.inPlace)
        node.attributes = status.contentMark
        node.hashes = BlockHashes()
        dirtyRanges[node.inode] = nil
        audit.acquit(node.inode, [0..<Int64.max])
        touchFolders(of: node)
        return true
    }

    /// With reflinks, the copy of a busy file begins as a clone, and takes room only for the blocks that change.
    ///
    /// - Returns: the replica's file, which is still empty.
    func placeFileForClone(of node: Node, _ status: stat) throws -> OpenFile? {
        guard let shared, shared.rule.hasReflinks, isLive, status.st_size > 0, node.flags.insert(.sent).inserted else {
            return nil
        }
        let file = try shared.makeFile()
        try shared.place(at: index.paths(of: node))
        return file
    }

    /// Shares the copied files that have come to rest, and has restless ones copied. The replica must match the index.
    func reviewSharing() throws {
        guard let shared else { return }
        shared.hasLinked = false
        shared.changedInPause = []
        shared.replica.forgetOpenFolders()
        defer { shared.replica.forgetOpenFolders() }
        guard shared.isReviewDue else { return }
        shared.isReviewDue = false
        let restless = shared.rule.restless
        for node in index.byInode.values {
            if node.isHardLinked, !restless.isEmpty, index.paths(of: node).contains(where: restless.contains) {
                node.stamp = 0
                markDirty(node)
            }
            let time = options.clock()
            guard node.flags.contains(.sent), node.hashes.size > 0, let (place, status) = try find(node),
                case let method = try method(for: place, status, at: time), method != .copy,
                let file = try unlessMoved({ try place.openToRead(status) })
            else { continue }
            _ = try share(node, by: method, file, place, status, at: time)
        }
    }

    /// Calls `body` for each hard link in the replica with its present status, folder by folder.
    func forEachHardLink(_ body: (Node, TreePath, stat) throws -> Void) throws {
        func visit(_ folder: Node, _ place: FileTree.Place) throws {
            let open = try place.open(O_RDONLY | O_DIRECTORY)
            for (name, node) in folder.content where node.kind == S_IFDIR || node.isHardLinked {
                let inner = FileTree.Place(folder: open, name: name.terminated, path: place.path.appending(name))
                if node.kind == S_IFDIR {
                    try visit(node, inner)
                } else {
                    try body(node, inner.path, try inner.status() ?? stat())
                }
            }
        }
        if let shared { try visit(index.root, try shared.replica.place(.root)) }
    }

    /// The linked files that have changed since the last round.
    func changedLinks() throws -> ChangedFiles {
        var changed = ChangedFiles()
        tree.forgetOpenFolders()
        try forEachHardLink { node, path, status in
            if status.contentMark != node.attributes { return changed.written.append(path) }
            // A name that comes, goes or changes explains a new ctime.
            guard status.changedAt != node.stamp, status.st_nlink == node.links, try find(node) != nil else { return }
            changed.touched.append(path)
        }
        return changed
    }
}

extension TreeIndex.Node {
    /// A hard-linked file's link count; 0 for a reflink. A shared file has no use for its generation.
    fileprivate var links: UInt32 {
        get { generation }
        set { generation = newValue }
    }

    fileprivate var isHardLinked: Bool { flags.contains(.inPlace) && links > 0 }
}

extension OpenFile {
    /// Makes this file a reflink of another (`FICLONE`).
    ///
    /// - Returns: whether it has worked. Otherwise this file is empty.
    func clone(_ source: OpenFile) -> Bool {
        let request: UInt = 0x4004_9409
        if withExtendedLifetime(source, { ioctl(descriptor, request, source.descriptor) }) == 0 { return true }
        ftruncate(descriptor, 0)
        return false
    }
}

extension stat {
    /// The mtime in milliseconds since 1970. A program can set any, so it is clamped.
    public var modifiedAt: Int64 {
        Int64(min(max(st_mtim.tv_sec, 0), 1 << 40)) * 1_000 + Int64(st_mtim.tv_nsec) / 1_000_000
    }

    public var diskBytes: Int64 { Int64(st_blocks) * 512 }
}

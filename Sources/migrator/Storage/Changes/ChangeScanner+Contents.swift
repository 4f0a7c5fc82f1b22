import Contracts
import Glibc
import MigratorCore
import Runtime

/// The second half of a round: compares the blocks and attributes of each node that may have changed.
extension ChangeScanner {
    /// Milliseconds. A change this soon after another may get the same timestamp, or still be under way.
    public static let settlingTime: Int64 = 1_100
    /// Bytes. A smaller file is always read whole.
    static let followedSize: Int64 = 256 << 10

    /// A regular file that is being compared.
    struct Reading {
        let node: Node
        let file: OpenFile
        let path: TreePath
        let attributes: FileAttributes
        /// What is left to read, the first range last.
        var ranges: [Range<Int64>]
        /// The hashes to compare with, if the file gets another size of blocks.
        var earlier: BlockHashes?
        /// Whether `file` is the replica's own reflink, so that only its hashes are needed.
        let isClone: Bool
    }

    func visit(_ node: Node) throws {
        node.flags.remove(.dirty)
        defer { if reading == nil { releaseNumber(of: node) } }
        guard node.hasName || node === index.root else { return }
        // Its old names are gone from the replica, so this can't wait, even if the file has moved again.
        if node.flags.contains(.sent) { place(node) }
        let time = options.clock()
        guard let (place, status) = try find(node),
            let attributes = try unlessMoved({ try place.attributes(status) })
        else { return try postpone(node) }
        if mode == .unfrozen, node.kind == S_IFDIR {
            // A rename is reported in two events, while it has the locks of both folders.
            let folder = try unlessMoved { try place.open(O_RDONLY | O_DIRECTORY) }
            guard let folder, folder.waitForWriters(), try !hasChanged(folder, since: status) else {
                return try postpone(node)
            }
        }
        switch node.kind {
        case S_IFREG: return try beginReading(node, place, status, attributes, at: time)
        case S_IFDIR: send(attributes, of: node, at: place.path)
        default:
            guard let target = node.kind == S_IFLNK ? try? place.linkTarget() : [] else { return try postpone(node) }
            for path in index.paths(of: node) {
                let special = FileChange.node(path, mode: status.st_mode, device: UInt64(status.st_rdev))
                add(node.kind == S_IFLNK ? .link(path, target: target) : special)
                add(.attributes(path, attributes))
            }
            touchFolders(of: node)
        }
        node.stamp = Self.isSettled(status, at: time) ? status.changedAt : 0
    }

    /// The first of the node's names that still leads to it.
    func find(_ node: Node) throws -> (FileTree.Place, stat)? {
        for path in index.paths(of: node) {
            guard let place = try unlessMoved({ try tree.place(path) }), let status = try place.status() else {
                continue
            }
            if inode(of: status) == node.inode, status.kind == node.kind { return (place, status) }
        }
        return nil
    }

    private func place(_ node: Node) {
        guard node.flags.remove(.unplaced) != nil else { return }
        for path in index.paths(of: node) { add(.file(path, file: number(of: node))) }
        node.attributes = 0
        touchFolders(of: node)
    }

    func touchFolders(of node: Node) {
        for name in node.names {
            name.folder.attributes = 0
            markDirty(name.folder)
        }
    }

    private func send(_ attributes: FileAttributes, of node: Node, at path: TreePath) {
        guard node.attributes != attributes.hashValue else { return }
        node.attributes = attributes.hashValue
        add(.attributes(path, attributes))
    }

    /// Whether each change after `time` gives the file another ctime.
    static func isSettled(_ status: stat, at time: Int64) -> Bool {
        abs(time - status.changedAt / 1_000_000) > settlingTime
    }

    // MARK: Regular files

    /// - Returns: whether all reported changes are made, and each later one will be reported.
    func makeClean(_ file: OpenFile) -> Bool { (watch == nil || file.waitForWriters()) && file.writeBack() }

    /// A system call can set size and times after its last event.
    private func hasChanged(_ file: OpenFile, since status: stat) throws -> Bool {
        let now = try file.status()
        return now.changedAt != status.changedAt || now.st_size != status.st_size
    }

    private func beginReading(
        _ node: Node, _ place: FileTree.Place, _ status: stat, _ attributes: FileAttributes, at time: Int64
    ) throws {
        guard let file = try unlessMoved({ try place.openToRead(status) }) else { return try postpone(node) }
        if mode == .unfrozen, try !file.waitForWriters() || hasChanged(file, since: status) {
            return try postpone(node)
        }
        if try share(node, file, place, status, at: time) { return }
        guard status.st_size <= FileChange.sizeLimit else { throw Self.tooLarge }
        if status.st_size != node.hashes.size || attributes.hashValue != node.attributes { replaceIfLinked(node) }
        let empty = try placeFileForClone(of: node, status)
        self.place(node)
        let size = Int64(status.st_size)
        let isActive = status.isActive(at: time)
        if isActive { node.flags.insert(.active) } else { node.flags.remove(.active) }
        let blockSize = sizes.blockSize(forFileOf: size, isActive: isActive)
        let generation = size >= Self.followedSize && isOnWatchedDevice(status) ? file.generation : nil
        let isWhole =
            try !follow(node, file, generation)
            || node.hashes.needsOtherBlocks(of: blockSize, forFileOf: size, isUrgent: !isLive)
        if size != node.hashes.size, !isWhole {
            // A file can grow into a large folio that is dirty already. No event tells of those pages.
            dirtyRanges[node.inode, default: []].append(max(0, min(size, node.hashes.size) - 1)..<size)
        }
        var ranges = isWhole ? [0..<size] : dirtyRanges[node.inode] ?? []
        // Changes since the events were taken are not in the ranges, so the stamp must not cover them.
        let isSettled =
            isWhole ? Self.isSettled(status, at: time) : status.changedAt / 1_000_000 < roundStart - Self.settlingTime
        // A page causes an event, or a mapped one a new ctime, only when it turns from clean to dirty. The pause has no
        // time to clean pages, so what is read then stays on the list.
        if isLive, noticesMappedChanges, isSettled || generation != nil, makeClean(file) {
            // One long write sets the ctime only at its beginning, and its later events could be lost.
            node.stamp = isSettled && (isWhole || ranges.isEmpty) ? status.changedAt : 0
            if try hasChanged(file, since: status) { try postpone(node) }
            node.flags.remove(.inDoubt)
            dirtyRanges[node.inode] = nil
        } else if followDirtyPages(in: &ranges, of: node, file, status) {
            node.stamp = 0
            node.flags.remove(.inDoubt)
            dirtyRanges[node.inode] = nil
        } else {
            node.stamp = 0
            if isWhole { node.flags.insert(.inDoubt) }
            postponed.append(node)
        }
        if size != node.hashes.size {
            add(.resize(file: number(of: node), size))
            node.attributes = 0
        }
        let earlier = isWhole && node.hashes.blockSize != blockSize ? node.hashes : nil
        if earlier != nil { node.hashes = BlockHashes(blockSize: blockSize) }
        node.hashes.resize(to: size)
        ranges = node.hashes.blocks(touching: ranges)
        audit.acquit(node.inode, ranges + [size..<Int64.max])
        if !isWhole { posix_fadvise(file.descriptor, 0, 0, POSIX_FADV_RANDOM) }
        let clone = empty?.clone(file) == true ? empty : nil
        reading = Reading(
            node: node, file: clone ?? file, path: place.path, attributes: attributes, ranges: ranges.reversed(),
            earlier: earlier, isClone: clone != nil)
    }

    /// Has the kernel report the ranges of a file that has a generation.
    ///
    /// - Returns: whether the reported ranges are all that the replica lacks.
    private func follow(_ node: Node, _ file: OpenFile, _ generation: UInt32?) throws -> Bool {
        let proof = restingProofs.removeValue(forKey: ObjectIdentifier(node))
        guard let generation else { return false }
        let isReliable = node.hasReliableRanges && node.generation == generation
        node.generation = generation
        if node.flags.insert(.followed).inserted { watch?.follow(node.inode) }
        guard let proof, node.hashes.hasUnknownBlocks else { return isReliable }
        // The ctime is read only now, so that no change falls between the two.
        return try [.followed(inode: node.inode, generation: generation), .unchanged(file.status().changedAt)].contains(
            proof)
    }

    /// Has the replica get a new file, if its present one must not change.
    @discardableResult
    private func replaceIfLinked(_ node: Node) -> Bool {
        guard node.flags.contains(.linkedOutside) else { return false }
        releaseNumber(of: node)
        node.number = 0
        node.hashes = BlockHashes()
        node.flags.subtract([.linkedOutside, .sent])
        node.flags.formUnion([.unplaced, .inDoubt])
        return true
    }

    /// What is sent comes from the same buffer as the hashes. So they describe the replica, even if the file changes.
    func readChunk() throws {
        guard var current = reading.take() else { return }
        let node = current.node
        guard let range = current.ranges.popLast() else {
            send(current.attributes, of: node, at: current.path)
            return releaseNumber(of: node)
        }
        let chunk = try reader.read(current.file, range)
        if chunk.range.upperBound < range.upperBound {
            current.ranges.append(chunk.range.upperBound..<range.upperBound)
        }
        let changed = (current.earlier ?? node.hashes).differences(chunk.pages, in: chunk.range, reader.hasher)
        if !changed.isEmpty, replaceIfLinked(node) { return markDirty(node) }
        node.hashes.store(chunk.pages, in: chunk.range, reader.hasher)
        for part in changed where !current.isClone {
            add(.write(file: number(of: node), offset: part.lowerBound, reader.bytes(part, of: chunk)))
            node.attributes = 0
        }
        if mode == .unfrozen, !changed.isEmpty {
            // A write may have been half done, and its event comes only after it.
            let isWhole =
                try current.file.waitForWriters() && reader.read(current.file, chunk.range).pages == chunk.pages
            if !isWhole { readAgain([chunk.range], of: node) }
        }
        comparedBytes += Int64(chunk.range.count)
        reading = current
    }
}

extension TreeIndex.Node {
    /// Whether the kernel has reported each change since the file was last read.
    var hasReliableRanges: Bool { flags.contains(.followed) && !flags.contains(.inDoubt) }
}

extension OpenFile {
    /// The inode's generation (`FS_IOC_GETVERSION`); nil if the file system has none.
    var generation: UInt32? {
        let getVersion: UInt = 0x8008_7601
        var value = 0
        return ioctl(descriptor, getVersion, &value) == 0 ? UInt32(truncatingIfNeeded: value) : nil
    }
}

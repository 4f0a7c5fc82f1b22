import CLinux
import Contracts
import Dispatch
import Glibc
import MigratorCore
import MigratorStorage
import Runtime
import Synchronization

/// What another device has of a folder.
struct CopiedTree: Sendable {
    /// As long as this stays the same, so does the file.
    fileprivate struct Stamp: Equatable {
        /// Nanoseconds since 1970 at the last change of content or attributes.
        var changed: Int64
        var size: Int64
    }

    /// A name in a folder.
    fileprivate struct Entry {
        var inode: FileIdentity
        /// Nil if a change may not show in it.
        var stamp: Stamp?
    }

    /// The content of a regular file.
    fileprivate struct File {
        var hashes = BlockHashes()
        /// Nil if a change may not show in it.
        var stamp: Stamp?
        /// One of its names in the last complete copy.
        var path: TreePath?
        /// Its number in the copy that is being made.
        var number: UInt32?
    }

    fileprivate var entries: [TreePath: Entry] = [:]
    fileprivate var files: [FileIdentity: File] = [:]
}

/// Finds out how a folder differs from its copy on another device. One task at a time may use it.
///
/// Scans while the app runs find most changed blocks. The last scan, while it is paused, reads only the files that were written since shortly
/// before they were read last. Linux doesn't tell which parts of a file were written, so it reads each of these to its end.
final class ChangeScanner: @unchecked Sendable {
    /// Milliseconds. A change this soon after another may get the same timestamp, or still be under way.
    private static let settlingTime: Int64 = 1_100
    /// Chunks that are read and hashed at the same time.
    private static let threads = 4
    private static let hasher = BlockHasher(key: (0..<BlockHasher.keySize / 256).flatMap { _ in Entropy.bytes(256) })

    private struct Item {
        let path: TreePath
        let status: stat
        var inode: FileIdentity { status.inode }
    }

    /// A file that is being read.
    private struct Reading {
        let file: OpenFile
        let status: stat
        let stamp: CopiedTree.Stamp?
        let earlier: BlockHashes
        var hashes: BlockHashes
    }

    /// What the other device has after all changes so far.
    private(set) var copy: CopiedTree
    /// Of all changes so far.
    private(set) var bytes: Int64 = 0
    /// Bytes of files that were read in this scan.
    private(set) var readBytes: Int64 = 0

    private let tree: FileTree
    private let clock: @Sendable () -> Int64
    private let buffer = UnsafeMutableRawBufferPointer.allocate(
        byteCount: threads * BlockHasher.chunkSize, alignment: 64)
    private var isLive = true
    private var listedAt: Int64 = 0
    private var listing: [Item] = []
    private var unread: [(item: Item, blockSize: Int)] = []
    private var reading: Reading?
    private var nextNumber: UInt32 = 0
    private var output: [UInt8] = []

    /// - Parameter clock: milliseconds since 1970.
    init(
        _ folder: String, since copy: CopiedTree,
        clock: @escaping @Sendable () -> Int64 = { WallClock.nowMilliseconds() }
    )
        throws
    {
        (self.copy, self.clock) = (copy, clock)
        tree = try FileTree(folder)
    }

    deinit { buffer.deallocate() }

    /// Whether ``next()`` has nothing more in this scan.
    var isFinished: Bool { reading == nil && unread.isEmpty && listing.isEmpty && output.isEmpty }
    /// Bytes of the files that this scan has not begun to read.
    var unreadBytes: Int64 { unread.reduce(0) { $0 + Int64($1.item.status.st_size) } }

    /// Begins a scan. It blocks, as does ``next()``.
    ///
    /// - Parameter isLive: whether the app runs. If it doesn't, this scan completes the changes.
    func begin(isLive: Bool) throws {
        (self.isLive, listedAt, readBytes) = (isLive, clock(), 0)
        var items: [Item] = []
        try tree.list(isLive: isLive) { items.append(Item(path: $0, status: $1)) }
        listing = isLive ? [] : items
        var present: Set<FileIdentity> = []
        items.removeAll { $0.status.kind != S_IFREG || !present.insert($0.inode).inserted }
        // Files that were written in the last day have half of the hashes, so that an archive beside a database doesn't make its blocks large.
        func isActive(_ item: Item) -> Bool { Int64(item.status.st_mtim.tv_sec) > listedAt / 1_000 - 86_400 }
        var (active, others): (Int64, Int64) = (0, 0)
        for item in items {
            let size = min(Int64(item.status.st_size), FileChange.sizeLimit + 1)
            if isActive(item) { active += size } else { others += size }
            guard active + others <= FileChange.sizeLimit else {
                throw Problem(409, "refused", "one of its volumes has more than 4 TiB of files, with their holes")
            }
        }
        for item in items.reversed() {
            adoptReplacedFile(item, present)
            let blockSize = BlockHasher.blockSize(forTotal: isActive(item) ? active : others)
            let known = copy.files[item.inode]
            let hasTooManyHashes =
                isLive && known.map { $0.hashes.blockSize < blockSize && $0.hashes.count > 1 } == true
            if known?.stamp != item.status.stamp || hasTooManyHashes { unread.append((item, blockSize)) }
        }
    }

    /// Many programs write a new file and rename it to the old one. Often most blocks are the same.
    private func adoptReplacedFile(_ item: Item, _ present: Set<FileIdentity>) {
        guard copy.files[item.inode] == nil, let old = copy.entries[item.path]?.inode, !present.contains(old),
            var file = copy.files.removeValue(forKey: old)
        else { return }
        file.stamp = nil
        copy.files[item.inode] = file
        _ = number(of: item.inode)
    }

    /// Works for a short time.
    ///
    /// - Returns: whole changes, which may be none.
    func next() throws -> [UInt8] {
        let end = readBytes + Int64(4 * buffer.count)
        for _ in 0..<256 where readBytes < end && output.count < BlockHasher.chunkSize {
            if reading != nil {
                try readChunks()
            } else if let (item, blockSize) = unread.popLast() {
                do { try open(item, blockSize) } catch let error as FileError where isLive && error.isOfChangedTree {}
            } else if !listing.isEmpty {
                try placeFiles()
            }
        }
        defer { output = [] }
        bytes += Int64(output.count)
        return output
    }

    private func add(_ change: FileChange) { output += change.framed }

    private func number(of inode: FileIdentity) -> UInt32 {
        if let number = copy.files[inode]?.number { return number }
        nextNumber += 1
        add(.open(file: nextNumber, earlier: copy.files[inode]?.path))
        copy.files[inode, default: CopiedTree.File()].number = nextNumber
        return nextNumber
    }

    /// The stamp, if each change after `time` gives the file another one.
    private static func settledStamp(_ status: stat, at time: Int64) -> CopiedTree.Stamp? {
        abs(time - status.stamp.changed / 1_000_000) > settlingTime ? status.stamp : nil
    }
}

// MARK: - Contents

extension ChangeScanner {
    private func open(_ item: Item, _ blockSize: Int) throws {
        let (time, noAccessTime): (Int64, Int32) = (clock(), 0o1_000_000)
        let file = try tree.place(item.path).open(O_RDONLY | noAccessTime)
        let status = try file.status()
        guard status.inode == item.inode, status.kind == S_IFREG, status.st_size <= FileChange.sizeLimit else {
            throw FileError("read", item.path.description, code: ENOENT)
        }
        // A mapped page gives its file a new timestamp only at its first change after it was written to the disk. The pause has no time
        // for that, so the next scan reads the file again.
        var stamp = isLive && tree.noticesMappedChanges ? Self.settledStamp(status, at: time) : nil
        let writeAndWait: UInt32 = 7
        if stamp != nil, write_back_file_range(file.descriptor, 0, 0, writeAndWait) != 0 { stamp = nil }
        if copy.files[item.inode] == nil { _ = number(of: item.inode) }
        reading = Reading(
            file: file, status: status, stamp: stamp, earlier: copy.files[item.inode]?.hashes ?? BlockHashes(),
            hashes: BlockHashes(blockSize: blockSize, expected: Int64(status.st_size)))
    }

    /// What is sent comes from the same buffer as the hashes. So they describe the copy, also if the file changes meanwhile.
    private func readChunks() throws {
        guard var current = reading.take() else { return }
        let (inode, size) = (current.status.inode, Int64(current.status.st_size))
        var isAtEnd = false
        for (index, chunk) in try read(current.file, from: current.hashes.size, to: size).enumerated() where !isAtEnd {
            let offset = current.hashes.size
            for range in current.hashes.append(chunk.pages, bytes: chunk.bytes, since: current.earlier, Self.hasher) {
                let start = index * BlockHasher.chunkSize + range.lowerBound
                let bytes =
                    chunk.pages.isEmpty
                    ? [UInt8](repeating: 0, count: range.count)
                    : Array(UnsafeRawBufferPointer(rebasing: buffer[start..<start + range.count]))
                add(.write(file: number(of: inode), offset: offset + Int64(range.lowerBound), bytes))
            }
            if !chunk.pages.isEmpty { readBytes += Int64(chunk.bytes) }
            isAtEnd = chunk.bytes < BlockHasher.chunkSize
        }
        guard isAtEnd || current.hashes.size == size else {
            reading = current
            return
        }
        if current.hashes.size != current.earlier.size { add(.resize(file: number(of: inode), current.hashes.size)) }
        copy.files[inode]?.hashes = current.hashes
        copy.files[inode]?.stamp = current.stamp
    }

    /// Fills the buffer with the next chunks. A chunk without pages is a hole.
    private func read(_ file: OpenFile, from start: Int64, to end: Int64) throws -> [(pages: [UInt128], bytes: Int)] {
        let (size, page, seekData): (Int, Int, Int32) = (BlockHasher.chunkSize, BlockHasher.pageSize, 3)
        let count = min(Self.threads, (Int(end - start) + size - 1) / size)
        // This also waits for a write that has set the timestamp and is still under way.
        let found = lseek(file.descriptor, off_t(start), seekData)
        let data = found >= 0 ? Int64(found) : errno == ENXIO ? end : start
        let results = Mutex<[Int: Result<(pages: [UInt128], bytes: Int), any Error>]>([:])
        DispatchQueue.concurrentPerform(iterations: count) { index in
            let offset = start + Int64(index * size)
            let wanted = min(size, Int(end - offset))
            let result = Result<(pages: [UInt128], bytes: Int), any Error> {
                guard data < offset + Int64(wanted) else { return ([], wanted) }
                let chunk = UnsafeMutableRawBufferPointer(rebasing: buffer[index * size..<(index + 1) * size])
                let bytes = try file.read(into: .init(rebasing: chunk[..<wanted]), at: offset)
                let filled = (bytes + page - 1) / page * page
                chunk[bytes..<filled].initializeMemory(as: UInt8.self, repeating: 0)
                return (Self.hasher.pages(of: UnsafeRawBufferPointer(rebasing: chunk[..<filled])), bytes)
            }
            results.withLock { $0[index] = result }
        }
        return try results.withLock { $0 }.sorted { $0.key < $1.key }.map { try $0.value.get() }
    }
}

// MARK: - Names and attributes

extension ChangeScanner {
    /// Ends the last scan.
    private func placeFiles() throws {
        var entries: [TreePath: CopiedTree.Entry] = [:]
        var (folders, changed, parents): (Set<TreePath>, Set<TreePath>, Set<TreePath>) = ([], [], [])
        for item in listing {
            entries[item.path] = CopiedTree.Entry(
                inode: item.inode, stamp: Self.settledStamp(item.status, at: listedAt))
            if item.status.kind == S_IFDIR { folders.insert(item.path) }
            let old = copy.entries[item.path]
            if old?.inode != item.inode || old?.stamp != item.status.stamp || copy.files[item.inode]?.number != nil {
                changed.insert(item.path)
                parents.insert(item.path.parent)
            }
        }
        for path in copy.entries.keys where entries[path] == nil && folders.contains(path.parent) {
            add(.remove(path))
            parents.insert(path.parent)
        }
        for item in listing where changed.contains(item.path) && item.path != .root {
            switch item.status.kind {
            case S_IFDIR: add(.folder(item.path))
            case S_IFREG: add(.file(item.path, file: number(of: item.inode)))
            case S_IFLNK: add(.link(item.path, target: try tree.place(item.path).linkTarget()))
            default: add(.node(item.path, mode: item.status.st_mode, device: UInt64(item.status.st_rdev)))
            }
        }
        // Last, because a change in a folder sets its time.
        for item in listing where changed.contains(item.path) || parents.contains(item.path) {
            add(.attributes(item.path, try tree.place(item.path).attributes(item.status)))
        }
        var files: [FileIdentity: CopiedTree.File] = [:]
        for item in listing where item.status.kind == S_IFREG {
            files[item.inode] = copy.files[item.inode].map {
                .init(hashes: $0.hashes, stamp: $0.stamp, path: item.path)
            }
        }
        copy = CopiedTree(entries: entries, files: files)
        listing = []
    }
}

extension stat {
    fileprivate var inode: FileIdentity { FileIdentity(self) }

    fileprivate var stamp: CopiedTree.Stamp {
        .init(changed: Int64(st_ctim.tv_sec) &* 1_000_000_000 &+ Int64(st_ctim.tv_nsec), size: Int64(st_size))
    }
}

/// The changes of a scan in chunks, until it is finished or a minute has passed. The other device gives up an upload that is silent for long.
struct ScannedChanges: AsyncSequence, Sendable {
    let scanner: ChangeScanner

    func makeAsyncIterator() -> Iterator { Iterator(scanner: scanner) }

    struct Iterator: AsyncIteratorProtocol {
        let scanner: ChangeScanner
        private let end = MonotonicClock.nowMilliseconds() + 60_000
        private var rest: ArraySlice<UInt8> = []

        init(scanner: ChangeScanner) { self.scanner = scanner }

        mutating func next() async throws -> [UInt8]? {
            while rest.isEmpty {
                guard !scanner.isFinished, MonotonicClock.nowMilliseconds() < end else { return nil }
                try Task.checkCancellation()
                rest = try await runBlocking { [scanner] in try scanner.next() }[...]
            }
            defer { rest = rest.dropFirst(1 << 18) }
            return Array(rest.prefix(1 << 18))
        }
    }
}

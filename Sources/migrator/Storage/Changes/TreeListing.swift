import Contracts
import Glibc
import MigratorCore
import Runtime

/// Describes a folder that nobody writes to as a stream of `ListingEntry`, so that only what differs is sent to it.
/// One task at a time may use it, and all functions block.
public final class TreeListing: @unchecked Sendable {
    private let tree: FileTree
    private let reader: BlockReader
    private let resting: Set<RestingFiles.Mark>
    private let time = WallClock.nowMilliseconds()
    private var sizes = TreeSizes()
    /// The next path is the last.
    private var paths: [TreePath] = []
    private var listedLinks: Set<ino_t> = []
    private var reading: (file: OpenFile, rest: Range<Int64>, blockSize: Int)?
    private var output: [UInt8] = []

    /// Key and marks are those of the ``TreeBasis`` that gets the stream.
    public init(_ folder: String, key: [UInt8], resting: Set<RestingFiles.Mark> = []) throws {
        self.resting = resting
        tree = try FileTree(folder)
        reader = BlockReader(key: key)
        try tree.list(isLive: false, withSockets: true) { path, status in
            paths.append(path)
            if status.kind == S_IFREG { sizes.add(Int64(status.st_size), isActive: status.isActive(at: time)) }
        }
        paths.reverse()
        output = ListingEntry.start(entries: UInt64(paths.count), bytes: sizes.total).framed
    }

    /// Works for a short time.
    ///
    /// - Returns: nil at the end.
    public func next() throws -> [UInt8]? {
        let stepLimit = 256
        let readLimit = reader.readBytes + Int64(8 * BlockHasher.chunkSize)
        for _ in 0..<stepLimit where reader.readBytes < readLimit {
            if let (file, rest, blockSize) = reading.take(), !rest.isEmpty {
                let chunk = try reader.read(file, rest)
                let hashes = reader.hasher.blocks(of: chunk.pages, bytes: chunk.range.count, size: blockSize)
                output += ListingEntry.hashes(hashes).framed
                reading = (file, chunk.range.upperBound..<rest.upperBound, blockSize)
            } else if let path = paths.popLast() {
                try describe(try tree.place(path))
            }
        }
        defer { output = [] }
        return output.isEmpty ? nil : output
    }

    private func describe(_ place: FileTree.Place) throws {
        let gone = FileError("read", place.path.description, code: ENOENT)
        guard let status = try place.status() else { throw gone }
        let size = status.kind == S_IFREG ? Int64(status.st_size) : 0
        let entry = ListingEntry.File(
            path: place.path, kind: status.kind, inode: UInt64(status.st_ino),
            links: status.kind == S_IFREG ? UInt32(clamping: status.st_nlink) : 1, size: size,
            blockSize: sizes.blockSize(forFileOf: size, isActive: status.isActive(at: time)),
            attributes: try place.attributes(status))
        output += ListingEntry.file(entry).framed
        guard size > 0, entry.links == 1 || listedLinks.insert(status.st_ino).inserted else { return }
        if !resting.isEmpty, let mark = RestingFiles.mark(of: place.path, status), resting.contains(mark) {
            return output += ListingEntry.resting(mark: mark).framed
        }
        guard let file = try place.openToRead(status) else { throw gone }
        reading = (file, 0..<size, entry.blockSize)
    }
}

/// What a replica has when a ``ChangeScanner`` begins: nothing, or what its ``TreeListing`` says. It serves
/// one scanner.
public final class TreeBasis: @unchecked Sendable {
    /// A listing with more entries or hashes would fill the memory of a small device.
    private static let entryLimit: UInt64 = 5_000_000
    private static let hashLimit = 16_000_000

    /// The secret key of the hashes.
    public let key = (0..<BlockHasher.keySize / 256).flatMap { _ in Entropy.bytes(256) }
    /// The bytes of the replica's files, and how many of them the listing has described so far.
    public private(set) var totalBytes: Int64 = 0
    public private(set) var listedBytes: Int64 = 0

    public let resting: RestingFiles

    let index = TreeIndex()
    /// See ``ChangeScanner/restingProofs``.
    private(set) var restingProofs: [ObjectIdentifier: RestingFiles.Proof] = [:]
    private var frames = FrameReader<ListingEntry>()
    private var entriesLeft: UInt64?
    private var hashCount = 0
    /// The file whose hashes are arriving, and how many of them have.
    private var current: (node: TreeIndex.Node, count: Int)?
    /// By the replica's inode, the files with several names.
    private var linked: [UInt64: (node: TreeIndex.Node, links: UInt32)] = [:]

    public init(resting: RestingFiles = RestingFiles()) { self.resting = resting }

    /// Takes the next bytes of the listing.
    ///
    /// - Throws: `ByteCodingError` if they make no sense.
    public func receive(_ bytes: [UInt8]) throws {
        for entry in try frames.read(bytes) {
            switch entry {
            case .start(let entries, let bytes):
                guard entriesLeft == nil, entries <= Self.entryLimit else { throw Self.invalid("too long") }
                entriesLeft = entries
                totalBytes = min(max(0, bytes), FileChange.sizeLimit)
            case .file(let file): try add(file)
            case .resting(let mark):
                guard let (node, _) = current.take(), let proof = resting.proofs[mark] else {
                    throw Self.invalid("a file that doesn't rest")
                }
                node.hashes.forgetBlocks()
                restingProofs[ObjectIdentifier(node)] = proof
                listedBytes += node.hashes.size
            case .hashes(let hashes):
                guard let (node, count) = current.take(), count + hashes.count <= node.hashes.count else {
                    throw Self.invalid("hashes of no file")
                }
                node.hashes.store(blocks: hashes, from: count)
                listedBytes += min(node.hashes.size, Int64(hashes.count * node.hashes.blockSize))
                if count + hashes.count < node.hashes.count { current = (node, count + hashes.count) }
            }
        }
    }

    private func add(_ file: ListingEntry.File) throws {
        guard let left = entriesLeft, left > 0, current == nil else { throw Self.invalid("out of order") }
        entriesLeft = left - 1
        guard let name = file.path.names.last.map(Array.init) else { return }
        guard let folder = index.node(at: file.path.parent), folder.kind == S_IFDIR, folder.content[name] == nil else {
            throw Self.invalid("out of order")
        }
        if file.links > 1, let known = linked[file.inode] { return index.attach(known.node, as: name, in: folder) }
        let node = TreeIndex.Node(kind: file.kind)
        node.attributes = file.attributes.hashValue
        index.attach(node, as: name, in: folder)
        guard file.kind == S_IFREG else { return }
        hashCount += Int(file.size) / file.blockSize
        guard hashCount <= Self.hashLimit else { throw Self.invalid("too long") }
        node.flags = .sent
        node.hashes = BlockHashes(blockSize: file.blockSize)
        node.hashes.resize(to: file.size)
        if file.size > 0 { current = (node, 0) }
        if file.links > 1 { linked[file.inode] = (node, file.links) }
    }

    /// - Throws: `ByteCodingError` if the listing has broken off.
    public func finish() throws {
        try frames.finish()
        guard entriesLeft == 0, current == nil else { throw Self.invalid("incomplete") }
        for (node, links) in linked.values where node.names.count != links { node.flags.insert(.linkedOutside) }
        linked = [:]
    }

    /// The basis of a replica on this device.
    public convenience init(of folder: String, resting: RestingFiles = RestingFiles()) throws {
        self.init(resting: resting)
        let listing = try TreeListing(folder, key: key, resting: RestingFiles.marks(in: resting.marks[...]))
        while let bytes = try listing.next() { try receive(bytes) }
        try finish()
    }

    private static func invalid(_ how: String) -> ByteCodingError { .invalid(what: "the listing of files", value: how) }
}

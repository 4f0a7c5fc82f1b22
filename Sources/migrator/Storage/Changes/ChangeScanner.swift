import Contracts
import Glibc
import MigratorCore
import Runtime

/// Turns the difference between a folder and its ``Replica`` into a stream of `FileChange`, round by round.
///
/// Rounds while the apps run bring the replica close. After a round in which nobody has written, it is equal. The
/// kernel says where to look (``ChangeWatch``). If it can't, a round walks the tree and reads each file whose ctime has
/// changed.
///
/// One task at a time may use a scanner, and all functions block. After an error, or if a part of the stream is lost,
/// the scanner is of no further use: a new one continues from the replica's ``TreeListing``.
public final class ChangeScanner: @unchecked Sendable {
    typealias Node = TreeIndex.Node

    public struct Options: Sendable {
        /// These paths, and all below them, are treated as if they didn't exist.
        public var excluded: Set<TreePath> = []
        /// If set, all other entries of the folder are excluded.
        var only: TreePath?
        public var usesKernelEvents = true
        /// Milliseconds since 1970.
        public var clock: @Sendable () -> Int64 = { WallClock.nowMilliseconds() }

        public init() {}
    }

    enum Mode {
        /// The apps may write.
        case live
        case paused
        /// See ``readRound(isFrozen:while:)``.
        case frozen, unfrozen
    }

    /// Whether the replica holds the changes back until ``committed()``. Set it between two rounds.
    public var isStaged = false
    /// The length of the stream so far.
    public private(set) var bytes: Int64 = 0
    /// The bytes of files that this round has read.
    public var readBytes: Int64 { reader.readBytes }
    /// An estimate of the bytes that a live round has to compare, and how many of them it has, holes included.
    public internal(set) var expectedBytes: Int64 = 0
    public internal(set) var comparedBytes: Int64 = 0
    /// The folder that is scanned.
    public let identity: FileIdentity

    let options: Options
    let tree: FileTree
    let index: TreeIndex
    let reader: BlockReader
    let watch: ChangeWatch?
    let noticesMappedChanges: Bool
    private let device: dev_t
    /// Numbers for the files of subvolumes and other file systems in the folder. The kernel's events don't cover them.
    private var foreignInodes: [FileIdentity: UInt64] = [:]

    /// Set for the replica of a ``TreeMirror``, which applies each piece of the stream before it asks for the next.
    var shared: SharedFiles?
    var mode = Mode.live
    var isLive: Bool { mode == .live }
    var appsMayWrite: Bool { mode == .live || mode == .unfrozen }
    var roundStart: Int64 = 0
    var needsWalk = true
    var dirtyFiles: [Node] = []
    var dirtyFolders: [Node] = []
    /// The nodes that the next round must look at, whatever the kernel reports.
    var postponed: [Node] = []
    /// By inode, the reported ranges that have not been read since they were written back.
    var dirtyRanges: [UInt64: [Range<Int64>]] = [:]
    /// By inode.
    var dirtyPages: [UInt64: DirtyPages] = [:]
    /// Those that ``hasChanges()`` has taken from the kernel.
    var takenEvents: FileEvents?
    /// Those of the ``RestingFiles``, until each is first looked at.
    var restingProofs: [ObjectIdentifier: RestingFiles.Proof]
    var reading: Reading?
    var sizes = TreeSizes()
    var audit = Audit()
    private var numbered: [Node] = []
    private var lastNumber: UInt32 = 0
    /// The stream in pieces, each of whole changes.
    private var output: [[UInt8]] = []

    /// - Parameter basis: what the replica has already. By default it is empty.
    public init(_ folder: String, since basis: TreeBasis = TreeBasis(), options: Options = Options()) throws {
        self.options = options
        tree = try FileTree(folder)
        let root = try tree.place(.root).folder
        let status = try root.status()
        identity = FileIdentity(status)
        device = status.st_dev
        index = basis.index
        restingProofs = basis.restingProofs
        index.register(index.root, as: UInt64(status.st_ino))
        reader = BlockReader(key: basis.key)
        noticesMappedChanges = tree.noticesMappedChanges
        watch = options.usesKernelEvents && noticesMappedChanges ? basis.resting.watch ?? ChangeWatch(root) : nil
    }

    /// Whether ``next()`` has nothing more in this round.
    public var isFinished: Bool { isIdle && (appsMayWrite || audit.suspects.isEmpty) }

    private var isIdle: Bool { reading == nil && dirtyFiles.isEmpty && dirtyFolders.isEmpty && output.isEmpty }
    var hasForeignFiles: Bool { !foreignInodes.isEmpty }

    /// Begins a round.
    ///
    /// - Parameter isLive: whether apps may write meanwhile.
    /// - Precondition: the last round is finished.
    public func begin(isLive: Bool) throws {
        forgetDirtyPages()
        try begin(isLive ? .live : .paused)
    }

    func begin(_ mode: Mode) throws {
        precondition(isIdle, "the index is ahead of the stream until a round is finished")
        self.mode = mode
        tree.forgetOpenFolders()
        if isLive { try auditSomeBlocks() }
        try reviewSharing()
        roundStart = options.clock()
        reader.readBytes = 0
        comparedBytes = 0
        for node in postponed { markDirty(node) }
        postponed = []
        let growth = try survey(takeEvents())
        if isLive { try measure(adding: growth) }
        // In the order of the inodes, a disk seeks least.
        dirtyFiles.sort { $0.inode > $1.inode }
    }

    /// - Returns: the changed names by their folder's inode; nil if the whole tree must be walked.
    private func takeEvents() -> [UInt64: Set<[UInt8]>]? {
        defer { needsWalk = false }
        guard let newest = watch?.take() else { return nil }
        let events = takenEvents.take()?.followed(by: newest) ?? newest
        for inode in dirtyPages.keys where events.mayConcern(inode) { dirtyPages[inode]?.isWrittenBack = false }
        for inode in events.inodes ?? [] { index.byInode[inode].map(markDirty) }
        for (inode, ranges) in events.ranges ?? [:] {
            let node = index.byInode[inode]
            // The first round has not found the resting files yet.
            guard node != nil || needsWalk && !restingProofs.isEmpty else { continue }
            dirtyRanges[inode, default: []] += ranges
            node.map(markDirty)
        }
        if events.ranges == nil || !needsWalk {
            restingProofs = restingProofs.filter { if case .unchanged = $0.value { true } else { false } }
        }
        if events.ranges == nil { for node in index.byInode.values { node.flags.insert(.inDoubt) } }
        let isComplete = events.inodes != nil && events.ranges != nil && !hasForeignFiles
        return isComplete && !needsWalk ? events.names : nil
    }

    private func measure(adding growth: TreeSizes) throws {
        sizes = growth
        for node in index.byInode.values { sizes.add(node.hashes.size, isActive: node.flags.contains(.active)) }
        guard sizes.total <= FileChange.sizeLimit else { throw Self.tooLarge }
        expectedBytes = dirtyFiles.reduce(growth.total) { sum, node in
            let ranges = node.hasReliableRanges ? dirtyRanges[node.inode] ?? [] : [0..<Int64.max]
            return node.hashes.blocks(touching: ranges).reduce(sum) { $0 + Int64($1.count) }
        }
    }

    static let tooLarge = Problem(409, "refused", "one of its volumes has more than 4 TiB of files, with their holes")

    /// Works for a short time.
    ///
    /// - Returns: whole changes: about a megabyte, fewer, or none.
    public func next() throws -> [UInt8] {
        // Shared files bypass the stream, so their folders must be there first.
        let stepLimit = shared == nil || output.isEmpty ? 256 : 0
        let readLimit = readBytes + Int64(16 * BlockHasher.chunkSize)
        for _ in 0..<stepLimit where readBytes < readLimit && (output.first?.count ?? 0) < BlockHasher.chunkSize {
            if reading != nil {
                try readChunk()
            } else if let node = dirtyFiles.popLast() {
                try visit(node)
            } else if !appsMayWrite, !audit.suspects.isEmpty {
                concludeAudit()
            } else if let folder = dirtyFolders.popLast() {
                // Folders come last, because a new entry sets their mtime.
                try visit(folder)
            } else {
                reader.releaseBuffer()
                break
            }
        }
        let piece = output.isEmpty ? [] : output.removeFirst()
        bytes += Int64(piece.count)
        return piece
    }

    /// A staged replica has applied all changes so far, and has forgotten the numbers of files.
    public func committed() {
        for node in numbered { node.number = 0 }
        numbered = []
        lastNumber = 0
    }

    // MARK: For the parts of a round

    func add(_ change: FileChange) {
        guard (output.last?.count ?? .max) < BlockHasher.chunkSize else { return output.append(change.framed) }
        output[output.count - 1] += change.framed
    }

    func markDirty(_ node: Node) {
        guard node.flags.insert(.dirty).inserted else { return }
        if node.kind == S_IFDIR { dirtyFolders.append(node) } else { dirtyFiles.append(node) }
    }

    func inode(of status: stat) -> UInt64 {
        guard status.st_dev != device else { return UInt64(status.st_ino) }
        let number = foreignInodes[FileIdentity(status)] ?? UInt64.max - UInt64(foreignInodes.count)
        foreignInodes[FileIdentity(status)] = number
        return number
    }

    func isOnWatchedDevice(_ status: stat) -> Bool { watch != nil && status.st_dev == device }

    /// The file's number in the stream. A file gets one before any of its names changes, so a staged replica finds
    /// those without a number at their old paths.
    ///
    /// - Parameter earlier: where the replica has the file, if the index has no such name any more.
    @discardableResult
    func number(of node: Node, earlier: TreePath? = nil) -> UInt32 {
        guard node.number == 0 else { return node.number }
        lastNumber = lastNumber % .max + 1
        node.number = lastNumber
        let isNew = node.flags.insert(.sent).inserted
        add(.open(file: lastNumber, earlier: isNew ? nil : earlier ?? index.paths(of: node).first))
        if isStaged { numbered.append(node) }
        return lastNumber
    }

    func releaseNumber(of node: Node) {
        guard node.number != 0, !isStaged else { return }
        add(.close(file: node.number))
        node.number = 0
    }
}

extension stat {
    /// The ctime in nanoseconds since 1970.
    public var changedAt: Int64 { Int64(st_ctim.tv_sec) &* 1_000_000_000 &+ Int64(st_ctim.tv_nsec) }

    /// A hash of size and mtime.
    var contentMark: Int { [Int(st_size), st_mtim.tv_sec, st_mtim.tv_nsec].hashValue }
}

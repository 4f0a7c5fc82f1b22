import Contracts
import Glibc
import Identity

/// A small file, or a folder with all that is in it, as part of an app's version: see ``AppFile/isPacked``.
public struct FilePack: ByteCodable, Hashable {
    public struct Entry: ByteCodable, Hashable {
        public var path: TreePath
        /// The kind `other` stands for a file that the user has deleted, and that an app's own copy may still have.
        public var state: FileState
        /// Of a link, its target.
        public var content: [UInt8]

        public func encode(to writer: inout ByteWriter) {
            writer.values(path, state)
            writer.byteString(content)
        }

        public init(from reader: inout ByteReader) throws {
            (path, state) = (try reader.value(), try reader.value())
            content = try reader.byteString("a file", limit: FilePack.byteLimit)
        }

        public init(_ path: TreePath, _ state: FileState, _ content: [UInt8] = []) {
            (self.path, self.state, self.content) = (path, state, content)
        }
    }

    /// What is larger is data, also if no app writes to it.
    public static let (byteLimit, fileLimit) = (64 << 20, 20_000)

    /// In ascending order of their paths.
    public let entries: [Entry]

    public init(_ entries: [Entry]) { self.entries = entries.sorted { $0.path < $1.path } }

    /// It blocks.
    ///
    /// - Returns: nil if the tree is too large.
    public init?(of tree: SyncedTree) throws {
        guard try Self.holds(tree) else { return nil }
        var entries: [Entry] = []
        try tree.scan { path, place, status in
            var entry = Entry(path, FileState(status))
            switch entry.state.kind {
            case .other: return
            case .folder: break
            case .link: entry.content = try place.linkTarget()
            case .file: try place.forEachChunk { chunk, _ in entry.content += chunk }
            }
            entries.append(entry)
        }
        self.init(entries)
    }

    /// Whether the tree is within the limits. It reads no file.
    public static func holds(_ tree: SyncedTree) throws -> Bool {
        struct TooLarge: Error {}
        var (count, size) = (0, Int64(0))
        do {
            try tree.scan { _, _, status in
                (count, size) = (count + 1, size + FileState(status).size)
                guard count < fileLimit, size <= byteLimit else { throw TooLarge() }
            }
        } catch is TooLarge { return false }
        return true
    }

    /// Differs if anything but times does. So a fresh clone of a project has the same.
    public var digest: Digest {
        Digest(domain: "poise/file-pack/1") { add in
            for var entry in entries {
                entry.state.time = 0
                add(entry.encoded)
            }
        }
    }

    /// Its encoding begins with the digest.
    public func encode(to writer: inout ByteWriter) {
        writer.value(digest)
        writer.list(entries)
    }

    public init(from reader: inout ByteReader) throws {
        _ = try reader.value(Digest.self)
        self.init(try reader.list("the files of an app", limit: Self.fileLimit + AppSpecification.listLimit))
    }

    /// Makes its files where nothing is yet. It blocks.
    ///
    /// - Parameter adjust: changes the owner that a file gets.
    public func write(to tree: SyncedTree, adjust: (FileState) -> FileState = { $0 }) throws {
        let entries = entries.filter { $0.state.kind != .other }
        for entry in entries where try tree.status(at: entry.path) == nil {
            let place = try tree.place(entry.path)
            switch entry.state.kind {
            case .other: break
            case .folder: try place.check("make", mkdirat(place.folder.descriptor, place.name, 0o700))
            case .link:
                try place.check("make", symlinkat(entry.content.terminated, place.folder.descriptor, place.name))
            case .file: try place.open(O_WRONLY | O_CREAT | O_EXCL).write(entry.content, at: 0)
            }
        }
        for entry in entries.reversed() { try tree.place(entry.path).set(adjust(entry.state)) }
    }
}

extension AppFile {
    public init(packing pack: FilePack, at path: String, isChangeable: Bool = false) {
        self.init(
            path: path, content: pack.encoded, isFolder: pack.entries.first?.state.kind == .folder,
            isChangeable: isChangeable, isPacked: true)
    }

    /// The same content, owner and mode as a file that is mounted.
    ///
    /// - Parameter time: nanoseconds since 1970.
    public func mounted(time: Int64 = 0) -> AppFile {
        let state = FileState(
            .file, mode: UInt32(mode), owner: owner, group: group, size: Int64(content.bytes.count), time: time)
        return AppFile(packing: FilePack([FilePack.Entry(.root, state, content.bytes)]), at: path)
    }

    /// Of a pack that is not encrypted: see ``FilePack/digest``.
    public var packDigest: ArraySlice<UInt8> { content.bytes.prefix(Digest.count) }
}

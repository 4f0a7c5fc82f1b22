import Contracts

/// Decides which files of a local snapshot share their blocks with the app's own.
///
/// A reflink is a snapshot of its file. A hard link outlasts the file's removal or replacement, but shows each change
/// that is made in place. So it is only for files at rest.
public struct FileSharing: Sendable {
    public enum Purpose: Sendable {
        /// The snapshot is read soon, and is taken again if a linked file has changed by then.
        case reading
        /// The snapshot must outlast whatever a new version does to the data.
        case rollback
    }

    public enum Method: Sendable { case copy, hardLink, reflink }

    /// Bytes at the start of a file that tell its format.
    public static let headSize = 16

    /// Milliseconds without a change after which a file rests. The first exceeds the timestamps' granularity.
    private static let mediaRest: Int64 = 1_100
    private static let usualRest: Int64 = 30_000
    private static let databaseRest: Int64 = 86_400_000
    /// Databases and disk images consist of whole pages.
    private static let pageSize: Int64 = 4_096

    /// Formats that programs write once, or replace as a whole. `raw` and `ts` also stand for other things.
    private static let mediaExtensions = words(
        """
        jpg jpeg jxl png gif webp avif heic heif tif tiff dng cr2 cr3 nef arw raf orf rw2
        mp4 m4v mkv webm mov avi mpg mpeg mts m2ts wmv vob 3gp mp3 m4a m4b aac flac ogg opus wav
        pdf epub mobi cbz cbr zip 7z rar gz tgz bz2 xz zst iso
        """)
    /// SQLite, logrotate, gzip, mail servers and lock protocols object to a second link.
    private static let singleLinkExtensions = words("db sqlite sqlite3 wal shm journal log sql lock pid")
    private static let singleLinkFolders = words("log logs spool queue")
    private static let singleLinkHeads = ["SQLite format 3", "From "]

    private static func words(_ text: String) -> Set<String> {
        Set(text.split(whereSeparator: \.isWhitespace).map(String.init))
    }

    public let purpose: Purpose
    public var hasReflinks = false
    /// Whether a write through `mmap` changes the file's timestamps. On tmpfs it doesn't.
    public var noticesMappedChanges = true
    public var restless = RestlessFiles()

    public init(for purpose: Purpose) { self.purpose = purpose }

    /// - Parameters:
    ///   - rest: the milliseconds since the file's content was changed.
    ///   - head: reads the first ``headSize`` bytes.
    public func method(for path: TreePath, size: Int64, rest: Int64, head: () throws -> [UInt8]) rethrows -> Method {
        guard size > 0 else { return .copy }
        if hasReflinks, purpose == .rollback { return .reflink }
        guard rest > Self.mediaRest else { return .copy }
        let names = path.names.map { String(decoding: $0, as: UTF8.self).lowercased() }
        let name = names.last ?? ""
        let endings = name.split { $0 == "." || $0 == "-" }.dropFirst().map(String.init)
        let ending = endings.last ?? ""
        let isMedia = Self.mediaExtensions.contains(ending) && name.hasSuffix(".\(ending)")
        let hasRested = rest > (size % Self.pageSize == 0 ? Self.databaseRest : Self.usualRest)
        if hasReflinks { return isMedia || hasRested ? .reflink : .copy }
        guard !restless.contains(path) else { return .copy }
        if isMedia { return .hardLink }
        guard purpose == .reading, hasRested, noticesMappedChanges,
            Self.singleLinkExtensions.isDisjoint(with: endings), Self.singleLinkFolders.isDisjoint(with: names)
        else { return .copy }
        let start = try head()
        return Self.singleLinkHeads.contains { start.starts(with: $0.utf8) } ? .copy : .hardLink
    }
}

/// The hard-linked files of a snapshot that are no longer as they were in its pause.
public struct ChangedFiles: Hashable, Sendable {
    /// They have another size or mtime.
    public var written: [TreePath] = []
    /// Only their ctime differs. Mostly that comes from `chown`, but some programs restore the mtime after a write.
    public var touched: [TreePath] = []

    public init(written: [TreePath] = [], touched: [TreePath] = []) {
        self.written = written
        self.touched = touched
    }

    public var first: TreePath? { written.first ?? touched.first }
}

/// The files that seemed to rest and have spoilt a snapshot. The next attempts copy them.
public struct RestlessFiles: Sendable {
    /// Milliseconds after the last failure until the files may rest again.
    private static let lifetime: Int64 = 86_400_000

    private var files: Set<TreePath> = []
    private var folders: Set<TreePath> = []
    private var failedAt: Int64 = 0
    /// Whether the last attempt was spoilt.
    public private(set) var hasFailed = false

    public init() {}

    public var isEmpty: Bool { files.isEmpty && folders.isEmpty }

    public func contains(_ path: TreePath) -> Bool { files.contains(path) || folders.contains(path.parent) }

    /// A second failure in a row suggests that a program works through the files, so their neighbours are copied, too.
    public mutating func recordFailure(_ changed: ChangedFiles, at now: Int64) {
        files.formUnion(changed.written)
        if hasFailed {
            files.formUnion(changed.touched)
            folders.formUnion(changed.written.map(\.parent))
        }
        hasFailed = true
        failedAt = now
    }

    public mutating func recordSuccess(at now: Int64) {
        hasFailed = false
        folders = []
        if now - failedAt > Self.lifetime { files = [] }
    }
}

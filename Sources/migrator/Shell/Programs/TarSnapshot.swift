import Contracts
import Glibc
import MigratorCore
import MigratorStorage
import Runtime

/// What GNU tar notes for incremental archives (`--listed-incremental`). The next archive leaves out a file if these notes have its
/// name, its folder has the same path and inode, and it has not changed.
struct TarNotes: Sendable {
    fileprivate typealias Bytes = ArraySlice<UInt8>

    fileprivate struct Listing {
        var inode: UInt64
        /// Each name follows a letter: `D` for a folder, `Y` for a file that was to be packed, `N` for another one.
        var entries: [Bytes]
    }

    /// Seconds since 1970. What has changed since then is packed.
    fileprivate var since: Int
    /// By path, such as `.` and `./logs`.
    fileprivate var folders: [Bytes: Listing] = [:]
    private let format: Bytes

    /// After a line for the format, each field ends with a zero byte. Two have the time. Then each folder has six, its entries, and two
    /// empty ones.
    fileprivate init(_ bytes: [UInt8]) throws {
        let unknown = TarError("its snapshot has an unknown format")
        func number<Number: FixedWidthInteger>(_ field: Bytes?) throws -> Number {
            guard let field, let number = Number(String(decoding: field, as: UTF8.self)) else { throw unknown }
            return number
        }
        guard let line = bytes.firstIndex(of: 0x0A), bytes[..<line].suffix(2).elementsEqual("-2".utf8) else {
            throw unknown
        }
        format = bytes[...line]
        var fields = bytes[(line + 1)...].split(separator: 0, omittingEmptySubsequences: false)[...]
        since = try number(fields.first)
        fields = fields.dropFirst(2)
        while fields.count > 6 {
            let (first, entries) = (fields.startIndex, fields.dropFirst(6).prefix { !$0.isEmpty })
            folders[fields[first + 5]] = Listing(inode: try number(fields[first + 4]), entries: Array(entries))
            fields = fields.dropFirst(6 + entries.count + 2)
        }
    }

    /// No folder has the number of its device. By that and its inode, tar would find a folder under another name and rename it on the
    /// target. This often fails, for example if a new folder has the inode of a removed one.
    fileprivate var encoded: [UInt8] {
        var bytes = Array(format) + "\(since)\00\0".utf8
        for (path, listing) in folders {
            bytes += "0\00\00\00\0\(listing.inode)\0".utf8
            for field in [path] + listing.entries + [[], []] { bytes += field + [0] }
        }
        return bytes
    }

    /// tar lists all folders first, and packs them afterwards by their paths. If an app renames one in between, the notes have files
    /// that the archive lacks.
    ///
    /// - Parameter index: the paths of what was packed, one on each line.
    fileprivate mutating func forgetFoldersThatWereNotPacked(in root: String, index: [UInt8], watch: RenameWatch?) {
        let lines = Set(index.split(separator: 0x0A))
        func isPacked(_ path: Bytes) -> Bool { path.split(separator: 0x0A).allSatisfy(lines.contains) }
        folders = folders.filter { [since] path, listing in
            guard isPacked(path + "/".utf8), let folder = Self.status(path, in: root), folder.st_ino == listing.inode
            else { return false }
            // Another folder may have been in its place for a while.
            if path.count > 1,
                RenameWatch.mayBeRenamed(folder, in: Self.status(path + "/..".utf8, in: root), since: since),
                watch?.end(for: folder) != true
            {
                return false
            }
            return listing.entries.allSatisfy { entry in
                guard entry.first == UInt8(ascii: "Y") else { return true }
                let path = Self.path(of: entry, in: path)
                guard !isPacked(path), let file = Self.status(path, in: root) else { return true }
                // tar packs no sockets, and a file that has changed is in the next archive anyway.
                return file.kind == S_IFSOCK || file.st_ctim.tv_sec >= since
            }
        }
    }

    /// A renamed folder is packed anew. If a file in it has other names elsewhere, it stays one file only if these are packed too.
    fileprivate mutating func forgetOtherNamesOfMovedFiles(in root: String) throws {
        let kept = folders.filter { Self.status($0.key, in: root)?.st_ino == UInt($0.value.inode) }
        let isAnyLost = kept.contains { path, listing in
            listing.entries.contains { $0.first == UInt8(ascii: "D") && kept[Self.path(of: $0, in: path)] == nil }
        }
        guard isAnyLost else { return }
        var (keptFolders, moved, paths) = (Set([TreePath.root]), Set<ino_t>(), [ino_t: [Bytes]]())
        try FileTree(root).list(isLive: true) { place, status in
            guard status.st_nlink > 1 || status.kind == S_IFDIR else { return }
            let path = Bytes(([Bytes(".".utf8)] + place.names).joined(separator: "/".utf8))
            let isInKeptFolder = keptFolders.contains(place.parent)
            if status.kind == S_IFDIR {
                if isInKeptFolder, kept[path] != nil { keptFolders.insert(place) }
            } else if isInKeptFolder {
                paths[status.st_ino, default: []].append(path)
            } else {
                moved.insert(status.st_ino)
            }
        }
        let forgotten = Set(moved.flatMap { paths[$0] ?? [] })
        for path in kept.keys where !forgotten.isEmpty {
            folders[path]?.entries.removeAll { forgotten.contains(Self.path(of: $0, in: path)) }
        }
    }

    private static func path(of entry: Bytes, in folder: Bytes) -> Bytes { folder + "/".utf8 + entry.dropFirst() }

    private static func status(_ path: Bytes, in root: String) -> stat? {
        var status = stat()
        let whole = (Array("\(root)/".utf8) + path + [0]).map { CChar(truncatingIfNeeded: $0) }
        return lstat(whole, &status) == 0 ? status : nil
    }
}

/// The temporary files of one incremental archive of a folder.
final class TarSnapshot: Sendable {
    /// Has the notes. tar changes them.
    let path: String
    /// tar writes there what it has packed, if an app may change the folder meanwhile.
    var index: String { path + ".index" }
    private let folder: String
    /// Without it, more is packed again.
    private let watch: RenameWatch?

    /// - Parameters:
    ///   - notes: of the last archive; nil for none.
    ///   - isLive: whether an app may change the folder meanwhile.
    init(
        of folder: String, after notes: TarNotes?, isLive: Bool = false, in temporary: String = ContainerRuntime.folder
    ) async throws {
        self.folder = folder
        watch = isLive ? try? await runBlocking { try RenameWatch(in: folder) } : nil
        path = "\(temporary)/snapshot-\(Hex.encode(Entropy.bytes(8)))"
        try await runBlocking { [path] in
            var notes = notes
            // Without notes everything is packed, which is always right.
            do { try notes?.forgetOtherNamesOfMovedFiles(in: folder) } catch { notes = nil }
            try DurableFile(path: path).write(notes?.encoded ?? [])
        }
    }

    deinit {
        unlink(path)
        unlink(index)
    }

    /// The notes for the next archive. It will have all that this one lacks, and all that has changed since `start`.
    ///
    /// - Parameter start: seconds since 1970. One is subtracted, because the kernel's timestamps lag a few milliseconds behind the clock.
    func notes(since start: Int) async throws -> TarNotes {
        try await runBlocking { [self] in
            var notes = try TarNotes(DurableFile(path: path).read() ?? [])
            notes.since = min(notes.since, start) - 1
            if let index = try DurableFile(path: index).read() {
                notes.forgetFoldersThatWereNotPacked(in: folder, index: index, watch: watch)
            }
            return notes
        }
    }
}

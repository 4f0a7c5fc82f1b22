import CLinux
import Contracts
import Glibc
import Identity

/// A folder or a single file that is kept in step with another one. No link in it is ever followed.
/// Its functions block.
public final class SyncedTree {
    /// Poise's own files in a folder, which no sync carries.
    public static let (scratchName, replacedName, earlierRecordName) = (
        ".poise-fetch", ".poise-replaced", ".poise-shipped"
    )
    private static let ownNames = [scratchName, replacedName, earlierRecordName].map { Array($0.utf8) }
    /// Bytes. The fingerprint of a larger file is that of its size and time.
    private static let readLimit: Int64 = 64 << 20

    /// Of the folder above it.
    private let tree: FileTree
    private let top: TreePath

    /// - Parameter path: absolute. Only the folder above it must exist.
    public init(_ path: String) throws {
        let names = path.utf8.split(separator: UInt8(ascii: "/"))
        let above = names.dropLast().map { "/" + String(decoding: $0, as: UTF8.self) }.joined()
        tree = try FileTree(above + "/")
        top = TreePath.root.appending(Array(names.last ?? ".".utf8[...]))
    }

    public func place(_ path: TreePath) throws -> FileTree.Place { try tree.place(top.appending(path)) }

    /// Call it when folders may have been removed or replaced.
    func forgetOpenFolders() { tree.forgetOpenFolders() }

    /// Nil if nothing is there, also if the path leads through anything but folders.
    public func status(at path: TreePath) throws -> stat? {
        do { return try place(path).status() } catch let error as FileError where error.isOfChangedTree { return nil }
    }

    /// With its fingerprint.
    public func state(at path: TreePath) throws -> FileState? {
        try status(at: path).flatMap { try state(of: try place(path), $0) }
    }

    /// With its fingerprint; nil if it has vanished meanwhile.
    public func state(of place: FileTree.Place, _ status: stat) throws -> FileState? {
        var state = FileState(status)
        do {
            switch state.kind {
            case .folder, .other: break
            case .link: state.fingerprint = Digest(of: try place.linkTarget(), domain: "poise/link/1").number
            case .file where state.size > Self.readLimit:
                state.fingerprint = Digest(of: state.size.encoded + state.time.encoded, domain: "poise/large/1").number
            case .file:
                state.fingerprint = try Digest(domain: "poise/file/1") { add in
                    try place.forEachChunk { chunk, _ in add(chunk) }
                }.number
            }
        } catch let error as FileError where error.isOfChangedTree { return nil }
        return state
    }

    /// All that lies at and below a path, each folder before its content. What vanishes meanwhile is left out.
    public func scan(_ path: TreePath = .root, _ found: (TreePath, FileTree.Place, stat) throws -> Void) throws {
        func visit(_ path: TreePath, _ place: FileTree.Place, depth: Int) throws {
            guard let status = try place.status() else { return }
            guard depth < TreePath.depthLimit else { throw FileError("read", "\(path)", code: ENAMETOOLONG) }
            try found(path, place, status)
            guard status.kind == S_IFDIR else { return }
            let folder: OpenFile
            do { folder = try place.open(O_RDONLY | O_DIRECTORY) } catch let error as FileError
                where error.isOfChangedTree
            { return }
            for name in try folder.names() where !Self.ownNames.contains(name) {
                let inner = path.appending(name)
                try visit(inner, FileTree.Place(folder: folder, name: name.terminated, path: inner), depth: depth + 1)
            }
        }
        if try status(at: path) != nil { try visit(path, try place(path), depth: path.names.count) }
    }
}

extension FileState {
    /// Without a fingerprint.
    public init(_ status: stat) {
        let kind: Kind =
            switch status.kind {
            case S_IFREG: .file
            case S_IFDIR: .folder
            case S_IFLNK: .link
            default: .other
            }
        self.init(
            kind, mode: status.st_mode & 0o7777, owner: status.st_uid, group: status.st_gid,
            size: kind == .folder ? 0 : Int64(status.st_size), time: status.st_mtim.nanoseconds)
    }
}

extension timespec {
    public var nanoseconds: Int64 { Int64(tv_sec) &* 1_000_000_000 &+ Int64(tv_nsec) }

    init(nanoseconds: Int64) {
        let (seconds, rest) = nanoseconds.quotientAndRemainder(dividingBy: 1_000_000_000)
        self.init(tv_sec: Int(rest < 0 ? seconds - 1 : seconds), tv_nsec: Int(rest < 0 ? rest + 1_000_000_000 : rest))
    }
}

extension FileTree.Place {
    /// Gives it the owner, the mode and the time. The order matters: a new owner clears the bit set-user-ID.
    public func set(_ state: FileState) throws {
        let operation = "set the attributes of"
        guard let present = try status() else { return }
        if (present.st_uid, present.st_gid) != (state.owner, state.group) {
            try check(operation, fchownat(folder.descriptor, name, state.owner, state.group, AT_SYMLINK_NOFOLLOW))
        }
        if present.kind != S_IFLNK {
            try check(operation, fchmodat(folder.descriptor, name, state.mode & 0o7777, AT_SYMLINK_NOFOLLOW))
        }
        let time = timespec(nanoseconds: state.time)
        try check(operation, utimensat(folder.descriptor, name, [time, time], AT_SYMLINK_NOFOLLOW))
    }

    /// The value of an extended attribute; nil if it has none.
    public func extendedAttribute(_ key: String) -> [UInt8]? {
        let size = lgetxattr(alias, key, nil, 0)
        guard size > 0 else { return nil }
        var value = [UInt8](repeating: 0, count: size)
        return lgetxattr(alias, key, &value, size) == size ? value : nil
    }

    /// - Returns: whether the file system has taken it.
    public func setExtendedAttribute(_ key: String, _ value: [UInt8]) -> Bool {
        lsetxattr(alias, key, value, value.count, 0) == 0
    }
}

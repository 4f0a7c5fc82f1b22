import Glibc
import MigratorCore
import MigratorStorage

/// Proves that folders have kept their places. Their timestamps can't: a new file in a folder hides that it was renamed before.
final class RenameWatch: Sendable {
    /// Folders that are watched. Apps and other moves share the kernel's limit, which is 8,192 on a small device.
    static let limit = 256

    private let inotify: OpenFile
    private let watches: [FileIdentity: Int32]

    /// Watches the folders in `root` that have changed last, because these are likely to change again. Blocks until all are read.
    init(in root: String) throws {
        inotify = try OpenFile(inotify_init1(Int32(IN_CLOEXEC)), "inotify")
        let tree = try FileTree(root)
        var folders: [(path: TreePath, changed: Int)] = []
        try tree.list(isLive: true) { if $1.kind == S_IFDIR { folders.append(($0, $1.st_ctim.tv_sec)) } }
        var watches: [FileIdentity: Int32] = [:]
        for (path, _) in folders.sorted(by: { $0.changed > $1.changed }).prefix(Self.limit) {
            guard let folder = try? tree.place(path).open(O_RDONLY | O_DIRECTORY) else { continue }
            let events = UInt32(IN_MOVE_SELF) | UInt32(IN_ONESHOT)
            let watch = inotify_add_watch(inotify.descriptor, "/proc/self/fd/\(folder.descriptor)", events)
            if watch >= 0 { watches[FileIdentity(try folder.status())] = watch }
        }
        self.watches = watches
    }

    /// Ends the watch of a folder. If that was renamed or removed, the kernel has ended it already.
    ///
    /// - Returns: whether the folder was watched and has kept its place.
    func end(for folder: stat) -> Bool {
        watches[FileIdentity(folder)].map { inotify_rm_watch(inotify.descriptor, $0) == 0 } ?? false
    }

    /// Without a watch only this is known: a new name changes the times of the folder and of its parent.
    ///
    /// - Parameter time: seconds since 1970.
    static func mayBeRenamed(_ folder: stat?, in parent: @autoclosure () -> stat?, since time: Int) -> Bool {
        func hasChanged(_ status: stat?) -> Bool { status.map { $0.st_ctim.tv_sec >= time } ?? true }
        return hasChanged(folder) && hasChanged(parent())
    }
}

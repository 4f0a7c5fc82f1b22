import CFileSystem
import Contracts
import Glibc
import MigratorCore

/// What a destination has of a folder: the names, and for each file the hashes of its blocks.
///
/// A file costs about 250 bytes of memory here, which is why a ``Node`` has no optional numbers.
final class TreeIndex {
    /// An entry of a folder.
    struct Name {
        unowned let folder: Node
        let bytes: [UInt8]
    }

    /// A file, a folder, a symbolic link or a special file.
    final class Node {
        /// The inode at the source; 0 if only the destination's listing has the node so far.
        fileprivate(set) var inode: UInt64 = 0
        /// The ctime in nanoseconds when the node was read; 0 if a later change may not show in the ctime.
        var stamp: Int64 = 0
        /// A hash of the attributes at the destination; 0 if they are unknown.
        /// For a file in place it is a hash of size and mtime.
        var attributes = 0
        fileprivate(set) var content: [[UInt8]: Node] = [:]
        fileprivate var name: Name?
        fileprivate var otherNames: [Name] = []
        /// The number by which the stream of changes refers to the file; 0 if it has none.
        var number: UInt32 = 0
        /// Tells the file from an earlier one with the same inode.
        var generation: UInt32 = 0
        var hashes = BlockHashes()
        var flags: Flags = []
        let kind: mode_t

        init(kind: mode_t) { self.kind = kind }

        /// A file with hard links has several names, and one that was removed has none.
        var names: [Name] { (name.map { [$0] } ?? []) + otherNames }
        var hasName: Bool { name != nil }
    }

    struct Flags: OptionSet {
        let rawValue: UInt8

        /// The node is on the list of those that must be looked at.
        static let dirty = Flags(rawValue: 1 << 0)
        /// The destination has the file.
        static let sent = Flags(rawValue: 1 << 1)
        /// The destination lacks one of the file's names.
        static let unplaced = Flags(rawValue: 1 << 2)
        /// The kernel reports which ranges of the file change.
        static let followed = Flags(rawValue: 1 << 3)
        /// Some of those reports may be missing.
        static let inDoubt = Flags(rawValue: 1 << 4)
        /// The file was written in the last day.
        static let active = Flags(rawValue: 1 << 5)
        /// The file rests, and the destination has a hard link or a reflink of it.
        static let inPlace = Flags(rawValue: 1 << 6)
        /// The destination's file has a name outside the replica, as in a state kept for a rollback. It must
        /// not change.
        static let linkedOutside = Flags(rawValue: 1 << 7)
    }

    /// From so many nodes on, their memory is worth giving back to the system.
    private static let largeCount = 10_000

    let root = Node(kind: S_IFDIR)
    private(set) var byInode: [UInt64: Node] = [:]

    deinit {
        guard byInode.count >= Self.largeCount else { return }
        byInode = [:]
        root.content = [:]
        fs_trim_heap(0)
    }

    func register(_ node: Node, as inode: UInt64) {
        if node.inode != inode {
            unregister(node)
            node.inode = inode
            node.stamp = 0
        }
        byInode[inode] = node
    }

    /// - Returns: false if another node has taken its inode.
    @discardableResult
    func unregister(_ node: Node) -> Bool {
        byInode[node.inode] === node && byInode.removeValue(forKey: node.inode) != nil
    }

    /// - Precondition: the folder has no entry of that name.
    func attach(_ node: Node, as bytes: [UInt8], in folder: Node) {
        folder.content[bytes] = node
        let name = Name(folder: folder, bytes: bytes)
        if node.name == nil { node.name = name } else { node.otherNames.append(name) }
    }

    /// Removes an entry with everything below it.
    ///
    /// - Parameter orphaned: gets each node that has lost its last name, with that name's path.
    func detach(_ bytes: [UInt8], from folder: Node, at path: TreePath, orphaned: (Node, TreePath) -> Void) {
        guard let node = folder.content.removeValue(forKey: bytes) else { return }
        for inner in Array(node.content.keys) {
            detach(inner, from: node, at: path.appending(inner), orphaned: orphaned)
        }
        if let other = node.otherNames.lastIndex(where: { $0.folder === folder && $0.bytes == bytes }) {
            node.otherNames.remove(at: other)
        } else {
            node.name = node.otherNames.popLast()
        }
        if node.name == nil { orphaned(node, path) }
    }

    func paths(of node: Node) -> [TreePath] { node === root ? [.root] : node.names.map(path) }

    private func path(_ name: Name) -> TreePath { (name.folder.name.map(path) ?? .root).appending(name.bytes) }

    func node(at path: TreePath) -> Node? { path.names.reduce(root) { $0?.content[Array($1)] } }
}

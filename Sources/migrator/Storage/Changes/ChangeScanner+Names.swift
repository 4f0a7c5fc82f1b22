import Contracts
import Glibc
import MigratorCore
import Runtime

/// The first half of a round: brings the index to the names that the folder has now.
extension ChangeScanner {
    private struct Survey {
        /// Removals and new folders. They enter the stream when all renamed files have their numbers.
        var changes: [FileChange] = []
        /// The nodes that have lost their last name, with the path at which the replica still has them.
        var orphans: [ObjectIdentifier: (node: Node, path: TreePath)] = [:]
        var replacements: [(old: Node, new: Node)] = []
        var growth = TreeSizes()
    }

    /// - Parameter names: the entries to look at, by their folder's inode; nil for all.
    /// - Returns: the bytes that files have more than the replica.
    func survey(_ names: [UInt64: Set<[UInt8]>]?) throws -> TreeSizes {
        var survey = Survey()
        if try names.map({ try compare($0, &survey) }) != true {
            markDirty(index.root)
            try walk(index.root, try tree.place(.root), &survey)
        }
        // Many programs write a new file and rename it to the old one. Often most blocks are the same.
        for (old, new) in survey.replacements where !old.hasName && old.flags.contains(.sent) {
            // In a staged replica, an old file with a number may not have that path yet.
            guard old.number == 0, let path = survey.orphans[ObjectIdentifier(old)]?.path else { continue }
            guard !old.flags.contains(.linkedOutside), new.flags.insert(.sent).inserted else { continue }
            old.flags.remove(.sent)
            new.hashes = old.hashes
            number(of: new, earlier: path)
        }
        for (node, _) in survey.orphans.values where !node.hasName && index.unregister(node) {
            dirtyRanges[node.inode] = nil
            dirtyPages[node.inode] = nil
            if node.flags.contains(.followed) { watch?.forget(node.inode) }
        }
        for change in survey.changes { add(change) }
        return survey.growth
    }

    /// - Returns: false if the events don't explain the tree.
    private func compare(_ names: [UInt64: Set<[UInt8]>], _ survey: inout Survey) throws -> Bool {
        var folders: [(node: Node, path: TreePath, depth: Int, names: Set<[UInt8]>)] = []
        for (inode, entries) in names {
            guard let node = index.byInode[inode], node.kind == S_IFDIR, let path = index.paths(of: node).first
            else { continue }
            folders.append((node, path, path.names.count, entries))
        }
        for (node, path, _, entries) in folders.sorted(by: { $0.depth < $1.depth }) {
            guard node.hasName || node === index.root else { continue }
            let folder = try unlessMoved { try tree.place(path).open(O_RDONLY | O_DIRECTORY) }
            guard let folder, inode(of: try folder.status()) == node.inode else {
                // It was renamed a moment ago. The next round learns of that, and walks all that is below.
                guard appsMayWrite else { return false }
                if mode == .unfrozen { try postpone(node) }
                continue
            }
            markDirty(node)
            for name in entries { try compare(name, in: node, folder, path, &survey) }
        }
        return true
    }

    private func walk(_ node: Node, _ place: FileTree.Place, _ survey: inout Survey) throws {
        guard place.path.names.count < TreePath.depthLimit else {
            throw FileError("copy", place.path.description, code: ENAMETOOLONG)
        }
        guard let folder = try unlessMoved({ try place.open(O_RDONLY | O_DIRECTORY) }),
            let names = try unlessMoved({ try folder.names() })
        else { return try postpone(node) }
        var found = 0
        for name in names {
            try compare(name, in: node, folder, place.path, &survey)
            if node.content[name] != nil { found += 1 }
        }
        // While the app runs, a listing can have a name twice.
        guard appsMayWrite || found != node.content.count else { return }
        for name in Set(node.content.keys).subtracting(names) {
            try compare(name, in: node, folder, place.path, &survey)
        }
    }

    /// Compares one entry with the index, and all that is below it.
    private func compare(
        _ name: [UInt8], in parent: Node, _ folder: OpenFile, _ parentPath: TreePath, _ survey: inout Survey
    ) throws {
        let place = FileTree.Place(folder: folder, name: name.terminated, path: parentPath.appending(name))
        guard options.only == nil || options.only == place.path else { return }
        // A socket is of no use without its program.
        guard !options.excluded.contains(place.path), let status = try place.status(), status.kind != S_IFSOCK else {
            return remove(name, from: parent, at: place.path, &survey)
        }
        let node: Node
        if let old = parent.content[name], standsFor(old, status) {
            node = old
        } else {
            node = replace(name, in: parent, at: place.path, by: status, &survey)
        }
        index.register(node, as: inode(of: status))
        if node.stamp != status.changedAt {
            markDirty(node)
        } else if !node.flags.contains(.dirty) {
            node.flags.remove(.inDoubt)
        }
        if status.kind == S_IFREG, !node.flags.contains(.inPlace), status.st_size != node.hashes.size {
            markDirty(node)
            survey.growth.add(
                max(0, Int64(status.st_size) - node.hashes.size), isActive: status.isActive(at: roundStart))
        }
        if status.kind == S_IFDIR { try walk(node, place, &survey) }
    }

    /// Whether what the replica has under a name can stay there, and become this file.
    private func standsFor(_ node: Node, _ status: stat) -> Bool {
        guard node.kind == status.kind else { return false }
        let known = index.byInode[inode(of: status)]
        return node.kind == S_IFDIR || known === node || known == nil && node.inode == 0
    }

    private func remove(_ name: [UInt8], from parent: Node, at path: TreePath, _ survey: inout Survey) {
        guard parent.content[name] != nil else { return }
        index.detach(name, from: parent, at: path) { survey.orphans[ObjectIdentifier($0)] = ($0, $1) }
        survey.changes.append(.remove(path))
        parent.attributes = 0
        markDirty(parent)
    }

    private func replace(
        _ name: [UInt8], in parent: Node, at path: TreePath, by status: stat, _ survey: inout Survey
    ) -> Node {
        let old = parent.content[name]
        remove(name, from: parent, at: path, &survey)
        var node = Node(kind: status.kind)
        if status.kind == S_IFDIR {
            survey.changes.append(.folder(path))
        } else if let known = index.byInode[inode(of: status)], known.kind == status.kind {
            node = known
            if node.flags.contains(.sent) { number(of: node, earlier: survey.orphans[ObjectIdentifier(node)]?.path) }
        } else if let old, old.kind == S_IFREG, status.kind == S_IFREG {
            survey.replacements.append((old, node))
        }
        index.attach(node, as: name, in: parent)
        node.flags.insert(.unplaced)
        parent.attributes = 0
        markDirty(node)
        markDirty(parent)
        return node
    }

    /// - Returns: nil if a file or one of its folders was removed or replaced.
    func unlessMoved<T>(_ body: () throws -> T?) throws -> T? {
        do { return try body() } catch let error as FileError where error.isOfChangedTree { return nil }
    }

    /// Leaves a node that is no longer at its path to the next round.
    ///
    /// - Throws: in the pause, because some program is still writing then.
    func postpone(_ node: Node) throws {
        guard appsMayWrite else {
            throw FileError("read", index.paths(of: node).first?.description ?? "", code: ENOENT)
        }
        node.stamp = 0
        postponed.append(node)
    }
}

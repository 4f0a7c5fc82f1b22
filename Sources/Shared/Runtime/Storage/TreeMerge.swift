import Contracts
import Glibc

/// Carries out the steps of a sync. New files come by a rename, so each is whole after a power cut, unless it is
/// ``mounted`` itself. It blocks.
public struct TreeMerge {
    private let target: SyncedTree
    private let source: SyncedTree?
    private let kept: () throws -> SyncedTree
    /// What containers mount. That is changed in place, because they would go on with the old file or folder.
    public var mounted: Set<TreePath> = []
    /// Changes the owner that a file gets.
    public var adjust: (FileState) -> FileState = { $0 }

    /// - Parameters:
    ///   - source: has the files of the steps that write, on the same file system. They are on the disk.
    ///   - kept: the place for what is set aside, also on that file system. Nothing is there yet.
    public init(into target: SyncedTree, from source: SyncedTree?, keeping kept: @escaping () throws -> SyncedTree) {
        (self.target, self.source, self.kept) = (target, source, kept)
    }

    /// The first path that is no longer as it was when the steps were planned.
    public func surprise(in steps: [FolderStep]) throws -> TreePath? {
        try steps.first { step in
            guard !step.keeps, step.action != .note else { return false }
            guard let found = try target.status(at: step.path).map(FileState.init) else {
                return step.expected != nil && step.action == .write && step.expected?.kind != .folder
            }
            if found.kind == .folder, step.state?.kind == .folder { return false }
            return step.expected.map { !found.isUnwritten(since: $0) } ?? true
        }?.path
    }

    public func perform(_ steps: [FolderStep]) throws {
        let sorted = steps.sorted { $0.path < $1.path }
        for step in sorted where step.action == .remove { try clear(step.path, keeps: step.keeps) }
        var folders: [(TreePath, FileState)] = []
        for step in sorted where step.action == .write {
            if let state = try write(step) { folders.append((step.path, state)) }
        }
        // Last, because each new file has changed the time of its folder.
        for (path, state) in folders { try target.place(path).set(adjust(state)) }
        for step in sorted where step.action == .setAttributes {
            guard let state = step.state, try target.status(at: step.path) != nil else { continue }
            try target.place(step.path).set(adjust(state))
        }
        try target.writeToDisk(foldersOf: steps.filter { $0.action != .note }.map(\.path))
    }

    /// - Returns: the state that a folder gets at the end.
    private func write(_ step: FolderStep) throws -> FileState? {
        guard let new = try source?.place(step.path), let status = try new.status() else {
            throw FileError("find the new file for", "\(step.path)", code: ENOENT)
        }
        let (state, present) = (FileState(status), try target.status(at: step.path)?.kind)
        if state.kind == .folder, present == S_IFDIR { return state }
        let staysInPlace = state.kind == .file && present == S_IFREG && mounted.contains(step.path)
        if staysInPlace {
            let place = try target.place(step.path)
            if step.keeps { try place.copyContent(to: try keptPlace(step.path)) }
            try new.copyContent(to: place)
            try place.set(adjust(state))
            return nil
        }
        if step.keeps || present == S_IFDIR || state.kind == .folder {
            try clear(step.path, keeps: step.keeps, isReplaced: true)
        }
        let place = try target.place(step.path)
        guard state.kind == .folder else {
            if adjust(state) != state { try new.set(adjust(state)) }
            try new.rename(to: place)
            return nil
        }
        try place.check("make", mkdirat(place.folder.descriptor, place.name, 0o700))
        try place.set(try new.attributes(status))
        return state
    }

    /// - Parameter isReplaced: whether it also goes if it is mounted. Otherwise such a folder is only emptied.
    private func clear(_ path: TreePath, keeps: Bool, isReplaced: Bool = false) throws {
        guard let status = try target.status(at: path) else { return }
        let isNeeded = !isReplaced && (path == .root || mounted.contains { $0.relative(to: path) != nil })
        if isNeeded, status.kind == S_IFDIR {
            for name in try target.place(path).open(O_RDONLY | O_DIRECTORY).names() {
                try clear(path.appending(name), keeps: keeps)
            }
        } else if keeps {
            try target.place(path).rename(to: try keptPlace(path))
            try kept().writeToDisk(foldersOf: [path])
        } else {
            try target.place(path).remove()
        }
        if status.kind == S_IFDIR { target.forgetOpenFolders() }
    }

    private func keptPlace(_ path: TreePath) throws -> FileTree.Place {
        let tree = try kept()
        for folder in path.ancestors.reversed() where try tree.status(at: folder) == nil {
            let place = try tree.place(folder)
            try place.check("make", mkdirat(place.folder.descriptor, place.name, 0o755))
        }
        return try tree.place(path)
    }
}

extension SyncedTree {
    /// Makes the names of these paths durable.
    public func writeToDisk(foldersOf paths: [TreePath]) throws {
        var done: Set<TreePath> = []
        for path in paths where path == .root || done.insert(path.parent).inserted {
            do { try place(path).folder.writeToDisk() } catch let error as FileError where error.isOfChangedTree {}
        }
    }
}

extension FileTree.Place {
    fileprivate func rename(to other: Self) throws {
        try other.check("write", renameat(folder.descriptor, name, other.folder.descriptor, other.name))
    }

    fileprivate func copyContent(to other: Self) throws {
        let file = try other.open(O_WRONLY | O_CREAT)
        var size: Int64 = 0
        try forEachChunk { chunk, offset in
            try file.write(chunk, at: offset)
            size = offset + Int64(chunk.count)
        }
        try file.check("write", ftruncate(file.descriptor, off_t(size)))
        try file.writeToDisk()
    }
}

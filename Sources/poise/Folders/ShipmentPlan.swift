import Contracts
import Runtime

/// Decides how the changes in a user's folder get into its data. It compares both with the folder's last sync: a change
/// on one side wins, an edit wins over a deletion, and two changes are a conflict.
struct ShipmentPlan {
    /// The user's word on conflicts, and on deletions that need consent.
    enum Choice {
        case ask
        /// What the app has is set aside.
        case replace
        case keep
    }

    private(set) var steps: [FolderStep] = []
    /// For the folder's record, once the steps are done.
    private(set) var agreed: SyncRecord.Changes = [:]
    /// What both sides have changed.
    private(set) var conflicts: [TreePath] = []
    /// What the user has deleted, though an app has written there, or though it is very much.
    private(set) var doubtfulDeletions: [TreePath] = []
    /// What differs and is not shipped: a journal without its database, or a file in data without a history.
    private(set) var withheld: [TreePath] = []

    private let folder: FolderState
    private let found: [TreePath: FolderListing.Entry]
    private let choice: Choice
    private let lacksHistory: Bool
    /// Folders that the steps remove, and folders into which nothing is shipped.
    private var (removed, closed): (Set<TreePath>, Set<TreePath>) = ([], [])
    private var written: Set<TreePath> = []

    /// What apps will find changed.
    var changed: [TreePath] { steps.filter { $0.action != .note }.map(\.path).sorted() }
    var needsAnswer: Bool { choice == .ask && !(conflicts.isEmpty && doubtfulDeletions.isEmpty) }

    /// What the plan must know of the data.
    static func query(for folder: FolderState) -> FolderQuery {
        var paths = folder.deleted.union(folder.changed.keys.filter { !folder.isAsRecorded($0) })
        for path in paths {
            if let database = path.database { paths.insert(database) }
            var above = path
            while above != .root, case let parent = above.parent, paths.insert(parent).inserted { above = parent }
        }
        return FolderQuery(paths: paths.sorted(), counted: folder.deletions.keys.sorted())
    }

    /// - Parameter listing: the answer to ``query(for:)``. It is empty for data that doesn't exist yet.
    init(_ folder: FolderState, _ listing: FolderListing, choice: Choice) {
        (self.folder, self.choice, lacksHistory) = (folder, choice, listing.lacksHistory)
        found = Dictionary(listing.entries.map { ($0.path, $0) }) { first, _ in first }
        let deletions = folder.deletions
        let bytes = deletions.values.joined().reduce(0) { $0 + (found[$1]?.state?.size ?? 0) }
        for (top, members) in deletions.sorted(by: { $0.key < $1.key }) {
            delete(top, with: members, isMuch: bytes > FilePack.byteLimit)
        }
        for (path, file) in folder.changed.sorted(by: { $0.key < $1.key }) where !written.contains(path) {
            ship(file, to: path)
        }
    }

    /// What the data has there when the removals are done.
    private func present(_ path: TreePath) -> FileState? {
        guard !removed.isEmpty, ([path] + path.ancestors).contains(where: removed.contains) else {
            return found[path]?.state
        }
        return nil
    }

    // MARK: Deletions

    /// A folder goes as a whole, or not at all.
    private mutating func delete(_ top: TreePath, with members: [TreePath], isMuch: Bool) {
        for path in members where folder[path] == nil { agreed[path] = .some(nil) }
        guard let entry = found[top], let state = entry.state else {
            return steps.append(FolderStep(.note, top, nil, expected: nil))
        }
        let existing = members.filter { found[$0]?.state != nil }
        guard top != .root || entry.count > 0 else { return }
        // A root that has vanished may be a disk that isn't mounted.
        let isDoubtful =
            isMuch || top == .root || Int(entry.count) >= existing.count || existing.contains { !isUsers($0) }
        if isDoubtful { doubtfulDeletions.append(top) }
        guard !isDoubtful || choice == .replace else {
            if top != .root { closed.insert(top) }
            return
        }
        steps.append(FolderStep(.remove, top, nil, expected: state, keeps: isDoubtful))
        removed.insert(top)
    }

    /// Whether the data has a file as a user has shipped it.
    private func isUsers(_ path: TreePath) -> Bool {
        guard let entry = found[path], let state = entry.state, state.kind != .folder else { return true }
        guard let known = folder.record[path], known.origin == .user else { return false }
        return [known.state.fingerprint, entry.shipped].contains(state.fingerprint)
    }

    // MARK: Edits

    private mutating func ship(_ file: SyncedFile, to path: TreePath) {
        let (known, state) = (folder.record[path], file.state)
        if let known, known.state.fingerprint == state.fingerprint { return shipAttributes(file, to: path, known) }
        if !closed.isEmpty, ([path] + path.ancestors).contains(where: closed.contains) {
            return agreed[path] = file.from(.contested)
        }
        let (present, shipped) = (self.present(path), found[path]?.shipped ?? 0)
        if present?.fingerprint == state.fingerprint {
            return agree(on: file.from(shipped == state.fingerprint ? .user : .app), at: path)
        }
        if lacksHistory, choice != .replace {
            withheld.append(path)
            return agree(on: file.from(.contested), at: path)
        }
        // A folder that is new to the cluster, such as a fresh clone, has not edited what was shipped before.
        if known == nil, shipped == state.fingerprint, present != nil || folder.record[.root] == nil {
            if state.kind == .folder { closed.insert(path) }
            return agreed[path] = file
        }
        if let database = path.database, found[database]?.isDatabase == true, !written.contains(database),
            self.present(database)?.fingerprint != folder[database]?.state.fingerprint
        {
            return withheld.append(path)
        }
        let obstacle = path.ancestors.last {
            self.present($0).map { $0.kind != .folder } == true && !written.contains($0)
        }
        let unit = [path] + (found[path]?.isDatabase == true ? path.journals : [])
        let isConflict = obstacle != nil || unit.contains(where: isChangedByApp)
        if isConflict { conflicts.append(obstacle ?? path) }
        guard !isConflict || choice == .replace else {
            if state.kind == .folder { closed.insert(path) }
            return agree(on: file.from(.contested), at: path)
        }
        for member in unit { write(member, keeps: isConflict) }
    }

    private func isChangedByApp(_ path: TreePath) -> Bool {
        guard let present = present(path), present.size > 0 || path.database == nil else { return false }
        guard present.kind != .folder else { return true }
        let known = folder.record[path].flatMap { $0.origin == .contested ? nil : $0.state.fingerprint }
        return ![known, found[path]?.shipped].contains(present.fingerprint)
    }

    /// Makes the path as the user has it, with the folders above it.
    private mutating func write(_ path: TreePath, keeps: Bool) {
        guard written.insert(path).inserted else { return }
        if path != .root, present(path.parent)?.kind != .folder { write(path.parent, keeps: keeps) }
        let expected = found[path]?.state
        guard let file = folder[path] else {
            if present(path) != nil { steps.append(FolderStep(.remove, path, nil, expected: expected, keeps: keeps)) }
            return
        }
        steps.append(FolderStep(.write, path, file.state, expected: expected, keeps: keeps))
        agreed[path] = file.from(.user)
    }

    /// The data stays as it is, and no other folder is to take this version for an edit.
    private mutating func agree(on file: SyncedFile, at path: TreePath) {
        agreed[path] = file
        guard found[path]?.shipped != file.state.fingerprint else { return }
        steps.append(FolderStep(.note, path, file.state, expected: nil))
    }

    private mutating func shipAttributes(_ file: SyncedFile, to path: TreePath, _ known: SyncedFile) {
        var same = known
        (same.state, same.stamp) = (file.state, file.stamp)
        guard same != known else { return }
        agreed[path] = same
        guard !folder.isAsRecorded(path), let present = present(path), present.kind == file.state.kind else { return }
        var wanted = file.state.hasSameRights(as: known.state) ? present : file.state
        wanted.time = present.fingerprint == file.state.fingerprint ? file.state.time : present.time
        wanted.fingerprint = found[path]?.shipped ?? 0
        steps.append(FolderStep(.setAttributes, path, wanted, expected: present))
    }
}

extension FolderState {
    /// Whether a file that had to be read again is as it was.
    fileprivate func isAsRecorded(_ path: TreePath) -> Bool {
        guard let known = record[path]?.state, let now = self[path]?.state else { return false }
        return known.fingerprint == now.fingerprint && known.isUnwritten(since: now) && known.hasSameRights(as: now)
    }

    /// By the outermost path that the user has deleted: it, and what was in it. A folder also counts as deleted if a
    /// file has taken its place, and the root if an empty folder has. A single file never does, as apps need it.
    fileprivate var deletions: [TreePath: [TreePath]] {
        guard (record[.root]?.state.kind ?? .folder) == .folder else { return [:] }
        var gone = deleted.union(
            changed.filter { $0.value.state.kind != .folder && record[$0.key]?.state.kind == .folder }.keys)
        if let old = record[.root], let new = changed[.root], old.stamp != new.stamp, paths == [.root] {
            gone.insert(.root)
        }
        return Dictionary(grouping: gone) { path in path.ancestors.last(where: gone.contains) ?? path }
    }
}

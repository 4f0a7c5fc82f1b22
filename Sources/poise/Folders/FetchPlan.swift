import Contracts

/// Decides how what apps have written gets into the user's folder. It never replaces an edit that was not shipped yet.
struct FetchPlan {
    private(set) var steps: [FolderStep] = []
    /// Paths that need no step, because both sides have the same there, or nothing.
    private(set) var equal: [TreePath] = []
    /// What the apps have changed, and the folder doesn't get: Git tracks it, or the user has changed it too.
    private(set) var left: [TreePath] = []

    private let folder: FolderState
    private let found: [TreePath: FolderListing.Entry]
    private let tracked: Set<TreePath>
    /// Folders that get nothing, because the user has deleted or replaced them.
    private var closed: Set<TreePath> = []

    /// What the folder must have room for.
    var bytes: Int64 { steps.reduce(0) { $0 + ($1.action == .write ? $1.state?.size ?? 0 : 0) } }
    /// Whether the data has anything that the folder lacks, or lacks anything that it was given.
    var hasNews: Bool { !left.isEmpty || steps.contains { $0.action != .setAttributes } }

    /// The files of which only the content can tell whether they differ.
    static func query(for folder: FolderState, after listing: FolderListing) -> FolderQuery {
        let unclear = listing.entries.filter { entry in
            guard let state = entry.state, state.kind != .folder, let own = folder[entry.path]?.state else {
                return false
            }
            return own.size == state.size
                && folder.record[entry.path].map { !state.isUnwritten(since: $0.state) } != false
        }
        return FolderQuery(paths: unclear.map(\.path))
    }

    /// - Parameter listing: all files, with the fingerprints that ``query(for:after:)`` asks for.
    init(_ folder: FolderState, _ listing: FolderListing, tracked: Set<TreePath>) {
        (self.folder, self.tracked) = (folder, tracked)
        found = Dictionary(listing.entries.map { ($0.path, $0) }) { $1 }
        for path in found.keys.sorted() {
            guard let state = found[path]?.state, state.kind != .other else { continue }
            fetch(state, to: path, comparesOwners: !listing.shiftsOwners)
        }
        removeWhatAppsHaveDeleted()
    }

    private func isEdited(_ path: TreePath) -> Bool {
        folder[path]?.state.fingerprint != folder.record[path]?.state.fingerprint
    }

    private mutating func fetch(_ state: FileState, to path: TreePath, comparesOwners: Bool) {
        let (known, own) = (folder.record[path], folder[path]?.state)
        let isContested = known?.origin == .contested
        let isUnwritten = !isContested && known.map { state.isUnwritten(since: $0.state) } == true
        if !closed.isEmpty, path.ancestors.contains(where: closed.contains) {
            if !isUnwritten, state.kind != .folder { left.append(path) }
            return
        }
        if let own, isUnwritten && !isEdited(path) || own.fingerprint == state.fingerprint {
            if known == nil || isContested || isEdited(path) { equal.append(path) }
            let isSame = comparesOwners ? own.hasSameRights(as: state) : own.mode == state.mode
            guard let known, !isSame, own.hasSameRights(as: known.state), !tracked.contains(path) else { return }
            return steps.append(FolderStep(.setAttributes, path, state, expected: own))
        }
        let replacesFolder = own?.kind == .folder && folder.paths.contains { $0.parent == path && isKept($0) }
        let isAlone = path.database.map(left.contains) == true
        guard !isEdited(path), !tracked.contains(path), !replacesFolder, !isAlone else {
            if state.kind == .folder { closed.insert(path) } else if !isUnwritten { left.append(path) }
            return
        }
        // The app has never overwritten the user's version if another checkout has shipped its own since.
        let isOfOther = known?.origin == .user && ![0, known?.state.fingerprint].contains(found[path]?.shipped)
        let keeps = isContested || isOfOther || own?.kind == .folder
        steps.append(FolderStep(.write, path, state, expected: own, keeps: keeps))
    }

    private func isKept(_ path: TreePath) -> Bool { isEdited(path) || tracked.contains(path) }

    private mutating func removeWhatAppsHaveDeleted() {
        let gone = folder.record.keys.filter { found[$0]?.state == nil }
        guard !gone.isEmpty else { return }
        let staying = folder.paths.filter { found[$0]?.state == nil && isKept($0) }
        let needed = Set(staying + staying.flatMap(\.ancestors))
        let replaced = Set(steps.filter { $0.action == .write && $0.state?.kind != .folder }.map(\.path))
        for path in gone.sorted() {
            guard let own = folder[path] else {
                equal.append(path)
                continue
            }
            guard !needed.contains(path) else {
                if tracked.contains(path), !isEdited(path) { left.append(path) }
                continue
            }
            guard !path.ancestors.contains(where: replaced.contains) else {
                equal.append(path)
                continue
            }
            let keeps = folder.record[path]?.origin == .contested
            steps.append(FolderStep(.remove, path, nil, expected: own.state, keeps: keeps))
        }
    }
}

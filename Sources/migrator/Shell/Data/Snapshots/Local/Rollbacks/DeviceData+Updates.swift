import Contracts
import Glibc
import Logging
import MigratorCore
import MigratorStorage
import Runtime

/// States from before updates. They lack the excluded paths, and may share media files with the app by hard links.
extension DeviceData {
    /// The files that a notice names.
    private static let namedFiles = 5

    /// Where the record of a state's hard links is. No volume's name has a plus.
    static func linkRecord(of place: String) -> DurableFile { DurableFile(path: place + "+links") }

    /// Takes the files of a mirror, which are on the disk, as the state before an update. It blocks.
    func keep(_ mirror: TreeMirror, of piece: SnapshotContent.Piece, for id: AppIncarnation, neededUntilAge: Int64?)
        throws
    {
        let name = piece.name
        var folder = "\(id.app)-\(id.incarnation)-\(SetAsideData.Cause.updated.rawValue)"
        // The state from before an update that has failed may still be there.
        while ledger.setAside.contains(where: { $0.cause != .updated && $0.place.contains("/\(folder)/") }) {
            folder += "-again"
        }
        let kept =
            name.kind == .folder
            ? "\(folders.host)\(try folders.makeOwnFolder(folder, for: name.name))/\(DataFolders.shortName(name.name))"
            : "\(replacedVolumes)/\(folder)/\(name.name)"
        try Folder.make(DataFolders.parent(kept))
        try Self.linkRecord(of: kept).write(try mirror.recordOfLinks())
        try note(name, for: id, .updated, at: kept) { entry in
            entry.excluded = piece.excluded.isEmpty ? nil : piece.excluded
            entry.neededUntilAge = neededUntilAge
        }
        guard rename(mirror.files, kept) == 0 else { throw FileError("keep", kept) }
        try OpenFile(open(DataFolders.parent(kept), O_RDONLY | O_CLOEXEC), kept).writeToDisk()
    }

    /// The files of a state that an app has changed in place since.
    func changedFiles(of entry: SetAsideData) async throws -> [TreePath] {
        try await runBlocking {
            try TreeMirror.changedFiles(in: entry.place, since: try Self.linkRecord(of: entry.place).read() ?? [])
        }
    }

    func reportChangedFiles(of states: [SetAsideData], app: String) async throws {
        var changed: [String] = []
        for entry in states { changed += try await changedFiles(of: entry).map { "\(entry.name)\($0)" } }
        guard !changed.isEmpty else { return }
        for path in changed { Logger(label: "updates").warning("\(path) was changed in place, so it doesn't go back") }
        let named = changed.sorted().prefix(Self.namedFiles).joined(separator: ", ")
        try notify(
            about: app,
            "\(changed.count) media file(s) of \(app) were changed in place after its update, and have not gone back "
                + "(\(named)): restore them from a backup. migrator's log names all")
    }

    /// Tells the operator through the log and `poise doctor`.
    func notify(about app: String, _ text: String, lost: UInt64? = nil) throws {
        Logger(label: "updates").warning("\(text)")
        try change { ledger in
            ledger.notices = ledger.notices ?? [:]
            ledger.notices?[app] = RollbackNotice(text, time: WallClock.nowMilliseconds(), lost: lost)
        }
    }

    /// Moves the excluded paths from the states that were set aside into those that have replaced them. Until then
    /// those are kept for good, so it can be repeated at any time.
    func returnExcludedPaths(to names: [DataName]) async throws {
        for holder in setAsideData where names.contains(where: holder.name.overlaps) {
            guard let owed = holder.owed, let place = try await path(of: holder.name),
                DataFolders.stamp(at: place) == owed.stamp
            else { continue }
            let stuck = try await runBlocking {
                try owed.paths.compactMap(TreePath.init(below:)).filter { try !Self.move($0, holder.place, place) }
            }
            if let path = stuck.first {
                let text = "the excluded path \(path) has no place in the earlier state of \(holder.name)"
                try notify(about: holder.id.app, "\(text): it stays set aside, see `poise volumes`")
            }
            try change { ledger in
                guard let index = ledger.setAside.firstIndex(where: { $0.place == holder.place }) else { return }
                ledger.setAside[index].owed = nil
                if stuck.isEmpty { ledger.setAside[index].cause = owed.cause }
            }
        }
    }

    /// No link is followed.
    ///
    /// - Returns: false if something is in the way.
    private static func move(_ path: TreePath, _ source: String, _ target: String) throws -> Bool {
        guard DataFolders.kind(at: source) == S_IFDIR else { return true }
        guard DataFolders.kind(at: target) == S_IFDIR else { return false }
        let old = try FileTree(source)
        let new = try FileTree(target)
        do {
            guard try old.place(path).status() != nil else { return true }
        } catch let error as FileError where error.isOfChangedTree { return true }
        var folder = TreePath.root
        for name in path.parent.names {
            folder = folder.appending(Array(name))
            let place = try new.place(folder)
            if try place.status() == nil, let status = try old.place(folder).status() {
                try place.check("make", mkdirat(place.folder.descriptor, place.name, 0o700))
                try place.set(try old.place(folder).attributes(status))
            }
            guard try place.status()?.kind == S_IFDIR else { return false }
        }
        let from = try old.place(path)
        let to = try new.place(path)
        guard try to.status() == nil else { return false }
        try from.check("rename", renameat(from.folder.descriptor, from.name, to.folder.descriptor, to.name))
        try to.folder.writeToDisk()
        try from.folder.writeToDisk()
        return true
    }
}

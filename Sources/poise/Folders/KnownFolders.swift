import Contracts
import Glibc
import Runtime
import Transport

/// A path beside a Compose file in a service's container.
struct PathMount: Codable, Equatable {
    /// How its files get to the app.
    enum Way: Codable, Equatable {
        /// They are part of the app's version, so every device can have them.
        case version
        /// They are data with one place, which is kept in step with the folder.
        case data(DataName)
        /// They are part of the app's version, which the device unpacks into a volume that the app may write to.
        case copy
    }

    /// The app's ``AppSpecification/familyName``.
    var app: String
    var target: String
    /// On the user's computer, without links.
    var path: String
    /// In the ``ProjectTree``.
    var place: String
    var isReadOnly: Bool
    /// Whether it is a secret or config, whose owner and mode the Compose file chooses.
    var isContent = false
    /// The volume that a copy has, as each folder had before format 6.
    var volume: String
    /// See ``UserFolder/stamp``.
    var stamp: String?
    var way = Way.copy
    /// Unless it is data: the `FilePack.number` of its files as they were last sent.
    var sent: UInt64?
    /// Of a folder of which the app has a copy: all paths that it has been sent with. Only these can count as deleted.
    var sentPaths: [Base64Bytes]?
    /// Of a read-only folder: the paths in it at which something else is mounted, and whether that is a folder.
    var mountPoints: [String: Bool] = [:]

    var name: DataName { DataName(kind: .folder, name: place) }
    var data: DataName? { if case .data(let name) = way { name } else { nil } }

    mutating func noteSent(_ pack: FilePack) {
        sent = pack.number
        guard way == .copy else { return }
        sentPaths = (pack.entries + deletions(in: pack)).map { Base64Bytes($0.path.bytes) }
    }

    private func deletions(in pack: FilePack) -> [FilePack.Entry] {
        let gone = Set((sentPaths ?? []).map { TreePath.root.appending($0.bytes) }).subtracting(
            pack.entries.map(\.path))
        return gone.sorted().prefix(FilePack.fileLimit - pack.entries.count).map {
            FilePack.Entry($0, FileState(.other))
        }
    }

    /// The file of the app's version. It has the mount points, because Docker can't make them in a read-only folder.
    func file(with pack: FilePack) -> AppFile {
        if way == .copy, let top = pack.entries.first {
            let isFolder = top.state.kind == .folder
            return isFolder
                ? AppFile(packing: FilePack(pack.entries + deletions(in: pack)), at: target, isChangeable: true)
                : AppFile(
                    path: target, content: top.content, mode: UInt16(top.state.mode), owner: top.state.owner,
                    group: top.state.group, isChangeable: true)
        }
        let places = mountPoints.compactMap { path, isFolder in TreePath(below: path).map { ($0, isFolder) } }
        var missing = Dictionary(places + places.flatMap(\.0.ancestors).map { ($0, true) }) { $1 }
        for entry in pack.entries { missing[entry.path] = nil }
        let added = missing.map { FilePack.Entry($0, FileState($1 ? .folder : .file, mode: 0o755)) }
        return AppFile(packing: FilePack(pack.entries + added), at: target)
    }

    /// Whether one of the two can see what the other writes.
    func shares(with other: PathMount) -> Bool { name.overlaps(other.name) && !(isReadOnly && other.isReadOnly) }
}

/// A folder from which `poise up` has run a project.
struct KnownFolder: Codable, Equatable {
    var computer, stamp, path, project: String
    /// Its place in the ``ProjectTree``.
    var anchor: String
    var mounts: [PathMount] = []
    /// The names that its project had before the folder was renamed. Another folder may have one of them now.
    var formerProjects: [String] = []

    func isSame(as folder: UserFolder) -> Bool { computer == folder.computer && stamp == folder.stamp }

    /// After the folder has got another path.
    func moved(to new: String) -> KnownFolder {
        var folder = self
        folder.path = new
        for (index, mount) in mounts.enumerated() where mount.path.isWithin(path) {
            folder.mounts[index].path = new + mount.path.dropFirst(path.count)
        }
        return folder
    }
}

/// What this device remembers of the folders of users, its own and those of clients.
struct KnownFolders {
    /// Folders of one project. A job of CI has a new one each time.
    private static let limit = 8

    var stateFolder = "\(Installation.stateFolder)/folders"

    private var file: DurableFile { DurableFile(path: "\(stateFolder)/known.json") }
    var record: SyncRecord { SyncRecord(path: "\(stateFolder)/synced") }

    /// The one that was used last is the last.
    func all() throws -> [KnownFolder] { try file.read().map { try JSON.decode(from: $0) } ?? [] }

    /// Those of the same computer that are still where they were.
    func present(beside folder: UserFolder) throws -> [KnownFolder] {
        try all().filter { known in
            guard known.computer == folder.computer else { return false }
            guard !known.isSame(as: folder) else { return true }
            return folder.isCopy ? known.path != folder.path : UserFolder.stamp(of: known.path) == known.stamp
        }.map { $0.isSame(as: folder) ? $0.moved(to: folder.path) : $0 }
    }

    /// The folder of this device that a command means for a project.
    ///
    /// - Parameter named: that of the user's Compose file. Without one, it is around the working directory, or else the
    ///   one that was used last.
    func folder(of project: String, named: String? = nil) throws -> (UserFolder, KnownFolder)? {
        let own = try all().filter { $0.project == project && $0.computer == UserFolder.thisComputer }
        guard !own.isEmpty else { return nil }
        let around = Array(sequence(first: Files.workingDirectory) { $0 == "/" ? nil : $0.folder })
        for path in named.map({ [$0] }) ?? around + own.reversed().map(\.path) {
            let folder = UserFolder(here: path)
            guard own.contains(where: { $0.isSame(as: folder) }) else { continue }
            return try self.folder(folder, of: project).map { (folder, $0) }
        }
        return nil
    }

    func folder(_ folder: UserFolder, of project: String) throws -> KnownFolder? {
        guard let found = try all().last(where: { $0.isSame(as: folder) && $0.project == project }) else { return nil }
        if found.path != folder.path { try remember(found.moved(to: folder.path), as: folder) }
        return found.moved(to: folder.path)
    }

    /// What a path of a folder had at its last sync. It changes nothing, so a dry run can ask.
    func files(at real: String, of folder: UserFolder) throws -> [TreePath: SyncedFile] {
        guard let known = try all().last(where: { $0.isSame(as: folder) }) else {
            return try isShared(real, beside: folder) ? try record.files(below: folder.key(of: real)) : [:]
        }
        let earlier = real.isWithin(folder.path) ? known.path + real.dropFirst(folder.path.count) : real
        return try record.files(below: folder.key(of: earlier))
    }

    /// Whether another project keeps it in step. Otherwise what is known of the path is of an earlier folder there.
    private func isShared(_ real: String, beside folder: UserFolder) throws -> Bool {
        try present(beside: folder).flatMap(\.mounts).contains { mount in
            mount.data != nil && (real.isWithin(mount.path) || mount.path.isWithin(real))
        }
    }

    /// Notes the new ways of mounts of any projects.
    func note(_ mounts: [PathMount]) throws {
        guard !mounts.isEmpty else { return }
        let lock = try Files.lock("\(stateFolder)/known.lock")
        defer { withExtendedLifetime(lock) {} }
        var all = try all()
        for index in all.indices {
            all[index].mounts = all[index].mounts.map { old in
                mounts.first { ($0.app, $0.target, $0.path) == (old.app, old.target, old.path) } ?? old
            }
        }
        try file.write(try JSON.encode(all))
    }

    /// Call it before the folder's first sync.
    func remember(_ new: KnownFolder, as folder: UserFolder) throws {
        try Files.makeFolder(stateFolder, mode: 0o700)
        let lock = try Files.lock("\(stateFolder)/known.lock")
        defer { withExtendedLifetime(lock) {} }
        var (new, all) = (new, try all())
        let before = all
        if let same = all.last(where: { $0.isSame(as: folder) }) {
            if same.path != folder.path { try record.move(folder.key(of: same.path), to: folder.key(of: folder.path)) }
        } else {
            for path in Set([folder.path] + new.mounts.map(\.path)) where try !isShared(path, beside: folder) {
                try record.replace(below: folder.key(of: path), by: [:])
            }
        }
        for (index, known) in all.enumerated() where known.isSame(as: folder) {
            new.formerProjects += known.path == folder.path ? known.formerProjects : [known.project]
            all[index] = known.moved(to: folder.path)
        }
        new.formerProjects = Set(new.formerProjects).subtracting([new.project]).sorted()
        all.removeAll {
            $0.computer == new.computer && $0.path == new.path
                && ($0.project == new.project || $0.stamp != new.stamp && folder.isCopy)
        }
        all.append(new)
        for old in all.filter({ $0.project == new.project }).dropLast(Self.limit) {
            all.removeAll { $0 == old }
            guard !all.contains(where: { $0.computer == old.computer && $0.path == old.path }) else { continue }
            try record.replace(
                below: UserFolder(computer: old.computer, stamp: "", path: "").key(of: old.path), by: [:])
        }
        for old in before where !all.contains(where: { ($0.computer, $0.stamp) == (old.computer, old.stamp) }) {
            try record.replace(below: ReaderCopies.key(computer: old.computer, stamp: old.stamp), by: [:])
        }
        if all != before { try file.write(try JSON.encode(all)) }
    }
}

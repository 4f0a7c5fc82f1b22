import Contracts
import Glibc
import MigratorCore
import MigratorStorage
import Runtime
import Synchronization
import Transport

/// Brings the single mounted files of an app to its synchronous standby, which has only volumes.
///
/// A file from beside the Compose file lies in the container's layer. So does the journal that a database makes beside
/// any single file. Each gets a hard link in a volume of the app, whenever that is about to be read. Only a failover
/// takes files out of this volume. The functions block.
struct SingleFileLinks: Sendable {
    struct File: Sendable {
        /// In the container, without symbolic links.
        var path: String
        /// In the volume.
        var name: String
    }

    struct Mount: Sendable {
        /// As the Compose file has it.
        var target: String
        /// The same without symbolic links.
        var path: String
        /// Of the shipped content. Nil for a file of the device, which is replicated as other bind mounts are.
        var fingerprint: String?

        fileprivate var prefix: String { DataFolders.shortName(target) + "@" }
        fileprivate var shipped: File? { fingerprint.map { File(path: path, name: prefix + $0) } }
        fileprivate var journals: [File] {
            journalSuffixes.map { File(path: path + $0, name: DataFolders.shortName(target) + $0) }
        }
    }

    /// Those of SQLite and DuckDB.
    private static let journalSuffixes = ["-wal", "-journal", ".wal"]
    /// Rounds go on while a move reads the same volume.
    private static let refreshing = Mutex(())

    private let mounts: [Mount]
    private let layer: String
    /// Nil in a container that an earlier release has made.
    private let volume: String?
    private let canLink: Bool
    private let files: [File]

    init(_ mounts: [Mount], layer: String, volume: String?) {
        self.mounts = mounts
        self.layer = layer
        self.volume = volume
        files = mounts.compactMap(\.shipped) + mounts.flatMap(\.journals)
        canLink = volume.map { Self.isOnSameMount(layer, $0) } ?? false
    }

    /// `rename` compares the mounts before it refuses the name `.`. Subvolumes of Btrfs differ only in their device.
    private static func isOnSameMount(_ one: String, _ other: String) -> Bool {
        var first = stat()
        var second = stat()
        guard stat(one, &first) == 0, stat(other, &second) == 0, first.st_dev == second.st_dev else { return false }
        return rename("\(one)/.", "\(other)/.") != 0 && errno != EXDEV
    }

    // MARK: On the app's device

    /// Why the standby can't have what the app has written, for people; nil if it can.
    func obstacle() throws -> String? {
        guard !canLink else { return nil }
        let tree = try FileTree(layer)
        guard let changed = try files.first(where: { try tree.regularFile($0.path)?.isShipped == false }) else {
            return nil
        }
        let cause =
            volume == nil
            ? "an earlier release has made its container: change its service, such as a variable, and run `poise up`"
            : "Docker keeps containers and volumes on different file systems: mount a folder in place of the file"
        return "it writes to \(changed.path), which is not replicated, because \(cause)"
    }

    /// Whether the app has made, replaced or removed a file since ``refresh()``.
    func isOutdated() throws -> Bool {
        guard canLink, let volume else { return false }
        return try !outdatedFiles(in: FileTree(volume), FileTree(layer)).isEmpty
    }

    private func outdatedFiles(in links: FileTree, _ originals: FileTree) throws -> [File] {
        try files.filter { try originals.regularFile($0.path)?.st_ino != links.regularFile($0.name)?.st_ino }
    }

    func refresh() throws {
        guard canLink, let volume else { return }
        try Self.refreshing.withLock { _ in
            let links = try FileTree(volume)
            let originals = try FileTree(layer)
            for file in try outdatedFiles(in: links, originals) {
                try links.place(file.name).remove()
                guard try originals.regularFile(file.path) != nil else { continue }
                // Before a pause, the app may remove the file at any moment.
                do { try originals.place(file.path).link(to: links.place(file.name)) } catch let error as FileError
                    where error.isOfChangedTree
                {}
            }
            for name in Set(Folder.names(volume)).subtracting(files.map(\.name)) { try links.place(name).remove() }
        }
    }

    /// Replaces the links by copies. After a move, layer and volume become replicas, and each is changed in place.
    func separate() throws {
        guard let volume else { return }
        let links = try FileTree(volume)
        for file in files where try links.regularFile(file.name)?.st_nlink ?? 0 > 1 {
            try links.place(file.name).copy(to: links.place(file.name))
        }
    }

    // MARK: In a failover

    /// What the volume has for the container.
    func replicatedFiles() throws -> [File] {
        guard let volume else { return [] }
        let links = try FileTree(volume)
        let names = Folder.names(volume)
        let found = try mounts.flatMap { mount -> [File] in
            guard let shipped = mount.shipped else { return mount.journals }
            guard let name = names.first(where: { $0.hasPrefix(mount.prefix) }) else { return [] }
            // The device has failed during an update, and this is only the configuration of the other version.
            if name != shipped.name, try links.regularFile(name)?.isShipped == true { return [] }
            return [File(path: mount.path, name: name)] + mount.journals
        }
        return try found.filter { try links.regularFile($0.name) != nil }
    }

    /// The layer must have the folders around the files, and must not be mounted.
    func restore(_ files: [File]) throws {
        guard let volume else { return }
        for file in files {
            let replicated = try FileTree(volume).place(file.name)
            let place = try FileTree(layer).place(file.path)
            try place.remove()
            if canLink { try replicated.link(to: place) } else { try replicated.copy(to: place) }
        }
    }
}

// MARK: - Finding the files

extension SingleFileLinks {
    /// The path of the volume if a new container of the app needs it. A job has no standby.
    static func volumePaths(for app: AppSpecification, _ folders: DataFolders) -> [String] {
        guard app.isSynchronous, app.schedule == nil else { return [] }
        let shipped = app.files.filter { $0.isChangeable && !$0.isFolder }.map(\.path)
        let bound = app.volumes.filter { $0.kind == .bind && !$0.readOnly && folders.isSingleFile($0.source) }
        let targets = inLayer(shipped + bound.map(\.target), besides: app.volumes.map(\.target.normalizedPath))
        return targets.isEmpty ? [] : [ImageVolume.singleFilesPath]
    }

    /// Nil if the container has no such file.
    init?(of container: DockerContainer, _ docker: DockerClient, _ folders: DataFolders) async throws {
        let shipped = ContainerNames.writtenFiles(in: container.Config.Labels ?? [:])
        let bound = container.Mounts.filter { $0.Type == "bind" && $0.RW != false && folders.isSingleFile($0.Source) }
        let targets = Self.inLayer(
            shipped.keys.sorted() + bound.map(\.Destination), besides: container.Mounts.map(\.Destination))
        guard !targets.isEmpty else { return nil }
        // A hard link needs both names on one mount, so they are reached as the device has them.
        let layer = folders.host + (try folders.resolve(try await docker.writableLayer(of: container)))
        let volume = container.Mounts.first { $0.Destination == ImageVolume.singleFilesPath }
        var mounts: [Mount] = []
        for target in targets {
            let isPlain = try FileTree(layer).regularFile(target) != nil
            let path = isPlain ? target : try await docker.resolve(target, in: container.Id)
            mounts.append(Mount(target: target, path: path, fingerprint: shipped[target]))
        }
        self.init(mounts, layer: layer, volume: try volume.map { folders.host + (try folders.resolve($0.Source)) })
    }

    private static func inLayer(_ paths: [String], besides mounts: [String]) -> [String] {
        paths.filter { path in !mounts.contains { DataName.isBelow(path, $0) } }
    }
}

extension DataFolders {
    fileprivate func isSingleFile(_ path: String) -> Bool {
        isCarried(path) && (try? resolve(path)).flatMap { Self.kind(at: host + $0) } == S_IFREG
    }
}

extension DockerClient {
    /// Follows the symbolic links in a path of a container. Docker does that only for the last name.
    fileprivate func resolve(_ path: String, in container: String) async throws -> String {
        struct Status: Decodable { var linkTarget: String }
        var real = ""
        for name in path.split(separator: "/") {
            real = "\(real)/\(name)".normalizedPath
            let route = "/containers/\(container)/archive?path=\(ClientRequest.escaped(real))"
            let header = try await call("HEAD", route, accepting: [404]).headers["x-docker-container-path-stat"]
            let status: Status? = try header.flatMap(Base64Bytes.decode).map { try JSON.decode(from: $0) }
            if let target = status?.linkTarget, !target.isEmpty { real = target }
        }
        return real
    }
}

// MARK: - Files

extension stat {
    /// A file is shipped with the time 0, which any write replaces.
    fileprivate var isShipped: Bool { st_mtim.tv_sec == 0 }
}

extension FileTree {
    fileprivate func place(_ path: String) throws -> Place {
        guard let below = TreePath(below: path) else { throw FileError("find", path, code: EINVAL) }
        return try place(below)
    }

    /// Nil if nothing is there, or something else.
    fileprivate func regularFile(_ path: String) throws -> stat? {
        do {
            return try place(path).status().flatMap { $0.kind == S_IFREG ? $0 : nil }
        } catch let error as FileError where error.isOfChangedTree {
            return nil
        }
    }
}

extension FileTree.Place {
    fileprivate func link(to other: Self) throws {
        try check("link", linkat(folder.descriptor, name, other.folder.descriptor, other.name, 0))
    }

    /// With its owner, mode and times. The copy replaces what is there when it is on the disk.
    fileprivate func copy(to other: Self) throws {
        let status = try open(O_RDONLY).status()
        let draft = Self(folder: other.folder, name: Array(".poise-draft".utf8).terminated, path: other.path)
        try draft.remove()
        let file = try draft.open(O_WRONLY | O_CREAT | O_EXCL)
        try forEachChunk { try file.write($0, at: $1) }
        try file.check("set the owner of", fchown(file.descriptor, status.st_uid, status.st_gid))
        try file.check("set the mode of", fchmod(file.descriptor, status.st_mode & ~S_IFMT))
        try file.check("set the time of", futimens(file.descriptor, [status.st_atim, status.st_mtim]))
        try file.writeToDisk()
        try check("copy", renameat(draft.folder.descriptor, draft.name, other.folder.descriptor, other.name))
    }
}

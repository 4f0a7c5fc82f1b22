import Contracts
import Glibc
import Identity
import MigratorCore
import MigratorStorage
import Runtime
import Synchronization

/// The files that come with an app whose container is read-only. Docker copies nothing into such a container, so they
/// lie in a folder of the device, and are mounted. Containers with the same files share that folder.
struct MountedFiles: Sendable {
    /// In Docker's data folder.
    static let folderName = "poise-app-files"
    /// Milliseconds for which a folder stays without a container. That may be about to be created.
    private static let grace: Int64 = 300_000
    /// By name: when a folder was last asked for.
    private static let asked = Mutex<[String: Int64]>([:])

    let containers: ContainerOperations

    private var root: String { "\(containers.data.dockerRoot)/\(Self.folderName)" }

    /// Writes the files, unless they are here.
    ///
    /// - Parameter app: decrypted.
    func mounts(of app: AppSpecification) async throws -> [ContainerCreateRequest.Mount] {
        let entries = app.mountedFiles
        guard !entries.isEmpty else { return [] }
        let name = Hex.encode(Digest(of: entries.flatMap(\.encoded), domain: "poise/mounted-files/1").bytes.prefix(16))
        let folder = "\(root)/\(name)"
        Self.asked.withLock { $0[name] = MonotonicClock.nowMilliseconds() }
        if DataFolders.kind(at: folder) == nil { try await write(entries, of: app, to: folder) }
        let outermost = entries.filter { entry in !entries.contains { DataName.isBelow(entry.path, $0.path) } }
        return outermost.map { .init(Type: "bind", Source: folder + $0.path, Target: $0.path, ReadOnly: true) }
    }

    /// The folder gets its name when it is whole and on the disk.
    private func write(_ entries: [AppFile], of app: AppSpecification, to folder: String) async throws {
        var files = entries.filter { $0.archive == nil }
        try await containers.readArchives(entries.compactMap(\.archive), of: app) { _, archive in
            files += FileArchive.files(of: archive) ?? []
        }
        let users = try await containers.docker.info().userNamespace
        let draft = try await containers.data.scratchFolder(for: .volume(""))
        try await runBlocking { [files] in
            defer { try? FileTree.remove(draft) }
            for file in files where TreePath(below: file.path) != nil { try Self.write(file, in: draft, as: users) }
            try PacedWriter.flush(tree: draft)
            // Only root passes Docker's data folder, also the root of a user namespace.
            try Folder.make(root, mode: 0o711)
            chmod(draft, 0o711)
            guard rename(draft, folder) == 0 || errno == ENOTEMPTY else { throw FileError("make", folder) }
            try Folder.writeToDisk(root)
        }
    }

    private static func write(_ file: AppFile, in folder: String, as users: UserNamespace?) throws {
        let path = folder + file.path
        try Folder.make(file.isFolder ? path : DataFolders.parent(path), mode: 0o755)
        let flags = file.isFolder ? O_RDONLY : O_WRONLY | O_CREAT | O_TRUNC
        let opened = try OpenFile(open(path, flags | O_CLOEXEC, 0o600), file.path)
        try opened.write(file.content.bytes, at: 0)
        let (owner, group) = users?.onDevice(owner: file.owner, group: file.group) ?? (file.owner, file.group)
        try opened.check("set the owner of", fchown(opened.descriptor, owner, group))
        try opened.check("set the mode of", fchmod(opened.descriptor, mode_t(file.mode)))
    }

    /// Removes the folders that no container has.
    func prune() async throws {
        let names = Folder.names(root)
        guard !names.isEmpty else { return }
        let used = try await containers.docker.containers(labels: []).flatMap { $0.Mounts ?? [] }.map(\.Source)
        for name in names where !used.contains(where: { DataName.isBelow($0, "\(root)/\(name)") }) {
            // By a rename, so that no container gets a half of it.
            let scratch = try await containers.data.scratchFolder(for: .volume(""))
            Self.asked.withLock { asked in
                guard MonotonicClock.nowMilliseconds() - (asked[name] ?? -Self.grace) >= Self.grace else { return }
                asked[name] = nil
                rename("\(root)/\(name)", scratch)
            }
            try await runBlocking { try FileTree.remove(scratch) }
        }
    }
}

extension AppSpecification {
    /// See ``MountedFiles``. The others are copied into its container or its volumes.
    var mountedFiles: [AppFile] { options.readOnly ? files.filter { !$0.isChangeable } : [] }
}

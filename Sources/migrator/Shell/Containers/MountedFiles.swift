import Contracts
import Glibc
import Identity
import MigratorCore
import MigratorStorage
import Runtime
import Synchronization

/// The files and folders of an app's version that its container mounts. They lie in a folder of the device, which all
/// containers with the same files share.
///
/// An app's container reaches that folder through a link of its own, which Docker follows at each start. So a restart
/// can bring other files into the same container.
struct MountedFiles: Sendable {
    /// In Docker's data folder.
    static let folderName = "poise-app-files"
    /// Milliseconds for which a folder or link stays without a container. That may be about to be created.
    private static let grace: Int64 = 300_000
    /// By name: when a folder or link was last asked for.
    private static let asked = Mutex<[String: Int64]>([:])

    let containers: ContainerOperations

    private var root: String { "\(containers.data.dockerRoot)/\(Self.folderName)" }

    /// Writes the files, unless they are here.
    ///
    /// - Parameters:
    ///   - app: decrypted.
    ///   - id: nil for a container that is started only once.
    func mounts(of app: AppSpecification, for id: AppIncarnation? = nil) async throws -> [ContainerCreateRequest.Mount]
    {
        let files = app.mountedFiles
        guard !files.isEmpty else { return [] }
        let folder = Hex.encode(Digest(of: files.flatMap(\.encoded), domain: "poise/mounted-files/1").bytes.prefix(16))
        let name = id.map { "\($0.app)-\($0.incarnation)" } ?? folder
        Self.asked.withLock { for own in [folder, name] { $0[own] = MonotonicClock.nowMilliseconds() } }
        if DataFolders.kind(at: "\(root)/\(folder)") == nil { try await write(files, of: app, to: folder) }
        if name != folder, target(of: name) != folder { try await runBlocking { try link(name, to: folder) } }
        return files.map {
            .init(Type: "bind", Source: "\(root)/\(name)/\(Self.leaf(of: $0))", Target: $0.path, ReadOnly: true)
        }
    }

    private static func leaf(of file: AppFile) -> String {
        Digest(of: Array(file.path.utf8), domain: "poise/mounted-file/1").short
    }

    private func target(of link: String) -> String? {
        (try? FileTree(root).place(TreePath.root.appending(Array(link.utf8))).linkTarget()).map {
            String(decoding: $0, as: UTF8.self)
        }
    }

    private func link(_ name: String, to folder: String) throws {
        let draft = "\(root)/\(name)+"
        unlink(draft)
        guard symlink(folder, draft) == 0, rename(draft, "\(root)/\(name)") == 0 else { throw FileError("make", draft) }
        try Folder.writeToDisk(root)
    }

    /// The folder gets its name when it is whole and on the disk.
    private func write(_ files: [AppFile], of app: AppSpecification, to folder: String) async throws {
        let users = try await containers.docker.info().userNamespace
        let draft = try await containers.data.scratchFolder(for: .volume(""))
        defer { try? FileTree.remove(draft) }
        func unpack(_ file: AppFile, _ bytes: [UInt8]) async throws {
            try await runBlocking {
                let path = "\(draft)/\(Self.leaf(of: file))"
                try FilePack(encoded: bytes).write(to: try SyncedTree(path)) { users?.onDevice($0) ?? $0 }
            }
        }
        for file in files where file.archive == nil { try await unpack(file, file.content.bytes) }
        try await containers.readArchives(files.compactMap(\.archive), of: app) { digest, archive in
            for file in files where file.archive == digest { try await unpack(file, archive) }
        }
        try await runBlocking {
            try PacedWriter.flush(tree: draft)
            // Only root passes Docker's data folder, also the root of a user namespace.
            try Folder.make(root, mode: 0o711)
            chmod(draft, 0o711)
            guard rename(draft, "\(root)/\(folder)") == 0 || errno == ENOTEMPTY else { throw FileError("make", folder) }
            try Folder.writeToDisk(root)
        }
    }

    /// Removes the folders and links that no container has.
    func prune() async throws {
        let names = Folder.names(root)
        guard !names.isEmpty else { return }
        let sources = try await containers.docker.containers(labels: []).flatMap { $0.Mounts ?? [] }.map(\.Source)
        let mounted = names.filter { name in sources.contains { DataName.isBelow($0, "\(root)/\(name)") } }
        let used = mounted + mounted.compactMap(target)
        for name in names where !used.contains(name) {
            // By a rename, so that no container gets a half of it.
            let scratch = try await containers.data.scratchFolder(for: .volume(""))
            Self.asked.withLock { asked in
                guard MonotonicClock.nowMilliseconds() - (asked[name] ?? -Self.grace) >= Self.grace else { return }
                asked[name] = nil
                rename("\(root)/\(name)", "\(scratch)/unused")
            }
            try await runBlocking { try FileTree.remove(scratch) }
        }
    }
}

extension AppSpecification {
    /// See ``MountedFiles``. The others are copied into its container or its volumes.
    var mountedFiles: [AppFile] { files.filter { $0.isPacked == true && !$0.isChangeable } }
}

import Contracts
import Identity
import MigratorCore
import MigratorStorage
import Runtime

/// An app's ``ShippedFolder``s. Only a start or restart without a move or a standby ships files into their volumes.
extension ContainerOperations {
    /// Creates and marks the volumes that no app has used. Once a container exists, they can't be told from others.
    func markNewVolumes(of placed: PlacedApp) async throws {
        let app = placed.specification
        let shipped = app.shippedFolders.map(\.volume)
        let labels = [
            ContainerNames.appLabel: app.name, ContainerNames.siteLabel: site,
            ContainerNames.incarnationLabel: "\(placed.incarnation)",
        ]
        // Of a folder that doesn't exist yet, the specification has only a volume with a dot in its name.
        for name in app.data where name.kind == .volume && (shipped.contains(name) || name.name.contains(".")) {
            var found = try await data.volume(name)
            if let found, !found.isPlain || data.piece(name, at: found.Mountpoint) != nil { continue }
            if found == nil {
                let request = DockerVolumeRequest(Name: name.name, Labels: labels)
                found = try await docker.call("POST", "/volumes/create", body: request).decode(DockerVolume.self)
            }
            guard let root = found?.Mountpoint else { continue }
            try await runBlocking { try ShippedVolume(root: root).markIfEmpty(shipped.contains(name) ? .new : .empty) }
        }
    }

    /// - Parameter id: the app's container, which doesn't run.
    func shipFolders(of placed: PlacedApp, for id: String) async throws {
        let app = placed.specification
        guard let fingerprint = app.foldersFingerprint else { return }
        let earlier = try await lastContainer(of: app.name, besides: id)?.Labels[ContainerNames.foldersLabel]
        // A version from before format 6 has no pack, which the record would know.
        let hasOtherFiles = placed.replaces != nil && earlier != nil && earlier != fingerprint
        let userNamespace = try await docker.info().userNamespace
        for folder in app.shippedFolders {
            guard let found = try await data.volume(folder.volume), found.isPlain else { continue }
            let volume = ShippedVolume(root: found.Mountpoint, userNamespace: userNamespace)
            let record = try await runBlocking { try volume.record() }
            let digest = folder.entries.first { $0.isPacked == true }.map { Hex.encode($0.packDigest.prefix(8)) }
            let isEdited = digest.map { record?.packs?[app.name] != $0 } ?? hasOtherFiles
            guard isEdited || record?.isEmpty != false else { continue }
            let pack = try await pack(of: folder, app)
            let conflicts = try await runBlocking { [restoredFiles] in
                do {
                    return try volume.ship(pack, isEdited: isEdited, note: digest.map { [app.name: $0] } ?? [:]) {
                        try restoredFiles.setAside($0, of: "\(folder.target)\($1)", in: app.name)
                    }
                } catch {
                    throw Problem(409, "refused", "its files can't be shipped into \(folder.target): \(error)")
                }
            }
            guard let path = conflicts.first else { continue }
            try data.notify(
                about: app.name,
                "\(app.name) has got your \(folder.target)\(path), though it had changed that. Its own is kept in "
                    + "\(data.dockerRoot)/poise-replaced-files/\(app.name)")
        }
    }

    private func pack(of folder: ShippedFolder, _ app: AppSpecification) async throws -> FilePack {
        var archives: [Digest: [UInt8]] = [:]
        try await readArchives(folder.entries.compactMap(\.archive), of: app) { archives[$0] = $1 }
        return try folder.pack(from: archives)
    }
}

extension ShippedFolder {
    /// Its files, without those that another mount hides.
    func pack(from archives: [Digest: [UInt8]]) throws -> FilePack {
        let damage = Problem(409, "refused", "the files of \(target) are damaged: submit the app again")
        let unpacked = try entries.flatMap { file -> [FilePack.Entry] in
            guard let bytes = file.archive.map({ archives[$0] }) ?? file.content.bytes else { throw damage }
            if file.isPacked == true { return try FilePack(encoded: bytes).entries }
            guard let files = file.archive == nil ? [file] : FileArchive.files(of: bytes) else { throw damage }
            return files.compactMap(entry)
        }
        return FilePack(unpacked.filter { $0.path == .root || contains("\(target)\($0.path)") })
    }

    /// For a version from before format 6, which has each file alone.
    private func entry(of file: AppFile) -> FilePack.Entry? {
        let state = FileState(
            file.isFolder ? .folder : .file, mode: UInt32(file.mode), owner: file.owner, group: file.group,
            time: ShippedTime.now.nanoseconds)
        let inner = String(decoding: file.path.utf8.dropFirst(target.utf8.count), as: UTF8.self)
        return TreePath(below: inner).map { FilePack.Entry($0, state, file.content.bytes) }
    }
}

extension AppSpecification {
    /// Differs if a file in its ``shippedFolders`` does; nil if it has none.
    var foldersFingerprint: String? {
        let lines = shippedFolders.flatMap(\.entries).map { "\($0.fingerprint) \($0.path)\n" }
        return lines.isEmpty ? nil : AppFile(path: "", content: Array(lines.joined().utf8)).fingerprint
    }
}

import Contracts
import Identity
import MigratorCore
import MigratorStorage
import Runtime

/// An app's ``ShippedFolder``s. Only a start without a move or a standby ships files into their volumes.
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

    /// - Parameter id: the app's new container, which has not run yet.
    func shipFolders(of placed: PlacedApp, for id: String) async throws {
        let app = placed.specification
        guard let fingerprint = app.foldersFingerprint else { return }
        let earlier = try await lastContainer(of: app.name, besides: id)?.Labels[ContainerNames.foldersLabel]
        let isEdited = placed.replaces != nil && earlier != nil && earlier != fingerprint
        let userNamespace = try await docker.info().userNamespace
        for folder in app.shippedFolders {
            guard let found = try await data.volume(folder.volume), found.isPlain else { continue }
            let volume = ShippedVolume(root: found.Mountpoint, userNamespace: userNamespace)
            guard try await runBlocking({ try isEdited || volume.needsFiles() }) else { continue }
            let files = try await files(of: folder, app)
            let conflicts = try await runBlocking { [restoredFiles] in
                do {
                    return try volume.ship(files, isEdited: isEdited) { place, path in
                        try restoredFiles.setAside(place, of: folder.target + path, in: app.name)
                    }
                } catch {
                    throw Problem(409, "refused", "its files can't be shipped into \(folder.target): \(error)")
                }
            }
            guard let path = conflicts.first else { continue }
            try data.notify(
                about: app.name,
                "\(app.name) has got your \(folder.target + path), though it had changed that. Its own is kept in "
                    + "\(data.dockerRoot)/poise-replaced-files/\(app.name)")
        }
    }

    private func files(of folder: ShippedFolder, _ app: AppSpecification) async throws -> [String: AppFile] {
        var archives: [Digest: [UInt8]] = [:]
        try await readArchives(folder.entries.compactMap(\.archive), of: app) { archives[$0] = $1 }
        return try folder.files(from: archives)
    }
}

extension AppSpecification {
    /// Differs if a file in its ``shippedFolders`` does; nil if it has none.
    var foldersFingerprint: String? {
        let lines = shippedFolders.flatMap(\.entries).map { "\($0.fingerprint) \($0.path)\n" }
        return lines.isEmpty ? nil : AppFile(path: "", content: Array(lines.joined().utf8)).fingerprint
    }
}

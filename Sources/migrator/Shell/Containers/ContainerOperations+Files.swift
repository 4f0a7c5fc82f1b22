import Contracts
import Glibc
import Identity
import MigratorCore
import MigratorStorage
import Runtime
import Transport

/// The files that come with an app's specification.
extension ContainerOperations {
    /// Writes the files into a new container and its volumes. It can be repeated until the container is started.
    ///
    /// The app's own changes stay, unless the specification has changed the file since the app's last container.
    /// Folders that the app may write to are left to ``shipFolders(of:for:)``.
    func writeFiles(of placed: PlacedApp, into id: String, _ incarnation: UInt64) async throws {
        let app = placed.specification
        let restored = placed.dataForUpdate?.restores.map { AppIncarnation(app: app.name, incarnation: $0) }
        if placed.dataForUpdate != nil { try await keepEarlierFiles(of: placed, besides: id) }
        let files = try await filesOutsideFolders(of: app, in: id)
        guard !files.isEmpty else { return }
        let hasChangeable = files.contains(where: \.isChangeable)
        let used = hasChangeable ? try await usedVolumes(of: id, createdBy: placed.running ? nil : incarnation) : [:]
        let last = hasChangeable ? try await lastContainer(of: app.name, besides: id) : nil
        let written = last?.writtenFiles ?? [:]
        var archive = FileArchive()
        var large: [Digest] = []
        for file in files {
            let isNew = written[file.path] != file.fingerprint
            if file.isChangeable, let place = Self.place(of: file.path, in: used) {
                var status = stat()
                if lstat(place, &status) == 0 {
                    // It was written with the time 0.
                    let isTouched = status.st_mtim.tv_sec != 0
                    if file.isFolder || !isNew || isTouched && written[file.path] == nil { continue }
                    if isTouched, let content = try await docker.file(file.path, of: id) {
                        try restoredFiles.setAside(content, of: file.path, in: app.name)
                    }
                }
            } else if incarnation == placed.incarnation,
                let saved = try restoredFiles.content(of: file.path, in: app.name)
                    ?? restored.flatMap({ try restoredFiles.earlierContent(of: file.path, in: $0) })
            {
                archive.add(
                    AppFile(path: file.path, content: saved, mode: file.mode, owner: file.owner, group: file.group))
                continue
            } else if file.isChangeable, !file.isFolder, !isNew, restored == nil, let last {
                try await copy(file.path, from: last.Id, to: id)
                continue
            }
            if let digest = file.archive { large.append(digest) } else { archive.add(file) }
        }
        if !archive.isEmpty { try await unpack(archive.bytes, at: "/", in: id) }
        guard let image = app.filesImage, !large.isEmpty else { return }
        // An app that moves in, or goes on from a copy of all its files, brings these itself.
        let isCopied = app.protection?.content == .app && placed.copyNodes.contains(placed.node)
        if incarnation != placed.incarnation || isCopied, try await docker.image(image) == nil { return }
        try await readArchives(large, of: app) { try await unpack($1, at: "/", in: id) }
    }

    private func filesOutsideFolders(of app: AppSpecification, in id: String) async throws -> [AppFile] {
        guard app.files.contains(where: { $0.isFolder && $0.isChangeable }) else { return app.files }
        var mounted = app
        // A restore test has bind mounts in place of the volumes.
        for mount in try await docker.container(id)?.Mounts ?? [] where mount.Type == "bind" {
            mounted.volumes.append(VolumeMount(kind: .volume, source: mount.Source, target: mount.Destination))
        }
        let shipped = Set((app.shippedFolders + mounted.shippedFolders).flatMap(\.entries))
        return app.files.filter { !shipped.contains($0) }
    }

    /// Reads archives from the image with the app's files, one after the other.
    func readArchives(
        _ archives: [Digest], of app: AppSpecification, _ receive: (Digest, [UInt8]) async throws -> Void
    ) async throws {
        guard let name = app.filesImage, !archives.isEmpty else { return }
        let image = try await images.provide(AppSpecification(name: app.name, image: name), peers: images.peers)
        struct Source: Encodable, Sendable {
            var Image: String
            var Cmd = ["-"]
        }
        let source = try await docker.create(Source(Image: image))
        do {
            for digest in archives {
                let path = try await docker.api.path("/containers/\(source)/archive?path=/\(digest)")
                let request = ClientRequest(
                    "GET", .unix(docker.socket), path, timeout: .seconds(300), responseLimit: Self.archiveLimit)
                let content = FileArchive.firstFile(of: try await docker.client.send(request).successful().body)
                guard let content, AppSpecification.digest(ofArchive: content) == digest else {
                    throw Problem(409, "refused", "the files that come with the app are damaged: submit it again")
                }
                try await receive(digest, content)
            }
            try await docker.remove(source)
        } catch {
            // Also after a cancellation.
            try? await Task { try await docker.remove(source) }.value
            throw error
        }
    }

    /// Bytes of an archive, and of the one around it.
    fileprivate static let archiveLimit = 96 << 20

    private func unpack(_ archive: [UInt8], at folder: String, in container: String) async throws {
        let path = try await docker.api.path("/containers/\(container)/archive?path=\(ClientRequest.escaped(folder))")
        let request = ClientRequest(
            "PUT", .unix(docker.socket), path, headers: [(name: "Content-Type", value: "application/x-tar")],
            body: archive, timeout: .seconds(300))
        try Task.checkCancellation()
        // Docker would unpack the part that it has got, perhaps after the next try, and so cut a file short.
        _ = try await Task { try await docker.client.send(request).successful() }.value
    }

    /// Gives a new container the single files and journals that its standby has brought. It can be repeated.
    func restoreSingleFiles(in container: DockerContainer) async throws {
        guard let links = try await SingleFileLinks(of: container, docker, data.folders) else { return }
        let files = try links.replicatedFiles()
        // Docker makes the folders around them in the layer, with the owners and modes that the image has.
        var placeholders = FileArchive()
        for file in files { placeholders.add(AppFile(path: file.path)) }
        guard !placeholders.isEmpty else { return }
        try await unpack(placeholders.bytes, at: "/", in: container.Id)
        try await docker.waitUntilUnmounted(container.Id)
        try await runBlocking { try links.restore(files) }
        try await docker.writeToDisk(container, in: data.dockerRoot)
    }

    /// Keeps the single files that an app has changed, because its container is about to be removed.
    func setAsideFiles(of container: String, _ app: String) async throws {
        guard let found = try await summary(of: container, app) else { return }
        let changed = try await changedFiles(of: found)
        for (path, content) in changed { try restoredFiles.setAside(content, of: path, in: app) }
        try restoredFiles.keepEarlier(changed, of: AppIncarnation(app: app, incarnation: found.incarnation))
    }

    func changedFiles(of container: String, _ app: String) async throws -> [String: [UInt8]] {
        guard let found = try await summary(of: container, app) else { return [:] }
        return try await changedFiles(of: found)
    }

    /// Of an app that doesn't run. None if other files wait for its next start, because those replace these.
    func changedFiles(ofResting app: String) async throws -> [String: Base64Bytes] {
        guard !restoredFiles.areWaiting(for: app), let last = try await lastContainer(of: app, besides: "") else {
            return [:]
        }
        return try await changedFiles(of: last).mapValues(Base64Bytes.init)
    }

    private func summary(of container: String, _ app: String) async throws -> DockerContainerSummary? {
        try await docker.containers(labels: ["\(ContainerNames.appLabel)=\(app)"]).first { $0.Id == container }
    }

    func lastContainerHasChangedFiles(of app: String, besides id: String) async throws -> Bool {
        guard let last = try await lastContainer(of: app, besides: id) else { return false }
        return try await !changedFiles(of: last).isEmpty
    }

    /// Before an update: keeps the changed single files for a rollback, and sets those aside that the new container doesn't get.
    private func keepEarlierFiles(of placed: PlacedApp, besides id: String) async throws {
        let (app, restored) = (placed.specification, placed.dataForUpdate?.restores)
        guard let last = try await lastContainer(of: app.name, besides: id) else { return }
        let changed = try await changedFiles(of: last)
        try restoredFiles.keepEarlier(changed, of: AppIncarnation(app: app.name, incarnation: last.incarnation))
        let reachable = [last.incarnation, restored ?? 0] + (placed.dataForUpdate?.reachable ?? [])
        try restoredFiles.dropEarlier(of: app.name, besides: reachable)
        for (path, content) in changed {
            let next = app.files.first { $0.path == path && $0.isChangeable }
            guard restored != nil || next?.fingerprint != last.writtenFiles[path] else { continue }
            try restoredFiles.setAside(content, of: path, in: app.name)
        }
    }

    /// The single files that an app has changed, by path.
    private func changedFiles(of container: DockerContainerSummary) async throws -> [String: [UInt8]] {
        let folders = (container.Mounts ?? []).map(\.Destination)
        var changed: [String: [UInt8]] = [:]
        for (path, fingerprint) in container.writtenFiles
        where !folders.contains(where: { DataName.isBelow(path, $0) }) {
            guard let content = try await docker.file(path, of: container.Id),
                AppFile(path: path, content: content).fingerprint != fingerprint
            else { continue }
            changed[path] = content
        }
        return changed
    }

    /// Copies a file that isn't in a volume, as the app has left it.
    private func copy(_ path: String, from old: String, to new: String) async throws {
        let archive = try await docker.call("GET", "/containers/\(old)/archive?path=\(ClientRequest.escaped(path))")
        let folder = path.split(separator: "/").dropLast().joined(separator: "/")
        try await unpack(archive.body, at: "/" + folder, in: new)
    }

    /// The volumes of a container that the app has used before: the folder on this device for each path in the container.
    ///
    /// - Parameter first: an incarnation that has not run yet. Volumes that were created for it are new.
    private func usedVolumes(of id: String, createdBy first: UInt64?) async throws -> [String: String] {
        var used: [String: String] = [:]
        for mount in try await docker.container(id)?.Mounts ?? [] where mount.Type == "volume" {
            guard let name = mount.Name,
                let volume: DockerVolume = try await docker.find("/volumes/\(ClientRequest.escaped(name))"),
                first == nil || volume.Labels?[ContainerNames.incarnationLabel] != first.map(String.init)
            else { continue }
            used[mount.Destination] = volume.Mountpoint
        }
        return used
    }

    private static func place(of path: String, in volumes: [String: String]) -> String? {
        volumes.first { path == $0.key || path.hasPrefix($0.key + "/") }.map { $0.value + path.dropFirst($0.key.count) }
    }

    /// The other container in which the app runs, or has run last.
    func lastContainer(of app: String, besides id: String) async throws -> DockerContainerSummary? {
        let labels = ["\(ContainerNames.appLabel)=\(app)", "\(ContainerNames.siteLabel)=\(site)"]
        let others = try await docker.containers(labels: labels).filter { $0.Id != id }
        // A version that has failed is newer than the one that went on.
        return others.first { AppContainer($0)?.isSetAside == false } ?? others.max { $0.incarnation < $1.incarnation }
    }
}

extension DockerClient {
    /// - Returns: nil if the container has no regular file there.
    func file(_ path: String, of container: String) async throws -> [UInt8]? {
        let route = try await api.path("/containers/\(container)/archive?path=\(ClientRequest.escaped(path))")
        let archive = try await client.send(
            ClientRequest(
                "GET", .unix(socket), route, timeout: .seconds(300), responseLimit: ContainerOperations.archiveLimit))
        return archive.status == 404 ? nil : FileArchive.firstFile(of: try archive.successful().body)
    }
}

extension DockerContainerSummary {
    fileprivate var incarnation: UInt64 { Labels[ContainerNames.incarnationLabel].flatMap(UInt64.init) ?? 0 }

    fileprivate var writtenFiles: [String: String] { ContainerNames.writtenFiles(in: Labels) }
}

extension ContainerNames {
    /// The fingerprints of the changeable files that a container began with, by path.
    static func writtenFiles(in labels: [String: String]) -> [String: String] {
        let lines = labels[filesLabel]?.split(separator: "\n") ?? []
        return Dictionary(
            lines.compactMap { line in
                let parts = line.split(separator: " ", maxSplits: 1)
                return parts.count == 2 ? (String(parts[1]), String(parts[0])) : nil
            }, uniquingKeysWith: { first, _ in first })
    }
}

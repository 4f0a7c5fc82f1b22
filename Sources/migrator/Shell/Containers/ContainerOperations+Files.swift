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
    /// In a volume, the app's own changes stay, unless the specification has changed the file since the app's last
    /// container. Folders that the app may write to are left to ``shipFolders(of:for:)``, and its changes of other
    /// files to ``inheritSingleFiles(of:in:fromStandby:)``.
    func writeFiles(of placed: PlacedApp, into id: String, _ incarnation: UInt64) async throws {
        let app = placed.specification
        let files = try await filesOutsideFolders(of: app, in: id).filter { $0.isPacked != true }
        guard !files.isEmpty else { return }
        let hasChangeable = files.contains(where: \.isChangeable)
        let used = hasChangeable ? try await usedVolumes(of: id, createdBy: placed.running ? nil : incarnation) : [:]
        let last = hasChangeable ? try await lastContainer(of: app.name, besides: id) : nil
        let written = last?.writtenFiles ?? [:]
        var small: [AppFile] = []
        var restored: [AppFile] = []
        var large: [Digest] = []
        for file in files {
            let isNew = written[file.path] != file.fingerprint
            if file.isChangeable, let place = Self.place(of: file.path, in: used) {
                var status = stat()
                if lstat(place, &status) == 0 {
                    let isTouched = !status.isAsShipped
                    if file.isFolder || !isNew || isTouched && written[file.path] == nil { continue }
                    if isTouched, let content = try await docker.file(file.path, of: id) {
                        try restoredFiles.setAside(content, of: file.path, in: app.name)
                    }
                }
            } else if incarnation == placed.incarnation, let saved = try restoredContent(of: file, for: placed) {
                restored.append(
                    AppFile(path: file.path, content: saved, mode: file.mode, owner: file.owner, group: file.group))
                continue
            }
            if let digest = file.archive { large.append(digest) } else { small.append(file) }
        }
        try await unpack(small, in: id)
        try await unpack(restored, in: id, time: "\(WallClock.nowMilliseconds() / 1_000)")
        guard let image = app.filesImage, !large.isEmpty else { return }
        // An app that moves in, or goes on from a copy of all its files, brings these itself.
        let isCopied = app.protection?.content == .app && placed.copyNodes.contains(placed.node)
        if incarnation != placed.incarnation || isCopied, try await docker.image(image) == nil { return }
        try await readArchives(large, of: app) { _, archive in
            guard let files = FileArchive.files(of: archive) else { throw Self.damagedFiles }
            try await unpack(files, in: id)
        }
    }

    /// A single file as an earlier release has kept it, in a backup or for a rollback.
    func restoredContent(of file: AppFile, for placed: PlacedApp) throws -> [UInt8]? {
        let app = placed.specification.name
        let earlier = placed.dataForUpdate?.restores.map { AppIncarnation(app: app, incarnation: $0) }
        return try restoredFiles.content(of: file.path, in: app)
            ?? earlier.flatMap { try restoredFiles.earlierContent(of: file.path, in: $0) }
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

    /// Reads archives from the image with the app's files, one after the other. If that image is damaged, it is fetched
    /// again, and `receive` gets the archives from the first one on.
    func readArchives(
        _ archives: [Digest], of app: AppSpecification, _ receive: (Digest, [UInt8]) async throws -> Void
    ) async throws {
        guard let name = app.filesImage, !archives.isEmpty else { return }
        do { try await read(archives, in: name, of: app, receive) } catch let problem as Problem
            where problem == Self.damagedFiles
        {
            try await images.discardFiles(name)
            try await read(archives, in: name, of: app, receive)
        }
    }

    private func read(
        _ archives: [Digest], in name: String, of app: AppSpecification,
        _ receive: (Digest, [UInt8]) async throws -> Void
    ) async throws {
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
                let response = try await docker.client.send(request)
                let content = response.status == 404 ? nil : FileArchive.firstFile(of: try response.successful().body)
                guard let content, AppSpecification.digest(ofArchive: content) == digest else {
                    throw Self.damagedFiles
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
    private static let damagedFiles = Problem(
        409, "refused", "the files that come with the app are damaged: submit it again")

    func unpack(_ files: [AppFile], in container: String, time: String = ShippedTime.text) async throws {
        guard !files.isEmpty else { return }
        let archive = files.reduce(into: FileArchive()) { $0.add($1, time: time) }.bytes
        let path = try await docker.api.path("/containers/\(container)/archive?path=\(ClientRequest.escaped("/"))")
        let request = ClientRequest(
            "PUT", .unix(docker.socket), path, headers: [(name: "Content-Type", value: "application/x-tar")],
            body: archive, timeout: .seconds(300))
        try Task.checkCancellation()
        // Docker would unpack the part that it has got, perhaps after the next try, and so cut a file short.
        _ = try await Task { try await docker.client.send(request).successful() }.value
    }

    /// Keeps the single files that a version has changed during its trial.
    func setAsideFiles(of container: String, _ app: String) async throws {
        for found in try await docker.containers(labels: ["\(ContainerNames.appLabel)=\(app)"])
        where found.Id == container {
            for (path, content) in try await changedFiles(of: found) {
                try restoredFiles.setAside(content, of: path, in: app)
            }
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
        return try await docker.containers(labels: labels).filter { $0.Id != id }.lastUsed
    }
}

extension [DockerContainerSummary] {
    /// Of one app's containers. A version that has failed is newer than the one that went on.
    var lastUsed: DockerContainerSummary? {
        let others = filter { AppContainer($0)?.isOnTrial != true }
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

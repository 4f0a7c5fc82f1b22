import Contracts
import Glibc
import Identity
import MigratorCore
import MigratorStorage
import Runtime
import Synchronization
import Transport

/// Keeps an app's volume for single files up to date with the container that holds them.
extension DeviceData {
    /// The path of the volume if a new container of the app needs it.
    func singleFilesPaths(for app: AppSpecification) -> [String] {
        mountsSingleFiles(app) ? [DataPart.singleFiles] : []
    }

    /// Whether its container's layer can have data: a shipped file, or the journal of a file of the device.
    func mountsSingleFiles(_ app: AppSpecification) -> Bool {
        let bound = app.volumes.filter { $0.kind == .bind && !$0.readOnly && isSingleFile($0.source) }
        let journaled = Self.inLayer(bound.map(\.target), besides: app.volumes.map(\.target.normalizedPath))
        return !app.singleFiles.isEmpty || !journaled.isEmpty
    }

    private func isSingleFile(_ path: String) -> Bool {
        guard folders.isCarried(path), let real = try? folders.resolve(path) else { return false }
        return DataFolders.kind(at: folders.host + real) == S_IFREG
    }

    private static func inLayer(_ paths: [String], besides mounts: [String]) -> [String] {
        paths.filter { path in !mounts.contains { DataName.isBelow(path, $0) } }
    }

    /// Nil if the app's container has no single file.
    func singleFiles(of container: DockerContainer) async throws -> SingleFileLinks? {
        let labels = container.Config.Labels ?? [:]
        let app = labels[ContainerNames.appLabel] ?? ""
        var links = try await singleFiles(of: container, shipped: ContainerNames.writtenFiles(in: labels)) {
            try await path(of: .singleFiles(of: app))
        }
        links?.isMounted = container.Mounts.contains { $0.Destination == DataPart.singleFiles }
        links?.isHolder = { [self, id = container.Id] in ledger.holdsFiles(id, of: app) }
        return links
    }

    /// - Parameter shipped: fingerprints by path.
    func singleFiles(of container: DockerContainer, shipped: [String: String], volume: () async throws -> String?)
        async throws -> SingleFileLinks?
    {
        let bound = container.Mounts.filter { $0.Type == "bind" && $0.RW != false && isSingleFile($0.Source) }
        let targets = Self.inLayer(
            shipped.keys.sorted() + bound.map(\.Destination), besides: container.Mounts.map(\.Destination))
        guard !targets.isEmpty else { return nil }
        // A hard link needs both names on one mount, so they are reached as the device has them.
        let layer = folders.host + (try folders.resolve(try await docker.pathOfWritableLayer(of: container)))
        var mounts: [SingleFileLinks.Mount] = []
        for target in targets {
            let isPlain = try FileTree(layer).regularFile(target) != nil
            let path = isPlain ? target : try await docker.resolve(target, in: container.Id)
            let source = try bound.first { $0.Destination == target }.map {
                folders.host + (try folders.resolve($0.Source))
            }
            mounts.append(.init(target: target, path: path, fingerprint: shipped[target], source: source))
        }
        let place = try await volume().map { folders.host + (try folders.resolve($0)) }
        return SingleFileLinks(mounts, layer: layer, volume: place)
    }

    func setFilesHolder(_ holder: DataLedger.FilesHolder, of app: String) throws {
        try SingleFileLinks.changing.withLock { _ in try change { $0[filesHolderOf: app] = holder } }
    }

    /// Call it before a volume gets other files, so that no container puts its own in again.
    func releaseSingleFiles(in name: DataName, as holder: DataLedger.FilesHolder = .volume) throws {
        if let app = ledger.app(withSingleFilesIn: name) { try setFilesHolder(holder, of: app) }
    }

    /// Brings the volume up to date. Whoever reads it calls this first.
    ///
    /// - Parameter isForced: see ``SingleFileLinks/refresh(isForced:)``.
    func collectSingleFiles(of app: String, isForced: Bool = false) async throws {
        let labels = ["\(ContainerNames.appLabel)=\(app)", "\(ContainerNames.siteLabel)=\(site)"]
        let started = try await docker.containers(labels: labels).filter {
            !["created", "removing", "dead"].contains($0.State) && ledger.holdsFiles($0.Id, of: app)
        }
        guard let holder = started.lastUsed, holder.mayHaveSingleFiles,
            let container = try await docker.container(holder.Id), var links = try await singleFiles(of: container)
        else { return }
        try change { $0[filesHolderOf: app] = $0[filesHolderOf: app] ?? .container(holder.Id) }
        if !links.isMounted {
            guard try isForced || links.isData || links.hasChanges() else { return }
            if let found = AppContainer(holder), ledger.containers[app] == nil { try await learn(from: found) }
            _ = try await makeImageVolume(of: app, at: DataPart.singleFiles)
            try await stampData(of: app)
            links = try await singleFiles(of: container) ?? links
        }
        let end = container.State.Running ? nil : "\(container.Id) \(container.State.FinishedAt ?? "")"
        try await runBlocking { [links] in
            try links.refresh(isForced: isForced)
            try links.pairJournals(endOfRun: end)
        }
    }

    /// Whether they are data, because the app has changed one.
    func hasSingleFiles(_ app: String) async throws -> Bool {
        func isData() async throws -> Bool {
            try await path(of: .singleFiles(of: app)).map(SingleFileLinks.isData) == true
        }
        if try await isData() { return true }
        try await collectSingleFiles(of: app)
        return try await isData()
    }

    /// Whether the chain must have a record of the app's anonymous volumes.
    func hasAnonymousData(_ app: String) async throws -> Bool {
        let paths = imageVolumes(of: app).keys
        guard paths.elementsEqual([DataPart.singleFiles]) else { return !paths.isEmpty }
        return try await hasSingleFiles(app)
    }

    /// Removes the volume if it has never become data, and no container has it.
    func removeEmptySingleFiles(of app: String) async throws {
        let name = DataName.singleFiles(of: app)
        guard imageVolumes(of: app)[DataPart.singleFiles] != nil, let place = try await path(of: name),
            !folders.hasFiles(place)
        else { return }
        try await removeVolume(name)
        if try await volume(name) == nil { try change { $0.containers[app]?.mounts.removeAll { $0.data == name } } }
    }
}

extension AppSpecification {
    /// Whether its standby is synchronous. A job has none.
    var getsRounds: Bool { isSynchronous && schedule == nil }
}

extension DockerContainerSummary {
    fileprivate var mayHaveSingleFiles: Bool {
        Labels[ContainerNames.filesLabel] != nil || Mounts?.contains { $0.Type == "bind" && $0.RW != false } == true
    }
}

extension DockerClient {
    /// Follows the symbolic links in a path of a container. Docker does that only for the last name.
    func resolve(_ path: String, in container: String) async throws -> String {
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

import Contracts
import Identity
import MigratorCore
import OCICore
import Runtime

/// The machine's operations on this device's containers. Each checks first what is already done.
struct ContainerOperations: Sendable {
    let docker: DockerClient
    let runtime: ContainerRuntime
    let checkpoints: CheckpointFiles
    let images: ImageProvider
    let site: String
    /// Device nodes, files and folders that apps may use.
    let paths: [String]
    /// Whether apps may use the device's own network.
    let hostNetwork: Bool
    let siteNetwork: SiteNetworkController
    let secrets: SiteSecretStore
    let health: HealthChecks
    let data: DeviceData
    let restoredFiles: RestoredFiles
    let trials = TrialNetwork()

    /// The containers of an app, or of all apps.
    func list(of app: String? = nil) async throws -> [AppContainer] {
        let containers = try await listStates(of: app)
        runtime.reportUnfinishedChecks(of: containers)
        return await health.corrected(containers)
    }

    /// As ``list(of:)``, in one request to Docker. The health of a container that was paused may be wrong.
    func listStates(of app: String? = nil) async throws -> [AppContainer] {
        let label = ContainerNames.appLabel + (app.map { "=\($0)" } ?? "")
        let found = try await docker.containers(labels: [label, "\(ContainerNames.siteLabel)=\(site)"])
        return found.compactMap(AppContainer.init)
    }

    func find(_ id: AppIncarnation) async throws -> AppContainer? {
        try await list(of: id.app).first { $0.matches(id) }
    }

    /// Brings the ledger up to date with the app's newest container.
    ///
    /// - Parameter containers: of one app.
    func learnData(from containers: [AppContainer]) async throws {
        let newest = containers.filter { !$0.isSetAside }.max { $0.incarnation < $1.incarnation }
        if let newest { try await data.learn(from: newest) }
    }

    /// Where the image asks for volumes.
    func volumePaths(of image: String) async throws -> [String] { try await docker.image(image)?.volumePaths ?? [] }

    /// - Parameters:
    ///   - network: the site's.
    ///   - isOnTrial: whether the earlier version of the app goes on.
    ///   - willRun: is called when its files are in place, just before its program starts.
    func start(
        _ placed: PlacedApp, peers: [PlacedNode], network: IPv4Network, isOnTrial: Bool = false,
        willRun: () -> Void = {}
    ) async throws -> OperationOutcome {
        let placed = try await secrets.decrypt(placed)
        let specification = placed.specification
        let id = AppIncarnation(app: specification.name, incarnation: placed.incarnation)
        let existing = try await find(id)
        if let existing, try await isStarted(existing) { return .done() }
        let image = try await image(of: specification, peers: peers)
        var container = existing?.id
        do {
            if existing == nil || existing?.state == .created {
                // An earlier version of Poise may have set it aside for this update.
                if data.ledger.containers[id.app] == nil,
                    let last = try await list(of: id.app).max(by: { $0.incarnation < $1.incarnation })
                {
                    try await data.learn(from: last)
                }
                try await data.checkSoleWriter(specification)
                let own = data.singleFilesPaths(for: specification)
                if !own.isEmpty || placed.replaces != nil { try await data.collectSingleFiles(of: id.app) }
                try await data.checkStart(of: placed, imagePaths: try await volumePaths(of: image) + own)
                let name = isOnTrial ? ContainerNames.onTrial(specification.name) : nil
                try await markNewVolumes(of: placed)
                container = try await create(
                    placed, placed.incarnation, network, name: name, image: image, volumes: own)
                if let container { try await shipFolders(of: placed, for: container) }
                if let container, !isOnTrial { try await inheritSingleFiles(of: placed, in: container) }
            }
            if isOnTrial, let container {
                try await trials.prepare(for: placed.address)
                try runtime.requestTrial(container)
            }
            willRun()
            if let container { try await runtime.startAnew(container) }
            return .done()
        } catch let problem as Problem {
            // The next try may be on another device.
            if let container { try await docker.remove(container) }
            return problem.onlyDelaysStart ? .retryLater(problem.detail) : .refused(problem.detail)
        }
    }

    /// Docker completes a start whose request was cancelled, and lists the container as created until then. Its files
    /// must not be written again. Unlike the list, an inspection waits for that start.
    func isStarted(_ container: AppContainer) async throws -> Bool {
        guard container.state == .created else { return container.state == .running }
        // An early start doesn't end by itself.
        guard !runtime.isStartedEarly(container.id) else { return false }
        return try await docker.container(container.id).map { $0.State.Status != "created" } ?? false
    }

    /// - Returns: the name or ID of the app's image.
    /// - Throws: `Problem` if the app can't run here, or its image can't be found.
    func image(of app: AppSpecification, peers: [PlacedNode]) async throws -> String {
        // Checked first, so that no image is fetched in vain.
        if let reason = refusal(app) { throw Problem(409, "refused", reason) }
        try await images.provideFiles(of: app, peers: peers)
        return try await images.provide(app, peers: peers)
    }

    /// Why this device's owner doesn't allow the app here; nil if it may run. The chain can't override it.
    func refusal(_ specification: AppSpecification) -> String? {
        if specification.network == .host || specification.localAddress != nil, !hostNetwork {
            return "this device doesn't let apps use its network: POISE_HOST_NETWORK is not yes"
        }
        var outside = specification
        outside.volumes.removeAll { $0.kind == .bind && data.folders.root(of: $0.source) != nil }
        let missing = Facts.forbidden(outside.hostPaths, allowed: paths)
        return missing.map { "this device doesn't let apps use \($0): POISE_PATHS doesn't name it" }
    }

    /// Creates an app's container, unless it exists, with the files that come with the app.
    ///
    /// - Parameter volumes: paths at which it has volumes without a name, besides those of its image.
    /// - Returns: its ID.
    func create(
        _ placed: PlacedApp, _ incarnation: UInt64, _ network: IPv4Network, name: String? = nil, image: String? = nil,
        volumes: [String] = []
    ) async throws -> String {
        var placed = try await secrets.decrypt(placed)
        let specification = placed.specification
        if let reason = refusal(specification) { throw Problem(409, "refused", reason) }
        let info = try await docker.info()
        try data.makeFolders(of: specification, as: info.userNamespace)
        let details = try await docker.image(image ?? specification.image)
        if let details { try images.cleaner.noteUse(of: details.Id) }
        let paths = (details?.volumePaths ?? []) + volumes
        let ofImage = data.ledger.imageMounts(of: specification, paths: paths)
        placed.specification.volumes += ofImage.map {
            VolumeMount(kind: .volume, source: $0.data.name, target: $0.target)
        }
        let hosts = siteNetwork.names?.fixedEntries(for: specification.name) ?? []
        var request = ContainerCreateRequest(
            placed, incarnation: incarnation, site: site, network: network,
            hosts: hosts.flatMap { host in host.names.map { "\($0):\(host.address)" } }, image: image,
            loggingDriver: info.LoggingDriver)
        let id = AppIncarnation(app: specification.name, incarnation: incarnation)
        request.HostConfig.Mounts += try await MountedFiles(containers: self).mounts(of: specification, for: id)
        request.Labels[ContainerNames.versionLabel] = specification.versionMark
        if specification.localAddress != nil {
            request.HostConfig.Annotations["org.poise.site"] = siteNetwork.wanted?.address?.description
        }
        if specification.isSynchronous, placed.defaultProtection == nil, specification.networkOwner == nil {
            try await siteNetwork.checkHolding(placed.address)
        }
        // Any app may get a synchronous standby later.
        request.HostConfig.Annotations["org.poise.\(FreezerList.annotation)"] = specification.name
        try await siteNetwork.awaitRestrictions(of: specification.name)
        let name = name ?? ContainerNames.placed(specification.name)
        var found: String?
        do {
            found = try await docker.create(request, name: name)
        } catch let problem as Problem where problem.status == 409 {
            found = try await find(id)?.id
        }
        guard let found else {
            // Docker reserves the name first. An earlier request that was cancelled may still be under way, or
            // may just have ended.
            let holder = try await docker.container(name)
            if holder == nil || holder?.Config.Labels?[ContainerNames.appLabel] == specification.name {
                throw Problem(409, "being-made", "Docker is still making its container")
            }
            throw Problem(
                409, "name-taken", "another container is named \(name) and isn't of this app: remove or rename it")
        }
        try await data.record(specification.dataMounts + ofImage, of: id)
        try await writeFiles(of: placed, into: found, incarnation)
        return found
    }

    /// Restarts a container as the cluster has ordered, with the packs that its app has by now.
    func restart(_ container: AppContainer, in placement: Placement) async throws -> OperationOutcome {
        let id = AppIncarnation(app: container.app, incarnation: container.incarnation)
        let timeout = placement.stopTimeouts?[container.app]
        if let placed = placement.apps.first(where: { $0.specification.name == id.app }),
            placed.incarnation == id.incarnation, placed.specification.files.contains(where: { $0.isPacked == true })
        {
            let plain = try await secrets.decrypt(placed)
            _ = try await MountedFiles(containers: self).mounts(of: plain.specification, for: id)
            return try await restart(container, timeout: timeout) {
                try await shipFolders(of: plain, for: container.id)
            }
        }
        return try await restart(container, timeout: timeout)
    }

    /// Starts a container that has exited, or stops one that runs and starts it anew.
    func restart(_ container: AppContainer, timeout: UInt16? = nil, whileStopped: () async throws -> Void = {})
        async throws -> OperationOutcome
    {
        try await data.checkSoleWriter(container)
        if container.state == .running { try await docker.stop(container.id, timeout: timeout) }
        try await data.checkFolders(of: container.app)
        try await whileStopped()
        if !container.isOnTrial { try await regainSingleFiles(in: container) }
        try await siteNetwork.awaitRestrictions(of: container.app)
        try await runtime.startAnew(container.id)
        try await restartFollowers(of: container)
        return .done()
    }

    /// An app that was started anew has a new network, too. Apps that use it would keep the old one, which leads nowhere.
    func restartFollowers(of container: AppContainer) async throws {
        for other in try await docker.containers(labels: [ContainerNames.appLabel])
        where other.usesNetwork(of: container) {
            guard let follower = AppContainer(other), !follower.isSetAside,
                follower.state == .running || follower.state == .paused && runtime.isHeld(other.Id)
            else { continue }
            if follower.state == .paused { _ = try await unpause(other.Id) }
            try await docker.stop(other.Id)
            try await data.checkFolders(of: follower.app)
            try await runtime.startAnew(other.Id)
        }
    }

    func stop(_ container: AppContainer, timeout: UInt16? = nil) async throws -> OperationOutcome {
        try await learnData(from: [container])
        try await docker.stop(container.id, timeout: timeout)
        return .done()
    }

    func pause(_ id: String) async throws -> OperationOutcome {
        try await docker.pause(id)
        return .done()
    }

    func unpause(_ id: String) async throws -> OperationOutcome {
        // First: a complete checkpoint says that the app has not run since.
        try checkpoints.invalidate(id)
        try await runtime.release(id)
        return .done()
    }

    func setAside(_ container: AppContainer, stopping: Bool) async throws -> OperationOutcome {
        runtime.endEarlyStart(container.id)
        // An app that was frozen for a move must not run again, not even to stop.
        if stopping, container.isAlive, runtime.isHeld(container.id) { try await docker.signal(container.id, "KILL") }
        switch container.state {
        case .running where stopping, .paused where stopping: try await docker.stop(container.id)
        case .running: _ = try await pause(container.id)
        case .created, .paused, .exited: break
        }
        // The checkpoint of a move that the chain has given up may be in memory.
        if case .exited = container.state { try runtime.forget(container.id) }
        try checkpoints.removeAll(container.id)
        if container.isSetAside { return .done() }
        // These are versions that have failed. They would pass for the last that has run.
        let failed = try await list(of: container.app).filter {
            $0.isSetAside && $0.incarnation > container.incarnation
        }
        if !failed.isEmpty { _ = try await remove(container.app, failed.map(\.id), gracefully: false, volumes: false) }
        let name = ContainerNames.setAside(container.app, container.incarnation)
        if try await docker.rename(container.id, to: name, accepting: [404, 409]).status == 409 {
            try await docker.rename(container.id, to: "\(name)-\(container.id.prefix(8))", accepting: [404])
        }
        return .done()
    }

    func takeBack(_ container: AppContainer) async throws -> OperationOutcome {
        if container.isAlive { try holdSingleFiles(of: container.app, in: container.id) }
        let name = ContainerNames.placed(container.app)
        let response = try await docker.rename(container.id, to: name, accepting: [404, 409])
        return response.status == 409 ? .retryLater("another container is named \(name)") : .done()
    }

    /// - Parameter volumes: whether the app has moved away with its data.
    func remove(_ app: String, _ ids: [String], gracefully: Bool, volumes: Bool) async throws -> OperationOutcome {
        try await learnData(from: try await list(of: app))
        let hasAnonymous = data.imageVolumes(of: app).values.contains(where: ImageVolume.isAnonymous)
        for id in ids {
            runtime.endEarlyStart(id)
            if gracefully { try await docker.stop(id) }
            if !volumes { try await keepSingleFiles(of: app, from: id) }
            try await docker.remove(id, keepingVolumes: hasAnonymous)
            try runtime.forget(id)
        }
        if volumes {
            try await data.leave(app, isFrozen: runtime.isHeld)
        } else {
            try await data.nameAnonymousVolumes(of: app)
            try await data.removeEmptySingleFiles(of: app)
        }
        return .done()
    }

    /// Removes volumes that the operator has removed, and the containers of their apps that were kept.
    func removeDiscarded(_ placement: Placement) async throws {
        let discarded = placement.discardedVolumes
        guard !discarded.isEmpty else { return }
        let limits = Dictionary(discarded.map { ($0.app, $0.incarnation) }, uniquingKeysWith: max)
        for container in try await list() where container.isSetAside {
            guard container.incarnation < limits[container.app] ?? 0 else { continue }
            try await docker.remove(container.id)
            try runtime.forget(container.id)
        }
        try await data.remove(discarded, keeping: placement.apps)
    }
}

extension AppSpecification {
    /// Stands for what Docker runs. The rest of a specification can change without a new version.
    fileprivate var versionMark: String {
        let version = AppSpecification(
            name: name, image: image, entrypoint: entrypoint, command: command, environment: environment,
            labels: labels.filter { $0.key == Self.recreationLabel }, volumes: volumes, files: files,
            imageDigests: imageDigests)
        return Digest(of: version.encoded, domain: "poise/version/1").short
    }
}

extension Problem {
    /// A disk may be mounted late, and the app whose network another one uses may still be starting.
    var onlyDelaysStart: Bool {
        [ContainerRuntime.missingDisk, "being-made"].contains(code) || detail.contains("cannot join network")
    }
}

extension AppContainer {
    /// Whether it is the container of this placement, and not one that was set aside.
    func matches(_ id: AppIncarnation) -> Bool { app == id.app && incarnation == id.incarnation && !isSetAside }

    /// "Up 5 seconds (health: starting)", "Up 2 minutes (healthy)"
    private static func health(_ status: String) -> Health? {
        if status.hasSuffix("(health: starting)") { return .starting }
        if status.hasSuffix("(unhealthy)") { return .unhealthy }
        return status.hasSuffix("(healthy)") ? .healthy : nil
    }

    /// Nil if the container is being removed, or isn't Poise's although it has a label of Poise.
    init?(_ container: DockerContainerSummary) {
        guard let app = container.Labels[ContainerNames.appLabel], AppSpecification.isValid(name: app),
            let incarnation = container.Labels[ContainerNames.incarnationLabel].flatMap(UInt64.init)
        else { return nil }
        let state: State
        switch container.State {
        case "created": state = .created
        case "running", "restarting": state = .running
        case "paused": state = .paused
        case "removing": return nil
        default:
            // "Exited (137) 5 seconds ago"
            let code = container.Status.split(separator: "(").dropFirst().first?.split(separator: ")").first
            state = .exited(code.flatMap { Int($0) } ?? 255)
        }
        self.init(
            id: container.Id, app: app, incarnation: incarnation,
            isSetAside: container.Names.contains { $0.hasPrefix("/" + ContainerNames.setAsidePrefix) },
            isOnTrial: container.Names.contains { $0.hasPrefix("/" + ContainerNames.onTrialPrefix) }, state: state,
            isolated: container.Labels[ContainerNames.isolatedLabel].flatMap(IsolationPolicy.init) ?? .run,
            health: Self.health(container.Status))
        for mount in container.Mounts ?? [] {
            // A part of the device's system, such as `/`, is nobody's data.
            let folder = VolumeMount(kind: .bind, source: mount.Source, target: mount.Destination)
            guard let name = mount.data, name.kind != .folder || DataName(folder) != nil else { continue }
            data.append(name)
            if mount.RW != false { writtenData.append(name) }
        }
    }
}

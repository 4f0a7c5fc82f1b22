import ArgumentParser
import Contracts
import Glibc
import Runtime

/// `migrator run`.
struct RunCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "run", abstract: "Run the service.",
        discussion: """
            Each option has an environment variable and a key of the same name in the settings file.
            """)

    @OptionGroup var common: CommonOptions
    @OptionGroup var state: StateOptions
    @OptionGroup var options: MigratorOptions

    func run() async throws {
        let settings = try common.settings()
        try common.startLogging(settings)
        // Otherwise a tar that ends early would end this process, too.
        signal(SIGPIPE, SIG_IGN)
        // Each replica keeps some hundred files open until they are synced, and containerd 2 allows 1,024 at first.
        var files = rlimit()
        if getrlimit(Int32(RLIMIT_NOFILE.rawValue), &files) == 0 {
            files.rlim_cur = max(files.rlim_cur, min(files.rlim_max, 65_536))
            setrlimit(Int32(RLIMIT_NOFILE.rawValue), &files)
        }
        let own = try MigratorSettings(options, settings)
        let service = try MigratorService(
            own, runDirectory: try common.runDirectory(settings), stateDirectory: try state.directory(settings))
        let host = ServiceHost(
            service: "migrator", runDirectory: try common.runDirectory(settings),
            openapi: PackageResources.openapi_yaml, metrics: service.metrics.registry,
            stateDirectory: service.stateDirectory, health: { await service.health.checks() })
        let remote = ServiceRouter(metrics: service.metrics.registry)
        addRoutes(of: service, to: host.router, remote)
        let shown = ShownApps(service.containers, service.placements, service.planner, site: own.site)
        shown.add(to: remote)
        let view = DockerView(apps: shown, logs: DeviceLogs(docker: service.docker, site: own.site))
        var tasks = service.tasks + addDataAndCare(of: service, to: host.router, remote)
        tasks.append(ServiceTask("showing the apps to proxies") { try await view.run() })
        let images = StandbyImages(service.containers.images, service.placements)
        tasks.append(ServiceTask("checking the images of standbys") { try await images.run() })
        tasks.append(ServiceTask("following Docker's images") { try await images.followDocker() })
        let rounds = RoundRoutes(peers: service.peers, store: service.target.replicas, images: images)
        rounds.add(to: remote)
        tasks.append(ServiceTask("writing the rounds of standbys") { try await rounds.run() })
        let sockets = SocketWatch(
            data: service.containers.data, placements: service.placements, receipts: service.receipts)
        tasks.append(ServiceTask("looking for sockets of the host") { try await sockets.run() })
        tasks += protectionTasks(of: service, runDirectory: try common.runDirectory(settings))
        tasks += service.storage.tasks(service.containers, service.placements)
        let listener = NetworkListener(port: own.port, certificate: service.identity.certificate, router: remote) {
            (try? await service.peers.devices(with: $0.key)) != nil
        }
        ResidentCode.lockLibraries()
        try await host.run(network: listener, tasks: tasks) {
            service.network.fence.outlastRestart()
            await service.network.address.handOver()
            await service.replicators.end()
            await rounds.writeAll()
        }
    }

    private func protectionTasks(of service: MigratorService, runDirectory: String) -> [ServiceTask] {
        let heartbeats = GossipClient(service.docker.client, runDirectory: runDirectory).heartbeats()
        let watch = ContainerWatch(
            data: service.containers.data, placements: service.placements, receipts: service.receipts)
        return [
            ServiceTask("looking for ports and databases") { try await watch.run() },
            ServiceTask("keeping the lease") {
                try await service.network.fence.run(heartbeats) {
                    await service.loop.read { $0.provenLease(at: MonotonicClock.nowMilliseconds()) }
                }
            },
        ]
    }

    private func addRoutes(of service: MigratorService, to local: ServiceRouter, _ remote: ServiceRouter) {
        MigratorRoutes(
            loop: service.loop, containers: service.containers, network: service.network, images: service.images,
            settings: service.settings
        ).add(to: local)
        HandoffRoutes(
            peers: service.peers, requests: service.handoffRequests, images: service.images, target: service.target
        ).add(to: remote)
        ReplicaRoutes(peers: service.peers, target: service.target).add(to: remote)
        StandbyRoutes(peers: service.peers, receipts: service.receipts, standbys: service.standbys).add(to: remote)
        let logs = DeviceLogs(docker: service.docker, site: service.settings.site)
        LogRoutes(device: logs, placements: service.placements, planner: service.planner).add(to: local, remote)
        SessionRoutes(
            containers: service.containers, placements: service.placements, planner: service.planner,
            operatorGate: service.operatorGate, replicators: service.replicators, engagements: service.engagements
        ).add(to: local, remote)
        UsageRoutes(containers: service.containers, placements: service.placements).add(to: local, remote)
        ProgressRoutes(transfers: service.transfers, placements: service.placements, client: service.docker.client)
            .add(to: local, remote)
        service.pulledImages.add(to: local)
        service.containers.secrets.add(to: local, remote)
        service.dependencySnapshots.add(to: remote)
        service.operatorGate.add(to: local, remote)
        service.operatorKey.add(to: local, remote)
        ConnectionRoutes(placements: service.placements, gate: service.operatorGate).add(to: local, remote)
    }

    /// Adds the routes for volumes, backups and the host, and returns the tasks that belong to them.
    private func addDataAndCare(of service: MigratorService, to local: ServiceRouter, _ remote: ServiceRouter)
        -> [ServiceTask]
    {
        let client = service.docker.client
        let images = service.containers.images
        let exchanges = DataExchanges(
            data: service.containers.data, restoredFiles: service.containers.restoredFiles,
            stateDirectory: service.stateDirectory)
        let access = DataAccess(
            containers: service.containers, placements: service.placements, repositories: service.repositories,
            transfers: service.transfers, exchanges: exchanges,
            engine: service.snapshots, mirrors: service.mirrors)
        DataRoutes(access: access, client: client, placements: service.placements, planner: service.planner).add(
            to: local, remote)
        BackupRoutes(repositories: service.repositories, images: images, operatorGate: service.operatorGate).add(
            to: local, remote)
        FolderRepository(repositories: service.repositories, placements: service.placements, client: client).add(
            to: local, remote)
        let host = HostChores(
            docker: service.docker, folders: service.containers.data.folders, placements: service.placements,
            planner: service.planner, settings: service.settings, trial: service.trial,
            stateDirectory: service.stateDirectory)
        host.add(to: local, remote)
        let meetings = BackupMeetings(placements: service.placements, planner: service.planner, client: client)
        meetings.add(to: remote)
        let backups = AppBackups(
            containers: service.containers, placements: service.placements, planner: service.planner,
            repositories: service.repositories, engine: service.snapshots, mirrors: service.mirrors,
            transfers: service.transfers, access: access, meetings: meetings)
        let restoreTest = RestoreTest(
            containers: service.containers, planner: service.planner, repositories: service.repositories)
        let newerImage = NewerImage(images: images, stateDirectory: service.stateDirectory)
        let transfers = DataTransfers(
            access: access, store: service.target.replicas, peers: service.peers, progress: service.transfers)
        transfers.add(to: remote)
        let caretaker = Caretaker(
            newestChores: service.chores, planner: service.planner, backups: backups, restoreTest: restoreTest,
            newerImage: newerImage, secrets: service.containers.secrets, host: host, access: access,
            transfers: transfers)
        return [ServiceTask("doing chores") { try await caretaker.run() }]
    }
}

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
        let own = try MigratorSettings(options, settings)
        let service = try MigratorService(
            own, runDirectory: try common.runDirectory(settings), stateDirectory: try state.directory(settings))
        let host = ServiceHost(
            service: "migrator", runDirectory: try common.runDirectory(settings),
            openapi: PackageResources.openapi_yaml, metrics: service.metrics.registry,
            health: { await MigratorHealth(service: service).checks() })
        addRoutes(to: host.router, of: service)
        let remote = ServiceRouter(metrics: service.metrics.registry)
        HandoffRoutes(service: service, target: service.target).add(to: remote)
        LogRoutes(service: service).add(to: host.router, remote)
        SessionRoutes(service).add(to: host.router, remote)
        UsageRoutes(service: service).add(to: host.router, remote)
        PulledImages(service.containers.images, stateDirectory: try state.directory(settings)).add(to: host.router)
        CopyRoutes(service: service, copies: service.copies).add(to: remote)
        service.containers.secrets.add(to: host.router, remote)
        service.operatorGate.add(to: host.router, remote)
        service.operatorKey.add(to: host.router, remote)
        let data = DataRoutes(service, runDirectory: try common.runDirectory(settings))
        data.add(to: host.router, remote)
        BackupRoutes(service: service).add(to: host.router, remote)
        FolderRepository(service: service).add(to: host.router, remote)
        HostChores(service).add(to: host.router, remote)
        let caretaker = Caretaker(service, data.access)
        let view = DockerView(service)
        view.add(to: remote)
        let tasks =
            service.tasks + [
                ServiceTask("showing the apps to proxies") { try await view.run() },
                ServiceTask("doing chores") { try await caretaker.run() },
            ]
        let listener = NetworkListener(port: own.port, certificate: service.identity.certificate, router: remote) {
            (try? await service.peers.devices(with: $0.key)) != nil
        }
        try await host.run(network: listener, tasks: tasks) { await service.network.address.handOver() }
    }
}

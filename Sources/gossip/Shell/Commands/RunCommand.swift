import ArgumentParser
import Contracts
import Runtime
import Transport

/// `gossip run`.
struct RunCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "run", abstract: "Run the service until SIGTERM or SIGINT.",
        discussion: """
            The first start creates the device's key, which identifies the device. Options take precedence over POISE_ \
            variables, and these over the settings file.
            """)

    @OptionGroup var common: CommonOptions
    @OptionGroup var state: StateOptions
    @OptionGroup var options: GossipOptions

    func run() async throws {
        let read = try common.settings()
        try common.startLogging(read)
        let settings = try GossipSettings(options, read)
        let runDirectory = try common.runDirectory(read)
        let stateDirectory = try state.directory(read)
        let metrics = GossipMetrics()
        let service = try GossipService(
            settings: settings, store: IdentityStore(directory: stateDirectory),
            feed: MonitorClient(.onOneThread(), runDirectory: runDirectory).load(), metrics: metrics)
        let host = ServiceHost(
            service: "gossip", runDirectory: runDirectory, openapi: PackageResources.openapi_yaml,
            metrics: metrics.registry, stateDirectory: stateDirectory
        ) { await service.health() }
        GossipRoutes(service: service).add(to: host.router)
        let network = ServiceRouter(metrics: metrics.registry)
        PeerRoutes(service: service).add(to: network)
        let listener = NetworkListener(port: settings.port, certificate: service.certificate, router: network) {
            service.access.accepts($0)
        }
        ResidentCode.lockProgram()
        try await onOneThread {
            try await host.run(network: listener, tasks: service.tasks) { await service.announceEnd() }
        }
    }
}

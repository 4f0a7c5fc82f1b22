import ArgumentParser
import ConsensusCore
import Contracts
import Logging
import Runtime
import Transport

/// `consensus run`.
struct RunCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "run", abstract: "Run the service until SIGTERM or SIGINT.",
        discussion: """
            Waits for gossip's socket in the same directory. The election starts when planner has sent the cluster's \
            members. Options take precedence over POISE_ variables, and these over the settings file.
            """)

    @OptionGroup var common: CommonOptions
    @OptionGroup var state: StateOptions
    @OptionGroup var options: ConsensusOptions

    func run() async throws {
        let read = try common.settings()
        try common.startLogging(read)
        let settings = try ConsensusSettings(options, read)
        let runDirectory = try common.runDirectory(read)
        let stateDirectory = try state.directory(read)
        let store = ElectionStore(directory: stateDirectory, engine: settings.engine.name)
        let client = HTTPClient.onOneThread()
        let metrics = ConsensusMetrics()
        let gossip = GossipClient(client, runDirectory: runDirectory)
        let queue = GossipQueue(gossip: gossip, metrics: metrics)
        let etcd = settings.etcd.map {
            EtcdClient(client: client, settings: $0, metrics: metrics, timeout: settings.timeout)
        }
        let service = ConsensusService(
            settings: settings, store: store, gossip: gossip, queue: queue,
            requests: ElectionRequestQueue(gossip: queue, etcd: etcd), metrics: metrics)
        let host = ServiceHost(
            service: "consensus", runDirectory: runDirectory, openapi: PackageResources.openapi_yaml,
            metrics: metrics.registry, stateDirectory: stateDirectory
        ) { await service.health().merging(etcd.map { ["etcd": $0.check] } ?? [:]) { $1 } }
        ConsensusRoutes(service: service, metrics: metrics).add(to: host.router)
        let tasks = [
            ServiceTask("sending to gossip") { await queue.publishAll() },
            ServiceTask("the election") {
                try await service.run(as: try await queue.node())
            },
        ]
        try await onOneThread { try await host.run(tasks: tasks) }
    }
}

import ArgumentParser
import Contracts
import Glibc
import Runtime

/// `monitor run`.
struct RunCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "run", abstract: "Serve the measurements on the socket monitor.sock until stopped.",
        discussion: """
            A setting is an option, an environment variable or a key in the YAML file of --config; the first of them \
            counts. Docker may restart at any time: monitor waits for it.
            """)

    @OptionGroup var common: CommonOptions
    @OptionGroup var options: MonitorOptions

    func run() async throws {
        let settings = try common.settings()
        try common.startLogging(settings)
        let own = try MonitorSettings(options, settings)
        if let user = own.user, getuid() == 0 {
            return try await DockerFilter(docker: own.device.dockerSocket).run(as: user)
        }
        let service = MonitorService(own)
        let host = ServiceHost(
            service: "monitor", runDirectory: try common.runDirectory(settings), openapi: PackageResources.openapi_yaml,
            metrics: service.metrics.registry, health: service.checks)
        addRoutes(to: host.router, of: service)
        try await onOneThread { try await host.run(tasks: service.tasks) }
    }
}

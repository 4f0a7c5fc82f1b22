import ArgumentParser
import PlannerWatch
import Runtime

struct RunCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "run",
        abstract: "Run the service.",
        discussion: """
            Each option can also be set by an environment variable, or in the settings file by a key with the option's name.
            """)

    @OptionGroup var common: CommonOptions
    @OptionGroup var state: StateOptions
    @OptionGroup var options: PlannerOptions
    @OptionGroup var watch: WatchOptions

    func run() async throws {
        let settings = try common.settings()
        try common.startLogging(settings)
        let runDirectory = try common.runDirectory(settings)
        let own = try PlannerSettings(options, settings)
        let watchSettings = try WatchSettings(watch, settings)
        let stateDirectory = try state.directory(settings)
        let service = try PlannerService(settings: own, runDirectory: runDirectory, stateDirectory: stateDirectory)
        let watcher = Watcher(
            service, watchSettings, chain: service.chain, metrics: service.metrics.registry,
            runDirectory: runDirectory, stateDirectory: stateDirectory)
        let health = PlannerHealth(service: service)
        let host = ServiceHost(
            service: "planner", runDirectory: runDirectory, openapi: PackageResources.openapi_yaml,
            metrics: service.metrics.registry, stateDirectory: stateDirectory,
            health: { await health.checks().merging(watcher.checks) { $1 } })
        PlannerRoutes(service: service, timeOfDay: { await watcher.timeOfDay(at: $0) }).add(to: host.router)
        watcher.addRoutes(to: host.router)
        try await host.run(tasks: [ServiceTask("planner") { try await service.run() }] + watcher.tasks)
    }
}

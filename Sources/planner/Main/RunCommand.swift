import ArgumentParser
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

    func run() async throws {
        let settings = try common.settings()
        try common.startLogging(settings)
        let runDirectory = try common.runDirectory(settings)
        let own = try PlannerSettings(options, settings)
        let stateDirectory = try state.directory(settings)
        let service = try PlannerService(settings: own, runDirectory: runDirectory, stateDirectory: stateDirectory)
        let access = ViewerAccess(service)
        let alerts = AlertSender(service, runDirectory: runDirectory)
        let history = HistoryStore(directory: stateDirectory, chain: service.chain)
        let bridge = own.broker.map { HomeAssistantBridge(service, $0, runDirectory: runDirectory) }
        let health = PlannerHealth(service: service, alerts: alerts, bridge: bridge)
        let host = ServiceHost(
            service: "planner", runDirectory: runDirectory, openapi: PackageResources.openapi_yaml,
            metrics: service.metrics.registry, health: { await health.checks() })
        PlannerRoutes(service: service).add(to: host.router)
        let certificate = WebCertificate(folder: stateDirectory, name: own.name)
        let page =
            own.webPort == 0 ? nil : WebPage(port: own.webPort, fingerprint: (try? certificate.fingerprint()) ?? "")
        SeatRoutes(service: service, access: access, alerts: alerts, page: page).add(to: host.router)
        var tasks = [
            ServiceTask("planner") { try await service.run() }, ServiceTask("history") { try await history.run() },
            ServiceTask("alerts") { try await alerts.run() },
        ]
        if let bridge { tasks.append(ServiceTask("the MQTT broker") { try await bridge.run() }) }
        if own.webPort != 0 {
            let web = WebServer(service: service, access: access, history: history, runDirectory: runDirectory)
            tasks.append(ServiceTask("the page") { try await web.run(port: own.webPort, certificate: certificate) })
        }
        try await host.run(tasks: tasks)
    }
}

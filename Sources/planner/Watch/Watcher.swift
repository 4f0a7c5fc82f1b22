import ArgumentParser
import Contracts
import PlannerAPI
import PlannerStorage
import Runtime

/// The options of `planner run` for watching the site.
package struct WatchOptions: ParsableArguments {
    @Option(
        help:
            "The TCP port of the dashboard; 0 for none (POISE_WEB_PORT; default 0). Only browsers that `poise web` lets in see it."
    )
    var webPort: Int?

    @Option(
        help:
            "The MQTT broker that gets the state of this node and its apps, for Home Assistant and other programs, such as mqtt://USER:PASSWORD@localhost (POISE_MQTT)."
    )
    var mqtt: String?

    package init() {}
}

/// The validated ``WatchOptions``.
package struct WatchSettings: Sendable {
    /// 0 for no page.
    var webPort: Int
    var broker: BrokerAddress?

    /// - Throws: `SettingError`.
    package init(_ options: WatchOptions, _ settings: Settings) throws {
        webPort = try settings.integer("web-port", flag: options.webPort, default: 0, in: 0...65_535)
        broker = try settings.parsed("mqtt", flag: options.mqtt, BrokerAddress.init)
    }
}

/// Puts together what shows the site to people and other programs: the page, the history, the alerts and the MQTT bridge.
package struct Watcher: Sendable {
    /// They run until they are cancelled.
    package let tasks: [ServiceTask]
    private let routes: WatchRoutes
    private let history: HistoryStore
    private let bridge: HomeAssistantBridge?

    package init(
        _ service: any LocalSite, _ settings: WatchSettings, chain: ChainReader, metrics: Metrics,
        runDirectory: String, stateDirectory: String
    ) {
        let access = ViewerAccess(service)
        let alerts = AlertSender(service, runDirectory: runDirectory)
        let history = HistoryStore(service, directory: stateDirectory, chain: chain)
        var tasks = [
            ServiceTask("history") { try await history.run() }, ServiceTask("alerts") { try await alerts.run() },
        ]
        bridge = settings.broker.map { HomeAssistantBridge(service, $0, runDirectory: runDirectory) }
        if let bridge { tasks.append(ServiceTask("the MQTT broker") { try await bridge.run() }) }
        var page: (port: Int, certificate: WebCertificate)?
        if settings.webPort != 0 {
            let certificate = WebCertificate(folder: stateDirectory, name: service.deviceName)
            // `poise web` may ask for its fingerprint at once. The server reports a failure.
            _ = try? certificate.renew()
            page = (settings.webPort, certificate)
            let web = WebServer(
                service: service, access: access, history: history, port: settings.webPort, metrics: metrics,
                runDirectory: runDirectory)
            tasks.append(ServiceTask("the page") { try await web.run(certificate: certificate) })
        }
        routes = WatchRoutes(service: service, access: access, alerts: alerts, page: page)
        (self.tasks, self.history) = (tasks, history)
    }

    /// Adds its routes to those of `planner.sock`.
    package func addRoutes(to router: ServiceRouter) {
        routes.add(to: router)
        history.add(to: router)
    }

    package func timeOfDay(at blockTime: Int64) async -> Int64 { await history.timeOfDay(at: blockTime) }

    /// Its part of planner's health.
    package var checks: [String: HealthCheck] {
        ["alerts": routes.alerts.check, "mqtt": bridge?.check].compactMapValues { $0 }
    }
}

import ArgumentParser
import Contracts
import Runtime
import Transport

/// The options of `gossip run`.
struct GossipOptions: ParsableArguments {
    @OptionGroup var site: SiteOptions

    @Option(
        help:
            "First devices to connect to, host or host:port, separated by commas (POISE_PEERS). Others are found through them."
    )
    var peers: String?

    @Option(help: "The TCP port for other devices (POISE_GOSSIP_PORT; default 7700).")
    var gossipPort: Int?

    @Option(help: "The TCP port of this device's migrator (POISE_MIGRATOR_PORT; default 7701).")
    var migratorPort: Int?

    @Option(
        help: """
            This device's address for other devices, host or host:port (POISE_ADVERTISE; default: the local address \
            of the route to them).
            """)
    var advertise: String?

    @Option(help: "Milliseconds between two reports (POISE_REPORT_INTERVAL_MS; default 1000).")
    var reportIntervalMs: Int?
}

/// The checked settings of `gossip run`.
struct GossipSettings: Sendable {
    static let defaultPort = 7_700

    var site: SiteSettings
    var peers: [Endpoint]
    var port: Int
    var migratorPort: Int
    var advertise: Endpoint?
    var reportInterval: Int64

    /// - Throws: `SettingError`.
    init(_ options: GossipOptions, _ settings: Settings) throws {
        site = try SiteSettings(options.site, settings)
        port = try settings.integer("gossip-port", flag: options.gossipPort, default: Self.defaultPort, in: 1...65_535)
        migratorPort = try settings.integer(
            "migrator-port", flag: options.migratorPort, default: 7_701, in: 1...65_535)
        reportInterval = Int64(
            try settings.integer("report-interval-ms", flag: options.reportIntervalMs, default: 1_000, in: 100...60_000)
        )
        peers = try settings.list("peers", flag: options.peers, limit: 256).map { text in
            do { return try Endpoint(parsing: text, defaultPort: Self.defaultPort) } catch {
                throw SettingError("POISE_PEERS: \(error)")
            }
        }
        let port = port
        advertise = try settings.parsed("advertise", flag: options.advertise) {
            try Endpoint(parsing: $0, defaultPort: port)
        }
    }
}

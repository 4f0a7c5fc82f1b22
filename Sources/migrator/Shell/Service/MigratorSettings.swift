import ArgumentParser
import Runtime

struct MigratorOptions: ParsableArguments, Sendable {
    @OptionGroup var device: DeviceOptions

    @Option(
        help: "TCP port for other devices' migrators (POISE_MIGRATOR_PORT, the same as for gossip; default 7701).")
    var port: Int?

    @Option(help: "TCP port of this device's gossip, which apps must not reach (POISE_GOSSIP_PORT; default 7700).")
    var gossipPort: Int?

    @Option(help: "The TCP port of the dashboard, which also answers at the virtual IP (POISE_WEB_PORT; default 0).")
    var webPort: Int?

    @Option(help: "The cluster's name (POISE_SITE; default poise).")
    var site: String?

    @Option(
        help: """
            Docker's data folder, with the same path as Docker has for it (POISE_DOCKER_ROOT; default /var/lib/docker). \
            Checkpoints, writable layers and volumes are read and written there.
            """)
    var dockerRoot: String?

    @Option(
        name: .customLong("minimum-free-mib"),
        help: "MiB that must stay free on Docker's disk when an app moves here (POISE_MINIMUM_FREE_MIB; default 256).")
    var minimumFreeMiB: Int?

    @Option(
        help: ArgumentHelp(
            """
            yes: the cluster also installs the updates of this device's system. no: it neither restarts the device nor \
            installs Poise there (POISE_MAINTENANCE; default ordered: only by `poise reboot` and `poise upgrade`).
            """, valueName: "yes|no|ordered"))
    var maintenance: String?
}

struct MigratorSettings: Sendable {
    static let defaultPort = 7701

    var port: Int
    /// Of gossip and migrator: open for other devices, closed for apps.
    var servicePorts: [UInt16]
    /// 0 for none.
    var pagePort: UInt16
    var site: String
    var device: DeviceSettings
    var dockerRoot: String
    /// Bytes that must stay free on Docker's disk.
    var minimumFree: Int64
    /// `yes`, `no` or `ordered`.
    var maintenance: String

    init(_ options: MigratorOptions, _ settings: Settings) throws {
        port = try settings.integer("migrator-port", flag: options.port, default: Self.defaultPort, in: 1...65_535)
        let gossipPort = try settings.integer("gossip-port", flag: options.gossipPort, default: 7_700, in: 1...65_535)
        servicePorts = [UInt16(gossipPort), UInt16(port)]
        pagePort = UInt16(try settings.integer("web-port", flag: options.webPort, default: 0, in: 0...65_535))
        site = try settings.string("site", flag: options.site, default: "poise")
        device = try DeviceSettings(options.device, settings)
        dockerRoot = try settings.string("docker-root", flag: options.dockerRoot, default: "/var/lib/docker")
        while dockerRoot.count > 1, dockerRoot.hasSuffix("/") { dockerRoot.removeLast() }
        let free = try settings.integer(
            "minimum-free-mib", flag: options.minimumFreeMiB, default: 256, in: 0...16_777_216)
        minimumFree = Int64(free) << 20
        maintenance = try settings.choice(
            "maintenance", flag: options.maintenance, default: "ordered", of: ["yes", "no", "ordered"])
        guard dockerRoot.hasPrefix("/"), dockerRoot.count > 1 else {
            throw SettingError(
                "POISE_DOCKER_ROOT is \"\(dockerRoot)\": it must be the absolute path of Docker's data folder")
        }
    }
}

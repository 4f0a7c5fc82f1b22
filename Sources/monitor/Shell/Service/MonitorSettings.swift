import ArgumentParser
import Contracts
import MonitorCore
import Runtime

/// The options of `run` and `sample --direct`.
struct MonitorOptions: ParsableArguments, Sendable {
    @OptionGroup var device: DeviceOptions

    @Option(
        help: ArgumentHelp(
            """
            If monitor is started by root, it runs as this user, who can only read what Docker says about containers \
            (POISE_USER; default: stay root).
            """, valueName: "id"))
    var user: Int?

    @Option(help: "Milliseconds from one sample to the next (POISE_SAMPLE_INTERVAL_MS; default 500).")
    var sampleIntervalMs: Int?

    @Option(
        help: "The device's CPU capacity in thousandths of a core (POISE_CPU_MILLICORES; default: as Docker reports).")
    var cpuMillicores: Int?

    @Option(help: "The device's memory in bytes (POISE_RAM_BYTES; default: as Docker reports).")
    var ramBytes: Int?

    @Option(
        help: "The disk's capacity, reads and writes together (POISE_DISK_BYTES_PER_SECOND; default 50000000).")
    var diskBytesPerSecond: Int?

    @Option(
        help: "The network's capacity, both directions together (POISE_NETWORK_BYTES_PER_SECOND; default 125000000).")
    var networkBytesPerSecond: Int?

    @Option(
        help: ArgumentHelp(
            "Labels of this device, for apps' constraints (POISE_LABELS; default none).", valueName: "floor=1,camera="))
    var labels: String?

    @Option(
        help: ArgumentHelp(
            "Whether this device only votes. Then monitor needs no Docker (POISE_WITNESS; default no).",
            valueName: "yes|no"))
    var witness: String?
}

struct MonitorSettings: Sendable {
    var device: DeviceSettings
    var user: Int?
    var configuration: MonitorConfiguration

    var isWitness: Bool { configuration.labels[Facts.witnessLabel] != nil }

    /// - Throws: `SettingError`.
    init(_ options: MonitorOptions, _ settings: Settings) throws {
        device = try DeviceSettings(options.device, settings)
        user = try settings.optionalInteger("user", flag: options.user, in: 1...65_534)
        let bytes = 1...1 << 50
        configuration = MonitorConfiguration(
            interval: Int64(
                try settings.integer(
                    "sample-interval-ms", flag: options.sampleIntervalMs, default: 500, in: 100...60_000)),
            cpuMillicores: try settings.optionalInteger("cpu-millicores", flag: options.cpuMillicores, in: 1...1 << 30),
            ramBytes: try settings.optionalInteger("ram-bytes", flag: options.ramBytes, in: bytes),
            diskBytesPerSecond: try settings.integer(
                "disk-bytes-per-second", flag: options.diskBytesPerSecond, default: 50_000_000, in: bytes),
            networkBytesPerSecond: try settings.integer(
                "network-bytes-per-second", flag: options.networkBytesPerSecond, default: 125_000_000, in: bytes),
            labels: try settings.labels(flag: options.labels), paths: device.paths, dataFolders: device.dataFolders,
            hostNetwork: device.hostNetwork,
            acceptsMoves: device.acceptsMoves)
        let witness = try settings.choice("witness", flag: options.witness, default: "no", of: ["yes", "no"])
        configuration.labels[Facts.witnessLabel] = witness == "yes" ? witness : nil
    }
}

import ArgumentParser
import Contracts
import Runtime

/// The executable. `run` starts the service; the other commands are for its operator.
@main struct MonitorMain: AsyncParsableCommand {
    static func main() async { await runCommandLine() }

    static let configuration = CommandConfiguration(
        commandName: "monitor",
        abstract: "Measures the resource usage of a device and its apps, twice a second.",
        discussion: """
            Apps are the running containers with the label poise.app=NAME. Poise sets it, and poise.incarnation=N. The \
            usage is relative to the device's capacity.
            """,
        version: poiseVersion,
        subcommands: [RunCommand.self, HealthCommand<MonitorMain>.self, SampleCommand.self, TopCommand.self])
}

import ArgumentParser
import Contracts
import Runtime

/// The executable. `run` starts the service; the other commands are for its operator.
@main struct MigratorMain: AsyncParsableCommand {
    static func main() async { await runCommandLine() }

    static let configuration = CommandConfiguration(
        commandName: "migrator",
        abstract: "Starts, stops and moves this device's apps as the cluster has decided.",
        discussion: """
            A running app moves with its memory: it is checkpointed here, sent to the other device and restored there. If \
            a step fails, it continues here.
            """,
        version: poiseVersion,
        subcommands: [
            RunCommand.self, HealthCommand<MigratorMain>.self, MovesCommand.self, LogsCommand.self, NetworkCommand.self,
            PreflightCommand.self, RuntimeCommand.self, HoldCommand.self, OperatorKeyCommand.self,
        ])
}

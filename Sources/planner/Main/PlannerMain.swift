import ArgumentParser
import Contracts
import PlannerAPI
import Runtime

/// The program `planner`: the service, and what its health check and the installer ask.
@main struct PlannerMain: AsyncParsableCommand {
    static func main() async { await runCommandLine() }

    static let configuration = CommandConfiguration(
        commandName: "planner",
        abstract: "Decides together with the cluster's other nodes where each app runs.",
        discussion: "`planner run` is the service that runs on each node. The command `poise` manages the cluster.",
        version: poiseVersion,
        subcommands: [RunCommand.self, HealthCommand<PlannerMain>.self, OperatorCommand.self, AnswerCommand.self])
}

/// A cluster needs the key before its services can start.
private struct OperatorCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "operator", abstract: "Create the operator's key for a new cluster.",
        subcommands: [CreateKeyCommand.self, ShowKeyCommand.self])
}

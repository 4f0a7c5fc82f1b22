import ArgumentParser
import Contracts
import PlannerCommands
import Runtime

/// The program `planner`: the service, and the commands that ask it.
@main struct PlannerMain: AsyncParsableCommand {
    static func main() async { await runCommandLine() }

    static let configuration = CommandConfiguration(
        commandName: "planner",
        abstract: "Decides together with the cluster's other nodes where each app runs.",
        discussion: """
            `planner run` is the service that runs on each node. The other commands ask the service of the node on which you \
            run them.
            """,
        version: poiseVersion,
        subcommands: [RunCommand.self, HealthCommand<PlannerMain>.self] + CommandTable.ungrouped,
        groupedSubcommands: CommandTable.groups)
}

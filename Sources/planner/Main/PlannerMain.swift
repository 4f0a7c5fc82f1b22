import ArgumentParser
import Contracts
import Runtime

/// The program `planner`: the service, and the commands that ask it.
@main struct PlannerMain: AsyncParsableCommand {
    static func main() async { await runCommandLine() }

    static let configuration = CommandConfiguration(
        commandName: "planner",
        abstract: "Decides together with the site's other nodes where each app runs.",
        discussion: """
            `planner run` is the service that runs on each node. The other commands ask the service of the node on which you \
            run them.
            """,
        version: poiseVersion,
        subcommands: [RunCommand.self, HealthCommand<PlannerMain>.self, SimulateCommand.self],
        groupedSubcommands: [
            CommandGroup(
                name: "Apps",
                subcommands: [
                    SubmitCommand.self, ConfigCommand.self, AppsCommand.self, ExplainCommand.self, MoveCommand.self,
                    RemoveCommand.self, VolumesCommand.self,
                ]),
            CommandGroup(
                name: "Site",
                subcommands: [
                    NodesCommand.self, WebCommand.self, AlertsCommand.self, ProgramsCommand.self, DrainCommand.self,
                    UndrainCommand.self, PrepareShutdownCommand.self,
                    InviteCommand.self,
                    LeaveCommand.self, RotateCommand.self,
                    DismissCommand.self, RecoverCommand.self,
                    ConfigureCommand.self, OperatorCommand.self,
                ]),
            CommandGroup(name: "Chain", subcommands: [ChainCommand.self]),
        ])
}

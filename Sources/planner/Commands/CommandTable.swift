import ArgumentParser

/// The commands that ask a running site, as the help lists them.
package enum CommandTable {
    package static let ungrouped: [any ParsableCommand.Type] = [SimulateCommand.self]

    package static let groups = [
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
    ]
}

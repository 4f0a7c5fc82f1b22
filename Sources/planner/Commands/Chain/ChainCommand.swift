import ArgumentParser
import Contracts
import PlannerStorage
import Runtime

struct ChainCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "chain", abstract: "Show, export or verify the chain of blocks.",
        subcommands: [ChainShowCommand.self, ChainExportCommand.self, ChainVerifyCommand.self])
}

extension StateOptions {
    /// The directory that a command reads. It is not created.
    func existingDirectory(_ common: CommonOptions) throws -> String {
        try common.settings().string("state", flag: stateDirectory, default: "/var/lib/poise")
    }
}

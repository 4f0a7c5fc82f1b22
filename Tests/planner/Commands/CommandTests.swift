import ArgumentParser
import Testing

@testable import PlannerCommands
@testable import planner

@Suite struct CommandTests {
    /// All commands as they are typed, without `planner`.
    private static let commands: [[String]] = {
        func paths(of command: any ParsableCommand.Type, _ path: [String]) -> [[String]] {
            [path]
                + command.configuration.subcommands.flatMap { subcommand in
                    paths(of: subcommand, path + [subcommand.configuration.commandName ?? ""])
                }
        }
        return paths(of: PlannerMain.self, []).filter { $0 != ["simulate"] }
    }()

    @Test(arguments: commands) func hasAHelpText(command: [String]) {
        do {
            // The parser returns its help command, which throws the text.
            var help = try PlannerMain.parseAsRoot(command + ["--help"])
            try help.run()
            Issue.record("--help was ignored")
        } catch {
            #expect(PlannerMain.exitCode(for: error) == .success)
            let text = PlannerMain.fullMessage(for: error)
            let usage = (["planner"] + command).joined(separator: " ")
            #expect(text.contains("OVERVIEW: ") && text.contains("USAGE: \(usage)"), "\(text)")
        }
    }

    @Test func passesAllOptionsToTheSimulator() throws {
        let command = try PlannerMain.parseAsRoot(["simulate", "--nodes", "5", "--help"])
        #expect((command as? SimulateCommand)?.options == ["--nodes", "5", "--help"])
    }
}

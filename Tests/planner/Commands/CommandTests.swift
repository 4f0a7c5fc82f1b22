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

@Suite struct VersionCheckTests {
    @Test(arguments: ["0.5.0", "0.10.0", "1.0.0"]) func aNewerPlannerGetsNoOrder(version: String) {
        #expect(throws: (any Error).self) { try OperatorClient.check(plannerVersion: version, own: "0.4.1") }
    }

    @Test(arguments: ["0.3.0", "0.4.0", "0.4.9", ""]) func othersDo(version: String) throws {
        try OperatorClient.check(plannerVersion: version, own: "0.4.1")
    }
}

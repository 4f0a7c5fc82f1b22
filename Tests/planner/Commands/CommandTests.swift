import ArgumentParser
import PlannerDocuments
import Testing
import Transport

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

@Suite struct UpgradeCheckTests {
    private func node(_ name: String, format: Int, absent: Bool = false) throws -> NodeStatus {
        let text = """
            {"id":"\(String(repeating: "0", count: 64))","name":"\(name)","present":\(!absent),"absent":\(absent),
            "leaving":false,"drained":false,"stuck":{},"reachable":\(!absent),"movesRunningApps":true,
            "format":\(format),"siteFormat":3,"apps":[]}
            """
        return try JSON.decode(from: Array(text.utf8))
    }

    @Test func theRefusalNamesTheDevicesThatHoldTheFormatBack() throws {
        let upgraded = [try node("attic", format: 6), try node("cellar", format: 5)]
        #expect(UpgradeCheck.refusal(upgraded) == nil)
        let old = [try node("shed", format: 4), try node("roof", format: 3, absent: true)]
        let text = "\(try #require(UpgradeCheck.refusal(upgraded + old)))"
        #expect(text.contains("missing on roof, shed") && text.contains("run the installer there"))
        let silent = try #require(UpgradeCheck.refusal(upgraded + [try node("roof", format: 6, absent: true)]))
        #expect("\(silent)".contains("without roof"))
    }

    private func isChecked(_ line: String) throws -> Bool {
        let words = line.split(separator: " ").map(String.init)
        let command = try #require(CommandTable.commands.first { $0.name == words[0] })
        return command.needsUpgradedCluster(with: Array(words[1...]))
    }

    @Test(arguments: ["up", "move web", "backup a.tar", "adopt shop", "volumes rm data", "backups now", "uninstall"])
    func changesAreChecked(line: String) throws { #expect(try isChecked(line)) }

    @Test(arguments: [
        "ps", "nodes", "doctor", "logs", "volumes", "volumes ls --json", "backups", "backups list", "upgrade a.run",
        "reboot --all", "dismiss roof", "recover", "prepare-shutdown", "uninstall --force",
    ])
    func lookingAndUpgradingAreNot(line: String) throws { #expect(try !isChecked(line)) }
}

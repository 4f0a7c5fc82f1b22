import ArgumentParser
import PlannerDocuments
import Testing
import Transport

@testable import poise

@Suite struct CommandTableTests {
    /// All commands as they are typed, without `poise`.
    private static let lines: [String] = {
        func lines(of command: any ParsableCommand.Type, _ line: String) -> [String] {
            [line] + command.configuration.subcommands.flatMap { lines(of: $0, "\(line) \($0._commandName)") }
        }
        return CommandTable.commands.flatMap { command in
            (command.type.map { lines(of: $0, command.name) } ?? [command.name]) + command.aliases
        }
    }()

    @Test func eachCommandHasItsNameInTheTable() {
        for command in CommandTable.commands { #expect(command.type?._commandName ?? command.name == command.name) }
    }

    @Test(arguments: lines) func asksForHelpBeforeAnyMistakeIsFound(line: String) throws {
        #expect(try invocation("\(line) --help").parse() == nil)
    }

    @Test func passesAllOptionsToTheSimulator() throws {
        #expect(try typed("simulate --nodes 5 -v", as: SimulateCommand.self).options == ["--nodes", "5", "-v"])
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
        let typed = try invocation(line)
        return typed.needsUpgradedCluster(try #require(try typed.parse()))
    }

    @Test(arguments: ["up", "move web", "backup a.tar", "adopt shop", "volumes rm data", "backups now", "uninstall"])
    func changesAreChecked(line: String) throws { #expect(try isChecked(line)) }

    @Test(arguments: [
        "ps", "nodes", "doctor", "logs", "volumes", "volumes ls --json", "backups", "backups list", "upgrade a.run",
        "reboot --all", "dismiss roof", "recover --without roof", "prepare-shutdown", "uninstall --force",
    ])
    func lookingAndUpgradingAreNot(line: String) throws { #expect(try !isChecked(line)) }
}

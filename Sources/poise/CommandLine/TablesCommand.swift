import ArgumentParser
import Compose
import Transport

/// What scripts/reference makes the help and the reference from.
struct TablesCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "tables", abstract: "Print the commands and the keys of Compose files as JSON.",
        shouldDisplay: false)

    private struct Tables: Encodable {
        var commands = CommandTable.all
        var daily = CommandTable.daily
        var differences = ComposeDifferences()
        var keys = ComposeFile.keyTables
    }

    @Flag(help: "Print the options of all commands instead.") var options = false

    func run() throws { print(options ? Poise._dumpHelp() : try JSON.pretty(Tables())) }
}

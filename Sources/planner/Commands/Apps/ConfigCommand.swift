import ArgumentParser
import Compose
import Contracts
import Runtime
import Transport

struct ConfigCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "config",
        abstract: "Show what Poise has understood of a Compose file.",
        discussion: """
            The output is a Compose file in the long form that `docker compose config --format json` writes. It needs \
            no cluster.
            """)

    @OptionGroup var compose: ProjectOptions

    @Option(help: ArgumentHelp("For compatibility with Docker Compose: the output is always JSON.", valueName: "json"))
    var format = "json"

    @Flag(name: .shortAndLong, help: "Only check the file.") var quiet = false
    @Flag(name: .customLong("services"), help: "Print only the names of the services.") var listsServices = false

    func validate() throws {
        guard compose.file != nil else { throw ValidationError("Name a Compose file: `planner config apps.yaml`") }
        guard format == "json" else { throw ValidationError("--format is json.") }
    }

    func run() throws {
        guard let content = try compose.read()?.content else { return }
        for warning in content.warnings { Console.show("warning: \(warning)") }
        guard !quiet else { return }
        let services = Set(content.apps.map { $0.replicatedService ?? $0.service }).sorted()
        print(listsServices ? services.joined(separator: "\n") : try JSON.pretty(ComposeDocument(content)))
    }
}

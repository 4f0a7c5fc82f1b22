import ArgumentParser
import Compose
import Contracts
import Runtime
import Transport

struct ConfigCommand: StagedCommand {
    static let configuration = CommandConfiguration(
        commandName: "config",
        abstract: "Show what Poise has understood of a Compose file.",
        discussion: """
            With --format yaml, --images, --volumes or another flag of `docker compose config`, that program answers.

            \(ProjectOptions.search)

            The output is a Compose file in the long form that `docker compose config --format json` writes. It needs \
            no cluster.
            """)

    enum Format: String, ExpressibleByArgument { case json, yaml }

    /// The flags that only Docker Compose can answer.
    enum FileQuestion: String, EnumerableFlag {
        case images, profiles, variables, volumes
        case resolveImageDigests = "resolve-image-digests"
        case noConsistency = "no-consistency"
        case noInterpolate = "no-interpolate"
        case noNormalize = "no-normalize"
        case noPathResolution = "no-path-resolution"

        static func help(for value: Self) -> ArgumentHelp? { .hidden }
    }

    @OptionGroup var compose: ProjectOptions
    @Option(
        help: ArgumentHelp("With yaml, Docker Compose prints the file. By default it is JSON.", valueName: "json|yaml"))
    var format: Format?
    @Flag(name: .shortAndLong, help: "Only check the file.") var quiet = false
    @Flag(name: .customLong("services"), help: "Print only the names of the services.") var listsServices = false
    @Flag var questions: [FileQuestion] = []
    @Option(help: .hidden) var hash: String?
    @Option(name: .shortAndLong, help: .hidden) var output: String?

    /// For `docker compose config`; nil if Poise answers itself.
    private var flagsForDockerCompose: [String]? {
        guard format == .yaml || !questions.isEmpty || hash != nil || output != nil else { return nil }
        let values = [("--format", format?.rawValue), ("--hash", hash), ("--output", output)]
        return questions.map { "--\($0.rawValue)" } + values.compactMap { name, value in value.map { "\(name)=\($0)" } }
            + (quiet ? ["--quiet"] : []) + (listsServices ? ["--services"] : [])
    }

    func prepare(_ invocation: inout Invocation) throws {
        guard !compose.readsInput(invocation) else {
            guard flagsForDockerCompose == nil else { throw ValidationError("These flags need a file, and not -.") }
            return
        }
        guard let flags = flagsForDockerCompose else {
            return try invocation.readProject(compose.choice.value, among: compose.arguments)
        }
        let choice = invocation.choose(compose.choice.value, among: compose.arguments, isFile: Files.isFile)
        try UserProject(choice).showAsDockerCompose(flags + invocation.services(among: compose.arguments))
        throw ExitCode.success
    }

    func run(_ invocation: Invocation) async throws {
        let content = try compose.selection(invocation).read().content
        for warning in content.warnings { Console.show("warning: \(warning)") }
        guard !quiet else { return }
        let services = Set(content.apps.map { $0.replicatedService ?? $0.service }).sorted()
        print(listsServices ? services.joined(separator: "\n") : try JSON.pretty(ComposeDocument(content)))
    }
}

import ArgumentParser

/// The options before the command. They end at the verb, because `-f` may mean something else after it, as in
/// `poise -f shop.yaml logs -f`. ArgumentParser would give both to the parent of a subcommand.
struct GlobalOptions: ParsableCommand {
    static let configuration = CommandConfiguration(commandName: "poise", usage: "poise [--host DEVICE] [COMMAND]")

    @Option(defaultAsFlag: "", parsing: .next) var host: String?
    @OptionGroup var choice: ChoiceOptions
    @Flag var dryRun = false
    /// These only change how Docker Compose prints.
    @Option(name: [.customLong("ansi"), .customLong("progress"), .customLong("parallel")]) var ignored: [String] = []
    @Option var handover: Handover?
    @Argument(parsing: .captureForPassthrough) var command: [String] = []

    static func read(_ arguments: [String]) throws -> GlobalOptions {
        let options: GlobalOptions
        do { options = try parse(arguments) } catch { throw ExitCode.report(mistake: error, of: Self.self) }
        // SSH would take a destination that begins with a hyphen for an option.
        guard options.host.map({ !$0.isEmpty && !$0.hasPrefix("-") }) != false else {
            throw Failure("--host needs a device: poise --host pi@attic ps")
        }
        return options
    }
}

/// The options of Docker Compose that choose a project. They stand before the command, or after one that reads a file.
struct ChoiceOptions: ParsableArguments {
    @Option(name: .shortAndLong, help: "A Compose file. Repeatable.") var file: [String] = []

    @Option(
        name: [.customShort("p"), .long, .customLong("project-name")],
        help: "The project's name. By default the file's `name:`, else the name of its folder.")
    var project: String?

    @Option(help: ArgumentHelp("Also take the services with this profile. Repeatable.", valueName: "name"))
    var profile: [String] = []

    @Option(help: ArgumentHelp("Take variables from this file instead of `.env`. Repeatable.", valueName: "file"))
    var envFile: [String] = []

    @Option(help: ArgumentHelp("The folder that paths in the file begin at.", valueName: "folder"))
    var projectDirectory: String?

    var value: ProjectChoice {
        ProjectChoice(files: file, name: project, profiles: profile, envFiles: envFile, directory: projectDirectory)
    }
}

/// Which Compose project the user means.
struct ProjectChoice: Equatable {
    var files: [String] = []
    var name: String?
    var profiles: [String] = []
    var envFiles: [String] = []
    var directory: String?

    var isEmpty: Bool { self == ProjectChoice() }

    /// As `docker compose` and `poise` take it before a command.
    var arguments: [String] {
        let options = [
            ("-f", files), ("-p", name.map { [$0] } ?? []), ("--profile", profiles), ("--env-file", envFiles),
            ("--project-directory", directory.map { [$0] } ?? []),
        ]
        return options.flatMap { option, values in values.flatMap { [option, $0] } }
    }

    func followed(by later: ProjectChoice) -> ProjectChoice {
        ProjectChoice(
            files: files + later.files, name: later.name ?? name, profiles: profiles + later.profiles,
            envFiles: envFiles + later.envFiles, directory: later.directory ?? directory)
    }
}

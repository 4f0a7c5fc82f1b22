import ArgumentParser

/// The images of `build:` that a command builds. A client must know that, to send their files or to build them itself.
struct ImageBuild {
    /// None for all.
    var services: [String]
    var withDependencies: Bool
    /// Whether the user has asked for `--build-here`.
    var isOnClient: Bool
    var isDryRun: Bool
    /// The flags for `docker compose build`, if the build is all that the command does.
    var flags: [String]?
}

protocol BuildingCommand: StagedCommand {
    /// Nil if it builds nothing.
    func imageBuild(_ invocation: Invocation) -> ImageBuild?
}

/// The arguments of `build` and `push`. Docker Compose gets the undeclared flags, as each version has others.
struct PassedArguments: ParsableArguments {
    @OptionGroup var choice: ChoiceOptions
    @Option(help: .hidden) var progress: String?
    @Flag(help: .hidden) var dryRun = false
    @Argument(parsing: .allUnrecognized, help: .hidden) var rest: [String] = []

    /// Services and Compose files.
    var names: [String] { rest.filter { !$0.hasPrefix("-") } }
    var flags: [String] {
        rest.filter { $0.hasPrefix("-") } + (progress.map { ["--progress", $0] } ?? []) + (dryRun ? ["--dry-run"] : [])
    }

    func project(_ invocation: Invocation) throws -> DeliveredProject {
        guard let project = try invocation.deliveredProject() else {
            throw Failure("name services or a Compose file: poise help \(invocation.verb)")
        }
        return project
    }
}

struct BuildCommand: BuildingCommand {
    static let configuration = CommandConfiguration(
        commandName: "build", abstract: "Build images for the next `up`.",
        discussion: """
            The apps keep running. The next `poise up` on this device updates those that have a new image. Flags such \
            as --no-cache, and --build-arg, are passed to `docker compose build`.

            \(ProjectOptions.search)
            """)

    @OptionGroup var passed: PassedArguments
    @Flag(help: ArgumentHelp(ImageDelivery.help)) var buildHere = false
    @Flag(help: .hidden) var withDependencies = false
    // These have values, which must not be taken for services.
    @Option(help: .hidden) var buildArg: [String] = []
    @Option(help: .hidden) var ssh: [String] = []
    @Option(help: .hidden) var builder: String?
    @Option(name: .shortAndLong, help: .hidden) var memory: String?

    private var flags: [String] {
        let single = [("--builder", builder), ("--memory", memory)].compactMap { name, value in
            value.map { [name, $0] }
        }
        let repeated = buildArg.map { ["--build-arg", $0] } + ssh.map { ["--ssh", $0] }
        return passed.flags + (single + repeated).flatMap(\.self) + (withDependencies ? ["--with-dependencies"] : [])
    }

    func imageBuild(_ invocation: Invocation) -> ImageBuild? {
        ImageBuild(
            services: invocation.services(among: passed.names), withDependencies: withDependencies,
            isOnClient: buildHere, isDryRun: passed.dryRun, flags: flags)
    }

    func prepare(_ invocation: inout Invocation) throws {
        try invocation.readProject(passed.choice.value, among: passed.names)
    }

    func run(_ invocation: Invocation) async throws {
        let project = try passed.project(invocation)
        try project.compose(["build"] + flags + invocation.services(among: passed.names))
        guard !passed.dryRun else { return }
        for image in Set(project.facts.builtImages.values).sorted().filter(Docker.hasImage) {
            try await Installation.facts.noteBuild(of: image)
        }
    }
}

struct PushCommand: StagedCommand {
    static let configuration = CommandConfiguration(
        commandName: "push", abstract: "Push built images to their registries.",
        discussion: """
            The cluster doesn't need this, because devices get images from each other. Flags are passed to `docker \
            compose push`.

            \(ProjectOptions.search)
            """)

    @OptionGroup var passed: PassedArguments

    func prepare(_ invocation: inout Invocation) throws {
        try invocation.readProject(passed.choice.value, among: passed.names)
    }

    func run(_ invocation: Invocation) async throws {
        // With the user's logins. A build would leave files of root in that folder, but a push doesn't.
        try passed.project(invocation).compose(["push"] + passed.flags + invocation.services(among: passed.names)) {
            $0.setting(["DOCKER_CONFIG": DockerLogins.folder])
        }
    }
}

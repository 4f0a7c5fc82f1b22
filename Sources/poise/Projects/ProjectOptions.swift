import ArgumentParser
import Compose
import Contracts
import FoundationEssentials
import Runtime

/// The arguments of `up`, `diff` and `config`: which Compose file they read, and which of its services.
struct ProjectOptions: ParsableArguments {
    static let search = "The command finds the file and the project as `docker compose` does."

    @Argument(help: ArgumentHelp("A Compose file, or - for standard input.", valueName: "file"))
    var first: String?

    @Argument(help: ArgumentHelp("Only this service, and those that it depends on.", valueName: "service"))
    var others: [String] = []

    @OptionGroup var choice: ChoiceOptions

    @Flag(help: "Leave out the services that the named ones depend on.") var noDeps = false

    @Option(help: ArgumentHelp("Run so many replicas, whatever the file says. Repeatable.", valueName: "service=count"))
    var scale: [ProjectSelection.Scale] = []

    /// Services and Compose files, in any order.
    var arguments: [String] { ((first.map { [$0] } ?? []) + others).filter { $0 != "-" } }

    func validate() throws { for scale in scale { try scale.validate() } }

    /// Whether the standard input has the file. Poise reads that without Docker Compose, and it has no folder.
    func readsInput(_ invocation: Invocation) -> Bool {
        first == "-" || others.contains("-") || invocation.choice.followed(by: choice.value).files == ["-"]
    }

    func selection(_ invocation: Invocation) throws -> ProjectSelection {
        let project = try invocation.deliveredProject()
        guard project != nil || readsInput(invocation) else {
            throw Failure("name services or a Compose file: poise help \(invocation.verb)")
        }
        return ProjectSelection(
            source: project.map { .delivered($0) } ?? .standardInput(invocation.choice.followed(by: choice.value)),
            services: invocation.services(among: arguments), noDeps: noDeps, scale: scale)
    }
}

/// Some services of a Compose project, or all of them.
struct ProjectSelection {
    enum Source {
        case delivered(DeliveredProject)
        case standardInput(ProjectChoice)
    }

    struct Scale: ExpressibleByArgument {
        var service: String
        var count: Int

        init?(argument: String) {
            let parts = argument.lowercased().split(separator: "=")
            guard parts.count == 2, let count = Int(parts[1]) else { return nil }
            service = String(parts[0])
            self.count = count
        }

        func validate() throws {
            guard !(1...ComposeFile.appLimit).contains(count) else { return }
            throw ValidationError(
                "A service has 1 to \(ComposeFile.appLimit) replicas. For none, use `poise down \(service)`.")
        }
    }

    struct Project {
        /// With only the chosen services.
        var content: ComposeFile.Content
        /// The apps of the services that the user has named; all, if none is named.
        var named: Set<String>
        /// See ``ResolvedProject``.
        var logins: [String: String]
        var builtImages: Set<String>
        var commit: String?
    }

    var source: Source
    var services: [String] = []
    var noDeps = false
    var scale: [Scale] = []

    var delivered: DeliveredProject? { if case .delivered(let project) = source { project } else { nil } }

    func read() throws -> Project {
        let input = delivered?.resolved
        var file = try composeFile()
        file.scales = Dictionary(scale.map { ($0.service, $0.count) }, uniquingKeysWith: { $1 })
        var content = try file.read()
        content.inactiveServices += input?.inactiveServices ?? []
        _ = try Self.apps(of: scale.map(\.service), among: content.apps)
        let named = try Self.apps(of: services, among: content.apps)
        let chosen = noDeps ? named : Self.withDependencies(named, among: content.apps)
        content.unselected = content.apps.filter { !chosen.contains($0.name) }
        content.apps.removeAll { !chosen.contains($0.name) }
        return Project(
            content: content, named: named, logins: input?.logins ?? [:], builtImages: input?.builtImages ?? [],
            commit: input?.commit)
    }

    private static func apps(of services: [String], among all: [AppSpecification]) throws(InputError) -> Set<String> {
        let names = services.map { $0.lowercased() }
        let known = all.map { $0.replicatedService ?? $0.service }
        if let unknown = names.first(where: { !known.contains($0) }) {
            throw InputError(
                "there is neither a service nor a file `\(Table.printable(String(unknown.prefix(80))))`",
                AppLookup.suggestion(for: unknown, among: known) ?? "`poise config --services` lists the services")
        }
        return Set(zip(all, known).filter { names.isEmpty || names.contains($1) }.map(\.0.name))
    }

    /// Apps that only share data don't need each other.
    private static func withDependencies(_ names: Set<String>, among all: [AppSpecification]) -> Set<String> {
        let needed = all.filter { names.contains($0.name) }.flatMap { app in
            app.dependencies.filter { $0.condition != .sameNode }.map(\.app) + [app.networkOwner].compactMap(\.self)
        }
        return names.isSuperset(of: needed) ? names : withDependencies(names.union(needed), among: all)
    }

    private func composeFile() throws -> ComposeFile {
        let environment = ProcessInfo.processInfo.environment
        switch source {
        case .delivered(let project):
            try project.checkFolder()
            let folder = project.projectFolder
            // As with Docker Compose, the environment counts before the file `.env`.
            let saved = try? folder.text(of: ".env").map { try ComposeVariables.read($0, known: environment) }
            var variables = project.resolved.variables.merging(environment) { own, _ in own }
            for (name, value) in saved ?? [] where variables[name] == nil { variables[name] = value }
            return ComposeFile(
                name: project.file, bytes: project.resolved.document, project: nil, folder: folder,
                isNamedByFolder: false, original: (try? Files.read(project.file, limit: ComposeFile.byteLimit)) ?? [],
                variables: variables, profiles: [])
        case .standardInput(let choice):
            guard choice.envFiles.isEmpty, choice.directory == nil else {
                throw InputError(
                    "a file on standard input has no folder", "leave out --env-file and --project-directory")
            }
            return ComposeFile(
                name: "standard input", bytes: try Files.read("-", limit: ComposeFile.byteLimit),
                project: try choice.name.map { name throws(InputError) in try ComposeProject.validated(name) },
                folder: nil, isNamedByFolder: false, original: nil, variables: environment,
                profiles: Set(choice.profiles))
        }
    }
}

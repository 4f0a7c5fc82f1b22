import ArgumentParser
import Compose
import Contracts
import FoundationEssentials
import Glibc
import Runtime

/// Which Compose file a command reads, and how.
struct ProjectOptions: ParsableArguments {
    @Argument(help: ArgumentHelp("A Compose file, or - for standard input.", valueName: "file"))
    var file: String?

    @Argument(help: ArgumentHelp("Only this service, and those that it depends on.", valueName: "service"))
    var services: [String] = []

    @Flag(help: "Leave out the services that the named ones depend on.") var noDeps = false

    @Option(
        name: [.customShort("p"), .customLong("project-name")],
        help: ArgumentHelp(
            "The project's name. By default the file's `name:`, else the name of its folder.",
            valueName: "project"))
    var project: String?

    @Option(help: ArgumentHelp("Also run services with this profile. Repeatable.", valueName: "name"))
    var profile: [String] = []

    @Option(help: ArgumentHelp("Take variables from this file instead of `.env`. Repeatable.", valueName: "file"))
    var envFile: [String] = []

    @Option(
        help: ArgumentHelp(
            "Standard input is what `docker compose config` has made of this file. Errors name its lines.",
            valueName: "file"))
    var source: String?

    @Option(
        help: ArgumentHelp(
            "This file or folder comes with the apps that mount it, as if it lay beside the Compose file. Repeatable.",
            valueName: "path"))
    var beside: [String] = []

    @Option(help: ArgumentHelp("Run so many replicas, whatever the file says. Repeatable.", valueName: "service=count"))
    var scale: [Scale] = []

    // For `poise`: this file has what `--source` expects on standard input.
    @Option(help: .hidden) var document: String?
    // For `poise`: the project's folder instead of the working directory, and where this computer has its files.
    @Option(help: .hidden) var projectFolder: String?
    @Option(help: .hidden) var projectPlace: String?

    struct Scale: ExpressibleByArgument {
        var service: String
        var count: Int

        init?(argument: String) {
            let parts = argument.lowercased().split(separator: "=")
            guard parts.count == 2, let count = Int(parts[1]) else { return nil }
            service = String(parts[0])
            self.count = count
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

    func validate() throws {
        guard let wrong = scale.first(where: { !(1...ComposeFile.appLimit).contains($0.count) }) else { return }
        throw ValidationError(
            "A service has 1 to \(ComposeFile.appLimit) replicas. For none, use `planner down \(wrong.service)`.")
    }

    /// - Returns: nil if no file is named.
    func read() throws -> Project? {
        guard let path = file else { return nil }
        let project = try project.map { name throws(InputError) in try ComposeProject.validated(name) }
        let folder = folder(of: path)
        let input = source == nil ? nil : try ResolvedProject(document ?? path)
        var file = ComposeFile(
            name: source ?? (path == "-" ? "standard input" : path), bytes: try input?.document ?? Self.bytes(path),
            project: project,
            folder: folder,
            isNamedByFolder: path != "-", original: source.map { (try? Self.bytes($0)) ?? [] },
            variables: try input?.variables.merging((try? variables(folder)) ?? [:]) { own, _ in own }
                ?? variables(folder),
            profiles: Set(profile))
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
                AppLookup.suggestion(for: unknown, among: known) ?? "`planner config --services` lists the services")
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

    static func bytes(_ path: String, limit: Int = ComposeFile.byteLimit) throws -> [UInt8] {
        guard let input = path == "-" ? fdopen(dup(STDIN_FILENO), "r") : fopen(path, "re") else {
            throw InputError(
                "can't read \(path): \(String(cString: strerror(errno)))",
                "check the path, or pass the file on standard input (-)")
        }
        defer { fclose(input) }
        // One byte more than allowed shows that the file is too large.
        let bytes = [UInt8](unsafeUninitializedCapacity: limit + 1) { $1 = fread($0.baseAddress, 1, limit + 1, input) }
        guard ferror(input) == 0 else {
            throw InputError("can't read \(path): \(String(cString: strerror(errno)))", "name a Compose file")
        }
        return bytes
    }

    /// The environment, and the file `.env` beside the Compose file. The environment counts first, as with Docker.
    private func variables(_ folder: ProjectFolder?) throws -> [String: String] {
        var values = ProcessInfo.processInfo.environment
        let files = envFile.isEmpty ? [".env"] : envFile
        for file in files {
            guard let text = try folder?.text(of: file) else {
                guard envFile.isEmpty else { throw InputError("the file `\(file)` doesn't exist", "check --env-file") }
                continue
            }
            for (name, value) in try ComposeVariables.read(text, known: values) where values[name] == nil {
                values[name] = value
            }
        }
        return values
    }

    /// The file's folder; for standard input, the working directory. In a service's container that is the root folder, which has no
    /// files for apps.
    private func folder(of path: String) -> ProjectFolder? {
        if path == "-", let projectFolder {
            return projectPlace.map { ProjectFolder(path: projectFolder, others: beside, place: $0) }
        }
        guard let place = realpath(path == "-" ? "." : path, nil) else { return nil }
        defer { free(place) }
        let parts = String(cString: place).split(separator: "/")
        let folder = "/" + parts.dropLast(path == "-" ? 0 : 1).joined(separator: "/")
        return path == "-" && folder == "/" ? nil : ProjectFolder(path: folder, others: beside)
    }
}

import ArgumentParser
import Compose
import FoundationEssentials
import Glibc
import Runtime

/// Which Compose file a command reads, and how.
struct ProjectOptions: ParsableArguments {
    @Argument(help: ArgumentHelp("A Compose file, or - for standard input.", valueName: "file"))
    var file: String?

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

    /// - Returns: nil if no file is named.
    func read() throws -> ComposeFile.Content? { try readWithLogins()?.content }

    /// - Returns: also ``ResolvedProject/logins``.
    func readWithLogins() throws -> (content: ComposeFile.Content, logins: [String: String])? {
        guard let path = file else { return nil }
        let project = try project.map { name throws(InputError) in try ComposeProject.validated(name) }
        let folder = folder(of: path)
        let input = source == nil ? nil : try ResolvedProject(path)
        let content = try ComposeFile(
            name: source ?? (path == "-" ? "standard input" : path), bytes: try input?.document ?? Self.bytes(path),
            project: project,
            folder: folder,
            isNamedByFolder: path != "-", original: source.map { (try? Self.bytes($0)) ?? [] },
            variables: try input?.variables.merging((try? variables(folder)) ?? [:]) { own, _ in own }
                ?? variables(folder),
            profiles: Set(profile)
        ).read()
        return (content, input?.logins ?? [:])
    }

    static func bytes(_ path: String, limit: Int = ComposeFile.byteLimit) throws -> [UInt8] {
        guard let input = path == "-" ? fdopen(dup(STDIN_FILENO), "r") : fopen(path, "re") else {
            throw InputError(
                "can't read \(path): \(String(cString: strerror(errno)))",
                "check the path. A container doesn't see the node's files: pass the file on standard input (-)")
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
        guard let place = realpath(path == "-" ? "." : path, nil) else { return nil }
        defer { free(place) }
        let parts = String(cString: place).split(separator: "/")
        let folder = "/" + parts.dropLast(path == "-" ? 0 : 1).joined(separator: "/")
        return path == "-" && folder == "/" ? nil : ProjectFolder(path: folder, others: beside)
    }
}

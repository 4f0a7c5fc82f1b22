import Glibc
import PlannerCommands

/// A project that was read as the user, on this computer or another, and whose files are here.
struct DeliveredProject {
    /// The exit status of `up` if both the user and an app have changed files.
    private static let conflict: Int32 = 3
    private static let systemFolders = [
        "bin", "dev", "etc", "lib", "lib64", "proc", "run", "sbin", "sys", "usr", "var",
    ]

    let bytes: [UInt8]
    /// Where its files are, and where they were for the user.
    let place, folder: String
    let file: String
    let facts: ProjectFacts
    private let resolved: ResolvedProject

    init(_ bytes: [UInt8], place: String, folder: String, file: String) throws {
        (self.bytes, self.place, self.folder, self.file) = (bytes, Files.absolute(place), folder, file)
        resolved = ResolvedProject(bytes)
        facts = try resolved.facts(folder: folder)
    }

    /// Whatever an app mounts from a project's folder is copied for it, which must not happen to the system's files.
    var isInSystemFolder: Bool {
        let parts = folder.split(separator: "/").map(String.init)
        guard let top = parts.first else { return true }
        let isSystem =
            parts.count == 1 || parts[1] == "local" || parts.count == 2 && ["bin", "lib", "sbin"].contains(parts[1])
        return Self.systemFolders.contains(top) && isSystem
    }

    /// The options by which a command reads it.
    func options(document: MemoryFile) -> [String] {
        let beside = place == folder ? facts.beside.filter(Files.exists) : []
        return [
            "-", "--source", file, "--document", document.path, "--project-folder", folder, "--project-place", place,
        ]
            + beside.flatMap { ["--beside", $0] }
    }

    // MARK: Images

    /// Docker Compose, for the project as it was read. That has only the services of the chosen profiles, and still
    /// names those.
    ///
    /// - Parameter adjust: gets the program before it starts.
    func compose(_ words: [String], adjust: (Program) -> Program = \.self) throws {
        let isCopy = place != folder && words.first == "build"
        let json = isCopy ? Array(try resolved.forBuild(at: place, insteadOf: folder).utf8) : Array(resolved.unfolded)
        let document = try MemoryFile(json)
        defer { withExtendedLifetime(document) {} }
        try adjust(Docker.program(["compose", "-f", "-", "--profile", "*"] + words).with(input: document.stream)).run()
    }

    /// The services with `build` that a command with these words is for.
    func builtServices(for words: [String]) throws -> [String] {
        let named = Set(try ProjectArguments(words).services)
        let needed = words.contains("--no-deps") ? named : facts.needed(by: named)
        return facts.builtImages.keys.filter { named.isEmpty || needed.contains($0) }.sorted()
    }

    func lacksImage(ofAny services: [String]) -> Bool {
        !services.compactMap { facts.builtImages[$0] }.allSatisfy(Docker.hasImage)
    }

    /// Other devices get the images from this one.
    func build(_ services: [String], always: Bool) throws {
        guard !services.isEmpty, always || lacksImage(ofAny: services) else { return }
        try compose(["build"] + services) { $0.with(output: .file(STDERR_FILENO)) }
    }

    // MARK: Commands

    /// Runs `submit` or `config` on it, after the builds that this needs.
    ///
    /// - Parameters:
    ///   - words: the user's.
    ///   - more: options that only the command understands.
    func run(_ command: String, _ words: [String], more: [String] = []) async throws {
        guard !isInSystemFolder else { throw Failure("put \(file.name) into a folder of its own, not into \(folder)") }
        let buildFlags = ["--build", "--no-build"]
        let choice = words.last(where: buildFlags.contains)
        var words = words.filter { !buildFlags.contains($0) }
        if command == "submit", !words.contains("--dry-run") {
            if place == folder { try FolderReturn.remember(facts) }
            if choice != "--no-build" { try build(try builtServices(for: words), always: choice != nil) }
            if choice == "--build", !facts.builtImages.isEmpty { words.append("--built") }
        }
        let document = try MemoryFile(bytes)
        try await Self.repeatingAfterConflict { replacement in
            try await ClusterCommand([command] + options(document: document) + more + words + replacement).run()
        }
    }

    /// If `up` finds files that both sides have changed, this asks the user, and repeats it with one more flag.
    static func repeatingAfterConflict(_ attempt: ([String]) async throws -> Void) async throws {
        do { try await attempt([]) } catch let status as Status
            where status.code == conflict && isatty(STDERR_FILENO) == 1
        {
            // The standard input has the project.
            guard Terminal.ask("Replace the app's files with yours? [yes/no] ", from: STDERR_FILENO) == "yes" else {
                throw status
            }
            try await attempt(["--replace-files"])
        }
    }
}

extension DeviceCommand {
    /// After `--resolved PLACE FOLDER FILE --`, the standard input has the project. All released clients send that.
    private func deliveredProject() throws -> (project: DeliveredProject, words: [String])? {
        guard words.first == "--resolved" else { return nil }
        guard words.count >= 5, words[4] == "--" else { throw Failure("the client is damaged: copy it again") }
        let bytes = Files.readToEnd(STDIN_FILENO)
        return (try DeliveredProject(bytes, place: words[1], folder: words[2], file: words[3]), Array(words[5...]))
    }

    func runOnProject() async throws {
        let verb = command.name
        // With a service it has become `up`.
        guard verb != "scale" else { throw Failure("name a service and its replicas: poise scale web=3") }
        if command.needs.contains(.key) { try Installation.needKey(unlessIn: words) }
        let dryRun = verb == "diff" ? ["--dry-run"] : []
        guard let (project, typed) = try deliveredProject() else {
            guard command.type != nil else { throw Failure("name services or a Compose file: poise help \(verb)") }
            // A file on standard input has no folder.
            return try await ask((verb == "down" ? [] : ["--project-folder", "/"]) + dryRun + words)
        }
        let words = typed.map { $0 == ImageDelivery.flag && verb == "up" ? "--build" : $0 }.filter {
            $0 != ImageDelivery.flag
        }
        switch verb {
        // From a client of version 0.2.
        case "down": try await ask(["--project", project.facts.name] + words)
        // A build would leave files of root in the user's folder, but a push doesn't.
        case "push": try project.compose(["push"] + words) { $0.setting(["DOCKER_CONFIG": DockerLogins.folder]) }
        case "build":
            try project.compose(["build"] + words)
            guard !words.contains("--dry-run") else { return }
            for image in Set(project.facts.builtImages.values).sorted().filter(Docker.hasImage) {
                try await Installation.facts.noteBuild(of: image)
            }
        default: try await project.run(command.target[1], words + dryRun)
        }
    }

    /// After `--project-in PATH FOLDER FILE`, that path has the project with the service.
    func runOnce() async throws {
        var (rest, project) = (words, DeliveredProject?.none)
        if words.count >= 4, words[0] == "--project-in", let bytes = Files.bytes(of: words[1]) {
            project = try DeliveredProject(bytes, place: words[2], folder: words[2], file: words[3])
            rest.removeFirst(4)
        }
        let index = Invocation.indexOfApp(in: rest)
        let (own, appAndCommand) = (rest[..<index].filter { $0 != "--build" }, rest[index...])
        let rebuilds = own.count < index
        guard let project, let service = appAndCommand.first, !project.isInSystemFolder, Installation.hasKey else {
            guard !rebuilds else {
                throw Failure("--build needs the operator's key, and a service of the Compose file in this folder")
            }
            return try await ask(rest)
        }
        let services = try project.builtServices(for: [service])
        // An app whose image was built on another device needs no build here.
        if !rebuilds, project.lacksImage(ofAny: services),
            (try? await Installation.facts.app(named: "\(service).\(project.facts.name)")) != nil
        {
            return try await ask(rest)
        }
        try project.build(services, always: rebuilds)
        let document = try MemoryFile(project.bytes)
        defer { withExtendedLifetime(document) {} }
        let offer = project.options(document: document).map { "--project-argument=\($0)" }
        try await ask(own + offer + (rebuilds ? ["--built"] : []) + appAndCommand)
    }
}

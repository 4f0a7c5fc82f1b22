import ArgumentParser
import Transport

/// A command that needs more than its own options: files and variables of the user, or its command line.
protocol StagedCommand: ParsableCommand {
    /// Reads what only the user can, on the computer where the command was typed.
    func prepare(_ invocation: inout Invocation) throws
    /// Runs on the device, as root.
    func run(_ invocation: Invocation) async throws
}

extension StagedCommand {
    func prepare(_ invocation: inout Invocation) throws {}
}

/// What the user has typed, and what was read as that user.
struct Invocation {
    /// The device that `--host` names.
    let host: String?
    /// The options before the command that choose a project. For a command that only needs the project's name,
    /// ``prepare(_:)`` replaces them by that.
    var choice: ProjectChoice
    let verb: String
    /// The words after the verb. Another process gets them unchanged.
    let words: [String]
    /// Nil if the verb is no command.
    let entry: UserCommand?
    var handover: Handover
    /// The ``ResolvedProject``, if this process has read it.
    var document: [UInt8]?
    /// Whether an earlier process has read as the user.
    private let isHandedOver: Bool

    init(_ arguments: [String]) throws {
        let options = try GlobalOptions.read(arguments)
        (host, choice) = (options.host, options.choice.value)
        (handover, isHandedOver) = (options.handover ?? Handover(), options.handover != nil)
        verb = options.command.first ?? (options.dryRun ? "up" : "status")
        words = (options.dryRun ? ["--dry-run"] : []) + options.command.dropFirst()
        entry = CommandTable.command(named: verb)
    }

    /// Whether the command runs on this computer.
    var isHere: Bool { host == nil && Installation.hasServices }

    func needs(_ need: UserCommand.Need) -> Bool { entry?.needs.contains(need) == true }

    /// Subcommands that only list need none, and neither does a device that leaves without the cluster's help.
    func needsUpgradedCluster(_ command: any ParsableCommand) -> Bool {
        needs(.upgradedCluster) && (command as? UninstallCommand)?.force != true
            && !["list", "status"].contains(type(of: command)._commandName)
    }

    /// The command with its typed options; nil if the words ask for help, or the verb is no command.
    ///
    /// - Throws: the exit status of a mistake, after it has told the user of that.
    func parse() throws -> (any ParsableCommand)? {
        guard let entry else { return nil }
        let command: any ParsableCommand
        do {
            command =
                entry.type == nil
                ? try ServiceCommand.parseAsRoot(words)
                : try Poise.parseAsRoot([entry.name] + (needs(.command) ? words.map(ProcessOptions.spelled) : words))
        } catch {
            try Help.explain(unknownAmong: words, of: entry.name)
            throw ExitCode.report(mistake: error, of: Poise.self)
        }
        // For `--help`, ArgumentParser returns a command of its own. One such as `chain` only groups others.
        let found = type(of: command)
        guard found._commandName != "help", found.configuration.subcommands.isEmpty else { return nil }
        guard choice.isEmpty || needs(.project) || needs(.projectName) || needs(.chosenProject) else {
            throw ValidationError("\(entry.name) is for no project: remove the options before it.")
        }
        return command
    }

    /// Reads the project and the variables that the command needs, unless an earlier process has.
    mutating func prepare(_ command: any ParsableCommand) throws {
        if !isHandedOver { try (command as? any StagedCommand)?.prepare(&self) }
        guard needs(.projectName) || needs(.chosenProject) else { return }
        // With `--host` alone, a command means all apps of the cluster.
        let isImplied = needs(.projectName) || (command as? AppsCommand)?.narrows == true
        let usesFolder = isImplied && host == nil && !isHandedOver
        choice = ProjectChoice(
            name: try handover.removal?.project ?? UserProject.name(of: choice, orFolder: usesFolder))
    }

    func run(_ command: any ParsableCommand) async throws {
        if let staged = command as? any StagedCommand { return try await staged.run(self) }
        if var asynchronous = command as? any AsyncParsableCommand { return try await asynchronous.run() }
        var synchronous = command
        try synchronous.run()
    }

    /// The same command for another process.
    ///
    /// - Parameter alwaysHandsOver: whether that process must not read as the user, also if nothing was found here.
    func arguments(alwaysHandsOver: Bool = false) throws -> [String] {
        (alwaysHandsOver || !handover.isEmpty ? try handover.arguments : []) + choice.arguments + [verb] + words
    }

    /// As the user has typed it, without what only skips a question.
    var title: String {
        (["poise"] + choice.arguments + [verb] + words.filter { $0 != "--yes" && $0 != "-y" }).joined(separator: " ")
    }
}

// MARK: - Projects

extension Invocation {
    /// Joins the options before and after the verb, and the files among the command's arguments.
    ///
    /// - Parameter isFile: whether a word that doesn't look like a path is a Compose file.
    mutating func choose(_ own: ProjectChoice, among arguments: [String], isFile: (String) -> Bool) -> ProjectChoice {
        let files = arguments.filter { word in
            word.contains("/") || [".yaml", ".yml", ".json"].contains(where: word.hasSuffix) || isFile(word)
        }
        handover.files = files.isEmpty ? nil : files
        // A later file overrides an earlier one, whichever of them has `-f`.
        func place(_ file: String) -> Int { words.firstIndex { $0 == file || $0.hasSuffix("=\(file)") } ?? 0 }
        var own = own
        own.files = (own.files + files).sorted { place($0) < place($1) }
        return choice.followed(by: own)
    }

    /// Those of the command's arguments that name no Compose file.
    func services(among arguments: [String]) -> [String] { arguments.filter { handover.files?.contains($0) != true } }

    /// Has Docker Compose read the project that the command is for.
    mutating func readProject(_ own: ProjectChoice, among arguments: [String], removesOrphans: Bool = false) throws {
        let chosen = choose(own, among: arguments, isFile: Files.isFile)
        var project = try UserProject(chosen, services: services(among: arguments))
        project.removesOrphans = removesOrphans
        try read(project)
    }

    mutating func read(_ project: UserProject) throws {
        document = try project.resolve(isHere: isHere)
        handover.project = Handover.Project(
            folder: project.folder, place: isHere ? project.folder : ".",
            file: isHere ? project.file : project.file.name)
    }

    /// The project that was read as the user. It may come from the standard input, so call this only once.
    func deliveredProject() throws -> DeliveredProject? {
        guard let project = handover.project else { return nil }
        let bytes = try document ?? Files.read(project.document ?? "-", limit: ResolvedProject.limit)
        return try DeliveredProject(bytes, place: project.place, folder: project.folder, file: project.file)
    }
}

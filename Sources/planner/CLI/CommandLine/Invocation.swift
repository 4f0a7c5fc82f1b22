import PlannerCommands

/// What the user has typed. As with `docker compose`, the options that choose a project can stand before the command.
struct Invocation: Equatable {
    enum Input { case nothing, answers, data }

    /// The options of Docker Compose that choose a project, and those that only change how it prints.
    static let choosing = ["-f", "--file", "-p", "--project-name", "--profile", "--env-file", "--project-directory"]
    private static let printing = ["--ansi", "--progress", "--parallel"]
    private static let readingProject = ["up", "submit", "diff", "config", "build", "push", "down"]
    /// By these, `exec` and `run` of Docker Compose leave the standard input alone.
    private static let withoutInput = ["--interactive=false", "-i=false"]
    /// The options of `exec` and `run` that have a value.
    private static let processOptions = [
        "-e", "-l", "-u", "-v", "-w", "--env", "--label", "--user", "--volume", "--workdir", "--entrypoint", "--index",
        "--cap-add", "--cap-drop", "--operator-key",
    ]
    static let helpWords = ["help", "--help", "-h"]

    /// The device that `--host` names.
    var host: String?
    /// The options that choose the project, unless the command has them among its own.
    var choice: [String] = []
    var verb: String
    var words: [String]

    init(_ arguments: [String]) throws(Failure) {
        var (rest, isDryRun) = (arguments[...], false)
        let options = Self.choosing + Self.printing + ["--host"]
        while let word = rest.first {
            if word == "--dry-run" {
                isDryRun = rest.popFirst() != nil
                continue
            }
            let name = word.hasPrefix("--") ? String(word.prefix { $0 != "=" }) : word
            guard options.contains(name) else { break }
            rest.removeFirst()
            let value = name == word ? rest.popFirst() : String(word.dropFirst(name.count + 1))
            guard name != "--host" || value?.first.map({ $0 != "-" }) == true else {
                throw Failure("--host needs a device: poise --host pi@attic ps")
            }
            guard let value else { throw Failure("\(name) needs a value") }
            if name == "--host" { host = value }
            if Self.choosing.contains(name) { choice += [name, value] }
        }
        verb = rest.popFirst() ?? (isDryRun ? "up" : "status")
        words = (isDryRun ? ["--dry-run"] : []) + rest
        if verb == "scale", words.contains(where: { $0.contains("=") }) { scaleByUp() }
        if Self.readingProject.contains(verb) { (words, choice) = (choice + words, []) }
    }

    private mutating func scaleByUp() {
        verb = "up"
        words = words.flatMap { word in
            word.contains("=") && !word.hasPrefix("-") ? ["--scale", word, String(word.prefix { $0 != "=" })] : [word]
        }
    }

    /// Takes out the flags of `exec` and `run` that only concern ``input``, and fills in what only the user's shell
    /// knows: the value for `-e NAME`, and the folder for `-v ./data:/data`.
    mutating func completeProcessOptions(variable: (String) -> String?, folder: String) {
        guard ["exec", "run"].contains(verb) else { return }
        let index = Self.indexOfApp(in: words)
        var (own, rest) = ([String](), words[..<index].filter { !Self.withoutInput.contains($0) }[...])
        while let word = rest.popFirst() {
            let name = String(word.prefix { $0 != "=" })
            let attached = name == word ? nil : String(word.dropFirst(name.count + 1))
            guard Self.processOptions.contains(name), let value = attached ?? rest.popFirst() else {
                own.append(word)
                continue
            }
            switch name {
            case "-e", "--env":
                own += value.contains("=") ? [name, value] : variable(value).map { [name, "\(value)=\($0)"] } ?? []
            case "-v", "--volume": own += [name, Self.mount(value, in: folder)]
            default: own += attached == nil ? [name, value] : [word]
            }
        }
        words = own + words[index...]
    }

    private static func mount(_ text: String, in folder: String) -> String {
        let source = text.prefix { $0 != ":" }
        guard [".", ".."].contains(source.prefix { $0 != "/" }) else { return text }
        return Files.absolute("\(folder)/\(source)") + text.dropFirst(source.count)
    }

    /// For the same command on another computer, or as another user.
    var arguments: [String] { choice + [verb] + words }

    /// What the command takes from a standard input that is no terminal. sudo and SSH drain that whether their program
    /// reads it or not, and it may be the rest of the user's script.
    var input: Input {
        let command = [verb, words.first ?? ""].joined(separator: " ")
        if verb == "attach" { return words.contains("--no-stdin") ? .nothing : .data }
        if ["exec", "run"].contains(verb) {
            let own = words[..<Self.indexOfApp(in: words)]
            return own.contains(where: (Self.withoutInput + ["-d", "--detach"]).contains) ? .nothing : .data
        }
        if ["domain add", "backups add"].contains(command) { return .data }
        if verb == "restore", words.contains("--site") { return .data }
        let values = words.compactMap { $0.split(separator: "=").last }
        if values.contains("-") || values.contains("/dev/stdin") || words.contains("--resolved") { return .data }
        if words.contains("--yes") || words.contains("-y") { return .nothing }
        if verb == "rm" { return words.contains("-f") || words.contains("--force") ? .nothing : .answers }
        let asking = [
            "adopt", "restore", "uninstall", "dismiss", "recover", "rollback", "volumes remove", "volumes rm",
            "volumes prune", "volumes bring-back", "volumes start-empty", "backups fetch", "backups refound",
        ]
        let asks =
            asking.contains(verb) || asking.contains(command)
            || verb == "configure" && words.contains { $0.hasPrefix("--isolation") }
        return asks ? .answers : .nothing
    }

    /// Whether it needs a project that Docker Compose can read, with its files. Standard input and single apps don't.
    var isForCompose: Bool {
        let others = ["-", "--help", "-h", "--image", "--specifications", "--resolved"]
        return Self.readingProject.contains(verb) && verb != "down"
            && !words.contains { others.contains(String($0.prefix { $0 != "=" })) }
    }

    /// Whether only Docker Compose can answer this `config`.
    var isAboutFile: Bool {
        let own = [
            "--hash", "--images", "--profiles", "--variables", "--volumes", "-o", "--output", "--resolve-image-digests",
            "--no-consistency", "--no-interpolate", "--no-normalize", "--no-path-resolution",
        ]
        let split = words.flatMap { $0.split(separator: "=", maxSplits: 1).map(String.init) }
        return verb == "config" && (split.contains(["--format", "yaml"]) || split.contains(where: own.contains))
    }

    /// The index of the app among the words of `exec` or `run`. What follows it is for the app.
    static func indexOfApp(in words: [String]) -> Int {
        var index = 0
        while index < words.count, words[index].hasPrefix("-"), !["-", "--"].contains(words[index]) {
            index += processOptions.contains(words[index]) ? 2 : 1
        }
        return min(index, words.count)
    }

    /// Whether its words ask for help.
    ///
    /// - Throws: if one of them is a flag of Docker Compose that makes no sense in a cluster.
    func asksForHelp(of command: UserCommand) throws(Failure) -> Bool {
        var own = command.needs.contains(.command) ? words[..<Self.indexOfApp(in: words)] : words[...]
        // After a project that was read elsewhere, the user's own words follow.
        if own.first != "--resolved" { own = own.prefix { $0 != "--" } }
        for word in own where word.hasPrefix("-") { try Help.refuse("\(command.name) \(word.prefix { $0 != "=" })") }
        return own.contains("--help") || own.contains("-h")
    }
}

/// The words of a command that reads a project, sorted by whom they are for.
struct ProjectArguments: Equatable {
    /// The options with a value, besides those that choose the project.
    static let withValue = [
        "--on", "--timeout", "-t", "--wait-timeout", "--protect", "--operator-key", "--format", "--scale",
        "--no-attach",
        "--build-arg", "--builder", "-m", "--memory", "--ssh", "--hash", "-o", "--output", "--rmi", "--attach",
        "--exit-code-from",
    ]

    var files: [String] = []
    var directory: String?
    /// For Docker Compose, without the files.
    var options: [String] = []
    /// For the command.
    var words: [String] = []
    /// Those of `words` that are neither options nor their values.
    var services: [String] = []

    init(_ arguments: [String], isFile: (String) -> Bool = { _ in false }) throws(Failure) {
        var rest = arguments[...]
        while let word = rest.popFirst() {
            let name = word.hasPrefix("--") ? String(word.prefix { $0 != "=" }) : word
            let attached = name == word ? nil : String(word.dropFirst(name.count + 1))
            if (Invocation.choosing + ["--project"]).contains(name) || Self.withValue.contains(word) {
                guard let value = attached ?? rest.popFirst() else { throw Failure("\(name) needs a value") }
                take(name, value)
            } else if name == "--pull" {
                // Docker Compose gives this flag a value.
                let flags = ["always": [name], "missing": [], "policy": [], "never": ["--pull-never"]]
                let policy = attached ?? (flags[rest.first ?? ""] == nil ? "always" : rest.removeFirst())
                words += flags[policy] ?? [word]
            } else if word.hasPrefix("-") {
                words.append(word)
            } else if word.contains("/") || [".yaml", ".yml", ".json"].contains(where: word.hasSuffix) || isFile(word) {
                files.append(word)
            } else {
                words.append(word)
                services.append(word)
            }
        }
    }

    private mutating func take(_ option: String, _ value: String) {
        switch option {
        case "-f", "--file": files.append(value)
        case "--project": options += ["-p", value]
        case _ where Self.withValue.contains(option): words += [option, value]
        default: options += [option, value]
        }
        if option == "--project-directory" { directory = value }
    }
}

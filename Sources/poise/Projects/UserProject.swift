import Compose
import FoundationEssentials
import Glibc
import Transport

/// A Compose project as the user sees it. Docker Compose reads it, with the user's variables, files and logins.
struct UserProject {
    static let fileNames = ["compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml"]

    private let choice: ProjectChoice
    /// Those that the user has named.
    private let services: [String]
    /// The first Compose file, whose lines errors name.
    let file: String
    let folder: String
    /// Whether the command removes the apps that have left the file.
    var removesOrphans = false

    /// Finds it as Docker Compose does.
    init(_ choice: ProjectChoice, services: [String] = []) throws {
        (self.choice, self.services) = (choice, services)
        guard let file = choice.files.first ?? Self.nearestFile else {
            throw Failure("name a Compose file: there is no compose.yaml in this folder")
        }
        guard Files.isFile(file) else { throw Failure("there is no file \(file)") }
        self.file = file
        folder = Files.absolute(choice.directory ?? file.folder)
        guard Files.isFolder(folder) else { throw Failure("there is no folder \(folder)") }
    }

    /// Nil unless there is such a project, and it has that service.
    init?(_ choice: ProjectChoice, offering service: String?) {
        try? self.init(choice, services: service.map { [$0] } ?? [])
        guard config(["--quiet"] + services).succeeds() else { return nil }
    }

    /// In the working directory, or in a folder above.
    static var nearestFile: String? {
        if let list = Environment["COMPOSE_FILE"] ?? SettingsFile(path: ".env")["COMPOSE_FILE"] {
            return list.split(separator: Environment["COMPOSE_PATH_SEPARATOR"] ?? ":").first.map(String.init)
        }
        if let name = fileNames.first(where: Files.isFile) { return name }
        let above = sequence(first: Files.workingDirectory) { $0 == "/" ? nil : $0.folder }.dropFirst()
        return above.flatMap { folder in fileNames.map { "\(folder == "/" ? "" : folder)/\($0)" } }.first(
            where: Files.isFile)
    }

    /// For a command that only needs to know which project the user means; nil for none.
    ///
    /// - Parameter orFolder: whether that of the working directory is meant if the user has chosen none.
    static func name(of choice: ProjectChoice, orFolder: Bool) throws -> String? {
        guard choice == ProjectChoice(name: choice.name) else { return try UserProject(choice).name() }
        guard choice.name == nil, orFolder else { return choice.name }
        return (try? UserProject(choice))?.config([]).answer.flatMap(name(in:))
    }

    private func name() throws -> String {
        let result = try config([]).result()
        guard result.succeeded else { throw unreadable }
        return Self.name(in: result.text) ?? ""
    }

    private static func name(in yaml: String) -> String? {
        yaml.lines.first { $0.hasPrefix("name: ") }?.trimmingPrefix("name: ").filter { !"\"'".contains($0) }
    }

    func document() throws -> Document {
        let result = try config(["--format", "json"]).result()
        guard result.succeeded else { throw unreadable }
        return try JSON.decode(Document.self, from: result.bytes)
    }

    /// The services that a document of the project lacks because of their profiles. Their apps are no orphans.
    func inactiveServices(in document: Document) throws -> [String] {
        guard let all = config(["--services"], profiles: ["*"]).answer else {
            guard removesOrphans else { return [] }
            throw Failure("Docker Compose can't read all profiles of \(file), so orphans can't be told from their apps")
        }
        return all.lines.filter { document["services"]?[$0] == nil }.sorted()
    }

    func showAsDockerCompose(_ words: [String]) throws {
        guard config(words).status() == 0 else { throw unreadable }
    }

    private func config(_ words: [String], profiles: [String] = []) -> Program {
        let options = choice.arguments + profiles.flatMap { ["--profile", $0] }
        return Docker.program(["compose"] + options + ["config"] + words).setting(["HOME": Environment.homeOfUser])
    }

    /// All that a device needs of the project besides its files, as `ResolvedProject` reads it.
    ///
    /// - Parameter isHere: whether the device has the files beside the project's folder too.
    func resolve(isHere: Bool = true) throws -> [UInt8] {
        // Docker Compose needs many seconds for a file that would be refused afterwards.
        for path in [file] + choice.files where Files.status(of: path)?.st_size ?? 0 > ComposeFile.byteLimit {
            throw Failure("\(path) is larger than \(ComposeFile.byteLimit >> 20) MiB: split it into several projects")
        }
        let (json, profiles) = (["--format", "json"], profilesOfServices)
        let document = try config(json, profiles: profiles).result()
        guard document.succeeded else { throw unreadable }
        // A secret or config can come from a variable. Only this user has it.
        let values = Self.values(in: document.bytes)
        var parts = ProcessInfo.processInfo.environment.filter { values.contains($0.key) }.map { "\($0)=\($1)" }
            .sorted()
        let images = try ResolvedProject(document.bytes).facts(folder: folder).images
        parts += Set(images.map(DockerLogins.registry)).sorted().map {
            "login:\($0)=\(DockerLogins.login(to: $0) ?? "")"
        }
        let inactive = try inactiveServices(in: try JSON.decode(Document.self, from: document.bytes))
        if !inactive.isEmpty { parts.append("profiles:inactive=\(inactive.joined(separator: ","))") }
        parts += choice.files.map { "file:compose=\(Files.absolute($0))" }
        parts += choice.envFiles.map { "file:env=\(Files.absolute($0))" }
        if let commit { parts.append("git:commit=\(commit)") }
        if !isHere {
            parts += ["folder:computer=\(UserFolder.hostName)", "folder:stamp=\(UserFolder(here: folder).stamp)"]
        }
        if isHere,
            ([file] + choice.files
                + Self.fileNames.map { "\(folder)/\($0.replacing("compose.", with: "compose.override."))" }).contains(
                    where: { Files.bytes(of: $0)?.contains(Array("..".utf8)) == true })
        {
            parts.append("=" + (config(json + ["--no-path-resolution"], profiles: profiles).answer ?? ""))
        }
        return document.bytes + parts.flatMap { [0] + $0.utf8 }
    }

    /// The short texts of a JSON document that are no keys, and some more.
    static func values(in json: [UInt8]) -> Set<String> {
        let longest = 256
        let pieces = json.split(separator: UInt8(ascii: "\""), omittingEmptySubsequences: false)
        let values = zip(pieces, pieces.dropFirst()).filter { $0.count <= longest && $1.first != UInt8(ascii: ":") }
        return Set(values.map { String(decoding: $0.0, as: UTF8.self) })
    }

    /// A service that the user names needs no `--profile`. The command tells of one that doesn't exist.
    private var profilesOfServices: [String] {
        guard !services.isEmpty, let text = config(["--format", "json"] + services).answer,
            let document = try? JSON.decode(Document.self, from: Array(text.utf8))
        else { return [] }
        return Set((document["services"]?.entries ?? [:]).values.flatMap { $0["profiles"]?.texts ?? [] }).sorted()
    }

    /// Nil unless Git tracks files of the folder.
    private var commit: String? {
        func git(_ words: String...) -> String? {
            Program(["git", "--no-optional-locks", "-C", folder] + words).answer
        }
        guard let commit = git("rev-parse", "--short=12", "HEAD"), git("ls-files")?.isEmpty == false else { return nil }
        return git("status", "--porcelain", "--untracked-files=no", "--", ".")?.isEmpty == false
            ? "\(commit)-dirty" : commit
    }

    private var unreadable: Failure {
        guard Docker.program("compose", "version").succeeds() else {
            return Failure("this needs Docker Compose on this computer: install it, or run the command on a device")
        }
        guard let (line, cause) = Self.mistake(in: Files.text(of: file) ?? "") else {
            return Failure("Docker Compose can't read \(file): it says why above")
        }
        return Failure("\(file):\(line): \(cause)")
    }

    /// Docker Compose names no cause for these three, and often another line.
    static func mistake(in text: String) -> (line: Int, cause: String)? {
        let mistakes = [
            (#/\s*```/#, "this line is a fence of Markdown: remove it, and the one at the end"),
            (#/[ ]*\t/#, "this line is indented with a tab, which YAML doesn't allow: use spaces"),
            (
                #/[ ]*(?:-[ ]*|[^ #"']*:[ ]*)?\u{A0}/#,
                "this line has a no-break space, as from a web page: use ordinary spaces"
            ),
        ]
        let lines = text.split(omittingEmptySubsequences: false, whereSeparator: \.isNewline)
        for (pattern, cause) in mistakes {
            if let index = lines.firstIndex(where: { $0.starts(with: pattern) }) { return (index + 1, cause) }
        }
        return nil
    }
}

/// What `docker login` has stored, also under sudo.
enum DockerLogins {
    private static let hub = "docker.io"
    private static let hubServer = "https://index.docker.io/v1/"

    /// The user's comes first.
    private static var folders: [String] {
        [Environment["DOCKER_CONFIG"] ?? "\(Environment.homeOfUser)/.docker", "\(Environment["HOME"] ?? "")/.docker"]
    }

    static var folder: String {
        Environment["DOCKER_CONFIG"] ?? folders.first { Files.isFile("\($0)/config.json") } ?? folders[1]
    }

    static func registry(of image: String) -> String {
        let first = image.prefix { $0 != "/" }
        return first != image && (first.contains(".") || first.contains(":") || first == "localhost")
            ? String(first) : hub
    }

    /// JSON, as a credential helper prints it or as config.json has it.
    static func login(to registry: String) -> String? {
        let server = registry == hub ? hubServer : registry
        for folder in folders {
            guard let config = try? JSON.decode(Document.self, from: Files.bytes(of: "\(folder)/config.json") ?? [])
            else {
                continue
            }
            let helper = (config["credHelpers"]?[server] ?? config["credsStore"])?.text.map {
                "docker-credential-\($0)"
            }
            let stored = helper.flatMap {
                try? Program($0, "get").result(quietly: true, given: Array("\(server)\n".utf8))
            }
            if let stored, stored.succeeded { return stored.text }
            if let entry = config["auths"]?[server], entry["auth"] != nil { return try? JSON.pretty(entry) }
        }
        return nil
    }
}

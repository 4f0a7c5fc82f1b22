import ArgumentParser
import Transport

/// This device's Docker, by its own command.
enum Docker {
    struct Container: Decodable {
        struct Mount: Decodable {
            var kind, source, target: String
            /// Of a volume.
            var name: String?
            var isWritable: Bool

            enum CodingKeys: String, CodingKey {
                case kind = "Type", source = "Source", target = "Destination", name = "Name", isWritable = "RW"
            }
        }

        var id, created: String
        var mounts: [Mount]
        private var path: String
        private var state, config, hostConfig: Document

        enum CodingKeys: String, CodingKey {
            case id = "Id", created = "Created", mounts = "Mounts", path = "Name"
            case state = "State", config = "Config", hostConfig = "HostConfig"
        }

        var name: String { String(path.dropFirst()) }
        var status: String { state["Status"]?.text ?? "" }
        var isRunning: Bool { state["Running"] == .truth(true) }
        var image: String { config["Image"]?.text ?? "" }

        /// As `docker update --restart` takes it.
        var restartPolicy: String {
            let policy = hostConfig["RestartPolicy"]
            guard let name = policy?["Name"]?.text, !name.isEmpty else { return "no" }
            guard case .integer(let count)? = policy?["MaximumRetryCount"], count > 0 else { return name }
            return "\(name):\(count)"
        }

        /// One of those that Docker Compose sets, such as `service`.
        func composeLabel(_ name: String) -> String? { label("com.docker.compose.\(name)") }
        func label(_ name: String) -> String? { config["Labels"]?[name]?.text }
    }

    static func program(_ words: [String]) -> Program { Program(["docker"] + words) }
    static func program(_ words: String...) -> Program { program(words) }

    /// Nil if Docker doesn't answer.
    static var folder: String? { program("info", "-f", "{{.DockerRootDir}}").answer }

    /// Those of them that exist.
    static func containers(_ names: [String]) throws -> [Container] {
        guard !names.isEmpty else { return [] }
        let result = try program(["container", "inspect"] + names).result(quietly: true)
        guard result.succeeded || result.errors.contains("No such container") else { throw silence(result) }
        return try JSON.decode([Container].self, from: result.bytes)
    }

    /// The IDs of the containers that match, such as `label=poise.app`.
    static func find(_ filter: String, onlyRunning: Bool = false) throws -> [String] {
        let result = try program("ps", onlyRunning ? "-q" : "-aq", "--filter", filter).result(quietly: true)
        guard result.succeeded else { throw silence(result) }
        return result.lines
    }

    /// Nil if there is no such volume.
    static func folder(ofVolume name: String) throws -> String? {
        let result = try program("volume", "inspect", "-f", "{{.Mountpoint}}", "--", name).result(quietly: true)
        guard result.succeeded || result.errors.lowercased().contains("no such volume") else { throw silence(result) }
        return result.succeeded ? result.text : nil
    }

    static func hasImage(_ name: String) -> Bool { program("image", "inspect", "--", name).succeeds() }

    static var takesPartialArchives: Bool {
        let words = program("info", "-f", "{{.Driver}} {{.ServerVersion}}").answer?.split(separator: " ") ?? []
        return words.count == 2 && DockerAPI.takesPartialArchives(driver: "\(words[0])", version: "\(words[1])")
    }

    /// Loads the images of an archive, or of the standard input for `-`.
    ///
    /// - Throws: `Failure` also if Docker has taken an image without all its files.
    static func load(_ file: String) async throws {
        let result = try program(file == "-" ? ["load"] : ["load", "-i", file]).with(input: .inherited).result()
        for line in result.lines { Terminal.say(line) }
        try ExitCode.check(result.status)
        let api = DockerAPI(socket: "/var/run/docker.sock", client: HTTPClient())
        for line in result.lines where line.hasPrefix("Loaded image") {
            let image = String(line.split(separator: " ").last ?? "")
            guard try await api.lacksFiles(ofImage: image) else { continue }
            throw Failure("Docker needs the layers that this archive of \(image) leaves out: send it all of them")
        }
    }

    private static func silence(_ result: Program.Result) -> Failure {
        Failure("Docker doesn't answer: see poise doctor. It says: \(result.errors.lines.last ?? "nothing")")
    }
}

extension Document {
    var text: String? { if case .text(let text) = self { text } else { nil } }
    var entries: [String: Document] { if case .map(let entries) = self { entries } else { [:] } }

    /// All texts in it, at any depth.
    var texts: [String] {
        switch self {
        case .text(let text): [text]
        case .list(let values): values.flatMap(\.texts)
        case .map(let values): values.values.flatMap(\.texts)
        default: []
        }
    }
}

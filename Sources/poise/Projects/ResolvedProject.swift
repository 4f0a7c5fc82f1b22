import Compose
import Contracts
import Runtime
import Transport

/// What `poise` has read as the user, with NUL between the parts: the project as Docker Compose has resolved it,
/// `NAME=VALUE` for each variable of the user that it names, and `=` with the project whose paths are as the user has
/// written them.
/// `login:REGISTRY=JSON` is what `docker login` has stored, and `git:commit=NAME` the commit of the project's folder.
/// `profiles:inactive=NAME,NAME` has the services that the document lacks because of their profiles.
/// `file:compose=PATH` and `file:env=PATH` are the files that the user has chosen, as absolute paths.
/// A client adds `folder:computer=NAME`, `folder:stamp=TEXT` and `folder:omitted=PATH`: see ``UserFolder``.
struct ResolvedProject {
    /// Bytes. Docker Compose writes each port of a range in seven lines, and the project may come twice.
    static let limit = 48 << 20
    private static let commitLimit = 80

    let document: [UInt8]
    /// By registry.
    private(set) var logins: [String: String] = [:]
    private(set) var variables: [String: String] = [:]
    private(set) var commit: String?
    private(set) var inactiveServices: [String] = []
    private(set) var composeFiles: [String] = []
    private(set) var envFiles: [String] = []
    /// By the word after `folder:`.
    private(set) var folderFacts: [String: [String]] = [:]
    private var written: [UInt8] = []
    /// ``document`` with each port by itself, as Docker Compose reads it.
    let unfolded: ArraySlice<UInt8>

    init(_ input: [UInt8]) {
        let parts = input.split(separator: 0, omittingEmptySubsequences: false)
        unfolded = parts[0]
        document = Self.foldingRanges(in: Array(parts[0]))
        for part in parts.dropFirst() {
            guard let end = part.firstIndex(of: UInt8(ascii: "=")) else { continue }
            let (name, value) = (String(decoding: part[..<end], as: UTF8.self), part[(end + 1)...])
            if name.isEmpty {
                written = Array(value)
            } else if name.hasPrefix("login:") {
                logins[String(name.dropFirst(6))] = String(decoding: value, as: UTF8.self)
            } else if name == "profiles:inactive" {
                inactiveServices = String(decoding: value, as: UTF8.self).split(separator: ",").map { $0.lowercased() }
            } else if name == "file:compose" {
                composeFiles.append(String(decoding: value, as: UTF8.self))
            } else if name == "file:env" {
                envFiles.append(String(decoding: value, as: UTF8.self))
            } else if name.hasPrefix("folder:") {
                folderFacts[String(name.trimmingPrefix("folder:")), default: []].append(
                    String(decoding: value, as: UTF8.self))
            } else if name == "git:commit" {
                commit = Table.printable(String(decoding: value.prefix(Self.commitLimit), as: UTF8.self))
            } else {
                variables[name] = String(decoding: value, as: UTF8.self)
            }
        }
    }

    /// Those of the services with `build`.
    var builtImages: Set<String> { (try? JSON.decode(Outline.self, from: document))?.builtImages ?? [] }

    /// Makes one entry of each range of ports again, if a service has many.
    private static func foldingRanges(in json: [UInt8]) -> [UInt8] {
        let key = Array(#""published""#.utf8)
        guard
            json.indices.count(where: { json[$0] == key[0] && json[$0...].starts(with: key) })
                > AppSpecification.listLimit,
            var project = try? JSON.decode(Document.self, from: json), case .map(let services)? = project["services"]
        else { return json }
        for (name, service) in services {
            guard let ports = service["ports"]?.elements, ports.count > AppSpecification.listLimit else { continue }
            project["services"]?[name]?["ports"] = .list(fold(ports))
        }
        return (try? Array(JSON.pretty(project).utf8)) ?? json
    }

    private static func fold(_ ports: [Document]) -> [Document] {
        var runs: [(entry: Document, numbers: ClosedRange<Int64>?)] = []
        for port in ports {
            guard case .integer(let number)? = port["target"], port["published"] == .text("\(number)") else {
                runs.append((port, nil))
                continue
            }
            var rest = port
            (rest["target"], rest["published"]) = (nil, nil)
            if let (entry, numbers) = runs.last, let numbers, entry == rest, numbers.upperBound == number &- 1 {
                runs[runs.count - 1].numbers = numbers.lowerBound...number
            } else {
                runs.append((rest, number...number))
            }
        }
        return runs.map { entry, numbers in
            guard let numbers else { return entry }
            var entry = entry
            let text = Document.text("\(numbers.lowerBound)-\(numbers.upperBound)")
            (entry["target"], entry["published"]) = (text, text)
            return entry
        }
    }

    /// What `poise` must know before it reads the project's files.
    func facts(folder: String) throws(InputError) -> ProjectFacts {
        guard let project = try? JSON.decode(Outline.self, from: document) else {
            throw InputError(
                "the project that Docker Compose has made can't be read", "check its size with `docker compose config`")
        }
        let above = ((try? JSON.decode(Outline.self, from: written))?.sources ?? []).filter {
            ($0 + "/").hasPrefix("../")
        }
        let files = [project.configs, project.secrets].flatMap { ($0 ?? [:]).values.compactMap(\.file) }
        let outside = above.map { Self.absolute($0, in: folder) } + files.filter { !$0.hasPrefix(folder + "/") }
        var facts = ProjectFacts(
            name: project.name ?? "", images: (project.services ?? [:]).values.compactMap(\.image).sorted(),
            builtImages: project.imagesByService, beside: Set(outside).sorted(),
            mountsOwnFiles: project.sources.contains { $0.hasPrefix(folder + "/") })
        facts.hasContentFiles = !files.isEmpty
        let own = ProjectFolder(path: folder)
        for (service, settings) in (project.services ?? [:]).sorted(by: { $0.key < $1.key }) {
            let app = AppSpecification.shortened("\(service.lowercased()).\(facts.name)")
            facts.dependencies[service] = (settings.depends_on ?? [:]).keys.sorted()
            if let build = settings.build, let context = build["context"]?.text, context.hasPrefix("/") {
                let name = build["dockerfile"]?.text ?? (build["dockerfile_inline"] == nil ? "Dockerfile" : ".")
                facts.dockerfiles[service] = Self.absolute(name, in: name.hasPrefix("/") ? "" : context)
            }
            for mount in settings.volumes ?? [] {
                guard let path = mount.source, (path + "/").hasPrefix(folder + "/") || outside.contains(path) else {
                    continue
                }
                facts.mounts.append(.init(service: service.lowercased(), target: mount.target ?? "", path: path))
                guard mount.read_only != true else { continue }
                let volume = own.volume(for: path, project: project.name)
                facts.written.append(.init(app: app, volume: volume, target: mount.target ?? "", path: path))
            }
        }
        return facts
    }

    /// The project for `docker compose build` on a device that has a copy of its folder at another place.
    ///
    /// - Throws: if a build reads something outside of the folder. The device may have other files at that path.
    func forBuild(at place: String, insteadOf folder: String) throws -> String {
        func moved(_ value: Document?, of service: String) throws(InputError) -> Document? {
            // Others are relative to the context, or name an image, a service or a repository.
            guard case .text(let path)? = value, path.hasPrefix("/") else { return value }
            guard (path + "/").hasPrefix(folder + "/") else {
                throw InputError(
                    "the build of `\(service)` reads \(Table.printable(path)), which is outside of the "
                        + "project's folder",
                    "move that into the folder, or run the command on a device")
            }
            return .text(place + path.dropFirst(folder.count))
        }
        let original = try JSON.decode(Document.self, from: Array(unfolded))
        var project = original
        guard case .map(let services)? = project["services"] else { return try JSON.pretty(project) }
        for (name, service) in services {
            guard var build = service["build"] else { continue }
            for key in ["context", "dockerfile"] { build[key] = try moved(build[key], of: name) }
            if case .map(let contexts)? = build["additional_contexts"] {
                for (key, path) in contexts { build["additional_contexts"]?[key] = try moved(path, of: name) }
            }
            for case .text(let secret)? in (build["secrets"]?.elements ?? []).map({ $0["source"] }) {
                project["secrets"]?[secret]?["file"] = try moved(original["secrets"]?[secret]?["file"], of: name)
            }
            project["services"]?[name]?["build"] = build
        }
        return try JSON.pretty(project)
    }

    static func absolute(_ path: String, in folder: String) -> String {
        var parts: [Substring] = []
        for part in "\(folder)/\(path)".split(separator: "/") where part != "." {
            if part == ".." { _ = parts.popLast() } else { parts.append(part) }
        }
        return "/" + parts.joined(separator: "/")
    }

    private struct Outline: Decodable {
        struct Entry: Decodable {
            var source, target, file: String?
            // swift-format-ignore: AlwaysUseLowerCamelCase
            var read_only: Bool?
        }
        struct Service: Decodable {
            var build: Document?
            var image: String?
            var volumes: [Entry]?
            // swift-format-ignore: AlwaysUseLowerCamelCase
            var depends_on: [String: Document]?
        }

        var name: String?
        var services: [String: Service]?
        var configs, secrets: [String: Entry]?

        var sources: [String] { (services ?? [:]).values.flatMap { $0.volumes ?? [] }.compactMap(\.source) }

        var builtImages: Set<String> { Set(imagesByService.values) }

        var imagesByService: [String: String] {
            let built = (services ?? [:]).filter { $0.value.build != nil }
            let images = built.map { ($0.key, $0.value.image ?? ComposeProject.image(builtFor: $0.key, of: name)) }
            return Dictionary(uniqueKeysWithValues: images)
        }
    }
}

/// What a project needs of the computer on which it lies.
struct ProjectFacts: Equatable {
    /// A file or folder of the project that an app may change.
    struct WrittenMount: Equatable {
        var app, volume, target, path: String

        /// As a device stores it, with tabs between the parts; nil if one has a tab or a line break.
        var line: String? {
            let parts = [app, volume, target, path]
            return parts.joined().contains(where: "\t\n".contains) ? nil : parts.joined(separator: "\t")
        }

        init?(line: String) {
            let parts = line.split(separator: "\t", omittingEmptySubsequences: false).map(String.init)
            guard parts.count == 4 else { return nil }
            self.init(app: parts[0], volume: parts[1], target: parts[2], path: parts[3])
        }

        init(app: String, volume: String, target: String, path: String) {
            (self.app, self.volume, self.target, self.path) = (app, volume, target, path)
        }
    }

    /// A file or folder of the project in a service's container.
    struct Mount: Codable, Equatable {
        var service, target, path: String
    }

    var name: String
    /// Those that services name.
    var images: [String]
    /// Of the services with `build`, by service.
    var builtImages: [String: String]
    /// Its files outside of the folder.
    var beside: [String]
    var mountsOwnFiles: Bool
    /// Whether a secret or config is from a file.
    var hasContentFiles = false
    var written: [WrittenMount] = []
    var mounts: [Mount] = []
    /// By service, if its context is a folder.
    var dockerfiles: [String: String] = [:]
    /// By service.
    var dependencies: [String: [String]] = [:]

    /// Those of the chosen profiles.
    var services: Set<String> { Set(dependencies.keys) }

    /// These services and all that they depend on.
    func needed(by services: Set<String>) -> Set<String> {
        let more = services.union(services.flatMap { dependencies[$0] ?? [] })
        return more == services ? services : needed(by: more)
    }
}

import Compose
import Runtime
import Transport

/// What the command `poise` sends on standard input, with NUL between the parts: the project as Docker Compose has resolved it,
/// `NAME=VALUE` for each variable of the user that it names, and `=` with the project whose paths are as the user has written them.
struct ResolvedProject {
    let document: [UInt8]
    private(set) var variables: [String: String] = [:]
    private var written: [UInt8] = []

    init(_ input: [UInt8]) {
        let parts = input.split(separator: 0, omittingEmptySubsequences: false)
        document = Array(parts[0])
        for part in parts.dropFirst() {
            guard let end = part.firstIndex(of: UInt8(ascii: "=")) else { continue }
            let (name, value) = (String(decoding: part[..<end], as: UTF8.self), part[(end + 1)...])
            if name.isEmpty { written = Array(value) } else { variables[name] = String(decoding: value, as: UTF8.self) }
        }
    }

    init(_ path: String) throws { self.init(try ProjectOptions.bytes(path, limit: 3 * ComposeFile.byteLimit)) }

    /// What `poise` must know before planner can read the project's files, one fact a line: `name PROJECT`, `build` if it has images to
    /// build, `mounts` if it mounts something of its folder, and `beside PATH` for each file that it has outside of the folder.
    func facts(folder: String) throws(InputError) -> [String] {
        guard let project = try? JSON.decode(Outline.self, from: document) else {
            throw InputError(
                "the project that Docker Compose has made can't be read", "check its size with `docker compose config`")
        }
        let above = ((try? JSON.decode(Outline.self, from: written))?.sources ?? []).filter { $0.hasPrefix("../") }
        let files = [project.configs, project.secrets].flatMap { ($0 ?? [:]).values.compactMap(\.file) }
        let outside = above.map { Self.absolute($0, in: folder) } + files.filter { !$0.hasPrefix(folder + "/") }
        var facts = ["name \(project.name ?? "")"]
        if project.services?.values.contains(where: { $0.build != nil }) == true { facts.append("build") }
        if project.sources.contains(where: { $0.hasPrefix(folder + "/") }) { facts.append("mounts") }
        return facts + Set(outside).sorted().filter { !$0.contains("\n") }.map { "beside \($0)" }
    }

    private static func absolute(_ path: String, in folder: String) -> String {
        var parts: [Substring] = []
        for part in "\(folder)/\(path)".split(separator: "/") where part != "." {
            if part == ".." { _ = parts.popLast() } else { parts.append(part) }
        }
        return "/" + parts.joined(separator: "/")
    }

    private struct Outline: Decodable {
        struct Entry: Decodable { var source, file: String? }
        struct Service: Decodable {
            var build: Document?
            var volumes: [Entry]?
        }

        var name: String?
        var services: [String: Service]?
        var configs, secrets: [String: Entry]?

        var sources: [String] { (services ?? [:]).values.flatMap { $0.volumes ?? [] }.compactMap(\.source) }
    }
}

import Glibc
import Runtime
import Transport
import YAML

/// The files in a project's folder that Docker Compose reads, and so needs again after a `poise checkout`.
struct SourceFiles {
    /// What the archive says of the project, beside its files.
    struct Manifest: Codable {
        static let name = ".poise-checkout.json"

        /// Relative to the folder. Empty if Docker Compose finds them by itself.
        var composeFiles: [String]
        var envFiles: [String]
        /// Their paths are relative to the folder. Their files come with the apps, and are not in the archive.
        var mounts: [ProjectFacts.Mount]
    }

    /// Below these keys, a Compose file names other files.
    private static let keys: Set = ["env_file", "label_file", "include", "extends", "secrets", "configs", "labels"]
    /// Bytes. A larger file could not be stored with an app.
    private static let fileLimit = 256 << 10

    private let project: DeliveredProject
    private var found: Set<String> = []

    /// Relative to the folder, in ascending order.
    var paths: [String] { found.sorted() }

    init(of project: DeliveredProject) {
        self.project = project
        let overrides = UserProject.fileNames.map { $0.replacing("compose.", with: "compose.override.") }
        let listed = SettingsFile(path: "\(project.place)/.env")["COMPOSE_FILE"]?.split(separator: ":").map(String.init)
        let chosen = project.resolved.composeFiles.map(relative)
        let usual = [project.file.name] + (listed ?? overrides)
        for path in (chosen.isEmpty ? usual : chosen) + project.resolved.envFiles.map(relative) + [".env"] {
            add(path, in: ".")
        }
    }

    /// As a Compose file would name it.
    private func relative(_ path: String) -> String { path.relative(to: project.folder) }

    /// - Parameter text: may be a path, and may have variables. Then it stands for all files that fit.
    private mutating func add(_ text: String, in folder: String) {
        guard !text.hasPrefix("/") else { return }
        let path = ResolvedProject.absolute("\(folder)/\(text)", in: project.place)
        guard path.isWithin(project.place) else { return }
        let pattern = path.name.replacing(#/\$(\{[^}]*\}|\w+)/#, with: "*")
        // A variable alone could name any file.
        let isPattern = pattern != path.name && pattern.contains { $0 != "*" }
        let names = isPattern ? Files.names(in: path.folder).filter { fnmatch(pattern, $0, 0) == 0 } : [path.name]
        for file in names.map({ "\(path.folder)/\($0)" }) {
            guard let status = Files.status(of: file), status.kind == S_IFREG, status.st_size <= Self.fileLimit,
                project.place == project.folder || Files.resolved(file).isWithin(Files.resolved(project.place))
            else { continue }
            let name = String(file.dropFirst(project.place.count + 1))
            guard found.insert(name).inserted, let bytes = Files.bytes(of: file),
                let root = try? YAMLDocument.parse(bytes, limits: YAMLLimits(bytes: Self.fileLimit)).root
            else { continue }
            // An included project has its own variables. Paths in a second file count from the first one's folder.
            let texts = Self.texts(in: root, isBelowKey: false)
            for folder in Set([name.folder, "."]) where !texts.isEmpty {
                for text in texts + [".env"] { add(text, in: folder) }
            }
        }
    }

    private static func texts(in node: YAMLNode, isBelowKey: Bool) -> [String] {
        switch node.content {
        case .scalar(let text, _): isBelowKey ? [String(text.trimmingPrefix("poise.thing="))] : []
        case .list(let nodes): nodes.flatMap { texts(in: $0, isBelowKey: isBelowKey) }
        case .map(let entries):
            entries.flatMap { texts(in: $0.value, isBelowKey: isBelowKey || keys.contains($0.key)) }
        }
    }

    /// Compressed. The same files give the same bytes, whenever and wherever they were checked out.
    func archive() async throws -> [UInt8] {
        let isUsual = project.resolved.composeFiles.count == 1 && UserProject.fileNames.contains(project.file.name)
        let manifest = Manifest(
            composeFiles: isUsual ? [] : project.resolved.composeFiles.map(relative),
            envFiles: project.resolved.envFiles.map(relative),
            mounts: project.facts.mounts.map { .init(service: $0.service, target: $0.target, path: relative($0.path)) })
        return try await Files.withTemporaryFolder { scratch in
            try Files.replace("\(scratch)/\(Manifest.name)", by: try JSON.pretty(manifest))
            let tar = Program(
                "tar", "-c", "--use-compress-program=gzip -n9", "--format=gnu", "--dereference", "--hard-dereference",
                "--mtime=@0", "--owner=0", "--group=0", "--numeric-owner", "--mode=go-w", "-C", scratch, Manifest.name,
                "-C", project.place, "--null", "-T", "-")
            let result = try tar.result(given: paths.flatMap { Array($0.utf8) + [0] })
            guard result.succeeded else { throw Failure("the files of the project can't be read: see above") }
            return result.bytes
        }
    }
}

import ArgumentParser
import Compose
import Glibc

/// A project that was read as the user, on this computer or another, and whose files are here.
struct DeliveredProject {
    private static let systemFolders = [
        "bin", "dev", "etc", "lib", "lib64", "proc", "run", "sbin", "sys", "usr", "var",
    ]

    let bytes: [UInt8]
    /// Where its files are, and where they were for the user.
    let place, folder: String
    let file: String
    let facts: ProjectFacts
    let resolved: ResolvedProject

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

    /// With the files outside of it that the project mounts, if it is this device's own.
    var projectFolder: ProjectFolder {
        ProjectFolder(path: folder, others: place == folder ? facts.beside : [], place: place)
    }

    /// Where this computer has a file that the project names; nil if that lies outside of the project's folder.
    func location(of path: String) -> String? { path.isWithin(folder) ? place + path.dropFirst(folder.count) : nil }

    func checkFolder() throws(Failure) {
        guard !isInSystemFolder else { throw Failure("put \(file.name) into a folder of its own, not into \(folder)") }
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

    /// The services with `build` among these, or among all if none is named.
    func builtServices(among services: [String], withDependencies: Bool = true) -> [String] {
        let needed = withDependencies ? facts.needed(by: Set(services)) : Set(services)
        return facts.builtImages.keys.filter { services.isEmpty || needed.contains($0) }.sorted()
    }

    func lacksImage(ofAny services: [String]) -> Bool {
        !services.compactMap { facts.builtImages[$0] }.allSatisfy(Docker.hasImage)
    }

    /// Other devices get the images from this one.
    func build(_ services: [String], always: Bool) throws {
        guard !services.isEmpty, always || lacksImage(ofAny: services) else { return }
        try compose(["build"] + services) { $0.with(output: .file(STDERR_FILENO)) }
    }

    /// If a command finds files that both sides have changed, this asks the user, and repeats it.
    ///
    /// - Parameter attempt: is told whether the user's files are to replace the app's.
    static func repeatingAfterConflict(_ attempt: (_ replacesFiles: Bool) async throws -> Void) async throws {
        do { try await attempt(false) } catch let status as ExitCode
            where status.rawValue == FolderSync.questionStatus && isatty(STDERR_FILENO) == 1
        {
            // The standard input has the project.
            guard
                Terminal.ask("Make the apps' files as they are in your folder? [yes/no] ", from: STDERR_FILENO) == "yes"
            else {
                throw status
            }
            try await attempt(true)
        }
    }
}

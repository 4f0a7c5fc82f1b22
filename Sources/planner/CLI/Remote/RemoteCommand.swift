import Glibc
import PlannerCommands
import Runtime
import Transport

/// A command for a device that `--host` names, or for the cluster that this computer remembers. It runs on the device,
/// with that device's version of Poise, and the operator's key stays there. Once it has begun, no other device is
/// tried.
struct RemoteCommand {
    /// These act on one device or on its files, so the user must choose it.
    private static let forOneDevice = [
        "adopt", "backup", "restore", "cp", "upgrade", "uninstall", "leave", "rotate", "prepare-shutdown", "maintain",
        "claim-key", "share", "network", "runtime",
    ]
    private static let largestFileMegabytes = 64
    private static let documentName = ".poise-project.json"

    private var invocation: Invocation

    init(_ invocation: Invocation) { self.invocation = invocation }

    func run() async throws {
        let remembered = invocation.host == nil ? try RememberedCluster.read() : nil
        if invocation.host == nil { guard try canRun(on: remembered) else { return } }
        let isForCompose = invocation.isForCompose
        // Before SSH asks for anything.
        let project = isForCompose ? try UserProject(invocation.words) : nil
        let resolved = try project?.resolve(isHere: false)
        let arguments = isForCompose ? [] : try argumentsWithProject()
        let cardRequest = invocation.verb == "invite" ? try CardRequest(invocation.words) : nil
        let card = try cardRequest.flatMap { $0.folder == CardRequest.stream ? nil : try Card($0) }
        // Not in TMPDIR, because the path of a socket must be short.
        try await Files.withTemporaryFolder { folder in
            var cluster = remembered
            let needsKey =
                (try? Help.command(named: invocation.verb))?.needs.contains { $0 == .key || $0 == .keyIfThere } == true
            let connection =
                try cluster?.connect(needingKey: needsKey, in: folder)
                ?? Connection(to: invocation.host ?? "", in: folder)
            defer { connection.close() }
            if let card, let cardRequest {
                return try await card.write(invitedBy: cardRequest.words, through: connection)
            }
            do {
                guard let project, let resolved else { return try send(arguments, by: connection) }
                try await send(project, resolved, by: connection)
            } catch let status as Status where status.code == Connection.failed && remembered != nil {
                // Ctrl-C ends SSH too, and this process a moment later.
                try await Task.sleep(for: .milliseconds(300))
                Terminal.warn(
                    "poise: the connection may have broken. poise ps shows whether the command had its effect")
                throw status
            }
        }
    }

    /// False if it has answered by itself.
    private func canRun(on cluster: RememberedCluster?) throws -> Bool {
        let verb = try Help.command(named: invocation.verb).name
        guard let cluster else {
            guard verb == "version" else {
                throw Failure("this computer is no device, and remembers no cluster: poise connect pi@attic")
            }
            let (version, words) = (CommandFolder.version, invocation.words)
            let isJSON = words.contains { $0.hasSuffix("json") }
            Terminal.say(
                isJSON ? try JSON.pretty(["poise": version]) : words == ["--short"] ? version : "Poise \(version)")
            return false
        }
        guard !Self.forOneDevice.contains(verb) else {
            let example = cluster.devices.first?.destination ?? "DEVICE"
            throw Failure("\(verb) acts on one device and its paths, so name that: poise --host \(example) \(verb) …")
        }
        return true
    }

    /// The device doesn't see the user's folder, so it is told that folder's project.
    private func argumentsWithProject() throws -> [String] {
        let needsName = (try? Help.command(named: invocation.verb))?.needs.contains(.projectName) == true
        // With --host alone, released clients mean all apps.
        let isImplied = invocation.host == nil || !invocation.choice.isEmpty
        guard needsName, isImplied, let project = try UserProject.name(chosenBy: invocation) else {
            return invocation.arguments
        }
        return ["-p", project, invocation.verb] + invocation.words
    }

    private func send(_ arguments: [String], by connection: Connection) throws {
        if invocation.verb == "load", let path = invocation.words.first, Files.isFile(path) {
            try connection.askForPassword()
            return try connection.run(connection.line(["load", "-"]), sending: path)
        }
        guard !Terminal.isInteractive else { return try Status.check(connection.runWithTerminal(arguments)) }
        if invocation.verb != "help" { try connection.askForPassword() }
        try Status.check(try connection.run(connection.line(arguments), input: .inherited))
    }

    /// Runs the command in a temporary copy of the project's files. The device begins only when it has all of them.
    private func send(_ user: UserProject, _ resolved: [UInt8], by connection: Connection) async throws {
        let project = try DeliveredProject(resolved, place: user.folder, folder: user.folder, file: user.file)
        var words = user.arguments.words
        try connection.askForPassword()
        if words.contains(ImageDelivery.flag) {
            words.removeAll { [ImageDelivery.flag, "--build"].contains($0) }
            let delivery = ImageDelivery(project: project, connection: connection)
            if invocation.verb == "build" { return try await delivery.deliver(for: words, isForNextUp: true) }
            if invocation.verb != "diff", !words.contains("--dry-run") {
                try await delivery.deliver(for: words, isForNextUp: false)
            }
            words += ["--no-build", "--built"]
        }
        let builds = ["up", "submit", "build"].contains(invocation.verb) && !words.contains("--no-build")
        try await Files.withTemporaryFolder(in: "/var/tmp") { scratch in
            let archive = try pack(project, isWhole: builds && !project.facts.builtImages.isEmpty, in: scratch)
            let relay = connection.passwordRelay
            try await DeliveredProject.repeatingAfterConflict { replacement in
                let command =
                    [invocation.verb, "--resolved", ".", user.folder, user.file.name, "--"] + words + replacement
                let script = """
                    set -e; \(relay.keep)
                    t=$(mktemp -d /var/tmp/poise.XXXXXX); trap 'chmod -R u+rwX "$t"; rm -rf "$t"' EXIT
                    trap 'exit 1' HUP PIPE TERM
                    mkdir "$t/files"; cd "$t/files"; tar -xpzf -; mv \(Self.documentName) ..
                    { \(relay.print); cat ../\(Self.documentName); } | \(connection.line(command))
                    """
                try connection.run("sh -c \(script.quotedForShell)", sending: archive)
            }
        }
    }

    /// The paths in the folder that the project names, relative to that. A link may lead to any other.
    static func namedPaths(in document: Document, folder: String) -> [String] {
        var document = document
        for service in (document["services"]?.entries ?? [:]).keys { document["services"]?[service]?["build"] = nil }
        return Set(document.texts.filter { $0.isWithin(folder) }.map { "." + $0.dropFirst(folder.count) }).sorted()
    }

    /// - Parameter isWhole: whether the device builds. Otherwise it only needs the files that apps get.
    /// - Returns: the path of an archive.
    private func pack(_ project: DeliveredProject, isWhole: Bool, in scratch: String) throws -> String {
        let document = try JSON.decode(Document.self, from: Array(project.bytes.prefix { $0 != 0 }))
        let named = Self.namedPaths(in: document, folder: project.folder)
        func find(_ paths: [String], _ tests: [String]) throws -> [UInt8] {
            let present = paths.filter { Files.status(of: "\(project.folder)/\($0)", followsLink: false) != nil }
            guard !present.isEmpty else { return [] }
            let words =
                ["env", "-C", project.folder, "find"] + present + ["-path", "./.git", "-prune", "-o"] + tests + [
                    "-print0"
                ]
            let found = try Program(words).result()
            guard found.succeeded else {
                throw Failure("nothing was changed, because files of the project can't be read: see above")
            }
            return found.bytes
        }
        let hasLinks =
            try named.contains {
                Files.resolved("\(project.folder)/\($0)") != Files.absolute("\(Files.resolved(project.folder))/\($0)")
            }
            || !find(named, ["-type", "l"]).isEmpty
        let paths = isWhole || hasLinks ? ["."] : named + ["./\(project.file.name)", "./.env"]
        let isLarge = ["-type", "f", "-size", "+\(Self.largestFileMegabytes)M"]
        let large = try find(paths, isLarge).split(separator: 0).map { String(decoding: $0, as: UTF8.self) }
        Self.warn(ofLarge: large, mounted: named, isBuilt: isWhole)
        let members = try find(
            paths, ["(", "-type", "d", "-o", "-type", "l", "-o", "-type", "f", ")", "!", "("] + isLarge + [")"])
        let unique = Set(members.split(separator: 0)).filter { $0.count > 1 }.sorted {
            $0.lexicographicallyPrecedes($1)
        }
        try DurableFile(path: "\(scratch)/\(Self.documentName)").write(project.bytes)
        let tar = Program(
            "tar", "-czf", "\(scratch)/files.tar.gz", "--no-recursion", "-C", scratch, Self.documentName, "-C",
            project.folder,
            "--null", "-T", "-")
        guard try tar.result(given: unique.flatMap { $0 + [0] }).succeeded else {
            throw Failure("nothing was changed, because the files of the project can't be packed: see above")
        }
        return "\(scratch)/files.tar.gz"
    }

    private static func warn(ofLarge files: [String], mounted: [String], isBuilt: Bool) {
        for file in files {
            let start = "warning: \(Table.printable(file)) has more than \(largestFileMegabytes) MB, and is left out"
            if mounted.contains(where: file.isWithin) {
                Terminal.warn("\(start): copy the project to a device, and run the command there")
            } else if isBuilt {
                Terminal.warn("\(start): if a build needs it, use \(ImageDelivery.flag)")
            }
        }
    }
}

extension Connection {
    /// - Throws: the script's ``Status``.
    func run(_ script: String, sending path: String, output: Program.Stream? = nil) throws {
        let file = open(path, O_RDONLY | O_CLOEXEC)
        guard file >= 0 else { throw FileError("read", path) }
        defer { Glibc.close(file) }
        try Status.check(try run(script, input: .file(file), output: output))
    }
}

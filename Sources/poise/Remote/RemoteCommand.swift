import ArgumentParser
import Glibc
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

    private let invocation: Invocation
    /// Nil for help, and for a command that only the device may know.
    private let command: (any ParsableCommand)?

    init(_ invocation: Invocation, _ command: (any ParsableCommand)?) {
        (self.invocation, self.command) = (invocation, command)
    }

    func run() async throws {
        let remembered = invocation.host == nil ? try RememberedCluster.read() : nil
        if invocation.host == nil { guard try canRun(on: remembered) else { return } }
        var invocation = invocation
        // Before SSH asks for anything.
        let request = try (command as? InviteCommand)?.cardRequest
        let card = try request.flatMap { $0.folder == CardRequest.stream ? nil : try Card($0) }
        invocation.handover.card = card?.limits
        // Not in TMPDIR, because the path of a socket must be short.
        try await Files.withTemporaryFolder { folder in
            var cluster = remembered
            let needsKey = invocation.needs(.key) || invocation.needs(.keyIfThere)
            let connection =
                try cluster?.connect(needingKey: needsKey, in: folder)
                ?? Connection(to: invocation.host ?? "", in: folder)
            defer { connection.close() }
            if !invocation.handover.isEmpty { try connection.checkVersion() }
            if let card { return try await card.write(invitedBy: try invocation.arguments(), through: connection) }
            if let receiving = command as? any ReceivingCommand {
                return try await receiving.run(invocation, through: connection)
            }
            do {
                guard let document = invocation.document, let read = invocation.handover.project else {
                    return try send(by: connection)
                }
                let project = try DeliveredProject(document, place: read.folder, folder: read.folder, file: read.file)
                try await send(project, by: connection)
            } catch let status as ExitCode where status.rawValue == Connection.failed && remembered != nil {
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
        let verb = invocation.entry?.name ?? invocation.verb
        guard let cluster else {
            guard let version = command as? VersionCommand else {
                throw Failure("this computer is no device, and remembers no cluster: poise connect pi@attic")
            }
            try version.show(nil)
            return false
        }
        guard !Self.forOneDevice.contains(verb) else {
            let example = cluster.devices.first?.destination ?? "DEVICE"
            throw Failure("\(verb) acts on one device and its paths, so name that: poise --host \(example) \(verb) …")
        }
        return true
    }

    private func send(by connection: Connection) throws {
        let arguments = try invocation.arguments()
        if let path = (command as? LoadCommand)?.file, Files.isFile(path) {
            try connection.askForPassword()
            return try connection.run(connection.line(["load", "-"]), sending: path)
        }
        guard !Terminal.isInteractive else { return try ExitCode.check(connection.runWithTerminal(arguments)) }
        if invocation.verb != "help" { try connection.askForPassword() }
        try ExitCode.check(try connection.run(connection.line(arguments), input: .inherited))
    }

    /// Runs the command in a temporary copy of the project's files. The device begins only when it has all of them.
    private func send(_ project: DeliveredProject, by connection: Connection) async throws {
        var invocation = invocation
        let build = (command as? any BuildingCommand)?.imageBuild(invocation)
        // `up` builds nothing in a dry run, and `build` leaves that to Docker Compose.
        let builds = build.map { $0.flags != nil || !$0.isDryRun } == true
        try connection.askForPassword()
        if let build, build.isOnClient {
            if builds { try await ImageDelivery(project: project, connection: connection).deliver(build) }
            guard build.flags == nil else { return }
            invocation.handover.project?.hasImages = true
        }
        let buildsOnDevice = builds && build?.isOnClient == false && !project.facts.builtImages.isEmpty
        try await Files.withTemporaryFolder(in: "/var/tmp") { scratch in
            let archive = try pack(project, isWhole: buildsOnDevice, in: scratch)
            let relay = connection.passwordRelay
            try await DeliveredProject.repeatingAfterConflict { replacesFiles in
                invocation.handover.replacesFiles = replacesFiles
                let line = connection.line(try invocation.arguments())
                let script = """
                    set -e; \(relay.keep)
                    t=$(mktemp -d /var/tmp/poise.XXXXXX); trap 'chmod -R u+rwX "$t"; rm -rf "$t"' EXIT
                    trap 'exit 1' HUP PIPE TERM
                    mkdir "$t/files"; cd "$t/files"; tar -xpzf -; mv \(Self.documentName) ..
                    { \(relay.print); cat ../\(Self.documentName); } | \(line)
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
        let paths = isWhole || hasLinks ? ["."] : named + SourceFiles(of: project).paths.map { "./\($0)" }
        let isLarge = ["-type", "f", "-size", "+\(Self.largestFileMegabytes)M"]
        let large = try find(paths, isLarge).split(separator: 0).map { String(decoding: $0, as: UTF8.self) }
        Self.warn(ofLarge: large, mounted: named, isBuilt: isWhole)
        let members = try find(
            paths, ["(", "-type", "d", "-o", "-type", "l", "-o", "-type", "f", ")", "!", "("] + isLarge + [")"])
        let unique = Set(members.split(separator: 0)).filter { $0.count > 1 }.sorted {
            $0.lexicographicallyPrecedes($1)
        }
        try DurableFile(path: "\(scratch)/\(Self.documentName)").write(
            project.bytes + large.flatMap { [0] + "folder:omitted=\($0)".utf8 })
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
    /// - Throws: the script's `ExitCode`.
    func run(_ script: String, sending path: String, output: Program.Stream? = nil) throws {
        let file = open(path, O_RDONLY | O_CLOEXEC)
        guard file >= 0 else { throw FileError("read", path) }
        defer { Glibc.close(file) }
        try ExitCode.check(try run(script, input: .file(file), output: output))
    }
}

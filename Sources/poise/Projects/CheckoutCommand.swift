import ArgumentParser
import Compose
import Contracts
import Glibc
import Identity
import PlannerAPI
import PlannerDocuments
import Runtime
import Transport

struct CheckoutCommand: StagedCommand {
    static let configuration = CommandConfiguration(
        commandName: "checkout", abstract: "Write the files of a project that the cluster runs.",
        discussion: """
            The folder gets the Compose files, `.env` and the other files that they name, as the last `poise up` has \
            found them. `poise up` then works in that folder. What the apps have written stays in the cluster, and so \
            do large folders. The cluster doesn't keep the code that images are built from.
            """)

    @Argument(help: "As `poise ls` shows it.") var project: String
    @Argument(help: "It must be new or empty.") var folder: String
    @OptionGroup var operatorOptions: OperatorOptions
    @OptionGroup var common: CommonOptions

    func prepare(_ invocation: inout Invocation) throws {
        guard Files.names(in: folder).isEmpty, !Files.exists(folder) || Files.isFolder(folder) else {
            throw Failure("\(folder) is not empty: name a new folder")
        }
        // As the user, so that sudo writes nowhere else.
        if invocation.isHere { try Files.makeFolder(Files.absolute(folder)) }
    }

    func run(_ invocation: Invocation) async throws {
        let name = invocation.handover.checkoutName ?? Files.absolute(folder).name
        try await Files.withTemporaryFolder(in: "/var/tmp") { scratch in
            let checkout = Checkout(
                project: project, place: scratch, client: try OperatorClient(operatorOptions, common))
            try await checkout.write(forFolderNamed: name)
            let tar = Program(["tar", "-c", "-C", scratch, "--"] + Files.names(in: scratch))
            guard invocation.handover.checkoutName == nil else { return try tar.run() }
            try ExitCode.check(try tar.pipe(into: Program("tar", "-xp", "--keep-old-files", "-C", folder)))
            if let user = Environment["SUDO_UID"], let group = Environment["SUDO_GID"] {
                try Program("chown", "-Rh", "\(user):\(group)", "--", folder).run()
            }
        }
        Console.show("\(folder) has the files of \(project). `poise up` there changes its apps")
    }

    /// For a folder of this computer.
    func run(_ invocation: Invocation, through connection: Connection) async throws {
        var invocation = invocation
        invocation.handover.checkoutName = Files.absolute(folder).name
        try connection.checkVersion()
        try connection.askForPassword()
        let archive = try MemoryFile()
        try ExitCode.check(try connection.run(connection.line(try invocation.arguments()), output: archive.stream))
        try Files.makeFolder(Files.absolute(folder))
        let tar = Program("tar", "-xp", "--no-same-owner", "--keep-old-files", "-C", folder)
        try ExitCode.check(try tar.result(given: archive.bytes).status)
    }
}

/// Makes a project's folder again from what its apps have.
private struct Checkout {
    let project: String
    /// An empty folder.
    let place: String
    let client: OperatorClient

    func write(forFolderNamed name: String) async throws {
        let statuses = try await client.planner.apps().filter { $0.project == project }
        let apps = try await client.planner.specifications(of: statuses)
        guard !apps.isEmpty else {
            throw InputError("the cluster has no project \(Table.printable(project))", "`poise ls` lists them")
        }
        guard let source = apps.newestSource(of: project) else {
            throw InputError(
                "the cluster doesn't have the files of \(project)",
                "it gets them from `poise up` in the project's folder, when all devices have version 0.5")
        }
        let secret = try await client.secrets().site
        guard let archive = secret.archive(of: source),
            try Program("tar", "-xzpm", "--no-same-owner", "-C", place).result(given: archive).succeeded
        else { throw Failure("the files of \(project) can't be read with this operator's key") }
        let path = "\(place)/\(SourceFiles.Manifest.name)"
        let manifest = try JSON.decode(SourceFiles.Manifest.self, from: Files.bytes(of: path) ?? [])
        unlink(path)
        for (service, mounts) in Dictionary(grouping: manifest.mounts, by: \.service).sorted(by: { $0.key < $1.key }) {
            guard let app = apps.first(where: { $0.composeService == service }).flatMap(secret.decrypt) else {
                continue
            }
            try await write(mounts, of: app)
        }
        try choose(manifest, inFolderNamed: name)
    }

    private func write(_ mounts: [ProjectFacts.Mount], of app: AppSpecification) async throws {
        let files = try await files(of: app)
        for mount in mounts {
            let own = files.filter { file in
                mounts.filter { file.path.isWithin($0.target) }.max { $0.target.count < $1.target.count } == mount
            }
            let top = ResolvedProject.absolute(mount.path, in: place)
            guard top.isWithin(place), !own.isEmpty else {
                guard !own.isEmpty || app.volumes.contains(where: { $0.target == mount.target }) else { continue }
                let (from, to) = ("\(app.name):\(mount.target)".quotedForShell, mount.path.quotedForShell)
                Console.show("note: \(to) is left out. To get it as the app has it: poise cp \(from) \(to)")
                continue
            }
            for file in own {
                let path = ResolvedProject.absolute(String(file.path.dropFirst(mount.target.count)), in: top)
                if path.isWithin(top) { try write(file, to: path) }
            }
        }
    }

    private func write(_ file: AppFile, to path: String) throws {
        guard path != place else { return }
        try Files.makeFolder(file.isFolder ? path : path.folder)
        if !file.isFolder, !Files.exists(path) {
            let opened = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
            defer { close(opened) }
            guard opened >= 0, Files.write(file.content.bytes, to: opened) else { throw FileError("write", path) }
        }
        chown(path, file.owner, file.group)
        chmod(path, mode_t(file.mode))
    }

    /// With those that are too large for the chain.
    private func files(of app: AppSpecification) async throws -> [AppFile] {
        guard app.filesImage != nil else { return app.files }
        let request = ClientRequest(
            "POST", .unix(client.migrator.socket), "/files/archives", timeout: .seconds(900), responseLimit: 1 << 30)
        let answer = try await client.migrator.client.send(request, json: app).successful()
        let archives = FileArchive.files(of: answer.body) ?? []
        return try app.files.flatMap { file in
            guard let digest = file.archive else { return [file] }
            let archive = archives.last { $0.path == "/\(digest)" }
            guard let files = archive.flatMap({ FileArchive.files(of: $0.content.bytes) }) else {
                throw Failure("the files of \(file.path) of \(app.name) are damaged")
            }
            return files
        }
    }

    /// Options and the folder's name may have chosen the project. `.env` can say the same.
    private func choose(_ manifest: SourceFiles.Manifest, inFolderNamed name: String) throws {
        let path = "\(place)/.env"
        var lines: [String] = []
        if !manifest.composeFiles.isEmpty {
            lines.append("COMPOSE_FILE='\(manifest.composeFiles.joined(separator: ":"))'")
        }
        let first = (manifest.composeFiles + UserProject.fileNames).lazy.compactMap { Files.text(of: "\(place)/\($0)") }
            .first
        let stated = first?.lines.first { $0.hasPrefix("name:") }?.dropFirst("name:".count).filter {
            !" \"'\r".contains($0)
        }
        let implied = SettingsFile(path: path)["COMPOSE_PROJECT_NAME"] ?? stated ?? ComposeProject.name(ofFolder: name)
        if implied != project { lines.append("COMPOSE_PROJECT_NAME=\(project)") }
        if !manifest.envFiles.isEmpty {
            let options = manifest.envFiles.map { "--env-file \($0.quotedForShell)" }.joined(separator: " ")
            Console.show("note: the last `poise up` had \(options)")
        }
        guard !lines.isEmpty else { return }
        let (present, mode) = (Files.bytes(of: path) ?? [], Files.status(of: path)?.st_mode ?? 0o644)
        let gap = present.last.map { $0 == UInt8(ascii: "\n") } == false ? "\n" : ""
        try DurableFile(path: path).write(present + (gap + lines.map { $0 + "\n" }.joined()).utf8)
        chmod(path, mode & 0o777)
        Console.show(
            "note: .env has got \(lines.joined(separator: " and ")), so that this folder means the same project")
    }
}

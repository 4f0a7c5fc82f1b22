import ArgumentParser
import Compose
import Contracts
import Glibc
import Identity
import PlannerAPI
import PlannerDocuments
import Runtime
import Transport

/// A command that writes files on the computer where it was typed. The device prints them as an archive of tar.
protocol ReceivingCommand: StagedCommand {
    func run(_ invocation: Invocation, through connection: Connection) async throws
}

struct CheckoutCommand: ReceivingCommand {
    static let configuration = CommandConfiguration(
        commandName: "checkout", abstract: "Write the files of a project that the cluster runs.",
        discussion: """
            The folder gets the Compose files, `.env` and the other files that they name, as the last `poise up` has \
            found them. `poise up` then works in that folder. What the apps have written stays in the cluster, and so \
            do large folders: see `poise volumes copy`. The cluster doesn't keep the code that images are built from.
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
                project: project, place: scratch, client: try OperatorClient(operatorOptions, common), common: common)
            try await checkout.write(forFolderNamed: name)
            let tar = Program(["tar", "-c", "--format=posix", "-C", scratch, "--"] + Files.names(in: scratch))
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
    let common: CommonOptions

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
        let archives = try await client.migrator.archives(of: app)
        let files = try copies(of: app, archives)
        for mount in mounts.sorted(by: { $0.path < $1.path }) {
            let own = files.filter { file in
                mounts.filter { file.path.isWithin($0.target) }.max { $0.target.count < $1.target.count } == mount
            }
            let top = ResolvedProject.absolute(mount.path, in: place)
            let isInside = top.isWithin(place) && Files.resolved(top).isWithin(Files.resolved(place))
            if isInside, let file = app.files.first(where: { $0.path == mount.target && $0.isPacked == true }) {
                try Files.makeFolder(top.folder)
                try FilePack(encoded: file.archive.flatMap { archives[$0] } ?? file.content.bytes).write(
                    to: try SyncedTree(top))
                continue
            }
            let data = app.volumes.first { $0.target == mount.target }.flatMap(DataName.init)
            if isInside, own.isEmpty, let data, (try? await writeShipped(of: data, to: top)) == true { continue }
            guard isInside, !own.isEmpty else {
                guard data != nil || app.files.contains(where: { $0.path == mount.target }) else { continue }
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

    /// Writes the files of a piece of data that are as a user's folder has shipped them.
    ///
    /// - Returns: false if they are too many.
    private func writeShipped(of name: DataName, to top: String) async throws -> Bool {
        let data = try DataClient(common, client)
        guard let device = try await SiteData(client.planner).holders(around: name).first, !device.isAbsent,
            let all = try await data.list(FolderQuery(isWhole: true), of: name, on: device.id)?.entries
        else { return false }
        let marked = all.filter { $0.shipped != 0 || $0.path == .root }
        guard marked.count < FilePack.fileLimit, marked.reduce(0, { $0 + ($1.state?.size ?? 0) }) <= FilePack.byteLimit
        else { return false }
        let found = try await data.list(FolderQuery(paths: marked.map(\.path)), of: name, on: device.id)?.entries ?? []
        let shipped = found.filter { $0.shipped == $0.state?.fingerprint }.flatMap { [$0.path] + $0.path.ancestors }
        guard !shipped.isEmpty else { return found.allSatisfy { $0.state?.kind == .folder } }
        return try await Files.withTemporaryFolder(in: "/var/tmp") { scratch in
            let root = try await data.pick(Set(shipped).sorted(), of: name, on: device.id, into: scratch, nil)
            try Files.makeFolder(top.folder)
            try FilePack(of: try SyncedTree(root))?.write(to: try SyncedTree(top))
            return true
        }
    }

    /// The files of which the app has its own copies.
    private func copies(of app: AppSpecification, _ archives: [Digest: [UInt8]]) throws -> [AppFile] {
        try app.files.filter { $0.isPacked != true }.flatMap { file in
            guard let digest = file.archive else { return [file] }
            guard let files = archives[digest].flatMap(FileArchive.files) else {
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

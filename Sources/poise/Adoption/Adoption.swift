import ArgumentParser
import Contracts
import Glibc
import Transport

/// Stops the containers of a project, and runs its services as apps. It can be repeated: no data is copied that an app
/// has already.
struct Adoption: Codable {
    var project: AdoptedProject
    var containers: [String]
    var volumes: [AdoptedVolume]
    /// See ``DeliveredProject``.
    var resolved: [UInt8]
    var folder, file: String

    func perform(_ command: AdoptCommand, in operation: Operation) async throws {
        if !operation.isDone("stop") {
            try project.rememberRestartPolicies(of: try Docker.containers(containers))
            // Docker must not start them again with the device.
            try Docker.program(["update", "--restart=no"] + containers).with(output: .nothing).run()
            try Docker.program(["stop"] + containers).with(output: .nothing).run()
            try operation.markDone("stop")
        } else if try project.containers().contains(where: \.isRunning) {
            // Somebody has started them during an interruption, so what was copied is outdated.
            try operation.markDone("trial")
        }
        if !operation.isDone("trial") {
            do { return try await runApps(command, in: operation) } catch { ExitCode.report(error) }
            guard await Installation.servicesAnswer() else {
                throw Failure(
                    "the services don't answer: see poise doctor. Then run this again, or: poise adopt --back "
                        + "\(project.name)"
                )
            }
            try operation.markDone("trial")
        }
        Terminal.note("The cluster can't run all services: \(project.name) goes on as before")
        // Once the containers may have run, the cluster's data is older than theirs.
        try await project.giveBack(in: operation, onlyNewerThan: operation.mark(of: "stop"))
        throw ExitCode.failure
    }

    private func runApps(_ command: AdoptCommand, in operation: Operation) async throws {
        let delivered = try DeliveredProject(resolved, place: folder, folder: folder, file: file)
        try project.containers().forEach(Self.checkJournals)
        try await command.deployment(of: delivered, volumes: volumes).buildAndRun()
    }

    /// A database that is mounted as a single file has its journal in the container, where an adoption would leave it.
    private static func checkJournals(of container: Docker.Container) throws {
        let headerSize = 8
        for mount in container.mounts where mount.isWritable && Files.isFile(mount.source) {
            for journal in FolderReturn.journals.map({ mount.target + $0 }) {
                let script = #"docker cp "$1" - | tar -xO | head -c \#(headerSize)"#
                let header = try Program("sh", "-c", script, "-", "\(container.name):\(journal)").result(quietly: true)
                guard header.bytes.contains(where: { $0 != 0 }) else { continue }
                throw Failure(
                    "\(container.name) has stopped with writes in \(journal), which \(mount.source) lacks. "
                        + "Have it close its database first, or mount the folder around the file")
            }
        }
    }
}

/// A project whose containers Docker Compose has made on this device.
struct AdoptedProject: Codable {
    private static let anonymousNameLength = 64

    let name: String
    private(set) var folder = ""
    /// Empty if Docker Compose has never run it here, and is to find them itself.
    private(set) var files: [String] = []

    /// - Parameter orInThisFolder: whether the working directory may have the project, if Docker has no container of
    ///   it.
    init(_ name: String, orInThisFolder: Bool = false) throws {
        self.name = name
        let all = try containers()
        if all.isEmpty, orInThisFolder {
            guard try UserProject.name(of: ProjectChoice(), orFolder: true) == name else {
                throw Failure(
                    "Docker has no containers of the project \(name), so type this in its folder. If this device has "
                        + "none: poise checkout \(name) \(name)")
            }
            folder = try UserProject(ProjectChoice()).folder
            return
        }
        guard let container = all.first else {
            throw Failure("Docker has no containers of the project \(name): poise adopt lists the projects")
        }
        guard !all.contains(where: \.isService) else {
            throw Failure(
                "\(name) has the services of Poise itself, which can't be apps: poise adopt lists the projects")
        }
        folder = container.composeLabel("project.working_dir") ?? ""
        files = (container.composeLabel("project.config_files") ?? "").split(separator: ",").map(String.init)
    }

    /// The projects of this device that can be adopted, in ascending order.
    static func candidates() throws -> [String] {
        let all = try Docker.containers(try Docker.find("label=com.docker.compose.project")).filter { !$0.isOfCluster }
        let projects = Dictionary(grouping: all) { $0.composeLabel("project") ?? "" }
        return projects.filter { !$0.value.contains(where: \.isService) }.keys.sorted()
    }

    /// Those that aren't the cluster's.
    func containers() throws -> [Docker.Container] {
        try Docker.containers(try Docker.find("label=com.docker.compose.project=\(name)")).filter { !$0.isOfCluster }
    }

    /// Finds all that would fail the adoption, as far as it shows while the containers run. It stops nothing.
    func checkAdoption(of project: DeliveredProject, _ command: AdoptCommand) async throws {
        for container in try containers() where container.isRunning && container.composeLabel("oneoff") != "True" {
            guard let service = container.composeLabel("service"), !project.facts.services.contains(service) else {
                continue
            }
            throw Failure(
                "\(container.name) would stay stopped, because the project has no service \(service) now: add "
                    + "--profile=NAME if it has a profile, or stop that container")
        }
        try checkRoom()
        var trial = command.deployment(of: project, volumes: [])
        trial.options.dryRun = true
        guard await ExitCode.succeeds({ try await trial.buildAndRun() }) else {
            throw Failure("\(name) can't be adopted: see above. Nothing was stopped")
        }
    }

    /// Folders beside the file and anonymous volumes are copied into Docker's folder.
    private func checkRoom() throws {
        let beside = try containers().flatMap(\.mounts).map(\.source).filter { ($0 + "/").hasPrefix(folder + "/") }
        let paths = beside + (try anonymousVolumes().map(\.path))
        var disk = statvfs()
        guard !paths.isEmpty, let docker = Docker.folder, statvfs(docker, &disk) == 0 else { return }
        // It fails if a file vanishes meanwhile, and still prints the total.
        let total = try Program(["du", "-scm", "--"] + paths).result(quietly: true).lines.last ?? ""
        let (needed, free) = (UInt(total.prefix(while: \.isNumber)) ?? 0, (disk.f_bavail * disk.f_frsize) >> 20)
        guard needed > free else { return }
        throw Failure(
            "the copies of the folders and anonymous volumes of \(name) need \(needed) MB, and \(docker) "
                + "has \(free) MB "
                + "free: make room there. Nothing was stopped")
    }

    func anonymousVolumes() throws -> [AdoptedVolume] {
        try containers().filter { $0.composeLabel("oneoff") == "False" }.flatMap { container in
            let (service, replica) = (
                container.composeLabel("service") ?? "", container.composeLabel("container-number") ?? ""
            )
            return container.mounts
                .filter {
                    $0.kind == "volume" && $0.name?.count == Self.anonymousNameLength
                        && $0.name?.allSatisfy(\.isHexDigit) == true
                }
                .map { AdoptedVolume(service: service, replica: replica, target: $0.target, path: $0.source) }
        }
    }

    func announceAdoption(of project: DeliveredProject) throws {
        let names = try containers().map(\.name).joined(separator: " ")
        Terminal.say(
            """
            This will be done:
              1. Stop the containers of \(name): \(names). They stay, and so do their volumes.
              2. Run the same services as apps of the cluster, first on this device, with the same volumes: \
            poise up in \(folder)
            """)
        if project.facts.mountsOwnFiles {
            Terminal.say(
                "     Folders in \(project.folder) are copied into the cluster. They get the apps' changes only when "
                    + "you go back."
            )
        }
        for volume in try anonymousVolumes() {
            Terminal.say("     The anonymous volume of \(volume.service) at \(volume.target) is copied, too.")
        }
        Terminal.say("To go back: poise adopt --back \(name)")
    }

    func announceReturn(of project: DeliveredProject) async throws {
        guard try await !Installation.facts.apps(of: name).isEmpty || !containers().contains(where: \.isRunning) else {
            throw Failure("Docker Compose runs \(name) already, and the cluster has no app of it")
        }
        try FolderReturn.remember(project.facts)
        Terminal.say("This will be done:")
        Terminal.say(
            "  1. Bring the apps of \(name) and their data to this device, and remove the apps from the cluster.")
        if project.facts.mountsOwnFiles {
            Terminal.say(
                "     Folders in \(project.folder) get the apps' newest data. Their present content is kept "
                    + "beside them."
            )
        }
        Terminal.say("  2. Start the project with Docker Compose again, in \(folder)")
    }

    // MARK: Restart policies

    /// Lines of `CONTAINER POLICY`.
    private var policies: String { "\(Installation.stateFolder)/restart-policies/\(name)" }

    /// Docker Compose reuses a container without setting its policy again. A repeated adoption finds `no`, and adds
    /// nothing.
    func rememberRestartPolicies(of containers: [Docker.Container]) throws {
        let lines = containers.filter { $0.restartPolicy != "no" }.map { "\($0.id) \($0.restartPolicy)\n" }
        try Files.makeFolder(policies.folder)
        try Files.replace(policies, by: (Files.text(of: policies) ?? "") + lines.joined())
    }

    private func restoreRestartPolicies() throws {
        for line in Files.text(of: policies)?.lines ?? [] {
            let words = line.split(separator: " ").map(String.init)
            guard words.count == 2, try !Docker.containers([words[0]]).isEmpty else { continue }
            try Docker.program("update", "--restart=\(words[1])", words[0]).with(output: .nothing).run()
        }
        unlink(policies)
    }

    // MARK: The way back

    /// - Parameter mark: see ``FolderReturn/mark``.
    func giveBack(in operation: Operation, onlyNewerThan mark: String? = nil) async throws {
        if !operation.isDone("return") {
            do { try await returnData(mark: mark) } catch let error where !(error is Failure || error is ExitCode) {
                throw Failure("the data of \(name) has not come back: \(error). Then run: poise adopt --back \(name)")
            }
            try operation.markDone("return")
        }
        try restoreRestartPolicies()
        try compose("up", "-d")
        Terminal.say(
            "Docker Compose runs \(name) again. The cluster may still have earlier states of its data: see poise "
                + "volumes."
        )
    }

    private func compose(_ words: String...) throws {
        // The folder itself may have been replaced.
        guard Files.enter(folder) else { throw Failure("the project's folder \(folder) is gone") }
        try Docker.program(["compose", "-p", name] + files.flatMap { ["-f", $0] } + words).run()
    }

    /// The data must be on this device before Docker Compose starts the containers with it. All steps can be repeated.
    private func returnData(mark: String?) async throws {
        let (facts, common) = (try Installation.facts, try Installation.common)
        let client = try DataClient(common, try OperatorClient(try Installation.operatorOptions, common))
        let apps = try await facts.apps(of: name).map(\.name)
        for app in apps { try await moveHere(app) }
        if !apps.isEmpty, try await !FolderReturn.stop(apps) {
            throw Failure("the apps of \(name) have not stopped: run poise adopt --back \(name)")
        }
        try await gatherData(client)
        // Anonymous volumes and journals return into containers.
        if files.isEmpty { try compose("create", "--no-recreate") }
        var folders = FolderReturn(mark: mark)
        try await folders.returnAll(of: name)
        for volume in try anonymousVolumes() {
            if let successor = try await facts.successor(of: volume, in: name) {
                try await folders.returnVolume(successor, to: volume.path)
            }
        }
        if !apps.isEmpty { try await RemovalOptions.parse([]).remove([], of: name) }
        // Otherwise a later `poise up` would go on with them, and not with the folders.
        for volume in folders.returned where !volume.hasPrefix("poise-image-") { await remove(volume, client) }
        try await releaseVolumes(client)
        forgetProject()
    }

    private func moveHere(_ app: String) async throws {
        let here = Installation.device
        // It may have moved with its group.
        guard try await Installation.facts.app(named: app).device ?? here != here else { return }
        var move = AppMove(
            app: app, node: here, operatorOptions: try Installation.operatorOptions, common: try Installation.common)
        // It is no error if the app doesn't run, or can't move live.
        do { try await move.run() } catch {
            if !(error is ExitCode) { Terminal.warn("\(error)") }
            Terminal.note("The data of \(app) is copied instead")
        }
    }

    private func gatherData(_ client: DataClient) async throws {
        let here = Installation.device
        for data in try await Installation.facts.dataElsewhere(of: name) {
            guard await ExitCode.succeeds({ try await client.move(dataNamed: data, to: here) }) else {
                throw Failure("\(name) stays stopped, because its data is not here: see above. Then run this again")
            }
        }
    }

    private func remove(_ volume: String, _ client: DataClient) async {
        do {
            if try await !client.remove(volume: volume, on: Installation.device) {
                Terminal.say("The volume \(volume) stays: another app uses it, or the cluster doesn't know it")
            }
        } catch { Terminal.say("The volume \(volume) stays: \(error)") }
    }

    /// Otherwise the cluster would list the project's volumes as unused, and offer to remove them.
    private func releaseVolumes(_ client: DataClient) async throws {
        let volumes = try containers().flatMap(\.mounts).compactMap { mount in mount.name.map { ($0, mount.source) } }
        for (volume, source) in Dictionary(volumes, uniquingKeysWith: { $1 }).sorted(by: <) {
            do {
                // The cluster doesn't list a volume as unused that it doesn't know, or that another app uses.
                guard try await client.remove(volume: volume, on: Installation.device, keepsFiles: true) else {
                    continue
                }
            } catch {
                Terminal.say(
                    "Warning: poise volumes may list \(volume) as unused. Don't remove it: it has the data of \(name). "
                        + "The cause: \(error)")
                continue
            }
            try Files.replace("\(source.folder)/poise-given-back", by: "", mode: 0o644)
        }
    }

    private func forgetProject() {
        // Files that wait for an app's next start would replace the newer ones of a later adoption.
        let waiting = "\(Installation.settings["POISE_DOCKER_ROOT"] ?? "/var/lib/docker")/poise-backups/restored-files"
        for app in Files.names(in: waiting) where app.hasSuffix(".\(name)") { Files.remove("\(waiting)/\(app)") }
        Files.remove("\(FolderReturn.records)/\(name)", "\(Installation.stateFolder)/fetched/\(name)")
    }
}

extension Docker.Container {
    /// Whether it is an app or a command of `poise run`. These have the label of their project, too.
    fileprivate var isOfCluster: Bool { label("poise.app") != nil || label("poise.run") != nil }
    /// Whether it is one of Poise's own. Their images have the label, whatever their project is called.
    fileprivate var isService: Bool { label("poise.service") != nil }
}

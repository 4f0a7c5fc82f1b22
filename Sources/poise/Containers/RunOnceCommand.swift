import ArgumentParser
import Compose
import Contracts
import PlannerAPI
import PlannerDocuments
import Runtime
import Transport

struct RunOnceCommand: StagedCommand {
    static let configuration = CommandConfiguration(
        commandName: "run", abstract: "Run a command in a new container with an app's image, settings and data.",
        usage: "poise run [<options>] <app> [<command> ...]",
        discussion: """
            It runs on the device with the app's data, also if the app is stopped or has failed, and the data doesn't \
            move meanwhile. The container reaches all apps by their names, has no ports, and is removed at the end. \
            The exit status is that of the command.

            An app runs in the version that the cluster has, and no other app is started. The Compose file counts for \
            a service that the cluster doesn't have, with --build, and after `poise build`. Then the services that it \
            depends on are started first, and the command needs the operator's key.
            """)

    @Option(help: "Replace the entrypoint of the image.") var entrypoint: String?
    @Option(name: .shortAndLong, help: ArgumentHelp("Label the container. Repeatable.", valueName: "name=value"))
    var label: [String] = []
    @Option(
        name: .shortAndLong,
        help: ArgumentHelp(
            "Also mount a volume of the cluster, or a path that this device allows. Repeatable.",
            valueName: "source:target"))
    var volume: [String] = []
    @Option(help: ArgumentHelp("Add a capability. Repeatable.", valueName: "name")) var capAdd: [String] = []
    @Option(help: ArgumentHelp("Drop a capability. Repeatable.", valueName: "name")) var capDrop: [String] = []
    @Flag(help: "Start no services that it depends on.") var noDeps = false
    // Docker Compose needs these for what is always so here.
    @Flag(name: [.customLong("rm"), .customLong("quiet-pull")], help: .hidden) var ignored: Int
    @Flag(help: "Build the service's image first, and run the version of the Compose file.") var build = false
    @OptionGroup var operatorOptions: OperatorOptions
    @OptionGroup var common: CommonOptions
    @OptionGroup var process: ProcessOptions

    func prepare(_ invocation: inout Invocation) throws {
        try process.prepare(&invocation, for: Self.self)
        if volume.contains(where: Self.isRelative) { invocation.handover.folder = Files.workingDirectory }
        // A client sends no project, because the standard input is the container's.
        guard invocation.isHere,
            let project = UserProject(invocation.choice, offering: try process.name(for: Self.self))
        else { return }
        try invocation.read(project)
    }

    private static func isRelative(_ mount: String) -> Bool {
        [".", ".."].contains(mount.prefix { !"/:".contains($0) })
    }

    /// The value of `-v`, with the user's folder in a path such as `./data`.
    static func absolute(_ mount: String, in folder: String?) -> String {
        guard let folder, isRelative(mount) else { return mount }
        let source = mount.prefix { $0 != ":" }
        return Files.absolute("\(folder)/\(source)") + mount.dropFirst(source.count)
    }

    func run(_ invocation: Invocation) async throws {
        let mounts = try volume.map { try ComposeMounts.mount(Self.absolute($0, in: invocation.handover.folder)) }
        let planner = try SiteClient(common)
        let word = try process.name(for: Self.self)
        let ofFile = try await versionOfFile(word, in: try await builtProject(for: word, invocation), planner)
        let name = if let ofFile { ofFile.name } else { try await planner.app(named: word).name }
        let status =
            try await planner.apps().contains { $0.name == name } ? try await planner.arrivedApp(named: name) : nil
        let found = if let ofFile { ofFile } else { try await planner.specification(of: name) }
        guard let found else { throw InputError("\(name) was removed just now", "`poise ps` lists the apps") }
        let specification = adjusted(ofFile == nil ? try await withEdits(found) : found, with: mounts)
        let isOwnVersion = ofFile != nil || specification != found
        var session = try process.session(isOwnVersion ? .runService : .run, of: name, invocation)
        session.specification = isOwnVersion ? specification : nil
        session.entrypoint = try entrypoint.map { line throws(InputError) in try CommandLineSplitter.split(line) }
        session.labels = Dictionary(try label.map { try AppOptions.pair($0, "--label") }, uniquingKeysWith: { $1 })
        let node = try await node(for: specification, status, adding: mounts, planner)
        let client = try await SessionClient(on: node, operatorOptions, common, alwaysSigns: isOwnVersion)
        throw ExitCode(try await client.attach(session))
    }

    /// The cluster's version with the user's edits. Without the operator's key it is as it is.
    private func withEdits(_ app: AppSpecification) async throws -> AppSpecification {
        guard Files.exists(try operatorOptions.file(common).path) else { return app }
        let edits = FolderEdits(client: try OperatorClient(operatorOptions, common), delivered: nil, choice: .ask)
        do {
            return try await edits.bring(to: [app], common, submits: false).first { $0.name == app.name } ?? app
        } catch let status as ExitCode where status.rawValue == FolderSync.questionStatus {
            throw Failure("give one of these flags to `poise up` first")
        }
    }

    private func adjusted(_ app: AppSpecification, with mounts: [VolumeMount]) -> AppSpecification {
        func capability(_ name: String) -> String { String(name.uppercased().trimmingPrefix("CAP_")) }
        var app = app
        app.options.addedCapabilities += capAdd.map(capability)
        app.options.droppedCapabilities += capDrop.map(capability)
        for mount in mounts {
            app.volumes.removeAll { $0.target == mount.target }
            app.volumes.append(mount)
        }
        return app
    }

    // MARK: Services of the Compose file

    /// The project in the user's folder, with the images that the service needs; nil if it doesn't count.
    private func builtProject(for service: String, _ invocation: Invocation) async throws -> DeliveredProject? {
        let hasKey = Files.exists(try operatorOptions.file(common).path)
        guard let project = try invocation.deliveredProject(), !project.isInSystemFolder, hasKey else {
            guard !build else {
                throw Failure("--build needs the operator's key, and a service of the Compose file in this folder")
            }
            return nil
        }
        let services = project.builtServices(among: [service])
        // An app whose image was built on another device needs no build here.
        if !build, project.lacksImage(ofAny: services),
            (try? await SiteClient(common).app(named: "\(service).\(project.facts.name)")) != nil
        {
            return nil
        }
        try project.build(services, always: build)
        return project
    }

    /// Also prepares the cluster for that version.
    ///
    /// - Returns: nil if the cluster's version is to run.
    private func versionOfFile(_ service: String, in delivered: DeliveredProject?, _ planner: SiteClient) async throws
        -> AppSpecification?
    {
        guard let delivered else { return nil }
        let isDeployed = try await planner.apps().contains {
            $0.project == AppLookup.folderProject && $0.service == service.lowercased()
        }
        let selection = ProjectSelection(source: .delivered(delivered), services: [service])
        // A mistake in the file doesn't matter for the cluster's version.
        guard let project = isDeployed && !build ? try? selection.read() : try selection.read() else { return nil }
        var content = project.content
        guard let wanted = content.apps.first(where: { project.named.contains($0.name) }) else { return nil }
        guard build || project.builtImages.contains(wanted.image) || !isDeployed else {
            if let present = try await planner.specification(of: wanted.name), present.image != wanted.image {
                Self.tell(ofOtherImage: present)
            }
            return nil
        }
        var paths = try await PathDeployment(
            of: delivered, &content, try OperatorClient(operatorOptions, common), common, choice: .ask)
        content = try await content.fitted(to: planner, timeout: 0, isFile: true)
        guard let named = content.apps.first(where: { $0.name == wanted.name }) else { return nil }
        let present = try await planner.specification(of: named.name)
        let isBuilt = project.builtImages.contains(named.image)
        if let present, present.image != named.image, !build {
            Self.tell(ofOtherImage: present)
            return nil
        }
        guard present == nil || isBuilt || build else { return nil }
        let migrator = try LocalClient("migrator", common)
        if present == nil { try await OperatorClient(operatorOptions, common).share(project.logins, for: [named]) }
        let images = ImageChoice(
            planner: planner, migrator: migrator, isNewest: false, builtImages: project.builtImages,
            wereJustBuilt: build)
        let app = try await images.identify([named], isComplete: true)[0]
        guard build || present == nil || app.imageDigests != present?.imageDigests else { return nil }
        // So the device with the app's data can get it.
        if isBuilt { try? await ClusterFacts(common).noteBuild(of: app.image) }
        try await migrator.sendFiles(of: app, content.archives)
        guard !paths.needsDeployment else {
            throw InputError("the data of \(app.name) must get a new place first", "run `poise up \(service)` once")
        }
        try await paths.compare()
        try await paths.ship(DeviceChoice(planner: planner, apps: content.apps), makesMissing: true)
        try await paths.updateOthers(besides: [])
        try await startDependencies(of: app, in: content, of: delivered)
        return app
    }

    private static func tell(ofOtherImage app: AppSpecification) {
        Console.show("note: \(app.name) runs with the image \(app.image). `poise up` gives it the file's")
    }

    private func startDependencies(
        of app: AppSpecification, in content: ComposeFile.Content, of project: DeliveredProject
    ) async throws {
        let needed = content.apps.filter { other in
            other.replicatedService == nil && app.dependencies.contains { $0.app == other.name }
        }
        guard !noDeps, !needed.isEmpty else { return }
        var options = try DeploymentOptions.parse([])
        (options.noRecreate, options.operatorOptions, options.common) = (true, operatorOptions, common)
        let selection = ProjectSelection(source: .delivered(project), services: needed.map(\.service))
        try await Deployment(source: .project(selection), options: options, printsTable: false).run()
    }

    // MARK: The device

    private func node(
        for app: AppSpecification, _ status: AppStatus?, adding mounts: [VolumeMount], _ planner: SiteClient
    ) async throws -> String {
        let ownID = try await planner.placement().here
        let here = try await planner.head().members.first { $0.id == ownID }?.name
        let present = try await planner.nodes().filter(\.present).map(\.name)
        let fit = try await planner.nodes(for: app).filter(present.contains)
        let allowed = fit.filter { $0 == here } + fit.filter { $0 != here }
        let records = try await planner.data()
        let ownPaths = mounts.filter { $0.kind == .bind }.map(\.source)
        // A folder that apps only read is the device's own, and so is one that the user adds.
        let data = app.data.filter { name in
            let isOfDevice = name.kind == .folder && (app.onlyReads(name) || ownPaths.contains(name.name))
            return !isOfDevice || records.contains { $0.name.contains(name) }
        }
        // The data of a running app is where it runs, but this version may have other data.
        let isAsDeployed = try await planner.specification(of: app.name)?.data == app.data && ownPaths.isEmpty
        let node = try Self.node(for: app.name, isAsDeployed ? status : nil, data, records: records, allowed: allowed)
        guard ownPaths.isEmpty || node == here else {
            throw InputError(
                "the command would run on \(node), where \(ownPaths[0]) is another path",
                "type it there. If that isn't for the app's data, add the path to POISE_PATHS of this device")
        }
        return node
    }

    /// The device on which the command finds the newest state of all the app's data.
    ///
    /// - Parameters:
    ///   - status: nil if the cluster doesn't have the app with this data.
    ///   - allowed: the present devices that may run the app.
    static func node(
        for app: String, _ status: AppStatus?, _ data: [DataName], records: [DataStatus], allowed: [String]
    )
        throws(InputError) -> String
    {
        if let node = status?.node, status?.phase == .running || data.isEmpty && allowed.contains(node) { return node }
        guard status?.phase.isPlaced != true || data.isEmpty else {
            throw InputError(
                "\(app) is being started or moved", "try again when `poise ps` shows it as running")
        }
        var candidates = data.isEmpty ? allowed : nil
        for name in data {
            let found = records.filter { $0.name.contains(name) && !$0.isLost }
            guard !found.contains(where: { $0.networkSource != nil }) else { continue }
            guard !found.isEmpty else {
                throw InputError(
                    "no device has \(name) of \(app)",
                    "start the app once with `poise up`, or see `poise volumes`")
            }
            candidates = (candidates ?? found.map(\.node)).filter(found.map(\.node).contains)
        }
        let nodes = candidates ?? allowed
        guard let node = nodes.first(where: { $0 == status?.node }) ?? nodes.first else {
            throw InputError(
                "no single device may run \(app) and has its data", "`poise explain \(app)` says why")
        }
        return node
    }
}

import ArgumentParser
import Compose
import Contracts
import PlannerAPI
import PlannerDocuments
import Runtime
import Transport

struct RunOnceCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "run-once", abstract: "Run a command in a new container with an app's image, settings and data.",
        usage: "planner run-once [<options>] <app> [<command> ...]",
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
    // From `poise` in a project's folder: the arguments with which `submit` would read the project.
    @Option(parsing: .unconditionalSingleValue, help: .hidden) var projectArgument: [String] = []
    // For `poise run --build`: Docker Compose has just built the image.
    @Flag(help: .hidden) var built = false
    @OptionGroup var operatorOptions: OperatorOptions
    @OptionGroup var common: CommonOptions
    @OptionGroup var process: ProcessOptions

    func run() async throws {
        let planner = try SiteClient(common)
        let word = try process.name(for: Self.self)
        let ofFile = try await versionOfFile(word, planner)
        let name = if let ofFile { ofFile.name } else { try await planner.app(named: word).name }
        let status =
            try await planner.apps().contains { $0.name == name } ? try await planner.arrivedApp(named: name) : nil
        let found = if let ofFile { ofFile } else { try await planner.specification(of: name) }
        guard let found else { throw InputError("\(name) was removed just now", "`planner apps` lists the apps") }
        let specification = try adjusted(found)
        let isOwnVersion = ofFile != nil || specification != found
        var session = try process.session(isOwnVersion ? .runService : .run, of: name)
        session.specification = isOwnVersion ? specification : nil
        session.entrypoint = try entrypoint.map { line throws(InputError) in try CommandLineSplitter.split(line) }
        session.labels = Dictionary(try label.map { try AppOptions.pair($0, "--label") }, uniquingKeysWith: { $1 })
        let node = try await node(for: specification, status, planner)
        let client = try await SessionClient(on: node, operatorOptions, common, alwaysSigns: isOwnVersion)
        throw ExitCode(try await client.attach(session))
    }

    private func adjusted(_ app: AppSpecification) throws -> AppSpecification {
        func capability(_ name: String) -> String { String(name.uppercased().trimmingPrefix("CAP_")) }
        var app = app
        app.options.addedCapabilities += capAdd.map(capability)
        app.options.droppedCapabilities += capDrop.map(capability)
        for text in volume {
            let mount = try ComposeMounts.mount(text)
            app.volumes.removeAll { $0.target == mount.target }
            app.volumes.append(mount)
        }
        return app
    }

    // MARK: Services of the Compose file

    /// Also prepares the cluster for that version.
    ///
    /// - Returns: nil if the cluster's version is to run.
    private func versionOfFile(_ service: String, _ planner: SiteClient) async throws -> AppSpecification? {
        guard !projectArgument.isEmpty else { return nil }
        let isDeployed = try await planner.apps().contains {
            $0.project == AppLookup.folderProject && $0.service == service.lowercased()
        }
        let options = try ProjectOptions.parse(projectArgument + [service])
        // A mistake in the file doesn't matter for the cluster's version.
        guard let project = isDeployed && !built ? try? options.read() : try options.read() else { return nil }
        let content = try await project.content.fitted(to: planner, timeout: 0, isFile: true)
        guard let named = content.apps.first(where: { project.named.contains($0.name) }) else { return nil }
        let present = try await planner.specification(of: named.name)
        let isBuilt = project.builtImages.contains(named.image)
        if let present, present.image != named.image, !built {
            Console.show("note: \(named.name) runs with the image \(present.image). `poise up` gives it the file's")
            return nil
        }
        guard present == nil || isBuilt || built else { return nil }
        let migrator = try LocalClient("migrator", common)
        if present == nil { try await OperatorClient(operatorOptions, common).share(project.logins, for: [named]) }
        let images = ImageChoice(
            planner: planner, migrator: migrator, isNewest: false, builtImages: project.builtImages,
            wereJustBuilt: built)
        let app = try await images.identify([named], isComplete: true)[0]
        guard built || present == nil || app.imageDigests != present?.imageDigests else { return nil }
        // So the device with the app's data can get it.
        if isBuilt { try? await ClusterFacts(common).noteBuild(of: app.image) }
        try await migrator.sendFiles(of: app, content.archives)
        try await startDependencies(of: app, in: content)
        return app
    }

    private func startDependencies(of app: AppSpecification, in content: ComposeFile.Content) async throws {
        let needed = content.apps.filter { other in
            other.replicatedService == nil && app.dependencies.contains { $0.app == other.name }
        }
        guard !noDeps, !needed.isEmpty else { return }
        var submission = try SubmitCommand.parse(
            projectArgument + needed.map(\.service) + ["--no-recreate", "--without-table"])
        submission.operatorOptions = operatorOptions
        submission.common = common
        try await submission.run()
    }

    // MARK: The device

    private func node(for app: AppSpecification, _ status: AppStatus?, _ planner: SiteClient) async throws -> String {
        let ownID = try await planner.placement().here
        let here = try await planner.head().members.first { $0.id == ownID }?.name
        let present = try await planner.nodes().filter(\.present).map(\.name)
        let fit = try await planner.nodes(for: app).filter(present.contains)
        let allowed = fit.filter { $0 == here } + fit.filter { $0 != here }
        let records = try await planner.data()
        let ownPaths = try volume.map { try ComposeMounts.mount($0) }.filter { $0.kind == .bind }.map(\.source)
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
                "\(app) is being started or moved", "try again when `planner apps` shows it as running")
        }
        var candidates = data.isEmpty ? allowed : nil
        for name in data {
            let found = records.filter { $0.name.contains(name) && !$0.isLost }
            guard !found.contains(where: { $0.networkSource != nil }) else { continue }
            guard !found.isEmpty else {
                throw InputError(
                    "no device has \(name) of \(app)",
                    "start the app once with `planner up`, or see `planner volumes`")
            }
            candidates = (candidates ?? found.map(\.node)).filter(found.map(\.node).contains)
        }
        let nodes = candidates ?? allowed
        guard let node = nodes.first(where: { $0 == status?.node }) ?? nodes.first else {
            throw InputError(
                "no single device may run \(app) and has its data", "`planner explain \(app)` says why")
        }
        return node
    }
}

import ArgumentParser
import Compose
import Contracts
import Runtime
import Transport

struct UpCommand: DeployingCommand {
    static let configuration = CommandConfiguration(
        commandName: "up",
        abstract: "Run the apps of a Compose file, or bring them to its state.",
        discussion: """
            \(ProjectOptions.search)

            Each service of the file becomes an app. If a service has changed, its app is updated, and keeps its IP \
            address, its volumes and, if possible, its node. If the new version fails before it has written to its \
            data, the earlier version goes on.

            The file's project is its `name:`, or the name of its folder. The service `db` of the project \
            `shop` is the app \
            `db.shop`, which the other apps of the project also reach as `db`. On standard input, a file \
            without a name has no project.

            Supported keys of a service: \(ComposeFile.supportedKeys.joined(separator: ", ")).

            Labels for placement, live migration and replication:

            poise.move=live (default): the app may be migrated while it runs. cold: the app moves only by hand or in a \
            drain, and is then restarted with its files. never: the app stays on its first node.
            poise.pin=NODE: only this node may run the app.
            poise.isolated: by default, an app that could fail over is silent while a network partition cuts its node \
            off. run: it goes on, and may run twice. freeze: it is paused.
            poise.ports=site (default): the app's ports are published on every node. host: they are published only on \
            the app's node.
            poise.protect: by default, data gets a standby that is synchronous wherever a failover is possible. \
            always: the standby always has each write to the app's volumes before a client is told of it. 30s: a \
            standby gets a snapshot every 30 s, and the app fails over to it if its node is lost. volumes: snapshots \
            have only the volumes. `30s to 2 devices`: the app has two standbys. off: no replication, whatever \
            --protect says.
            poise.failover=TIME: how long an app waits for its silent node, before a failover that loses its newest \
            writes. The default is 60s with snapshots by label, and otherwise for ever.
            poise.priority=low, normal (default) or high: the strategy headroom stops an app to make room for \
            a higher one.
            poise.pause=5s (default): the balancer makes no move that would pause the app for longer.
            poise.outbound=site (default): the app's TCP connections to other hosts come from the virtual IP, and \
            survive a move. device: they come from its node's address.
            poise.unhealthy=restart (default): an app that was healthy is restarted when its health check fails. keep: \
            the app keeps running.
            poise.restart=wait (default): an app never starts without its data. fresh: if its node is absent, the \
            app starts on another node with empty volumes.

            The command waits until the apps run, and shows what happens to them. The exit status is 1 if an app \
            doesn't start, crashes, stays unhealthy, or loses writes in a failover. It is 3 if nothing was changed \
            because --replace-files or --keep-files is needed.

            The command needs the operator's key, which no running service has.
            """)

    @OptionGroup var up: UpOptions
}

struct DiffCommand: DeployingCommand {
    static let configuration = CommandConfiguration(
        commandName: "diff", abstract: "Show what `up` would change.",
        discussion: "This is `poise up --dry-run`.\n\n\(ProjectOptions.search)")

    @OptionGroup var up: UpOptions

    mutating func validate() { up.options.dryRun = true }
}

struct ScaleCommand: DeployingCommand {
    static let configuration = CommandConfiguration(
        commandName: "scale", abstract: "Change the number of replicas until the next `up`.",
        discussion: """
            This is `poise up --scale SERVICE=COUNT SERVICE`, and takes its flags.

            \(ProjectOptions.search)
            """)

    @OptionGroup var up: UpOptions

    mutating func validate() throws {
        let arguments = up.compose.arguments
        for word in arguments where word.contains("=") {
            guard let scale = ProjectSelection.Scale(argument: word) else {
                throw ValidationError("`\(Table.printable(word))` is no SERVICE=COUNT, such as web=3.")
            }
            try scale.validate()
            up.compose.scale.append(scale)
        }
        (up.compose.first, up.compose.others) = (nil, arguments.map { String($0.prefix { $0 != "=" }) })
    }

    func prepare(_ invocation: inout Invocation) throws {
        guard !up.compose.scale.isEmpty else { throw Failure("name a service and its replicas: poise scale web=3") }
        try up.prepare(&invocation)
    }
}

/// `up`, and the commands that are short for it.
protocol DeployingCommand: BuildingCommand {
    var up: UpOptions { get }
}

extension DeployingCommand {
    func prepare(_ invocation: inout Invocation) throws { try up.prepare(&invocation) }

    func imageBuild(_ invocation: Invocation) -> ImageBuild? {
        guard up.options.build != .noBuild || up.options.buildHere else { return nil }
        return ImageBuild(
            services: invocation.services(among: up.compose.arguments), withDependencies: !up.compose.noDeps,
            isOnClient: up.options.buildHere, isDryRun: up.options.dryRun)
    }

    func run(_ invocation: Invocation) async throws {
        var deployment = Deployment(source: try up.source(invocation), options: up.options)
        if invocation.handover.replacesFiles == true { deployment.options.files.replaceFiles = true }
        try await deployment.buildAndRun(hasImages: invocation.handover.project?.hasImages == true)
    }
}

/// What `up` is to run, and how.
struct UpOptions: ParsableArguments {
    @OptionGroup(title: "The project") var compose: ProjectOptions
    @OptionGroup var options: DeploymentOptions
    @OptionGroup(title: "Options for a single app") var app: AppOptions

    @Option(
        help: ArgumentHelp(
            "Run the apps of a backup: a placement as `GET /placement/latest` answers it.", valueName: "file"))
    var specifications: String?

    private var isForProject: Bool { app.image == nil && specifications == nil }

    func validate() throws {
        if app.image == nil, let option = app.firstGiven {
            throw ValidationError("--\(option) can't be used with a Compose file: write it into the file.")
        }
        guard app.image == nil || specifications == nil, isForProject || compose.first == nil else {
            throw ValidationError("Name a Compose file, or use --image and --name for a single app, but not both.")
        }
    }

    func prepare(_ invocation: inout Invocation) throws {
        // The parser takes `--pull` with any other value for the bare flag, because a service may follow that.
        let attached = invocation.words.compactMap { $0.wholeMatch(of: #/--pull=(.*)/#)?.1 }
        guard attached.allSatisfy({ DeploymentOptions.Pull(rawValue: String($0)) != nil }) else {
            throw ValidationError("--pull is always, missing or never.")
        }
        guard isForProject, !compose.readsInput(invocation) else { return }
        try invocation.readProject(
            compose.choice.value, among: compose.arguments, removesOrphans: options.removeOrphans)
    }

    func source(_ invocation: Invocation) throws -> Deployment.Source {
        guard !isForProject else { return .project(try compose.selection(invocation)) }
        guard invocation.choice.followed(by: compose.choice.value).isEmpty else {
            throw ValidationError("--file, --project-name and --profile are only for a Compose file.")
        }
        guard let specifications else { return .app(try app.specification()) }
        return .backup(try JSON.decode(Placement.self, from: try Files.read(specifications, limit: 64 << 20)))
    }
}

import ArgumentParser
import Compose
import Contracts
import FoundationEssentials
import Glibc
import Identity
import PlannerAPI
import PlannerDocuments
import Runtime
import Transport

struct SubmitCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "submit",
        abstract: "Run or update apps: the services of a Compose file, or a single image.",
        discussion: """
            Each service of the file becomes an app. If a service has changed, its app is updated, and keeps its IP \
            address, its volumes and, if possible, its node. If the new version fails before it has written to its \
            data, the earlier version goes on.

            The file's project is its `name:`, or the name of its folder. The service `db` of the project `shop` is the app \
            `db.shop`, which the other apps of the project also reach as `db`. On standard input, a file without a name has no project.

            Supported keys of a service: \(ComposeFile.supportedKeys.joined(separator: ", ")).

            Labels for placement, live migration and replication:

            poise.move=live (default): the app may be migrated while it runs. cold: the app moves only by hand or in a \
            drain, and is then restarted with its files. never: the app stays on its first node.
            poise.pin=NODE: only this node may run the app.
            poise.isolated=run (default): the app keeps running while a network partition cuts its node off. freeze: \
            the app is paused.
            poise.ports=site (default): the app's ports are published on every node. host: they are published only on \
            the app's node, and the app sees the addresses of its clients.
            poise.protect=always: synchronous replication. A standby has each write to the app's volumes before a \
            client is told of it. 30s: a standby gets a snapshot every 30 s, and the app fails over to it if its node \
            is lost. volumes: snapshots have only the volumes. `30s to 2 devices`: the app has two standbys. off: no \
            replication, whatever --protect says.
            poise.failover=60s (default): how long an app with data waits for its silent node, before a failover that \
            loses its newest writes.
            poise.priority=low, normal (default) or high: the strategy headroom stops an app to make room for a higher one.
            poise.pause=5s (default): the balancer makes no move that would pause the app for longer.
            poise.outbound=site (default): the app's TCP connections to other hosts come from the virtual IP, and \
            survive a move. device: they come from its node's address.
            poise.unhealthy=restart (default): an app that was healthy is restarted when its health check fails. keep: \
            the app keeps running.
            poise.restart=wait (default): if its node is absent, an app with data waits for it. fresh: the \
            app starts on another node with empty volumes.

            The command waits until the apps run, and shows what happens to them. The exit status is 1 if an app \
            doesn't start, crashes or stays unhealthy. It is 3 if nothing was changed because --replace-files is needed.

            The command needs the operator's key, which no running service has.
            """)

    @OptionGroup(title: "The project") var compose: ProjectOptions

    @OptionGroup(title: "Options for a single app") var app: AppOptions

    @Option(
        help: ArgumentHelp(
            "Run the apps of a backup: a placement as `GET /placement/latest` answers it.", valueName: "file"))
    var specifications: String?

    @OptionGroup(title: "Options for the apps of a backup") var restore: RestoreOptions

    @Option(
        help: ArgumentHelp(
            "The replication of apps without the label `poise.protect` (POISE_PROTECT; default: none).",
            valueName: "label"))
    var protect: String?

    @Flag(help: "Use the newest images of the registries. Without this, apps that exist keep their images.")
    var pull = false

    // For `poise up --pull never`.
    @Flag(help: .hidden) var pullNever = false

    // For `poise up --build`: Docker Compose has just built the images of `build:`.
    @Flag(help: .hidden) var built = false

    @Flag(help: "Replace the containers, also of apps that have not changed.") var forceRecreate = false

    @Flag(help: "Replace the containers of the services that the named ones depend on.") var alwaysRecreateDeps = false

    @Flag(name: [.customShort("V"), .long], help: "Replace the containers, and set their anonymous volumes aside.")
    var renewAnonVolumes = false

    @Flag(help: "Only add apps and start stopped ones. Apps that exist keep their version.") var noRecreate = false

    @Flag(help: "Only show what would change, and what would be refused.") var dryRun = false

    @Flag(help: "Remove apps of the project that are no longer in the file.") var removeOrphans = false

    @Flag(
        help: "New services take over no anonymous volumes: of services that have left the file, or of Docker Compose.")
    var startEmpty = false

    @Flag(help: "Ship the files that you have changed in a folder such as ./config, also if the app has changed them.")
    var replaceFiles = false

    // For `poise adopt`: Docker Compose has just run with the folders beside the file.
    @Flag(help: .hidden) var adopt = false
    @Option(help: .hidden) var adoptedVolume: [AdoptedVolume] = []

    @Option(help: ArgumentHelp("Start new apps on this node. Later the balancer may move them.", valueName: "node"))
    var on: String?

    @Flag(inversion: .prefixedNo, help: "Wait until the apps run.") var wait = true

    @Option(
        name: [.long, .customLong("wait-timeout")], help: ArgumentHelp("Wait at most this long.", valueName: "seconds"))
    var timeout = 120

    @Flag(help: "Print the apps as JSON at the end.") var json = false

    // Docker Compose needs these for what is always so here, or ignores them beside `-d`.
    @Flag(
        name: [
            .customShort("d"), .customLong("detach"), .customLong("quiet-pull"), .customLong("no-color"),
            .customLong("no-log-prefix"), .customLong("timestamps"),
        ], help: .hidden)
    var ignored: Int
    @Option(help: .hidden) var noAttach: [String] = []

    // For `poise run`, whose standard output is its command's.
    @Flag(help: .hidden) var withoutTable = false

    @OptionGroup var operatorOptions: OperatorOptions
    @OptionGroup var common: CommonOptions

    func validate() throws {
        guard [compose.file, app.image, specifications].count(where: { $0 != nil }) == 1 else {
            throw ValidationError(
                "Name a Compose file, or use --image and --name for a single app: `planner submit apps.yaml`")
        }
        if app.image == nil, let option = app.firstGiven {
            throw ValidationError("--\(option) can't be used with a Compose file: write it into the file.")
        }
        guard compose.file != nil || compose.project == nil else {
            throw ValidationError("--project-name is only for a Compose file.")
        }
        guard !noRecreate || !(forceRecreate || alwaysRecreateDeps || renewAnonVolumes) else {
            throw ValidationError("--no-recreate can't be used with --force-recreate, --always-recreate-deps or -V.")
        }
        guard (1...86_400).contains(timeout) else { throw ValidationError("--timeout is 1 to 86400 seconds.") }
    }

    func run() async throws {
        let project = try compose.read()
        var content = try project?.content ?? ComposeFile.Content(apps: try otherApps())
        try protectByDefault(&content)
        let client = try OperatorClient(operatorOptions, common)
        content = try await content.fitted(to: client.planner, timeout: wait ? timeout : 0, isFile: compose.file != nil)
        if compose.file != nil, let facts = try? await client.planner.facts() {
            content.freezeWriters(ofNetworkFoldersIn: Array(facts.values))
        }
        if noRecreate { try await keepExistingApps(of: &content, client) }
        let migrator = try LocalClient("migrator", common)
        if let keys = try savedPlacement()?.operators, let saved = OperatorSecrets(in: keys, for: client.key) {
            try await KeyChanges(client).adopt(saved)
        }
        let secret = try await client.secrets().site
        if specifications == nil { try await content.fitAccess(to: client.planner, migrator, secret) }
        // An adoption has shown them in its dry run.
        for warning in content.warnings where !adopt || dryRun { Console.show("warning: \(warning)") }
        content.apps = try await restore.select(content.apps, from: specifications, client, common)
        if restore.onlyMissing, content.apps.isEmpty { return print(json ? "[]" : "No app was added.") }
        let folders = Dictionary(content.apps.map { ($0.name, $0.remoteFolders) }, uniquingKeysWith: { $1 })
        var shipments = try FolderShipments(
            of: specifications == nil ? content.apps : [], content.archives, try DataClient(common, client))
        content.apps = try await shipments.order(for: content.apps.map(secret.encrypt), replaces: replaceFiles)
        if !dryRun { try shipments.rejectConflicts() }
        if !dryRun { try await client.share(project?.logins ?? [:], for: content.apps) }
        let images = ImageChoice(
            planner: client.planner, migrator: migrator, isNewest: pull, builtImages: project?.builtImages ?? [],
            wereJustBuilt: built, neverPulls: pullNever)
        content.apps = try await images.identify(content.apps, isComplete: !dryRun || pull || adopt)
        if specifications == nil { try await markRecreation(of: &content.apps, named: project?.named, client) }
        if specifications == nil, !dryRun || adopt { try await images.checkAwaitedHealth(of: content.apps) }
        try await content.seal(with: secret, client.planner, timeout: wait ? timeout : 0)
        if specifications == nil { try await markCommit(dryRun ? nil : project?.commit, of: &content.apps, client) }
        let changes = try? await ProjectChanges(content, client.planner)
        if dryRun, !adopt {
            guard let changes else { throw InputError("the cluster has not answered", "`planner health` shows why") }
            print(json ? try JSON.pretty(changes.apps) : changes.table)
        }
        try await check(content, changes, client)
        let unchanged = Set(changes?.names(.unchanged) ?? [])
        try await tryFolders(folders.filter { !unchanged.contains($0.key) }.flatMap(\.value), migrator)
        if dryRun { return try await checkLaterSteps(content, changes, shipments, client) }
        if content.apps.contains(where: SiteSecret.isEncrypted) {
            // Devices need it to start the apps.
            try await client.shareSecret()
        }
        if content.apps.contains(where: { $0.schedule != nil || $0.updatesItself }) {
            try await client.changeCare { _ in }
        }
        for app in content.apps { try await migrator.sendFiles(of: app, content.archives) }
        let data = try DataClient(common, client)
        var progress = try await order(content, changes, client, data)
        if wait { try await progress.waitUntilRunning { try await data.watchTransfers(for: content.apps) } }
        let apps = try await progress.apps()
        if !withoutTable { print(json ? try JSON.pretty(apps) : AppsCommand.table(apps)) }
        for note in notes(on: content.apps, runningAs: apps, changes, project) { Console.show(note) }
        guard wait else { return }
        for note in await data.notes(onLayersOf: content.apps.filter(\.isSynchronous)) { Console.show(note) }
        try await confirm(content.apps, runAs: apps, client)
        try await complete(&shipments, for: content.apps, client)
    }

    private func protectByDefault(_ content: inout ComposeFile.Content) throws {
        guard let label = protect ?? ProcessInfo.processInfo.environment["POISE_PROTECT"], !label.isEmpty else {
            return
        }
        let standard = try Protection(label: label)
        for index in content.apps.indices where content.apps[index].labels[Protection.label] == nil {
            content.apps[index].protection = content.apps[index].protection ?? standard
        }
    }

    private func keepExistingApps(of content: inout ComposeFile.Content, _ client: OperatorClient) async throws {
        let existing = Set(try await client.planner.apps().map(\.name))
        content.kept = content.apps.filter { existing.contains($0.name) }
        content.apps.removeAll { existing.contains($0.name) }
    }

    /// A new value of a label makes the cluster recreate an app. The other apps keep their value, and so stay unchanged.
    private func markRecreation(of apps: inout [AppSpecification], named: Set<String>?, _ client: OperatorClient)
        async throws
    {
        let label = AppSpecification.recreationLabel
        for (index, app) in apps.enumerated() {
            let isNamed = compose.services.isEmpty || named?.contains(app.nameInComposeFile) == true
            let isForced = isNamed ? forceRecreate || renewAnonVolumes : alwaysRecreateDeps
            let present = try await client.planner.specification(of: app.name)?.labels[label]
            apps[index].labels[label] = isForced ? "\(WallClock.nowMilliseconds())" : present
        }
    }

    /// Only an app that gets a new container anyway gets the commit, so a commit alone restarts nothing.
    private func markCommit(_ commit: String?, of apps: inout [AppSpecification], _ client: OperatorClient) async throws
    {
        let label = AppSpecification.commitLabel
        for index in apps.indices {
            let present = try await client.planner.specification(of: apps[index].name)
            apps[index].labels[label] = present?.labels[label]
            guard present?.hasSameContainer(as: apps[index]) != true else { continue }
            apps[index].labels[label] = nil
            if apps[index].labels.count < AppSpecification.listLimit { apps[index].labels[label] = commit }
        }
    }

    private func notes(
        on apps: [AppSpecification], runningAs statuses: [AppStatus], _ changes: ProjectChanges?,
        _ project: ProjectOptions.Project?
    ) -> [String] {
        let added = apps.filter { changes?.names(.added).contains($0.name) == true }
        let touched = apps.filter { changes?.names(.unchanged).contains($0.name) != true }
        let elsewhere = statuses.filter { status in
            on != nil && status.node != nil && status.node != on
                && added.contains { $0.name == status.name && $0.options.global == nil }
        }
        return SubmissionProgress.notes(onTies: statuses) + Self.notes(onProtectionOf: added, statuses)
            + touched.compactMap(\.noteOnUnheldAnswers) + (project?.content.notes(onNew: added.map(\.name)) ?? [])
            + elsewhere.map { "note: \($0.name) could not follow --on: `poise explain \($0.name)` says why" }
    }

    /// Fails unless all of them work, in the submitted version.
    private func confirm(_ apps: [AppSpecification], runAs statuses: [AppStatus], _ client: OperatorClient) async throws
    {
        for line in try await AppsCommand.problems(of: statuses, withSite: false, common) { Console.show(line) }
        // An app that still has the earlier version says in its reason why.
        let outdated = try await ProjectChanges(ComposeFile.Content(apps: apps), client.planner).names(.changed)
        for name in outdated { Console.show("`poise logs \(name)` also has the output of a version that has failed.") }
        if statuses.count < apps.count || !statuses.allSatisfy(\.isWorking) || !outdated.isEmpty {
            throw ExitCode.failure
        }
    }

    /// Orders missed shipments once more, and fails unless the apps then have the user's changes.
    private func complete(_ shipments: inout FolderShipments, for apps: [AppSpecification], _ client: OperatorClient)
        async throws
    {
        let missed = try await shipments.orderMissed(for: apps)
        if !missed.isEmpty {
            var progress = SubmissionProgress(client, timeout: .seconds(timeout))
            try await progress.submit(missed.map { Submission(specification: $0) }, retries: true)
            try await progress.waitUntilRunning {}
            try await confirm(missed, runAs: try await progress.apps(), client)
        }
        guard try await shipments.haveArrived() else { throw ExitCode.failure }
    }

    /// Sends all orders that the change needs.
    private func order(
        _ content: ComposeFile.Content, _ changes: ProjectChanges?, _ client: OperatorClient, _ data: DataClient
    ) async throws -> SubmissionProgress {
        let isSettled = await changes?.isSettled(content.apps, client.planner) == true
        let renewed = content.apps.filter { renewAnonVolumes && changes?.names(.changed).contains($0.name) == true }
        // It may refuse, which must come before any change.
        if !renewed.isEmpty { _ = try await SiteData(client.planner).anonymousRecords(of: renewed, client.planner) }
        var progress = SubmissionProgress(client, timeout: .seconds(timeout))
        try await client.changeAsWhole {
            if let changes, isSettled { try await remove(changes, client) }
            let submissions = isSettled ? [] : try await prepare(content, changes, client)
            try await LargeFolders(content: content, client: data).takeOver(
                on: on, adopts: adopt, volumes: adoptedVolume)
            progress = SubmissionProgress(client, timeout: .seconds(timeout))
            progress.watch(content.apps.map(\.name))
            try await data.renewAnonymousVolumes(of: renewed) {
                if !submissions.isEmpty { try await progress.submit(submissions, retries: wait) }
            }
            try await progress.start(content.kept.map(\.name))
        }
        return progress
    }

    /// Removes the apps that have left the file, and tells the chain of the data that the new ones will find.
    private func prepare(_ content: ComposeFile.Content, _ changes: ProjectChanges?, _ client: OperatorClient)
        async throws -> [Submission]
    {
        var unnamed: Set<String> = []
        // A restore has decided on the data already.
        let renamings =
            restore.onlyMissing || startEmpty
            ? []
            : try await SiteData.renamings(in: content, removesOrphans: removeOrphans, try DataClient(common, client))
        // First, as with Docker Compose: a renamed service needs the ports and the data that they have.
        if let changes { try await remove(changes, client) }
        if !restore.onlyMissing {
            try await SiteData.perform(renamings, try DataClient(common, client))
            unnamed = try await SiteData.recordExisting(of: content, on: on, client, common)
        }
        return content.apps.map { app in
            Submission(
                specification: app, on: app.options.global == nil ? on : nil,
                hasImageVolumes: unnamed.contains(app.name))
        }
    }

    /// Names the new apps whose data the loss of one device would take.
    static func notes(onProtectionOf added: [AppSpecification], _ statuses: [AppStatus]) -> [String] {
        let unprotected = added.filter { app in
            let canMove = statuses.contains { $0.name == app.name && $0.ties == nil } && app.network == .site
            let isDecided = app.protection != nil || app.labels[Protection.label] != nil || app.recovery == .fresh
            return canMove && !isDecided && !app.data.allSatisfy(app.onlyReads)
        }
        let names = unprotected.map(\.name).joined(separator: ", ")
        let suggestion =
            "note: the data of \(names) is on one device only. With the label "
            + "`poise.protect: always`, another device gets each write before a client is told of it"
        let withoutMounts = added.filter { $0.data.isEmpty && !$0.files.contains(where: \.isChangeable) }
        let uncovered = withoutMounts.filter { $0.isSynchronous && $0.networkOwner == nil }.map {
            "note: `poise.protect: always` covers only volumes, and \($0.name) has none except those of its image"
        }
        return (unprotected.isEmpty ? [] : [suggestion]) + uncovered
    }

    /// Those of options instead of a Compose file.
    private func otherApps() throws -> [AppSpecification] {
        try savedPlacement()?.apps.map(\.specification) ?? [try app.specification()]
    }

    private func savedPlacement() throws -> Placement? {
        guard let specifications else { return nil }
        guard let bytes = try DurableFile(path: specifications).read() else {
            throw InputError("there is no file \(specifications)", "name the answer of GET /placement/latest")
        }
        return try JSON.decode(Placement.self, from: bytes)
    }

    /// Finds out whether this device can mount folders of other computers, before the site is asked for anything.
    private func tryFolders(_ folders: [VolumeMount], _ migrator: LocalClient) async throws {
        guard !folders.isEmpty else { return }
        Console.show("trying folders of other computers")
        try await migrator.send("POST", "/mounts/trials", body: try JSON.encode(folders), timeout: .seconds(240))
    }

    private func remove(_ changes: ProjectChanges, _ client: OperatorClient) async throws {
        let orphans = changes.names(.notInFile)
        if !orphans.isEmpty, !removeOrphans {
            Console.show(
                "warning: \(orphans.joined(separator: ", ")) of this project are no longer in the file. --remove-orphans removes them"
            )
        }
        let names = changes.names(.surplus) + (removeOrphans ? orphans : [])
        guard !names.isEmpty else { return }
        try await client.remove(names)
        Console.show("removed \(names.joined(separator: ", "))")
    }
}

extension LocalClient {
    /// Gives migrator an app's files that are too large for the chain. Other devices get them from this one.
    func sendFiles(of app: AppSpecification, _ archives: [Digest: [UInt8]]) async throws {
        guard let tag = app.filesImage?.split(separator: ":").last else { return }
        var all = FileArchive()
        for digest in Set(app.files.compactMap(\.archive)).sorted() {
            all.add(AppFile(path: "/\(digest)", content: archives[digest] ?? []))
        }
        func put() async throws {
            try await send("PUT", "/files/\(tag)", body: all.bytes, type: "application/x-tar", timeout: .seconds(600))
        }
        do { try await put() } catch let problem as Problem where problem.code == "image-incomplete" { try await put() }
    }
}

extension DataClient {
    /// Names the databases that these apps have made outside of their mounts, as far as their devices answer.
    fileprivate func notes(onLayersOf apps: [AppSpecification]) async -> [String] {
        guard !apps.isEmpty, var site = try? await SiteData(planner) else { return [] }
        var query = DataQuery()
        query.layers = apps.map(\.name)
        await site.survey(query, self)
        return site.devices.flatMap { $0.inventory?.unmountedDatabases ?? [:] }.map { app, paths in
            "warning: \(app) has a database in its container's own layer: \(Table.printable(paths.joined(separator: ", "))). "
                + "`poise.protect: always` doesn't cover that, and a failover or an update loses it: mount a volume there"
        }.sorted()
    }
}

extension AppSpecification {
    /// Names the ways by which an app with `poise.protect: always` can answer without a packet.
    var noteOnUnheldAnswers: String? {
        let paths = volumes.filter { $0.kind == .bind && !$0.readOnly }.map(\.source) + devices.map(\.source)
        guard isSynchronous, !paths.isEmpty else { return nil }
        return "note: `poise.protect: always` can't hold back what \(name) tells programs of the host or hardware "
            + "through \(paths.map(Table.printable).joined(separator: ", ")), such as by a Unix socket. "
            + "Connect such clients by TCP. If the app listens on a socket there, it doesn't fail over by itself"
    }

    /// In the file, a global service is one app.
    fileprivate var nameInComposeFile: String { options.global.map { "\($0.service).\(project ?? "")" } ?? name }

    /// Its folders of other computers, unless it is bound to a certain device. Then only that device need reach them.
    fileprivate var remoteFolders: [VolumeMount] {
        constraints.contains { $0.attribute == .hostname && $0.isEqual } ? [] : volumes.filter { $0.kind == .remote }
    }
}

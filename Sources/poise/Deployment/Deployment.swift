import ArgumentParser
import Compose
import Contracts
import FoundationEssentials
import Identity
import PlannerAPI
import PlannerDocuments
import Runtime
import Transport

/// Brings the apps of a project, a single app or those of a backup to their state: the work of `poise up`.
struct Deployment {
    enum Source {
        case project(ProjectSelection)
        case app(AppSpecification)
        case backup(Placement)
    }

    let source: Source
    var options: DeploymentOptions
    /// Whether Docker Compose has just built the images of `build:`.
    var built = false
    /// For `poise adopt`: Docker Compose has just run with the folders beside the file, and with these volumes.
    var adoptedVolumes: [AdoptedVolume]?
    /// False for `poise run`, whose standard output is its command's.
    var printsTable = true

    var adopt: Bool { adoptedVolumes != nil }
    var common: CommonOptions { options.common }
    /// Nil unless the apps are those of a backup.
    var saved: Placement? { if case .backup(let placement) = source { placement } else { nil } }
    var selection: ProjectSelection? { if case .project(let selection) = source { selection } else { nil } }

    /// Also builds the images that the project lacks, and asks if the app has changed files that the user has too.
    ///
    /// - Parameter hasImages: whether a client has built them.
    func buildAndRun(hasImages: Bool = false) async throws {
        guard let selection, let project = selection.delivered else { return try await run() }
        try project.checkFolder()
        // Before a build that may take long.
        try Installation.needKey(try options.operatorOptions.file(common))
        var deployment = self
        deployment.built = hasImages
        if !options.dryRun {
            if project.place == project.folder, CommandFolder.isOnDevice { try FolderReturn.remember(project.facts) }
            if !hasImages, options.build != .noBuild {
                var services = project.builtServices(among: selection.services, withDependencies: !selection.noDeps)
                if !options.rebuilds { services = try await withoutCheckedOut(services, of: project) }
                try project.build(services, always: options.rebuilds)
                deployment.built = options.rebuilds && !project.facts.builtImages.isEmpty
            }
        }
        try await DeliveredProject.repeatingAfterConflict { replacesFiles in
            deployment.options.files.replaceFiles = options.files.replaceFiles || replacesFiles
            try await deployment.run()
        }
    }

    func run() async throws {
        let project = try selection?.read()
        var content = project?.content ?? ComposeFile.Content(apps: otherApps)
        try protectByDefault(&content)
        let client = try OperatorClient(options.operatorOptions, common)
        var paths = project == nil ? nil : try await placePaths(of: &content, client)
        content = try await content.fitted(
            to: client.planner, timeout: options.wait ? options.timeout : 0, isFile: project != nil)
        if project != nil, let facts = try? await client.planner.facts() {
            content.freezeWriters(ofNetworkFoldersIn: Array(facts.values))
        }
        if options.noRecreate { try await keepExistingApps(of: &content, client) }
        let migrator = try LocalClient("migrator", common)
        if let keys = saved?.operators, let secrets = OperatorSecrets(in: keys, for: client.key) {
            try await KeyChanges(client).adopt(secrets)
        }
        let secret = try await client.secrets().site
        if saved == nil { try await content.fitAccess(to: client.planner, migrator, secret) }
        // An adoption has shown them in its dry run.
        for warning in content.warnings where !adopt || options.dryRun { Console.show("warning: \(warning)") }
        content.apps = try await options.restore.select(content.apps, from: saved, client, common)
        if options.restore.onlyMissing, content.apps.isEmpty { return print(options.json ? "[]" : "No app was added.") }
        let folders = Dictionary(content.apps.map { ($0.name, $0.remoteFolders) }, uniquingKeysWith: { $1 })
        content.apps = content.apps.map(secret.encrypt)
        // With its own status, `poise` would offer to replace the files.
        do { try await paths?.compare() } catch is ExitCode where options.dryRun { throw ExitCode.failure }
        if !options.dryRun { try await client.share(project?.logins ?? [:], for: content.apps) }
        let images = ImageChoice(
            planner: client.planner, migrator: migrator, isNewest: options.pull == .always,
            builtImages: project?.builtImages ?? [], wereJustBuilt: built, neverPulls: options.pull == .never)
        content.apps = try await images.identify(
            content.apps, isComplete: !options.dryRun || options.pull == .always || adopt)
        content.apps = try await images.withArchitectures(content.apps)
        if saved == nil { try await markRecreation(of: &content.apps, named: project?.named, paths, client) }
        if saved == nil, !options.dryRun || adopt { try await images.checkAwaitedHealth(of: content.apps) }
        try await content.seal(with: secret, client.planner, timeout: options.wait ? options.timeout : 0)
        if saved == nil { try await markCommit(options.dryRun ? nil : project?.commit, of: &content.apps, client) }
        if saved == nil { try await attachSource(to: &content.apps, secret, client.planner) }
        let changes = try? await ProjectChanges(content, client.planner)
        if options.dryRun, !adopt {
            guard let changes else { throw InputError("the cluster has not answered", "`poise doctor` shows why") }
            print(options.json ? try JSON.pretty(changes.apps) : changes.table)
        }
        let surveyed = try await check(content, changes, paths, client)
        let unchanged = Set(changes?.names(.unchanged) ?? [])
        try await tryFolders(folders.filter { !unchanged.contains($0.key) }.flatMap(\.value), migrator)
        if options.dryRun { return try await checkLaterSteps(content, changes, client) }
        let chooser = DeviceChoice(
            planner: client.planner, apps: content.apps + content.kept, preferred: options.on, surveyed: surveyed)
        try await deploy(content, changes, project, &paths, chooser, client)
    }

    /// All that changes the cluster.
    private func deploy(
        _ content: ComposeFile.Content, _ changes: ProjectChanges?, _ project: ProjectSelection.Project?,
        _ paths: inout PathDeployment?, _ chooser: DeviceChoice, _ client: OperatorClient
    ) async throws {
        if content.apps.contains(where: SiteSecret.isEncrypted) {
            // Devices need it to start the apps.
            try await client.shareSecret()
        }
        if content.apps.contains(where: { $0.schedule != nil || $0.updatesItself }) {
            try await client.changeCare { _ in }
        }
        for app in content.apps { try await client.migrator.sendFiles(of: app, content.archives) }
        let data = try DataClient(common, client)
        for warning in chooser.surveyed?.warnings(onDataLeftBy: content, seeding: paths?.seeded ?? []) ?? [] {
            Console.show("warning: \(warning)")
        }
        let losses = try await endsOfLostWrites(of: content.apps, client)
        try await paths?.ship(chooser)
        let steady = try await appsKeepingContainers(content, client)
        var progress = try await order(content, changes, client, data)
        progress.watch(try await paths?.updateOthers(besides: content.apps + content.kept) ?? [])
        try await restart(paths?.appsToRestart(among: steady) ?? [], client)
        if options.wait { try await progress.waitUntilRunning { try await data.watchTransfers(for: content.apps) } }
        let apps = try await progress.apps()
        if printsTable { print(options.json ? try JSON.pretty(apps) : AppsCommand.table(apps)) }
        let added = content.apps.filter { changes?.names(.added).contains($0.name) == true }.map(\.familyName)
        for note in notes(on: content.apps, runningAs: apps, changes, project) + (paths?.notes(on: added) ?? []) {
            Console.show(note)
        }
        guard options.wait else { return }
        for note in await data.notes(onLayersOf: content.apps.filter(\.isSynchronous)) { Console.show(note) }
        let isComplete = try await paths?.complete(chooser) != false
        let late = paths?.appsToRestart(among: content.apps) ?? []
        try await restart(late, client)
        if !late.isEmpty { try await progress.waitUntilRunning {} }
        try await confirm(content.apps, runAs: late.isEmpty ? apps : try await progress.apps(), client)
        // Apps that start while their device is away may have failed over to an older state.
        let hasLost = try await !endsOfLostWrites(of: content.apps, client).isSubset(of: losses)
        if !isComplete || hasLost { throw ExitCode.failure }
    }

    /// A further loss of the same app has a later end.
    private func endsOfLostWrites(of apps: [AppSpecification], _ client: OperatorClient) async throws -> Set<Int64> {
        let losses = try await client.planner.problems().flatMap { $0.lostWrites ?? [] }
        return Set(losses.filter { loss in apps.contains { $0.name == loss.app } }.map(\.until))
    }

    private func placePaths(of content: inout ComposeFile.Content, _ client: OperatorClient) async throws
        -> PathDeployment
    {
        try await ComposeFile.Content.nodes(client.planner, timeout: options.wait ? options.timeout : 0)
        return try await PathDeployment(
            of: selection?.delivered, &content, client, common, choice: adopt ? .replace : options.files.choice,
            isAdoption: adopt, isForced: options.forceRecreate && selection?.services.isEmpty == true)
    }

    /// Those that run, and that no order will start anew.
    private func appsKeepingContainers(_ content: ComposeFile.Content, _ client: OperatorClient) async throws
        -> [AppSpecification]
    {
        let running = try await client.planner.apps().filter(\.phase.isRunning).map(\.name)
        var kept: [AppSpecification] = []
        for app in content.apps where running.contains(app.name) && !app.data.isEmpty {
            if try await client.planner.specification(of: app.name)?.hasSameContainer(as: app) == true {
                kept.append(app)
            }
        }
        return kept
    }

    /// So that they read the files that the user has changed.
    private func restart(_ names: [String], _ client: OperatorClient) async throws {
        guard !names.isEmpty else { return }
        Console.show("restarting \(names.joined(separator: ", ")) with your changes")
        try await client.sendAfterMove(.run(.restart, apps: names, timeout: nil), for: try await client.head())
    }

    private func protectByDefault(_ content: inout ComposeFile.Content) throws {
        guard let label = options.protect ?? ProcessInfo.processInfo.environment["POISE_PROTECT"], !label.isEmpty else {
            return
        }
        let standard = label == Protection.off ? nil : try Protection(label: label)
        for (index, app) in content.apps.enumerated() where app.protection == nil && app.labels[Protection.label] == nil
        {
            content.apps[index].protection = standard
            content.apps[index].labels[Protection.label] = standard == nil ? label : nil
        }
    }

    private func keepExistingApps(of content: inout ComposeFile.Content, _ client: OperatorClient) async throws {
        let existing = Set(try await client.planner.apps().map(\.name))
        content.kept = content.apps.filter { existing.contains($0.name) }
        content.apps.removeAll { existing.contains($0.name) }
    }

    /// A new value of a label makes the cluster recreate an app. The other apps keep their value, and so stay
    /// unchanged.
    private func markRecreation(
        of apps: inout [AppSpecification], named: Set<String>?, _ paths: PathDeployment?, _ client: OperatorClient
    )
        async throws
    {
        let label = AppSpecification.recreationLabel
        for (index, app) in apps.enumerated() {
            let isNamed = selection?.services.isEmpty != false || named?.contains(app.nameInComposeFile) == true
            let isForced = isNamed ? options.forceRecreate || options.renewAnonVolumes : options.alwaysRecreateDeps
            let present = try await client.planner.specification(of: app.name)?.labels[label]
            apps[index].labels[label] =
                isForced || paths?.edited.contains(app.familyName) == true ? "\(WallClock.nowMilliseconds())" : present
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
        _ project: ProjectSelection.Project?
    ) -> [String] {
        let added = apps.filter { changes?.names(.added).contains($0.name) == true }
        let touched = apps.filter { changes?.names(.unchanged).contains($0.name) != true }
        let elsewhere = statuses.filter { status in
            options.on != nil && status.node != nil && status.node != options.on
                && added.contains { $0.name == status.name && $0.options.global == nil }
        }
        return SubmissionProgress.notes(onTies: statuses) + Self.notes(onProtectionOf: added)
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

    /// Sends all orders that the change needs.
    private func order(
        _ content: ComposeFile.Content, _ changes: ProjectChanges?, _ client: OperatorClient, _ data: DataClient
    ) async throws -> SubmissionProgress {
        let isSettled = await changes?.isSettled(content.apps, client.planner) == true
        let renewed = content.apps.filter {
            options.renewAnonVolumes && changes?.names(.changed).contains($0.name) == true
        }
        // It may refuse, which must come before any change.
        if !renewed.isEmpty { _ = try await SiteData(client.planner).anonymousRecords(of: renewed, client.planner) }
        var progress = SubmissionProgress(client, timeout: .seconds(options.timeout))
        try await client.changeAsWhole {
            if let changes, isSettled { try await remove(changes, client) }
            let submissions = isSettled ? [] : try await prepare(content, changes, client)
            try await data.takeOver(adoptedVolumes ?? [], for: content.apps, on: options.on)
            progress = SubmissionProgress(client, timeout: .seconds(options.timeout))
            progress.watch(content.apps.map(\.name))
            try await data.renewAnonymousVolumes(of: renewed) {
                if !submissions.isEmpty { try await progress.submit(submissions, retries: options.wait) }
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
            options.restore.onlyMissing || options.startEmpty
            ? []
            : try await SiteData.renamings(
                in: content, removesOrphans: options.removeOrphans, try DataClient(common, client))
        // First, as with Docker Compose: a renamed service needs the ports and the data that they have.
        if let changes { try await remove(changes, client) }
        if !options.restore.onlyMissing {
            try await SiteData.perform(renamings, try DataClient(common, client))
            unnamed = try await SiteData.recordExisting(of: content, on: options.on, client, common)
        }
        return content.apps.map { app in
            Submission(
                specification: app, on: app.options.global == nil ? options.on : nil,
                hasImageVolumes: unnamed.contains(app.name))
        }
    }

    /// Names the new apps whose label `poise.protect: always` has nothing to cover.
    static func notes(onProtectionOf added: [AppSpecification]) -> [String] {
        let withoutMounts = added.filter { $0.data.isEmpty && !$0.files.contains(where: \.isChangeable) }
        return withoutMounts.filter { $0.isSynchronous && $0.networkOwner == nil }.map {
            "note: `poise.protect: always` covers only volumes, and \($0.name) has none except those of its image"
        }
    }

    /// Those of options instead of a Compose file.
    private var otherApps: [AppSpecification] {
        if case .app(let app) = source { [app] } else { saved?.apps.map(\.specification) ?? [] }
    }

    /// Finds out whether this device can mount folders of other computers, before the site is asked for anything.
    private func tryFolders(_ folders: [VolumeMount], _ migrator: LocalClient) async throws {
        guard !folders.isEmpty else { return }
        Console.show("trying folders of other computers")
        try await migrator.send("POST", "/mounts/trials", body: try JSON.encode(folders), timeout: .seconds(240))
    }

    private func remove(_ changes: ProjectChanges, _ client: OperatorClient) async throws {
        let orphans = changes.names(.notInFile)
        if !orphans.isEmpty, !options.removeOrphans {
            Console.show(
                "warning: the project has apps that are no longer in the file: "
                    + "\(orphans.joined(separator: ", ")). --remove-orphans removes them"
            )
        }
        let names = changes.names(.surplus) + (options.removeOrphans ? orphans : [])
        guard !names.isEmpty else { return }
        try await client.remove(names)
        Console.show("removed \(names.joined(separator: ", "))")
    }
}

extension LocalClient {
    /// Gives migrator an app's files that are too large for the chain. Other devices get them from this one.
    ///
    /// - Parameter archives: they lack those of an app that keeps the files of its present version.
    func sendFiles(of app: AppSpecification, _ archives: [Digest: [UInt8]]) async throws {
        guard let tag = app.filesImage?.split(separator: ":").last,
            app.files.compactMap(\.archive).allSatisfy(archives.keys.contains)
        else { return }
        var all = FileArchive()
        for digest in Set(app.files.compactMap(\.archive)).sorted() {
            all.add(AppFile(path: "/\(digest)", content: archives[digest] ?? []))
        }
        func put() async throws {
            try await send("PUT", "/files/\(tag)", body: all.bytes, type: "application/x-tar", timeout: .seconds(600))
        }
        do { try await put() } catch let problem as Problem where problem.code == "image-incomplete" { try await put() }
    }

    /// The archives of an app that the cluster has.
    func archives(of app: AppSpecification) async throws -> [Digest: [UInt8]] {
        guard app.filesImage != nil else { return [:] }
        let request = ClientRequest(
            "POST", .unix(socket), "/files/archives", timeout: .seconds(900), responseLimit: 1 << 30)
        let all = FileArchive.files(of: try await client.send(request, json: app).successful().body) ?? []
        return all.reduce(into: [:]) { archives, file in
            if let digest = Digest(hex: String(file.path.dropFirst())) { archives[digest] = file.content.bytes }
        }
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
            """
            warning: \(app) has a database in its container's own layer: \
            \(Table.printable(paths.joined(separator: ", "))). `poise.protect: always` doesn't cover that, and a \
            failover or an update loses it: mount a volume there
            """
        }.sorted()
    }
}

extension AppSpecification {
    /// Names the ways by which an app with `poise.protect: always` can answer without a packet.
    var noteOnUnheldAnswers: String? {
        let paths =
            volumes.filter { $0.kind == .bind && !$0.readOnly && !ProjectTree.contains($0.source) }.map(\.source)
            + devices.map(\.source)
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

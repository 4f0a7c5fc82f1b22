import ArgumentParser
import Contracts
import Glibc
import Identity
import PlannerAPI
import PlannerDocuments
import Runtime
import Transport

/// The options of `restore` that all its ways have in common.
struct FetchOptions: ParsableArguments {
    @Option(help: ArgumentHelp(#"The newest backup up to this time, such as "yesterday 18:00"."#, valueName: "time"))
    var at: String?
    @Option(help: ArgumentHelp("Only this device may get data.", valueName: "device")) var on: String?
    @Flag(help: "Also start apps whose data is missing.") var withoutData = false
    @Flag(name: .shortAndLong, help: "Don't ask.") var yes = false
    @OptionGroup var operatorOptions: OperatorOptions
    @OptionGroup var common: CommonOptions

    /// - Parameter entries: all that might have been meant, the oldest first.
    static func noBackup(among entries: [BackupEntry], _ clock: SiteClock) -> InputError {
        InputError(
            entries.first.map { "the oldest backup is from \(clock.local($0.time))" } ?? "there is no backup yet",
            "`poise backups list` shows all")
    }

    func confirm(_ question: String) throws(InputError) {
        guard yes || Console.confirms(question) else {
            throw InputError("nothing was changed", "answer yes, or add --yes")
        }
    }
}

/// Brings apps back from the backups of restic: the work of `poise restore APP`.
struct AppRestoration {
    let command: RestoreCommand
    /// Whether it only asks the user, and changes nothing.
    var choose = false
    /// `APP=BACKUP`, as an earlier run has returned it. A repeated attempt must not take a backup that was made
    /// meanwhile.
    var chosen: [String] = []

    private var options: FetchOptions { command.options }
    private var withVersion: Bool { command.withVersion }

    /// - Returns: the backups that it has chosen.
    @discardableResult
    func run() async throws -> [String] {
        let client = try DataClient(options.common, try OperatorClient(options.operatorOptions, options.common))
        let repository = try await Repository(client.planner, client.migrator, from: command.from)
        let care = try await client.planner.care()
        let clock = care.settings.clock
        let site = try await SiteData(client.planner)
        let present = site.apps.map(\.specification)
        let wanted = try wantedApps(in: repository, present, until: try options.at.map(clock.time))
        let saved =
            chosen.isEmpty
            ? try await repository.choose(for: wanted, at: options.at, clock, now: care.time)
            : try await repository.find(chosen)
        guard let first = saved.first else {
            throw FetchOptions.noBackup(among: wanted.first.map(repository.history.entries) ?? [], clock)
        }
        guard wanted.count == 1 || command.file == nil && command.newName == nil else {
            throw InputError("--as and --file take one app", "name one of \(wanted.joined(separator: ", "))")
        }
        for line in Self.moments(of: saved, clock) where chosen.isEmpty { Console.show(line) }
        if care.settings.secondTarget != nil, chosen.isEmpty {
            Console.show("It is at \(repository.target(of: first.entry.id).name).")
        }
        let isComplete: Bool
        if let file = command.file {
            let mounts = first.manifest.mounts(of: first.specification)
            let folder = mounts[DataPart.singleFiles] ?? "files/\(first.name)"
            let single = first.manifest.singleFiles(of: first.specification).map { ($0, folder + $0) }
            let places = mounts.merging(single) { $1 }
            try await repository.read(try Self.path(of: file, places), of: first.entry, Self.write)
            isComplete = true
        } else if let newName = command.newName {
            isComplete = try await restore(first, as: newName, besides: present, repository, client)
        } else {
            isComplete = try await restore(saved, present.filter { wanted.contains($0.name) }, site, repository, client)
        }
        if !isComplete { throw ExitCode.failure }
        return saved.map { "\($0.name)=\($0.entry.id)" }
    }

    /// An app's name comes before a project's. Without any, the project is meant that the user is in.
    private func wantedApps(in repository: Repository, _ present: [AppSpecification], until end: Int64?) throws
        -> [String]
    {
        let (entries, names) = (repository.history.entries, command.names)
        let project = command.project ?? AppLookup.folderProject
        func apps(ofProject project: String) -> [String] {
            let own = present.filter { $0.project == project && $0.backupInterval != nil }.map(\.name)
            guard own.isEmpty else { return own }
            func members(_ entry: BackupEntry) -> [String] { entry.apps.filter { $0.hasSuffix(".\(project)") } }
            let last = entries.last { $0.time <= end ?? .max && !members($0).isEmpty }
            return entries.filter { $0.moment == last?.moment }.flatMap(members)
        }
        var wanted = try names.flatMap { word in
            let app = try AppLookup.name(word, among: entries.flatMap(\.apps), project: project)
            let members = apps(ofProject: word.lowercased())
            return app == nil && !members.isEmpty ? members : [try app ?? repository.app(named: word)]
        }
        if names.isEmpty { wanted = project.map(apps(ofProject:)) ?? [] }
        guard !wanted.isEmpty else {
            throw InputError("no backup has such a project", "name apps or a project: `poise backups list` shows them")
        }
        return Set(wanted).sorted()
    }

    /// From when the backups are, for people.
    static func moments(of saved: [SavedApp], _ clock: SiteClock) -> [String] {
        let moments = Dictionary(grouping: saved, by: \.entry.moment).values.sorted { $0[0].name < $1[0].name }
        let lines = moments.map { apps in
            "The backup of \(apps.map(\.name).joined(separator: ", ")) is from \(clock.local(apps[0].entry.time))."
        }
        return lines + (moments.count > 1 ? ["warning: no backup has these apps from one moment"] : [])
    }

    /// - Parameter present: the site's versions of the apps that the user has named.
    private func restore(
        _ saved: [SavedApp], _ present: [AppSpecification], _ site: SiteData, _ repository: Repository,
        _ client: DataClient
    ) async throws -> Bool {
        let parts = saved.parts
        let changed = saved.map(\.specification).filter { old in present.contains { $0.name == old.name && $0 != old } }
        guard !parts.isEmpty || !withVersion && (!saved.singleFiles.isEmpty || present.count < saved.count) else {
            throw InputError("these apps have no data", "for an earlier version, use `poise rollback` or `poise up`")
        }
        for app in present where !withVersion { try Self.checkPlaces(of: app, in: saved) }
        if !present.isEmpty, chosen.isEmpty {
            for line in consequences(of: saved, present, site) { Console.show(line) }
            let restarted = Set(present.map(\.name) + parts.flatMap(\.saved.apps)).sorted().joined(separator: " and ")
            try options.confirm("\(restarted) will restart with that data. The present data is set aside. Continue?")
        }
        guard !choose else { return true }
        if withVersion { await repository.loadImages(of: changed) }
        let together = Restoration.Together(apps: present.map(\.name), versions: withVersion ? changed : [])
        let isComplete = try await repository.restore(
            parts, files: saved.singleFiles, saved.map(\.specification), replaces: true, together: together, options,
            client)
        for version in together.versions where try await client.planner.specification(of: version.name) != version {
            throw InputError("\(version.name) doesn't run in the version of its backup", "`poise ps` says why")
        }
        return isComplete
    }

    /// Refuses a backup whose data the app would not get, because a path beside its Compose file has a new place.
    private static func checkPlaces(of app: AppSpecification, in saved: [SavedApp]) throws(InputError) {
        guard let old = saved.first(where: { $0.name == app.name })?.specification else { return }
        for mount in app.volumes where ProjectTree.contains(mount.source) {
            let earlier = old.volumes.first { $0.target == mount.target }.flatMap(DataName.init)
            guard
                earlier?.mayBeFolder(of: app.project) == true
                    || old.singleFiles.contains(where: { $0.path == mount.target })
            else { continue }
            throw InputError(
                "the backup has \(mount.target) of \(app.name) in the place that it had before",
                "add --with-version, and run `poise up` afterwards, which takes the files along")
        }
    }

    /// What changes and what stays, for people.
    private func consequences(of saved: [SavedApp], _ present: [AppSpecification], _ site: SiteData) -> [String] {
        var lines: [String] = []
        for app in present {
            guard let old = saved.first(where: { $0.name == app.name }) else {
                if !app.data.isEmpty { lines.append("\(app.name) has no backup of that time, and keeps its data.") }
                continue
            }
            if withVersion, old.specification != app {
                lines.append(
                    "\(app.name) goes back to its image (\(old.specification.image)) and settings of that time.")
            } else if old.specification.imageDigests != app.imageDigests {
                lines.append(
                    "\(app.name) had another image then (\(old.specification.image)), and keeps the present one. "
                        + "To get that one back, add --with-version.")
            }
            lines += old.specification.excludedPaths.map { "\($0) of \(app.name) is in no backup, and stays as it is." }
            guard !old.singleFiles.isEmpty else { continue }
            lines += old.manifest.singleFiles(of: old.specification).map { path in
                "The present \(path) will be kept on the device that runs it now, "
                    + "in poise-replaced-files of Docker's folder (usually /var/lib/docker)."
            }
        }
        let restored = present.map(\.name) + saved.parts.flatMap(\.saved.apps)
        let rest = site.apps.map(\.specification).filter { other in
            !restored.contains(other.name) && other.data.contains { !other.onlyReads($0) }
        }
        for project in Set(present.compactMap(\.project)).sorted() where rest.contains(where: { $0.project == project })
        {
            lines.append("The rest of the project keeps its present data. For all of it: poise restore -p \(project)")
        }
        return lines
    }

    private func restore(
        _ saved: SavedApp, as name: String, besides present: [AppSpecification], _ repository: Repository,
        _ client: DataClient
    ) async throws -> Bool {
        // Commands would take the short name of another app for this one.
        let isTaken = present.contains { $0.name == name || $0.service == name }
        if isTaken, let exchange = try await client.earlierExchanges().last {
            try await client.watch(exchange, on: "its device")
            try await client.wait(for: [name])
            return true
        }
        guard AppSpecification.isValid(name: name), !isTaken else {
            throw InputError(
                "`\(Table.printable(name))` is taken, or can't be the name of an app",
                "choose a new one of a-z, 0-9 and hyphens")
        }
        guard !choose else { return true }
        let plain = try await client.operatorClient?.secrets().site.decrypt(saved.specification)
        let (app, parts) = Self.twin(of: plain ?? saved.specification, saved.parts.map(\.saved), named: name)
        let files = saved.manifest.singleFiles(of: saved.specification, in: saved.entry, as: name)
        Console.show("\(name) can't open connections, so that it changes nothing that \(saved.name) uses.")
        let found = parts.map { SavedPart(saved: $0, entry: saved.entry, device: saved.manifest.device) }
        return try await repository.restore(
            found, files: files.map { [$0] } ?? [], [app], replaces: true, options, client)
    }

    /// The path in a backup for one in the app's container.
    static func path(of file: String, _ mounts: [String: String]) throws(InputError) -> String {
        let wanted = file.split(separator: "/")
        let around = mounts.filter { wanted.starts(with: $0.key.split(separator: "/")) }.max {
            $0.key.count < $1.key.count
        }
        guard let around, !wanted.contains("..") else {
            throw InputError(
                "the backup has nothing at that path", "name one in \(mounts.keys.sorted().joined(separator: " or "))")
        }
        return ([around.value[...]] + wanted.dropFirst(around.key.split(separator: "/").count)).joined(separator: "/")
    }

    private static func write(_ bytes: [UInt8]) throws {
        guard Files.write(bytes, to: STDOUT_FILENO) else { throw FileError("write", "the output") }
    }

    /// An app that runs beside the original: with volumes of its own, and without anything by which clients or the
    /// original's project could take it for that.
    static func twin(of original: AppSpecification, _ parts: [BackupManifest.Part], named name: String)
        -> (AppSpecification, [BackupManifest.Part])
    {
        var (app, parts) = (original, parts)
        (app.name, app.ports, app.aliases, app.dependencies) = (name, [], [], [])
        (app.networkOwner, app.protection, app.options.global) = (nil, nil, nil)
        app.labels = [Protection.label: "off"]
        // Paths beside its Compose file may be single files, and may lie in each other.
        func own(_ path: String) -> String { "\(ProjectTree.root)/\(name)\(path.dropFirst(ProjectTree.root.count))" }
        for (index, mount) in app.volumes.enumerated() {
            guard !ProjectTree.contains(mount.source) else {
                app.volumes[index].source = own(mount.source)
                continue
            }
            guard let place = parts.firstIndex(where: { DataName(mount) == $0.part.name }) else { continue }
            (app.volumes[index].kind, app.volumes[index].source) = (.volume, "\(name)_\(place + 1)")
        }
        for index in parts.indices {
            let isUnnamed = parts[index].part.name.kind == .image
            let old = parts[index].part.name.name
            parts[index].part.name =
                ProjectTree.contains(old)
                ? DataName(kind: .folder, name: own(old))
                : DataName(kind: isUnnamed ? .image : .volume, name: isUnnamed ? name : "\(name)_\(index + 1)")
            parts[index].apps = [name]
        }
        app = app.forPractice(reaching: .none, own: parts.map(\.part.name))
        return (app, parts.filter { $0.part.name.kind == .image || app.data.contains(where: $0.part.name.overlaps) })
    }
}

import ArgumentParser
import Contracts
import Glibc
import Identity
import PlannerAPI
import PlannerCore
import Runtime
import Transport

/// The backups of restic, through this device's migrator.
struct Repository {
    let target: BackupTarget
    /// The oldest first.
    let entries: [BackupEntry]
    private let migrator: LocalClient

    init(_ target: BackupTarget, _ migrator: LocalClient) async throws {
        (self.target, self.migrator) = (target, migrator)
        entries = try await migrator.send(
            "POST", "/backups/entries", body: try JSON.encode(BackupQuery(target)), timeout: .seconds(600)
        ).decode()
    }

    func entries(of subject: String) -> [BackupEntry] {
        entries.filter { $0.tags.contains(BackupEntry.tag(of: subject)) }
    }

    /// Also one that the site no longer has.
    func app(named word: String) throws(InputError) -> String {
        guard let name = try AppLookup.name(word, among: entries.flatMap(\.apps)) else {
            throw InputError(
                "no backup has data of an app `\(Table.printable(String(word.prefix(80))))`",
                "`poise backups list` shows what they have")
        }
        return name
    }

    func read(_ path: String, of entry: BackupEntry, _ body: ([UInt8]) throws -> Void) async throws {
        let query = try JSON.encode(BackupQuery(target, entry: entry.id, path: path))
        let request = ClientRequest("POST", .unix(migrator.socket), "/backups/files", body: query, timeout: nil)
        for try await frame in DataFrames(chunks: try await migrator.client.stream(request).successful().body) {
            try body(frame.content)
        }
    }

    func document<T: Decodable>(_ name: String, of entry: BackupEntry) async throws -> T {
        var bytes: [UInt8] = []
        try await read(name, of: entry) { bytes += $0 }
        return try JSON.decode(T.self, from: bytes)
    }

    /// Restores data, and starts the apps that the site lacks.
    ///
    /// - Parameters:
    ///   - files: see ``BackupManifest/singleFiles(of:in:as:)``.
    ///   - replaces: whether data that the site has is set aside for it.
    /// - Returns: whether all is there.
    func restore(
        _ parts: [SavedPart], files: [DataRequest.Item], _ apps: [AppSpecification], replaces: Bool,
        _ options: FetchOptions, _ client: DataClient
    ) async throws -> Bool {
        let site = try await SiteData(client.planner)
        // What a label has left out must not take the place of what the site has.
        let parts = parts.filter { !$0.saved.isEmptied || site.home(of: $0.saved.part.name) == nil }
        for part in parts where part.saved.isLive {
            Console.show(
                "warning: \(part.saved.part.name) was saved while its app ran, so its files may not fit together")
        }
        let new = apps.filter { app in !site.apps.contains { $0.name == app.name } }
        var backup = Backup()
        backup.apps = new.map { app in
            let hasUnnamed = parts.contains { $0.saved.part.name == DataName(kind: .image, name: app.name) }
            return PlacedApp(
                specification: app, address: IPv4Address(0), node: .zero, incarnation: 0, running: false,
                hasImageVolumes: hasUnnamed)
        }
        backup.contents.parts = parts.map {
            .init(
                part: $0.saved.part, folder: $0.saved.folder, device: $0.device, apps: $0.saved.apps,
                savedAt: $0.entry.time)
        }
        var restoration = Restoration(
            backup: backup, on: options.on,
            send: { saved, item, device in
                var item = item
                let source = parts.first { $0.saved.part == saved.part }
                (item.entry, item.leaf) = (source?.entry.id, source?.saved.leaf)
                Console.show("restoring \(saved.part.name) on \(device.name)")
                let progress = try RemoteProgress(.restore, options.common)
                let watching = Task { [app = item.app ?? item.part.name.name] in
                    var progress = progress
                    while true {
                        await progress.show([app], on: [device.name])
                        try await Task.sleep(for: .milliseconds(250))
                    }
                }
                defer {
                    watching.cancel()
                    progress.end()
                }
                try await client.fetch(item, from: target, on: device.id)
            })
        // An app that has waited for a device since an earlier run of this command has not started yet.
        restoration.files.backups = target
        restoration.files.items = files.filter { item in
            replaces || !site.apps.contains { $0.name == item.app && $0.phase != .pending }
        }
        let isComplete = parts.isEmpty ? true : try await restoration.run(client) { _ in replaces ? backup.names : [] }
        let newNames = new.map(\.name)
        let rest = isComplete ? restoration.files.items.compactMap(\.app).filter { !newNames.contains($0) } : []
        try await client.fetch(restoration.files.of(newNames + rest))
        try await client.startAnew(rest)
        if replaces { try await client.wait(for: rest) }
        return try await start(backup.apps, options, client) && isComplete
    }

    private func start(_ apps: [PlacedApp], _ options: FetchOptions, _ client: DataClient) async throws -> Bool {
        guard !apps.isEmpty else { return true }
        var shown: Set<String> = []
        for app in apps.map(\.specification) {
            var query = BackupQuery(target)
            query.app = app
            if shown.insert(app.image).inserted { Console.show("getting the image \(app.image)") }
            do {
                try await migrator.send(
                    "POST", "/backups/images", body: try JSON.encode(query), timeout: .seconds(7_200))
            } catch {
                Console.show("warning: its registry must have it: \(error)")
            }
        }
        var placement = try await client.planner.placement()
        placement.apps = apps
        let file = DurableFile(path: "/tmp/restored-apps.json")
        try file.write(try JSON.encode(placement))
        let words = ["--specifications", file.path, "--only-missing"] + (options.withoutData ? ["--without-data"] : [])
        do { try await SubmitCommand.parse(words).run() } catch is ExitCode { return false }
        let names = try await client.planner.apps().map(\.name)
        return apps.allSatisfy { names.contains($0.specification.name) }
    }
}

/// A piece of data in one backup.
struct SavedPart {
    var saved: BackupManifest.Part
    var entry: BackupEntry
    var device: String
}

extension BackupManifest {
    /// Those from beside the Compose file that the app may write to. They are a part of its container, and of no volume.
    fileprivate func singleFiles(of app: AppSpecification) -> [String] {
        let folders = mounts(of: app).keys
        return app.files.filter { file in
            file.isChangeable && !file.isFolder && !folders.contains { DataName.isBelow(file.path, $0) }
        }.map(\.path)
    }

    /// What a device needs to get those of an app; nil if it has none.
    ///
    /// - Parameter name: of the app that gets them.
    fileprivate func singleFiles(of app: AppSpecification, in entry: BackupEntry, as name: String) -> DataRequest.Item?
    {
        var item = DataRequest.Item(
            DataPart(name: DataName(kind: .image, name: name), target: "/"), folder: "files/\(app.name)", app: name)
        item.entry = entry.id
        return singleFiles(of: app).isEmpty ? nil : item
    }
}

extension BackupEntry {
    var apps: [String] {
        tags.filter { $0.hasPrefix("app:") }.map { String($0.dropFirst(4)) }.filter { $0 != Chore.site }
    }
}

struct FetchOptions: ParsableArguments {
    @Option(help: ArgumentHelp("The newest backup up to this time.", valueName: "time")) var at: String?
    @Option(help: ArgumentHelp("Only this device may get data.", valueName: "device")) var on: String?
    @Flag(help: "Also start apps whose data is missing.") var withoutData = false
    @Flag(name: .shortAndLong, help: "Don't ask.") var yes = false
    @OptionGroup var operatorOptions: OperatorOptions
    @OptionGroup var common: CommonOptions

    func choose(from entries: [BackupEntry], _ clock: SiteClock) throws(InputError) -> BackupEntry {
        let end = try at.map(clock.time) ?? .max
        guard let entry = entries.last(where: { $0.time <= end }) else {
            throw InputError(
                entries.first.map { "the oldest backup is from \(clock.local($0.time))" } ?? "there is no backup yet",
                "`poise backups list` shows all")
        }
        return entry
    }

    func confirm(_ question: String) throws(InputError) {
        guard yes || Console.confirms(question) else {
            throw InputError("nothing was changed", "answer yes, or add --yes")
        }
    }
}

struct FetchCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "fetch", abstract: "Bring back an app. `poise restore APP` uses this.", shouldDisplay: false)

    @Argument var app: String
    @Option(name: .customLong("as")) var newName: String?
    @Option var file: String?
    @OptionGroup var options: FetchOptions

    func run() async throws {
        let client = try DataClient(options.common, try OperatorClient(options.operatorOptions, options.common))
        let repository = try await Repository(try await client.planner.backupTarget(), client.migrator)
        let (name, clock) = (try repository.app(named: app), try await client.planner.care().settings.clock)
        let entry = try options.choose(from: repository.entries(of: name), clock)
        let manifest: BackupManifest = try await repository.document(BackupManifest.name, of: entry)
        guard var saved = manifest.apps.first(where: { $0.name == name }) else {
            throw AppLookup.unknown(name, among: [])
        }
        Console.show("The backup of \(name) is from \(clock.local(entry.time)).")
        if let file {
            let single = manifest.singleFiles(of: saved).map { ($0, "files/\(name)\($0)") }
            let places = manifest.mounts(of: saved).merging(single) { $1 }
            return try await repository.read(try Self.path(of: file, places), of: entry, Self.write)
        }
        var parts = manifest.parts.filter { $0.apps.contains(name) }
        let restarted = manifest.apps.filter { app in
            app.name == name || newName == nil && parts.contains { $0.apps.contains(app.name) }
        }
        let files = restarted.compactMap { manifest.singleFiles(of: $0, in: entry, as: newName ?? $0.name) }
        let present = try await client.planner.specification(of: name)
        if let newName, let key = client.operatorClient?.key {
            guard AppSpecification.isValid(name: newName),
                !(try await client.planner.apps().contains { $0.name == newName })
            else {
                throw InputError(
                    "`\(Table.printable(newName))` is taken, or can't be the name of an app",
                    "choose a new one of a-z, 0-9 and hyphens")
            }
            (saved, parts) = Self.twin(of: SiteSecret(operatorKey: key).decrypt(saved) ?? saved, parts, named: newName)
        } else if let present {
            if present.imageDigests != saved.imageDigests {
                Console.show("It had another image then (\(saved.image)), and keeps the present one.")
            }
            for path in manifest.singleFiles(of: saved) {
                Console.show(
                    "The present \(path) will be kept on the device that runs it now, "
                        + "in poise-replaced-files of Docker's folder (usually /var/lib/docker)."
                )
            }
            let others = Set(parts.flatMap(\.apps)).subtracting([name]).sorted()
            try options.confirm(
                "\(([name] + others).joined(separator: " and ")) will start anew with that data. The present data is set aside. Continue?"
            )
        }
        let found = parts.map { SavedPart(saved: $0, entry: entry, device: manifest.device) }
        guard try await repository.restore(found, files: files, [saved], replaces: true, options, client) else {
            throw ExitCode.failure
        }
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
        var rest = bytes[...]
        while !rest.isEmpty {
            let count = rest.withUnsafeBytes { Glibc.write(STDOUT_FILENO, $0.baseAddress, $0.count) }
            guard count > 0 else { throw FileError("write", "the output") }
            rest = rest.dropFirst(count)
        }
    }

    /// An app that runs beside the original: with volumes of its own, and without anything by which clients or the original's project
    /// could take it for that.
    static func twin(of original: AppSpecification, _ parts: [BackupManifest.Part], named name: String)
        -> (AppSpecification, [BackupManifest.Part])
    {
        var (app, parts) = (original, parts)
        (app.name, app.ports, app.aliases, app.dependencies, app.devices) = (name, [], [], [], [])
        (app.network, app.networkOwner, app.protection, app.options.global) = (.site, nil, nil, nil)
        app.labels = [AppSpecification.backupLabel: "off", Protection.label: "off"]
        for (index, mount) in app.volumes.enumerated() {
            let place = parts.firstIndex { DataName(mount) == $0.part.name }
            // It must not write to what the original has.
            if place == nil, mount.kind != .tmpfs { app.volumes[index].readOnly = true }
            guard let place else { continue }
            (app.volumes[index].kind, app.volumes[index].source) = (.volume, "\(name)_\(place + 1)")
        }
        for index in parts.indices {
            let isUnnamed = parts[index].part.name.kind == .image
            parts[index].part.name = DataName(
                kind: isUnnamed ? .image : .volume, name: isUnnamed ? name : "\(name)_\(index + 1)")
            parts[index].apps = [name]
        }
        return (app, parts.filter { $0.part.name.kind == .image || app.data.contains($0.part.name) })
    }
}

/// The two halves of `poise restore --site`. Both read the line on standard input.
struct RefoundCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "refound", abstract: "Bring back a site. `poise restore --site` uses this.", shouldDisplay: false)

    @Flag(help: "Only say what the backup has, and print the settings and the operator's key.") var settings = false
    @OptionGroup var options: FetchOptions

    func run() async throws {
        let (planner, migrator) = (try SiteClient(options.common), try LocalClient("migrator", options.common))
        let (address, key) = try BackupAddress.read(line: readLine() ?? "", here: try await planner.ownName())
        let repository = try await Repository(try address.target(key, isEncrypted: false), migrator)
        // If this is run again, the new site may have saved itself with only some of the apps.
        let (lists, own) = (
            repository.entries(of: Chore.site), BackupEntry.tag(ofChain: try await planner.head().genesis)
        )
        let earlier = lists.filter { !$0.tags.contains(own) }
        let entry = try options.choose(from: earlier.isEmpty ? lists : earlier, .ofDevice ?? SiteClock())
        let site: SiteDescription = try await repository.document(SiteDescription.name, of: entry)
        guard !settings else {
            Console.show(
                "The site \(site.site) was saved at \(site.settings.clock.local(entry.time)), with \(site.apps.map(\.name).joined(separator: ", "))."
            )
            let lines = [
                "SITE=\(site.site)", "OPERATOR=\(key.publicKey)", "NETWORK=\(site.network)",
                "DATA=\(site.dataFolders.joined(separator: ","))",
            ]
            return print(([Hex.encode(key.seed)] + lines.map { "POISE_\($0)" }).joined(separator: "\n"))
        }
        let operatorClient = try OperatorClient(options.operatorOptions, options.common)
        let client = try DataClient(options.common, operatorClient)
        try await Restoration.waitForRecords(client)
        try await operatorClient.shareSecret()
        try await restoreSettings(of: site, operatorClient)
        let unlisted = Set(repository.entries.filter { $0.time > entry.time && options.at == nil }.flatMap(\.apps))
        for name in unlisted.subtracting(site.apps.map(\.name)).sorted() {
            Console.show(
                "warning: \(name) is newer than the saved list of apps. To start it, too: poise restore \(name)")
        }
        let (parts, files) = try await parts(of: site, in: repository)
        let isComplete = try await repository.restore(parts, files: files, site.apps, replaces: false, options, client)
        // Last: the newest backup of an app must never be one from before its data is back.
        if try await planner.care().settings.target == nil { try await operatorClient.sendBackups(to: address) }
        guard isComplete else { throw InputError("not all apps are back", "see above why. Then run this again") }
    }

    /// From the newest backup of each app.
    private func parts(of site: SiteDescription, in repository: Repository) async throws -> (
        [SavedPart], files: [DataRequest.Item]
    ) {
        let end = try options.at.map(site.settings.clock.time) ?? .max
        let newest = site.apps.compactMap { app in repository.entries(of: app.name).last { $0.time <= end } }
        var (parts, files): ([SavedPart], [DataRequest.Item]) = ([], [])
        for entry in Set(newest).sorted(by: { $0.time > $1.time }) {
            let manifest: BackupManifest = try await repository.document(BackupManifest.name, of: entry)
            let new = manifest.parts.filter { saved in !parts.contains { $0.saved.part == saved.part } }
            for app in manifest.apps
            where site.apps.contains(where: { $0.name == app.name }) && !files.contains(where: { $0.app == app.name }) {
                files += manifest.singleFiles(of: app, in: entry, as: app.name).map { [$0] } ?? []
            }
            parts += new.map { SavedPart(saved: $0, entry: entry, device: manifest.device) }
        }
        return (parts, files)
    }

    /// Only those that the site lacks.
    private func restoreSettings(of site: SiteDescription, _ client: OperatorClient) async throws {
        let head = try await client.head()
        if try await client.planner.care().settings.target == nil {
            try await client.changeCare { settings in
                settings = site.settings
                settings.target = nil
            }
        }
        if !site.alerts.isEmpty, try await client.planner.alertAddresses().isEmpty {
            try await client.send(.alert(site.alerts), for: head)
        }
        guard let address = site.address, head.address == nil else { return }
        do { try await ConfigureCommand.parse(["--address", "\(address)"]).run() } catch {
            Console.show("warning: the site has not got its address \(address) back: \(error)")
        }
    }
}

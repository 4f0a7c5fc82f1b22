import ArgumentParser
import Contracts
import Glibc
import PlannerAPI
import PlannerDocuments
import Runtime
import Transport

/// The backups of restic in the site's places, through this device's migrator.
struct Repository {
    let targets: [BackupTarget]
    let history: BackupHistory
    /// See ``RestoreOptions/practice``.
    var isPractice = false
    /// By the ID of a backup.
    private let places: [String: BackupTarget]
    private let migrator: LocalClient

    /// A place that can't be read is left out with a warning, unless it is the last.
    ///
    /// - Parameter select: finds the backups of the site that is meant among all, which are the oldest first.
    init(_ wanted: [BackupTarget], _ migrator: LocalClient, select: ([BackupEntry]) -> BackupHistory) async throws {
        var found: [(target: BackupTarget, entries: [BackupEntry])] = []
        for target in wanted {
            let query = try JSON.encode(BackupQuery(target))
            do {
                let answer = try await migrator.send("POST", "/backups/entries", body: query, timeout: .seconds(600))
                found.append((target, try answer.decode()))
            } catch let error where !found.isEmpty || target != wanted.last {
                Console.show("warning: the backups at \(target.name) are left out: \(error)")
            }
        }
        self.migrator = migrator
        targets = found.map(\.target)
        places = Dictionary(found.flatMap { target, entries in entries.map { ($0.id, target) } }) { first, _ in first }
        history = select(found.flatMap(\.entries).sorted { $0.time < $1.time })
    }

    /// The backups of this site.
    ///
    /// - Parameter place: the only one that is meant.
    init(_ planner: SiteClient, _ migrator: LocalClient, from place: String? = nil) async throws {
        let chain = BackupEntry.tag(ofChain: try await planner.head().genesis)
        try await self.init(try await planner.backupTargets(named: place, withFormer: true), migrator) {
            BackupHistory($0, chainTag: chain)
        }
    }

    func target(of entry: String?) -> BackupTarget { places[entry ?? ""] ?? targets[0] }

    /// The backups of these apps, with the manifest of each. It says so if they are not the newest.
    func choose(for apps: [String], at time: String?, _ clock: SiteClock, now: Int64) async throws -> [SavedApp] {
        let end = try time.map(clock.time)
        let saved = try await savedApps(history.choice(for: apps, until: end, at: now))
        for (name, entry) in saved.map({ ($0.name, $0.entry) }) {
            if let newest = history.entries(of: name).last(where: { $0.time <= end ?? .max }), newest != entry {
                let loss = end == nil ? history.recentLoss(of: name, at: now) : nil
                let flaw = loss.map { "from after its empty start at \(clock.local($0))" } ?? "without the other apps"
                Console.show(
                    "\(name) has newer backups, but \(flaw). To restore the newest of them: "
                        + "poise restore \(name) --at @\(newest.time / 1_000 + 1)")
            }
        }
        return saved
    }

    /// - Parameter words: each `APP=ID`.
    func find(_ words: [String]) async throws -> [SavedApp] {
        var chosen: [String: BackupEntry] = [:]
        for word in words {
            let app = String(word.prefix { $0 != "=" })
            guard let entry = history.entries.first(where: { word == "\(app)=\($0.id)" }) else {
                throw InputError("the chosen backup of \(app) is not there any more", "run this again")
            }
            chosen[app] = entry
        }
        return try await savedApps(chosen)
    }

    /// - Parameter chosen: by app.
    private func savedApps(_ chosen: [String: BackupEntry]) async throws -> [SavedApp] {
        var manifests: [String: BackupManifest] = [:]
        for entry in Set(chosen.values) { manifests[entry.id] = try await document(BackupManifest.name, of: entry) }
        return chosen.sorted { $0.key < $1.key }.compactMap { name, entry in
            guard let manifest = manifests[entry.id],
                let specification = manifest.apps.first(where: { $0.name == name })
            else { return nil }
            return SavedApp(specification: specification, entry: entry, manifest: manifest)
        }
    }

    /// Also one that the site no longer has.
    func app(named word: String) throws(InputError) -> String {
        guard let name = try AppLookup.name(word, among: history.entries.flatMap(\.apps)) else {
            throw InputError(
                "no backup has data of an app `\(Table.printable(String(word.prefix(80))))`",
                "`poise backups list` shows what they have. For a file of `poise backup`, give its path")
        }
        return name
    }

    func read(_ path: String, of entry: BackupEntry, _ body: ([UInt8]) throws -> Void) async throws {
        let query = try JSON.encode(BackupQuery(target(of: entry.id), entry: entry.id, path: path))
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
    ///   - together: see ``Restoration/together``.
    /// - Returns: whether all is there.
    func restore(
        _ parts: [SavedPart], files: [DataRequest.Item], _ apps: [AppSpecification], replaces: Bool,
        together: Restoration.Together? = nil, _ options: FetchOptions, _ client: DataClient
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
                try await client.fetch(item, from: target(of: item.entry), on: device.id)
            })
        restoration.together = together
        restoration.excluded = Dictionary(parts.map { ($0.saved.part, $0.excluded) }) { $1 }
        // An app that has waited for a device since an earlier run of this command has not started yet.
        restoration.files.backups = target(of: files.first?.entry)
        restoration.files.items = files.filter { item in
            replaces || !site.apps.contains { $0.name == item.app && $0.phase != .pending }
        }
        let isComplete =
            parts.isEmpty ? true : try await restoration.run(client, replacing: replaces ? backup.names : [])
        let newNames = new.map(\.name)
        let rest = isComplete ? restoration.files.items.compactMap(\.app).filter { !newNames.contains($0) } : []
        try await client.fetch(restoration.files.of(newNames + rest))
        try await client.startAnew(rest)
        if replaces { try await client.wait(for: rest) }
        return try await start(backup.apps, options, client) && isComplete
    }

    /// Loads those that this device lacks. The others get them from here.
    func loadImages(of apps: [AppSpecification]) async {
        var shown: Set<String> = []
        for (app, target) in apps.flatMap({ app in targets.map { (app, $0) } }) {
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
    }

    private func start(_ apps: [PlacedApp], _ options: FetchOptions, _ client: DataClient) async throws -> Bool {
        guard !apps.isEmpty else { return true }
        await loadImages(of: apps.map(\.specification))
        var placement = try await client.planner.placement()
        placement.apps = apps
        do {
            try await Deployment.startMissing(of: placement, withoutData: options.withoutData, isPractice: isPractice)
        } catch is ExitCode { return false }
        let names = try await client.planner.apps().map(\.name)
        return apps.allSatisfy { names.contains($0.specification.name) }
    }
}

/// A piece of data in one backup.
struct SavedPart {
    var saved: BackupManifest.Part
    var entry: BackupEntry
    var device: String
    /// Paths in it that the backup lacks.
    var excluded: [String] = []
}

/// An app in one backup.
struct SavedApp {
    var specification: AppSpecification
    var entry: BackupEntry
    var manifest: BackupManifest

    var name: String { specification.name }

    var parts: [SavedPart] {
        manifest.parts.filter { $0.apps.contains(name) }.map { part in
            let excluded = Set(manifest.excludedPaths(in: part).map(\.inner)).sorted()
            return SavedPart(saved: part, entry: entry, device: manifest.device, excluded: excluded)
        }
    }

    /// Its own, and those of the apps that share its data.
    var singleFiles: [DataRequest.Item] {
        let names = [name] + parts.flatMap(\.saved.apps)
        let restarted = manifest.apps.filter { names.contains($0.name) }
        return restarted.compactMap { manifest.singleFiles(of: $0, in: entry, as: $0.name) }
    }
}

extension [SavedApp] {
    /// Each once, from the newest backup that has it.
    var parts: [SavedPart] {
        var seen: Set<DataPart> = []
        return sorted { $0.entry.time > $1.entry.time }.flatMap(\.parts).filter { seen.insert($0.saved.part).inserted }
    }

    var singleFiles: [DataRequest.Item] {
        var seen: Set<String?> = []
        return sorted { $0.entry.time > $1.entry.time }.flatMap(\.singleFiles).filter { seen.insert($0.app).inserted }
    }
}

extension BackupManifest {
    /// Those from beside the Compose file that the app may write to. They are in none of its mounts.
    func singleFiles(of app: AppSpecification) -> [String] {
        let folders = mounts(of: app).keys
        return app.files.filter { file in
            file.isChangeable && !file.isFolder && !folders.contains { DataName.isBelow(file.path, $0) }
        }.map(\.path)
    }

    /// What a device needs to get those of an app; nil if it has none, or if a part has them. That part is missing
    /// while the app has not changed them, and in the backups of earlier releases.
    ///
    /// - Parameter name: of the app that gets them.
    func singleFiles(of app: AppSpecification, in entry: BackupEntry, as name: String) -> DataRequest.Item? {
        var item = DataRequest.Item(
            DataPart(name: DataName(kind: .image, name: name), target: "/"), folder: "files/\(app.name)", app: name)
        item.entry = entry.id
        return singleFiles(of: app).isEmpty || mounts(of: app)[DataPart.singleFiles] != nil ? nil : item
    }
}

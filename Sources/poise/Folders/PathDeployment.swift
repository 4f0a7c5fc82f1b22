import ArgumentParser
import Compose
import Contracts
import Identity
import PlannerAPI
import PlannerDocuments
import Runtime

/// The part of `poise up` that concerns the paths beside a Compose file.
struct PathDeployment {
    private let client: OperatorClient
    private let paths: ProjectPaths?
    private var sync: FolderSync?
    /// By app: the paths on this device that it would write to under Docker Compose.
    private(set) var writtenPaths: [String: Set<String>] = [:]
    /// The apps whose mounted files differ from those of their containers.
    private(set) var edited: Set<String> = []
    /// The user's paths of these files.
    private var editedPaths: Set<String> = []

    /// Gives the apps their files and their data. It changes nothing in the cluster.
    ///
    /// - Parameters:
    ///   - project: nil for a file on standard input.
    ///   - isForced: whether the apps get new containers anyway.
    init(
        of project: DeliveredProject?, _ content: inout ComposeFile.Content, _ client: OperatorClient,
        _ common: CommonOptions, choice: ShipmentPlan.Choice, isAdoption: Bool = false, isForced: Bool = false
    ) async throws {
        let data = try DataClient(common, client)
        self.client = client
        paths =
            if let project { try await ProjectPaths(of: project, content, data, isAdoption: isAdoption) } else { nil }
        guard paths != nil || content.apps.contains(where: { !$0.files.isEmpty }) else { return }
        let canMount = try await client.planner.nodes().contains {
            SiteFormat.supports(.projectPaths, in: $0.siteFormat)
        }
        let (secret, present) = (try await client.secrets().site, try await SiteData(client.planner).apps)
        for index in content.apps.indices {
            var app = content.apps[index]
            let earlier = present.first { $0.specification.familyName == app.familyName }.flatMap {
                secret.decrypt($0.specification)
            }
            let written = app.volumes.filter { !$0.readOnly && content.projectPaths.contains($0.source) }
            writtenPaths[app.name] = Set(written.map(\.source))
            paths?.fit(&app, earlier: earlier, canMount: canMount)
            try app.mountFilesThatCannotBeCopied()
            do { content.archives.merge(try app.archiveLargeFiles()) { $1 } } catch {
                throw InputError("\(app.name): \(error.problem)", error.remedy)
            }
            if !isForced { keepUnchangedFiles(of: &app, earlier) }
            guard canMount || app.anchor == nil && !app.files.contains(where: { $0.isPacked == true }) else {
                throw InputError(
                    "\(app.name) mounts files beside its Compose file, and not all devices have this version of Poise",
                    "finish `poise upgrade` first")
            }
            content.apps[index] = app
        }
        guard let paths else { return }
        content.warnings += paths.warnings
        for index in content.unselected.indices { paths.fitData(of: &content.unselected[index]) }
        sync = FolderSync(paths.folder, paths.mounts + paths.joining, data, choice: choice)
        sync?.isAdoption = isAdoption
    }

    /// Other times alone, as those of a fresh clone, make no new version.
    private mutating func keepUnchangedFiles(of app: inout AppSpecification, _ earlier: AppSpecification?) {
        guard let earlier else { return }
        let kept = app.withPacks(of: earlier)
        if kept.files.map(\.packDigest) == app.files.map(\.packDigest), kept.filesImage == earlier.filesImage {
            app = kept
        } else {
            edited.insert(app.familyName)
            let targets = zip(kept.files, app.files).filter { $0.packDigest != $1.packDigest }.map(\.1.path)
            let own = paths?.mounts.filter { $0.app == app.familyName && targets.contains($0.target) } ?? []
            editedPaths.formUnion(own.map(\.path))
        }
    }

    /// Says what will be shipped.
    ///
    /// - Throws: ``FolderSync/questionStatus``.
    mutating func compare() async throws {
        if !editedPaths.isEmpty {
            Console.show("you have changed \(editedPaths.sorted().map(Table.printable).joined(separator: ", "))")
        }
        try await sync?.compare(besides: paths?.relocations.map(\.mount.name) ?? [])
    }

    /// Brings the data in step with the user's folder, before the apps are submitted.
    mutating func ship(_ chooser: DeviceChoice, makesMissing: Bool = false) async throws {
        guard let paths, !paths.known.mounts.isEmpty else { return }
        try KnownFolders().remember(paths.known, as: paths.folder)
        sync?.makesMissing = makesMissing
        try await sync?.relocate(paths.relocations)
        // New data goes where the apps that will share it have theirs.
        var chooser = chooser
        chooser.apps += paths.joining.compactMap(paths.present)
        try await sync?.ship(chooser)
    }

    /// Whether `poise up` must change other apps, or copy data, first.
    var needsDeployment: Bool { paths?.relocations.isEmpty == false }

    /// The data that gets its files from the user's folder and not from an earlier place.
    var seeded: [DataName] {
        let relocated = paths?.relocations.map(\.mount.name) ?? []
        return sync?.roots.map(\.name).filter { !relocated.contains(where: $0.overlaps) } ?? []
    }

    /// Lets the apps that are not submitted use the same data as those that are, and starts what the sync has stopped.
    ///
    /// - Returns: these apps.
    @discardableResult
    func updateOthers(besides submitted: [AppSpecification]) async throws -> [String] {
        guard let paths, let sync, !paths.joining.isEmpty || !sync.stopped.isEmpty else { return [] }
        let secret = try await client.secrets().site
        let others = try await SiteData(client.planner).apps.map(\.specification).filter { app in
            !submitted.contains { $0.name == app.name }
        }
        let changed = others.compactMap { app -> AppSpecification? in
            guard let plain = secret.decrypt(app), case let new = paths.joined(plain), new != plain else { return nil }
            Console.show("\(app.name) mounts the same files, and gets a new container that shares them")
            return secret.seal(secret.encrypt(new))
        }
        var progress = SubmissionProgress(client, timeout: .seconds(120))
        for app in changed where app.filesImage != nil {
            guard let old = others.first(where: { $0.name == app.name }), old.filesImage != app.filesImage else {
                continue
            }
            try await client.migrator.sendFiles(of: app, try await client.migrator.archives(of: old))
        }
        if !changed.isEmpty { try await progress.submit(changed.map { Submission(specification: $0) }, retries: true) }
        let stopped = others.map(\.name).filter { name in
            sync.stopped.contains(name) && !changed.contains { $0.name == name }
        }
        try await progress.start(stopped)
        try KnownFolders().note(paths.joining)
        return changed.map(\.name) + stopped
    }

    /// The running apps that keep their containers, and should read their files again.
    func appsToRestart(among kept: [AppSpecification]) -> [String] {
        let changed = kept.filter { sync?.changedApps[$0.familyName] != nil && sync?.stopped.contains($0.name) != true }
        let others = changed.filter { sync?.changedApps[$0.familyName] == false }.map(\.name)
        if !others.isEmpty {
            Console.show("your changes have reached \(others.joined(separator: ", ")) without a restart")
        }
        return changed.map(\.name).filter { !others.contains($0) }
    }

    /// Ships what had to wait for a failover or a move.
    ///
    /// - Returns: whether the data has all changes.
    mutating func complete(_ chooser: DeviceChoice) async throws -> Bool {
        // A folder that the user makes under the old name must not find this data.
        try await sync?.setAside(
            paths?.relocations.filter { $0.earlierPath != nil }.map(\.source.name) ?? [], tells: false)
        sync?.stopped = []
        if let paths, let sync { try await ReaderCopies.removeUnused(of: paths, sync.client) }
        return try await sync?.complete(chooser) != false
    }

    /// For new apps.
    func notes(on added: [String]) -> [String] {
        let own = paths?.mounts.filter { mount in added.contains { $0 == mount.app } && !mount.isReadOnly } ?? []
        guard !own.isEmpty else { return [] }
        let isFetched = paths?.folder.isCopy != true && own.allSatisfy { $0.data != nil }
        return [
            "note: the cluster has its own copy of "
                + "\(Set(own.map { Table.printable($0.path) }).sorted().joined(separator: ", ")). "
                + "`poise up`, `restart` and `start` bring your changes there"
                + (isFetched ? ", and `poise down` brings back what the apps have written" : "")
        ]
    }
}

extension AppSpecification {
    /// Docker copies nothing into a read-only container or mount, and a file in data would stay there.
    fileprivate mutating func mountFilesThatCannotBeCopied() throws(InputError) {
        if options.readOnly, let file = singleFiles.first {
            throw InputError(
                "\(name) has `read_only`, and can't write to its own copy of \(Table.printable(file.path))",
                "add `:ro` to its mount, or mount the folder around it")
        }
        let folders =
            files.filter { $0.isPacked == true && !$0.isChangeable }.map(\.path)
            + volumes.filter { ProjectTree.contains($0.source) }.map(\.target)
        for (index, file) in files.enumerated() where file.isPacked != true && !file.isChangeable {
            guard options.readOnly || folders.contains(where: { DataName.isBelow(file.path, $0) }) else { continue }
            files[index] = file.mounted()
        }
    }
}

import ArgumentParser
import Contracts
import PlannerAPI
import PlannerDocuments
import Runtime

struct DownCommand: StagedCommand {
    static let configuration = CommandConfiguration(
        commandName: "down", abstract: "Remove a project or apps; --volumes also deletes their volumes.",
        discussion: """
            Without apps it removes the services of FILE, or of the Compose file in this folder. In a project's \
            folder, the app of another project needs its whole name. With -p and without a file, all of that project \
            is removed.

            On the device where `up` was typed, the project's folder then gets what the apps have written to \
            it, as far \
            as that fits and Git doesn't track it.

            \(RemovalOptions.effect)
            """)

    @Argument(help: "Apps, or services with all their replicas.") var apps: [String] = []
    @OptionGroup var choice: ChoiceOptions
    @OptionGroup var options: RemovalOptions

    func prepare(_ invocation: inout Invocation) throws {
        try invocation.readRemovalScope(
            choice.value, among: apps, removesOrphans: options.removeOrphans, isFile: Files.isFile)
    }

    func run(_ invocation: Invocation) async throws {
        try await options.remove(
            invocation.services(among: apps), of: choice.project ?? AppLookup.folderProject,
            file: invocation.handover.removal, fetches: true)
    }
}

struct RemoveCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "remove", abstract: "Remove apps, or a whole project.", discussion: RemovalOptions.effect)

    @Argument(help: "Apps, or services with all their replicas.") var apps: [String] = []
    @Option(
        name: [.customShort("p"), .long, .customLong("project-name")],
        help: "The Compose project. Without apps, all of it is removed.")
    var project: String?
    @OptionGroup var options: RemovalOptions

    func run() async throws { try await options.remove(apps, of: project ?? AppLookup.folderProject) }
}

/// The flags and the work of `down` and `remove`.
struct RemovalOptions: ParsableArguments {
    static let effect = """
        Their containers are stopped and removed. Their volumes stay, and an app that uses them later finds them. \
        --volumes deletes them from all devices, with their standbys and earlier states. Backups keep them. Bind \
        mounts always stay, also folders and files beside the Compose file, and so do external volumes. \
        `volumes` lists what is left.
        """

    @Flag(
        name: [.customShort("v"), .long],
        help: "Also delete their named and anonymous volumes, unless another app uses them.")
    var volumes = false
    @Flag(help: "Also remove the project's apps that are not in the file. Their volumes stay.") var removeOrphans =
        false
    @OptionGroup var stop: StopOptions
    @OptionGroup var operatorOptions: OperatorOptions
    @OptionGroup var common: CommonOptions

    /// - Parameters:
    ///   - apps: none for all of the project, or all of its file.
    ///   - fetches: whether the project's folder gets what they have written.
    func remove(_ apps: [String], of project: String?, file: RemovalScope.File? = nil, fetches: Bool = false)
        async throws
    {
        let scope = RemovalScope(project: project, words: apps, file: file)
        guard !apps.isEmpty || scope.project != nil else {
            throw ValidationError("Name apps, or a project with --project.")
        }
        let client = try OperatorClient(operatorOptions, common)
        let (statuses, all) = try await client.planner.appsWithSpecifications()
        let chosen = try scope.apps(among: all)
        let orphans = scope.orphans(among: all).filter { !chosen.contains($0) }.map(\.name)
        let names = chosen.map(\.name) + (removeOrphans ? orphans : [])
        let site: SiteData? = volumes ? try await SiteData(client.planner) : nil
        let containers = try await RunningContainers(of: statuses.filter { names.contains($0.name) }, client)
        try await client.changeAsWhole {
            if let timeout = stop.timeout, !names.isEmpty {
                _ = try await client.order(.stop, of: names, timeout: timeout)
            }
            try await client.remove(names) { print("removed \($0)") }
        }
        try await containers.waitUntilEnded()
        if let site { try await deleteVolumes(of: chosen, scope, site, client) }
        if fetches {
            try await FolderFetch.afterRemoval(
                of: all.filter { names.contains($0.name) }, in: apps.isEmpty ? scope.project : nil, file: file,
                try DataClient(common, client))
        }
        if !orphans.isEmpty, !removeOrphans, apps.isEmpty {
            Console.show("note: the project still has \(orphans.joined(separator: ", ")), which this file doesn't have")
        } else if names.isEmpty, apps.isEmpty, !all.contains(where: { $0.project == scope.project }) {
            // Scripts count on the status 0, as with Docker Compose.
            Console.show("warning: the project \(Table.printable(scope.project ?? "")) has no apps")
        }
    }

    /// - Parameter site: as it was with the apps.
    private func deleteVolumes(
        of removed: [AppSpecification], _ scope: RemovalScope, _ site: SiteData, _ client: OperatorClient
    ) async throws {
        let data = try DataClient(common, client)
        let names = scope.namedVolumes(of: removed, site) + scope.anonymousVolumes(of: removed)
        try await client.changeAsWhole {
            try await data.deleteVolumes(names, of: removed)
            try await data.setAside(detached: scope.detachedVolumes(site))
        }
        let kept = Set(removed.flatMap(\.data)).filter { $0.kind == .volume && !names.contains($0) }.sorted()
        guard !kept.isEmpty else { return }
        Console.show("kept \(kept.listed): --volumes deletes no bind mount, and no volume that isn't the file's own")
    }
}

struct RemoveStoppedCommand: StagedCommand {
    static let configuration = CommandConfiguration(
        commandName: "rm", abstract: "Remove the apps that are stopped or have ended.",
        discussion: """
            In a project's folder it means the services of the Compose file. Their named volumes and bind mounts stay, \
            and so do jobs that wait for their next run.
            """)

    @OptionGroup var selection: AppSelection
    @Flag(name: .shortAndLong, help: "Don't ask.") var force = false
    @Flag(name: .shortAndLong, help: "Also remove apps that run.") var stop = false
    @Flag(name: [.customShort("v"), .long], help: "Also delete their anonymous volumes.") var volumes = false
    @OptionGroup var operatorOptions: OperatorOptions
    @OptionGroup var common: CommonOptions

    func prepare(_ invocation: inout Invocation) throws {
        try invocation.readRemovalScope(ProjectChoice(name: selection.project), among: selection.names) { _ in false }
    }

    func run(_ invocation: Invocation) async throws {
        let client = try OperatorClient(operatorOptions, common)
        let scope = RemovalScope(
            project: selection.project ?? AppLookup.folderProject, words: invocation.services(among: selection.names),
            file: invocation.handover.removal)
        let (statuses, all) = try await client.planner.appsWithSpecifications()
        let exited = Set(statuses.filter(\.hasExited).map(\.name))
        let chosen = try scope.apps(among: all).filter { stop || exited.contains($0.name) }
        let names = chosen.map(\.name)
        guard !names.isEmpty else { return Console.show("No app is stopped.") }
        guard force || Console.confirms("Remove \(names.joined(separator: ", "))?", orBy: "y") else {
            throw InputError("nothing was removed", "answer yes, or add --force")
        }
        try await client.changeAsWhole {
            // As with Docker Compose, the command ends after the containers.
            if stop { _ = try await client.order(.stop, of: names, timeout: nil) }
            try await client.remove(names) { print("removed \($0)") }
            guard volumes else { return }
            try await DataClient(common, client).deleteVolumes(scope.anonymousVolumes(of: chosen), of: chosen)
        }
    }
}

extension SiteClient {
    fileprivate func appsWithSpecifications() async throws -> ([AppStatus], [AppSpecification]) {
        let statuses: [AppStatus] = try await apps()
        return (statuses, try await specifications(of: statuses))
    }

    /// Without those of apps that were removed meanwhile.
    func specifications(of apps: [AppStatus]) async throws -> [AppSpecification] {
        var all: [AppSpecification] = []
        for status in apps {
            if let app = try await specification(of: status.name) { all.append(app) }
        }
        return all
    }
}

/// The containers of apps that are about to be removed. A script may go on to use their files or ports.
private struct RunningContainers {
    /// Seconds: Docker's usual time to stop, and what a device may need besides.
    private static let (usualStopTime, delay): (Int64, Int64) = (10, 30)

    private let migrator: LocalClient
    private let planner: SiteClient
    private let removed: [String]
    private var apps: [(name: String, device: String, stopTime: Int64)] = []

    init(of statuses: [AppStatus], _ client: OperatorClient) async throws {
        (migrator, planner, removed) = (client.migrator, client.planner, statuses.map(\.name))
        let silent = try await client.planner.nodes().filter(\.absent).map(\.name)
        for app in statuses {
            guard let device = app.node, !silent.contains(device) else { continue }
            let stopTime = try await client.planner.specification(of: app.name)?.options.stopTime ?? 0
            apps.append((app.name, device, max(stopTime, Self.usualStopTime)))
        }
    }

    /// A device that doesn't answer is not waited for.
    ///
    /// - Throws: ``InputError`` if another command has added one of the apps again.
    func waitUntilEnded() async throws {
        let start = ContinuousClock.now
        for (device, own) in Dictionary(grouping: apps, by: \.device) {
            let (names, stopTime) = (own.map(\.name), own.map(\.stopTime).max() ?? 0)
            let path = "/containers?node=\(device)&ending=\(names.joined(separator: ","))"
            while let all: [ContainerUsage] = try? await migrator.get(path),
                let running = all.first(where: { names.contains($0.app) && $0.exitCode == nil })
            {
                try await checkRemoval()
                guard .now - start < .seconds(stopTime + Self.delay) else {
                    Console.show("warning: \(device) has not stopped the container of \(running.app) yet")
                    break
                }
                // A device that is not upgraded yet answers at once.
                try await Task.sleep(for: .milliseconds(100))
            }
        }
        try await checkRemoval()
    }

    private func checkRemoval() async throws {
        let back = try await planner.apps().map(\.name).filter(removed.contains)
        guard !back.isEmpty else { return }
        throw InputError(
            "another command has added \(back.joined(separator: ", ")) again", "`poise events --since 1m` shows when")
    }
}

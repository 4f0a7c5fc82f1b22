import ArgumentParser
import Contracts
import PlannerAPI
import PlannerDocuments
import Runtime

struct RemoveCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "remove",
        abstract: "Remove apps, or a whole project.",
        discussion: """
            Their containers are stopped and removed. Their volumes stay on the node, and an app that uses them later \
            finds them there, unless you remove them with --volumes. Bind mounts and external volumes always stay. \
            `volumes` lists what is left.
            """)

    @Argument(help: "The apps' names.") var apps: [String] = []
    @Option(
        name: [.customShort("p"), .long, .customLong("project-name")],
        help: "The Compose project. Without apps, all of it is removed.")
    var project: String?
    @Flag(
        name: [.customShort("v"), .long],
        help: "Also remove their volumes and all data in them, unless another app uses them.")
    var volumes = false
    // Docker Compose needs it for what is always so here.
    @Flag(help: .hidden) var removeOrphans = false
    @OptionGroup var stop: StopOptions
    @OptionGroup var operatorOptions: OperatorOptions
    @OptionGroup var common: CommonOptions

    func validate() throws {
        guard !apps.isEmpty || project != nil else { throw ValidationError("Name apps, or a project with --project.") }
    }

    func run() async throws {
        let client = try OperatorClient(operatorOptions, common)
        let all = try await client.planner.apps()
        if let project, apps.isEmpty, !all.contains(where: { $0.project == project }) {
            if volumes { try await checkNoVolumes(of: project, client.planner) }
            // Scripts count on this status, as with Docker Compose.
            return Console.show(PoiseCommand.message("warning: the project \(Table.printable(project)) has no apps"))
        }
        var names: [String] = []
        for app in try chosen(among: all) where !names.contains(app.name) { names.append(app.name) }
        var exceptions: [String: String] = [:]
        for name in names where volumes {
            let external = try await client.planner.specification(of: name)?.externalVolumes ?? []
            if !external.isEmpty { exceptions[name] = ", except the external \(external.listed)" }
        }
        let containers = try await RunningContainers(of: all.filter { names.contains($0.name) }, client)
        try await client.changeAsWhole {
            if let timeout = stop.timeout { _ = try await client.order(.stop, of: names, timeout: timeout) }
            try await client.remove(names, volumes: volumes) { name in
                print("removed \(name)\(volumes ? " and its volumes" : "")\(exceptions[name] ?? "")")
            }
        }
        try await containers.waitUntilEnded()
    }

    private func chosen(among all: [AppStatus]) throws -> [AppStatus] {
        guard let project else { return try apps.map { try all.app(named: $0) } }
        guard !apps.isEmpty else { return try all.apps(ofProject: project) }
        // An app of another project needs its whole name.
        return try apps.map { word in try all.filter { $0.project == project || $0.name == word }.app(named: word) }
    }

    /// Without its apps the cluster can't tell which volumes were the project's own, so the operator has to name them.
    private func checkNoVolumes(of project: String, _ planner: SiteClient) async throws {
        let left = try await SiteData(planner).records.filter { record in
            record.project == project && record.apps.isEmpty && !record.isLost
        }
        guard !left.isEmpty else { return }
        throw InputError(
            "the project \(Table.printable(project)) has no apps, and \(left.map(\.name).listed) still exists",
            "`planner volumes remove \(left.map(\.name.name).joined(separator: " "))` removes that")
    }
}

struct RemoveStoppedCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "rm", abstract: "Remove the apps that are stopped or have ended.",
        discussion: "Their named volumes stay, and so do jobs that wait for their next run.")

    @OptionGroup var selection: AppSelection
    @Flag(name: .shortAndLong, help: "Don't ask.") var force = false
    @Flag(name: .shortAndLong, help: "Also remove apps that run.") var stop = false
    @Flag(name: [.customShort("v"), .long], help: "Also remove their anonymous volumes.") var volumes = false
    @OptionGroup var operatorOptions: OperatorOptions
    @OptionGroup var common: CommonOptions

    func run() async throws {
        let client = try OperatorClient(operatorOptions, common)
        let names = try await selection.apps(client.planner, mayBeNone: true).filter { stop || $0.hasExited }.map(
            \.name)
        guard !names.isEmpty else { return Console.show("No app is stopped.") }
        guard force || Console.confirms("Remove \(names.joined(separator: ", "))?", orBy: "y") else {
            throw InputError("nothing was removed", "answer yes, or add --force")
        }
        let anonymous = volumes ? try await SiteData(client.planner).anonymousRecords(of: names, client.planner) : []
        try await client.changeAsWhole {
            // As with Docker Compose, the command ends after the containers.
            if stop || !anonymous.isEmpty { _ = try await client.order(.stop, of: names, timeout: nil) }
            try await client.remove(names) { print("removed \($0)") }
            guard !anonymous.isEmpty else { return }
            let data = try DataClient(common, client)
            let site = try await SiteData.whole(data)
            let table = DataListing(site)
            let rows = table.data.filter { row in
                row.state != .setAside && anonymous.contains { $0.name == row.data && $0.node == row.device }
            }
            try await data.remove(rows, of: table, site)
        }
    }
}

/// The containers of apps that are about to be removed. A script may go on to use their files or ports.
private struct RunningContainers {
    /// Seconds: Docker's usual time to stop, and what a device may need besides.
    private static let (usualStopTime, delay): (Int64, Int64) = (10, 30)

    private let migrator: LocalClient
    private var apps: [(name: String, device: String, stopTime: Int64)] = []

    init(of statuses: [AppStatus], _ client: OperatorClient) async throws {
        migrator = client.migrator
        let silent = try await client.planner.nodes().filter(\.absent).map(\.name)
        for app in statuses {
            guard let device = app.node, !silent.contains(device) else { continue }
            let stopTime = try await client.planner.specification(of: app.name)?.options.stopTime ?? 0
            apps.append((app.name, device, max(stopTime, Self.usualStopTime)))
        }
    }

    /// A device that doesn't answer is not waited for.
    func waitUntilEnded() async throws {
        let start = ContinuousClock.now
        for app in apps {
            while let all: [ContainerUsage] = try? await migrator.get("/containers?node=\(app.device)"),
                all.contains(where: { $0.app == app.name && $0.exitCode == nil })
            {
                guard .now - start < .seconds(app.stopTime + Self.delay) else {
                    Console.show("warning: \(app.device) has not stopped the container of \(app.name) yet")
                    break
                }
                try await Task.sleep(for: .milliseconds(300))
            }
        }
    }
}

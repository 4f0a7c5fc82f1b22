import Contracts
import MigratorCore
import Runtime
import Synchronization
import Transport

/// Collects what the ``DockerView`` shows: from the placement, from planner, and from the devices of the apps.
final class ShownApps: Sendable {
    private typealias Containers = [String: ShownApp.Container]

    /// Milliseconds for which a device's list of containers is used again. A proxy asks for one app after the other.
    private static let listLife: Int64 = 3_000
    /// A device that is gone must not hold up a proxy.
    private static let listTimeout = Duration.seconds(1)

    let placements: PlacementReader
    private let containers: ContainerOperations
    private let planner: PlannerClient
    private let site: String
    /// By app: those that its image names, such as `80/tcp`.
    private let exposed = Mutex<[String: (incarnation: UInt64, ports: [String])]>([:])
    /// The placement has only the names of apps that have ended.
    private let ended = Mutex<[KeptContainer: AppSpecification]>([:])
    private let lists = Mutex<[NodeID: (at: Int64, containers: Task<Containers?, Never>)]>([:])

    private var docker: DockerClient { containers.docker }

    init(_ containers: ContainerOperations, _ placements: PlacementReader, _ planner: PlannerClient, site: String) {
        (self.containers, self.placements, self.planner, self.site) = (containers, placements, planner, site)
    }

    func add(to remoteRouter: ServiceRouter) {
        remoteRouter.get("containers/states") { [self] _, _ in try Response.json(try await ownContainers()) }
        remoteRouter.get("apps/:app/ports") { [self] _, context in
            try Response.json(try await ownPorts(of: try context.parameter("app")))
        }
        remoteRouter.get("apps/:app/statistics") { [self] _, context in
            try Response.json(try await ownStatistics(of: try context.parameter("app")))
        }
    }

    // MARK: What the chain knows

    func all() async throws -> [ShownApp] {
        let placement = try await placements.current()
        let placed = placement.apps.filter { $0.node != .zero }.map { app in
            let owner = placement.apps.first { $0.specification.name == app.specification.networkOwner }
            return ShownApp(containers.secrets.withLabels(app), address: (owner ?? app).address)
        }
        var found: [KeptContainer: AppSpecification] = [:]
        for kept in placement.kept ?? [] where !placed.contains(where: { $0.name == kept.app }) {
            found[kept] = ended.withLock { $0[kept] }
            guard found[kept] == nil, let stored = try? await planner.specification(of: kept.app) else { continue }
            found[kept] = (try? await containers.secrets.decrypt(stored)) ?? stored
        }
        ended.withLock { [found] in $0 = found }
        return (placed + found.map { ShownApp($1, ended: $0) }).sorted { $0.name < $1.name }
    }

    /// Also by the ID of its real container on this device: a proxy finds its own in `/proc`, and asks for its
    /// networks.
    func find(_ nameOrID: String) async throws -> ShownApp? {
        let all = try await all()
        let named = all.first { $0.name == nameOrID } ?? all.first { $0.names.contains(nameOrID) }
        if let shown = named ?? all.first(where: { $0.id.hasPrefix(nameOrID) }) { return shown }
        guard Hex.decode(nameOrID) != nil else { return nil }
        let name = try await docker.container(nameOrID)?.Config.Labels?[ContainerNames.appLabel]
        var own = all.first { $0.name == name }
        // It asks before the chain knows that it runs.
        own?.state = .running
        return own
    }

    // MARK: What their devices know

    func withContainers(_ apps: [ShownApp]) async -> [ShownApp] {
        let asked = Dictionary(uniqueKeysWithValues: Set(apps.map(\.node)).map { ($0, list(on: $0)) })
        var all = apps
        for (index, app) in apps.enumerated() { all[index].container = await asked[app.node]?.value?[app.name] }
        return all
    }

    func withDetails(_ app: ShownApp) async -> ShownApp {
        var app = await withContainers([app])[0]
        if app.isRunning { app.ports.formUnion(await ports(of: app)) }
        return app
    }

    func statistics(of app: ShownApp) async throws -> DockerStatistics {
        var measured = DockerStatistics()
        if app.isRunning {
            measured = try await ask(app.node, "/apps/\(app.name)/statistics", within: .seconds(10)) {
                try await ownStatistics(of: app.name)
            }
        }
        (measured.id, measured.name) = (app.id, "/\(app.containerName)")
        return measured
    }

    private func list(on node: NodeID) -> Task<Containers?, Never> {
        let now = MonotonicClock.nowMilliseconds()
        return lists.withLock { lists in
            if let last = lists[node], now - last.at < Self.listLife { return last.containers }
            let request = Task { try? await ask(node, "/containers/states", within: Self.listTimeout, ownContainers) }
            lists[node] = (now, request)
            return request
        }
    }

    /// Only a device that has the image knows them. A proxy takes the first if no label names a port.
    private func ports(of app: ShownApp) async -> [String] {
        let known = exposed.withLock { $0[app.name] }
        guard known?.incarnation != app.incarnation, let placement = try? await placements.current(),
            let found = try? await ask(
                app.node, "/apps/\(app.name)/ports", within: .seconds(5), { try await ownPorts(of: app.name) })
        else { return known?.ports ?? [] }
        exposed.withLock { all in
            all = all.filter { placement.node(of: $0.key) != nil }
            all[app.name] = (app.incarnation, found)
        }
        return found
    }

    /// - Parameter here: answers if the node is this device.
    private func ask<Answer: Decodable>(
        _ node: NodeID, _ path: String, within timeout: Duration, _ here: () async throws -> Answer
    ) async throws -> Answer {
        let placement = try await placements.current()
        guard node != placement.here else { return try await here() }
        guard let other = placement.nodes.first(where: { $0.id == node }) else { throw Self.noContainer }
        let request = ClientRequest("GET", try other.migrator, path, timeout: timeout)
        return try await docker.client.send(request).successful().decode()
    }

    // MARK: The containers of this device

    private static let noContainer = Problem(404, "unknown-app", "this device has no container of the app")

    private func ownContainers() async throws -> Containers {
        var all: Containers = [:]
        for summary in try await docker.containers(labels: ["\(ContainerNames.siteLabel)=\(site)"]) {
            guard let own = AppContainer(summary), !own.isSetAside, !own.isOnTrial else { continue }
            all[own.app] = ShownApp.Container(created: summary.Created ?? 0, status: summary.Status)
            if case .exited(let code) = own.state { all[own.app]?.exitCode = Int64(code) }
        }
        return all
    }

    private func ownPorts(of app: String) async throws -> [String] {
        struct Container: Decodable {
            struct Settings: Decodable { var ExposedPorts: [String: [String: String]]? }
            var Config: Settings
        }
        guard AppSpecification.isValid(name: app),
            let found: Container = try await docker.find("/containers/\(ContainerNames.placed(app))/json")
        else { throw Self.noContainer }
        return (found.Config.ExposedPorts ?? [:]).keys.sorted()
    }

    private func ownStatistics(of app: String) async throws -> DockerStatistics {
        guard AppSpecification.isValid(name: app) else { throw Self.noContainer }
        return try await docker.statistics(of: ContainerNames.placed(app))
    }
}

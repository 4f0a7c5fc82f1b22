import Contracts
import Glibc
import Identity
import MigratorCore
import Runtime
import Synchronization
import Transport

/// Shows all apps of the site as Docker shows the containers of one device, for proxies that read labels. It changes nothing, and tells
/// no app's environment.
final class DockerView: Sendable {
    /// The runtime mounts the folder, and links the socket to where the app expects it. So the app also finds that of migrator's next process.
    static let folder = "\(ContainerRuntime.folder)/docker-view"
    static let socket = "\(folder)/docker.sock"
    private static let version = "1.44"
    private static let network = ["Name": ShownApp.network, "Id": ShownApp.network, "Driver": "bridge"]

    private let docker: DockerClient
    private let placements: PlacementReader
    private let secrets: SiteSecretStore
    private let site: String
    /// By app: those that its image names, such as `80/tcp`.
    private let exposed = Mutex<[String: (incarnation: UInt64, ports: [String])]>([:])

    init(docker: DockerClient, placements: PlacementReader, secrets: SiteSecretStore, site: String) {
        self.docker = docker
        self.placements = placements
        self.secrets = secrets
        self.site = site
    }

    func add(to remoteRouter: ServiceRouter) {
        remoteRouter.get("apps/:app/ports") { [self] _, context in
            try Response.json(try await ownPorts(of: try context.parameter("app")))
        }
    }

    func run() async throws {
        let router = ServiceRouter(metrics: Metrics())
        for method in ["GET", "POST", "PUT", "DELETE"] {
            router.on("**", method: method) { [self] request, _ in
                var response = try await answer(request)
                (response.headers["Api-Version"], response.headers["Ostype"]) = (Self.version, "linux")
                return response
            }
        }
        guard mkdir(Self.folder, 0o755) == 0 || errno == EEXIST else {
            // No app can run where the runtime's folder is missing.
            while true { try await Task.sleep(for: .seconds(86_400)) }
        }
        try await OpenSocketServer(router: router, path: Self.socket).run()
    }

    private func answer(_ request: Request) async throws -> Response {
        let path = request.path.split(separator: "/").drop { $0.hasPrefix("v1.") }.map(String.init)
        switch ["GET", "HEAD"].contains(request.method) ? path : [] {
        case ["_ping"]: return Response(type: "text/plain", bytes: Array("OK".utf8))
        case ["version"]:
            return try .json(["Version": "25.0.0", "ApiVersion": Self.version, "MinAPIVersion": "1.24", "Os": "linux"])
        case ["info"]: return try .json(["Name": site, "OSType": "linux"])
        case ["networks"]: return try .json([Self.network])
        case ["networks", ShownApp.network]: return try .json(Self.network)
        case ["events"]: return .stream(type: "application/json") { [self] in try await sendEvents(to: $0) }
        case ["containers", "json"]: return try .json(try await apps().map(\.summary))
        case _ where path.count == 3 && path[0] == "containers" && path[2] == "json":
            guard var app = try await app(path[1]) else {
                return try .json(["message": "No such container: \(path[1].prefix(80))"], status: 404)
            }
            app.ports.formUnion(await ports(of: app.placed))
            return try .json(app.details)
        default:
            let message =
                "Poise only shows the cluster's apps here. For Docker's own socket give the app the label poise.docker: device"
            return try .json(["message": message], status: 403)
        }
    }

    /// Also by the ID of its real container on this device: a proxy finds its own in `/proc`, and asks for its networks.
    private func app(_ nameOrID: String) async throws -> ShownApp? {
        if let shown = try await apps().first(where: { $0.id.hasPrefix(nameOrID) || $0.name == nameOrID }) {
            return shown
        }
        guard Hex.decode(nameOrID) != nil,
            let name = try await docker.container(nameOrID)?.Config.Labels?[ContainerNames.appLabel]
        else { return nil }
        // It asks before the chain knows that it runs.
        let placed = try await placements.current().apps.first { $0.specification.name == name }
        return placed.map { ShownApp(secrets.withLabels($0), address: $0.address) }
    }

    private func apps() async throws -> [ShownApp] {
        let all = try await placements.current().apps
        return all.filter { $0.node != .zero && ($0.running || $0.replaces != nil) }.map { app in
            let owner = app.specification.networkOwner.flatMap { name in all.first { $0.specification.name == name } }
            return ShownApp(secrets.withLabels(app), address: (owner ?? app).address)
        }
    }

    private func sendEvents(to writer: any ResponseWriter) async throws {
        var before = try await apps()
        while true {
            try await Task.sleep(for: .milliseconds(500))
            let now = try await apps()
            for event in ShownApp.events(from: before, to: now, at: WallClock.nowMilliseconds()) {
                try await writer.write(try JSON.encode(event) + [0x0A])
            }
            before = now
        }
    }

    /// Only a device that has the image knows them. A proxy takes the first if no label names a port.
    private func ports(of app: PlacedApp) async -> [String] {
        let name = app.specification.name
        let known = exposed.withLock { $0[name] }
        guard known?.incarnation != app.incarnation, let placement = try? await placements.current() else {
            return known?.ports ?? []
        }
        var found: [String]?
        if app.node == placement.here {
            found = try? await ownPorts(of: name)
        } else if let other = try? placement.nodes.first(where: { $0.id == app.node })?.migrator {
            let request = ClientRequest("GET", other, "/apps/\(name)/ports", timeout: .seconds(5))
            found = try? await docker.client.send(request).successful().decode([String].self)
        }
        guard let found else { return known?.ports ?? [] }
        exposed.withLock { all in
            all = all.filter { placement.node(of: $0.key) != nil }
            all[name] = (app.incarnation, found)
        }
        return found
    }

    private func ownPorts(of app: String) async throws -> [String] {
        struct Container: Decodable {
            struct Settings: Decodable { var ExposedPorts: [String: [String: String]]? }
            var Config: Settings
        }
        guard AppSpecification.isValid(name: app),
            let found: Container = try await docker.find("/containers/\(ContainerNames.placed(app))/json")
        else { throw Problem(404, "unknown-app", "this device has no container of the app") }
        return (found.Config.ExposedPorts ?? [:]).keys.sorted()
    }
}

/// An app in the words of Docker's API.
struct ShownApp {
    static let network = "poise"

    let placed: PlacedApp
    private let address: IPv4Address
    /// Such as `80/tcp`.
    var ports: Set<String>

    init(_ placed: PlacedApp, address: IPv4Address) {
        (self.placed, self.address) = (placed, address)
        ports = Set(placed.specification.ports.map { "\($0.target)/\($0.transport)" })
    }

    var name: String { placed.specification.name }
    /// It stays when the app moves.
    var id: String { "\(Digest(of: Array(name.utf8), domain: "poise/shown-app/1"))" }
    private var health: String { placed.isReady ? "healthy" : "unhealthy" }

    /// Replicas have the same service, so a proxy shares their clients.
    private var labels: [String: Document] {
        let app = placed.specification
        var all = app.labels
        all["com.docker.compose.service"] = app.project == nil ? nil : app.replicatedService ?? app.service
        // It names the network in which caddy-docker-proxy looks for this app.
        if all["caddy_ingress_network"] != nil { all["caddy_ingress_network"] = Self.network }
        return all.mapValues(Document.text)
    }

    private var networks: Document {
        .map([Self.network: .map(["IPAddress": .text("\(address)"), "NetworkID": .text(Self.network)])])
    }

    var summary: Document {
        let own = placed.specification.ports.map { port -> Document in
            .map(["PrivatePort": .integer(Int64(port.target)), "Type": .text(port.transport)])
        }
        return .map([
            "Id": .text(id), "Names": .list([.text("/\(name)")]), "Image": .text(placed.specification.image),
            "Labels": .map(labels), "State": .text("running"), "Status": .text("Up (\(health))"), "Ports": .list(own),
            "HostConfig": .map(["NetworkMode": .text(Self.network)]), "NetworkSettings": .map(["Networks": networks]),
        ])
    }

    var details: Document {
        func each(_ value: Document) -> Document { .map(Dictionary(uniqueKeysWithValues: ports.map { ($0, value) })) }
        let state: [String: Document] = [
            "Status": .text("running"), "Running": .truth(true), "Health": .map(["Status": .text(health)]),
        ]
        let settings: [String: Document] = [
            "Image": .text(placed.specification.image), "Labels": .map(labels), "ExposedPorts": each(.map([:])),
        ]
        return .map([
            "Id": .text(id), "Name": .text("/\(name)"), "State": .map(state), "Config": .map(settings),
            "HostConfig": .map(["NetworkMode": .text(Self.network)]),
            "NetworkSettings": .map(["Networks": networks, "Ports": each(.none)]),
        ])
    }

    /// A new version, or a move, is another start.
    ///
    /// - Parameter time: milliseconds since 1970.
    static func events(from before: [ShownApp], to now: [ShownApp], at time: Int64) -> [Document] {
        let (old, names) = (Dictionary(before.map { ($0.name, $0) }, uniquingKeysWith: { $1 }), Set(now.map(\.name)))
        let changes = now.compactMap { app -> Document? in
            guard let last = old[app.name], last.placed.incarnation == app.placed.incarnation,
                last.placed.running == app.placed.running
            else { return app.event("start", at: time) }
            return last.health == app.health ? nil : app.event("health_status: \(app.health)", at: time)
        }
        return before.filter { !names.contains($0.name) }.map { $0.event("die", at: time) } + changes
    }

    private func event(_ action: String, at time: Int64) -> Document {
        let attributes = labels.merging(["name": .text(name)]) { $1 }
        return .map([
            "Type": .text("container"), "Action": .text(action), "status": .text(action), "id": .text(id),
            "Actor": .map(["ID": .text(id), "Attributes": .map(attributes)]), "scope": .text("local"),
            "time": .integer(time / 1_000), "timeNano": .integer(time * 1_000_000),
        ])
    }
}

import Contracts
import Identity
import MigratorCore
import Runtime
import Transport

/// An app in the words of Docker's API.
struct ShownApp: Sendable {
    enum State: String { case created, running, restarting, exited }

    /// What only the app's device knows.
    struct Container: Codable, Sendable {
        /// Seconds since 1970.
        var created: Int64
        /// Docker's words, such as `Up 5 minutes`.
        var status: String
        /// Nil unless it has ended.
        var exitCode: Int64?
    }

    static let network = "poise"

    private let specification: AppSpecification
    let node: NodeID
    let incarnation: UInt64
    var state = State.exited
    private var address: IPv4Address?
    private var isReady = false
    /// False while a new version starts.
    private var isConfirmed = false
    /// Such as `80/tcp`.
    var ports: Set<String> = []
    /// Nil unless its device has been asked, and has answered.
    var container: Container?

    init(_ placed: PlacedApp, address: IPv4Address) {
        (specification, node, incarnation) = (placed.specification, placed.node, placed.incarnation)
        state =
            placed.running || placed.replaces != nil
            ? .running : placed.condition?.isCrash == true ? .restarting : .created
        (self.address, isReady, isConfirmed) = (address, placed.isReady, placed.running)
        ports = Set(specification.ports.map { "\($0.target)/\($0.transport)" })
    }

    init(_ specification: AppSpecification, ended kept: KeptContainer) {
        (self.specification, node, incarnation) = (specification, kept.node, kept.incarnation)
    }

    var name: String { specification.name }
    /// The apps of a global service can't all have the same.
    var containerName: String {
        specification.options.global == nil ? specification.labels[AppSpecification.containerNameLabel] ?? name : name
    }
    /// The first is the one that dashboards show. The last may be the one that Docker Compose would have chosen.
    var names: [String] {
        let generated = specification.labels[AppSpecification.containerNameLabel] ?? specification.composeContainerName
        return [containerName] + [name, generated].compactMap { $0 == containerName ? nil : $0 }
    }
    /// It stays when the app moves.
    var id: String { "\(Digest(of: Array(name.utf8), domain: "poise/shown-app/1"))" }
    var isRunning: Bool { state == .running }
    private var health: String { isReady ? "healthy" : "unhealthy" }

    /// The device may be ahead of the chain or behind it. Then its words are left out.
    private var status: String {
        guard isRunning else {
            return container?.exitCode == nil || state != .exited
                ? state.rawValue.prefix(1).uppercased() + state.rawValue.dropFirst() : container?.status ?? ""
        }
        let told = container.flatMap { $0.status.hasPrefix("Up") ? $0.status.split(separator: " (").first : nil }
        return "\(told ?? "Up") (\(health))"
    }

    /// Replicas have the same service, so a proxy shares their clients.
    private var labels: [String: Document] {
        var all = specification.labels
        all["com.docker.compose.service"] =
            specification.project == nil ? nil : specification.replicatedService ?? specification.service
        // It names the network in which caddy-docker-proxy looks for this app.
        if all["caddy_ingress_network"] != nil { all["caddy_ingress_network"] = Self.network }
        return all.mapValues(Document.text)
    }

    private var networks: Document {
        let own = isRunning ? address?.description ?? "" : ""
        return .map([Self.network: .map(["IPAddress": .text(own), "NetworkID": .text(Self.network)])])
    }

    var summary: Document {
        let own = specification.ports.map { port -> Document in
            .map(["PrivatePort": .integer(Int64(port.target)), "Type": .text(port.transport)])
        }
        let names = names.map { Document.text("/\($0)") }
        return .map([
            "Id": .text(id), "Names": .list(names), "Image": .text(specification.image), "Labels": .map(labels),
            "Created": .integer(container?.created ?? 0), "State": .text(state.rawValue), "Status": .text(status),
            "Ports": .list(isRunning ? own : []), "HostConfig": .map(["NetworkMode": .text(Self.network)]),
            "NetworkSettings": .map(["Networks": networks]),
        ])
    }

    var details: Document {
        func each(_ value: Document) -> Document { .map(Dictionary(uniqueKeysWithValues: ports.map { ($0, value) })) }
        var condition: [String: Document] = [
            "Status": .text(state.rawValue), "Running": .truth(isRunning),
            "ExitCode": .integer(isRunning ? 0 : container?.exitCode ?? 0),
        ]
        if isRunning { condition["Health"] = .map(["Status": .text(health)]) }
        // The view sends each log in frames, as for a container without a terminal.
        let settings: [String: Document] = [
            "Image": .text(specification.image), "Labels": .map(labels), "ExposedPorts": each(.map([:])),
            "Tty": .truth(false),
        ]
        let created = min(max(0, container?.created ?? 0), 1 << 36)
        return .map([
            "Id": .text(id), "Name": .text("/\(containerName)"), "State": .map(condition), "Config": .map(settings),
            "Created": .text(WallClock.text(created * 1_000)), "HostConfig": .map(["NetworkMode": .text(Self.network)]),
            "NetworkSettings": .map(["Networks": networks, "Ports": each(.none)]),
        ])
    }

    /// A new version, or a move, is another start.
    ///
    /// - Parameter time: milliseconds since 1970.
    static func events(from before: [ShownApp], to now: [ShownApp], at time: Int64) -> [Document] {
        let (old, new) = (byName(before), byName(now))
        let ends = before.flatMap { app in
            let hasEnded = app.isRunning && new[app.name]?.isRunning != true
            return ((hasEnded ? ["die"] : []) + (new[app.name] == nil ? ["destroy"] : [])).map {
                app.event($0, at: time)
            }
        }
        return ends
            + now.filter(\.isRunning).compactMap { app -> Document? in
                guard let last = old[app.name], last.isRunning, last.incarnation == app.incarnation,
                    last.isConfirmed == app.isConfirmed
                else { return app.event("start", at: time) }
                return last.health == app.health ? nil : app.event("health_status: \(app.health)", at: time)
            }
    }

    private static func byName(_ apps: [ShownApp]) -> [String: ShownApp] {
        Dictionary(apps.map { ($0.name, $0) }, uniquingKeysWith: { $1 })
    }

    private func event(_ action: String, at time: Int64) -> Document {
        let attributes = labels.merging(["name": .text(containerName)]) { $1 }
        return .map([
            "Type": .text("container"), "Action": .text(action), "status": .text(action), "id": .text(id),
            "Actor": .map(["ID": .text(id), "Attributes": .map(attributes)]), "scope": .text("local"),
            "time": .integer(time / 1_000), "timeNano": .integer(time * 1_000_000),
        ])
    }
}

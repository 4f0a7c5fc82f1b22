import Contracts

/// The ports that apps publish only on their own node (``PortPublishing/host``). Two apps with the same one can't share a node.
///
/// The places that ``ReplicaRules/perNode`` gives a service on a node are taken in the same way.
struct HostPorts {
    /// For each node, the app that has a port.
    private var holders: [NodeID: PortHolders<String>] = [:]
    /// By name, the apps whose service has a limit.
    private var limited: [String: SharedSpecification] = [:]
    /// Those of them that each node has, by service.
    private var replicas: [NodeID: [String: Set<String>]] = [:]

    /// An app that moves has its ports at both ends.
    init(_ state: SiteState) {
        for app in state.apps.values where app.hasExclusiveClaims {
            if app.shared.replicasPerNode > 0 { limited[app.name] = app.shared }
            guard app.phase.isPlaced || app.isWaiting && app.hostPorts.isEmpty else { continue }
            for node in [app.node, app.move?.to] { if let node { add(app.hostPorts, of: app.name, on: node) } }
        }
    }

    /// A port stays taken until the next plan, also if this one moves the app on.
    mutating func add(_ ports: [PortMapping], of app: String, on node: NodeID) {
        for port in ports { holders[node, default: PortHolders()].add(port, of: app) }
        if let service = limited[app]?.service { replicas[node, default: [:]][service, default: []].insert(app) }
    }

    /// Whether any node could refuse an app with these ports.
    func concerns(_ app: String, _ ports: [PortMapping]) -> Bool { !ports.isEmpty || limited[app] != nil }

    /// Why a node can't get an app with these ports; nil if it can.
    func refusal(of app: String, _ ports: [PortMapping], on node: NodeID) -> String? {
        portRefusal(of: app, ports, on: node) ?? limited[app].flatMap { replicaRefusal(of: app, $0, on: node) }
    }

    func refusal(of app: AppRecord, on node: NodeID) -> String? {
        portRefusal(of: app.name, app.hostPorts, on: node) ?? replicaRefusal(of: app.name, app.shared, on: node)
    }

    private func portRefusal(of app: String, _ ports: [PortMapping], on node: NodeID) -> String? {
        for port in ports {
            guard let holder = holders[node]?.all(of: port).first(where: { $0 != app }) else { continue }
            return "its port \(port.publishedPort) is taken by \(holder)"
        }
        return nil
    }

    private func replicaRefusal(of app: String, _ version: SharedSpecification, on node: NodeID) -> String? {
        guard version.replicasPerNode > 0, let others = replicas[node]?[version.service]?.subtracting([app]),
            others.count >= version.replicasPerNode
        else { return nil }
        return "it has as many replicas of \(version.service) as max_replicas_per_node allows"
    }
}

extension AppRecord {
    /// Whether other apps can keep it from a node, whatever their load.
    var hasExclusiveClaims: Bool { !hostPorts.isEmpty || shared.replicasPerNode > 0 }
}

/// Who has which published ports.
struct PortHolders<Holder> {
    /// By number and protocol. The entries of one key differ in their addresses.
    private var singles: [String: [(port: PortMapping, holder: Holder)]] = [:]
    private var ranges: [(port: PortMapping, holder: Holder)] = []

    /// It replaces the holder of a single port.
    mutating func add(_ port: PortMapping, of holder: Holder) {
        guard port.last == nil else { return ranges.append((port, holder)) }
        let name = port.bound(to: nil).publishedPort
        singles[name] = singles[name, default: []].filter { $0.port.address != port.address } + [(port, holder)]
    }

    /// Those that have the port, or a part of the range.
    func all(of port: PortMapping) -> [Holder] {
        let names = port.last == nil ? [port.bound(to: nil).publishedPort] : singles.keys.sorted()
        return (names.flatMap { singles[$0] ?? [] } + ranges).filter { $0.port.overlaps(port) }.map(\.holder)
    }
}

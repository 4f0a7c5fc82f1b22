import Contracts

/// The ports that apps publish only on their own node (``PortPublishing/host``). Two apps with the same one can't share a node.
struct HostPorts {
    /// For each node, the app that has a port.
    private var holders: [NodeID: PortHolders<String>] = [:]

    /// An app that moves has its ports at both ends.
    init(_ state: SiteState) {
        for app in state.apps.values where !app.hostPorts.isEmpty && app.phase.isPlaced {
            for node in [app.node, app.move?.to] { if let node { add(app.hostPorts, of: app.name, on: node) } }
        }
    }

    /// A port stays taken until the next plan, also if this one moves the app on.
    mutating func add(_ ports: [PortMapping], of app: String, on node: NodeID) {
        for port in ports { holders[node, default: PortHolders()].add(port, of: app) }
    }

    /// Why a node can't get an app with these ports; nil if it can.
    func refusal(of app: String, _ ports: [PortMapping], on node: NodeID) -> String? {
        for port in ports {
            guard let holder = holders[node]?.all(of: port).first(where: { $0 != app }) else { continue }
            return "its port \(port.publishedPort) is taken by \(holder)"
        }
        return nil
    }

    func refusal(of app: AppRecord, on node: NodeID) -> String? {
        refusal(of: app.name, app.hostPorts, on: node)
    }
}

/// Who has which published ports.
struct PortHolders<Holder> {
    private var singles: [String: (port: PortMapping, holder: Holder)] = [:]
    private var ranges: [(port: PortMapping, holder: Holder)] = []

    /// It replaces the holder of a single port.
    mutating func add(_ port: PortMapping, of holder: Holder) {
        if port.last == nil { singles[port.publishedPort] = (port, holder) } else { ranges.append((port, holder)) }
    }

    /// Those that have the port, or a part of the range.
    func all(of port: PortMapping) -> [Holder] {
        let names = port.last == nil ? [port.publishedPort] : singles.keys.sorted()
        return (names.compactMap { singles[$0] } + ranges).filter { $0.port.overlaps(port) }.map(\.holder)
    }
}

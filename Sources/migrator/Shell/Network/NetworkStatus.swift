import Contracts
import MigratorCore

/// The response of `GET /network`: the site network as this device has it.
struct NetworkStatus: Codable, Sendable {
    struct Port: Codable, Sendable {
        /// Of the device.
        var published: UInt16
        /// Of the app.
        var target: UInt16
        var `protocol`: String
        /// False if another program uses the port on this device.
        var isOpenHere: Bool
        /// False for a replica that doesn't work, while others do.
        var getsClients: Bool?
        /// The end of a range.
        var last: UInt16?
        /// The only address at which it answers.
        var address: IPv4Address?
    }

    struct App: Codable, Sendable {
        var app: String
        var address: IPv4Address
        /// The name of the device that gets the app's packets; null while they wait for the end of a move.
        var device: String?
        var names: [String]
        var ports: [Port]
        /// Set while the site isolates its networks.
        var networks: [String]?
    }

    /// The addresses of all apps.
    var network: IPv4Network
    /// The site's own.
    var address: IPv4Address?
    /// Why it isn't set up on this device, if so.
    var problem: String?
    var apps: [App]
    /// The names of the devices to which this one sends through WireGuard; nil if it doesn't encrypt.
    var encryptedTo: [String]?

    init(_ network: SiteNetwork, _ placement: Placement, portsInUse: [SiteNetwork.PublishedPort], problem: String?) {
        self.network = network.range
        self.problem = problem
        address = network.address
        let names = Dictionary(
            network.names.entries(for: "").map { ($0.address, $0.names) }, uniquingKeysWith: { first, _ in first })
        encryptedTo = network.tunnel.map { tunnel in
            placement.nodes.filter { node in tunnel.peers.keys.contains { $0 == node.address } }.map(\.name).sorted()
        }
        let joined = Dictionary(placement.apps.map { ($0.address, $0.specification.networks.joined) }) { first, _ in
            first
        }
        apps = network.routes.map { route in
            App(
                app: route.app, address: route.address, device: placement.deviceName(of: route.destination),
                names: names[route.address] ?? [],
                ports: network.ports.filter { $0.replicas.contains(route.address) }.map {
                    Port(
                        published: $0.port.published, target: $0.port.target, protocol: $0.port.transport,
                        isOpenHere: !portsInUse.contains($0), getsClients: $0.ready.contains(route.address),
                        last: $0.port.last, address: $0.port.address)
                }, networks: network.isolation == nil ? nil : joined[route.address]?.map(\.name))
        }
    }
}

extension Placement {
    fileprivate func deviceName(of destination: SiteNetwork.Destination) -> String? {
        switch destination {
        case .bridge, .device: nodes.first { $0.id == here }?.name
        case .node(let address), .target(let address): nodes.first { $0.address == address }?.name
        case .waiting, .restoring: nil
        }
    }
}

import Contracts

// What the programs ip, nft and iptables-restore read to set up the site network. Everything can be repeated.

/// This device's connection to the local network.
public struct LocalInterface: Hashable, Sendable {
    public var name: String
    public var address: IPv4Address
    /// The length of its network's mask.
    public var prefix: UInt8

    public init(name: String, address: IPv4Address, prefix: UInt8 = 24) {
        self.name = name
        self.address = address
        self.prefix = prefix
    }

    public var network: IPv4Network? {
        IPv4Network(around: address, prefix: prefix)
    }
}

extension SiteNetwork {
    /// The bridge that the apps on this device are connected to. The OCI runtime makes it, too.
    public static let bridge = "poise0"
    /// Marks our routes among the others (see /etc/iproute2/rt_protos).
    public static let routeProtocol = 99
    public static let chain = "POISE"

    /// The same address on every device, so that an app finds its gateway after a move.
    static func hardwareAddress(of address: IPv4Address) -> String {
        "02:50:" + [24, 16, 8, 0].map { Hex.encode([UInt8(address.number >> $0 & 255)]) }.joined(separator: ":")
    }

    /// For `ip -batch -`: the bridge.
    public var bridgeCommands: String {
        """
        link set \(Self.bridge) address \(Self.hardwareAddress(of: range.gateway)) up
        address replace \(range.gateway)/32 dev \(Self.bridge)

        """
    }

    /// For `ip -batch -`: the routes.
    ///
    /// - Parameters:
    ///   - existing: the output of `ip route show` for our routes. Those of apps that are gone are removed.
    ///   - neighbors: hardware addresses of other devices.
    public func routeCommands(_ link: LocalInterface, existing: String, neighbors: [IPv4Address: String]) -> String {
        let suffix = "src \(link.address) proto \(Self.routeProtocol)"
        // Otherwise packets to an app that is gone would leave the site.
        var lines = ["route replace unreachable \(range) proto \(Self.routeProtocol)"]
        let waitingLink = tunnel == nil ? link.name : SiteTunnel.link
        for route in routes {
            let target = "route replace \(route.address)/32"
            switch route.destination {
            case .bridge:
                // The app needs no time to answer a question for its hardware address, and packets that have waited reach it.
                let hardware = Self.hardwareAddress(of: route.address)
                lines.append("neighbor replace \(route.address) dev \(Self.bridge) lladdr \(hardware) nud stale")
                lines.append("\(target) dev \(Self.bridge) \(suffix)")
            case .device: lines.append("route replace local \(route.address)/32 dev lo proto \(Self.routeProtocol)")
            case .node(let node): lines.append("\(target) \(nextHop(to: node)) \(suffix)")
            // The kernel keeps packets to a neighbor whose hardware address it doesn't know yet.
            case .restoring:
                lines.append("neighbor replace \(route.address) dev \(Self.bridge) nud incomplete")
                lines.append("\(target) dev \(Self.bridge) \(suffix)")
            case .waiting:
                lines.append("neighbor replace \(route.address) dev \(waitingLink) nud incomplete")
                lines.append("\(target) via \(route.address) dev \(waitingLink) onlink \(suffix)")
            case .target(let node):
                if let hardware = tunnel == nil ? neighbors[node] : Self.hardwareAddress(of: node) {
                    lines.append("neighbor replace \(route.address) dev \(waitingLink) lladdr \(hardware) nud stale")
                }
                lines.append("\(target) \(nextHop(to: node)) \(suffix)")
            }
            for second in route.localAddresses.map(\.address) {
                lines.append("route replace \(second)/32 \(nextHop(of: route, waitingOn: waitingLink)) \(suffix)")
            }
        }
        lines += Self.deletions(of: existing, except: Set(routeNames + ["unreachable \(range)"]))
        return lines.joined(separator: "\n") + "\n"
    }

    /// The addresses in the local network of apps that are leaving this device.
    public var leavingAddresses: [LocalAddress] {
        routes.flatMap { route -> [LocalAddress] in
            switch route.destination {
            case .waiting, .target: route.localAddresses
            case .bridge, .device, .node, .restoring: []
            }
        }
    }

    /// For `nft -f -`: packets to those addresses go to this device, not to the frozen app. Its routes keep them, and send them after the app.
    ///
    /// - Parameter interface: the one of this device that leads to an address.
    public func leavingRules(interface: (LocalAddress) -> String?) -> String {
        let table = "table netdev poise"
        let byInterface = Dictionary(grouping: leavingAddresses, by: interface).compactMap { name, addresses in
            name.map { (name: $0, addresses: addresses.map(\.address)) }
        }
        let chains = byInterface.sorted { $0.name < $1.name }.enumerated().map { index, entry in
            let hook = "type filter hook ingress device \"\(entry.name)\" priority filter"
            let rule = "ip daddr { \(entry.addresses.listed) } ether daddr set 02:00:00:00:00:00 meta pkttype set host"
            return "\(table) { chain leaving\(index) { \(hook); \(rule); }; }\n"
        }
        return "\(table)\ndelete \(table)\n" + chains.joined()
    }

    /// The routes to apps, as `ip route` names them. A local one is in another table, so no other route to its address replaces it.
    public var routeNames: [String] {
        (routes + formerRoutes).map { "\($0.destination == .device ? "local " : "")\($0.address)" }
            + routes.flatMap(\.localAddresses).map(\.address.description)
    }

    /// For `ip -batch -`: deletes our routes but those that `kept` names.
    ///
    /// - Parameter existing: the output of `ip route show` for our routes, such as `local 10.99.0.5 dev lo table local`.
    public static func deletions(of existing: String, except kept: Set<String> = []) -> [String] {
        existing.split(separator: "\n").compactMap { line in
            let words = line.split(separator: " ")
            let hasType = !(words.first?.first?.isNumber ?? true)
            let route = words.prefix(hasType ? 2 : 1).joined(separator: " ")
            guard words.count > 1, !kept.contains(route) else { return nil }
            return "route delete \(route)\(words[0] == "local" ? " table local" : "") proto \(routeProtocol)"
        }
    }
}

extension SiteNetwork {
    private func nextHop(to node: IPv4Address) -> String {
        tunnel == nil ? "via \(node)" : "via \(node) dev \(SiteTunnel.link) onlink"
    }

    /// For a second address of the app. Its packets wait with the others.
    private func nextHop(of route: Route, waitingOn link: String) -> String {
        switch route.destination {
        case .bridge, .device, .restoring: "via \(route.address) dev \(Self.bridge) onlink"
        case .waiting: "via \(route.address) dev \(link) onlink"
        case .node(let node), .target(let node): nextHop(to: node)
        }
    }
}

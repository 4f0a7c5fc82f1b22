import Contracts
import Runtime
import YAML

/// A network with `driver: macvlan`: the local network of the devices.
struct LocalNetwork {
    var range: IPv4Network
    var router: IPv4Address?

    /// Nil for any other network, and for one without a `subnet` of IPv4.
    init?(_ settings: [YAMLNode.Entry]) {
        func find(_ key: String, in node: YAMLNode?) -> YAMLNode? {
            if case .map(let entries) = node?.content { entries.first { $0.key == key }?.value } else { nil }
        }
        guard settings.contains(where: { $0.key == "driver" && $0.value.text == "macvlan" }),
            case .list(let pools) = find("config", in: settings.first { $0.key == "ipam" }?.value)?.content,
            let (pool, range) = pools.lazy.compactMap({ pool in
                find("subnet", in: pool)?.text.flatMap(IPv4Network.init).map { (pool, $0) }
            }).first
        else { return nil }
        (self.range, router) = (range, find("gateway", in: pool)?.text.flatMap(IPv4Address.init))
    }
}

/// An app's own address in the local network.
extension ComposeService {
    /// Reads the service's settings for a local network.
    mutating func join(_ network: LocalNetwork, _ entry: YAMLNode.Entry) {
        let settings = section.settings(entry.value, "`\(entry.key)` of networks")
        guard let given = settings.first(where: { $0.key == "ipv4_address" }) else {
            return leaveOutNetwork(entry.key, entry.line)
        }
        guard app.localAddress == nil else {
            return section.addError(
                given.line, "the service is in two networks with `driver: macvlan`", "the devices have one")
        }
        let hardware = (settings.first { $0.key == "mac_address" } ?? hardwareAddress)?.value.text
        let address = given.value.text.flatMap(IPv4Address.init).flatMap {
            LocalAddress($0, in: network.range, hardware: hardware, router: network.router)
        }
        guard let address else {
            return section.addError(
                given.line, "`ipv4_address`, `gateway` or `mac_address` is not possible",
                "write two addresses of hosts in \(network.range), and a hardware address such as 02:42:c0:a8:07:35")
        }
        app.labels[LocalAddress.label] = "\(address)"
    }

    mutating func leaveOutNetwork(_ name: String, _ line: Int) {
        section.addWarning(
            line, "the network `\(name.prefix(80))` is left out", "give the service an `ipv4_address` in it")
    }

    mutating func completeAccess(_ line: Int) {
        if app.localAddress == nil, let hardwareAddress { section.leaveOut(hardwareAddress) }
        if app.localAddress != nil {
            // Two versions can't have the address at once.
            app.labels[UpdateOrder.label] = UpdateOrder.stopFirst.rawValue
            if replicas > 1 || app.options.global != nil || app.network == .host || app.networkOwner != nil {
                section.addError(
                    line, "an address in the local network is for one app with a network of its own",
                    "remove the replicas, `deploy.mode` or `network_mode`")
            }
        }
        if app.network == .host, app.options.global == nil, !hasMovePolicy {
            section.addWarning(
                line, "with `network_mode: host` the app can't move",
                "it can with an `ipv4_address` in a network with `driver: macvlan`, where it also hears broadcasts. Or add the label `poise.move: never`"
            )
        }
    }
}

import Contracts
import Runtime
import YAML

/// A network with `driver: macvlan`: a local network of the devices.
struct LocalNetwork {
    var range: IPv4Network
    var router: IPv4Address?
    var parent: String?
    /// Whether it says `enable_ipv6: false`.
    var refusesIPv6: Bool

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
        let named = find("parent", in: settings.first { $0.key == "driver_opts" }?.value)?.text
        parent = named.flatMap { LocalAddress.isValid(parent: $0) ? $0 : nil }
        refusesIPv6 = settings.contains { $0.key == "enable_ipv6" && $0.value.text == "false" }
    }

    /// Why ``LocalAddress`` has refused these.
    fileprivate func mistake(address text: String, hardware: String?) -> (String, advice: String) {
        let (router, advice) = (router ?? range.gateway, "write the address of a host in \(range)")
        guard let address = IPv4Address(text), range.hasHost(address) else {
            return ("the `ipv4_address` \(text.prefix(40)) is not in its network", advice)
        }
        guard range.hasHost(router) else { return ("the `gateway` \(router) is not in its network", advice) }
        guard address != router else {
            return ("\(address) is the network's gateway", "choose another `ipv4_address`, or name another `gateway`")
        }
        return (
            "the `mac_address` \(hardware?.prefix(40) ?? "") is not possible", "write one such as 02:42:c0:a8:07:35"
        )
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
        let earlier = app.localAddresses
        guard earlier.count < LocalAddress.limit, !earlier.contains(where: { $0.network == network.range }) else {
            return section.addError(
                given.line, "the service is in too many networks with `driver: macvlan`, or twice in \(network.range)",
                "give it at most \(LocalAddress.limit), each with a `subnet` of its own")
        }
        let hardware = (settings.first { $0.key == "mac_address" } ?? (earlier.isEmpty ? hardwareAddress : nil))?.value
            .text
        let address = given.value.text.flatMap(IPv4Address.init).flatMap {
            LocalAddress($0, in: network.range, hardware: hardware, router: network.router)
        }
        guard var address else {
            let (mistake, advice) = network.mistake(address: given.value.text ?? "", hardware: hardware)
            return section.addError(given.line, mistake, advice)
        }
        address.parent = network.parent
        // The default route needs a router, and only a `gateway` shows that there is one.
        let isFirst = network.router != nil && !hasLocalRouter
        app.localAddresses = isFirst ? [address] + earlier : earlier + [address]
        hasLocalRouter = hasLocalRouter || isFirst
        refusesIPv6 = refusesIPv6 || network.refusesIPv6
    }

    mutating func leaveOutNetwork(_ name: String, _ line: Int) {
        section.addWarning(
            line, "the network `\(name.prefix(80))` is left out", "give the service an `ipv4_address` in it")
    }

    mutating func completeAccess(_ line: Int) {
        if app.localAddress == nil, let hardwareAddress { section.leaveOut(hardwareAddress) }
        if refusesIPv6 { app.options.kernelSettings["net.ipv6.conf.default.accept_ra"] = "0" }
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

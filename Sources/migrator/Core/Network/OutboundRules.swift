import Contracts

/// The rules for connections that apps open from the site's address: see `SourcePorts`. The app's own network gives
/// them their ports, so the devices only exchange the two addresses, as for a published range.
struct OutboundRules {
    /// An answer may come in, but no new connection: the app may listen on one of these ports.
    private static let isAnswer = "tcp flags & (syn | ack) != syn"
    private static let mask = ~(SourcePorts.count - 1)

    /// The conditions for packets to the apps, and from them. Each list is empty if no app has such ports.
    private(set) var toApps: [String] = []
    private(set) var fromApps: [String] = []
    private(set) var rulesOfHolder: [String] = []
    private var rulesForErrors: [String] = []

    init(_ network: SiteNetwork, _ link: LocalInterface, pagePort: UInt16) {
        guard let site = network.address, link.network?.hasHost(site) == true, !network.sourcePorts.isEmpty else {
            return
        }
        let all = network.sourcePorts.sorted { $0.key < $1.key }
        let pairs = all.map { "\($0) . \($1.first)" }.listed
        // A connection from a port that is also published gets the device's address.
        let published = network.sitePorts.filter { $0.port.transport == "tcp" }.map(\.port.rangeText) + ["\(pagePort)"]
        let isFree = "tcp sport != { \(published.listed) }"
        toApps = ["ip daddr . (tcp dport & \(Self.mask)) { \(pairs) } \(Self.isAnswer)"]
        fromApps = ["oifname \"\(link.name)\" ip saddr . (tcp sport & \(Self.mask)) { \(pairs) } \(isFree)"]
        let owners = all.map { "\($1.first) : \($0)" }.listed
        let toOwner = "ip daddr set tcp dport & \(Self.mask) map { \(owners) }"
        rulesOfHolder = ["tcp dport != \(pagePort) \(Self.isAnswer) \(toOwner) return"]
        // An error quotes the packet, and has its source port at this place.
        rulesForErrors = published.map { "@th,224,16 \($0) return" }
        for (app, ports) in all {
            let range = SiteNetwork.PublishedPort(
                app: "", address: app, port: PortMapping(ports.range, transport: "tcp"), showsClient: true,
                replicas: [app], ready: [app])
            rulesForErrors += range.rulesForTooLarge(site)
        }
    }

    /// A router, or the app's own device, says that a host can't be reached or that a packet was too large.
    var errorChains: String {
        """
        chain outbound_errors {
            \(rulesForErrors.joined(separator: "; "))
        }
        chain own_errors {
            type route hook output priority raw;
            ip daddr $site icmp type destination-unreachable jump outbound_errors
        }
        """
    }
}

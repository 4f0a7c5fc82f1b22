public import Contracts

/// The rules that keep Compose's networks apart. They are the same on every device and remember no connection, so a
/// move changes none of them. Both the sender's and the receiver's device apply them.
public struct NetworkIsolation: Hashable, Sendable {
    public static let table = "poise_networks"
    /// Of TCP: every packet but the one that opens a connection. After a move, the kernel can't tell what is a reply.
    private static let isNoOpening = "tcp flags & (syn | ack) != syn"

    var range: IPv4Network
    var nodes: [IPv4Address]
    var policy: NetworkPolicy
    /// Apps that connect to the site's address keep their own address, so they look like direct clients.
    var sitePorts: [SiteNetwork.PublishedPort]

    /// The group of the interface that leads to an app. By it the rules know which address the app may send from.
    /// The container runtime computes the same number.
    public static func linkGroup(of app: IPv4Address) -> UInt32 { app.number & 0xFF_FFFF | 1 << 24 }

    /// For `nft -f -`.
    public static let removal = ["ip", "bridge"].map { "table \($0) \(table)\ndelete table \($0) \(table)\n" }.joined()

    /// For `nft -f -`. They replace the present ones at once.
    public var rules: String {
        """
        define apps = \(range)
        \(Self.removal)
        table bridge \(Self.table) {
            \(senderSet)
            \(bridgeChains)
        }
        table ip \(Self.table) {
            \(senderSet)
            \(sets)
            \(networkChains)
            \(entryChains)
        }

        """
    }

    /// Nil if the site doesn't isolate its networks.
    public static func rules(for placement: Placement) -> String? { SiteNetwork(placement, Journal()).isolation?.rules }

    private var apps: [IPv4Address] { policy.members.keys.sorted() }

    private func declaration(_ name: String, of type: String, _ elements: [String]) -> String {
        "set \(name) { type \(type); \(SiteNetwork.elements(elements)) }"
    }

    private var senderSet: String {
        declaration("senders", of: "ipv4_addr . devgroup", apps.map { "\($0) . \(Self.linkGroup(of: $0))" })
    }

    /// An app with `NET_RAW`, which Docker grants by default, can write any frame. Only those pass that go to the
    /// gateway, from the app's own addresses. A frame that the bridge floods reaches only the app that it is for.
    private var bridgeChains: String {
        let owners = apps.map { "\(SiteNetwork.hardwareAddress(of: $0)) . \(Self.linkGroup(of: $0))" }
        return """
            \(declaration("owners", of: "ether_addr . devgroup", owners))
            chain from_apps {
                type filter hook prerouting priority -300;
                iifname != "po*" accept
                ether daddr != \(SiteNetwork.hardwareAddress(of: range.gateway)) drop
                ether saddr . iifgroup != @owners drop
                ip saddr . iifgroup @senders accept
                arp saddr ip . iifgroup @senders accept
                drop
            }
            chain to_apps {
                type filter hook postrouting priority 0;
                oifname "po*" ether type ip ether daddr . oifgroup != @owners drop
            }
            """
    }

    private var sets: String {
        let whole = policy.links.filter { $0.port == nil }.map { "\($0.client) . \($0.server)" }
        let served = policy.links.compactMap { link in link.port.map { "\(link.client) . \(link.server) . \($0)" } }
        let published = sitePorts.filter { $0.port.last == nil }.flatMap { entry in
            entry.replicas.map { "\($0) . \(entry.port.transport) . \(entry.port.target)" }
        }
        let closed = policy.members.filter(\.value.isInternal).keys.sorted()
        return [
            declaration("nodes", of: "ipv4_addr", nodes.map(\.description)),
            declaration("internal", of: "ipv4_addr", closed.map(\.description)),
            declaration("links", of: "ipv4_addr . ipv4_addr", whole.sorted()),
            declaration("served", of: "ipv4_addr . ipv4_addr . inet_service", served.sorted()),
            declaration("published", of: "ipv4_addr . inet_proto . inet_service", Set(published).sorted()),
        ].joined(separator: "\n")
    }

    /// One set for each network, and one chain for each combination of networks that an app has. So a packet costs
    /// the same in a site of any size.
    private var networkChains: String {
        var members: [String: [String]] = [:]
        var combinations: [[String]: Int] = [:]
        var receivers: [String] = []
        for app in apps {
            let networks = policy.members[app]?.networks ?? []
            let number = combinations[networks] ?? combinations.count
            combinations[networks] = number
            receivers.append("\(app) : jump receiver_\(number)")
            for network in networks { members[network, default: []].append("\(app)") }
        }
        // A network's name is the user's text, so the rules have numbers instead.
        let names = members.keys.sorted()
        let numbers = Dictionary(uniqueKeysWithValues: zip(names, 0...))
        let sets = names.enumerated().map { declaration("network_\($0)", of: "ipv4_addr", members[$1] ?? []) }
        let chains = combinations.sorted { $0.value < $1.value }.map { networks, number in
            let rules = networks.compactMap { numbers[$0] }.map { "ip saddr @network_\($0) accept;" }
            return "chain receiver_\(number) { \(rules.joined(separator: " ")) }"
        }
        let map = "map receivers { type ipv4_addr : verdict; \(SiteNetwork.elements(receivers)) }"
        return (sets + chains + [map]).joined(separator: "\n")
    }

    /// Packets are dropped and not rejected: a device that is one block behind then only delays a connection.
    private var entryChains: String {
        let ranges = sitePorts.filter { $0.port.last != nil }.map { ($0.replicas.listed, $0.port) }
        let toRanges = ranges.map {
            "iifname != \"po*\" ip daddr { \($0) } \($1.transport) dport \($1.rangeText) accept"
        }
        let fromRanges = ranges.map { "ip saddr { \($0) } \($1.transport) sport \($1.rangeText) accept" }
        return """
            chain answers {
                ip daddr . ip saddr @links accept
                ip daddr . ip saddr . tcp sport @served accept
                ip saddr . meta l4proto . th sport @published accept
                \(fromRanges.joined(separator: "; "))
            }
            chain between_apps {
                ip daddr vmap @receivers
                ip saddr . ip daddr @links accept
                ip saddr . ip daddr . tcp dport @served accept
                iifname != "po*" ip daddr . meta l4proto . th dport @published accept
                \(toRanges.joined(separator: "; "))
                ct direction reply jump answers
                \(Self.isNoOpening) jump answers
                # The path's errors about a connection, such as a packet that is too large.
                ct state related accept
                drop
            }
            chain to_device {
                ip daddr \(range.gateway) meta l4proto { tcp, udp } th dport \(SiteNetwork.nameServerPort) accept
                ct direction reply accept
                \(Self.isNoOpening) accept
                drop
            }
            chain senders {
                type filter hook prerouting priority raw - 30;
                ip saddr != $apps iifname != "po*" accept
                # The link of a new version on trial is not on the bridge.
                iifname "po*" iifname != "\(SiteNetwork.bridge)" ip saddr . iifgroup != @senders drop
                iifname "docker*" drop
                iifname "br-*" drop
            }
            chain forwarded {
                type filter hook forward priority filter - 2;
                ip saddr @internal ct status dnat ct direction original drop
                ip saddr @internal ip daddr @nodes goto to_device
                ip saddr @internal ip daddr != $apps drop
                ip daddr != $apps accept
                ct status dnat accept
                iifname "br-*" ct direction original drop
                ip saddr $apps goto between_apps
            }
            chain incoming {
                type filter hook input priority filter - 2;
                ip saddr @internal ip daddr != $apps goto to_device
                ip saddr @internal ip daddr \(range.gateway) goto to_device
            }
            """
    }
}

extension AppConnection {
    /// - Parameter table: the output of `conntrack --dump`.
    /// - Returns: those that apps have opened and that got an answer. Each comes once.
    public static func all(in table: String, from range: IPv4Network) -> Set<AppConnection> {
        Set(
            table.split(separator: "\n").compactMap { line in
                let words = line.split(separator: " ")
                func first(_ key: String) -> String? {
                    words.first { $0.hasPrefix(key) }.map { String($0.dropFirst(key.count)) }
                }
                guard let client = first("src=").flatMap(IPv4Address.init), range.contains(client),
                    let server = first("dst=").flatMap(IPv4Address.init), !words.contains("[UNREPLIED]"),
                    let port = first("dport=").flatMap({ UInt16($0) })
                else { return nil }
                return AppConnection(client: client, server: server, port: port, transport: String(words[0]))
            })
    }
}

public import Contracts

/// Lets an app see the address of a client that has come through a published port of any device.
///
/// That device, the client's *entrance*, translates only the destination, and must get the answers to translate them
/// back. So it tags the client's packets with a TTL of its own. The app's device notes the entrance of each connection
/// as a ``ClientWay``, and routes the answers there. See docs/decisions/0089-addresses-of-clients.md.
public struct ClientRules: Hashable, Sendable {
    public static let table = "poise_clients"
    /// Of the routing rules. They come before that of ``SiteTunnel``.
    public static let priority = 7_701
    /// An entrance is a mark: this, and the last two bytes of its address. Its routing table has the same number.
    private static let markBase: UInt32 = 0x7700_0000
    /// The values of the TTL that are tags. A packet without one has at most 64.
    private static let tags = 65...255

    static let removal = "table ip \(table)\ndelete table ip \(table)\n"
    /// For the holder of the virtual IP, whose packets are answered directly.
    static let untagging = "ip ttl >= \(tags.lowerBound) ip ttl set \(tags.lowerBound - 1)"
    /// The condition for an app's packet on its way to an entrance.
    static let isAnswer = "meta mark & 0xffff0000 == \(markBase)"

    /// The key of a way, in a packet to the app and in one from it.
    private static let ofRequest = "ip saddr . th sport . meta l4proto . ip daddr . th dport"
    private static let ofAnswer = "ip daddr . th dport . meta l4proto . ip saddr . th sport"
    private static let hasPorts = "meta l4proto { tcp, udp }"

    private let range: IPv4Network
    private let nodes: [IPv4Address]
    private let isInTunnel: Bool
    /// The ends of the published ports at the apps, as elements of a set. Ranges are conditions.
    private let targets: [String]
    private let ranges: [String]

    init(range: IPv4Network, nodes: [IPv4Address], ports: [SiteNetwork.PublishedPort], isInTunnel: Bool) {
        (self.range, self.nodes, self.isInTunnel) = (range, nodes, isInTunnel)
        // Without the tunnel, any host could tag its packets, and so reach a port that is for one address only.
        let open = ports.filter { $0.port.address == nil || isInTunnel }
        let singles = open.filter { $0.port.last == nil }.flatMap { entry in
            ([entry.port.target] + [entry.publicTarget].compactMap(\.self)).flatMap { port in
                entry.replicas.map { "\($0) . \(entry.port.transport) . \(port)" }
            }
        }
        targets = Set(singles).sorted()
        ranges = open.filter { $0.port.last != nil }.map {
            "ip daddr { \($0.replicas.listed) } \($0.port.transport) dport \($0.port.rangeText)"
        }
    }

    static func mark(of device: IPv4Address) -> UInt32 { markBase | device.number & 0xFFFF }

    /// A tag follows from the device's address, so that it stays when others join or leave. Devices beyond the number
    /// of tags have none.
    static func tags(of devices: [IPv4Address]) -> [IPv4Address: Int] {
        var owners: [Int: IPv4Address] = [:]
        func wish(_ device: IPv4Address) -> Int { tags.lowerBound + Int(device.number & 0xFFFF) % tags.count }
        var others: [IPv4Address] = []
        for device in Set(devices).sorted() {
            if owners[wish(device)] == nil { owners[wish(device)] = device } else { others.append(device) }
        }
        for (tag, device) in zip(tags.reversed().filter { owners[$0] == nil }, others) { owners[tag] = device }
        return Dictionary(uniqueKeysWithValues: owners.map { ($1, $0) })
    }

    private func tags(_ link: LocalInterface) -> [(device: IPv4Address, tag: Int)] {
        Self.tags(of: nodes + [link.address]).sorted { $0.key < $1.key }.map { ($0, $1) }
    }

    // MARK: Parts of the table `poise`

    /// The conditions for packets to the published ports, after their translation.
    private var toTargets: [String] {
        (targets.isEmpty ? [] : ["ip daddr . meta l4proto . th dport { \(targets.listed) }"]) + ranges
    }

    /// The condition for a packet that another device has tagged, after this one has counted its TTL down.
    private func isTagged(_ link: LocalInterface) -> String {
        "iifname \"\(isInTunnel ? SiteTunnel.link : link.name)\" ip ttl >= \(Self.tags.lowerBound - 1)"
    }

    /// For the chain that translates sources.
    func keptAddresses(_ link: LocalInterface) -> String {
        let isOutside =
            #"iifname != "docker*" iifname != "br-*" ip saddr != $apps ip saddr != @nodes fib saddr type != local"#
        let entering = tags(link).contains { $0.device == link.address } ? toTargets : []
        let conditions =
            entering.map { "ct status dnat \(isOutside) \($0)" }
            + ["ct status ! dnat ip daddr $apps \(isTagged(link))", Self.isAnswer]
        return conditions.map { "\($0) snat to ip saddr" }.joined(separator: "; ")
    }

    /// For the chain of translated connections: these go on when their app has moved away.
    var followingClients: String { toTargets.map { "\($0) accept" }.joined(separator: "; ") }

    /// For the chain of all other forwarded packets.
    func acceptance(_ link: LocalInterface) -> String {
        (toTargets.map { "\(isTagged(link)) \($0)" } + [Self.isAnswer]).map { "\($0) accept" }.joined(separator: "; ")
    }

    // MARK: The table of ways

    /// For `nft -f -`. It keeps the ways that the table has.
    func script(_ link: LocalInterface) -> String {
        let all = tags(link)
        guard let own = all.first(where: { $0.device == link.address })?.tag else { return Self.removal }
        let table = "table ip \(Self.table)"
        let isOutside = "!= { \(range), 127.0.0.0/8, \(Set(nodes + [link.address]).sorted().listed) }"
        let ways = "type ipv4_addr . inet_service . inet_proto . ipv4_addr . inet_service : mark"
        let entrances = all.map { "\($0.tag - 1) : goto entrance_\($0.tag)" }
        return """
            \(table) {
                map ways { \(ways); flags dynamic, timeout; size 262144; }
            }
            flush \(table)
            \(table) {
                # The app has just moved to the client's entrance, and its former device forwards what it has kept.
                chain returning {
                    type filter hook prerouting priority raw;
                    ip ttl != \(own) accept
                    \(toTargets.map { "\(isTagged(link)) ip saddr \(isOutside) \($0) notrack" }.joined(separator: "; "))
                }
                chain note_request { \(Self.note(Self.ofRequest)) }
                chain note_answer { \(Self.note(Self.ofAnswer)) }
                \(all.map { Self.chain(ofEntrance: $0.device, tag: $0.tag) }.joined(separator: "\n"))
                chain from_outside {
                    ct direction reply ct status snat accept
                    ct status dnat ct direction original goto entrance_\(own)
                    \(isTagged(link)) ip ttl vmap { \(entrances.listed) }
                    \(Self.hasPorts) delete @ways { \(Self.ofRequest) : meta mark }
                }
                chain requests {
                    type filter hook postrouting priority srcnat + 20;
                    ip daddr \(range) ip saddr \(isOutside) goto from_outside
                }
                chain answers {
                    iifname != "po*" accept
                    \(Self.hasPorts) ip daddr \(isOutside) meta mark set \(Self.ofAnswer) map @ways goto note_answer
                }
                # Before NAT, which gives a client another port if it uses the same one at two devices.
                chain early_answers { type filter hook prerouting priority dstnat - 20; goto answers; }
                # The rules for a new version on trial have replaced the mark.
                chain late_answers { type filter hook prerouting priority dstnat + 20; ct mark != 0 goto answers; }
            }

            """
    }

    /// Notes the entrance of a packet to a local app, and tags one that goes on. A client may use its port again, at
    /// another device.
    private static func chain(ofEntrance device: IPv4Address, tag: Int) -> String {
        let mark = mark(of: device)
        return """
            chain entrance_\(tag) {
                oifname != "po*" ip ttl set \(tag) accept
                \(hasPorts) meta mark set \(ofRequest) map @ways meta mark != \(mark) \
            delete @ways { \(ofRequest) : meta mark }
                \(hasPorts) meta mark set \(mark) jump note_request
                meta mark set 0
            }
            """
    }

    /// A way lasts about as long as the kernel remembers its connection: days while that is open, and minutes after.
    private static func note(_ key: String) -> String {
        "ct expiration > 6m update @ways { \(key) timeout 5d : meta mark } return; "
            + "ct expiration > 3m add @ways { \(key) timeout 5d : meta mark } return; "
            + "ct expiration <= 3m update @ways { \(key) timeout 3m : meta mark } return; "
            + "add @ways { \(key) timeout 1h : meta mark };"
    }

    // MARK: Routes

    /// For `ip -batch -`: a routing rule and a table for each other device.
    ///
    /// - Parameters:
    ///   - rules: nil to remove all.
    ///   - existing: the output of `ip rule show` for ``priority``.
    public static func routeCommands(for rules: ClientRules?, besides own: IPv4Address?, existing: String) -> String {
        let words = existing.split(whereSeparator: \.isWhitespace)
        let present = zip(words, words.dropFirst()).filter { $0.0 == "lookup" }.compactMap { UInt32($0.1) }
        let devices = rules?.nodes.filter { $0 != own } ?? []
        var lines = present.filter { !devices.map(mark).contains($0) }.map {
            "rule delete priority \(priority) lookup \($0)\nroute flush table \($0)"
        }
        for device in devices {
            guard let rules else { break }
            let table = mark(of: device)
            let link = rules.isInTunnel ? " dev \(SiteTunnel.link) onlink" : ""
            lines.append("route replace default via \(device)\(link) table \(table)")
            guard !present.contains(table) else { continue }
            // systemd-networkd deletes the rules that it has not made, except those of this protocol.
            lines.append(
                "rule add from \(rules.range) fwmark \(table) priority \(priority) lookup \(table) protocol kernel")
        }
        return lines.map { $0 + "\n" }.joined()
    }
}

/// The entrance of one connection: an element of the map `ways` of ``ClientRules``.
public struct ClientWay: Codable, Hashable, Sendable {
    /// So many go along with a move, the longest-lived first.
    public static let limit = 30_000

    public var client: IPv4Address
    public var clientPort: UInt16
    public var isTCP: Bool
    public var app: IPv4Address
    public var appPort: UInt16
    public var mark: UInt32
    /// Until it expires.
    public var seconds: UInt32

    public var key: String { "\(client) . \(clientPort) . \(isTCP ? "tcp" : "udp") . \(app) . \(appPort)" }
    public var element: String { "\(key) timeout \(max(1, seconds))s : \(mark)" }

    /// - Parameter listing: the output of `nft --numeric --numeric-time list map`.
    public static func all(in listing: String) -> [ClientWay] {
        let elements = listing.utf8.split { ",{}".utf8.contains($0) }
        return elements.compactMap { element in
            let words = element.split { $0 <= UInt8(ascii: " ") }.map { String(decoding: $0, as: UTF8.self) }
            guard words.count >= 13, let client = IPv4Address(words[0]), let clientPort = UInt16(words[2]),
                let app = IPv4Address(words[6]), let appPort = UInt16(words[8]),
                let seconds = UInt32(words[words.count - 3].prefix(while: \.isNumber)),
                let mark = UInt32(words[words.count - 1].dropFirst(2), radix: 16)
            else { return nil }
            return ClientWay(
                client: client, clientPort: clientPort, isTCP: words[4] == "6", app: app, appPort: appPort, mark: mark,
                seconds: seconds)
        }.sorted { $0.seconds > $1.seconds }
    }
}

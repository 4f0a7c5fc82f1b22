public import Contracts

/// The encrypted way for the packets of apps to other devices: VXLAN inside WireGuard.
///
/// WireGuard ties each address to one peer, but an app's address changes its device, and its former device forwards
/// what has waited. So WireGuard knows only the devices, and the routes to apps stay as they are without it.
///
/// The routes lead into VXLAN also if one end has no WireGuard. The packets are lost there, and never leave
/// unencrypted.
public struct SiteTunnel: Hashable, Sendable {
    /// The interfaces. A name that begins with `po` would be taken for an app's.
    public static let wireGuard = "wg-poise"
    public static let link = "vx-poise"
    /// UDP.
    public static let port: UInt16 = 7701
    static let innerPort: UInt16 = 7705
    /// The routing table for packets from apps to other devices themselves, and the priority of its rule.
    public static let routingTable = 7703
    public static let table = "poise_tunnel"
    /// Bytes of TCP data that fit into 1,500 with both headers. Larger packets arrive too, in fragments.
    private static let segmentSize = 1_350

    /// Seconds, the most that WireGuard takes. With any keepalive, a device shakes hands as soon as its interface is
    /// up. Otherwise its peers would use the sessions from before its reboot until they had had no answer for 15 s.
    private static let keepalive = 65_535
    /// Bytes of the handshakes that WireGuard sends for that keepalive before it gives up.
    private static let keepaliveHandshakes = 20 * 148

    var range: IPv4Network
    /// The other devices, in ascending order.
    var devices: [IPv4Address]
    /// The public keys of those that have WireGuard.
    public var peers: [IPv4Address: String]

    /// - Returns: nil if the site doesn't encrypt, or if its only device can't.
    init?(_ placement: Placement) {
        guard placement.encryption == true,
            placement.nodes.contains(where: { $0.id != placement.here || $0.tunnelKey != nil })
        else { return nil }
        let others = placement.nodes.filter { $0.id != placement.here && $0.address != nil }
        let pairs = others.compactMap { node in node.address.flatMap { address in node.tunnelKey.map { (address, $0) } }
        }
        range = placement.network
        peers = Dictionary(pairs) { first, _ in first }
        devices = others.compactMap(\.address).sorted()
    }

    /// For `wg syncconf`.
    public func configuration(secretKey: String) -> String {
        let sections = peers.sorted { $0.key < $1.key }.map { address, key in
            "[Peer]\nPublicKey = \(key)\nEndpoint = \(address):\(Self.port)\nAllowedIPs = \(address)/32\n"
                + "PersistentKeepalive = \(Self.keepalive)\n"
        }
        return "[Interface]\nPrivateKey = \(secretKey)\nListenPort = \(Self.port)\n" + sections.joined()
    }

    /// For `ip`: makes the interface ``link``.
    public static func creation(_ own: LocalInterface) -> [String] {
        ["link", "add", link, "address", SiteNetwork.hardwareAddress(of: own.address), "type", "vxlan"]
            + ["id", "1", "local", "\(own.address)", "dstport", "\(innerPort)", "nolearning"]
    }

    /// For `ip -batch -`. The kernel's check of the reverse path refuses everything on an interface without an address.
    ///
    /// - Parameter existing: the output of `ip route show` for ``routingTable``.
    /// - Parameter interfaces: ``link``, and ``wireGuard`` if this device has it.
    public func commands(existing: String, interfaces: [String]) -> String {
        var lines = interfaces.flatMap { name in
            [
                "link set \(name) mtu \(name == Self.link ? 1_500 : 1_560) up",
                "address replace \(range.gateway)/32 dev \(name) scope link",
            ]
        }
        for peer in devices {
            let hardware = SiteNetwork.hardwareAddress(of: peer)
            lines.append("neighbor replace \(peer) dev \(Self.link) lladdr \(hardware) nud permanent")
            lines.append("route replace \(peer)/32 dev \(Self.link) table \(Self.routingTable)")
        }
        let known = existing.split(separator: "\n").compactMap { IPv4Address(String($0.prefix { $0 != " " })) }
        lines += known.filter { !devices.contains($0) }.map { "route delete \($0)/32 table \(Self.routingTable)" }
        return lines.joined(separator: "\n") + "\n"
    }

    /// For `ip rule`: the packets that go to ``routingTable``, which are those of apps.
    public var selector: [String] { ["from", "\(range)", "priority", "\(Self.routingTable)"] }

    /// For `bridge -batch -`.
    public var forwardingEntries: String {
        peers.keys.sorted().map {
            "fdb replace \(SiteNetwork.hardwareAddress(of: $0)) dev \(Self.link) dst \($0) via \(Self.wireGuard)\n"
        }.joined()
    }

    /// For `nft -f -`. What comes unencrypted is dropped and not rejected, so that no connection ends while the
    /// devices switch.
    public func rules(_ own: LocalInterface) -> String {
        let fromOutside = "iifname != { \"lo\", \"\(Self.link)\" } iifname != \"po*\""
        let refusals = [
            "\(fromOutside) ip saddr \(range) drop", "iifname \"\(own.name)\" ip daddr \(range) drop",
        ]
        let clamp = "tcp flags & syn == syn tcp option maxseg size set \(Self.segmentSize)"
        return """
            table ip \(Self.table)
            delete table ip \(Self.table)
            table ip \(Self.table) {
                chain arriving {
                    type filter hook prerouting priority raw - 20;
                    iifname "\(Self.wireGuard)" udp dport \(Self.innerPort) notrack accept
                    iifname "\(Self.wireGuard)" drop
                    \(refusals.joined(separator: "; "))
                    ip saddr \(range) \(clamp)
                }
                chain incoming {
                    type filter hook input priority filter - 2;
                    iifname != "\(Self.wireGuard)" udp dport \(Self.innerPort) drop
                }
                chain outgoing {
                    type filter hook output priority raw;
                    oifname "\(Self.wireGuard)" notrack
                }
                chain leaving {
                    type filter hook postrouting priority mangle;
                    ip daddr \(range) \(clamp)
                }
            }

            """
    }

    /// For ``SiteNetwork/acceptRules``.
    var acceptRules: String {
        """
        -A \(SiteNetwork.namesChain) -p udp --dport \(Self.port) -j ACCEPT
        -A \(SiteNetwork.namesChain) -i \(Self.wireGuard) -p udp --dport \(Self.innerPort) -j ACCEPT
        """
    }

    /// The devices for which this one has had packets, and that have never answered. The keepalive doesn't count,
    /// because it also goes to devices that are switched off.
    ///
    /// - Parameter dump: the output of `wg show dump`.
    public func silentPeers(in dump: String) -> Set<IPv4Address> {
        let (key, handshake, sent) = (0, 4, 6)
        let rows = dump.split(separator: "\n").dropFirst().map { $0.split(separator: "\t") }
        let unanswered = rows.filter { $0.count > sent && $0[handshake] == "0" }
        let keys = unanswered.filter { Int($0[sent]) ?? 0 > Self.keepaliveHandshakes }.map { String($0[key]) }
        return Set(peers.filter { keys.contains($0.value) }.keys)
    }
}

extension Placement {
    /// Whether this device reaches no app on the others, while those reach each other.
    var isOutsideTunnel: Bool {
        let able = nodes.filter { $0.tunnelKey != nil }.map(\.id)
        return encryption == true && !able.isEmpty && !able.contains(here)
    }
}

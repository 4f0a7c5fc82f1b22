import Contracts

/// The rules for the site's address. They are the same on every device, and need no memory of connections. So any device can take it.
///
/// The device that a client's packet reaches first gives it the app's address and port. The app's device gives the answer the site's
/// address and the published port, and sends it straight to the client. Devices and apps as clients use NAT on their own device instead,
/// because an answer to them can't be told from one on a direct connection.
extension SiteNetwork {
    public static let addressTable = "poise_address"
    /// Clients of replicas are spread over so many groups.
    private static let groupCount: UInt32 = 256

    /// The ports of the site's address, with the port that their packets have between devices as the target.
    ///
    /// That is the app's own port. But if that is published again, the answers would look the same. So the further ones get a number
    /// that the app has not published, and the app's device translates it (see ``SharedTarget``).
    var directPorts: [PublishedPort] {
        let targets = Dictionary(grouping: sitePorts, by: \.address).mapValues { Set($0.map(\.port.target)) }
        var taken: [IPv4Address: Set<String>] = [:]
        return sitePorts.map { port in
            guard port.port.last == nil else { return port }
            let spare = (1...UInt16.max).lazy.filter { targets[port.address]?.contains($0) == false }
            func isFree(_ number: UInt16) -> Bool {
                taken[port.address, default: []].insert("\(port.port.transport) \(number)").inserted
            }
            var direct = port
            if !isFree(port.port.target) { direct.port.target = spare.first(where: isFree) ?? 0 }
            return direct
        }
    }

    /// Their ends at the apps, as elements of a set of nft.
    var directTargets: [String] {
        directPorts.filter { $0.port.last == nil }.flatMap { port in
            port.replicas.map { "\($0) . \(port.port.transport) . \(port.port.target)" }
        }
    }

    private var siteRanges: [PublishedPort] { sitePorts.filter { $0.port.last != nil } }

    /// The same for ranges, as conditions of rules. Older kernels have no sets for them.
    var rangesToApps: [String] {
        siteRanges.map { "ip daddr { \($0.replicas.listed) } \($0.port.transport) dport \($0.port.rangeText)" }
    }

    var rangesFromApps: [String] {
        siteRanges.map { "ip saddr { \($0.replicas.listed) } \($0.port.transport) sport \($0.port.rangeText)" }
    }

    var sharedTargets: [SharedTarget] {
        let groups = Dictionary(grouping: zip(sitePorts, directPorts)) { port, _ in
            "\(port.address) \(port.port.transport) \(port.port.target)"
        }
        return groups.filter { $0.value.count > 1 }.sorted { $0.key < $1.key }.map { _, group in
            SharedTarget(port: group[0].0, ways: group.map(\.1.port.target))
        }
    }

    /// For `nft -f -`. It keeps what the table knows of the clients of replicas.
    ///
    /// - Parameter pagePort: the only port of the device itself that answers at the address; 0 for none.
    func addressRules(_ link: LocalInterface, pagePort: UInt16) -> String {
        let table = "table ip \(Self.addressTable)"
        guard let address else { return "\(table)\ndelete \(table)\n" }
        let clients = "type ipv4_addr . inet_service . inet_service : ipv4_addr; flags dynamic, timeout; size 131072"
        let itself = Set(sitePorts.flatMap(\.replicas) + [range.gateway]).sorted().map { "\($0) . \($0)" }
        let isOutside = "!= { $apps, $site, \(Set(nodes + [link.address]).subtracting([address]).sorted().listed) }"
        let outbound = OutboundRules(self, link, pagePort: pagePort)
        let toApps = ["ip daddr . meta l4proto . th dport @targets"] + rangesToApps + outbound.toApps
        let fromApps = ["ip saddr . meta l4proto . th sport @targets"] + rangesFromApps + outbound.fromApps
        let answers = rulesForAnswers + outbound.fromApps.map { "\($0) ip saddr set $site" }
        let untracked = toApps.map { "\($0) ip saddr \(isOutside) fib daddr oifname != \"\(Self.bridge)\" notrack" }
        let isOfOthers = #"iifname != "docker*" iifname != "br-*" fib saddr type != local"#
        return """
            define site = \(address)
            \(table) {
                map tcp_clients { \(clients); timeout 1h; }
                map udp_clients { \(clients); timeout 3m; }
                set targets { type ipv4_addr . inet_proto . inet_service; }
                set ways { type ipv4_addr . inet_service . inet_proto . ipv4_addr . inet_service; flags dynamic, timeout; size 131072; timeout 10m; }
            }
            flush \(table)
            flush set ip \(Self.addressTable) targets
            \(table) {
                set targets { type ipv4_addr . inet_proto . inet_service; \(Self.elements(directTargets)) }
                chain to_apps {
                    \(ClientRules.untagging)
                    icmp type destination-unreachable icmp code frag-needed goto too_large
                    \(lines(rulesToApps + outbound.rulesOfHolder))
                }
                \(portChains(at: address))
                chain published {
                    \(lines(sitePorts.map(\.translation)))
                    meta l4proto { tcp, udp } th dport 53 dnat to \(range.gateway):\(Self.nameServerPort)
                }
                chain before_tracking {
                    type filter hook prerouting priority raw - 10;
                    ip daddr $site icmp type destination-unreachable jump outbound_errors
                    iifname "\(link.name)" ip daddr $site ip saddr \(isOutside) jump to_apps
                    \(sharedTargets.isEmpty ? "" : "ip daddr $apps ip saddr \(isOutside) fib daddr oifname \"\(Self.bridge)\" jump to_shared_targets")
                    iifname != "\(link.name)" iifname != "\(SiteTunnel.link)" accept
                    # Only the app's device sees both directions.
                    \(lines(untracked))
                }
                chain from_others {
                    type nat hook prerouting priority dstnat - 6;
                    ip daddr $site jump published
                }
                chain from_here {
                    type nat hook output priority dstnat - 6;
                    ip daddr $site jump published
                }
                chain sources {
                    type nat hook postrouting priority srcnat - 6;
                    # Linux gives the holder's own connections to the virtual IP that address as their source.
                    ip saddr $site ip daddr $apps ct status dnat snat to \(link.address)
                    # These addresses stay as they are, whatever later rules say.
                    ip saddr $apps ct status dnat ct original ip daddr $site ip saddr . ip daddr != { \(itself.listed) } snat to ip saddr
                    \(lines(toApps.map { "\($0) ct status ! dnat \(isOfOthers) snat to ip saddr" }))
                    \(lines(fromApps.map { "\($0) ct status ! dnat snat to ip saddr" }))
                }
                chain answers {
                    type filter hook postrouting priority srcnat + 10;
                    ip saddr != $apps accept
                    ct status snat accept
                    \(ClientRules.isAnswer) accept
                    ip daddr \(isOutside) jump from_shared_targets
                    \(lines(answers.map { "ip daddr \(isOutside) \($0)" }))
                }
                \(outbound.errorChains)
                \(ownChains(pagePort: pagePort))
            }

            """
    }

    /// For the ports that need more than a translation.
    private func portChains(at address: IPv4Address) -> String {
        """
        chain too_large {
            \(lines(sitePorts.flatMap { $0.rulesForTooLarge(address) }))
        }
        chain to_shared_targets {
            \(lines(sharedTargets.flatMap(\.rulesToApp)))
        }
        chain from_shared_targets {
            \(lines(sharedTargets.flatMap(\.rulesForAnswers)))
        }
        """
    }

    /// For packets to the device itself, and from it.
    private func ownChains(pagePort: UInt16) -> String {
        """
        chain closed {
            type filter hook input priority filter;
            ip daddr != $site accept
            ct state established accept
            tcp dport != \(pagePort) reject with tcp reset
            meta l4proto udp reject
        }
        # A client must not be told of a shorter way to an app's own address.
        chain redirects {
            type filter hook output priority filter;
            icmp type redirect @th,192,32 \(range.base.number)-\(range.base.number + (range.count - 1)) drop
        }
        """
    }

    /// For `nft -f -`. Linux would also answer for the address on a second interface in the same network, such as Wi-Fi.
    public func answerRules(_ link: LocalInterface) -> String {
        let table = "table arp \(Self.addressTable)"
        let rule = address.map { "iifname != \"\(link.name)\" arp daddr ip \($0) drop" }
        return "\(table)\ndelete \(table)\n"
            + (rule.map { "\(table) { chain questions { type filter hook input priority filter; \($0); }; }\n" } ?? "")
    }

    private func lines(_ rules: [String]) -> String { rules.joined(separator: "\n        ") }

    private var portsByTransport: [(key: String, value: [PublishedPort])] {
        Dictionary(grouping: directPorts, by: \.port.transport).sorted { $0.key < $1.key }
    }

    private var rulesToApps: [String] {
        portsByTransport.flatMap { kind, ports -> [String] in
            let single = ports.filter(\.isInMaps)
            let addresses = single.map { "\($0.port.published) : \($0.address)" }.listed
            let targets = single.map { "\($0.port.published) : \($0.port.target)" }.listed
            let rule =
                "ip daddr set \(kind) dport map { \(addresses) } \(kind) dport set \(kind) dport map { \(targets) } return"
            return (single.isEmpty ? [] : [rule]) + ports.filter { !$0.isInMaps }.flatMap(\.rulesToReplicas)
        }
    }

    private var rulesForAnswers: [String] {
        let singles = portsByTransport.compactMap { kind, ports -> String? in
            let all = ports.filter { $0.port.last == nil }.flatMap { port in
                port.replicas.map { "\($0) . \(port.port.target) : \(port.port.published)" }
            }
            let rule = "\(kind) sport set ip saddr . \(kind) sport map { \(all.listed) } ip saddr set $site"
            return all.isEmpty ? nil : rule
        }
        return singles + rangesFromApps.map { "\($0) ip saddr set $site" }
    }

    /// The replica of each group of clients. If one replica is left out, the groups of the others stay (rendezvous hashing).
    static func groups(of replicas: [IPv4Address]) -> [IPv4Address] {
        func weight(_ group: UInt32, _ replica: IPv4Address) -> UInt64 {
            var mixed = UInt64(replica.number) << 32 | UInt64(group)
            for _ in 0..<3 { mixed = (mixed ^ mixed >> 31) &* 0x9E37_79B9_7F4A_7C15 }
            return mixed
        }
        return (0..<groupCount).compactMap { group in replicas.max { weight(group, $0) < weight(group, $1) } }
    }

    /// - Parameter client: where its address and port are in the packet.
    fileprivate static func group(of client: String) -> String { "jhash \(client) mod \(groupCount) seed 1" }
}

extension SiteNetwork.PublishedPort {
    /// Whether an element of a map is enough for it. The others need rules.
    var isInMaps: Bool { replicas.count == 1 && port.last == nil && port.address == nil }

    /// A rule of NAT that takes the replicas in turns.
    var translation: String {
        let turns = ready.enumerated().map { "\($0) : \($1)" + (port.last == nil ? " . \(port.target)" : "") }
        return (port.address.map { "ip daddr \($0) " } ?? "")
            + "\(port.transport) dport \(port.rangeText) dnat ip to numgen inc mod \(ready.count) map { \(turns.listed) }"
    }

    /// A client stays with its replica also when another one comes back, as long as the same device has the address. The next holder finds
    /// the replica by the client's group.
    fileprivate var rulesToReplicas: [String] {
        let kind = port.transport
        guard replicas.count > 1 else { return ["\(kind) dport \(port.rangeText) ip daddr set \(address) return"] }
        let (known, key) = ("@\(kind)_clients", "ip saddr . \(kind) sport . \(kind) dport")
        let groups = SiteNetwork.groups(of: ready).enumerated().map { "\($0) : \($1)" }
        // A connection to a replica that is unhealthy may go on.
        let isNew = kind == "tcp" ? "tcp flags & (syn | ack) == syn " : ""
        let isOpen = "ip daddr != { \(replicas.listed) }"
        return [
            "ip daddr set \(key) map \(known)",
            "\(isNew)ip daddr != { \(ready.listed) } ip daddr set $site",
            "\(isOpen) delete \(known) { \(key) : ip daddr }",
            "\(isOpen) ip daddr set \(SiteNetwork.group(of: "ip saddr . \(kind) sport")) map { \(groups.listed) }",
            "update \(known) { \(key) : ip daddr }",
            port.last == nil ? "\(kind) dport set \(port.target) return" : "return",
        ].map { "\(kind) dport \(port.rangeText) \($0)" }
    }

    /// A router says that an answer was too large, and quotes its first bytes. The app must find its own address and port there. nft can't
    /// compute the checksum of ICMP, so a field that is unused makes up for the change.
    func rulesForTooLarge(_ site: IPv4Address) -> [String] {
        let groups = replicas.count > 1 ? SiteNetwork.groups(of: ready) : []
        let quoted = "@th,136,8 \(port.transport == "tcp" ? 6 : 17) @th,224,16 \(port.rangeText)"
        let target = port.last == nil ? "@th,224,16 set \(port.target) " : ""
        return ready.compactMap { app in
            let own = groups.indices.filter { groups[$0] == app }
            guard groups.isEmpty || !own.isEmpty else { return nil }
            let client = own.isEmpty ? "" : " \(SiteNetwork.group(of: "@th,192,32 . @th,240,16")) { \(own.listed) }"
            let (before, after) = (Int(site.number) + Int(port.published), Int(app.number) + Int(port.target))
            let balance = ((before - after) % 0xFFFF + 0xFFFF) % 0xFFFF
            return
                "\(quoted)\(client) @th,32,16 set \(balance) @th,160,32 set \(app.number) \(target)"
                + "ip daddr set \(app) notrack return"
        }
    }
}

/// A port of an app that is published more than once. The app's device notes by which way each client has come.
///
/// After a move the new device doesn't know that until the client sends again. So it tries the ways in turns, and keeps the reset from the
/// app with which the client answers a wrong one.
struct SharedTarget {
    private static let client = "ip saddr . th sport . meta l4proto . ip daddr . th dport"

    var port: SiteNetwork.PublishedPort
    /// The ports that its packets have between devices.
    var ways: [UInt16]

    var rulesToApp: [String] {
        let (kind, apps) = (port.port.transport, "ip daddr { \(port.replicas.listed) }")
        let reset = "\(apps) tcp dport { \(ways.listed) } tcp flags & rst == rst \(Self.client) != @ways drop"
        let notes = ways.map { way in
            let others = ways.filter { $0 != way }.map { "\(kind) dport set \($0) delete @ways { \(Self.client) } " }
            return
                "\(apps) \(kind) dport \(way) \(others.joined())\(kind) dport set \(way) update @ways { \(Self.client) }"
        }
        return (kind == "tcp" ? [reset] : []) + notes
            + ["\(apps) \(kind) dport { \(ways.listed) } \(kind) dport set \(port.port.target) return"]
    }

    var rulesForAnswers: [String] {
        let (kind, apps) = (port.port.transport, "ip saddr { \(port.replicas.listed) }")
        let (any, client) = (
            "\(apps) \(kind) sport { \(ways.listed) }", "ip daddr . th dport . meta l4proto . ip saddr . th sport"
        )
        let turns = ways.enumerated().map { "\($0) : \($1)" }
        return ways.map { "\(any) \(kind) sport set \($0) \(client) @ways return" }
            + ["\(any) \(kind) sport set numgen inc mod \(ways.count) map { \(turns.listed) } return"]
    }
}

extension Array where Element: CustomStringConvertible {
    /// As nft takes it between braces.
    var listed: String { map(\.description).joined(separator: ", ") }
}

import Contracts

extension SiteNetwork {
    /// The chain of iptables that `INPUT` calls.
    public static let namesChain = "POISE-NAMES"
    /// Of the gateway. Port 53 may belong to another name server on this device, such as Pi-hole.
    public static let nameServerPort: UInt16 = 7704
    /// The loopback addresses at which a port for all addresses answers. Debian gives the second one to the device's name.
    static let localhost = [IPv4Address(0x7F00_0001), IPv4Address(0x7F00_0101)]

    /// For `nft -f -`: the table `ip poise` and that of the site's address, which replace the present ones at once.
    ///
    /// The replies on a published port must come back through this device, also after the app has moved. ``ClientRules``
    /// sees to that for other hosts. Clients inside the cluster get this device's address.
    ///
    /// - Parameters:
    ///   - servicePorts: of this device's gossip and migrator.
    ///   - pagePort: 0 for none.
    public func table(_ link: LocalInterface, servicePorts: [UInt16], pagePort: UInt16 = 0) -> String {
        """
        define apps = \(range)
        define here = \(link.address)
        table ip poise
        delete table ip poise
        table ip poise {
            set nodes { type ipv4_addr; \(Self.elements(Set(nodes + [link.address]).sorted())) }
            map tcp_ports { type inet_service : ipv4_addr . inet_service; \(Self.elements(targets("tcp"))) }
            map udp_ports { type inet_service : ipv4_addr . inet_service; \(Self.elements(targets("udp"))) }
            map local_addresses { type ipv4_addr : ipv4_addr; \(Self.elements(localAddresses)) }
            set of_site_address { type ipv4_addr . inet_proto . inet_service; \(Self.elements(directTargets)) }
            set ports_that_show_clients { type inet_proto . inet_service; \(Self.elements(portsThatShowClients)) }

            # localhost:PORT leads to an app because of route_localnet. Others must not reach localhost by it.
            chain localhost {
                type filter hook prerouting priority raw;
                iifname != "lo" ip daddr 127.0.0.0/8 drop
            }
            # Only other devices talk to gossip and migrator.
            chain services {
                type filter hook input priority filter;
                ip saddr $apps tcp dport { \(servicePorts.map(String.init).joined(separator: ", ")) } drop
            }
            chain from_others {
                type nat hook prerouting priority dstnat - 5;
                fib daddr type local jump published_at_one_address
                fib daddr type local jump published
                # An app's interface in the local network can't answer its own device. So devices and apps use its other address.
                iifname "po*" dnat to ip daddr map @local_addresses
                iifname "docker*" dnat to ip daddr map @local_addresses
                iifname "br-*" dnat to ip daddr map @local_addresses
            }
            chain from_here {
                type nat hook output priority dstnat - 5;
                dnat to ip daddr map @local_addresses
                fib daddr type local jump published_at_one_address
                ip daddr { \(Self.localhost.listed) } jump published
                ip daddr != 127.0.0.0/8 fib daddr type local jump published
            }
            chain published {
                dnat to tcp dport map @tcp_ports
                dnat to udp dport map @udp_ports
                \(ports.filter { !$0.isInMaps && $0.port.address == nil }.map(\.translation).joined(separator: "; "))
            }
            chain published_at_one_address {
                \(ports.filter { $0.port.address != nil }.map(\.translation).joined(separator: "; "))
            }
            chain sources {
                type nat hook postrouting priority srcnat - 5;
                ip daddr $apps ct status dnat ip saddr != { $apps, 127.0.0.0/8 } meta l4proto . ct original proto-dst @ports_that_show_clients snat to ip saddr
                \(rulesThatShowClients.joined(separator: "; "))
                \(clients?.keptAddresses(link) ?? "")
                ip daddr $apps ct status dnat snat to $here
                # Between apps and devices no later rule may change an address: the connection would break when the app moves.
                ip saddr $apps ip daddr $apps snat to ip saddr
                ip saddr $apps ip daddr @nodes snat to ip saddr
                ip saddr @nodes ip daddr $apps snat to ip saddr
                ip daddr $apps snat to $here
                ip saddr $apps masquerade
            }
            \(forwardingChains(OutboundRules(self, link, pagePort: pagePort), link))
            \(egressChains)
            \(unreleasedChain)
            \(proxyChains)
            # An app must not learn a direct way to another app on this device: it would use it also after that app has moved.
            chain redirects {
                type filter hook output priority filter;
                ip daddr $apps icmp type redirect drop
                # While migrator is replaced, its name server doesn't answer. Apps then ask again.
                ip saddr \(range.gateway) ip daddr $apps icmp type destination-unreachable icmp code port-unreachable drop
            }
        }
        \(addressRules(link, pagePort: pagePort))
        \(clients?.script(link) ?? ClientRules.removal)
        """
    }

    /// For `nft -f -`: published ports are for IPv4. A client that tries the device's IPv6 address first must not wait
    /// for a firewall that drops its packets.
    public var refusalOfIPv6: String {
        let rules = ports.filter { $0.port.address == nil }.map { entry in
            let answer = entry.port.transport == "tcp" ? "reject with tcp reset" : "reject"
            return "\(entry.port.transport) dport \(entry.port.rangeText) ct state new \(answer);"
        }
        return """
            table ip6 poise
            delete table ip6 poise
            table ip6 poise {
                chain published {
                    type filter hook input priority filter - 5;
                    ip6 daddr ff00::/8 return
                    \(rules.joined(separator: " "))
                }
            }

            """
    }

    /// The site's proxy serves private names to private addresses, and NAT may give a client such an address. So the
    /// others are led to its port for public names. What is translated in any other way doesn't arrive.
    private var proxyChains: String {
        guard let proxy = (ports + sitePorts).first(where: { $0.publicTarget != nil }), let target = proxy.publicTarget
        else { return "" }
        var destinations = address.map { ["ip daddr \($0)"] } ?? []
        // Another program of this device may have the port.
        if ports.contains(proxy) { destinations.append("fib daddr type local") }
        let rules = destinations.map {
            "\($0) tcp dport \(proxy.port.published) ip saddr != @private dnat to \(proxy.address):\(target)"
        }
        let networks = Self.elements(WebName.privateNetworks + ["$apps", "$here"])
        let isHidden = "ip saddr @private ct original ip saddr != @private"
        return """
            set private { type ipv4_addr; flags interval; auto-merge; \(networks) }
            chain public_clients {
                type nat hook prerouting priority dstnat - 7;
                \(rules.joined(separator: "; "))
            }
            chain hidden_clients {
                type filter hook postrouting priority srcnat + 5;
                ip daddr \(proxy.address) tcp dport \(proxy.port.target) \(isHidden) drop
            }
            """
    }

    /// Who may reach whom through this device.
    private func forwardingChains(_ outbound: OutboundRules, _ link: LocalInterface) -> String {
        let ranges = rangesToApps + rangesFromApps + outbound.toApps + outbound.fromApps
        return """
            chain translated {
                \(clients?.followingClients ?? "")
                # The app has moved away, and its client can't be reached from there.
                ip daddr $apps ip saddr != $apps oifname != "po*" ct state established ct status ! snat reject with tcp reset
            }
            chain forwarded {
                type filter hook forward priority filter;
                ct status dnat goto translated
                # An app has come back, and Linux remembers its connection as it was then. firewalld would drop these packets.
                ip daddr $apps meta l4proto tcp ct state invalid notrack
                ip saddr $apps meta l4proto tcp ct state invalid notrack
                \(clients?.acceptance(link) ?? "")
                # Clients of the virtual IP keep their own address, and their connections when the app moves.
                ip daddr . meta l4proto . th dport @of_site_address accept
                ip saddr . meta l4proto . th sport @of_site_address accept
                \(ranges.map { "\($0) accept" }.joined(separator: "; "))
                # The app has moved here, and the host outside knows its connection only from the other device: the app must notice at once.
                ip saddr $apps ip daddr != $apps ip daddr != @nodes ct state new tcp flags & (syn | rst) == 0 reject with tcp reset
                # Other hosts reach published ports only, through whichever interface they come. Containers of this device reach all.
                ip daddr $apps iifname != "po*" iifname != "docker*" iifname != "br-*" ip saddr != $apps ip saddr != @nodes ct state new drop
            }
            """
    }

    /// An app for practice answers its clients, and asks the name server. Its own connections are refused.
    private var egressChains: String {
        guard !egress.isEmpty else { return "" }
        let rules = egress.sorted { $0.key < $1.key }.map { app, egress in
            "ip saddr \(app) \(egress == .site ? "ip daddr != $apps " : "")ct direction original reject"
        }.joined(separator: "; ")
        return """
            chain egress { type filter hook forward priority filter - 1; \(rules); }
            chain egress_to_device {
                type filter hook input priority filter - 1;
                ip daddr \(range.gateway) meta l4proto { tcp, udp } th dport \(Self.nameServerPort) accept
                ip saddr { \(egress.keys.sorted().listed) } ct direction original reject
            }
            """
    }

    private func targets(_ transport: String) -> [String] {
        ports.filter { $0.port.transport == transport && $0.isInMaps }.map {
            "\($0.port.published) : \($0.address) . \($0.port.target)"
        }
    }

    private var portsThatShowClients: [String] {
        ports.filter { $0.showsClient && $0.port.last == nil && $0.port.address == nil }.map {
            "\($0.port.transport) . \($0.port.published)"
        }
    }

    /// For the ports that fit into no set.
    private var rulesThatShowClients: [String] {
        ports.filter { $0.showsClient && ($0.port.last != nil || $0.port.address != nil) }.map {
            "ip daddr $apps ct status dnat ip saddr != { $apps, 127.0.0.0/8 } meta l4proto \($0.port.transport) "
                + ($0.port.address.map { "ct original ip daddr \($0) " } ?? "")
                + "ct original proto-dst \($0.port.rangeText) snat to ip saddr"
        }
    }

    /// nft accepts no empty list.
    static func elements(_ list: [some CustomStringConvertible]) -> String {
        list.isEmpty ? "" : "elements = { \(list.listed) };"
    }

    /// For `iptables-restore --noflush`: our chain, which Docker's chain for the rules of others calls. Without it Docker drops
    /// packets that are forwarded to apps. Docker's own networks stay as Docker protects them.
    ///
    /// The second chain lets the questions of apps reach their name server, if the device has a firewall.
    public var acceptRules: String {
        """
        *filter
        :\(Self.chain) - [0:0]
        -A \(Self.chain) -d \(range) -j ACCEPT
        -A \(Self.chain) -s \(range) -o docker+ -j RETURN
        -A \(Self.chain) -s \(range) -o br-+ -j RETURN
        -A \(Self.chain) -s \(range) -j ACCEPT
        \(routes.flatMap(\.localAddresses).map { "-A \(Self.chain) -d \($0.address) -j ACCEPT" }.joined(separator: "\n"))
        :\(Self.namesChain) - [0:0]
        -A \(Self.namesChain) -i po+ -s \(range) -d \(range.gateway) -p udp --dport \(Self.nameServerPort) -j ACCEPT
        -A \(Self.namesChain) -i po+ -s \(range) -d \(range.gateway) -p tcp --dport \(Self.nameServerPort) -j ACCEPT
        \(address.map(acceptRules(for:)) ?? "")
        \(tunnel?.acceptRules ?? "")
        COMMIT

        """
    }

    /// Its own table closes all ports but that of the page.
    private func acceptRules(for address: IPv4Address) -> String {
        """
        -A \(Self.namesChain) -d \(address) -j ACCEPT
        -A \(Self.namesChain) -d \(range.gateway) -m conntrack --ctstate DNAT --ctorigdstport 53 -j ACCEPT
        -A \(Self.namesChain) -d \(MulticastQuery.group) -p udp --dport \(MulticastQuery.port) -j ACCEPT
        """
    }
}

import Contracts
import Testing

@testable import MigratorCore

@Suite struct NetworkIsolationTests {
    private static let nodes = (1...3).map { number in
        PlacedNode(
            id: NodeID(unchecked: Array(repeating: UInt8(number), count: 32)), name: "pi\(number)",
            migratorAddress: "192.168.7.1\(number):7701", tunnelKey: number < 3 ? "key\(number)" : nil)
    }

    private static func address(_ number: UInt32) -> IPv4Address { IPv4Address(0x0A63_0000 + number) }

    private static func app(
        _ number: UInt32, _ service: String, _ project: String, _ joined: [AppNetworks.Network] = []
    ) -> PlacedApp {
        var app = AppSpecification(
            name: "", image: "i", labels: [AppSpecification.projectLabel: project], aliases: joined.flatMap(\.aliases))
        app.setName(service: service)
        app.options.networks = joined.isEmpty ? nil : AppNetworks(joined: joined)
        return PlacedApp(
            specification: app, address: address(number), node: nodes[Int(number) % 3].id, incarnation: 1, running: true
        )
    }

    private var placement: Placement {
        let back = AppNetworks.Network(name: "shop_back", isInternal: true)
        let apps = [
            Self.app(2, "db", "shop", [back]),
            Self.app(3, "web", "shop", [.init(name: "proxy", aliases: ["store"]), back]),
            Self.app(4, "db", "blog", [.init(name: "proxy")]), Self.app(5, "lamp", "home"),
        ]
        var placement = Placement(height: 1, here: Self.nodes[0].id, network: .standard, nodes: Self.nodes, apps: apps)
        placement.isolation = true
        return placement
    }

    @Test func namesCountOnlyInCommonNetworks() {
        let names = SiteNetwork(placement, Journal(), mentions: ["lamp.home": ["db.shop"]]).names
        let cases: [(name: String, viewer: UInt32, found: [UInt32])] = [
            ("db", 3, [2]), ("db", 4, [4]), ("store", 4, [3]), ("store", 2, []), ("db.shop", 4, []),
            ("db.shop", 5, [2]), ("db", 5, []), ("lamp.home", 2, []),
        ]
        for (name, viewer, found) in cases {
            #expect(
                names.addresses(of: name, for: Self.address(viewer)) == found.map(Self.address), "\(name) for \(viewer)"
            )
        }
        #expect([2, 3].map { names.forwardsQuestions(of: Self.address($0)) } == [false, true])
    }

    @Test func aMoveChangesNoRule() {
        var moved = placement
        moved.apps[0].node = moved.here
        #expect(SiteNetwork(moved, Journal()).isolation == SiteNetwork(placement, Journal()).isolation)
    }

    @Test func aRemovedAppStaysInItsNetworksWhileItStops() {
        var rest = placement
        rest.apps.remove(at: 1)
        var network = SiteNetwork(rest, Journal())
        network.formerRoutes = SiteNetwork(placement, Journal()).routes.filter { $0.app == "web.shop" }
        #expect(network.isolation?.policy.allows(Self.address(3), Self.address(2)) == true)
    }

    /// pi3 has no WireGuard.
    @Test(arguments: [0, 2]) func noRouteLeadsPastTheTunnel(here: Int) throws {
        var encrypted = placement
        (encrypted.encryption, encrypted.here) = (true, Self.nodes[here].id)
        let network = SiteNetwork(encrypted, Journal())
        let link = LocalInterface(name: "eth0", address: try #require(network.here))
        let commands = network.routeCommands(link, existing: "", neighbors: [:])
        #expect(commands.contains("10.99.0.4/32 via 192.168.7.12 dev vx-poise onlink"))
        #expect(commands.split(separator: "\n").allSatisfy { !$0.contains(" via ") || $0.contains("dev vx-poise") })
        let tunnel = try #require(network.tunnel)
        let other = here == 0 ? "192.168.7.13" : "192.168.7.11"
        #expect(tunnel.commands(existing: "", interfaces: []).contains("route replace \(other)/32 dev vx-poise"))
        #expect(tunnel.rules(link).contains("iifname \"eth0\" ip daddr 10.99.0.0/16 drop"))
        #expect(network.wantsAddress == (here == 0))
    }

    private func tunnel() throws -> SiteTunnel {
        var encrypted = placement
        encrypted.encryption = true
        return try #require(SiteTunnel(encrypted))
    }

    @Test func eachPeerGetsAHandshakeAtOnceAndThenNextToNothing() throws {
        let peer = "PublicKey = key2\nEndpoint = 192.168.7.12:7701\nAllowedIPs = 192.168.7.12/32\n"
        #expect(try tunnel().configuration(secretKey: "k").hasSuffix(peer + "PersistentKeepalive = 65535\n"))
    }

    @Test(arguments: [(0, 0, false), (0, 20, false), (0, 21, true), (1_700_000_000, 21, false)])
    func aPeerIsSilentOnlyIfMoreThanTheKeepaliveIsUnanswered(answeredAt: Int, handshakes: Int, isSilent: Bool) throws {
        let row = "key2\t(none)\t192.168.7.12:7701\t192.168.7.12/32\t\(answeredAt)\t0\t\(148 * handshakes)\t65535"
        let silent = try tunnel().silentPeers(in: "secret\tkey1\t7701\toff\n\(row)\n")
        #expect(silent.map(\.description) == (isSilent ? ["192.168.7.12"] : []))
    }

    @Test func onlyAnsweredConnectionsOfAppsAreListed() {
        let table = """
            tcp      6 431999 ESTABLISHED src=10.99.0.5 dst=10.99.0.2 sport=4000 dport=5432 src=10.99.0.2 dst=10.99.0.5 sport=5432 dport=4000 [ASSURED]
            udp      17 29 src=10.99.0.5 dst=10.99.0.3 sport=4001 dport=7 [UNREPLIED] src=10.99.0.3 dst=10.99.0.5 sport=7 dport=4001
            tcp      6 9 TIME_WAIT src=192.168.7.2 dst=10.99.0.2 sport=4002 dport=80 src=10.99.0.2 dst=192.168.7.2 sport=80 dport=4002
            """
        let expected = AppConnection(client: Self.address(5), server: Self.address(2), port: 5432, transport: "tcp")
        #expect(AppConnection.all(in: table, from: .standard) == [expected])
    }
}

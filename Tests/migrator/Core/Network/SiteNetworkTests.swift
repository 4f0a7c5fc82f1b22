import Contracts
import Testing

@testable import MigratorCore

/// The network as three devices have it. The expected texts are what ip and nft read on emulated devices.
@Suite struct SiteNetworkTests {
    private static let names = ["pi1", "pi2", "pi3"]
    private static func id(_ number: Int) -> NodeID { NodeID(unchecked: Array(repeating: UInt8(number), count: 32)) }
    private let link = LocalInterface(name: "eth0", address: IPv4Address("192.168.7.11")!)

    /// The broker publishes a port and runs on `broker`, the lamp publishes none and runs on pi2.
    private func placement(broker: Int, move: MoveOrder? = nil) -> Placement {
        func app(_ name: String, _ address: String, on node: Int, ports: [PortMapping] = []) -> PlacedApp {
            PlacedApp(
                specification: AppSpecification(name: name, image: "i", ports: ports), address: IPv4Address(address)!,
                node: Self.id(node), incarnation: 1, running: true, move: name == "broker" ? move : nil)
        }
        return Placement(
            height: 9, here: Self.id(1), network: .standard,
            nodes: Self.names.enumerated().map { index, name in
                PlacedNode(id: Self.id(index + 1), name: name, migratorAddress: "192.168.7.1\(index + 1):7701")
            },
            apps: [
                app(
                    "broker", "10.99.0.5", on: broker,
                    ports: [
                        PortMapping(published: 1883, target: 883),
                        PortMapping(published: 53, target: 53, transport: "udp"),
                    ]),
                app("lamp", "10.99.0.6", on: 2),
            ])
    }

    @Test func onlyAppsWhosePacketsAreRestrictedWaitForTheRules() {
        var placement = placement(broker: 1)
        #expect(SiteNetwork(placement, Journal()).restrictions(of: "broker") == [])
        placement.apps[0].specification.protection = .always
        placement.apps[1].specification.labels[Egress.label] = "none"
        let network = SiteNetwork(placement, Journal())
        #expect(network.restrictions(of: "broker") == [.holding(placement.apps[0].address)])
        #expect(network.restrictions(of: "lamp") == [.egress] && network.restrictions(of: "unknown") == [])
    }

    private func routes(
        _ placement: Placement, _ journal: Journal = Journal(), accepted: Set<AppIncarnation> = [],
        existing: String = "", neighbors: [IPv4Address: String] = [:]
    ) throws -> [String] {
        let network = SiteNetwork(
            placement, journal, .init(freezing: Set(journal.outgoing.map(\.id)), accepted: accepted))
        return network.routeCommands(link, existing: existing, neighbors: neighbors).split(separator: "\n").map(
            String.init)
    }

    @Test func packetsGoToTheBridgeOrToTheAppsDevice() throws {
        #expect(
            try routes(placement(broker: 1)) == [
                "route replace unreachable 10.99.0.0/16 proto 99",
                "neighbor replace 10.99.0.5 dev poise0 lladdr 02:50:0a:63:00:05 nud stale",
                "route replace 10.99.0.5/32 dev poise0 src 192.168.7.11 proto 99",
                "route replace 10.99.0.6/32 via 192.168.7.12 src 192.168.7.11 proto 99",
            ])
    }

    @Test func routesOfRemovedAppsAreDeleted() throws {
        let existing = """
            10.99.0.5 dev poise0 scope link src 192.168.7.11
            10.99.0.9 via 192.168.7.13 dev eth0 src 192.168.7.11 dead linkdown
            unreachable 10.99.0.0/16
            local 10.99.0.8 dev lo table local scope host

            """
        #expect(
            try routes(placement(broker: 1), existing: existing).dropFirst(4) == [
                "route delete 10.99.0.9 proto 99", "route delete local 10.99.0.8 table local proto 99",
            ])
    }

    @Test func theRouteOfARemovedAppStaysForAWhile() throws {
        var (device, placement) = (TestDevice(), placement(broker: 1))
        func deletions() throws -> [Substring] {
            try #require(device.machine.network)
                .routeCommands(link, existing: "10.99.0.5 dev poise0\n", neighbors: [:])
                .split(separator: "\n").filter { $0.hasPrefix("route delete") }
        }
        device.step(.started(boot: "b"))
        device.step(.placement(placement))
        placement.apps.removeFirst()
        placement.height += 1
        device.step(.placement(placement))
        #expect(device.machine.network?.ports == [])
        device.pass(SiteNetwork.FormerRoutes.time - 1)
        #expect(try deletions() == [])
        device.pass(1)
        #expect(try deletions() == ["route delete 10.99.0.5 proto 99"])
    }

    @Test func theSourceOfAMoveKeepsPacketsUntilTheTargetDoes() throws {
        let order = MoveOrder(to: Self.id(3), incarnation: 2, height: 9, deadline: 60_000)
        let placement = placement(broker: 1, move: order)
        func commands(
            _ phase: OutgoingHandoff.Phase, isAccepted: Bool = false, isRestored: Bool = false
        ) throws -> [String] {
            var handoff = OutgoingHandoff(
                app: "broker", incarnation: 1, order: order, phase: phase, containerID: "c", deadline: 1)
            handoff.isRestored = isRestored
            var journal = Journal()
            journal.outgoing = [handoff]
            let neighbors = [IPv4Address("192.168.7.13")!: "02:00:00:00:00:13"]
            let accepted: Set = isAccepted ? [handoff.id] : []
            return Array(
                try routes(placement, journal, accepted: accepted, neighbors: neighbors).dropFirst().dropLast())
        }
        let here = [
            "neighbor replace 10.99.0.5 dev poise0 lladdr 02:50:0a:63:00:05 nud stale",
            "route replace 10.99.0.5/32 dev poise0 src 192.168.7.11 proto 99",
        ]
        let waiting = [
            "neighbor replace 10.99.0.5 dev eth0 nud incomplete",
            "route replace 10.99.0.5/32 via 10.99.0.5 dev eth0 onlink src 192.168.7.11 proto 99",
        ]
        #expect(try commands(.preparing) == here)
        for phase in [OutgoingHandoff.Phase.checkpointing, .shipping, .restoring, .awaitingBlock] {
            #expect(try commands(phase) == waiting, "\(phase)")
        }
        let target = [
            "neighbor replace 10.99.0.5 dev eth0 lladdr 02:00:00:00:00:13 nud stale",
            "route replace 10.99.0.5/32 via 192.168.7.13 src 192.168.7.11 proto 99",
        ]
        #expect(try commands(.restoring, isAccepted: true) == target)
        #expect(try commands(.awaitingBlock, isRestored: true) == target)
        #expect(try commands(.resuming) == here)
    }

    @Test func theTargetOfAMoveTakesThePacketsOnceTheAppRuns() throws {
        let order = MoveOrder(to: Self.id(1), incarnation: 2, height: 9, deadline: 60_000)
        for phase in IncomingHandoff.Phase.allCases {
            var journal = Journal()
            journal.incoming = [
                IncomingHandoff(
                    id: AppIncarnation(app: "broker", incarnation: 2), from: Self.id(3), order: order, phase: phase,
                    confirmationDeadline: 1)
            ]
            let commands = try routes(placement(broker: 3, move: order), journal).dropFirst().dropLast()
            let bridge = "route replace 10.99.0.5/32 dev poise0 src 192.168.7.11 proto 99"
            let expected =
                switch phase {
                case .receiving, .refused: ["route replace 10.99.0.5/32 via 192.168.7.13 src 192.168.7.11 proto 99"]
                case .restoring: ["neighbor replace 10.99.0.5 dev poise0 nud incomplete", bridge]
                case .restored: ["neighbor replace 10.99.0.5 dev poise0 lladdr 02:50:0a:63:00:05 nud stale", bridge]
                }
            #expect(Array(commands) == expected, "\(phase)")
        }
    }

    @Test func appsCantReachThePortsThatTheServicesHaveHere() {
        let table = SiteNetwork(placement(broker: 1), Journal()).table(link, servicePorts: [8_800, 8_801])
        #expect(table.contains("ip saddr $apps tcp dport { 8800, 8801 } drop") && !table.contains("7700"))
    }

    @Test func publishedPortsLeadToTheAppsOnEveryDevice() {
        for device in 1...3 {
            let table = SiteNetwork(placement(broker: device), Journal()).table(link, servicePorts: [7_700, 7_701])
            #expect(table.contains("elements = { 1883 : 10.99.0.5 . 883 }"), "\(table)")
            #expect(table.contains("elements = { 53 : 10.99.0.5 . 53 }"), "\(table)")
            #expect(table.contains("elements = { 192.168.7.11, 192.168.7.12, 192.168.7.13 }"), "\(table)")
        }
    }

    @Test func duringAnUpdateClientsReachTheEarlierVersion() {
        var placement = placement(broker: 1)
        placement.apps[0].running = false
        placement.apps[0].earlierPorts = [PortMapping(published: 1883, target: 7)]
        // The update gives the other port to another app, which runs already.
        placement.apps[1].specification.ports = [PortMapping(published: 53, target: 5, transport: "udp")]
        let table = SiteNetwork(placement, Journal()).table(link, servicePorts: [7_700, 7_701])
        #expect(table.contains("elements = { 1883 : 10.99.0.5 . 7 }"), "\(table)")
        #expect(table.contains("elements = { 53 : 10.99.0.6 . 5 }"), "\(table)")
        placement.apps[1].specification.ports = [PortMapping(published: 1883, target: 5)]
        #expect(SiteNetwork(placement, Journal()).ports.map(\.app) == ["broker"])
    }

    @Test func portsOfTheHostAreOpenOnTheAppsDeviceOnly() {
        for device in 1...2 {
            var placement = placement(broker: device)
            placement.apps[0].specification.publishing = .host
            let network = SiteNetwork(placement, Journal())
            #expect(network.ports.count == (device == 1 ? 2 : 0))
            #expect(
                network.table(link, servicePorts: [7_700, 7_701]).contains("elements = { tcp . 1883, udp . 53 }")
                    == (device == 1))
        }
    }

    @Test func anAppWithTheDevicesNetworkIsReachedByItsAddress() throws {
        var placement = placement(broker: 1)
        placement.apps[0].specification.network = .host
        let existing = "local 10.99.0.5 dev lo table local scope host\n"
        let deletion = "route delete local 10.99.0.5 table local proto 99"
        #expect(try routes(placement)[1] == "route replace local 10.99.0.5/32 dev lo proto 99")
        #expect(try !routes(placement, existing: existing).contains(deletion))
        placement.apps[0].node = Self.id(2)
        #expect(try routes(placement, existing: existing).last == deletion)
    }

    @Test func onlyNumericAddressesOfDevicesAreUsed() {
        var placement = placement(broker: 2)
        for address in [nil, "attic:7701", "[fe80::1]:7701"] {
            placement.nodes[0].migratorAddress = address
            placement.nodes[1].migratorAddress = address
            let network = SiteNetwork(placement, Journal())
            #expect(network.here == nil && network.routes == [])
            #expect(
                network.table(link, servicePorts: [7_700, 7_701]).contains("elements = { 192.168.7.11, 192.168.7.13 }"))
        }
    }

    @Test func appsFindEachOtherByName() {
        var placement = placement(broker: 1)
        placement.apps[0].specification.name = "broker.home"
        placement.apps[0].specification.labels[AppSpecification.projectLabel] = "home"
        placement.apps[0].specification.aliases = ["mosquitto"]
        placement.apps[0].specification.hostname = "mqtt"
        let others = "127.0.0.1\tlocalhost\n::1\tlocalhost ip6-localhost\n192.168.7.50 printer\n"
        let names = SiteNetwork(placement, Journal()).names
        // An app of no project knows it by its full name only.
        let lamp = names.hostsFile(for: "lamp", replacing: others + "10.99.0.9\tgone\n")
        #expect(lamp == others + "10.99.0.5\tbroker.home\n10.99.0.6\tlamp\n")
        #expect(names.hostsFile(for: "lamp", replacing: lamp) == lamp)
        #expect(
            names.hostsFile(for: "broker.home", replacing: "")
                == "10.99.0.5\tbroker.home broker mosquitto mqtt\n10.99.0.6\tlamp\n")
        let (broker, lampAddress) = (placement.apps[0].address, placement.apps[1].address)
        #expect(
            names.addresses(of: "mosquitto", for: broker) == [broker]
                && names.addresses(of: "mosquitto", for: lampAddress) == [])
        #expect(names.addresses(of: "broker.home", for: lampAddress) == [broker])
        placement.apps[1].specification.name = "lamp.home"
        placement.apps[1].specification.labels[AppSpecification.projectLabel] = "home"
        let project = SiteNetwork(placement, Journal()).names
        #expect(
            project.hostsFile(for: "lamp.home", replacing: "")
                == "10.99.0.5\tbroker.home broker mosquitto\n10.99.0.6\tlamp.home lamp\n")
    }
}

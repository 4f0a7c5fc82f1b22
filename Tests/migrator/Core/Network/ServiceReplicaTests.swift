import Contracts
import Machine
import Testing

@testable import MigratorCore

/// The service `web` of the project `shop` has three replicas, which the app `caller` uses.
@Suite struct ServiceReplicaTests {
    private let addresses = (2...5).map { IPv4Address("10.99.0.\($0)")! }

    private func network(_ change: (inout [PlacedApp]) -> Void = { _ in }) -> SiteNetwork {
        let (node, ports) = (
            NodeID(unchecked: Array(repeating: 1, count: 32)), [PortMapping(published: 80, target: 8_000)]
        )
        var apps = zip(["web", "web-2", "web-3", "caller"], addresses).map { name, address in
            var app = AppSpecification(
                name: "\(name).shop", image: "i", labels: [AppSpecification.projectLabel: "shop"])
            (app.ports, app.aliases) = (name == "web" ? ports : [], name.hasPrefix("web-") ? ["web"] : [])
            app.labels[WebName.label] = name == "caller" ? nil : "shop.local:8000"
            return PlacedApp(
                specification: app, address: address, node: node, incarnation: 1, running: true,
                sharedPorts: app.replicatedService.map { _ in ports })
        }
        change(&apps)
        return SiteNetwork(
            Placement(
                height: 1, here: node, network: .standard, nodes: [], apps: apps, address: IPv4Address("192.168.7.100")),
            Journal())
    }

    private func question(_ name: String, type: UInt8 = 1) -> [UInt8] {
        [0, 7, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0] + NameQuery.bytes(of: name) + [0, type, 0, 1]
    }

    @Test func onlyThoseThatWorkGetClients() {
        let cases: [(SiteNetwork, [Int])] = [
            (network(), [0, 1, 2]), (network { $0[1].condition = AppCondition(kind: .unhealthy) }, [0, 2]),
            (network { $0.removeFirst() }, [1, 2]), (network { $0[0].node = .zero }, [1, 2]),
            (network { apps in for index in 0..<3 { apps[index].running = false } }, [0, 1, 2]),
        ]
        for (network, wanted) in cases {
            let ready = wanted.map { addresses[$0] }
            #expect(network.ports.map(\.ready) == [ready] && network.sitePorts == network.ports)
            for name in ["web", "web.shop"] { #expect(network.names.addresses(of: name, for: addresses[3]) == ready) }
        }
    }

    @Test func theAppsOfAGlobalServiceShareItsPortAtTheSitesAddress() {
        let network = network { apps in
            for index in 0..<3 {
                (apps[index].sharedPorts, apps[index].specification.aliases) = (nil, [])
                apps[index].specification.ports = [PortMapping(published: 80, target: 8_000)]
                apps[index].specification.publishing = .host
                apps[index].specification.options.global = GlobalService(service: "web", device: "pi\(index)")
            }
        }
        #expect(network.sitePorts.map(\.replicas) == [Array(addresses[..<3])])
        #expect(network.ports.map(\.replicas) == [[addresses[0]]])
    }

    @Test func aPortThatIsPublishedAgainTravelsUnderANumberThatTheAppHasNotPublished() {
        let ports = [(81, 7), (82, 1), (83, 7), (84, 7)].map { PortMapping(published: $0, target: $1) }
        let network = network {
            $0 = [$0[3]]; $0[0].specification.ports = ports
        }
        #expect(network.directPorts.map(\.port.target) == [7, 1, 2, 3])
        #expect(network.sharedTargets.map(\.ways) == [[7, 2, 3]])
    }

    @Test func sharedNamesAreNotInTheFileOfHosts() {
        #expect(
            network().names.hostsFile(for: "caller.shop", replacing: "")
                == "10.99.0.3\tweb-2.shop web-2\n10.99.0.4\tweb-3.shop web-3\n10.99.0.5\tcaller.shop caller\n")
        #expect(network().names.hostsFile(for: "web.shop", replacing: "").hasPrefix("10.99.0.2\tweb\n"))
        let withOwnServer = network { $0[3].specification.options.nameServers = ["192.168.7.1"] }
        let hosts = withOwnServer.names.hostsFile(for: "caller.shop", replacing: "")
        #expect(hosts.hasPrefix("10.99.0.2\tweb.shop web shop-web-1 shop-web-1.shop_default web.shop_default\n"))
    }

    @Test(arguments: [
        ("shop-web-1", [0]), ("shop-web-3", [2]), ("web.shop_default", [0, 1, 2]), ("shop-web-2.shop_default", [1]),
        ("second", [1]), ("shop-web-4", []), ("web.other_default", []),
    ]) func dockersNamesResolve(name: String, wanted: [Int]) {
        let links = ["shop-web-2", "shop-web-2:second"]
        let network = network {
            $0[3].specification.options.networks = AppNetworks(
                joined: AppNetworks(defaultOf: "shop").joined, links: links)
        }
        #expect(network.names.addresses(of: name, for: addresses[3]) == wanted.map { addresses[$0] })
    }

    @Test func theLineOfHostGatewayStays() {
        let line = "10.99.0.1\thost.docker.internal\n"
        #expect(network().names.hostsFile(for: "caller.shop", replacing: line).hasPrefix(line))
    }

    @Test func aLostReplicaChangesNothingForTheClientsOfTheOthers() {
        let all = SiteNetwork.groups(of: addresses)
        for lost in addresses {
            #expect((40...90).contains(all.count { $0 == lost }))
            #expect(
                zip(all, SiteNetwork.groups(of: addresses.filter { $0 != lost })).allSatisfy { $0 == lost || $0 == $1 })
        }
    }

    @Test func onlyAppsLearnWhereTheAppOfANameIs() throws {
        let names = network().webNames
        let (own, service) = (
            try #require(NameQuery(question("Shop.local"))),
            try #require(NameQuery(question("shop.local.apps.poise.internal", type: 33)))
        )
        #expect(names.answer(own, isOfApp: false)?.suffix(4) == [192, 168, 7, 100])
        #expect(names.answer(service, isOfApp: false) == nil && names.answer(service, isOfApp: true)?[7] == 3)
    }

    @Test func damagedQuestionsByMulticastDoNoHarm() throws {
        var random = SplitMix64(seed: 1)
        // The second name points to the end of the first.
        var whole = question("printer.local") + [4] + Array("shop".utf8) + [0xC0, 20, 0, 1, 0x80, 1]
        whole[5] = 2
        let (names, address) = (network().webNames.names, addresses[0])
        #expect(MulticastQuery(whole)?.answer(for: names, at: address, isSimple: true)?.suffix(4) == [10, 99, 0, 2])
        for _ in 0..<5_000 {
            var bytes = Array(whole.prefix(random.next(in: 20...60)))
            for _ in 0..<2 { bytes[random.next(in: 0...bytes.count - 1)] = UInt8(random.next(in: 0...255)) }
            #expect(MulticastQuery(bytes)?.answer(for: names, at: address, isSimple: false)?.count ?? 0 < 100)
        }
    }
}

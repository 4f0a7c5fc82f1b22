import Contracts
import Testing

@testable import MigratorCore

/// Ports for one address, and the programs of the device that have the same port.
@Suite struct BoundPortTests {
    private func port(_ address: String, _ number: UInt16 = 53) -> PortMapping {
        PortMapping(published: number, target: 5, address: IPv4Address(address))
    }

    private func network(_ ports: [PortMapping]) -> SiteNetwork {
        let here = PlacedNode(id: .zero, name: "pi1", migratorAddress: "192.168.7.11:7701")
        let app = PlacedApp(
            specification: AppSpecification(name: "a", image: "i", ports: ports), address: IPv4Address(0x0A63_0005),
            node: here.id, incarnation: 1, running: true)
        let placement = Placement(
            height: 1, here: here.id, network: .standard, nodes: [here], apps: [app],
            address: IPv4Address("192.168.7.100"))
        return SiteNetwork(placement, Journal())
    }

    @Test func theVirtualIPHasOnlyItsOwnPortsAndThoseForAll() {
        let network = network([port("127.0.0.1", 1), port("192.168.7.11", 2), port("192.168.7.100", 3), port("", 4)])
        #expect(network.sitePorts.map(\.port.publishedPort) == ["3/tcp", "4/tcp"])
        #expect(network.ports.filter(\.isInMaps).map(\.port.published) == [4])
        #expect(network.ports[0].translation.hasPrefix("ip daddr 127.0.0.1 tcp dport 1 dnat"))
    }

    @Test func anotherProgramTakesAPortOnlyAtItsAddress() {
        var network = network([port("127.0.0.1"), port("100.64.0.7")])
        network.leaveOut([network.ports[0]])
        #expect(network.ports.map(\.port) == [port("100.64.0.7")])
    }

    /// The sockets are at all addresses, 127.0.0.53, 127.0.0.1, 192.168.7.11, `::`, `::1` and `::ffff:127.0.0.1`.
    @Test(arguments: [
        ("00000000", true, true), ("3500007F", false, false), ("0100007F", true, true), ("0B07A8C0", true, false),
        ("00000000000000000000000000000000", true, true), ("00000000000000000000000001000000", false, false),
        ("0000000000000000FFFF00000100007F", true, true),
    ])
    func aListenerCollidesOnlyAtItsAddress(socket: String, withAll: Bool, withLocalhost: Bool) throws {
        let listener = try #require(ListeningSocket(line: "   0: \(socket):0035 00000000:0000 0A 00000000:00000000"))
        #expect(listener.collides(with: port("")) == withAll && !listener.collides(with: port("", 54)))
        #expect(listener.collides(with: port("127.0.0.1")) == withLocalhost)
    }
}

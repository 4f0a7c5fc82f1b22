import Contracts
import Testing

@testable import Compose

/// A port for one address keeps that address, and is never opened wider.
@Suite struct PortAddressTests {
    private func read(_ ports: String, more: String = "") throws -> ComposeFile.Content {
        let text = "name: shop\nservices: {web: {image: i, ports: [\(ports)]}}\n\(more)"
        return try ComposeFile(name: "f", bytes: Array(text.utf8)).read()
    }

    @Test(arguments: [
        ("'127.0.0.1:8080:80'", ["127.0.0.1:8080/tcp"]), ("'0.0.0.0:8080:80'", ["8080/tcp"]),
        ("{host_ip: 100.64.0.7, published: 53, target: 53, protocol: udp}", ["100.64.0.7:53/udp"]),
        ("'10.0.0.1:81-82:91-92'", ["10.0.0.1:81/tcp", "10.0.0.1:82/tcp"]),
        ("'10.0.0.1:1000-2000:1000-2000/udp'", ["10.0.0.1:1000-2000/udp"]),
        ("'10.0.0.1:80:80', '10.0.0.2:80:81'", ["10.0.0.1:80/tcp", "10.0.0.2:80/tcp"]),
        ("'10.0.0.1:1-200:1-200', '10.0.0.2:201-400:201-400'", ["10.0.0.1:1-200/tcp", "10.0.0.2:201-400/tcp"]),
    ])
    func theAddressIsKept(ports: String, expected: [String]) throws {
        let content = try read(ports)
        #expect(content.apps[0].ports.map(\.publishedPort) == expected && content.warnings.isEmpty)
    }

    @Test(arguments: [
        "'[::1]:80:80'", "'[::]:80:80'", "'::1:80:80'", "{host_ip: 'fd00::7', published: 80, target: 80}",
    ])
    func aPortForIPv6StaysClosed(ports: String) throws {
        let content = try read(ports)
        #expect(content.apps[0].ports.isEmpty && content.warnings.joined().contains("is not published at the IPv6"))
    }

    @Test(arguments: ["'attic:80:80'", "'10.0.0:80:80'", "'80:80', '127.0.0.1:80:80'"])
    func aWrongOrTakenAddressIsRefused(ports: String) {
        #expect(throws: (any Error).self) { try read(ports) }
    }

    @Test func aNetworkGivesItsAddressToThePortsWithoutOne() throws {
        let network = "networks: {default: {driver_opts: {com.docker.network.bridge.host_binding_ipv4: 127.0.0.1}}}"
        let content = try read("'80:80', '10.0.0.1:81:81'", more: network)
        #expect(content.apps[0].ports.map(\.publishedPort) == ["127.0.0.1:80/tcp", "10.0.0.1:81/tcp"])
    }

    @Test func anOlderClusterLeavesThePortClosed() throws {
        var content = try read("'10.0.0.1:80:80', '81:81'")
        content.leaveOutPortsWithAddress()
        #expect(content.apps[0].ports.map(\.publishedPort) == ["81/tcp"] && content.warnings.count == 1)
    }
}

import Contracts
import Testing

@testable import MigratorCore

@Suite struct ClientRulesTests {
    private func device(_ number: Int) -> IPv4Address { IPv4Address(0xC0A8_0000 + UInt32(number)) }

    @Test func aTagStaysWhenOtherDevicesJoinAndNoTwoAreEqual() {
        let few = ClientRules.tags(of: [1, 70, 254].map(device))
        let more = ClientRules.tags(of: [1, 2, 70, 71, 192, 254].map(device))
        #expect(few.allSatisfy { more[$0.key] == $0.value } && Set(more.values).count == 6)
        let many = ClientRules.tags(of: (1...400).map(device))
        #expect(Set(many.values) == Set(65...255) && many.count == 191)
    }

    @Test func waysAreReadAsNftListsThem() {
        let listing = """
            table ip poise_clients {
            \tmap ways {
            \t\ttype ipv4_addr . inet_service . inet_proto . ipv4_addr . inet_service : mark
            \t\tflags dynamic,timeout
            \t\telements = { 1.2.3.4 . 556 . 17 . 10.99.0.2 . 53 timeout 180s expires 39s : 0x77000001,
            \t\t\t     1.2.3.4 . 555 . 6 . 10.99.0.2 . 80 timeout 432000s expires 431999s : 0x77000002 }
            \t}
            }
            """
        #expect(
            ClientWay.all(in: listing).map(\.element) == [
                "1.2.3.4 . 555 . tcp . 10.99.0.2 . 80 timeout 431999s : 1996488706",
                "1.2.3.4 . 556 . udp . 10.99.0.2 . 53 timeout 39s : 1996488705",
            ])
    }

    @Test func theRuleOfADeviceThatHasLeftIsRemoved() {
        let rules = ClientRules(range: .standard, nodes: [1, 2].map(device), ports: [], isInTunnel: false)
        let existing = [2, 3].map { "7701:\tfrom 10.99.0.0/16 fwmark 0x0 lookup \(ClientRules.mark(of: device($0)))\n" }
        #expect(
            ClientRules.routeCommands(for: rules, besides: device(1), existing: existing.joined()) == """
                rule delete priority 7701 lookup 1996488707
                route flush table 1996488707
                route replace default via 192.168.0.2 table 1996488706

                """)
    }

    @Test func onlyAConnectionFromTheDevicesAddressIsBound() {
        func line(_ app: Int, to host: String, answerer: String, answered: String) -> String {
            "tcp      6 431999 ESTABLISHED src=10.99.0.\(app) dst=\(host) sport=4000 dport=8883 src=\(answerer) "
                + "dst=\(answered) sport=8883 dport=4000 [ASSURED] mark=0 use=1\n"
        }
        let table =
            line(2, to: "203.0.113.5", answerer: "203.0.113.5", answered: "192.168.0.1")
            + line(3, to: "203.0.113.5", answerer: "203.0.113.5", answered: "10.99.0.3")
            + line(4, to: "192.168.0.1", answerer: "10.99.0.2", answered: "192.168.0.1")
        #expect(BoundConnections.byApp(in: table, from: .standard) == [IPv4Address(0x0A63_0002): "203.0.113.5:8883"])
    }
}

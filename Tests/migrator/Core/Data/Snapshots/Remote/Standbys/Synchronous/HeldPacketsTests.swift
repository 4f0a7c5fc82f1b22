import Contracts
import Testing

@testable import MigratorCore

@Suite struct HeldPacketsTests {
    private let node = PlacedNode(
        id: NodeID(unchecked: Array(repeating: 1, count: 32)), name: "pi1", migratorAddress: nil)

    /// Only `db` has the label. A mount is a volume or a path.
    private func placement(_ mounts: KeyValuePairs<String, [String]>) -> Placement {
        let apps = zip(mounts, UInt32(2)...).map { entry, number in
            var app = AppSpecification(name: entry.key, image: "i", protection: entry.key == "db" ? .always : nil)
            app.volumes = entry.value.map {
                VolumeMount(kind: $0.first == "/" ? .bind : .volume, source: $0, target: "/\($0)")
            }
            return PlacedApp(
                specification: app, address: IPv4Address(0x0A63_0000 + number), node: node.id, incarnation: 1,
                running: true)
        }
        return Placement(height: 1, here: node.id, network: .standard, nodes: [node], apps: apps)
    }

    @Test func appsThatCanPassOnAnAnswerWaitForTheSameRounds() {
        let placement = placement([
            "db": ["data", "/run/db", "/var/run/docker.sock"], "nginx": ["fpm"], "php": ["/var/run/db/socket", "fpm"],
            "other": ["/run/dbus", "/var/run/docker.sock"],
        ])
        #expect(SynchronousGroup.all(in: placement).map(\.apps) == [["db", "nginx", "php"]])
        #expect(SiteNetwork(placement, Journal()).heldAddresses == placement.apps.prefix(3).map(\.address))
    }

    @Test func thePacketsOfAnAppThatHasArrivedPassAndAreNotDropped() {
        var arrived = placement(["web": ["data"]])
        var moving = arrived
        moving.apps[0].node = .zero
        moving.apps[0].move = MoveOrder(to: node.id, incarnation: 2, height: 1, deadline: 1)
        moving.apps[0].isHeldOnArrival = true
        var apps = SynchronousApps()
        apps.update(moving, 0)
        #expect(apps.groups.flatMap(\.members).map(\.isUnconfirmed) == [true])
        var failed = apps
        apps.update(arrived, 1)
        #expect(apps.groups.flatMap(\.members).map(\.isUnconfirmed) == [false])
        apps.update(arrived, 60_000)
        arrived.apps[0].node = .zero
        failed.update(arrived, 1)
        #expect(apps.groups.isEmpty && failed.groups.isEmpty)
    }

    @Test func theOperatorReleasesOnlyAppsWithoutALabel() {
        var placement = placement(["db": ["data"], "web": ["files"]])
        placement.apps[1].defaultProtection = .always
        placement.fenceSession = 1
        #expect(placement.withDefaults().heldApps.count == 2)
        let unfenced = placement.withDefaults(isUnfenced: true)
        #expect(unfenced.heldApps.map(\.specification.name) == ["db"] && Fence(unfenced) == nil)
    }

    @Test func savedRulesOfOtherAppsAreNotIntact() {
        let network = SiteNetwork(placement(["db": []]), Journal())
        let saved = SiteNetwork(placement(["web": [], "db": []]), Journal())
        let hook = "-A PREROUTING -j POISE-HOLD\n"
        #expect(network.hasHoldingRules(in: hook + network.holdingRules))
        #expect(!network.hasHoldingRules(in: network.holdingRules))
        #expect(!network.hasHoldingRules(in: hook + saved.holdingRules))
    }

    @Test func onlyMissingPoliciesAreAddedAndOthersRemoved() {
        let existing = ["10.99.0.2", "10.99.0.3"].map {
            "src \($0)/32 dst 0.0.0.0/0 \n\tdir in action block priority 7703 ptype main \n\tmark 0/0xffffffff \n"
        }
        let commands = SiteNetwork.blockingCommands(for: [IPv4Address(0x0A63_0002)], existing: existing.joined())
        let beginnings = commands.map { $0.split(separator: " ")[2..<7].joined(separator: " ") }
        #expect(beginnings == ["update src 10.99.0.2/32 dir fwd", "deleteall src 10.99.0.3/32 dir in"])
    }

    /// A set that kept its elements would let an app into a network that it has left.
    @Test func tablesKeepTheirHooksAndNoElements() throws {
        var placement = placement(["db": [], "web": []])
        placement.isolation = true
        let network = SiteNetwork(placement, Journal())
        let ports = network.table(LocalInterface(name: "eth0", address: IPv4Address(1)), servicePorts: [7_700])
        let script = ports + network.markingRules + (try #require(network.isolation)).rules
        let lines = TableScript.inPlace(script).split(separator: "\n")
        // Without a virtual IP and without the addresses of clients, their tables are only removed.
        let removed = [SiteNetwork.addressTable, ClientRules.table].map { "delete table ip \($0)" }
        #expect(lines.filter { $0.contains("delete") }.map(String.init) == removed)
        let sets = script.matches(of: /(set|map) \w+ \{ type/).count
        #expect(sets > 10 && lines.count { $0.hasPrefix("flush set") || $0.hasPrefix("flush map") } == sets)
    }

    @Test func aSocketWithARelativePathIsListedAndAnAbstractOneIsNot() {
        let sockets = UnixSockets(
            """
            Num       RefCount Protocol Flags    Type St Inode Path
            0000000000000000: 00000002 00000000 00010000 0001 01  1235 /run/db/a socket
            0000000000000000: 00000002 00000000 00010000 0001 01 21236 private/mail
            0000000000000000: 00000002 00000000 00010000 0001 01 21237 @abstract
            0000000000000000: 00000003 00000000 00000000 0001 03 21238 private/mail
            0000000000000000: 00000003 00000000 00000000 0001 03 21239
            """)
        #expect(sockets.listening == ["/run/db/a socket", "private/mail"])
        #expect(sockets.connected == ["private/mail"])
    }
}

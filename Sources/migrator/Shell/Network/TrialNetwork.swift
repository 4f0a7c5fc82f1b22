import Contracts
import Glibc
import MigratorCore
import MigratorStorage
import Runtime

/// Lets two versions of an app run on this device at once, although both have the same address.
///
/// The earlier version is connected to the bridge, as every app. The new one has a link of its own, made by the container runtime. The
/// connections of the new version carry a mark, and a second routing table leads marked packets to its link. So it can already use
/// other apps, but clients reach the earlier version.
struct TrialNetwork: NetworkObject {
    /// The mark, and the number of the routing table. The runtime knows it, too.
    private static let mark = "7702"
    private static let rule = RoutingRule(table: mark)

    private static let rules = """
        add table ip poise_trials
        delete table ip poise_trials
        table ip poise_trials {
            # Apps whose new version gets the new connections.
            set switched { type ipv4_addr; }
            chain incoming {
                type filter hook prerouting priority dstnat + 10;
                iifname "po*" iifname != "\(SiteNetwork.bridge)" ct mark set \(mark)
                ip daddr @switched ct state new ct mark set \(mark)
                ct mark \(mark) meta mark set ct mark
            }
            chain outgoing {
                type route hook output priority dstnat + 10;
                ip daddr @switched ct state new ct mark set \(mark)
                ct mark \(mark) meta mark set ct mark
            }
        }

        """

    /// Everything that can be repeated, and concerns no app.
    func prepare() async throws {
        try await runBlocking {
            if (try? SystemProgram.run("nft", "list", "table", "ip", "poise_trials")) == nil {
                try SystemProgram.run("nft", "-f", "-", input: Self.rules)
            }
            try Self.rule.add(["fwmark", Self.mark])
            // Otherwise the kernel may refuse packets from the new version, because the first routing table knows another way to its address.
            try KernelSetting.write("conf/all/src_valid_mark", "1")
        }
    }

    /// An earlier update may have ended before ``end(_:_:)``.
    func prepare(for address: IPv4Address) async throws {
        try await prepare()
        try await runBlocking { try Self.leadClientsBack(address) }
    }

    private static func leadClientsBack(_ address: IPv4Address) throws {
        let change = "element ip poise_trials switched { \(address) }"
        // It can only be deleted if it is there.
        try SystemProgram.run("nft", "add \(change); delete \(change)")
        // Otherwise these connections would reach the next new version. It fails if there are none.
        for side in ["--src", "--reply-src"] {
            _ = try? SystemProgram.run("conntrack", "--update", side, "\(address)", "--mark", "0")
        }
    }

    /// New connections reach the new version from now on. The earlier one keeps those that it has.
    func leadClients(to container: String, _ address: IPv4Address) async throws {
        _ = try await runBlocking {
            // For clients on this device that use localhost:PORT.
            try KernelSetting.write("conf/\(Self.link(of: container))/route_localnet", "1")
            try SystemProgram.run("nft", "add element ip poise_trials switched { \(address) }")
        }
    }

    /// Connects the new version to the bridge. The earlier one has stopped.
    func end(_ container: String, _ address: IPv4Address) async throws {
        try await runBlocking {
            let link = Self.link(of: container)
            // An app that has ended has no link.
            if if_nametoindex(link) != 0 {
                let commands = """
                    link set \(link) master \(SiteNetwork.bridge)
                    link set \(link) type bridge_slave hairpin on
                    route flush \(address)/32 table \(Self.mark)

                    """
                try SystemProgram.run("ip", "-batch", "-", input: commands)
            }
            try Self.leadClientsBack(address)
        }
    }

    /// As the runtime names it.
    static func link(of container: String) -> String { "po\(container.prefix(12))" }

    /// Only the first update on this device makes it, with ``prepare()``.
    func apply(_ change: NetworkChange) {}

    func remove() throws {
        try SystemProgram.run("nft", "-f", "-", input: "add table ip poise_trials\ndelete table ip poise_trials\n")
        try Self.rule.remove()
    }
}
